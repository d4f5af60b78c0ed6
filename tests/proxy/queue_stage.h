// For tests of the parts in proxy/redis: typical entries, and a queue whose socket is a string.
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

// The queue never parses requests, so tests write them as "set;".
struct Queued {
  RequestQueue queue;

  void push(const Entry& entry, std::string_view bytes, bool keep = true) {
    queue.push(entry, {}, bytes, keep);
  }
  // Sends up to the place `limit` or the fence, and returns the bytes that left.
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
  // Redis answers the oldest request.
  Entry pop() {
    const Entry entry = queue.front();
    queue.pop();
    return entry;
  }
};

}  // namespace azimuth::queue_stage
