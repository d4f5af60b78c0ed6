#include "proxy/shards/shards.h"

#include <utility>

#include "proxy/command/client_query.h"
#include "proxy/command/permission.h"
#include "proxy/data/front.h"
#include "proxy/shards/commands.h"

namespace azimuth::shards {
namespace {

// A newer server may take more arguments than azimuth's command table lists, so extra arguments are
// left for the server to check.
bool has_arguments_for(const CommandRow& row, size_t argc) {
  const bool plain = row.handling == Handling::kForward && row.first_key > 0;
  return arity_ok(row, argc) || has_flag(row, kExtra) ||
         (plain && row.arity > 0 && argc > static_cast<size_t>(row.arity));
}

// Calls Losses::on_new_primary() for each server that gets its first slots in the new `map`. That
// disconnects clients whose ACL or CONFIG changes the server may lack. A client is spared if a
// connection to the server has been open since the client's first change, because the server cannot
// have restarted in that time.
void note_new_primaries(Shards& shards, const ShardMap& map) {
  auto& servers = shards.servers().all();
  for (const Shard& shard : map.shards) {
    const auto known = servers.find(shard.primary.id);
    if (shard.slots.empty() || (known != servers.end() && known->second.has_slots)) continue;
    shards.worker().backend().losses().on_new_primary([&](Client& client) {
      if (known == servers.end()) return false;
      const ShardConnection* const connection =
          Account::of(*client.identity)->shared(known->second, Via::kShared);
      return connection != nullptr && connection->ready() &&
             connection->made_ms() <= client.extra().configured_ms;
    });
  }
}

}  // namespace

void ClientContext::on_copies() {
  worker.parking().wake(client, Wait::kReplica);
  pipeline.mark_dirty();
}

Shards::Shards(Worker& worker, std::shared_ptr<SlotFloors> floors)
    : worker_(worker),
      servers_(worker.settings().node.zone, std::hash<std::string>{}(worker.settings().node.id)),
      output_(worker.clients()),
      read_router_(*this, std::move(floors)) {
  set_topology(worker.backend().topology());
}

void Shards::close() {
  gone_.clear();
  connections_.close();
  copies_.close();
}

void Shards::set_topology(const Topology& topology) {
  if (topology.shards) note_new_primaries(*this, *topology.shards);
  servers_.set_map(topology.shards, worker_.now_ms());
  read_router_.raise_all_floors();  // The new map may send reads to a different replica.
  if (topology.vacant()) return;
  for (const uint16_t slot : servers_.first_slots()) {
    const Server* const owner = servers_.owner(slot);
    if (owner != nullptr && owner->address == topology.primary_member()->peer)
      servers_.set_home(slot);
  }
  push_clients_.follow_map();
}

// --- clients -----------------------------------------------------------------------------------

ClientContext* Shards::find(const Client& client) const {
  return client.self.index < contexts_.size() ? contexts_[client.self.index].get() : nullptr;
}

ClientContext& Shards::context_of(Client& client) {
  if (client.self.index >= contexts_.size()) contexts_.resize(client.self.index + 1);
  std::unique_ptr<ClientContext>& place = contexts_[client.self.index];
  if (!place) place = std::make_unique<ClientContext>(*this, worker_, client);
  return *place;
}

std::optional<Step> Shards::take(Client& client, const Request& request, const CommandRow* row) {
  ClientContext* const known = find(client);
  ClientContext& context = known != nullptr ? *known : context_of(client);
  if (context.inbox) [[unlikely]] {
    if (const std::optional<Step> step = push_clients_.catch_up(context)) return step;
  }

  std::span<const std::string_view> args = request.args();
  if (row == nullptr && !hides_a_name(args, row) && !find_real_name(worker_, client, args, row)) {
    return Step::kWait;
  }
  if (row == nullptr || row->has_subcommands || has_flag(*row, kExtra)) [[unlikely]] {
    if (const std::optional<Step> step = admit_extra(context, request, row)) return step;
  }
  // Transaction checks EXEC's arguments itself, because even a malformed EXEC ends the transaction.
  const bool ends = row != nullptr && row->handling == Handling::kExec && context.in_multi();
  const bool valid = row != nullptr && (ends || has_arguments_for(*row, request.frame.argc)) &&
                     !(row->has_subcommands && args.size() > 1) &&
                     (!client.translated || row->handling == Handling::kForward ||
                      client.front->offers(client, row, args));
  std::optional<Step> step;
  if (valid) {
    if (args.size() != request.frame.argc) {
      collect_args(request.bytes.data(), request.bytes.data() + request.bytes.size(), args_);
      args = args_;
    }
    find_keys(*row, args, keys_);
    weigh_request(client, request, (row->flags & (kWrite | kMayReplicate)) != 0);
    step = run_command({context, worker_, request, *row, args, keys_});
  } else if (context.in_multi()) {
    step = context.transaction->reject(row, request);
  }
  if (step != Step::kWait) context.read_came_ns = 0;
  if (!step && !context.pipeline.empty() && !drained_or_wait(client)) return Step::kWait;
  if (context.tracker && step != Step::kWait) context.tracker->end_request(row);
  return step;
}

void Shards::forget(Client& client) {
  ClientContext* const context = find(client);
  if (context == nullptr) return;
  context->pipeline.abandon();
  if (context->waiter) context->waiter->stop();
  if (context->inbox) push_clients_.leave(*context);
  gone_.push_back(std::move(contexts_[client.self.index]));
}

ShardPath::ReadRoute Shards::read_route(Client& client, const CommandRow& row, uint16_t slot) {
  ClientContext& context = context_of(client);
  if (!read_router_.may_serve(context, row)) return {};
  context.pipeline.connections().follow_login();
  return read_router_.foresee(context, slot);
}

size_t Shards::bytes_held(const Client& client) const {
  const ClientContext* const context = find(client);
  if (context == nullptr) return 0;
  return context->pipeline.bytes_held() +
         (context->transaction ? context->transaction->bytes_held() : 0) +
         (context->inbox ? context->inbox->bytes_held() : 0) +
         (context->subscriber ? context->subscriber->bytes_held() : 0);
}

// --- time --------------------------------------------------------------------------------------

void Shards::pass_replies() {
  while (!dirty_.empty()) {
    advancing_.swap(dirty_);
    // Flush pending output first, because advance() writes through the same buffers of Clients.
    worker_.clients().flush();
    for (Pipeline* each : advancing_) each->advance();
    advancing_.clear();
  }
  push_clients_.deliver();
  gone_.clear();
}

void Shards::end_turn() {
  do {
    // pass_replies() may disconnect clients. Run it before the flush, so that their unsent requests
    // are dropped.
    pass_replies();
    connections_.flush();
  } while (!dirty_.empty());
  connections_.free_closed();
  if (std::exchange(doubts_map_, false)) worker_.process().doubt_shards();
}

void Shards::on_tick() {
  push_clients_.on_tick();
  connections_.on_tick(worker_.now_ms());
  lost_.on_tick();
  new_primaries_.on_tick();
  copies_.on_tick();
  read_router_.on_tick();
  for (auto& [id, server] : servers_.all()) {
    if (server.counts == ShardCounts::Counts()) continue;
    worker_.process().shard_counts.add(id, std::exchange(server.counts, {}));
  }
  servers_.forget_gone(worker_.now_ms(),
                       [this](const Server& server) { return connections_.any_to(server); });
  output_.trim();
  std::vector<std::string_view>().swap(args_);
  std::vector<std::string_view>().swap(keys_);
}

void Shards::wake_at(uint64_t when_ms, const Client& client, void (*wake)(ClientContext&)) {
  worker_.parking().call_at(when_ms, [this, ref = client.self, wake] {
    if (ClientContext* const context = find(ref)) wake(*context);
  });
}

// --- CLIENT LIST and CLIENT UNBLOCK ------------------------------------------------------------

bool Shards::holds_state(const Client& client) const {
  const ClientContext* const context = find(client);
  if (context == nullptr) return false;
  const Subscriber* const subscriber = context->subscriber.get();
  return (subscriber != nullptr && (subscriber->subscribed() || subscriber->monitors())) ||
         context->in_multi() || context->watching() || context->tracking();
}

void Shards::describe(const Client& client, ClientDescription& line) const {
  const ClientContext* const context = find(client);
  if (context == nullptr) return;
  if (context->in_multi()) {
    line.flags |= kClientMulti;
    line.multi = static_cast<int>(context->transaction->queued());
  }
  if (const Subscriber* const subscriber = context->subscriber.get()) {
    line.sub = subscriber->count(Interest::Kind::kChannel);
    line.psub = subscriber->count(Interest::Kind::kPattern);
    line.ssub = subscriber->count(Interest::Kind::kShard);
    if (subscriber->subscribed()) line.flags |= kClientPubsub;
    if (subscriber->monitors()) line.flags |= kClientMonitor;
  }
  if (context->tracking()) {
    line.flags |= kClientTracking;
    if (context->tracker->state().bcast) line.flags |= kClientBcast;
    line.redir = tracking_redirect(context->tracker->state());
  }
  line.tot_mem += bytes_held(client);
}

WaitFound Shards::end_wait(Client& blocked, EndWait how) {
  ClientContext& context = context_of(blocked);
  if (context.waiter && context.waiter->unblock(true)) return WaitFound::kSlow;
  return context.pipeline.end_wait(how);
}

// Returns a line "SERVER-ID CLIENT-ID" for each blocked connection. Returns one empty line if the
// client was unblocked locally.
std::string Shards::begin_unblock(Client& blocked, bool with_error) {
  ClientContext& context = context_of(blocked);
  if (context.waiter && context.waiter->unblock(with_error)) return "\n";
  std::string lines;
  for (ShardConnection* each : context.pipeline.connections().own()) {
    if (!each->ready() || each->outstanding() == 0) continue;
    // Never lend the connection again, or a late CLIENT UNBLOCK could hit another client.
    each->single_use = true;
    lines += each->server().id + ' ' + std::to_string(each->client_id()) + '\n';
  }
  return lines;
}

// Sends CLIENT UNBLOCK to the server, which alone knows whether the blocked command has already
// popped an element. Uses the login of `asker`, whose rights apply.
void Shards::finish_unblock(Client& asker, std::span<const std::string_view> command,
                            std::string_view lines) {
  Pipeline& pipeline = context_of(asker).pipeline;
  pipeline.room_or_wait();  // succeeds, since nothing is outstanding
  std::vector<std::string_view> words(command.begin(), command.end());
  std::vector<Call*> calls;
  for (std::string_view line : answer_lines(lines)) {
    line.remove_suffix(1);
    const auto server = servers_.all().find(std::string(line.substr(0, line.rfind(' '))));
    if (server == servers_.all().end()) continue;
    words[2] = line.substr(line.rfind(' ') + 1);
    Call& call =
        pipeline.make(command_row(CommandId::kClientUnblock), Call::kNoSlot, encode_request(words));
    call.pinned = true;
    call.server = &server->second;
    calls.push_back(&call);
  }
  if (calls.empty()) return pipeline.answer(lines == "\n" ? ":1\r\n" : ":0\r\n");
  for (Call* call : calls) {
    call->last = call == calls.back();
    call->join = join_first;
    pipeline.send(*call);
  }
}

}  // namespace azimuth::shards
