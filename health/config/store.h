// What a node keeps of the cluster's users and settings, and the bytes of its file.
//
// The file is a header and frames, each a length, a payload and its hash. The first frame holds
// everything and is written with a rename; later ones are appended and hold what has changed, so a
// change costs the same however many users there are. A torn frame ends the file. Passwords of
// azimuth's own user are encrypted. Pure.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/memory.h"
#include "health/config/record.h"

namespace azimuth::config {

struct Cipher {
  std::function<std::string(std::string_view text)> seal;
  // Nothing if it was sealed under a key that the node no longer has.
  std::function<std::optional<std::string>(std::string_view sealed)> open;
};

struct Save {
  std::string bytes;
  bool replaces = false;  // the file, atomically; else they are appended
  bool durable = false;   // they must be on the disk when the call returns
};
using Disk = std::function<Outcome(const Save&)>;

class Store {
 public:
  // `bytes` is the file, or empty if there is none. A password that does not open is left out, and
  // the record's digest then makes the node fetch it again.
  static Result<Store> load(std::string_view bytes, const Cipher& cipher);

  Record record;
  Memory memory;
  // Passwords that the record has had, the latest first. A Redis may restart with any of them.
  std::vector<std::string> passwords;

  // Call after an item was removed or the record replaced, and after a change of the cipher's key.
  void rewrite() { rewrite_ = true; }
  bool changed() const { return rewrite_ || memory.changed() || record.version() != saved_; }
  // The record's version on the disk.
  Stamp saved() const { return saved_; }
  // Writes what has changed. After a failure the next call writes everything.
  Outcome save(const Disk& disk, const Cipher& cipher);

 private:
  bool read_frame(std::string_view payload, const Cipher& cipher);

  Stamp saved_;
  bool rewrite_ = false;
  std::size_t room_bytes_ = 0;  // that may be appended before the file is written anew
};

}  // namespace azimuth::config
