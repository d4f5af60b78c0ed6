#include "proxy/data/switchover.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/dedicated_upstream.h"
#include "proxy/data/worker.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// How long a switchover waits for subscribers to connect to the successor. A node in another region
// needs about six round trips if it has no link there yet.
constexpr uint64_t kReadyMsMax = 1000;

template <class Visit>
void for_each_dedicated(Pool& pool, Visit visit) {
  pool.for_each([&](Upstream& each) {
    if (each.role() == Role::kDedicated) visit(static_cast<DedicatedUpstream&>(each));
  });
}

// A client that subscribes only to invalidations may miss some, because it is told to drop its
// whole cache anyway.
bool only_hears_invalidations(Client& client) {
  const Subscriptions& has = client.extra().subscriptions;
  return client.redirected_to && has.count(PubsubFamily::kChannel) == 1 &&
         has.count(PubsubFamily::kPattern) + has.count(PubsubFamily::kShard) == 0 &&
         has.names(PubsubFamily::kChannel).contains("__redis__:invalidate");
}

}  // namespace

// --- what the topology says --------------------------------------------------------------------

void Succession::on_topology(uint64_t step) {
  Worker& worker = backend_.worker();
  Relays* const relays = worker.peers().relays();
  if (relays == nullptr) return;
  const Topology& topology = backend_.topology();
  const bool leads = !topology.vacant() && topology.primary == topology.local && !topology.source;
  const bool was_elected = std::exchange(elected_, leads || topology.elected);
  relays->set_led_epoch(elected_ ? topology.epoch : 0);
  if (elected_ && !was_elected)
    for_each_dedicated(backend_.pool(), [](DedicatedUpstream& each) { each.tend_standby(); });
  // A node whose lease has lapsed still names its successor.
  const bool leads_on = topology.epoch == epoch_ && (elected_ || !topology.successor.empty());
  if (!successor_.empty() && !leads_on) step_down();
  if (!leads) return;
  if (topology.successor != successor_) {
    epoch_ = topology.epoch;
    announced_step_ = step;
    // The whole hand-over has to fit into both timeouts.
    const Settings& settings = worker.settings();
    ready_by_ms_ = worker.now_ms() + std::min<uint64_t>({kReadyMsMax, settings.hold.timeout_ms / 4,
                                                         settings.limits.drain_timeout_ms / 4});
    successor_ = topology.successor;
    relays->name_successor(successor_);
    for_each_dedicated(backend_.pool(),
                       [&](DedicatedUpstream& each) { each.on_own_successor(successor_); });
  }
  if (successor_.empty() || topology.holding) announced_step_ = 0;
}

// Sends QUIT for the subscribers. If this Redis already replicates from the successor, the QUIT is
// too late, because a message may have arrived through both servers.
void Succession::step_down() {
  Worker& worker = backend_.worker();
  const auto in_time = [&] { return worker.process().synced_epoch <= epoch_; };
  successor_.clear();
  announced_step_ = 0;
  worker.peers().relays()->quit_subscribers(in_time);
  for_each_dedicated(backend_.pool(), [&](DedicatedUpstream& each) { each.quit(in_time); });
}

void Succession::check_ready() {
  Worker& worker = backend_.worker();
  const auto waits = [](Upstream& each) {
    return each.role() == Role::kDedicated &&
           static_cast<DedicatedUpstream&>(each).awaits_standby();
  };
  const bool ready =
      !worker.peers().relays()->awaits_subscribers() && !backend_.pool().any_of(waits);
  if (ready || worker.now_ms() >= ready_by_ms_)
    worker.process().worker_quiet(worker.index(), std::exchange(announced_step_, 0));
}

// --- a subscriber's connection before the pause ------------------------------------------------

// A subscriber opens a standby connection to the successor, reads the former primary's messages to
// the end, and then continues on the standby connection.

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

// The switchover is abandoned.
void DedicatedUpstream::stay() {
  // If a failover has followed, the connection cannot stay with its former primary.
  if (parked() && backend_.target().epoch > move_.epoch) return;
  move_ = {};
  unpark();
  if (std::exchange(reported_quiet_, false)) io_.stream()->note(kGoesOnNote);
  if (!backend_.holding()) release();
}

bool DedicatedUpstream::needs_every_message() {
  return subscribed_ && owner() != nullptr && owner()->extra().subscriptions.any() &&
         !only_hears_invalidations(*owner());
}

// Whether the owner has confirmed subscriptions that must move to the successor.
bool DedicatedUpstream::moves() { return !move_.successor.empty() && needs_every_message(); }

// A standby copies the subscriptions, user, database, protocol and name when it is created. So it
// is created only after a pending change has finished, and later changes are held for the
// successor.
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

void DedicatedUpstream::quit(const std::function<bool()>& in_time) {
  if (!ready() || io_.wire() == nullptr || !moves()) return;
  const bool sent = move_.standby && quiet() && !io_.full() &&
                    std::cmp_equal(io_.wire()->write(kQuitRequest), kQuitRequest.size());
  sent&& in_time() ? park() : lost("the primary has moved", true);
}

