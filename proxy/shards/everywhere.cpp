// Commands without a key that concern every shard.
#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "health/base/lookup.h"
#include "health/config/change.h"
#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// With up to this many shards, DBSIZE first asks every primary for CLUSTER NODES to find all
// servers with keys. That cost is quadratic in the number of primaries, and DBSIZE is often polled.
// So a larger cluster relies on the cached slot map instead.
constexpr size_t kExactDbsizeShardsMax = 16;

// The servers that a command goes to.
enum class Reach : uint8_t {
  kOwners,  // The primaries that own slots according to the slot map.
  // Like kOwners, but without unreachable primaries. A primary that misses SCRIPT LOAD gets the
  // script later, when a call needs it.
  kLivingOwners,
  kKeyHolders,  // The servers that hold keys according to a fresh CLUSTER NODES.
  kPrimaries,   // All primaries, even those without slots, since they may get slots at any time.
  kLivingPrimaries,
  // All primaries and replicas. Users and settings are not replicated, but a replica needs them
  // once it is promoted.
  kAllServers,
};

struct Broadcast {
  CommandId id;
  Join join;
  Reach reach = Reach::kPrimaries;
};

constexpr auto kBroadcasts = std::to_array<Broadcast>({
    {CommandId::kDbsize, join_sum, Reach::kKeyHolders},
    {CommandId::kKeys, join_lists, Reach::kKeyHolders},
    {CommandId::kRandomkey, join_any_value, Reach::kLivingOwners},
    {CommandId::kPubsubShardchannels, join_lists, Reach::kOwners},
    {CommandId::kPubsubShardnumsub, join_named_sums, Reach::kOwners},
    {CommandId::kFlushall, join_replicated},
    {CommandId::kFlushdb, join_replicated},
    {CommandId::kScriptLoad, join_first, Reach::kLivingOwners},
    {CommandId::kScriptExists, join_all_true, Reach::kLivingOwners},
    {CommandId::kScriptFlush, join_changes},
    {CommandId::kScriptKill, join_kill, Reach::kLivingPrimaries},
    {CommandId::kFunctionLoad, join_replicated},
    {CommandId::kFunctionDelete, join_replicated},
    {CommandId::kFunctionFlush, join_replicated},
    {CommandId::kFunctionRestore, join_replicated},
    {CommandId::kFunctionKill, join_kill, Reach::kLivingPrimaries},
    {CommandId::kSave, join_first},
    {CommandId::kBgsave, join_first},
    {CommandId::kBgrewriteaof, join_first},
    {CommandId::kMemoryPurge, join_first},
    {CommandId::kClientPause, join_changes},
    {CommandId::kClientUnpause, join_first, Reach::kLivingPrimaries},
    {CommandId::kConfigSet, join_writes, Reach::kAllServers},
    {CommandId::kConfigResetstat, join_changes, Reach::kAllServers},
    {CommandId::kConfigRewrite, join_changes, Reach::kAllServers},
    {CommandId::kAclSetuser, join_writes, Reach::kAllServers},
    {CommandId::kAclDeluser, join_changes, Reach::kAllServers},
    {CommandId::kAclLoad, join_writes, Reach::kAllServers},
    {CommandId::kAclSave, join_changes, Reach::kAllServers},
});

// Whether a command with this reach goes to `server` even if that server owns no slot.
bool is_within(Reach reach, const Server& server) {
  if (!server.online) return false;
  if (server.shard->primary.id != server.id) return reach == Reach::kAllServers;
  if (reach == Reach::kLivingPrimaries) return !server.unreachable();
  return reach == Reach::kPrimaries || reach == Reach::kAllServers;
}

std::vector<Call*> calls_for(const Command& command, Reach reach) {
  Pipeline& pipeline = command.context.pipeline;
  Servers& servers = command.context.shards.servers();
  std::vector<Call*> calls;
  const LostShards& lost = command.context.shards.lost();
  const bool living = reach == Reach::kLivingOwners || reach == Reach::kLivingPrimaries;
  std::vector<const Server*> owners;
  for (const uint16_t slot : living ? lost.living_slots() : servers.first_slots()) {
    owners.push_back(servers.owner(slot));
    calls.push_back(&pipeline.make(command.row, slot, command.request.bytes));
  }
  for (auto& [id, server] : servers.all()) {
    if (!is_within(reach, server) || is_in(&server, owners)) continue;
    Call& call = pipeline.make(command.row, Call::kNoSlot, command.request.bytes);
    call.pinned = true;
    call.server = &server;
    calls.push_back(&call);
  }
  return calls;
}

