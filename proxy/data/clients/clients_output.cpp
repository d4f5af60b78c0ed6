// Writing to clients. Most replies are sent straight from the receive block (Client::span); only
// what the socket does not take at once is queued, within the bounds of OutputBufferLimit.
#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "proxy/data/clients/clients.h"
#include "proxy/data/front.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// Returns how many extra bytes may arrive for a client after azimuth has paused the stream that
// brings its replies from another node. The number is the growth of the flow-control window.
uint64_t under_way(Worker& worker) {
  const auto grown = static_cast<uint64_t>(worker.peers().metrics().window_bytes.get());
  return std::min<uint64_t>(grown, kStreamWindowBytesMax);
}

// Returns the client's pending output if it is in one piece and can be sent directly on the socket.
// Otherwise returns empty.
std::string_view first_piece(const Client& client) {
  if (client.corked || client.want_write || client.wire.splice_fd() < 0) return {};
  iovec piece{};
  if (!client.output || client.output->fill(&piece, 1) == 0) return {client.span, client.span_size};
  // Output in several pieces is cheaper to send with one sendmsg.
  if (piece.iov_len != client.output_size()) return {};
  return {static_cast<const char*>(piece.iov_base), piece.iov_len};
}

// True if the client waits with further requests pending, in our buffer or the kernel's.
bool has_pending_requests(const Client& client) {
  return client.wait != Wait::kNone && (client.input != nullptr || client.wire.has_input());
}

}  // namespace

void Clients::mark_dirty(Client& client) {
  if (client.dirty) return;
  client.dirty = true;
  dirty_.push_back(&client);
}

void Clients::note_sent(Client& client, size_t bytes) {
  worker_.metrics().client_bytes_out.add(bytes);
  add_to(client, Total::kBytesOut, bytes);
  // As in Redis, sending a reply also resets the client's idle time.
  if (!client.eof) client.active_s = static_cast<uint32_t>(worker_.now_ms() / 1000);
}

inline void Clients::on_taken(Client& client, size_t bytes) {
  note_sent(client, bytes);
  if (client.span_size != 0) {
    client.span += bytes;
    client.span_size -= static_cast<uint32_t>(bytes);
  } else {
    client.output->consume(bytes);
    memory_.note(bytes);
    output_limit_.on_taken(client);
  }
}

// Returns the client's output queue, ready for appending. Pending bytes in Client::span are moved
// into the queue first, so that they are sent before whatever the caller appends.
OutQueue& Clients::output_of(Client& client) {
  if (!client.output) client.output = std::make_unique<OutQueue>();
  if (client.span_size != 0) {
    client.output->append_shared(span_block_, {client.span, std::exchange(client.span_size, 0)});
  }
  return *client.output;
}

void Clients::deliver(Client& client, const BlockRef& block, std::string_view bytes) {
  if (client.span_size != 0 && client.span + client.span_size == bytes.data()) {
    client.span_size += static_cast<uint32_t>(bytes.size());
    return;
  }
  if (client.closing || client.translated) return reply(client, bytes);
  if (client.span_size != 0) output_of(client);
  client.span = bytes.data();
  client.span_size = static_cast<uint32_t>(bytes.size());
  if (span_block_.get() != block.get()) span_block_ = block;
  mark_dirty(client);
}

void Clients::reply(Client& client, std::string_view text) {
  if (client.closing) return;
  if (client.translated) return client.front->on_reply(client, text);
  if (client.dedicated == nullptr || !client.dedicated->holds_back(text)) write(client, text);
}

void Clients::write(Client& client, std::string_view bytes) {
  output_of(client).append(bytes);
  memory_.note(bytes.size());
  mark_dirty(client);
}

// Bytes that the client's socket does not accept go into its output queue. So the output limits
// apply to spliced replies just as to ordinary ones.
size_t Clients::splice(Client& client, int from, size_t most) {
  const int to = client.translated ? -1 : client.wire.splice_fd();
  if (to < 0 || client.output_size() != 0 || client.want_write || memory_.tight()) return 0;
  const SplicePipe::Moved moved = worker_.splice().move(from, to, most);
  if (moved.taken == 0) return 0;
  note_sent(client, moved.sent);
  memory_.note(moved.taken);
  if (moved.rest) deliver(client, moved.rest, moved.rest_bytes());
  mark_dirty(client);
  return moved.taken;
}

void Clients::flush() {
  if (dirty_.empty()) return;
  if (IoRing::current() != nullptr && dirty_.size() > 1) send_together(*IoRing::current());
  // The loop uses an index, because flushing one client may give others something to send.
  for (size_t i = 0; i < dirty_.size(); ++i) {
    Client& client = *dirty_[i];
    client.dirty = false;
    if (client.wire.is_open()) flush(client);
  }
  dirty_.clear();
  span_block_ = BlockRef();  // lets the receive block be used again from its start
}

