// Translates RESP2 replies, as they arrive, into the body of an HTTP response. The body holds
// either the commands' results or a stream of server-sent events. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/rest/bytes.h"
#include "proxy/rest/call.h"
#include "proxy/rest/rules.h"
#include "proxy/rest/text.h"

namespace azimuth::rest {

struct Element {
  enum class Type : uint8_t { kStatus, kError, kInteger, kNull, kArray, kBulk, kInvalid };

  Type type = Type::kInvalid;
  bool first = true;  // `first` and `last` say whether this piece begins or ends its bulk string.
  bool last = true;
  uint64_t count = 0;     // the number of elements, for an array
  std::string_view text;  // valid until the next element is read
};

// Splits RESP2 replies that come in pieces into their elements. Bulk strings are passed on in
// pieces; lines are gathered, and cut off at kRestLineBytesMax.
class Resp2Reader {
 public:
  // Consumes the next element of `input`. Returns false if the input is used up and more is needed.
  bool next(std::string_view& input, Element& element);
  // Whether the reader is between two elements.
  bool between() const { return left_ == 0 && !gathering_; }

 private:
  bool read_line(std::string_view& input, std::string_view& line);
  void read_bulk(std::string_view& input, Element& element);

  uint64_t left_ = 0;  // the bytes left of the current bulk string, including its CRLF
  bool gathering_ = false;
  std::string line_;
};

class Results {
 public:
  explicit Results(Bytes& out) : out_(out) {}

  // Starts a response that expects the replies to `commands` commands, which must be at least 1.
  // For a transaction, the replies to MULTI and EXEC are expected in addition.
  void begin(CallKind kind, Format format, uint64_t commands);
  void feed(std::string_view replies);

  // Returns true once no more replies are expected. If Redis refuses a transaction's MULTI, this is
  // true right after that error.
  bool done() const { return awaited_ == 0; }
  // Returns true if the replies were not valid RESP2, which leaves the response's body incomplete.
  // done() is then true as well.
  bool broken() const { return broken_; }

  // Return the best and the worst outcome among the answered commands. A transaction counts as one
  // command.
  Trouble least_trouble() const { return errors_ == total_ ? least_ : Trouble::kNone; }
  Trouble most_trouble() const { return most_; }
  // Returns the text of the first error whose kind is most_trouble().
  const std::string& error() const { return error_; }

 private:
  void take_simple(std::string_view& replies);
  void take(const Element& element);
  void take_before_results(const Element& element);
  void write_value(const Element& element);
  void write_string(const Element& element);
  void end_value(bool failed);
  void note_error(std::string_view text);
  void write(std::string_view json) {
    if (format_ != Format::kResp2) out_ << json;
  }

  Bytes& out_;
  Resp2Reader reader_;
  Escaper escaper_;
  Base64Writer base64_;
  Format format_ = Format::kJson;
  bool list_ = false;
  bool transaction_ = false;
  bool broken_ = false;
  uint64_t awaited_ = 0;  // the number of results still expected
  // Counts the replies still expected before a transaction's results: MULTI's +OK, each +QUEUED,
  // and the header of EXEC's array.
  uint64_t before_results_ = 0;
  std::vector<uint64_t> open_;  // elements to come in each open array
  uint64_t total_ = 0;
  uint64_t errors_ = 0;
  Trouble least_ = Trouble::kNone;
  Trouble most_ = Trouble::kNone;
  std::string error_;
};

// Translates what a subscriber or MONITOR receives into server-sent events, one line each:
// "data: message,CHANNEL,PAYLOAD".
class Events {
 public:
  explicit Events(Bytes& out) : out_(out) {}

  void feed(std::string_view replies);
  // Writes an SSE comment line, which keeps an idle stream open. Writes nothing in the middle of an
  // event.
  void ping();
  // Returns the error that has ended the stream, or an empty string while the stream is still
  // running.
  const std::string& error() const { return error_; }

 private:
  void take(const Element& element);
  void write_field(std::string_view text);

  Bytes& out_;
  Resp2Reader reader_;
  uint64_t fields_ = 0;  // the fields still expected in the current event
  std::string error_;
};

}  // namespace azimuth::rest
