// The questions, the answers and the file of leave.h as bytes.
#include "conf/endpoint.h"
#include "conf/limits.h"
#include "health/base/codec.h"
#include "health/operations/leave.h"

namespace azimuth::leave {
namespace {

constexpr std::string_view kLeaveQuestionPrefix = "leave 1\n";
constexpr std::string_view kLeaveStatePrefix = "azimuth leave.state 1\n";
constexpr std::size_t kPlanTextBytesMax = 1 * kKiB;
constexpr std::size_t kReportBytesMax = 1 * kMiB;

}  // namespace

void fields(auto& codec, MaybeConst<Plan> auto& m) {
  codec(m.id, m.epoch);
  for (auto* text : {&m.primary, &m.run_id, &m.host}) codec.text(*text, kPlanTextBytesMax);
  codec(m.port, m.tls);
  codec.list(m.replicas, kGossipNodesMax, [&](auto& node) { codec.text(node, kNameBytesMax); });
}

void fields(auto& codec, MaybeConst<State> auto& m) {
  codec.number(m.stage, Stage::kDone), codec(m.plan), codec.text(m.report, kReportBytesMax);
}

void fields(auto& codec, MaybeConst<Question> auto& m) {
  codec.number(m.kind, Question::Kind::kLeave), codec(m.plan);
}

void fields(auto& codec, MaybeConst<Answer> auto& m) {
  codec.number(m.kind, Answer::Kind::kNo), codec.text(m.text, kReportBytesMax);
}

std::string Plan::address() const { return to_string(tcp_endpoint(host, port)); }

std::string encode(const State& state) { return to_wire(state, kLeaveStatePrefix); }
std::string encode(const Question& question) { return to_wire(question, kLeaveQuestionPrefix); }
std::string encode(const Answer& answer) { return to_wire(answer); }

bool is_question(std::string_view bytes) { return bytes.starts_with(kLeaveQuestionPrefix); }

std::optional<State> decode_state(std::string_view bytes) {
  return from_wire<State>(bytes, kLeaveStatePrefix);
}
std::optional<Question> decode_question(std::string_view bytes) {
  return from_wire<Question>(bytes, kLeaveQuestionPrefix);
}
std::optional<Answer> decode_answer(std::string_view bytes) { return from_wire<Answer>(bytes); }

}  // namespace azimuth::leave
