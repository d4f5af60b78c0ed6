#include "proxy/redis/request_copies.h"

#include <utility>

namespace azimuth {

void RequestCopies::push_piece(ClientRef client, const BlockRef& block, std::string_view bytes) {
  if (!block || !budget_->may_refer_to(*block.get(), bytes.size())) {
    const BlockRef own = copy_to_block(bytes);
    return push_piece(client, own, {own->data(), bytes.size()});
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
    push_piece(entry.client, piece.block, {piece.data, piece.size});
    size += piece.size;
  }
}

void RequestCopies::extend_back(const Entry& entry, const BlockRef& block, std::string_view bytes) {
  if (bytes.empty()) return;
  if (entry.size + bytes.size() <= kSmallBytesMax) return push_small(entry.client, bytes);
  if (is_small(entry) && entry.size != 0) {
    push_piece(entry.client, {}, small_.at(small_.size() - entry.size, entry.size));
    pop_back(entry);
  }
  push_piece(entry.client, bytes.size() > kSmallBytesMax ? block : BlockRef(), bytes);
}

// Returns the size that the piece had.
size_t RequestCopies::release(ClientRef client, Piece& piece) {
  budget_->release(*piece.block.get(), piece.size);
  budget_->give_back(client.index, kPieceBytes + piece.size);
  piece.block = BlockRef();
  return piece.size;
}

void RequestCopies::pop_pieces(const Entry& entry) {
  for (size_t size = 0; size < entry.size; pieces_.pop())
    size += release(entry.client, pieces_.front());
}

void RequestCopies::pop_back(const Entry& entry) {
  if (is_small(entry)) {
    small_.drop_back(entry.size);
    return budget_->give_back(entry.client.index, entry.size);
  }
  for (size_t size = 0; size < entry.size; pieces_.pop_back())
    size += release(entry.client, pieces_.back());
}

std::string RequestCopies::front(const Entry& entry) {
  return std::string(Reader(*this).next(entry));
}

std::string_view RequestCopies::Reader::next(const Entry& entry) {
  if (is_small(entry))
    return copies_.small_.at(std::exchange(offset_, offset_ + entry.size), entry.size);
  if (copies_.pieces_[piece_].size == entry.size)
    return {copies_.pieces_[piece_++].data, entry.size};
  joined_.clear();
  joined_.reserve(entry.size);
  for (; joined_.size() < entry.size; ++piece_)
    joined_.append(copies_.pieces_[piece_].data, copies_.pieces_[piece_].size);
  return joined_;
}

}  // namespace azimuth
