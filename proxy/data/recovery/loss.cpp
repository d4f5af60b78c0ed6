#include "proxy/data/recovery/loss.h"

#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"
#include "proxy/redis/disposition.h"

namespace azimuth {
namespace {

std::string why_unreachable(Canned canned, const Topology& topology, const Connector& connector,
                            bool logged_in) {
  const auto aside = [](std::string_view text) { return " (" + std::string(text) + ")"; };
  if (topology.vacant()) {
    return "there is no primary" + (topology.why.empty() || !logged_in ? "" : aside(topology.why));
  }
  const std::string primary =
      logged_in ? topology.members[static_cast<size_t>(topology.primary)].id + ", the primary,"
                : "the primary";
  if (canned == Canned::kNotCounted && is_split_epoch(topology.epoch)) {
    return "this side of a split has no majority, which `quorum` and `strong` need";
  }
  if (canned == Canned::kNotCounted) {
    return primary + " has not said how many copies a quorum takes: its azimuth may be too old";
  }
  if (connector.over_limit()) {
    return primary +
           " has no connection left for this node (limits.peer_connections_max or the limit "
           "on open files there; clients that block or have a connection of their own take one "
           "each)";
  }
  return (topology.primary == topology.local ? "Redis" : primary) +
         " has been out of reach for longer than hold_timeout_ms" +
         (connector.refusal().empty() ? "" : aside(error_text(connector.refusal())));
}

// Limits the rate of disconnects while Redis is away, because clients may reconnect at once. With a
// tick of 100 ms, each of ten thousand clients is disconnected every five seconds, which costs less
// than a quarter of a core. With few clients, the limit causes hardly any delay.
constexpr size_t kDisconnectedPerTickMax = 200;

// After a write whose outcome is unknown, the client's later writes fail until its socket has no
// more input. If the client never stops sending, the writes fail for this many socket reads
// instead. So many reads consume more than both ends' socket buffers hold, and so everything sent
// before the client got the error.
constexpr uint16_t kReadsBehindLossMax = 512;
constexpr uint16_t kNotTold = UINT16_MAX;

bool means_loss(Canned canned) {
  return canned == Canned::kUncertain || canned == Canned::kNotSent ||
         canned == Canned::kClusterDown || canned == Canned::kBehindLoss ||
         canned == Canned::kAbandoned;
}

// Whether this request can be failed to report a lost write. Inside a transaction only EXEC can, or
// the transaction would run without one of its commands.
bool bears_notice(const Entry& entry) {
  if (entry.silent || entry.injected || entry.answered()) return false;
  if (entry.bound) return entry.topic == Topic::kExec || entry.topic == Topic::kExecLost;
  return entry.topic == Topic::kNone || entry.topic == Topic::kToken ||
         entry.topic == Topic::kBlocking || entry.topic == Topic::kScan ||
         entry.topic == Topic::kTransaction || entry.topic == Topic::kLibraries;
}

}  // namespace

std::string canned_text(Canned canned, const Topology& topology, const Connector& connector,
                        bool logged_in) {
  if (defective(Defect::kUncertainAsUnsent)) canned = Canned::kNotSent;
  switch (canned) {
    case Canned::kUncertain:
      return std::string(kUncertainReply);
    case Canned::kNotSent:
      return "-CLUSTERDOWN azimuth: the connection to Redis was lost before the command was sent "
             "whole; it did not run\r\n";
    case Canned::kNoQuorum:
      return "-UNCERTAIN azimuth: the command ran, but not enough voters were seen to have it in "
             "time\r\n";
    case Canned::kNotShown:
      return "-CLUSTERDOWN azimuth: not enough voters were seen to have what was read, and it may "
             "be lost: read again\r\n";
    case Canned::kHandshake:
      return connector.refusal();
    case Canned::kLostFloor:
      return std::string(kLostFloorReply);
    case Canned::kBehindLoss:
      return std::string(kBehindLossReply);
    case Canned::kAbandoned:
      return "-CLUSTERDOWN azimuth: the command could not be sent before its client had closed; it "
             "did not run\r\n";
    case Canned::kClusterDown:
      if (is_full(connector.refusal())) return connector.refusal();
      break;
    case Canned::kNotCounted:
    case Canned::kNone:
      break;
  }
  return "-CLUSTERDOWN azimuth: " + why_unreachable(canned, topology, connector, logged_in) +
         "; the command did not run\r\n";
}

ErrorKind error_kind(Canned canned) {
  if (canned == Canned::kHandshake) return ErrorKind::kRedis;
  const bool uncertain = canned == Canned::kUncertain || canned == Canned::kNoQuorum;
  return uncertain ? ErrorKind::kUncertain : ErrorKind::kClusterDown;
}

void disown_requests(Worker& worker, Client& client) {
  if (ShardPath* const shards = worker.shards()) shards->forget(client);
  ++client.self.generation;  // replies that still come find no client
  client.resuming = false;
  client.refused.reset();
  client.stream.reset();
  // Drop the held-back replies of a corked client. They would acknowledge changes of users that
  // have not reached the other nodes yet.
  if (client.corked) {
    client.corked = false;
    client.output.reset();
    client.span_size = 0;
  }
  if (Upstream* const upstream = client.owed.upstream()) upstream->pause_reading(false);
  client.owed.write_off();
  client.transaction.write_off();
  if (client.dedicated != nullptr) std::exchange(client.dedicated, nullptr)->close();
}

bool Losses::hears_errors(const Client& client) const {
  const Session& session = client.session;
  return session.errors_set ? session.errors_on_loss
                            : worker_.settings().listen[client.listener].on_loss == OnLoss::kError;
}

bool Losses::gets_error(const Client& client, uint16_t command, bool blocks) const {
  const bool asks_azimuth = command == static_cast<uint16_t>(CommandId::kAzimuth);
  return !blocks && (asks_azimuth || hears_errors(client));
}

bool Losses::ends(const Upstream& upstream, const Entry& entry, Canned canned) {
  Client* const client = worker_.client(entry.client);
  // Reconnecting does not help against a limit on connections, at Redis or at the primary's node.
  const bool limited = canned == Canned::kClusterDown && upstream.connector().turned_away();
  if (client == nullptr || !means_loss(canned) || limited) return false;
  if (gets_error(*client, entry.command, entry.topic == Topic::kBlocking)) {
    if (canned == Canned::kUncertain && entry.changes_data()) stop_writes(*client);
    return false;
  }
  canned == Canned::kClusterDown ? end_later(*client) : end(*client);
  return true;
}

void Losses::on_lost(const Upstream& upstream, const Entry& entry) {
  if (ends(upstream, entry, entry.canned)) return;
  Client* const client = worker_.client(entry.client);
  if (client != nullptr && entry.canned == Canned::kUncertain && entry.changes_data())
    ++client->extra().untold_losses;
}

bool Losses::ends_unknown(Client& client, uint16_t command, bool blocks) {
  if (gets_error(client, command, blocks) || is_full(worker_.backend().login().why_not_known()))
    return false;
  end_later(client);
  return true;
}

bool Losses::ends_for_lost_write(Client& client, uint16_t command) {
  if (worker_.settings().reads.on_lost_write == OnLostWrite::kError) return false;
  if (gets_error(client, command, false)) return false;
  end(client);
  return true;
}

bool Losses::is_notice_due(const Entry& entry) {
  Client* const client = worker_.client(entry.client);
  return client != nullptr && bears_notice(entry) &&
         worker_.backend().floors().owes_notice(*client);
}

bool Losses::intercept(Entry& entry, std::string& bytes) {
  Client* const client = worker_.client(entry.client);
  if (client == nullptr) return false;
  if (is_notice_due(entry) && worker_.backend().floors().take_notice(*client)) {
    if (ends_for_lost_write(*client, entry.command)) return true;
    entry.bound ? entry.abort_exec(Topic::kExecAfterLoss) : entry.answer_with(Canned::kLostFloor);
  } else if (!stops(*client, entry)) {
    return false;
  }
  bytes = entry.bound ? kDiscardRequest : "";
  return true;
}

bool Losses::stops(const Client& client, Entry& entry) {
  // Nothing of a transaction happens before its EXEC.
  const bool writes = entry.bound ? entry.topic == Topic::kExec : entry.write;
  const Interruption request{.repeatable = !writes, .behind_uncertain = client.behind_loss};
  if (entry.answered() || disposition_of(request) == Disposition::kResend) return false;
  if (defective(Defect::kRunsBehindUncertain)) return false;
  entry.bound ? entry.abort_exec(Topic::kExecBehindLoss) : entry.answer_with(Canned::kBehindLoss);
  return true;
}

void Losses::stop_writes(Client& client) {
  if (!client.behind_loss) client.extra().untold_losses = 0;
  client.behind_loss = true;
  client.extra().reads_behind_loss = kNotTold;
}

void Losses::on_told(Client& client) {
  uint32_t& untold = client.extra().untold_losses;
  if (untold != 0 && --untold != 0) return;
  client.extra().reads_behind_loss = kReadsBehindLossMax;
  on_dispatched(client);
}

void Losses::on_dispatched(Client& client) {
  uint16_t& reads = client.extra().reads_behind_loss;
  if (reads != kNotTold && !client.input && !client.wire.has_input()) reads = 0;
}

void Losses::on_new_input(Client& client) {
  uint16_t& reads = client.extra().reads_behind_loss;
  client.behind_loss = reads != 0;
  if (reads != 0 && reads != kNotTold) --reads;
}

void Losses::end(Client& client) {
  worker_.metrics().count_cut(CutReason::kUpstream);
  disown_requests(worker_, client);
  unpark(client);
  worker_.clients().close_when_flushed(client);
}

void Losses::end_later(Client& client) {
  worker_.metrics().count_cut(CutReason::kUpstream);
  disown_requests(worker_, client);
  leaving_.push_back(park(client, Wait::kLeaving));
}

void Losses::drop_gone(uint64_t away_ms) {
  // Spare clients that have hung up in a brief outage: a client that has only shut down its sending
  // side looks the same.
  if (away_ms < kAwayMsMin) return;
  worker_.clients().for_each([this](Client& each) {
    if (each.hung_up) worker_.clients().cut(each, CutReason::kClosed);
  });
}

void Losses::on_new_primary(const std::function<bool(Client&)>& has_changes_of) {
  worker_.clients().for_each([&](Client& each) {
    if (!each.extra_ || each.extra_->configured_ms == 0) return;
    if (!has_changes_of || !has_changes_of(each)) worker_.clients().close_when_flushed(each);
  });
}

void Losses::follow(const Target& before, const Target& now) {
  if (before.kind != TargetKind::kNone) last_primary_ = before;
  if (now.kind != TargetKind::kNone && !now.same_place(last_primary_)) on_new_primary({});
}

void Losses::on_tick() {
  // The rate is limited only while Redis is away; afterwards reconnecting clients are served.
  const auto away_ms = static_cast<uint64_t>(worker_.metrics().upstream_away_ms.get());
  drop_gone(away_ms);
  size_t most = away_ms != 0 ? kDisconnectedPerTickMax : leaving_.size();
  for (; most != 0 && !leaving_.empty(); --most) {
    Client* const client = worker_.parking().find(leaving_.front());
    leaving_.pop_front();
    if (client == nullptr) continue;
    unpark(*client);
    worker_.clients().close_when_flushed(*client);
  }
}

}  // namespace azimuth
