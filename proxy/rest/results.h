// Translates the RESP2 replies to one call into the body of its response, as they arrive. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/rest/call.h"
#include "proxy/rest/resp2_reader.h"
#include "proxy/rest/rules.h"
#include "proxy/rest/text.h"

namespace azimuth::rest {

class Results {
 public:
  explicit Results(Bytes& out) : out_(out) {}

  // Expects replies to `commands` (at least one), and for a transaction also to MULTI and EXEC.
  void begin(CallKind kind, Format format, uint64_t commands);
  void feed(std::string_view replies);

  // Nothing more is expected. A transaction whose MULTI was refused is done at once.
  bool done() const { return awaited_ == 0; }
  // The replies were not RESP2, and the body is incomplete. Implies done().
  bool broken() const { return broken_; }

  // These describe the commands that are answered. A transaction counts as one.
  Trouble least_trouble() const { return errors_ == total_ ? least_ : Trouble::kNone; }
  Trouble most_trouble() const { return most_; }
  // The first error of most_trouble().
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
  uint64_t awaited_ = 0;  // results
  uint64_t before_results_ =
      0;                        // of a transaction: +OK, each +QUEUED, and the head of EXEC's array
  std::vector<uint64_t> open_;  // elements to come in each open array
  uint64_t total_ = 0;
  uint64_t errors_ = 0;
  Trouble least_ = Trouble::kNone;
  Trouble most_ = Trouble::kNone;
  std::string error_;
};

}  // namespace azimuth::rest
