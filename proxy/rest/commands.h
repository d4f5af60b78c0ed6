// The commands of one HTTP request, as RESP.
//
// RESP states each count and length in advance, and JSON does not. So a placeholder digit is
// written first, and replaced when the number is known. The owner may move the buffered bytes out
// of memory at any time. If a placeholder was moved out, its number is kept here until restore()
// fills it in. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "proxy/rest/bytes.h"

namespace azimuth::rest {

// Makes scripts that were written for Upstash run on Redis.
//
// @upstash/ratelimit begins its scripts with "#!lua flags=allow-key-locking". The flag lets Upstash
// run scripts in parallel, and Redis rejects it. Removing it changes the script's SHA-1, so EVALSHA
// is translated too; otherwise every call would get NOSCRIPT first.
class Scripts {
 public:
  // Returns true if the command `name` may be SCRIPT or a form of EVAL. This is only a quick
  // filter, which looks at the first two bytes.
  static bool may_concern(const char* name) {
    const int first = name[0] | 0x20, second = name[1] | 0x20;
    return (first == 'e' && second == 'v') || (first == 's' && second == 'c');
  }
  // Rewrites one complete RESP command in place if it contains an Upstash script, or the SHA-1 of
  // one. Other commands are left unchanged.
  void adapt(std::span<char> command);

 private:
  void adapt_script(std::span<char> script);

  // Maps the SHA-1 of a client's script to the SHA-1 of the rewritten script that Redis has.
  std::map<std::string, std::string, std::less<>> names_;
};

class Commands {
 public:
  explicit Commands(Scripts& scripts) : scripts_(scripts) {}

  // --- writing
  void begin_command() {
    command_at_ = size();
    arguments_ = 0;
    bytes_ << "*0\r\n";
  }
  void add_argument(std::string_view value) {
    char* const to = put(bytes_.room(value.size() + kDigitsMax + 5), "$");
    bytes_.commit(put(put(put(put_number(to, value.size()), "\r\n"), value), "\r\n"));
    ++arguments_;
  }
  // These three methods add an argument that arrives in pieces.
  void begin_argument();
  void add_piece(std::string_view piece) { bytes_ << piece; }
  void end_argument();
  // Finishes the current command, to which at least one argument must have been added.
  void end_command();
  // The caller may encode a whole command at room(), and then call commit_command(). This bypasses
  // Scripts, so do not use it for a command for which Scripts::may_concern() is true.
  char* room(size_t bytes) { return bytes_.room(bytes); }
  void commit_command(char* end) {
    bytes_.commit(end);
    ++count_;
  }
  void reset();

  // --- the result
  uint64_t count() const { return count_; }
  // Whether the request exceeds kRestRequestBytesMax, or has an argument that is too long for
  // Redis.
  bool too_large() const { return too_long_ || size() > kRestRequestBytesMax; }
  // Returns the bytes written since the last move_out().
  std::string_view in_memory() const { return bytes_.view(); }
  size_t capacity() const { return bytes_.capacity(); }

  // For large requests: call after storing in_memory() elsewhere, to empty the buffer.
  void move_out();
  uint64_t moved_out() const { return moved_out_; }
  // Appends `stored` to `out` with its placeholders filled in. `stored` is any part of the bytes
  // that were moved out, and `at` is its offset among them.
  void restore(uint64_t at, std::string_view stored, Bytes& out) const;

 private:
  uint64_t size() const { return moved_out_ + bytes_.size(); }
  void fill_in(uint64_t at, uint64_t number);

  Scripts& scripts_;
  Bytes bytes_;
  uint64_t moved_out_ = 0;
  uint64_t command_at_ = 0;
  uint64_t argument_at_ = 0;
  uint64_t arguments_ = 0;
  uint64_t count_ = 0;
  bool too_long_ = false;
  // Maps the offset of each placeholder that was moved out of memory to the number that belongs
  // there. Each move_out() leads to at most two entries: the current command's argument count, and
  // the current argument's length.
  std::map<uint64_t, uint64_t> late_;
};

}  // namespace azimuth::rest
