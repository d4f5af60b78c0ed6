#include "proxy/group/replication/announcer.h"

#include <variant>

namespace azimuth {
namespace {

// As HasOffset::asked_ms. An older release passes over an answer to a question of the future.
constexpr std::uint64_t kUnasked = UINT64_MAX;
// Redis sends its replicas a PING every few seconds. Every write is longer.
constexpr std::uint64_t kPingBytes = std::string_view("*1\r\n$4\r\nPING\r\n").size();

}  // namespace

void Announcer::on_written(std::string_view replid, std::uint64_t offset) {
  if (!view_.leader_ready || replid != view_.replid) return;
  const Position before = std::exchange(written_, {view_.epoch, offset});
  const bool is_ping = written_ == Position{before.epoch, before.offset + kPingBytes};
  if (!due_ && written_ != before && !is_ping) start_tick();
}

void Announcer::start_tick() {
  due_ = written_;
  hooks_.start_timer();
}

void Announcer::on_tick(const Topology& topology, bool leased) {
  const Position due = std::exchange(due_, std::nullopt).value_or(Position{});
  if (written_ != due) start_tick();
  if (!leased || due.epoch != view_.epoch || topology.local < 0) return;
  const Member& self = topology.members[static_cast<std::size_t>(topology.local)];
  for (const Member& each : topology.members) {
    if (&each != &self && each.alive && each.region == self.region)
      hooks_.send(each.id, HasOffset{kUnasked, due});
  }
}

bool Announcer::on_message(const std::string& from, const GroupMessage& message) const {
  const auto* const told = std::get_if<HasOffset>(&message);
  if (told == nullptr || told->asked_ms != kUnasked) return false;
  if (from == view_.leader && told->position.epoch == view_.epoch)
    hooks_.on_announced(told->position);
  return true;
}

}  // namespace azimuth
