#include "session/request_framer.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/names.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

constexpr std::size_t kLineBytesMax = kInlineBytesMax;

enum class LineStatus : std::uint8_t { kWhole, kNeedMore, kTooBig };

// Where the line that starts at `line` ends: at `terminator`, at most kLineBytesMax bytes on (not
// counting the '\r' in front of a '\n'), and not behind a NUL.
LineStatus find_line_end(const char* line, const char* end, char terminator, const char*& at) {
  const std::size_t available = static_cast<std::size_t>(end - line);
  const bool crlf = terminator == '\n' && available > kLineBytesMax && line[kLineBytesMax] == '\r';
  const std::size_t most = kLineBytesMax + (crlf ? 1 : 0);
  const std::size_t looked = std::min(available, most + 1);
  const void* found = std::memchr(line, terminator, looked);
  if (found != nullptr) {
    at = static_cast<const char*>(found);
    const auto length = static_cast<std::size_t>(at - line);
    if (length > kLineBytesMax && at[-1] != '\r') return LineStatus::kTooBig;
    if (std::memchr(line, '\0', length) == nullptr) return LineStatus::kWhole;
  }
  return available > most ? LineStatus::kTooBig : LineStatus::kNeedMore;
}

FrameStatus fail(ProtocolError& error, ProtocolFault fault, char got = 0) {
  error = {fault, fault == ProtocolFault::kExpectedDollar ? got : '\0'};
  return FrameStatus::kError;
}

FrameStatus need_more(const char* begin, const char* end, RequestFrame& out) {
  out.size = static_cast<std::size_t>(end - begin);
  return FrameStatus::kNeedMore;
}

FrameStatus frame_inline(const char* begin, const char* end, RequestFrame& out,
                         ProtocolError& error) {
  const char* newline = nullptr;
  const LineStatus status = find_line_end(begin, end, '\n', newline);
  if (status == LineStatus::kNeedMore) return need_more(begin, end, out);
  if (status == LineStatus::kTooBig) return fail(error, ProtocolFault::kTooBigInline);
  const char* line_end = newline != begin && newline[-1] == '\r' ? newline - 1 : newline;
  if (!split_inline({begin, static_cast<std::size_t>(line_end - begin)}, out.inline_args)) {
    return fail(error, ProtocolFault::kUnbalancedQuotes);
  }
  const auto& args = out.inline_args.args;
  out.size = static_cast<std::size_t>(newline + 1 - begin);
  out.argc = static_cast<std::uint32_t>(args.size());
  out.stored = std::min(out.argc, kFrameArgsStored);
  std::copy_n(args.begin(), out.stored, out.args.begin());
  return args.empty() ? FrameStatus::kEmpty : FrameStatus::kComplete;
}

// The judgement on a "*N" line's number.
ProtocolFault judge_count(std::optional<std::int64_t> count, const RequestLimits& limits) {
  if (!count) return ProtocolFault::kInvalidMultibulkLength;
  if (*count <= 0) return ProtocolFault::kNone;
  const auto n = static_cast<std::uint64_t>(*count);
  if (n > limits.args_max) return ProtocolFault::kInvalidMultibulkLength;
  return n > limits.args_allowed ? ProtocolFault::kUnauthenticatedMultibulkLength
                                 : ProtocolFault::kNone;
}

// The same on a "$N" line, whose first byte comes first.
ProtocolFault judge_bulk(char first, std::optional<std::int64_t> length,
                         const RequestLimits& limits) {
  if (first != '$') return ProtocolFault::kExpectedDollar;
  if (!length || *length < 0) return ProtocolFault::kInvalidBulkLength;
  const auto n = static_cast<std::uint64_t>(*length);
  if (n > limits.bulk_bytes_max) return ProtocolFault::kInvalidBulkLength;
  return n > limits.bulk_bytes_allowed ? ProtocolFault::kUnauthenticatedBulkLength
                                       : ProtocolFault::kNone;
}

// A whole header line at p. `next` is set with kWhole: behind the line and the byte after its '\r'.
LineStatus read_header(const char* p, const char* end, std::optional<std::int64_t>& number,
                       const char*& next) {
  const char* at = nullptr;
  const LineStatus status = find_line_end(p, end, '\r', at);
  if (status != LineStatus::kWhole) return status;
  if (end - at < 2) return LineStatus::kNeedMore;
  // An empty line has not even the type byte.
  number = at > p ? parse_integer({p + 1, static_cast<std::size_t>(at - p - 1)}) : std::nullopt;
  next = at + 2;
  return LineStatus::kWhole;
}

