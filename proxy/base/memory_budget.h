// Decides when the clients' memory is counted, and who is disconnected for it (I8).
//
// All workers together keep to two limits:
//   - What the process holds for clients fits limits.buffered_bytes_max.
//   - With what the kernel holds in their sockets, it fits 60 % of the control group's or the
//     machine's memory. Clients that make progress may take it to 70 %.
// Small clients are never disconnected, and leave the others at least an eighth of each limit.
// Well before a limit, memory is tight(), and clients are slowed down.
//
// That memory changes only when bytes pass. So a worker counts its clients anew whenever its part
// of a sixteenth of the limit has passed, and a request pays for no more than one addition. Above a
// limit, the largest holders of the whole node must go, each at the hands of its own worker.
//
// Each worker owns a MemoryBudget. They share the MemoryBoard, under its lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <vector>

namespace azimuth {

// What one client takes, in bytes.
struct ClientMemory {
  uint32_t client = 0;  // its index in its worker
  uint64_t bytes = 0;
  uint64_t socket_bytes = 0;  // that wait in the kernel; known only if measures() says so
  uint32_t sockets = 1;
  uint32_t traffic = 0;     // any number that changes when it sends or reads
  bool unfinished = false;  // it has replies to read, or the rest of a request to send
};

// The workers' latest counts.
struct MemoryBoard {
  struct Holder {
    uint64_t bytes = 0, socket_bytes = 0;
    uint32_t client = 0;
    unsigned worker = 0;
    bool stalled = false;
  };
  struct Count {
    uint64_t bytes = 0, socket_bytes = 0, sockets = 0;
    std::vector<Holder> holders;  // all but the small clients
    bool asked = false;           // to count again, and has not yet
  };
  std::mutex mutex;
  std::vector<Count> counts;  // by worker
  // Returns free memory to the system if more than so many bytes are resident. May be unset.
  std::function<void(uint64_t resident_bytes_max)> trim_heap;
};

// Whether a few hundred sockets of the kernel's usual size would fill a control group or machine.
constexpr bool needs_small_sockets(uint64_t memory_bytes) {
  return memory_bytes <= uint64_t{1} << 29U;
}

class MemoryBudget {
 public:
  struct Limits {
    uint64_t buffered_bytes = 0;
    uint64_t memory_bytes = UINT64_MAX;  // of the control group or the machine
    size_t workers = 1;
  };
  // A worker's clients.
  class Holders {
   public:
    // Calls add() for each client, with `socket_bytes` if measures() asks for them.
    virtual void count_memory() = 0;
    // Sends what can be sent, and frees what disconnected clients have left.
    virtual void release_memory() = 0;
    virtual void disconnect_holder(uint32_t client, uint64_t bytes) = 0;
    // Has that worker call enforce() soon.
    virtual void ask_to_count(unsigned worker) = 0;

   protected:
    ~Holders() = default;
  };

  MemoryBudget(MemoryBoard& board, unsigned worker) : board_(board), worker_(worker) {}

  // So many bytes have been received, made, sent from a buffer, or freed.
  void note(size_t bytes) { passed_ += bytes; }
  bool due() const { return passed_ >= due_at_; }
  // Counts, and disconnects until the limits hold. Call it when due(), and every 100 ms. While the
  // node is an eighth above a limit, it waits up to 100 ms for other workers to do their part.
  void enforce(Holders& holders, const Limits& limits, uint64_t now_ms);
  bool measures(const ClientMemory& use) const;
  void add(const ClientMemory& use);

  // Both by the last count: what this worker's clients hold; the node is near a limit.
  uint64_t bytes() const { return count_.bytes; }
  bool tight() const { return tight_; }

 private:
  // What is remembered of each client.
  struct Seen {
    uint32_t traffic = 0;
    uint32_t moved_ms = 0;  // when `traffic` was found changed; it wraps
    uint32_t socket_bytes = 0;
    bool measured = false;  // since `traffic` last changed
  };
  struct Verdict {
    uint64_t bytes = 0, kernel_bytes = 0;      // of the node
    std::vector<MemoryBoard::Holder> leavers;  // of all workers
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
  uint64_t measured_at_ = 0, measured_ms_ = 0;  // `passed_` and the time, at the last measuring
  uint64_t peak_bytes_ = 0, peak_ms_ = 0;       // since free memory was last returned
  MemoryBoard::Count count_;
  std::vector<Seen> seen_;  // by client
};

}  // namespace azimuth
