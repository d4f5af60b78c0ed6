// Lists all that can have become of one member: how it stopped, what its disk holds, and what has
// happened since its Redis started again.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "tests/disks/node.h"

namespace azimuth::disks {

struct Member {
  std::string name;           // its fate in words
  bool was_primary = false;   // as in Role
  bool has_led_last = false;  // it has won the last election that it knows of
  bool has_stopped = false;   // in order
  Point had;                  // before the failure
  Saved saved;
  Process redis;
  // The writes in a file that Redis has not loaded, and will overwrite.
  Writes ignored = 0;
  bool aof_was_on = false;
  bool has_synced = false;  // its Redis had `appendfsync always`
};

class Fates {
 public:
  Fates(const Story& story, const Role& role) : story_(story), role_(role) {
    for (const Point& had : role.reached) {
      add_stop(had, false);
      // A primary writes a checkpoint before it stops in order.
      const bool is_covered = (had.writes & ~had.before_checkpoint) == 0;
      if (!role.was_primary || is_covered || had.checkpoints_from == kNoLimit) add_stop(had, true);
    }
  }

  const std::vector<Member>& all() const { return members_; }

 private:
  static constexpr std::int64_t kStopS = 100'000;

  // Commands are seconds apart, so that a file's time shows how much it holds.
  static std::int64_t time_s(const Point& at) { return static_cast<std::int64_t>(at.offset); }

  Member before_failure(const Point& had, bool has_aof, bool is_orderly) const {
    Member member{role_.state.node + " had " + had.name + (is_orderly ? ", stopped" : ", crashed"),
                  role_.was_primary,
                  role_.was_primary || role_.is_promoted,
                  is_orderly,
                  had,
                  Saved{role_.state},
                  running(story_, role_, had, has_aof)};
    auto& [state, reign, past] = member.saved;
    state.intact_run_id = member.redis.facts.run_id;
    past.history = state.forks;
    std::erase_if(past.history, [&](const Fork& fork) { return fork.epoch > had.epoch; });
    merge::Custody custody({});
    if (role_.was_primary) custody.on_lead(state.forks);
    reign = custody.reign();
    if (is_orderly) state = Node(member.saved, member.redis).stop();
    return member;
  }

  void add_stop(const Point& had, bool is_orderly) {
    const Member with_aof = before_failure(had, true, is_orderly);
    const Member without_aof = before_failure(had, false, is_orderly);
    members_.push_back(with_aof);
    members_.back().name += ", Redis runs";
    add_starts(with_aof, ", no files", {.wants_aof = true, .last_aof = AofUse::kOn});
    add_starts(without_aof, ", no files", {});

    const File last = with_aof.redis.snapshot(kStopS);
    const bool is_last_save = is_orderly && !with_aof.redis.facts.master;
    add_starts(without_aof, ", last snapshot", {.snapshot = last, .is_last_save = is_last_save});
    for (const Point& at : story_.points) {
      if (!at.leads_to(had)) continue;
      const File aof{{at}, time_s(at)}, snapshot{{at}, time_s(at), at.replid, at.offset};
      add_starts(without_aof, ", snapshot of " + at.name, {.snapshot = snapshot});
      add_starts(with_aof, ", AOF to " + at.name, {{}, aof, true, AofUse::kOn});
      add_starts(with_aof, ", last snapshot, AOF to " + at.name,
                 {last, aof, true, AofUse::kOn, is_last_save});
      add_starts(without_aof, ", last snapshot, AOF off since " + at.name,
                 {last, aof, true, AofUse::kOff, is_last_save});
      add_starts(with_aof, ", whole AOF, snapshot of " + at.name,
                 {snapshot, File{{had}, kStopS}, true, AofUse::kOn});
    }

    Member synced = with_aof;
    synced.has_synced = true;
    const Point& first = story_.points.front();
    synced.saved.state.members.synced_from =
        first.checkpoint ? first.checkpoint->position : Position{first.epoch, first.offset};
    add_starts(synced, ", AOF with appendfsync always",
               {{}, File{{had}, kStopS}, true, AofUse::kOn});
  }

  void add_starts(Member member, const std::string& files, const Disk& disk) {
    member.name += files;
    for (const Starter starter : {Starter::kAzimuth, Starter::kPod}) {
      Member once = started(member, disk, starter, starter == Starter::kPod ? ", pod" : "");
      add_with_second_start(once, disk.wants_aof, starter);
      if (!once.redis.facts.master) continue;
      if (!role_.was_primary && !role_.is_promoted) {
        // This member has restarted before the primary failed, and has waited for a full copy.
        Member waiting = once;
        waiting.name += ", not synced";
        waiting.redis.facts.master = false;
        add_with_second_start(waiting, disk.wants_aof, starter);
      }
      once.name += ", written";
      once.redis.take_direct_write();
      add_with_second_start(once, disk.wants_aof, starter);
    }
  }

  // Adds `member`, and what it is after an orderly restart without an election.
  void add_with_second_start(const Member& member, bool has_aof, Starter starter) {
    members_.push_back(member);
    Disk disk{.snapshot = member.redis.snapshot(kStopS + 100),
              .wants_aof = has_aof,
              .last_aof = has_aof ? AofUse::kOn : AofUse::kOff,
              .is_last_save = !member.redis.facts.master};
    if (has_aof) disk.aof = File{member.redis.data, kStopS + 100};
    members_.push_back(started(member, disk, starter, ", restarted again"));
  }

  Member started(Member member, const Disk& disk, Starter starter, const char* words) const {
    const StartChoice choice = choose_file(disk, starter);
    member.name += words;
    member.redis = load(story_, disk, choice, member.redis.facts.run_id + ", next");
    Writes on_disk = disk.snapshot ? disk.snapshot->data.writes() : 0;
    if (disk.aof && choice.old_aof != OldAof::kSetAside) on_disk |= disk.aof->data.writes();
    member.ignored = on_disk & ~member.redis.data.writes();
    member.aof_was_on = disk.last_aof == AofUse::kOn;
    return member;
  }

  const Story& story_;
  const Role& role_;
  std::vector<Member> members_;
};

}  // namespace azimuth::disks
