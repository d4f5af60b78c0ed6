// Tests that the encodings of messages and binary files do not change, because all releases must
// agree on them. wire_formats.txt has a line for each format. The line holds the format's name, a
// sample in hexadecimal, the lengths at which a truncated sample still decodes, and a hash of the
// decoder's results for many damaged or lengthened samples. A line may change only when a field is
// appended to its format.
#include <algorithm>
#include <fstream>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "conf/fnv.h"
#include "health/base/wire.h"
#include "health/config/messages.h"
#include "health/config/store.h"
#include "health/gossip/gossip_packet.h"
#include "health/history/exchange.h"
#include "health/history/facts.h"
#include "health/history/quorum_only.h"
#include "health/impairment/prober.h"
#include "health/leadership/leadership_messages.h"
#include "health/operations/leave.h"
#include "health/operations/node_setup.h"
#include "health/operations/takeover.h"
#include "proxy/live/messages.h"
#include "proxy/peer/frame.h"
#include "proxy/peer/key_ring.h"
#include "proxy/peer/proof_note.h"
#include "tests/catch.h"
#include "tests/source_tree.h"

namespace azimuth::wire_format_test {
namespace {

// Generates a distinct value for each field of a sample, so that swapped fields are noticed.
// Booleans have only two values, so each sample is built in kVariants variants, and any two
// booleans differ in at least one variant.
struct Values {
  static constexpr unsigned kVariants = 5;
  unsigned variant = 0;
  std::uint16_t numbers = 0, flags = 0, texts = 0;

  std::uint16_t n() { return ++numbers; }
  float tenths() { return n(); }
  bool flag() { return (flags++ >> variant & 1U) == 0; }
  std::string text() { return {'t', static_cast<char>('a' + texts++ % 26)}; }
  Position position() { return {n(), n()}; }
  config::RecordVersion record_version() { return {n(), n()}; }
  config::Name name() { return {config::Kind::kSetting, text()}; }
  Electorate electorate() { return {n(), n(), {text(), text()}, {text()}, text()}; }
};

// Decodes the bytes and encodes the result again. Returns nothing if the decoder rejects them.
using Recode = std::function<std::optional<std::string>(std::string_view)>;

std::string hex(std::string_view bytes) {
  std::string text;
  for (const char each : bytes) {
    for (const unsigned shift : {4U, 0U})
      text += "0123456789abcdef"[static_cast<unsigned char>(each) >> shift & 15U];
  }
  return text;
}

// Returns the decoder's results for many damaged copies of `bytes`, joined into one string. Each
// byte in turn is replaced by small numbers and by numbers around powers of two. Each text is
// lengthened to the usual size limits, and to one byte more.
std::string answers_to_damage(const std::string& bytes, const Recode& recode) {
  std::string answers;
  const auto note = [&](const std::string& input) {
    const std::optional<std::string> output = recode(input);
    answers += output ? std::to_string(output->size()) + output->substr(0, 300) : "refused";
  };
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    const auto replace = [&](std::uint64_t number, std::size_t padding) {
      WireWriter out;
      out.number(number);
      note(bytes.substr(0, at) + out.take() + std::string(padding, 'a') + bytes.substr(at + 1));
    };
    note(bytes.substr(0, at));
    for (std::uint64_t number = 0; number < 10; ++number) replace(number, 0);
    for (const unsigned bits : {5U, 8U, 16U, 32U, 50U}) {
      for (const unsigned less : {0U, 1U}) replace((std::uint64_t{1} << bits) - less, 0);
    }
    // Every text in a sample has two bytes, so only a 2 can be the length of a text.
    if (bytes[at] != 2) continue;
    for (const std::size_t most :
         std::initializer_list<std::size_t>{16, 40, kNameBytesMax, kReasonBytesMax / 2,
                                            kReasonBytesMax, kKiB, config::kChangeBytesMax, kMiB}) {
      for (const std::size_t size : {most, most + 1}) replace(size, size - 2);
    }
  }
  for (const char* const appended : {"\x01", "\x02zz", "\xff"}) note(bytes + appended);
  return answers;
}

void pin(const std::string& name, const std::function<std::string(Values)>& sample,
         const Recode& recode) {
  const std::string bytes = sample({});
  std::string line = name + " " + hex(bytes) + " cuts", answers = answers_to_damage(bytes, recode);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    if (recode(bytes.substr(0, size))) line += ":" + std::to_string(size);
  }
  for (unsigned variant = 0; variant < Values::kVariants; ++variant) {
    const std::string other = sample({variant});
    CHECK(name + hex(recode(other).value_or("")) == name + hex(other));
    answers += other;
  }
  line += " " + std::to_string(fnv1a(answers));
  std::ifstream file(in_source_tree("tests/proxy/wire_formats.txt"));
  std::string pinned;
  while (std::getline(file, pinned) && !pinned.starts_with(name + " ")) pinned.clear();
  CHECK(line == pinned);
}