char unescape(char c) {
  constexpr std::string_view kLetters = "nrtba", kMeant = "\n\r\t\b\a";
  const std::size_t at = kLetters.find(c);
  return at != kLetters.npos ? kMeant[at] : c;
}

// Reads the quoted part whose opening quote is at p[-1]; returns its closing quote or null.
const char* read_double_quoted(const char* p, const char* end, std::string& out) {
  while (p < end && *p != '"') {
    if (*p != '\\' || p + 1 == end) {
      out.push_back(*p++);
    } else if (p[1] == 'x' && end - p >= 4 && hex_value(p[2]) >= 0 && hex_value(p[3]) >= 0) {
      out.push_back(static_cast<char>(hex_value(p[2]) * 16 + hex_value(p[3])));
      p += 4;
    } else {
      out.push_back(unescape(p[1]));
      p += 2;
    }
  }
  return p < end ? p : nullptr;
}

const char* read_single_quoted(const char* p, const char* end, std::string& out) {
  while (p < end && *p != '\'') {
    if (*p == '\\' && end - p >= 2 && p[1] == '\'') ++p;
    out.push_back(*p++);
  }
  return p < end ? p : nullptr;
}

// One word from p, which is not blank. A quote may begin in the middle of a word and ends it. Null:
// unbalanced.
const char* read_word(const char* p, const char* end, std::string& out) {
  while (p < end) {
    const char c = *p;
    // Not every blank: '\v' and '\f' part words in front of one, not behind (sds.c sdssplitargs).
    if (c == ' ' || c == '\n' || c == '\r' || c == '\t') return p;
    ++p;
    if (c != '"' && c != '\'') {
      out.push_back(c);
      continue;
    }
    p = c == '"' ? read_double_quoted(p, end, out) : read_single_quoted(p, end, out);
    if (p == nullptr) return nullptr;
    ++p;
    return p == end || is_blank(*p) ? p : nullptr;
  }
  return p;
}

}  // namespace

FrameStatus frame_request_slow(const char* begin, const char* end, const RequestLimits& limits,
                               RequestFrame& out, ProtocolError& error) {
  out.argc = 0;
  out.stored = 0;
  out.rewritten = true;  // the quick path settles those that need it not
  out.inlined = begin != end && *begin != '*';
  if (begin == end) return need_more(begin, end, out);
  if (out.inlined) return frame_inline(begin, end, out, error);
  const char* p = begin;
  std::optional<std::int64_t> number;
  LineStatus status = read_header(p, end, number, p);
  if (status == LineStatus::kNeedMore) return need_more(begin, end, out);
  if (status == LineStatus::kTooBig) return fail(error, ProtocolFault::kTooBigMultibulkLine);
  ProtocolFault fault = judge_count(number, limits);
  if (fault != ProtocolFault::kNone) return fail(error, fault);
  if (*number <= 0) {
    out.size = static_cast<std::size_t>(p - begin);
    return FrameStatus::kEmpty;
  }
  out.argc = static_cast<std::uint32_t>(*number);
  for (std::uint32_t i = 0; i < out.argc; ++i) {
    const char* const line = p;
    status = read_header(line, end, number, p);
    if (status == LineStatus::kNeedMore) return need_more(begin, end, out);
    if (status == LineStatus::kTooBig) return fail(error, ProtocolFault::kTooBigBulkLine);
    fault = judge_bulk(*line, number, limits);
    if (fault != ProtocolFault::kNone) return fail(error, fault, *line);
    const auto length = static_cast<std::size_t>(*number);
    if (static_cast<std::size_t>(end - p) < length + 2) {
      out.size = static_cast<std::size_t>(p - begin) + length + 2;
      return FrameStatus::kNeedMore;
    }
    if (i < kFrameArgsStored) {
      out.args[i] = std::string_view(p, length);
      out.stored = i + 1;
    }
    p += length + 2;
  }
  out.size = static_cast<std::size_t>(p - begin);
  return FrameStatus::kComplete;
}

void collect_args(const char* begin, const char* end_of_frame,
                  std::vector<std::string_view>& args) {
  args.clear();
  const char* p = begin;
  std::optional<std::int64_t> number;
  if (p == end_of_frame || *p != '*' ||
      read_header(p, end_of_frame, number, p) != LineStatus::kWhole || !number) {
    return;
  }
  for (std::int64_t left = *number; left > 0; --left) {
    if (p == end_of_frame || read_header(p, end_of_frame, number, p) != LineStatus::kWhole ||
        !number || *number < 0 || end_of_frame - p < 2 || *number > end_of_frame - p - 2) {
      return;
    }
    args.emplace_back(p, static_cast<std::size_t>(*number));
    p += *number + 2;
  }
}

