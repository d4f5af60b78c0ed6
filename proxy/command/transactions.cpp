// MULTI, EXEC, DISCARD, WATCH and UNWATCH, and azimuth's own commands inside a transaction.
#include "proxy/command/handlers.h"
#include "session/hello.h"
#include "session/words.h"

namespace azimuth {

constexpr std::string_view kPoisonRequest = "*1\r\n$6\r\nclient\r\n";

// Sends Redis a malformed command in place of the refused one, so that Redis aborts the transaction
// at EXEC. The client gets azimuth's error instead of Redis's. This is used, for example, for
// commands that would suppress replies, or act on Redis's connections instead of azimuth's clients.
Step poison(Client& client, uint16_t command) {
  Entry entry = entry_on_behalf(client, Topic::kPoison);
  entry.command = command;
  client.dedicated->forward(client, entry, {}, kPoisonRequest);
  return Step::kDone;
}

// Inside MULTI the command is forwarded for Redis to queue. At EXEC it changes the state of the
// dedicated connection, so the client keeps that connection afterwards.
Step queue_local(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  // Wait for MULTI's reply: if Redis has refused MULTI, this command would run at once.
  if (!drained_or_wait(client)) return Step::kWait;
  const std::vector<std::string_view> args = all_args(request);
  if (row.handling == Handling::kAzimuth) return poison(client);
  if (const auto step = queue_if_nobody(worker, client, request, row)) return *step;
  const bool mutes = is(row, CommandId::kClientReply) && is_any_word(args[2], {"off", "skip"});
  const bool redirects = is(row, CommandId::kClientTracking) && args.size() > 4;
  if (mutes || redirects) return poison(client);
  const bool hello = row.handling == Handling::kHello;
  const bool names =
      is(row, CommandId::kClientSetname) || (hello && parse_hello(args).set_name() != nullptr);
  if (names || hello) {
    client.extra().ask_after_exec = true;
    client.extra().ask_name = client.extra().ask_name || names;
  }
  if (row.handling == Handling::kAuth || (hello && parse_hello(args).auth() != nullptr)) {
    client.extra().login_in_multi = request.bytes;
  }
  client.dedicated->bind_to_owner();
  client.transaction.on_queued();
  return forward_dedicated(worker, client, request, row);
}

void ask_state(Client& client, bool name) {
  // The protocol version is probed with both HELLO and COMMAND INFO, because either may fail. Redis
  // 6.0 refuses HELLO without a version, and an ACL may forbid COMMAND.
  const std::pair<Topic, std::string_view> questions[] = {
      {Topic::kProtocolNow, "*1\r\n$5\r\nhellO\r\n"},
      {Topic::kProtocolNow, "*3\r\n$7\r\ncommanD\r\n$4\r\nINFO\r\n$1\r\n?\r\n"},
      {Topic::kNameNow, "*2\r\n$6\r\nclienT\r\n$7\r\nGETNAME\r\n"}};
  for (const auto& [topic, question] : questions) {
    if (topic == Topic::kNameNow && !name) continue;
    client.dedicated->forward(client, entry_on_behalf(client, topic), {}, question);
  }
}

namespace {

// Sends EXEC. Sends DISCARD instead if the session must be told of a lost write, or if the primary
// that held the transaction or its watched keys is gone.
Step exec_transaction(Worker& worker, Client& client, const Request& request,
                      const CommandRow& row) {
  Entry entry = entry_for(client, &row, EntryKind::kNotify, Topic::kExec);
  Losses& losses = worker.backend().losses();
  const bool mixed = client.session.monitoring || (client.extra_ && client.extra_->subscribes);
  const bool confirms = client.extra_ && client.extra_->unsubscribes;
  if ((mixed || confirms || losses.is_notice_due(entry)) && !drained_or_wait(client))
    return Step::kWait;
  if (const Topic topic = client.transaction.topic_of(Handling::kExec); topic != Topic::kExec)
    entry.abort_exec(topic);
  std::string unused;
  losses.intercept(entry, unused);
  // intercept() may have reported a lost write by disconnecting the client. There is then nothing
  // left to send.
  if (client.dedicated == nullptr) return Step::kDone;
  if (mixed && entry.topic == Topic::kExec) {
    // Subscription confirmations or MONITOR lines will appear inside EXEC's reply and make it
    // invalid RESP. Azimuth must relay that reply unparsed, and cannot withhold it until replicas
    // confirm the writes. So a transaction that writes with `quorum` durability is aborted
    // (invariant I3).
    if (client.transaction.writes() && worker.backend().wants_quorum(client)) {
      client.dedicated->send(own_entry(), {}, kPoisonRequest);
    }
    if (!client.extra().login_in_multi.empty()) client.nameless = true;
    forward_opaque(worker, client, request, row);
    client.transaction = {};
    return Step::kDone;
  }
  client.transaction.on_sent(Handling::kExec);
  if (entry.topic == Topic::kExec) {
    if (confirms) client.dedicated->expect_confirmations();
    forward_dedicated(worker, client, request, row, EntryKind::kNotify, Topic::kExec);
  } else {
    client.dedicated->forward(client, entry, {}, kDiscardRequest);
  }
  if (client.extra_ && std::exchange(client.extra_->ask_after_exec, false)) {
    ask_state(client, std::exchange(client.extra_->ask_name, false));
    drained_or_wait(client);  // the next request must see the new protocol and name
  }
  if (client.extra_) ask_who(worker, client);
  return Step::kDone;
}

}  // namespace

void note_queued_pubsub(Client& client, const Request& request, const CommandRow& row) {
  const bool gets_pushes = client.session.subscribed || client.session.tracking;
  const bool idle =
      row.handling == Handling::kUnsubscribe && request.args().size() <= 2 && !gets_pushes;
  (idle ? client.extra().unsubscribes : client.extra().subscribes) = true;
}

Step handle_transaction(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row) {
  const Handling command = row.handling;
  if (command == Handling::kMulti) {
    if (const auto step = share_transaction(worker, client, request, row)) return *step;
  }
  if (client.transaction.must_wait(command) && !drained_or_wait(client)) return Step::kWait;
  const Topic topic = client.transaction.topic_of(command);
  if (topic == Topic::kNone) return forward_plain(worker, client, request, &row);
  if (command == Handling::kExec) return exec_transaction(worker, client, request, row);
  if (!client.transaction.open() && !own_connection(worker, client)) return Step::kWait;
  if (command == Handling::kMulti) {
    // Verify that the client has forged no reply on this connection, because a permission check
    // inside the transaction may rely on a +QUEUED reply. This must happen before MULTI, since
    // Redis would only queue the verifying command afterwards.
    if (!in_step_or_wait(client)) return Step::kWait;
    if (client.extra_) client.extra_->subscribes = client.extra_->unsubscribes = false;
  }
  client.transaction.on_sent(command);
  const EntryKind kind = topic == Topic::kBegin ? EntryKind::kReply : EntryKind::kNotify;
  forward_dedicated(worker, client, request, row, kind, topic);
  if (command == Handling::kDiscard) {
    if (client.extra_) client.extra_->login_in_multi.clear();
    // Hold the client's next request until the reply arrives. An ACL may refuse DISCARD, and the
    // transaction then stays open.
    drained_or_wait(client);
  }
  return Step::kDone;
}

}  // namespace azimuth
