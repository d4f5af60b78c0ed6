// Makes one reply of those that the parts of a split command got. Unless a join says otherwise, the
// first error is the result, and so is an error of azimuth's if a part has the wrong shape. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace azimuth::shards {

// Whole RESP2 or RESP3 replies, in the order of the request; at least one.
using Parts = std::span<const std::string_view>;
// Appends the result to `out`, which is empty.
using Join = void (*)(Parts parts, std::string& out);

// Arrays of one element each become one array: MGET.
void join_values(Parts parts, std::string& out);
// Arrays or maps of any length become one; nil if all are: KEYS, XREAD.
void join_lists(Parts parts, std::string& out);
// The same, but an error counts only if no part has entries, which are taken: XREADGROUP.
void join_taken(Parts parts, std::string& out);
void join_sum(Parts parts, std::string& out);
// Arrays of the same names, each followed by a count: PUBSUB SHARDNUMSUB.
void join_named_sums(Parts parts, std::string& out);
// The first reply, for commands that every server answers alike.
void join_first(Parts parts, std::string& out);
// The first reply, or -UNCERTAIN if only some parts failed, since the others stay: ACL DELUSER.
void join_changes(Parts parts, std::string& out);
// The same, but integers add up: MSET, DEL.
void join_writes(Parts parts, std::string& out);
// join_changes() without the servers that need no change: a replica gets it from its primary, and a
// new shard may never have had the library that is deleted. FLUSHALL, FUNCTION DELETE.
void join_replicated(Parts parts, std::string& out);
// Arrays of 0 and 1, with 1 where all have it: SCRIPT EXISTS.
void join_all_true(Parts parts, std::string& out);
// The first reply that is not nil: RANDOMKEY.
void join_any_value(Parts parts, std::string& out);
// The first reply other than -NOTBUSY: SCRIPT KILL.
void join_kill(Parts parts, std::string& out);
// The replies one after the other, errors too, for azimuth to read.
void join_raw(Parts parts, std::string& out);
// The same, but the first error is the result.
void join_all(Parts parts, std::string& out);

bool is_nil(std::string_view reply);

inline constexpr std::string_view kOddPartReply =
    "-ERR azimuth: a shard's reply has the wrong length or type for this command\r\n";

}  // namespace azimuth::shards
