// Splits RESP2 replies that come in pieces into their elements. Bulk strings are passed on in
// pieces; lines are gathered, and cut off at kRestLineBytesMax. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth::rest {

struct Element {
  enum class Type : uint8_t { kStatus, kError, kInteger, kNull, kArray, kBulk, kInvalid };

  Type type = Type::kInvalid;
  bool first = true;  // of a bulk string's pieces
  bool last = true;
  uint64_t count = 0;     // of an array's elements
  std::string_view text;  // valid until the next element is read
};

class Resp2Reader {
 public:
  // Consumes the next element of `input`. False: all of it is consumed, and more is needed.
  bool next(std::string_view& input, Element& element);
  // No part of an element has been consumed.
  bool between() const { return left_ == 0 && !gathering_; }

 private:
  bool read_line(std::string_view& input, std::string_view& line);
  void read_bulk(std::string_view& input, Element& element);

  uint64_t left_ = 0;  // of a bulk string and its line end
  bool gathering_ = false;
  std::string line_;
};

}  // namespace azimuth::rest
