// A worker's byte buffers: reference-counted blocks, an output queue, a receive buffer, two FIFOs.
//
// recv fills each part of a Block once; after that the part is read-only and may be shared. The
// output queue shares large slices without copying, and copies small ones side by side, because an
// iovec for each tiny reply costs more than the copy (as seen in other proxies).
//
// Owned by one worker: nothing here is thread-safe.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <new>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"

namespace azimuth {

// The most iovecs passed to one system call.
inline constexpr int kIovecsMax = 64;

// Estimates the resident memory of a buffer that grows by doubling. At most 1 MiB of spare capacity
// counts, because the end of a large buffer has never been touched.
inline size_t touched_bytes(size_t size, size_t capacity) {
  return capacity < size + kMiB ? capacity : size + kMiB;
}

// The header of a heap allocation; `capacity` bytes follow it. The last BlockRef frees it.
struct Block {
  uint32_t refs;
  uint32_t capacity;
  uint32_t kept;  // bytes that copies of requests refer to (redis/copy_budget.h)
  char* data() { return reinterpret_cast<char*>(this + 1); }

  static Block* make(uint32_t capacity) {
    void* memory = std::malloc(sizeof(Block) + capacity);
    if (memory == nullptr) throw std::bad_alloc();
    return new (memory) Block{0, capacity, 0};
  }
};

// An owning reference to a block.
class BlockRef {
 public:
  BlockRef() = default;
  explicit BlockRef(Block* block) : block_(block) {
    if (block_ != nullptr) ++block_->refs;
  }
  BlockRef(const BlockRef& other) : BlockRef(other.block_) {}
  BlockRef(BlockRef&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
  BlockRef& operator=(BlockRef other) noexcept {
    std::swap(block_, other.block_);
    return *this;
  }
  ~BlockRef() {
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the analyzer loses track of the count
    if (block_ != nullptr && --block_->refs == 0) std::free(block_);
  }
  Block* get() const { return block_; }
  Block* operator->() const { return block_; }
  explicit operator bool() const { return block_ != nullptr; }
  bool unique() const { return block_ != nullptr && block_->refs == 1; }

 private:
  Block* block_ = nullptr;
};

// Returns a new block that holds exactly `bytes`, which must be fewer than 4 GiB.
inline BlockRef copy_to_block(std::string_view bytes) {
  BlockRef block(Block::make(static_cast<uint32_t>(bytes.size())));
  bytes.copy(block->data(), bytes.size());
  return block;
}

// Bytes waiting to be written to a socket, in order.
class OutQueue {
 public:
  // append_shared() copies slices up to this size, and keeps a reference to larger ones.
  static constexpr size_t kCopyBytesMax = 1024;
  // Sizes of the block that append() copies into: short for a client, long for a connection to
  // Redis. A queue starts with the short size, because many connections send only one command.
  static constexpr uint32_t kShortTailBytes = 512 - sizeof(Block);
  static constexpr uint32_t kLongTailBytes = 16 * 1024 - sizeof(Block);

  explicit OutQueue(uint32_t tail_bytes = kShortTailBytes) : tail_bytes_(tail_bytes) {}

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  // Returns the queue's memory use in bytes. A shared block's size is split evenly among its
  // references.
  size_t bytes_held() const {
    const auto share = [](const BlockRef& of) { return of ? of->capacity / of->refs : 0; };
    size_t bytes = slices_.capacity() * sizeof(Slice) + share(tail_);
    for (size_t i = head_; i < slices_.size(); ++i) bytes += share(slices_[i].block);
    return bytes;
  }

  void append(std::string_view bytes) {
    while (!bytes.empty()) {
      const size_t room = tail_ ? tail_->capacity - tail_used_ : 0;
      if (room == 0) {
        allocate_tail(bytes.size());
        continue;
      }
      const size_t n = bytes.size() < room ? bytes.size() : room;
      char* to = tail_->data() + tail_used_;
      std::memcpy(to, bytes.data(), n);
      tail_used_ += static_cast<uint32_t>(n);
      extend(tail_, to, n);
      bytes.remove_prefix(n);
    }
  }

