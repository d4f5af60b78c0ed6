// Tracks how far the replicas of each shard have caught up, and answers WAIT.
//
// An "account" holds the connections of one login. The "home server" is the primary that azimuth
// uses for logins and for commands without keys.
#include "proxy/shards/copies.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/redis/client_wait.h"
#include "proxy/shards/shards.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kCopiesUnusedMsMax = 2000;
// The pause before a server that failed to answer is asked again.
constexpr uint64_t kAskAgainMs = 50;
// Replicas acknowledge once a second, so asking the primary more often would show nothing new.
constexpr uint64_t kAskForWritesEveryMs = 1000;
// After a failover, how long WAIT or a `quorum` write waits for evidence that the new primary has
// all of the former primary's writes.
constexpr uint64_t kOpenVerdictMsMax = 3000;

constexpr std::string_view kWriteUncopied =
    "-UNCERTAIN azimuth: the command ran, but the replicas of its shard were not seen to have "
    "it\r\n";
constexpr std::string_view kReadUncopied =
    "-CLUSTERDOWN azimuth: the shard's replicas were not seen to have what was read, and it may be "
    "lost: read again\r\n";

constexpr std::string_view kWriteUnproved =
    "-UNCERTAIN azimuth: the command ran, but to count its copies azimuth's own login needs "
    "+info\r\n";
constexpr std::string_view kReadUnproved =
    "-NOPERM azimuth: to count the copies of a strong read its own login needs +info\r\n";

constexpr std::string_view kInfoAdvice = "give azimuth's own login, or this user, +info";

void note_denied(Account& account, std::string_view advice) {
  if (std::exchange(account.identity->denial_logged, true)) return;
  log_warning("role_denied",
              {{"user", account.user},
               {"effect", "its reads go to the primaries; without INFO, quorum and strong fail"},
               {"advice", advice}});
}

constexpr std::string_view kWrittenShardLost =
    "-UNCERTAIN azimuth: the command ran, but a shard that this connection has written to has lost "
    "its primary since\r\n";

constexpr uint64_t kPollPauseNsMax = 100 * kNsPerMs;

}  // namespace

// --- what is known -----------------------------------------------------------------------------

ReplicaCounts ShardReplicaProgress::counts(uint64_t moment_ns) const {
  ReplicaCounts counts{.connected = latest_.replicas, .unmarked = primary_.replicas.size()};
  for (const Server* each : primary_.replicas) {
    const ShardConnection* const connection = account_.shared(*each, Via::kReplica);
    if (connection == nullptr || connection->replica->primary != &primary_) continue;
    const Proof& proof = connection->replica->proof;
    if (proof.proved_ns() >= moment_ns) {
      ++counts.having;
    } else if (proof.unfed_ns() >= moment_ns) {
      ++counts.unfed;
    }
  }
  return counts;
}

bool ShardReplicaProgress::denied() const { return shards_.worker().now_ms() < denied_until_ms_; }

// --- asking ------------------------------------------------------------------------------------

ShardConnection* ShardReplicaProgress::connection_to(Server& replica) {
  ShardConnection* connection = account_.shared(replica, Via::kReplica);
  if (connection == nullptr &&
      shards_.worker().now_ms() >= account_.at(replica).failed_ms + kAskAgainMs) {
    connection = shards_.connections().shared(account_, replica, Via::kReplica);
  }
  if (connection == nullptr) return nullptr;
  if (!connection->replica) connection->replica = std::make_unique<ShardConnection::Replica>();
  if (connection->replica->primary != &primary_) {
    connection->replica->primary = &primary_;
    connection->replica->since_ns = monotonic_ns();
    connection->replica->proof = {};
    connection->replica->asking = false;
    want(connection->replica->since_ns);
  }
  return connection;
}

void ShardReplicaProgress::reach_all_replicas() {
  for (Server* each : primary_.replicas) connection_to(*each);
}

void ShardReplicaProgress::want(uint64_t moment_ns) {
  wanted_ns_ = std::max(wanted_ns_, moment_ns);
  tend();
}

