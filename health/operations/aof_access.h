// Whether azimuth can read the append-only file (AOF) of its Redis, and if not, why. After a crash,
// only that file shows which writes a former primary had not replicated. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct AofAccess {
  enum class State : std::uint8_t {
    kUnknown,  // nobody has looked yet
    kOff,      // Redis keeps no AOF
    kReadable,
    kChanging,    // Redis is loading or replacing its files
    kDenied,      // azimuth's user lacks the permission
    kAbsent,      // the path does not exist where azimuth runs
    kForeign,     // the files at the path are not those that Redis writes
    kUnnamed,     // Redis does not say where its files are
    kNoPreamble,  // in this file of Redis 6, rewritten data would look like new writes
    kFailed,      // any other error of the file system
  };
  State state = State::kUnknown;
  std::string dir = {};     // Redis's setting `dir`
  std::string file = {};    // the full path that the state is about
  std::string folder = {};  // the full path of `appenddirname`; empty for Redis 6
  std::string error = {};   // for kFailed, the system's words

  bool is_readable() const { return state == State::kReadable; }
  // Returns a clause of one line, such as "azimuth has no permission to read
  // /data/appendonly.aof". It is empty if the AOF is readable, off, or has not been looked at.
  std::string why_unreadable() const;

  bool operator==(const AofAccess&) const = default;
};

// What Redis says about its AOF, and what a look at the files has found. Sizes are in bytes.
struct AofSizes {
  std::uint64_t said_before = 0, said_after = 0;  // aof_current_size, before and after the look
  std::uint64_t said_base = 0;                    // aof_base_size
  std::uint64_t found = 0, found_base = 0;        // all files, and the base file alone
  // Redis 7 or later has not rewritten its AOF since it started, and the files have changed since.
  bool may_be_cut_at_load = false;
  std::uint64_t cut_max = UINT64_MAX;  // what earlier looks at this Redis leave for such a cut

  // Whether the files are those of this Redis. A path alone does not show that, because each
  // container has a /data of its own. If Redis cuts an incomplete write off while it loads, it goes
  // on counting those bytes until its next rewrite.
  bool match() const;
};

}  // namespace azimuth