// Updates azimuth's cached logins and scripts after a command that changes them.
void note_broadcast(Worker& worker, const Call& call, std::string_view reply) {
  if (call.row->handling == Handling::kAclChange) LoginRule::on_change();
  ReplyElement name;
  if (!ReplyReader(reply).next(name) || name.is_error()) return;
  if (call.row->handling == Handling::kScriptFlush) forget_scripts(worker);
  if (call.row->handling != Handling::kScriptLoad) return;
  remember_script(worker, std::string(name.text), args_of(call.request)[2],
                  ScriptCache::Origin::kLoaded);
}

// Refuses CONFIG SET of a machine-specific setting. Returns nullopt for other commands.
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

// Makes the reply list the servers that missed the change. The last call's `then` must already be
// set.
void name_missed_servers(const Command& command, const std::vector<Call*>& calls) {
  MissedServers absent(command.row, command.args);
  for (const auto& [id, server] : command.context.shards.servers().all()) {
    if (server.shard != nullptr && !server.online && !server.has_slots && !server.gone) {
      absent.add_absent(server.endpoint);
    }
  }
  if (const auto& map = command.worker.backend().topology().shards) {
    for (const ShardServer& server : map->replaced) {
      if (!server.gone) absent.add_absent(server.endpoint);
    }
  }
  Then& then = calls.back()->then;
  then = [&context = command.context, calls, absent, go_on = std::move(then)](
             const Call& last, std::string_view reply) {
    const auto failed = [](const Call* call) { return call->reply.starts_with('-'); };
    if (std::ranges::all_of(calls, failed)) return go_on(last, reply);
    note_configured(context.worker, context.client);
    MissedServers missed = absent;
    for (const Call* call : calls) {
      if (failed(call) && call->server != nullptr) {
        missed.add(call->server->endpoint, error_text(call->reply));
      }
    }
    go_on(last, missed.reply_or(reply));
  };
}

Step broadcast(const Command& command, const Broadcast& rule) {
  ClientContext& context = command.context;
  if (!alone_or_wait(context)) return Step::kWait;
  if (const auto step = keep_local(command.worker, context.client, command.request, &command.row)) {
    return *step;
  }
  if (const auto step =
          keep_protected(command.worker, context.client, command.request, command.row))
    return *step;
  if (const auto step =
          keep_own_login(command.worker, context.client, command.request, command.row))
    return *step;
  if (const std::optional<Step> step = refuse_machine_setting(command)) return *step;
  park(context.client, Wait::kAnswer);
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  const bool by_map = rule.id == CommandId::kDbsize &&
                      context.shards.servers().first_slots().size() > kExactDbsizeShardsMax;
  if (rule.reach == Reach::kKeyHolders && !by_map) return read_all_keys(command, rule.join);
  std::vector<Call*> calls = calls_for(command, rule.reach);
  // RANDOMKEY returns the first key among the replies, so put a random shard first.
  std::swap(calls.front(), calls[command.worker.random() % calls.size()]);
  const bool forges = may_forge(command.row, command.args);
  calls.back()->then = [&context, forges](const Call& last, std::string_view reply) {
    forges ? context.pipeline.connections().close_own()
           : note_broadcast(context.worker, last, reply);
    context.pipeline.finish(reply);
  };
  if (command.row.handling == Handling::kAclChange) name_missed_servers(command, calls);
  // SCRIPT KILL and CLIENT UNPAUSE must not queue behind the script or the paused writes that they
  // should release.
  const bool urgent = is_handled_as(command.row, Handling::kUrgent, Handling::kClient);
  for (Call* call : calls) {
    call->via = forges || urgent ? Via::kOwn : Via::kShared;
    call->last = call == calls.back();
    call->join = rule.join;
    call->keyless = true;
    context.pipeline.send(*call);
  }
  return Step::kDone;
}

const Broadcast* broadcast_of(const CommandRow& row) {
  return find_by(kBroadcasts, &Broadcast::id, static_cast<CommandId>(row.id));
}

}  // namespace

bool concerns_all_shards(const CommandRow& row) {
  return is(row, CommandId::kScan) || broadcast_of(row) != nullptr;
}

std::optional<Step> run_everywhere(const Command& command) {
  if (is(command.row, CommandId::kScan)) return scan(command);
  if (command.row.handling == Handling::kPinned && command.row.name.starts_with("himport|")) {
    return change_fieldsets(command);
  }
  if (const Broadcast* const rule = broadcast_of(command.row)) return broadcast(command, *rule);
  if (!is_handled_as(command.row, Handling::kPinned, Handling::kSync) &&
      !is(command.row, CommandId::kWaitaof)) {
    return std::nullopt;
  }
  return refuse_command(command.context,
                        "-ERR azimuth: '" + std::string(command.row.name) +
                            "' acts on one server: connect to a node of the cluster for it\r\n");
}

}  // namespace azimuth::shards
