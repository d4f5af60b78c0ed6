// The record that a cluster replicates: the users, settings and scripts that were set through
// azimuth, and the cluster's own values (values.h).
// Invariants: no two items have the same `revised` version, and version() is at least the highest
// of these. Two records with the same version and digest hold the same items. Pure.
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

// The limit for all names and values together. A whole record must fit into one message between
// nodes.
inline constexpr std::size_t kRecordBytesMax = 16 * kMiB;
inline constexpr std::size_t kScriptsBytesMax = 4 * kMiB;

// The kind of an item in the record. Kinds are stored and sent as numbers, so add new ones only at
// the end.
enum class Kind : std::uint8_t {
  kUser,      // the value is the user's ACL rules, one per line (user_rules.h)
  kSetting,   // the value is the setting as CONFIG GET returns it
  kScript,    // the name is the script's SHA1, and the value is its source
  kCommand,   // a command that each member runs once, such as "ACL SAVE"
  kPassword,  // the password of azimuth's own user; the name is empty
  // The name is that of a user in users_dir. The value lists the digests of the latest versions of
  // that user's files (user_files.h).
  kUserFiles,
  kForgotten,  // lists the deleted users that were dropped from the record; the name is empty
  // Reports that a client has run the named script. It occurs only in a Change, never in the
  // record. A leader of an older release ignores it.
  kScriptUsed,
  kValues,  // azimuth's own settings (RecordedValues in values.h); the name is empty
};

struct Name {
  Kind kind = Kind::kUser;
  std::string text;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Name&, const Name&) = default;
};

inline bool is_user(const Name& name) { return name.kind == Kind::kUser; }

inline Name values_name() { return {Kind::kValues, {}}; }
// The record has this setting while the cluster's durability is `quorum`. This release skips it.
// Release 0.6.0 gives it to its Redis, and reports the refusal with the first 40 bytes of the name
// and then the whole name. Do not reword it: records on disk have it.
inline constexpr std::string_view kQuorumMarker =
    "the cluster's setting durability=quorum. Azimuth 0.6.0 ignores it: upgrade, or set it in its "
    "file";
inline Name quorum_marker() { return {Kind::kSetting, std::string(kQuorumMarker)}; }
// Whether the item is for azimuth itself, and never reaches Redis.
inline bool is_own(const Name& name) {
  return name.kind == Kind::kValues || (name.kind == Kind::kSetting && name.text == kQuorumMarker);
}

// An unset Value means that Redis has no such user or setting.
using Value = std::optional<std::string>;
// Returns 0 if and only if `value` is unset. Hashes are stored on disk, so this function must not
// change.
std::uint64_t hash_of(const Value& value);

// A version of the record, which orders all changes of a cluster. It consists of the leader's epoch
// and a sequence number.
struct RecordVersion {
  std::uint64_t epoch = 0;
  std::uint64_t number = 0;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const RecordVersion&, const RecordVersion&) = default;
};

struct Item {
  Value value;
  // The version at which a client last set the item. Each member applies each such version once.
  RecordVersion ordered;
  // The version at which the value last changed, including direct changes at the primary's Redis.
  RecordVersion revised;
};

// The items that bring an older record up to this version and digest.
struct Delta {
  RecordVersion version;
  std::uint64_t digest = 0;
  bool whole = false;  // `items` is complete, and replaces the older record
  std::vector<std::pair<Name, Item>> items = {};
};

class Record {
 public:
  // Returns the item called `name`, or null if there is none.
  const Item* find(const Name& name) const { return find_in(items_, name); }
  // The value of the item called `name`; empty if the item is missing or has no value.
  std::string text_of(const Name& name) const;
  const std::map<Name, Item>& items() const { return items_; }
  // Whether the record has any item that is not is_own().
  bool concerns_redis() const { return items_.size() > own_items_; }
  RecordVersion version() const { return version_; }
  // A hash of all names and versions. It omits the values, so it reveals no secret.
  std::uint64_t digest() const { return digest_; }
  std::size_t bytes() const { return bytes_; }
  // The part of bytes() that deleted users take.
  std::size_t deleted_bytes() const { return deleted_bytes_; }
  std::size_t script_bytes() const { return script_bytes_; }

  // Returns the version for the next change by the leader of `epoch`.
  RecordVersion next_version(std::uint64_t epoch) const;
  void put(const Name& name, Item item);
  // Removes an item. A partial Delta cannot express a removal, so the other nodes must fetch the
  // whole record afterwards.
  void erase(const Name& name);

  Delta since(RecordVersion version) const;
  Delta whole() const;
  // Applies `delta`. Returns false and changes nothing if the result would not match the delta's
  // digest. The caller then needs the whole record.
  bool take(const Delta& delta);

 private:
  void count(const Name& name, const Item& item, bool added);

  std::map<Name, Item> items_;
  std::map<RecordVersion, Name> by_revision_;
  RecordVersion version_;
  std::uint64_t digest_ = 0;
  std::size_t bytes_ = 0, deleted_bytes_ = 0, script_bytes_ = 0, own_items_ = 0;
};

// The value of Kind::kForgotten is a list of hashes, oldest first. Each time deleted users are
// dropped from the record, the list gets a hash of each name, and then a hash of the record's
// version.
inline constexpr std::size_t kForgottenHashBytes = 8, kForgottenBytesMax = 2 * kMiB;
// Returns `list` extended by `names`, which were dropped at the given version. A full list loses
// its oldest hashes.
std::string with_forgotten(std::string list, const std::set<Name>& names,
                           RecordVersion record_version);
// Returns the `users` that were dropped after the version `since`. If `list` lacks that version,
// the whole list is searched.
std::vector<std::string> forgotten_among(std::string_view list,
                                         const std::vector<std::string>& users,
                                         RecordVersion since);

// The fields() functions below define the encoding in files and in messages.
void fields(auto& codec, MaybeConst<RecordVersion> auto& m) { codec(m.epoch, m.number); }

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
