// A cluster that does not exist yet, and copies from a source ([source]). Each voting member has
// its Redis replicate from the source and forwards its clients there; other nodes go through such a
// member. A takeover (health/operations/takeover.h) ends that, and lets the first ballot be held.
//
// Invariants: a node that is of a cluster, or hears of one, never forwards to the source or copies
// from it again. A Redis with other data is not made a replica (I5). Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/operations/takeover.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/member_redis.h"
#include "proxy/group/status/report.h"
#include "proxy/group/takeover/source_tunnel.h"
#include "proxy/group/takeover/source_watch.h"
#include "router/topology.h"

namespace azimuth {

// The progress of a member that copies from a source, saved in its data_dir as one line:
//
//   ADDRESS MEMBERS [committed [force] [without-source] [keep-source]]
//
// Once the cluster has been created, the line is the single word "over".
struct SourceMark {
  std::string address = {};   // the source being copied; empty if none
  std::uint32_t members = 0;  // how many members are needed to create the cluster
  // The takeover's options. Set when this member commits to the takeover, which allows it to vote.
  std::optional<TakeoverTerms> committed = {};
  bool over = false;  // the cluster has been created

  friend bool operator==(const SourceMark&, const SourceMark&) = default;
};

class TakeoverDriver {
 public:
  // Called with the reason why a takeover has failed, or with an empty string on success.
  using Reply = std::function<void(const std::string& why_not)>;

  // Returns how many members are needed to create the cluster, normally cluster.bootstrap_expect.
  // If that is 0 and [source] is set, returns the number saved in the SourceMark.
  static std::uint32_t founding_members(const Settings& settings, const StateFile& file);

  // All references must outlive this object.
  TakeoverDriver(uv_loop_t* loop, const Settings& settings, const StateFile& file,
                 Messenger& messenger, MemberRedis& redis, ConfigKeeper& config);

  // Before the first round. `on_news` asks for one.
  void start(uv_loop_t* loop, const TlsContexts& tls, Instant now, std::function<void()> on_news);
  void set_settings(const Settings& settings);
  // Idempotent. Not from within a round.
  void close();

  // Call first in each round. Returns true if route() or describe() may say something else now.
  bool on_round(Instant now, const GroupState& state, const GroupView& view);
  void on_datagram(const Envelope& envelope);
  // No worker has a request on its way to the source any more.
  void on_drained();
  // Call from the group's timer, outside a round.
  void on_tick();
  Instant next_wakeup() const;
  // Starts a takeover, or returns why it cannot. An empty result means that it has started.
  // `reply` is then called later, when the cluster has a primary or the takeover has failed.
  std::string take_over(Instant now, const TakeoverTerms& terms, Reply reply);

  // This member must have no part in a first ballot yet: not before its commit is on the disk.
  bool abstains() const { return watch_ && !over_ && !(takeover_.committed() && mark_.committed); }
  // Leadership must not call or join the first ballot yet.
  bool delays_ballot() const {
    return abstains() || (watch_ && !over_ && takeover_.awaits_commits());
  }
  // This member sends requests to the source, its own clients' and other nodes'.
  bool forwards() const {
    return abstains() && adopted_ && !takeover_.committed() && watch_->address().size != 0;
  }
  // What the local Redis is to be, instead of what leadership says.
  std::optional<RedisOrder> order() const;
  // Makes the source the primary of `topology`, if this node has a way there.
  void route(Topology& topology);
  void describe(NodeReport& report) const;

 private:
  // The reason why this member is not in sync with the source. `text` is empty if it is in sync.
  struct Hindrance {
    std::string text = {};
    bool at_source = false;  // the cause lies at the source, not at a member
  };

  void watch_cluster(const GroupState& state);
  // Whether the source has listed its ACL users since this process began.
  bool has_users() const { return !watch_->users().empty(); }
  bool keep_users();
  bool keep_mark();
  const LocalRedis& local_redis() const { return redis_.control().pilot().facts(); }
  bool marked() const { return mark_.address == report_.address; }
  std::string why_not_begun(Instant now) const;
  Hindrance why_not_adopted(Instant now) const;
  Hindrance why_not_following(Instant now) const;
  std::string why_no_ballot() const;
  std::string why_not_loaded() const;
  Takeover::Sight sight(const std::string& why) const;
  void steer_redis(bool copies);
  void on_end(std::uint64_t attempt, const ParsedReply& clients, bool again);
  void finish(Instant now, const GroupView& view);
  std::string text(const Takeover::Sight& seen) const;
  std::string about_source(const std::string& what) const;
  Hindrance at_source(const std::string& what) const { return {about_source(what), true}; }

  Settings settings_;
  const StateFile& file_;
  Messenger& messenger_;
  const Gossip& gossip_;
  MemberRedis& redis_;
  ConfigKeeper& config_;
  TlsContexts tls_;

  Takeover takeover_;
  SourceTunnel tunnel_;
  std::unique_ptr<SourceWatch> watch_;    // null on a node that does not copy, or no longer
  std::unique_ptr<SourceWatch> retired_;  // until the next tick: one of its hooks may be running
  std::unique_ptr<SourceUsers> users_;    // null when no user is left to copy or record
  Instant listen_until_{}, poll_at_{};

  SourceMark mark_;       // as it is on the disk
  bool adopted_ = false;  // this process has found it right to copy from the source
  bool copies_ = false;
  std::string synced_run_id_;         // the local Redis's run id when last in sync with the source
  bool over_ = false;                 // there is a cluster
  bool voted_ = false;                // in a takeover, before this process began
  std::vector<std::uint16_t> ports_;  // of the connections to the source when the hold began
  std::string gateway_;               // the member that this node goes through; empty: none

  Reply reply_;  // the callback passed to take_over(); null once it has been called
  Instant fence_by_ = kNever;
  SourceReport report_;
};

}  // namespace azimuth
