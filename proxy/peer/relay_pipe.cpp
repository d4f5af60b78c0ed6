#include "proxy/peer/relay_pipe.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "conf/limits.h"

namespace azimuth {

void Pipe::attach_connecting(int fd, const TlsTarget& tls) {
  connecting_ = true;
  socket_.open_dialed(loop_, fd, tls, this);
  update_poll();
}

void Pipe::attach_accepted(int fd, std::shared_ptr<const TlsContext> tls) {
  tune(fd, 0);
  connecting_ = tls != nullptr;
  socket_.open(loop_, fd, this);
  socket_->accept_tls(std::move(tls), nullptr);
  update_poll();
}

void Pipe::join(Stream& stream) {
  stream_ = &stream;
  update_poll();
}

// --- from the stream to the socket -------------------------------------------------------------

void Pipe::on_stream_data(const BlockRef& block, std::string_view bytes) { queue(block, bytes); }

void Pipe::queue(const BlockRef& block, std::string_view bytes) {
  if (broken_ || finished_ || bytes.empty()) return;
  queue_.append_shared(block, bytes);
  if (want_write_) queue_.settle();
  pause_when_full();
  on_queued();
}

void Pipe::queue_copy(std::string_view bytes) {
  if (broken_ || finished_ || bytes.empty()) return;
  queue_.append(bytes);
  pause_when_full();
  on_queued();
}

void Pipe::pause_when_full() {
  if (paused_ || stream_ == nullptr || queue_.size() <= stream_->first_window_bytes() / 4) return;
  paused_ = true;
  stream_->pause_reading(true);
}

void Pipe::flush() {
  if (finished_ || connecting_ || asking_ || want_write_ || broken_) return;
  if (is_stopped()) return update_poll();
  if (stream_ != nullptr && yields()) {
    queue_.settle();
    return update_poll();
  }
  while (!queue_.empty() || socket_->backlog() != 0) {
    iovec pieces[kIovecsMax];
    const int count = queue_.fill(pieces, kIovecsMax);
    if (!may_write()) return is_stopped() ? update_poll() : finish(StreamEnd::kRefused);
    const ssize_t n = count != 0 ? socket_->write(pieces, count) : socket_->flush();
    if (n < 0) {
      broken_ = true;  // what the other side has still said is read first; then its end
      queue_.consume(queue_.size());
      break;
    }
    if (n == 0) {
      want_write_ = count != 0 || socket_->backlog() != 0;
      queue_.settle();
      break;
    }
    written_ += static_cast<std::uint64_t>(n);
    queue_.consume(static_cast<std::size_t>(n));
  }
  if (ending_ && !want_write_) return finish(StreamEnd::kDone);
  if (paused_ && stream_ != nullptr && queue_.size() <= stream_->first_window_bytes() / 8) {
    paused_ = false;
    stream_->pause_reading(false);
  }
  update_poll();
}

void Pipe::on_stream_end(StreamEnd, std::uint64_t) {
  stream_ = nullptr;
  flush();  // what had come before the end, as far as it may go
  finish(StreamEnd::kDone);
}

void Pipe::end_when_written() {
  stream_ = nullptr;
  ending_ = true;
  flush();
  if (!want_write_) return finish(StreamEnd::kDone);
  if (!finished_) update_poll();
}

// --- from the socket to the stream -------------------------------------------------------------

void Pipe::on_poll(void* owner, int status, int events) {
  auto* self = static_cast<Pipe*>(owner);
  if (self->connecting_) {
    if (self->socket_->take_error(status) != 0) {
      self->on_not_connected(*self->socket_.wire());
      return self->finish(StreamEnd::kRefused);
    }
    self->connecting_ = false;
    self->on_connected();
    if (self->finished_) return;
    self->update_poll();
    return self->flush();
  }
  // A Redis that turns a connection away says why and closes, so the question meets a reset.
  if (status < 0 && self->asking_ && self->socket_->has_input()) self->on_readable();
  if (status < 0) return self->finish(StreamEnd::kDone);
  if ((events & Wire::kReadable) != 0) self->on_readable();
  if ((events & Wire::kWritable) != 0 && !self->finished_) {
    self->want_write_ = false;
    self->flush();
  }
}

void Pipe::ask(std::string_view request) {
  asking_ = true;
  // A fresh socket takes a few hundred bytes at once.
  const ssize_t n = finished_ ? 0 : socket_->write(request);
  if (n != static_cast<ssize_t>(request.size()) || socket_->backlog() != 0) {
    finish(StreamEnd::kRefused);
  }
}

void Pipe::let_pass() {
  asking_ = false;
  flush();
}

void Pipe::on_readable() {
  if (asking_ || !yields()) return read_now();
  kept_back_ = true;
  update_poll();
}

void Pipe::read_now() {
  if (stream_ == nullptr || connecting_ || withholds() || !socket_.is_open()) return;
  if (asking_) {
    const ssize_t n = socket_->read(scratch_.data(), scratch_.size());
    if (n == -EAGAIN) return;
    if (n <= 0) return finish(StreamEnd::kRefused);
    return on_answer({scratch_.data(), static_cast<std::size_t>(n)});
  }
  if (!may_read()) {
    kept_back_ = true;
    on_kept_back();
    return update_poll();
  }
  const std::size_t room = this->room();
  if (room == 0) {
    stream_full_ = true;
    stream_->await_room();
    on_stream_room();
    return update_poll();
  }
  const ssize_t n = socket_->read(scratch_.data(), room);
  if (n == -EAGAIN) return;
  if (n <= 0 && ahead_) {
    socket_.close();  // a later reset must not cost the bytes that wait
    broken_ = hung_up_ = true;
    return on_read_all();
  }
  if (n <= 0) return finish(StreamEnd::kDone);
  const std::string_view bytes(scratch_.data(), static_cast<std::size_t>(n));
  on_socket_bytes(bytes);
  if (finished_) return;
  if (must_withhold(bytes)) [[unlikely]] {
    withheld_ = bytes;
    update_poll();
    return on_withheld();
  }
  pass_on(bytes);
  if (!finished_) on_passed(bytes);
}

// How many bytes pass_on() takes now, up to one read.
std::size_t Pipe::room() const {
  if (ahead_ && ahead_->kept < ahead_->kept_max) return scratch_.size();
  return ahead_ && !ahead_->bytes.empty() ? 0 : std::min(stream_->room(), scratch_.size());
}

void Pipe::pass_withheld() {
  if (stream_ == nullptr) return;
  const std::string bytes = withheld_.substr(0, room());
  withheld_ = withheld_.substr(bytes.size());
  if (!bytes.empty()) pass_on(bytes);
  if (!bytes.empty() && !finished_) on_passed(bytes);
  if (!finished_) withholds() ? stream_->await_room() : update_poll();
}

// All of it, since what is not taken is kept by nobody; a reply with a hole in it would be worse
// than none.
void Pipe::pass_on(std::string_view bytes) {
  if (ahead_) [[unlikely]] {
    ahead_->kept += bytes.size();
    ahead_->bytes.append(bytes);
    return pass_ahead();
  }
  const iovec piece{const_cast<char*>(bytes.data()), bytes.size()};
  if (stream_->send(&piece, 1) != bytes.size() && !finished_) finish(StreamEnd::kDone);
}

void Pipe::read_ahead(std::atomic<std::uint64_t>& kept, std::uint64_t kept_max) {
  ahead_ = std::make_unique<Ahead>(Ahead{kept, kept_max, written_ + queue_.size()});
  on_stream_writable();
}

bool Pipe::hoards_room() const {
  return ahead_ && ahead_->ends && ahead_->kept >= ahead_->kept_max &&
         uv_now(loop_) - ahead_->passed_ms > kDeafMsMax;
}

void Pipe::end_when_passed() {
  ahead_->ends = true;
  ahead_->passed_ms = uv_now(loop_);
  pass_ahead();
}

void Pipe::pass_ahead() {
  if (stream_ == nullptr) return;
  OutQueue& bytes = ahead_->bytes;
  iovec pieces[kIovecsMax];
  const std::size_t n = stream_->send(pieces, bytes.fill(pieces, kIovecsMax));
  bytes.consume(n);
  ahead_->kept -= n;
  if (n != 0) ahead_->passed_ms = uv_now(loop_);
  if (!bytes.empty()) return stream_->await_room();
  if (ahead_->ends) finish(StreamEnd::kDone);
}

void Pipe::look_again() {
  kept_back_ = false;
  update_poll();
}

// Answers that are here already: each is one outcome less that nobody knows.
void Pipe::read_last_words() {
  while (stream_ != nullptr && !withholds() && !ahead_ && may_read()) {
    const std::size_t room = std::min(stream_->room(), scratch_.size());
    const ssize_t n = room == 0 ? 0 : socket_->read(scratch_.data(), room);
    if (n <= 0) return;
    const std::string_view bytes(scratch_.data(), static_cast<std::size_t>(n));
    if (must_withhold(bytes)) return;
    pass_on(bytes);
  }
}

void Pipe::on_stream_writable() {
  stream_full_ = false;
  on_stream_room();
  if (ahead_) pass_ahead();
  update_poll();
}

// --- the end -----------------------------------------------------------------------------------

void Pipe::hang_up() {
  if (!finished_ && !connecting_ && !midway() && !std::exchange(hung_up_, true)) socket_->hang_up();
}

void Pipe::finish(StreamEnd end) {
  if (finished_) return;
  finished_ = true;
  if (end == StreamEnd::kRefused && !connecting_ && !asking_) read_last_words();
  before_close();
  socket_.close();
  if (ahead_) ahead_->kept -= std::exchange(ahead_->bytes, OutQueue()).size();
  if (stream_ != nullptr) std::exchange(stream_, nullptr)->end(end, written());
  on_finished();
}

void Pipe::update_poll() {
  const bool read =
      !connecting_ && stream_ != nullptr && !stream_full_ && !kept_back_ && !withholds();
  const int events =
      (read ? Wire::kReadable : 0) | (connecting_ || want_write_ ? Wire::kWritable : 0);
  socket_.watch(events, on_poll);
}

// --- pipes for other threads -------------------------------------------------------------------

class CommandPipes::CommandPipe final : public Pipe {
 public:
  CommandPipe(uv_loop_t* loop, std::vector<char>& scratch, int fd) : Pipe(loop, scratch) {
    attach_accepted(fd, nullptr);
  }
  using Pipe::finished;
  using Pipe::join;

  // Redis closes the connection behind a backup, whose reader may not have caught up.
  void on_stream_end(StreamEnd, std::uint64_t) override { end_when_written(); }
  void on_stream_hold() override { finish(StreamEnd::kDone); }

 private:
  bool may_write() override { return true; }
};

CommandPipes::CommandPipes() = default;
CommandPipes::~CommandPipes() = default;

void CommandPipes::open(Links& links, int fd, const SocketAddress& address, std::string_view node,
                        std::uint64_t epoch, StreamKind kind) {
  if (closed_) {
    ::close(fd);
    return;
  }
  std::erase_if(pipes_, [](const auto& pipe) { return pipe->finished(); });
  scratch_.resize(kStreamTurnBytes);
  CommandPipe& pipe =
      *pipes_.emplace_back(std::make_unique<CommandPipe>(links.loop(), scratch_, fd));
  pipe.join(*links.open(address, node, kind, epoch, pipe));
}

void CommandPipes::close() {
  for (const auto& pipe : pipes_) pipe->finish(StreamEnd::kDone);
  pipes_.clear();
  closed_ = true;
}

}  // namespace azimuth
