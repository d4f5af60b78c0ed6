// Parses and encodes the part of RESP that the simulated clients and servers need. On purpose it
// shares no code with the product, so that a bug in the product's parser cannot hide itself. This
// code does no I/O.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::sim::resp {

struct Value {
  char type = 0;          // the RESP type byte, or '_' for every kind of nil
  std::string_view text;  // the content of a one-line value or a bulk string
  // The elements of an array or a push, or the alternating keys and values of a map.
  std::vector<Value> elements;

  bool is_error() const { return type == '-'; }
  bool is_status(std::string_view status) const { return type == '+' && text == status; }
};

enum class Parsed : std::uint8_t { kWhole, kIncomplete, kGarbage };
// Parses one value, and advances `bytes` past it only if it is complete. `value` points into the
// input.
Parsed parse(std::string_view& bytes, Value& value);

std::string bulk(std::string_view text);
inline std::string integer(std::uint64_t number) { return ":" + std::to_string(number) + "\r\n"; }
inline std::string array_head(std::size_t size) { return "*" + std::to_string(size) + "\r\n"; }
inline std::string error(const std::string& text) { return "-" + text + "\r\n"; }
std::string command(const std::vector<std::string>& words);

}  // namespace azimuth::sim::resp
