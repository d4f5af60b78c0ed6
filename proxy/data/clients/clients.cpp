#include "proxy/data/clients/clients.h"

#include <map>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/front.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// This limit includes the time that a TLS handshake waits for the handshake thread, which exceeds
// ten seconds when thousands of clients connect at once.
constexpr uint64_t kTlsHandshakeSecondsMax = 30;
constexpr std::string_view kCutShortReply =
    "-CLUSTERDOWN azimuth: this node stops; the command had not come whole and did not run\r\n";

// Whether the client is only waiting to be disconnected. A large request that Redis has in part is
// first read to its end, because the disconnect waits for its reply.
bool is_read_no_more(const Client& client) { return client.close_after_flush && !client.stream; }

}  // namespace

Clients::Clients(Worker& worker)
    : worker_(worker), memory_(worker.process().memory, worker.index()), output_limit_(worker) {}

// --- who is there ------------------------------------------------------------------------------

void Clients::admit(int fd, size_t listener, Front& front) {
  Process& process = worker_.process();
  const LimitSettings& limits = worker_.settings().limits;
  std::shared_ptr<const TlsContext> tls = process.tls.listener(listener);
  const bool at_clients_max = process.clients.load(std::memory_order_relaxed) >= limits.clients_max;
  if (at_clients_max || !may_keep(fd, FileUse::kClient)) {
    if (tls) process.tls_refusals.add(fd, "max number of clients reached", worker_.now_ms());
    log_warning("client_cut", {{"reason", at_clients_max ? "clients-max" : "open-files"}});
    turn_away(fd, tls ? "" : front.full_reply());
    worker_.metrics().count_refusal(RefusalCause::kConnection);
    return worker_.metrics().count_cut(CutReason::kTooManyClients);
  }
  Client& client = take_free();
  client.wire.open(worker_.loop(), fd, &client);
  client.wire.tune(limits.tcp_keepalive_s);
  if (needs_small_sockets(process.memory_bytes)) bound_unsent_bytes(fd);
  client.wire.accept_tls(std::move(tls), &handshakes_);
  client.front = &front;
  client.translated = front.translates();
  client.id = process.next_client_id.fetch_add(1, std::memory_order_relaxed);
  client.created_s = client.active_s = static_cast<uint32_t>(worker_.now_ms() / 1000);
  client.listener = static_cast<uint8_t>(listener);
  levels_.reset(client);
  set_reading(client, true);
  process.clients.fetch_add(1, std::memory_order_relaxed);
  worker_.metrics().connections_accepted.add();
  worker_.metrics().connections_current.set(++connected_);
  worker_.backend().enter(client);
}

Client& Clients::take_free() {
  if (free_.empty()) {
    chunks_.push_back(std::make_unique<Chunk>());
    for (uint32_t i = kChunkClients; i-- > 0;) free_.push_back(capacity_ + i);
    capacity_ += kChunkClients;
  }
  Client& client = at(free_.back());
  client.self.index = free_.back();
  free_.pop_back();
  return client;
}

void Clients::for_each(const std::function<void(Client&)>& visit) {
  for (const auto& chunk : chunks_) {
    for (Client& each : *chunk) {
      if (each.wire.is_open() && !each.closing) visit(each);
    }
  }
}

Client* Clients::find_by_id(uint64_t id) {
  Client* found = nullptr;
  for_each([&](Client& each) {
    if (each.id == id) found = &each;
  });
  return found;
}

void Clients::carry(const Client& client, Total total) {
  ++high_totals_[client.id][static_cast<size_t>(total)];
}

uint64_t Clients::total_of(const Client& client, Total total) const {
  const auto index = static_cast<size_t>(total);
  const auto high = high_totals_.find(client.id);
  return (high != high_totals_.end() ? uint64_t{high->second[index]} << 32U : 0) +
         client.totals[index];
}

// --- reading -----------------------------------------------------------------------------------

void Clients::on_poll(void* owner, int status, int events) {
  auto& client = *static_cast<Client*>(owner);
  Clients& self = Worker::of(client.wire).clients();
  if (client.closing) return;
  if (status < 0 || (events & Wire::kHungUp) != 0) [[unlikely]] {
    const bool blocks = client.wait == Wait::kBlocked;
    if (status < 0 && (client.reading || client.want_write || blocks)) {
      return self.on_wire_error(client);
    }
    // The client has hung up while azimuth was not reading it. Its remaining requests are read when
    // `client.wait` is over.
    client.hung_up = true;
    return blocks ? self.on_eof(client) : self.update_watch(client);
  }
  if ((events & Wire::kWritable) != 0) {
    client.want_write = false;
    self.flush(client);
    self.update_watch(client);
  }
  if ((events & Wire::kReadable) != 0) self.on_readable(client);
  self.check_memory();
}

