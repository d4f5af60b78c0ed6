// The budget for copies of requests, and how a RequestQueue draws on it.
#include "proxy/redis/copy_budget.h"

#include <deque>
#include <string>

#include "proxy/redis/salvage.h"
#include "tests/catch.h"
#include "tests/proxy/queue_stage.h"

namespace azimuth::queue_stage::copy_budget_test {
namespace {

TEST_CASE("the budget for copies follows the node's limits") {
  CopyBudget budget;
  budget.set_limit(512 * kMiB, UINT64_MAX, 1);
  CHECK(budget.limit() == 64 * kMiB);
  budget.set_limit(512 * kMiB, UINT64_MAX, 4);
  CHECK(budget.limit() == 16 * kMiB);
  budget.set_limit(512 * kMiB, 256 * kMiB, 1);
  CHECK(budget.limit() == 16 * kMiB);
  budget.set_limit(16 * kMiB, UINT64_MAX, 4);
  CHECK(budget.limit() == kCopyBudgetBytesMin);
}

TEST_CASE("I8: greedy clients leave room in the budget for copies") {
  CopyBudget budget;
  const size_t size = GENERATE(size_t{100}, size_t{5000}, size_t{200'000});
  while (budget.room(0) >= size) budget.take(0, size);
  CHECK(budget.used() <= budget.limit() / 2);
  CHECK(budget.used() > budget.limit() / 2 - size);
  CHECK(budget.room(1) >= budget.limit() / 4);
  for (uint32_t client = 1; client < 1000; ++client) {
    while (budget.room(client) >= size) budget.take(client, size);
  }
  CHECK(budget.used() <= budget.limit() + 1000 * CopyBudget::kOwnBytes);
  CHECK(budget.room(1000) >= std::max(size / 2, CopyBudget::kOwnBytes));
  budget.take(1000, CopyBudget::kOwnBytes);
  CHECK_FALSE(budget.is_overdrawn(1000));
}

TEST_CASE("a charge counts once for each object that holds it") {
  CopyBudget budget;
  {
    CopyCharge first(budget, 1, 100);
    const CopyCharge copied = first;
    CopyCharge moved = std::move(first);
    CHECK(budget.used() == 200);
    moved = CopyCharge(budget, 1, budget.limit() / 2);
    CHECK(budget.is_overdrawn(1));
    CHECK_FALSE(budget.is_overdrawn(2));
  }
  CHECK(budget.used() == 0);
}

TEST_CASE_METHOD(Queued, "I8: copies refer to receive blocks only while little is wasted") {
  std::deque<BlockRef> blocks;
  for (int i = 0; i < 100; ++i) {
    const std::string received(kReceiveBlockBytes, static_cast<char>(i));
    const BlockRef& block = blocks.emplace_back(copy_to_block(received));
    queue.push(a_write(), block, {block->data(), 5000}, true);
    send();
  }
  const auto held =
      std::ranges::count_if(blocks, [](const BlockRef& each) { return !each.unique(); });
  CHECK(held > 0);
  CHECK(static_cast<size_t>(held) * (kReceiveBlockBytes - 5000) <= budget.limit() / 4);
  for (int i = 0; i < 100; ++i, queue.pop())
    CHECK(queue.copy_of_front() == std::string(5000, static_cast<char>(i)));
  CHECK(std::ranges::all_of(blocks, &BlockRef::unique));
  CHECK(budget.used() == 0);
  CHECK(budget.slack() == 0);
}

struct Unfinished : Queued {
  std::string arrived;

  Unfinished() {
    push(a_write(), "");
    queue.set_unfinished(true);
    for (const size_t size : {10U, 1000U, 100U, 70'000U, 1U}) {
      const std::string piece(size, static_cast<char>('a' + size % 26));
      const BlockRef block = copy_to_block(piece);
      queue.add_to_last(block, {block->data(), size});
      arrived += piece;
    }
    send();
  }
};

TEST_CASE_METHOD(Unfinished, "a request that arrives in pieces") {
  SECTION("shows its copy only when it is whole") {
    CHECK(queue.copy_of_front().empty());
    queue.set_unfinished(false);
    CHECK(queue.copy_of_front() == arrived);
  }
  SECTION("is sent again as far as it has arrived") {
    const std::vector<Salvaged> all = salvage(queue, {.last_streams = true});
    CHECK(all.at(0).unfinished);
    CHECK(all.at(0).bytes == arrived);
  }
  SECTION("I6: is not sent again once it has been sent whole") {
    queue.set_unfinished(false);
    CHECK(salvage(queue, {}).at(0).entry.canned == Canned::kUncertain);
  }
  SECTION("loses its copy when a part is spliced") {
    queue.add_to_last({}, {}, 100);
    CHECK(budget.used() == 0);
    CHECK(salvage(queue, {.last_streams = true}).at(0).entry.canned == Canned::kNotSent);
  }
  queue.take_all();
  CHECK(budget.used() == 0);
  CHECK(budget.slack() == 0);
}

}  // namespace
}  // namespace azimuth::queue_stage::copy_budget_test
