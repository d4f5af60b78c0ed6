// Watches this node's leadership, Redis and merges, and states what the node knows at first hand
// (facts.h). It only reads, so no election depends on it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/history/exchange.h"
#include "health/history/facts.h"
#include "health/history/reported_offsets.h"
#include "health/history/write_watch.h"
#include "health/leadership/consensus/consensus_state.h"
#include "session/floor.h"
#include "session/info_fields.h"

namespace azimuth::history {

class Observer {
 public:
  struct Sight {
    Instant now;
    std::int64_t unix_ms;
    const ConsensusState& core;
    // The view that clients are served by, and the state on disk. Both may lag behind `core`.
    const GroupView& view;
    const GroupState& saved;
    const LocalRedis& redis;
    bool primary_keeps_history = true;
    Tail tail = {};          // the id, state and counts of this node's last merge, if it had one
    bool merging = false;    // some tail is still to be saved or merged
    MergedTail merged = {};  // the last tail of which no write was left out
    const InfoFields* info = nullptr;  // Redis's last reply to INFO; null without a Redis
    AofRead aof = {};                  // the id and the result of the last reading of the AOF
  };

  // `saved` is the state with which the node starts. `exchange` must outlive this object.
  Observer(Exchange& exchange, const GroupState& saved);

  // Call after each change of what `sight` shows.
  void on_round(const Sight& sight);
  // Takes the next `bytes` of the local Redis's replication stream, which end at `offset`.
  void on_stream(Instant now, std::string_view replid, std::uint64_t offset,
                 std::string_view bytes);

 private:
  void watch_resignation(const Sight& sight);
  void watch_start(const Sight& sight);
  void watch_term(const Sight& sight);
  void state_beginning(const Sight& sight, const Term& term);
  std::optional<Span> span_beyond(const Sight& sight, const Term& term, std::uint64_t offset) const;
  void watch_data(const Sight& sight);
  void watch_tail(const Sight& sight);
  void watch_aof(const Sight& sight);
  void watch_own_end(const Sight& sight);
  void watch_members(const Sight& sight);
  void settle_former_primaries(const Sight& sight);
  void clear_removed_members(const Sight& sight);

  Exchange& exchange_;
  Term last_, last_of_majority_;  // the last terms whose primary this node has seen ready
  Term led_;                      // this node's last term
  std::string led_run_id_;        // the Redis process of that term
  bool resigned_ = false;         // the end of that term has been stated

  std::uint64_t voted_in_ = 0;  // the epoch of the last election in which this node took part
  // Redis has failed to apply a write. LocalRedis::diverged ends too early, at the promotion.
  bool diverged_ = false;

  // What Redis held when it first won an election after the term `last_`, and which process it was.
  Start start_;
  std::string start_run_id_;
  std::string loaded_mark_;  // identifies the data that a restarted Redis has loaded

  // The data of this node's term: what was stated last, what is known now, and when to state that.
  Held held_;
  bool has_keys_ = false;
  std::uint64_t counted_offset_ = 0;  // Redis's offset when its keys were counted
  WriteWatch writes_;
  Instant keys_counted_{}, state_held_at_{};
  Duration held_pause_{};

  std::optional<Instant> primary_seen_;  // when a ready primary was last known to hold its lease
  // On the primary: when Redis last answered, and since when a hand-over holds writes.
  Instant redis_answered_ = kNever, holding_since_ = kNever;

  ReportedOffsets reported_;

  Tail tail_;    // Sight::tail of the last round
  AofRead aof_;  // Sight::aof of the last round
  // The members as they were after the last change that has its record.
  Electorate electorate_;
  std::vector<std::string> with_redis_;

  // What is still open in the facts with this digest.
  std::uint64_t digest_ = 0;
  std::vector<Term> unsettled_;
  std::vector<Tail> merging_;
};

}  // namespace azimuth::history
