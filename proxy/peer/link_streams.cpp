// A link's streams: what their users say and hear, and the frames that carry it.
#include <algorithm>
#include <utility>

#include "conf/result.h"
#include "proxy/peer/link.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

ReceiveWindow first_window(StreamKind kind, bool opener) {
  if (kind == StreamKind::kTunnel) {
    return {kTunnelWindowBytes, opener ? Taker::kReplica : Taker::kRedis};
  }
  return {kStreamWindowBytes, opener ? Taker::kClient : Taker::kRedis};
}

LinkKind counted_as(StreamKind kind) {
  switch (kind) {
    case StreamKind::kCommands:
    case StreamKind::kQuestion:  // asked for a client's command
      return LinkKind::kCommands;
    case StreamKind::kReads:
      return LinkKind::kReads;
    case StreamKind::kTunnel:
      return LinkKind::kTunnels;
  }
  return LinkKind::kControl;
}

Instant loop_time(const Links& links) { return Instant{static_cast<std::int64_t>(links.now_ms())}; }

}  // namespace

// --- one end of a stream -----------------------------------------------------------------------

Stream::Stream(Link* link, std::uint32_t id, StreamKind kind, std::uint64_t epoch, StreamUser* user)
    : link_(link),
      user_(user),
      id_(id),
      kind_(kind),
      gone_(link == nullptr),
      epoch_(epoch),
      window_(first_window(kind, gone_ || link->opener())),
      credit_(gone_ ? 0 : window_.first()) {}

bool Stream::is_held() const {
  return !gone_ && link_->silence_.silent() && kind_ == StreamKind::kCommands;
}

bool Stream::has_heartbeat() const {
  return !gone_ && link_->up() && link_->timeouts_.has_heartbeat(link_->links_.now_ms());
}

std::size_t Stream::room() const {
  if (gone_ || credit_ == 0 || is_held()) return 0;
  const std::size_t used = turn_ == link_->turn_ ? turn_bytes_ : 0;
  // A handshake is written in one piece, however thin the line is.
  std::size_t share = sent_ == 0 ? kStreamTurnBytes : link_->share_.bytes();
  if (kind_ == StreamKind::kTunnel) share = kTunnelTurnBytes;
  return std::min({credit_, share - std::min(share, used), link_->room()});
}

std::size_t Stream::send(const iovec* pieces, int count) {
  // What a relay has just read of Redis: the number that judges it goes in front of it. Here, and
  // not where it is read, so that the frame takes nothing of the room for which it was read.
  const std::size_t room_before = room();
  if (!gone_ && kind_ == StreamKind::kCommands && !link_->opener_) {
    link_->links_.news().look_at_quorum();
  }
  std::size_t wanted = 0;
  for (int i = 0; i < count; ++i) wanted += pieces[i].iov_len;
  const std::size_t n = gone_ ? 0 : std::min(wanted, room_before);
  if (n != 0) {
    if (turn_ != link_->turn_) {
      turn_ = link_->turn_;
      turn_bytes_ = 0;
    }
    turn_bytes_ += n;
    credit_ -= n;
    sent_ += n;
    link_->put_data(*this, pieces, count, n);
    if (kind_ == StreamKind::kCommands && link_->opener_) link_->expect_answer();
  }
  if (n < wanted) await_room();
  return n;
}

void Stream::await_room() {
  if (gone_) return;
  waiting_ = true;
  if (credit_ != 0 && !is_held()) link_->starve(*this);
}

const std::string& Stream::peer_node() const { return link_->peer().node; }
bool Stream::notes_async() const { return link_->peer().notes_async; }

RoundTrip Stream::round_trip() const { return gone_ ? RoundTrip() : link_->timeouts_.slower(); }

std::uint64_t Stream::deadline_ms(std::uint64_t floor_ms) const {
  const Duration floor = milliseconds(static_cast<std::int64_t>(floor_ms));
  return static_cast<std::uint64_t>(round_trip().deadline_with_losses(floor).ms);
}

std::optional<std::uint16_t> Stream::quorum() const {
  return link_ != nullptr ? link_->news_.quorum : std::nullopt;
}

std::optional<Position> Stream::safe() const {
  return link_ != nullptr ? link_->news_.safe : std::nullopt;
}

void Stream::await_safe() {
  if (!gone_) link_->links_.news().await_safe(*link_);
}

void Stream::opened() {
  if (!gone_) link_->put_frame(FrameType::kOpened, id_, {});
}

void Stream::hold() {
  if (!gone_) link_->put_frame(FrameType::kHold, id_, {});
}

void Stream::note(std::string_view payload) {
  if (!gone_) link_->put_frame(FrameType::kNote, id_, payload);
}

