// Tests follow mode, in which azimuth only finds the primary and others manage the failovers. The
// tests apply random sequences of restarts, resets, and new or reused addresses. They compare
// azimuth's choice with the model's true state, and verify that azimuth never switches by itself to
// older data or to another replication group's data.
#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "health/following/follower.h"
#include "session/request_framer.h"
#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::follower_seeds_test {

namespace {

// All servers and Sentinels of the model share one host, so a port number stands for an address.
constexpr int kNone = 0, kServers = 4, kForeignPrimary = 9, kFirstSentinel = 11, kFirstNat = 21;

Endpoint at_port(int port) { return tcp_endpoint("10.0.0.1", port); }
std::string text(int number) { return std::to_string(number); }

std::string words_of(const std::vector<std::string>& words) {
  return encode_request(std::vector<std::string_view>(words.begin(), words.end()));
}

// Returns a reply in the format of SENTINEL REPLICAS and SENTINEL SENTINELS. `ids` maps the port of
// each listed server to its run id.
std::string list_of(const std::map<int, int>& ids) {
  std::string reply = "*" + std::to_string(ids.size()) + "\r\n";
  for (const auto& [port, id] : ids) {
    reply += words_of({"ip", "10.0.0.1", "port", text(port), "runid", text(id)});
  }
  return reply;
}

struct Site {
  struct History {
    int id = 0, parent = 0;
    // All earlier histories that this history descends from through promotions.
    std::set<int> promoted_from = {};
  };
  struct Server {
    bool up = true;
    int process = 0, source = kNone;
    History history = {};
    std::set<int> replicated = {};  // the histories that this process has received
    // The histories that this process had received before its last REPLICAOF.
    std::set<int> taken_from = {};
  };
  struct Sentinel {
    int id = 0;
    bool foreign = false;
    std::map<int, int> peers = {}, replicas = {};
    int foreign_primary = kForeignPrimary;
  };

  Site(unsigned seed, const FollowSettings& settings) : random(seed), follower(settings) {
    for (int port = 1; port <= kServers; ++port) start(port, port == 1 ? kNone : 1, false);
    start(kForeignPrimary, kNone, false);
  }

  int below(int count) { return static_cast<int>(random() % static_cast<unsigned>(count)); }
  void start(int port, int source, bool from_snapshot) {
    const int parent = from_snapshot ? servers[port].history.id : 0;
    servers[port] = {true, ++serial, source, {++serial, parent}};
  }
  void promote(int port) {
    History& history = servers[port].history;
    history.promoted_from.insert(history.id);
    history.parent = std::exchange(history.id, ++serial);
    servers[port].source = kNone;
  }
  void point(int port, int source) {
    servers[port].source = source;
    servers[port].taken_from = servers[port].replicated;
  }
  // Returns the port of the primary that this server replicates from, directly or through others.
  int root_of(int port) {
    for (int hops = 0; hops <= kServers && servers[port].up; ++hops) {
      if (servers[port].source == kNone) return port;
      port = servers[port].source;
    }
    return kNone;
  }
  bool linked(int port) { return root_of(port) != kNone && root_of(port) != port; }

