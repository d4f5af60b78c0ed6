#include "tests/sim/traffic/request.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

std::vector<std::string> words_of(const Request& request, std::string (*value)(WriteId)) {
  if (!request.words.empty()) return request.words;
  std::vector<std::string> words = {request.steps[0].write != 0 ? "SET" : "GET"};
  if (request.steps.size() > 1) words[0].insert(0, "M");
  for (const Step& step : request.steps) {
    words.emplace_back(kKeyNames[step.key]);
    if (step.write != 0) words.push_back(value(step.write));
  }
  return words;
}

}  // namespace

std::string Request::bytes() const { return resp::command(words_of(*this, value_of)); }

std::string Request::text() const {
  std::string line;
  for (const std::string& word : words_of(*this, [](WriteId id) { return std::to_string(id); }))
    line.append(line.empty() ? "" : " ")
        .append(word, 0, write_in(word) != 0 ? word.find(':') : word.npos);
  return line;
}

std::vector<Request> Workload::batch(bool may_write) {
  Random& random = simulation_.random;
  std::vector<Request> requests;
  for (auto left = random.chance(pipelined_) ? random.mostly_little(2, 16) : 1; left > 0; --left)
    add_any(requests, may_write);
  return requests;
}

std::vector<Request> Workload::large_reads(std::size_t count, bool may_write) {
  std::vector<Request> requests(count, {Request::Kind::kSingle, {{kLargeKey, 0}}, {}});
  requests[0].steps[0] = step_at(kLargeKey, may_write);
  return requests;
}

void Workload::add_any(std::vector<Request>& batch, bool may_write) {
  using Kind = Request::Kind;
  Random& random = simulation_.random;
  const auto writes = [&](double chance) { return may_write && random.chance(chance); };
  const std::size_t key = any_key();
  const std::uint64_t which = random.below(100);
  if (which < 72) {
    batch.push_back({Kind::kSingle, {step_at(key, writes(0.3))}, {}});
  } else if (which < 77) {
    batch.push_back({Kind::kEcho, {}, {"ECHO", std::to_string(random.next())}});
  } else if (which < 84) {
    const bool sets = writes(0.3);
    const std::size_t other = (key + 1 + random.below(kKeys - 1)) % kKeys;
    batch.push_back(
        {sets ? Kind::kMset : Kind::kMget, {step_at(key, sets), step_at(other, sets)}, {}});
  } else {
    std::vector<Step> steps = {step_at(key, writes(0.45))};
    const std::size_t other = (key + kKeySlots) % kKeys;
    if (random.chance(other == kLargeKey ? 0.4 : 0.9)) steps.push_back(step_at(other, writes(0.4)));
    simulation_.ledger.on_transaction(steps);
    batch.push_back({Kind::kMulti, {}, {"MULTI"}});
    for (const Step& step : steps) batch.push_back({Kind::kQueued, {step}, {}});
    batch.push_back({Kind::kExec, steps, {"EXEC"}});
  }
}

// Picks a random key. kLargeKey is picked only rarely, because its large values make the simulator
// slow.
std::size_t Workload::any_key() {
  Random& random = simulation_.random;
  if (random.chance(0.5)) return last_key_;
  return random.chance(0.03) ? kLargeKey : random.below(kLargeKey);
}

Step Workload::step_at(std::size_t key, bool writes) {
  if (!writes) return {key, 0};
  WriteId id = simulation_.new_write();
  while (key_of(id) != key) id = simulation_.new_write();
  last_key_ = key;
  return {key, id};
}

}  // namespace azimuth::sim
