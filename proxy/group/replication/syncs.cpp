#include "proxy/group/replication/syncs.h"

#include <cmath>
#include <utility>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

// How long a refused login stays reported. A replica retries each second, which renews the report.
constexpr Duration kLoginRefusalLasts = seconds(10);

// Logs `event`. `side` is the prefix of the log event's name: "feed" on the node that sends the
// data, or "sync" on the replica's node, as in "sync_started".
void tell(std::string_view side, const SyncEvent& event) {
  const std::string name(side);
  const std::string_view node = side == "feed" ? "to" : "from";
  const std::string_view how = to_string(event.how);
  const CopyProgress& progress = event.progress;
  const std::string seconds =
      std::to_string(event.took.ms / 1000) + "." + std::to_string(event.took.ms % 1000 / 100);
  const auto summarize = [&](const std::string& title, LogLevel level) {
    log_event(level, title,
              {{node, event.node},
               {"how", how},
               {"bytes", progress.bytes()},
               {"seconds", seconds},
               {"reason", event.reason}});
  };
  switch (event.kind) {
    case SyncEvent::Kind::kWaits:
      return log_info(name + "_waits",
                      {{node, event.node}, {"how", how}, {"reason", event.reason}});
    case SyncEvent::Kind::kBegun:
      return log_info(name + "_started", {{node, event.node},
                                          {"how", how},
                                          {"reason", event.reason},
                                          {"bytes", progress.total_bytes()}});
    case SyncEvent::Kind::kMoves: {
      const auto share = progress.percent();
      const auto seconds_left = progress.seconds_left();
      const std::string percent = share ? std::to_string(std::lround(*share)) : "unknown";
      const std::string left = seconds_left ? std::to_string(*seconds_left) : "unknown";
      return log_info(name + "_progress", {{node, event.node},
                                           {"how", how},
                                           {"bytes", progress.bytes()},
                                           {"percent", percent},
                                           {"bytes_per_s", progress.bytes_per_s()},
                                           {"left_s", left},
                                           {"estimated", progress.is_estimate()}});
    }
    case SyncEvent::Kind::kSlow:
      return summarize(name + "_slow", LogLevel::kWarn);
    case SyncEvent::Kind::kDone:
      return summarize(name + "_done", LogLevel::kInfo);
    case SyncEvent::Kind::kBroken:
      return summarize(name + "_broken", LogLevel::kWarn);
  }
}

}  // namespace

void Syncs::on_copy(Instant now, unsigned worker, const CopyNews& news) {
  const CopyId id{worker, news.relay};
  switch (news.kind) {
    case CopyNews::Kind::kWant:
      copies_.on_want(now, id, news.node, news.choice);
      break;
    case CopyNews::Kind::kPartial:
      copies_.on_partial(now, id, news.node, news.choice);
      break;
    case CopyNews::Kind::kFull:
      copies_.on_full(now, id, news.node, news.choice);
      break;
    case CopyNews::Kind::kBytes:
      copies_.on_bytes(now, id, news.bytes, news.total_bytes, news.blocked);
      break;
    case CopyNews::Kind::kOver:
      copies_.on_over(now, id, news.whole);
      break;
  }
  carry_out();
}

void Syncs::on_elsewhere(Instant now, std::set<std::string> nodes) {
  copies_.on_elsewhere(now, std::move(nodes));
  carry_out();
}

void Syncs::on_too_old(Instant now, std::set<std::string> nodes) {
  copies_.on_too_old(now, std::move(nodes));
  carry_out();
}

void Syncs::on_sync(Instant now, const SyncNews& news) {
  switch (news.kind) {
    case SyncNews::Kind::kAsked:
      catch_up_.on_asked(now, news.connection, news.source, news.ask);
      break;
    case SyncNews::Kind::kNote:
      catch_up_.on_note(now, news.connection, news.note);
      break;
    case SyncNews::Kind::kPartial:
      login_refused_until_ = {};
      catch_up_.on_partial(now, news.connection);
      break;
    case SyncNews::Kind::kFull:
      login_refused_until_ = {};
      catch_up_.on_full(now, news.connection, news.replid, news.offset);
      break;
    case SyncNews::Kind::kBytes:
      catch_up_.on_bytes(now, news.connection, news.bytes, news.total_bytes);
      break;
    case SyncNews::Kind::kCopied:
      catch_up_.on_copied(now, news.connection);
      break;
    case SyncNews::Kind::kRefused:
      catch_up_.on_refused(now, news.connection, news.why);
      break;
    case SyncNews::Kind::kEnded:
      catch_up_.on_end(now, news.connection, news.why);
      break;
    case SyncNews::Kind::kLoginRefused:
      login_refusal_ = password_differs(news.source, news.why);
      if (std::exchange(login_refused_until_, now + kLoginRefusalLasts) > now) break;
      log_warning("password_differs",
                  {{"reason", login_refusal_.text}, {"advice", login_refusal_.advice}});
      break;
    case SyncNews::Kind::kHeld:
      catch_up_.on_held(now, milliseconds(static_cast<std::int64_t>(news.wait_ms)));
      break;
  }
  carry_out();
}

void Syncs::on_redis(Instant now, const RedisPilot* pilot) {
  if (pilot == nullptr) return;
  copies_.on_fork_delay(now, pilot->delays_fork());
  catch_up_.on_redis(now, pilot->facts(), pilot->abreast(now));
  carry_out();
}

void Syncs::on_tick(Instant now, const RedisPilot* pilot) {
  if (pilot != nullptr && copies_.copying()) {
    const RedisNumbers numbers = pilot->numbers();
    copies_.on_share(numbers.saved_share, numbers.dataset_bytes);
  }
  copies_.on_tick(now);
  catch_up_.on_tick(now);
  on_redis(now, pilot);
  carry_out();
}

void Syncs::on_probe(Instant now, const RedisProbe& probe, const RedisPilot* pilot) {
  const bool has_ended = pilot != nullptr && pilot->facts().has_ended;
  meter_.on_member(now, catch_up_, probe.status(), probe.state(), has_ended);
}

void Syncs::add_findings(Instant now, Findings& all) const {
  if (now < login_refused_until_) all.push_back(login_refusal_);
}

void Syncs::carry_out() {
  const CopyQueue::Outbox out = copies_.take_outbox();
  for (const CopyQueue::Outbox::Send& each : out.sends) send_(each);
  for (const SyncEvent& event : out.events) tell("feed", event);
  for (const SyncEvent& event : catch_up_.take_events()) tell("sync", event);
}

void Syncs::describe(Instant now, const RedisPilot* pilot, ClusterReport& report) const {
  if (pilot == nullptr) return;
  SyncsReport& syncs = report.syncs.emplace();
  syncs.copies = copies_.report(now);
  syncs.given = copies_.counts();
  syncs.state = catch_up_.state();
  syncs.how = catch_up_.how();
  syncs.source = catch_up_.source();
  syncs.reason = catch_up_.reason();
  syncs.progress = catch_up_.progress();
  syncs.seconds = static_cast<double>(catch_up_.took(now).ms) / 1000;
  syncs.got = catch_up_.counts();
  syncs.redis = pilot->numbers();
}

}  // namespace azimuth
