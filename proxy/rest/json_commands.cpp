#include "proxy/rest/json_commands.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <utility>

#include "conf/letters.h"

namespace azimuth::rest {
namespace {

constexpr size_t kNumberBytesMax = 4 * kKiB;
constexpr std::string_view kAnArgument = "a string, a number or a boolean";

bool is_json_space(char c) { return c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t'); }
bool is_word_byte(char c) {
  return is_digit(c) || is_letter(c) || c == '-' || c == '+' || c == '.';
}

bool is_json_number(std::string_view text) {
  const auto take = [&](char c) {
    const bool there = text.starts_with(c);
    text.remove_prefix(there);
    return there;
  };
  const auto take_digits = [&] {
    const size_t before = text.size();
    while (!text.empty() && is_digit(text[0])) text.remove_prefix(1);
    return text.size() != before;
  };
  take('-');
  if (!take('0') && !take_digits()) return false;
  if (take('.') && !take_digits()) return false;
  if (!take('e') && !take('E')) return text.empty();
  if (!take('+')) take('-');
  return take_digits() && text.empty();
}

// Copies plain bytes and decodes escaped quotes. This is the fast path for values that the Upstash
// SDK has serialised as JSON. Stops at any other byte, or shortly before `end`. `to` needs room for
// all of the input.
const char* unescape_quotes(const char* p, const char* end, char*& to) {
  while (end - p > kWordBytes) {
    if (copy_plain_word(p, to)) continue;
    if (p[0] != '\\' || p[1] != '"') break;
    *to++ = '"';
    p += 2;
  }
  return p;
}

// read_short_commands() handles commands with at most kShortArguments arguments of at most
// kShortBytes each. It also needs kSlackBytes of input after each argument, so that it can use an
// inlined memcpy of fixed size.
constexpr ptrdiff_t kShortArguments = 9, kShortBytes = 99, kSlackBytes = 32;

// Reads a positive integer, or an ASCII string whose only escapes are for quotes, into `value`.
// Returns the position after it, or null if the input is anything else. `scratch` receives an
// unescaped string, and must have room for kShortBytes.
inline const char* short_argument(const char* p, const char* end, char* scratch,
                                  std::string_view& value) {
  if (*p != '"') {
    value = {p, std::find_if_not(p, end, is_digit)};
    return value.empty() || *p == '0' ? nullptr : p + value.size();
  }
  const char* const text = p + 1;
  p = skip_plain(text, end);
  value = {text, p};
  if (p != end && *p == '\\') {
    char* to = scratch;
    p = unescape_quotes(text, text + std::min(end - text, kShortBytes), to);
    value = {scratch, to};
  }
  return p != end && *p == '"' ? p + 1 : nullptr;
}

}  // namespace

void JsonCommands::begin(bool many) {
  many_ = many;
  state_ = many ? State::kList : State::kCommand;
  character_ = {};
  offset_ = surrogate_ = bom_bytes_ = 0;
  word_.clear();
}

// Skips the UTF-8 byte-order mark that PowerShell and Notepad write, as RFC 8259 allows. Rejects
// UTF-16.
const char* JsonCommands::read_byte_order_mark(const char* p, const char* end) {
  constexpr std::string_view kUtf8Bom = "\xEF\xBB\xBF";
  for (; p != end && bom_bytes_ < kUtf8Bom.size(); ++p, ++bom_bytes_) {
    if (*p == kUtf8Bom[bom_bytes_]) continue;
    if (bom_bytes_ != 0) return fail(p, "the rest of a byte-order mark");
    return *p == '\xFF' || *p == '\xFE' ? fail(p, "UTF-8, not UTF-16 or its byte-order mark,") : p;
  }
  return p;
}

bool JsonCommands::feed(std::string_view piece) {
  const char* p = piece.data();
  const char* const end = p + piece.size();
  if (offset_ == bom_bytes_ && state_ != State::kFailed) p = read_byte_order_mark(p, end);
  while (p != end && state_ != State::kFailed) {
    if (state_ <= State::kEnd) {
      p = is_json_space(*p) ? p + 1 : read_structure(p, end);
    } else if (state_ == State::kString) {
      p = read_string(p, end);
    } else if (state_ == State::kWord) {
      p = read_word(p, end);
    } else {
      p = state_ == State::kEscape ? read_escape(p) : read_hex(p);
    }
  }
  offset_ += static_cast<uint64_t>(p - piece.data());
  return state_ != State::kFailed;
}

bool JsonCommands::finish() {
  if (state_ == State::kEnd) return true;
  if (state_ != State::kFailed) fail(nullptr, "more");
  return false;
}

std::string JsonCommands::error() const {
  return "ERR failed to parse the body: expected " + std::string(expected_) + " at byte " +
         std::to_string(offset_) + ". Send JSON such as " +
         (many_ ? R"([["SET","key",1],["GET","key"]])" : R"(["GET","key"])");
}

const char* JsonCommands::fail(const char* p, std::string_view expected) {
  state_ = State::kFailed;
  expected_ = expected;
  return p;
}

inline const char* JsonCommands::read_structure(const char* p, const char* end) {
  switch (state_) {
    case State::kList:
      if (*p != '[') return fail(p, "an array of commands");
      state_ = State::kCommand;
      return p + 1;
    case State::kCommand:
      if (*p != '[') return fail(p, "a command as an array");
      if (many_) p = read_short_commands(p, end);
      out_.begin_command();
      state_ = State::kArgument;
      return p + 1;
    case State::kArgument:
      return read_argument(p, end);
    case State::kAfterArgument:
      if (*p != ',' && *p != ']') return fail(p, "',' or ']'");
      if (*p == ']') out_.end_command();
      state_ = *p == ',' ? State::kArgument : many_ ? State::kAfterCommand : State::kEnd;
      return p + 1;
    case State::kAfterCommand:
      if (*p != ',' && *p != ']') return fail(p, "',' or ']'");
      state_ = *p == ',' ? State::kCommand : State::kEnd;
      return p + 1;
    default:
      return fail(p, "the end");
  }
}

// The fast path for pipelines. Reads commands that have a few short arguments and are directly
// followed by another command. Both `p` and the result point at a command's opening bracket.
const char* JsonCommands::read_short_commands(const char* p, const char* end) {
  char scratch[kShortBytes] = {};
  while (end - p > kSlackBytes && !Scripts::may_concern(p + 2)) {
    char* const command = out_.room(4 + kShortArguments * (kShortBytes + 7));
    char* to = put(command, "*0\r\n");
    const char* q = p;
    int count = 0;
    do {
      std::string_view value;
      q = short_argument(q + 1, end, scratch, value);
      if (q == nullptr || end - q < kSlackBytes) return p;
      if (value.size() > kShortBytes || ++count > kShortArguments) return p;
      to = put(put_number(put(to, "$"), value.size()), "\r\n");
      std::memcpy(to, value.data(), kSlackBytes);
      if (value.size() > kSlackBytes) put(to, value);
      to = put(to + value.size(), "\r\n");
    } while (*q == ',');
    if (q[0] != ']' || q[1] != ',' || q[2] != '[') return p;
    put_number(command + 1, count);
    out_.commit_command(to);
    p = q + 2;
  }
  return p;
}

// Begins to read an argument. A string that has fully arrived and needs no decoding is added at
// once. For any other argument, this sets the state in which parsing continues.
inline const char* JsonCommands::read_argument(const char* p, const char* end) {
  if (*p != '"') {
    state_ = State::kWord;
    return p;
  }
  const char* const begin = p + 1;
  p = skip_plain(begin, end);
  if (p != end && *p == '"') {
    out_.add_argument({begin, p});
    state_ = State::kAfterArgument;
    return p + 1;
  }
  out_.begin_argument();
  out_.add_piece({begin, p});
  state_ = State::kString;
  return p;
}

const char* JsonCommands::read_string(const char* p, const char* end) {
  if (*p != '\\') drop_surrogate();
  if (surrogate_ == 0 && !character_.unfinished()) {
    char decoded[1024];
    char* to = decoded;
    p = unescape_quotes(p, p + std::min<size_t>(end - p, sizeof decoded), to);
    out_.add_piece({decoded, to});
  }
  const char* const begin = p;
  for (; p != end; ++p) {
    if (!character_.unfinished()) {
      p = skip_plain(p, end);
      if (p == end || static_cast<signed char>(*p) >= 0) break;
    }
    if (!character_.add(*p)) return fail(p, "valid UTF-8");
  }
  out_.add_piece({begin, p});
  if (p == end) return p;
  if (*p < ' ') return fail(p, "an escape instead of a control character");
  if (*p == '"') out_.end_argument();
  state_ = *p == '"' ? State::kAfterArgument : State::kEscape;
  return p + 1;
}

const char* JsonCommands::read_escape(const char* p) {
  if (*p == 'u') {
    unit_ = hex_digits_ = 0;
    state_ = State::kHex;
    return p + 1;
  }
  constexpr std::string_view kLetters = "\"\\/bfnrt", kMeanings = "\"\\/\b\f\n\r\t";
  const size_t which = kLetters.find(*p);
  if (which == std::string_view::npos) return fail(p, "a valid escape");
  drop_surrogate();
  out_.add_piece({&kMeanings[which], 1});
  state_ = State::kString;
  return p + 1;
}

const char* JsonCommands::read_hex(const char* p) {
  const int digit = hex_value(*p);
  if (digit < 0) return fail(p, "a hexadecimal digit");
  unit_ = unit_ * 16 + static_cast<uint32_t>(digit);
  if (++hex_digits_ < 4) return p + 1;
  state_ = State::kString;
  const bool first_half = (unit_ & 0xFC00) == 0xD800, second_half = (unit_ & 0xFC00) == 0xDC00;
  if (!second_half) drop_surrogate();
  if (first_half) {
    surrogate_ = unit_;
  } else if (surrogate_ != 0) {
    add_code_point(0x10000 + ((std::exchange(surrogate_, 0) & 0x3FF) << 10 | (unit_ & 0x3FF)));
  } else {
    add_code_point(second_half ? 0xFFFD : unit_);
  }
  return p + 1;
}

// Replaces an unpaired surrogate by U+FFFD, as Node.js's RESP clients do. JSON.stringify writes
// such a surrogate for a string that was cut inside an emoji.
void JsonCommands::drop_surrogate() {
  if (std::exchange(surrogate_, 0) != 0) out_.add_piece(kReplacementCharacter);
}

void JsonCommands::add_code_point(uint32_t code) {
  constexpr uint8_t kLead[] = {0x00, 0xC0, 0xE0, 0xF0};
  const size_t more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  char bytes[4];
  for (size_t i = more; i > 0; --i, code >>= 6) bytes[i] = static_cast<char>(0x80 | (code & 0x3F));
  bytes[0] = static_cast<char>(kLead[more] | code);
  out_.add_piece({bytes, more + 1});
}

const char* JsonCommands::read_word(const char* p, const char* end) {
  for (; p != end && is_word_byte(*p); ++p) {
    if (word_.size() == kNumberBytesMax) return fail(p, "a shorter number");
    word_ += *p;
  }
  if (p == end) return p;
  if (!is_json_number(word_) && word_ != "true" && word_ != "false" && word_ != "null") {
    return fail(p, kAnArgument);
  }
  out_.add_argument(word_);
  word_.clear();
  state_ = State::kAfterArgument;
  return p;
}

}  // namespace azimuth::rest
