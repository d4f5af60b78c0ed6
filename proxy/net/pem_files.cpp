#include "proxy/net/pem_files.h"

#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <utility>

#include "conf/limits.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "proxy/net/files.h"
#include "proxy/net/mounted_secret.h"

namespace azimuth {
namespace {

using Bio = std::unique_ptr<BIO, Free<BIO_free_all>>;
using Key = std::unique_ptr<EVP_PKEY, Free<EVP_PKEY_free>>;
using Stack =
    std::unique_ptr<STACK_OF(X509), decltype([](STACK_OF(X509) * all) { sk_X509_free(all); })>;
using Verification = std::unique_ptr<X509_STORE_CTX, Free<X509_STORE_CTX_free>>;

Error bad(std::string message) {
  return make_error(ErrorCode::kInvalid, Fault::kSelf, std::move(message));
}

Result<std::vector<X509Certificate>> certificates_in(const std::string& path) {
  const Result<std::string> file = read_small_file(path, false);
  if (!file.ok()) return file.error();
  const std::string& text = *file;
  const Bio bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  AZIMUTH_CHECK(bio != nullptr);
  std::vector<X509Certificate> all;
  ERR_clear_error();
  while (X509* each = PEM_read_bio_X509(bio.get(), nullptr, nullptr, nullptr)) {
    all.emplace_back(each);
  }
  const unsigned long end = ERR_peek_last_error();
  const bool at_end = ERR_GET_LIB(end) == ERR_LIB_PEM && ERR_GET_REASON(end) == PEM_R_NO_START_LINE;
  if (!at_end) return bad("holds a certificate that cannot be read: " + openssl_reason());
  ERR_clear_error();
  if (all.empty()) return bad("holds no certificate: write PEM (-----BEGIN CERTIFICATE-----)");
  return all;
}

Result<Key> key_in(const std::string& path) {
  Result<std::string> file = read_small_file(path, true);
  if (!file.ok()) return file.error();
  std::string& text = *file;
  const Bio bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  AZIMUTH_CHECK(bio != nullptr);
  bool asked = false;
  ERR_clear_error();
  Key key(PEM_read_bio_PrivateKey(
      bio.get(), nullptr,
      [](char*, int, int, void* was_asked) {
        *static_cast<bool*>(was_asked) = true;
        return -1;
      },
      &asked));
  const std::string reason = openssl_reason();
  OPENSSL_cleanse(text.data(), text.size());
  if (key != nullptr) return key;
  if (asked) return bad("has a passphrase, and nobody is there to type it: store the key without");
  return bad("holds no private key in PEM (-----BEGIN PRIVATE KEY-----): " + reason);
}

std::int64_t unix_seconds_of(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

// Lowers the times in `verdict` to those of `certificate`, where these are earlier. Renewal counts
// as overdue in the last fifth of a certificate's lifetime, or in its last two weeks if that is
// shorter. Tools such as cert-manager renew when a third is left, so a certificate becomes overdue
// only if such a tool has failed.
void add_dates_of(const X509* certificate, PemFiles::Verdict& verdict) {
  constexpr std::int64_t kNoticeSecondsMax = std::int64_t{14} * 86'400;
  const std::int64_t end = unix_seconds_of(X509_get0_notAfter(certificate));
  const std::int64_t life = end - unix_seconds_of(X509_get0_notBefore(certificate));
  const std::int64_t notice = std::clamp<std::int64_t>(life / 5, 0, kNoticeSecondsMax);
  verdict.ends_unix_s = std::min(verdict.ends_unix_s, end);
  verdict.renew_by_unix_s = std::min(verdict.renew_by_unix_s, end - notice);
}

}  // namespace

Result<std::string> read_small_file(const std::string& path, bool secret) {
  const auto fault = [](const char* what) { return bad(std::string(what) + std::strerror(errno)); };
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return fault("cannot be opened: ");
  const OwnedFd closed(fd);
  struct stat info{};
  if (::fstat(fd, &info) != 0) return fault("cannot be looked at: ");
  if (!S_ISREG(info.st_mode)) return bad("is no file");
  if (secret && (info.st_mode & 07U) != 0 && !is_mounted_secret(fd, info.st_dev)) {
    return bad("may be used by everybody on this machine: chmod 600 " + shell_word(path));
  }
  std::string text;
  text.reserve(kCertificateFileBytesMax + 1);
  if (!read_up_to(fd, kCertificateFileBytesMax + 1, text)) return fault("cannot be read: ");
  if (text.size() > kCertificateFileBytesMax) {
    return bad("is longer than " + std::to_string(kCertificateFileBytesMax) + " bytes");
  }
  std::string plain = utf8_text(text);
  OPENSSL_cleanse(text.data(), text.size());
  return plain;
}

Outcome trust_file(SSL_CTX* context, const std::string& ca_file) {
  const Result<std::vector<X509Certificate>> authorities = certificates_in(ca_file);
  if (!authorities.ok()) return authorities.error();
  X509_STORE* const store = SSL_CTX_get_cert_store(context);
  for (const X509Certificate& each : *authorities) {
    if (X509_STORE_add_cert(store, each.get()) == 1) continue;
    return bad("cannot be used: " + openssl_reason());
  }
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  return Done{};
}

PemFiles::PemFiles(SSL_CTX* context, const SettingsResult& settings, std::string table,
                   std::vector<SettingsError>& errors)
    : context_(context), settings_(settings), table_(std::move(table)), errors_(errors) {}

void PemFiles::report(const std::string& key, const std::string& path, const std::string& what) {
  const auto at = settings_.file_positions.find(table_ + "." + key);
  errors_.push_back(
      {at != settings_.file_positions.end() ? at->second : table_, key + " " + path + " " + what});
  ok_ = false;
  ERR_clear_error();
}

void PemFiles::present(const std::string& cert_file, const std::string& key_file) {
  cert_file_ = cert_file;
  Result<std::vector<X509Certificate>> chain = certificates_in(cert_file);
  const Result<Key> key = key_in(key_file);
  if (!chain.ok()) reject(chain.error().message);
  if (!key.ok()) report("tls_key_file", key_file, key.error().message);
  if (!chain.ok() || !key.ok()) return;
  chain_ = std::move(*chain);
  if (X509_check_private_key(chain_.front().get(), key->get()) != 1) {
    return report("tls_key_file", key_file,
                  "does not belong to the certificate in tls_cert_file, the first there");
  }
  if (SSL_CTX_use_certificate(context_, chain_.front().get()) != 1 ||
      SSL_CTX_use_PrivateKey(context_, key->get()) != 1) {
    return reject("cannot be used: " + openssl_reason());
  }
  for (std::size_t i = 1; i < chain_.size(); ++i) {
    if (SSL_CTX_add1_chain_cert(context_, chain_[i].get()) == 1) continue;
    return reject("holds a CA that cannot be used: " + openssl_reason());
  }
}

void PemFiles::trust(const std::string& ca_file) {
  const Outcome trusted = trust_file(context_, ca_file);
  if (!trusted.ok()) report("tls_ca_file", ca_file, trusted.error().message);
}

PemFiles::Verdict PemFiles::check_dates() const {
  Verdict verdict;
  const X509* const own = chain_.front().get();
  if (X509_cmp_current_time(X509_get0_notBefore(own)) > 0)
    verdict.error = X509_V_ERR_CERT_NOT_YET_VALID;
  if (X509_cmp_current_time(X509_get0_notAfter(own)) < 0)
    verdict.error = X509_V_ERR_CERT_HAS_EXPIRED;
  for (const X509Certificate& each : chain_) add_dates_of(each.get(), verdict);
  return verdict;
}

PemFiles::Verdict PemFiles::verify(const char* purpose) const {
  const Stack between(sk_X509_new_null());
  for (std::size_t i = 1; i < chain_.size(); ++i) sk_X509_push(between.get(), chain_[i].get());
  const Verification check(X509_STORE_CTX_new());
  AZIMUTH_CHECK(check != nullptr && between != nullptr &&
                X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context_),
                                    chain_.front().get(), between.get()) == 1 &&
                X509_STORE_CTX_set_default(check.get(), purpose) == 1);
  X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check.get()),
                                   SSL_CTX_get_security_level(context_));
  const bool sound = X509_verify_cert(check.get()) == 1;
  ERR_clear_error();
  if (!sound) return {X509_STORE_CTX_get_error(check.get()), 0};
  Verdict verdict;
  const STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 0; i < sk_X509_num(chain); ++i) add_dates_of(sk_X509_value(chain, i), verdict);
  return verdict;
}

}  // namespace azimuth
