#include "proxy/base/scopes.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "proxy/base/log.h"

namespace azimuth {

Scope::Sight Scope::sight() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return {floor_.whole(), floor_.floor(), last_replica_, last_replica_offset_};
}

std::uint64_t Scope::show(std::uint64_t before) {
  const std::lock_guard<std::mutex> lock(mutex_);
  return floor_.show(before);
}

void Scope::lose(std::uint64_t number) {
  const std::lock_guard<std::mutex> lock(mutex_);
  floor_.lose(number);
}

void Scope::show_unplaced() {
  const std::lock_guard<std::mutex> lock(mutex_);
  floor_.lose(floor_.show());
}

std::uint64_t Scope::last() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return floor_.last();
}

void Scope::place(Position position, std::uint64_t number, std::uint64_t asked) {
  const std::lock_guard<std::mutex> lock(mutex_);
  floor_.place(position, number, asked);
}

void Scope::place_read(Position position, std::uint64_t number, std::uint64_t replica) {
  const std::lock_guard<std::mutex> lock(mutex_);
  floor_.place(position, number, 0);
  last_replica_offset_ =
      last_replica_ == replica ? std::max(last_replica_offset_, position.offset) : position.offset;
  last_replica_ = replica;
}

void Scope::raise(Position position) {
  const std::lock_guard<std::mutex> lock(mutex_);
  floor_.raise(position);
}

bool Scope::loses(Position floor) {
  const std::lock_guard<std::mutex> lock(mutex_);
  return floor_.loses(floor);
}

bool Scope::carry(const std::vector<EpochStart>& starts) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const Position before = floor_.floor();
  if (!floor_.carry(starts)) return false;
  lost_ = owes_word() ? Position{} : before;
  return true;
}

void Scope::recover(const MergedTails& tails, const std::vector<EpochStart>& starts) {
  const std::lock_guard<std::mutex> lock(mutex_);
  // A worker with an older topology leaves it to those that know the floor's epoch.
  if (starts.empty() || starts.back().epoch != floor_.floor().epoch) return;
  const MergedTail* const tail = azimuth::recover(lost_, tails, starts);
  if (tail == nullptr) return;
  floor_.raise(std::exchange(lost_, {}));
  if (owes_word() && !tail->superseded.bits.empty()) maybe_superseded_ = true;
  take_word();
}

std::shared_ptr<Scope> Scopes::of(SessionScope kind, std::string_view user,
                                  std::string_view client_name) {
  switch (kind) {
    case SessionScope::kByRole:
    case SessionScope::kConnection:
      return nullptr;
    case SessionScope::kUser:
      break;
    case SessionScope::kClientName:
      if (client_name.empty()) return nullptr;
      if (client_name.size() > kScopeNameBytesMax) return node_;
      break;
    case SessionScope::kNode:
      return node_;
  }
  const std::string_view own = kind == SessionScope::kUser ? user : client_name;
  const std::string name = std::string(to_string(kind)) + ' ' + std::string(own);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (const auto found = scopes_.find(name); found != scopes_.end()) return found->second;
  // A use count of 1 cannot rise meanwhile: new references come only from here, under the lock.
  const auto unused = [](const std::shared_ptr<Scope>& scope) { return scope.use_count() == 1; };
  if (!unused(overflow_)) return join_overflow();
  if (scopes_.size() >= capacity_) {
    const auto evicted = std::find_if(scopes_.begin(), scopes_.end(),
                                      [&](const auto& each) { return unused(each.second); });
    if (evicted == scopes_.end()) {
      log_warning("session_scopes_full", {{"in_use", scopes_.size()},
                                          {"effect", "sessions of further names share one scope"}});
      return join_overflow();
    }
    scopes_.erase(evicted);
  }
  return scopes_.emplace(name, std::make_shared<Scope>(name)).first->second;
}

// The joining name may have had a scope that was evicted. The overflow scope's floor does not cover
// what that scope had seen, so it is marked incomplete.
std::shared_ptr<Scope> Scopes::join_overflow() {
  overflow_->show_unplaced();
  return overflow_;
}

void Scopes::carry(const std::vector<EpochStart>& starts, const std::function<void(Scope&)>& lost) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& shared : {node_, overflow_}) {
    if (shared->carry(starts)) lost(*shared);
  }
  for (const auto& [name, scope] : scopes_) {
    if (scope->carry(starts)) lost(*scope);
  }
}

void Scopes::recover(const MergedTails& tails, const std::vector<EpochStart>& starts) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& shared : {node_, overflow_}) shared->recover(tails, starts);
  for (const auto& [name, scope] : scopes_) scope->recover(tails, starts);
}

std::size_t Scopes::size() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return scopes_.size();
}

}  // namespace azimuth
