// A node's persistent copy of the cluster's users and settings, and the format of its file.
// The file has a header, followed by frames. Each frame is a length, a payload and the payload's
// hash. The first frame holds everything, and is written by an atomic rename. Later frames are
// appended and hold only changes, so the cost of a change does not grow with the number of users.
// Reading stops at a torn frame. The passwords of azimuth's own user are encrypted. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/record.h"
#include "health/config/values.h"

namespace azimuth::config {

// What a member remembers of its own Redis between restarts: what the cluster has put there, and
// what Redis's files hold. Values are kept as hashes (hash_of).
class Memory {
 public:
  // A placeholder hash. In `filed`, it means that Redis saved during a client's change, so the file
  // may hold the old or the new value. In `seen` of an item that is not applied, it means that the
  // user existed before an ACL LOAD.
  static constexpr std::uint64_t kUnknown = 1;

  struct Entry {
    RecordVersion applied;    // the version (`Item::ordered`) that was last applied to Redis
    std::uint64_t seen = 0;   // the hash of Redis's value right after the item was applied
    std::uint64_t filed = 0;  // the hash of the value in Redis's file, as of the last start or save
    // True if an operator has put the value into Redis's file. That value overrides the cluster's.
    bool kept = false;
    bool doubted = false;  // Redis has restarted with unknown rules for this user

    friend bool operator==(const Entry&, const Entry&) = default;
  };
  // How often the Redis process has loaded or saved its files, according to INFO commandstats.
  struct Saves {
    std::uint64_t users = 0, settings = 0;

    friend bool operator==(const Saves&, const Saves&) = default;
  };

  // The run id of the Redis process that the entries describe; empty until one has been seen.
  const std::string& run_id() const { return run_id_; }
  const std::string& version() const { return version_; }
  Saves saves() const { return saves_; }
  void set_process(const std::string& run_id, const std::string& version);
  void set_saves(Saves saves);

  // Returns a default Entry if `name` has none.
  Entry get(const Name& name) const;
  void set(const Name& name, const Entry& entry);
  template <class T>
  void set(const Name& name, T Entry::* field, const T& value) {
    Entry entry = get(name);
    entry.*field = value;
    set(name, entry);
  }
  const std::map<Name, Entry>& entries() const { return entries_; }

  bool changed() const { return changed_; }
  // Makes the next save durable. needs_sync() is then true until write().
  void sync_next_save() { needs_sync_ = true; }
  bool needs_sync() const { return needs_sync_; }
  // Writes all entries, or those that have changed since the last call.
  void write(WireWriter& out, bool whole);
  // Reads the output of write(), and applies it to this object.
  void read(WireReader& in);

 private:
  void transfer(auto& codec, std::map<Name, Entry>& changes);

  std::string run_id_, version_;
  Saves saves_;
  std::map<Name, Entry> entries_;
  std::set<Name> changed_names_;
  bool changed_ = false, needs_sync_ = false;
};

struct Cipher {
  std::function<std::string(std::string_view text)> seal;
  // Decrypts `sealed`. Returns nothing if the node no longer has the key.
  std::function<std::optional<std::string>(std::string_view sealed)> open;
};

struct Save {
  std::string bytes;
  bool replaces = false;  // if true, `bytes` replace the file atomically; if not, they are appended
  bool durable = false;   // the bytes must be synced to disk before the save ends
};
// Starts a save. Returns its result, or nothing if the save goes on in the background.
using Disk = std::function<std::optional<Outcome>(const Save&)>;

class Store {
 public:
  // Loads a Store. `bytes` is the file's content, or empty if there is no file. A password that
  // cannot be decrypted is left out. The record's digest then differs from the leader's, so the
  // node fetches the record again.
  static Result<Store> load(std::string_view bytes, const Cipher& cipher);

  Record record;
  Memory memory;
  // The passwords that azimuth's own user has had, the latest first. They are kept because Redis
  // may restart from an outdated file that requires any of them.
  std::vector<std::string> passwords;
  // Call rewrite() after a change. Release 0.6.0 skips this field, and drops it when it saves.
  std::optional<InitialMemory> initial;

  // Makes the next save replace the whole file, instead of appending to it. Call after an item was
  // removed or the record replaced, and after a change of the cipher's key.
  void rewrite() { rewrite_ = true; }
  bool changed() const { return rewrite_ || memory.changed() || record.version() != saved_; }
  // The record's version on the disk.
  RecordVersion saved() const { return saved_; }
  // Returns the changes to write, or the whole store if the last save failed. Requires !saving().
  // The store may change before end_save(); the next save then has those changes.
  Save begin_save(const Cipher& cipher);
  void end_save(bool written);
  bool saving() const { return saving_.has_value(); }

 private:
  bool read_frame(std::string_view payload, const Cipher& cipher);

  RecordVersion saved_;
  std::optional<RecordVersion> saving_;  // the version that is being written
  bool rewrite_ = false;
  std::size_t room_bytes_ = 0;  // how much may still be appended before the file is rewritten
};

}  // namespace azimuth::config
