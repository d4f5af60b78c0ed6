// The requests of one connection to Redis, in the order in which they were queued. Each request has
// an Entry until it is answered, and its bytes stay here until they are sent.
//
//   push() -> its bytes wait -> took(): the socket or the stream has them -> pop(): it is answered
//
// The queue keeps copies of requests that may have to be sent again. A place in the queue is a byte
// offset, counted from when the queue was last emptied. An entry that azimuth answers itself has a
// place but no bytes. The "fence" is a place beyond which nothing may be sent.
//
// Large because the entries, their unsent bytes and their copies must change together.
//
// Invariants: sent() <= taken() <= end(). begin() <= sent(), unless Redis has answered a request
// before all of it had left. Pure.
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/buffer.h"
#include "proxy/redis/entry.h"
#include "proxy/redis/request_copies.h"

namespace azimuth {

class RequestQueue {
 public:
  static constexpr uint64_t kNoFence = UINT64_MAX;

  // How much of a request Redis may have seen.
  enum class Left : uint8_t { kNothing, kPart, kWhole };
  // A request that was unanswered when the queue was emptied.
  struct Outstanding {
    Entry entry;
    Left left = Left::kNothing;
    bool complete = false;    // `bytes` hold everything that was queued of the request
    bool unfinished = false;  // the rest of the request has yet to arrive from its client
    std::string bytes;
    uint64_t left_bytes = 0;
  };
  // An entry's index and byte offset, or those of the queue's end.
  struct Spot {
    size_t index = 0;
    uint64_t place = 0;
  };

  // `followed` means that Sentinel or a managed service runs the servers. The replication offset is
  // then asked with INFO replication instead of ROLE.
  explicit RequestQueue(CopyBudget& budget, bool followed = false)
      : copies_(budget), followed_(followed) {}
  ~RequestQueue() { drop_copies(); }
  bool followed() const { return followed_; }
  std::string_view position_question() const {
    return has_stand_in() ? stand_in_ : followed_ ? kAskReplication : kAskRole;
  }
  // Replaces position_question() with a constant `request` (position_stamps.h). An empty `request`
  // restores the default.
  void set_stand_in(std::string_view request) { stand_in_ = request; }
  bool has_stand_in() const { return !stand_in_.empty(); }

  // --- entries
  bool empty() const { return entries_.empty(); }
  size_t size() const { return entries_.size(); }
  Entry& front() { return entries_.front(); }
  bool front_is(Topic topic) { return !empty() && front().topic == topic; }
  Entry& back() { return entries_.back(); }
  Entry& operator[](size_t i) { return entries_[i]; }
  // The first entry for which is_it(entry, place) holds.
  template <typename Is>
  Spot find(Is is_it) {
    uint64_t place = begin_;
    size_t index = 0;
    for (; index < entries_.size(); place += entries_[index++].size) {
      if (is_it(entries_[index], place)) break;
    }
    return {index, place};
  }
  uint64_t place_of(size_t index);
  // Calls visit(entry, copy) for each request. `copy` is empty if the request is not retained, or
  // is unfinished. `visit` must not change the entry's size or client.
  template <typename Visit>
  void for_each(Visit visit) {
    RequestCopies::Reader copies(copies_);
    for (size_t i = 0; i < entries_.size(); ++i)
      visit(entries_[i], has_copy(i) ? copies.next(entries_[i]) : std::string_view());
  }

  // --- in
  // Queues a request. `bytes` lie in `block`, or are copied if `block` is null. If `keep` is true,
  // the queue retains a copy for resending, even if the budget has no room for it.
  Entry& push(const Entry& entry, const BlockRef& block, std::string_view bytes, bool keep);
  // The last request is "unfinished" while its bytes are still coming by add_to_last().
  void set_unfinished(bool unfinished) { unfinished_ = unfinished; }
  // Whether the last request is unfinished, and all that has arrived of it is retained.
  bool keeps_unfinished() { return unfinished_ && !empty() && back().retained; }
  void drop_copy_of_last();
  // To queue adjacent requests of one client, call push_of_run() for each entry, with its size set.
  // Then call end_run() with the bytes of all the requests.
  Entry& push_of_run(const Entry& entry, bool keep) {
    Entry& queued = entries_.push(entry);
    queued.retained = keep;
    return queued;
  }
  void end_run(const BlockRef& block, std::string_view bytes);
  // Extends the last request while it is still arriving from its client: first by `sent` bytes that
  // were spliced, and then by `bytes`. Only an unfinished request keeps its copy, and only if
  // nothing was spliced.
  void add_to_last(const BlockRef& block, std::string_view bytes, size_t sent = 0);
  // Queues a request in front of the unsent one at `index`, or at the end. A fence at or behind
  // that place moves by the size of the new request.
  void insert(size_t index, const Entry& entry, std::string_view bytes);

