#include "health/base/why.h"

#include <algorithm>
#include <array>
#include <format>

#include "conf/names.h"
#include "conf/result.h"
#include "conf/text.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

#define AZIMUTH_REASON(enumerator, code, sentence) code,
constexpr auto kReasonCodes = std::to_array<std::string_view>({
    "",
#include "health/base/reasons.inc"
});
#undef AZIMUTH_REASON

#define AZIMUTH_REASON(enumerator, code, sentence) (sentence),
constexpr auto kReasonSentences = std::to_array<std::string_view>({
    "",
#include "health/base/reasons.inc"
});
#undef AZIMUTH_REASON

constexpr Remedy kLastRemedy = Remedy::kReplaceVoters;

// Returns the template of the advice for `remedy`. It begins with "; " or ": ", which joins it to
// Why::fact(). {0} and {1} stand for the commands that elect Why::candidates by force.
std::string_view remedy_sentence(Remedy remedy) {
  switch (remedy) {
    case Remedy::kNone:
      break;
    case Remedy::kStartRedis:
      return "; start that Redis as `azimuth doctor` advises at its node";
    case Remedy::kAddMember:
      return "; `azimuth member add {nodes}` at any other node adds it again";
    case Remedy::kForce:
      return "; {0} goes on{risk}";
    case Remedy::kForceWithoutAbsent:
      return "; {0} goes on without{risk}";
    case Remedy::kForceWithoutNonVoters:
      return ": {0} goes on without{risk}";
    case Remedy::kForceWithoutUncontrolled:
      return "; {0} goes on without what it alone holds{risk}";
    case Remedy::kForceWithoutDiverged:
      return ": {0} goes on without what it alone holds{risk}";
    case Remedy::kForceDespiteLag:
      return "; {0} loses them{risk}";
    case Remedy::kForceHolder:
      return ": {0} goes on from there{risk}";
    case Remedy::kForceHolderOrVoter:
      return ": {0} goes on from there, {1} goes on without that{risk}";
    case Remedy::kForceVoterOrHolder:
      return ": {0} goes on without that, {1} goes on from there{risk}";
    case Remedy::kForceNewCluster:
      return "; if this cluster is new, {0} founds it";
    case Remedy::kRestartOrForce:
      return ": bring it back. {0} founds a new one without its data";
    case Remedy::kChooseData:
      return ": choose it by {0}, or empty all but one{risk}";
    case Remedy::kEmptyOrForce:
      return ": stop that redis-server, move its dump and append-only files away and start it "
             "empty; or, if the cluster has no primary, make it the primary with {0}{risk}";
    case Remedy::kReplaceVoters:
      return "; if they are lost for good, start empty ones under their names, and then {0} with "
             "the data, or go on without them by `azimuth {lost} {nodes}`";
  }
  return "";
}

std::string item_or_empty(const std::vector<std::string>& items, std::size_t index) {
  return index < items.size() ? items[index] : std::string();
}

struct Blank {
  std::string_view name;
  std::string text;
};

// Replaces each {name} in `sentence`. std::format has no named arguments.
std::string filled_in(std::string_view sentence, std::initializer_list<Blank> blanks) {
  std::string out;
  for (std::size_t open = 0; (open = sentence.find('{')) != std::string_view::npos;) {
    const std::size_t close = sentence.find('}', open);
    const auto* const blank =
        std::ranges::find(blanks, sentence.substr(open + 1, close - open - 1), &Blank::name);
    AZIMUTH_CHECK(close != std::string_view::npos && blank != blanks.end());
    out.append(sentence.substr(0, open)).append(blank->text);
    sentence.remove_prefix(close + 1);
  }
  return out.append(sentence);
}

