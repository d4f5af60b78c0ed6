// Tracks which nodes exist and are alive, using SWIM with Lifeguard's suspicion, local health and
// refutation. Changed records (news) are piggybacked on other packets. The full list of records is
// fetched in pages. See README.md, the SWIM paper (sections 3 and 4) and arXiv 1707.00788.
//
// Invariants: a node's traffic per period does not depend on the number of nodes. A record changes
// only if its own node raises its incarnation or version, or if that node is suspected or declared
// dead. kGossipNodesMax bounds the memory. Packets arrive decrypted and authenticated, and a
// malformed one changes nothing. If two nodes have the same id, one of them stops sending. A node
// of a release before 0.5.0 gets no answer, and its records are not stored. Pure; owned by the
// control thread.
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
#include "health/base/beat.h"
#include "health/gossip/gossip_nodes.h"

namespace azimuth {

// The timeouts for a nearby node. For a distant node, they grow with the round-trip time.
struct GossipTimes {
  Duration probe_interval = milliseconds(200);  // one node is probed per interval
  // After this long without an answer, other nodes are asked to ping the target. A short round-trip
  // time shortens the wait.
  Duration probe_timeout = milliseconds(100);
  // The shortest time from suspecting a node to declaring it dead, used once enough nodes confirm
  // the suspicion. Above ten nodes, it grows with log10 of their number.
  Duration suspicion = milliseconds(600);
  unsigned indirect_probes = 3;
  unsigned suspicion_most_factor = 4;  // multiplies `suspicion` if no other node agrees
  unsigned remote_region_factor = 4;   // multiplies all times for nodes of another region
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
    kClock,
    kRefused,      // the node has entered Gossip::refused(), or has restarted there
    kRefusalEnded  // it has been upgraded, or is no longer heard
  };
  struct Event {
    News news;
    std::string id;
    // Details for the log, usually the ids of the nodes that suspect the node `id`. For kIdTaken,
    // the text says where the other node with our id is. For kClock, it says how far our clock is
    // ahead of that node's.
    std::string text;
    std::string address = {};  // kIdTaken: where the other node's packets come from
  };
  std::vector<Event> events;
  std::vector<std::string> pinged;  // ids of the nodes whose pings_of() has changed
};

// A running check of whether the node `target` is alive.
struct GossipProbe {
  std::uint64_t number = 0;
  std::string target;
  // At `ask_at`, other nodes are asked to ping the target. `ask_at` is kNever once they have been
  // asked for the last time.
  Instant sent, ask_at, deadline;
  unsigned rounds = 0;  // how many times other nodes have been asked to ping the target
  unsigned nacks_due = 0, nacks = 0;
};

// A ping that this node has sent on behalf of another node (an indirect probe).
struct GossipRelay {
  std::uint64_t number = 0, asked_number = 0;
  std::string target, asker;  // the pinged node's id, and the requesting node's address
  Instant nack_at, expires;
  bool nacked = false;
};

// A request for a page of records.
struct GossipPull {
  std::uint64_t number = 0;
  std::string to;          // an address
  std::string after = {};  // the page begins after this node id
  Instant ask_again{};
  unsigned asked = 0, asked_max = 0;
  bool whole = false;    // whether to fetch all later pages too
  bool tell_on = false;  // whether to gossip the newly learned records to other nodes
};

// A check in progress for a duplicate node id. The record `other` has this node's id but another
// address, so this node pings that address to see whether a live node is there.
struct GossipContest {
  NodeRecord other;
  Instant ask_again, deadline;
};

// A running node whose release is too old (NodeRecord::is_refused).
struct RefusedNode {
  NodeRecord record;
  Instant heard;
};

class Gossip {
 public:
  Gossip(NodeRecord own, GossipTimes given_times, Instant start);
  Gossip(const Gossip&) = delete;

  // Sets the numeric addresses through which this node joins. They are contacted often while no
  // other node is known, and occasionally afterwards. At most kGossipSeedsMax are used. The list
  // may include this node's own address.
  void set_seeds(std::vector<std::string> seeds);
  // Updates this node's record. Gossip maintains id, boot, incarnation, version, status and `hasty`
  // itself. A change is announced at once, unless only the replication offset has changed. The
  // offset travels with the next regular packet.
  void update_self(const NodeRecord& facts);
  void on_tick(Instant now, std::uint64_t bits);
  // Starts the next regular probe if it is nearly due (health/base/beat.h).
  void on_beat(Instant now);
  // Handles a gossip packet. `from` is the sender's "host:port", and `bits` are 64 random bits.
  void on_packet(Instant now, std::string_view from, std::string_view bytes, std::uint64_t bits);
  // Sets the amount to add to an Instant to get Unix time. Call whenever that amount may have
  // changed.
  void set_day(Duration since_1970) { since_1970_ = since_1970; }
  // Returns how far the clock of the node `id` is ahead of ours, or nullopt if that is unknown.
  std::optional<ClockSight::Ahead> clock_of(std::string_view id) const;
  // Returns the round-trip time and the number of answered pings for the node `id`. The record is
  // empty if the node is unknown or has not answered yet. `answers` is reset to 0 when a node dies.
  PingRecord pings_of(std::string_view id) const;
  // Sends an extra ping to the live node `id`, outside the regular probes, at most every 50 ms. If
  // this ping goes unanswered, the node is not suspected for that.
  void ping(Instant now, std::string_view id);
  // Pings the node `id` at `address`, so that its answer brings its record, or gets it refused.
  void ask_for_record(std::string_view address, const std::string& id);
  // Call when any authenticated packet arrives from the node `id`. While such packets arrive, a few
  // failed probes of that node are ignored. A node that never answers a probe is still suspected.
  void on_heard(Instant now, std::string_view id);
  // Announces to a few nodes that this node is leaving, and they tell the others. Afterwards, this
  // object sends nothing and ignores all packets.
  void leave(Instant now, std::uint64_t random);