// Like pin(), checks a format against its line in wire_formats.txt. `make` returns the sample as an
// object, for which an overload of encode() must exist.
template <class Make, class Decode>
void pin_value(const std::string& name, Make make, Decode decode) {
  pin(
      name, [&](Values v) { return encode(make(v)); },
      [&](std::string_view bytes) {
        const auto value = decode(bytes);
        return value ? std::optional(encode(*value)) : std::nullopt;
      });
}

// clang-format off
std::vector<GroupMessage> group_messages(Values v) {
  const Values fresh = v;
  std::vector<GroupMessage> all;
  const auto add = [&](GroupMessage message) {
    all.push_back(std::move(message));
    v = fresh;
  };
  const StaleRecord stale{{3, 4}, {{"ab", {5, 6}, 7}}, {8, 9}};
  const auto renew = [&] {
    return Renew{v.n(), v.n(), v.n(), v.n(), v.flag(), v.n(), v.electorate(),
                 {{v.n(), v.text(), v.n()}}, v.n(), v.n(), v.text(), v.n(), v.flag(), v.position(),
                 {{v.n(), v.n(), v.n()}}, v.position(), v.n(), {v.n(), v.position(), v.n()},
                 stale, true};
  };
  add(renew());
  add(SplitRenew{renew()});
  add(Grant{v.n(),    v.n(), v.n(), v.flag(), v.flag(), v.n(),    v.flag(), v.flag(), v.flag(),
            v.n(),    v.n(), v.n(), v.n(),    v.flag(), v.flag(), v.flag(), v.n(),    v.text(),
            v.flag(), v.n(), v.n(), v.n(),    v.flag(), v.n(),    v.flag(), v.n()});
  add(Refuse{v.n(), v.n()});
  add(Probe{v.n(), v.n()});
  add(ProbeReply{v.n(), v.n(), v.n(), v.n(), v.position(), v.flag(), v.text(), v.flag(), v.n(),
                 v.flag(), v.position(), v.n(), v.position(), v.text(), true});
  add(Prepare{v.n(), v.n(), v.flag(), v.flag(), v.electorate(), v.n(), v.n()});
  add(Promise{v.n(), v.flag(), v.flag(), v.flag(), v.flag(), v.flag(), v.position(), v.n(), v.n(),
              v.text(), v.flag(), v.flag(), v.position(), v.electorate(), v.n(), v.flag(),
              (v.flag() /* skipped: `hidden` is always sent as false */, v.position()), v.n(),
              v.flag(),
              {v.text(), v.n(), v.text(), v.flag(), Provenance::Use::kWritten},
              v.position(), {{v.text(), v.position()}}, {{v.n(), v.n(), v.n()}}, v.position(),
              v.flag(), v.n(), v.n(), v.position(), {v.n(), v.position(), v.n()},
              {v.flag(), v.flag(), v.flag(), v.flag(), true}, stale, true});
  add(Reject{v.n(), v.n(), v.text(), RejectReason::kNotReady, v.n()});
  add(Elected{v.n(), v.text(), v.flag(), v.electorate(), v.n(), v.flag(), v.n(), v.n(), v.n(),
              true, true});
  add(Wish{Wish::Kind::kResetRegion, v.n(), v.text()});
  add(WishResult{v.n(), v.flag(), v.text(), WishStanding::kNotYet});
  add(BallotOver{v.n(), v.text(), v.text()});
  add(TellApplied{v.n()});
  add(HasApplied{v.position()});
  add(Claim{v.n(), v.position(), v.n(), v.flag(), v.n()});
  add(Unreached{{v.text(), v.text()}});
  add(AskOffset{v.n()});
  add(HasOffset{v.n(), v.position()});
  add(NewEra{v.electorate(), v.n()});
  add(Saving{v.n(), v.n()});
  add(AskReadLease{v.n(), v.position(), v.flag()});
  add(ReadLeaseAnswer{v.n(), v.position(), v.flag()});
  add(Removals{v.n(), {{v.text(), v.n(), v.n(), v.flag()}}});
  return all;
}

