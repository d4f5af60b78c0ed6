// What is wrong with a node, its Redis or its network, and what to do about it. `azimuth doctor`
// and a running node gather facts in different ways, but both turn them into findings here.
//
// Invariants: every warning and problem has advice; no text holds a secret. Texts may quote other
// machines, so the caller must escape a text before showing it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "health/gossip/clock_sight.h"
#include "health/gossip/gossip.h"
#include "health/redis/redis_state.h"

namespace azimuth {

struct Finding {
  enum class Level : std::uint8_t { kOk, kWarning, kProblem };
  Level level = Level::kOk;
  std::string name;     // an identifier for scripts, such as "wrong_key"
  std::string subject;  // an address, a node or a setting; with `name` it identifies the finding
  std::string text;
  std::string advice = {};
  std::string advice_without_primary = {};  // if set, replaces `advice` while no node leads
};
using Findings = std::vector<Finding>;
Finding problem_of(std::string name, std::string subject, std::string text, std::string advice);
Finding warning_of(std::string name, std::string subject, std::string text, std::string advice);
// Returns "ok", "warning" or "problem".
std::string_view to_string(Finding::Level level);
// Append this hint when advising the operator to start a node.
inline constexpr std::string_view kBySystemd = " (with systemd: `sudo systemctl start azimuth`)";
// Call while there is no primary. Replaces any advice whose command needs a primary.
void advise_without_primary(Findings& findings);

// --- the network ---------------------------------------------------------------------------------

// The result of contacting one node's address by TCP and by UDP.
struct NodeAnswer {
  enum class Tcp : std::uint8_t {
    kUnreachable,  // no connection: no route, a firewall, or a name that does not resolve
    kNotListening,
    kSilent,    // the connection opened, but no answer came in time
    kOtherKey,  // an azimuth answers, but its cluster key differs from ours
    kRefuses,   // the handshake failed for another reason
    kAnswers,
  };

