// A socket and a stream, joined: what one brings, the other takes. Both ends of what crosses a link
// for Redis are made of it: a relay (far side) and a tunnel (near side).
//
// Invariants: reads from the socket no more than the stream takes at once, so at most one read
// is kept in that direction, unless read_ahead() allows more; of the other at most a window and a
// quarter waits for the socket (I8).
// Bytes that the stream brought go to the socket only after may_write() has said yes, asked right
// before each write, and the socket is read only after may_read() has; while an answer to ask() is
// awaited, nothing passes. Owned by one worker.
#pragma once

#include <uv.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/buffer.h"
#include "proxy/net/polled_socket.h"
#include "proxy/net/socket.h"
#include "proxy/peer/link.h"
#include "proxy/peer/links.h"

namespace azimuth {

class Pipe : public StreamUser {
 public:
  // Writes what waits for the socket.
  void flush();
  // Ends both sides.
  void finish(StreamEnd end);
  // Closes the sending side of the socket, if nothing waits for it. Its answers still pass.
  void hang_up();

  void on_stream_data(const BlockRef& block, std::string_view bytes) override;
  void on_stream_writable() override;
  void on_stream_end(StreamEnd end, std::uint64_t delivered) override;

 protected:
  // `scratch`: what the socket brings goes through it; shared by the pipes of one owner.
  Pipe(uv_loop_t* loop, std::vector<char>& scratch) : loop_(loop), scratch_(scratch) {}

  // The socket is the pipe's from now on. It is read when there is a stream, too.
  void attach_connecting(int fd, const TlsTarget& tls);
  // Until then, what the stream brings waits.
  void await_socket() { connecting_ = true; }
  void attach_accepted(int fd, std::shared_ptr<const TlsContext> tls);
  void join(Stream& stream);
  void queue(const BlockRef& block, std::string_view bytes);
  void queue_copy(std::string_view bytes);
  Stream* stream() const { return stream_; }
  bool connecting() const { return connecting_; }
  bool finished() const { return finished_; }
  // The socket has more to say than the stream takes now.
  bool stream_full() const { return stream_full_; }
  // Bytes of the stream that the socket has taken.
  std::uint64_t written() const { return ahead_ ? std::min(written_, ahead_->brought) : written_; }
  // Like on_stream_end(), but the socket stays open until it has taken all that the stream brought.
  void end_when_written();
  std::size_t queued_bytes() const { return queue_.size(); }
  // Reads the socket once, without an event and without asking yields().
  void read_now();
  // What is being written may have come to a halt in the middle of a word.
  bool midway() const {
    return !connecting_ &&
           (!queue_.empty() || want_write_ || (socket_.is_open() && socket_->backlog() != 0));
  }

  // Whether bytes may go to the socket at this moment; if not, the pipe is finished as refused,
  // unless it is_stopped() by then. And whether they may be taken from it; if not, they wait there
  // for look_again().
  virtual bool may_write() = 0;
  virtual bool may_read() { return true; }
  // Nothing more goes to the socket, but its answers still pass.
  virtual bool is_stopped() const { return false; }
  virtual void on_kept_back() {}
  void look_again();
  // True: the socket is neither written nor read, until flush() and look_again() are called.
  virtual bool yields() { return false; }
  // stream_full() has changed.
  virtual void on_stream_room() {}
  // Bytes from the socket, on their way into the stream.
  virtual void on_socket_bytes(std::string_view) {}
  // Whether those bytes must wait for pass_withheld(). The socket is not read meanwhile.
  virtual bool must_withhold(std::string_view) const { return false; }
  virtual void on_withheld() {}
  bool withholds() const { return !withheld_.empty(); }
  // Gives the stream as much of them as it takes. Call again in a later turn while withholds().
  void pass_withheld();
  // From now on the socket is read faster than the stream takes its bytes. `kept` counts the bytes
  // that wait, along with other memory, and must outlive the pipe. Reading ahead pauses while
  // `kept` is above `kept_max`. The socket's end leads to on_read_all(), and ends nothing.
  void read_ahead(std::atomic<std::uint64_t>& kept, std::uint64_t kept_max);
  bool reads_ahead() const { return ahead_ != nullptr; }
  virtual void on_read_all() {}
  // Call after on_read_all(). Ends both sides once the stream has taken all bytes.
  void end_when_passed();
  // Whether it keeps bytes that the stream has not taken for kDeafMsMax, while `kept` is used up.
  bool hoards_room() const;
  // The stream or read_ahead() has taken them, so a NOTE no longer takes their room.
  virtual void on_passed(std::string_view) {}
  virtual void on_connected() {}
  virtual void on_not_connected(const Wire&) {}
  // A question of our own, in front of all that passes; its answer goes to on_answer() instead of
  // the stream, until let_pass(). Right after the socket has connected.
  void ask(std::string_view request);
  virtual void on_answer(std::string_view) {}
  void let_pass();
  // There is something to flush().
  virtual void on_queued() { flush(); }
  // The pipe has finished, and its socket is about to be closed.
  virtual void before_close() {}
  // Both sides are gone; the owner frees the pipe, but not before this turn is over.
  virtual void on_finished() {}

 private:
  static void on_poll(void* owner, int status, int events);
  void on_readable();
  void read_last_words();
  std::size_t room() const;
  void pass_on(std::string_view bytes);
  void pass_ahead();
  void update_poll();
  void pause_when_full();

  uv_loop_t* loop_;
  std::vector<char>& scratch_;
  Stream* stream_ = nullptr;
  PolledSocket socket_;
  bool connecting_ = false;
  bool asking_ = false;
  bool want_write_ = false;
  bool kept_back_ = false;
  bool stream_full_ = false;  // the stream takes nothing now
  bool paused_ = false;       // the stream is to bring nothing now
  bool broken_ = false;  // the socket takes nothing any more, and may have something left to say
  bool ending_ = false;  // the stream is gone, and what it brought is still being written
  bool finished_ = false;
  bool hung_up_ = false;
  OutQueue queue_{OutQueue::kLongTailBytes};
  std::string withheld_;
  struct Ahead {
    std::atomic<std::uint64_t>& kept;
    std::uint64_t kept_max;
    std::uint64_t brought;  // by the stream. Bytes that are queued later are this node's own.
    OutQueue bytes{OutQueue::kLongTailBytes};
    std::uint64_t passed_ms = 0;  // when the stream last took any of them
    bool ends = false;
  };
  std::unique_ptr<Ahead> ahead_;
  std::uint64_t written_ = 0;
};

// Lets another thread of this process talk to the primary's Redis: each pipe joins one end of a
// socket pair to a stream of commands. So that thread's writes pass the primary's lease like any
// client's (I2). A pipe ends with its socket or its stream, and at once at a hand-over.
class CommandPipes {
 public:
  CommandPipes();
  ~CommandPipes();

  // Takes over `fd`, which must not block. `node` at `address` leads `epoch`; with kReads it is a
  // replica in that epoch.
  void open(Links& links, int fd, const SocketAddress& address, std::string_view node,
            std::uint64_t epoch, StreamKind kind = StreamKind::kCommands);
  // Ends all pipes, and opens no more. Call before the links close.
  void close();

 private:
  class CommandPipe;
  std::vector<char> scratch_;
  std::vector<std::unique_ptr<CommandPipe>> pipes_;
  bool closed_ = false;
};

}  // namespace azimuth
