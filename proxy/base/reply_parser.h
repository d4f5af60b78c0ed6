// Reads whole RESP2 replies on azimuth's own connections to Redis, with hiredis 0.14 or 1.x.
// Clients' replies are never parsed: session/reply_framer.h only finds their ends.
//
// Invariant: an array's header cannot make the parser allocate more than `elements_max` elements,
// and nested arrays cannot overflow the stack. The caller must limit the size of the input. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

struct ParsedReply {
  enum class Kind : std::uint8_t { kNil, kText, kError, kInteger, kArray };

  Kind kind = Kind::kNil;
  std::string text;  // the content of a status, a bulk string or an error
  std::int64_t integer = 0;
  std::vector<ParsedReply> elements;
};

// Returns the values in `array` and in its nested arrays as one flat list, of at most `count_max`
// entries. Integers are converted to text.
std::vector<std::string> flattened(const ParsedReply& array, std::size_t count_max);

class ReplyParser {
 public:
  // `elements_max` limits the number of elements in each array.
  explicit ReplyParser(std::size_t elements_max);
  ReplyParser(ReplyParser&&) noexcept;
  ~ReplyParser();

  void feed(std::string_view bytes);
  // Returns the next reply. Returns nullopt if that reply has not fully arrived, or after an
  // error().
  std::optional<ParsedReply> next();
  // Returns the parse error, or empty if there is none. The parser never recovers from an error.
  std::string_view error() const;

 private:
  class Hiredis;

  std::unique_ptr<Hiredis> hiredis_;
};

}  // namespace azimuth