void Stream::end(StreamEnd end, std::uint64_t delivered) {
  if (gone_) {
    user_ = nullptr;  // its link broke a moment ago: nobody is to be told any more
    return;
  }
  link_->put_frame(FrameType::kEnd, id_, encode(EndFrame{end, delivered}));
  // What the peer may have sent meanwhile is passed over, and no window counts it any more.
  // The allowance fades, so it is doubled: it covers the window for about nine seconds of traffic.
  if (link_->unpacking_ != nullptr) link_->unpacking_->allow(2 * window_.open());
  link_->forget(*this);
}

// --- frames out --------------------------------------------------------------------------------

std::size_t Link::room() const {
  const std::size_t used = plain_.size() + (channel_ != nullptr ? channel_->wire().size() : 0);
  return used >= kLinkOutBytesMax ? 0 : kLinkOutBytesMax - used;
}

void Link::put_data(Stream& stream, const iovec* pieces, int count, std::size_t n) {
  plain_.put_data(stream.id_, pieces, count, n);
  note_commands(stream);
  meter_.count_out(counted_as(stream.kind_), n);
  if (packing_ != nullptr) packing_->note(stream.kind_, links_.now_ms(), plain_.bytes(), n);
  mark_dirty();
}

void Link::put_frame(FrameType type, std::uint32_t stream, std::string_view payload) {
  if (dead()) return;
  plain_.put(type, stream, payload);
  meter_.count_out(LinkKind::kControl, kFrameHeaderBytes + payload.size());
  mark_dirty();
  if (!reading_stopped_ && up() && plain_.size() > kLinkAnswerBytesMax) {
    reading_stopped_ = true;
    update_poll();
  }
}

void Link::starve(Stream& stream) {
  if (stream.starved_) return;
  stream.starved_ = true;
  starving_.push_back(stream.id_);
  update_poll();
}

// Those that want room in the buffer get it in turn; who gets none now is first the next time.
void Link::feed_starved() {
  const std::vector<std::uint32_t> starving = std::exchange(starving_, {});
  auto next = starving.begin();
  for (; next != starving.end() && !dead() && room() != 0; ++next) {
    Stream* stream = find(*next);
    if (stream == nullptr) continue;
    stream->starved_ = false;
    if (std::exchange(stream->waiting_, false)) stream->user_->on_stream_writable();
  }
  if (dead()) return;
  starving_.insert(starving_.begin(), next, starving.end());
  update_poll();
}

// --- streams come and go -----------------------------------------------------------------------

Stream& Link::open(std::string_view node, StreamKind kind, std::uint64_t epoch, StreamUser& user,
                   bool shared) {
  AZIMUTH_CHECK(opener_ && !dead());
  if (streams_.empty()) timeouts_.on_first_stream(links_.now_ms());
  if (unfinished()) meant_ = node;
  const std::uint32_t id = ++last_id_;
  std::unique_ptr<Stream> stream(new Stream(this, id, kind, epoch, &user));
  Stream& opened = *stream;
  streams_.emplace(id, std::move(stream));
  links_.metrics().streams.add(1);
  if (kind == StreamKind::kTunnel) note_tunnel();
  put_frame(FrameType::kOpen, id, encode(OpenFrame{kind, epoch, std::string(node), shared}));
  return opened;
}

Stream* Link::find(std::uint32_t id) {
  if (last_found_ != nullptr && last_found_->id_ == id) return last_found_;
  const auto at = streams_.find(id);
  if (at == streams_.end()) return nullptr;
  last_found_ = at->second.get();
  return last_found_;
}

// The stream's memory stays until the turn is over: its user may be inside one of its calls.
void Link::forget(Stream& stream) {
  stream.gone_ = true;
  count_window(stream.window_.grown(), 0);
  if (last_found_ == &stream) last_found_ = nullptr;
  const auto at = streams_.find(stream.id_);
  AZIMUTH_CHECK(at != streams_.end());
  if (!opener_ && stream.kind_ == StreamKind::kCommands) --news_.command_streams;
  links_.bury(std::move(at->second));
  streams_.erase(at);
  links_.metrics().streams.add(-1);
  timeouts_.on_stream_closed(links_.now_ms());
}

// --- frames in ---------------------------------------------------------------------------------

void Link::consume(const BlockRef& block, const char* p, const char* end) {
  FrameView frame{};
  while (!dead()) {
    switch (reader_.next(p, end, frame)) {
      case FrameReader::Got::kNothing:
        return;
      case FrameReader::Got::kBad:
        return protocol_error("a frame longer than any");
      case FrameReader::Got::kControl:
        on_frame(frame);
        if (frame.type != FrameType::kPacked) break;
        return unpack({p, static_cast<std::size_t>(end - p)});
      case FrameReader::Got::kData:
        on_data(block, frame.stream, frame.bytes);
        break;
    }
  }
}