  void poll_server(int port) {
    const Server& server = servers.at(port);
    if (!server.up) return follower.on_trouble(at_port(port), Contact::kDown, "away");
    std::string info = "$1\r\n";
    const auto line = [&](const char* key, const std::string& value) {
      info += key + value + "\r\n";
    };
    line("role:", server.source == kNone ? "master" : "slave");
    line("run_id:", text(server.process));
    line("total_net_repl_input_bytes:", server.replicated.empty() ? "0" : "1");
    line("master_port:", text(server.source));
    line("master_link_status:", linked(port) ? "up" : "down");
    line("master_replid:", text(server.history.id));
    line("master_replid2:", text(server.history.parent));
    for (const auto& [other, each] : servers) {
      if (each.source == port && linked(other)) line("slave0:", "port=1,state=online,offset=1");
    }
    follower.on_info(at_port(port), {to_string(at_port(port)), info}, now);
  }
  void poll_sentinel(int port) {
    const bool translated = port >= kFirstNat && port < kFirstNat + 3;
    const auto found = sentinels.find(translated ? port - kFirstNat + kFirstSentinel : port);
    if (found == sentinels.end() || (hidden && port < kFirstNat) ||
        (outage && !found->second.foreign)) {
      return follower.sentinels().on_trouble(at_port(port), Contact::kSilent, "away");
    }
    const Sentinel& sentinel = found->second;
    const std::string names = text(sentinel.foreign ? sentinel.foreign_primary : named);
    std::vector<std::string> replies = {
        words_of({"ip", "10.0.0.1", "port", names, "config-epoch",
                  text(sentinel.foreign ? 999 : epoch)}),
        words_of({"10.0.0.1", names}), list_of(sentinel.replicas), list_of(sentinel.peers),
        tell_ids ? words_of({text(sentinel.id)}).substr(4) : "-ERR unknown\r\n"};
    replies.resize(sentinel_questions("name", true).size());
    follower.sentinels().on_replies(at_port(port), to_string(at_port(port)), replies, now);
  }
  // Polls every known server and Sentinel in a random order, advances the clock by `after`, and
  // polls them all again. Calls `judge` after each single answer.
  void look(Duration after, const std::function<void()>& judge) {
    for (auto& [port, server] : servers) {
      if (!linked(port)) continue;
      server.history = servers[root_of(port)].history;
      server.replicated.insert(server.history.id);
    }
    for (int round = 0; round < 2; ++round) {
      std::vector<int> ports;
      for (const auto& each : follower.servers()) ports.push_back(each.address.port);
      for (const auto& each : follower.sentinels().seats()) ports.push_back(each.address.port);
      std::ranges::shuffle(ports, random);
      for (const int port : ports) {
        servers.contains(port) ? poll_server(port) : poll_sentinel(port);
        follower.decide(now);
        judge();
      }
      if (round == 0) now = now + after;
    }
  }
  int primary() const {
    return follower.primary() != nullptr ? follower.primary()->address.port : kNone;
  }

