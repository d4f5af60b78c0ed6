// Decides which requests are kept so that they can be sent again (data/loss.md). All of a worker's
// copies draw on one budget of bytes, wherever they are: in a connection's queue, in the log of an
// open transaction, or among refused requests.
//
// A client may hold only as much as it leaves free, so one client gets at most half of the budget.
// Its first kOwnBytes are always granted, so others cannot take the room of its small requests.
//
// A large copy is a reference to the block that the request was received in. The rest of such a
// block is "slack". It stays in memory with the copy, so it has a bound of its own (I8).
//
// Pure. Owned by one worker, and outlives its clients and connections.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "conf/limits.h"
#include "proxy/base/buffer.h"

namespace azimuth {

// A `client` is the index of a ClientRef. Any value is valid.
class CopyBudget {
 public:
  // With all accounts in use, these can exceed the budget by 16 MiB.
  static constexpr size_t kOwnBytes = 4 * kKiB;

  // Derives one worker's budget from the node's limits. Copies that exist stay.
  void set_limit(uint64_t buffered_bytes_max, uint64_t memory_bytes, size_t workers) {
    const uint64_t of_node = std::min(buffered_bytes_max, memory_bytes / 2) / kCopyBudgetShare;
    limit_ = std::max<size_t>(of_node / workers, kCopyBudgetBytesMin);
  }
  size_t limit() const { return limit_; }
  size_t used() const { return used_; }

  // How many further bytes may be kept for `client`.
  size_t room(uint32_t client) const {
    const size_t held = held_[client % kAccounts];
    const size_t shared = (limit_ - std::min(limit_, used_ + held)) / 2;
    return shared >= kOwnBytes ? shared : std::max(shared, kOwnBytes - std::min(kOwnBytes, held));
  }
  // Whether `client` holds more than room() could ever have granted, or the budget is exceeded.
  bool is_overdrawn(uint32_t client) const {
    const size_t held = held_[client % kAccounts];
    return held > limit_ / 2 || (used_ > limit_ && held > 2 * kOwnBytes);
  }
  // Counts `bytes` even if there is no room for them.
  void take(uint32_t client, size_t bytes) {
    held_[client % kAccounts] += bytes;
    used_ += bytes;
  }
  void give_back(uint32_t client, size_t bytes) {
    held_[client % kAccounts] -= bytes;
    used_ -= bytes;
  }

  // Whether a copy may refer to `bytes` of `block`. New slack is allowed up to a quarter of the
  // budget.
  bool may_refer_to(const Block& block, size_t bytes) const {
    if (block.kept != 0 || bytes == block.capacity) return true;
    return std::cmp_less_equal(slack_ + block.capacity, limit_ / 4 + bytes);
  }
  void refer_to(Block& block, uint32_t bytes) {
    if (block.kept == 0) slack_ += block.capacity;
    block.kept += bytes;
    slack_ -= bytes;
  }
  void release(Block& block, uint32_t bytes) {
    slack_ += bytes;
    block.kept -= bytes;
    if (block.kept == 0) slack_ -= block.capacity;
  }
  // Negative while two copies refer to the same bytes.
  int64_t slack() const { return slack_; }

 private:
  // Beyond so many clients, some share an account. A fixed table keeps the look-up short.
  static constexpr uint32_t kAccounts = 4096;

  size_t limit_ = kCopyBudgetBytesMin;
  size_t used_ = 0;
  int64_t slack_ = 0;
  std::array<size_t, kAccounts> held_{};
};

// Bytes that count towards a CopyBudget for as long as this object lives.
class CopyCharge {
 public:
  CopyCharge() = default;
  CopyCharge(CopyBudget& budget, uint32_t client, size_t bytes)
      : budget_(&budget), client_(client), bytes_(bytes) {
    budget.take(client, bytes);
  }
  CopyCharge(const CopyCharge& other)
      : budget_(other.budget_), client_(other.client_), bytes_(other.bytes_) {
    if (budget_ != nullptr) budget_->take(client_, bytes_);
  }
  CopyCharge(CopyCharge&& other) noexcept
      : budget_(std::exchange(other.budget_, nullptr)),
        client_(other.client_),
        bytes_(other.bytes_) {}
  CopyCharge& operator=(CopyCharge other) noexcept {
    std::swap(budget_, other.budget_);
    std::swap(client_, other.client_);
    std::swap(bytes_, other.bytes_);
    return *this;
  }
  ~CopyCharge() {
    if (budget_ != nullptr) budget_->give_back(client_, bytes_);
  }

 private:
  CopyBudget* budget_ = nullptr;
  uint32_t client_ = 0;
  size_t bytes_ = 0;
};

}  // namespace azimuth
