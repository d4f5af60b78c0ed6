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

uint64_t guard_multi(RequestQueue& queue, const std::function<bool()>& stops_exec) {
  for (size_t i = 0; i < queue.size(); ++i) {
    Entry& multi = queue[i];
    if (!multi.opens_transaction() || multi.answered()) continue;
    const size_t last = end_of_transaction(queue, i) - 1;
    if (last != i && (queue[last].is_aborted_exec() || stops_exec())) multi.must_pass = true;
    if (multi.must_pass) return queue.place_of(i + 1);
  }
  return RequestQueue::kNoFence;
}

size_t dissolve_transaction(RequestQueue& queue) {
  const size_t end = end_of_transaction(queue, 0);
  for (size_t i = 1; i < end; ++i) queue[i].bound = false;
  return end;
}

}  // namespace azimuth
