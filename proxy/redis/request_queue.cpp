#include "proxy/redis/request_queue.h"

#include <utility>

namespace azimuth {

Entry& RequestQueue::push(const Entry& entry, const BlockRef& block, std::string_view bytes,
                          bool keep) {
  Entry& queued = entries_.push(entry);
  queued.size = bytes.size();
  queued.retained = keep;
  if (keep) copies_.push(bytes);
  append(block, bytes);
  return queued;
}

// Retains copies of the requests that push_of_run() has queued. Adjacent requests that are
// `retained` are copied together, with a single push.
void RequestQueue::end_run(const BlockRef& block, std::string_view bytes) {
  size_t at = 0, from = 0;
  size_t index = entries_.size();
  for (size_t size = 0; size < bytes.size();) size += entries_[--index].size;
  for (; index < entries_.size(); ++index) {
    const Entry& entry = entries_[index];
    if (!entry.retained) {
      if (at != from) copies_.push(bytes.substr(from, at - from));
      from = at + entry.size;
    }
    at += entry.size;
  }
  if (at != from) copies_.push(bytes.substr(from, at - from));
  run_size_ = 0;
  append(block, bytes);
}

void RequestQueue::add_to_last(const BlockRef& block, std::string_view bytes, size_t sent) {
  end_ += sent;
  sent_ += sent;
  taken_ += sent;
  append(block, bytes);
  if (!entries_.empty()) {
    Entry& last = entries_.back();
    if (last.retained) copies_.drop_back(last.size);
    last.retained = false;
    last.size += sent + bytes.size();
  } else {
    begin_ = end_;  // Redis has answered the request early, or replies are passed on unparsed
  }
}

uint64_t RequestQueue::place_of(size_t index) {
  uint64_t place = begin_;
  for (size_t i = 0; i < index; ++i) place += entries_[i].size;
  return place;
}

void RequestQueue::insert(size_t index, const Entry& entry, std::string_view bytes) {
  const bool last = index == entries_.size();
  const uint64_t place = last ? end_ : place_of(index);
  if (fence_ != kNoFence && place <= fence_) fence_ += bytes.size();
  if (last) {
    push(entry, {}, bytes, false);
    return;
  }
  entries_.push(entry).size = bytes.size();
  for (size_t i = entries_.size() - 1; i > index; --i) std::swap(entries_[i], entries_[i - 1]);
  OutQueue queued = std::exchange(unsent_, OutQueue(OutQueue::kLongTailBytes));
  unsent_.append(queued.take_front(place - taken_));
  unsent_.append(bytes);
  unsent_.append(queued.take_front(queued.size()));
  end_ += bytes.size();
}

void RequestQueue::rebuild(const Change& change) {
  OutQueue queued = std::exchange(unsent_, OutQueue(OutQueue::kLongTailBytes));
  ByteRing kept = std::exchange(copies_, ByteRing());
  uint64_t end = begin_;
  for (size_t i = 0; i < entries_.size(); ++i) {
    Entry& entry = entries_[i];
    const uint64_t size = entry.size;
    const uint64_t begin = std::exchange(end, end + size);
    std::string bytes = queued.take_front(end - std::min(end, std::max(begin, taken_)));
    std::string copy(kept.front(entry.retained ? size : 0));
    kept.pop(copy.size());
    if (change(entry, begin >= taken_, bytes)) {
      entry.plain = false;
      entry.size = bytes.size();
      entry.retained = !bytes.empty();
      copy = bytes;
      end_ = end_ - size + bytes.size();
    }
    unsent_.append(bytes);
    copies_.push(copy);
  }
}

void RequestQueue::clear() {
  RequestQueue fresh(followed_);
  fresh.stand_in_ = stand_in_;
  fresh.set_copy_bytes_max(copy_bytes_max_, copies_bytes_max_);
  *this = std::move(fresh);
}

std::vector<RequestQueue::Outstanding> RequestQueue::take_all() {
  std::vector<Outstanding> all(entries_.size());
  uint64_t end = begin_;
  for (size_t i = 0; i < all.size(); ++i) {
    Outstanding& each = all[i];
    each.entry = entries_[i];
    const size_t size = each.entry.size;
    const uint64_t begin = std::exchange(end, end + size);
    each.left = begin >= sent_ ? Left::kNothing : end > sent_ ? Left::kPart : Left::kWhole;
    each.left_bytes = std::clamp(sent_, begin, end) - begin;
    // Bytes that the socket has taken survive only as a copy.
    const std::string unsent = unsent_.take_front(end - std::min(end, std::max(begin, taken_)));
    each.complete = each.entry.retained || begin >= taken_;
    each.bytes = each.entry.retained ? std::string(copies_.front(size)) : unsent;
    if (each.entry.retained) copies_.pop(size);
  }
  clear();
  return all;
}

std::vector<Entry> RequestQueue::take_entries() {
  std::vector<Entry> all(entries_.size());
  for (size_t i = 0; i < all.size(); ++i) all[i] = entries_[i];
  clear();
  return all;
}

}  // namespace azimuth
