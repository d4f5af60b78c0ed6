// What a member remembers of its own Redis between restarts: what the cluster has put there, and
// what Redis's files hold. Values are kept as hashes (hash_of). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "health/config/record.h"

namespace azimuth::config {

class Memory {
 public:
  // For `filed`: Redis has saved while a client was changing the value, so the file may have
  // either. For `seen`, while nothing is applied: the user was known before an ACL LOAD.
  static constexpr std::uint64_t kUnknown = 1;

  struct Entry {
    Stamp applied;            // the item's ordered stamp, once Redis has it
    std::uint64_t seen = 0;   // Redis's value right after that
    std::uint64_t filed = 0;  // the value that Redis started with, or has saved since
    bool kept = false;        // the file's value is an operator's, and overrides the cluster's
    bool doubted = false;     // Redis has restarted with a user that nobody has seen before

    friend bool operator==(const Entry&, const Entry&) = default;
  };
  // How often the process has read or written its files, by INFO commandstats.
  struct Saves {
    std::uint64_t users = 0, settings = 0;

    friend bool operator==(const Saves&, const Saves&) = default;
  };

  // Of the Redis process that all this is about; empty before the first.
  const std::string& run_id() const { return run_id_; }
  const std::string& version() const { return version_; }
  Saves saves() const { return saves_; }
  void set_process(const std::string& run_id, const std::string& version);
  void set_saves(Saves saves);

  // A name without an entry has the default one.
  Entry get(const Name& name) const;
  void set(const Name& name, const Entry& entry);
  template <class T>
  void set(const Name& name, T Entry::*field, const T& value) {
    Entry entry = get(name);
    entry.*field = value;
    set(name, entry);
  }
  const std::map<Name, Entry>& entries() const { return entries_; }

  bool changed() const { return changed_; }
  // Writes all entries, or those that have changed since the last call.
  void write(WireWriter& out, bool whole);
  // Takes what write() has written.
  void read(WireReader& in);

 private:
  void transfer(auto& codec, std::map<Name, Entry>& changes);

  std::string run_id_, version_;
  Saves saves_;
  std::map<Name, Entry> entries_;
  std::set<Name> changed_names_;
  bool changed_ = false;
};

}  // namespace azimuth::config
