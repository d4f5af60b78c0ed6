// Tests the limit of a replica's output buffer, and the memory that it may take.
#include "health/redis/replica_buffer.h"

#include <format>

#include "tests/catch.h"

namespace azimuth::replica_buffer_test {
namespace {

ReplicaLimit limit_at(std::uint64_t data_mib, std::uint64_t spare_mib, ReplicaLimit present = {}) {
  return replica_limit_for(present, {data_mib * kMiB, spare_mib * kMiB}, 1);
}

TEST_CASE("a replica's buffer follows the data, within the spare memory, and has no time limit") {
  CHECK(limit_at(1, 20'000).hard_bytes == 1024 * kMiB);
  CHECK(limit_at(4000, 20'000).hard_bytes == 8000 * kMiB);
  CHECK(limit_at(25'000, 20'000).hard_bytes == 20'000 * kMiB);
  CHECK(limit_at(25'000, 20'000).soft_bytes == 0);
  CHECK(replica_limit_for({}, {kMiB, 1000 * kMiB}, 2).hard_bytes == 500 * kMiB);
  const ReplicaLimit own = limit_at(4000, 20'000);
  CHECK(limit_at(4100, 20'000, own) == own);
  CHECK(limit_at(4000, 100, own) == ReplicaLimit{});
}

TEST_CASE("only azimuth's own replica limit is replaced, and hidden from other members") {
  const auto setting = [](const ReplicaLimit& limit) {
    return "normal 0 0 0 " + limit.text() + " pubsub 5 4 3";
  };
  const ReplicaLimit written{1024 * kMiB, 0, 0};
  CHECK(limit_at(25'000, 20'000, written) == written);
  CHECK(without_own_limit(setting(written)) == setting(written));
  CHECK(without_own_limit(setting(limit_at(1, 20'000))) == setting({}));
  for (const char* const bad : {"", "normal 0 0 0", "slave 1 2", "slave 1 x 3"})
    CHECK_FALSE(ReplicaLimit::in(bad));
}

TEST_CASE("half of the free memory can be spared, however full the buffers are") {
  const auto room = [](int maxmemory, std::uint64_t usable) {
    const std::string info = std::format(
        "total_system_memory:10000\r\nused_memory:2700\r\nmem_clients_slaves:600\r\n"
        "mem_replication_backlog:100\r\nmaxmemory:{}\r\nmaxmemory_policy:noeviction\r\n",
        maxmemory);
    return memory_room(InfoFields(info), usable);
  };
  CHECK(room(0, 0).spare_bytes == 4000);
  CHECK(room(0, 1000).spare_bytes == 0);
  CHECK(room(3000, 0).spare_bytes == 1500);
  CHECK(room(3000, 8000).spare_bytes == 3000);
  CHECK(room(3000, 8000).spare_backlog_bytes == 500);
}

TEST_CASE("a full cache has no memory to spare for its backlog") {
  const InfoFields info(
      "total_system_memory:10000\r\nused_memory:3000\r\nmaxmemory:3000\r\n"
      "maxmemory_policy:allkeys-lru\r\n");
  CHECK(memory_room(info, 8000).spare_backlog_bytes == 0);
}

TEST_CASE("a cache's data, a fork and a replica's buffer fit its container together") {
  const std::uint64_t container = kMiB * GENERATE(128U, 512U, 1024U, 2048U, 8192U, 65'536U);
  const std::uint64_t maxmemory = container / 100 * 40;
  const InfoFields info(std::format(
      "total_system_memory:{}\r\nused_memory:{}\r\nmaxmemory:{}\r\nmaxmemory_policy:{}\r\n",
      4 * container, GENERATE(true, false) ? maxmemory : kMiB, maxmemory,
      GENERATE("allkeys-lru", "volatile-lru")));
  const ReplicaLimit limit = replica_limit_for({}, memory_room(info, container), 1);
  CHECK(2 * maxmemory + limit.hard_bytes <= container);
  CHECK(limit.hard_bytes >= std::min(container / 10, 1024 * kMiB));
}

TEST_CASE("a cache that leaves no room for a fork still has a buffer for its replicas") {
  const auto limit_in = [](std::uint64_t container) {
    const InfoFields info(std::format(
        "total_system_memory:{0}\r\nmaxmemory:{0}\r\nmaxmemory_policy:allkeys-lru\r\n", container));
    return replica_limit_for({}, memory_room(info, container), 1);
  };
  CHECK(limit_in(1000 * kMiB).hard_bytes == 100 * kMiB);
  CHECK(limit_in(10'000 * kMiB) == ReplicaLimit{});
}

TEST_CASE("I14: a Redis whose memory limit is unknown does not count on the machine's memory") {
  const MemoryRoom room =
      memory_room(InfoFields("total_system_memory:64000000000\r\nused_memory:1200000000\r\n"), 0);
  CHECK(room.spare_bytes == 300'000'000);
  CHECK(room.spare_backlog_bytes == 120'000'000);
}

}  // namespace
}  // namespace azimuth::replica_buffer_test
