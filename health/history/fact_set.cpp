#include "health/history/fact_set.h"

#include <algorithm>
#include <tuple>

#include "conf/fnv.h"

namespace azimuth::history {
namespace {

constexpr std::string_view kArchiveTitle = "azimuth history 1\n";

// One order decides both which fact of a key stays and which key is dropped. With two orders, the
// content would depend on when each fact arrives.
bool is_older(const Fact& a, const Fact& b) {
  return std::tie(a.stamp, a.key, a.body) < std::tie(b.stamp, b.key, b.body);
}

std::size_t bucket_of(const Fact& fact) { return (fnv1a(fact.key) + fact.topic) % kBuckets; }

}  // namespace

bool FactSet::add(const Fact& fact) {
  std::map<std::string, Fact>& facts = topics_.at(fact.topic);
  auto rival = facts.find(fact.key);
  if (rival == facts.end() && facts.size() == kFactsPerTopic) {
    rival = std::ranges::min_element(
        facts, [](const auto& a, const auto& b) { return is_older(a.second, b.second); });
  }
  if (rival != facts.end()) {
    if (!is_older(rival->second, fact)) return false;
    toggle_hashes(rival->second);
    facts.erase(rival);
  }
  facts.emplace(fact.key, fact);
  toggle_hashes(fact);
  latest_stamp_ = std::max(latest_stamp_, fact.stamp);
  return true;
}

void FactSet::toggle_hashes(const Fact& fact) {
  const std::uint64_t hash = fnv1a(to_wire(fact));
  digest_ ^= hash;
  hashes_[bucket_of(fact)] ^= static_cast<std::uint32_t>(hash ^ (hash >> 32U));
}

const Fact* FactSet::find(std::uint8_t topic, const std::string& key) const {
  const auto found = topics_.at(topic).find(key);
  return found == topics_[topic].end() ? nullptr : &found->second;
}

std::vector<const Fact*> FactSet::oldest_first(std::uint8_t topic) const {
  std::vector<const Fact*> facts;
  for (const auto& [key, fact] : topics_.at(topic)) facts.push_back(&fact);
  std::ranges::sort(facts, [](const Fact* a, const Fact* b) { return is_older(*a, *b); });
  return facts;
}

std::array<std::vector<const Fact*>, kBuckets> FactSet::by_bucket() const {
  std::array<std::vector<const Fact*>, kBuckets> buckets;
  for (const auto& facts : topics_) {
    for (const auto& [key, fact] : facts) buckets[bucket_of(fact)].push_back(&fact);
  }
  return buckets;
}

std::string encode(const Archive& archive) {
  std::string content = to_wire(archive.founding);
  for (const auto& bucket : archive.facts.by_bucket()) {
    for (const Fact* fact : bucket) content += to_wire(*fact);
  }
  WireWriter out;
  out.raw(kArchiveTitle);
  out.text(content);
  out.number(fnv1a(content));
  return out.take();
}

std::optional<Archive> decode_archive(std::string_view bytes) {
  if (!bytes.starts_with(kArchiveTitle)) return std::nullopt;
  WireReader file(bytes.substr(kArchiveTitle.size()));
  const std::string_view content = file.text(bytes.size());
  if (file.number() != fnv1a(content)) return std::nullopt;
  WireReader in(content);
  Archive archive;
  Decoder{in}(archive.founding);
  while (!in.at_end()) {
    Fact fact;
    Decoder{in}(fact);
    archive.facts.add(fact);
  }
  return in.ok() ? std::optional(std::move(archive)) : std::nullopt;
}

}  // namespace azimuth::history
