// What a client is sent, how fast it takes it, and its end.
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/identity.h"
#include "proxy/data/worker.h"

namespace azimuth {
// --- writing -----------------------------------------------------------------------------------

void Worker::deliver(Client& client, const BlockRef& block, std::string_view bytes) {
  if (client.span_size != 0 && client.span + client.span_size == bytes.data()) {
    client.span_size += static_cast<uint32_t>(bytes.size());
    return;
  }
  deliver_apart(client, block, bytes);
}

void Worker::deliver_apart(Client& client, const BlockRef& block, std::string_view bytes) {
  if (client.closing || bytes.empty()) return;
  if (client.span_size != 0) {
    if (!client.output) client.output = std::make_unique<OutQueue>();
    client.output->append_shared(span_block_, {client.span, client.span_size});
  }
  client.span = bytes.data();
  client.span_size = static_cast<uint32_t>(bytes.size());
  if (span_block_.get() != block.get()) span_block_ = block;
  mark_dirty(client);
}

void Worker::delivered(Client& client, const SplicePipe::Moved& moved) {
  metrics_.client_bytes_out.add(moved.sent);
  if (moved.rest) deliver_apart(client, moved.rest, moved.rest_bytes());
  mark_dirty(client);
}

void Worker::reply(Client& client, std::string_view text) {
  if (client.closing) return;
  if (!client.output) client.output = std::make_unique<OutQueue>();
  if (client.span_size != 0) {
    client.output->append_shared(span_block_, {client.span, client.span_size});
    client.span_size = 0;
  }
  client.output->append(text);
  mark_dirty(client);
}

void Worker::flush_clients() {
  // By index: a flush may cut a client, never add one.
  for (size_t i = 0; i < dirty_clients_.size(); ++i) {
    const uint32_t index = dirty_clients_[i];
    Client& client = chunks_[index / kChunkClients][index % kChunkClients];
    client.dirty = false;
    if (!client.closing && client.fd >= 0) flush_client(client);
  }
  dirty_clients_.clear();
  span_block_ = BlockRef();  // so that the receive block is used again from its start
}

void Worker::flush_client(Client& client) {
  const bool backlog = client.output && !client.output->empty();
  if (!backlog && !client.want_write && client.span_size != 0) {
    const ssize_t n = ::send(client.fd, client.span, client.span_size, MSG_NOSIGNAL);
    if (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
      return cut(client, CutReason::kReset);
    }
    const size_t sent = n > 0 ? static_cast<size_t>(n) : 0;
    metrics_.client_bytes_out.add(sent);
    client.span += sent;
    client.span_size -= static_cast<uint32_t>(sent);
  }
  if (client.span_size != 0) {
    if (!client.output) client.output = std::make_unique<OutQueue>();
    client.output->append_shared(span_block_, {client.span, client.span_size});
    client.span_size = 0;
    if (!backlog) client.want_write = true;
  }
  while (client.output && !client.output->empty() && !client.want_write) {
    iovec pieces[kIovecsMax];
    msghdr message{};
    message.msg_iov = pieces;
    message.msg_iovlen = static_cast<size_t>(client.output->fill(pieces, kIovecsMax));
    const ssize_t n = ::sendmsg(client.fd, &message, MSG_NOSIGNAL);
    if (n < 0) {
      if (errno == EINTR) continue;
      if (errno != EAGAIN && errno != EWOULDBLOCK) return cut(client, CutReason::kReset);
      client.want_write = true;
      break;
    }
    metrics_.client_bytes_out.add(static_cast<uint64_t>(n));
    client.output->consume(static_cast<size_t>(n));
    unread_.on_taken(client);
  }
  after_flush(client);
}

void Worker::after_flush(Client& client) {
  const size_t left = client.output ? client.output->size() : 0;
  if (left == 0) {
    client.output.reset();
    if (client.close_after_flush && client.inflight == 0) return cut(client, CutReason::kClosed);
    if (client.unread == 0) [[likely]] {  // nothing has had to wait
      if (client.wait == Wait::kOutput) resume(client);
      return;
    }
  } else {
    client.output->settle();
  }
  unread_.note(client, left);
  if (left > settings_->limits.client_output_bytes_max) {
    log_warning("client_cut", {{"reason", "output-limit"}, {"id", client.id}, {"bytes", left}});
    return cut(client, CutReason::kOutputLimit);
  }
  if (client.want_write) update_poll(client);
  // Its own connection is read no faster than the client reads; a shared one, while it holds it up.
  const bool keeps_more = unread_.keeps_more(client);
  if (client.dedicated != nullptr) {
    if (!keeps_more) client.dedicated->pause_reading(true);
    if (left < kClientOutputLowBytes) client.dedicated->pause_reading(false);
  }
  const bool shares = client.upstream != nullptr && client.upstream != client.dedicated;
  if (client.inflight != 0 && shares) {
    client.upstream->check_front_reads();
  }
  if (client.wait == Wait::kOutput && keeps_more) resume(client);
}

void Worker::update_poll(Client& client) {
  if (client.closing) return;
  int events = client.want_write ? UV_WRITABLE : 0;
  if (client.reading) events |= UV_READABLE;
  // While it waits nothing is read from it, and yet its leaving must be noticed: once, but for what
  // it blocks on from then on.
  if (!client.reading && (!client.hung_up || client.wait == Wait::kBlocked)) {
    events |= UV_DISCONNECT;
  }
  if (events == 0) {
    uv_poll_stop(&client.poll);
  } else {
    uv_poll_start(&client.poll, events, on_client_poll);
  }
}

// --- cutting -----------------------------------------------------------------------------------

void Worker::cut(Client& client, CutReason reason) {
  if (client.closing) return;
  client.closing = true;
  metrics_.count_cut(reason);
  log_debug("client_closed",
            {{"id", client.id}, {"reason", kCutReasonNames[static_cast<size_t>(reason)]}});
  ++client.self.generation;  // what is outstanding for it is nobody's now
  unread_.note(client, 0);
  client.span_size = 0;
  client.output.reset();
  client.input.reset();
  if (Upstream* dedicated = std::exchange(client.dedicated, nullptr)) {
    dedicated->owner = ClientRef();
    // An unfinished request, an open transaction, a blocked command: Redis forgets it on close.
    dedicated->begin_close();
  }
  if (client.inflight != 0 && client.upstream != nullptr) {
    client.upstream->pause_reading(false);  // what it did not read is read for nobody now
  }
  client.stream.reset();
  if (client.identity != nullptr) --client.identity->clients;
  client.identity = nullptr;
  leave_scope(client);
  --clients_;
  process_.clients.fetch_sub(1, std::memory_order_relaxed);
  metrics_.connections_current.set(clients_);
  uv_close(reinterpret_cast<uv_handle_t*>(&client.poll), [](uv_handle_t* handle) {
    auto& closed = *static_cast<Client*>(handle->data);
    Worker& worker = *closed.worker;
    const ClientRef self = closed.self;
    closed = Client();
    closed.self = self;
    worker.free_clients_.push_back(self.index);
    if (worker.draining_) worker.finish_drain();
  });
  ::close(std::exchange(client.fd, -1));
}

}  // namespace azimuth
