// The copies of requests that may have to be sent again, oldest first. They count towards a
// CopyBudget, but it is the caller who asks that budget for room.
//
// Small requests are copied side by side. Large ones lie in "pieces", which refer to the blocks
// that they arrived in. A piece may hold a part of a request, or several requests of one client.
//
// The owner keeps an Entry for each copy, and passes it with the same `client` and `size` every
// time. It must pop all copies before this object ends. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/base/buffer.h"
#include "proxy/redis/copy_budget.h"
#include "proxy/redis/entry.h"

namespace azimuth {

class RequestCopies {
 public:
  static constexpr size_t kSmallBytesMax = OutQueue::kCopyBytesMax;
  static bool is_small(const Entry& entry) { return entry.size <= kSmallBytesMax; }

  explicit RequestCopies(CopyBudget& budget) : budget_(&budget) {}
  RequestCopies(RequestCopies&&) = default;
  RequestCopies& operator=(RequestCopies&&) = default;
  CopyBudget& budget() const { return *budget_; }

  // `bytes` lie in `block`, or are copied if `block` is null.
  void push(const Entry& entry, const BlockRef& block, std::string_view bytes) {
    is_small(entry) ? push_small(entry.client, bytes) : push_large(entry.client, block, bytes);
  }
  // Takes the adjacent `bytes` of any number of small requests.
  void push_small(ClientRef client, std::string_view bytes) {
    small_.push(bytes);
    budget_->take(client.index, bytes.size());
  }
  // The same for large ones.
  void push_large(ClientRef client, const BlockRef& block, std::string_view bytes);
  // Appends the oldest copy of `other`, which keeps it too.
  void push_front_of(RequestCopies& other, const Entry& entry);
  // Extends the newest copy. `entry` still has the former size.
  void extend_back(const Entry& entry, const BlockRef& block, std::string_view bytes);

  [[gnu::always_inline]] void pop(const Entry& entry) {
    if (!is_small(entry)) return pop_pieces(entry);
    small_.pop(entry.size);
    budget_->give_back(entry.client.index, entry.size);
  }
  void pop_back(const Entry& entry);

  // Returns the oldest copy.
  std::string front(const Entry& entry);
  // Returns the oldest copy, or its first piece.
  std::string_view head(const Entry& entry) {
    if (is_small(entry)) return small_.front(entry.size);
    return {pieces_.front().data, std::min<size_t>(pieces_.front().size, entry.size)};
  }
  // Reads the copies in their order. No copy may be popped meanwhile.
  class Reader {
   public:
    explicit Reader(RequestCopies& copies) : copies_(copies) {}
    // The result is valid until the next call.
    std::string_view next(const Entry& entry);

   private:
    RequestCopies& copies_;
    size_t offset_ = 0, piece_ = 0, in_piece_ = 0;
    std::string joined_;
  };

  // The memory of the containers. The pieces' blocks are left out, because the budget bounds them.
  size_t bytes_held() const { return small_.bytes_held() + pieces_.bytes_held(); }

 private:
  struct Piece {
    BlockRef block;
    const char* data = nullptr;
    uint32_t size = 0;
  };
  // What a piece costs besides its bytes. It is counted, since a request may arrive byte by byte.
  static constexpr size_t kPieceBytes = 96;

  [[gnu::noinline]] void pop_pieces(const Entry& entry);
  uint32_t shorten(ClientRef client, Piece& piece, size_t most);

  CopyBudget* budget_;
  ByteRing small_;
  Ring<Piece> pieces_;
};

}  // namespace azimuth
