#include "proxy/data/output_buffer_limit.h"

#include <utility>
#include <vector>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// True if the client waits with further requests pending, in our buffer or the kernel's.
bool has_pending_requests(const Client& client) {
  return client.wait != Wait::kNone && (client.input != nullptr || client.wire.has_input());
}

}  // namespace

OutputBufferLimit::OutputBufferLimit(Worker& worker)
    : worker_(worker), timer_(worker.loop(), [this] { on_timer(); }) {}

uint64_t OutputBufferLimit::now_ms() const { return worker_.now_ms(); }

uint64_t OutputBufferLimit::share() const {
  return worker_.settings().limits.buffered_bytes_max / worker_.process().workers.size();
}

// What the unread replies of all workers may fill before each worker is held to its share.
uint64_t OutputBufferLimit::spare() const {
  return std::min(worker_.settings().limits.buffered_bytes_max / 4 * 3,
                  worker_.process().memory_bytes / 4);
}

uint64_t OutputBufferLimit::most_for(const Client& client) const {
  if (defective(Defect::kOutputUnbounded)) return UINT32_MAX;
  const LimitSettings& limits = worker_.settings().limits;
  const auto found = slow_.find(client.self.index);
  // A subscriber's PING is no pipeline.
  if (found == slow_.end() || !found->second.sends || client.session.subscribed) {
    return limits.client_output_bytes_max;
  }
  return std::min(limits.pipeline_bytes_max, std::max(limits.client_output_bytes_max, spare()));
}

void OutputBufferLimit::note(Client& client, size_t left) {
  const size_t before = std::exchange(client.unread, left);
  if (left == before && left == 0) return;
  bytes_ += left - before;
  worker_.process().unread_bytes.fetch_add(left - before, std::memory_order_relaxed);
  if (client.unread > kClientOutputHighBytes) {
    slow_.try_emplace(client.self.index, Slow{client.self, now_ms()});
    if (!timer_.running()) timer_.start(kStandsStillMs, kStandsStillMs);
  } else if (client.unread < kClientOutputLowBytes) {
    slow_.erase(client.self.index);
    if (slow_.empty()) timer_.stop();
  }
}

// A client that waits may be unable to read. A subscriber's messages would only pile up in Redis.
bool OutputBufferLimit::below_high_mark(const Client& client) const {
  const bool can_be_slowed = client.wait == Wait::kNone && !client.session.subscribed;
  if (can_be_slowed && worker_.clients().memory().tight()) return false;
  return client.unread <= kClientOutputHighBytes;
}

bool OutputBufferLimit::keeps_more_for(const Client& client) const {
  const auto found = slow_.find(client.self.index);
  if (found == slow_.end() || (!found->second.sends && client.wait == Wait::kNone)) return false;
  // Leave room for replies that are under way when reading stops.
  const uint64_t most = most_for(client);
  if (client.unread >= most - std::min(most / 4, uint64_t{kClientOutputHighBytes})) return false;
  // Clients that read nothing get most of the room. The others progress without it, only slower.
  if (now_ms() - found->second.taken_ms < kStandsStillMs) return bytes_ < share() / 4;
  if (worker_.process().unread_bytes.load(std::memory_order_relaxed) < spare()) return true;
  // A client within its ordinary limit does not pay for what those of other workers have taken.
  return bytes_ < share() / 4 * 3 &&
         client.unread < worker_.settings().limits.client_output_bytes_max;
}

bool OutputBufferLimit::absorbs(const Client& client) const {
  if (defective(Defect::kOutputUnbounded)) return true;
  return client.unread < worker_.settings().limits.client_output_bytes_max / 2 &&
         bytes_ < std::min<uint64_t>(kAbsorbedBytesMax, share() / 2);
}

bool OutputBufferLimit::admits(Client& client) {
  park(client, Wait::kOutput);
  if (client.unread <= kClientOutputHighBytes) return false;  // this turn's flush may clear it
  slow_[client.self.index].sends = true;
  if (!keeps_more(client)) return false;
  resume_reading(client);
  // Move the client to its own connection, where its replies delay nobody else.
  client.large_credit = std::max<uint8_t>(client.large_credit, 1);
  const bool shares = !client.owed.allows(client.dedicated);
  shares ? void(park(client, Wait::kDrain)) : unpark(client);
  return !shares;
}

void OutputBufferLimit::resume_reading(Client& client) const {
  if (client.dedicated != nullptr) client.dedicated->pause_reading(!keeps_more(client));
  if (Upstream* const upstream = client.owed.upstream()) upstream->check_front_reads();
}

// Resumes the waiting clients for which there is room now, and cuts those that are deadlocked.
void OutputBufferLimit::on_timer() {
  std::vector<Slow> waiting;
  for (const auto& [index, slow] : slow_) {
    const Client* const client = worker_.client(slow.client);
    if (client != nullptr && client->wait != Wait::kNone) waiting.push_back(slow);
  }
  for (const Slow& slow : waiting) {
    Client* const client = worker_.client(slow.client);
    if (client == nullptr) continue;
    if (keeps_more(*client)) {
      resume_reading(*client);
      worker_.parking().wake(*client, Wait::kOutput);
    } else if (now_ms() - slow.taken_ms >= kDeafMsMax && has_pending_requests(*client)) {
      log_warning("client_cut",
                  {{"reason", "output-limit"}, {"id", client->id}, {"bytes", client->unread}});
      worker_.clients().cut(*client, CutReason::kOutputLimit);
    }
  }
}

}  // namespace azimuth