  std::mt19937 random;
  Follower follower;
  Instant now{100'000};
  int serial = 100;
  std::map<int, Server> servers;
  std::map<int, Sentinel> sentinels;  // the running Sentinels
  // The primary's port and the epoch, as our Sentinels report them.
  int named = 1, epoch = 0;
  bool tell_ids = true;
  bool hidden = false;  // the first three Sentinels answer only through NAT
  bool outage = false;  // none of our Sentinels answers
};

// --- follow mode with a fixed list of servers, without Sentinels

void disturb_a_server(Site& site) {
  const int port = 1 + site.below(kServers),
            other = 1 + (port + site.below(kServers - 1)) % kServers;
  Site::Server& server = site.servers[port];
  const int event = site.below(4);
  if (!server.up) {
    // A server that restarts without a snapshot also models an unrelated server that reuses the
    // address.
    site.start(port, event == 0 ? other : kNone, event != 1);
  } else if (event == 0) {
    server.up = false;
  } else if (event == 1) {
    if (server.source != kNone) site.promote(port);
  } else {
    site.point(port, other);
  }
}

bool may_leave(Site& site, const Site::Server& from, int to) {
  return site.servers[to].history.promoted_from.contains(from.history.id) ||
         std::ranges::any_of(site.servers, [&](const auto& each) {
           return site.root_of(each.first) == to &&
                  each.second.taken_from.contains(from.history.id);
         });
}

// --- Sentinels

// Lets the Sentinels of our group discover each other and the replicas. They keep listing a dead
// Sentinel until they are reset, as real Sentinels do.
void meet(Site& site) {
  for (auto& [port, sentinel] : site.sentinels) {
    if (sentinel.foreign) continue;
    for (const auto& [other, peer] : site.sentinels) {
      if (other == port || peer.foreign) continue;
      std::erase_if(sentinel.peers, [id = peer.id](const auto& each) { return each.second == id; });
      sentinel.peers[other] = peer.id;
    }
    sentinel.replicas.clear();
    for (int replica = 1; replica <= kServers; ++replica) {
      if (replica != site.named) sentinel.replicas[replica] = site.servers[replica].process;
    }
  }
}

void reset_sentinels(Site& site) {
  for (auto& [port, each] : site.sentinels) each = {each.id, each.foreign};
}

// Gives one Sentinel a new address, and perhaps a new id. Another group may reuse the old address,
// but that happens to at most one of the three addresses in the settings.
void move_a_sentinel(Site& site) {
  std::vector<int> ours;
  for (const auto& [port, each] : site.sentinels) {
    if (!each.foreign) ours.push_back(port);
  }
  const int old = ours[site.below(3)], fresh = ++site.serial;
  site.sentinels[fresh] = {site.below(2) == 0 ? fresh : site.sentinels[old].id};
  site.sentinels.erase(old);
  if (old >= kFirstSentinel + 2 && site.below(2) == 0) site.sentinels[old] = {++site.serial, true};
  meet(site);
}

Site watched_site(unsigned seed) {
  FollowSettings settings;
  const int first = seed % 3 == 0 ? kFirstSentinel : kFirstNat;
  for (int i = 0; i < 3; ++i) settings.sentinels.push_back(at_port(first + i));
  Site site(seed, settings);
  site.hidden = seed % 3 == 1;
  site.tell_ids = seed % 4 != 0;
  for (int i = 0; i < 3; ++i) site.sentinels[kFirstSentinel + i] = {++site.serial};
  meet(site);
  site.look(seconds(1), [] {});
  return site;
}

// Applies random events to the Sentinels, and calls `probe` after each event to check the group.
void live_with_sentinels(const std::function<void(Site&)>& probe) {
  for (unsigned seed = 1; seed <= cases(120); ++seed) {
    Site site = watched_site(seed);
    for (int step = 0; step < 16; ++step) {
      CAPTURE(seed, step);
      const int event = site.below(4);
      if (event == 0) reset_sentinels(site);
      if (event == 1) meet(site);
      if (event > 1) move_a_sentinel(site);
      site.look(seconds(25), [] {});
      probe(site);
    }
  }
}

int any_replica(Site& site) { return 1 + (site.named + site.below(kServers - 1)) % kServers; }

}  // namespace

TEST_CASE(
    "follower seeds: a primary that answers is left only for a descendant or with its replicas") {
  FollowSettings settings;
  for (int port = 1; port <= kServers; ++port) settings.nodes.push_back({at_port(port), ""});
  int moves = 0;
  for (unsigned seed = 1; seed <= cases(1000); ++seed) {
    Site site(seed, settings);
    int last = 1;
    // The primary that azimuth chose last. Azimuth may switch away from this server only if
    // may_leave() returns true. Once the server has stopped or been demoted, any switch is allowed,
    // so the pointer becomes null. It stays null until azimuth chooses a different server.
    const Site::Server* claimant = &site.servers[last];
    for (int step = 0; step < 40; ++step) {
      CAPTURE(seed, step);
      if (site.root_of(last) != last) claimant = nullptr;
      site.look(seconds(site.below(4) == 0 ? 11 : 1), [&] {
        const int chosen = site.primary();
        if (chosen == kNone || chosen == last) return;
        moves += claimant != nullptr ? 1 : 0;
        if (claimant != nullptr && !may_leave(site, *claimant, chosen))
          FAIL("it has left " << last << " for " << chosen);
        last = chosen;
        claimant = site.root_of(last) == last ? &site.servers[last] : nullptr;
      });
      disturb_a_server(site);
    }
    // Repair the group as `azimuth status` advises, by making all other servers replicate from one
    // primary. Azimuth must then find that primary.
    const int right = 1 + site.below(kServers);
    for (int port = 1; port <= kServers; ++port) {
      if (!site.servers[port].up) site.start(port, kNone, true);
      if (port != right) site.point(port, right);
    }
    if (site.servers[right].source != kNone) site.promote(right);
    site.look(seconds(1), [] {});
    CAPTURE(seed);
    REQUIRE(site.primary() == right);
  }
  CHECK(moves > 20);
}

TEST_CASE("follower seeds: a detached replica gets no writes while the Sentinels agree") {
  live_with_sentinels([](Site& site) {
    const int detached = any_replica(site);
    site.promote(detached);
    site.look(seconds(1), [&] { REQUIRE(site.primary() == site.named); });
    site.point(detached, site.named);
  });
}

TEST_CASE("follower seeds: every failover of the Sentinels is followed") {
  live_with_sentinels([](Site& site) {
    site.named = any_replica(site);
    ++site.epoch;
    meet(site);
    site.promote(site.named);
    site.look(seconds(1), [] {});
    REQUIRE(site.follower.sentinels().verdict()->primary.address.port == site.named);
    REQUIRE(site.primary() == site.named);
    for (int port = 1; port <= kServers; ++port) {
      if (port != site.named) site.point(port, site.named);
    }
  });
}

TEST_CASE("follower seeds: no replica that answers is forgotten") {
  live_with_sentinels([](Site& site) { REQUIRE(site.follower.servers().size() == kServers); });
}

TEST_CASE(
    "follower seeds: an outage does not lead to the group that has got a Sentinel's address") {
  live_with_sentinels([](Site& site) {
    for (const bool outage : {true, false}) {
      site.outage = outage;
      site.servers[site.named].up = !outage;
      site.look(seconds(70), [] {});
      site.look(seconds(1), [] {});
      REQUIRE(site.primary() == (outage ? kNone : site.named));
    }
  });
}

TEST_CASE("follower seeds: Sentinels that are gone are forgotten") {
  live_with_sentinels([](Site& site) {
    reset_sentinels(site);
    site.look(seconds(70), [] {});
    for (const auto& seat : site.follower.sentinels().seats()) {
      REQUIRE((seat.listed || seat.contact == Contact::kAnswers));
    }
  });
}

TEST_CASE("follower: a Sentinel that is cut off from the others does not undo their failover") {
  Site site = watched_site(GENERATE(1U, 2U, 3U));
  CHECK(site.follower.sentinels().seats().size() == 3);
  site.sentinels.erase(kFirstSentinel);
  site.sentinels.erase(kFirstSentinel + 1);
  site.look(seconds(30), [] {});
  site.promote(2);
  for (int minute = 0; minute < 4; ++minute) {
    site.look(seconds(60), [] {});
    CHECK(site.primary() == 2);
  }
}

TEST_CASE("follower: one listed Sentinel leads to a rebuilt group once the old ones are silent") {
  FollowSettings settings;
  settings.sentinels = {at_port(kFirstSentinel)};
  // With seed 3 the Sentinels report their own ids, and with seed 12 they refuse to.
  Site site = watched_site(GENERATE(3U, 12U));
  site.follower = Follower(settings);
  site.look(seconds(1), [] {});
  site.sentinels[kFirstSentinel] = {++site.serial, true};
  site.look(seconds(70), [&] { REQUIRE(site.primary() == 1); });
  site.outage = true;

  SECTION("a stranger has got the old primary's address") { site.start(1, kNone, false); }
  SECTION("a third group's Sentinel has got an old Sentinel's address") {
    site.servers[1].up = false;
    site.sentinels[kFirstSentinel + 1] = {++site.serial, true, {}, {}, kForeignPrimary + 1};
  }
  for (int i = 0; i < 2; ++i) site.look(seconds(1), [] {});
  CHECK(site.primary() == kForeignPrimary);
}

TEST_CASE("follower: our Sentinels lead to other servers, though most listed addresses are gone") {
  FollowSettings settings;
  settings.sentinels = {at_port(kFirstSentinel), at_port(98), at_port(99)};
  Site site = watched_site(3);
  site.follower = Follower(settings);
  site.look(seconds(1), [] {});
  // An operator points one Sentinel after the other at a different primary, with SENTINEL REMOVE
  // and SENTINEL MONITOR. Azimuth follows once two of the three have changed.
  for (auto& [port, each] : site.sentinels) {
    each = {each.id, true};
    site.look(seconds(70), [] {});
    CHECK(site.primary() == (port == kFirstSentinel ? 1 : kForeignPrimary));
  }
}

}  // namespace azimuth::follower_seeds_test