NodeRecord node_record(Values& v) {
  // Each bit of NodeRecord::features is drawn where it was a field of its own in release 0.6.0.
  std::uint32_t features = 0;
  const auto after = [&](std::initializer_list<unsigned> bits) -> Values& {
    for (const unsigned bit : bits) features |= v.flag() ? 1U << bit : 0;
    return v;
  };
  NodeRecord record{
      v.text(), v.text(), v.text(), v.text(), v.n(), v.n(), v.n(), NodeStatus::kSuspect, v.flag(),
      v.flag(), v.flag(), v.flag(), v.flag(), v.flag(), v.flag(), v.flag(), after({8}).flag(),
      v.flag(), v.flag(), v.flag(), v.flag(), after({13}).flag(), v.flag(), v.n(),
      after({18}).flag(), after({20, 26}).n(), v.text(), v.text(), v.n(), v.n(), v.n(), v.n(),
      v.n(), v.n(), v.text(), v.n(), v.flag(), v.flag(), {v.n(), v.n(), v.n()}, after({27}).flag(),
      v.flag(), false, {35, Impairment::Cause::kLargeLost, after({16}).flag()}, 200, v.n(),
      v.flag()};
  record.features = features;
  return record;
}
// clang-format on

std::string bytes_of(const GossipPacket& packet) {
  GossipPacketWriter writer(packet.head, packet.sender);
  for (const GossipItem& item : packet.items) writer.add(item.record, item.accusers);
  return writer.take();
}

std::optional<std::string> recode_gossip(std::string_view bytes) {
  const std::optional<GossipPacket> packet = decode_gossip_packet(bytes);
  return packet ? std::optional(bytes_of(*packet)) : std::nullopt;
}

const config::Cipher kCipher{
    [](std::string_view text) { return "#" + std::string(text); },
    [](std::string_view sealed) {
      return sealed.starts_with('#') ? std::optional(std::string(sealed.substr(1))) : std::nullopt;
    }};
constexpr std::string_view kStoreHeader = "azimuth cluster.config 1\n";

std::string saved(config::Store& store) {
  std::string bytes = store.begin_save(kCipher).bytes;
  store.end_save(true);
  return bytes;
}

std::string store_file(Values v) {
  config::Store store;
  // This is a separate statement because each call on `v` advances a counter, and compilers
  // evaluate function arguments in different orders.
  const config::Name first = v.name();
  store.record.put(first, {v.text(), v.record_version(), v.record_version()});
  store.record.put({config::Kind::kPassword, ""},
                   {v.text(), v.record_version(), v.record_version()});
  store.memory.set_process("id", "v7");
  store.memory.set_saves({v.n(), v.n()});
  const config::Name name = v.name();
  store.memory.set(name, {v.record_version(), v.n(), v.n(), v.flag(), v.flag()});
  store.passwords = {v.text(), v.text()};
  return saved(store);
}

std::optional<std::string> recode_store(std::string_view bytes) {
  Result<config::Store> store = config::Store::load(bytes, kCipher);
  return store.ok() ? std::optional(saved(*store)) : std::nullopt;
}

std::string first_payload(std::string_view file) {
  return std::string(WireReader(file.substr(kStoreHeader.size())).text(file.size()));
}

