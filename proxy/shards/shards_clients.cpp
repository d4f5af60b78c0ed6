// What CLIENT LIST, KILL and UNBLOCK need to know about a client's state at the shards.
#include <string>
#include <vector>

#include "proxy/command/client_query.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {

bool Shards::holds_state(const Client& client) const {
  const ClientContext* const context = find(client);
  if (context == nullptr) return false;
  const Subscriber* const subscriber = context->subscriber.get();
  const Transaction* const transaction = context->transaction.get();
  return (subscriber != nullptr && (subscriber->subscribed() || subscriber->monitors())) ||
         (transaction != nullptr && (transaction->open() || transaction->watching())) ||
         (context->tracker && context->tracker->state().on);
}

void Shards::describe(const Client& client, ClientDescription& line) const {
  const ClientContext* const context = find(client);
  if (context == nullptr) return;
  if (context->transaction && context->transaction->open()) {
    line.flags |= kClientMulti;
    line.multi = static_cast<int>(context->transaction->queued());
  }
  if (const Subscriber* const subscriber = context->subscriber.get()) {
    line.sub = subscriber->count(Interest::Kind::kChannel);
    line.psub = subscriber->count(Interest::Kind::kPattern);
    line.ssub = subscriber->count(Interest::Kind::kShard);
    if (subscriber->subscribed()) line.flags |= kClientPubsub;
    if (subscriber->monitors()) line.flags |= kClientMonitor;
  }
  if (context->tracker && context->tracker->state().on) {
    line.flags |= kClientTracking;
    if (context->tracker->state().bcast) line.flags |= kClientBcast;
    line.redir = tracking_redirect(context->tracker->state());
  }
  line.tot_mem += bytes_held(client);
}

// A line names a server and its id for a blocked connection. An empty line: the client is
// unblocked.
std::string Shards::begin_unblock(Client& blocked, bool with_error) {
  ClientContext& context = context_of(blocked);
  if (context.waiter && context.waiter->unblock(with_error)) return "\n";
  std::string lines;
  for (ShardConnection* each : context.pipeline.connections().own()) {
    if (!each->ready() || each->outstanding() == 0) continue;
    each->single_use = true;  // no other client gets it while its id travels
    lines += each->server().id + ' ' + std::to_string(each->client_id()) + '\n';
  }
  return lines;
}

// Only the server knows whether an element is on its way, and only the asker has the right to ask.
void Shards::finish_unblock(Client& asker, std::span<const std::string_view> command,
                            std::string_view lines) {
  Pipeline& pipeline = context_of(asker).pipeline;
  pipeline.room_or_wait();  // succeeds, since nothing is outstanding
  std::vector<std::string_view> words(command.begin(), command.end());
  std::vector<Call*> calls;
  for (std::string_view line : answer_lines(lines)) {
    line.remove_suffix(1);
    const auto server = servers_.all().find(std::string(line.substr(0, line.rfind(' '))));
    if (server == servers_.all().end()) continue;
    words[2] = line.substr(line.rfind(' ') + 1);
    Call& call =
        pipeline.make(command_row(CommandId::kClientUnblock), Call::kNoSlot, encode_request(words));
    call.pinned = true;
    call.server = &server->second;
    calls.push_back(&call);
  }
  if (calls.empty()) return pipeline.answer(lines == "\n" ? ":1\r\n" : ":0\r\n");
  for (Call* call : calls) {
    call->last = call == calls.back();
    call->join = join_first;
    pipeline.send(*call);
  }
}

}  // namespace azimuth::shards
