#include "health/config/store.h"

#include <algorithm>
#include <utility>

#include "health/config/change.h"

namespace azimuth::config {
namespace {

constexpr std::string_view kHeader = "azimuth cluster.config 1\n";
constexpr std::size_t kAppendedBytesMin = 256 * kKiB;

}  // namespace

void Memory::set_process(const std::string& run_id, const std::string& version) {
  changed_ = true;
  run_id_ = run_id;
  version_ = version;
}

void Memory::set_saves(Saves saves) {
  changed_ = changed_ || saves != saves_;
  saves_ = saves;
}

Memory::Entry Memory::get(const Name& name) const {
  const auto found = entries_.find(name);
  return found == entries_.end() ? Entry{} : found->second;
}

void Memory::set(const Name& name, const Entry& entry) {
  if (entry == get(name)) return;
  changed_ = true;
  changed_names_.insert(name);
  if (entry == Entry{}) {
    entries_.erase(name);
  } else {
    entries_[name] = entry;
  }
}

// Encodes or decodes this Memory's part of one frame of the file (store.h describes the format).
void Memory::transfer(auto& codec, std::map<Name, Entry>& changes) {
  codec.text(run_id_, kKiB), codec.text(version_, kKiB), codec(saves_.users, saves_.settings);
  codec.list(changes, kAnyCount, [&](auto& each) {
    auto& [name, entry] = each;
    codec(name, entry.applied, entry.seen, entry.filed, entry.kept, entry.doubted);
  });
}

void Memory::write(WireWriter& out, bool whole) {
  std::map<Name, Entry> changes;
  for (const Name& name : std::exchange(changed_names_, {})) changes.emplace(name, get(name));
  Encoder encoder{out};
  transfer(encoder, whole ? entries_ : changes);
  changed_ = needs_sync_ = false;
}

void Memory::read(WireReader& in) {
  std::map<Name, Entry> changes;
  Decoder decoder{in};
  transfer(decoder, changes);
  for (const auto& [name, entry] : changes) set(name, entry);
  changed_names_.clear();
  changed_ = false;
}

Result<Store> Store::load(std::string_view bytes, const Cipher& cipher) {
  Store store;
  if (bytes.empty()) return store;
  WireReader in(bytes.starts_with(kHeader) ? bytes.substr(kHeader.size()) : std::string_view());
  std::size_t frames = 0;
  for (; !in.at_end(); ++frames) {
    const std::string_view payload = in.text(bytes.size());
    if (in.number() != hash_of(std::string(payload)) || !store.read_frame(payload, cipher)) break;
  }
  if (frames == 0) {
    return make_error(ErrorCode::kInvalid, Fault::kSelf, "it is damaged, or of a later release");
  }
  const Name password{Kind::kPassword, {}};
  if (const Item* item = store.record.find(password); item && !item->value)
    store.record.erase(password);
  store.saved_ = store.record.version();
  return store;
}

bool Store::read_frame(std::string_view payload, const Cipher& cipher) {
  WireReader in(payload);
  Delta delta;
  Decoder{in}(delta);
  for (auto& [name, item] : delta.items) {
    if (name.kind == Kind::kPassword && item.value) item.value = cipher.open(*item.value);
  }
  if (!in.ok() || !record.take(delta)) return false;
  memory.read(in);
  passwords.clear();
  for (std::uint64_t count = in.number(); count > 0 && in.ok(); --count) {
    if (auto password = cipher.open(in.text(payload.size()))) passwords.push_back(*password);
  }
  initial = from_wire<InitialMemory>(in);
  return in.ok();
}

Save Store::begin_save(const Cipher& cipher) {
  const bool whole = std::exchange(rewrite_, false) || room_bytes_ == 0;
  Delta delta = whole ? record.whole() : record.since(saved_);
  for (auto& [name, item] : delta.items) {
    if (name.kind == Kind::kPassword && item.value) item.value = cipher.seal(*item.value);
  }
  const bool must_sync = whole || memory.needs_sync();
  WireWriter payload;
  Encoder{payload}(delta);
  memory.write(payload, whole);
  payload.number(passwords.size());
  for (const std::string& each : passwords) payload.text(cipher.seal(each));
  if (initial) Encoder{payload}(*initial);
  WireWriter frame;
  if (whole) frame.raw(kHeader);
  frame.text(payload.bytes());
  frame.number(hash_of(payload.bytes()));
  // Two kinds of change need no fsync. Most changes to `memory` describe the running Redis
  // process, which would not survive a power failure either. Scripts are loaded by applications,
  // which must not wait for the disk.
  const bool durable = must_sync || std::ranges::any_of(delta.items, [](const auto& each) {
                         return each.first.kind != Kind::kScript && each.first.text != kScriptFlush;
                       });
  Save save{frame.take(), whole, durable};
  saving_ = record.version();
  room_bytes_ = whole ? std::max(save.bytes.size(), kAppendedBytesMin)
                      : room_bytes_ - std::min(room_bytes_, save.bytes.size());
  return save;
}

void Store::end_save(bool written) {
  if (written) saved_ = saving_.value_or(saved_);
  rewrite_ = rewrite_ || !written;
  saving_.reset();
}

}  // namespace azimuth::config
