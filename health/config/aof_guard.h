// Keeps azimuth from overwriting an append-only file (AOF) that Redis has not loaded.
//
// Redis reads `appendonly` before it loads its data. If only CONFIG SET has turned the AOF on, a
// restarted Redis loads its older snapshot. Turning the AOF on again would then replace the file
// that has the later writes. So the guard remembers such an AOF, and *holds* `appendonly yes` back
// after a restart, until one of these happens:
// - The member is in sync again in the epoch in which it last wrote the AOF as a replica. That
//   epoch's primary has every write of the file.
// - The operator turns the AOF on at that Redis itself.
// - A client sends CONFIG SET appendonly no, and so gives the file up.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "health/config/record.h"
#include "health/config/store.h"

namespace azimuth::config {

inline Name append_only() { return {Kind::kSetting, "appendonly"}; }

class AofGuard {
 public:
  // `record` and `memory` must outlive this object.
  AofGuard(const Record& record, Memory& memory) : record_(record), memory_(memory) {}

  // Whether `appendonly yes` must not be sent to Redis.
  bool holds() const;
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
};

// The warnings (Note in messages.h) about a member's AOF. Do not reword them: the leader and
// `azimuth doctor` recognize them by their text, and may run another release.

// Says that the Redis of `nodes` has started without its AOF, and how to load that file.
std::string aof_not_loaded(const std::string& nodes);
bool is_aof_not_loaded(std::string_view note);
// Says that a restart undoes `appendonly` at the Redis of `node`, which has only arguments.
// `appends` is the setting's present value.
std::string appendonly_not_kept(const std::string& node, bool appends);
bool is_appendonly_not_kept(std::string_view note);

}  // namespace azimuth::config
