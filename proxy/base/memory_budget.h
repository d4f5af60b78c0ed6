// Decides when the clients' memory is counted, and which clients are disconnected to keep it
// bounded (invariant I8).
//
// All workers together keep to two limits:
//   - The memory that the process holds for clients stays within limits.buffered_bytes_max.
//   - That memory plus the kernel's socket buffers stays within 60 % of the cgroup's or the
//     machine's memory. Clients that are actively sending or reading may raise the sum to 70 %.
// Clients that hold only a few KiB are never disconnected. However much those small clients use in
// total, the larger clients may always use an eighth of each limit. Well before a limit, memory is
// tight(), and clients are slowed down.
//
// Clients' memory changes only with traffic. So a worker recounts its clients after every limit /
// (16 * workers) bytes of traffic, and a request costs only one addition. Above a limit, the
// largest clients of the whole node are disconnected, each by its own worker.
//
// Each worker owns a MemoryBudget. They share the MemoryBoard, under its lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <vector>

namespace azimuth {

// One client's memory use, in bytes.
struct ClientMemory {
  uint32_t client = 0;  // the client's index in its worker
  uint64_t bytes = 0;
  uint64_t socket_bytes = 0;  // bytes in kernel buffers; set only if measures() is true
  uint32_t sockets = 1;
  uint32_t traffic = 0;     // any number that changes when the client sends or reads
  bool unfinished = false;  // the client has unread replies or a partly sent request
};

// Holds each worker's latest count of its clients' memory, so that any worker can compute the
// node's total.
struct MemoryBoard {
  struct Holder {
    uint64_t bytes = 0, socket_bytes = 0;
    uint32_t client = 0;
    unsigned worker = 0;
    bool stalled = false;
  };
  struct Count {
    uint64_t bytes = 0, socket_bytes = 0, sockets = 0;
    std::vector<Holder> holders;  // the clients that hold enough memory to be disconnected for it
    bool asked = false;           // the worker was asked to recount, and has not done so yet
  };
  std::mutex mutex;
  std::vector<Count> counts;  // by worker
  // Returns free memory to the system if more than `resident_bytes_max` is resident. May be unset.
  std::function<void(uint64_t resident_bytes_max)> trim_heap;
};

// Returns true if the control group or machine has so little memory that a few hundred sockets with
// the kernel's default buffer sizes would fill it.
constexpr bool needs_small_sockets(uint64_t memory_bytes) {
  return memory_bytes <= uint64_t{1} << 29U;
}

class MemoryBudget {
 public:
  struct Limits {
    uint64_t buffered_bytes = 0;
    uint64_t memory_bytes = UINT64_MAX;  // the memory of the control group or the machine
    size_t workers = 1;
  };
  // The interface through which the budget measures and disconnects a worker's clients.
  class Holders {
   public:
    // Must call MemoryBudget::add() for each client. `socket_bytes` must be filled in for the
    // clients for which MemoryBudget::measures() returns true.
    virtual void count_memory() = 0;
    // Flushes pending output, and frees the memory of disconnected clients.
    virtual void release_memory() = 0;
    virtual void disconnect_holder(uint32_t client, uint64_t bytes) = 0;
    // Makes `worker` call enforce() soon.
    virtual void ask_to_count(unsigned worker) = 0;

   protected:
    ~Holders() = default;
  };

  MemoryBudget(MemoryBoard& board, unsigned worker) : board_(board), worker_(worker) {}

  // Records that `bytes` were received, generated, sent from a buffer, or freed.
  void note(size_t bytes) { passed_ += bytes; }
  bool due() const { return passed_ >= due_at_; }
  // Counts the clients' memory, and disconnects clients until the limits hold. Call when due(), and
  // every 100 ms. If the node exceeds a limit by an eighth, this blocks for up to 100 ms while
  // other workers disconnect their clients.
  void enforce(Holders& holders, const Limits& limits, uint64_t now_ms);
  bool measures(const ClientMemory& use) const;
  void add(const ClientMemory& use);

  // As of the last count, bytes() is the memory of this worker's clients, and tight() says whether
  // the node is near a limit.
  uint64_t bytes() const { return count_.bytes; }
  bool tight() const { return tight_; }

 private:
  // The state that is kept for each client from one count to the next.
  struct Seen {
    uint32_t traffic = 0;
    uint32_t moved_ms = 0;  // when `traffic` was last seen to change; wraps around
    uint32_t socket_bytes = 0;
    bool measured = false;  // `socket_bytes` was measured since `traffic` last changed
  };
  struct Verdict {
    uint64_t bytes = 0, kernel_bytes = 0;      // totals for the whole node
    std::vector<MemoryBoard::Holder> leavers;  // the clients to disconnect, on all workers
    std::vector<unsigned> to_ask;
    bool tight = false, above_with_kernel = false, far_above = false;
  };

  Verdict count(Holders& holders, const Limits& limits, bool measures);
  void return_memory(const Verdict& verdict, const Limits& limits);

  uint64_t passed_ = 0;
  uint64_t due_at_ = 0;
  bool tight_ = false;
  bool measures_ = false;
  MemoryBoard& board_;
  const unsigned worker_;
  uint64_t now_ms_ = 0;
  // The value of `passed_`, and the time, when the socket buffers were last measured.
  uint64_t measured_at_ = 0, measured_ms_ = 0;
  // `peak_bytes_` is the highest memory use of this worker's clients since free memory was last
  // returned to the system. `peak_ms_` is the time at which their use was last near that peak.
  uint64_t peak_bytes_ = 0, peak_ms_ = 0;
  MemoryBoard::Count count_;
  std::vector<Seen> seen_;  // by client
};

}  // namespace azimuth