void ShardReplicaProgress::want_soon(uint64_t moment_ns) {
  const uint64_t next_ms = latest_.asked_ns / kNsPerMs + kProofEveryMsLeast;
  if (!asking_ && shards_.worker().now_ms() >= next_ms) want(moment_ns);
}

void ShardReplicaProgress::await(uint64_t moment_ns, ClientRef client) {
  if (waiting_.empty() || waiting_.back() != client) waiting_.push_back(client);
  want(moment_ns);
  shards_.copies().hurry();
}

Account& ShardReplicaProgress::asker() {
  return account_.lacks_info ? Account::own(shards_.worker()) : account_;
}

// Returns a pointer that keeps the account alive. A callback on another account's connection needs
// it, because that connection may outlive this account.
std::shared_ptr<ShardReplicaProgress> ShardReplicaProgress::shared() {
  return {account_.shared_from_this(), this};
}

void ShardReplicaProgress::tend() {
  const uint64_t now_ns = monotonic_ns();
  if (!asking_ && wanted_ns_ > latest_.asked_ns && now_ns >= failed_ns_ + kAskAgainMs * kNsPerMs &&
      !denied()) {
    ShardConnection* const connection =
        shards_.connections().shared(asker(), primary_, Via::kQuestions);
    if (connection == nullptr) return;
    asking_ = true;
    connection->say(kAskReplication,
                    [self = shared(), now_ns, as_user = !account_.lacks_info](
                        std::string_view info) { self->on_primary(info, now_ns, as_user); });
  }
  for (const Server* each : primary_.replicas) {
    ShardConnection* const connection = account_.shared(*each, Via::kReplica);
    if (connection == nullptr || connection->replica->primary != &primary_ ||
        connection->replica->asking)
      continue;
    if (connection->replica->proof.is_due(latest_, now_ns)) ask_replica(*connection);
  }
}

// `info` is empty if the connection has ended.
void ShardReplicaProgress::on_primary(std::string_view info, uint64_t asked_ns, bool as_user) {
  asking_ = false;
  const uint64_t now_ns = monotonic_ns();
  std::optional<PrimaryOffset> reported = PrimaryOffset::of(info, asked_ns, now_ns);
  if (reported) {
    const bool fewer_replicas = reported->replicas < latest_.replicas;
    latest_ = std::move(*reported);
    if (fewer_replicas) tell_waiting();
    return tend();
  }
  const bool refused = info.starts_with("-NOPERM");
  if (refused && as_user) {
    account_.lacks_info = true;
    return tend();
  }
  failed_ns_ = now_ns;
  if (refused) {
    // Try the client's user first next time, since it may have been granted INFO by then.
    account_.lacks_info = false;
    denied_until_ms_ = shards_.worker().now_ms() + kRoleDeniedMs;
    note_denied(account_, kInfoAdvice);
  } else if (!info.starts_with('-')) {  // The primary is gone, or has become a replica.
    account_.at(primary_).lost_ns = now_ns;
  }
  tell_waiting();
}

void ShardReplicaProgress::compare_rights(ShardConnection& connection) {
  Worker& worker = shards_.worker();
  ShardConnection::Replica& replica = *connection.replica;
  if (worker.now_ms() < replica.compare_at_ms) return;
  replica.compare_at_ms = worker.now_ms() + Judge::kCompareAgainMs;
  const auto at = [&](Server& server) -> Judge::Ask {
    return [&](std::string_view request, Judge::OnReply on_reply) {
      ShardConnection* const own =
          shards_.connections().shared(Account::own(worker), server, Via::kQuestions);
      if (own != nullptr) own->say(request, std::move(on_reply));
    };
  };
  replica.comparison =
      worker.backend().judge().compare_rights(account_.user, at(primary_), at(connection.server()),
                                              [&replica](bool alike) { replica.readable = alike; });
}

