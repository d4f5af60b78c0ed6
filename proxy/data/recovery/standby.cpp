#include "proxy/data/recovery/standby.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {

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

// `connector_` stays in State::kHandshake until the subscriber's DedicatedUpstream takes this
// connection over.
void Standby::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting != Greeting::kAccepted) return fail(reply);
  stage_ = Stage::kWaiting;
  if (Stream* const stream = io_.stream()) {
    stream->hold();  // the remote node holds further requests until it is elected primary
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
    if (frame.starts_with('>')) continue;  // skip the confirmations of SUBSCRIBE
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
