// The login that azimuth makes for the clients of one listener: which secret a connection presents,
// when the connection has to log in again, and when the connection is too old. Times are
// milliseconds. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace azimuth {

struct ListenerSecret {
  std::string text;
  uint32_t number = 0;  // counts the listener's secrets; 0: there is none yet
};

// The secrets that one connection has presented, each identified by its ListenerSecret::number.
struct LoginState {
  uint32_t accepted = 0, tried = 0;
  uint64_t made_ms = 0, tried_ms = 0;
  bool asking = false;   // `tried` is not answered yet
  bool refused = false;  // the server has refused `tried`
};

class ListenerLogin {
 public:
  // How long a connection waits before it presents a refused secret again.
  static constexpr uint64_t kPauseMs = 1000;
  // Called when the servers' verdict on the newest secret changes, and at most once per kPauseMs
  // while they keep refusing the secret. `refusal` is empty if they accept it, and never holds the
  // secret.
  using Report = std::function<void(uint32_t number, const std::string& refusal)>;

  explicit ListenerLogin(Report report) : report_(std::move(report)) {}

  void set_secret(ListenerSecret secret);
  // Sets the age at which is_old() becomes true for a connection. 0 means no limit.
  void set_age_max(uint32_t age_ms) { age_ms_max_ = age_ms; }

  // --- new connections
  // Returns false while there is no secret, or if the only usable secret has just been refused.
  // `last` is the state of the connection's previous attempt.
  bool may_connect(const LoginState& last, uint64_t now_ms) const;
  // Resets `state` and returns the secret for the handshake, or empty if there is none. While the
  // newest secret is refused, returns the last accepted one, because the secret's file may have
  // been updated before the server.
  std::string_view begin(LoginState& state, uint64_t now_ms) const;
  // Takes the reply to a handshake or to renew(). Returns why the secret is refused; empty if it
  // is accepted, or if the error is about something else.
  std::string on_reply(LoginState& state, std::string_view reply, uint64_t now_ms);

  // --- open connections
  bool is_due(const LoginState& state, uint64_t now_ms) const;
  // Returns an AUTH request with the newest secret. Send a HELLO after the AUTH. Redis 7.2 and
  // later do not answer a failed AUTH while an earlier reply is unsent, and on_reply() then gets
  // HELLO's reply.
  std::string renew(LoginState& state, std::string_view user, uint64_t now_ms) const;
  bool is_old(const LoginState& state, uint64_t now_ms) const {
    return age_ms_max_ != 0 && now_ms - state.made_ms >= age_ms_max_;
  }

 private:
  const ListenerSecret& usable() const { return refused_ && proven_.number ? proven_ : newest_; }

  Report report_;
  ListenerSecret newest_;
  ListenerSecret proven_;  // the last accepted secret; cleared if a server refuses it
  bool refused_ = false;   // a server has refused `newest_`
  uint64_t reported_ms_ = 0;
  uint32_t age_ms_max_ = 0;
};

}  // namespace azimuth
