#include "proxy/rest/logins.h"

#include <openssl/crypto.h>

#include <algorithm>

namespace azimuth::rest {
namespace {

constexpr uint64_t kValidMs = 1'000;
// Once a token's cached acceptance is this old, one request checks the token with Redis again.
// Other requests keep using the cache meanwhile, so they need not wait when the cache entry expires
// at kValidMs.
constexpr uint64_t kRenewMs = 800;
constexpr uint64_t kRememberedMs = 600'000;

}  // namespace

Login login_of(std::string_view token) {
  const size_t colon = token.find(':');
  if (colon == std::string_view::npos) return {"default", token};
  return {colon == 0 ? "default" : token.substr(0, colon), token.substr(colon + 1)};
}

bool Logins::SameSecret::operator()(const std::string& a, const std::string& b) const {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

Logins::Verdict Logins::check(const std::string& token, uint64_t now_ms, uint64_t changes,
                              bool yields, uint64_t since) {
  // An oversized token would make Redis close the shared connection that checks all logins.
  if (token.size() > kUnauthBulkBytesMax) return Verdict::kRefused;
  const auto found = known_.find(token);
  const Known known = found != known_.end() ? found->second : Known();
  const uint64_t age_ms = known.changes == changes ? now_ms - known.answered_ms : kValidMs;
  if (known.answer == Answer::kYes && known.question >= since &&
      age_ms < (known.asking ? kValidMs : kRenewMs)) {
    return Verdict::kAccepted;
  }
  if (known.asking) return Verdict::kAsked;
  const bool refused = known.answer == Answer::kNo && age_ms < kValidMs;
  if (known.answer != Answer::kYes && !spend(now_ms, yields || refused)) {
    return refused ? Verdict::kRefused : Verdict::kOverBudget;
  }
  Known& asked = known_[token];
  asked.asking = true;
  asked.changes_asked = changes;
  asked.question_asked = ++questions_;
  return Verdict::kAsk;
}

bool Logins::spend(uint64_t now_ms, bool yields) {
  spent_until_ms_ = std::max(spent_until_ms_, now_ms);
  if (spent_until_ms_ - now_ms >= (yields ? 500 : 1000)) return false;
  spent_until_ms_ += 1000 / kRestNewLoginsPerSecond;
  return true;
}

void Logins::answered(const std::string& token, Answer answer, uint64_t now_ms) {
  Known& known = known_[token];
  known.asking = false;
  if (answer == Answer::kNone) return;
  known.answer = answer;
  known.answered_ms = now_ms;
  known.changes = known.changes_asked;
  known.question = known.question_asked;
}

void Logins::forget_unused(uint64_t now_ms) {
  std::erase_if(known_, [&](const auto& each) {
    const Known& known = each.second;
    const bool wanted = known.answer == Answer::kYes && known_.size() <= kRestTokensMax;
    return !known.asking && now_ms - known.answered_ms >= (wanted ? kRememberedMs : kValidMs);
  });
}

}  // namespace azimuth::rest