// The former connection has ended, and the client's requests wait in the queue.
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
  choose_copies();
  positions_.want_stamps();
  on_greeting(Greeting::kAccepted, {});
  io_.pause(false);
  if (ready() && !heard.successor.empty()) on_successor(heard.successor);
  if (!ready() || heard.messages.empty()) return;
  const BlockRef block(Block::make(static_cast<uint32_t>(heard.messages.size())));
  on_stream_data(block, {block->data(), heard.messages.copy(block->data(), heard.messages.size())});
}

// --- the standby -------------------------------------------------------------------------------

Standby::Standby(Worker& worker, Upstream& home, Identity& identity, std::string node,
                 std::string request)
    : ServerConnection(worker, &identity),
      home_(home),
      kept_identity_(identity.shared_from_this()),
      node_(std::move(node)),
      unsent_(std::move(request)) {
  protocol_ = 3;  // a RESP2 subscriber may not send HELLO
}

Standby::~Standby() {
  end_turn();
  io_.close();
}

void Standby::mark_dirty() { worker_.backend().pool().mark_dirty(home_); }

void Standby::fail(std::string_view why) {
  log_info("subscriber_not_moved", {{"successor", node_}, {"reason", why}});
  stage_ = Stage::kFailed;
  place_.reset();
  end_turn();
  io_.close();
  connector_.close();
  mark_dirty();
}

void Standby::on_stream_end(StreamEnd, uint64_t) {
  io_.on_stream_end();
  fail("the stream has ended");
}

void Standby::on_stream_open() {
  if (connector_.state() == Connector::State::kConnecting) start_handshake();
}

void Standby::on_stream_writable() {
  on_stream_open();
  mark_dirty();
}

void Standby::on_tick(uint64_t now_ms) {
  if (stage_ == Stage::kOpening) check_deadline(now_ms, true);
}

void Standby::dial() {
  Backend& backend = worker_.backend();
  if (!take_turn(backend.pool().connects())) return;
  if (node_ == worker_.settings().node.id)
    return dial_server(backend.redis_address(), backend.redis_endpoint());
  const std::vector<Member>& members = backend.topology().members;
  const auto member = std::ranges::find(members, node_, &Member::id);
  if (member == members.end()) return fail("it is not known here");
  start_deadline();
  io_.open(worker_.peers().links()->open(peer_address(member->peer), node_, StreamKind::kCommands,
                                         kNextEpoch, *this));
}

void Standby::start_handshake() {
  const std::optional<Handshake::Terms> terms = handshake_terms();
  if (!terms) return;
  Handshake handshake(*terms, std::nullopt);
  if (io_.stream() != nullptr && io_.stream()->room() < handshake.request().size())
    return io_.stream()->await_room();
  shake_hands(std::move(handshake));
}

// The connector stays in its handshake, which ends when the connection is taken over.
void Standby::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting != Greeting::kAccepted) return fail(reply);
  stage_ = Stage::kWaiting;
  if (Stream* const stream = io_.stream()) {
    stream->hold();  // the relay keeps what follows until its node is elected
  } else {
    place_ = worker_.process().lease.standbys.enter();
  }
  mark_dirty();
}

void Standby::flush() {
  if (connector_.idle()) return dial();
  if (stage_ != Stage::kWaiting) return;
  const bool may =
      worker_.backend().succession().elected() || defective(Defect::kSubscribedTooEarly);
  if (io_.stream() == nullptr && !may) return;
  if (const int error = io_.backlogged() ? io_.flush() : 0) return on_socket_error(error);
  while (!unsent_.empty()) {
    iovec piece{unsent_.data(), unsent_.size()};
    const ssize_t n = io_.write(&piece, 1);
    if (n <= 0) return n < 0 ? on_socket_error(n) : void();
    unsent_.erase(0, static_cast<size_t>(n));
  }
}

// --- what Redis says to the standby ------------------------------------------------------------

void Standby::on_readable() {
  const ReceiveBuffer::Space space = worker_.receive_buffer().space();
  const ssize_t n = io_.wire()->read(space.data, space.size);
  if (n > 0) return receive({space.data, static_cast<size_t>(n)});
  if (n != -EAGAIN) fail("closed by redis");
}

void Standby::receive(std::string_view bytes) {
  const char *p = bytes.data(), *const end = p + bytes.size();
  while (p != end && stage_ == Stage::kOpening) p = consume_handshake(p, end);
  while (p != end && stage_ == Stage::kWaiting) {
    bool whole = false;
    const size_t taken = cursor_.feed(p, static_cast<size_t>(end - p), whole);
    frame_.append(std::exchange(p, p + taken), taken);
    if (cursor_.failed()) return fail("the peer does not speak RESP");
    if (!whole) continue;
    cursor_.reset();
    const std::string frame = std::exchange(frame_, {});
    if (frame.starts_with('>')) continue;  // a confirmation
    if (frame.starts_with('-')) return fail(frame);
    if (frame.find("$7\r\nreplica\r\n") == frame.npos && !defective(Defect::kSubscribedTooLate))
      return fail("it was promoted first");
    stage_ = Stage::kSubscribed;
    place_.reset();
    io_.pause(true);
    mark_dirty();
  }
  if (stage_ == Stage::kSubscribed) heard_.messages.append(p, end);
}

void Standby::on_stream_note(std::string_view payload) {
  if (payload.starts_with(kSuccessorNote)) heard_.successor = payload.substr(kSuccessorNote.size());
}

}  // namespace azimuth