// Sends to all waiting clients with one system call. flush(Client&) later handles unsent bytes and
// errors.
void Clients::send_together(IoRing& ring) {
  sends_.clear();
  for (const Client* const client : dirty_) {
    sends_.push_back({client->wire.fd(), first_piece(*client)});
  }
  ring.send(sends_);
  for (size_t i = 0; i < sends_.size(); ++i) {
    if (sends_[i].taken != 0) on_taken(*dirty_[i], sends_[i].taken);
  }
}

void Clients::uncork(Client& client) {
  client.corked = false;
  mark_dirty(client);
}

void Clients::flush(Client& client) {
  if (client.corked) [[unlikely]] {
    if (client.span_size != 0) output_of(client);
    return after_flush(client);
  }
  const bool backlog = client.output && !client.output->empty();
  if (!backlog && !client.want_write && client.span_size != 0) {
    const ssize_t n = client.wire.write({client.span, client.span_size});
    if (n < 0) return cut(client, CutReason::kReset);
    on_taken(client, static_cast<size_t>(n));
    if (client.span_size != 0) client.want_write = true;
  }
  if (client.span_size != 0) output_of(client);
  while (client.output && !client.output->empty() && !client.want_write) {
    iovec pieces[kIovecsMax];
    const ssize_t n = client.wire.write(pieces, client.output->fill(pieces, kIovecsMax));
    if (n < 0) return cut(client, CutReason::kReset);
    client.want_write = n == 0;
    if (n != 0) on_taken(client, static_cast<size_t>(n));
  }
  if (client.wire.backlog() != 0 && !client.want_write) [[unlikely]] {
    if (client.wire.flush() != 0) return cut(client, CutReason::kReset);
    client.want_write = client.wire.backlog() != 0;
    update_watch(client);
  }
  after_flush(client);
}

void Clients::after_flush(Client& client) {
  const size_t left = client.output ? client.output->size() : 0;
  if (left == 0) {
    client.output.reset();
    if (client.close_after_flush && !client.owed.any() && !client.want_write &&
        !worker_.drain().would_drop_replies(client)) {
      return cut(client, CutReason::kClosed);
    }
    if (client.unread == 0) [[likely]] {
      worker_.parking().wake(client, Wait::kOutput);
      return;
    }
  } else {
    client.output->settle(left > kClientOutputHighBytes);
  }
  on_output_left(client, left);
}

void Clients::on_output_left(Client& client, size_t left) {
  output_limit_.note(client, left);
  if (left > output_limit_.most_for(client) + under_way(worker_))
    return cut(client, CutReason::kOutputLimit, left);
  if (client.want_write) update_watch(client);
  // Redis is read no faster than the client reads.
  const bool keeps_more = output_limit_.keeps_more(client);
  const bool may_resume = left < kClientOutputLowBytes || client.wait != Wait::kNone;
  if (client.dedicated != nullptr && (!keeps_more || may_resume))
    client.dedicated->pause_reading(!keeps_more);
  if (Upstream* const upstream = client.owed.upstream()) upstream->check_front_reads();
  if (keeps_more) worker_.parking().wake(client, Wait::kOutput);
}

// --- clients that are slow to read -------------------------------------------------------------

OutputBufferLimit::OutputBufferLimit(Worker& worker)
    : worker_(worker), timer_(worker.loop(), [this] { on_timer(); }) {}

uint64_t OutputBufferLimit::now_ms() const { return worker_.now_ms(); }

uint64_t OutputBufferLimit::share() const {
  return worker_.settings().limits.buffered_bytes_max / worker_.process().workers.size();
}

uint64_t OutputBufferLimit::spare() const {
  return std::min(worker_.settings().limits.buffered_bytes_max / 4 * 3,
                  worker_.process().memory_bytes / 4);
}

bool OutputBufferLimit::has_spare() const {
  return worker_.process().unread_bytes.load(std::memory_order_relaxed) < spare();
}

uint64_t OutputBufferLimit::most_for(const Client& client) const {
  if (defective(Defect::kOutputUnbounded)) return UINT32_MAX;
  const LimitSettings& limits = worker_.settings().limits;
  const auto found = slow_.find(client.self.index);
  const bool as_pipeline =
      found != slow_.end() && (found->second.sends || found->second.in_the_way);
  // A subscriber does not get the higher limit of a pipeline just because it sends PING.
  if (!as_pipeline || client.session.subscribed) return limits.client_output_bytes_max;
  return std::min(limits.pipeline_bytes_max, std::max(limits.client_output_bytes_max, spare()));
}

