// The certificates and options of TLS towards clients and towards Redis.
//
// All threads share a context, so a session resumes at any worker. A reload renews a context in
// place: new connections use the new certificates, and open ones are not affected.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"

struct ssl_session_st;

namespace azimuth {

// Stores the latest resumable TLS session for each server.
//
// Redis runs handshakes on its only thread, and clients that block or subscribe need a connection
// each. A resumed handshake spares both sides the signatures and certificates. Thread-safe.
//
// The key `server` must include the verified host name, because a resumed handshake does not check
// the name.
class TlsTickets {
 public:
  // Call before the handshake, to make `ssl` offer the stored session. Returns false if there is
  // none.
  bool offer(const std::string& server, SSL* ssl);
  // Stores the session of `ssl` if it came from a full handshake. A resumed session is not stored,
  // on purpose: the original ticket then expires, which forces a full handshake that verifies the
  // certificates again.
  void keep(const std::string& server, const SSL* ssl);
  // Stops offering stored sessions to `server`. Call this when a handshake that offered one has
  // failed. A server should ignore a ticket that it cannot use, but some abort the handshake
  // instead.
  void give_up(const std::string& server);

 private:
  std::mutex mutex_;
  // A null session means that give_up() was called for that server.
  std::map<std::string, std::shared_ptr<ssl_session_st>> sessions_;
};

// An OpenSSL context and its options, which a reload can replace. Thread-safe.
class TlsContext {
 public:
  struct Contents {
    std::shared_ptr<SSL_CTX> openssl;
    std::optional<std::int64_t> ends_unix_s;  // when azimuth's certificate expires, if it has one
    // the time from which that certificate is overdue for renewal
    std::int64_t renew_by_unix_s = 0;
    std::string server_name;              // if set, this name is verified instead of the host
    std::shared_ptr<TlsTickets> tickets;  // null in a server's context
  };

  explicit TlsContext(Contents contents) : contents_(std::move(contents)) {}
  Contents contents() const;
  void renew(const TlsContext& fresh);

 private:
  mutable std::mutex mutex_;
  Contents contents_;
};

// How to secure a connection to a server. The default is plain text.
struct TlsTarget {
  std::shared_ptr<const TlsContext> context;
  std::string host;  // the name or IP address that the server's certificate must have
};

// All TLS contexts of a node. A null context means that those connections use plain text. A copy of
// this struct points to the same contexts.
struct TlsContexts {
  std::vector<std::shared_ptr<TlsContext>> listeners;  // in the order of Settings::listen
  std::shared_ptr<TlsContext> redis;
  // The context for connections to Sentinels. It equals `redis` if both kinds of connection use
  // TLS.
  std::shared_ptr<TlsContext> sentinels;
  // The server context for azimuth's loopback port from which the local Redis replicates. It is
  // null unless redis.tls_cert_file is also valid as a server certificate, checked against
  // redis.tls_ca_file.
  std::shared_ptr<TlsContext> tunnel;
  std::shared_ptr<TlsContext> source;
  // The address of the external Redis that a new cluster takes over from. target() uses the context
  // `source` for this address.
  std::optional<Endpoint> source_address;

  std::shared_ptr<TlsContext> listener(size_t index) const {
    return index < listeners.size() ? listeners[index] : nullptr;
  }
  // These return how to secure a connection to the Redis or Sentinel at `endpoint`. UNIX sockets
  // stay plain.
  TlsTarget target(const Endpoint& endpoint) const;
  TlsTarget sentinel_target(const Endpoint& endpoint) const;
};

// The SHA-256 fingerprint, in the form of plain_fingerprint() in conf/fingerprint.h.
std::string fingerprint_of(const X509* certificate);

// Returns a client context that trusts the CAs in `ca_file`. An error names the file. Blocks on the
// disk.
Result<std::shared_ptr<const TlsContext>> read_client_context(const std::string& ca_file);

// Reads and checks the files that [[listen]] and [redis] name, unless `settings` has errors. The
// result is usable only if nothing was appended to `errors`. Blocks on the disk.
TlsContexts read_tls_contexts(const SettingsResult& settings, std::vector<SettingsError>& errors);

}  // namespace azimuth
