// The requests of one connection to Redis, in the order in which they were queued: an Entry each
// until it is answered, and the bytes of those that have not left.
//
//   push() -> its bytes wait -> took(): the socket or the stream has them -> pop(): it is answered
//
// Where the connection may be lost, copies are kept of what may have to be sent again. A place in
// the queue is a number of bytes, counted from when it was last emptied; an entry begins at one.
//
// Invariants: sent() <= taken() <= end(), and begin() <= sent(), but where a request was answered
// before all of it had left. An entry without bytes, since azimuth answers it itself, has a place
// all the same. Owned by one worker.
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/buffer.h"
#include "proxy/redis/entry.h"

namespace azimuth {

class RequestQueue {
 public:
  // How much of a request Redis may have seen.
  enum class Left : uint8_t { kNothing, kPart, kWhole };
  // One that was outstanding when the queue was emptied.
  struct Outstanding {
    Entry entry;
    Left left = Left::kNothing;
    bool here = false;  // `bytes` are all that has come of it
    std::string bytes;
  };
  // An entry's place, or the end.
  struct Spot {
    size_t index = 0;
    uint64_t place = 0;
  };

  // --- entries
  bool empty() const { return entries_.empty(); }
  size_t size() const { return entries_.size(); }
  Entry& front() { return entries_.front(); }
  Entry& back() { return entries_.back(); }
  Entry& operator[](size_t i) { return entries_[i]; }
  // The first for which is_it(entry, place) holds.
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
  // visit(entry, copy): `copy` is empty where none is kept. May change the entry, but for its size.
  template <typename Visit>
  void for_each(Visit visit) {
    size_t offset = 0;
    for (size_t i = 0; i < entries_.size(); ++i) {
      const size_t kept = entries_[i].retained ? entries_[i].size : 0;
      visit(entries_[i], copies_.at(offset, kept));
      offset += kept;
    }
  }

  // --- in
  bool has_room_for_copy(size_t bytes) const {
    return bytes <= kRetainedRequestBytesMax &&
           copies_.size() + run_size_ + bytes < kRetainedBytesMax;
  }
  // `bytes` stand in `block`, or anywhere where that is empty. `keep`: a copy of them.
  Entry& push(const Entry& entry, const BlockRef& block, std::string_view bytes, bool keep);
  // Several side by side: an entry each, which says its size, then the bytes of all.
  Entry& push_of_run(const Entry& entry, bool keep) {
    Entry& queued = entries_.push(entry);
    queued.retained = keep;
    run_size_ += queued.size;
    return queued;
  }
  void end_run(const BlockRef& block, std::string_view bytes);
  // More of the last one, which has not come whole; of which `sent` bytes have left already. No
  // copy of it is kept from now on.
  void add_to_last(const BlockRef& block, std::string_view bytes, size_t sent = 0);
  // In front of another one, of which nothing has left.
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
  // What was taken beyond that place has not come to Redis.
  void sent_only_to(uint64_t place) { sent_ = std::min(sent_, place); }
  // The front is answered.
  std::string_view copy_of_front() { return copies_.front(front().retained ? front().size : 0); }
  void pop() {
    const size_t size = entries_.front().size;
    begin_ += size;
    if (entries_.front().retained) copies_.pop(size);
    entries_.pop();
  }

  // --- places
  uint64_t begin() const { return begin_; }
  uint64_t sent() const { return sent_; }
  uint64_t taken() const { return taken_; }
  uint64_t end() const { return end_; }

  // --- taken apart: rare
  // `change` is shown every request, from the front; one that is `unsent`, not a byte of it, it may
  // make another one, or none (no bytes), and says so by true.
  using Change = std::function<bool(Entry& entry, bool unsent, std::string& bytes)>;
  void rebuild(const Change& change);
  std::vector<Outstanding> take_all();
  // The same without their bytes.
  std::vector<Entry> take_entries();

 private:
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
  ByteRing copies_;  // of the entries that are `retained`
  size_t run_size_ = 0;
  uint64_t begin_ = 0;  // of the front entry
  uint64_t sent_ = 0;   // Redis may have seen what is in front of it
  uint64_t taken_ = 0;  // the socket, or the stream to a far node, has taken it
  uint64_t end_ = 0;
};

}  // namespace azimuth
