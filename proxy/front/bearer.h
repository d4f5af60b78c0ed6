// Logs a REST client in as the user of its request's bearer token. Redis judges the token as often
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
    bool suspect = false;  // its last token was wrong
    uint64_t queued_ms = 0;
    uint64_t since = 0;  // the first question whose answer counts for this request; 0: any
    std::string answer;  // Redis's, until admit() takes it
  };

  explicit Bearers(Worker& worker) : worker_(worker) {}

  // True: the client is logged in. Otherwise `failure` is set, or the client waits and has to call
  // again when it is resumed.
  bool admit(Client& client, const std::string& token, Attempt& attempt,
             std::optional<rest::Failure>& failure);
  // Ends a question. `reply` is empty if the asking client has gone.
  void on_answer(const std::string& token, Attempt& attempt, std::string_view reply);
  void on_tick();

 private:
  void ask(Client& client, const rest::Login& login);

  Worker& worker_;
  rest::Logins logins_;
  WaitList for_answer_;
  WaitList for_budget_;  // in the order of their arrival
};

}  // namespace azimuth
