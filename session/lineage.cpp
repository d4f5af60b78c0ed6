#include "session/lineage.h"

#include <algorithm>

#include "conf/fnv.h"

namespace azimuth {
namespace {

// A position that always counts as lost in a failover, because real epochs start at 1.
constexpr Position kLostPosition{0, 1};

// Returns 0 for an empty or all-zero id.
std::uint64_t digest_of(std::string_view replid) { return is_replid(replid) ? fnv1a(replid) : 0; }

}  // namespace

bool is_replid(std::string_view text) noexcept {
  return text.find_first_not_of('0') != std::string_view::npos;
}

void Lineage::begin(std::string_view replid, std::string_view parent, std::uint64_t fork) {
  // Find the offset up to which the new history equals the current one. Usually they are related
  // through `parent`. But `replid` itself may be known already, because the servers can return to
  // an earlier history, as after an aborted failover.
  const std::uint64_t shared = std::max(shared_with(digest_of(replid)).value_or(0),
                                        std::min(shared_with(digest_of(parent)).value_or(0), fork));
  for (Past& each : past_) each.shared = std::min(each.shared, shared);
  rename(replid, shared);
  remember(digest_of(parent), fork);

  const std::uint64_t epoch = starts_.empty() ? 1 : starts_.back().epoch + 1;
  // Forget all earlier epochs if the new history has nothing in common with the previous one. Every
  // earlier position then counts as lost, even one at offset 0. That is needed because a primary
  // without replicas stays at offset 0 whatever it writes.
  if (shared == 0) starts_.clear();
  if (starts_.size() == kKeptMax) starts_.erase(starts_.begin());
  starts_.push_back({epoch, shared});
}

void Lineage::rename(std::string_view replid, std::uint64_t offset) {
  remember(digest_of(replid_), offset);
  replid_ = is_replid(replid) ? replid : std::string_view();
}

void Lineage::remember(std::uint64_t digest, std::uint64_t shared) {
  if (digest == 0) return;
  std::erase_if(past_, [digest](const Past& each) { return each.digest == digest; });
  if (past_.size() == kKeptMax) past_.erase(past_.begin());
  past_.push_back({digest, shared});
}

std::optional<std::uint64_t> Lineage::shared_with(std::uint64_t digest) const {
  if (digest != 0 && digest == digest_of(replid_)) return kUnplaced - 1;
  for (const Past& each : past_) {
    if (each.digest == digest) return each.shared;
  }
  return std::nullopt;
}

bool Lineage::knows(std::string_view replid) const {
  return shared_with(digest_of(replid)).has_value();
}

bool Lineage::is_past(std::string_view replid) const { return replid != replid_ && knows(replid); }

Position Lineage::to_token(std::uint64_t offset) const {
  return replid_.empty() ? Position{} : Position{digest_of(replid_), offset};
}

std::optional<Position> Lineage::from_token(Position token) const {
  if (token == Position{}) return token;
  const std::optional<std::uint64_t> shared = shared_with(token.epoch);
  if (!shared) return std::nullopt;
  if (*shared == 0 || token.offset > *shared) return kLostPosition;
  return Position{starts_.back().epoch, token.offset};
}

}  // namespace azimuth