  Instant next_wakeup() const;
  [[nodiscard]] GossipOutbox take_outbox() { return std::exchange(outbox_, {}); }
  const NodeRecord& self() const { return self_; }
  const NodeRecord* find(std::string_view id) const;
  std::vector<const NodeRecord*> nodes() const;  // all other nodes, sorted by id
  // The nodes that are refused for their release, by id. An entry ends when the node is heard with
  // a newer release, or has been silent for 10 to 15 s. At most kCorrespondentsMax are client
  // nodes.
  const std::map<std::string, RefusedNode, std::less<>>& refused() const { return refused_; }
  // Whether this node may exchange other datagrams than gossip with the node `id`. While any node
  // is refused, a node without a record is not trusted either, since its release is unknown.
  bool admits(std::string_view id) const;
  // Lifeguard's local health, from 0 (healthy) to 4. Higher means that this node itself seems slow.
  unsigned local_health() const { return health_; }
  // Whether another node had our id first. This node stays silent until that node is gone.
  bool id_taken() const { return last_ < silent_until_; }

 private:
  using News = GossipOutbox::News;

  // The following methods are defined in gossip.cpp.
  Instant timers() const;
  void forgive(Duration late);
  // Sends a packet, filled up with the records that are queued for spreading. If `about` is set,
  // that node's record comes first.
  void send(std::string_view to, const GossipHead& head, const GossipNode* about = nullptr,
            std::string_view to_id = {});
  void tell_due_news(Instant now);
  void send_news(std::size_t to_count);
  void emit(News news, const std::string& id, std::string text = {});
  bool remote(const NodeRecord& record) const { return record.region != self_.region; }
  // Lengthens `duration` if `record` is in another region, or if our local health is poor.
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
  //
  // `direct` is true if the record came from its own node. With `tell_on`, a change is gossiped on.
  void learn(Instant now, const GossipItem& item, bool direct, bool tell_on);
  void learn_unknown(Instant now, const NodeRecord& record, bool tell_on);
  bool tell_accused(const NodeRecord& said);
  bool learn_status(Instant now, GossipNode& node, const GossipItem& item, bool refuted,
                    bool facts_changed);
  void suspect(Instant now, GossipNode& node, const std::vector<std::string>& accusers);
  void check_suspects(Instant now);
  void declare(Instant now, GossipNode& node, NodeStatus status);
  // Returns our entry for `sender` if that entry is wrong, for example because it says that the
  // sender is dead. The sender must then see the entry, in order to refute the entry. Otherwise
  // returns null.
  const GossipNode* misbelief(const NodeRecord& sender) const;

  // gossip_news.cpp: refused nodes
  //
  // Keeps `refused_` up to date. Returns true if the packet of `sender` must be ignored.
  bool refuses(Instant now, const NodeRecord& sender);
  void check_refused(Instant now);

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

  // The upper limit of local_health(), whose value slows this node's probes. The Lifeguard paper
  // uses 8. With 8, a node that was cut off from a cluster of three would need ten seconds to
  // return to its usual probe rate.
  static constexpr unsigned kHealthMost = 4;

  struct Seed {
    std::string address, id;  // `id` is the node that answered at `address`, or empty
  };

  NodeRecord self_;
  GossipTimes times_;
  GossipRandom random_;
  GossipNodes nodes_;
  std::map<std::string, RefusedNode, std::less<>> refused_;
  GossipOutbox outbox_;
  std::vector<Seed> seeds_;
  std::size_t seed_turn_ = 0;
  std::uint64_t numbers_ = 0;
  unsigned health_ = 0;
  bool left_ = false;
  Instant last_;         // the latest `now` that the caller has passed in
  Duration since_1970_;  // see set_day(); 0 if unknown

  Periodic probing_;
  Instant next_meet_, next_pull_, next_forget_;
  Instant told_news_;  // when changed records were last pushed to other nodes
  bool news_due_ = false;

  std::vector<GossipProbe> probes_;
  // The id of a leader that this member has just stopped hearing from, or empty. The next tick
  // probes the members and voters in that leader's region.
  std::string silent_leader_;
  // When each ping was sent, by ping number. Entries outlive the probe, to time late answers too.
  std::map<std::uint64_t, Instant> pings_;
  std::vector<GossipRelay> relays_;
  std::optional<GossipPull> pull_;
  std::string page_after_;  // the id after which the periodic sync fetches its next page

  Instant first_contact_ = kNever;
  std::optional<GossipContest> contest_;
  Instant silent_until_{-1};      // this node is silent until then, because its id is taken
  std::uint64_t rival_boot_ = 0;  // the boot id of the last other process seen with our id
  // How often this node has raised its incarnation above that of the process `rival_boot_`.
  unsigned rival_rounds_ = 0;
  std::uint64_t reported_boot_ = 0;
  Instant reported_{-1};
};

}  // namespace azimuth
