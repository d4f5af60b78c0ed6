// The part of DedicatedUpstream that moves a subscriber in a switchover (switchover.md).
//
// For each subscriber (the connection's "owner"), azimuth opens a second connection, the "standby",
// to the next primary, the "successor". Azimuth reads the former primary's messages to the end, and
// then continues on the standby connection.
#include <utility>

#include "proxy/data/connections/dedicated_upstream.h"
#include "proxy/data/recovery/standby.h"
#include "proxy/data/worker.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// A client that subscribes only to invalidations may miss some, because it is told to drop its
// whole cache anyway.
bool only_hears_invalidations(Client& client) {
  const Subscriptions& has = client.extra().subscriptions;
  return client.redirected_to && has.count(PubsubFamily::kChannel) == 1 &&
         has.count(PubsubFamily::kPattern) + has.count(PubsubFamily::kShard) == 0 &&
         has.names(PubsubFamily::kChannel).contains("__redis__:invalidate");
}

// Whether Redis has received only a part of the oldest request. A QUIT would then land inside that
// request's value. `streams` says that the client is still sending the last request.
bool stops_inside_request(const RequestQueue& queue, HandOverHold& hand_over, bool streams) {
  return queue.begin() < queue.sent() && !hand_over.is_owed_reply(streams);
}

}  // namespace

// --- a subscriber's connection before the pause ------------------------------------------------

void DedicatedUpstream::on_stream_note(std::string_view payload) {
  if (!payload.starts_with(kSuccessorNote)) return Upstream::on_stream_note(payload);
  on_successor(payload.substr(kSuccessorNote.size()));
}

void DedicatedUpstream::on_own_successor(std::string_view node) {
  if (ready() && io_.wire() != nullptr && (node.empty() || !parked())) on_successor(node);
}

void DedicatedUpstream::on_successor(std::string_view node) {
  if (node.empty()) return stay();
  move_ = {};
  move_.successor = node;
  move_.epoch = ready() && io_.stream() != nullptr ? epoch_ : backend_.target().epoch;
  mark_dirty();
}

// Resumes work at the current primary after the switchover was abandoned.
void DedicatedUpstream::stay() {
  // If a failover has happened since the switchover was announced, the connection cannot stay with
  // its former primary.
  if (parked() && backend_.target().epoch > move_.epoch) return;
  move_ = {};
  unpark();
  if (std::exchange(socket_.reported_quiet, false)) io_.stream()->note(kGoesOnNote);
  if (!backend_.holding()) release();
}

bool DedicatedUpstream::needs_every_message() {
  return subscribed_ && owner() != nullptr && owner()->extra().subscriptions.any() &&
         !only_hears_invalidations(*owner());
}

// Whether the owner has confirmed subscriptions that must move to the successor.
bool DedicatedUpstream::moves() { return !move_.successor.empty() && needs_every_message(); }

// A standby copies the subscriptions, user, database, protocol and name when it is created. So the
// standby is created only after a pending change of that state has finished, and later changes are
// held for the successor.
void DedicatedUpstream::hold_change() {
  if (!move_.successor.empty() && subscribed_ && ready()) hold();
}

bool DedicatedUpstream::is_changing() {
  const auto sent = [this](const Entry& entry, uint64_t place) {
    const bool changes =
        entry.topic == Topic::kSubscribe || (subscribed_ && entry.topic == Topic::kSessionChange);
    return changes && place < queue_.fence();
  };
  return queue_.find(sent).index != queue_.size();
}

bool DedicatedUpstream::awaits_standby() {
  if (move_.successor.empty() || !ready()) return false;
  return move_.standby ? move_.standby->stage() == Standby::Stage::kOpening
                       : moves() || is_changing();
}

void DedicatedUpstream::tend_standby() {
  if (!move_.standby && moves() && ready() && !is_changing()) {
    const Session& session = owner()->session;
    std::string request;
    for (const auto& [bytes, names] : subscription_requests(true)) request += bytes;
    request += own_request({"HELLO", protocol_ == 3 ? "3" : "2", "SETNAME", session.name()});
    move_.standby = std::make_unique<Standby>(worker_, *this, *owner()->identity, move_.successor,
                                              std::move(request));
  }
  if (move_.standby) move_.standby->flush();
  if (io_.stream() != nullptr && !awaits_standby() && !std::exchange(move_.reported, true))
    io_.stream()->note(kStandsByNote);
}

// --- a subscriber's connection after the pause -------------------------------------------------

// A blocked or subscribed client keeps its stream to the former primary's node, because a reply or
// message may still arrive.
void DedicatedUpstream::leave_far_node() {
  if (owner() == nullptr) return Upstream::leave_far_node();
  if (moves() && stops_inside_request(queue_, hand_over_, unfinished().request))
    return lost("its node begins a switchover", true);
  if (!std::exchange(socket_.reported_quiet, true)) io_.stream()->hold();
}

void DedicatedUpstream::quit(const std::function<bool()>& in_time) {
  if (!ready() || io_.wire() == nullptr || !moves()) return;
  const bool sent = move_.standby && quiet() && !io_.full() &&
                    !stops_inside_request(queue_, hand_over_, unfinished().request) &&
                    std::cmp_equal(io_.wire()->write(kQuitRequest), kQuitRequest.size());
  sent&& in_time() ? park() : lost("the primary has moved", true);
}

// Continues on the standby once the successor is the primary. The connection to the former primary
// has already ended, and the client's requests wait in the queue.
void DedicatedUpstream::take_standby() {
  const Member* const primary = backend_.topology().primary_member();
  const bool follows = primary != nullptr && backend_.target().epoch > move_.epoch;
  const Standby::Stage stage = move_.standby->stage();
  if (stage == Standby::Stage::kFailed || (follows && primary->id != move_.successor))
    return backend_.losses().end(*owner());
  if (!follows || stage != Standby::Stage::kSubscribed) return;
  const Move move = std::exchange(move_, {});
  const Standby::Heard heard = move.standby->take_heard();
  take_connection(*move.standby);
  if (io_.stream() != nullptr) io_.stream()->set_user(*this);
  io_.begin_requests(io_.stream() != nullptr ? io_.stream()->sent() : 0, queue_.sent());
  positions_.want_stamps();
  on_greeting(Greeting::kAccepted, {});
  io_.pause(false);
  if (ready() && !heard.successor.empty()) on_successor(heard.successor);
  if (!ready() || heard.messages.empty()) return;
  const BlockRef block(Block::make(static_cast<uint32_t>(heard.messages.size())));
  on_stream_data(block, {block->data(), heard.messages.copy(block->data(), heard.messages.size())});
}

}  // namespace azimuth
