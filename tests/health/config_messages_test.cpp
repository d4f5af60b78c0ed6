// Tests the encoding and decoding of the messages that nodes exchange about users and settings.
#include <algorithm>
#include <random>

#include "health/config/messages.h"
#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::config_messages_test {

namespace {

using config::Datagram;
using config::Kind;
using config::Note;
using config::RecordVersion;

config::Report report() {
  const Note note{Note::Kind::kSettings, "differs"};
  return {3, 4000, {5, 6}, 7, {8, 9}, {10, 11}, 12, {note}, true, 300};
}

config::Notice notice() {
  return {3, 4000, true, {5, 6}, 7, false, {{Note::Kind::kUsers, "a"}}, true};
}

config::Question question() {
  config::Change change{{{Kind::kUser, "ann"}}, {"on", ">pw"}, "return 1", true, true, false};
  change.given = {{"ann", {"on", "+get"}}};
  return {config::Question::Kind::kRequest,
          3,
          {4, 5},
          6,
          {config::Request::Step::kCommit, change, {}, 7, config::FilesChange{8, 9}}};
}

config::Delta delta() {
  config::Record record;
  record.put({Kind::kUser, "gone"}, {std::nullopt, {1, 1}, {2, 3}});
  record.put({Kind::kSetting, "save"}, {"", {1, 2}, {1, 2}});
  record.put({static_cast<Kind>(200), "of a later release"}, {"x", {2, 4}, {2, 4}});
  return record.whole();
}

config::Survey survey() {
  return {"7.0",
          true,
          {1, 2},
          {{{Kind::kUser, "ann"}, 99}},
          {{"databases", "32"}},
          std::set<config::Name>{{Kind::kUser, "bob"}}};
}

config::Verdict verdict() { return {config::Verdict::Kind::kRefused, "why", "a1", 3, 4, "own"}; }

bool same(const Note& one, const Note& other) {
  return one.kind == other.kind && one.text == other.text;
}

// Checks that a truncated message is rejected, that appended fields are skipped, and that any
// message decoded from damaged bytes can be encoded and decoded again. Each number in `added_bytes`
// is a count of trailing bytes that an older release does not send. A message that is truncated by
// exactly that count must be accepted.
template <class Decode>
void try_bytes(const std::string& bytes, Decode decode,
               const std::set<std::size_t>& added_bytes = {}) {
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(decode(bytes.substr(0, size)).has_value() == added_bytes.contains(bytes.size() - size));
  }
  const auto longer = decode(bytes + "\x05later");
  REQUIRE(longer.has_value());
  CHECK(config::encode(*longer) == bytes);
  std::mt19937 random(1);
  for (unsigned i = 0; i < cases(3000); ++i) {
    std::string altered = bytes;
    for (unsigned left = 1 + random() % 3; left > 0; --left) {
      const std::size_t at = random() % altered.size(), removed = random() % 2;
      const auto byte = static_cast<char>(random());
      // The byte is sometimes inserted nine times, so that the decoder may read the run as a huge
      // variable-length integer.
      altered.replace(at, removed, random() % 8 == 0 ? 9 : 1, byte);
    }
    const auto decoded = decode(altered);
    if (!decoded) continue;
    const std::string written = config::encode(*decoded);
    const auto again = decode(written);
    REQUIRE((again && config::encode(*again) == written));
  }
}

}  // namespace

TEST_CASE("a report and a notice about users come back as they were sent") {
  const auto got = std::get<config::Report>(config::decode_datagram(encode(report())).value());
  CHECK((got.epoch == 3 && got.asked_ms == 4000 && got.digest == 7 && got.present == 12));
  CHECK((got.version == RecordVersion{5, 6} && got.saved == RecordVersion{8, 9} &&
         got.applied == RecordVersion{10, 11}));
  CHECK((std::ranges::equal(got.notes, report().notes, same) && got.informed));
  CHECK(got.lease_ms == 300);
  const auto told = std::get<config::Notice>(config::decode_datagram(encode(notice())).value());
  CHECK((told.epoch == 3 && told.asked_ms == 4000 && told.ready && !told.may_read));
  CHECK((told.version == RecordVersion{5, 6} && told.digest == 7 &&
         same(told.notes.at(0), notice().notes[0])));
  std::string older = encode(notice());
  older.pop_back();
  CHECK(told.users_alike);
  CHECK_FALSE(std::get<config::Notice>(config::decode_datagram(older).value()).users_alike);
}