  std::string address;  // "host:port"
  Tcp tcp = Tcp::kUnreachable;
  std::string detail = {};  // the cause, unless `tcp` is kAnswers
  bool udp = false;         // the node answers by UDP, with our cluster key and cluster name
  // `id`, `cluster` and `boot` are empty or 0 if unknown. Only an answer by TCP reveals `cluster`.
  std::string id = {}, cluster = {};
  std::uint64_t boot = 0;
  std::optional<ClockSight::Ahead> clock = {};  // how far the node's clock is ahead of ours
  // The gossip records that the node sent by UDP: its own record first, then those of its peers.
  std::vector<NodeRecord> records = {};
};

// Whether the host in `address` ("host:port") is a loopback address.
bool is_loopback_address(const std::string& address);

// Reports that the node of `record` is refused, and names its release. Requires
// record.is_refused().
Finding release_refused(const NodeRecord& record);
// Reports whether `node` is reachable and in our cluster. `cluster` is this node's cluster.name.
Finding node_finding(const NodeAnswer& node, std::string_view cluster);

struct NetworkSight {
  std::string id, cluster;
  std::uint64_t boot = 0;  // this node's boot id; 0 if the node is not running
  std::string advertise;   // peer.advertise as a numeric address
  bool advertise_is_local = true;
  // The result of contacting `advertise`. Unset if this node obviously listens at that address.
  std::optional<NodeAnswer> advertised = {};
  bool doubted = false;  // no other node is known to reach this one by UDP
  std::vector<NodeAnswer> others = {};
  // Voters that this node has not heard from, so their address is unknown.
  std::vector<std::string> unheard = {};
  // The nodes that report that they cannot connect to this node.
  std::vector<std::string> unreached_by = {};
  std::vector<NodeRecord> records = {};  // the latest gossip records of this node and of `others`
  // Members without a vote that are not running, and that nobody has removed.
  std::vector<std::string> absent_non_voters = {};
};
Findings network_findings(const NetworkSight& sight);
// Improves the advice in `finding`, which is the node_finding() of `node`. Heavy packet loss or a
// hanging disk has the same symptoms as a firewall or wrong TLS settings. If the gossip records in
// `sight` show packet loss or a slow disk, the advice names that cause instead.
void advise_by_records(const NetworkSight& sight, const NodeAnswer& node, Finding& finding);
// Adds a warning to `all` for each trouble that a live node reports in `record`: it is impaired,
// its disk is slow, or its Redis was recently busy for so long that it caused an election.
void add_record_findings(const NodeRecord& record, Findings& all);

// --- Redis ---------------------------------------------------------------------------------------

// Reports that azimuth cannot connect to the Redis at `address`. `is_untrusted` is true if Redis
// has presented a certificate that azimuth does not accept. `listening` is another local address at
// which something listens on the same port, or empty.
Finding redis_unreachable(const std::string& address, const std::string& error, bool is_untrusted,
                          const std::string& listening);
// Reports that the Redis that this node starts itself (redis.command) does not answer. `found` is
// true if `program` exists and can be run.
Finding own_redis_down(const std::string& program, bool found, bool node_runs);
// Reports that Redis has refused azimuth's login with the reply `error`. `member` is true if this
// node is a cluster member, which cannot work without that login.
Finding login_refused(const std::string& address, const std::string& error, bool member);
// Reports that the listener at `address` has no working Redis password. `fault` is a sentence that
// says what is wrong with its password_file or password_command.
Finding secret_fails(const std::string& address, const std::string& fault);
// Reports that a Redis refuses writes. `address` is its address, or the name of its node.
Finding writes_fail(const std::string& address, const RedisTrouble& why);
// Warns of a Redis outside the cluster that uses the default port and needs no password.
Finding stray_redis(const std::string& address, std::uint64_t keys);
// Reports that a shard of a Redis Cluster is down. `why` names the slots and their server, and
// `advice` comes from outage_advice().
Finding shard_down(const std::string& why, const std::string& advice);
// Reports that the primary's Redis answered `error` to a login that the local Redis accepts.
Finding password_differs(const std::string& primary, const std::string& error);
// Reports a replica that has failed to apply a write. `lack` says why the replica may be unable to
// load a full copy (why_no_copy), and is empty if no obstacle is known.
Finding replica_diverged(const std::string& replica, const std::string& lack = {});
// Reports that Redis refuses a command that azimuth needs. `refusal` comes from explain_refusal().
Finding command_refused(const RedisTrouble& refusal);
// The ACL rights of azimuth's login at a member's Redis. kNoMerge means that the login lacks the
// rights to merge a former primary's unreplicated writes. Other refused commands are reported by
// command_refused().
enum class Rights : std::uint8_t { kAll, kNoMerge, kUnknown };
Finding rights_finding(const std::string& address, Rights rights);
// Reports whether a Sentinel `knows` the primary of `group`. `error` is its error reply, if any.
Finding sentinel_finding(const std::string& address, const std::string& group, bool knows,
                         const std::string& error);

// The facts gathered about a Redis that has answered.
struct RedisSight {
  std::string address;
  RedisState state = {};
  bool sharded = false;            // the settings expect a Redis Cluster
  std::optional<bool> saves = {};  // whether Redis saves snapshots; unset if CONFIG GET was refused
  bool appends = false;
  std::uint64_t machine_bytes = 0;  // the machine's memory; 0 if unknown
  bool is_own = false;              // the node starts this Redis itself (redis.command)
  bool member = false;              // this Redis belongs to a cluster's member
  bool in_pod = false;              // that member is a pod of a StatefulSet
  bool has_config_file = true;      // false if Redis was started with arguments only
  // The fields below are read from /proc. They keep their defaults if Redis's process is not found.
  bool program_replaced = false;
  std::uint32_t user = 0;
  std::string denied_folder = {};  // Redis's `dir`, if Redis may not write there
  bool folder_is_shared = true;    // whether other programs may use `denied_folder`
};
// Checks Redis's version, cluster mode, executable, persistence and memory limit.
Findings redis_findings(const RedisSight& sight);
// Reports that Redis may not write to its folder. Call it only if `sight.denied_folder` is set.
Finding cannot_save(const RedisSight& sight);

// Reports that the setting `what` is `here` on this node, but `there` on `node`.
Finding members_differ(const std::string& what, const std::string& here, const std::string& node,
                       const std::string& there);
// Reports a difference between members. `difference` is the sentence in which health/config
// describes it.
Finding members_differ(const std::string& difference);

// --- the node ------------------------------------------------------------------------------------

struct RunSight {
  enum class Unit : std::uint8_t { kNone, kDisabled, kEnabled, kFailing };  // systemd unit state

  bool runs = false;
  bool has_state = false;  // the node has saved state, so it has been in a cluster
  Unit unit = Unit::kNone;
  std::string last_words = {};  // the service's last log line, if `unit` is kFailing; may be empty
};
// Reports whether the node `id` is running. `file` is its settings file, which the advice names.
Finding running_finding(const std::string& id, const std::string& file, const RunSight& sight);

// A file or folder that the node's Unix user has no permission to read or to write.
struct FileDenial {
  std::string setting;  // the setting that names `path`; empty if `path` is the settings file
  std::string path, user;
  std::uint32_t group = 0;  // the id of `user`'s primary Unix group
  bool is_written = false;
  std::string folder = {};  // a folder above `path` that the user may not enter, if any
  std::vector<std::string> own_paths = {};  // the files and folders that only this node uses
};
Finding file_denied(const FileDenial& denial);
// Reports an expired certificate. `fault` is a sentence that names the certificate, and becomes the
// finding's text.
Finding certificate_expired(const std::string& fault);
// Reports that this node cannot serve clients. Suggests `azimuth doctor` if `advice` is empty.
Finding not_ready(const std::string& reason, const std::string& advice);
Finding settings_unknown();
// Reports who can use an admin listener that has no password. `settings.admin` must be set.
Findings admin_findings(const Settings& settings);
// Reports that Redis needs no password. The finding is a warning if other machines can reach one of
// this node's listeners, and is otherwise only informative.
Finding redis_open(const std::string& address, const Settings& settings);

}  // namespace azimuth
