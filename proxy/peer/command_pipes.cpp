#include "proxy/peer/command_pipes.h"

#include <unistd.h>

#include "proxy/peer/relay_pipe.h"

namespace azimuth {

class CommandPipes::CommandPipe final : public Pipe {
 public:
  CommandPipe(uv_loop_t* loop, std::vector<char>& scratch, int fd) : Pipe(loop, scratch) {
    attach_accepted(fd, nullptr);
  }
  using Pipe::join;
  using Pipe::finished;

  void on_stream_open() override {}
  // Redis closes the connection behind a backup, whose reader may not have caught up.
  void on_stream_end(StreamEnd, std::uint64_t) override { end_when_written(); }
  void on_stream_hold() override { finish(StreamEnd::kDone); }

 private:
  bool may_write() override { return true; }
  bool may_read() override { return true; }
  void on_queued() override { flush(); }
  void on_finished() override {}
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