  // --- out
  size_t unsent_bytes() const { return unsent_.size(); }
  int fill(iovec* pieces, int most) const { return unsent_.fill(pieces, most); }
  void took(size_t bytes) {
    sent_ += bytes;
    taken_ += bytes;
    unsent_.consume(bytes);
  }
  void settle() { unsent_.settle(); }
  // Records that Redis got nothing beyond `place`, for example when a relaying node reports so.
  void sent_only_to(uint64_t place) { sent_ = std::min(sent_, place); }
  // What is known about the end of the connection. The record lasts until the queue is emptied.
  struct Ending {
    bool broken = false;  // a sent request can bring such an end about, as with a close by Redis
    bool redis_lost = false;  // the way to Redis was intact, so Redis itself may have ended
  };
  Ending& ending() { return ending_; }
  // Returns the copy of the oldest request, or empty if none is kept or the request is unfinished.
  std::string copy_of_front() { return has_copy(0) ? copies_.front(front()) : std::string(); }
  // As much of that copy's beginning as is at hand without copying.
  std::string_view head_of_front() { return has_copy(0) ? copies_.head(front()) : ""; }
  // Appends that copy to `copies`, or returns false if there is none.
  bool share_front(RequestCopies& copies) {
    if (has_copy(0)) copies.push_front_of(copies_, front());
    return has_copy(0);
  }
  [[gnu::always_inline]] void pop() {
    const Entry& entry = entries_.front();
    entries_.pop();
    begin_ += entry.size;
    if (entry.retained) copies_.pop(entry);
  }

  // --- places
  uint64_t begin() const { return begin_; }
  uint64_t sent() const { return sent_; }
  uint64_t taken() const { return taken_; }
  uint64_t end() const { return end_; }
  // Nothing behind this place is to be sent (hand_over_hold.h).
  uint64_t fence() const { return fence_; }
  void set_fence(uint64_t place) { fence_ = place; }

  // --- memory
  size_t bytes_held() const {
    return entries_.bytes_held() + unsent_.bytes_held() + copies_.bytes_held();
  }
  // Call only if the queue is empty, or will never be used again.
  void free_buffers() {
    drop_copies();
    entries_.shrink();
    unsent_ = OutQueue(OutQueue::kLongTailBytes);
  }

  // --- rare operations, which copy the whole queue
  // Calls `change` for every request, oldest first. `change` may replace or clear the bytes of a
  // request that is wholly `unsent`, and returns true if it did.
  using Change = std::function<bool(Entry& entry, bool unsent, std::string& bytes)>;
  void rebuild(const Change& change);
  // Both empty the queue and lift the fence.
  std::vector<Outstanding> take_all();
  std::vector<Entry> take_entries();

 private:
  void clear();
  void drop_copies();
  bool has_copy(size_t index) {
    return entries_[index].retained && !(unfinished_ && index + 1 == entries_.size());
  }
  void keep_run(size_t first, const BlockRef& block, std::string_view bytes);
  void append(const BlockRef& block, std::string_view bytes) {
    end_ += bytes.size();
    if (block) {
      unsent_.append_shared(block, bytes);
    } else {
      unsent_.append(bytes);
    }
  }

  Ring<Entry> entries_;
  OutQueue unsent_{OutQueue::kLongTailBytes};
  RequestCopies copies_;  // of the entries that are `retained`
  uint64_t begin_ = 0;    // where the front entry starts
  uint64_t sent_ = 0;     // Redis may have seen the bytes before this offset
  uint64_t taken_ = 0;    // the socket or peer stream has accepted the bytes before this offset
  uint64_t end_ = 0;
  uint64_t fence_ = kNoFence;
  bool followed_ = false;
  bool unfinished_ = false;
  Ending ending_;
  std::string_view stand_in_;
};

}  // namespace azimuth
