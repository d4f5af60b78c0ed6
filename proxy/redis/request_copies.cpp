#include "proxy/redis/request_copies.h"

#include <algorithm>
#include <utility>

namespace azimuth {

void RequestCopies::push_large(ClientRef client, const BlockRef& block, std::string_view bytes) {
  if (!block || !budget_->may_refer_to(*block.get(), bytes.size())) {
    const BlockRef own = copy_to_block(bytes);
    return push_large(client, own, {own->data(), bytes.size()});
  }
  const auto size = static_cast<uint32_t>(bytes.size());
  budget_->refer_to(*block.get(), size);
  budget_->take(client.index, kPieceBytes + size);
  Piece& piece = pieces_.push({});
  piece.block = block;
  piece.data = bytes.data();
  piece.size = size;
}

void RequestCopies::push_front_of(RequestCopies& other, const Entry& entry) {
  if (is_small(entry)) return push_small(entry.client, other.small_.front(entry.size));
  for (size_t i = 0, size = 0; size < entry.size; ++i) {
    const Piece& piece = other.pieces_[i];
    const size_t part = std::min<size_t>(piece.size, entry.size - size);
    push_large(entry.client, piece.block, {piece.data, part});
    size += piece.size;
  }
}

void RequestCopies::extend_back(const Entry& entry, const BlockRef& block, std::string_view bytes) {
  if (bytes.empty()) return;
  if (entry.size + bytes.size() <= kSmallBytesMax) return push_small(entry.client, bytes);
  if (is_small(entry) && entry.size != 0) {
    push_large(entry.client, {}, small_.at(small_.size() - entry.size, entry.size));
    pop_back(entry);
  }
  push_large(entry.client, bytes.size() > kSmallBytesMax ? block : BlockRef(), bytes);
}

// Takes up to `most` bytes off the size of `piece`, and returns how many.
inline uint32_t RequestCopies::shorten(ClientRef client, Piece& piece, size_t most) {
  const auto bytes = static_cast<uint32_t>(std::min<size_t>(piece.size, most));
  piece.size -= bytes;
  budget_->release(*piece.block.get(), bytes);
  budget_->give_back(client.index, piece.size == 0 ? kPieceBytes + bytes : bytes);
  if (piece.size == 0) piece.block = BlockRef();
  return bytes;
}

void RequestCopies::pop_pieces(const Entry& entry) {
  for (size_t left = entry.size; left != 0;) {
    Piece& piece = pieces_.front();
    const uint32_t bytes = shorten(entry.client, piece, left);
    left -= bytes;
    piece.data += bytes;
    if (piece.size == 0) pieces_.pop();
  }
}

void RequestCopies::pop_back(const Entry& entry) {
  if (is_small(entry)) {
    small_.drop_back(entry.size);
    return budget_->give_back(entry.client.index, entry.size);
  }
  for (size_t left = entry.size; left != 0;) {
    left -= shorten(entry.client, pieces_.back(), left);
    if (pieces_.back().size == 0) pieces_.pop_back();
  }
}

std::string RequestCopies::front(const Entry& entry) {
  return std::string(Reader(*this).next(entry));
}

std::string_view RequestCopies::Reader::next(const Entry& entry) {
  if (is_small(entry))
    return copies_.small_.at(std::exchange(offset_, offset_ + entry.size), entry.size);
  joined_.clear();
  while (joined_.size() < entry.size) {
    const Piece& piece = copies_.pieces_[piece_];
    const std::string_view part =
        std::string_view(piece.data, piece.size).substr(in_piece_, entry.size - joined_.size());
    in_piece_ += part.size();
    if (in_piece_ == piece.size) {
      ++piece_;
      in_piece_ = 0;
    }
    if (part.size() == entry.size) return part;
    joined_.reserve(entry.size);
    joined_ += part;
  }
  return joined_;
}

}  // namespace azimuth
