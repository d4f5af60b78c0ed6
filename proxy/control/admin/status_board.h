// The node's latest report, published so that workers can answer AZIMUTH STATUS and INFO without
// waiting for the control thread. StatusBoard also caches the process's facts (memory, CPU time,
// open files), which are slow to read.
//
// Invariants: a published report never changes, and the lock is held only to copy or replace the
// pointer to it. Any thread may call read() and uptime_s(); the rest is for the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/control/admin/status.h"
#include "proxy/group/status/report.h"

namespace azimuth {

class StatusBoard {
 public:
  void publish(NodeReport report) {
    auto fresh = std::make_shared<const NodeReport>(std::move(report));
    const std::lock_guard lock(mutex_);
    report_ = std::move(fresh);
  }

  // Returns a copy of the latest report, with the uptime brought up to date. publish() must have
  // been called at least once.
  NodeReport read() const {
    NodeReport report = *latest();
    report.uptime_s = uptime_s();
    return report;
  }
  uint64_t uptime_s() const { return (monotonic_ns() - started_ns_) / 1'000'000'000; }

  // Updates the cached reading of the process's memory, CPU time and open files. Does nothing if
  // that reading is less than `age_ms_max` old.
  void refresh_facts(uint64_t age_ms_max) {
    const uint64_t now_ms = monotonic_ns() / 1'000'000;
    if (facts_read_ms_ != 0 && now_ms - facts_read_ms_ < age_ms_max) return;
    facts_read_ms_ = now_ms;
    facts_ = read_process_facts();
  }
  const ProcessFacts& facts() const { return facts_; }

 private:
  std::shared_ptr<const NodeReport> latest() const {
    const std::lock_guard lock(mutex_);
    return report_;
  }

  const uint64_t started_ns_ = monotonic_ns();
  ProcessFacts facts_;
  uint64_t facts_read_ms_ = 0;  // when facts_ was last read, or 0 if never
  mutable std::mutex mutex_;
  std::shared_ptr<const NodeReport> report_;
};

}  // namespace azimuth
