// Which addresses a member remembers across a restart, and when it does not use them.
#include "health/gossip/address_book.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::address_book_test {
namespace {

using Texts = std::vector<std::string>;
constexpr std::uint32_t kFounding = 7;

NodeRecord member_at(const std::string& id, const std::string& address) {
  NodeRecord record;
  record.id = id;
  record.address = address;
  record.member = true;
  record.founding = kFounding;
  return record;
}

std::string saved_with(const Texts& seeds) {
  const NodeRecord b = member_at("b", "10.0.0.2:7380"), c = member_at("c", "[fd00::3]:7380");
  AddressBook book(seeds, "");
  book.update(kFounding, {&b, &c}, {});
  CHECK(book.missing().empty());
  return book.text();
}

Texts tried(const Texts& seeds, const std::string& saved, std::uint32_t founding = kFounding) {
  AddressBook book(seeds, saved);
  book.update(founding, {}, {});
  return book.missing();
}

}  // namespace

TEST_CASE("saved addresses count only in the same cluster, and without a new seed") {
  const Texts both{"10.0.0.2:7380", "[fd00::3]:7380"};
  CHECK(tried({}, saved_with({})) == both);
  CHECK(tried({"x:1"}, saved_with({"y:1", "x:1"})) == both);
  CHECK(tried({}, saved_with({}), kFounding + 1).empty());
  CHECK(tried({"x:1"}, saved_with({})).empty());
  CHECK(tried({}, saved_with({"x:1"})).empty());
  CHECK(tried({"x:1", "z:1"}, saved_with({"x:1", "y:1"})).empty());
}

TEST_CASE("a torn address book yields no wrong address") {
  const std::string whole = saved_with({});
  for (std::size_t size = 0; size < whole.size(); ++size) {
    for (const std::string& each : tried({}, whole.substr(0, size))) CHECK(each == "10.0.0.2:7380");
  }
}

TEST_CASE("the address book follows a member that moves, and drops one that is out") {
  AddressBook book({}, saved_with({}));
  NodeRecord b = member_at("b", "10.0.0.9:7380");
  Texts left{"[fd00::3]:7380"};
  SECTION("moved") {
    book.update(kFounding, {&b}, {});
    left.insert(left.begin(), b.address);
  }
  SECTION("removed") { book.update(kFounding, {&b}, {"b"}); }
  SECTION("in another cluster") {
    ++b.founding;
    book.update(kFounding, {&b}, {});
  }
  SECTION("a client node") {
    b.member = b.wants_vote = false;
    book.update(kFounding, {&b}, {});
  }
  SECTION("long gone, and without a vote") { book.forget_missing({"c"}); }
  CHECK(tried({}, book.text()) == left);
}

}  // namespace azimuth::address_book_test