void ShardReplicaProgress::ask_replica(ShardConnection& connection) {
  connection.replica->asking = true;
  connection.replica->proof.on_ask(latest_);
  const bool as_user = !account_.lacks_info;
  if (!connection.replica->readable) {
    const auto on_reply = [this, &connection, as_user](std::string_view reply) {
      if (reply.starts_with('+')) compare_rights(connection);
      connection.replica->denied = reply.starts_with("-NOPERM");
      if (connection.replica->denied) note_denied(account_, "give this user +readonly");
      if (!as_user)
        reply.empty() ? on_replica(connection, {}, false) : ask_replica_as_azimuth(connection);
    };
    connection.say(own_request({"READONLY"}), on_reply);
  } else if (!as_user) {
    ask_replica_as_azimuth(connection);
  }
  if (!as_user) return;
  connection.say(kAskReplication, [this, &connection](std::string_view info) {
    on_replica(connection, info, true);
  });
}

// Sends INFO to the replica on a second connection, under azimuth's own login. The result also
// holds for `connection`, the user's connection, which has had a reply before. If the replica has
// restarted since that reply, `connection` is dead and cannot serve a stale read.
void ShardReplicaProgress::ask_replica_as_azimuth(ShardConnection& connection) {
  Server& replica = connection.server();
  ShardConnection* const own = shards_.connections().shared(asker(), replica, Via::kQuestions);
  if (own == nullptr) return on_replica(connection, {}, false);
  const auto on_reply = [self = shared(), &replica,
                         since_ns = connection.replica->since_ns](std::string_view info) {
    ShardConnection* const still = self->account_.shared(replica, Via::kReplica);
    if (still == nullptr || still->replica->since_ns != since_ns) return;
    self->on_replica(*still, info, false);
  };
  own->say(kAskReplication, on_reply);
}

// `info` is empty if a connection has ended.
void ShardReplicaProgress::on_replica(ShardConnection& connection, std::string_view info,
                                      bool as_user) {
  connection.replica->asking = false;
  Worker& worker = shards_.worker();
  if (info.empty()) account_.at(connection.server()).failed_ms = worker.now_ms();
  if (connection.closed() || connection.replica->primary != &primary_) return;
  const bool refused = info.starts_with("-NOPERM");
  if (refused && as_user) {
    account_.lacks_info = true;
    return tend();
  }
  if (refused) note_denied(account_, kInfoAdvice);
  if (connection.replica->readable) connection.replica->denied = refused;
  const uint64_t patience_ns = worker.settings().reads.wait_ms * kNsPerMs;
  const uint64_t back_ns = connection.server().back_ms * kNsPerMs;
  if (!connection.replica->proof.take(info, latest_, monotonic_ns(), patience_ns, back_ns)) return;
  tell_waiting();
  tend();
}

void ShardReplicaProgress::tell_waiting() {
  for (const ClientRef ref : std::exchange(waiting_, {})) {
    if (ClientContext* const context = shards_.find(ref)) context->on_copies();
  }
}

// --- ReplicaProgressInUse ----------------------------------------------------------------------

ReplicaProgressInUse::ReplicaProgressInUse(Shards& shards) : shards_(shards) {
  timer_.open(shards.worker().loop(), [this] { on_timer(); });
}

void ReplicaProgressInUse::close() { timer_.close(); }

ShardReplicaProgress& ReplicaProgressInUse::of(Account& account, Server& primary) {
  std::unique_ptr<ShardReplicaProgress>& copies = account.at(primary).copies;
  if (!copies) copies = std::make_unique<ShardReplicaProgress>(shards_, account, primary);
  if (std::exchange(copies->used_ms_, shards_.worker().now_ms()) == 0) {
    used_.emplace_back(account.shared_from_this(), copies.get());
  }
  return *copies;
}

void ReplicaProgressInUse::hold(Account& account, Call& call) {
  call.answered_ns = shards_.heard_ns();
  ShardReplicaProgress& copies = of(account, *call.server);
  copies.reach_all_replicas();
  copies.want(call.answered_ns);
  follow_writes(*call.server);
}