  // Appends `bytes`, which must lie inside `block`. Large slices are not copied.
  void append_shared(const BlockRef& block, std::string_view bytes) {
    if (bytes.size() <= kCopyBytesMax) return append(bytes);
    extend(block, bytes.data(), bytes.size());
  }

  // Call when the socket is full and the remaining bytes must wait. Copies each slice that uses
  // less than a quarter of its block, so that a slow reader does not pin large shared blocks. Pass
  // `tightly` if the queue is long. Slices that were added since the last call are then copied
  // unless they use at least 7/8 of their block.
  void settle(bool tightly = false) {
    const auto wastes = [&](const Slice& slice, size_t index) {
      const size_t eighths = tightly && index >= settled_ && index != head_ ? 7 : 2;
      return slice.block.get() != tail_.get() && slice.size * 8 < slice.block->capacity * eighths;
    };
    // Skip the slices that an earlier call has checked. Start at the front instead if a partial
    // write has shrunk the first slice so much that it now wastes its block.
    size_t i = settled_ > head_ + 1 && !wastes(slices_[head_], head_) ? settled_ : head_;
    while (i < slices_.size() && !wastes(slices_[i], i)) ++i;
    std::vector<Slice> rest(std::make_move_iterator(slices_.begin() + static_cast<ptrdiff_t>(i)),
                            std::make_move_iterator(slices_.end()));
    slices_.resize(i);
    for (const Slice& each : rest) size_ -= each.size;
    for (const Slice& each : rest) {
      if (wastes(each, i++)) {
        append({each.data, each.size});
      } else {
        extend(each.block, each.data, each.size);
      }
    }
    settled_ = slices_.size();
  }

  // Points at most `max` iovecs at the front of the queue, and returns how many it filled.
  int fill(iovec* out, int max) const {
    int n = 0;
    for (size_t i = head_; i < slices_.size() && n < max; ++i, ++n) {
      out[n] = {const_cast<char*>(slices_[i].data), slices_[i].size};
    }
    return n;
  }

  // Drops `n` bytes from the front; n <= size().
  void consume(size_t n) {
    size_ -= n;
    while (n > 0) {
      Slice& front = slices_[head_];
      if (n < front.size) {
        front.data += n;
        front.size -= n;
        return;
      }
      n -= front.size;
      front.block = BlockRef();
      ++head_;
    }
    if (head_ == slices_.size()) {
      slices_.clear();
      head_ = settled_ = 0;
      if (tail_.unique()) tail_used_ = 0;
    } else if (head_ > 1024) {
      slices_.erase(slices_.begin(), slices_.begin() + static_cast<ptrdiff_t>(head_));
      settled_ -= settled_ < head_ ? settled_ : head_;
      head_ = 0;
    }
  }

  // Removes and returns the first `n` bytes; n <= size(). Allocates, so keep it off hot paths.
  std::string take_front(size_t n) {
    std::string out;
    out.reserve(n);
    while (n > 0) {
      const Slice& front = slices_[head_];
      const size_t piece = n < front.size ? n : front.size;
      out.append(front.data, piece);
      consume(piece);
      n -= piece;
    }
    return out;
  }

 private:
  struct Slice {
    BlockRef block;
    const char* data;
    size_t size;
  };

  void allocate_tail(size_t wanted) {
    // A queue that backs up gets larger blocks, so that its list of slices stays short.
    size_t capacity = tail_ ? tail_bytes_ : kShortTailBytes;
    while (capacity < 256 * 1024 && capacity < wanted + size_ / 8) capacity *= 4;
    tail_ = BlockRef(Block::make(static_cast<uint32_t>(capacity)));
    tail_used_ = 0;
  }

  void extend(const BlockRef& block, const char* data, size_t n) {
    size_ += n;
    if (slices_.size() > head_) {
      Slice& last = slices_.back();
      if (last.data + last.size == data && last.block.get() == block.get()) {
        last.size += n;
        return;
      }
    }
    slices_.push_back(Slice{block, data, n});
  }

