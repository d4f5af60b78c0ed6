// The users, settings and scripts that were set through azimuth: the record that a cluster
// replicates.
//
// Invariants: no two items have the same `revised` stamp, and version() is at least the highest.
// Two records with the same version and digest hold the same items. Pure.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"

namespace azimuth::config {

// Of names and values together. A whole record has to fit into one answer between nodes.
inline constexpr std::size_t kRecordBytesMax = 16 * kMiB;
inline constexpr std::size_t kScriptsBytesMax = 4 * kMiB;

// Stored and sent as a number: add at the end only.
enum class Kind : std::uint8_t {
  kUser,       // value: its ACL rules, one a line (user_rules.h)
  kSetting,    // value: as CONFIG GET gives it
  kScript,     // named by its SHA1; value: its text
  kCommand,    // what each member runs once, such as "ACL SAVE"
  kPassword,   // of azimuth's own user; it has no name
  kUserFiles,  // named as a user; value: the digests of its last files (user_files.h)
  kForgotten,  // it has no name; ordered whenever deleted users are dropped from the record
  // A client has run the script of this name. In a Change only, where an older leader ignores it.
  kScriptUsed,
};

struct Name {
  Kind kind = Kind::kUser;
  std::string text;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Name&, const Name&) = default;
};

inline bool is_user(const Name& name) { return name.kind == Kind::kUser; }

// Nothing: Redis has no such user or setting.
using Value = std::optional<std::string>;
// 0 for nothing, and for nothing else. Stored, so it must stay the same function.
std::uint64_t hash_of(const Value& value);

// Orders all changes of a cluster: the epoch of the leader that made one, and a running number.
struct Stamp {
  std::uint64_t epoch = 0;
  std::uint64_t number = 0;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Stamp&, const Stamp&) = default;
};

struct Item {
  Value value;
  Stamp ordered;  // when a client last set it. Each member applies each such stamp once
  Stamp revised;  // when the value last changed, perhaps by a direct change at the primary's Redis
};

// What turns an older record into the one with this version and digest.
struct Delta {
  Stamp version;
  std::uint64_t digest = 0;
  bool whole = false;  // it replaces the older record
  std::vector<std::pair<Name, Item>> items = {};
};

class Record {
 public:
  // Null if there is none.
  const Item* find(const Name& name) const { return find_in(items_, name); }
  // The value of the item called `name`; empty if the item is missing or has no value.
  std::string text_of(const Name& name) const;
  const std::map<Name, Item>& items() const { return items_; }
  Stamp version() const { return version_; }
  // Covers names and stamps, and so gives away no value.
  std::uint64_t digest() const { return digest_; }
  std::size_t bytes() const { return bytes_; }
  // The part of bytes() that deleted users take.
  std::size_t deleted_bytes() const { return deleted_bytes_; }
  std::size_t script_bytes() const { return script_bytes_; }

  // The stamp for the next change by the leader of `epoch`.
  Stamp next_stamp(std::uint64_t epoch) const;
  void put(const Name& name, Item item);
  // A delta does not carry removals, so the other nodes then need the whole record.
  void erase(const Name& name);

  Delta since(Stamp version) const;
  Delta whole() const;
  // Returns false, and changes nothing, if the delta is for another record.
  bool take(const Delta& delta);

 private:
  void count(const Name& name, const Item& item, bool added);

  std::map<Name, Item> items_;
  std::map<Stamp, Name> by_revision_;
  Stamp version_;
  std::uint64_t digest_ = 0;
  std::size_t bytes_ = 0, deleted_bytes_ = 0, script_bytes_ = 0;
};

// The value of Kind::kForgotten is a list: a hash of each deleted user that the record has dropped,
// oldest first, and a hash of the stamp after each round.
inline constexpr std::size_t kForgottenHashBytes = 8, kForgottenBytesMax = 2 * kMiB;
// `list` after `names` were dropped at `stamp`. The oldest go if it is full.
std::string with_forgotten(std::string list, const std::set<Name>& names, Stamp stamp);
// Those of `users` that were dropped after `since`, or at any time if `list` lacks that stamp.
std::vector<std::string> forgotten_among(std::string_view list,
                                         const std::vector<std::string>& users, Stamp since);

// The fields() functions below define the encoding in files and in messages.
void fields(auto& codec, MaybeConst<Stamp> auto& m) { codec(m.epoch, m.number); }

// A later release may send an unknown Kind. Such an item is stored and passed on, but not applied.
void fields(auto& codec, MaybeConst<Name> auto& m) {
  codec.number(m.kind, UINT8_MAX), codec.text(m.text, kRecordBytesMax);
}

void fields(auto& codec, MaybeConst<Delta> auto& m) {
  codec(m.version, m.digest, m.whole);
  codec.list(m.items, kAnyCount, [&](auto& each) {
    auto& [name, item] = each;
    codec(name, item.ordered, item.revised);
    if (codec.has(item.value)) codec.text(*item.value, kRecordBytesMax);
  });
}

}  // namespace azimuth::config
