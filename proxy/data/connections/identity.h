// On whose behalf a connection to Redis speaks, and the connections that do. Every command runs as
// its client's user, so two users never share a connection (I9). Owned by one worker.
//
// Large because it also keeps what Redis has said about that user's rights.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "proxy/data/connections/role.h"
#include "proxy/redis/handshake.h"
#include "router/command_table.h"

namespace azimuth {

class ChangeUpstream;
class DedicatedUpstream;
class ListenerLogin;
class Upstream;
namespace shards {
struct Account;
}

// How long a connection that is not needed any more stays open.
inline constexpr uint32_t kSurplusIdleMsMax = 2'000;

// How long Redis's answer about a right stays valid.
inline constexpr uint64_t kAnswerMsMax = 1'000;

// Redis has answered a question about a right. That counts for kAnswerMsMax, or until users or
// settings are changed through this process.
struct Permit {
  uint64_t at_ms = 0;    // 0: there is no answer
  uint64_t changes = 0;  // LoginRule::changes() when the question was sent
  bool valid(uint64_t now_ms, uint64_t changes_now) const {
    return at_ms != 0 && changes == changes_now && now_ms - at_ms <= kAnswerMsMax;
  }
};

// The pool owns it. Another owner only keeps it readable: see Pool::known().
struct Identity : std::enable_shared_from_this<Identity> {
  bool logged_in = false;  // false: Redis's default user, without AUTH
  std::string user = "default";
  std::string secret;
  ListenerLogin* listener_login = nullptr;  // if set, it has the secret, which changes
  uint8_t protocol = 2;
  // A shared connection never changes its database. If a SELECT in front of a command were refused,
  // the command would run on another client's database.
  int32_t db = 0;
  Handshake::Terms terms() const { return {protocol, logged_in, user, secret, db}; }

  // The connection of that role, which may be retired; null until it is first needed.
  Upstream*& slot(Role role, uint8_t seat = 0) { return slots[static_cast<size_t>(role) + seat]; }
  // Those of the roles that share the primary.
  std::span<Upstream*> primary_slots() { return {slots.data(), kSharedRoles}; }
  // The first of them that exists; null if none does.
  Upstream* any_shared() {
    const auto found = std::ranges::find_if(primary_slots(), std::identity());
    return found != primary_slots().end() ? *found : nullptr;
  }
  bool reads_at_replica() const {
    return std::any_of(slots.begin() + static_cast<size_t>(Role::kReplica), slots.end(),
                       [](const Upstream* each) { return each != nullptr; });
  }
  std::array<Upstream*, static_cast<size_t>(Role::kReplica) + kReplicasReadMax> slots{};
  // Further shared connections, of any role and seat, for heavy clients (load.h).
  std::vector<Upstream*> bulk;
  std::vector<DedicatedUpstream*> idle;          // ready to be lent; the longest unused first
  std::map<std::string, ChangeUpstream*> for_changes;  // by the address of a followed server
  std::shared_ptr<shards::Account> account;      // its connections to the shards of a Redis Cluster
  uint32_t clients = 0;
  // It is one of many identities and has, or last had, a single client. That client can delay
  // nobody else, so one connection to each server is enough (connections.md).
  bool lone = false;
  // Since the last tick it had a lent or shard connection to the primary, whose end would show that
  // Redis has thrown the user out.
  bool watched = false;
  uint64_t unused_since_ms = 0;
  // The primary's last verdict on the login, and when the connection that got it was dialed.
  bool accepted = false;
  uint64_t judged_ms = 0;

  // Where its whole transactions go (transactions.md).
  enum class Transactions : uint8_t {
    kDedicated,  // until Redis has executed one
    kShared,
    kNeverShared,  // a server has left one open
  } transactions = Transactions::kDedicated;
  void share_transactions(bool shares) {
    if (transactions == Transactions::kNeverShared) return;
    transactions = shares ? Transactions::kShared : Transactions::kDedicated;
  }

  // The user may not ask ROLE, so azimuth's own login does (redis/position_stamps.h).
  bool needs_stamps = false;
  // If that fails, too, the user has no positions and reads at the primary. The question is
  // repeated after a while, because the right may have been granted.
  uint64_t role_denied_until_ms = 0;
  bool denies_role(uint64_t now_ms) const { return now_ms < role_denied_until_ms; }
  void deny_role(uint64_t now_ms) { role_denied_until_ms = now_ms + kRoleDeniedMs; }
  bool denial_logged = false;
  // Azimuth does not send what the user may not, which would fill the ACL LOG.
  bool denies_ping = false, denies_xrevrange = false;
  // Whether Redis listed the checkpoint's library when this user last asked. It is remembered
  // because a busy Redis answers FUNCTION STATS, but refuses FUNCTION LIST.
  bool sees_checkpoint = false;
  uint64_t functions_denied_until_ms = 0;
  // The user may not TOUCH, by which reads at replicas count at the primary.
  uint64_t touch_denied_until_ms = 0;
  uint64_t existed_ms = 0;  // when user_exists_or_wait() last heard that Redis knows the user
  Permit selected;          // to SELECT this database
  // What Redis says about command names that azimuth does not know. A row: it is that command,
  // renamed. Null: it is not renamed. No value: Redis does not say.
  std::map<std::string, std::optional<const CommandRow*>, std::less<>> names;
  uint64_t unnamed_until_ms = 0;  // names without a value are asked for again after this
  bool debug_hidden = false;  // Redis knows no DEBUG, so a name without a value may be its alias
};

// Reads of a user who may not TOUCH are not counted for eviction. Sets the time of the next try,
// which is 0 at first, and logs that once.
void note_touch_denied(Identity& reader, uint64_t now_ms);

}  // namespace azimuth
