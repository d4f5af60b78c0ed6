#include "proxy/control/reload/certificate_watch.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <optional>

#include "conf/quoted.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr std::int64_t kDayS = 86'400;

std::string date_text(std::int64_t unix_s) {
  const std::time_t time = unix_s;
  std::tm parts{};
  std::array<char, 32> text{};
  if (::gmtime_r(&time, &parts) == nullptr) return "?";
  std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts);
  return text.data();
}

void renew_if_both(const std::shared_ptr<TlsContext>& running,
                   const std::shared_ptr<TlsContext>& fresh) {
  if (running && fresh) running->renew(*fresh);
}

}  // namespace

bool CertificateWatch::replace(std::shared_ptr<const LinkCertificates> certificates) {
  if (!certificates_ && !certificates) return false;
  certificates_ = std::move(certificates);
  if (certificates_) {
    log_info("certificates_read", {{"ends", date_text(certificates_->ends_unix_s)},
                                   {"for", "links that are made from now on"}});
  } else {
    log_warning("certificates_gone", {{"reason", "links are made by the cluster key alone"}});
  }
  return true;
}

void CertificateWatch::renew(const TlsContexts& fresh, const Settings& running,
                             const Settings& wanted) {
  for (size_t i = 0; i < std::min(running.listen.size(), wanted.listen.size()); ++i) {
    // Skip a listener whose address differs in the new settings. That change takes effect only at a
    // restart, so the running listener keeps its certificate.
    if (running.listen[i].address != wanted.listen[i].address) continue;
    renew_if_both(tls_.listener(i), fresh.listener(i));
  }
  renew_if_both(tls_.redis, fresh.redis);
  renew_if_both(tls_.sentinels, fresh.sentinels);
  renew_if_both(tls_.source, fresh.source);
  renew_if_both(tls_.tunnel, fresh.tunnel);
  if (tls_.tunnel && !fresh.tunnel && wanted.redis) {
    log_warning(
        "setting_needs_restart",
        {{"key", "redis.tls_cert_file"},
         {"reason", "the replication port cannot serve it, and keeps the old certificate"}});
  }
  warned_unix_s_.clear();
  const auto log_read = [](const std::shared_ptr<TlsContext>& context, const std::string& use) {
    if (!context) return;
    const std::optional<std::int64_t> ends = context->contents().ends_unix_s;
    log_info("certificates_read", {{"ends", ends ? date_text(*ends) : "-"}, {"for", use}});
  };
  for (size_t i = 0; i < running.listen.size(); ++i) {
    if (fresh.listener(i)) log_read(tls_.listener(i), "listen." + std::to_string(i));
  }
  if (fresh.redis || fresh.sentinels) log_read(tls_.redis ? tls_.redis : tls_.sentinels, "redis");
}

std::vector<CertificateExpiry> CertificateWatch::expiries(const Settings& running) const {
  std::vector<CertificateExpiry> all;
  const auto add = [&all](const std::shared_ptr<TlsContext>& context, const std::string& use,
                          const std::string& file) {
    if (!context) return;
    const TlsContext::Contents own = context->contents();
    if (own.ends_unix_s) all.push_back({use, file, *own.ends_unix_s, own.renew_by_unix_s});
  };
  for (size_t i = 0; i < running.listen.size(); ++i) {
    add(tls_.listener(i), "listen." + std::to_string(i), running.listen[i].tls_cert_file);
  }
  if (running.redis)
    add(tls_.redis ? tls_.redis : tls_.sentinels, "redis", running.redis->tls_cert_file);
  return all;
}

bool CertificateWatch::any() const {
  return certificates_ || tls_.redis || tls_.sentinels ||
         std::ranges::any_of(tls_.listeners, [](const auto& each) { return each != nullptr; });
}

std::vector<CertificateExpiry> CertificateWatch::with_links(const Settings& running) const {
  std::vector<CertificateExpiry> all = expiries(running);
  if (certificates_ && running.peer) {
    all.insert(all.begin(), {"peer", running.peer->tls_cert_file, certificates_->ends_unix_s,
                             certificates_->renew_by_unix_s});
  }
  return all;
}

std::vector<std::string> CertificateWatch::expired(const Settings& running) const {
  std::vector<std::string> all;
  for (const CertificateExpiry& each : with_links(running)) {
    if (each.ends_unix_s > std::time(nullptr)) continue;
    all.push_back("the certificate of " + each.use + " expired at " + date_text(each.ends_unix_s) +
                  ": renew " + printable(each.file));
  }
  return all;
}

void CertificateWatch::warn_of_expiry(const Settings& running) {
  for (const CertificateExpiry& each : with_links(running)) {
    const std::int64_t now_s = std::time(nullptr);
    const std::int64_t left_s = each.ends_unix_s - now_s;
    std::int64_t& warned_s = warned_unix_s_[each.file];
    // If the clock was set back to before the last warning, warn again.
    const bool warned_today = now_s >= warned_s && now_s < warned_s + kDayS;
    const bool expired_since = left_s <= 0 && warned_s < each.ends_unix_s;
    if (now_s < each.renew_by_unix_s || (warned_today && !expired_since)) continue;
    warned_s = now_s;
    log_event(left_s > 0 ? LogLevel::kWarn : LogLevel::kError,
              left_s > 0 ? "certificate_ends_soon" : "certificate_expired",
              {{"file", each.file},
               {"ends", date_text(each.ends_unix_s)},
               {"days_left", left_s > 0 ? left_s / kDayS : 0},
               {"do", "renew it, or the CA above it"}});
  }
}

}  // namespace azimuth
