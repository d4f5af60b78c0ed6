#include "proxy/data/recovery/refusals.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "conf/defects.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kAgainMsLeast = 5;
constexpr uint64_t kAgainMsMost = 100;
// Large requests wait longer, so that their tries do not keep the worker and Redis busy.
constexpr size_t kAgainBytesPerMs = 64 * kKiB;

// Whether the state on the client's own connection survives a second try of this request.
bool state_allows_retry(const Client& client, const Upstream& from, const Entry& entry) {
  const Session& session = client.session;
  const bool other_state = session.subscribed || session.tracking || client.redirected_to ||
                           client.opaque || client.keep_dedicated;
  // The client's last reply might not come before it has seen the earlier ones.
  if (&from != client.dedicated || other_state || client.awaits_answer()) return false;
  return client.transaction.allows_retry(entry, client.dedicated->transaction_log());
}

// The connection that refused may have closed. It need not have had the client's identity: SELECT
// and AUTH are asked on connections of other identities.
Upstream& connection_like(Pool& pool, Client& client, const Refused& refused) {
  if (refused.role == Role::kDedicated) {
    if (client.dedicated == nullptr) pool.lend(client).blocked() = refused.blocked;
    return *client.dedicated;
  }
  if (defective(Defect::kRepeatedAsAnother)) return pool.shared(*client.identity, refused.role);
  if (refused.identity == nullptr) return pool.login_judge();
  const Identity& identity = *refused.identity;
  return pool.shared(pool.identity_like(identity, identity.protocol, identity.db), refused.role);
}

// Whether a server has refused a write because it is a replica. Scripts and EXEC wrap that error in
// words of their own, which differ between versions.
bool is_readonly_refusal(const Reply& reply) {
  const std::string_view error = error_in(reply);
  if (!reply.entry.runs_script()) {
    return transient_of(error, false) == Transient::kNotPrimary &&
           error.find("READONLY") != error.npos;
  }
  return error.find("READONLY You can't write against") != error.npos ||
         error.find("Can not run script with write flag on readonly") != error.npos;
}

// Whether a busy primary has refused a read that a replica would have answered with a read lease.
// A long script ends the leases.
bool is_busy_refusal(const Client& client, const Reply& reply) {
  return client.lacks_lease() && reply.entry.anywhere && error_in(reply).starts_with("-BUSY ");
}

// For a reply whose request will not be repeated. A followed primary that steps down keeps its
// connections, but its -READONLY would tell the client that azimuth is a replica. So the request
// counts as lost (loss.h), unless the server has been `refusing` for longer than a failover takes.
void lose_if_demoted(Worker& worker, Outage& refusing, Reply& reply) {
  if (!worker.backend().topology().followed || reply.entry.dry_run || !is_readonly_refusal(reply))
    return;
  if (refusing.outlasts(worker.settings().hold.timeout_ms, worker.now_ms())) return;
  const bool began =
      reply.entry.runs_script() && !reply.entry.bound && reply.entry.topic != Topic::kTransaction;
  reply.entry.answer_with(began ? Canned::kUncertain : Canned::kNotSent);
  reply.text.clear();
}

}  // namespace

