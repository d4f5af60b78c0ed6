#include "proxy/redis/refused_multi.h"

namespace azimuth {
namespace {

// The index behind the last queued request of the transaction whose MULTI is at `multi`.
size_t end_of_transaction(RequestQueue& queue, size_t multi) {
  size_t end = multi + 1;
  for (size_t i = end; i < queue.size() && !queue[end - 1].ends_transaction(); ++i) {
    if (queue[i].bound) end = i + 1;
  }
  return end;
}

}  // namespace

bool judge_multi(RequestQueue& queue, size_t multi, const std::function<bool()>& stops_exec) {
  const size_t last = end_of_transaction(queue, multi) - 1;
  if (last != multi && (queue[last].is_aborted_exec() || stops_exec()))
    queue[multi].must_pass = true;
  return queue[multi].must_pass || !queue[last].ends_transaction();
}

uint64_t guard_multi(RequestQueue& queue, const std::function<bool()>& stops_exec) {
  for (size_t i = 0; i < queue.size(); ++i) {
    if (queue[i].answered()) continue;
    if (queue[i].opens_transaction() ? judge_multi(queue, i, stops_exec)
                                     : queue[i].is_aborted_exec())
      return queue.place_of(i + 1);
  }
  return RequestQueue::kNoFence;
}

size_t dissolve_transaction(RequestQueue& queue) {
  const size_t end = end_of_transaction(queue, 0);
  for (size_t i = 1; i < end; ++i) queue[i].bound = false;
  return end;
}

}  // namespace azimuth
