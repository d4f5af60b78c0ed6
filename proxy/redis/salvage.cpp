#include "proxy/redis/salvage.h"

#include <algorithm>
#include <optional>
#include <unordered_set>
#include <utility>

#include "conf/limits.h"
#include "proxy/redis/disposition.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

using Left = RequestQueue::Left;

// What a logged command costs besides its bytes, in a vector that grows by doubling.
constexpr size_t kLoggedEntryBytes = 2 * sizeof(Entry);
// A command that has been blocked for this long has harmed no server, so its earlier losses are
// forgotten. Otherwise unrelated losses would add up while it waits for days.
constexpr uint64_t kHarmlessBlockMsMin = 60'000;

bool reads_keys(const Entry& entry) {
  const CommandRow* const row = entry.row();
  return row == nullptr || has_flag(*row, kReadonly) || entry.topic == Topic::kTransaction;
}

uint64_t age_ms_of(const Entry& entry, const SalvageRules& rules) {
  return (rules.now_us - entry.start_us) / 1000;
}

// How long Redis has sent nothing although it owed a client a reply. While a command blocks, Redis
// owes none.
uint64_t silent_ms_of(const std::vector<RequestQueue::Outstanding>& all,
                      const SalvageRules& rules) {
  for (const RequestQueue::Outstanding& each : all) {
    if (each.entry.injected || each.entry.answered()) continue;
    if (each.entry.topic == Topic::kBlocking) break;
    return std::min(age_ms_of(each.entry, rules), rules.unheard_ms);
  }
  return 0;
}

// Whether this read may have caused the loss of the primary by stalling it. A script counts even
// without a stall, because it may have crashed the server.
bool may_stall(const RequestQueue::Outstanding& request, uint64_t silent_ms,
               const SalvageRules& rules) {
  const Entry& entry = request.entry;
  const bool reads =
      entry.topic == Topic::kTransaction
          ? !entry.write
          : entry.row() != nullptr && repeatable(*entry.row(), entry.topic == Topic::kBlocking);
  if (request.left != Left::kWhole || !reads || entry.dry_run || entry.bound) return false;
  return entry.runs_script() || may_have_stalled(age_ms_of(entry, rules), silent_ms);
}

// Whether this is a read that can end Redis, by the memory for its reply or by a bug. Commands that
// Redis flags as fast hardly do, and are the most likely to be under way by chance.
bool may_end_redis(const Entry& entry) {
  if (!entry.repeatable || entry.dry_run || entry.bound || entry.topic == Topic::kBlocking)
    return false;
  const CommandRow* const row = entry.row();
  return (reads_keys(entry) || entry.runs_script()) && (row == nullptr || !has_flag(*row, kFast));
}

// Returns the part of the request's Interruption that says whether it has had enough tries.
Interruption tries_of(const RequestQueue::Outstanding& request, uint64_t silent_ms,
                      RequestQueue::Ending loss, const SalvageRules& rules) {
  const Entry& entry = request.entry;
  if (request.left == Left::kNothing) {
    // The read was set apart after its second run, and the server of that run has indeed ended.
    const bool spent = loss.redis_lost && entry.tried && entry.repeats > 1 && !rules.handed_over &&
                       may_end_redis(entry);
    return {.suspect = spent, .tried = spent};
  }
  const uint64_t blocked_ms = entry.topic == Topic::kBlocking ? age_ms_of(entry, rules) : 0;
  const bool stalls = may_stall(request, silent_ms, rules);
  // A read gets no second try if the primary was silent nearly long enough to cause the failover.
  // Commands that Redis flags as fast do, because they most likely just waited for another
  // connection's slow command. So do reads without a read lease, since a stall ends the leases.
  const bool caused_failover =
      stalls && rules.silence_ms_max && silent_ms >= *rules.silence_ms_max * 9 / 10 &&
      !has_flag(*entry.row(), kFast) && !(entry.anywhere && rules.lacks_lease(entry.client));
  // A command that has been blocked for a while meets every close, whatever the cause. If the
  // command is the cause, the next close comes at once.
  const bool breaks = loss.broken && blocked_ms < kStallMsMin;
  const bool dangerous = request.left == Left::kWhole && may_end_redis(entry);
  const bool suspect = rules.at_primary ? stalls || breaks : breaks && dangerous;
  // A server can take long to die, and its node may notice first. So a read's earlier run counts
  // however that one ended, as soon as this run may have ended a server. After the break of a
  // shared connection, the attempt to set the read apart will show whether it has.
  const bool may_have_ended =
      loss.redis_lost && (rules.at_primary ? !(loss.broken && rules.shared)
                                           : loss.broken || silent_ms >= kReplicaSilenceMsMax);
  const bool ends_another = dangerous && may_have_ended && entry.repeats != 0 && !rules.handed_over;
  return {.suspect = suspect || ends_another,
          .tried = entry.tried || caused_failover || ends_another,
          .repeats = rules.handed_over ? uint8_t{0} : entry.repeats};
}

