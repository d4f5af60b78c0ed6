#include "tests/sim/traffic/reply_judge.h"

#include <algorithm>

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/keyspace.h"

namespace azimuth::sim {
namespace {

constexpr std::string_view kRefusals[] = {
    "CLUSTERDOWN azimuth:", "TRYAGAIN azimuth:", "EXECABORT ", "LOADING ",
    "NOREPLICAS ",          "READONLY "};

// Returns the tolerance for checking a staleness bound. It is needed because the simulated clocks
// drift by up to 1 %, and azimuth measures time in whole milliseconds.
constexpr Time slack_of(std::uint32_t bound_ms) { return ms(bound_ms) / 50 + ms(3); }

}  // namespace

bool says_not_run(std::string_view error) {
  return std::ranges::any_of(kRefusals, [&](auto each) { return error.starts_with(each); });
}

void WriteOrder::on_acked(Simulation& simulation, std::size_t machine, const Step& step) {
  const WriteId before = std::exchange(last_[by_key_ ? step.key : 0], step.write);
  if (before == 0 || simulation.ledger.ran_before(before, step.write)) return;
  simulation.fail(
      machine, "I7",
      "write " + std::to_string(step.write) + " has overtaken " + std::to_string(before));
}

void ReplyJudge::on_request(const Request& request, bool alone) {
  for (const Step& step : request.steps) {
    if (step.write == 0 || request.kind == Request::Kind::kExec) continue;
    unanswered_.push_back(step.write);
    // History::on_send() turns on a check that the Redis which runs the write has all data that the
    // client has seen. A pipelined write is exempt: a failover may have lost that data, and the
    // write may run before the client reads the error that reports the loss.
    if (alone && promises_.bound_ms == 0 && !promises_.order_by_key)
      simulation_.history.on_send(promises_.session, step.write);
  }
}

bool ReplyJudge::on_reply(const Request& request, const resp::Value& reply) {
  const bool fitting = fits(request, reply);
  if (!reply.is_error() || !unanswered_.empty()) active_at_ = simulation_.scheduler.now();
  if (request.kind == Request::Kind::kQueued) return fitting;
  for (const Step& step : request.steps) std::erase(unanswered_, step.write);
  return fitting;
}

bool ReplyJudge::fits(const Request& request, const resp::Value& reply) {
  using Kind = Request::Kind;
  if (reply.is_error()) return take_error(request, reply.text);
  switch (request.kind) {
    case Kind::kSetting:
      return reply.is_status("OK") || reply.type == '%';
    case Kind::kTakeToken:
    case Kind::kMulti:
      return reply.is_status("OK");
    case Kind::kGiveToken:
      return reply.text.starts_with("az1.");
    case Kind::kEcho:
      return reply.text == request.words[1];
    case Kind::kQueued:
      simulation_.ledger.on_said_queued(request.steps);
      return reply.is_status("QUEUED");
    case Kind::kSingle:
    case Kind::kMset:
      return std::ranges::all_of(request.steps,
                                 [&](const Step& step) { return take_step(request, step, reply); });
    case Kind::kMget:
    case Kind::kExec:
      break;
  }
  if (reply.elements.size() != request.steps.size()) return false;
  for (std::size_t i = 0; i < request.steps.size(); ++i) {
    if (!take_step(request, request.steps[i], reply.elements[i])) return false;
  }
  return true;
}

bool ReplyJudge::take_error(const Request& request, std::string_view error) {
  if (error.starts_with("UNCERTAIN azimuth:")) return true;
  if (request.kind == Request::Kind::kGiveToken && error.starts_with("ERR azimuth:")) return true;
  if (request.kind == Request::Kind::kTakeToken && error.starts_with("ERR azimuth: no token"))
    return simulation_.lacks_key_of(machine_, request.words[2]);
  if (error == "ERR EXEC without MULTI")
    return request.kind == Request::Kind::kExec && request.steps.empty();
  if (!says_not_run(error) && !is_from_obstacle(simulation_, error)) return false;
  if (error.find("lost in a failover") != std::string_view::npos) take_notice();
  for (const Step& step : request.steps) {
    if (step.write != 0) simulation_.ledger.on_refused(machine_, step.write);
  }
  return true;
}

void ReplyJudge::take_notice() {
  simulation_.history.on_told(promises_.session, simulation_.epoch_at(machine_));
  if (active_at_ >= simulation_.kept_until || !unanswered_.empty()) return;
  simulation_.fail(machine_, "I4",
                   "session " + std::to_string(promises_.session) +
                       " is told of a loss, and has written and read nothing that can be lost");
}

bool ReplyJudge::take_step(const Request& request, const Step& step, const resp::Value& reply) {
  if (reply.is_error()) {
    // A single element of EXEC's reply can be an error, because EXEC checks the ACL permissions of
    // each command again.
    if (step.write != 0) simulation_.ledger.on_refused(machine_, step.write);
    return request.kind == Request::Kind::kExec && is_from_obstacle(simulation_, reply.text);
  }
  if (step.write != 0) {
    if (reply.is_status("OK")) take_ack(request, step);
    return reply.is_status("OK");
  }
  const std::optional<WriteId> value = reply.type == '_' ? 0 : write_of(step.key, reply.text);
  // The value must be intact, and must not come from a write that this client pipelined after the
  // read.
  if (!value || std::ranges::count(unanswered_, *value) != 0) return false;
  const auto check_bound = [&](Time bound) {
    simulation_.history.on_bounded_read(machine_, step.key, *value, request.asked, request.epoch,
                                        bound);
  };
  const std::uint32_t bound_ms = promises_.bound_ms;
  if (bound_ms == 0) {
    simulation_.history.on_read(machine_, promises_.session, step.key, *value, request.asked);
    if (promises_.quorum) {
      simulation_.on_quorum_read(machine_, request, step.key, *value);
    } else if (!has_dawdled_) {
      simulation_.on_inherited_read(machine_, request, step.key, *value);
    }
    if (const std::optional<Time> within = simulation_.follows_within(machine_, request.asked))
      check_bound(*within);
  } else {
    check_bound(ms(bound_ms) + slack_of(bound_ms));
  }
  if (promises_.strong) {
    if (!simulation_.has_sides()) check_bound(0);
    if (*value != 0) simulation_.on_shown(machine_, *value);
  }
  return true;
}

void ReplyJudge::take_ack(const Request& request, const Step& step) {
  Ledger& ledger = simulation_.ledger;
  if (!ledger.on_acked(machine_, step.write)) return;
  if (promises_.quorum || has_dawdled_) {
    simulation_.on_acked(ledger.machine_of(step.write), step.write, promises_.quorum);
  } else {
    simulation_.on_inherited_ack(machine_, step.write, request.asked);
  }
  simulation_.history.on_acked_at(machine_, step.write);
  if (promises_.bound_ms == 0) simulation_.history.on_acked(promises_.session, step.write);
  order_.on_acked(simulation_, machine_, step);
}

}  // namespace azimuth::sim