void collect_args(const RequestFrame& frame, const char* begin,
                  std::vector<std::string_view>& args) {
  if (frame.inlined) {
    args = frame.inline_args.args;
  } else {
    collect_args(begin, begin + frame.size, args);
  }
}

void append_request(std::string& out, std::span<const std::string_view> args) {
  append_array(out, args.size());
  for (const std::string_view arg : args) append_bulk(out, arg);
}

std::string encode_request(std::span<const std::string_view> args) {
  std::string out;
  append_request(out, args);
  return out;
}

bool is_cross_protocol(std::string_view command_name) noexcept {
  if (command_name.size() < 4) return false;
  const char first = lower_case(command_name[0]);
  if (first != 'p' && first != 'h') return false;
  return same_word(command_name, "post") || same_word(command_name, "host:");
}

std::string protocol_error_reply(ProtocolError error) {
  // In the order of ProtocolFault.
  constexpr std::array<std::string_view, 10> kTexts = {"",
                                                       "too big mbulk count string",
                                                       "too big bulk count string",
                                                       "too big inline request",
                                                       "unbalanced quotes in request",
                                                       "expected '$', got '",
                                                       "invalid multibulk length",
                                                       "invalid bulk length",
                                                       "unauthenticated multibulk length",
                                                       "unauthenticated bulk length"};
  static_assert(name_of(kTexts, ProtocolFault::kUnauthenticatedBulkLength) == kTexts.back());
  std::string text = "Protocol error: " + std::string(name_of(kTexts, error.fault));
  if (error.fault == ProtocolFault::kExpectedDollar) text += {error.got, '\''};
  return error_line(std::move(text));
}

// --- RequestCursor --------------------------------------------------------------------------

void RequestCursor::begin_line(State state) noexcept {
  state_ = state;
  value_ = 0;
  line_bytes_ = 0;
  digits_ = DigitState::kNothing;
  hidden_ = false;
}

void RequestCursor::fail(ProtocolFault fault) noexcept {
  state_ = State::kFailed;
  fault_ = fault;
}

// Reads on in a header line, up to and with its '\r' or to the end of the bytes.
const char* RequestCursor::feed_line(const char* p, const char* end) noexcept {
  const bool bulk = state_ == State::kBulk;
  while (p < end) {
    const char c = *p++;
    ++line_bytes_;
    if (c == '\r' && !hidden_) {
      if (line_bytes_ == 1) first_ = c;
      state_ = bulk ? State::kBulkEnd : State::kCountEnd;
      return p;
    }
    if (line_bytes_ > kLineBytesMax) {
      fail(bulk ? ProtocolFault::kTooBigBulkLine : ProtocolFault::kTooBigMultibulkLine);
      return p;
    }
    if (c == '\0') hidden_ = true;
    if (line_bytes_ == 1) {
      first_ = c;
    } else {
      digits_ = next_digit(digits_, value_, c);
    }
  }
  return p;
}

RequestCursor::Quote RequestCursor::next_quote(Quote quote, char c) noexcept {
  switch (quote) {
    case Quote::kBlank:
      if (is_blank(c)) return Quote::kBlank;
      [[fallthrough]];
    case Quote::kWord:
      if (c == '"') return Quote::kDouble;
      if (c == '\'') return Quote::kSingle;
      return c == ' ' || c == '\n' || c == '\r' || c == '\t' ? Quote::kBlank : Quote::kWord;
    case Quote::kDouble:
      if (c == '"') return Quote::kClosed;
      return c == '\\' ? Quote::kDoubleEscape : Quote::kDouble;
    case Quote::kDoubleEscape:
      return Quote::kDouble;
    case Quote::kSingle:
      if (c == '\'') return Quote::kClosed;
      return c == '\\' ? Quote::kSingleEscape : Quote::kSingle;
    case Quote::kSingleEscape:
      // Only \' is an escape here; of two backslashes the second may begin one.
      return c == '\\' ? Quote::kSingleEscape : Quote::kSingle;
    case Quote::kClosed:
      return is_blank(c) ? Quote::kBlank : Quote::kUnbalanced;
    case Quote::kUnbalanced:
      break;
  }
  return Quote::kUnbalanced;
}

