#include "health/config/record.h"

#include <algorithm>

#include "conf/fnv.h"

namespace azimuth::config {
namespace {

// What an item takes beside its texts, roughly.
constexpr std::size_t kItemOverheadBytes = 32;

std::uint64_t digest_of(const Name& name, const Item& item) {
  WireWriter out;
  write(out, name);
  write(out, item.ordered);
  write(out, item.revised);
  return hash_of(out.take());
}

}  // namespace

// FNV-1a, and SplitMix64's finalizer so that sums of hashes do not cancel.
std::uint64_t hash_of(const Value& value) {
  if (!value) return 0;
  std::uint64_t hash = fnv1a(*value);
  hash = (hash ^ hash >> 30U) * 0xbf58476d1ce4e5b9U;
  hash = (hash ^ hash >> 27U) * 0x94d049bb133111ebU;
  return std::max<std::uint64_t>(hash ^ hash >> 31U, 1);
}

const Item* Record::find(const Name& name) const {
  const auto found = items_.find(name);
  return found == items_.end() ? nullptr : &found->second;
}

// A group that was founded anew may have inherited a record from a higher epoch.
Stamp Record::next_stamp(std::uint64_t epoch) const {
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

void Record::erase_if(const std::function<bool(const Name&, const Item&)>& matches) {
  std::erase_if(items_, [&](const auto& each) {
    if (!matches(each.first, each.second)) return false;
    count(each.first, each.second, false);
    return true;
  });
}

Delta Record::since(Stamp version) const {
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

void write(WireWriter& out, const Name& name) {
  out.number(static_cast<std::uint64_t>(name.kind));
  out.text(name.text);
}

void write(WireWriter& out, Stamp stamp) {
  out.number(stamp.epoch);
  out.number(stamp.number);
}

void write(WireWriter& out, const Delta& delta) {
  write(out, delta.version);
  out.number(delta.digest);
  out.boolean(delta.whole);
  out.number(delta.items.size());
  for (const auto& [name, item] : delta.items) {
    write(out, name);
    write(out, item.ordered);
    write(out, item.revised);
    out.boolean(item.value.has_value());
    if (item.value) out.text(*item.value);
  }
}

// A kind that a later release has added is kept and passed on, and never applied.
Name read_name(WireReader& in) {
  const auto kind = static_cast<Kind>(in.number(UINT8_MAX));
  return {kind, std::string(in.text(kRecordBytesMax))};
}

Stamp read_stamp(WireReader& in) { return {in.number(), in.number()}; }

Delta read_delta(WireReader& in) {
  Delta delta{read_stamp(in), in.number(), in.boolean()};
  for (std::uint64_t count = in.number(); count > 0 && in.ok(); --count) {
    auto& [name, item] = delta.items.emplace_back();
    name = read_name(in);
    item.ordered = read_stamp(in);
    item.revised = read_stamp(in);
    if (in.boolean()) item.value = in.text(kRecordBytesMax);
  }
  return delta;
}

}  // namespace azimuth::config
