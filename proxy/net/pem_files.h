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

// Reads a file of at most kCertificateFileBytesMax bytes. An error's text is worded to be printed
// after the file's name. A `secret` file is refused if all users have access, unless it is a secret
// that a container runtime has mounted. Group access is allowed, because services are commonly
// given keys that way.
Result<std::string> read_small_file(const std::string& path, bool secret);
// Makes `context` trust every certificate in the file, whether it is a root or not. An error's text
// is worded to be printed after the file's name.
Outcome trust_file(SSL_CTX* context, const std::string& ca_file);

class PemFiles {
 public:
  // `table` is the table in the settings file: "peer", "redis" or "listen.N". Each problem with a
  // PEM file is appended to `errors`, with the location of the setting that names the file. The
  // arguments must outlive this object.
  PemFiles(SSL_CTX* context, const SettingsResult& settings, std::string table,
           std::vector<SettingsError>& errors);

  // Makes the context present the first certificate in `cert_file` as its own. Any further
  // certificates in that file are sent as its chain of CAs.
  void present(const std::string& cert_file, const std::string& key_file);
  // Makes the context trust every certificate in the file, whether it is a root or not.
  void trust(const std::string& ca_file);
  bool ok() const { return ok_; }

  // The methods below require a successful present().
  struct Verdict {
    int error = X509_V_OK;
    // The earliest time at which a certificate in the chain expires.
    std::int64_t ends_unix_s = INT64_MAX;
    // The earliest time at which a certificate in the chain becomes overdue for renewal.
    std::int64_t renew_by_unix_s = INT64_MAX;
  };
  // Checks only that the certificate is valid today.
  Verdict check_dates() const;
  // Verifies the certificate against the trusted CAs. `purpose` is "ssl_server" or "ssl_client".
  Verdict verify(const char* purpose) const;
  // Reports a fault of the certificate, as "tls_cert_file PATH " followed by `what`.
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