// Handles a held call whose primary was lost or replaced. Once the new primary is known to have the
// write, as after a planned failover, the call waits for that server's replicas instead. Returns
// false if the call must fail.
bool ReplicaProgressInUse::follow_successor(Account& account, Call& call) {
  using enum WriteFate::Verdict;
  Server& former = *call.server;
  if (!call.changes_data() || call.keyless || !former.online || former.unreachable()) return false;
  const WriteFate::Verdict verdict = former.writes.judge(
      {call.answered_ns, call.answered_ns}, former.has_slots, account.suspect_ns(former));
  if (verdict == kOpen) ask_for_writes(former, kProofEveryMsLeast);
  if (verdict == kMayBeLost) return false;
  // Unless the server answers as a primary again, the slot map has yet to show the failover.
  if (former.has_slots) return of(account, former).latest().asked_ns <= account.suspect_ns(former);
  Server& successor = shards_.servers().all().at(former.shard->primary.id);
  if (verdict == kOpen || !successor.has_slots)
    return shards_.worker().now_ms() < former.deposed_ms + kOpenVerdictMsMax;
  call.server = &successor;
  return !account.lost_since(successor, call.answered_ns);
}

bool ReplicaProgressInUse::release(Account& account, ClientRef client, CallList& calls,
                                   Call& call) {
  Worker& worker = shards_.worker();
  const auto in_doubt = [&] { return account.lost_since(*call.server, call.answered_ns); };
  const bool lost = in_doubt() && !follow_successor(account, call);
  ShardReplicaProgress& copies = of(account, *call.server);
  if (!in_doubt() && copies.all_have(call.answered_ns)) return true;
  const uint64_t deadline_ms = call.answered_ns / kNsPerMs + worker.settings().hold.timeout_ms;
  if (!lost && !copies.denied() && worker.now_ms() < deadline_ms) {
    copies.reach_all_replicas();
    copies.await(call.answered_ns, client);
    return false;
  }
  worker.metrics().count_error(call.writes ? ErrorKind::kUncertain : ErrorKind::kClusterDown);
  if (copies.denied()) {
    calls.set_reply(call, call.writes ? kWriteUnproved : kReadUnproved);
  } else {
    calls.set_reply(call, call.writes ? kWriteUncopied : kReadUncopied);
  }
  return true;
}

void ReplicaProgressInUse::hurry() {
  if (!timer_.running()) timer_.start(1, 1);
}

void ReplicaProgressInUse::on_timer() {
  bool any = false;
  for (const auto& each : used_) {
    if (each->waiting_.empty()) continue;
    any = true;
    each->tend();
  }
  if (!any) timer_.stop();
}

void ReplicaProgressInUse::ask_for_writes(Server& server, uint64_t pause_ms) {
  Worker& worker = shards_.worker();
  if (server.asking_for_writes || worker.now_ms() - server.writes_asked_ms < pause_ms) return;
  ShardConnection* const connection =
      shards_.connections().shared(Account::own(worker), server, Via::kQuestions);
  if (connection == nullptr) return;
  server.asking_for_writes = true;
  server.writes_asked_ms = worker.now_ms();
  connection->say(kAskReplication, [&server, asked_ns = monotonic_ns()](std::string_view info) {
    server.asking_for_writes = false;
    if (server.shard == nullptr) return;
    // A replica that is down counts too, because it may return and be promoted without the writes.
    server.writes.on_info(info, server.shard->replicas.size(), asked_ns, monotonic_ns());
  });
}

// Regularly checks how far this worker's writes at `server` have been replicated. This cannot be
// left until a client sends WAIT, because the primary may be dead by then.
void ReplicaProgressInUse::follow_writes(Server& server) {
  if (server.shard == nullptr) return server.writes.close(monotonic_ns());
  if (!server.online) return server.writes.on_break(monotonic_ns());
  if (server.shard->replicas.empty() || server.full || !server.writes.wants_info(server.has_slots))
    return;
  ask_for_writes(server, kAskForWritesEveryMs);
}

