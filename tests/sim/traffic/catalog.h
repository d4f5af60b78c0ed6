// The users, keys, channels and scripts that both the stateful sessions (stateful_session.h) and
// the simulated Redis know. conversations_test.py uses the same definitions with a real
// redis-server. This code does no I/O.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <vector>

#include "tests/sim/traffic/keyspace.h"

namespace azimuth::sim {

// An item is a key or a channel, identified by its index in kItemNames. Each of the hash slots in
// keyspace.h has four items: a string, a list, a stream and a channel. An item's slot is `item %
// kKeySlots`.
constexpr std::size_t kFirstList = kKeySlots, kFirstStream = 2 * kKeySlots,
                      kFirstChannel = 3 * kKeySlots, kItems = 4 * kKeySlots;
constexpr std::array<std::string_view, kItems> kItemNames = {
    "s{b}0", "s{c}1", "s{d}2", "s{a}3", "l{b}0", "l{c}1", "l{d}2", "l{a}3",
    "x{b}0", "x{c}1", "x{d}2", "x{a}3", "c0",    "c1",    "c2",    "c3"};

inline std::optional<std::size_t> item_named(std::string_view name) {
  const auto* const found = std::ranges::find(kItemNames, name);
  if (found == kItemNames.end()) return std::nullopt;
  return static_cast<std::size_t>(found - kItemNames.begin());
}

struct AclUser {
  std::string_view name;
  std::string_view password;  // If empty, any password is accepted.
  // The user may access the keys and channels whose names end in one of these characters.
  std::string_view endings;
  bool admin;  // whether the user may run ROLE, INFO, ACL and SLOWLOG

  bool may_use(std::string_view key) const { return endings.find(key.back()) != endings.npos; }
  bool accepts(std::string_view given) const { return password.empty() || given == password; }
};

constexpr std::array<AclUser, 3> kAclUsers = {
    {{"default", "", "01234567", true}, {"ann", "a", "012", true}, {"bob", "b", "123", false}}};

// Returns the user's index in kAclUsers, or kAclUsers.size() for an unknown name.
inline std::size_t user_named(std::string_view name) {
  return static_cast<std::size_t>(std::ranges::find(kAclUsers, name, &AclUser::name) -
                                  kAclUsers.begin());
}

// The user and the database with which a connection's commands run.
struct Context {
  std::size_t user = 0;  // an index into kAclUsers
  std::size_t database = 0;
  friend bool operator==(const Context&, const Context&) = default;
};

struct LuaScript {
  std::string_view body, sha;
};

constexpr LuaScript kGetScript = {"return(redis.call('GET',KEYS[1]))",
                                  "bfef805d9dcd9d3857da9372933ef22c17736f58"};
constexpr LuaScript kSetScript = {"redis.call('SET',KEYS[1],ARGV[1])return(1)",
                                  "7efcb4d7007f9c192f00047a03e178577d4770b5"};
// This script writes, and then returns its second argument as an error.
constexpr LuaScript kErrorScript = {"redis.call('SET',KEYS[1],ARGV[1])return{err=ARGV[2]}",
                                    "c75464515c4663e79f323fc29c1864dd6474c3e3"};

// Finds a script by its body or its SHA-1. Returns null for an unknown script.
inline const LuaScript* script_named(std::string_view text) {
  for (const LuaScript* each : {&kGetScript, &kSetScript, &kErrorScript}) {
    if (text == each->body || text == each->sha) return each;
  }
  return nullptr;
}

// The checkers identify a command by an id, which a write carries in its value. A blocking command
// has no value argument. So a BLPOP gets a second, nonexistent key that begins with the id, and an
// XREAD adds the id to a large COUNT. For example, with id 17:
//
//   BLPOP l{b}0 17l{b}0 0.25        XREAD COUNT 1000017 BLOCK 250 STREAMS x{b}0 $
constexpr WriteId kLargeCount = 1'000'000;

inline WriteId number_in(const std::vector<std::string>& blocking) {
  const auto number = static_cast<WriteId>(std::stoul(blocking.at(2)));
  return blocking[0] == "XREAD" ? number - kLargeCount : number;
}

// Returns a blocking command's timeout, cut to whole milliseconds as in Redis 7.0. 0 means no
// timeout.
inline Time timeout_in(const std::vector<std::string>& blocking) {
  if (blocking[0] == "XREAD") return ms(std::stol(blocking.at(4)));
  return ms(static_cast<Time>(std::stold(blocking.at(3)) * 1000));
}

// The number of keys that a complete SCAN finds. Their names are numbers, and they never change.
constexpr std::size_t kScannedKeys = 16;

// Returns the id of the write that produced `value`, or 0 if the value is not intact.
inline WriteId write_in(std::string_view value) {
  WriteId id = 0;
  std::from_chars(value.begin(), value.end(), id);
  return write_of(key_of(id), value).value_or(0);
}

}  // namespace azimuth::sim
