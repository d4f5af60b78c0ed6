// A scope is a consistency session that several connections share. Its "floor" is the replication
// position that a replica must have reached to serve their reads.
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

bool Scope::carry(const std::vector<EpochStart>& starts) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const Position before = floor_.floor();
  if (!floor_.carry(starts)) return false;
  lost_ = before;
  for (auto& [user, report] : reports_) {
    report.lost = report.owed ? Position{} : before;
    report.told = std::max(report.told, before);
  }
  return !reports_.empty();
}

void Scope::recover(const MergedTails& tails, const std::vector<EpochStart>& starts) {
  const std::lock_guard<std::mutex> lock(mutex_);
  // Do nothing if the calling worker has not yet learned of the floor's epoch. A worker with a
  // current `starts` will do the recovery.
  if (starts.empty() || starts.back().epoch != floor_.floor().epoch) return;
  if (azimuth::recover(lost_, tails, starts) != nullptr) floor_.raise(std::exchange(lost_, {}));
  for (auto& [user, report] : reports_) {
    const MergedTail* const tail = azimuth::recover(report.lost, tails, starts);
    if (tail == nullptr) continue;
    report.lost = {};
    if (std::exchange(report.owed, false) && !tail->superseded.bits.empty())
      report.superseded = true;
  }
}

Scope::Report& Scope::report_of(std::string_view user) {
  if (const auto found = reports_.find(user); found != reports_.end()) return found->second;
  return reports_[reports_.size() < kScopesMax ? std::string(user) : std::string()];
}

void Scope::enter(std::string_view user) {
  const std::lock_guard<std::mutex> lock(mutex_);
  report_of(user);
}

void Scope::owe_word() {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (auto& [user, report] : reports_) report.owed = true;
  pending_ = true;
}

bool Scope::read(std::string_view user, bool Report::*flag, bool clears) {
  const std::lock_guard<std::mutex> lock(mutex_);
  bool& value = report_of(user).*flag;
  if (!value || !clears) return value;
  value = false;
  pending_ = std::any_of(reports_.begin(), reports_.end(), [](const auto& each) {
    return each.second.owed || each.second.superseded;
  });
  return true;
}

bool Scope::loses(std::string_view user, Position floor) {
  const std::lock_guard<std::mutex> lock(mutex_);
  Position& told = report_of(user).told;
  return std::exchange(told, std::max(told, floor)) < floor;
}

std::shared_ptr<Scope> Scopes::of(SessionScope kind, std::string_view user,
                                  std::string_view client_name) {
  std::shared_ptr<Scope> scope = find(kind, user, client_name);
  if (scope != nullptr && kind != SessionScope::kNodeReads) scope->enter(user);
  return scope;
}

std::shared_ptr<Scope> Scopes::find(SessionScope kind, std::string_view user,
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
    case SessionScope::kNodeReads:
      return node_;
  }
  const std::string_view own = kind == SessionScope::kUser ? user : client_name;
  const std::string name = std::string(to_string(kind)) + ' ' + std::string(own);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (const auto found = scopes_.find(name); found != scopes_.end()) return found->second;
  // A scope is unused if this object holds the only reference to it. No other thread can add a
  // reference during the check, because references are handed out only here, under the lock.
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

// Returns the shared overflow scope, for a user or client name that cannot get its own scope.
// Clients of that name may have received replies in an earlier scope that was evicted. The overflow
// scope's floor does not cover those replies, so show_unplaced() flags the floor as incomplete.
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
