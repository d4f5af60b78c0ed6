// A sync token is the reply to AZIMUTH TOKEN, and stands for everything that a session has written
// and read. If the client presents the token on a new connection, its reads there show that data.
#include "tests/sim/traffic/session.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/memory_watch.h"

namespace azimuth::sim {
namespace {

// The maximum number of connections on which a session presents the same sync token. Azimuth
// refuses a token whose writes were lost in a failover, and the session reconnects after each
// refusal. Without this limit it would reconnect forever.
constexpr unsigned kTokenUsesMax = 4;
constexpr std::size_t kFloodReplies = 1500;

// Call when Redis has refused the MULTI at the front of `unanswered`. The commands behind it then
// run singly, so expect ordinary replies to them.
void dissolve_transaction(std::deque<Request>& unanswered) {
  auto each = unanswered.begin() + 1;
  for (; each->kind == Request::Kind::kQueued; ++each) each->kind = Request::Kind::kSingle;
  each->steps.clear();
}

}  // namespace

// The session resumes with its sync token if it has one. Otherwise it starts over as a new session.
std::vector<Request> Session::greet(Request first) {
  using Kind = Request::Kind;
  judge_.emplace(simulation_, machine_, promises_);
  std::vector<Request> greeting = {std::move(first)};
  const auto set = [&](std::vector<std::string> words, Kind kind = Kind::kSetting) {
    greeting.push_back({kind, {}, std::move(words)});
  };
  if (promises_.quorum) set({"AZIMUTH", "DURABILITY", "quorum"});
  if (promises_.bound_ms != 0)
    set({"AZIMUTH", "CONSISTENCY", "bounded-staleness", std::to_string(promises_.bound_ms)});
  if (promises_.strong) set({"AZIMUTH", "CONSISTENCY", "strong"});
  if (simulation_.random.chance(0.2)) set({"HELLO", "3"});
  if (token_ && ++token_uses_ <= kTokenUsesMax) {
    set({"AZIMUTH", "TOKEN", *token_}, Kind::kTakeToken);
    simulation_.history.on_resumed(promises_.session);
  } else {
    simulation_.history.on_reborn(promises_.session);
  }
  return greeting;
}

void Session::act() {
  Random& random = simulation_.random;
  // A client with `quorum` writes or `strong` reads never delays reading its replies. Those
  // guarantees are checked when the client reads a reply, so a delay would check them against a
  // later state of the cluster.
  const bool may_dawdle = !promises_.quorum && !promises_.strong && random.chance(0.01);
  if (may_dawdle && traffic_.floods > 0) {
    --traffic_.floods;
    read_late(kFloodReplies, false);
  } else if (may_dawdle && traffic_.slow_reads > 0) {
    --traffic_.slow_reads;
    read_late(static_cast<std::size_t>(random.between(10, 35)), true);
  } else if (promises_.bound_ms == 0 && random.chance(traffic_.moving)) {
    send({{Request::Kind::kGiveToken, {}, {"AZIMUTH", "TOKEN"}}});
  } else {
    send(workload_.batch(writes_ && traffic_.writing));
    sometimes_leave();
  }
}

void Session::read_late(std::size_t replies, bool ever) {
  const Time how_long = simulation_.random.between(ms(100), seconds_of(3));
  simulation_.trace(machine_, name() + " does not read " + std::to_string(replies) + " replies");
  judge_->on_dawdling();
  connection_->deaf_until = simulation_.scheduler.now() + how_long;
  later(how_long, [this, ever] { ever ? on_change() : reconnect(); });
  if (!ever) watch_memory(simulation_, machine_, connection_->deaf_until);
  send(workload_.large_reads(replies, writes_ && traffic_.writing));
  if (ever) send(workload_.batch(writes_ && traffic_.writing));
}

bool Session::goes_on(const Request& request, const resp::Value& reply) {
  if (request.kind == Request::Kind::kMulti && is_from_obstacle(simulation_, reply.text))
    dissolve_transaction(connection_->unanswered);
  if (reply.is_error())
    return request.kind != Request::Kind::kSetting && request.kind != Request::Kind::kTakeToken;
  if (request.kind == Request::Kind::kSingle) served_at_ = simulation_.scheduler.now();
  if (request.kind != Request::Kind::kGiveToken) return true;
  token_ = reply.text;
  token_uses_ = 0;
  simulation_.history.on_token(promises_.session);
  return false;
}

}  // namespace azimuth::sim
