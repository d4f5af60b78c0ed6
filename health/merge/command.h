// Value types for commands and replies, the RESP encoding of commands in a replication stream, and
// records that are stored in the same encoding. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "health/base/numbers.h"
#include "health/base/stream_command.h"

namespace azimuth::merge {

using Command = std::vector<std::string>;

// A RESP2 reply. An integer is stored in `text`. For nil and for arrays, `text` is unset.
struct Reply {
  std::optional<std::string> text = {};
  std::vector<Reply> elements = {};
  bool error = false;

  // Returns the reply's integer value, or 0 if the reply is not an integer.
  std::int64_t number() const;
};

std::string encode(const Command& command);

// Returns the next offset at which a command may begin, or npos, after parse_command() has failed
// at the offset `at` of `bytes` and left `words`. Those words are skipped up to the last: if each
// looked like the head of a long command, a search through them would take quadratic time.
std::size_t next_command_start(std::string_view bytes, std::size_t at, const Words& words);

// The inverse of encode(). Empty unless `bytes` is exactly one command.
Command decode(std::string_view bytes);

// Returns the database that is selected at the end of `stream`, or nothing if there is no SELECT.
// `stream` may begin in the middle of a command, but must end at a command boundary.
std::optional<int> last_selected(std::string_view stream);

// A record stores the fields of a struct as the words of a command. RecordWriter and RecordReader
// are called in the same way, so one function that lists the fields can both encode and decode.
class RecordWriter {
 public:
  void operator()(const auto&... fields) { (put(fields), ...); }

  Command record;

 private:
  void put(const std::string& text) { record.push_back(text); }
  void put(const std::optional<std::string>& text) { record.push_back(text ? "+" + *text : ""); }
  void put(const Position& position) { (*this)(position.epoch, position.offset); }
  template <class Item>
  void put(const std::vector<Item>& items) {
    put(items.size());
    for (const Item& item : items) put(item);
  }
  void put(const auto& number) { put(std::to_string(static_cast<std::int64_t>(number))); }
};

class RecordReader {
 public:
  explicit RecordReader(const Words& record) : record_(record) {}
  void operator()(auto&... fields) { (get(fields), ...); }
  // Returns false if any field read so far was missing, or was numeric and could not be parsed.
  bool ok() const { return ok_; }
  bool at_end() const { return at_ == record_.size(); }

 private:
  std::string_view next() {
    ok_ = ok_ && !at_end();
    return at_end() ? std::string_view() : record_[at_++];
  }
  void get(std::string& text) { text = next(); }
  void get(std::optional<std::string>& text) {
    if (const std::string_view word = next(); !word.empty()) text = word.substr(1);
  }
  void get(Position& position) { (*this)(position.epoch, position.offset); }
  template <class Item>
  void get(std::vector<Item>& items) {
    std::size_t count = 0;
    for (get(count); ok_ && count != 0; --count) get(items.emplace_back());
  }
  template <class Number>
  void get(Number& number) {
    std::int64_t value = 0;
    if (!read_number(next(), value)) ok_ = false;
    number = static_cast<Number>(value);
  }

  const Words& record_;
  std::size_t at_ = 0;
  bool ok_ = true;
};

}  // namespace azimuth::merge