TEST_CASE("a datagram about users leaves out the notes that do not fit") {
  const RecordVersion last{UINT64_MAX, UINT64_MAX};
  config::Report large{UINT64_MAX, UINT64_MAX, last, UINT64_MAX, last, last, UINT64_MAX, {}};
  large.notes.assign(50, {Note::Kind::kUsers, std::string(200, 'x')});
  large.notes.push_back({Note::Kind::kLimit, "short"});
  const std::string bytes = encode(large);
  CHECK(bytes.size() <= kGroupMessageBytesMax);
  const auto got = std::get<config::Report>(config::decode_datagram(bytes).value());
  CHECK(same(got.notes.front(), large.notes.front()));
  CHECK(same(got.notes.back(), large.notes.back()));
}

TEST_CASE("a question about users and its answers come back as they were sent") {
  CHECK(config::is_question(encode(question())));
  CHECK_FALSE(config::is_question("clients"));
  const config::Question asked = config::decode_question(encode(question())).value();
  CHECK((asked.kind == question().kind && asked.epoch == 3 && asked.since == RecordVersion{4, 5}));
  CHECK((asked.id == 6 && asked.request.generation == 7));
  CHECK((asked.request.files && asked.request.files->from == 8 && asked.request.files->to == 9));
  CHECK(asked.request.step == config::Request::Step::kCommit);
  const config::Change& change = asked.request.change;
  CHECK(change.names == question().request.change.names);
  CHECK(change.rules == question().request.change.rules);
  CHECK(change.given == question().request.change.given);
  CHECK((change.script == "return 1" && change.requirepass && change.all_users && !change.align));

  config::Record record;
  REQUIRE(record.take(config::decode_delta(encode(delta())).value()));
  CHECK(record.items().size() == 3);
  CHECK_FALSE(record.find({Kind::kUser, "gone"})->value);
  CHECK(record.find({Kind::kSetting, "save"})->value == "");

  const config::Survey seen = config::decode_survey(encode(survey())).value();
  CHECK((seen.version == "7.0" && seen.has_users && seen.applied == RecordVersion{1, 2}));
  CHECK((seen.present == survey().present && seen.startup == survey().startup));
  CHECK(seen.filed == survey().filed);

  const config::Verdict said = config::decode_verdict(encode(verdict())).value();
  CHECK((said.kind == verdict().kind && said.why == "why" && said.leader == "a1"));
  CHECK((said.epoch == 3 && said.generation == 4 && said.own_user == "own"));
  std::string older = encode(verdict());
  older.pop_back();
  CHECK((said.takes_files && !config::decode_verdict(older).value().takes_files));
}

TEST_CASE("a question with an empty rule is refused") {
  config::Question faulty = question();
  faulty.request.change.rules.emplace_back();
  CHECK_FALSE(config::decode_question(encode(faulty)));
}

TEST_CASE("every decoder of messages about users survives cut and altered bytes") {
  try_bytes(encode(Datagram(report())), config::decode_datagram, {2});
  try_bytes(encode(Datagram(notice())), config::decode_datagram, {1});
  config::Question fullest = question();
  fullest.request.values = {{{"k", "v"}}, "w"};
  fullest.request.initial = config::InitialChange{1};
  try_bytes(encode(fullest), config::decode_question, {11, 28, 31});
  try_bytes(encode(delta()), config::decode_delta);
  try_bytes(encode(survey()), config::decode_survey, {6, 20});
  config::Verdict latest = verdict();
  latest.takes_values = true;
  try_bytes(encode(latest), config::decode_verdict, {1, 2});
  try_bytes(encode(config::ValuesAnswer{{{1, 2}, {{"k", "v"}}}, true}),
            config::decode_values_answer);
}

}  // namespace azimuth::config_messages_test
