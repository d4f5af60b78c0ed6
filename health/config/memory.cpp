#include "health/config/memory.h"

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

void Memory::write(WireWriter& out, bool whole) {
  if (whole) {
    changed_names_.clear();
    for (const auto& each : entries_) changed_names_.insert(each.first);
  }
  out.text(run_id_);
  out.text(version_);
  out.number(saves_.users);
  out.number(saves_.settings);
  out.number(changed_names_.size());
  for (const Name& name : changed_names_) {
    const Entry entry = get(name);
    config::write(out, name);
    config::write(out, entry.applied);
    out.number(entry.seen);
    out.number(entry.filed);
    out.boolean(entry.kept);
    out.boolean(entry.doubted);
  }
  changed_names_.clear();
  changed_ = false;
}

void Memory::read(WireReader& in) {
  run_id_ = in.text(kKiB);
  version_ = in.text(kKiB);
  saves_ = {in.number(), in.number()};
  for (std::uint64_t count = in.number(); count > 0 && in.ok(); --count) {
    const Name name = read_name(in);
    set(name, {read_stamp(in), in.number(), in.number(), in.boolean(), in.boolean()});
  }
  changed_names_.clear();
  changed_ = false;
}

}  // namespace azimuth::config
