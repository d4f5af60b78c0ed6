#include "proxy/rest/text.h"

#include <algorithm>
#include <utility>

namespace azimuth::rest {
namespace {

// The two base64 digits for each value of 12 bits.
constexpr auto kBase64Pairs = [] {
  constexpr char kDigits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  std::array<std::array<char, 2>, 4096> pairs{};
  for (size_t i = 0; i < pairs.size(); ++i) pairs[i] = {kDigits[i / 64], kDigits[i % 64]};
  return pairs;
}();

char* put_group(char* to, uint8_t a, uint8_t b, uint8_t c) {
  std::memcpy(to, &kBase64Pairs[a << 4 | b >> 4], 2);
  std::memcpy(to + 2, &kBase64Pairs[(b & 15) << 8 | c], 2);
  return to + 4;
}

void write_escape(Bytes& out, char c) {
  char* to = out.room(6);
  *to++ = '\\';
  if (c == '"' || c == '\\') {
    *to++ = c;
  } else if (c == '\n' || c == '\r' || c == '\t') {
    *to++ = c == '\n' ? 'n' : c == '\r' ? 'r' : 't';
  } else {
    to = put(to, c < 16 ? "u000" : "u001");
    *to++ = "0123456789abcdef"[c & 15];
  }
  out.commit(to);
}

// The fast path for values that hold JSON. Copies plain bytes to `out`, and escapes quotes. Stops
// at any other byte or shortly before `end`, and returns that position.
const char* escape_quotes(Bytes& out, const char* p, const char* end) {
  char* to = out.room(static_cast<size_t>(end - p) * 2);
  while (end - p >= kWordBytes) {
    if (copy_plain_word(p, to)) continue;
    if (*p != '"') break;
    to = put(to, "\\\"");
    ++p;
  }
  out.commit(to);
  return p;
}

}  // namespace

bool Utf8Character::add(char byte) {
  const auto value = static_cast<uint8_t>(byte);
  if (missing_ == 0) {
    if (value < 0xC2 || value > 0xF4) return false;
    size_ = 0;
    missing_ = value < 0xE0 ? 1 : value < 0xF0 ? 2 : 3;
  } else {
    // After some lead bytes, the second byte has a narrower valid range. Checking that range
    // rejects overlong forms, surrogates, and values above U+10FFFF.
    const uint8_t lead = size_ == 1 ? static_cast<uint8_t>(bytes_[0]) : 0;
    const uint8_t least = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80;
    const uint8_t most = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF;
    const bool fits = value >= least && value <= most;
    missing_ = fits ? missing_ - 1 : 0;
    if (!fits) return false;
  }
  bytes_[size_++] = byte;
  return true;
}

void Escaper::write(Bytes& out, std::string_view piece, bool last) {
  const char* p = piece.data();
  const char* const end = p + piece.size();
  while (p != end) {
    if (character_.unfinished()) {
      if (!character_.add(*p)) {
        out << kReplacementCharacter;
        continue;  // the byte may begin the next character
      }
      if (!character_.unfinished()) out << character_.bytes();
    } else {
      p = escape_quotes(out, p, p + std::min<size_t>(end - p, kKiB));
      const char* const plain = std::exchange(p, skip_plain(p, end));
      out << std::string_view(plain, p);
      if (p == end) break;
      if (static_cast<signed char>(*p) >= 0) {
        write_escape(out, *p);
      } else if (!character_.add(*p)) {
        out << kReplacementCharacter;
      }
    }
    ++p;
  }
  if (last && std::exchange(character_, {}).unfinished()) out << kReplacementCharacter;
}

char* put_base64(char* to, std::string_view bytes) {
  for (; bytes.size() >= 3; bytes.remove_prefix(3))
    to = put_group(to, bytes[0], bytes[1], bytes[2]);
  if (bytes.empty()) return to;
  to = put_group(to, bytes[0], bytes.size() == 2 ? bytes[1] : 0, 0);
  to[-1] = '=';
  if (bytes.size() == 1) to[-2] = '=';
  return to;
}

void Base64Writer::write(Bytes& out, std::string_view piece, bool last) {
  char* to = out.room(piece.size() / 3 * 4 + 8);
  if (size_ != 0) {
    const size_t taken = piece.copy(group_.data() + size_, group_.size() - size_);
    piece.remove_prefix(taken);
    size_ += taken;
    if (size_ < group_.size() && !last) return;
    to = put_base64(to, {group_.data(), size_});
  }
  size_ = last ? 0 : piece.size() % 3;
  piece.copy(group_.data(), size_, piece.size() - size_);
  piece.remove_suffix(size_);
  out.commit(put_base64(to, piece));
}

void write_error(Bytes& out, std::string_view text) {
  Escaper().write(out << R"({"error":")", text, true);
  out << "\"}";
}

}  // namespace azimuth::rest
