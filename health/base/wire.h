// The binary encoding of packets. A WireReader reads values in the order in which a WireWriter
// wrote them.
//
// Numbers are little-endian base-128 (at most ten bytes). Texts and blocks have a length prefix. A
// block gets its own reader, so a newer release can append fields that an older one skips.
//
// Invariants: a reader never reads beyond its input. After the first malformed value, all reads
// return zero or empty and ok() stays false, so a decoder needs to check only once, at the end.
// Pure.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "conf/position.h"
#include "conf/result.h"

namespace azimuth {

// Writes `value` into exactly `size` bytes, for formats with fixed-size fields. `size` is at most
// 8.
inline void write_big_endian(char* to, std::size_t size, std::uint64_t value) {
  for (; size != 0; value >>= 8U) to[--size] = static_cast<char>(value);
}

inline std::uint64_t read_big_endian(std::string_view bytes) {
  std::uint64_t value = 0;
  for (const char byte : bytes) value = value << 8U | static_cast<unsigned char>(byte);
  return value;
}

class WireWriter {
 public:
  void u8(std::uint8_t value) { bytes_ += static_cast<char>(value); }
  void boolean(bool value) { u8(value ? 1 : 0); }
  void number(std::uint64_t value) {
    for (; value >= 0x80; value >>= 7U) u8(static_cast<std::uint8_t>(value | 0x80U));
    u8(static_cast<std::uint8_t>(value));
  }
  void text(std::string_view value) {
    number(value.size());
    bytes_ += value;
  }
  void raw(std::string_view value) { bytes_ += value; }

  std::size_t size() const noexcept { return bytes_.size(); }
  const std::string& bytes() const noexcept { return bytes_; }
  std::string take() { return std::move(bytes_); }

 private:
  std::string bytes_;
};

class WireReader {
 public:
  explicit WireReader(std::string_view bytes) : rest_(bytes) {}

  bool ok() const noexcept { return ok_; }
  bool at_end() const noexcept { return rest_.empty(); }
  void fail() noexcept {
    ok_ = false;
    rest_ = {};
  }

  std::uint8_t u8() noexcept {
    if (rest_.empty()) {
      fail();
      return 0;
    }
    const auto value = static_cast<std::uint8_t>(rest_.front());
    rest_.remove_prefix(1);
    return value;
  }
  bool boolean() noexcept {
    const std::uint8_t value = u8();
    if (value > 1) fail();
    return value == 1;
  }
  // Reads a number. The reader fails if the number exceeds `most`.
  std::uint64_t number(std::uint64_t most = UINT64_MAX) noexcept {
    std::uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
      const std::uint8_t byte = u8();
      if (shift == 63 && byte > 1) break;
      value |= static_cast<std::uint64_t>(byte & 0x7FU) << shift;
      if ((byte & 0x80U) != 0) continue;
      if (value > most) break;
      return ok_ ? value : 0;
    }
    fail();
    return 0;
  }
  // The result points into the reader's input.
  std::string_view text(std::size_t bytes_max) noexcept {
    const std::uint64_t size = number(bytes_max);
    if (size > rest_.size()) fail();
    if (!ok_) return {};
    const std::string_view value = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return value;
  }
  WireReader block(std::size_t bytes_max) noexcept {
    WireReader inner(text(bytes_max));
    inner.ok_ = ok_;
    return inner;
  }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

// --- messages ------------------------------------------------------------------------------------
// Encodes and decodes messages. Each type lists its fields once, in a function fields() that takes
// an Encoder or a Decoder. Put that function in the type's namespace, not in an anonymous one, so
// that argument-dependent lookup finds it:
//
//   void fields(auto& codec, MaybeConst<Pong> auto& m) {
//     codec(m.epoch, m.position), codec.text(m.why, kReasonBytesMax);
//     if (codec.more()) codec(m.added_later);
//   }
//
// Invariants: a Decoder enforces each field's limit, and skips bytes that a newer release appended.
// tests/proxy/wire_formats.txt guards the byte format against change.

template <class M, class T>
concept MaybeConst = std::same_as<std::remove_const_t<M>, T>;

// Each method is documented at its counterpart in Decoder, below.
struct Encoder {
  WireWriter& out;

