// As much of RESP as the simulator's clients and servers speak. It shares no code with the product,
// so it shares none of its mistakes. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::sim::resp {

struct Value {
  char type = 0;                // its first byte; '_' for each kind of nil
  std::string_view text;        // of a line or a string
  std::vector<Value> elements;  // of an array or a push, or keys and values of a map

  bool is_error() const { return type == '-'; }
  bool is_status(std::string_view status) const { return type == '+' && text == status; }
};

enum class Parsed : std::uint8_t { kWhole, kIncomplete, kGarbage };
// Moves `bytes` behind a whole value, and else leaves them. `value` points into them.
Parsed parse(std::string_view& bytes, Value& value);

std::string bulk(std::string_view text);
inline std::string integer(std::uint64_t number) { return ":" + std::to_string(number) + "\r\n"; }
inline std::string array_head(std::size_t size) { return "*" + std::to_string(size) + "\r\n"; }
inline std::string error(const std::string& text) { return "-" + text + "\r\n"; }
std::string command(const std::vector<std::string>& words);

}  // namespace azimuth::sim::resp
