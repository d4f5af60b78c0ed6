#include "proxy/shards/inbox.h"

#include <utility>

#include "proxy/base/log.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {

void Inbox::add(std::string_view frames) {
  if (frames_.empty()) context_.shards.push_clients().mark_due(context_);
  follow_protocol();
  frames_ += frames;
}

// HELLO AUTH changes the protocol while frames wait. They are of the former one, and so must leave
// in front of HELLO's reply.
void Inbox::follow_protocol() {
  const uint8_t protocol = context_.client.session.protocol;
  if (std::exchange(protocol_, protocol) != protocol) overdue_ += std::exchange(frames_, {});
}

void Inbox::disconnect() {
  disconnects_ = true;
  context_.shards.push_clients().mark_due(context_);
}

bool Inbox::deliver() {
  Worker& worker = context_.worker;
  Client& client = context_.client;
  follow_protocol();
  if (!overdue_.empty() && !client.close_after_flush)
    worker.clients().reply(client, std::exchange(overdue_, {}));
  const bool home_replies = client.owed.upstream() != nullptr;
  if (!frames_.empty() && !home_replies && context_.pipeline.between_replies()) {
    const std::string frames = std::exchange(frames_, {});
    if (!client.close_after_flush) worker.clients().reply(client, frames);
  }
  if (frames_.size() > worker.settings().limits.client_output_bytes_max) {
    log_warning("client_cut",
                {{"reason", "output-limit"}, {"id", client.id}, {"bytes", frames_.size()}});
    worker.clients().cut(client, CutReason::kOutputLimit);
  }
  if (std::exchange(disconnects_, false) && !client.closing) worker.backend().losses().end(client);
  return frames_.empty();
}

}  // namespace azimuth::shards
