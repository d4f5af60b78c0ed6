#include "session/freshness.h"

#include <algorithm>

namespace azimuth {
namespace {

// Closer ones would push the older ones out, which a bound of seconds needs.
constexpr std::uint64_t kProofsApartMs = 10;

}  // namespace

void Freshness::add(std::uint64_t asked_ms, Position position) noexcept {
  if (position.epoch < epoch_) return;
  if (position.epoch > epoch_) {
    epoch_ = position.epoch;
    count_ = 0;
  }
  if (count_ != 0 && asked_ms < at(0).asked_ms + kProofsApartMs) return;
  proofs_[next_] = {asked_ms, position.offset};
  next_ = (next_ + 1) % proofs_.size();
  count_ = std::min(count_ + 1, proofs_.size());
}

// The oldest that is young enough asks the least of a replica. They are in the order of time, and
// this is asked for each read: so it is looked for in the middle.
std::optional<std::uint64_t> Freshness::needed(std::uint64_t epoch, std::uint64_t now_ms,
                                               std::uint64_t bound_ms) const noexcept {
  if (epoch != epoch_) return std::nullopt;
  std::size_t young = 0;  // how many of the youngest are known to be young enough
  std::size_t old = count_;
  while (young != old) {
    const std::size_t middle = (young + old) / 2;
    if (at(middle).asked_ms + bound_ms >= now_ms) {
      young = middle + 1;
    } else {
      old = middle;
    }
  }
  if (young == 0) return std::nullopt;
  return at(young - 1).offset;
}

std::optional<std::uint64_t> Freshness::current(std::uint64_t epoch, std::uint64_t now_ms,
                                                std::uint64_t ms_max,
                                                std::uint64_t bytes_max) const noexcept {
  const std::optional<std::uint64_t> by_age = needed(epoch, now_ms, ms_max);
  if (!by_age) return std::nullopt;
  return std::max(*by_age, at(0).offset - std::min(at(0).offset, bytes_max));
}

std::optional<Freshness::Proof> Freshness::reached(Position applied) const noexcept {
  for (std::size_t age = 0; age < count_ && applied.epoch == epoch_; ++age) {
    if (at(age).offset <= applied.offset) return at(age);
  }
  return std::nullopt;
}

}  // namespace azimuth
