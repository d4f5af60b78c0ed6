// Decides when Redis has to be asked about a bearer token.
//
// Every request carries its token, and an AUTH for each would double Redis's work. So an accepted
// token is cached for a second, or until users are changed through this process. Checks of other
// tokens share a budget of kRestNewLoginsPerSecond, which limits the load from password guessing.
// Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "conf/limits.h"

namespace azimuth::rest {

struct Login {
  std::string_view user;
  std::string_view password;
};
// Splits a token of the form PASSWORD, :PASSWORD or USER:PASSWORD. A missing user is "default".
Login login_of(std::string_view token);

class Logins {
 public:
  enum class Verdict : uint8_t {
    kAccepted,
    kRefused,
    kAsk,        // the caller must ask Redis, and call answered() whatever happens
    kAsked,      // another caller's AUTH for this token is pending; check again after its reply
    kOverBudget  // the budget of checks is used up; check again later, or give up
  };
  enum class Answer : uint8_t { kYes, kNo, kNone };

  // Decides whether `token` must be checked by sending AUTH to Redis. `changes` is the number of
  // ACL changes so far (LoginRule::changes), and a cached answer expires when it grows. If `yields`
  // is true, the call leaves half of the budget of checks to other callers. To demand a fresh
  // check, pass a result of next_question() as `since`. A cached answer then counts only if its
  // AUTH was sent after that call of next_question().
  Verdict check(const std::string& token, uint64_t now_ms, uint64_t changes, bool yields,
                uint64_t since = 0);
  uint64_t next_question() const { return questions_ + 1; }
  void answered(const std::string& token, Answer answer, uint64_t now_ms);
  // Drops tokens that have not been used for a while.
  void forget_unused(uint64_t now_ms);

 private:
  struct Known {
    Answer answer = Answer::kNone;
    bool asking = false;
    uint64_t answered_ms = 0;
    uint64_t changes = 0;        // check()'s `changes` when the last answered AUTH was sent
    uint64_t changes_asked = 0;  // check()'s `changes` when the pending AUTH was sent
    // The sequence numbers of the last answered AUTH and of the pending one.
    uint64_t question = 0, question_asked = 0;
  };
  // Compares tokens in constant time, so that timing does not reveal where they differ.
  struct SameSecret {
    bool operator()(const std::string& a, const std::string& b) const;
  };

  bool spend(uint64_t now_ms, bool yields);

  std::unordered_map<std::string, Known, std::hash<std::string>, SameSecret> known_;
  uint64_t questions_ = 0;
  uint64_t spent_until_ms_ = 0;  // the time at which the budget of checks will be full again
};

}  // namespace azimuth::rest
