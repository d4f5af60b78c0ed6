#include "proxy/rest/results.h"

#include <algorithm>
#include <optional>

#include "conf/letters.h"
#include "conf/limits.h"
#include "session/words.h"

namespace azimuth::rest {
namespace {

using Type = Element::Type;

constexpr std::string_view kResult = R"({"result":)";

// Returns the bulk string at the front of `replies` if it is complete and has 1 to 9,999 bytes.
// Otherwise returns an empty view.
std::string_view short_bulk(std::string_view replies) {
  if (replies.size() < 7 || replies[0] != '$' || replies[1] == '0') return {};
  size_t length = 0, at = 1;
  for (; at < 5 && is_digit(replies[at]); ++at) length = length * 10 + (replies[at] - '0');
  const bool whole =
      at > 1 && replies[at] == '\r' && replies[at + 1] == '\n' && replies.size() >= at + length + 4;
  return whole ? std::string_view(&replies[at + 2], length) : std::string_view();
}

}  // namespace

// --- elements ----------------------------------------------------------------------------------

bool Resp2Reader::next(std::string_view& input, Element& element) {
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
  const char type_byte = line[0];
  element.text = line.substr(1);
  if (type_byte == '+' || type_byte == '-') {
    element.type = type_byte == '+' ? Type::kStatus : Type::kError;
    return true;
  }
  const std::optional<int64_t> number = parse_integer(element.text);
  if (!number || (type_byte != ':' && type_byte != '*' && type_byte != '$')) return true;
  if (type_byte == ':') {
    element.type = Type::kInteger;
  } else if (*number < 0) {
    element.type = Type::kNull;
  } else if (type_byte == '*') {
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

// --- results -----------------------------------------------------------------------------------

void Results::begin(CallKind kind, Format format, uint64_t commands) {
  format_ = format;
  transaction_ = kind == CallKind::kTransaction;
  list_ = transaction_ || kind == CallKind::kPipeline;
  awaited_ = commands;
  before_results_ = transaction_ ? commands + 2 : 0;
  total_ = transaction_ ? 1 : commands;
  errors_ = 0;
  least_ = most_ = Trouble::kNone;
  error_.clear();
  if (kind == CallKind::kPipeline) write("[");
}

void Results::feed(std::string_view replies) {
  const std::string_view all = replies;
  for (Element element; !done();) {
    if (open_.empty() && before_results_ == 0 && reader_.between() && format_ != Format::kResp2) {
      take_simple(replies);
    }
    if (!reader_.next(replies, element)) break;
    take(element);
  }
  if (format_ == Format::kResp2) out_ << all.substr(0, all.size() - replies.size());
}

// The fast path for pipelines. Translates the leading replies that are +OK, or short strings that
// need no escapes. The pipeline's last reply is always left to take(), which closes the JSON array.
void Results::take_simple(std::string_view& replies) {
  std::string_view rest = replies;
  uint64_t awaited = awaited_;
  for (; awaited > 1; --awaited) {
    if (const std::string_view text = short_bulk(rest); !text.empty()) {
      const char* const text_end = text.data() + text.size();
      const char* const end = rest.data() + rest.size();
      const bool base64 = format_ == Format::kBase64;
      if (!base64 && skip_plain(text.data(), end) < text_end) break;
      char* const to = put(put(out_.room(text.size() * 2 + 20), kResult), "\"");
      out_.commit(put(base64 ? put_base64(to, text) : put(to, text), "\"},"));
      rest = {text_end + 2, end};
    } else if (rest.starts_with("+OK\r\n")) {
      out_ << R"({"result":"OK"},)";
      rest.remove_prefix(5);
    } else {
      break;
    }
  }
  awaited_ = awaited;
  replies = rest;
}

void Results::take(const Element& element) {
  if (element.type == Type::kInvalid) {
    broken_ = true;
    awaited_ = 0;
    return;
  }
  if (before_results_ != 0) return take_before_results(element);
  const bool failed = element.type == Type::kError && open_.empty();
  if (failed && !transaction_) note_error(element.text);
  if (format_ != Format::kResp2) failed ? write_error(out_, element.text) : write_value(element);
  if (element.count != 0) return open_.push_back(element.count);
  if (element.last) end_value(failed);
}

void Results::take_before_results(const Element& element) {
  const bool of_multi = before_results_ == awaited_ + 2;
  const bool of_exec = --before_results_ == 0;
  if (element.type != Type::kError) {
    if (of_exec ? element.count != awaited_ : element.type != Type::kStatus) return take({});
    if (of_exec) write("[");
    return;
  }
  if (!of_multi && !of_exec) {
    if (error_.empty()) error_ = element.text;
    return;
  }
  // Report why Redis refused to queue a command, which is more useful than EXECABORT.
  const bool has_cause = !error_.empty() && trouble_of(element.text) == Trouble::kCommand;
  note_error(has_cause ? std::string(error_) : element.text);
  write_error(out_, error_);
  awaited_ = 0;
}

void Results::write_value(const Element& element) {
  if (open_.empty() && element.first) out_ << kResult;
  if (element.type == Type::kArray) {
    out_ << (element.count == 0 ? "[]" : "[");
  } else if (element.type == Type::kInteger) {
    out_ << element.text;
  } else if (element.type == Type::kNull) {
    out_ << "null";
  } else {
    write_string(element);
  }
}

// A top-level OK is never base64-encoded, because the Upstash SDK decodes every string except that
// one.
void Results::write_string(const Element& element) {
  const bool ok = element.type == Type::kStatus && open_.empty() && element.text == "OK";
  if (element.first) out_ << "\"";
  if (format_ == Format::kBase64 && !ok) {
    base64_.write(out_, element.text, element.last);
  } else {
    escaper_.write(out_, element.text, element.last);
  }
  if (element.last) out_ << "\"";
}

void Results::end_value(bool failed) {
  for (; !open_.empty(); open_.pop_back()) {
    if (--open_.back() != 0) return write(",");
    write("]");
  }
  if (!failed) write("}");
  --awaited_;
  if (list_) done() ? write("]") : write(",");
}

void Results::note_error(std::string_view text) {
  const Trouble trouble = trouble_of(text);
  least_ = errors_++ == 0 ? trouble : std::min(least_, trouble);
  if (trouble <= most_) return;
  most_ = trouble;
  error_ = text;
}

// --- events ------------------------------------------------------------------------------------

void Events::feed(std::string_view replies) {
  for (Element element; error_.empty() && reader_.next(replies, element);) take(element);
}

void Events::ping() {
  if (fields_ == 0) out_ << ": ping\n\n";
}

void Events::take(const Element& element) {
  using enum Element::Type;
  if (element.type == kError && !element.text.empty()) {
    error_ = element.text;
    return;
  }
  if (element.type == kInvalid || (element.type == kArray && fields_ != 0)) {
    error_ = "ERR azimuth: Redis has sent something that is no event";
    return;
  }
  if (fields_ == 0) {
    out_ << "data: ";
    fields_ = std::max<uint64_t>(element.count, 1);
    if (element.count != 0) return;
  }
  if (element.type == kStatus && element.text == "OK") {
    out_ << "\"OK\"";
  } else if (element.type != kNull && element.type != kArray) {
    write_field(element.text);
  }
  if (element.last) out_ << (--fields_ == 0 ? "\n\n" : ",");
}

// Escapes line breaks. The Upstash SDK takes each line for a message, so a payload could otherwise
// forge a message.
void Events::write_field(std::string_view text) {
  char* to = out_.room(text.size() * 2);
  for (const char c : text) {
    if (c == '\n' || c == '\r') {
      to = put(to, c == '\n' ? "\\n" : "\\r");
    } else {
      *to++ = c;
    }
  }
  out_.commit(to);
}

}  // namespace azimuth::rest
