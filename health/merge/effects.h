// The table of commands: what each command of a replication stream writes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/command.h"

namespace azimuth::merge {

// The family of commands that has written a key. The numeric values are stored in files, so they
// must not change.
enum class Style : std::uint8_t {
  kNone,
  kCounter,  // INCR, INCRBY, DECR, DECRBY
  kSketch,   // PFADD, PFMERGE
  kHash,
  kSet,
  kZset,
  kQueue,  // pushes and pops
  kList,   // list commands that include LSET, LINSERT, LREM or LTRIM
  kStream,
  kOpaque,  // anything else, or a mixture
};

enum class Op : std::uint8_t {
  // Operations on a whole key.
  kReplace,
  kOverwrite,  // SET KEEPTTL, which is also how INCRBYFLOAT is replicated
  kDelete,
  kExpire,  // the key's TTL is set or cleared
  kEdit,
  kIncrement,  // adds `Effect::amount`
  kUnknown,    // a write by a command that the table lacks
  // Operations on the field or member `Effect::part`.
  kSetPart,
  kOverwritePart,  // HSETEX KEEPTTL, which is also how HINCRBYFLOAT may be replicated
  kRemovePart,
  kIncrementPart,
  kExpirePart,
  // Operations on members, elements or entries that are not identified by name.
  kTrim,    // members of a sorted set are removed
  kPush,    // pushes `Effect::amount` elements
  kPop,     // pops at most `Effect::amount` elements
  kStream,  // `part` is the encoded command
  // Operations without a key.
  kFlush,
  kSwap,  // SWAPDB; `Effect::amount` is the number of the other database
  kServer,
};

inline constexpr int kUnknownDb = -1;
inline constexpr int kAllDatabases = -2;

struct Effect {
  Op op = Op::kServer;
  Style style = Style::kNone;
  bool left = false;  // a push or pop is at the list's left end
  int db = 0;
  std::string key = {}, part = {};
  long double amount = 0;  // exact for 64-bit integers
  // True if the command consumes a job: it pops an element, or acknowledges or deletes an entry of
  // a Redis stream.
  bool takes_work = false;

  bool has_key() const { return op < Op::kFlush; }
  bool has_part() const { return op >= Op::kSetPart && op <= Op::kExpirePart; }
};

// Returns the effects of the command `words` in database `db`. `words` must not be empty. Returns
// nothing if the command is not in the table or has too few arguments. A command that stores
// azimuth's checkpoint has no effects.
std::optional<std::vector<Effect>> effects_of(const Words& words, int db);

// Whether the table of commands knows the lower-case `name`. This includes commands that Redis
// replicates in another form, such as BLPOP.
bool has_rule(std::string_view name);

}  // namespace azimuth::merge