void OutputBufferLimit::note(Client& client, size_t left) {
  const size_t before = std::exchange(client.unread, left);
  if (left == 0 && before == 0 && slow_.empty()) return;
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

// Tight memory starts back-pressure early, except for two kinds of clients. A client whose requests
// are paused may be stuck in sending, and so unable to read. A subscriber's messages would only
// pile up in Redis.
bool OutputBufferLimit::below_high_water(const Client& client) const {
  const bool can_be_slowed = client.wait == Wait::kNone && !client.session.subscribed;
  if (can_be_slowed && worker_.clients().memory().tight()) return false;
  return client.unread <= kClientOutputHighBytes;
}

// Leaves room for replies that are under way when reading stops.
bool OutputBufferLimit::near_its_limit(const Client& client) const {
  const uint64_t most = most_for(client);
  return client.unread >= most - std::min(most / 4, uint64_t{kClientOutputHighBytes});
}

bool OutputBufferLimit::keeps_more_for(const Client& client) const {
  const auto found = slow_.find(client.self.index);
  if (found == slow_.end() || (!found->second.sends && client.wait == Wait::kNone)) return false;
  if (near_its_limit(client)) return false;
  // Clients that read nothing get most of the buffer space. Clients that do read make progress
  // without it, only more slowly.
  if (now_ms() - found->second.taken_ms < kStandsStillMs) return bytes_ < share() / 4;
  if (has_spare()) return true;
  // A client within its ordinary limit is not penalized for memory that other workers' clients use.
  return bytes_ < share() / 4 * 3 &&
         client.unread < worker_.settings().limits.client_output_bytes_max;
}

bool OutputBufferLimit::absorbs(const Client& client) const {
  if (defective(Defect::kOutputUnbounded)) return true;
  return client.unread < worker_.settings().limits.client_output_bytes_max / 2 &&
         bytes_ < std::min<uint64_t>(kAbsorbedBytesMax, share() / 2);
}

bool OutputBufferLimit::clears_way(const Client& client) {
  const auto found = slow_.find(client.self.index);
  if (found == slow_.end()) return false;
  found->second.in_the_way = true;
  return !near_its_limit(client) && has_spare();
}

bool OutputBufferLimit::admits(Client& client) {
  park(client, Wait::kOutput);
  // Most of the output is new, so the flush in this turn of the loop may clear it.
  if (client.unread <= kClientOutputHighBytes) return false;
  slow_[client.self.index].sends = true;
  if (!keeps_more(client)) return false;
  resume_reading(client);
  // Once drained, the client gets its own connection (Load::needs_own_connection).
  const bool shares = !client.owed.allows(client.dedicated);
  shares ? void(park(client, Wait::kDrain)) : unpark(client);
  return !shares;
}

void OutputBufferLimit::on_released(const Client& client) {
  if (client.output_size() <= kClientOutputHighBytes) return;
  slow_.try_emplace(client.self.index, Slow{client.self, now_ms()}).first->second.sends = true;
  if (!timer_.running()) timer_.start(kStandsStillMs, kStandsStillMs);
}

void OutputBufferLimit::resume_reading(Client& client) const {
  if (client.dedicated != nullptr) client.dedicated->pause_reading(!keeps_more(client));
  if (Upstream* const upstream = client.owed.upstream()) upstream->check_front_reads();
}

// Resumes the waiting clients for which there is room now, and disconnects those that are
// deadlocked. Some clients' replies were buffered only to unblock a shared connection. If memory is
// tight, those clients are disconnected too once they have read nothing for kDeafMsMax.
void OutputBufferLimit::on_timer() {
  std::vector<Slow> waiting;
  for (const auto& [index, slow] : slow_) {
    const Client* const client = worker_.client(slow.client);
    if (client != nullptr && (client->wait != Wait::kNone || slow.in_the_way))
      waiting.push_back(slow);
  }
  for (const Slow& slow : waiting) {
    Client* const client = worker_.client(slow.client);
    if (client == nullptr) continue;
    const bool deaf = now_ms() - slow.taken_ms >= kDeafMsMax;
    const bool tight = worker_.clients().memory().tight() || !has_spare();
    if (client->wait != Wait::kNone && keeps_more(*client)) {
      resume_reading(*client);
      worker_.parking().wake(*client, Wait::kOutput);
    } else if (deaf && ((slow.in_the_way && tight) || has_pending_requests(*client))) {
      worker_.clients().cut(*client, CutReason::kOutputLimit, client->unread);
    }
  }
}

}  // namespace azimuth
