// Tests ShardSurvey, which builds the slot map of a Redis Cluster, with random sequences of events.
// Servers restart, move, leave and are reset, while other clusters take over their addresses. The
// map must never point to another cluster or go back to a former primary. It must become correct
// whenever all servers are up again.
#include <cstdint>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "health/shards/shard_survey.h"
#include "session/reply_writer.h"
#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::shard_survey_seeded_test {
namespace {

constexpr unsigned kShards = 3;
constexpr unsigned kServers = 2 * kShards;

Endpoint address_of(unsigned host) { return tcp_endpoint("10.0.0." + std::to_string(host), 6379); }

std::string line_of(const std::string& id, unsigned host, const std::string& flags, unsigned epoch,
                    const std::string& slots) {
  return id + " " + to_string(address_of(host)) + "@16379 " + flags + " 0 0 " +
         std::to_string(epoch) + " connected " + slots + "\n";
}

// Server N belongs to the shard N % kShards.
struct ModelServer {
  std::string id;
  unsigned host = 0;
  // The host that the server lists for itself in CLUSTER NODES. A restart does not update it.
  unsigned own_host = 0;
  unsigned epoch = 0;  // 0 for a replica
  bool up = true;
};

enum class Change : std::uint8_t {
  kRestart,
  kNewAddress,
  kAddressTaken,
  kSwapAddresses,
  kFailover,
  kReplace,
  kSoftReset,
  kOutage,
  kRebuild,
};

class History {
 public:
  explicit History(unsigned seed) : random_(seed), survey_(listing(1 + seed % kServers)) {
    for (unsigned n = 0; n < kServers; ++n) servers_.push_back(fresh(++hosts_, n < kShards));
    settle();
  }

  void play(const std::vector<Change>& changes) {
    for (int step = 0; step < 8; ++step) {
      const Change change = changes[random_() % changes.size()];
      CAPTURE(step, change);
      apply(change, pick(kServers));
      settle();
    }
  }

 private:
  static ShardSettings listing(unsigned count) {
    ShardSettings settings;
    for (unsigned n = 0; n < count; ++n) settings.nodes.push_back({address_of(kServers - n), ""});
    return settings;
  }

  unsigned pick(unsigned below) { return static_cast<unsigned>(random_() % below); }
  ModelServer& partner_of(unsigned n) { return servers_[(n + kShards) % kServers]; }
  ModelServer fresh(unsigned host, bool primary) {
    return {"id" + std::to_string(random_()), host, host, primary ? ++epochs_ : 0};
  }

  void apply(Change change, unsigned n) {
    ModelServer& server = servers_[n];
    ModelServer& replica = server.epoch == 0 ? server : partner_of(n);
    ModelServer& primary = server.epoch == 0 ? partner_of(n) : server;
    switch (change) {
      case Change::kRestart:
        return stop_for({&server}, pick(8));
      case Change::kAddressTaken:
        reuse(server.host, "stranger");
        [[fallthrough]];
      case Change::kNewAddress:
        stop_for({&server}, pick(8));
        server.host = ++hosts_;
        return;
      case Change::kSwapAddresses:
        stop_for({&server, &servers_[(n + 1) % kServers]}, 1 + pick(3));
        return std::swap(server.host, servers_[(n + 1) % kServers].host);
      case Change::kFailover:
        late_views_[server.id] = view_at(server);
        primary.epoch = 0;
        replica.epoch = ++epochs_;
        run(1 + pick(3));
        stop_for({&servers_[(n + 1) % kServers]}, pick(3));
        return late_views_.clear();
      case Change::kReplace:
        reuse(replica.host, "stranger");
        replica = fresh(++hosts_, false);
        return;
      case Change::kSoftReset:
        reuse(replica.host, replica.id);
        survey_.suspect(replica.id);
        stop_for({&replica}, 2);
        replica = fresh(++hosts_, false);
        return;
      case Change::kOutage:
        return stop_all_for(pick(12));
      case Change::kRebuild:
        stop_all_for(6);
        epochs_ = 0;
        believed_epochs_.clear();
        for (ModelServer& each : servers_) each = fresh(each.host, each.epoch != 0);
        return;
    }
  }

  // Gives the address of `host` to an unrelated cluster of one server. That server's epoch is
  // higher than any in the cluster under test.
  void reuse(unsigned host, const std::string& id) {
    strangers_[to_string(address_of(host))] = line_of(id, host, "myself,master -", 999, "0-16383");
  }

  void stop_for(const std::vector<ModelServer*>& some, unsigned rounds) {
    for (ModelServer* each : some) each->up = false;
    run(rounds);
    for (ModelServer* each : some) each->up = true;
  }

  void stop_all_for(unsigned rounds) {
    for (ModelServer& each : servers_) each.up = false;
    run(rounds);
    for (ModelServer& each : servers_) each.up = true;
  }