bool left_whole(const std::vector<RequestQueue::Outstanding>& all, size_t index,
                const SalvageRules& rules) {
  return all[index].left == Left::kWhole && !(rules.last_streams && index + 1 == all.size());
}

// A write that was sent after a still unanswered MULTI is "unguarded": if Redis refused the MULTI,
// the write has run. Returns a flag per request, set from such a write to the end of its
// transaction.
std::vector<bool> find_unguarded(const std::vector<RequestQueue::Outstanding>& all,
                                 const SalvageRules& rules) {
  constexpr std::string_view kMulti = "*1\r\n$5\r\nMULTI\r\n";
  std::vector<bool> unguarded(all.size());
  bool awaits_multi = false, wrote = false;
  for (size_t i = 0; i < all.size(); ++i) {
    const Entry& entry = all[i].entry;
    if (entry.topic == Topic::kTransaction)
      unguarded[i] = entry.write && !entry.opened && all[i].left_bytes > kMulti.size();
    if (!entry.bound || entry.answered()) continue;
    awaits_multi = awaits_multi || entry.opens_transaction();
    unguarded[i] = wrote = wrote || (awaits_multi && entry.write && left_whole(all, i, rules));
    if (entry.ends_transaction()) awaits_multi = wrote = false;
  }
  return unguarded;
}

// Iterates backwards, because later requests decide about earlier ones. A transaction has not run
// unless its EXEC was sent completely, or one of its writes is unguarded. A read is not repeated if
// a later write of its client may have run, since the read might then show the effect of that later
// write.
std::vector<Disposition> dispositions_of(const std::vector<RequestQueue::Outstanding>& all,
                                         const std::vector<Interruption>& tries,
                                         const SalvageRules& rules) {
  const std::vector<bool> unguarded = find_unguarded(all, rules);
  std::vector<Disposition> dispositions(all.size());
  std::unordered_set<uint32_t> writes_later;
  bool executed = false;
  for (size_t i = all.size(); i-- > 0;) {
    const Entry& entry = all[i].entry;
    const bool may_have_run = unguarded[i] || left_whole(all, i, rules);
    if (unguarded[i] || entry.topic == Topic::kExec || entry.topic == Topic::kDiscard)
      executed = may_have_run;
    Interruption request = tries[i];
    request.may_have_run = may_have_run;
    request.has_copy = all[i].complete;
    if (entry.bound) {
      request.repeatable = !executed;
      request.has_copy = request.has_copy && rules.transactions;
    } else {
      request.repeatable = entry.repeatable;
      request.overtaken = writes_later.contains(entry.client.index) && reads_keys(entry);
    }
    dispositions[i] = disposition_of(request);
    const bool writes =
        (entry.write && !entry.bound) || entry.topic == Topic::kExec || unguarded[i];
    if (writes && may_have_run && !entry.answered()) writes_later.insert(entry.client.index);
  }
  return dispositions;
}

bool has_request(const Reply& reply) { return !reply.entry.answered() && !reply.request.empty(); }

