#include "health/base/received_text.h"

#include <algorithm>

namespace azimuth {
namespace {

// Returns the position of the separator before the advice in a `reason` of the form "facts;
// advice", or std::string::npos. The advice begins at the first clause with a command, or earlier
// if that clause starts with "or,".
size_t start_of_advice(const std::string& reason) {
  size_t cut = std::min(reason.find(kForceCommand), reason.find("`azimuth "));
  do {
    cut = cut == std::string::npos || cut == 0 ? std::string::npos
                                               : reason.find_last_of(";:", cut - 1);
  } while (cut != std::string::npos && reason.compare(cut, 5, "; or,") == 0);
  return cut;
}

RedisTrouble cut_at_colon(const std::string& sentence, std::size_t colon) {
  return {sentence.substr(0, colon), colon == std::string::npos ? "" : sentence.substr(colon + 2)};
}

}  // namespace

Why why_from_sentence(const std::string& sentence) {
  if (sentence.empty()) return {};
  const std::size_t cut = std::min(start_of_advice(sentence), sentence.size());
  const std::string advice = sentence.substr(cut);
  // A parsed sentence normally gets the code kOther. Only kAwaitsRedis must be recognized, because
  // Advice::with_safest_advice() tests for that code in order to replace the advice.
  const bool awaits_redis = !advice.empty() && sentence.starts_with("waiting for the Redis of");
  return {
      .code = awaits_redis ? WhyCode::kAwaitsRedis : WhyCode::kOther,
      .remedy = advice.find(kForceCommand) != std::string::npos ? Remedy::kForce : Remedy::kNone,
      .written = Why::Written{sentence.substr(0, cut), advice, in_shell_words(advice)}};
}

Reasons received_reasons(std::string_view codes, const std::string& sentence) {
  Reasons reasons = decode_reasons(codes);
  if (reasons.empty()) reasons.add(why_from_sentence(sentence));
  return reasons;
}

RedisTrouble write_trouble_from_sentence(const std::string& sentence) {
  return cut_at_colon(sentence, sentence.rfind(": "));
}

RedisTrouble difference_from_sentence(const std::string& sentence) {
  return cut_at_colon(sentence, sentence.rfind(": run "));
}

std::string in_shell_words(std::string text) {
  for (std::size_t at = 0; (at = text.find(kForceCommand, at)) != std::string::npos;) {
    const std::size_t name = std::min(at + kForceCommand.size() + 1, text.size());
    const std::size_t end = std::min(text.find_first_of(" ,;", name), text.size());
    std::string node = text.substr(name, end - name);
    if (node.starts_with('<')) node.clear();
    text.replace(at, end - at, force_command(node, Spelling::kShell));
    if (node.empty()) text += kHowToChoose;
  }
  constexpr std::string_view kFormerName = "`azimuth region lost ";
  if (const std::size_t at = text.find(kFormerName); at != std::string::npos) {
    text.replace(at, kFormerName.size(), "`azimuth member lost ");
  }
  return text;
}

}  // namespace azimuth
