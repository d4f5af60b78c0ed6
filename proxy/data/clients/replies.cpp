#include "proxy/data/clients/replies.h"

#include <algorithm>
#include <utility>

#include "proxy/data/invariants.h"
#include "proxy/data/recovery/loss.h"
#include "proxy/data/worker.h"
#include "router/emulated_mode.h"
#include "session/function_filter.h"
#include "session/permission.h"
#include "session/replication_info.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

void count_off(Client& client, uint32_t replies) {
  client.owed.on_answered(replies);
  if (!client.unplaced) [[likely]]
    return;
  if (client.scope != nullptr) client.scope->show_unplaced();
  client.unplaced = client.owed.any();
}

void record_latency(Worker& worker, const Client& client, const Entry& first, uint32_t reads,
                    uint32_t writes) {
  const uint32_t took_us = worker.now_us() - first.start_us;
  if (reads != 0) worker.metrics().read_latency.record(took_us, reads);
  if (writes != 0) worker.metrics().write_latency.record(took_us, writes);
  if (worker.slowlog().is_slow(took_us)) [[unlikely]]
    worker.record_slow(client, first, took_us);
}

// Whether `reply` only shows that the user may run a CLIENT or AZIMUTH command.
bool is_permission(const Entry& entry, std::string_view reply) {
  const CommandRow* const row = entry.row();
  return row != nullptr && (row->handling == Handling::kClient || entry.is(CommandId::kAzimuth)) &&
         is_provoked_error(reply);
}

// `collected` is the reply, if azimuth reads it instead of passing it on.
void count_reply(Worker& worker, Client& client, const Entry& entry, bool error,
                 std::string_view collected = {}) {
  if (error && !entry.answered() && !is_permission(entry, collected))
    worker.metrics().count_error(ErrorKind::kRedis);
  // As in Redis, the time that a command blocks is no latency.
  if (entry.topic != Topic::kBlocking) {
    record_latency(worker, client, entry, !entry.write, entry.write);
    worker.metrics().command_latency[entry.command].record(worker.now_us() - entry.start_us);
  }
  count_off(client, 1);
  client.transaction.on_reply(entry, error);
}

void change_session(Client& client, const Entry& entry) {
  if (entry.topic == Topic::kBlocking) {
    end_request(client.session);
    park(client, Wait::kDrain);  // on_drained() ends it
  } else if (entry.topic == Topic::kExec && client.extra_ && client.extra_->changes_users) {
    LoginRule::on_change();
  }
}

// --- replies that azimuth reads ----------------------------------------------------------------

// What HELLO or CLIENT SETNAME has done on the client's own connection, for example inside MULTI.
void adopt_state(Worker& worker, Client& client, Topic topic, std::string_view text) {
  ReplyElement name;
  if (text.starts_with('-') || client.dedicated == nullptr) return;
  if (topic == Topic::kProtocolNow) {
    // RESP3 shows in HELLO's map, or in COMMAND INFO's null.
    client.session.protocol = text.starts_with('%') || text == "*1\r\n_\r\n" ? 3 : 2;
    client.dedicated->set_protocol(client.session.protocol);
  } else if (ReplyReader(text).next(name)) {
    client.session.set_name(name.null ? std::string_view() : name.text);
    client.dedicated->on_named(client.session.name());
    worker.backend().floors().enter_scope(client);
  }
}

// Over shards, WAIT returns the lowest count. A former voter keeps the last offset that counted.
CountedReplicas counted_replicas(Worker& worker) {
  const Topology& topology = worker.backend().topology();
  CountedReplicas counted;
  if (topology.shards) {
    for (const Shard& shard : topology.shards->shards) {
      const auto copies = std::ranges::count_if(
          shard.replicas, [](const ShardServer& each) { return each.online && !each.diverged; });
      if (!shard.slots.empty()) counted.most = std::min(counted.most, copies);
    }
  } else if (worker.backend().clustered() && !topology.followed) {
    counted.filtered = true;
    if (!topology.source)
      counted.most = std::ranges::count_if(topology.members, &Member::votes) - 1;
  }
  return counted;
}

// INFO with the replicas that count, and with `section` at its end.
std::string rewrite_info(Worker& worker, const Entry& entry, const std::string& reply,
                         const std::string& section, int protocol, EmulatedMode mode) {
  ReplyElement element;
  if (!ReplyReader(reply).next(element) || element.is_error()) return reply;
  std::string text = emulated_info(info_of_counted(element.text, counted_replicas(worker)), mode);
  if (entry.counts_checkpoint) text = info_without_checkpoint(text);
  if (!text.empty() && !section.empty()) text += "\r\n";
  std::string out;
  append_verbatim(out, protocol, "txt", text + section);
  return out;
}

// The client's reply to an EXEC for which Redis got a DISCARD, and answered `text`.
std::string end_aborted(Worker& worker, const Client& client, Topic why, const std::string& text) {
  const bool failed = text.starts_with('-');
  if (why == Topic::kExecLost)
    return failed ? text : client.session.protocol == 3 ? "_\r\n" : "*-1\r\n";
  if (why == Topic::kExecAfterLoss) return std::string(kLostFloorReply);
  if (why == Topic::kExecBehindLoss) return std::string(kBehindLossReply);
  if (why == Topic::kUncounted)
    return canned_text(Canned::kNotCounted, worker.backend().topology(), Connector(), true);
  return "-EXECABORT azimuth: the primary moved while this transaction was open; it did not "
         "run\r\n";
}

