// Lets another thread of this process talk to the primary's Redis: each pipe joins one end of a
// socket pair to a stream of commands. So that thread's writes pass the primary's lease like any
// client's (I2). A pipe ends with its socket or its stream, and at once at a hand-over.
// Owned by one worker.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "proxy/net/socket.h"
#include "proxy/peer/links.h"

namespace azimuth {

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
