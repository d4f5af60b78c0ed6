// Pub/sub on a pinned connection: which frames from Redis are messages, which confirm a
// subscription, and which are ordinary replies; and the subscriptions that are confirmed.
//
// RESP2: messages and confirmations are arrays like any other, told by their first element; in the
// subscribed state Redis lets through no command whose reply could look like one. RESP3: they are
// pushes, and a SUBSCRIBE has no ordinary reply at all.
//
// A confirmation carries a count: channels and patterns together, or shard channels.
//
// Redis source: pubsub.c. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "conf/limits.h"

namespace azimuth {

// Of the frame that begins at p, from as few of its bytes as that takes: a message may be large.
enum class PubsubKind : std::uint8_t {
  kReply,         // answers a request
  kMessage,       // message, pmessage, smessage, invalidate: out of band
  kConfirmation,  // (p|s)subscribe, (p|s)unsubscribe
};

struct PubsubPeek {
  PubsubKind kind = PubsubKind::kReply;
  bool undecided = false;  // too few bytes to say (at most some 30 are needed)
};

// With protocol 2 for a connection that is subscribed, or is about to be; with 3 for any: there,
// only a push can be out of band.
PubsubPeek peek_pubsub(const char* p, const char* end, int protocol) noexcept;

enum class PubsubFamily : std::uint8_t { kChannel, kPattern, kShard };

struct PubsubFrame {
  PubsubKind kind = PubsubKind::kReply;
  PubsubFamily family = PubsubFamily::kChannel;
  // Of a confirmation; the channel is a view into the frame, empty where there is none.
  bool subscribes = false;
  std::string_view channel;
  std::int64_t count = 0;
};

// A complete frame.
PubsubFrame classify_pubsub(std::string_view frame, int protocol) noexcept;

// The pattern on which a Celery worker awaits orders. proxy/data/recovery/dedicated_loss.cpp says
// why such a subscriber is disconnected when a primary is lost.
inline bool is_celery_pattern(std::string_view pattern) { return pattern.ends_with(".pidbox"); }

// What a std::set of strings takes for one of them, besides its text.
inline constexpr std::size_t kSetNodeBytes = 96;

// A client's subscriptions, as Redis has confirmed them. Their names are kept, up to
// kSubscriptionsKeptBytesMax, so that they can be made again at another primary.
class Subscriptions {
 public:
  using Names = std::set<std::string, std::less<>>;

  // Frames other than confirmations are ignored.
  void apply(const PubsubFrame& frame);

  int count(PubsubFamily family) const { return counts_[static_cast<std::size_t>(family)]; }
  bool any() const { return counts_[0] + counts_[1] + counts_[2] != 0; }
  const Names& names(PubsubFamily family) const { return names_[static_cast<std::size_t>(family)]; }
  // False: some names were too many to keep.
  bool complete() const { return !overflowed_; }
  // Bytes of memory outside of this object.
  std::size_t bytes_held() const {
    return name_bytes_ + kSetNodeBytes * (names_[0].size() + names_[1].size() + names_[2].size());
  }

 private:
  std::array<int, 3> counts_{};
  std::array<Names, 3> names_;
  std::size_t name_bytes_ = 0;
  bool overflowed_ = false;
};

}  // namespace azimuth
