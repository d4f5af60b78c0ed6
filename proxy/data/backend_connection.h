// How a connection reaches a Redis of its Backend: by a socket or through another node, as which
// user, with what proof that this Redis is the primary, and when it tries again. It knows nothing
// of requests; Upstream adds them.
//
// Invariant: a socket to the primary is ready only after that very process has proved itself, and
// may be used only under the lease (I2). Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/identity.h"
#include "proxy/data/role.h"
#include "proxy/data/server_connection.h"

namespace azimuth {

class Backend;

class BackendConnection : public ServerConnection, protected StreamUser {
 public:
  Role role() const { return role_; }
  const RoleTraits& traits() const { return traits_; }
  // From one shared connection to the primary to another, while it carries no client's request.
  void set_role(Role role) {
    role_ = role;
    traits_ = traits_of(role);
  }
  // Null for the connection that judges logins.
  Identity* identity() const { return identity_; }
  const Connector& connector() const { return connector_; }
  // It is connected, or connecting, to a server at another address.
  bool leads_past(const SocketAddress& address) const {
    return io_.wire() != nullptr && io_.server.address != address;
  }
  void connect() {
    if (connector_.idle()) dial();
  }
  void pause_reading(bool paused) { io_.pause(paused); }
  bool paused() const { return io_.paused(); }
  // The machine of this node's Redis no longer answers.
  void on_machine_gone();

 protected:
  BackendConnection(Backend& backend, Identity* identity, Role role);

  // False while the lease is missing: nothing is written to Redis or read from it then (I2).
  bool may_use_redis();

  // --- dialing
  virtual void dial() = 0;
  bool has_destination() const;
  // Only if has_destination().
  void dial_primary();
  void dial_near();
  void dial_far(const SocketAddress& address, const std::string& node, StreamKind kind,
                uint64_t epoch);
  void on_stream_note(std::string_view payload) override;

  // --- the handshake
  // Nothing: the listener's login has no secret yet, and the attempt has ended.
  std::optional<Handshake> make_handshake();
  // Sends it, or waits for room in the stream. Requests follow from `first_place` of their queue.
  void greet(Handshake handshake, uint64_t first_place);
  ListenerLogin* listener_login() const final;
  void fail_greeting(Greeting greeting, const std::string& reply);
  void note_ready();

  // --- a loss
  // `planned`: nothing went wrong, so the log need not warn.
  virtual void lost(std::string_view why, bool planned) = 0;
  // Calls lost() with the reason why the stream has ended.
  void lose_stream(StreamEnd end);
  // Logs the first loss of an outage. Call it before disconnect().
  void log_loss(std::string_view why, bool planned, size_t outstanding);
  // Closes the socket or stream.
  virtual void disconnect();
  void schedule_connect();

  Backend& backend_;
  Identity* identity_;
  Role role_;
  RoleTraits traits_;
  const bool followed_;  // it was made for followed servers
  uint8_t protocol_;
  bool needs_lease_;

 private:
  void on_stream_open() final;
  void on_stream_writable() final;
  // It leads to this node's Redis, which judges in the primary's place.
  bool asks_own_redis() const;
  void check_proof(const RedisProof& proof) final;
  void await_secret(const std::string& why) final;

  bool loss_logged_ = false;  // the log has warned of this outage, and is to report its end
  bool limit_noted_ = false;  // the far node has announced that it has no connection left
};

}  // namespace azimuth
