#include "tests/sim/os/socket.h"

#include <algorithm>
#include <utility>

#include "tests/sim/os/tcp.h"

namespace azimuth::sim {

// --- connecting ----------------------------------------------------------------------------------

void Socket::connect(Address remote) {
  remote_ = remote;
  tcp_.scheduler.after(latency(), [self = shared_from_this()] { self->knock(); });
}

void Socket::knock() {
  if (state_ != State::kConnecting) return;
  if (!tcp_.network.open(local_.machine, remote_.machine)) {
    return tcp_.scheduler.after(ms(200), [self = shared_from_this()] { self->knock(); });
  }
  const Tcp::Accept* const accept = tcp_.listener_at(remote_);
  if (accept == nullptr) return expect({Segment::Kind::kReset});

  const std::shared_ptr<Socket> other = tcp_.make_socket(remote_);
  other->remote_ = local_;
  other->state_ = State::kConnected;
  other->peer_ = weak_from_this();
  peer_ = other;
  for (Socket* end : {this, other.get()}) {
    // The window grows with the latency. Otherwise a distant connection would have almost no
    // throughput.
    const auto scale = static_cast<std::size_t>(1 + latency() / us(500));
    end->window_ = (std::size_t{4096} << tcp_.random.below(7)) * scale;
    end->choppiness_ = tcp_.random.chance(0.5) ? 0.02 : 0.4;
  }
  expect({Segment::Kind::kAccept});
  (*accept)(other);
}

Time Socket::latency() {
  if (local_.machine == remote_.machine) return tcp_.random.between(us(5), us(40));
  return tcp_.network.delay(remote_.machine, local_.machine);
}

// --- what the owner does -------------------------------------------------------------------------

int Socket::events() const {
  if (state_ == State::kConnecting) return 0;
  if (state_ != State::kConnected) return POLLIN | POLLOUT | POLLRDHUP | (error_ ? POLLERR : 0);
  return (arrived_ - read_ >= wake_bytes_ ? POLLIN : 0) | (ended_ ? POLLIN | POLLRDHUP : 0) |
         (room() > 0 ? POLLOUT : 0);
}

int Socket::take_error() { return std::exchange(error_, 0); }

ssize_t Socket::why_no_input() {
  if (ended_) return 0;
  return state_ == State::kConnecting || connected() ? -EAGAIN : -take_error();
}

void Socket::consume(std::size_t bytes) {
  const bool was_full = buffer_.size() - read_ >= window_;
  read_ += bytes;
  if (read_ > buffer_.size() / 2) {
    buffer_.erase(0, read_);
    arrived_ -= std::exchange(read_, 0);
  }
  if (!was_full) return;
  tcp_.scheduler.after(us(10), [writer = peer_] {
    if (const auto waiting = writer.lock()) waiting->changed();
  });
}

std::uint64_t Socket::delivered() const {
  const std::shared_ptr<Socket> reader = peer_.lock();
  return reader ? reader->received_ : 0;
}

std::size_t Socket::room() const {
  const std::shared_ptr<Socket> reader = peer_.lock();
  if (!reader || reader->state_ == State::kClosed) return window_;
  return reader->window_ - (reader->buffer_.size() - reader->read_);
}

ssize_t Socket::write(std::string_view bytes) {
  if (state_ == State::kConnecting) return -EAGAIN;
  if (!connected()) return error_ != 0 ? -take_error() : -EPIPE;
  if (bytes.empty()) return 0;
  Random& random = tcp_.random;
  std::size_t size = std::min(bytes.size(), room());
  if (size == 0) return -EAGAIN;
  if (size > tcp_.whole_bytes && random.chance(choppiness_ / 4)) size = 1 + random.below(size);
  tcp_.scheduler.note(bytes.substr(0, size));

  const std::shared_ptr<Socket> reader = peer_.lock();
  if (!reader || reader->state_ == State::kClosed) {
    expect({Segment::Kind::kReset});
  } else {
    reader->buffer_.append(bytes.substr(0, size));
    if (reader->on_peer_write) reader->on_peer_write(size);
    const std::size_t first = random.chance(choppiness_) ? random.below(size) : 0;
    if (first != 0) reader->expect({Segment::Kind::kData, first});
    reader->expect({Segment::Kind::kData, size - first}, first != 0 ? random.between(0, 300) : 0);
  }
  return static_cast<ssize_t>(size);
}

void Socket::close() {
  File::close();
  on_peer_write = nullptr;
  const State before = std::exchange(state_, State::kClosed);
  const std::shared_ptr<Socket> other = peer_.lock();
  if (!other || before == State::kClosed) return;
  const bool left_unread = buffer_.size() > read_;
  other->expect({left_unread ? Segment::Kind::kReset : Segment::Kind::kEnd});
}

void Socket::hang_up() {
  const std::shared_ptr<Socket> other = peer_.lock();
  if (other && connected()) other->expect({Segment::Kind::kEnd});
}

void Socket::abort() {
  if (const std::shared_ptr<Socket> other = peer_.lock(); other && connected()) {
    tcp_.network.open(local_.machine, remote_.machine) ? other->expect({Segment::Kind::kReset})
                                                       : other->break_off(Segment::Kind::kReset, 0);
  }
  error_ = ECONNRESET;
  state_ = State::kReset;
  changed();
}

void Socket::spare() {
  for (const std::shared_ptr<Socket>& end : {shared_from_this(), peer_.lock()}) {
    if (!end) continue;
    end->spared_ = true;
    end->bytes_until_cut_.reset();
  }
}

void Socket::vanish() {
  if (const std::shared_ptr<Socket> other = peer_.lock())
    other->break_off(Segment::Kind::kReset, seconds_of(2));
  close();
}

// --- what the network does -----------------------------------------------------------------------

void Socket::expect(Segment segment, Time extra) {
  if (broken_) return;
  const Time last = on_the_way_.empty() ? 0 : on_the_way_.back().due;
  segment.due = std::max(last, tcp_.scheduler.now() + latency()) + extra;
  on_the_way_.push_back(segment);
  await_front();
}

void Socket::break_off(Segment::Kind last, Time after) {
  if (broken_) return;
  on_the_way_.clear();
  expect({last}, after);
  broken_ = true;
}

void Socket::await_front() {
  if (on_the_way_.empty() || std::exchange(awaiting_, true)) return;
  tcp_.scheduler.at(on_the_way_.front().due, [self = shared_from_this()] { self->receive(); });
}

void Socket::receive() {
  const Time now = tcp_.scheduler.now();
  while (!on_the_way_.empty() && on_the_way_.front().due <= now) {
    Segment& front = on_the_way_.front();
    if (!tcp_.network.open(remote_.machine, local_.machine, front.bytes) &&
        state_ != State::kClosed) {
      front.due = now + ms(50);
    } else if (connected() && !std::exchange(front.queued, true)) {
      front.due = now + tcp_.network.queue(remote_.machine, local_.machine, front.bytes);
    }
    if (front.due > now) break;
    const Segment segment = front;
    on_the_way_.pop_front();
    if (state_ == State::kReset || state_ == State::kClosed) continue;
    if (segment.kind == Segment::Kind::kData) {
      receive_data(segment.bytes);
    } else if (segment.kind == Segment::Kind::kReset) {
      error_ = connected() ? ECONNRESET : ECONNREFUSED;
      state_ = State::kReset;
    } else {
      ended_ = segment.kind == Segment::Kind::kEnd;
      state_ = State::kConnected;
    }
  }
  awaiting_ = false;
  await_front();
  changed();
}

// Makes arriving bytes readable, and breaks the connection if the limit set by cut_after() is
// reached. After its own random delay, each end of a broken connection gets a reset or a FIN, since
// a middlebox may send either.
void Socket::receive_data(std::size_t bytes) {
  const std::size_t passed = std::min(bytes, bytes_until_cut_.value_or(bytes));
  arrived_ += passed;
  received_ += passed;
  if (!bytes_until_cut_ || (*bytes_until_cut_ -= passed) != 0) return;
  ++tcp_.cuts;
  for (const std::shared_ptr<Socket>& end : {shared_from_this(), peer_.lock()}) {
    const auto how = tcp_.random.chance(0.5) ? Segment::Kind::kReset : Segment::Kind::kEnd;
    if (end) end->break_off(how, tcp_.random.mostly_little(0, ms(5)));
  }
}

}  // namespace azimuth::sim