  template <class... T>
  void operator()(const T&... values) {
    (put(values), ...);
  }
  void number(auto value, auto) { out.number(static_cast<std::uint64_t>(value)); }
  void byte(auto value, auto) { out.u8(static_cast<std::uint8_t>(value)); }
  void text(std::string_view value, std::size_t) { out.text(value); }
  void clipped(std::string_view value, std::size_t most) { out.text(value.substr(0, most)); }
  void list(const auto& values, std::uint64_t, auto each) {
    out.number(values.size());
    for (const auto& value : values) each(value);
  }
  bool block(const auto& value, std::size_t) {
    WireWriter inner;
    Encoder{inner}(value);
    out.text(inner.bytes());
    return true;
  }
  bool has(const auto& optional) {
    out.boolean(optional.has_value());
    return optional.has_value();
  }
  static bool more(bool needed = true) { return needed; }
  static void check(bool right) { AZIMUTH_CHECK(right); }

 private:
  void put(bool value) { out.boolean(value); }
  template <std::unsigned_integral T>
  void put(const T& value) {
    out.number(value);
  }
  template <class T>
  void put(const T& value) {
    fields(*this, value);
  }
};

struct Decoder {
  WireReader& in;

  // Decodes booleans, unsigned numbers, and types that have fields().
  template <class... T>
  void operator()(T&... values) {
    (get(values), ...);
  }
  // number() and byte() decode an integer or an enumerator, and fail if it exceeds `most`.
  template <class T>
  void number(T& value, auto most) {
    value = static_cast<T>(in.number(static_cast<std::uint64_t>(most)));
  }
  template <class T>
  void byte(T& value, auto most) {
    const std::uint8_t read = in.u8();
    if (read > static_cast<std::uint8_t>(most)) return in.fail();
    value = static_cast<T>(read);
  }
  void text(std::string& value, std::size_t most) { value = in.text(most); }
  // Decodes like text(). Only the Encoder differs: its clipped() cuts the text to `most` bytes.
  void clipped(std::string& value, std::size_t most) { text(value, most); }
  // Decodes a count, then the elements of a vector, set or map. `each` decodes one element. Pass
  // the codec itself as `each` if operator() can decode the elements.
  template <class List>
  void list(List& values, std::uint64_t most, auto each) {
    values.clear();
    for (std::uint64_t count = in.number(most); count > 0 && in.ok(); --count) {
      auto value = blank_element<List>();
      each(value);
      values.insert(values.end(), std::move(value));
    }
  }
  // Decodes a value that has a length prefix, which lets a later release append fields to the
  // value. Returns false if the value is malformed.
  bool block(auto& value, std::size_t most) {
    WireReader inner = in.block(most);
    Decoder{inner}(value);
    return inner.ok();
  }
  // Decodes whether `optional` has a value. If it has, the caller must decode the value next.
  bool has(auto& optional) {
    if (in.boolean()) optional.emplace();
    return optional.has_value();
  }
  // Whether to process the trailing fields, which older releases do not send. A Decoder returns
  // true if any bytes remain. An Encoder returns `needed`, so pass false to omit those fields.
  bool more(bool /*needed*/ = true) const { return !in.at_end(); }
  // If `right` is false, a Decoder rejects the message, and an Encoder aborts the process.
  void check(bool right) {
    if (!right) in.fail();
  }

 private:
  void get(bool& value) { value = in.boolean(); }
  template <std::unsigned_integral T>
  void get(T& value) {
    number(value, std::numeric_limits<T>::max());
  }
  template <class T>
  void get(T& value) {
    fields(*this, value);
  }
  template <class List>
  static auto blank_element() {
    if constexpr (requires { typename List::mapped_type; }) {
      return std::pair<typename List::key_type, typename List::mapped_type>();
    } else {
      return typename List::value_type();
    }
  }
};

// True for a Decoder. Use `if constexpr (kDecodes<decltype(codec)>)` for a decode-only step.
template <class Codec>
inline constexpr bool kDecodes = std::is_same_v<Codec, Decoder&>;

inline constexpr std::uint64_t kAnyCount = UINT64_MAX;

void fields(auto& codec, MaybeConst<Position> auto& m) { codec(m.epoch, m.offset); }

template <class T>
std::string to_wire(const T& value, std::string_view prefix = {}) {
  WireWriter out;
  out.raw(prefix);
  Encoder{out}(value);
  return out.take();
}

// Returns nullopt for malformed bytes. `value` supplies defaults for fields that the sender omits.
template <class T>
std::optional<T> from_wire(WireReader in, T value = {}) {
  Decoder{in}(value);
  return in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

template <class T>
std::optional<T> from_wire(std::string_view bytes, std::string_view prefix = {}) {
  if (!bytes.starts_with(prefix)) return std::nullopt;
  return from_wire<T>(WireReader(bytes.substr(prefix.size())));
}

}  // namespace azimuth
