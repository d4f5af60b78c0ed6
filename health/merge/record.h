// Stores the fields of a struct as the words of a command. One list of fields serves both
// directions: it is called with a RecordWriter or a RecordReader. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "health/base/numbers.h"
#include "health/merge/command.h"

namespace azimuth::merge {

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
  // False once a word was missing, or was not the number that it should be.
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
