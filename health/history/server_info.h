// What the polls of one server have shown of its process and its replication, for the history of
// servers that azimuth does not manage. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth::history {

// One answered poll.
struct Poll {
  std::string_view info;  // the reply to INFO, which may be an error; empty if INFO was not asked
  // The reply has INFO's default sections. Otherwise it has at most the section "replication", and
  // comes from the same process as the last full one.
  bool full = true;
  Instant asked_at, answered_at;
};

struct ServerInfo {
  // Takes a poll whose `info` is not empty.
  void read(const Poll& poll);
  // Whether the server reports the primary role, and has loaded its data. A server that names no
  // role may be a primary, and counts as one.
  bool leads() const { return !replica && !loading; }

  Instant asked_at;  // when the last of these polls was sent
  bool full = false;

  std::string run_id;  // empty if the server does not show it
  Instant started_by;  // the process had certainly started by then
  // The process has neither started nor, as far as its backlog shows, taken a full copy since then.
  Instant whole_since;
  bool replica = false, linked = false, loading = false;
  bool appends = false;         // it has an AOF
  bool has_replicated = false;  // the process has been a replica; Redis 6 does not show that
  bool has_diverged = false;    // it has failed to apply a write; read() does not set this

  std::string replid, replid2;  // each is empty if there is none
  std::uint64_t offset = 0;
  std::uint64_t fork = 0;  // the last offset that `replid` shares with `replid2`
  std::uint64_t backlog_first = 0;

  // The keys at the last full poll, those of them without an expiry, and the offset at that time.
  std::uint64_t keys = 0, lasting_keys = 0, keys_offset = 0;
  // Whether the process has loaded no key from a snapshot. Redis 6 does not show that.
  std::optional<bool> loaded_nothing;
};

}  // namespace azimuth::history
