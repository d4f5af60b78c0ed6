// Who may come in without AUTH: whether Redis's default user is open. Only a new connection shows
// that, so one is made for each question: once a second, or, at a sidecar, when somebody comes.
//
// An answer counts for a second, and only until a connection to Redis was lost or somebody has
// changed users or settings through this azimuth. Without one that counts nobody is let in: whoever
// comes waits for the next.
//
//   ask() -> a connection is made, or refused (-NOAUTH) -> heard() -> whoever has waited goes on
//
// As in Redis, who was let in stays in, and who was not may do what the rule allows now. What is
// asked of Redis for a client's rights to what azimuth does itself: session/permission.h, and
// client_commands.cpp:ask_permission.
//
// Invariant: nobody waits for a question that is not being asked. Owned by one worker.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "proxy/data/client.h"

namespace azimuth {

class LoginUpstream;
class Backend;

// What Redis has said of a right counts for so long.
inline constexpr uint64_t kAnswerMsMax = 1'000;

class LoginRule {
 public:
  explicit LoginRule(Backend& backend);
  LoginRule(const LoginRule&) = delete;
  LoginRule& operator=(const LoginRule&) = delete;

  // Asks for the first time.
  void start();

  // Is the default user open? By an answer that counts.
  std::optional<bool> open() const;
  // May this client go on without AUTH? Nothing: nobody knows.
  std::optional<bool> lets(Client& client);
  // Somebody begins: he has connected, or sent RESET. He waits until it is known whether he is in.
  void begin(Client& client);
  // The same in front of a command. True: the client waits, and comes again.
  bool awaits(Client& client);
  // How much a client may send before it is known: what it could if the last answer held.
  bool seemed_open() const { return open_; }

  // A new connection is on its way to Redis; it has said whether the default user is open.
  void on_asked() { asked_changes_ = changes_.load(); }
  void heard(bool open);
  // ... and whoever has waited for that goes on.
  void on_answered();
  // What is known is as fresh as it will be: nobody waits any longer.
  void tell_known();
  // There will be no answer for long.
  void give_up();
  // Redis is there again: who comes now waits for its answer.
  void on_back() {
    if (std::exchange(given_up_, false)) tell_why({});
  }
  // A connection was lost: what is known may be another Redis's.
  void doubt() { heard_ms_ = 0; }
  // Users or settings have changed, perhaps. What follows the reply, anywhere in this process,
  // meets the new rule.
  static void on_change() { ++changes_; }
  // How often that has been.
  static uint64_t changes() { return changes_.load(); }

  // The reply for a client of whom nobody can say whether it needs AUTH.
  std::string why_not_known();
  // Why nobody can come in, in Redis's words; empty: they can, or it is not known why. Any thread.
  static std::string why_shut();

  // A password may be set by anyone, not only through azimuth.
  void on_tick(uint64_t now_ms);

 private:
  LoginUpstream& asker();
  void ask();

  static void tell_why(std::string why);

  inline static std::atomic<uint64_t> changes_{0};
  inline static std::mutex why_mutex_;
  inline static std::string why_;
  Worker& worker_;
  Backend& backend_;
  bool open_ = false;
  bool asking_ = false;
  bool given_up_ = false;
  uint64_t asked_changes_ = 0;  // how many there had been when it was asked
  uint64_t heard_changes_ = 0;
  uint64_t heard_ms_ = 0;  // 0: no answer counts
  uint64_t asked_ms_ = 0;
  std::vector<ClientRef> waiting_;
};

}  // namespace azimuth
