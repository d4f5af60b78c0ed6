#include "proxy/front/bearer.h"

#include "proxy/command/handlers.h"
#include "proxy/data/replicas/judge.h"
#include "session/own_command.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

using Verdict = rest::Logins::Verdict;

const char* const kWrongToken = "WRONGPASS invalid token: send PASSWORD, or USER:PASSWORD";

// What a reply to AUTH other than +OK means for the request.
rest::Failure login_failure(std::string_view reply) {
  if (reply.starts_with("-WRONGPASS")) return {401, kWrongToken};
  if (reply.starts_with("-ERR AUTH <password> called without")) {
    return {401,
            "WRONGPASS Redis's default user has no password, and REST needs one: set requirepass, "
            "or send USER:PASSWORD of an ACL user"};
  }
  // Redis's error text would echo the password, so replace it.
  if (reply.starts_with("-ERR unknown command")) {
    return {503, "ERR azimuth: REST needs the command AUTH, which this Redis has renamed"};
  }
  // Replace the error's text, because a request without a verified token must not learn node names
  // (invariant I9). The text may contain them if an earlier request on this connection has logged
  // in.
  if (reply.starts_with("-CLUSTERDOWN") || reply.starts_with("-UNCERTAIN")) {
    return {503, "CLUSTERDOWN azimuth: no Redis is in reach to check the token; nothing has run"};
  }
  return {503, std::string(error_text(reply))};
}

}  // namespace

bool Bearers::admit(Client& client, const std::string& token, Attempt& attempt,
                    std::optional<rest::Failure>& failure) {
  const uint64_t now_ms = worker_.now_ms();
  const rest::Login login = rest::login_of(token);
  Verdict verdict = attempt.answer == kOkReply ? Verdict::kAccepted : Verdict::kRefused;
  if (attempt.answer.empty()) {
    const bool yields = attempt.suspect || !for_budget_.empty();
    if (attempt.since == 0 && !worker_.backend().judge().hears_of_changes())
      attempt.since = logins_.next_question();
    verdict = logins_.check(token, now_ms, LoginRule::changes(), yields, attempt.since);
  }
  switch (verdict) {
    case Verdict::kAsk:
      attempt.asking = true;
      ask(client, login);
      return false;
    case Verdict::kAsked:
      for_answer_.push_back(park(client, Wait::kBearer));
      return false;
    case Verdict::kOverBudget:
      if (attempt.queued_ms == 0) attempt.queued_ms = now_ms;
      if (!attempt.suspect && !client.hung_up && now_ms - attempt.queued_ms < kRestLoginWaitMsMax) {
        for_budget_.push_back(park(client, Wait::kBearer));
        return false;
      }
      failure = {429,
                 "ERR azimuth: too many unknown tokens are being tried; this one was not checked"};
      break;
    case Verdict::kRefused:
      failure =
          attempt.answer.empty() ? rest::Failure{401, kWrongToken} : login_failure(attempt.answer);
      attempt.suspect = failure->status == 401;
      // Log no user name, because the text before the token's colon may be part of a password.
      if (attempt.suspect) worker_.audit().on_failed_login(client, "");
      break;
    case Verdict::kAccepted:
      attempt.suspect = false;
      const Identity& now = *client.identity;
      const bool same = now.logged_in && now.user == login.user && now.secret == login.password;
      if (!same || !client.session.authenticated)
        log_in(worker_, client, login.user, login.password);
  }
  attempt.answer.clear();
  attempt.queued_ms = attempt.since = 0;
  return !failure;
}

// Sends AUTH, without the user name if that is "default". If the default user has no password,
// `AUTH default X` accepts any X, whereas `AUTH X` fails. Accepting any token would let in any web
// page, since a page can make a browser send a request with ?_token=X to localhost.
void Bearers::ask(Client& client, const rest::Login& login) {
  const std::string auth = auth_request(login.user == "default" ? "" : login.user, login.password);
  Entry entry = entry_on_behalf(client);
  entry.repeatable = true;
  await_reply(
      client, ReplicaLoginUpstream::for_login(worker_.backend()), entry, auth,
      [this, &client](const std::string& reply) { worker_.clients().reply(client, reply); });
}

void Bearers::on_answer(const std::string& token, Attempt& attempt, std::string_view reply) {
  using enum rest::Logins::Answer;
  attempt.asking = false;
  attempt.answer = reply;
  const bool wrong = reply.starts_with('-') && login_failure(reply).status == 401;
  logins_.answered(token, reply == kOkReply ? kYes : wrong ? kNo : kNone, worker_.now_ms());
  worker_.parking().wake_all(for_answer_);
}

void Bearers::on_tick() {
  logins_.forget_unused(worker_.now_ms());
  worker_.parking().wake_all(for_budget_);
}

}  // namespace azimuth
