// A join combines the replies to the parts of a split command into one reply. Unless stated
// otherwise, the first error among the parts is the result, and a part of the wrong shape gives
// kOddPartReply. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace azimuth::shards {

// The complete RESP2 or RESP3 replies to the parts, in request order. There is at least one.
using Parts = std::span<const std::string_view>;
// Appends the result to `out`, which is empty.
using Join = void (*)(Parts parts, std::string& out);

// Combines arrays of one element each into a single array, for MGET.
void join_values(Parts parts, std::string& out);
// Concatenates arrays or maps, for KEYS and XREAD. Gives nil if all parts are nil.
void join_lists(Parts parts, std::string& out);
// Like join_lists(), for XREADGROUP. Ignores errors if any part has entries, because those entries
// are already consumed.
void join_taken(Parts parts, std::string& out);
void join_sum(Parts parts, std::string& out);
// Adds up the counts in arrays of name-count pairs, for PUBSUB SHARDNUMSUB.
void join_named_sums(Parts parts, std::string& out);
// Gives the first reply, for commands that every server answers alike.
void join_first(Parts parts, std::string& out);
// Gives the first reply, as for ACL DELUSER. Gives -UNCERTAIN if only some parts failed, since the
// successful parts are not undone.
void join_changes(Parts parts, std::string& out);
// Like join_changes(), but adds up integer replies. Used for MSET and DEL.
void join_writes(Parts parts, std::string& out);
// Like join_changes(), for FLUSHALL or FUNCTION DELETE, but ignores errors from servers that need
// no change. A replica gets the change from its primary, and a new shard may never have had the
// deleted library.
void join_replicated(Parts parts, std::string& out);
// Combines arrays of 0 and 1 by logical AND, for SCRIPT EXISTS.
void join_all_true(Parts parts, std::string& out);
// Gives the first reply that is not nil, for RANDOMKEY.
void join_any_value(Parts parts, std::string& out);
// Gives the first reply other than -NOTBUSY, for SCRIPT KILL.
void join_kill(Parts parts, std::string& out);
// Concatenates the replies, including errors, for azimuth to parse itself.
void join_raw(Parts parts, std::string& out);
// Like join_raw(), but gives only the first error if there is one.
void join_all(Parts parts, std::string& out);

bool is_nil(std::string_view reply);

inline constexpr std::string_view kOddPartReply =
    "-ERR azimuth: a shard's reply has the wrong length or type for this command\r\n";

}  // namespace azimuth::shards
