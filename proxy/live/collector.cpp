// Polls the other nodes for their journals, which record each node's load and events for the status
// page. "Rankings" list the clients, keys and commands that cause the most load.
#include "proxy/live/collector.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>

namespace azimuth::live {
namespace {

constexpr size_t kSourcesMax = 1024;
// After this many unanswered queries in a row, a node is asked less often. It is either
// unreachable, or runs an older release that has no journal.
constexpr unsigned kUnansweredMax = 4;
constexpr Duration kAskSilentEvery = seconds(60);
constexpr Duration kVitalsLast = seconds(15);
constexpr Duration kPromptWithin = seconds(2);
constexpr Duration kOwnRankingsLast = milliseconds(900);
// A node's rankings stay valid for this long, plus the time that it takes to ask every node once.
constexpr Duration kRankingsLast = seconds(3);
// A cursor beyond the end of any journal. A query with it gets only the node's current state
// (Vitals), and no events or history.
constexpr Cursor kJournalEnd{int64_t{1} << 48U, UINT64_MAX};

}  // namespace

void Collector::record(const NodeReport& node, const Reading& reading) {
  if (const std::optional<int64_t> slot = journal_.record(node, reading)) {
    add_sample(reading.at, *slot, journal_.history().at(*slot));
  }
  history_.erase(history_.begin(), history_.lower_bound(slot_of(reading.at) - kSlotsKept));
}

void Collector::note(const Event& event) {
  if (journal_.timeline().add(event)) timeline_.add(event);
}

void Collector::add_sample(Instant now, int64_t slot, const Load& load) {
  if (slot < slot_of(now) - kSlotsKept || slot > slot_of(now) + 1) return;
  history_[slot].include(load);
  if (slot <= settled_slot(now)) ++late_samples_;
}

// A time slot is settled once all nodes' samples for it should have arrived. That is one second
// plus `round_` after the slot ends. Each node needs up to a second to record the slot at its next
// tick, and this node needs `round_` to ask all of them.
int64_t Collector::settled_slot(Instant now) const {
  return slot_of(now - seconds(1) - round_) - 1;
}

// --- asking --------------------------------------------------------------------------------------

Collector::Source& Collector::source_for(const NodeRecord& node) {
  Source& source = sources_[node.id];
  if (source.node.boot != node.boot) source = Source{};
  source.node = node;
  return source;
}

void Collector::poll(Instant now, Roster roster, bool watched) {
  watched_ = watched;
  while (sources_.size() > kSourcesMax) {
    sources_.erase(
        std::ranges::min_element(sources_, {}, [](const auto& each) { return each.second.asked; }));
  }
  std::vector<Source*> members, sidecars;
  size_t sidecars_seen = 0;
  for (const NodeRecord* node : roster) {
    if (!node->lives()) continue;
    if (is_sidecar(*node) && (!watched || ++sidecars_seen > kSidecarsAskedMax)) continue;
    Source& source = source_for(*node);
    Duration pause = watched ? Duration{} : kSlot;
    if (source.unanswered >= kUnansweredMax) pause = watched ? kSlot : kAskSilentEvery;
    if (now >= source.asked + pause) (is_sidecar(*node) ? sidecars : members).push_back(&source);
  }
  const size_t most = std::max(members.size(), sidecars.size());
  round_ = seconds(static_cast<int64_t>((most + kQueriesMax - 1) / kQueriesMax));
  ask_longest_waiting(now, std::move(members));
  ask_longest_waiting(now, std::move(sidecars));
}

void Collector::poll_vitals(Instant now, const NodeRecord& node) {
  // Clearing this flag keeps ask() from requesting rankings.
  watched_ = false;
  Source& source = source_for(node);
  if (now >= source.asked + kSlot) ask(now, source, kJournalEnd);
}

void Collector::ask_longest_waiting(Instant now, std::vector<Source*> due) {
  std::sort(due.begin(), due.end(), [](auto* a, auto* b) { return a->asked < b->asked; });
  due.resize(std::min(due.size(), kQueriesMax));
  for (Source* source : due) ask(now, *source, source->read);
}

void Collector::ask(Instant now, Source& source, Cursor after) {
  source.asked = now;
  ++source.unanswered;
  send_(source.node.address, encode_query({source.node.boot, now, after, watched_}));
}

// --- messages ------------------------------------------------------------------------------------

void Collector::on_message(Instant now, std::string_view address, std::string_view sender,
                           std::string_view message) {
  const auto source = sources_.find(sender);
  if (const std::optional<Query> query = decode_query(message)) {
    if (query->boot != boot_) return;
    if (source != sources_.end()) source->second.its_query = query;
    send_(address, encode_excerpt(*query, now, journal_));
    if (query->wants_rankings) send_(address, encode_rankings(*query, own_rankings(now)));
    return;
  }
  if (source == sources_.end()) return;
  Source& from = source->second;
  if (auto excerpt = decode_excerpt(message)) {
    take(now, from, std::move(*excerpt));
  } else if (auto ranked = decode_rankings(message, from.node.id, from.node.boot)) {
    from.rankings = std::move(*ranked);
    from.ranked = now;
  }
}

void Collector::say_farewell(Instant now) {
  for (const auto& [id, source] : sources_) {
    if (source.its_query)
      send_(source.node.address, encode_excerpt(*source.its_query, now, journal_));
  }
}

void Collector::take(Instant now, Source& source, Excerpt excerpt) {
  const Query& query = excerpt.query;
  const Cursor before = source.read;
  const bool leaves_gap = query.after.slot > before.slot || query.after.event > before.event;
  if (query.boot != source.node.boot || (leaves_gap && query.after != kJournalEnd)) return;
  if (now - query.sent < kPromptWithin) {
    // Estimate the difference between the two nodes' clocks. The answer was written between the
    // sending of the query and now, so take the smallest shift that moves its timestamp into that
    // interval. The shift is 0 if the clocks agree. An earlier estimate is replaced only by a very
    // different one, because each change would move samples into neighbouring time slots.
    const Duration shift = earlier_of(later_of(excerpt.sent, query.sent), now) - excerpt.sent;
    if (!source.clock_shift || std::abs((shift - *source.clock_shift).ms) > kPromptWithin.ms) {
      source.clock_shift = shift;
    }
    source.vitals = std::move(excerpt.vitals);
    source.heard = now;
    source.unanswered = 0;
  }
  if (!source.clock_shift) return;

  for (Event& each : excerpt.events) {
    if (each.number <= source.read.event) continue;
    source.read.event = each.number;
    each.at = each.at + *source.clock_shift;
    // Keep only a sidecar's warnings and errors, since sidecars start and stop all the time.
    if (!is_sidecar(source.node) || each.tone >= Tone::kWarning)
      timeline_.add(reworded(std::move(each), source.node.id));
  }
  const int64_t slots = std::llround(static_cast<double>(source.clock_shift->ms) / kSlot.ms);
  for (const auto& [slot, load] : excerpt.history) {
    if (slot <= source.read.slot) continue;
    source.read.slot = slot;
    add_sample(now, slot + slots, load);
  }
  if (excerpt.more && source.read != before) ask(now, source, source.read);
}

const Vitals* Collector::vitals_of(Instant now, std::string_view id) const {
  const auto found = sources_.find(id);
  if (found == sources_.end()) return nullptr;
  const Source& source = found->second;
  const bool fresh = source.unanswered < kUnansweredMax && now < source.heard + kVitalsLast;
  return fresh ? &source.vitals : nullptr;
}

const Rankings& Collector::own_rankings(Instant now) const {
  if (rank_ && now >= own_rankings_until_) {
    own_rankings_ = rank_();
    own_rankings_until_ = now + kOwnRankingsLast;
  }
  return own_rankings_;
}

Rankings Collector::rankings(Instant now) const {
  std::vector<const Rankings*> nodes = {&own_rankings(now)};
  for (const auto& [id, source] : sources_) {
    if (now < source.ranked + round_ + kRankingsLast) nodes.push_back(&source.rankings);
  }
  return join_rankings(nodes);
}

const NodeRecord* Collector::last_seen(std::string_view id) const {
  const auto found = sources_.find(id);
  return found == sources_.end() ? nullptr : &found->second.node;
}

}  // namespace azimuth::live