void Clients::on_readable(Client& client) {
  if (client.resuming || client.closing) return;  // go_on() takes the earlier bytes first
  if (client.takes_input() && !is_read_no_more(client)) return client.front->on_readable(client);
  // Check for a disconnect, so that BLPOP or the like pops no element for a client that has left.
  if (client.wait == Wait::kBlocked && client.wire.at_end()) return on_eof(client);
  set_reading(client, false);
}

size_t Clients::receive(Client& client, char* to, size_t most) {
  const ssize_t n = client.wire.read(to, most);
  if (n > 0 && !client.heard) [[unlikely]] {
    client.heard = true;
    if (is_client_hello({to, static_cast<size_t>(n)})) {
      refuse_tls(client, "it speaks TLS to a plain port: see listen.tls_cert_file");
      return 0;
    }
  }
  if (n > 0) {
    note_received(client, static_cast<size_t>(n));
    return static_cast<size_t>(n);
  }
  if (n != -EAGAIN) n == 0 ? on_eof(client) : on_wire_error(client);
  return 0;
}

void Clients::note_received(Client& client, size_t bytes) {
  worker_.metrics().client_bytes_in.add(bytes);
  add_to(client, Total::kBytesIn, bytes);
  memory_.note(bytes);
  worker_.backend().subscriptions().on_input(client);
  client.active_s = static_cast<uint32_t>(worker_.now_ms() / 1000);
}

// A client may only have finished sending (printf | nc), so it still gets the replies it is owed.
void Clients::on_eof(Client& client) {
  const bool unfinished =
      client.wait == Wait::kBlocked || client.opaque || client.session.monitoring || client.stream;
  if (!client.is_owed() || unfinished || client.eof) return cut(client, CutReason::kClosed);
  client.eof = client.hung_up = true;
  set_reading(client, false);
  close_if_done(client);
}

void Clients::set_reading(Client& client, bool reading) {
  client.reading = reading;
  update_watch(client);
}

void Clients::update_watch(Client& client) {
  if (client.closing) return;
  int events = (client.reading ? Wire::kReadable : 0) | (client.want_write ? Wire::kWritable : 0);
  // Watch for a hang-up even while the client is not read. Once a hang-up has been seen, watch
  // again only if the client has entered a blocking command.
  if (!client.reading && (!client.hung_up || client.wait == Wait::kBlocked)) {
    events |= Wire::kHungUp;
  }
  client.wire.watch(events, on_poll);
}

// --- waiting -----------------------------------------------------------------------------------

void Clients::wait_for_room(Client& client, WaitList& waiting) {
  waiting.push_back(park(client, Wait::kRoom));
  crowded_ = true;
}

void Clients::on_room(WaitList& waiting) {
  crowded_ = false;
  worker_.parking().wake_all(waiting);
}

void Clients::go_on(Client& client) {
  client.resuming = false;
  if (client.closing || client.wait != Wait::kNone) return;
  client.front->on_resume(client);
  if (client.closing || is_read_no_more(client)) return;
  if (client.wait == Wait::kBlocked && !client.reading) update_watch(client);
  if (client.wait != Wait::kNone) return;
  if (client.eof) return close_if_done(client);
  if (!client.reading) set_reading(client, true);
}

// --- counting each client's memory; base/memory_budget.h enforces the limits -------------------

void Clients::limit_memory() {
  if (defective(Defect::kOutputUnbounded)) return;
  const Process& process = worker_.process();
  const uint64_t most = worker_.settings().limits.buffered_bytes_max;
  worker_.copy_budget().set_limit(most, process.memory_bytes, process.workers.size());
  memory_.enforce(*this, {most, process.memory_bytes, process.workers.size()}, worker_.now_ms());
  worker_.metrics().buffered_bytes.set(static_cast<int64_t>(memory_.bytes()));
}