void ReplicaProgressInUse::on_tick() {
  for (auto& [id, server] : shards_.servers().all()) follow_writes(server);
  const uint64_t now_ms = shards_.worker().now_ms();
  std::erase_if(used_, [now_ms](const std::shared_ptr<ShardReplicaProgress>& each) {
    if (now_ms - each->used_ms_ <= kCopiesUnusedMsMax || !each->waiting_.empty()) return false;
    each->used_ms_ = 0;
    return true;
  });
  for (const auto& each : used_) {
    each->want(monotonic_ns() - kProofEveryMs * kNsPerMs);
    each->tell_waiting();
  }
}

// --- WAIT ---------------------------------------------------------------------------------------

// Sends WAIT 0 to Redis, which returns at once but still checks the ACL and the timeout argument.
Step CopyCount::begin(const Command& command) {
  if (!alone_or_wait(context_)) return Step::kWait;
  const std::optional<int64_t> copies = parse_integer(command.args[1]);
  const auto timeout_ms = static_cast<uint64_t>(parse_integer(command.args.back()).value_or(0));
  const Question question{static_cast<size_t>(std::max<int64_t>(copies.value_or(0), 0)),
                          timeout_ms != 0 ? command.worker.now_ms() + timeout_ms : UINT64_MAX};
  park(context_.client, Wait::kBlocked);
  command.worker.record_command(&command.row, CommandRoute::kLocal);
  std::vector<std::string_view> words(command.args.begin(), command.args.end());
  if (copies) words[1] = "0";
  const bool as_it_is = last_write_ns_ == kNoWriteNs && is_wait_probe(command.args);
  Call& call = context_.pipeline.make(command.row, Call::kNoSlot, encode_request(words));
  call.writes = false;
  call.then = [this, question, as_it_is](const Call& last, std::string_view reply) {
    if (as_it_is || reply.starts_with('-')) return context_.pipeline.finish(reply);
    if (is(*last.row, CommandId::kWaitaof)) return context_.pipeline.finish(kOnNoDiskReply);
    question_ = question;
    check();
  };
  context_.pipeline.send(call);
  return Step::kDone;
}

bool CopyCount::is_suspect(const Written& written) const {
  return !written.confirmed &&
         context_.pipeline.account().lost_since(*written.server, written.span.first_ns);
}

// Checks whether the client's unconfirmed writes have survived, and returns the worst result over
// all servers. Queries each server for which the result is still unknown (kOpen).
WriteFate::Verdict CopyCount::judge_writes() {
  using enum WriteFate::Verdict;
  WriteFate::Verdict worst = kKept;
  for (const Written& each : written_.all()) {
    if (!is_suspect(each)) continue;
    Server& server = *each.server;
    const uint64_t suspect_ns = context_.pipeline.account().suspect_ns(server);
    const WriteFate::Verdict verdict = server.writes.judge(each.span, server.has_slots, suspect_ns);
    if (verdict == kKept) continue;
    if (verdict == kMayBeLost || !server.online || server.unreachable()) return kMayBeLost;
    context_.shards.copies().ask_for_writes(server, kProofEveryMsLeast);
    worst = kOpen;
  }
  return worst;
}

// Returns the primaries whose replicas WAIT counts. A server with an unconfirmed write is included
// even without slots, since it may be importing its first slot. A replaced server is represented by
// its successor. Without any write, returns the home server.
std::vector<Server*> CopyCount::primaries() const {
  Servers& servers = context_.shards.servers();
  std::vector<Server*> found;
  for (const Written& each : written_.all()) {
    if (each.confirmed && !each.server->has_slots) continue;
    const bool replaced = !each.server->has_slots && is_suspect(each);
    found.push_back(replaced ? servers.owner(each.slot) : each.server);
  }
  if (found.empty()) found.push_back(servers.owner(Call::kNoSlot));
  return found;
}

// Ends a WAIT. Writes that were reported as lost, or whose primary was replaced, are forgotten, so
// that they do not affect the client's next WAIT.
void CopyCount::settle(bool lost, bool copied) {
  written_.forget_if([&](const Written& each) {
    return !each.confirmed && (lost || (!each.server->has_slots && is_suspect(each)));
  });
  if (copied) written_.confirm_all();
}