void read_reply(Worker& worker, Client& client, const Entry& entry, const std::string& text) {
  const auto reply = [&](std::string_view own) {
    if (!entry.silent) worker.clients().reply(client, own);
  };
  const int protocol = client.session.protocol;
  const EmulatedMode mode = emulated_mode_of(worker.settings(), client.listener);
  switch (entry.topic) {
    case Topic::kInfo:
      return reply(
          rewrite_info(worker, entry, text, worker.process().info_section(), protocol, mode));
    case Topic::kReplicas:
      return reply(entry.is(CommandId::kRole)
                       ? role_of_counted(text, counted_replicas(worker))
                       : rewrite_info(worker, entry, text, {}, protocol, mode));
    case Topic::kLibraries:
      return reply(libraries_without_checkpoint(text));
    case Topic::kPoison:
      return reply(entry.row() == nullptr
                       ? "-ERR azimuth: this command is not allowed inside a transaction\r\n"
                       : "-ERR azimuth: this command is not allowed inside a transaction, since "
                         "it has to reach all members before it is answered\r\n");
    case Topic::kExecLost:
    case Topic::kExecBroken:
    case Topic::kExecAfterLoss:
    case Topic::kExecBehindLoss:
    case Topic::kUncounted:
      return reply(end_aborted(worker, client, entry.topic, text));
    case Topic::kProtocolNow:
    case Topic::kNameNow:
      return adopt_state(worker, client, entry.topic, text);
    default:
      if (const Continuation then = std::exchange(client.extra().then, nullptr))
        entry.counts_checkpoint ? then(stats_without_checkpoint(text)) : then(text);
  }
}

}  // namespace

void on_run_replied(Worker& worker, Client& client, const Entry& first, const ReplyRun& run) {
  record_latency(worker, client, first, run.replies - run.writes, run.writes);
  count_off(client, run.replies);
  if (!client.owed.any()) on_drained(worker, client);
}

void on_replied(Worker& worker, const Entry& entry, char type, size_t bytes) {
  Client* const client = worker.client(entry.client);
  if (client == nullptr) return;
  const bool error = type == '-';
  count_reply(worker, *client, entry, error);
  if (entry.opens_transaction()) {
    // The client had +OK the first time, and would take its next commands for queued.
    if (error && entry.must_pass && entry.silent) return worker.backend().losses().end(*client);
    // The error may mean that an earlier transaction is still open there.
    if (error && client->dedicated != nullptr) client->dedicated->taint();
  }
  if (entry.topic != Topic::kBlocking) client->load.on_reply(bytes, entry.write);
  if (entry.topic == Topic::kBlocking) worker.drain().on_wait_answered(*client, error, bytes);
  if (entry.kind == EntryKind::kNotify) change_session(*client, entry);
  if (!client->owed.any()) on_drained(worker, *client);
}

void on_whole_reply(Worker& worker, const Entry& entry, const std::string& text) {
  // A new password counts even if the client that set it has gone.
  if (entry.row() != nullptr && entry.row()->handling == Handling::kAclChange) {
    LoginRule::on_change();
    worker.backend().changes().on_reply(entry.client, text);
  }
  Client* const client = worker.client(entry.client);
  if (client == nullptr) return;
  // Other collected errors may answer a question of azimuth's; answer() sees those that it passes
  // on.
  const bool shown = entry.kind != EntryKind::kCollect || entry.topic == Topic::kInfo ||
                     entry.topic == Topic::kReplicas || entry.topic == Topic::kLibraries;
  const std::string_view error = error_in(entry, text);
  if (shown && !error.empty()) worker.audit().on_error(*client, entry.command, error);
  if (entry.kind != EntryKind::kCollect) {
    if (!entry.silent) worker.clients().reply(*client, text);
    return on_replied(worker, entry, error.empty() ? text[0] : '-', text.size());
  }
  count_reply(worker, *client, entry, !error.empty(), text);
  read_reply(worker, *client, entry, text);
  if (!client->closing && !client->owed.any()) on_drained(worker, *client);
}

void on_canned(Worker& worker, const Connector& connector, const Entry& entry) {
  worker.metrics().count_error(error_kind(entry.canned));
  Client* const client = worker.client(entry.client);
  if (client == nullptr) return;
  const bool is_uncertain_write =
      entry.changes_data() && error_kind(entry.canned) == ErrorKind::kUncertain;
  if (client->behind_loss && is_uncertain_write) Losses::on_told(*client);
  // Libraries know how to go on from Redis's own refusal. After one of azimuth's they would go on
  // in a session that is not what they asked for.
  const Session& session = client->session;
  const bool relied_on =
      entry.topic == Topic::kSessionChange || (entry.begins() && client->transaction.active());
  if (relied_on && entry.canned != Canned::kHandshake) worker.clients().close_when_flushed(*client);
  on_whole_reply(worker, entry,
                 failing_with(entry, canned_text(entry.canned, worker.backend().topology(),
                                                 connector, session.authenticated)));
}

void on_drained(Worker& worker, Client& client) {
  check_invariants(client);
  if (client.dedicated != nullptr) {
    client.transaction.on_drained();
    client.pinned() || client.stream ? client.dedicated->on_owner_drained()
                                     : worker.backend().pool().take_back(client);
  }
  worker.parking().wake(client, Wait::kDrain);
  if (client.close_after_flush || client.eof) worker.clients().close_if_done(client);
}

}  // namespace azimuth
