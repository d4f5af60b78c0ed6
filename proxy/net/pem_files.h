// Loads the PEM files that one table of the settings names (tls_cert_file, tls_key_file,
// tls_ca_file) into an OpenSSL context. Blocks on the disk. No error shows any part of a key.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/net/openssl.h"

namespace azimuth {

// At most kCertificateFileBytesMax. An error's text continues the file's name. `secret`: refused
// where everybody could read it. A group may: that is how services are given keys.
Result<std::string> read_small_file(const std::string& path, bool secret);
// Makes `context` trust every certificate in the file, whether it is a root or not. Errors
// likewise.
Outcome trust_file(SSL_CTX* context, const std::string& ca_file);

class PemFiles {
 public:
  // `table` is "peer", "redis" or "listen.N". Faults are appended to `errors`, each at the position
  // of the key that names the file. The arguments must outlive this object.
  PemFiles(SSL_CTX* context, const SettingsResult& settings, std::string table,
           std::vector<SettingsError>& errors);

  // Makes the context present this certificate, followed by the CAs behind it in the file.
  void present(const std::string& cert_file, const std::string& key_file);
  // Makes the context trust every certificate in the file, whether it is a root or not.
  void trust(const std::string& ca_file);
  bool ok() const { return ok_; }

  // The rest requires a successful present().
  struct Verdict {
    int error = X509_V_OK;
    std::int64_t ends_unix_s = INT64_MAX;  // the first expiry in the chain
  };
  // Checks only that the certificate is valid today.
  Verdict check_dates() const;
  // Verifies it against the trusted CAs. `purpose` is "ssl_server" or "ssl_client".
  Verdict verify(const char* purpose) const;
  // Reports a fault of the certificate. `what` continues "tls_cert_file PATH ".
  void reject(const std::string& what) { report("tls_cert_file", cert_file_, what); }

 private:
  void report(const std::string& key, const std::string& path, const std::string& what);

  SSL_CTX* context_;
  const SettingsResult& settings_;
  std::string table_;
  std::vector<SettingsError>& errors_;
  std::string cert_file_;
  std::vector<X509Certificate> chain_;
  bool ok_ = true;
};

}  // namespace azimuth