// Encodes `excerpt` by way of a Journal. Normally only a running node fills a Journal, so the test
// writes through its const accessors with const_cast.
std::string bytes_of(const live::Excerpt& excerpt) {
  live::Journal journal;
  const_cast<live::Vitals&>(journal.vitals()) = excerpt.vitals;
  const_cast<live::History&>(journal.history()) = excerpt.history;
  const_cast<std::vector<live::Event>&>(journal.timeline().events()) = excerpt.events;
  return encode_excerpt(excerpt.query, excerpt.sent, journal) + (excerpt.more ? "more" : "") +
         (excerpt.vitals.ranks ? "" : "old");
}

live::Query query_of(Values& v) { return {v.n(), {v.n()}, {v.n(), v.n()}, v.flag()}; }

live::Excerpt excerpt_of(Values v) {
  const auto load = [&v] {
    live::Load made;
    for (const live::Figure& figure : live::kFigures) made.*figure.field = v.tenths();
    return made;
  };
  return {query_of(v),
          {v.n()},
          {v.n(),
           load(),
           v.tenths(),
           v.text(),
           live::Activity::kTakingCopy,
           v.tenths(),
           v.text(),
           v.text(),
           v.tenths(),
           v.tenths(),
           {{v.text(), v.n(), v.n(), v.flag()}},
           v.n(),
           true,
           {v.n(), v.n()},
           {v.n(), v.n()},
           RedisUsage{v.n(), v.n(), v.n(), v.n()}},
          {{v.n(), {v.n()}, live::Tone::kBad, v.text(), v.text(), v.text()}},
          {{v.n(), load()}}};
}

}  // namespace

TEST_CASE("the messages of leadership keep their bytes") {
  const std::vector<GroupMessage> all = group_messages({});
  REQUIRE(all.size() == std::variant_size_v<GroupMessage>);
  for (std::size_t i = 0; i < all.size(); ++i) {
    pin(
        "group." + std::to_string(all[i].index()),
        [i](Values v) { return encode(group_messages(v)[i]); },
        [](std::string_view bytes) -> std::optional<std::string> {
          const Result<GroupMessage> message = decode_group_message(bytes);
          if (!message.ok()) return std::nullopt;
          return fits(*message) ? encode(*message) : "too long";
        });
  }
}

TEST_CASE("gossip keeps its bytes") {
  const auto packet = [](Values v) {
    return bytes_of(GossipPacket{{GossipKind::kPingRequest, v.n(), v.text(), v.text(), v.n()},
                                 node_record(v),
                                 {{node_record(v), {v.text(), v.text()}}}});
  };
  pin("gossip", packet, recode_gossip);
  // Test the node record on its own, too. Each damaged record is wrapped in a packet with a correct
  // length prefix, so that the damage reaches the record's decoder.
  const std::string head("\x01\x01\x03\x01\x00\x00", 6);
  const auto record_in = [](std::string_view bytes) {
    WireReader in(bytes.substr(2));
    in.text(bytes.size());
    return std::string(in.text(bytes.size()));
  };
  pin(
      "gossip.record", [&](Values v) { return record_in(packet(v)); },
      [&](std::string_view record) {
        WireWriter out;
        out.text(record);
        const std::optional<std::string> again = recode_gossip(head + out.take());
        return again ? std::optional(record_in(*again)) : std::nullopt;
      });
}

TEST_CASE("a gossip record arrives with its impairment and its slow disk") {
  NodeRecord record;
  record.id = record.address = "a";
  SECTION("only impaired") { record.impairment = {100, Impairment::Cause::kLost, true}; }
  SECTION("only a slow disk") { record.slow_save_tenths = 5; }
  SECTION("neither, but a field behind them") { record.lossless_from = 5; }
  SECTION("the largest record") {
    Values v;
    record = node_record(v);
    record.id = record.zone = record.region = record.leader = std::string(kNameBytesMax, 'n');
    record.address.assign(kGossipAddressBytesMax, 'a');
    record.listing.clear();
    record.replid.assign(kGossipReplidBytesMax, 'r');
    const auto fill = [](auto&... numbers) { ((numbers = 0, --numbers), ...); };
    fill(record.boot, record.incarnation, record.version, record.epoch, record.replica_port,
         record.after, record.founding, record.lease_ms, record.needs.databases,
         record.needs.modules, record.slow_save_tenths);
    record.offset = record.begin = INT64_MAX;  // Redis's offsets are signed
    record.bootstrap_expect = kMembersMax;
    record.needs.format = UINT16_MAX;  // an RDB version
    // The number packs the kind of server with its major and minor version.
    record.release = 0x0FFFFF;
    record.lossless_from = GENERATE(as<std::uint64_t>{}, 0, UINT64_MAX);
    if (record.lossless_from != 0) record.zone.resize(kNameBytesMax - 10);
  }
  const std::string bytes = bytes_of(
      GossipPacket{{GossipKind::kPing, UINT32_MAX, record.id, "", 1}, record, {{record, {}}}});
  const GossipPacket packet = decode_gossip_packet(bytes).value();
  CHECK(packet.sender == record);
  CHECK(packet.items.at(0).record == record);
  WireReader in(std::string_view(bytes).substr(2));
  // Skip the packet's header. The next block is the sender's record.
  in.text(bytes.size());
  CHECK(in.text(bytes.size()).size() <= kGossipRecordBytesMax);
}

