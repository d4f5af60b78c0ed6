// Helpers for the tests of proxy/redis. They build typical entries of a RequestQueue, and collect
// the bytes that the queue sends in a string instead of writing them to a socket.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "proxy/redis/request_queue.h"

namespace azimuth::queue_stage {

inline Entry command(CommandId id, Topic topic = Topic::kNone, uint32_t client = 1) {
  Entry entry;
  entry.client = {client, 0};
  entry.command = static_cast<uint16_t>(id);
  entry.topic = topic;
  return entry;
}

inline Entry a_read(uint32_t client = 1) {
  Entry entry = command(CommandId::kGet, Topic::kNone, client);
  entry.repeatable = true;
  return entry;
}

inline Entry a_write(uint32_t client = 1) {
  Entry entry = command(CommandId::kSet, Topic::kNone, client);
  entry.write = true;
  return entry;
}

inline Entry in_multi(Entry entry) {
  entry.bound = true;
  return entry;
}

inline Entry with_quorum(Entry entry) {
  entry.quorum = true;
  return entry;
}

inline Entry a_multi() { return in_multi(command(CommandId::kMulti, Topic::kBegin)); }
inline Entry an_exec() { return in_multi(command(CommandId::kExec, Topic::kExec)); }

inline std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

// A RequestQueue without a socket. The queue never parses requests, so tests use short texts such
// as "set;" instead of RESP.
struct Queued {
  CopyBudget budget;
  RequestQueue queue{budget};

  void push(const Entry& entry, std::string_view bytes, bool keep = true) {
    queue.push(entry, {}, bytes, keep);
  }
  // Simulates a write to the socket, and returns the bytes written. It stops at the byte offset
  // `limit`, or earlier at queue.fence(), the offset from which requests are held back.
  std::string send(uint64_t limit = RequestQueue::kNoFence) {
    limit = std::min(limit, queue.fence());
    std::string bytes;
    iovec piece{};
    while (queue.taken() < limit && queue.fill(&piece, 1) == 1) {
      const size_t size = std::min<uint64_t>(piece.iov_len, limit - queue.taken());
      bytes.append(static_cast<const char*>(piece.iov_base), size);
      queue.took(size);
    }
    return bytes;
  }
  // Removes and returns the oldest request, as if Redis had answered it.
  Entry pop() {
    const Entry entry = queue.front();
    queue.pop();
    return entry;
  }
};

}  // namespace azimuth::queue_stage
