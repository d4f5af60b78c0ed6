// The true histories: what the primaries wrote, and what each node knew when the cluster failed.
// Nothing here says what a disk has kept.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/leadership/group_state.h"
#include "health/merge/command.h"
#include "session/checkpoint.h"

namespace azimuth::disks {

inline constexpr std::size_t kMembers = 3;
inline const std::array<std::string, kMembers> kNames{"a1", "b2", "c3"};
inline constexpr std::uint32_t kFounding = 7;
inline constexpr std::uint64_t kWriteBytes = 40, kPingBytes = 14;

// A set of writes. A write has the bit of the Point that it leads to.
using Writes = std::uint32_t;
// A write that a client has sent directly to a restarted Redis. No other member has it.
inline constexpr Writes kDirectWrite = 1U << 31U;

// A replication stream has one letter for each command:
//   q  a `quorum` write    C  a checkpoint    |  checkpoints cease, until the next C
//   w  an `async` write    P  a ping
struct Script {
  enum class Shape : std::uint8_t {
    kOneEpoch,    // a1 leads
    kPromotion,   // c3 has led. a1 and b2 have elected a1, which has not finished its promotion
    kSwitchover,  // c3 has led, and then a1
    kFailover,    // the same, but c3 was cut off, knows nothing of a1's epoch, and wrote `tail`
  };
  Shape shape;
  std::string_view first, second = {}, tail = {};  // the streams of the two epochs
};

// The data after one command of a stream.
struct Point {
  std::string name;  // the commands up to here
  std::string replid;
  std::uint64_t epoch = 0, offset = 0;
  Writes path = 0;    // the bits of this point and all before it, including those of no write
  Writes writes = 0;  // the clients' writes in the data
  // The `quorum` writes that a member with this data has confirmed. While checkpoints are written,
  // that takes the checkpoint after the write.
  Writes confirmed = 0;
  std::optional<Checkpoint> checkpoint = {};  // the last one in the data
  Writes before_checkpoint = 0;               // the `path` that it covers
  Position checkpoints_from = kNoLimit;       // since when checkpoints have been regular
  std::uint64_t quorum_epoch = 0;             // the last epoch with a `quorum` write

  bool leads_to(const Point& later) const { return (path & ~later.path) == 0; }
};

// A member's part in a story.
struct Role {
  GroupState state;
  bool was_primary = false;    // its Redis has taken writes, and has followed nobody since
  bool is_promoted = false;    // its Redis has been promoted, but has taken no write
  std::vector<Point> reached;  // each point at which its Redis may have been
};

struct Story {
  Script script;
  unsigned redis_major = 7;
  std::vector<Point> points = {};  // points[i] has the bit 1 << i
  std::vector<Fork> forks = {};
  std::array<Role, kMembers> roles = {};
  Position checkpoints_from = kNoLimit;  // in the end

  // Whether the last checkpoint at `point` has been followed by regular ones ever since.
  bool is_checkpoint_fresh(const Point& point) const {
    return point.checkpoint && point.checkpoint->position >= checkpoints_from;
  }
};

// Appends the commands of `stream` to `at`, and returns the last point.
inline Point play(Story& story, Point at, std::string_view stream) {
  Writes unconfirmed = 0;
  for (const char command : stream) {
    const Writes bit = Writes{1} << story.points.size();
    at.name += command;
    if (command == '|') {
      at.checkpoints_from = kNoLimit;
      continue;
    }
    if (command == 'C') {
      const Checkpoint written{kFounding, {at.epoch, at.offset}, at.replid, at.offset};
      const auto store = story.redis_major == 6 ? set_checkpoint_key : load_checkpoint_library;
      at.offset += merge::encode(store(to_text(written))).size();
      at.checkpoint = written;
      at.before_checkpoint = at.path;
      at.checkpoints_from = std::min(at.checkpoints_from, written.position);
    } else {
      at.offset += command == 'P' ? kPingBytes : kWriteBytes;
    }
    at.path |= bit;
    if (command == 'q' || command == 'w') at.writes |= bit;
    if (command == 'q') unconfirmed |= bit, at.quorum_epoch = at.epoch;
    if (command == 'C' || at.checkpoints_from == kNoLimit) at.confirmed |= unconfirmed;
    story.points.push_back(at);
  }
  return at;
}

// Returns the role of a member that knows `leader` to lead the last epoch of `forks`. That epoch's
// stream ends at `end`.
inline Role role_in(const Story& story, std::size_t member, std::size_t leader,
                    const std::vector<Fork>& forks, const Point& end) {
  Role role{.state = {}, .was_primary = member == leader, .reached = {}};
  GroupState& state = role.state;
  state.cluster = "test";
  state.node = kNames.at(member);
  state.promised = state.accepted = forks.back().epoch;
  state.promised_to = state.leader = kNames.at(leader);
  state.electorate = {state.accepted, state.accepted, {kNames.begin(), kNames.end()}};
  state.forks = forks;
  state.adopted = true;
  state.founding = kFounding;
  state.members.checkpoints_from = end.checkpoints_from;
  state.members.quorum_epoch = end.quorum_epoch;
  for (const Point& point : story.points)
    if (role.was_primary ? point.path == end.path : point.leads_to(end))
      role.reached.push_back(point);
  return role;
}

inline Story story_of(const Script& script, unsigned redis_major) {
  using enum Script::Shape;
  Story story{script, redis_major};
  auto& [a1, b2, c3] = story.roles;
  const auto give_roles = [&](std::size_t leader, const Point& end) {
    for (std::size_t member = 0; member < kMembers; ++member)
      story.roles.at(member) = role_in(story, member, leader, story.forks, end);
    story.checkpoints_from = end.checkpoints_from;
  };
  story.forks = {{3, "r3", 1000}};
  const Point fork = play(story, {"", "r3", 3, 1000}, script.first);
  give_roles(script.shape == kOneEpoch ? 0 : 2, fork);
  if (script.shape == kOneEpoch) return story;
  if (script.shape == kPromotion) {
    for (GroupState* state : {&a1.state, &b2.state}) {
      state->promised = state->accepted = state->electorate.epoch = state->electorate.version = 5;
      state->promised_to = state->leader = kNames[0];
    }
    a1.is_promoted = true;
    return story;
  }
  const Role cut_off = role_in(story, 2, 2, story.forks, play(story, fork, script.tail));
  Point begin = fork;
  begin.name += '/';
  story.forks.push_back({begin.epoch = 5, begin.replid = "r5", begin.offset});
  give_roles(0, play(story, begin, script.second));
  std::erase_if(c3.reached, [&](const Point& point) { return !fork.leads_to(point); });
  if (script.shape == kFailover) c3 = cut_off;
  return story;
}

}  // namespace azimuth::disks