size_t Clients::bytes_held(const Client& client) {
  size_t bytes = client.span_size + client.wire.backlog() + client.wire.received_ahead() +
                 client.session.bytes_held();
  if (client.output) bytes += client.output->bytes_held();
  if (client.input)
    bytes += touched_bytes(client.input->bytes.size(), client.input->bytes.capacity());
  if (client.refused) bytes += client.refused->bytes;
  if (const ClientExtra* const extra = client.extra_.get()) {
    bytes += sizeof *extra + extra->kept.capacity() + extra->login_in_multi.capacity() +
             extra->subscriptions.bytes_held();
    for (const auto& [question, reply] : extra->heard)
      bytes += question.second.size() + reply.size();
  }
  if (client.dedicated != nullptr) bytes += client.dedicated->bytes_held();
  if (client.translated) bytes += client.front->bytes_held(client);
  return bytes + (worker_.shards() != nullptr ? worker_.shards()->bytes_held(client) : 0);
}

void Clients::count_memory() {
  std::map<ClientRef, size_t> withheld;
  worker_.backend().pool().for_each([&](Upstream& from) {
    if (!from.withholds()) return;
    for (const auto& [client, bytes] : from.withheld_bytes()) {
      withheld[client] += bytes;
      // Free the replies that wait for a quorum if their client is gone. Small replies are kept,
      // because azimuth still needs the reply to a change of users.
      if (bytes > kKiB && worker_.client(client) == nullptr) from.free_memory_of(client);
    }
  });
  for_each([&](Client& each) {
    ClientMemory use{.client = each.self.index,
                     .bytes = bytes_held(each),
                     .sockets = each.dedicated != nullptr ? 2U : 1U,
                     .traffic = each.totals[static_cast<size_t>(Total::kBytesIn)] +
                                each.totals[static_cast<size_t>(Total::kBytesOut)],
                     .unfinished = each.want_write || (each.input && each.input->scanned)};
    if (const auto found = withheld.find(each.self); found != withheld.end())
      use.bytes += found->second;
    if (memory_.measures(use)) use.socket_bytes = each.wire.kernel_bytes().out;
    // Bytes in the socket from Redis count only if the client lags. Otherwise they are about to be
    // read.
    if (use.socket_bytes != 0 && each.dedicated != nullptr)
      use.socket_bytes += each.dedicated->unread_bytes();
    memory_.add(use);
  });
}

void Clients::release_memory() {
  if (worker_.shards() != nullptr) worker_.shards()->pass_replies();
  flush();
}

// Disconnects a client and frees its memory at once. cut() alone would keep some memory until the
// end of the loop's turn, which may be long.
void Clients::disconnect_holder(uint32_t index, uint64_t bytes) {
  Client& client = at(index);
  if (client.closing) return;
  const ClientRef self = client.self;
  Upstream* const upstream = client.owed.any() ? client.owed.upstream() : client.dedicated;
  // Reset the connection, because after an orderly close the kernel keeps unsent replies for
  // minutes. A REST client with few unsent bytes is not reset, since it may still get a final
  // response.
  const size_t kept_max = client.translated ? kSmallReceiveBytes : 0;
  if (client.wire.kernel_bytes().out > kept_max) client.wire.give_up();
  cut(client, CutReason::kBufferedLimit, bytes);
  if (upstream != nullptr) upstream->free_memory_of(self);
  if (client.translated) client.front->on_closed(client);
  client.extra_.reset();
  client.session.extra_.reset();
}

void Clients::ask_to_count(unsigned worker) {
  worker_.process().workers[worker]->post([](Worker& asked) { asked.clients().limit_memory(); });
}

// --- ending ------------------------------------------------------------------------------------

void Clients::close_when_flushed(Client& client) {
  client.close_after_flush = true;
  if (!client.closing) mark_dirty(client);
}

void Clients::close_if_done(Client& client) {
  const bool done =
      client.eof && !client.owed.any() && client.wait == Wait::kNone && !client.resuming;
  if (done || client.close_after_flush) close_when_flushed(client);
}

void Clients::on_wire_error(Client& client) {
  const TlsSession* const tls = client.wire.tls();
  if (tls != nullptr && !tls->fault().empty()) return refuse_tls(client, tls->fault());
  cut(client, CutReason::kReset);
}

void Clients::refuse_tls(Client& client, std::string_view reason) {
  worker_.process().tls_refusals.add(client.wire.fd(), reason, worker_.now_ms());
  worker_.metrics().count_refusal(RefusalCause::kConnection);
  cut(client, CutReason::kTls);
}

