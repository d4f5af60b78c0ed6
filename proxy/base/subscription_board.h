// The SUBSCRIBE commands that this node has read and Redis has not confirmed yet, of all workers.
// Later requests of the same session wait for them (data/replicas/pending_subscriptions.h).
//
// Each SUBSCRIBE gets a number, in the order of arrival. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <set>
#include <utility>

namespace azimuth {

class SubscriptionBoard {
 public:
  // Identifies a session. It is only compared.
  using Session = std::uintptr_t;
  // A set of workers, with one bit for each worker's index.
  using Workers = std::uint64_t;
  // The steps of a SUBSCRIBE, in their order.
  enum class Step : std::uint8_t { kSent, kConfirmed };

  // Whether any SUBSCRIBE is unconfirmed. Takes no lock.
  bool any() const { return any_.load(); }
  // Returns the low 32 bits of the latest SUBSCRIBE's number. Takes no lock.
  std::uint32_t latest() const { return static_cast<std::uint32_t>(latest_.load()); }

  // Enters a SUBSCRIBE, and returns its number, which is never 0.
  std::uint64_t add(Session session) {
    const std::lock_guard<std::mutex> lock(mutex_);
    const std::uint64_t number = ++latest_;
    for (Numbers& each : before_) each.emplace(session, number);
    any_ = true;
    return number;
  }

  // Records that a SUBSCRIBE has passed `step`, and so all earlier steps. Returns the workers that
  // the caller must wake.
  Workers pass(Session session, std::uint64_t number, Step step) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::size_t erased = before(Step::kSent).erase({session, number});
    if (step == Step::kConfirmed) erased += before(step).erase({session, number});
    any_ = !before(Step::kConfirmed).empty();
    return erased != 0 ? std::exchange(waiting_, 0) : 0;
  }

  // Whether the session's SUBSCRIBEs have all passed `step`, up to the one for which latest()
  // returned `seen`. If not, the next pass() returns `worker` (0 to 63) among those to wake.
  bool has_passed(Session session, std::uint32_t seen, Step step, unsigned worker) {
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto oldest = before(step).lower_bound({session, 0});
    if (oldest == before(step).end() || oldest->first != session) return true;
    if (static_cast<std::int32_t>(static_cast<std::uint32_t>(oldest->second) - seen) > 0)
      return true;
    waiting_ |= Workers{1} << worker;
    return false;
  }

 private:
  using Numbers = std::set<std::pair<Session, std::uint64_t>>;
  Numbers& before(Step step) { return before_[static_cast<std::size_t>(step)]; }

  std::mutex mutex_;
  std::array<Numbers, 2> before_;  // by Step: the SUBSCRIBEs that have yet to pass it
  Workers waiting_ = 0;
  std::atomic<std::uint64_t> latest_{0};
  std::atomic<bool> any_{false};
};

}  // namespace azimuth
