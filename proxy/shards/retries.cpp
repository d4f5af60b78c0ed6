// Retries one client's calls in a Redis Cluster.
//
// A call has "bounced" if it was refused or lost, and waits to be resent.
#include "proxy/shards/retries.h"

#include <algorithm>
#include <bitset>
#include <unordered_map>
#include <utility>
#include <vector>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/redis/disposition.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// This many retries are sent without a delay, so that redirects are followed quickly. Further
// retries wait for a growing time.
constexpr uint32_t kPromptTries = 2;
constexpr uint64_t kRetryDelayMsMax = 100;
// During a failover, a server may learn of the old primary's demotion before the replica's
// promotion, and briefly see slots without an owner. So slots count as unserved only after
// hold_timeout_ms divided by this number.
constexpr uint64_t kGapsPerHold = 10;
constexpr std::string_view kOwnRefusal = "-CLUSTERDOWN azimuth: ";
constexpr std::string_view kSlotsDifferReply =
    "-CROSSSLOT azimuth: keys that are needed together are in different slots of the cluster, or "
    "the server's COMMAND does not say where they are\r\n";

std::string did_not_run(const std::string& why) {
  return std::string(kOwnRefusal) + why + "; the command did not run\r\n";
}

// Whether a server may have accepted this answered call for its slot. Redis reports NOPERM and a
// wrong arity before it checks the slot.
bool may_have_been_accepted(const Call& call) {
  return call.row != nullptr && !call.reply.starts_with(kOwnRefusal) &&
         !call.reply.starts_with("-NOPERM") && !call.reply.starts_with("-ERR wrong number");
}

// Whether a script's reply looks like a server's redirect or temporary refusal.
bool is_refusal(std::string_view reply) {
  const Transient transient = transient_of(reply, true);
  return redirect_of(reply).kind != Redirect::Kind::kNone ||
         (transient != Transient::kNone && transient != Transient::kNoReplicas);
}

// A script's call got the error `doubted`, and was resent without the script, which got `refusal`.
// Returns whether that shows that the first error came from the server rather than from the script.
// A redirect must be identical, except that ASK may have become MOVED. Other errors are confirmed
// by any refusal.
bool confirms(std::string_view refusal, std::string_view doubted) {
  const Redirect first = redirect_of(doubted), second = redirect_of(refusal);
  if (first.kind == Redirect::Kind::kNone || refusal == doubted) return true;
  return second.kind == Redirect::Kind::kMoved && second.slot == first.slot &&
         second.host == first.host && second.port == first.port;
}

std::string slot_name(const Call& call) { return "slot " + std::to_string(call.slot); }

}  // namespace

// Takes the call's slot from a redirect. Returns false if the call is tied to one server
// (`pinned`). Also returns false if an earlier redirect named another slot, which means that the
// keys span two slots.
bool Retries::learn_slot(Call& call, uint16_t slot) {
  if (call.pinned || std::exchange(call.slot_learnt, true)) return false;
  pipeline_.fences().leave(call);
  call.slot = slot;
  pipeline_.fences().enter(call);
  return true;
}

// A script can return an error that looks like the server's refusal. Resending the call without the
// script verifies where the error came from. That check is skipped for an error such as
// -CLUSTERDOWN if azimuth knows of an outage: the server might recover before the check, and the
// script would be blamed. A redirect is always verified, because azimuth's slot map may differ from
// the cluster's state when the script ran.
bool Retries::doubts(Call& call) {
  if (!call.writes || !is_script(*call.row) || !is_refusal(call.reply)) return false;
  const Transient refusal = transient_of(call.reply, true);
  const bool explained =
      refusal == Transient::kTryAgain
          ? call.asking
          : call.server->refusing.lasts(shards_.worker().now_ms()) || shards_.lost().any_lately();
  if (refusal != Transient::kNone && explained) return false;
  call.doubted = call.reply;
  calls_.set_reply(call, {});
  return true;
}

void Retries::on_answer(Call& call) {
  const std::string doubted = std::exchange(call.doubted, {});
  if (!is_refusal(call.reply)) {
    shards_.worker().metrics().count_error(ErrorKind::kRedis);
    calls_.set_reply(call, doubted);
  } else if (!confirms(call.reply, doubted)) {
    give_up(call, kUncertainReply, ErrorKind::kUncertain);
  } else {
    on_error(call, {});
  }
}

