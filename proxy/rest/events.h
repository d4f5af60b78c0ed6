// Translates what a subscriber or MONITOR receives into server-sent events, one line each:
// "data: message,CHANNEL,PAYLOAD". Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/rest/bytes.h"
#include "proxy/rest/resp2_reader.h"

namespace azimuth::rest {

class Events {
 public:
  explicit Events(Bytes& out) : out_(out) {}

  void feed(std::string_view replies);
  // Writes a comment that keeps an idle stream open, unless an event is unfinished.
  void ping();
  // The error that has ended the stream; empty while it goes on.
  const std::string& error() const { return error_; }

 private:
  void take(const Element& element);
  void write_field(std::string_view text);

  Bytes& out_;
  Resp2Reader reader_;
  uint64_t fields_ = 0;  // to come in the present event
  std::string error_;
};

}  // namespace azimuth::rest