TEST_CASE("the messages about users and settings keep their bytes") {
  using namespace config;
  const auto report = [](Values v) -> config::Datagram {
    return Report{v.n(),
                  v.n(),
                  v.record_version(),
                  v.n(),
                  v.record_version(),
                  v.record_version(),
                  v.n(),
                  {{Note::Kind::kUsers, v.text()}, {Note::Kind::kLimit, v.text()}},
                  v.flag(),
                  v.n()};
  };
  const auto notice = [](Values v) -> config::Datagram {
    return Notice{v.n(),
                  v.n(),
                  v.flag(),
                  v.record_version(),
                  v.n(),
                  v.flag(),
                  {{Note::Kind::kSettings, v.text()}},
                  v.flag()};
  };
  const auto question = [](Values v) {
    return config::Question{config::Question::Kind::kRequest,
                            v.n(),
                            v.record_version(),
                            v.n(),
                            {config::Request::Step::kCommit,
                             {{v.name(), v.name()},
                              {v.text(), v.text()},
                              v.text(),
                              v.flag(),
                              v.flag(),
                              v.flag(),
                              {{v.text(), {v.text(), v.text()}}}},
                             "",
                             v.n(),
                             FilesChange{v.n(), v.n()}}};
  };
  const auto delta = [](Values v) {
    return Delta{v.record_version(),
                 v.n(),
                 v.flag(),
                 {{v.name(), {v.text(), v.record_version(), v.record_version()}},
                  {v.name(), {std::nullopt, v.record_version(), v.record_version()}}}};
  };
  const auto survey = [](Values v) {
    return Survey{v.text(),
                  v.flag(),
                  v.record_version(),
                  {{v.name(), v.n()}, {v.name(), v.n()}},
                  {{v.text(), v.text()}},
                  std::set{v.name(), v.name()}};
  };
  const auto verdict = [](Values v) {
    return Verdict{Verdict::Kind::kUncertain, v.text(), v.text(), v.n(), v.n(), v.text(), v.flag()};
  };
  pin_value("config.report", report, config::decode_datagram);
  pin_value("config.notice", notice, config::decode_datagram);
  pin_value("config.question", question, config::decode_question);
  pin_value("config.delta", delta, decode_delta);
  pin_value("config.survey", survey, decode_survey);
  pin_value("config.verdict", verdict, decode_verdict);
}

TEST_CASE("the cluster's values keep their bytes") {
  using namespace config;
  const auto question = [](Values v) {
    config::Question asked{config::Question::Kind::kRequest};
    asked.request.values = ValuesChange{{{v.text(), v.text()}}, v.text()};
    asked.request.initial = InitialChange{v.n(), v.n()};
    return asked;
  };
  const auto answer = [](Values v) {
    return ValuesAnswer{{v.record_version(), {{v.text(), v.text()}}}, v.flag()};
  };
  const auto item = [](Values v) {
    return RecordedValues{{{v.text(), v.text()}}, {v.n(), v.n()}, v.text(), v.n(), v.n(), v.n()};
  };
  pin_value("config.values.question", question, config::decode_question);
  pin_value("config.values.answer", answer, decode_values_answer);
  pin_value("config.values.item", item, [](std::string_view bytes) {
    Record record;
    record.put(values_name(), {std::string(bytes), {}, {}});
    return std::optional(recorded_values(record));
  });
}

