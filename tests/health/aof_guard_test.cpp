// Tests when azimuth holds `appendonly yes` back from a Redis that has restarted without its AOF.
#include "health/config/aof_guard.h"

#include "tests/catch.h"

namespace azimuth::aof_guard_test {
namespace {

using config::append_only;
using config::Memory;

// A member whose Redis has `appendonly no` in its file.
struct Member {
  config::Store store;
  config::AofGuard guard{store.record, store.memory};

  Member() { store.memory.set(append_only(), &Memory::Entry::filed, config::hash_of("no")); }

  void order(const char* value) {
    const config::RecordVersion version = store.record.next_version(1);
    store.record.put(append_only(), {value, version, version});
  }
};

}  // namespace

TEST_CASE("an AOF that was not loaded is replaced only in the epoch that has its writes") {
  Member member;
  member.guard.update(true, 4, true);
  bool is_covered = false;
  std::uint64_t epoch = 4;
  SECTION("the primary has stayed") { is_covered = true; }
  SECTION("there was an election") { epoch = 5; }
  SECTION("the member has led one side of a split") { member.guard.update(true, 9, false); }
  member.guard.on_started_without();
  member.guard.update(false, epoch, false);
  CHECK(member.guard.holds());
  member.guard.update(false, epoch, true);
  CHECK(member.guard.holds() == !is_covered);
}

TEST_CASE("only an appendonly no from after the restart gives the AOF up") {
  Member member;
  member.order("no");
  member.guard.update(true, 4, false);
  member.guard.on_started_without();
  member.guard.update(false, 5, true);
  CHECK(member.guard.holds());
  member.order("no");
  member.guard.update(false, 5, true);
  CHECK_FALSE(member.guard.holds());
}

TEST_CASE("an AOF that the operator has turned off is not guarded") {
  Member member;
  SECTION("by CONFIG SET") {
    member.guard.update(true, 4, false);
    member.guard.update(false, 4, false);
  }
  SECTION("in Redis's file") {
    member.store.memory.set(append_only(), &Memory::Entry::filed, config::hash_of("yes"));
    member.guard.update(true, 4, false);
  }
  member.guard.on_started_without();
  CHECK_FALSE(member.guard.holds());
}

TEST_CASE("an AOF that the last release has turned on is guarded") {
  Member member;
  member.store.memory.set(append_only(), {{1, 1}, config::hash_of("yes"), config::hash_of("no")});
  member.guard.on_started_without();
  member.guard.update(false, 1, true);
  CHECK(member.guard.holds());
}

TEST_CASE("the guard's state is synced to disk before the AOF is turned on") {
  Member member;
  const auto save = [&] {
    config::Save begun = member.store.begin_save({});
    member.store.end_save(true);
    return begun;
  };
  const std::string first = save().bytes;
  member.guard.on_switching_on();
  const config::Save second = save();
  CHECK((second.durable && !second.replaces));
  Result<config::Store> loaded = config::Store::load(first + second.bytes, {});
  REQUIRE(loaded.ok());
  config::AofGuard guard(loaded->record, loaded->memory);
  guard.on_started_without();
  CHECK(guard.holds());
}

}  // namespace azimuth::aof_guard_test