void Retries::on_error(Call& call, std::string_view queue_error) {
  using Kind = Redirect::Kind;
  Servers& servers = shards_.servers();
  const std::string error(queue_error.empty() ? call.reply : queue_error);
  // Redis 7.0 gives this error both for a deleted stream and for one that has migrated. A retry
  // tells them apart, because only a deleted stream then gives NOGROUP.
  constexpr std::string_view kStreamGone = "-UNBLOCKED the stream key no longer exists\r\n";
  if (call.unblocked && error.starts_with("-NOGROUP")) return calls_.set_reply(call, kStreamGone);
  if (call.blocks && error == kStreamGone) {
    call.unblocked = true;
    return bounce(call);
  }
  // A command for all primaries has reached a server that has become a replica. Keep the error as
  // the reply, since join_replicated() knows to ignore it.
  if (call.pinned && call.keyless && error.starts_with("-READONLY")) return;
  const Redirect redirect = redirect_of(error);
  const bool names_server = redirect.kind != Kind::kNone;
  const bool keys_unreadable =
      call.slot == Call::kNoSlot && has_flag(*call.row, kMovableKeys) && !is_script(*call.row);
  const bool guessed = has_flag(*call.row, kExtra) || call.queued != 0 || keys_unreadable;
  if (guessed && names_server && redirect.slot != call.slot && !learn_slot(call, redirect.slot)) {
    return calls_.set_reply(call, kSlotsDifferReply);
  }
  const Transient transient = transient_of(error, queue_error.empty() && is_script(*call.row));
  // -NOREPLICAS is not retried, because later reads would overtake the refused write. After a
  // failover, NewPrimaries prevents the error instead.
  const bool waits = transient != Transient::kNone && transient != Transient::kNoReplicas;
  if (names_server ? redirect.slot != call.slot : !waits) {
    shards_.worker().metrics().count_error(ErrorKind::kRedis);
    // Azimuth itself has already answered +QUEUED for each command. So if Redis refused to queue
    // one, EXEC's reply must carry that error. The exception is a refused MULTI, after which there
    // was no transaction to discard.
    const bool aborted = !queue_error.empty() && call.reply.starts_with("-EXECABORT") &&
                         call.queued > 1 && !error.starts_with("-UNCERTAIN");
    return calls_.set_reply(
        call, aborted ? "-EXECABORT Transaction discarded because of: " + error.substr(1) : error);
  }
  // Fail at once if slots have long been without an owner, because no failover will fix that.
  const uint64_t gap_ms = shards_.worker().settings().hold.timeout_ms / kGapsPerHold;
  const bool gap_lasts = servers.has_gap_for(gap_ms, shards_.worker().now_ms());
  if (gap_lasts && transient == Transient::kUnserved) {
    return calls_.set_reply(call, did_not_run(slot_name(call) + " is not served by any node"));
  }
  if (gap_lasts && transient == Transient::kClusterDown) {
    return calls_.set_reply(call,
                            did_not_run("the cluster is down, because some slots are not served "
                                        "(see cluster-require-full-coverage)"));
  }
  const bool refuses_slot = !names_server && transient != Transient::kTryAgain;
  if (refuses_slot && refuses_past_hold(*call.server, transient) && fails_at_once(call)) {
    return fail(call, to_string(call.server->endpoint) +
                          " has been refusing for longer than hold_timeout_ms (" +
                          std::string(error_text(error)) + ")");
  }
  Server* const to = names_server ? servers.named_by(redirect, *call.server) : nullptr;
  if (names_server) ++call.server->counts.redirects;
  if (call.blocks && shards_.worker().now_ms() > trouble_.due_ms + kStuckMsMax) {
    trouble_ = {};  // Time spent blocked at a server does not count towards hold_timeout_ms.
  }
  const bool asked = redirect.kind == Kind::kAsk && to != nullptr;
  call.asking = asked && !call.awaits_move;
  call.migrating = (call.migrating && !refuses_slot) || redirect.kind == Kind::kAsk ||
                   transient == Transient::kTryAgain;
  // The server that ASK names may not have begun importing the slot. It could then refuse one call
  // and accept the next, which would reorder them. So the first call is resent alone.
  call.probing = to == nullptr || asked;
  if (call.asking) call.server = to;
  if (redirect.kind == Kind::kMoved && to != nullptr) servers.move(call.slot, *to);
  if (!asked && transient != Transient::kTryAgain) shards_.doubt_map();
  bounce(call);
  if (call.blocks && error.starts_with("-UNBLOCKED"))
    pipeline_.connections().close_own();  // Redis is about to close this connection anyway.
}

bool Retries::refuses_past_hold(Server& server, Transient refusal) {
  const Worker& worker = shards_.worker();
  return server.refusing.outlasts(worker.settings().hold.timeout_ms, worker.now_ms()) ||
         shards_.lost().past_hold(server) ||
         (refusal == Transient::kClusterDown && shards_.lost().any_past_hold());
}

