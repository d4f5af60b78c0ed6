#include "proxy/control/redis/supervision.h"

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/redis/handshake.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kSupervisionTurnMs = 50;
// The limit on the reply to ACL LIST. It exceeds the size limit of redis.conf, so that all users
// from that file fit.
constexpr std::size_t kUserListBytesMax = 128 * kMiB;
constexpr Duration kLookAtAofEvery = milliseconds(250);
constexpr Duration kStartAofEvery = seconds(5);

}  // namespace

Supervision::Supervision(uv_loop_t* loop, SupervisedRedis& redis, const RedisSettings& login,
                         std::function<bool()> has_primary)
    : loop_(loop),
      redis_(redis),
      has_primary_(std::move(has_primary)),
      access_{login.username, login.password, [](const Endpoint&) { return TlsTarget{}; },
              seconds(10), kUserListBytesMax},
      pid_(redis.pid()) {
  // A replica without a primary answers PING with MASTERDOWN if replica-serve-stale-data is off.
  // That error still counts as a successful poll.
  access_.is_answer = [](std::string_view error) { return error.starts_with("-MASTERDOWN"); };
  timer_.open(loop, [this] { turn(); });
  timer_.start(0, kSupervisionTurnMs);
}

void Supervision::close() {
  if (pid_ != 0) redis_.take_last_look(login_request(access_.username, access_.password));
  server_.reset();
  waiting_.clear();
  timer_.close();
}

void Supervision::set_login(const RedisSettings& login) {
  access_.username = login.username;
  access_.password = login.password;
}

void Supervision::request(const config::Request& request, Duration within, std::uint64_t epoch,
                          TakeVerdict take) {
  using Kind = config::Verdict::Kind;
  const std::string own(kSupervisorUser);
  const std::vector<config::Name>& names = request.change.names;
  redis_.note_change(names);
  if (request.step == config::Request::Step::kPrepare) {
    if (std::ranges::count(names, config::Name{config::Kind::kUser, own}) != 0) {
      return take({Kind::kRefused, own + " is the user that azimuth logs in as"});
    }
    return take({.kind = Kind::kDone, .epoch = epoch, .own_user = own});
  }
  waiting_.push_back({std::move(take), clock_now() + within});
  ask();
}

void Supervision::require_password(const std::string& password) {
  password_ = password;
  waiting_.push_back({[](const config::Verdict&) {}, kNever});
}

void Supervision::turn() {
  redis_.turn(has_primary_());
  if (std::exchange(pid_, redis_.pid()) != redis_.pid()) {
    server_.reset();
    password_.reset();
    loaded_ = false;
    start_aof_at_ = {};
    settle([](const Waiting&) { return true; }, "Redis has ended");
  }
  settle([](const Waiting& each) { return clock_now() >= each.until; }, "Redis does not answer");
  ask();
}

void Supervision::ask() {
  if (pid_ == 0 || (waiting_.empty() && !redis_.awaits_aof() && clock_now() < look_at_)) return;
  look_at_ = clock_now() + kLookAtAofEvery;
  if (!server_) {
    PolledServer::Hooks hooks;
    hooks.questions = [this](const Endpoint&, bool) { return questions(); };
    hooks.on_round = [this](const PolledServer&, const auto& round) { on_round(round); };
    server_ = std::make_unique<PolledServer>(loop_, redis_.configured().address, access_, hooks);
  }
  server_->poll();
}

// Returns the commands for the next poll. The command that turns the AOF on is included only after
// an earlier poll has shown that Redis has finished loading. Otherwise Redis would write an AOF
// with only part of its data. No poll succeeds during loading, because Redis then refuses the PING.
std::vector<std::string> Supervision::questions() {
  using Words = std::vector<std::string_view>;
  std::vector<std::string> requests = {own_request(Words{"PING"}),
                                       own_request(Words{"INFO", "persistence"}),
                                       own_request(Words{"INFO", "replication"})};
  aof_asked_ = loaded_ && redis_.awaits_aof() && clock_now() >= start_aof_at_;
  if (aof_asked_) requests.push_back(own_request(Words{"CONFIG", "SET", "appendonly", "yes"}));
  if (redis_.awaits_users()) requests.push_back(own_request(Words{"ACL", "LIST"}));
  if (password_) requests.push_back(own_request(Words{"CONFIG", "SET", "requirepass", *password_}));
  // Delay CONFIG REWRITE until the AOF is on, or it would persist the temporary `appendonly no`.
  if (waiting_.empty() || redis_.awaits_aof()) return requests;
  requests.push_back(own_request(Words{"CONFIG", "REWRITE"}));
  for (Waiting& each : waiting_) each.asked = true;
  return requests;
}

void Supervision::on_round(const PolledServer::Round& round) {
  loaded_ = info_value(round.replies[1], "loading") != "1";
  if (info_value(round.replies[1], "loading") == "0") redis_.on_loaded();
  const auto failed = std::find_if(round.replies.begin() + 1, round.replies.end(),
                                   [](auto& each) { return each.starts_with('-'); });
  const std::string fault(failed == round.replies.end() ? "" : error_text(*failed));
  if (!fault.empty()) log_error("redis_not_configured", {{"reason", fault}});
  redis_.note_aof(aof_use(round.replies[1]));
  const InfoFields replication(round.replies[2]);
  redis_.note_replicas(replication.text("role") == "master" && replication.has("slave0"));
  if (redis_.awaits_users()) redis_.on_users(round.replies[aof_asked_ ? 4 : 3]);
  if (aof_asked_) {
    start_aof_at_ = clock_now() + kStartAofEvery;
    if (round.replies[3].starts_with('+')) redis_.on_aof_started();
  }
  settle([](const Waiting& each) { return each.asked; }, fault);
  if (waiting_.empty()) password_.reset();
}

void Supervision::settle(const std::function<bool(const Waiting&)>& chosen,
                         const std::string& fault) {
  using Kind = config::Verdict::Kind;
  for (Waiting& each : std::exchange(waiting_, {})) {
    if (chosen(each)) {
      each.take({fault.empty() ? Kind::kDone : Kind::kUncertain, fault});
    } else {
      waiting_.push_back(std::move(each));
    }
  }
}

}  // namespace azimuth
