#include "proxy/shards/changes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "health/config/change.h"
#include "proxy/command/spread_change.h"
#include "proxy/shards/shards.h"
#include "session/words.h"

namespace azimuth::shards {

std::optional<Step> refuse_machine_setting(const Command& command) {
  if (!is(command.row, CommandId::kConfigSet)) return std::nullopt;
  for (size_t i = 2; i < command.args.size(); i += 2) {
    if (!config::is_machine_setting(command.args[i])) continue;
    return refuse_command(command.context,
                          error_line("azimuth: '" + std::string(command.args[i].substr(0, 64)) +
                                     "' describes one server: connect to a node of the cluster to "
                                     "set it"));
  }
  return std::nullopt;
}

void name_missed_servers(const Command& command, const std::vector<Call*>& calls) {
  MissedServers absent(command.row, command.args);
  for (const auto& [id, server] : command.context.shards.servers().all()) {
    if (server.shard != nullptr && !server.online && !server.has_slots) {
      absent.add_absent(server.endpoint);
    }
  }
  Then& then = calls.back()->then;
  then = [&context = command.context, calls, absent, go_on = std::move(then)](
             const Call& last, std::string_view reply) {
    const auto failed = [](const Call* call) { return call->reply.starts_with('-'); };
    if (std::ranges::all_of(calls, failed)) return go_on(last, reply);
    note_configured(context.shards.worker(), context.client);
    MissedServers missed = absent;
    for (const Call* call : calls) {
      if (failed(call) && call->server != nullptr) {
        missed.add(call->server->endpoint, error_text(call->reply));
      }
    }
    go_on(last, missed.reply_or(reply));
  };
}

// A connection that was open at the client's first change shows that the server has not restarted
// since.
void note_new_primaries(Shards& shards, const ShardMap& map) {
  auto& servers = shards.servers().all();
  for (const Shard& shard : map.shards) {
    const auto known = servers.find(shard.primary.id);
    if (shard.slots.empty() || (known != servers.end() && known->second.has_slots)) continue;
    shards.worker().backend().losses().on_new_primary([&](Client& client) {
      if (known == servers.end()) return false;
      const auto& connections = Account::of(*client.identity)->at(known->second).shared;
      const ShardConnection* const connection = connections[static_cast<size_t>(Via::kShared)];
      return connection != nullptr && connection->ready() &&
             connection->made_ms() <= client.extra().configured_ms;
    });
  }
}

}  // namespace azimuth::shards
