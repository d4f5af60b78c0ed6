// Which server's published messages reach a subscriber after the home server has changed.
//
// Every server of a cluster hears every PUBLISH, each at its own moment, so no switch in mid-stream
// is exact. The former home server therefore stays the source. The client is subscribed at the new
// one, too, where PUBLISH counts it. That one takes over when the source is silent or lost.
#include <algorithm>

#include "proxy/shards/feeds.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// Servers hear a message within this time of each other, unless one of them is in trouble.
constexpr uint64_t kSpreadMs = 1000;
constexpr uint64_t kSourceSilentMs = 2 * kSpreadMs;
constexpr size_t kCopiedBytesMax = 4 * kMiB;
constexpr size_t kUnmatchedMax = 65'536;

}  // namespace

void Feeds::on_new_home(Server* former) {
  if (source_ == nullptr && feeds_.contains(former) && feeds_.at(former).worked) source_ = former;
  if (source_ == context_.shards.push_clients().home()) source_ = nullptr;
  match_anew();
}

void Feeds::match_anew() {
  overlap_ = source_ != nullptr ? std::make_unique<Overlap>() : nullptr;
  on_subscribed();
}

void Feeds::on_subscribed() {
  if (source_ != nullptr) overlap_ms_ = context_.shards.worker().now_ms() + kSpreadMs;
}

bool Feeds::passes_published(Server& server, const Interest& interest, std::string_view frame) {
  if (&server == source_) {
    overlap_->on_passed(frame);
    return true;
  }
  if (&server != context_.shards.push_clients().home()) return false;
  if (source_ == nullptr) return !overlap_ || !overlap_->repeats(frame);
  const uint64_t sure_ms =
      std::min(overlap_ms_, feeds_.at(source_).connection->heard_ms() + kSpreadMs);
  overlap_->on_copy(interest, frame, context_.shards.worker().now_ms() >= sure_ms);
  if (overlap_->copied_bytes() > kCopiedBytesMax) leave_source();
  return false;
}

void Feeds::leave_source() {
  source_ = nullptr;
  overlap_ms_ = context_.shards.worker().now_ms() + kSourceSilentMs;
  for (const Overlap::Copy& each : overlap_->take_copies()) {
    context_.subscriber->on_message(each.interest, each.frame);
  }
  arrange_later();
}

void Feeds::watch_source() {
  const uint64_t now_ms = context_.shards.worker().now_ms();
  if (source_ == nullptr) {
    if (now_ms >= overlap_ms_) overlap_.reset();
    return;
  }
  if (!source_->online) return leave_source();
  const auto home = feeds_.find(context_.shards.push_clients().home());
  if (overlap_->unmatched() > kUnmatchedMax) {  // the home server is far behind
    if (home != feeds_.end()) drop(home->first);
    match_anew();
    return arrange_later();
  }
  const Feed& source = feeds_.at(source_);
  if (home == feeds_.end() || !home->second.asks.empty() || now_ms < overlap_ms_ ||
      now_ms - source.connection->heard_ms() < kSourceSilentMs) {
    return;
  }
  const bool deaf = overlap_->copied_bytes() != 0 || !source.asks.empty();
  if (deaf || !overlap_->source_leads()) leave_source();
}

}  // namespace azimuth::shards
