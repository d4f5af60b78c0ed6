#include "health/leadership/leadership_messages.h"

#include <map>
#include <set>

#include "conf/limits.h"
#include "tests/catch.h"

namespace azimuth::leadership_messages_test {

namespace {

Electorate largest_electorate() {
  Electorate electorate{UINT64_MAX, UINT64_MAX, {}};
  for (std::size_t i = 0; i < kVotersMax; ++i)
    electorate.voters.push_back(std::string(kNameBytesMax - 1, 'v') + std::to_string(i));
  return electorate;
}

// By kind, how many bytes shorter what an older release writes may be: before each field that was
// appended.
const std::map<std::size_t, std::set<std::size_t>> kAppended{
    {0, {30, 29, 27, 26, 25, 19, 17, 16, 12, 1}},
    {1, {13, 12, 8, 6, 5, 3, 2, 1}},
    {4, {15, 13, 12, 11, 10, 9, 8, 5, 3, 1}},
    {5, {3, 2, 1}},
    {6, {59, 58, 57, 56, 53, 52, 51, 45, 31, 25, 24, 23, 21, 13, 12, 1}},
    {8, {8, 7, 6, 5, 4, 3, 2, 1}},
    {9, {1}},
    {10, {1}},
    {11, {2}},
    {15, {30, 29, 27, 26, 25, 19, 17, 16, 12, 1}},
    {19, {1}},
    {21, {1}}};

std::vector<GroupMessage> one_of_each() {
  Renew renew{UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, true, UINT64_MAX,
              {},         {},         UINT64_MAX, 0,          {}};
  renew.electorate = largest_electorate();
  for (std::size_t i = 0; i < kForksMax; ++i)
    renew.forks.push_back({UINT64_MAX - i, std::string(kReplidBytesMax, 'f'), UINT64_MAX});
  renew.restored = true;
  renew.counted_to = {3, 70};
  renew.committed = {{1, 4, 9}};
  renew.checkpoints_from = {2, 58};
  renew.lossless_from = 2;
  renew.writes = {2, {2, 9}, 30};
  renew.stale = {{2, 8}, {{"b2", {2, 7}, 60}}, {2, 5}};
  renew.only_quorum = true;
  Promise promise;
  promise.epoch = 9;
  promise.known = promise.alive = promise.only_quorum = true;
  promise.position = {3, 77};
  promise.checkpoint = {2, 55};
  promise.apart = 12;
  promise.restored = true;
  promise.provenance.replid = "r";
  promise.counted_to = {2, 50};
  promise.committed = {{1, 4, 9}};
  promise.behind = {{"b2", {2, 40}}};
  promise.diverged_at = {3, 66};
  promise.checkpoints_from = {2, 58};
  promise.boot = 8;
  promise.round = 2;
  promise.writes = renew.writes;
  promise.stale = renew.stale;
  promise.disk = {true, false, true, true, true};
  promise.electorate = largest_electorate();
  return {renew,
          Grant{3,     4,    5,    true, false, 6,    true, true, false, 7,     8, 9,     10,
                false, true, true, 0,    {},    true, 3,    0,    0,     false, 0, false, 2},
          Refuse{3, 4},
          Probe{3, 2},
          ProbeReply{3, 4, 5, 600, {2, 90}, true, {}, false, 0, false, {}, 0, {}, "c", true},
          Prepare{6, 5, true, false, largest_electorate(), 0, 2},
          promise,
          Reject{6, 7, "c3", RejectReason::kNotReady, 40},
          Elected{6, "b2", false, largest_electorate(), 0, false, 8, 4, 5, true, true},
          Wish{Wish::Kind::kRemove, 77, "c3", true, true},
          WishResult{77, false, std::string(kReasonBytesMax, 'w')},
          BallotOver{8, "nobody", "c"},
          TellApplied{8},
          HasApplied{{8, UINT64_MAX}},
          Claim{9, {8, 100}, UINT64_MAX, true, 7},
          SplitRenew{renew},
          Unreached{largest_electorate().voters},
          AskOffset{UINT64_MAX},
          HasOffset{77, {8, UINT64_MAX}},
          NewEra{largest_electorate(), UINT32_MAX},
          Saving{8, 300},
          AskReadLease{5, {8, 300}, true},
          ReadLeaseAnswer{5, {8, 300}, true},
          Removals{UINT32_MAX,
                   std::vector(Removals::kEntriesMax, Removal{std::string(kNameBytesMax, 'n'),
                                                              UINT64_MAX, UINT64_MAX, true})}};
}

}  // namespace

TEST_CASE("each message comes back as it was, and fits in a datagram") {
  const std::vector<GroupMessage> all = one_of_each();
  REQUIRE(all.size() == std::variant_size_v<GroupMessage>);
  for (std::size_t kind = 0; kind < all.size(); ++kind) {
    INFO("kind " << kind);
    REQUIRE(all[kind].index() == kind);
    const std::string bytes = encode(all[kind]);
    CHECK(bytes.size() <= kGroupMessageBytesMax);
    const Result<GroupMessage> again = decode_group_message(bytes);
    REQUIRE(again.ok());
    CHECK(*again == all[kind]);
    // Fields that a newer release appended are passed over.
    if (bytes.size() + 4 <= kGroupMessageBytesMax) {
      const Result<GroupMessage> newer = decode_group_message(bytes + "more");
      REQUIRE(newer.ok());
      CHECK(*newer == all[kind]);
    }
    // What this release appended, an older one does not write.
    const auto appended = kAppended.find(kind);
    for (std::size_t size = 0; size < bytes.size(); ++size) {
      const bool older = appended != kAppended.end() && appended->second.count(bytes.size() - size);
      CHECK(decode_group_message(std::string_view(bytes).substr(0, size)).ok() == older);
    }
  }
}

TEST_CASE("a promise that release 0.6.0 has hidden from release 0.4.0 is read as it was meant") {
  Promise meant;
  meant.alive = meant.restarted = true;
  meant.checkpoint = {2, 55};
  meant.trouble = GENERATE("", "it is loading a backup");
  // The flag for a hidden promise follows `restarted`.
  const auto hidden = [](Promise promise) {
    std::string bytes = encode(promise);
    promise.restarted = false;
    const std::string other = encode(promise);
    *std::next(std::ranges::mismatch(bytes, other).in1) = 1;
    return decode_group_message(bytes);
  };
  Promise sent = meant;
  sent.alive = false;
  if (sent.trouble.empty()) sent.trouble = "a newer release";
  const Result<GroupMessage> read = hidden(sent);
  REQUIRE(read.ok());
  CHECK(*read == GroupMessage(meant));
  CHECK_FALSE(hidden(meant).ok());  // as release 0.4.0 sends it
}

TEST_CASE("a source goes there and back, and is none of an older release's") {
  Renew renew;
  renew.source_version = 7;
  renew.source = std::string(kNameBytesMax, 's');
  CHECK(std::get<Renew>(*decode_group_message(encode(renew))) == renew);
  Grant grant;
  grant.knows_sources = grant.copying = true;
  grant.source_version = 7;
  grant.source = "b1";
  grant.waits = true;
  grant.copies_broken = 3;
  const std::string bytes = encode(grant);
  CHECK(std::get<Grant>(*decode_group_message(bytes)) == grant);
  const Result<GroupMessage> older = decode_group_message(bytes.substr(0, bytes.size() - 13));
  REQUIRE(older.ok());
  CHECK_FALSE(std::get<Grant>(*older).knows_sources);
  const Result<GroupMessage> between = decode_group_message(bytes.substr(0, bytes.size() - 7));
  REQUIRE(between.ok());
  CHECK(std::get<Grant>(*between).source == "b1");
  CHECK_FALSE(std::get<Grant>(*between).waits);
  CHECK(std::get<Grant>(*between).copies_broken == 0);
}

TEST_CASE("an electorate with all names as long as they may be fits in each message") {
  Electorate electorate = largest_electorate();
  for (std::size_t i = 0; i < kRemovedMax; ++i)
    electorate.removed.push_back(std::string(kRemovedBytesMax / kRemovedMax - 2, 'r') +
                                 std::to_string(10 + i));
  Renew renew;
  renew.electorate = electorate;
  Promise promise;
  promise.electorate = electorate;
  promise.trouble = std::string(kReasonBesideElectorateBytesMax, 't');
  for (const GroupMessage& message : {GroupMessage(renew), GroupMessage(promise),
                                      GroupMessage(Prepare{6, 5, true, false, electorate}),
                                      GroupMessage(Elected{6, "b2", false, electorate})}) {
    REQUIRE(fits(message));
    const Result<GroupMessage> again = decode_group_message(encode(message));
    REQUIRE(again.ok());
    CHECK(*again == message);
  }
  promise.trouble = std::string(kReasonBytesMax, 't');
  CHECK_FALSE(fits(promise));
}

TEST_CASE("unknown kinds, lying counts and oversized messages are refused") {
  CHECK_FALSE(decode_group_message("").ok());
  CHECK_FALSE(decode_group_message("\x3f").ok());
  CHECK_FALSE(decode_group_message("\x7f\x01\x01\x01").ok());
  std::string bytes = encode(Prepare{1, 0, false, false, {}});
  bytes[bytes.size() - 2] = '\x7f';  // so many were taken out
  CHECK_FALSE(decode_group_message(bytes).ok());
  CHECK_FALSE(decode_group_message(encode(Refuse{1, 2}) + std::string(2000, 'x')).ok());
}

TEST_CASE("an electorate that no file could hold is refused before it is saved") {
  for (const Electorate& bad :
       {Electorate{1, 1, {"b2", "a1"}}, Electorate{1, 1, {"a1", "a1"}},
        Electorate{1, 1, {"a1", "b\n2"}}, Electorate{1, 1, {""}},
        Electorate{1, 1, {"a1"}, {"c3", "b2"}}, Electorate{1, 1, {"a1", "b2"}, {"b2"}}}) {
    CHECK_FALSE(bad.well_formed());
    Renew renew;
    renew.electorate = bad;
    CHECK_FALSE(decode_group_message(encode(renew)).ok());
    CHECK_FALSE(decode_group_message(encode(Prepare{6, 5, true, false, bad})).ok());
  }
}

TEST_CASE("what an operator types, however long, makes no message too large") {
  const std::string bytes = encode(Wish{Wish::Kind::kSwitchOver, 1, std::string(100'000, 'n')});
  CHECK(bytes.size() <= kGroupMessageBytesMax);
}

}  // namespace azimuth::leadership_messages_test
