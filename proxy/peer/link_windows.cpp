// A link's flow control: the frames that carry credit, by the rules of stream_window.h.
#include <algorithm>
#include <utility>

#include "proxy/peer/link.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

Instant loop_time(const Links& links) { return Instant{static_cast<std::int64_t>(links.now_ms())}; }

}  // namespace

// --- receiving ---------------------------------------------------------------------------------

void Stream::pause_reading(bool paused) {
  if (gone_) return;
  if (paused) return window_.pause(loop_time(link_->links_));
  const std::size_t grown = window_.grown();
  window_.resume(loop_time(link_->links_), link_->round_trip().smoothed());
  link_->count_window(grown, window_.grown());
  if (window_.refill_due()) refill_window();
}

void Stream::refill_window() {
  if (gone_) return;
  Links& links = link_->links_;
  const std::size_t grown = window_.grown();
  const std::size_t others = static_cast<std::size_t>(links.metrics().window_bytes.get()) - grown;
  const std::size_t widest = std::min<std::uint64_t>(
      widest_window(window_.taker(), window_.first(), others), link_->peer_.window_bytes_max);
  const std::size_t credit =
      window_.refill(loop_time(links), link_->round_trip().smoothed(), widest);
  link_->count_window(grown, window_.grown());
  link_->put_frame(FrameType::kWindow, id_, encode_number(credit));
}

void Link::on_unused(Stream& stream, std::string_view payload) {
  const auto credit = decode_window(payload);
  const std::size_t grown = stream.window_.grown();
  if (!credit || !stream.window_.shrink(*credit)) {
    return protocol_error("an UNUSED that makes no sense");
  }
  count_window(grown, stream.window_.grown());
}

void Link::count_window(std::size_t grown_before, std::size_t grown) {
  links_.metrics().window_bytes.add(static_cast<std::int64_t>(grown) -
                                    static_cast<std::int64_t>(grown_before));
}

// --- sending -----------------------------------------------------------------------------------

// Credit costs the sender nothing: it takes from its user only what the link has room for.
void Link::on_window(Stream& stream, std::string_view payload) {
  const auto credit = decode_window(payload);
  if (!credit) return protocol_error("a WINDOW that makes no sense");
  const bool was_shut = stream.credit_ == 0;
  stream.credit_ += *credit;
  const bool grows = peer_.window_bytes_max != 0;
  if (stream.credit_ > (grows ? kTunnelWindowBytesMax : stream.window_.first())) {
    return protocol_error("a WINDOW too wide");
  }
  if (was_shut && stream.waiting_) starve(stream);
}

// Only the sender can make a window smaller while nothing flows.
void Link::give_back_credit(std::uint64_t now_ms) {
  if (now_ms - credit_looked_ms_ < kWindowUnusedMs) return;
  credit_looked_ms_ = now_ms;
  for (const auto& [id, stream] : streams_) {
    const std::uint64_t sent = stream->sent_ - std::exchange(stream->sent_before_, stream->sent_);
    const std::size_t unused = unused_credit(stream->credit_, stream->window_.first(), sent);
    if (unused == 0) continue;
    stream->credit_ -= unused;
    put_frame(FrameType::kUnused, id, encode_number(unused));
  }
}

}  // namespace azimuth