// Whether a failed call gets a plain error, instead of counting as lost, which may disconnect the
// client. Returns false for a blocking command, because job queue workers exit on errors but
// recover from a disconnect. Also returns false when no shard is left, because the client should
// then try another azimuth node.
bool Retries::fails_at_once(const Call& call) const {
  return client_.wait != Wait::kBlocked && !call.pinned &&
         !shards_.worker().backend().topology().vacant();
}

// Answers a call that did not run with an error. The client's other calls are unaffected (invariant
// I14).
void Retries::fail(Call& call, const std::string& why) {
  if (call.state == Call::State::kBounced) count_down(bounced_);
  call.state = Call::State::kAnswered;
  call.refused = true;
  call.lost = call.silent;  // With replies turned off, only a disconnect can report the failure.
  const bool full = call.server != nullptr && call.server->full;
  calls_.set_reply(call, did_not_run(full ? why + " (max number of clients reached)" : why));
  shards_.worker().metrics().count_error(ErrorKind::kClusterDown);
}

// Unlike a write's reply, the read's cannot wait for the successor's replicas instead: the former
// primary may have answered after the successor's first write.
bool Retries::rereads(Call& call) {
  if (call.writes || !pipeline_.account().lost_since(*call.server, call.answered_ns)) return false;
  // A scan's cursor is valid only at the server that issued it.
  if (call.reread || call.pinned || call.keyless || call.row->handling == Handling::kScan)
    return false;
  // The read must not see a write that the client has sent after it (invariant I7).
  for (const Call* later = call.next; later != nullptr; later = later->next) {
    const bool any_slot = later->keyless || later->slot == Call::kNoSlot;
    if (later->writes && (any_slot || later->slot == call.slot)) return false;
  }
  call.reread = true;
  call.asking = call.migrating = false;
  call.answered_ns = 0;
  bounce(call);
  pipeline_.mark_dirty();  // No reply will cause the retry.
  return true;
}

void Retries::on_shut_out(Call& call, std::string_view refusal) {
  if (!call.doubted.empty()) return on_lost(call, true, false);
  call.state = Call::State::kAnswered;
  redirected_ = true;
  call.refused = !call.pinned;
  calls_.set_reply(call, refusal);
}

void Retries::on_lost(Call& call, bool may_have_run, bool torn) {
  const bool doubted = !std::exchange(call.doubted, {}).empty();
  const Interruption request{.may_have_run = may_have_run || doubted,
                             .repeatable = !call.writes && !call.blocks && !torn,
                             .suspect = std::exchange(call.suspect, false) && may_have_run,
                             .tried = call.tried};
  call.tried = call.tried || request.suspect;
  if (disposition_of(request) == Disposition::kUncertain) {
    give_up(call, kUncertainReply, ErrorKind::kUncertain);
  } else if (call.server != nullptr && call.server->unreachable() &&
             shards_.lost().past_hold(*call.server) && fails_at_once(call)) {
    fail(call, to_string(call.server->endpoint) + ", which has " + slot_name(call) +
                   ", has been out of reach for longer than hold_timeout_ms");
  } else {
    call.asking = false;
    // Unlike a redirect, a lost connection lets later calls for the same key overtake this call.
    call.migrating = false;
    call.probing = true;
    bounce(call);
  }
}

void Retries::bounce(Call& call) {
  if (call.pinned && call.server != nullptr) {
    call.state = Call::State::kAnswered;
    call.refused = true;
    return calls_.set_reply(call,
                            did_not_run(to_string(call.server->endpoint) + " is not available"));
  }
  calls_.set_reply(call, {});
  call.state = Call::State::kBounced;
  ++bounced_;
  redirected_ = true;
}

void Retries::give_up(Call& call, std::string_view reply, ErrorKind kind) {
  if (call.state == Call::State::kBounced) count_down(bounced_);
  call.state = Call::State::kAnswered;
  call.lost = true;
  redirected_ = true;
  calls_.set_reply(call, reply);
  shards_.worker().metrics().count_error(kind);
}

void Retries::retry() {
  Worker& worker = shards_.worker();
  const uint64_t now_ms = worker.now_ms();
  if (now_ms < trouble_.due_ms) return;
  if (trouble_.since_ms == 0) trouble_.since_ms = now_ms;
  const uint64_t held_ms = now_ms - trouble_.since_ms;
  // Stop retrying for a client that has hung up. The client may repeat its writes on a new
  // connection, and the writes would then run twice.
  if (client_.hung_up && trouble_.tries > kPromptTries) {
    return worker.clients().cut(client_, CutReason::kClosed);
  }
  if (held_ms >= worker.settings().hold.timeout_ms && trouble_.tries >= kPromptTries) {
    for (Call* call = calls_.open(); call != nullptr; call = call->next) {
      if (call->state != Call::State::kBounced) continue;
      if (call->server != nullptr && !call->migrating) {
        call->server->refusing.outlasts(worker.settings().hold.timeout_ms, now_ms);
      }
      const char* const state = call->migrating ? " has been moving" : " has been out of reach";
      const std::string why = slot_name(*call) + state + " for longer than hold_timeout_ms";
      fails_at_once(*call) ? fail(*call, why)
                           : give_up(*call, did_not_run(why), ErrorKind::kClusterDown);
    }
    return;
  }
  give_up_overtaken();
  if (!defective(Defect::kOvertakingReadKept)) repeat_overtaking_reads();
  resend();
  trouble_.due_ms = now_ms;
  if (++trouble_.tries < kPromptTries) return;
  trouble_.due_ms += std::min(1 + held_ms / 2, kRetryDelayMsMax);
  shards_.wake_at(trouble_.due_ms, client_,
                  [](ClientContext& context) { context.pipeline.mark_dirty(); });
}

