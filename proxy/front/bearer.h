// Logs a REST client in as the user of its request's bearer token. Redis checks the token as often
// as rest/logins.h demands; meanwhile the client waits. Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/worker.h"
#include "proxy/rest/http_reader.h"
#include "proxy/rest/logins.h"

namespace azimuth {

class Bearers {
 public:
  // The state of one connection.
  struct Attempt {
    bool asking = false;   // the client's next reply is for on_answer()
    bool suspect = false;  // The connection's last token was wrong.
    uint64_t queued_ms = 0;
    // AUTH checks are numbered in order. This request may only use the result of a check with this
    // number or a later one; 0 allows any check.
    uint64_t since = 0;
    std::string answer;  // Redis's reply to AUTH, kept until admit() reads it.
  };

  explicit Bearers(Worker& worker) : worker_(worker) {}

  // Returns true if the client is logged in. Otherwise either sets `failure`, or makes the client
  // wait. Call again when the client is resumed.
  bool admit(Client& client, const std::string& token, Attempt& attempt,
             std::optional<rest::Failure>& failure);
  // Takes Redis's reply to AUTH. `reply` is empty if the client has disconnected.
  void on_answer(const std::string& token, Attempt& attempt, std::string_view reply);
  void on_tick();

 private:
  void ask(Client& client, const rest::Login& login);

  Worker& worker_;
  rest::Logins logins_;
  WaitList for_answer_;
  WaitList for_budget_;  // Clients that wait for the rate limit on unknown tokens, oldest first.
};

}  // namespace azimuth
