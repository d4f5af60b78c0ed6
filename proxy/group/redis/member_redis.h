// Leadership's interface to a member's Redis. MemberRedis holds Redis's current order (lead,
// follow, or fence, which means to refuse writes), its last reported state, and its tunnel. The
// tunnel is the loopback port through which Redis replicates. The pilot (RedisPilot) is the state
// machine that chooses the commands for Redis, and RedisControl sends them. The tap is azimuth's
// own replication connection to that Redis.
//
// Invariants: RedisControl gets an order only when the order changes. The tunnel's source is the
// node that Redis replicates from. SetTunnelSource is called when the source changes or a port is
// opened, and only for the epoch whose port is open. A primary's tap sends ACKs only while the
// lease holds. Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "conf/settings.h"
#include "health/leadership/leadership.h"
#include "health/merge/changed_files.h"
#include "health/operations/direct_clients.h"
#include "health/redis/backlog_size.h"
#include "health/replication/stopped_members.h"
#include "proxy/base/lease.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/redis_control.h"
#include "proxy/net/socket.h"

namespace azimuth {

// Tracks the clients and Sentinels that bypass azimuth and connect directly to a member's Redis.
// `azimuth status` shows them, and a switchover warns of them. This node knows the hosts of such
// clients only for the local Redis. For other members, gossip only says whether any exist.
class Bypass {
 public:
  // Records the direct clients of the local Redis. `node` is this node's id. Returns true if the
  // clients have changed.
  bool set(const std::string& node, DirectClients found);
  const DirectClients& found() const { return found_; }
  // Call when a direct client has sent REPLICAOF. /status shows the warning `text` for 10 minutes.
  void on_repointed(Instant now, std::string text);
  void describe(Instant now, const Gossip& gossip, ClusterReport& report) const;

 private:
  DirectClients found_;
  std::string repointed_;
  Instant repointed_until_{};
};

class MemberRedis {
 public:
  using SetTunnelSource =
      std::function<void(std::uint64_t epoch, const SocketAddress& source, const std::string& node,
                         const std::string& replid, std::uint64_t offset_to_keep)>;

  // `lease` must outlive this object.
  MemberRedis(std::optional<RedisSettings> settings, const ClusterSettings& cluster, Lease& lease);

  // Connects to Redis, unless this node has none. The primary will list this replica as
  // `announced`. The hooks `on_event` and `may_ack` are set by this method. `state` must outlive
  // this object. A file in its directory records whether Redis has failed to apply a replicated
  // write.
  void start(uv_loop_t* loop, const Endpoint& announced, const StateFile& state,
             const TlsContexts& tls, RedisControl::Hooks hooks);
  // Call before start() if Redis was started with its AOF off, and the AOF will be switched on
  // after the load. Redis may then replicate only once the AOF is on.
  void expect_aof() { expects_aof_ = true; }
  // Call before start() if the files that Redis loads are known to have changed since its stop.
  void note_changed_files() { files_.on_changed(); }
  // False before start(), and always on a node without a Redis.
  bool started() const { return control_ != nullptr; }
  // Call control(), current_facts(), order() and on_tunnel_port() only if started() is true.
  RedisControl& control() const { return *control_; }
  Endpoint address() const { return settings_ ? settings_->address : Endpoint{}; }

  // Records whether Redis is queued at its source for a full resync. Returns true on a change.
  bool set_waits(bool waits) { return std::exchange(waits_, waits) != waits; }
  // Returns the pilot's current facts about Redis, plus the flag from set_waits().
  LocalRedis current_facts() const;
  // Returns the value of LocalRedis::files_changed for `facts`, and updates the file redis.seen.
  bool watch_files(const GroupState& state, const LocalRedis& facts);
  // Call once, when the node stops. Requires started().
  void close();
  struct Changes {
    bool any = false;
    bool release = false;         // Redis is a different server or version
    bool followed_epoch = false;  // Redis has begun to follow another epoch's primary
  };
  // Updates reported_facts() and the file redis.applied. Once Redis is promoted, also ties the
  // lease to that Redis process's run id, so that the lease does not cover a restarted Redis.
  Changes refresh_facts(const LocalRedis& facts);
  const LocalRedis& reported_facts() const { return reported_; }

  // Orders Redis to lead, to follow or to refuse writes. Returns false if Redis has that order
  // already.
  bool order(RedisOrder wanted);
  // Returns true if Redis is ordered to follow the primary of `epoch`, and has carried that out.
  bool follows(std::uint64_t epoch) const;
  // Returns the tunnel port through which Redis followed `epoch`, even if the link is now down.
  // Returns 0 if Redis has followed another epoch since, or may have lost the data. An attached tap
  // proves that the data is intact, because a restart or a full resync disconnects the tap.
  std::uint16_t held_port(std::uint64_t epoch) const;

  void on_tunnel_port(std::uint64_t epoch, std::uint16_t port);
  // Returns the open tunnel port of `epoch`, or 0.
  std::uint16_t tunnel_port(std::uint64_t epoch) const {
    return epoch == tunnel_epoch_ ? tunnel_port_ : std::uint16_t{0};
  }
  // Points the tunnel at the leader, or at the member that `view` names as the source. Does nothing
  // until the replication id and that node's address are known. A full resync whose offset is below
  // `offset_to_keep` is accepted only from the leader.
  void route_tunnel(const GroupView& view, std::uint64_t offset_to_keep, const Messenger& messenger,
                    const SetTunnelSource& set_source);
  // The node that the tunnel was last pointed at; empty if none.
  const std::string& source() const { return tunnel_source_.node; }
  bool tunnel_leads_to(std::uint64_t epoch, const std::string& node) const {
    return epoch == tunnel_epoch_ && node == source();
  }

  // Call when another member has stopped in order.
  void on_member_stopped(Instant now, const std::string& id) {
    if (started()) stopped_.on_stopped(now, id);
  }
  // Tells the pilot which waits the other members call for. It keeps the backlog large until the
  // stopped members replicate again, and bears a busy Redis longer if others have lately stalled as
  // the primary. Call only if started() is true.
  void await_members(Instant now, const Gossip& gossip, const Electorate& electorate);

  Bypass& bypass() { return bypass_; }
  const Bypass& bypass() const { return bypass_; }

 private:
  struct TunnelSource {
    std::uint64_t epoch = 0;
    std::string node, address, replid;
    std::uint64_t offset_to_keep = 0;
    friend bool operator==(const TunnelSource&, const TunnelSource&) = default;
  };

  void store_seen();

  const std::optional<RedisSettings> settings_;  // the Redis settings at start-up
  const std::optional<std::uint32_t> silence_ms_;
  const BacklogRules backlog_;
  Lease& lease_;
  Bypass bypass_;
  StoppedMembers stopped_;
  std::unique_ptr<BackgroundFile> divergence_file_;
  std::string divergence_;  // the text last passed to `divergence_file_`
  merge::ChangedFiles files_{""};
  std::unique_ptr<BackgroundFile> seen_file_;
  std::string seen_;  // the text last passed to `seen_file_`
  std::unique_ptr<RedisControl> control_;

  LocalRedis reported_;
  bool waits_ = false, expects_aof_ = false;
  RedisOrder ordered_;
  bool ordered_once_ = false;
  std::uint64_t followed_epoch_ = 0;  // the last epoch whose primary Redis has followed
  std::string followed_replid_;
  std::uint16_t followed_port_ = 0;

  std::uint64_t tunnel_epoch_ = 0;  // 0 while no port is open
  std::uint16_t tunnel_port_ = 0;
  TunnelSource tunnel_source_;
};

}  // namespace azimuth
