// Who is there: SWIM with Lifeguard's suspicion, local health and refutation; records spread by
// piggyback, whole states by pages.
//
// Invariants: what is sent a period does not depend on the number of nodes; a record is overwritten
// only by the node that it is about (a higher incarnation or version), or by a verdict on it;
// memory is bounded by kGossipNodesMax. Packets come in decrypted and authenticated; one that does
// not parse changes nothing. Of two nodes that call themselves the same, one record stands, and one
// of the two falls silent. Pure; owned by the control thread. Sources: the SWIM paper (sections 3
// and 4), Lifeguard (arXiv 1707.00788). How it works: README.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/gossip_nodes.h"

namespace azimuth {

// The times for a node that is near. For one that is not, they grow with its round trip.
struct GossipTimes {
  Duration probe_interval = milliseconds(200);  // one node is probed in each
  Duration probe_timeout = milliseconds(100);   // then others are asked to try (capped by RTT)
  // Least time under suspicion, with all confirming; grows with log10 of the nodes beyond ten.
  Duration suspicion = milliseconds(600);
  unsigned indirect_probes = 3;
  unsigned suspicion_most_factor = 4;  // most time, unconfirmed: suspicion times this
  unsigned remote_region_factor = 4;   // all times for nodes of another region
};

struct GossipOutbox {
  struct Packet {
    std::string to;  // "host:port"
    std::string bytes;
  };
  std::vector<Packet> packets;
  enum class News : std::uint8_t {
    kJoined,
    kUpdated,
    kSuspect,
    kAlive,
    kDead,
    kLeft,
    kIdTaken,
    kClock
  };
  struct Event {
    News news;
    std::string id;
    // For people: who accuses; kIdTaken: whom we share our id with, and where; kClock: how far ours
    // is ahead of its.
    std::string text;
    std::string address = {};  // kIdTaken: where the other node's packets come from
  };
  std::vector<Event> events;
  std::vector<std::string> pinged;  // ids of the nodes whose pings_of() has changed
};

// One of our questions whether a node lives.
struct GossipProbe {
  std::uint64_t number = 0;
  std::string target;
  Instant sent, ask_at, deadline;  // ask_at: when others are asked, kNever once that is over
  unsigned rounds = 0;             // of asking others
  unsigned nacks_due = 0, nacks = 0;
};

// A question of another node that we pass on.
struct GossipRelay {
  std::uint64_t number = 0, asked_number = 0;
  std::string target, asker;  // id; address
  Instant nack_at, expires;
  bool nacked = false;
};

// A request for a page of records.
struct GossipPull {
  std::uint64_t number = 0;
  std::string to;          // an address
  std::string after = {};  // the id that the page begins behind
  Instant ask_again{};
  unsigned asked = 0, asked_max = 0;
  bool whole = false;    // go on until the last page
  bool tell_on = false;  // what is new here may be new to others
};

// Somebody else is said to have our id.
struct GossipContest {
  NodeRecord other;
  Instant ask_again, deadline;
};

class Gossip {
 public:
  Gossip(NodeRecord own, GossipTimes given_times, Instant start);
  Gossip(const Gossip&) = delete;

  // Numeric addresses to introduce ourselves to as long as nobody else is known, and now and then
  // after; at most kGossipSeedsMax, our own may be among them.
  void set_seeds(std::vector<std::string> seeds);
  // Own facts; id, boot, incarnation, version, status and `hasty` are kept by gossip itself. A
  // change is told at once; one of the offset alone goes along with what is sent anyway.
  void update_self(const NodeRecord& facts);
  void on_tick(Instant now, std::uint64_t bits);
  // `from`: "host:port" that the packet came from.
  void on_packet(Instant now, std::string_view from, std::string_view bytes, std::uint64_t bits);
  // What makes the time of day of an Instant here, since 1970; as often as it may have changed.
  void set_day(Duration since_1970) { since_1970_ = since_1970; }
  // How far that node's clock is ahead of ours; none: it does not say.
  std::optional<ClockSight::Ahead> clock_of(std::string_view id) const;
  // Empty for a node that is unknown or has not answered yet. A dead one has no `answers`.
  PingRecord pings_of(std::string_view id) const;
  // Pings a living node out of turn, at most every 50 ms. Its silence raises no suspicion.
  void ping(Instant now, std::string_view id);
  // Evidence from elsewhere that a node lives (an authenticated packet of any kind from it). It
  // excuses a few missing answers; a node that never answers is suspected all the same.
  void on_heard(Instant now, std::string_view id);
  // Says goodbye to a few nodes, which tell the others. Nothing is sent or heard after.
  void leave(Instant now, std::uint64_t random);

  Instant next_wakeup() const;
  [[nodiscard]] GossipOutbox take_outbox() { return std::exchange(outbox_, {}); }
  const NodeRecord& self() const { return self_; }
  const NodeRecord* find(std::string_view id) const;
  std::vector<const NodeRecord*> nodes() const;  // without self, by id
  // Lifeguard's local health: 0 is well, up to 4 means that we ourselves are late.
  unsigned local_health() const { return health_; }
  // Another node has our id, and had it first: this one says nothing until that one is gone.
  bool id_taken() const { return last_ < silent_until_; }