void Link::on_data(const BlockRef& block, std::uint32_t id, std::string_view bytes) {
  if (!up()) return protocol_error("DATA before HELLO");
  Stream* stream = find(id);
  if (stream == nullptr) {
    // On its way when this side closed the stream.
    if (id == 0 || id > last_id_) protocol_error("DATA on a stream that was never opened");
    return;
  }
  if (!stream->window_.admit(bytes.size())) return protocol_error("DATA beyond the window");
  note_commands(*stream);
  meter_.count_in(counted_as(stream->kind_), bytes.size());
  stream->user_->on_stream_data(block, bytes);
  stream->window_.on_given(bytes.size());
  if (stream->window_.refill_due()) stream->refill_window();
}

void Link::on_frame(const FrameView& frame) {
  links_.metrics().frames_in.add();
  meter_.count_in(LinkKind::kControl, kFrameHeaderBytes + frame.bytes.size());
  if (frame.type == FrameType::kHello) return on_hello(frame.bytes);
  if (!up()) return protocol_error("a frame before HELLO");
  if (frame.type == FrameType::kOpen) return on_open(frame.stream, frame.bytes);
  if (frame.type == FrameType::kPace) return links_.news().on_pace(*this, frame.bytes);
  if (frame.type == FrameType::kQuorum) return PrimaryNews::on_quorum(*this, frame.bytes);
  if (frame.type == FrameType::kAwait) return links_.news().on_await(*this);
  if (frame.type == FrameType::kSafe) return links_.news().on_safe(*this, frame.bytes);
  if (frame.type == FrameType::kPing) return put_frame(FrameType::kPong, 0, {});
  if (frame.type == FrameType::kPong) return timeouts_.on_pong(links_.now_ms());
  if (frame.type == FrameType::kPacked) return on_packed(frame.bytes);
  if (frame.type == FrameType::kKeys) {
    peer_proofs_ = frame.bytes;
    return;
  }
  Stream* stream = find(frame.stream);
  if (stream == nullptr) {
    if (frame.stream == 0 || frame.stream > last_id_) protocol_error("a stream never opened");
    return;
  }
  if (frame.type == FrameType::kOpened && opener_) return stream->user_->on_stream_open();
  if (frame.type == FrameType::kHold) return stream->user_->on_stream_hold();
  if (frame.type == FrameType::kNote) return stream->user_->on_stream_note(frame.bytes);
  if (frame.type == FrameType::kWindow) return on_window(*stream, frame.bytes);
  if (frame.type == FrameType::kUnused) return on_unused(*stream, frame.bytes);
  if (frame.type == FrameType::kEnd) on_end(*stream, frame.bytes);
}

void Link::pass_quorum_to_streams(std::uint16_t replicas) {
  std::vector<std::uint32_t> told;
  for (const auto& [id, stream] : streams_) {
    if (stream->kind_ == StreamKind::kCommands) told.push_back(id);
  }
  for (const std::uint32_t id : told) {
    Stream* const stream = dead() ? nullptr : find(id);
    if (stream != nullptr) stream->user_->on_stream_quorum(replicas);
  }
}

void Link::on_hello(std::string_view payload) {
  if (state_ != State::kGreeting) return protocol_error("HELLO twice");
  auto hello = decode_hello(payload);
  if (!hello) return protocol_error("a HELLO that makes no sense");
  peer_ = std::move(*hello);
  if (peer_.cluster != links_.settings().cluster) {
    return die(LinkFault::kForeign, "the peer belongs to the cluster " + peer_.cluster);
  }
  if (peer_.version_least > kLinkVersionMost || peer_.version_most < kLinkVersionLeast) {
    return die(LinkFault::kForeign, "no version of the protocol in common");
  }
  check_release();
  if (dead()) return;
  state_ = State::kUp;
  meet_peer();
  links_.on_link_up(*this);
  check_keys();  // the handshake may have begun before a key was retired
  if (dead()) return;
  if (links_.settings().psks.size() > 1) prove_keys();
  if (!plain_.empty()) mark_dirty();
  update_poll();
}

void Link::check_release() {
  if (links_.refused_.contains(peer_.boot))
    die(LinkFault::kForeign, "the peer runs a release before 0.5.0, and is refused");
}