void CopyCount::check() {
  if (!question_) return;
  Shards& shards = context_.shards;
  Question& question = *question_;
  size_t fewest = SIZE_MAX;
  bool denied = false;
  for (Server* each : primaries()) {
    ShardReplicaProgress& copies = shards.copies().of(context_.pipeline.account(), *each);
    copies.reach_all_replicas();
    const size_t count = copies.count(last_write_ns_);
    if (count < question.copies) copies.await(last_write_ns_, context_.client.self);
    fewest = std::min(fewest, count);
    denied = denied || copies.denied();
  }
  const uint64_t now_ms = shards.worker().now_ms();
  const auto check_at = [&](uint64_t when_ms) {
    shards.wake_at(when_ms, context_.client,
                   [](ClientContext& context) { context.copy_count.check(); });
  };
  const WriteFate::Verdict verdict = judge_writes();
  if (verdict == WriteFate::Verdict::kOpen) {
    if (question.open_since_ms == 0) question.open_since_ms = now_ms;
    const uint64_t end_ms =
        std::min(question.deadline_ms, question.open_since_ms + kOpenVerdictMsMax);
    if (now_ms < end_ms) return check_at(std::min(end_ms, now_ms + kProofEveryMsLeast));
  }
  const bool lost = verdict != WriteFate::Verdict::kKept;
  if (!lost && !denied && fewest < question.copies && now_ms < question.deadline_ms) {
    // A distant deadline needs no timer, because the worker's periodic tick checks the WAIT before
    // then.
    if (question.deadline_ms - now_ms > kAlarmAheadMs) return;
    return check_at(question.deadline_ms);
  }
  question_.reset();
  settle(lost, fewest != 0);
  context_.pipeline.finish(lost ? std::string(kWrittenShardLost)
                                : ":" + std::to_string(fewest) + "\r\n");
}

// --- PrimaryOffset and Proof --------------------------------------------------------------------

std::optional<PrimaryOffset> PrimaryOffset::of(std::string_view info, uint64_t asked_ns,
                                               uint64_t answered_ns) {
  const std::optional<uint64_t> offset = written_offset(info);
  if (!offset) return std::nullopt;
  return PrimaryOffset{asked_ns,
                       answered_ns,
                       std::string(info_value(info, "master_replid")),
                       *offset,
                       acknowledged_offsets(info).size(),
                       lists_silent_replica(info)};
}

bool Proof::take(std::string_view info, const PrimaryOffset& latest, uint64_t now_ns,
                 uint64_t patience_ns, uint64_t back_ns) {
  const std::optional<uint64_t> applied =
      defective(Defect::kReplicaAsCurrent) ? latest.offset : applied_offset(info, latest.replid);
  if (goal_.asked_ns <= proved_ns_ || goal_.replid != latest.replid || applied >= latest.offset) {
    goal_ = latest;
  }
  const bool advanced = applied >= goal_.offset && goal_.asked_ns > proved_ns_;
  if (advanced) proved_ns_ = goal_.asked_ns;
  const uint64_t behind_ns = now_ns - goal_.answered_ns;
  prompt_ = behind_ns <= patience_ns && (advanced || prompt_);
  const uint64_t back_for_ms = back_ns == 0 ? UINT64_MAX : (now_ns - back_ns) / kNsPerMs;
  const bool unfed = is_unfed(info, latest.lists_silent, back_for_ms);
  unfed_ns_ = unfed ? asked_for_ns_ : 0;
  due_ns_ = advanced || unfed ? 0 : now_ns + std::min(behind_ns / 4, kPollPauseNsMax);
  return advanced || unfed;
}

bool shows_a_key(std::string_view reply) {
  ReplyReader reader(reply);
  for (ReplyElement element; reader.next(element) && !element.is_error();) {
    const bool is_number = element.type == ':' || element.type == '#';
    const bool is_no_type = element.type == '+' && element.text == "none";
    if (is_number ? element.integer > 0 : !element.text.empty() && !is_no_type) return true;
  }
  return false;
}

}  // namespace azimuth::shards
