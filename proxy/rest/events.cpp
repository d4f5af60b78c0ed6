#include "proxy/rest/events.h"

#include <algorithm>

namespace azimuth::rest {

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

// The SDK takes each line for a message, so a line break in a payload could forge one.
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