void Link::on_open(std::uint32_t id, std::string_view payload) {
  const auto frame = decode_open(payload);
  if (opener_ || !frame || id <= last_id_) return protocol_error("an OPEN that makes no sense");
  last_id_ = id;
  const bool to_redis = frame->kind == StreamKind::kCommands ||
                        frame->kind == StreamKind::kTunnel || frame->kind == StreamKind::kReads;
  const bool served = to_redis ? links_.host_ != nullptr : frame->kind == StreamKind::kQuestion;
  const bool ours = frame->node.empty() || frame->node == links_.settings().node;
  if (!served || !ours || streams_.size() >= kStreamsPerLinkMax) {
    links_.metrics().relays_refused.add();
    return put_frame(FrameType::kEnd, id, encode(EndFrame{StreamEnd::kRefused, 0}));
  }
  std::unique_ptr<Stream> stream(new Stream(this, id, frame->kind, frame->epoch, nullptr));
  Stream& offered = *stream;
  offered.shared_ = frame->shared;
  streams_.emplace(id, std::move(stream));
  links_.metrics().streams.add(1);
  if (frame->kind == StreamKind::kTunnel) note_tunnel();
  if (frame->kind == StreamKind::kCommands) links_.news().on_commands_opened(*this);
  if (to_redis) {
    links_.host_->on_stream_offered(offered);
  } else {
    links_.answerer().accept(offered);
  }
  AZIMUTH_CHECK(offered.gone_ || offered.user_ != nullptr);
}

void Link::on_end(Stream& stream, std::string_view payload) {
  const auto frame = decode_end(payload);
  if (!frame) return protocol_error("an END that makes no sense");
  const bool lost = frame->end == StreamEnd::kLost;
  if (opener_ && !lost && frame->delivered > stream.sent_) {
    return protocol_error("an END that delivered more than was sent");
  }
  StreamUser* user = stream.user_;
  forget(stream);
  user->on_stream_end(frame->end, lost ? kDeliveredUnknown : frame->delivered);
}

// --- flow control, by the rules of stream_window.h ---------------------------------------------

void Stream::pause_reading(bool paused) {
  if (gone_) return;
  if (paused) return window_.pause(loop_time(link_->links_));
  const std::size_t grown = window_.grown();
  window_.resume(loop_time(link_->links_), link_->round_trip().smoothed());
  link_->count_window(grown, window_.grown());
  if (window_.refill_due()) refill_window();
}

void Stream::refill_window() {
  if (gone_) return;
  Links& links = link_->links_;
  const std::size_t grown = window_.grown();
  const std::size_t others = static_cast<std::size_t>(links.metrics().window_bytes.get()) - grown;
  const std::size_t widest = std::min<std::uint64_t>(
      widest_window(window_.taker(), window_.first(), others), link_->peer_.window_bytes_max);
  const std::size_t credit =
      window_.refill(loop_time(links), link_->round_trip().smoothed(), widest);
  link_->count_window(grown, window_.grown());
  link_->put_frame(FrameType::kWindow, id_, encode_number(credit));
}

void Link::on_unused(Stream& stream, std::string_view payload) {
  const auto credit = decode_window(payload);
  const std::size_t grown = stream.window_.grown();
  if (!credit || !stream.window_.shrink(*credit)) {
    return protocol_error("an UNUSED that makes no sense");
  }
  count_window(grown, stream.window_.grown());
}

void Link::count_window(std::size_t grown_before, std::size_t grown) {
  links_.metrics().window_bytes.add(static_cast<std::int64_t>(grown) -
                                    static_cast<std::int64_t>(grown_before));
}

// Credit costs the sender nothing: it takes from its user only what the link has room for.
void Link::on_window(Stream& stream, std::string_view payload) {
  const auto credit = decode_window(payload);
  if (!credit) return protocol_error("a WINDOW that makes no sense");
  const bool was_shut = stream.credit_ == 0;
  stream.credit_ += *credit;
  const bool grows = peer_.window_bytes_max != 0;
  if (stream.credit_ > (grows ? kTunnelWindowBytesMax : stream.window_.first())) {
    return protocol_error("a WINDOW too wide");
  }
  if (was_shut && stream.waiting_) starve(stream);
}

// Only the sender can make a window smaller while nothing flows.
void Link::give_back_credit(std::uint64_t now_ms) {
  if (now_ms - credit_looked_ms_ < kWindowUnusedMs) return;
  credit_looked_ms_ = now_ms;
  for (const auto& [id, stream] : streams_) {
    const std::uint64_t sent = stream->sent_ - std::exchange(stream->sent_before_, stream->sent_);
    const std::size_t unused = unused_credit(stream->credit_, stream->window_.first(), sent);
    if (unused == 0) continue;
    stream->credit_ -= unused;
    put_frame(FrameType::kUnused, id, encode_number(unused));
  }
}

}  // namespace azimuth
