// The frames of a link: a header of eight bytes (type, length in three bytes, stream; big-endian)
// and what belongs to the type. proxy/peer/frames.md has the table.
//
// Invariants: a reader keeps at most kLinkControlFrameBytesMax bytes, hands out DATA in pieces as
// they come, passes over frames of types that it does not know, and is done for good after a length
// that no frame may have. Fields that a newer release appends are skipped. Pure.
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/limits.h"
#include "conf/position.h"

namespace azimuth {

inline constexpr std::size_t kFrameHeaderBytes = 8;

// The releases of the protocol that this one speaks.
inline constexpr std::uint32_t kLinkVersionLeast = 1;
inline constexpr std::uint32_t kLinkVersionMost = 1;

enum class FrameType : std::uint8_t {
  kHello = 1,
  kOpen = 2,
  kOpened = 3,
  kData = 4,
  kWindow = 5,
  kHold = 6,
  kEnd = 7,
  kPing = 8,
  kPong = 9,
  kPacked = 10,  // plain text; all that follows it in its direction is packed (proxy/peer/pack.h)
  kPace = 11,    // how many microseconds each write is to wait; of the link
  kNote = 12,    // of a tunnel: how the sync goes on (health/replication/sync_choice.h)
  kQuorum = 13,  // how many replicas must hold a `quorum` write; of the link
  kAwait = 14,  // `quorum` writes are under way: SAFE is to come as soon as it changes; of the link
  kSafe = 15,   // how far enough voters hold the primary's history; of the link
  kKeys = 16,   // proofs of the cluster keys that the sender accepts (link.cpp); of the link
  kUnused = 17,  // so much credit is given back (stream_window.h)
};

// What a stream is for; said when it is opened.
enum class StreamKind : std::uint8_t {
  kCommands = 1,  // to the Redis of the far node, as long as it leads `epoch`: RESP both ways
  kTunnel = 2,    // the same, for replication: the far end of a tunnel
  kReads = 3,     // to the Redis of the far node, as long as it is a replica in `epoch`
  kQuestion = 4,  // to the far node itself: one question and its answer (questions.h)
};

// Why a stream ended.
enum class StreamEnd : std::uint8_t {
  kDone = 1,     // the other side closed it
  kRefused = 2,  // the far node does not lead that epoch (any more), or its Redis is away
  kLost = 3,  // the link broke: what had been sent may or may not have arrived (never on the wire)
};

struct HelloFrame {
  std::uint32_t version_least = kLinkVersionLeast, version_most = kLinkVersionMost;
  std::uint64_t boot = 0;
  std::string cluster, node, zone;
  std::uint32_t packs = 0;             // the formats of packing that its sender reads, as bits
  std::string region;                  // of a release that packs
  std::uint64_t window_bytes_max = 0;  // the most credit that it takes; 0: windows do not grow
  bool notes_async = false;            // its streams send kAsyncNote in front of `async` writes
};

struct OpenFrame {
  StreamKind kind = StreamKind::kCommands;
  std::uint64_t epoch = 0;
  std::string node;  // whom it is meant for; empty: whoever gets it
  // Its user speaks for many clients, and not for one that has it for itself. Releases before this
  // one do not say.
  bool shared = false;
};

// What a NOTE says in front of the END of a stream of commands or reads that would have been one
// more than that node serves.
inline constexpr std::string_view kTooManyNote = "peer_connections_max";

struct EndFrame {
  StreamEnd end = StreamEnd::kDone;
  std::uint64_t delivered = 0;
};

std::string encode(const HelloFrame& frame);
std::string encode(const OpenFrame& frame);
std::string encode(const EndFrame& frame);
// Of WINDOW, UNUSED, PACKED, PACE and QUORUM.
std::string encode_number(std::uint64_t value);
std::string encode_safe(Position safe);
std::optional<HelloFrame> decode_hello(std::string_view payload);
// A kind that this release does not know comes back as it is, to be refused.
std::optional<OpenFrame> decode_open(std::string_view payload);
std::optional<EndFrame> decode_end(std::string_view payload);
std::optional<std::uint64_t> decode_window(std::string_view payload);
std::optional<std::uint32_t> decode_packed(std::string_view payload);
// A delay that is longer than any setting makes it is cut.
std::optional<std::uint32_t> decode_pace(std::string_view payload);
std::optional<std::uint16_t> decode_quorum(std::string_view payload);
std::optional<Position> decode_safe(std::string_view payload);

// Writes a header to `to`, which has room for kFrameHeaderBytes. `size` <= kLinkFrameBytesMax.
void write_frame_header(char* to, FrameType type, std::uint32_t stream, std::size_t size);

struct FrameView {
  FrameType type;
  std::uint32_t stream;
  std::string_view bytes;  // valid until the reader's next step
};

class FrameReader {
 public:
  enum class Got : std::uint8_t {
    kNothing,  // everything is read
    kControl,  // a whole frame that is not DATA
    kData,     // the next bytes of a DATA frame, some or all
    kBad,      // a length that no frame may have
  };
  // Reads on from `p`, which it moves.
  Got next(const char*& p, const char* end, FrameView& out);

