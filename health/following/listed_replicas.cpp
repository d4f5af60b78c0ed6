#include "health/following/listed_replicas.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "health/base/lookup.h"

namespace azimuth {
namespace {

// Bounds the memory, whatever the Sentinels send. s-down-time alone judges further addresses.
constexpr std::size_t kListedAddressesMax = 65'536;

}  // namespace

// One Sentinel's s-down-time says too little if that Sentinel has restarted, and too much if it
// alone is cut off from the server. So the longest time counts, until any life has been seen.
void ListedReplicas::on_list(std::span<const ListedServer> list, Instant now) {
  for (const ListedServer& each : list) {
    const std::string name = to_string(each.address);
    if (lives_.size() < kListedAddressesMax) lives_.try_emplace(name, now, now);
    Life* const life = find_in(lives_, name);
    if (life == nullptr) continue;
    life->listed_at = now;
    if (each.up) {
      on_alive(each.address, now);
    } else {
      if (!life->seen) life->alive_at = earlier_of(life->alive_at, now - each.down_for);
      life->was_gone = life->was_gone || now - life->alive_at >= kServerGoneAfter;
    }
  }
  std::erase_if(lives_,
                [&](const auto& each) { return now - each.second.listed_at >= kServerGoneAfter; });
}

void ListedReplicas::on_alive(const Endpoint& address, Instant now) {
  if (Life* const life = find_in(lives_, to_string(address))) {
    life->alive_at = now;
    life->seen = true;
  }
}

std::vector<ListedServer> ListedReplicas::select(std::span<const ListedServer> list,
                                                 Instant now) const {
  using Ranked = std::pair<Instant, const ListedServer*>;
  std::vector<Ranked> ranked;
  for (const ListedServer& each : list) {
    const Life* const life = find_in(lives_, to_string(each.address));
    const Instant alive_at = life != nullptr ? life->alive_at : now - each.down_for;
    if (now - alive_at < kServerGoneAfter) ranked.emplace_back(each.up ? kNever : alive_at, &each);
  }
  std::ranges::stable_sort(ranked, std::greater(), &Ranked::first);
  ranked.resize(std::min(ranked.size(), kDiscoveredMax));
  std::vector<ListedServer> selected;
  selected.reserve(ranked.size());
  for (const Ranked& each : ranked) selected.push_back(*each.second);
  return selected;
}

bool ListedReplicas::is_gone(const Endpoint& address, Instant now) const {
  const Life* const life = find_in(lives_, to_string(address));
  return life != nullptr && now - life->alive_at >= kServerGoneAfter;
}

bool ListedReplicas::has_returned(const Endpoint& address) const {
  const Life* const life = find_in(lives_, to_string(address));
  return life != nullptr && life->was_gone && life->seen;
}

}  // namespace azimuth
