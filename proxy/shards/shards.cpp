#include "proxy/shards/shards.h"

#include <algorithm>
#include <utility>

#include "proxy/command/permission.h"
#include "proxy/data/front.h"
#include "proxy/shards/changes.h"
#include "proxy/shards/commands.h"

namespace azimuth::shards {
namespace {

// A newer server may take more arguments than the table knows of, so the key's shard is to judge.
bool has_arguments_for(const CommandRow& row, size_t argc) {
  const bool plain = row.handling == Handling::kForward && row.first_key > 0;
  return arity_ok(row, argc) || has_flag(row, kExtra) ||
         (plain && row.arity > 0 && argc > static_cast<size_t>(row.arity));
}

}  // namespace

void ClientContext::on_copies() {
  shards.worker().parking().wake(client, Wait::kReplica);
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
  read_router_.raise_all_floors();  // another replica may be read from now on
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
  if (!place) place = std::make_unique<ClientContext>(*this, client);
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
  const bool valid = row != nullptr && has_arguments_for(*row, request.frame.argc) &&
                     !(row->has_subcommands && args.size() > 1) &&
                     (!client.translated || row->handling == Handling::kForward ||
                      client.front->offers(client, row, args));
  std::optional<Step> step;
  if (valid) {
    if (args.size() != request.frame.argc) {
      args_.clear();
      collect_args(request.bytes.data(), request.bytes.data() + request.bytes.size(), args_);
      args = args_;
    }
    find_keys(*row, args, keys_);
    step = run_command({context, worker_, request, *row, args, keys_});
  } else if (context.transaction && context.transaction->open()) {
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

void Shards::end_turn() {
  do {
    while (!dirty_.empty()) {
      advancing_.swap(dirty_);
      worker_.clients().flush();  // Output needs the clients' spans for itself
      for (Pipeline* each : advancing_) each->advance();
      advancing_.clear();
    }
    push_clients_.deliver();
    gone_.clear();  // before the connections write, so that these clients' unsent calls do not run
    connections_.flush();
  } while (!dirty_.empty());
  connections_.free_closed();
  if (std::exchange(doubts_map_, false)) worker_.process().doubt_shards();
}

void Shards::on_tick() {
  push_clients_.on_tick();
  connections_.on_tick(worker_.now_ms());
  lost_.on_tick();
  copies_.on_tick();
  read_router_.on_tick();
  for (auto& [id, server] : servers_.all()) {
    if (server.counts == ShardCounts::Counts()) continue;
    worker_.process().shard_counts.add(id, std::exchange(server.counts, {}));
  }
  output_.trim();
  std::vector<std::string_view>().swap(args_);
  std::vector<std::string_view>().swap(keys_);
}

void Shards::wake_at(uint64_t when_ms, const Client& client, void (*wake)(ClientContext&)) {
  worker_.parking().call_at(when_ms, [this, ref = client.self, wake] {
    if (ClientContext* const context = find(ref)) wake(*context);
  });
}

}  // namespace azimuth::shards
