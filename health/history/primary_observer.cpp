#include "health/history/primary_observer.h"

#include <algorithm>
#include <utility>

#include "health/base/lookup.h"

namespace azimuth::history {
namespace {

// Polls come at least once a second, and every second one has INFO. A longer gap shows that the
// server was not watched, or that this node was frozen or cut off.
constexpr Duration kTimelyPollGap = milliseconds(2500);
constexpr Duration kTimelyStartGap = seconds(3);
// How long all servers are wanted after a change of the roster, and while the primary is silent.
constexpr Duration kEagerAfterChange = seconds(10);
constexpr Duration kEagerInSilence = seconds(120);

void describe_change(Record& record, bool was_silent) {
  if (record.kind == Kind::kRestart) {
    record.title = "restart of " + record.to;
  } else if (record.kind == Kind::kReelection) {
    record.title = record.to + " is the primary again";
    record.cause = "it was a replica for a while";
  } else if (record.from == record.to) {
    record.title = "failover at " + record.to;
    record.cause = "another Redis process has taken over at this address";
  } else {
    record.title = "failover from " + record.from + " to " + record.to;
    if (was_silent) record.cause = record.from + " stopped answering this node";
  }
  if (!record.slots.empty()) record.title += ", slots " + record.slots;
}

}  // namespace

// --- input ---------------------------------------------------------------------------------------

void PrimaryObserver::set_roster(const Roster& roster, Instant now) {
  bool has_changed = std::exchange(chosen_, roster.primary) != roster.primary;
  std::erase_if(servers_, [&](const auto& each) {
    return find_by(roster.servers, &Server::id, each.first) == nullptr;
  });
  for (const Server& server : roster.servers) {
    has_changed = has_changed || !servers_.contains(server.id);
    Polled& polled = servers_[server.id];
    polled.server = server;
    // A promotion clears the mark, but does not bring the missing write.
    if (polled.info && polled.info->replica) polled.diverged = server.diverged;
  }
  if (has_changed && term_) eager_until_ = now + kEagerAfterChange;
  slots_ = roster.slots;
}

void PrimaryObserver::on_poll(const std::string& id, const Poll& poll) {
  Polled* const polled = find_in(servers_, id);
  if (polled == nullptr || (!poll.full && !polled->info)) return;
  polled->failing = false;
  if (!poll.info.empty()) {
    const std::optional<ServerInfo> before = polled->info;
    ServerInfo& info = before ? *polled->info : polled->info.emplace();
    info.read(poll);
    const bool is_same = before && before->run_id == info.run_id;
    if (!info.leads() || !is_same) polled->began.reset();
    if (info.leads() && !polled->began) {
      polled->began = info;
      polled->began_is_timely =
          poll.answered_at - (is_same ? before->asked_at : info.started_by) <= kTimelyStartGap;
    }
    if (change_) change_->on_info(id, info);
  }
  if (term_) update_term(id, *polled, poll);
}

void PrimaryObserver::update_term(const std::string& id, const Polled& polled, const Poll& poll) {
  const ServerInfo& info = *polled.info;
  if (holds_term(polled)) {
    if (info.replid != term_->info.replid) term_->reached = 0;
    term_->info = info;
    if (id == term_->id) {
      term_->answered_at = poll.asked_at;
      term_->silent_since.reset();
    }
  } else if (id == term_->id && info.run_id != term_->info.run_id && !term_->silent_since) {
    // The process is gone, although no poll has failed.
    term_->silent_since = poll.answered_at;
    term_->silence_is_timely = poll.answered_at - term_->answered_at <= kTimelyPollGap;
  }
  if (info.replid == term_->info.replid) term_->reached = std::max(term_->reached, info.offset);
}

void PrimaryObserver::on_failed_poll(const std::string& id, Duration timeout, Instant now) {
  Polled* const polled = find_in(servers_, id);
  if (polled == nullptr) return;
  polled->failing = true;
  if (!term_ || id != term_->id || term_->silent_since) return;
  term_->silent_since = now;
  term_->silence_is_timely = now - term_->answered_at <= kTimelyPollGap + timeout;
}

// --- deciding ------------------------------------------------------------------------------------

// Whether the server is the term's primary, and has not been a replica since. Redis takes a new
// replication id, and clears the former one, when it creates or frees its backlog.
bool PrimaryObserver::holds_term(const Polled& polled) const {
  const ServerInfo &info = *polled.info, &before = term_->info;
  if (!info.leads()) return false;
  // Without these ids, only the server's own id is left to go by.
  if (info.run_id.empty() || before.run_id.empty() || info.replid.empty() || before.replid.empty())
    return polled.server.id == term_->id || (!info.run_id.empty() && info.run_id == before.run_id);
  return info.replid == before.replid || (info.run_id == before.run_id && info.replid2.empty());
}

// `chosen` leads, and does not hold the term. Returns nothing if it does not count yet.
std::optional<Kind> PrimaryObserver::kind_of_change(const Polled& chosen) const {
  const ServerInfo& info = *chosen.info;
  // The choice may rest on a stale map.
  if (info.asked_at < term_->since) return std::nullopt;
  if (!info.run_id.empty() && info.run_id == term_->info.run_id) return Kind::kReelection;
  if (chosen.server.id != term_->id || info.has_replicated || info.started_by < term_->answered_at)
    return Kind::kFailover;
  if (info.asked_at - chosen.began->asked_at < serves_after_) return std::nullopt;
  return Kind::kRestart;
}

void PrimaryObserver::begin_change(Kind kind, const Polled& chosen, Instant now,
                                   std::int64_t unix_ms) {
  Record record{.unix_ms = unix_ms,
                .kind = kind,
                .from = chosen.server.id == term_->id ? chosen.server.name : term_->name,
                .to = chosen.server.name,
                .slots = slots_};
  describe_change(record, term_->silent_since.has_value());
  // A node that is cut off just after a restart must not count that time as the primary's pause.
  const bool is_late =
      kind == Kind::kRestart && now - chosen.began->asked_at > serves_after_ + kTimelyPollGap;
  if (term_->silent_since && term_->silence_is_timely && chosen.began_is_timely && !is_late &&
      kind != Kind::kReelection)
    record.pause_ms = ms_until(now, term_->answered_at);

  ServerInfo heir = kind == Kind::kRestart ? *chosen.began : *chosen.info;
  heir.has_diverged = chosen.diverged;
  std::map<std::string, std::string> others;
  for (const auto& [id, each] : servers_) {
    if (id != term_->id && id != chosen.server.id) others.emplace(id, each.server.name);
  }
  change_.emplace(std::move(record), *term_, std::move(heir), std::move(others), now);
  for (const auto& [id, each] : servers_) {
    if (each.info) change_->on_info(id, *each.info);
  }
}

void PrimaryObserver::decide(Instant now, std::int64_t unix_ms, SeenRecords& records) {
  const Polled* const chosen = find_in(servers_, chosen_);
  // A node may start while the primary is down, and should still record its replacement.
  if (!term_ && chosen != nullptr && chosen->failing)
    term_ = Term{{chosen_, chosen->server.name, {}}, now, {}, now};
  if (chosen != nullptr && chosen->began && !chosen->failing) {
    const Server& server = chosen->server;
    const bool goes_on = term_ && holds_term(*chosen);
    const std::optional<Kind> kind = term_ && !goes_on ? kind_of_change(*chosen) : std::nullopt;
    if (kind) {
      end(records);
      begin_change(*kind, *chosen, now, unix_ms);
      change_number_ = records.add(change_->record());
    }
    if (kind || !term_) {
      const ServerInfo& info = *chosen->info;
      term_ = Term{{server.id, server.name, info, info.offset}, now, info.asked_at};
    } else if (goes_on) {
      term_->id = server.id;
      term_->name = server.name;
    }
  }
  if (!change_) return;
  if (!change_->is_pending() || now - change_->since() >= kPendingFor) return end(records);
  records.update(change_number_, change_->record());
}

void PrimaryObserver::end(SeenRecords& records) {
  if (!change_) return;
  change_->end();
  records.end(change_number_, change_->record());
  change_.reset();
}

std::vector<std::string> PrimaryObserver::wanted(Instant now) const {
  const bool is_silent =
      term_ && term_->silent_since && now - *term_->silent_since < kEagerInSilence;
  const bool eager = change_ || is_silent || now < eager_until_;
  std::vector<std::string> ids;
  for (const auto& [id, each] : servers_) {
    if (eager || (!each.info && !each.failing)) ids.push_back(id);
  }
  return ids;
}

}  // namespace azimuth::history
