// Puts questions to the real code of one node. Leadership gets real messages, and the functions of
// health/merge get what proxy/group/merge/merges.cpp gives them.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "conf/result.h"
#include "health/leadership/leadership.h"
#include "health/merge/split.h"
#include "tests/disks/redis.h"

namespace azimuth::disks {

inline constexpr std::uint64_t kBallotEpoch = 9;

// What a node has in its data_dir.
struct Saved {
  GroupState state;
  merge::Reign reign = {};
  merge::Past past = {};
};

// What a winner tells the others.
struct Announcement {
  Renew renew;
  std::string origin;  // the text of a merge::Past

  friend bool operator==(const Announcement&, const Announcement&) = default;
};

inline StartChoice choose_file(const Disk& disk, Starter starter) {
  StartFacts facts{.starter = starter,
                   .wants_aof = disk.wants_aof,
                   .has_save_points = !disk.wants_aof,
                   .last_aof = disk.last_aof,
                   .is_last_save = disk.is_last_save && starter == Starter::kAzimuth};
  constexpr std::int64_t kNsPerSecond = 1'000'000'000;
  if (disk.snapshot) facts.snapshot_written_ns = disk.snapshot->written_s * kNsPerSecond;
  if (disk.aof) facts.aof_written_ns = disk.aof->written_s * kNsPerSecond;
  return choose_start_file(facts);
}

// One run of azimuth. Call only one of its public functions.
class Node {
 public:
  Node(const Saved& saved, const Process& redis)
      : saved_(saved), redis_(redis), node_(settings_of(saved.state), saved.state, kBoot, {}) {}

  // Returns the state that an orderly stop leaves.
  GroupState stop() {
    LocalRedis facts = redis_.facts;
    const Point& at = redis_.data.point;
    if (!saved_.reign.forks.empty()) {
      // A primary knows the checkpoint that it has written last, and reads none.
      const bool writes_them = at.checkpoint && at.checkpoints_from != kNoLimit;
      facts.last_checkpoint = writes_them ? at.checkpoint->position : kNoLimit;
      facts.checkpoints.clear();
      facts.checkpoints_read_at = 0;
    }
    node_.on_redis({}, facts);
    node_.on_rest({});
    return node_.state();
  }

  Promise promise() {
    const Electorate& electorate = saved_.state.electorate;
    node_.on_message(kNow, other(), Prepare{kBallotEpoch, 0, false, false, electorate}, 0);
    report(OrderKind::kFence);
    return sent<Promise>();
  }

  // Wins the ballot, and promotes Redis.
  Announcement lead(bool writes_checkpoints) {
    const GroupState& state = saved_.state;
    const std::uint64_t boot = promise().boot;
    node_.on_message(
        kNow, other(),
        Elected{kBallotEpoch, state.node, false, state.electorate, kFounding, false, boot}, 0);
    Grant grant;
    grant.epoch = kBallotEpoch;
    grant.leader_boot = kBoot;
    grant.asked_ms = sent<Renew>().asked_ms;
    grant.granted = true;
    node_.on_message(kNow, other(), grant, 0);
    LocalRedis& facts = redis_.facts;
    const merge::Origin origin =
        merge::origin_of(kBallotEpoch, saved_.past.history, facts, node_.state());
    // A primary also gets a new replication id with its backlog.
    if (!facts.master || !redis_.has_backlog) redis_.promote("id of the winner");
    facts.last_checkpoint = writes_checkpoints ? Position{kBallotEpoch, facts.offset} : kNoLimit;
    report(OrderKind::kLead);
    node_.on_tick(kNow, 0);
    const Renew renew = sent<Renew>();
    AZIMUTH_CHECK(renew.ready);
    const bool begins_table = renew.forks.size() == 1;
    return {renew, to_text(merge::Past{{}, begins_table ? origin : merge::Origin{}})};
  }

  // Returns what the node saves before its Redis follows `winner`.
  std::optional<merge::Split> follow(const std::string& winner, const Announcement& told) {
    node_.on_message(kNow, winner, told.renew, 0);
    report(OrderKind::kFence);
    merge::Past past = saved_.past;
    past.origin = merge::past_from(told.origin).value_or(past).origin;
    const auto find = [&] {
      const GroupState& state = node_.state();
      return merge::find_unshared(state.forks, redis_.facts, state, saved_.reign, past);
    };
    // A replica is promoted before anything is saved, and is then judged again.
    if (!redis_.facts.master && !find()) return std::nullopt;
    if (!redis_.facts.master) redis_.promote("id for saving");
    return find();
  }

 private:
  static constexpr std::uint64_t kBoot = 2;
  static constexpr Instant kNow{10'000};  // after the wait for an earlier lease

  static LeadershipSettings settings_of(const GroupState& state) {
    LeadershipSettings settings;
    settings.cluster = state.cluster;
    settings.node = state.node;
    settings.has_redis = true;
    return settings;
  }

  const std::string& other() const { return kNames.at(saved_.state.node == kNames[0] ? 1 : 0); }

  void report(OrderKind done) {
    redis_.facts.done = done;
    redis_.facts.done_epoch = kBallotEpoch;
    node_.on_redis(kNow, redis_.facts);
  }

  // Returns the last such message in the outbox.
  template <class Message>
  Message sent() {
    std::optional<Message> last;
    const LeadershipOutbox outbox = node_.take_outbox();
    for (const LeadershipOutbox::Send& send : outbox.sends)
      if (const auto* message = std::get_if<Message>(&send.message)) last = *message;
    AZIMUTH_CHECK(last.has_value());
    return last.value_or(Message{});
  }

  const Saved& saved_;
  Process redis_;
  Leadership node_;
};

}  // namespace azimuth::disks
