#include "health/operations/production_findings.h"

#include <algorithm>

namespace azimuth {
namespace {

bool is_for_other_machines(const ListenSettings& listener) {
  return listener.address.kind == Endpoint::Kind::kTcp && !is_loopback(listener.address);
}

// Whether a Sentinel port sends other machines' clients to the TLS port `listener`. It names the
// first port that is like itself in TLS, or else the first of all (proxy/command).
bool is_named_by_sentinel(const Settings& settings, const ListenSettings& listener) {
  return std::ranges::any_of(settings.listen, [&](const ListenSettings& sentinel) {
    if (sentinel.protocol != Protocol::kSentinel || !is_for_other_machines(sentinel)) return false;
    const auto fit = [&](const ListenSettings& each) {
      if (each.protocol != Protocol::kResp || !is_for_other_machines(each)) return 0;
      return each.tls_cert_file.empty() == sentinel.tls_cert_file.empty() ? 2 : 1;
    };
    return &*std::ranges::max_element(settings.listen, {}, fit) == &listener;
  });
}

}  // namespace

Finding certificate_name_finding(const Settings& settings, std::size_t listener,
                                 const std::string& host,
                                 const std::function<bool(const std::string&)>& names) {
  const ListenSettings& port = settings.listen[listener];
  const std::string subject = to_string(port.address);
  const std::string certificate = "the certificate of " + subject;
  const auto fine_with = [&](const std::string& text) {
    return Finding{Finding::Level::kOk, "certificate_name", subject, certificate + text};
  };
  if (names(host)) return fine_with(" names " + host);
  const bool by_sentinel = is_named_by_sentinel(settings, port);
  const bool is_given_out = by_sentinel || port.cluster_mode;
  // A client that finds the member by DNS verifies the name that it has looked up.
  if (!is_given_out && settings.dns && names(settings.dns->name))
    return fine_with(" names " + settings.dns->name);
  const std::string key = "listen." + std::to_string(listener) + ".tls_cert_file";
  const bool is_meant = std::ranges::count(settings.cluster->meant_differences, key) != 0;
  if (is_meant || (!is_given_out && !settings.dns))
    return fine_with(" does not name " + host + ", so clients must verify another name");
  const std::string wanted = is_given_out ? host : settings.dns->name;
  const std::string how = by_sentinel    ? "to which the Sentinel port sends clients"
                          : is_given_out ? "to which CLUSTER's answers send clients"
                                         : "which clients look up by DNS";
  return warning_of(
      "certificate_name", subject,
      certificate + " does not name " + wanted + ", " + how + ", so their verification fails",
      "put a certificate that names it at " + port.tls_cert_file +
          (is_given_out ? ", or write one of its names into listen.advertise" : "") +
          ". If clients verify another name, add \"" + key + "\" to cluster.meant_differences");
}

Finding daily_backup_failed(const std::string& last_words) {
  return warning_of(
      "backup_failed", "azimuth-backup.service",
      "this machine's last daily backup has failed" + (last_words.empty() ? "" : ": " + last_words),
      "remove the cause, and run `sudo systemctl start azimuth-backup`");
}

}  // namespace azimuth
