#include "proxy/group/merge/time_marks.h"

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/merge/redis.h"

namespace azimuth {
namespace {

constexpr Duration kMarkInterval = milliseconds(20);
constexpr Duration kMarkReconnect = milliseconds(250);
// Timestamps continue this long after a split, since a member may be back before its side's primary
// has stopped.
constexpr Duration kMarksLinger = seconds(2);

std::uint64_t mark_time() { return static_cast<std::uint64_t>(merge::unix_ms()); }

}  // namespace

TimeMarks::TimeMarks(uv_loop_t* loop)
    : client_(loop, {.on_open = [] {},
                     .on_lost = [](std::string_view, int) {},
                     .on_stream = [this](std::string_view bytes) { on_replies(bytes); }}) {}

void TimeMarks::on_round(Instant now, bool apart, const GroupView& view,
                         const RedisControl& redis) {
  const LocalRedis& facts = redis.pilot().facts();
  if (!view.leading || view.handing_over || facts.done != OrderKind::kLead) return close();
  lease_until_ = view.lease_until;
  if (apart) wanted_until_ = now + kMarksLinger;
  if (now >= wanted_until_) {
    if (writer_) send(now);  // Send a final timestamp, which applies to all later writes.
    return close();
  }
  if (!writer_) writer_.emplace(facts.offset);
  if (client_.socket().closed() && now >= connect_at_) {
    connect_at_ = now + kMarkReconnect;
    client_.set_login(redis.settings().username, redis.settings().password);
    redis.dial(client_);
  }
  send_if_due(now);
}

void TimeMarks::on_written(std::uint64_t offset, std::string_view bytes) {
  if (!writer_) return;
  writer_->on_written(offset, bytes, mark_time());
  send_if_due(clock_now());
}

Instant TimeMarks::next_wakeup(Instant now) const { return writer_ ? now + kMarkInterval : kNever; }

void TimeMarks::close() {
  if (!writer_) return;
  writer_.reset();
  client_.close();
  connect_at_ = {};
  warned_ = false;
}

void TimeMarks::send_if_due(Instant now) {
  if (writer_ && writer_->has_news() && now >= send_at_) send(now);
}

void TimeMarks::send(Instant now) {
  if (!writer_ || !client_.connected() || now >= lease_until_) return;
  client_.send_bytes(writer_->take(mark_time()));
  send_at_ = now + kMarkInterval;
}

// Warns only of NOPERM. Other errors, such as NOREPLICAS or OOM, stop the clients' writes as well.
void TimeMarks::on_replies(std::string_view bytes) {
  if (warned_ || bytes.find("-NOPERM") == std::string_view::npos) return;
  warned_ = true;
  log_warning("merge_untimed",
              {{"reason", "Redis refuses the time marks"}, {"rights", merge::kMergeRights}});
}

}  // namespace azimuth
