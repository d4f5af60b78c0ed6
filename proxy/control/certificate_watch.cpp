#include "proxy/control/certificate_watch.h"

#include <array>
#include <ctime>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr std::int64_t kDayS = 86'400;
constexpr std::int64_t kWarnDays = 14;

std::string date_text(std::int64_t unix_s) {
  const std::time_t time = unix_s;
  std::tm parts{};
  std::array<char, 32> text{};
  if (::gmtime_r(&time, &parts) == nullptr) return "?";
  std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts);
  return text.data();
}

}  // namespace

bool CertificateWatch::replace(std::shared_ptr<const LinkCertificates> certificates) {
  const bool had = certificates_ != nullptr;
  certificates_ = std::move(certificates);
  if (!had && !certificates_) return false;
  warned_unix_s_ = 0;
  return true;
}

void CertificateWatch::log_current() const {
  if (certificates_) {
    log_info("certificates_read", {{"ends", date_text(certificates_->ends_unix_s())},
                                   {"for", "links that are made from now on"}});
  } else {
    log_warning("certificates_gone", {{"reason", "links are made by the cluster key alone"}});
  }
}

std::optional<std::int64_t> CertificateWatch::ends_unix_s() const {
  if (!certificates_) return std::nullopt;
  return certificates_->ends_unix_s();
}

void CertificateWatch::warn_of_expiry(std::string_view file) {
  if (!certificates_) return;
  const std::int64_t now_s = std::time(nullptr);
  const std::int64_t left_s = certificates_->ends_unix_s() - now_s;
  // If the clock was set back to before the last warning, warn again.
  const bool warned_today = now_s >= warned_unix_s_ && now_s < warned_unix_s_ + kDayS;
  if (left_s >= kWarnDays * kDayS || warned_today) return;
  warned_unix_s_ = now_s;
  log_event(left_s > 0 ? LogLevel::kWarn : LogLevel::kError,
            left_s > 0 ? "certificate_ends_soon" : "certificate_expired",
            {{"file", file},
             {"ends", date_text(certificates_->ends_unix_s())},
             {"days_left", left_s > 0 ? left_s / kDayS : 0},
             {"do", "renew it, or the CA above it, and send SIGHUP"}});
}

}  // namespace azimuth