 private:
  bool read_header(const char*& p, const char* end);

  unsigned char header_[kFrameHeaderBytes] = {};
  std::size_t header_have_ = 0;
  std::size_t left_ = 0;  // of the payload
  std::string gathered_;  // of a control frame that came in pieces
  bool bad_ = false;
};

// The frames that a link gathers during one turn of the loop.
//
// Invariants: bytes() is always a run of whole frames. Consecutive data of one stream shares a DATA
// frame, up to kLinkFrameBytesMax.
class FrameWriter {
 public:
  void put(FrameType type, std::uint32_t stream, std::string_view payload) {
    char header[kFrameHeaderBytes];
    write_frame_header(header, type, stream, payload.size());
    bytes_.append(header, kFrameHeaderBytes);
    bytes_ += payload;
    last_data_at_ = kNoData;
  }

  // Appends the first `n` bytes of `pieces` as DATA. They stay in one frame if one can hold them.
  void put_data(std::uint32_t stream, const iovec* pieces, int count, std::size_t n) {
    std::size_t frame_left = 0;
    for (int i = 0; i < count && n != 0; ++i) {
      std::string_view piece(static_cast<const char*>(pieces[i].iov_base), pieces[i].iov_len);
      while (!piece.empty() && n != 0) {
        if (frame_left == 0) {
          frame_left = std::min(n, kLinkFrameBytesMax);
          announce_data(stream, frame_left);
        }
        const std::string_view part = piece.substr(0, frame_left);
        bytes_ += part;
        piece.remove_prefix(part.size());
        frame_left -= part.size();
        n -= part.size();
      }
    }
  }

  void clear() {
    bytes_.clear();
    last_data_at_ = kNoData;
  }
  // Frees the memory that is not in use.
  void shrink() { std::string(bytes_).swap(bytes_); }

  std::string_view bytes() const { return bytes_; }
  std::size_t size() const { return bytes_.size(); }
  bool empty() const { return bytes_.empty(); }

 private:
  static constexpr std::size_t kNoData = SIZE_MAX;
  std::size_t last_data_size() const { return bytes_.size() - last_data_at_ - kFrameHeaderBytes; }
  // Lengthens the last frame by `n` bytes, or begins a new one. The caller appends those bytes.
  void announce_data(std::uint32_t stream, std::size_t n) {
    if (last_data_at_ == kNoData || last_data_stream_ != stream ||
        last_data_size() + n > kLinkFrameBytesMax) {
      last_data_at_ = bytes_.size();
      last_data_stream_ = stream;
      bytes_.append(kFrameHeaderBytes, '\0');
    }
    write_frame_header(&bytes_[last_data_at_], FrameType::kData, stream, last_data_size() + n);
  }

  std::string bytes_;
  std::size_t last_data_at_ = kNoData;  // where the last frame starts, if it is DATA
  std::uint32_t last_data_stream_ = 0;
};

}  // namespace azimuth
