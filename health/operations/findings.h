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
// "ok", "warning" or "problem".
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
    kSilent,    // connected, and no answer in time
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

// `address` is "host:port".
bool is_loopback_address(const std::string& address);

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
  std::vector<std::string> unheard = {};  // voters whose address is not known
  // nodes that report that they cannot connect to this one
  std::vector<std::string> unreached_by = {};
  std::vector<NodeRecord> records = {};  // the latest gossip records of this node and of `others`
};
Findings network_findings(const NetworkSight& sight);
// Heavy loss and a hanging disk look like a firewall or like wrong TLS settings. If `sight.records`
// show such a cause for the node_finding() of `node`, this puts that cause into the advice.
void advise_by_records(const NetworkSight& sight, const NodeAnswer& node, Finding& finding);
// Adds a warning if a living node says that it is impaired, one if its disk is slow, and one if
// its Redis was replaced for being busy.
void add_record_findings(const NodeRecord& record, Findings& all);

// --- Redis ---------------------------------------------------------------------------------------

// `is_untrusted` is whether Redis has presented a certificate that azimuth does not accept.
// `listening` is another local address at which something listens on the same port, or empty.
Finding redis_unreachable(const std::string& address, const std::string& error, bool is_untrusted,
                          const std::string& listening);
// A Redis of redis.command that does not answer. `found`: whether `program` can be run.
Finding own_redis_down(const std::string& program, bool found, bool node_runs);
// `error` is Redis's reply. `member` is true for a cluster member, which needs the login to work.
Finding login_refused(const std::string& address, const std::string& error, bool member);
// `fault`: a sentence about the password_file or password_command of the listener at `address`.
Finding secret_fails(const std::string& address, const std::string& fault);
// `address` names the Redis that refuses writes, or its node.
Finding writes_fail(const std::string& address, const RedisTrouble& why);
// Warns of a Redis outside the cluster that uses the default port and needs no password.
Finding stray_redis(const std::string& address, std::uint64_t keys);
// `why`: a sentence that names the slots and their server.
Finding shard_down(const std::string& why);
// Reports that the primary's Redis answered `error` to a login that the local Redis accepts.
Finding password_differs(const std::string& primary, const std::string& error);
// Reports a replica that has failed to apply a write. `lack` says why it may be unable to load a
// full copy (why_no_copy), and is empty if no obstacle is known.
Finding replica_diverged(const std::string& replica, const std::string& lack = {});
// `refusal`: a result of explain_refusal().
Finding command_refused(const RedisTrouble& refusal);
// Whether a member's Redis login has all rights, or lacks those to merge a former primary's writes.
// Refused commands are reported separately, by command_refused().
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
// `difference` is a sentence from the cluster's comparison of its members (health/config).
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
// `fault` is the finding's text: a sentence that says which certificate has expired.
Finding certificate_expired(const std::string& fault);
// Reports that this node cannot serve clients. Suggests `azimuth doctor` if `advice` is empty.
Finding not_ready(const std::string& reason, const std::string& advice);
Finding settings_unknown();
// For an admin listener without a password. Requires `settings.admin`.
Findings admin_findings(const Settings& settings);
// For a Redis that serves clients without a login. A warning if other machines reach a listener.
Finding redis_open(const std::string& address, const Settings& settings);

}  // namespace azimuth