  std::vector<Slice> slices_;
  size_t head_ = 0;     // index of the first unsent slice
  size_t settled_ = 0;  // settle() has checked the slices before this index
  size_t size_ = 0;
  uint32_t tail_bytes_;
  BlockRef tail_;  // the block that append() copies into
  uint32_t tail_used_ = 0;
};

// The buffer that all sockets of a thread are read into, so that idle connections need none. The
// block is reused from its start if no slice refers to it. Otherwise reads continue behind the used
// part, until the block is nearly full and a new one is allocated. The old block lives as long as
// slices refer to it.
class ReceiveBuffer {
 public:
  struct Space {
    BlockRef block;
    char* data;
    size_t size;
  };
  // Returns room for the next read.
  Space space() {
    if (block_.unique()) used_ = 0;
    if (!block_ || block_->capacity - used_ < kReceiveBlockBytes / 4) {
      block_ = BlockRef(Block::make(kReceiveBlockBytes));
      used_ = 0;
    }
    return {block_, block_->data() + used_, block_->capacity - used_};
  }
  // Marks the first `bytes` of the last space() as filled.
  void received(size_t bytes) { used_ += bytes; }

 private:
  BlockRef block_;
  size_t used_ = 0;
};

// A FIFO of small values in one power-of-two array.
template <typename T>
class Ring {
 public:
  bool empty() const { return head_ == tail_; }
  size_t size() const { return tail_ - head_; }
  size_t bytes_held() const { return items_.size() * sizeof(T); }
  T& front() { return items_[head_ & mask()]; }
  T& back() { return items_[(tail_ - 1) & mask()]; }
  T& operator[](size_t i) { return items_[(head_ + i) & mask()]; }
  T& push(const T& value) {
    if (size() == items_.size()) grow();
    T& slot = items_[tail_++ & mask()];
    slot = value;
    return slot;
  }
  void pop() { ++head_; }
  void pop_back() { --tail_; }
  void clear() { head_ = tail_ = 0; }
  // Shrinks the array to its initial size, if the ring is empty.
  void shrink() {
    if (empty() && items_.size() > kFirstItems) items_ = std::vector<T>(kFirstItems);
  }

 private:
  static constexpr size_t kFirstItems = 8;

  size_t mask() const { return items_.size() - 1; }
  void grow() {
    std::vector<T> bigger(items_.empty() ? kFirstItems : items_.size() * 2);
    const size_t n = size();
    for (size_t i = 0; i < n; ++i) bigger[i] = (*this)[i];
    items_.swap(bigger);
    head_ = 0;
    tail_ = n;
  }
  std::vector<T> items_;
  size_t head_ = 0;
  size_t tail_ = 0;
};

// A FIFO of bytes: copies of requests that may have to be sent again.
class ByteRing {
 public:
  size_t size() const { return bytes_.size() - head_; }
  size_t bytes_held() const { return bytes_.capacity(); }
  void push(std::string_view bytes) { bytes_.insert(bytes_.end(), bytes.begin(), bytes.end()); }
  void pop(size_t n) {
    head_ += n;
    if (head_ == bytes_.size()) {
      clear();
    } else if (head_ > 256 * 1024 && head_ > size() / 2) {
      // Compact only after much has been consumed, so the amortized cost is two moves per byte.
      bytes_.erase(bytes_.begin(), bytes_.begin() + static_cast<ptrdiff_t>(head_));
      head_ = 0;
    }
  }
  void drop_back(size_t n) { bytes_.resize(bytes_.size() - n); }
  std::string_view front(size_t n) const { return at(0, n); }
  std::string_view at(size_t offset, size_t n) const { return {bytes_.data() + head_ + offset, n}; }
  void clear() {
    bytes_.clear();
    head_ = 0;
    if (bytes_.capacity() > kIdleBytesMax) bytes_.shrink_to_fit();
  }

 private:
  static constexpr size_t kIdleBytesMax = 4 * kMiB;

  std::vector<char> bytes_;
  size_t head_ = 0;
};

}  // namespace azimuth