void Clients::cut(ClientRef ref, CutReason reason, uint64_t bytes) {
  if (Client* const client = find(ref)) cut(*client, reason, bytes);
}

void Clients::cut(Client& client, CutReason reason, uint64_t bytes) {
  if (client.closing) return;
  const std::string_view why = kCutReasonNames[static_cast<size_t>(reason)];
  if (reason == CutReason::kOutputLimit || reason == CutReason::kBufferedLimit) {
    if (bytes == 0) bytes = bytes_held(client);
    log_warning("client_cut", {{"reason", why}, {"id", client.id}, {"bytes", bytes}});
  }
  client.closing = true;
  memory_.note(bytes_held(client));
  if (client.translated) client.front->on_cut(client, reason);
  worker_.metrics().count_cut(reason);
  log_event(reason == CutReason::kIdle ? LogLevel::kInfo : LogLevel::kDebug, "client_closed",
            {{"id", client.id}, {"reason", why}});
  output_limit_.note(client, 0);
  client.span_size = 0;
  client.output.reset();
  client.input.reset();
  worker_.backend().leave(client);
  worker_.process().clients.fetch_sub(1, std::memory_order_relaxed);
  worker_.metrics().connections_current.set(--connected_);
  client.wire.close(on_closed);
}

void Clients::on_closed(void* owner, int, int) {
  auto& client = *static_cast<Client*>(owner);
  Worker& worker = Worker::of(client.wire);
  if (client.translated) client.front->on_closed(client);
  worker.clients().high_totals_.erase(client.id);
  const ClientRef self = client.self;
  client = Client();
  client.self = self;
  worker.clients().free_.push_back(self.index);
}

void Clients::drain() {
  for_each([this](Client& each) {
    if (each.resuming) go_on(each);
    if (!each.pinned() && !each.stream && each.takes_input()) on_readable(each);
    // A large request that is still arriving may finish, as long as its client keeps sending.
    if (each.stream) each.stream->heard_ms = worker_.now_ms();
    if (each.closing || each.stream) return;
    if (!each.is_owed()) return worker_.drain().dismiss(each);
    each.eof = true;
    set_reading(each, false);
    close_if_done(each);
  });
}

void Clients::on_tick(uint64_t now_ms) {
  crowded_ = false;
  for_each([&](Client& each) {
    // How much is buffered for this client depends on the other clients' memory, so schedule a
    // flush, which reapplies the limit.
    if (each.unread > kSmallReceiveBytes && each.unread <= kClientOutputHighBytes) mark_dirty(each);
    cut_if_late(each, now_ms);
  });
  limit_memory();
}

void Clients::cut_if_late(Client& client, uint64_t now_ms) {
  const Settings& settings = worker_.settings();
  const TlsSession* const tls = client.wire.tls();
  if (tls != nullptr && !tls->established() &&
      now_ms / 1000 - client.created_s > kTlsHandshakeSecondsMax) {
    return refuse_tls(client, "it did not finish the handshake in time");
  }
  const uint32_t idle_s = settings.limits.client_idle_timeout_s;
  const bool idle = !client.pinned() && client.wait == Wait::kNone && !client.owed.any();
  if (idle_s != 0 && idle && now_ms / 1000 - client.active_s > idle_s) {
    const ShardPath* const shards = worker_.shards();
    if (shards == nullptr || !shards->holds_state(client)) return cut(client, CutReason::kIdle);
  }
  if (!worker_.draining()) {
    // A client that has closed stays connected for its outstanding replies. Limit that wait, so
    // that a silent Redis does not tie up the client's file descriptor.
    const uint64_t silent_ms = now_ms - uint64_t{client.active_s} * 1000;
    if (client.eof && silent_ms > Succession::patience_ms(worker_) + 1000)
      cut(client, CutReason::kClosed);
    return;
  }
  const bool stalls = client.stream && client.wait == Wait::kNone &&
                      now_ms - client.stream->heard_ms >= kDrainStallMsMax;
  if (!worker_.drain().overdue() && !stalls) return;
  if (client.stream && client.owed.count() == 1 &&
      worker_.backend().losses().hears_errors(client)) {
    reply(client, kCutShortReply);
    flush(client);
  }
  cut(client, CutReason::kDrain);
}

}  // namespace azimuth
