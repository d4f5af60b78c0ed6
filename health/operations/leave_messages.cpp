// The questions, the answers and the file of leave.h as bytes.
#include "conf/endpoint.h"
#include "conf/limits.h"
#include "health/base/wire.h"
#include "health/operations/leave.h"

namespace azimuth::leave {
namespace {

constexpr std::string_view kLeaveQuestionPrefix = "leave 1\n";
constexpr std::string_view kLeaveStatePrefix = "azimuth leave.state 1\n";
constexpr std::size_t kPlanTextBytesMax = 1 * kKiB;
constexpr std::size_t kReportBytesMax = 1 * kMiB;

void write_plan(WireWriter& out, const Plan& plan) {
  out.number(plan.id);
  out.number(plan.epoch);
  for (const std::string* text : {&plan.primary, &plan.run_id, &plan.host}) out.text(*text);
  out.number(plan.port);
  out.boolean(plan.tls);
  out.number(plan.replicas.size());
  for (const std::string& replica : plan.replicas) out.text(replica);
}

Plan read_plan(WireReader& in) {
  Plan plan;
  plan.id = in.number();
  plan.epoch = in.number();
  for (std::string* text : {&plan.primary, &plan.run_id, &plan.host}) {
    *text = in.text(kPlanTextBytesMax);
  }
  plan.port = static_cast<std::uint16_t>(in.number(UINT16_MAX));
  plan.tls = in.boolean();
  plan.replicas.resize(in.number(kGossipNodesMax));
  for (std::string& replica : plan.replicas) replica = in.text(kNameBytesMax);
  return plan;
}

template <class Kind>
Kind read_kind(WireReader& in, Kind last) {
  return static_cast<Kind>(in.number(static_cast<std::uint64_t>(last)));
}

}  // namespace

std::string Plan::address() const { return to_string(tcp_endpoint(host, port)); }

std::string encode(const State& state) {
  WireWriter out;
  out.raw(kLeaveStatePrefix);
  out.number(static_cast<std::uint64_t>(state.stage));
  write_plan(out, state.plan);
  out.text(state.report);
  return out.take();
}

std::string encode(const Question& question) {
  WireWriter out;
  out.raw(kLeaveQuestionPrefix);
  out.number(static_cast<std::uint64_t>(question.kind));
  write_plan(out, question.plan);
  return out.take();
}

std::string encode(const Answer& answer) {
  WireWriter out;
  out.number(static_cast<std::uint64_t>(answer.kind));
  out.text(answer.text);
  return out.take();
}

bool is_question(std::string_view bytes) { return bytes.starts_with(kLeaveQuestionPrefix); }

std::optional<State> decode_state(std::string_view bytes) {
  if (!bytes.starts_with(kLeaveStatePrefix)) return std::nullopt;
  WireReader in(bytes.substr(kLeaveStatePrefix.size()));
  State state{read_kind(in, Stage::kDone), read_plan(in), std::string(in.text(kReportBytesMax))};
  return in.ok() ? std::optional(std::move(state)) : std::nullopt;
}

std::optional<Question> decode_question(std::string_view bytes) {
  if (!is_question(bytes)) return std::nullopt;
  WireReader in(bytes.substr(kLeaveQuestionPrefix.size()));
  Question question{read_kind(in, Question::Kind::kLeave), read_plan(in)};
  return in.ok() ? std::optional(std::move(question)) : std::nullopt;
}

std::optional<Answer> decode_answer(std::string_view bytes) {
  WireReader in(bytes);
  Answer answer{read_kind(in, Answer::Kind::kNo), std::string(in.text(kReportBytesMax))};
  return in.ok() ? std::optional(std::move(answer)) : std::nullopt;
}

}  // namespace azimuth::leave
