// Moves bytes from one socket to another without copying them: splice(2), through a pipe.
//
// Used for the bodies of large values, which azimuth need not inspect. The kernel passes pages from
// one socket buffer to the other, whereas recv and send would copy each byte twice.
//
// Invariant: the pipe is empty between calls, so it belongs to no connection and closing it loses
// nothing. Bytes that the destination does not take at once are read back into a block, which the
// caller queues like any received bytes.
//
// Socket errors are not reported here; the next recv or send finds them. The caller falls back to
// recv and send while no descriptors are free for the pipe, and for good if splice is unsupported
// (EINVAL). The process must ignore SIGPIPE. Owned by one worker.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "conf/limits.h"
#include "proxy/base/buffer.h"
#include "proxy/net/files.h"

namespace azimuth {

class SplicePipe {
 public:
  // The size from which a value counts as bulky. If at least this many bytes of a value are still
  // to come, the connection's next value is probably large too. It then pays to read only the next
  // value's header with recv, and to splice its body. For smaller values, plain recv and send were
  // measured to be cheaper.
  static constexpr size_t kBulkyBytes = 192 * kKiB;

  struct Moved {
    size_t taken = 0;  // bytes read from the source; if 0, the caller should use recv
    size_t sent = 0;   // bytes written to the destination
    BlockRef rest;     // the bytes taken but not sent
    std::string_view rest_bytes() const {
      return rest ? std::string_view(rest->data(), taken - sent) : std::string_view();
    }
  };
  // Moves the available bytes, up to `most` and up to kSpliceBytesMax. Never blocks.
  Moved move(int from, int to, size_t most);

 private:
  bool open();

  std::optional<OwnedFd> write_end_, read_end_;
  bool unusable_ = false;
};

}  // namespace azimuth
