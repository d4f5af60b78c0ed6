#include "health/config/messages.h"

namespace azimuth::config {
namespace {

constexpr std::string_view kQuestionPrefix = "config 1\n";
constexpr std::size_t kNotesBytesMax = 900;
static_assert(kNotesBytesMax + 128 <= kGroupMessageBytesMax, "the other fields take up to 128");

void note_fields(auto codec, auto& note) {
  codec.number(note.kind, Note::Kind::kLimit), codec.text(note.text, kNotesBytesMax);
}

// Encodes `notes` as one length-prefixed block, skipping any note that would make it too large. The
// overload below decodes the block, and stops at the first malformed note.
void notes_block(Encoder& codec, const std::vector<Note>& notes) {
  WireWriter block;
  for (const Note& note : notes) {
    if (block.size() + note.text.size() + 3 <= kNotesBytesMax) note_fields(Encoder{block}, note);
  }
  codec.out.text(block.bytes());
}

void notes_block(Decoder& codec, std::vector<Note>& notes) {
  for (WireReader block = codec.in.block(kNotesBytesMax); !block.at_end();) {
    note_fields(Decoder{block}, notes.emplace_back());
    if (!block.ok()) notes.pop_back();
  }
}

// Encodes Change::given, the client's ACL rules. If they would make the message too large, encodes
// an empty block instead. The leader then uses the rules that Redis reports for each user.
void given_block(Encoder& codec, const Change& change) {
  WireWriter block;
  for (const auto& [user, rules] : change.given) {
    for (const std::string& rule : rules) block.text(user), block.text(rule);
  }
  codec.out.text(codec.out.size() + block.size() <= kChangeBytesMax ? block.take() : "");
}

void given_block(Decoder& codec, Change& change) {
  for (WireReader block = codec.in.block(kChangeBytesMax); !block.at_end();) {
    auto& rules = change.given[std::string(block.text(kChangeBytesMax))];
    rules.emplace_back(block.text(kChangeBytesMax));
  }
}

}  // namespace

void fields(auto& codec, MaybeConst<Report> auto& m) {
  codec(m.epoch, m.asked_ms, m.version, m.digest, m.saved, m.applied, m.present);
  notes_block(codec, m.notes), codec(m.informed);
  if (codec.more(m.lease_ms != 0)) codec(m.lease_ms);
}

void fields(auto& codec, MaybeConst<Notice> auto& m) {
  codec(m.epoch, m.asked_ms, m.ready, m.version, m.digest, m.may_read), notes_block(codec, m.notes);
  if (codec.more(m.users_alike)) codec(m.users_alike);
}

void fields(auto& codec, MaybeConst<Question> auto& m) {
  auto& request = m.request;
  codec.number(m.kind, Question::Kind::kValues), codec(m.epoch, m.since, m.id);
  codec.number(request.step, Request::Step::kCommit), codec(request.change, request.generation);
  if (codec.more() && codec.has(request.files)) codec(request.files->from, request.files->to);
  if (codec.more()) given_block(codec, request.change);
  if (!codec.more(request.values.has_value())) return;
  if (codec.has(request.values)) codec(*request.values);
  if (codec.has(request.initial)) codec(*request.initial);
}

void fields(auto& codec, MaybeConst<Survey> auto& m) {
  codec.text(m.version, kKiB), codec(m.has_users, m.applied);
  codec.list(m.present, kAnyCount, [&](auto& each) { codec(each.first, each.second); });
  if (!codec.more()) return;
  codec.list(m.startup, kAnyCount,
             [&](auto& fact) { codec.text(fact.first, kKiB), codec.text(fact.second, kKiB); });
  if (!codec.more(m.filed.has_value())) return;
  if constexpr (kDecodes<decltype(codec)>) m.filed.emplace();
  codec.list(*m.filed, kAnyCount, codec);
}

void fields(auto& codec, MaybeConst<Verdict> auto& m) {
  codec.number(m.kind, Verdict::Kind::kUncertain), codec.text(m.why, kChangeBytesMax);
  codec.text(m.leader, kNameBytesMax), codec(m.epoch, m.generation);
  codec.text(m.own_user, kChangeBytesMax);
  if (codec.more()) codec(m.takes_files);
  if (codec.more(m.takes_values)) codec(m.takes_values);
}

void fields(auto& codec, MaybeConst<ValuesAnswer> auto& m) { codec(m.known, m.is_gathered); }

std::string encode(const Datagram& datagram) {
  WireWriter out;
  out.number(datagram.index());
  std::visit(Encoder{out}, datagram);
  return out.take();
}

std::optional<Datagram> decode_datagram(std::string_view bytes) {
  WireReader in(bytes);
  if (in.number(1) == 0) return from_wire<Report>(in);
  return from_wire<Notice>(in);
}

bool is_question(std::string_view bytes) { return bytes.starts_with(kQuestionPrefix); }

std::string encode(const Question& question) { return to_wire(question, kQuestionPrefix); }
std::string encode(const Delta& delta) { return to_wire(delta); }
std::string encode(const Survey& survey) { return to_wire(survey); }
std::string encode(const Verdict& verdict) { return to_wire(verdict); }
std::string encode(const ValuesAnswer& answer) { return to_wire(answer); }

std::optional<Question> decode_question(std::string_view bytes) {
  return from_wire<Question>(bytes, kQuestionPrefix);
}
std::optional<Delta> decode_delta(std::string_view bytes) { return from_wire<Delta>(bytes); }
std::optional<Survey> decode_survey(std::string_view bytes) { return from_wire<Survey>(bytes); }
std::optional<Verdict> decode_verdict(std::string_view bytes) {
  return from_wire(WireReader(bytes), Verdict{.takes_files = false});
}
std::optional<ValuesAnswer> decode_values_answer(std::string_view bytes) {
  return from_wire<ValuesAnswer>(bytes);
}

}  // namespace azimuth::config
