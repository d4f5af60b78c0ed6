// At the primary's node: how far Redis has written, and how far each voter's tunnel has read
// (health/replication/tunnel_priority.h). A tunnel's worker need not be the one that has the
// writers, so all threads share this. Times are on the clock of uv_now().
//
// Invariants: the control thread sets the primary's offset. A row has one writer, the worker that
// took it. A reader may see a row half changed, which only misjudges one turn.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>

#include "conf/limits.h"

namespace azimuth {

class TunnelBoard {
 public:
  // Until `until_ms`, what Redis has written beyond `offset` counts.
  struct Backlog {
    std::atomic<std::uint64_t> offset{0}, until_ms{0};
  };
  struct Row {
    std::atomic<bool> taken{false};
    Backlog blames_worker, holds_writes;
  };
  struct GiveBack {
    void operator()(Row* row) const {
      row->blames_worker.until_ms = row->holds_writes.until_ms = 0;
      row->taken = false;
    }
  };
  using Place = std::unique_ptr<Row, GiveBack>;

  // Returns null if all rows are taken.
  Place take() const {
    for (Row& row : rows_) {
      if (!row.taken.exchange(true)) return Place(&row);
    }
    return nullptr;
  }

  void set_written(std::uint64_t offset) { written_.store(offset, std::memory_order_relaxed); }
  // Returns the bytes that Redis has written beyond `offset`.
  std::uint64_t beyond(std::uint64_t offset) const {
    const std::uint64_t written = written_.load(std::memory_order_relaxed);
    return written - std::min(written, offset);
  }

  // Return the largest backlog in bytes that is the workers' doing, and that may hold writes.
  std::uint64_t workers_backlog(std::uint64_t now_ms) const {
    return backlog(&Row::blames_worker, now_ms);
  }
  std::uint64_t urgent_backlog(std::uint64_t now_ms) const {
    return backlog(&Row::holds_writes, now_ms);
  }

 private:
  std::uint64_t backlog(Backlog Row::* kind, std::uint64_t now_ms) const {
    std::uint64_t least = UINT64_MAX;
    for (const Row& row : rows_) {
      const Backlog& each = row.*kind;
      if (now_ms < each.until_ms.load()) least = std::min(least, each.offset.load());
    }
    return beyond(least);
  }

  std::atomic<std::uint64_t> written_{0};
  // A voter's new tunnel may open before its old one has ended.
  mutable std::array<Row, 2 * kVotersMax> rows_;
};

}  // namespace azimuth