const char* RequestCursor::feed_inline(const char* p, const char* end) noexcept {
  while (p < end) {
    const char c = *p++;
    ++line_bytes_;
    if (c == '\n' && !hidden_) {
      const bool open = quote_ == Quote::kDouble || quote_ == Quote::kDoubleEscape ||
                        quote_ == Quote::kSingle || quote_ == Quote::kSingleEscape;
      if (open || quote_ == Quote::kUnbalanced) {
        fail(ProtocolFault::kUnbalancedQuotes);
      } else {
        state_ = State::kDone;
      }
      return p;
    }
    if (line_bytes_ > kLineBytesMax + (c == '\r' && line_bytes_ == kLineBytesMax + 1 ? 1 : 0)) {
      fail(ProtocolFault::kTooBigInline);
      return p;
    }
    if (c == '\0') hidden_ = true;
    if (!is_blank(c)) has_words_ = true;
    quote_ = next_quote(quote_, c);
  }
  return p;
}

// False: the request is empty and over.
bool RequestCursor::finish_count(const RequestLimits& limits) noexcept {
  const auto count = finish_digits(digits_, value_);
  const ProtocolFault fault = judge_count(count, limits);
  if (fault != ProtocolFault::kNone) {
    fail(fault);
    return true;
  }
  if (*count <= 0) {
    state_ = State::kDone;
    return false;
  }
  args_left_ = static_cast<std::uint32_t>(*count);
  begin_line(State::kBulk);
  return true;
}

void RequestCursor::finish_bulk_line(const RequestLimits& limits) noexcept {
  const auto length = finish_digits(digits_, value_);
  const ProtocolFault fault = judge_bulk(first_, length, limits);
  if (fault != ProtocolFault::kNone) return fail(fault);
  state_ = State::kBody;
  value_ = static_cast<std::uint64_t>(*length) + 2;
}

bool RequestCursor::skip_body(std::uint64_t n) noexcept {
  size_ += n;
  value_ -= n;
  if (value_ > 0) return false;
  if (--args_left_ == 0) {
    state_ = State::kDone;
  } else {
    begin_line(State::kBulk);
  }
  return state_ == State::kDone;
}

RequestCursor::Fed RequestCursor::feed(const char* bytes, std::size_t n,
                                       const RequestLimits& limits) noexcept {
  if (state_ == State::kFailed) return {0, FrameStatus::kError};
  if (n == 0) return {0, FrameStatus::kNeedMore};
  if (state_ == State::kDone) reset();
  const char* p = bytes;
  const char* const end = bytes + n;
  bool empty = false;
  const std::uint64_t before = size_;
  while (p < end && state_ != State::kDone && state_ != State::kFailed) {
    switch (state_) {
      case State::kStart:
        begin_line(*p == '*' ? State::kCount : State::kInline);
        break;
      case State::kCount:
      case State::kBulk:
        p = feed_line(p, end);
        break;
      case State::kCountEnd:
        ++p;
        empty = !finish_count(limits);
        break;
      case State::kBulkEnd:
        ++p;
        finish_bulk_line(limits);
        break;
      case State::kBody: {
        const auto step = std::min<std::uint64_t>(value_, static_cast<std::uint64_t>(end - p));
        p += step;
        skip_body(step);
        break;
      }
      case State::kInline:
        p = feed_inline(p, end);
        empty = !has_words_;
        break;
      case State::kDone:
      case State::kFailed:
        break;
    }
  }
  const auto consumed = static_cast<std::size_t>(p - bytes);
  size_ = before + consumed;
  if (state_ == State::kFailed) return {consumed, FrameStatus::kError};
  if (state_ != State::kDone) return {consumed, FrameStatus::kNeedMore};
  return {consumed, empty ? FrameStatus::kEmpty : FrameStatus::kComplete};
}

// --- inline commands ----------------------------------------------------------------------------

bool split_inline(std::string_view line, InlineArgs& out) {
  const char* p = line.data();
  const char* const end = p + line.size();
  out.bytes.clear();
  out.args.clear();
  // A word is never longer than its text: with the room taken beforehand the views stay valid.
  out.bytes.reserve(line.size());
  while (true) {
    while (p < end && is_blank(*p)) ++p;
    if (p == end) return true;
    const std::size_t from = out.bytes.size();
    p = read_word(p, end, out.bytes);
    if (p == nullptr) return false;
    out.args.emplace_back(out.bytes.data() + from, out.bytes.size() - from);
  }
}

}  // namespace azimuth
