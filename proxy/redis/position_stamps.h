// Positions for a connection that cannot ask ROLE itself (I4).
//
// If its user may not, it asks HELLO in ROLE's place, which no ACL can forbid. When a reply to
// HELLO arrives, azimuth's own login asks ROLE on another connection to the same server
// (peer/position_asker.h). That answer is a stamp. The bytes wait for their stamp, and it then
// stands in for the reply to HELLO, so the rest of the connection sees no difference.
//
// Pub/sub messages and invalidations, both called messages here, wait for a stamp in the same way.
// It lies beyond all that was written before them.
//
// Invariants:
//   - A stamp stands in only for a HELLO whose reply had arrived before the stamp was asked for. So
//     it lies at or beyond all that was answered in front of that HELLO.
//   - It stands in only for a HELLO that was sent after the stamp's connection had answered once.
//     Both servers were then alive at one address at the same time, so they are one process.
//   - Bytes are passed on in the order in which they came.
// Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/base/buffer.h"

namespace azimuth {

// Counts the frames that need a stamp in a stream of bytes, wherever it is cut: replies to HELLO,
// and messages once they are wanted. It also counts data that looks like one, which costs a
// needless stamp and nothing else.
class FrameCount {
 public:
  static bool is_hello(std::string_view reply) { return reply.find(kHello) != reply.npos; }
  void count_messages() { counts_messages_ = true; }
  // Returns true if `bytes` have raised the count.
  bool feed(std::string_view bytes);
  uint64_t count() const { return hellos_ + messages_; }
  uint64_t hellos() const { return hellos_; }

 private:
  // The first character of each occurs only at its start.
  static constexpr std::string_view kHello = "$5\r\nproto\r\n";
  static constexpr std::string_view kMessage = "message\r\n";  // also of pmessage and smessage
  static constexpr std::string_view kInvalidation = "validate\r\n";

  uint64_t hellos_ = 0, messages_ = 0;
  bool counts_messages_ = false;
  size_t of_hello_ = 0, of_message_ = 0,
         of_invalidation_ = 0;  // bytes of each that the stream ends with
};

struct Stamp {
  uint64_t frames = 0;  // the FrameCount before it was asked for
  // Changes when the asking connection is replaced, or the server begins to replicate anew. 0: the
  // server was not reached.
  uint64_t series = 0;
  std::string text;  // the reply to ROLE or INFO replication, or an error
};

// The NOTEs of a stream whose far node does the asking. An older release ignores a wish.
inline constexpr std::string_view kStampsWantedNote = "stamps wanted";
inline constexpr std::string_view kStampsFollowNote = "stamps follow";
inline constexpr std::string_view kMessageStampsWantedNote = "message stamps wanted";
inline constexpr std::string_view kMessageStampsFollowNote = "message stamps follow";
// At most kLinkControlFrameBytesMax bytes: a long list of replicas loses its end.
std::string encode(const Stamp& stamp);
// Nothing if the NOTE is no stamp.
std::optional<Stamp> decode_stamp(std::string_view note);

// Places are those of the connection's RequestQueue.
class PositionStamps {
 public:
  // --- beginning
  bool wanted() const { return wanted_; }
  // Stamps have been asked for, when the queue was sent up to `sent`.
  void want(uint64_t sent);
  // They will come for all bytes from now on.
  void begin() { begun_ = true; }
  bool begun() const { return begun_; }
  // The same for messages, in addition. True for the first call.
  bool want_for_messages() { return !std::exchange(wanted_for_messages_, true); }
  void begin_for_messages();
  bool wanted_for_messages() const { return wanted_for_messages_; }

  // --- bytes from Redis
  enum class Intake : uint8_t {
    kPass,     // they are not kept
    kKept,     // behind others
    kKeptAsk,  // they need a stamp for frames()
  };
  Intake take(std::string_view bytes) { return begun_ ? count_and_keep(bytes) : Intake::kPass; }
  uint64_t frames() const { return frames_.count(); }
  // So much is kept that Redis should not be read (I8). Messages then go on without their stamp.
  bool full() const { return kept_bytes_ > kKeptBytesMax; }
  size_t kept_bytes() const { return kept_bytes_; }
  void on_stamp(Stamp stamp, uint64_t sent);
  // The oldest kept bytes, which fill their block, if they have their stamp or `anyway`; else null.
  BlockRef release(bool anyway);

  // --- the answer to a HELLO that was queued at `place`, while its bytes are being consumed
  enum class Verdict : uint8_t {
    kStamped,
    kAskAgain,  // the stamp may be another process's, and the next one will not be
    kDenied,    // the far node is too old, or azimuth's own login may not ask either
    kMissing,   // the server has not answered azimuth's own connection
  };
  struct Answer {
    Verdict verdict;
    std::string_view text;  // in ROLE's place; valid until the next on_stamp()
  };
  Answer answer(uint64_t place) const;
  uint64_t series() const { return series_; }
  // What the server has said of its position since it sent the message whose bytes are being
  // consumed; empty if that is not known. Valid until the next on_stamp().
  std::string_view of_message() const;

 private:
  static constexpr size_t kKeptBytesMax = size_t{256} * 1024;

  struct Kept {
    BlockRef bytes;
    uint64_t frames;  // the count behind them
    bool hello;       // one of them is a reply to HELLO
  };
  Intake count_and_keep(std::string_view bytes);

  bool wanted_ = false;
  bool begun_ = false;
  bool wanted_for_messages_ = false;
  uint64_t messages_from_ = UINT64_MAX;  // the count when it began to include messages
  FrameCount frames_;
  std::list<Kept> kept_;
  size_t kept_bytes_ = 0;
  uint64_t released_frames_ = 0;
  Stamp latest_;
  uint64_t series_ = 0;
  uint64_t valid_from_ = 0;  // the place of the first request that was sent in this series
};

}  // namespace azimuth
