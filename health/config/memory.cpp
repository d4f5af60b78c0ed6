#include "health/config/memory.h"

#include <utility>

namespace azimuth::config {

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

// Encodes or decodes this Memory's part of one frame. store.h describes the file and its frames.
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
  changed_ = false;
}

void Memory::read(WireReader& in) {
  std::map<Name, Entry> changes;
  Decoder decoder{in};
  transfer(decoder, changes);
  for (const auto& [name, entry] : changes) set(name, entry);
  changed_names_.clear();
  changed_ = false;
}

}  // namespace azimuth::config