TEST_CASE("the file cluster.config keeps its bytes") {
  pin("config.file", store_file, recode_store);
  // Test a frame's payload on its own, too. Each damaged payload gets a correct hash, because the
  // file would otherwise be rejected before the payload is decoded.
  pin(
      "config.frame", [](Values v) { return first_payload(store_file(v)); },
      [](std::string_view payload) {
        WireWriter out;
        out.raw(kStoreHeader);
        out.text(payload);
        out.number(config::hash_of(std::string(payload)));
        const std::optional<std::string> again = recode_store(out.bytes());
        return again ? std::optional(first_payload(*again)) : std::nullopt;
      });
}

TEST_CASE("leave, takeover and a key change keep their bytes") {
  const auto plan = [](Values& v) {
    return leave::Plan{v.n(),    v.n(),    v.text(), {v.text(), v.text()},
                       v.text(), v.text(), v.n(),    v.flag()};
  };
  const auto state = [&](Values v) { return leave::State{leave::Stage::kDone, plan(v), v.text()}; };
  const auto question = [&](Values v) {
    return leave::Question{leave::Question::Kind::kLeave, plan(v)};
  };
  const auto answer = [](Values v) { return leave::Answer{leave::Answer::Kind::kNo, v.text()}; };
  const auto takeover = [](Values v) {
    return TakeoverNotice{
        v.n(),    v.n(),         TakeoverStage::kCommitted, v.n(), {v.flag(), v.flag(), v.flag()},
        v.text(), {v.n(), v.n()}};
  };
  const auto keys = [](Values v) { return KeyNotice{v.flag(), v.n(), {v.text(), v.text()}}; };
  pin_value("leave.state", state, leave::decode_state);
  pin_value("leave.question", question, leave::decode_question);
  pin_value("leave.answer", answer, leave::decode_answer);
  pin_value("takeover", takeover, decode_takeover_notice);
  pin_value("keys", keys, decode_key_notice);
}

TEST_CASE("a node's setup keeps its bytes") {
  const auto setup = [](Values v) {
    return NodeSetup{
        NodeSetup::Role::kSidecar,
        v.text(),
        {{v.text(), Protocol::kRest, v.flag(), v.flag(), v.flag(), Durability::kQuorum}},
        {{v.text(), v.text()}},
        {{v.text(), v.text()}},
        {v.text()},
        v.record_version(),
        {v.text()},
        {v.text()},
        {{v.text(), v.n()}},
        v.n()};
  };
  pin_value("setup", setup, decode_setup);
}

TEST_CASE("the probes between members keep their bytes") {
  const auto report = [](Values v) {
    return impairment::Message{impairment::Message::Kind::kReport,
                               v.n(),
                               v.flag(),
                               v.flag(),
                               {{v.text(), {v.n(), v.n(), v.n(), v.n(), v.n()}}},
                               {v.n(), v.flag()}};
  };
  pin_value("probe", report, impairment::decode);
}

