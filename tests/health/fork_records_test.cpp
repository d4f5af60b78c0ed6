// Tests which records of forks a member wants, and how it gets, keeps and bounds them.
#include "health/merge/fork_records.h"

#include <string>
#include <vector>

#include "health/merge/news.h"
#include "health/merge/standing.h"
#include "tests/catch.h"

namespace azimuth::merge::fork_records_test {
namespace {

using Points = std::vector<ForkPoint>;

ForkRecord record_at(std::uint64_t offset) {
  return {{"a", offset}, {"a", offset - 1, SharedWrites{2, {7, UINT32_MAX}}}};
}

void pass(ForkRecords& from, ForkRecords& to, Instant now = {}) {
  for (const std::string& message : from.take_messages(now)) to.on_message(message);
}

TEST_CASE("fork records: each lineage that the history has left has one fork") {
  CHECK(forks_in({{1, "a", 0}}, {}).empty());
  // "a" was elected twice, and "c" before it had all of the stream that "b" continued.
  const std::vector<Fork> forks = {{3, "a", 0}, {4, "a", 50}, {5, "b", 100}, {6, "c", 90}};
  CHECK(forks_in(forks, {}) == Points{{"b", 90}, {"a", 90}});
  CHECK(forks_in({{3, "a", 0}}, {3, "z", {2, 70}}) == Points{{"z", 70, 3}});
  CHECK(forks_in({{4, "a", 0}}, {3, "z", {2, 70}}).empty());
  CHECK(forks_in({{3, "a", 0}}, {3, "", Origin::kRestored}).empty());
}

TEST_CASE("fork records: one is told, saved, and given to a member that asks much later") {
  const ForkRecord record = record_at(100);
  ForkRecords maker(""), replica(""), unconcerned(""), returned("");
  replica.want({}, {record.fork});
  maker.add(record);
  for (const std::string& message : maker.take_messages({})) {
    replica.on_message(message);
    unconcerned.on_message(message);
  }
  CHECK_FALSE(unconcerned.take_changed());
  REQUIRE(replica.take_changed());
  CHECK(replica.take_messages({}).empty());
  CHECK(replica.next_wakeup() == kNever);

  ForkRecords restarted(replica.text());
  returned.want({}, {{"a", 101}, record.fork});
  (void)returned.take_messages({});  // the first question is lost
  pass(returned, restarted, returned.next_wakeup());
  pass(restarted, returned);
  CHECK(returned.find(record.fork) == record.shared);
  CHECK(returned.missing() == Points{{"a", 101}});
}

TEST_CASE("fork records: questions that nobody answers become rare, and do not end") {
  ForkRecords records("");
  records.want({}, {{"a", 1}});
  int questions = 0;
  while (records.next_wakeup() < Instant{} + seconds(3600))
    questions += static_cast<int>(records.take_messages(records.next_wakeup()).size());
  CHECK((questions >= 60 && questions <= 70));
}

TEST_CASE("fork records: a wanted one outlasts any number of others") {
  ForkRecords records("");
  records.want({}, {record_at(1).fork});
  for (std::uint64_t offset = 1; offset <= 100; ++offset) records.add(record_at(offset));
  CHECK(records.missing().empty());
  CHECK(records.find(record_at(100).fork));
  CHECK(records.take_messages({}).size() == ForkRecords::kRecordsMax);
}

TEST_CASE("fork records: a damaged one is dropped") {
  ForkRecords records("");
  records.add(record_at(1));
  const std::string first = records.text();
  records.add(record_at(2));
  CHECK(ForkRecords(records.text().substr(0, records.text().size() - 1)).text() == first);
  CHECK(ForkRecords(encode({"fork", "a", "9", "0", "a", "8", "2", "1", "7"})).text().empty());
}

TEST_CASE("fork records: their format stays, fits a datagram, and means nothing to other readers") {
  ForkRecords records(encode({"fork", "a", "9", "0", "a", "8", "2", "2", "7", "4294967295", "x"}));
  CHECK(records.find({"a", 9}) == record_at(9).shared);
  records.on_message(encode({"forks?", "b", "1", "0", "a", "9", "0"}));
  CHECK(records.take_messages({}).size() == 1);

  const ForkPoint longest{std::string(kReplidBytesMax, 'f'), INT64_MAX, INT64_MAX};
  const SharedWrites most{INT64_MAX, std::vector(SharedWrites::kHashesMax, UINT32_MAX)};
  records.want({}, Points(kForksMax, {longest.replid, INT64_MAX - 1, INT64_MAX}));
  records.add({longest, {longest.replid, INT64_MAX, most}});
  const std::vector<std::string> messages = records.take_messages({});
  REQUIRE(messages.size() == 2);
  for (const std::string& message : messages) {
    CHECK(message.size() <= kGossipPacketBytesMax);
    News news;
    news.on_message({}, message);
    CHECK((!news.tails() && !past_from(message) && !merged_ranges_from(message)));
  }
}

}  // namespace
}  // namespace azimuth::merge::fork_records_test