// Fails the bounced calls that can no longer run in order. For example, a server refuses one call,
// finishes loading, and accepts the next. Calls for a migrating slot are exempt, because those are
// refused key by key.
void Retries::give_up_overtaken() {
  std::vector<Call*> calls;
  for (Call* call = calls_.open(); call != nullptr; call = call->next) calls.push_back(call);
  std::bitset<kSlotCount + 1> ran, wrote;
  const Call* overtaken = nullptr;
  for (auto each = calls.rbegin(); each != calls.rend(); ++each) {
    Call& call = **each;
    if (call.state == Call::State::kBounced) {
      const bool passed = !call.migrating && (call.writes ? ran : wrote)[call.slot];
      if (disposition_of({.overtaken = passed}) == Disposition::kResend) continue;
      give_up(call, did_not_run("a later command for " + slot_name(call) + " has overtaken it"),
              ErrorKind::kClusterDown);
      overtaken = &call;
    } else if (may_have_been_accepted(call)) {
      ran.set(call.slot);
      if (call.writes) wrote.set(call.slot);
    }
  }
  if (overtaken == nullptr) return;
  log_warning("command_overtaken", {{"id", client_.id}, {"slot", overtaken->slot}});
}

// Repeats reads that ran out of order. Suppose that a client sends read A and then read B for one
// slot, and Redis bounces only A. Then A runs last, and B could return older data than A. So B is
// repeated, with two exceptions:
//   - The client has sent a write after B, which B must not see.
//   - A has a single key and got ASK. Later reads of that key get ASK too, so B read another key.
void Retries::repeat_overtaking_reads() {
  // For each slot, the reads that have overtaken a bounced read.
  std::unordered_map<uint16_t, std::vector<Call*>> behind_bounced;
  for (Call* call = calls_.open(); call != nullptr; call = call->next) {
    if (call->state == Call::State::kBounced) {
      if (!call->writes && (!call->asking || call->several_keys))
        behind_bounced.try_emplace(call->slot);
      continue;
    }
    const auto reads = behind_bounced.find(call->slot);
    if (reads == behind_bounced.end() || !may_have_been_accepted(*call)) continue;
    if (call->writes) {
      reads->second.clear();
    } else if (call->shows_data() && call->via != Via::kReplica && !call->pinned &&
               !call->reply.starts_with('-')) {
      reads->second.push_back(call);
    }
  }
  for (const auto& [slot, reads] : behind_bounced) {
    for (Call* const read : reads) {
      read->asking = false;
      read->answered_ns = 0;
      bounce(*read);
    }
  }
}

// Resends each slot's first bounced call, and the following ones that go to the same server.
void Retries::resend() {
  // The server to which each slot's calls were resent. Null holds back the slot's remaining calls.
  std::unordered_map<uint16_t, const Server*> destinations;
  bool behind_loss = loss_passed_;
  pipeline_.connections().on_resend();
  for (Call* call = calls_.open(); call != nullptr; call = call->next) {
    behind_loss = behind_loss || call->lost;
    if (call->state != Call::State::kBounced) continue;
    if (disposition_of({.repeatable = !call->writes, .behind_uncertain = behind_loss}) !=
        Disposition::kResend) {
      on_behind_loss(*call);
      continue;
    }
    Server* const to = call->asking ? call->server : shards_.servers().owner(call->slot);
    if (shards_.new_primaries().holds(*call, to)) {
      destinations[call->slot] = nullptr;
      pipeline_.mark_dirty();  // No reply will cause the next try.
      continue;
    }
    const auto [entry, first] = destinations.try_emplace(call->slot, to);
    const bool leaves = first || (to != nullptr && entry->second == to);
    if (std::exchange(call->probing, false) || !leaves) entry->second = nullptr;
    if (!leaves) continue;
    count_down(bounced_);
    shards_.worker().metrics().commands_resent.add();
    pipeline_.launch(*call);
  }
}

}  // namespace azimuth::shards