TEST_CASE("the history's datagrams, file and facts keep their bytes") {
  using Type = history::Message::Type;
  const auto fact = [](Values& v) { return history::Fact{6, v.text(), v.n(), v.text()}; };
  for (const Type type : {Type::kDigest, Type::kHashes, Type::kFacts}) {
    const auto message = [&](Values v) {
      return history::Message{type, v.n(), v.n(), {v.n(), v.n()}, {fact(v)}};
    };
    pin_value("history." + std::to_string(static_cast<int>(type)), message,
              history::decode_message);
  }
  const auto archive = [&](Values v) {
    history::Archive saved{v.n()};
    saved.facts.add(fact(v));
    return saved;
  };
  pin_value("history.file", archive, history::decode_archive);

  const auto pin_fact = [](auto make) {
    using Body = decltype(make(Values{}));
    pin(
        "history.topic." + std::to_string(Body::kTopic), [&](Values v) { return to_wire(make(v)); },
        [](std::string_view bytes) {
          const std::optional<Body> body = from_wire<Body>(bytes);
          return body ? std::optional(to_wire(*body)) : std::nullopt;
        });
  };
  const auto term = [](Values& v) { return history::Term{v.n(), v.text(), v.text()}; };
  pin_fact([&](Values v) {
    history::Began began{term(v), term(v),  v.n(),    v.n(),   v.n(),
                         v.n(),   v.flag(), v.flag(), v.flag()};
    began.start = {history::Start::From::kCheckpoint, v.position(), v.text(), v.flag()};
    began.keeps_quorum = v.flag(), began.holds_earlier = v.flag(), began.only_quorum = v.flag();
    began.lacks = history::Span{v.n(), v.n()};
    return began;
  });
  pin_fact([&](Values v) {
    return history::Resigned{term(v), v.text(), v.n(), v.n(), v.flag(), v.flag()};
  });
  pin_fact([&](Values v) { return history::Ended{term(v), v.n()}; });
  pin_fact([&](Values v) { return history::Settled{term(v), v.flag()}; });
  pin_fact([](Values v) {
    return history::Tail{v.text(), v.text(), v.n(), history::Tail::State::kUncounted,
                         v.n(),    v.n(),    v.n(), v.flag()};
  });
  pin_fact([](Values v) { return history::MembersChanged{v.n(), v.n(), v.text()}; });
  pin_fact([](Values v) { return history::Unresolved{v.text(), {v.n(), v.n()}}; });
  pin_fact([&](Values v) { return history::Held{term(v), v.flag(), {{v.n(), v.n(), v.n()}}}; });
  pin_fact([&](Values v) { return history::QuorumOnly{term(v)}; });
  pin_fact(
      [](Values v) { return history::AofRead{v.text(), v.text(), v.flag(), v.flag(), v.text()}; });
  pin_fact(
      [](Values v) { return history::ValueChanged{v.n(), v.n(), v.text(), v.text(), v.text()}; });
}

TEST_CASE("the frames and notes of a link keep their bytes") {
  const auto hello = [](Values v) {
    return HelloFrame{v.n(),    v.n(), v.n(),    v.text(), v.text(),
                      v.text(), v.n(), v.text(), v.n(),    true};
  };
  const auto open = [](Values v) {
    return OpenFrame{StreamKind::kReads, v.n(), v.text(), v.flag()};
  };
  const auto end = [](Values v) { return EndFrame{StreamEnd::kRefused, v.n()}; };
  pin_value("link.hello", hello, decode_hello);
  pin_value("link.open", open, decode_open);
  pin_value("link.end", end, decode_end);
  const auto pin_position = [](const std::string& name, auto write, auto read) {
    pin(
        name, [&](Values v) { return write(v.position()); },
        [&](std::string_view bytes) {
          const std::optional<Position> position = read(bytes);
          return position ? std::optional(write(*position)) : std::nullopt;
        });
  };
  pin_position("link.safe", encode_safe, decode_safe);
  pin_position("link.floor", floor_note, decode_floor);
}

TEST_CASE("the datagrams of the status page keep their bytes") {
  pin(
      "page.query", [](Values v) { return encode_query(query_of(v)); },
      [](std::string_view bytes) {
        const std::optional<live::Query> query = live::decode_query(bytes);
        return query ? std::optional(encode_query(*query)) : std::nullopt;
      });
  pin(
      "page.excerpt", [](Values v) { return bytes_of(excerpt_of(v)); },
      [](std::string_view bytes) {
        const std::optional<live::Excerpt> excerpt = live::decode_excerpt(bytes);
        return excerpt ? std::optional(bytes_of(*excerpt)) : std::nullopt;
      });
  const live::Query query{7, {8}, {9, 10}};
  pin(
      "page.rankings",
      [&](Values v) {
        live::Rankings rankings;
        for (const std::size_t list : {1U, 1U, 5U})
          rankings.at(list).push_back({v.text(), v.text(), "", v.tenths(), v.n(), v.flag()});
        return encode_rankings(query, rankings);
      },
      [&](std::string_view bytes) {
        const std::optional<live::Rankings> rankings =
            live::decode_rankings(bytes, "a", query.boot);
        return rankings ? std::optional(encode_rankings(query, *rankings)) : std::nullopt;
      });
}

}  // namespace azimuth::wire_format_test
