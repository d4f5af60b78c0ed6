#include "health/config/record.h"

#include <algorithm>
#include <unordered_map>

#include "conf/fnv.h"

namespace azimuth::config {
namespace {

// The approximate size of an item without its name and value.
constexpr std::size_t kItemOverheadBytes = 32;

std::uint64_t digest_of(const Name& name, const Item& item) {
  WireWriter out;
  Encoder{out}(name, item.ordered, item.revised);
  return hash_of(out.take());
}

// These hashes are stored on disk, so this function must not change.
std::string forgotten_hash(const std::string& text) {
  std::string bytes(kForgottenHashBytes, '\0');
  const std::uint64_t hash = hash_of(text);
  for (std::size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<char>(hash >> (8 * i));
  return bytes;
}

// Hashes a version for the list of dropped users, which also holds hashes of user names. The hashed
// text contains a space, so it cannot equal a user's name.
std::string forgotten_hash(RecordVersion record_version) {
  return forgotten_hash(std::to_string(record_version.epoch) + ' ' +
                        std::to_string(record_version.number));
}

}  // namespace

// Uses FNV-1a, followed by SplitMix64's finalizer. The finalizer mixes the bits, so that hashes of
// similar values do not cancel each other when they are combined into a digest.
std::uint64_t hash_of(const Value& value) {
  if (!value) return 0;
  std::uint64_t hash = fnv1a(*value);
  hash = (hash ^ hash >> 30U) * 0xbf58476d1ce4e5b9U;
  hash = (hash ^ hash >> 27U) * 0x94d049bb133111ebU;
  return std::max<std::uint64_t>(hash ^ hash >> 31U, 1);
}

std::string Record::text_of(const Name& name) const {
  const Item* const item = find(name);
  return item != nullptr ? item->value.value_or("") : "";
}

// Versions must never fall, so the higher of the two epochs is used. The record's epoch can exceed
// the leader's if the group was founded anew and kept its old record.
RecordVersion Record::next_version(std::uint64_t epoch) const {
  return {std::max(epoch, version_.epoch), version_.number + 1};
}

void Record::count(const Name& name, const Item& item, bool added) {
  const std::size_t bytes =
      name.text.size() + (item.value ? item.value->size() : 0) + kItemOverheadBytes;
  std::size_t& total = name.kind == Kind::kScript ? script_bytes_ : bytes_;
  total = added ? total + bytes : total - bytes;
  if (name.kind == Kind::kUser && !item.value) {
    deleted_bytes_ = added ? deleted_bytes_ + bytes : deleted_bytes_ - bytes;
  }
  if (is_own(name)) own_items_ = added ? own_items_ + 1 : own_items_ - 1;
  digest_ ^= digest_of(name, item);
  if (added) {
    by_revision_[item.revised] = name;
  } else {
    by_revision_.erase(item.revised);
  }
}

void Record::put(const Name& name, Item item) {
  if (const Item* const before = find(name)) count(name, *before, false);
  count(name, item, true);
  version_ = std::max(version_, item.revised);
  items_[name] = std::move(item);
}

void Record::erase(const Name& name) {
  if (const auto gone = items_.extract(name)) count(gone.key(), gone.mapped(), false);
}

Delta Record::since(RecordVersion version) const {
  Delta delta{version_, digest_};
  for (auto each = by_revision_.upper_bound(version); each != by_revision_.end(); ++each) {
    delta.items.emplace_back(each->second, items_.at(each->second));
  }
  return delta;
}

Delta Record::whole() const { return {version_, digest_, true, {items_.begin(), items_.end()}}; }

bool Record::take(const Delta& delta) {
  std::uint64_t digest = delta.whole ? 0 : digest_;
  for (const auto& [name, item] : delta.items) {
    const Item* const before = delta.whole ? nullptr : find(name);
    digest ^= digest_of(name, item) ^ (before != nullptr ? digest_of(name, *before) : 0);
  }
  if (digest != delta.digest) return false;
  if (delta.whole) *this = {};
  for (const auto& [name, item] : delta.items) put(name, item);
  version_ = delta.version;
  return true;
}

std::string with_forgotten(std::string list, const std::set<Name>& names,
                           RecordVersion record_version) {
  for (const Name& name : names) list += forgotten_hash(name.text);
  list += forgotten_hash(record_version);
  return list.substr(list.size() - std::min(list.size(), kForgottenBytesMax));
}

std::vector<std::string> forgotten_among(std::string_view list,
                                         const std::vector<std::string>& users,
                                         RecordVersion since) {
  std::unordered_map<std::string, std::string> by_hash;
  for (const std::string& user : users) by_hash[forgotten_hash(user)] = user;
  const std::string end = forgotten_hash(since);
  std::vector<std::string> found;
  for (; !by_hash.empty() && list.size() >= end.size() && !list.ends_with(end);
       list.remove_suffix(end.size())) {
    const auto each = by_hash.extract(std::string(list.substr(list.size() - end.size())));
    if (!each.empty()) found.push_back(each.mapped());
  }
  return found;
}

}  // namespace azimuth::config
