#include "proxy/setup/certificate.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <filesystem>
#include <sstream>
#include <string_view>
#include <vector>

#include "conf/quoted.h"
#include "proxy/net/own_certificate.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/refusal.h"
#include "proxy/tools/doctor_certificates.h"

namespace azimuth::setup {
namespace {

// The sandbox of azimuth.service hides these folders.
constexpr std::array<std::string_view, 6> kHiddenFromService = {"/home/", "/root/",    "/run/user/",
                                                                "/tmp/",  "/var/tmp/", "/dev/"};

bool node_can_read(const Home& home, const std::string& path) {
  if (!home.owner) return true;
  std::error_code error;
  const std::string target = std::filesystem::canonical(path, error);
  const auto hides = [&](std::string_view folder) {
    return path.starts_with(folder) || target.starts_with(folder);
  };
  return std::ranges::none_of(kHiddenFromService, hides) &&
         is_readable_by(node_account(home), path);
}

TlsContexts contexts_of(const SettingsResult& parsed) {
  std::vector<SettingsError> errors;
  TlsContexts contexts = read_tls_contexts(parsed, errors);
  if (!errors.empty()) throw Refusal(errors.front().message);
  return contexts;
}

void choose_copy(Certificate::File& file, const std::string& path) {
  std::error_code error;
  if (std::filesystem::exists(std::filesystem::symlink_status(path, error))) {
    throw Refusal("the node may not read the given files, so it needs a copy, but " +
                  printable(path) + " is there already: move it away");
  }
  file.used = path;
}

bool sets_key(const std::string& lines, const std::string& key) {
  return ("\n" + lines).find("\n" + key + " =") != std::string::npos;
}

std::string without_certificate(const std::string& lines) {
  std::istringstream in(lines);
  std::string rest;
  for (std::string line; std::getline(in, line);) {
    if (!sets_key(line, "tls_cert_file") && !sets_key(line, "tls_key_file")) rest += line + "\n";
  }
  return rest;
}

}  // namespace

std::string tls_lines(const std::string& chain, const std::string& key) {
  return "tls_cert_file = " + azimuth::quoted(chain) + "\ntls_key_file = " + azimuth::quoted(key) +
         "\n";
}

void adopt_certificate(const CertificateOptions& options, const Home& home, Plan& plan) {
  if (options.chain.empty()) return;
  const auto has_tls = [](const Listener& each) { return sets_key(each.lines, "tls_cert_file"); };
  if (std::ranges::none_of(plan.listeners, has_tls))
    throw Mistake("the cluster's ports have no TLS: leave out --tls-cert and --tls-key");
  Certificate& files = plan.certificate.emplace();
  files.chain.used = files.chain.given = std::filesystem::absolute(options.chain);
  files.key.used = files.key.given = std::filesystem::absolute(options.key);
  SettingsResult alone;
  ListenSettings& trial = alone.settings.listen.emplace_back();
  trial.tls_cert_file = files.chain.given;
  trial.tls_key_file = files.key.given;
  const auto context = contexts_of(alone).listener(0);
  if (!node_can_read(home, files.chain.given) || !node_can_read(home, files.key.given)) {
    choose_copy(files.chain, home.paths.folder + "/server.crt");
    choose_copy(files.key, home.paths.folder + "/server.key");
  }
  // Sentinel answers have the machine's IP address, unless the listener advertises a name.
  const std::string& name = plan.advertise.host;
  const bool needs_name = plan.announced && !certificate_names(*context, plan.announced->host) &&
                          certificate_names(*context, name);
  for (Listener& each : plan.listeners) {
    if (!has_tls(each)) continue;
    each.lines = without_certificate(each.lines) + tls_lines(files.chain.used, files.key.used);
    if (needs_name && is_wildcard(each.address) && !sets_key(each.lines, "advertise")) {
      const Endpoint named = tcp_endpoint(name, each.address.port);
      each.lines += "advertise = " + azimuth::quoted(to_string(named)) + "\n";
    }
  }
}

SettingsResult with_given_certificate(SettingsResult parsed, const Plan& plan) {
  for (ListenSettings& each : parsed.settings.listen) {
    if (!plan.certificate || each.tls_cert_file != plan.certificate->chain.used) continue;
    each.tls_cert_file = plan.certificate->chain.given;
    each.tls_key_file = plan.certificate->key.given;
  }
  return parsed;
}

void report_certificate(const Plan& plan, const Settings& settings) {
  if (!plan.certificate) return;
  const Certificate& files = *plan.certificate;
  std::printf("%s %s and %s. To renew it, replace them; that needs no restart.\n",
              files.chain.used == files.chain.given ? "The certificate is read from"
                                                    : "The certificate was copied to",
              printable(files.chain.used).c_str(), printable(files.key.used).c_str());
  std::fflush(stdout);
  for (const Finding& each : certificate_name_findings(settings, contexts_of({settings}))) {
    if (each.level == Finding::Level::kOk) continue;
    std::fprintf(stderr, "Warning: %s: %s.\n", printable(each.text).c_str(),
                 printable(each.advice).c_str());
  }
}

}  // namespace azimuth::setup
