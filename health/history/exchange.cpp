#include "health/history/exchange.h"

#include <algorithm>

#include "conf/limits.h"

namespace azimuth::history {
namespace {

constexpr Duration kCompareSoon = milliseconds(200);
constexpr std::size_t kPackedBytesMax = kGroupMessageBytesMax - 16;
// An answer ends with the bucket that passes this size. Lease renewals arrive on the same socket,
// so facts must not fill its buffer.
constexpr std::size_t kAnswerBytes = 8 * kKiB;

}  // namespace

void fields(auto& codec, MaybeConst<Message> auto& m) {
  codec.byte(m.type, Message::Type::kFacts), codec(m.founding);
  switch (m.type) {
    case Message::Type::kDigest:
      return codec(m.digest);
    case Message::Type::kHashes:
    case Message::Type::kHashesBack:
      for (auto& hash : m.hashes) codec(hash);
      return;
    case Message::Type::kFacts:
      return codec.list(m.facts, kGroupMessageBytesMax, codec);
  }
}

std::string encode(const Message& message) { return to_wire(message); }

std::optional<Message> decode_message(std::string_view bytes) { return from_wire<Message>(bytes); }

void Exchange::set_founding(std::uint32_t founding) {
  if (founding == 0 || founding == archive_.founding) return;
  archive_ = {founding};
  unsent_.clear();
  compare_at_ = {};
}

void Exchange::add_own(Fact fact) {
  const Fact* const known = facts().find(fact.topic, fact.key);
  if (known != nullptr && known->body == fact.body) return;
  fact.stamp = std::min(std::max(fact.stamp, facts().latest_stamp() + 1), kUnixMsMax);
  if (archive_.facts.add(fact)) unsent_.push_back(std::move(fact));
}

void Exchange::compare_soon(Instant now) {
  compare_at_ = earlier_of(compare_at_, now + kCompareSoon);
}

std::vector<Exchange::Send> Exchange::on_tick(Instant now, const std::vector<std::string>& peers) {
  std::vector<Send> sends;
  for (const std::string& bytes : packed(std::exchange(unsent_, {}))) {
    for (const std::string& peer : peers) sends.push_back({peer, bytes});
  }
  if (now < compare_at_) return sends;
  compare_at_ = now + (peers.empty() ? kCompareSoon : kCompareEvery);
  if (peers.empty()) return sends;
  sends.push_back({peers[turn_++ % peers.size()],
                   encode(Message{Message::Type::kDigest, archive_.founding, facts().digest()})});
  return sends;
}

std::vector<std::string> Exchange::on_message(Instant now, std::string_view bytes) {
  const std::optional<Message> message = decode_message(bytes);
  if (!message || message->founding != archive_.founding) return {};
  const auto hashes_as = [&](Message::Type type) {
    return encode(Message{type, archive_.founding, 0, facts().hashes()});
  };
  std::vector<std::string> answers;
  switch (message->type) {
    case Message::Type::kDigest:
      if (message->digest != facts().digest()) answers = {hashes_as(Message::Type::kHashes)};
      break;
    case Message::Type::kHashes:
      answers = packed(facts_unlike(message->hashes));
      answers.push_back(hashes_as(Message::Type::kHashesBack));
      break;
    case Message::Type::kHashesBack:
      answers = packed(facts_unlike(message->hashes));
      break;
    case Message::Type::kFacts:
      for (const Fact& fact : message->facts) {
        if (archive_.facts.add(fact)) compare_soon(now);
      }
      break;
  }
  return answers;
}

// Each answer begins where the last one ended, so that every bucket gets its turn.
std::vector<Fact> Exchange::facts_unlike(const FactSet::Hashes& theirs) {
  const auto buckets = facts().by_bucket();
  std::vector<Fact> unlike;
  for (std::size_t seen = 0, bytes = 0; seen < kBuckets && bytes < kAnswerBytes; ++seen) {
    const std::size_t bucket = next_bucket_++ % kBuckets;
    if (theirs[bucket] == facts().hashes()[bucket]) continue;
    for (const Fact* fact : buckets[bucket]) bytes += to_wire(unlike.emplace_back(*fact)).size();
  }
  return unlike;
}

std::vector<std::string> Exchange::packed(const std::vector<Fact>& some) const {
  std::vector<std::string> datagrams;
  for (auto next = some.begin(); next != some.end();) {
    Message message{Message::Type::kFacts, archive_.founding};
    for (std::size_t bytes = 0; next != some.end(); ++next) {
      bytes += to_wire(*next).size();
      if (bytes > kPackedBytesMax) break;
      message.facts.push_back(*next);
    }
    datagrams.push_back(encode(message));
  }
  return datagrams;
}

}  // namespace azimuth::history
