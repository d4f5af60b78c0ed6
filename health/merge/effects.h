// The table of commands: what each command of a replication stream writes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/command.h"

namespace azimuth::merge {

// The family of commands that has written a key. The numbers are stored in files.
enum class Style : std::uint8_t {
  kNone,
  kCounter,  // INCR and its kin
  kSketch,   // PFADD, PFMERGE
  kHash,
  kSet,
  kZset,
  kQueue,  // pushes and pops
  kList,   // also LSET, LINSERT, LREM or LTRIM
  kStream,
  kOpaque,  // anything else, or a mixture
};

enum class Op : std::uint8_t {
  // On a whole key.
  kReplace,
  kOverwrite,  // SET KEEPTTL, which is also how INCRBYFLOAT is replicated
  kDelete,
  kExpire,  // its TTL is set or cleared
  kEdit,
  kIncrement,  // by `amount`
  kUnknown,    // by a command that the table lacks
  // On the field or member `part`.
  kSetPart,
  kOverwritePart,  // HSETEX KEEPTTL, which is also how HINCRBYFLOAT may be replicated
  kRemovePart,
  kIncrementPart,
  kExpirePart,
  // On what the command does not name.
  kTrim,    // members of a sorted set are removed
  kPush,    // `amount` elements
  kPop,     // at most `amount` elements
  kStream,  // `part` is the encoded command
  // On no key.
  kFlush,
  kSwap,  // `amount` is the other database
  kServer,
};

inline constexpr int kUnknownDb = -1;
inline constexpr int kAllDatabases = -2;

struct Effect {
  Op op = Op::kServer;
  Style style = Style::kNone;
  bool left = false;  // the end of a list
  int db = 0;
  std::string key = {}, part = {};
  long double amount = 0;   // exact for 64-bit integers
  bool takes_work = false;  // a pop, or a stream's acknowledgement or deletion

  bool has_key() const { return op < Op::kFlush; }
  bool has_part() const { return op >= Op::kSetPart && op <= Op::kExpirePart; }
};

// The effects of `words`, which must not be empty, while `db` is selected. Nothing if the table
// lacks the command, or it is too short. A checkpoint has no effects.
std::optional<std::vector<Effect>> effects_of(const Words& words, int db);

// Whether the table has a row for the command, or knows that servers replicate it as another one.
// `name` is in lower case.
bool has_rule(std::string_view name);

}  // namespace azimuth::merge
