// A growing buffer that encoders write into through a pointer. Unlike std::string it does not fill
// new room, and its small appends are inlined. Pure.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "conf/limits.h"

namespace azimuth::rest {

inline constexpr size_t kDigitsMax = 20;  // the most decimal digits of a 64-bit number

// Both write at `to`, and return the end of what they wrote.
inline char* put(char* to, std::string_view text) {
  return std::copy_n(text.data(), text.size(), to);
}
inline char* put_number(char* to, uint64_t number) {
  if (number >= 100) return std::to_chars(to, to + kDigitsMax, number).ptr;
  if (number >= 10) *to++ = static_cast<char>('0' + number / 10);
  *to = static_cast<char>('0' + number % 10);
  return to + 1;
}

// NOLINTBEGIN(clang-analyzer-core.NullPointerArithm): the three pointers are null only together
class Bytes {
 public:
  size_t size() const { return static_cast<size_t>(end_ - data_.get()); }
  size_t capacity() const { return static_cast<size_t>(limit_ - data_.get()); }
  char* data() { return data_.get(); }
  std::string_view view() const { return {data_.get(), size()}; }

  // Reserves `bytes` at the end, and returns where to write them. Then pass the new end to
  // commit().
  char* room(size_t bytes) {
    if (static_cast<size_t>(limit_ - end_) < bytes) [[unlikely]]
      grow(bytes);
    return end_;
  }
  void commit(char* end) { end_ = end; }

  Bytes& operator<<(std::string_view text) {
    commit(put(room(text.size()), text));
    return *this;
  }
  Bytes& operator<<(uint64_t number) {
    commit(put_number(room(kDigitsMax), number));
    return *this;
  }
  // This overload is deleted, because a char would otherwise be converted and written as a number.
  Bytes& operator<<(char) = delete;

  void clear() { end_ = data_.get(); }
  // Like clear(), but also frees a buffer that is larger than kSmallReceiveBytes.
  void reset() {
    if (capacity() > kSmallReceiveBytes) *this = Bytes();
    clear();
  }

 private:
  [[gnu::noinline]] void grow(size_t bytes) {
    const size_t wanted = std::max({size() + bytes, capacity() * 2, size_t{256}});
    std::unique_ptr<char[]> larger(new char[wanted]);
    end_ = put(larger.get(), view());
    limit_ = larger.get() + wanted;
    data_ = std::move(larger);
  }

  std::unique_ptr<char[]> data_;
  char* end_ = nullptr;
  char* limit_ = nullptr;
};
// NOLINTEND(clang-analyzer-core.NullPointerArithm)

}  // namespace azimuth::rest