  std::string view_at(const ModelServer& teller) {
    if (late_views_.contains(teller.id)) return late_views_.at(teller.id);
    std::string text;
    for (unsigned n = 0; n < kServers; ++n) {
      const ModelServer& each = servers_[n];
      const bool own = &each == &teller, primary = each.epoch != 0;
      const std::string role = primary ? "master -" : "slave " + partner_of(n).id;
      text += line_of(each.id, own ? each.own_host : each.host, (own ? "myself," : "") + role,
                      each.epoch, primary ? std::to_string(n % kShards) : "");
    }
    return text;
  }

  void answer(const Endpoint& asked) {
    const std::string name = to_string(asked);
    std::string view = strangers_.contains(name) ? strangers_.at(name) : "";
    if (!view.empty()) add_once(strangers_seen_, name);
    for (const ModelServer& each : servers_) {
      if (each.up && address_of(each.host) == asked) view = view_at(each);
    }
    if (view.empty()) return survey_.on_trouble(asked, "", "Connection refused", now_);
    const std::vector<std::string> replies = {bulk_reply(view), "*0\r\n", bulk_reply("")};
    survey_.on_replies(asked, name, replies, now_);
  }

  // Runs `rounds` rounds of polling, one per second. The servers answer in a random order, and the
  // map is checked after each answer. If `settled` is true, the map must also match the cluster
  // exactly.
  void run(unsigned rounds, bool settled = false) {
    for (unsigned round = 0; round < rounds; ++round, now_ = now_ + seconds(1)) {
      std::vector<Endpoint> wanted = survey_.wanted(now_);
      for (strangers_seen_.clear(); !wanted.empty(); wanted.pop_back()) {
        std::swap(wanted.back(), wanted[random_() % wanted.size()]);
        answer(wanted.back());
        survey_.decide(now_);
        const Topology topology = survey_.topology();
        if (topology.shards) judge_data(*topology.shards);
        if (settled) judge_settled(topology);
      }
    }
  }

  void settle() {
    run(4);
    run(3, true);
  }

  void judge_data(const ShardMap& map) {
    if (map.shards.size() != kShards) FAIL("the map is of another cluster");
    for (unsigned n = 0; n < kShards; ++n) {
      const ShardServer& primary = map.shards[n].primary;
      if (is_in(primary.address, strangers_seen_)) FAIL("a shard leads to a known stranger");
      const ModelServer* const real = find_by(servers_, &ModelServer::id, primary.id);
      // Just after the cluster was rebuilt, the map may still name a server that no longer exists.
      // That is fine.
      if (real == nullptr) continue;
      const unsigned latest = servers_[n].epoch + partner_of(n).epoch;
      if (real->epoch == latest) {
        believed_epochs_[n] = latest;
      } else if (believed_epochs_[n] == latest) {
        FAIL("the map has gone back to a former primary");
      }
    }
  }

  void judge_settled(const Topology& topology) {
    REQUIRE(!topology.vacant());
    for (unsigned n = 0; n < kServers; ++n) {
      const Shard& shard = topology.shards->shards[n % kShards];
      const ShardServer& listed = servers_[n].epoch != 0 ? shard.primary : shard.replicas.at(0);
      if (listed.id != servers_[n].id ||
          listed.address != to_string(address_of(servers_[n].host))) {
        FAIL("the map has not settled: host " << servers_[n].host << " is at " << listed.address);
      }
    }
  }

  std::mt19937 random_;
  ShardSurvey survey_;
  Instant now_{1'000'000};
  // The highest host number and the highest epoch that have been given out so far.
  unsigned hosts_ = 0, epochs_ = 0;
  std::vector<ModelServer> servers_;
  // The outdated views of the servers that have missed a change, by server id.
  std::map<std::string, std::string> late_views_;
  // The views of other clusters' servers, by address.
  std::map<std::string, std::string> strangers_;
  // The servers of other clusters that were seen in this round.
  std::vector<std::string> strangers_seen_;
  // For each shard, the epoch of the newest primary that the map has shown.
  std::map<unsigned, unsigned> believed_epochs_;
};

void play_seeds(unsigned count, const std::vector<Change>& changes) {
  for (unsigned seed = 0; seed < count; ++seed) {
    CAPTURE(seed);
    History(seed).play(changes);
  }
}

TEST_CASE("shards, seeded: the map settles after servers have changed their addresses") {
  play_seeds(cases(100), {Change::kNewAddress});
}

TEST_CASE("shards, seeded: an outage does not lead to the cluster of a former server") {
  play_seeds(cases(100), {Change::kReplace, Change::kOutage});
}

TEST_CASE("shards, seeded: all changes together") {
  using enum Change;
  play_seeds(cases(300), {kRestart, kNewAddress, kAddressTaken, kSwapAddresses, kFailover, kReplace,
                          kSoftReset, kOutage, kRebuild});
}

}  // namespace
}  // namespace azimuth::shard_survey_seeded_test
