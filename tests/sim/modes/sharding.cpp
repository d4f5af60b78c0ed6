#include "tests/sim/modes/sharding.h"

#include <algorithm>
#include <set>

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr unsigned kAllSlots = 16384;
constexpr std::array<unsigned, kKeySlots> kSlotsOfKeys = {3300, 7365, 11298, 15495};

std::string node_id_of(std::size_t machine) {
  std::string id(40, "0123456789abcdef"[machine]);
  return id;
}

std::string server_address(std::size_t machine) {
  return ip_of_machine(machine) + ":" + std::to_string(kRedisPort);
}

}  // namespace

Sharding::Sharding(Simulation& simulation, std::vector<std::vector<std::size_t>> shards)
    : simulation_(simulation), shards_(std::move(shards)) {
  for (std::size_t i = 0; i < kKeySlots; ++i) truth_.owners[i] = first_owner(kSlotsOfKeys[i]);
  for (const std::vector<std::size_t>& shard : shards_) {
    truth_.primaries.push_back(shard[0]);
    truth_.epochs.push_back(truth_.primaries.size());
  }
  for (const std::vector<std::size_t>& shard : shards_) {
    for (const std::size_t machine : shard) {
      views_[machine] = truth_;
      simulation.server(machine).sharding = this;
    }
  }
}

std::size_t Sharding::first_owner(unsigned slot) const { return slot * shards_.size() / kAllSlots; }

FakeRedis& Sharding::primary_of(std::size_t shard) const {
  return *simulation_.server(truth_.primaries[shard]).redis();
}

// --- answers -------------------------------------------------------------------------------------

std::string Sharding::redirect_to(const std::string& verb, std::size_t key, std::size_t machine) {
  return verb + " " + std::to_string(kSlotsOfKeys[key % kKeySlots]) + " " + server_address(machine);
}

// Follows the logic of getNodeByQuery() in Redis 7.0.
std::string Sharding::redirect(std::size_t machine, const Access& access) const {
  if (access.keys.empty()) return {};
  const View& view = views_.at(machine);
  const Values& values = simulation_.server(machine).redis()->data().values;
  const std::size_t slot = access.keys[0] % kKeySlots, owner = view.owners[slot];
  std::size_t missing = 0;
  bool several = false;
  for (const std::size_t key : access.keys) {
    if (key % kKeySlots != slot) return "CROSSSLOT Keys in request don't hash to the same slot";
    missing += values[key] == 0;
    several = several || key != access.keys[0];
  }
  if (view.failed && std::ranges::count(view.primaries, *view.failed) != 0)
    return "CLUSTERDOWN The cluster is down";

  const auto send_to = [&](const std::string& verb, std::size_t shard) {
    return redirect_to(verb, slot, view.primaries[shard]);
  };
  const char* const try_again = "TRYAGAIN Multiple keys request during rehashing of slot";
  if (move_ && move_->slot == slot) {
    if (machine == view.primaries[move_->from] && missing != 0)
      return missing < access.keys.size() ? try_again : send_to("ASK", move_->to);
    if (machine == view.primaries[move_->to] && access.asking)
      return several && missing != 0 ? try_again : "";
  }
  const bool replicates = std::ranges::count(shards_[owner], machine) != 0;
  const bool serves = machine == view.primaries[owner] || (access.at_replica && replicates);
  return serves ? "" : send_to("MOVED", owner);
}

std::vector<Sharding::Range> Sharding::ranges(const View& view) const {
  std::set<unsigned> starts;
  const auto count = static_cast<unsigned>(shards_.size());
  for (unsigned i = 0; i < count; ++i) starts.insert((i * kAllSlots + count - 1) / count);
  for (const unsigned slot : kSlotsOfKeys) starts.insert({slot, slot + 1});
  std::vector<Range> all;
  for (const unsigned start : starts) {
    const auto key =
        static_cast<std::size_t>(std::ranges::find(kSlotsOfKeys, start) - kSlotsOfKeys.begin());
    const std::size_t shard = key < kKeySlots ? view.owners[key] : first_owner(start);
    if (!all.empty() && all.back().shard == shard) continue;
    if (!all.empty()) all.back().last = start - 1;
    all.push_back({start, kAllSlots - 1, shard});
  }
  return all;
}

