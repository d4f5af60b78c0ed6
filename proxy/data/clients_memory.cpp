// What each client holds. base/memory_budget.h decides what follows from it.
#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/clients.h"
#include "proxy/data/front.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Clients::limit_memory() {
  if (defective(Defect::kOutputUnbounded)) return;
  const Process& process = worker_.process();
  const uint64_t most = worker_.settings().limits.buffered_bytes_max;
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
  std::map<const Upstream*, std::map<ClientRef, size_t>> withheld;
  for_each([&](Client& each) {
    ClientMemory use{.client = each.self.index,
                     .bytes = bytes_held(each),
                     .sockets = each.dedicated != nullptr ? 2U : 1U,
                     .traffic = each.totals[static_cast<size_t>(Total::kBytesIn)] +
                                each.totals[static_cast<size_t>(Total::kBytesOut)],
                     .unfinished = each.want_write || (each.input && each.input->scanned)};
    if (Upstream* const from = each.owed.upstream(); from != nullptr && from->withholds()) {
      if (!withheld.contains(from)) withheld[from] = from->withheld_bytes();
      use.bytes += withheld[from][each.self];
    }
    if (memory_.measures(use)) use.socket_bytes = each.wire.kernel_bytes().out;
    // What Redis has sent for a client that keeps up is about to be read.
    if (use.socket_bytes != 0 && each.dedicated != nullptr)
      use.socket_bytes += each.dedicated->unread_bytes();
    memory_.add(use);
  });
}

void Clients::release_memory() {
  if (worker_.shards() != nullptr) worker_.shards()->pass_replies();
  flush();
}

// What cut() leaves until the end of the turn is freed at once, since a turn may be long.
void Clients::disconnect_holder(uint32_t index, uint64_t bytes) {
  Client& client = at(index);
  if (client.closing) return;
  log_warning("client_cut", {{"reason", "buffered-limit"}, {"id", client.id}, {"bytes", bytes}});
  const ClientRef self = client.self;
  Upstream* const upstream = client.owed.any() ? client.owed.upstream() : client.dedicated;
  // After an orderly close the kernel keeps the replies for minutes. REST may have a last word.
  const size_t kept_max = client.translated ? kSmallReceiveBytes : 0;
  if (client.wire.kernel_bytes().out > kept_max) client.wire.give_up();
  cut(client, CutReason::kBufferedLimit);
  if (upstream != nullptr) upstream->free_memory_of(self);
  if (client.translated) client.front->on_closed(client);
  client.extra_.reset();
  client.session.extra_.reset();
}

void Clients::ask_to_count(unsigned worker) {
  worker_.process().workers[worker]->post([](Worker& asked) { asked.clients().limit_memory(); });
}

}  // namespace azimuth
