#include "health/config/messages.h"

#include <utility>

namespace azimuth::config {
namespace {

constexpr std::string_view kQuestionPrefix = "config 1\n";
constexpr std::size_t kNotesBytesMax = 900;
static_assert(kNotesBytesMax + 128 <= kGroupMessageBytesMax, "the other fields take up to 128");

template <class Enum>
void write_choice(WireWriter& out, Enum value) {
  out.number(static_cast<std::uint64_t>(value));
}

template <class Enum>
Enum read_choice(WireReader& in, Enum last) {
  return static_cast<Enum>(in.number(static_cast<std::uint64_t>(last)));
}

template <class T>
std::optional<T> if_read(const WireReader& in, T value) {
  return in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

void write_notes(WireWriter& out, const std::vector<Note>& notes) {
  WireWriter block;
  for (const Note& note : notes) {
    if (block.size() + note.text.size() + 3 > kNotesBytesMax) continue;
    write_choice(block, note.kind);
    block.text(note.text);
  }
  out.text(block.bytes());
}

std::vector<Note> read_notes(WireReader& in) {
  std::vector<Note> notes;
  WireReader block = in.block(kNotesBytesMax);
  while (!block.at_end()) {
    Note note{read_choice(block, Note::Kind::kLimit), std::string(block.text(kNotesBytesMax))};
    if (block.ok()) notes.push_back(std::move(note));
  }
  return notes;
}

}  // namespace

std::string encode(const Datagram& datagram) {
  WireWriter out;
  out.number(datagram.index());
  if (const auto* const report = std::get_if<Report>(&datagram)) {
    out.number(report->epoch);
    out.number(report->asked_ms);
    write(out, report->version);
    out.number(report->digest);
    write(out, report->saved);
    write(out, report->applied);
    out.number(report->present);
    write_notes(out, report->notes);
    out.boolean(report->informed);
    if (report->lease_ms != 0) out.number(report->lease_ms);
  } else if (const auto* const notice = std::get_if<Notice>(&datagram)) {
    out.number(notice->epoch);
    out.number(notice->asked_ms);
    out.boolean(notice->ready);
    write(out, notice->version);
    out.number(notice->digest);
    out.boolean(notice->may_read);
    write_notes(out, notice->notes);
    if (notice->users_alike) out.boolean(true);
  }
  return out.take();
}

std::optional<Datagram> decode_datagram(std::string_view bytes) {
  WireReader in(bytes);
  if (in.number(1) == 0) {
    return if_read<Datagram>(
        in, Report{in.number(), in.number(), read_stamp(in), in.number(), read_stamp(in),
                   read_stamp(in), in.number(), read_notes(in), in.boolean(),
                   in.at_end() ? 0 : static_cast<std::uint32_t>(in.number(UINT32_MAX))});
  }
  return if_read<Datagram>(
      in, Notice{in.number(), in.number(), in.boolean(), read_stamp(in), in.number(), in.boolean(),
                 read_notes(in), !in.at_end() && in.boolean()});
}

bool is_question(std::string_view bytes) { return bytes.starts_with(kQuestionPrefix); }

std::string encode(const Question& question) {
  WireWriter out;
  out.raw(kQuestionPrefix);
  write_choice(out, question.kind);
  out.number(question.epoch);
  write(out, question.since);
  out.number(question.id);
  write_choice(out, question.request.step);
  write(out, question.request.change);
  out.number(question.request.generation);
  out.boolean(question.request.files.has_value());
  if (question.request.files) out.number(question.request.files->from);
  if (question.request.files) out.number(question.request.files->to);
  // Without these the leader goes by Redis's description.
  WireWriter given;
  for (const auto& [user, rules] : question.request.change.given) {
    for (const std::string& rule : rules) {
      given.text(user);
      given.text(rule);
    }
  }
  out.text(out.size() + given.size() <= kChangeBytesMax ? given.bytes() : std::string());
  return out.take();
}

std::optional<Question> decode_question(std::string_view bytes) {
  if (!is_question(bytes)) return std::nullopt;
  WireReader in(bytes.substr(kQuestionPrefix.size()));
  Question question{read_choice(in, Question::Kind::kRequest),
                    in.number(),
                    read_stamp(in),
                    in.number(),
                    {read_choice(in, Request::Step::kCommit), read_change(in), {}, in.number()}};
  if (!in.at_end() && in.boolean()) question.request.files = FilesChange{in.number(), in.number()};
  for (WireReader given(in.at_end() ? "" : in.text(kChangeBytesMax)); !given.at_end();) {
    auto& rules = question.request.change.given[std::string(given.text(kChangeBytesMax))];
    rules.emplace_back(given.text(kChangeBytesMax));
  }
  return if_read(in, std::move(question));
}

std::string encode(const Delta& delta) {
  WireWriter out;
  write(out, delta);
  return out.take();
}

std::optional<Delta> decode_delta(std::string_view bytes) {
  WireReader in(bytes);
  return if_read(in, read_delta(in));
}

std::string encode(const Survey& survey) {
  WireWriter out;
  out.text(survey.version);
  out.boolean(survey.has_users);
  write(out, survey.applied);
  out.number(survey.present.size());
  for (const auto& [name, hash] : survey.present) {
    write(out, name);
    out.number(hash);
  }
  out.number(survey.startup.size());
  for (const auto& [key, value] : survey.startup) {
    out.text(key);
    out.text(value);
  }
  if (!survey.filed) return out.take();
  out.number(survey.filed->size());
  for (const Name& name : *survey.filed) write(out, name);
  return out.take();
}

std::optional<Survey> decode_survey(std::string_view bytes) {
  WireReader in(bytes);
  Survey survey{std::string(in.text(kKiB)), in.boolean(), read_stamp(in), {}};
  for (std::uint64_t count = in.number(); count > 0 && in.ok(); --count) {
    Name name = read_name(in);
    survey.present.emplace(std::move(name), in.number());
  }
  for (std::uint64_t count = in.at_end() ? 0 : in.number(); count > 0 && in.ok(); --count) {
    std::string key(in.text(kKiB));
    survey.startup.emplace(std::move(key), in.text(kKiB));
  }
  if (in.at_end()) return if_read(in, std::move(survey));
  std::set<Name>& filed = survey.filed.emplace();
  for (std::uint64_t count = in.number(); count > 0 && in.ok(); --count)
    filed.insert(read_name(in));
  return if_read(in, std::move(survey));
}

std::string encode(const Verdict& verdict) {
  WireWriter out;
  write_choice(out, verdict.kind);
  out.text(verdict.why);
  out.text(verdict.leader);
  out.number(verdict.epoch);
  out.number(verdict.generation);
  out.text(verdict.own_user);
  out.boolean(verdict.takes_files);
  return out.take();
}

std::optional<Verdict> decode_verdict(std::string_view bytes) {
  WireReader in(bytes);
  return if_read(
      in, Verdict{read_choice(in, Verdict::Kind::kUncertain), std::string(in.text(kChangeBytesMax)),
                  std::string(in.text(kNameBytesMax)), in.number(), in.number(),
                  std::string(in.text(kChangeBytesMax)), !in.at_end() && in.boolean()});
}

}  // namespace azimuth::config
