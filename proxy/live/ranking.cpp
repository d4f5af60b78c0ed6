#include "proxy/live/ranking.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string_view>
#include <tuple>
#include <utility>

namespace azimuth::live {
namespace {

// A key is ranked only if it appears in at least this many samples. Under an even load, any key may
// be sampled once or twice, and would then seem hot.
constexpr size_t kSamplesOfHotKeyMin = 3;

class Tally {
 public:
  void add(Ranked list, const Rank& rank) {
    // Clients and hosts are identified by their address and node, and not by `detail`. A connection
    // that changes its name or user thus stays in one row.
    const bool by_address = list == Ranked::kClients || list == Ranked::kHosts;
    Sum& sum = sums_[{list, rank.name, by_address ? rank.node : rank.detail}];
    const Rank before = std::exchange(sum.rank, rank);
    if (rank.rate < sum.largest_part) sum.rank.node = before.node;
    sum.largest_part = std::max(sum.largest_part, rank.rate);
    sum.rank.rate += before.rate;
    sum.rank.reply_bytes = std::max(before.reply_bytes, rank.reply_bytes);
    sum.rank.guarded = rank.guarded && before.guarded;
  }

  Rankings rankings() && {
    Rankings all;
    for (auto& [key, sum] : sums_) {
      all[static_cast<size_t>(std::get<Ranked>(key))].push_back(std::move(sum.rank));
    }
    for (std::vector<Rank>& list : all) {
      std::ranges::stable_sort(list, std::greater<>(), &Rank::rate);
      list.resize(std::min(list.size(), kRanksMax));
    }
    return all;
  }

 private:
  struct Sum {
    Rank rank{{}, {}, {}, 0, 0, true};
    float largest_part = 0;
  };
  std::map<std::tuple<Ranked, std::string, std::string>, Sum> sums_;
};

float per_second(uint64_t amount, Duration span) {
  return static_cast<float>(amount) * 1000 / static_cast<float>(span.ms);
}

}  // namespace

Rankings rank_samples(std::span<const LoadSample> samples, const std::string& node) {
  std::map<std::string_view, size_t> times_drawn;
  for (const LoadSample& each : samples) {
    for (const std::string& key : each.keys) times_drawn[key] += each.reply_bytes == 0 ? 1 : 0;
  }
  Tally tally;
  for (const LoadSample& each : samples) {
    const std::string host = each.address.substr(0, each.address.rfind(':'));
    if (each.reply_bytes != 0) {
      const bool has_key = !each.keys.empty();
      tally.add(Ranked::kReplies, {has_key ? each.keys.front() : "", each.command + " by " + host,
                                   node, per_second(each.weight, kRepliesRankedFor),
                                   each.reply_bytes, has_key && each.logged_in});
      continue;
    }
    const float rate = per_second(each.weight, kRequestsRankedFor);
    tally.add(Ranked::kClients,
              {each.address, each.name.empty() ? each.user : each.name, node, rate});
    tally.add(Ranked::kHosts, {host, "", node, rate});
    tally.add(Ranked::kUsers, {each.user, "", node, rate});
    tally.add(Ranked::kCommands, {each.command, "", node, rate});
    const std::string database = each.db != 0 ? "db " + std::to_string(each.db) : "";
    for (const std::string& key : each.keys) {
      if (times_drawn[key] < kSamplesOfHotKeyMin) continue;
      const float keys = static_cast<float>(each.key_count) / static_cast<float>(each.keys.size());
      tally.add(Ranked::kKeys, {key, database, node, rate * keys, 0, each.logged_in});
    }
  }
  return std::move(tally).rankings();
}

Rankings join_rankings(std::span<const Rankings* const> nodes) {
  Tally tally;
  for (const Rankings* node : nodes) {
    for (size_t list = 0; list < node->size(); ++list) {
      for (const Rank& each : (*node)[list]) tally.add(static_cast<Ranked>(list), each);
    }
  }
  return std::move(tally).rankings();
}

}  // namespace azimuth::live
