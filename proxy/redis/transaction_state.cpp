#include "proxy/redis/transaction_state.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "conf/defects.h"
#include "conf/result.h"

namespace azimuth {
namespace {

// Whether the command has had no effect. A lost EXEC, DISCARD or UNWATCH has its effect, because
// the state has ended with the connection. A failed WATCH counts too: the client may rely on it.
bool is_void(const Entry& entry, bool error) {
  if (entry.opens_transaction()) return error;
  return error && !entry.answered() &&
         (entry.topic == Topic::kDiscard || entry.topic == Topic::kUnwatch ||
          !entry.bound);  // an EXEC behind a refused MULTI
}

// Opens a transaction in place of a lost one, so that the client's next commands are only queued.
Salvaged own_multi(ClientRef client) {
  Entry multi = own_entry();
  multi.client = client;
  multi.command = static_cast<uint16_t>(CommandId::kMulti);
  multi.topic = Topic::kBegin;
  multi.must_pass = true;
  return {multi, "*1\r\n$5\r\nMULTI\r\n"};
}

}  // namespace

void TransactionState::View::apply(Change change) {
  if (change == Change::kOpen) multi = Held::kYes;
  if (change == Change::kWatch && watch == Held::kNo) watch = Held::kYes;
  if (change == Change::kLostWatch) watch = Held::kLost;
  if (change == Change::kUnwatch) watch = Held::kNo;
  if (change == Change::kEnd) multi = watch = Held::kNo;
}

TransactionState::Change TransactionState::change_of(const Entry& entry) {
  switch (entry.topic) {
    case Topic::kBegin:
      if (entry.opens_transaction()) return Change::kOpen;
      return entry.answered() ? Change::kLostWatch : Change::kWatch;
    case Topic::kLateWatch:
      return Change::kLostWatch;
    case Topic::kUnwatch:
      return Change::kUnwatch;
    case Topic::kExec:
    case Topic::kDiscard:
    case Topic::kExecLost:
    case Topic::kExecBroken:
    case Topic::kExecAfterLoss:
    case Topic::kExecBehindLoss:
    case Topic::kUncounted:
      return Change::kEnd;
    default:
      return Change::kNone;
  }
}

Topic TransactionState::topic_of(Handling command) const {
  if (!open()) {
    if (command == Handling::kMulti || command == Handling::kWatch) return Topic::kBegin;
    // The command that is expected to end the watch may yet be refused.
    const bool may_watch = watches_ != 0 || confirmed_.watch != Held::kNo;
    return command == Handling::kUnwatch && may_watch ? Topic::kUnwatch : Topic::kNone;
  }
  if (command == Handling::kDiscard) return Topic::kDiscard;
  if (command != Handling::kExec) return Topic::kNone;
  if (expected_.multi == Held::kLost) return Topic::kExecBroken;
  return expected_.watch == Held::kLost ? Topic::kExecLost : Topic::kExec;
}

bool TransactionState::allows_retry(const Entry& refused, const TransactionLog& log) const {
  // A reply to WATCH must not wait among refusals, where it could outlast its connection.
  if (!refused.bound) return !open() && settled();
  // Redis forgets the watched keys when it aborts a transaction.
  return !watching() && !watched() && log.complete();
}

void TransactionState::on_sent(Handling command) {
  if (command == Handling::kMulti) {
    queued_ = 0;
    writes_ = false;
    expected_.apply(Change::kOpen);
  } else if (command == Handling::kWatch) {
    ++watches_;
    expected_.apply(Change::kWatch);
  } else {
    ++endings_;
    expected_.apply(command == Handling::kUnwatch ? Change::kUnwatch : Change::kEnd);
  }
}

void TransactionState::on_reply(const Entry& entry, bool error) {
  const Change change = change_of(entry);
  if (change == Change::kNone) return;
  if (!is_void(entry, error)) confirmed_.apply(change);
  if (change == Change::kWatch || change == Change::kLostWatch) {
    AZIMUTH_CHECK(watches_ != 0);
    --watches_;
  } else if (change != Change::kOpen) {
    AZIMUTH_CHECK(endings_ != 0);
    --endings_;
  }
  // Nothing is left that could end the confirmed watch.
  if (!ending() && expected_.watch < confirmed_.watch) expected_.watch = confirmed_.watch;
}

void TransactionState::write_off() {
  endings_ = watches_ = 0;
  confirmed_ = expected_;
}

void TransactionState::on_lost() {
  if (confirmed_.watch == Held::kYes && !defective(Defect::kWatchForgotten))
    confirmed_.watch = Held::kLost;
}

std::optional<TransactionState::Recovery> TransactionState::recover(
    ClientRef client, std::span<const Reply> begun, std::vector<Salvaged> unanswered,
    bool hears_errors) {
  const bool inside = begins_inside(unanswered), broken = inside && begun.empty();
  if (std::ranges::any_of(unanswered, is_gap) || (broken && !hears_errors)) return std::nullopt;
  Recovery recovery;
  std::vector<Salvaged>& requests = recovery.requests;
  if (inside) {
    for (const Reply& each : begun) requests.push_back({each.entry, each.request});
    if (defective(Defect::kQueuedForgotten) && requests.size() > 1) requests.pop_back();
    recovery.replayed = static_cast<uint32_t>(requests.size());
  }
  std::ranges::move(unanswered, std::back_inserter(requests));
  confirmed_.multi = broken ? Held::kLost : Held::kNo;
  expect(requests);
  if (broken) requests.insert(requests.begin(), own_multi(client));
  return recovery;
}

// Whether `requests`, or else the client's next ones, go on with a transaction whose MULTI is not
// among them. The confirmed view cannot tell, because that MULTI may have been lost, or resent.
bool TransactionState::begins_inside(std::span<const Salvaged> requests) const {
  for (const Salvaged& each : requests) {
    if (each.entry.answered() || !each.entry.bound) continue;
    if (each.entry.opens_transaction()) return false;
    if (each.entry.ends_transaction()) return true;
  }
  return open();
}

// Derives the expected view anew from the confirmed one, and turns each EXEC that must not run into
// a DISCARD. A loss costs the client its first watch, even if that WATCH is still unanswered.
void TransactionState::expect(std::span<Salvaged> requests) {
  expected_ = confirmed_;
  bool has_watched = watching();
  for (Salvaged& each : requests) {
    Entry& entry = each.entry;
    if (!entry.bound) continue;
    if (entry.begins() && !entry.opens_transaction() && !std::exchange(has_watched, true))
      entry.topic = Topic::kLateWatch;
    // The notice of a lost write is given only once, so it keeps its place.
    if (entry.is(CommandId::kExec) && !entry.answered() && entry.topic != Topic::kExecAfterLoss) {
      const Topic topic = topic_of(Handling::kExec);
      if (topic == Topic::kExecLost || topic == Topic::kExecBroken) {
        entry.abort_exec(topic);
        each.bytes = kDiscardRequest;
      }
    }
    expected_.apply(change_of(entry));
  }
}

}  // namespace azimuth