Refusals::Refusals(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

bool Refusals::holds(ClientRef ref) const {
  const Client* const client = any() ? worker_.client(ref) : nullptr;
  return client != nullptr && client->refused && !client->refused->replies.empty();
}

// Whether the reply is a refusal that is expected to end, and has not lasted too long.
bool Refusals::is_temporary(const Client& client, const Reply& reply) {
  if (reply.request.empty()) return false;
  const uint64_t timeout_ms = worker_.settings().hold.timeout_ms;
  const bool script = reply.entry.runs_script() && !reply.entry.bound;
  const Transient kind = transient_of(error_in(reply), script);
  if (kind == Transient::kLoading) {
    return loading_since_ms_ == 0 || worker_.now_ms() - loading_since_ms_ < timeout_ms;
  }
  const bool in_time =
      !client.refused || worker_.now_us() - client.refused->refused_us < timeout_ms * 1000;
  if (is_busy_refusal(client, reply)) return in_time;
  if (kind != Transient::kNotPrimary && kind != Transient::kNoReplicas) return false;
  // Redis closes the connection behind this one, and the client is to learn of that.
  if (reply.text.starts_with("-UNBLOCKED")) return false;
  // A single Redis is fenced or made a replica only by its operator, so that refusal is final.
  const bool followed = backend_.topology().followed;
  if (!followed && !worker_.process().link) return false;
  // A script is refused at its first write, and may have published something by then.
  if (script) return false;
  // Azimuth's own cluster replaces such a primary. A followed one may refuse for hours.
  if (followed && followed_refusing_.outlasts(timeout_ms, worker_.now_ms())) return false;
  return in_time;
}

bool Refusals::take(Upstream& from, Reply& reply) {
  Client* const client = worker_.client(reply.entry.client);
  if (client == nullptr) return false;
  if (const uint64_t epoch = backend_.topology().epoch; std::exchange(epoch_, epoch) != epoch) {
    followed_refusing_ = {};
  }
  const bool first = !client->refused || client->refused->replies.empty();
  if (first && !begin(from, *client, reply)) {
    lose_if_demoted(worker_, followed_refusing_, reply);
    return false;
  }
  keep(*client, std::move(reply));
  if (worker_.copy_budget().is_overdrawn(client->self.index)) {
    give_up(from, *client);
  } else if (client->refused->replies.size() == client->owed.count()) {
    settle(from, *client);
  }
  return true;
}

void Refusals::keep(Client& client, Reply reply) {
  const size_t bytes = sizeof reply + reply.text.size() + reply.request.size();
  reply.charge = CopyCharge(worker_.copy_budget(), client.self.index, bytes);
  client.refused->bytes += bytes;
  client.refused->replies.push_back(std::move(reply));
}

// True: `reply` is worth another try, and the client's replies are kept from now on.
bool Refusals::begin(Upstream& from, Client& client, const Reply& reply) {
  const Entry& entry = reply.entry;
  if (!entry.refused) client.refused.reset();  // left over from an earlier request
  const bool loads =
      !reply.request.empty() && transient_of(error_in(reply), false) == Transient::kLoading;
  if (loads && !loading()) loading_since_ms_ = worker_.now_ms();
  if (!is_temporary(client, reply) || (entry.pinned && !state_allows_retry(client, from, entry))) {
    return false;
  }
  // A client that is sending a large request is parked when that has arrived.
  if (!client.awaits_answer() && !client.stream) park(client, Wait::kDrain);
  if (!client.refused) {
    client.refused = std::make_unique<Refused>();
    client.refused->since_us = entry.start_us;
    client.refused->refused_us = worker_.now_us();
  }
  client.refused->due_ms = 0;
  client.refused->role = from.role();
  client.refused->identity = from.identity() ? from.identity()->shared_from_this() : nullptr;
  if (&from == client.dedicated) client.refused->blocked = client.dedicated->blocked();
  if (entry.bound) {  // the answered part of the transaction is outstanding again
    for (Reply& each : client.dedicated->transaction_log().take()) keep(client, std::move(each));
    client.owed.add(&from, static_cast<uint32_t>(client.refused->replies.size()));
  }
  clients_.push_back(client.self);
  return true;
}

// All of the client's replies are in.
void Refusals::settle(Upstream& from, Client& client) {
  Refused& refused = *client.refused;
  const auto temporary = [&](const Reply& each) { return is_temporary(client, each); };
  const size_t first = first_to_resend(refused.replies, temporary);
  for (size_t i = 0; i < first; ++i)
    lose_if_demoted(worker_, followed_refusing_, refused.replies[i]);
  if (first == refused.replies.size()) return let_go(from, client);
  const uint64_t age_ms = (worker_.now_us() - refused.refused_us) / 1000;
  const uint64_t delay_ms =
      std::clamp(age_ms / 4, kAgainMsLeast, kAgainMsMost) + refused.bytes / kAgainBytesPerMs;
  refused.due_ms = worker_.now_ms() + delay_ms;
  backend_.retry_in(delay_ms);
  if (&from != client.dedicated) client.owed.forget(&from);
  const auto end = refused.replies.begin() + static_cast<ptrdiff_t>(first);
  const std::vector<Reply> final(std::make_move_iterator(refused.replies.begin()),
                                 std::make_move_iterator(end));
  refused.replies.erase(refused.replies.begin(), end);
  for (const Reply& each : final) from.pass_on(each);
}

void Refusals::let_go(Upstream& from, Client& client) {
  const std::unique_ptr<Refused> refused = std::move(client.refused);
  for (const Reply& each : refused->replies) from.pass_on(each);
}

void Refusals::give_up(Upstream& from, Client& client) {
  for (Reply& each : client.refused->replies) lose_if_demoted(worker_, followed_refusing_, each);
  let_go(from, client);
}

void Refusals::on_tick() {
  const uint64_t now_ms = worker_.now_ms();
  for (const ClientRef ref : std::exchange(clients_, {})) {
    Client* const client = worker_.client(ref);
    if (client == nullptr || !client->refused || client->refused->replies.empty()) continue;
    // The client may be waiting for the kept replies before it sends the rest of its request.
    const bool sends = client->stream && client->wait == Wait::kNone;
    if (sends && client->dedicated != nullptr &&
        now_ms - client->stream->heard_ms > kDrainStallMsMax) {
      give_up(*client->dedicated, *client);
      continue;
    }
    const uint64_t due_ms = client->refused->due_ms;
    if (due_ms != 0 && due_ms <= now_ms && send_again(*client)) continue;
    clients_.push_back(ref);
    if (due_ms > now_ms) backend_.retry_in(due_ms - now_ms);
  }
}

// False: the connection has no room now.
bool Refusals::send_again(Client& client) {
  Upstream& to = connection_like(backend_.pool(), client, *client.refused);
  if (to.full()) return false;
  const uint32_t age_us = worker_.now_us() - client.refused->since_us;
  if (client.hung_up && age_us >= kAwayMsMin * 1000) {  // as in Losses::drop_gone
    client.close_after_flush = true;
    let_go(to, client);
    return true;
  }
  client.refused->bytes = 0;
  std::vector<Salvaged> requests;
  for (Reply& each : std::exchange(client.refused->replies, {})) {
    requests.push_back({each.entry, std::move(each.request)});
  }
  if (client.transaction.open()) to.send(own_entry(), {}, kDiscardRequest);
  reroute(backend_, Cause::kRefused, to, std::move(requests));
  return true;
}

}  // namespace azimuth