std::string Sharding::nodes(std::size_t machine) const {
  const View& view = views_.at(machine);
  std::vector<std::string> slots(shards_.size());
  for (const Range& range : ranges(view)) {
    slots[range.shard].append(" ").append(std::to_string(range.first));
    if (range.last != range.first)
      slots[range.shard].append("-").append(std::to_string(range.last));
  }
  std::string text;
  for (std::size_t shard = 0; shard < shards_.size(); ++shard) {
    for (const std::size_t each : shards_[shard]) {
      const bool leads = each == view.primaries[shard], failed = each == view.failed;
      text.append(node_id_of(each)).append(" ").append(server_address(each)).append("@16379 ");
      text.append(each == machine ? "myself," : "").append(leads ? "master" : "slave");
      text.append(failed ? ",fail " : " ").append(leads ? "-" : node_id_of(view.primaries[shard]));
      text.append(" 0 0 ").append(std::to_string(view.epochs[shard]));
      text.append(failed ? " disconnected" : " connected").append(leads ? slots[shard] : "") +=
          '\n';
    }
  }
  return text;
}

std::string Sharding::slots(std::size_t machine) const {
  const View& view = views_.at(machine);
  const std::vector<Range> all = ranges(view);
  std::string reply = resp::array_head(all.size());
  for (const Range& range : all) {
    std::vector<std::size_t> servers = {view.primaries[range.shard]};
    for (const std::size_t each : shards_[range.shard]) {
      if (each != servers[0] && each != view.failed) servers.push_back(each);
    }
    reply.append(resp::array_head(2 + servers.size()));
    reply.append(resp::integer(range.first)).append(resp::integer(range.last));
    for (const std::size_t each : servers) {
      reply.append("*4\r\n")
          .append(resp::bulk(ip_of_machine(each)))
          .append(resp::integer(kRedisPort));
      reply.append(resp::bulk(node_id_of(each))).append("*0\r\n");
    }
  }
  return reply;
}

// --- changes -------------------------------------------------------------------------------------

void Sharding::begin_move(std::size_t key, std::size_t to_shard) {
  move_ = {key % kKeySlots, shard_of(key), to_shard};
  simulation_.trace(truth_.primaries[to_shard], "imports the slot of key " + std::to_string(key));
  // A promoted replica may still have keys of a slot that its shard has given away. MIGRATE would
  // refuse to overwrite them, so an operator deletes them first.
  FakeRedis& target = primary_of(to_shard);
  for (std::size_t each = move_->slot; each < kKeys; each += kKeySlots) {
    if (const WriteId left = target.data().values[each]; left != 0) target.erase(left);
  }
  spread({truth_.primaries[move_->from], truth_.primaries[to_shard]});
}

void Sharding::move_key(std::size_t key) {
  simulation_.trace(truth_.primaries[move_->to], "is given key " + std::to_string(key));
  const WriteId value = primary_of(move_->from).data().values[key];
  if (value == 0) return;
  primary_of(move_->to).write(value, 100);
  primary_of(move_->from).erase(value);
}

void Sharding::end_move() {
  const Move move = *std::exchange(move_, std::nullopt);
  simulation_.trace(truth_.primaries[move.to], "has the slot");
  truth_.owners[move.slot] = move.to;
  raise_epoch(move.to);
  spread({truth_.primaries[move.from], truth_.primaries[move.to]});
}

void Sharding::set_failed(std::optional<std::size_t> machine) {
  truth_.failed = machine;
  spread({});
}

void Sharding::set_primary(std::size_t shard, std::size_t machine) {
  truth_.primaries[shard] = machine;
  raise_epoch(shard);
  spread(shards_[shard]);
}

void Sharding::raise_epoch(std::size_t shard) {
  truth_.epochs[shard] = std::ranges::max(truth_.epochs) + 1;
}

void Sharding::spread(const std::vector<std::size_t>& at_once) {
  ++truth_.version;
  for (const std::size_t machine : at_once) views_[machine] = truth_;
  for (auto& each : views_) {
    simulation_.scheduler.after(simulation_.random.mostly_little(us(100), ms(300)),
                                [&view = each.second, news = truth_] {
                                  if (news.version > view.version) view = news;
                                });
  }
}

}  // namespace azimuth::sim
