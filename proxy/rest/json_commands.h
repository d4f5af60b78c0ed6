// Translates a JSON body to RESP as it arrives: one array of arguments, or an array of such arrays.
//
// A general JSON parser would buffer each string whole, and would convert numbers. Here a string
// may have any size, and a number, true, false or null becomes an argument with its text unchanged.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/rest/commands.h"
#include "proxy/rest/text.h"

namespace azimuth::rest {

class JsonCommands {
 public:
  explicit JsonCommands(Commands& out) : out_(out) {}

  // Begins a new body, which is an array of commands if `many`, and otherwise a single command.
  void begin(bool many);
  // Both return false if the body is invalid; error() then says why.
  bool feed(std::string_view piece);
  bool finish();
  std::string error() const;

 private:
  // What the parser expects next. White space is skipped in the states up to kEnd.
  enum class State : uint8_t {
    kList,
    kCommand,
    kArgument,
    kAfterArgument,
    kAfterCommand,
    kEnd,
    kString,
    kEscape,
    kHex,
    kWord,
    kFailed,
  };

  // Each read_ method requires p != end, and returns the position at which it stopped.
  const char* read_byte_order_mark(const char* p, const char* end);
  const char* read_structure(const char* p, const char* end);
  const char* read_short_commands(const char* p, const char* end);
  const char* read_argument(const char* p, const char* end);
  const char* read_string(const char* p, const char* end);
  const char* read_escape(const char* p);
  const char* read_hex(const char* p);
  const char* read_word(const char* p, const char* end);
  const char* fail(const char* p, std::string_view expected);
  void add_code_point(uint32_t code);
  void drop_surrogate();

  Commands& out_;
  State state_ = State::kFailed;
  bool many_ = false;
  Utf8Character character_;
  uint8_t bom_bytes_ = 0;  // how many bytes of a byte-order mark have been read
  uint8_t hex_digits_ = 0;
  uint32_t unit_ = 0;       // the value so far of the current \u escape
  uint32_t surrogate_ = 0;  // the first half of a UTF-16 surrogate pair, or 0
  std::string word_;        // an unquoted value
  uint64_t offset_ = 0;
  std::string_view expected_;
};

}  // namespace azimuth::rest
