#include "tests/sim/traffic/chaser.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/keyspace.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kChasingReadsMax = 3;

}  // namespace

std::vector<Request> Chaser::greet(Request first) {
  if (!promises_.quorum) return {std::move(first)};
  return {std::move(first), {Request::Kind::kSetting, {}, {"AZIMUTH", "DURABILITY", "quorum"}}};
}

void Chaser::chase(WriteId id) {
  if (!connection_ || traffic_.hushed || connection_->unanswered.size() >= kChasingReadsMax) return;
  if (key_of(id) == kLargeKey) return;  // Its values would make the simulator slow.
  send({{Request::Kind::kSingle, {{key_of(id), 0}}, {}}});
}

bool Chaser::fits(const Request& request, const resp::Value& reply) {
  if (reply.is_error()) {
    return reply.text.starts_with("UNCERTAIN azimuth:") || says_not_run(reply.text) ||
           is_from_obstacle(simulation_, reply.text);
  }
  if (request.kind == Request::Kind::kSetting) return reply.is_status("OK");
  const std::size_t key = request.steps[0].key;
  const std::optional<WriteId> value = reply.type == '_' ? 0 : write_of(key, reply.text);
  if (value && promises_.quorum) simulation_.on_quorum_read(machine_, request, key, *value);
  if (value && !promises_.quorum) simulation_.on_inherited_read(machine_, request, key, *value);
  return value.has_value();
}

}  // namespace azimuth::sim
