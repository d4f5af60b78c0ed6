// Migrates from an external Redis before the cluster exists. That Redis is called the source, and
// is configured in [source]. Each voting member's Redis replicates from the source, and the member
// forwards its clients' requests to the source. Other nodes go through one of these members. A
// takeover (health/operations/takeover.h) ends this phase, and allows the first election (ballot).
//
// Invariants: once a node belongs to a cluster or hears of one, the node never forwards to the
// source or copies from it again. A Redis with data that is not from the source is not made a
// replica (I5). Owned by the control thread.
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
struct TakeoverProgress {
  std::string address = {};   // the source being copied; empty if none
  std::uint32_t members = 0;  // how many members are needed to create the cluster
  // The takeover's options. They are set when this member commits to the takeover. Only then may
  // the member vote in the first election.
  std::optional<TakeoverTerms> committed = {};
  bool over = false;  // the cluster has been created

  friend bool operator==(const TakeoverProgress&, const TakeoverProgress&) = default;
};

class TakeoverDriver {
 public:
  // Called with the reason why a takeover has failed, or with an empty string on success.
  using Reply = std::function<void(const std::string& why_not)>;

  // Returns how many members are needed to create the cluster, normally cluster.bootstrap_expect.
  // If that setting is 0 and [source] is set, returns the number saved in the TakeoverProgress.
  static std::uint32_t founding_members(const Settings& settings, const StateFile& file);

  // All references must outlive this object.
  TakeoverDriver(uv_loop_t* loop, const Settings& settings, const StateFile& file,
                 Messenger& messenger, MemberRedis& redis, ConfigKeeper& config);

  // Call before the first on_round(). `on_news` is called when the Group should run its state
  // machines.
  void start(uv_loop_t* loop, const TlsContexts& tls, Instant now, std::function<void()> on_news);
  void set_settings(const Settings& settings);
  // Closes all connections. It is safe to call this more than once, but not from inside
  // Group::run_round().
  void close();

  // Call at the start of each Group::run_round(). Returns true if route() or describe() may now
  // give a different result.
  bool on_round(Instant now, const GroupState& state, const GroupView& view);
  void on_datagram(const Envelope& envelope);
  // Call once no worker has a request in flight to the source.
  void on_drained();
  // Frees the SourceWatch and SourceUsers objects once they are no longer needed. Call this from
  // the Group's timer, and not from inside Group::run_round(), where one of their hooks may still
  // be running.
  void on_tick();
  Instant next_wakeup() const;
  // Starts a takeover, or returns why it cannot. An empty result means that the takeover has
  // started. `reply` is then called later, when the cluster has a primary or the takeover has
  // failed.
  std::string take_over(Instant now, const TakeoverTerms& terms, Reply reply);

  // Whether this member must stay out of the first election. The member may take part only once its
  // commitment to the takeover is on disk.
  bool abstains() const {
    return watch_ && !over_ && !(takeover_.committed() && progress_.committed);
  }
  // Whether Leadership must still wait before it starts or joins the first election.
  bool delays_ballot() const {
    return abstains() || (watch_ && !over_ && takeover_.awaits_commits());
  }
  // Whether this member forwards requests to the source, for its own clients and for other nodes.
  bool forwards() const {
    return abstains() && adopted_ && !takeover_.committed() && watch_->address().size != 0;
  }
  // While the local Redis is copying the source, returns an order to replicate from the source. The
  // caller gives Redis that order in place of Leadership's. Otherwise returns nullopt.
  std::optional<RedisOrder> order() const;
  // Makes the source the primary of `topology`, if this node can reach the source directly or
  // through a member.
  void route(Topology& topology);
  void describe(NodeReport& report) const;

 private:
  // The reason why this member is not in sync with the source. `text` is empty if the member is in
  // sync.
  struct Hindrance {
    std::string text = {};
    bool at_source = false;  // the cause lies at the source, not at a member
  };

  void watch_cluster(const GroupState& state);
  // Whether the source has listed its ACL users since this process began.
  bool has_users() const { return !watch_->users().empty(); }
  bool keep_users();
  bool save_progress();
  const LocalRedis& local_redis() const { return redis_.control().pilot().facts(); }
  bool is_saved_source() const { return progress_.address == report_.address; }
  std::string why_not_begun(Instant now) const;
  Hindrance why_not_adopted(Instant now) const;
  Hindrance why_not_following(Instant now) const;
  std::string why_no_ballot() const;
  std::string why_not_loaded() const;
  Takeover::Sight sight(const std::string& why) const;
  void steer_redis(bool copies);
  std::string why_clients_hinder(const ParsedReply& clients) const;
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
  std::unique_ptr<SourceWatch> watch_;  // null unless this node is migrating from the source
  // The former `watch_`, kept until the next tick because one of its hooks may still be running.
  std::unique_ptr<SourceWatch> retired_;
  std::unique_ptr<SourceUsers> users_;  // null when no user is left to copy or record
  Instant listen_until_{}, poll_at_{};

  TakeoverProgress progress_;  // the progress as saved on disk
  bool adopted_ = false;       // this process has checked that it may copy from the source
  bool copies_ = false;
  std::string synced_run_id_;  // the local Redis's run id when last in sync with the source
  bool over_ = false;          // the cluster has been created
  bool voted_ = false;         // this member voted in a takeover before its last restart
  // The local ports of this node's connections to the source, recorded when the takeover began to
  // pause clients' requests. These ports identify azimuth's own connections in the source's CLIENT
  // LIST.
  std::vector<std::uint16_t> ports_;
  std::string gateway_;  // the member through which this node reaches the source, if any

  Reply reply_;  // the callback passed to take_over(); null once it has been called
  Instant fence_by_ = kNever;
  SourceReport report_;
};

}  // namespace azimuth
