#include "proxy/group/merge/clock_record_feed.h"

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/merge/redis.h"

namespace azimuth {
namespace {

constexpr Duration kClockRecordInterval = milliseconds(20);
constexpr Duration kClockRecordReconnect = milliseconds(250);
// Timestamps continue for this long after a network split seems to have ended. A missing member may
// reappear while the primary on its side of the split is still taking writes.
constexpr Duration kClockRecordsLinger = seconds(2);

std::uint64_t timestamp_now() { return static_cast<std::uint64_t>(merge::unix_ms()); }

}  // namespace

ClockRecordFeed::ClockRecordFeed(uv_loop_t* loop)
    : client_(loop, {.on_open = [] {},
                     .on_lost = [](std::string_view, int) {},
                     .on_stream = [this](std::string_view bytes) { on_replies(bytes); }}) {}

void ClockRecordFeed::on_round(Instant now, bool apart, const GroupView& view,
                               const RedisControl& redis) {
  const LocalRedis& facts = redis.pilot().facts();
  if (!view.leading || view.handing_over || facts.done != OrderKind::kLead) return close();
  lease_until_ = view.lease_until;
  if (apart) wanted_until_ = now + kClockRecordsLinger;
  if (now >= wanted_until_) {
    if (writer_) send(now);  // Send a final timestamp, which applies to all later writes.
    return close();
  }
  if (!writer_) writer_.emplace(facts.offset);
  if (client_.socket().closed() && now >= connect_at_) {
    connect_at_ = now + kClockRecordReconnect;
    client_.set_login(redis.settings().username, redis.settings().password);
    redis.dial(client_);
  }
  send_if_due(now);
}

void ClockRecordFeed::on_written(std::uint64_t offset, std::string_view bytes) {
  if (!writer_) return;
  writer_->on_written(offset, bytes, timestamp_now());
  send_if_due(clock_now());
}

Instant ClockRecordFeed::next_wakeup(Instant now) const {
  return writer_ ? now + kClockRecordInterval : kNever;
}

void ClockRecordFeed::close() {
  if (!writer_) return;
  writer_.reset();
  client_.close();
  connect_at_ = {};
  warned_ = false;
}

void ClockRecordFeed::send_if_due(Instant now) {
  if (writer_ && writer_->has_news() && now >= send_at_) send(now);
}

void ClockRecordFeed::send(Instant now) {
  if (!writer_ || !client_.connected() || now >= lease_until_) return;
  client_.send_bytes(writer_->take(timestamp_now()));
  send_at_ = now + kClockRecordInterval;
}

// Checks Redis's replies to the timestamp writes, and warns only of NOPERM. Other errors, such as
// NOREPLICAS or OOM, are harmless here. Those errors also stop the clients' writes, so no write
// lacks a timestamp.
void ClockRecordFeed::on_replies(std::string_view bytes) {
  if (warned_ || bytes.find("-NOPERM") == std::string_view::npos) return;
  warned_ = true;
  log_warning("merge_untimed",
              {{"reason", "Redis refuses the time marks"}, {"rights", merge::kMergeRights}});
}

}  // namespace azimuth
