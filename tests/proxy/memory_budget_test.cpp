// Tests which clients are disconnected when the clients of all workers together exceed the memory
// limit.
#include "proxy/base/memory_budget.h"

#include <map>
#include <set>
#include <vector>

#include "conf/limits.h"
#include "tests/catch.h"

namespace azimuth::memory_budget_test {

using Indexes = std::set<uint32_t>;

// Simulates the clients of one worker. Two workers share a memory limit of 64 MiB.
struct Crowd final : MemoryBudget::Holders {
  Crowd(MemoryBoard& board, unsigned worker) : budget(board, worker) {}

  void hold(uint32_t client, uint64_t bytes, bool unfinished = false) {
    clients[client] = {
        .client = client, .bytes = bytes, .traffic = ++traffic, .unfinished = unfinished};
  }
  void enforce(uint64_t now_ms = 1000) { budget.enforce(*this, limits, now_ms); }

  void count_memory() override {
    for (auto [index, use] : clients) {
      if (budget.measures(use)) {
        measured.insert(index);
      } else {
        use.socket_bytes = 0;
      }
      budget.add(use);
    }
  }
  void release_memory() override {
    for (const uint32_t index : sendable) clients.erase(index);
  }
  void disconnect_holder(uint32_t client, uint64_t) override {
    clients.erase(client);
    gone.insert(client);
  }
  void ask_to_count(unsigned worker) override { asked.push_back(worker); }

  MemoryBudget budget;
  MemoryBudget::Limits limits{.buffered_bytes = 64 * kMiB, .workers = 2};
  std::map<uint32_t, ClientMemory> clients;
  Indexes gone, sendable, measured;
  std::vector<unsigned> asked;
  uint32_t traffic = 0;
};

struct TwoWorkers {
  MemoryBoard board;
  Crowd one{board, 0}, two{board, 1};
};

TEST_CASE_METHOD(TwoWorkers, "the largest holders go at once, and no more than is needed") {
  for (uint32_t i = 1; i <= 13; ++i) one.hold(i, i * kMiB);
  one.enforce();
  CHECK(one.gone == Indexes{11, 12, 13});
  CHECK(one.budget.bytes() == 55 * kMiB);
  CHECK(one.budget.tight());
}

TEST_CASE_METHOD(TwoWorkers, "the worker that finds the excess leaves it to the one that has it") {
  one.hold(1, 50 * kMiB);
  one.enforce();
  two.hold(1, 20 * kMiB);
  two.enforce();
  two.enforce();
  CHECK(two.gone.empty());
  CHECK(two.asked == std::vector<unsigned>{0});

  SECTION("which disconnects it") {
    one.enforce();
    CHECK(one.gone == Indexes{1});
  }
  SECTION("unless it has shrunk meanwhile") {
    one.hold(1, 40 * kMiB);
    one.enforce();
    CHECK(one.gone.empty());
  }
}

TEST_CASE_METHOD(TwoWorkers, "a stalled crowd goes before a client that is busy with more") {
  for (uint32_t i = 1; i <= 60; ++i) one.hold(i, kMiB, true);
  one.hold(0, 2 * kMiB);  // models an idle client with many subscriptions
  one.enforce(1000);
  one.hold(99, 8 * kMiB, true);
  one.enforce(1000 + kStandsStillMs);
  CHECK(one.gone == Indexes{1, 2, 3, 4, 5, 6});

  one.hold(99, 30 * kMiB, true);
  one.enforce(2000);
  CHECK(one.gone == Indexes{1, 2, 3, 4, 5, 6, 99});
}

TEST_CASE_METHOD(TwoWorkers, "small clients stay, and so do those whose replies can be sent") {
  for (uint32_t i = 1; i <= 10'000; ++i) one.hold(i, 8 * kKiB, true);
  one.hold(0, 100 * kMiB);
  one.sendable = {0};
  one.enforce();
  CHECK(one.gone.empty());
}

TEST_CASE_METHOD(TwoWorkers, "the sockets' buffers count against the control group alone") {
  for (uint32_t i = 1; i <= 30; ++i) one.clients[i] = {.client = i, .socket_bytes = 4 * kMiB};
  one.budget.note(120 * kMiB);
  one.enforce();
  CHECK(one.gone.empty());
  one.limits.memory_bytes = 128 * kMiB;
  one.enforce();
  CHECK(one.clients.size() == 19);
}

TEST_CASE_METHOD(TwoWorkers, "for their sockets, clients that read go later than stalled ones") {
  one.limits.memory_bytes = 100 * kMiB;
  const auto read = [&](uint32_t first, uint32_t last, uint64_t now_ms) {
    for (uint32_t i = first; i <= last; ++i)
      one.clients[i] = {.client = i, .socket_bytes = 4 * kMiB, .traffic = ++one.traffic};
    one.budget.note(64 * kMiB);
    one.enforce(now_ms);
  };
  read(1, 16, 1000);
  CHECK(one.gone.empty());
  CHECK(one.budget.tight());
  read(2, 16, 2000);
  CHECK(one.gone == Indexes{1});
  read(2, 30, 3000);
  CHECK(one.clients.size() == 17);
}

TEST_CASE_METHOD(TwoWorkers, "small clients that fill the limit leave the others an eighth") {
  for (uint32_t i = 10; i < 10'000; ++i) one.hold(i, 8 * kKiB);
  one.hold(1, 3 * kMiB);
  one.enforce();
  CHECK_FALSE(one.budget.tight());
  one.hold(2, 4 * kMiB);
  one.enforce();
  CHECK(one.gone.empty());
  one.hold(3, 2 * kMiB);
  one.enforce();
  CHECK(one.gone == Indexes{2});
}

TEST_CASE_METHOD(TwoWorkers, "the kernel is not asked again about an idle client's empty socket") {
  one.limits.memory_bytes = 128 * kMiB;
  for (uint32_t i = 1; i <= 3; ++i) one.hold(i, 0);
  one.clients[2].socket_bytes = kKiB;
  one.budget.note(64 * kMiB);
  one.enforce();
  one.measured.clear();
  one.hold(3, 0);
  one.enforce();
  CHECK(one.measured.empty());
  one.budget.note(64 * kMiB);
  one.enforce();
  CHECK(one.measured == Indexes{2, 3});
}

TEST_CASE_METHOD(TwoWorkers, "a count is due after a worker's part of a sixteenth of the limit") {
  one.enforce();
  one.budget.note(2 * kMiB - 1);
  CHECK_FALSE(one.budget.due());
  one.budget.note(1);
  CHECK(one.budget.due());
}

TEST_CASE_METHOD(TwoWorkers, "freed memory goes back after a second, also while others are busy") {
  int trims = 0;
  board.trim_heap = [&](uint64_t resident_bytes_max) { trims += resident_bytes_max == 0 ? 1 : 0; };
  one.hold(1, 40 * kMiB);
  one.enforce(1000);
  one.hold(1, kMiB);
  one.enforce(1900);
  CHECK(trims == 0);
  one.enforce(2000);
  one.enforce(9000);
  CHECK(trims == 1);
}

}  // namespace azimuth::memory_budget_test
