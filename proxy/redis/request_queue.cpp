#include "proxy/redis/request_queue.h"

#include <utility>

namespace azimuth {

Entry& RequestQueue::push(const Entry& entry, const BlockRef& block, std::string_view bytes,
                          bool keep) {
  Entry& queued = entries_.push(entry);
  queued.size = bytes.size();
  queued.retained = keep;
  // A command may block for days, and should not hold a receive block for that long.
  if (keep && !RequestCopies::is_small(queued) && (!block || entry.topic == Topic::kBlocking)) {
    keep_run(entries_.size() - 1, {}, bytes);
    return queued;
  }
  if (keep) copies_.push(queued, block, bytes);
  append(block, bytes);
  return queued;
}

void RequestQueue::end_run(const BlockRef& block, std::string_view bytes) {
  size_t index = entries_.size();
  for (size_t size = 0; size < bytes.size();) size += entries_[--index].size;
  keep_run(index, block, bytes);
}

// Queues the `bytes` of the entries from `first` on, and makes the copies of those that are
// `retained`. Adjacent requests of one kind, small or large, are kept together.
void RequestQueue::keep_run(size_t first, const BlockRef& block, std::string_view bytes) {
  const ClientRef client = entries_.back().client;
  if (!block) [[unlikely]] {
    for (size_t i = first; i < entries_.size(); ++i) {
      if (!entries_[i].retained || RequestCopies::is_small(entries_[i])) continue;
      const BlockRef own = copy_to_block(bytes);  // serves both for sending and for the copies
      return keep_run(first, own, {own->data(), bytes.size()});
    }
  }
  for (size_t i = first, at = 0; at < bytes.size();) {
    const bool retained = entries_[i].retained, small = RequestCopies::is_small(entries_[i]);
    const size_t from = at;
    for (; at < bytes.size(); ++i) {
      const Entry& entry = entries_[i];
      if (entry.retained != retained || RequestCopies::is_small(entry) != small) break;
      at += entry.size;
    }
    if (!retained) continue;
    const std::string_view alike = bytes.substr(from, at - from);
    small ? copies_.push_small(client, alike) : copies_.push_large(client, block, alike);
  }
  append(block, bytes);
}

void RequestQueue::drop_copy_of_last() {
  if (empty() || !back().retained) return;
  copies_.pop_back(back());
  back().retained = false;
}

void RequestQueue::add_to_last(const BlockRef& block, std::string_view bytes, size_t sent) {
  if (sent != 0 || !unfinished_) drop_copy_of_last();
  if (!block && bytes.size() > RequestCopies::kSmallBytesMax && keeps_unfinished()) {
    const BlockRef own = copy_to_block(bytes);  // serves both for sending and for the copy
    return add_to_last(own, {own->data(), bytes.size()});
  }
  end_ += sent;
  sent_ += sent;
  taken_ += sent;
  append(block, bytes);
  if (!entries_.empty()) {
    Entry& last = entries_.back();
    if (last.retained) copies_.extend_back(last, block, bytes);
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
  RequestCopies kept = std::exchange(copies_, RequestCopies(copies_.budget()));
  uint64_t end = begin_;
  for (size_t i = 0; i < entries_.size(); ++i) {
    Entry& entry = entries_[i];
    const uint64_t size = entry.size;
    const uint64_t begin = std::exchange(end, end + size);
    std::string bytes = queued.take_front(end - std::min(end, std::max(begin, taken_)));
    const Entry before = entry;
    if (change(entry, begin >= taken_, bytes)) {
      entry.plain = false;
      entry.size = bytes.size();
      entry.retained = !bytes.empty();
      if (entry.retained) copies_.push(entry, {}, bytes);
      end_ = end_ - size + bytes.size();
    } else if (entry.retained) {
      copies_.push_front_of(kept, entry);
    }
    if (before.retained) kept.pop(before);
    unsent_.append(bytes);
  }
}

void RequestQueue::drop_copies() {
  for (size_t i = 0; i < entries_.size(); ++i) {
    if (entries_[i].retained) copies_.pop(entries_[i]);
    entries_[i].retained = false;
  }
  copies_ = RequestCopies(copies_.budget());
}

void RequestQueue::clear() {
  drop_copies();
  entries_ = {};
  unsent_ = OutQueue(OutQueue::kLongTailBytes);
  begin_ = sent_ = taken_ = end_ = 0;
  fence_ = kNoFence;
  ending_ = {};
  unfinished_ = false;
}

std::vector<RequestQueue::Outstanding> RequestQueue::take_all() {
  std::vector<Outstanding> all(entries_.size());
  RequestCopies::Reader copies(copies_);
  uint64_t end = begin_;
  for (size_t i = 0; i < all.size(); ++i) {
    Outstanding& each = all[i];
    each.entry = entries_[i];
    const size_t size = each.entry.size;
    const uint64_t begin = std::exchange(end, end + size);
    each.left = begin >= sent_ ? Left::kNothing : end > sent_ ? Left::kPart : Left::kWhole;
    each.left_bytes = std::clamp(sent_, begin, end) - begin;
    // Bytes that the socket has taken survive only as a copy.
    std::string unsent = unsent_.take_front(end - std::min(end, std::max(begin, taken_)));
    each.complete = each.entry.retained || begin >= taken_;
    each.unfinished = unfinished_ && i + 1 == all.size();
    each.bytes = each.entry.retained ? std::string(copies.next(each.entry)) : std::move(unsent);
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