std::string punctuated_advice(const Why& why, Spelling spelling) {
  const bool in_shell = spelling == Spelling::kShell;
  if (why.written && !why.written->advice.empty())
    return in_shell ? why.written->shell_advice : why.written->advice;
  // `region lost` is the former name of the command `member lost`, and still works. The sentence in
  // /status keeps the former name, because users' scripts match that sentence.
  const char* const lost = in_shell ? "member lost" : "region lost";
  std::string advice =
      filled_in(remedy_sentence(why.remedy),
                {{"0", force_command(item_or_empty(why.candidates, 0), spelling)},
                 {"1", force_command(item_or_empty(why.candidates, 1), spelling)},
                 {"nodes", joined(why.nodes, " ")},
                 {"lost", lost},
                 {"risk", "; force may lose acknowledged writes, even quorum ones"}});
  if (in_shell && why.advises_force() && why.candidates.empty()) advice += kHowToChoose;
  return advice;
}

void reason_fields(auto& codec, auto& code, auto& why) {
  const auto text = [&](auto& each) { codec.text(each, kReasonCodesBytesMax); };
  text(code);
  codec.byte(why.remedy, kLastRemedy);
  for (auto* list : {&why.nodes, &why.details, &why.candidates})
    codec.list(*list, kReasonCodesBytesMax, text);
}

}  // namespace

std::string_view to_string(WhyCode reason) { return name_of(kReasonCodes, reason); }

std::optional<WhyCode> reason_named(std::string_view code) {
  return code.empty() ? std::nullopt : from_name<WhyCode>(kReasonCodes, code);
}

std::string force_command(const std::string& node, Spelling spelling) {
  if (spelling == Spelling::kRedis)
    return std::format("{} {}", kForceCommand, node.empty() ? "<node>" : node);
  // Operators copy shell commands as printed. So without a node, describe the action in words
  // instead of showing a command with a placeholder.
  if (node.empty()) return "a forced election of a member";
  return std::format("`azimuth elect --force {}`", node);
}

bool Why::advises_force() const {
  return remedy != Remedy::kNone && remedy != Remedy::kStartRedis && remedy != Remedy::kAddMember;
}

Why Why::advising(Remedy other, std::vector<std::string> to_force) const {
  Why why = *this;
  why.remedy = other;
  why.candidates = std::move(to_force);
  if (written) why.written = Written{written->fact, "", ""};
  return why;
}

std::string Why::fact() const {
  const std::string source = told_by.empty() ? "" : told_by + " says: ";
  if (written) return source + written->fact;
  return source + filled_in(name_of(kReasonSentences, code), {{"0", item_or_empty(details, 0)},
                                                              {"1", item_or_empty(details, 1)},
                                                              {"2", item_or_empty(details, 2)},
                                                              {"nodes", listed(nodes)}});
}

std::string Why::advice(Spelling spelling) const {
  return punctuated_advice(*this, spelling).erase(0, 2);
}

std::string Why::text(Spelling spelling) const {
  return fact() + punctuated_advice(*this, spelling);
}

Why coded(WhyCode code, std::string sentence, std::vector<std::string> nodes) {
  if (sentence.empty()) return {};
  return {code, std::move(nodes), {std::move(sentence)}};
}

void Reasons::add(Why why) {
  if (!why.empty() && std::ranges::count(all_, why) == 0) all_.push_back(std::move(why));
}

std::string Reasons::text(Spelling spelling) const {
  return joined(all_, "; ", [&](const Why& each) { return each.text(spelling); });
}

std::string encode_reasons(const Reasons& reasons) {
  WireWriter out;
  Encoder encoder{out};
  for (const Why& each : reasons) {
    if (each.written) return {};
    const std::string_view code = to_string(each.code);
    reason_fields(encoder, code, each);
  }
  return out.bytes().size() <= kReasonCodesBytesMax ? out.take() : std::string();
}

Reasons decode_reasons(std::string_view bytes) {
  WireReader in(bytes);
  Decoder decoder{in};
  Reasons reasons;
  while (!in.at_end()) {
    Why why;
    std::string code;
    reason_fields(decoder, code, why);
    why.code = reason_named(code).value_or(WhyCode::kNone);
    if (!in.ok() || why.empty()) return {};
    reasons.add(std::move(why));
  }
  return reasons;
}

std::string listed(const std::vector<std::string>& names) {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) text += i + 1 == names.size() ? " and " : ", ";
    text += names[i];
  }
  return text;
}

}  // namespace azimuth
