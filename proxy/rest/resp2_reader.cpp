#include "proxy/rest/resp2_reader.h"

#include <algorithm>
#include <optional>

#include "conf/limits.h"
#include "session/strict_integer.h"

namespace azimuth::rest {

bool Resp2Reader::next(std::string_view& input, Element& element) {
  using Type = Element::Type;
  if (input.empty()) return false;
  element = {};
  if (left_ != 0) {
    element.first = false;
    read_bulk(input, element);
    return true;
  }
  std::string_view line;
  if (!read_line(input, line)) return false;
  if (line.empty()) return true;
  const char mark = line[0];
  element.text = line.substr(1);
  if (mark == '+' || mark == '-') {
    element.type = mark == '+' ? Type::kStatus : Type::kError;
    return true;
  }
  const std::optional<int64_t> number = parse_integer(element.text);
  if (!number || (mark != ':' && mark != '*' && mark != '$')) return true;
  if (mark == ':') {
    element.type = Type::kInteger;
  } else if (*number < 0) {
    element.type = Type::kNull;
  } else if (mark == '*') {
    element.type = Type::kArray;
    element.count = static_cast<uint64_t>(*number);
  } else {
    left_ = static_cast<uint64_t>(*number) + 2;
    read_bulk(input, element);
  }
  return true;
}

bool Resp2Reader::read_line(std::string_view& input, std::string_view& line) {
  const size_t end = input.find('\n');
  const bool ends = end != std::string_view::npos;
  line = input.substr(0, std::min(end, kRestLineBytesMax));
  input.remove_prefix(ends ? end + 1 : input.size());
  if (gathering_ || !ends) {
    if (!gathering_) line_.clear();
    line = line_.append(line, 0, kRestLineBytesMax - line_.size());
    gathering_ = !ends;
  }
  if (line.ends_with('\r')) line.remove_suffix(1);
  return ends;
}

void Resp2Reader::read_bulk(std::string_view& input, Element& element) {
  const size_t taken = std::min<uint64_t>(left_, input.size());
  element.type = Element::Type::kBulk;
  element.text = input.substr(0, left_ - std::min<uint64_t>(left_, 2));
  input.remove_prefix(taken);
  left_ -= taken;
  element.last = left_ == 0;
}

}  // namespace azimuth::rest
