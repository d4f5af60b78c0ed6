#include "session/session.h"

#include "session/pubsub.h"

namespace azimuth {

std::size_t SessionExtra::bytes_held() const {
  std::size_t bytes = sizeof *this + name.capacity() + lib_name.capacity() + lib_ver.capacity();
  for (const std::string& prefix : tracking.prefixes) bytes += kSetNodeBytes + prefix.size();
  return bytes;
}

void Session::set_name(std::string_view name) {
  if (!name.empty() || extra_) extra().name = name;
}

void apply_reset(Session& session) {
  session.db = 0;
  session.protocol = 2;
  session.authenticated = false;
  session.subscribed = false;
  session.monitoring = false;
  session.tracking = false;
  session.errors_set = false;
  // Not reply_skip: a RESET behind CLIENT REPLY SKIP is itself not answered.
  session.reply_off = false;
  session.reply_skip_next = false;
  if (session.extra_) {
    session.extra_->name.clear();
    session.extra_->tracking = TrackingState{};
  }
}

bool set_reply_mode(Session& session, ReplyMode mode) noexcept {
  if (mode == ReplyMode::kOn) session.reply_off = session.reply_skip = false;
  if (mode == ReplyMode::kOff) session.reply_off = true;
  if (mode == ReplyMode::kSkip && !session.reply_off) session.reply_skip_next = true;
  return mode == ReplyMode::kOn;
}

}  // namespace azimuth
