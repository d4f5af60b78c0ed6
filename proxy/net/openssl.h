// Owning pointers to OpenSSL's objects, and its errors as text.
#pragma once

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <memory>
#include <string>

namespace azimuth {

template <auto free_function>
struct Free {
  template <class T>
  void operator()(T* object) const {
    free_function(object);
  }
};
using Ssl = std::unique_ptr<SSL, Free<SSL_free>>;
using SslContext = std::unique_ptr<SSL_CTX, Free<SSL_CTX_free>>;
using SslSession = std::unique_ptr<SSL_SESSION, Free<SSL_SESSION_free>>;
using X509Certificate = std::unique_ptr<X509, Free<X509_free>>;

// Empties this thread's OpenSSL error queue. Returns the last error in it, skipping the generic
// "record layer failure" if a more specific error came first. Returns 0 if the queue was empty.
inline unsigned long take_openssl_error() {
  unsigned long cause = 0;
  while (const unsigned long error = ERR_get_error()) {
#ifdef SSL_R_RECORD_LAYER_FAILURE  // OpenSSL 3.2 and later add this to every fault of a record
    if (cause != 0 && ERR_GET_REASON(error) == SSL_R_RECORD_LAYER_FAILURE) continue;
#endif
    cause = error;
  }
  return cause;
}

inline std::string openssl_reason(unsigned long error = take_openssl_error()) {
  const char* reason = ERR_reason_error_string(error);
  return reason != nullptr ? reason : "OpenSSL does not say why";
}

}  // namespace azimuth