 private:
  using News = GossipOutbox::News;

  // gossip.cpp
  Instant timers() const;
  void forgive(Duration late);
  // `about`: a node whose record goes first, because the receiver should know what is believed.
  void send(std::string_view to, const GossipHead& head, const GossipNode* about = nullptr,
            std::string_view to_id = {});
  void tell_due_news(Instant now);
  void send_news(std::size_t to_count);
  void emit(News news, const std::string& id, std::string text = {});
  bool remote(const NodeRecord& record) const { return record.region != self_.region; }
  // Times for this node, and for our own health.
  Duration scaled(Duration duration, const NodeRecord& record) const;
  void worsen(unsigned by) { health_ = std::min(health_ + by, kHealthMost); }

  // gossip.cpp: probes
  std::uint64_t ping(Instant now, const GossipNode& target);
  void measure(Instant now, const GossipHead& ack, GossipNode& target);
  void probe_next(Instant now);
  bool probed(const GossipNode& node) const;
  void probe_region_of(Instant now, const std::string& leader);
  void start_probe(Instant now, const GossipNode& target);
  void check_probes(Instant now);
  void check_relays(Instant now);
  void ask_others(Instant now, GossipProbe& probe, const GossipNode& target);
  void probe_failed(Instant now, const GossipProbe& probe, GossipNode& target);
  void on_ping(std::string_view from, const GossipPacket& packet, const GossipNode* about);
  void on_ping_request(Instant now, std::string_view from, const GossipPacket& packet);
  void on_ack(Instant now, const GossipPacket& packet);
  void on_nack(const GossipPacket& packet);
  void judge_clock(NodeRecord& own);

  // gossip_news.cpp: other nodes
  // `direct`: it came from the node itself. `tell_on`: to others, where it is news to us.
  void learn(Instant now, const GossipItem& item, bool direct, bool tell_on);
  void learn_unknown(Instant now, const NodeRecord& record, bool tell_on);
  bool tell_accused(const NodeRecord& said);
  bool learn_status(Instant now, GossipNode& node, const GossipItem& item, bool refuted,
                    bool facts_changed);
  void suspect(Instant now, GossipNode& node, const std::vector<std::string>& accusers);
  void check_suspects(Instant now);
  void declare(Instant now, GossipNode& node, NodeStatus status);
  // What `sender` should hear about itself; null: nothing.
  const GossipNode* misbelief(const NodeRecord& sender) const;

  // gossip_news.cpp: this node
  void on_own_record(Instant now, const NodeRecord& record);
  void on_namesake(Instant now, std::string_view from, const GossipPacket& packet);
  void exceed(std::uint32_t incarnation);
  void fall_silent(Instant now);
  void check_contest(Instant now);
  void ask_namesake(Instant now);
  bool established(Instant now) const;
  void report_namesake(Instant now, const NodeRecord& other, std::string_view from);

  // gossip_news.cpp: pages
  void meet(Instant now);
  void pull_some(Instant now);
  void ask_page(Instant now);
  void check_pull(Instant now);
  void on_pull(Instant now, std::string_view from, const GossipPacket& packet, bool stranger);
  void on_page(Instant now, std::string_view from, const GossipPacket& packet);
  std::optional<std::string> unmet_seed();

  // Lifeguard goes to 8; in a group of three a node that was cut off would then need ten seconds to
  // look around at its usual pace again.
  static constexpr unsigned kHealthMost = 4;

  struct Seed {
    std::string address, id;  // who answered there; empty: nobody yet
  };

  NodeRecord self_;
  GossipTimes times_;
  GossipRandom random_;
  GossipNodes nodes_;
  GossipOutbox outbox_;
  std::vector<Seed> seeds_;
  std::size_t seed_turn_ = 0;
  std::uint64_t numbers_ = 0;
  unsigned health_ = 0;
  bool left_ = false;
  Instant last_;         // the latest instant that we were told
  Duration since_1970_;  // what makes the time of day of it; 0: not known

  Instant next_probe_, next_meet_, next_pull_, next_forget_;
  Instant told_news_;  // when news were pushed last
  bool news_due_ = false;

  std::vector<GossipProbe> probes_;
  std::string silent_leader_;  // that this member has just lost; its region is yet to be probed
  // When each ping was sent, by ping number. Entries outlive the probe, to time late answers too.
  std::map<std::uint64_t, Instant> pings_;
  std::vector<GossipRelay> relays_;
  std::optional<GossipPull> pull_;
  std::string page_after_;  // where the slow round through everybody's records stands

  Instant first_contact_ = kNever;
  std::optional<GossipContest> contest_;
  Instant silent_until_{-1};      // our id is taken
  std::uint64_t rival_boot_ = 0;  // of the last record of our id that was not ours
  unsigned rival_rounds_ = 0;     // how often that one was exceeded
  std::uint64_t reported_boot_ = 0;
  Instant reported_{-1};
};

}  // namespace azimuth
