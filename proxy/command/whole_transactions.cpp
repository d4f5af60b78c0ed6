// Finds the transactions that need no connection of their own (data/transactions.md).
#include "conf/defects.h"
#include "proxy/command/handlers.h"

namespace azimuth {
namespace {

// A transaction with more reads than this is assumed to have a long reply, even if each read has
// Redis's `fast` flag.
constexpr uint32_t kShortReadsMax = 4;

// Calls visit(frame, row, begin) for each request in `bytes`, until `visit` returns false. Also
// stops at a request that is incomplete, is an unknown command, or must be re-encoded (such as an
// inline command).
void walk_requests(std::string_view bytes, auto visit) {
  RequestFrame frame;
  ProtocolError error;
  const char* const end = bytes.data() + bytes.size();
  for (const char* p = bytes.data(); p != end; p += frame.size) {
    if (frame_request(p, end, kAuthenticatedLimits, frame, error) != FrameStatus::kComplete) return;
    const CommandRow* const row = frame.rewritten ? nullptr : find_command(frame.args[0]);
    if (row == nullptr || !visit(frame, *row, p)) return;
  }
}

// The commands after a MULTI, up to and including EXEC.
struct TransactionBody {
  size_t size = 0;
  uint32_t commands = 0;
  bool repeatable = true;
  bool reads_much = false;
  const CommandRow* slowed = nullptr;  // a command that is subject to back-pressure, if any
};

// Scans the `bytes` after a MULTI. Returns the transaction's body if it is complete and may use a
// shared connection. Each command must be safe there on its own, because Redis runs the commands
// one by one if it refuses the MULTI.
std::optional<TransactionBody> find_plain_body(Worker& worker, std::string_view bytes) {
  TransactionBody body;
  bool ended = false, touches_data = false;
  uint32_t reads = 0;
  walk_requests(bytes, [&](const RequestFrame& frame, const CommandRow& row, const char*) {
    body.size += frame.size;
    ++body.commands;
    ended = row.handling == Handling::kExec && frame.argc == 1;
    if (!is_plain(row, {frame.args.data(), frame.stored})) return false;
    touches_data = touches_data || (row.flags & (kReadonly | kWrite)) != 0;
    if (has_flag(row, kReadonly) && (++reads > kShortReadsMax || !has_flag(row, kFast)))
      body.reads_much = true;
    body.repeatable = body.repeatable && repeatable(row);
    if (is_slowed(&row)) body.slowed = &row;
    return !is_script(row) && !worker.audit().concerns(row.id);
  });
  return ended && touches_data ? std::optional(body) : std::nullopt;
}

// Returns true if the first request in `bytes` is WAIT. WAIT needs a dedicated connection. A
// transaction in front of WAIT uses that connection too, because changing connections would cost a
// round trip.
bool begins_with_wait(std::string_view bytes) {
  bool waits = false;
  walk_requests(bytes, [&](const RequestFrame&, const CommandRow& row, const char*) {
    waits = row.handling == Handling::kWait;
    return false;
  });
  return waits;
}

// Returns true if the transaction will use a connection that carries only reads. A transaction with
// a long reply may share only that kind of connection. Other clients' reads that get stuck behind
// the reply can be resent elsewhere, but their writes could not.
bool avoids_writes(Backend& backend, const Client& client, const TransactionBody& body) {
  const Upstream* const current = client.owed.upstream();
  return body.repeatable && !backend.is_strong(client) &&
         (current == nullptr || current->traits().reads_only());
}

bool may_share_transactions(Backend& backend, Client& client) {
  if (client.identity->transactions != Identity::Transactions::kShared) return false;
  if (client.dedicated != nullptr || client.pinned() || !reply_wanted(client.session)) return false;
  return !client.behind_loss && !backend.floors().owes_notice(client);
}

}  // namespace

std::optional<Step> share_transaction(Worker& worker, Client& client, const Request& multi,
                                      const CommandRow& row) {
  Backend& backend = worker.backend();
  if (!may_share_transactions(backend, client)) return std::nullopt;
  if (Load::needs_own_connection(client.unread)) return std::nullopt;
  const std::optional<TransactionBody> body = find_plain_body(
      worker, multi.behind.substr(0, kSharedTransactionBytesMax - multi.bytes.size()));
  if (!body || begins_with_wait(multi.behind.substr(body->size))) return std::nullopt;
  if (body->reads_much && !avoids_writes(backend, client, *body)) return std::nullopt;

  const std::string_view bytes(multi.bytes.data(), multi.bytes.size() + body->size);
  const bool paced = body->slowed != nullptr && backend.pace().on();
  if (paced && !paced_or_wait(worker, client, body->slowed, bytes.size())) return Step::kWait;
  Upstream* const upstream =
      primary_or_wait(worker, client, multi, body->repeatable ? Role::kReads : Role::kWrites);
  if (upstream == nullptr) return Step::kWait;
  if (!worker.can_keep(client.self, bytes.size())) return std::nullopt;

  worker.record_command(&row, upstream->traits().route);
  walk_requests(multi.behind.substr(0, body->size),
                [&](const RequestFrame& frame, const CommandRow& each, const char* begin) {
                  worker.record_command(&each, upstream->traits().route);
                  worker.sampler().on_request(client, frame, begin);
                  return true;
                });
  worker.clients().add_to(client, Total::kCommands, body->commands);
  multi.taken_along = body->size;

  Entry entry = entry_for(client, &row, EntryKind::kReply, Topic::kTransaction);
  entry.command = client.last_command = static_cast<uint16_t>(CommandId::kExec);
  entry.replies = 1 + body->commands;
  entry.write = !body->repeatable;
  entry.repeatable = body->repeatable || defective(Defect::kTransactionRepeated);
  entry.anywhere = false;
  upstream->forward(client, entry, multi.block, bytes);
  return Step::kDone;
}

}  // namespace azimuth
