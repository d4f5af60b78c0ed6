#include "tests/sim/traffic/resp.h"

#include <charconv>

namespace azimuth::sim::resp {

Parsed parse(std::string_view& bytes, Value& value) {
  if (bytes.empty()) return Parsed::kIncomplete;
  const char type = bytes[0];
  if (std::string_view("+-:_$=*%>").find(type) == std::string_view::npos) return Parsed::kGarbage;
  const std::size_t line_end = bytes.find("\r\n");
  if (line_end == std::string_view::npos) return Parsed::kIncomplete;
  value = {type, bytes.substr(1, line_end - 1), {}};
  std::string_view rest = bytes.substr(line_end + 2);

  const bool is_string = type == '$' || type == '=',
             is_list = type == '*' || type == '%' || type == '>';
  std::size_t size = 0;
  if ((is_string || is_list) && value.text == "-1") {
    value.type = '_';
  } else if (is_string || is_list) {
    const char* const end = value.text.end();
    if (std::from_chars(value.text.begin(), end, size).ptr != end) return Parsed::kGarbage;
  }
  if (is_string && value.type != '_') {
    if (rest.size() < size + 2) return Parsed::kIncomplete;
    if (rest.substr(size, 2) != "\r\n") return Parsed::kGarbage;
    value.text = rest.substr(0, size);
    rest.remove_prefix(size + 2);
  }
  for (std::size_t i = 0; is_list && i < (type == '%' ? 2 * size : size); ++i) {
    const Parsed element = parse(rest, value.elements.emplace_back());
    if (element != Parsed::kWhole) return element;
  }
  bytes = rest;
  return Parsed::kWhole;
}

std::string bulk(std::string_view text) {
  std::string bytes = "$" + std::to_string(text.size()) + "\r\n";
  bytes.reserve(bytes.size() + text.size() + 2);
  bytes.append(text).append("\r\n");
  return bytes;
}

std::string command(const std::vector<std::string>& words) {
  std::string bytes = array_head(words.size());
  for (const std::string& word : words) bytes += bulk(word);
  return bytes;
}

}  // namespace azimuth::sim::resp
