#include "proxy/shards/new_primaries.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>

#include "proxy/shards/shards.h"
#include "session/info_fields.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

// The time in which replicas connect to a new primary, unless they need a full copy. The hold stays
// well below hold_timeout_ms, so that a write gets Redis's own answer in the end.
constexpr uint64_t kReconnectMs = 3000;

// WATCH is held in the place of its transaction, which is tied to WATCH's connection and cannot
// wait for a retry.
bool may_need_replicas(const Call& call) {
  return !call.pinned && (call.changes_data() || call.row->handling == Handling::kWatch);
}

}  // namespace

// Redis reports min_slaves_good_slaves only while the setting is in force.
bool lacks_replicas(std::string_view info, std::string_view setting) {
  const std::optional<int64_t> good = parse_integer(info_value(info, "min_slaves_good_slaves"));
  if (!good || info_value(info, "role") != "master") return false;
  ReplyElement list, name, value;
  const bool known = ReplyReader(setting).read(list, name, value);
  return *good < (known ? parse_integer(value.text).value_or(1) : 1);
}

bool NewPrimaries::holds(const Call& call, Server* server) {
  if (server == nullptr) return false;
  if (server->promotion.unseen) [[unlikely]]
    begin_hold(*server);
  if (shards_.worker().now_ms() >= server->promotion.hold_until_ms) [[likely]]
    return false;
  if (!may_need_replicas(call)) return false;
  ask(*server);
  return true;
}

// The hold counts from the promotion, not from the first write after it.
void NewPrimaries::on_tick() {
  for (auto& [id, server] : shards_.servers().all()) {
    if (server.promotion.unseen) begin_hold(server);
  }
}

// A redirect and the slot map both report a promotion. The second report must not prolong the hold.
void NewPrimaries::begin_hold(Server& server) {
  const Worker& worker = shards_.worker();
  server.promotion.unseen = false;
  if (!shards_.servers().writes_need_replicas()) return;
  if (worker.now_ms() < server.promotion.hold_until_ms) return;
  const uint64_t timeout_ms = worker.settings().hold.timeout_ms;
  server.promotion.hold_until_ms =
      worker.now_ms() + std::clamp(kReconnectMs, timeout_ms / 10, timeout_ms / 2);
}

void NewPrimaries::ask(Server& server) {
  if (server.promotion.asking) return;
  ShardConnection* const connection =
      shards_.connections().shared(Account::own(shards_.worker()), server, Via::kQuestions);
  if (connection == nullptr) return;
  server.promotion.asking = true;
  const auto setting = std::make_shared<std::string>();
  connection->say(own_request({"CONFIG", "GET", "min-replicas-to-write"}),
                  [setting](std::string_view reply) { *setting = reply; });
  connection->say(kAskReplication, [setting, &server](std::string_view info) {
    server.promotion.asking = false;
    if (!lacks_replicas(info, *setting)) server.promotion.hold_until_ms = 0;
  });
}

}  // namespace azimuth::shards
