// Changes of users and settings at servers that azimuth does not manage, including a Redis Cluster.
// Redis does not replicate such changes, and azimuth keeps no record of them. So the command is
// sent to every server as the client's user, and the reply names the servers that have missed it.
#include <memory>
#include <utility>
#include <vector>

#include "health/config/change.h"
#include "health/following/followed_changes.h"
#include "proxy/base/log.h"
#include "proxy/command/handlers.h"
#include "proxy/data/connections/change_upstream.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr size_t kMissedNamedMax = 8;

struct Spreading {
  ClientRef client;
  std::shared_ptr<Identity> identity;  // null: azimuth does not know the client's user
  std::string request;
  MissedServers missed;
  std::string replication;  // the primary's reply to INFO replication
  std::string reply = {};   // the primary's reply to the command
  Continuation tell = {};
  size_t awaited = 1;  // the servers yet to answer, plus one until send_to_others() ends
};

// Returns the command without machine-specific settings, or empty if no setting is left.
std::string request_for_others(const CommandRow& row, Args args) {
  if (!is(row, CommandId::kConfigSet)) return encode_request(args);
  std::vector<std::string_view> words = {args[0], args[1]};
  for (size_t i = 2; i + 1 < args.size(); i += 2) {
    if (!config::is_machine_setting(args[i])) words.insert(words.end(), {args[i], args[i + 1]});
  }
  return words.size() > 2 ? encode_request(words) : std::string();
}

void count_down(Worker& worker, const std::shared_ptr<Spreading>& change) {
  if (--change->awaited != 0) return;
  worker.post([change](Worker& home) {
    const std::string reply = change->missed.reply_or(change->reply);
    if (reply.starts_with('-')) home.metrics().count_error(ErrorKind::kUncertain);
    change->tell(reply);
  });
}

void send_to_others(Worker& worker, const std::shared_ptr<Spreading>& change) {
  Pool& pool = worker.backend().pool();
  const Topology& topology = worker.backend().topology();
  Identity* const identity = pool.known(change->identity.get());
  for (const Member& server : topology.members) {
    if (&server == topology.primary_member()) continue;
    if (!server.alive || server.peer.empty()) {
      change->missed.add_absent(server.redis);
    } else if (identity == nullptr) {
      change->missed.add(server.redis, "azimuth does not know this connection's login");
    } else {
      ++change->awaited;
      pool.for_changes(*identity, server)
          .ask(change->request,
               [&worker, change, at = server.redis](std::string_view failure, auto) {
                 if (!failure.empty()) change->missed.add(at, failure);
                 count_down(worker, change);
               });
    }
  }
  change->missed.add_unknown(change->replication, topology);
  count_down(worker, change);
}

bool concerns_rights(const CommandRow& row, Args args) {
  const std::optional<config::Change> change = config::change_of(row.name, args);
  return change && (change->requirepass || change->all_users ||
                    is_any(row, CommandId::kAclSetuser, CommandId::kAclDeluser));
}

}  // namespace

MissedServers::MissedServers(const CommandRow& row, Args args)
    : changes_rights_(concerns_rights(row, args)) {}

void MissedServers::add(const Endpoint& server, std::string_view why) {
  if (++count_ > kMissedNamedMax) return;
  named_ += (count_ > 1 ? ", " : "") + to_string(server) + " (" + std::string(why) + ")";
}

void MissedServers::add_absent(const Endpoint& server, std::string_view why) {
  if (changes_rights_) return add(server, why);
  log_warning("change_missed", {{"server", to_string(server)}, {"reason", why}});
}

void MissedServers::add_unknown(std::string_view replication, const Topology& topology) {
  for (const Endpoint& each : unknown_replicas(replication, topology)) {
    add_absent(each, "azimuth does not know this replica: list it in follow.nodes");
  }
}

std::string MissedServers::reply_or(std::string_view success) const {
  if (count_ == 0) return std::string(success);
  const std::string more =
      count_ > kMissedNamedMax ? " and " + std::to_string(count_ - kMissedNamedMax) + " more" : "";
  return error_line("-UNCERTAIN azimuth: the command ran, but not at " + named_ + more +
                    ". Repeat it later, or make the change there");
}

// Records when the client first changed a user or a setting. If a later primary may lack the
// change, azimuth disconnects the client, so that the client repeats the change on reconnecting.
// REST clients are skipped, because their connections have no state and a disconnect would tell
// them nothing.
void note_configured(Worker& worker, Client& client) {
  if (client.translated || client.extra().configured_ms != 0) return;
  client.extra().configured_ms = worker.now_ms();
}

Spread spread_to_followed(Worker& worker, const Client& client, const CommandRow& row, Args args,
                          const std::string& replication) {
  std::string request = request_for_others(row, args);
  if (request.empty()) return nullptr;
  const auto change = std::make_shared<Spreading>(
      Spreading{client.self, client.nameless ? nullptr : client.identity->shared_from_this(),
                std::move(request), MissedServers(row, args), replication});
  return [&worker, change](const std::string& reply, const Continuation& tell) {
    if (Client* const asking = worker.client(change->client)) note_configured(worker, *asking);
    change->reply = reply;
    change->tell = tell;
    send_to_others(worker, change);
  };
}

}  // namespace azimuth