// Returns the index of the MULTI whose transaction extends to replies[last]. Returns nothing unless
// the whole transaction is in `replies`, and is aborted or still open.
std::optional<size_t> unexecuted_transaction(std::span<const Reply> replies, size_t last) {
  const bool aborted =
      replies[last].entry.topic == Topic::kExec && replies[last].text.starts_with("-EXECABORT ");
  if (!aborted && last + 1 != replies.size()) return std::nullopt;
  for (size_t i = last + 1; i-- > 0;) {
    const Entry& entry = replies[i].entry;
    if (!entry.bound || !has_request(replies[i])) break;
    if (entry.opens_transaction() && replies[i].text.starts_with('+')) return i;
    if (entry.topic != Topic::kNone && !(aborted && i == last)) break;
  }
  return std::nullopt;
}

}  // namespace

std::vector<Salvaged> salvage(RequestQueue& queue, const SalvageRules& rules) {
  const RequestQueue::Ending loss = queue.ending();
  std::vector<RequestQueue::Outstanding> all = queue.take_all();
  const uint64_t silent_ms = silent_ms_of(all, rules);
  std::vector<Interruption> tries;
  tries.reserve(all.size());
  for (RequestQueue::Outstanding& each : all) {
    const bool blocked = each.entry.topic == Topic::kBlocking && each.left == Left::kWhole;
    if (blocked && age_ms_of(each.entry, rules) >= kHarmlessBlockMsMin) each.entry.repeats = 0;
    tries.push_back(tries_of(each, silent_ms, loss, rules));
  }
  const std::vector<Disposition> dispositions = dispositions_of(all, tries, rules);
  std::vector<Salvaged> salvaged;
  for (size_t i = 0; i < all.size(); ++i) {
    if (all[i].entry.injected) continue;
    Salvaged& each = salvaged.emplace_back();
    Entry& entry = each.entry = all[i].entry;
    if (entry.answered()) continue;
    if (dispositions[i] == Disposition::kResend) {
      each.bytes = std::move(all[i].bytes);
      each.unfinished = all[i].unfinished;
      entry.opened = false;
      entry.tried = entry.tried || tries[i].suspect;
      if (all[i].left != Left::kNothing && !rules.handed_over) ++entry.repeats;
    } else {
      entry.answer_with(dispositions[i] == Disposition::kUncertain ? Canned::kUncertain
                                                                   : Canned::kNotSent);
      each.lost = true;
    }
  }
  return salvaged;
}

size_t first_to_resend(std::span<const Reply> replies,
                       const std::function<bool(const Reply&)>& is_refusal) {
  size_t first = replies.size();
  for (size_t end = replies.size(); end != 0;) {
    const Reply& last = replies[end - 1];
    const std::optional<size_t> begin =
        last.entry.bound ? unexecuted_transaction(replies, end - 1) : end - 1;
    if (!begin) break;
    const std::span<const Reply> unit = replies.subspan(*begin, end - *begin);
    if (std::any_of(unit.begin(), unit.end(), is_refusal)) {
      first = *begin;
    } else if (!last.entry.bound && !(last.entry.repeatable && has_request(last))) {
      break;
    }
    end = *begin;
  }
  return first;
}

std::string without_script(std::string_view request) {
  std::vector<std::string_view> args = args_of(request);
  if (args.size() > 1) args[1] = {};
  return own_request(args);
}

void TransactionLog::swap(TransactionLog& other) noexcept {
  std::swap(entries_, other.entries_);
  std::swap(copies_, other.copies_);
}

void TransactionLog::note(RequestQueue& queue, char type) {
  const Entry& entry = queue.front();
  const bool opens = entry.opens_transaction();
  if (opens) clear();
  const bool belongs = opens || (complete() && entry.bound && entry.topic == Topic::kNone);
  if (!belongs || type != '+' || !queue.share_front(copies_)) return clear();
  entries_.push_back(entry);
  copies_.budget().take(entry.client.index, kLoggedEntryBytes);
}

void TransactionLog::clear() {
  for (const Entry& entry : entries_) {
    copies_.pop(entry);
    copies_.budget().give_back(entry.client.index, kLoggedEntryBytes);
  }
  entries_.clear();
}

std::vector<Reply> TransactionLog::take() {
  std::vector<Reply> replies;
  RequestCopies::Reader copies(copies_);
  for (Entry entry : entries_) {
    entry.silent = true;
    entry.must_pass = entry.opens_transaction();
    replies.push_back({entry, "+OK\r\n", std::string(copies.next(entry))});
  }
  clear();
  return replies;
}

}  // namespace azimuth
