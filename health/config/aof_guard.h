// Keeps azimuth from overwriting an append-only file (AOF) that Redis has not loaded.
//
// Redis reads `appendonly` before it loads its data. If only CONFIG SET has turned the AOF on, a
// restarted Redis loads its older snapshot. Turning the AOF on again would then replace the file
// that has the later writes. So the guard remembers such an AOF, and *holds* `appendonly yes` back
// after a restart, until one of these happens:
// - Redis is known to have every write of the file: it has loaded the snapshot of an orderly stop,
//   or has synced with a primary that has those writes (includes()).
// - The operator turns the AOF on at that Redis itself.
// - A client sends CONFIG SET appendonly no, and so gives the file up.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "health/config/record.h"
#include "health/config/store.h"
#include "health/leadership/leadership_types.h"

namespace azimuth::config {

inline Name append_only() { return {Kind::kSetting, "appendonly"}; }

// Whether the data of `redis` is known to have all writes up to `end`. An offset of UINT64_MAX
// stands for all writes that the primary of that epoch has ever taken.
bool includes(const GroupState& state, const LocalRedis& redis, const GroupView& view,
              Position end);

class AofGuard {
 public:
  // `record` and `memory` must outlive this object.
  AofGuard(const Record& record, Memory& memory) : record_(record), memory_(memory) {}

  // Whether `appendonly yes` must not be sent to Redis.
  bool holds() const;
  // Returns a position at or beyond the last write of the AOF that is held back, or kNoLimit.
  Position end() const;
  // Call when Redis has all writes up to end(). The file may then be replaced.
  void release() { remember({}); }
  // Call with the position beyond which the process `run_id` has no write, or with kNoLimit.
  void on_data_end(std::string_view run_id, Position end);
  // Call before CONFIG SET appendonly yes is sent.
  void on_switching_on();
  // Call when a new Redis process has started without an AOF, while `memory` still describes the
  // previous process.
  void on_started_without();
  // Call after each change of the arguments. `appends` is Redis's present `appendonly`. `epoch` is
  // the present epoch, and `in_sync` is true if this process is a replica in sync with its primary.
  void update(bool appends, std::uint64_t epoch, bool in_sync);

 private:
  void remember(const Memory::Entry& entry);

  const Record& record_;
  Memory& memory_;
  std::string ended_run_id_;
  // Where the data of the process `ended_run_id_` ends, and where the AOF that is held back ends.
  // Neither is saved, so after a crash of azimuth only the AOF's epoch is known.
  Position data_end_ = kNoLimit, file_end_ = kNoLimit;
};

// The warnings (Note in messages.h) about a member's AOF. Do not reword them: the leader and
// `azimuth doctor` recognize them by their text, and may run another release.

// Says that the Redis of `nodes` has started without its AOF, in the words that nodes exchange.
std::string aof_not_loaded(const std::string& nodes);
// Returns `note` as operators get it. aof_not_loaded() advises a restore, which would discard all
// later writes, so that advice is replaced. Other notes stay as they are.
std::string for_operators(std::string note);
bool is_aof_not_loaded(std::string_view note);  // in either wording
// Says that a restart undoes `appendonly` at the Redis of `node`, which has only arguments.
// `appends` is the setting's present value.
std::string appendonly_not_kept(const std::string& node, bool appends);
bool is_appendonly_not_kept(std::string_view note);

}  // namespace azimuth::config
