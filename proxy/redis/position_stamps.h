// Gets replication offsets for a connection whose user may not run ROLE (I4).
//
// The connection sends HELLO as a placeholder for ROLE, because no ACL can forbid HELLO. When the
// reply arrives, azimuth's own login asks ROLE on a second connection to the same server
// (peer/position_asker.h). That answer is a Stamp. Input is held until its Stamp arrives. The Stamp
// then replaces the reply to HELLO, so other code sees an ordinary reply to ROLE.
//
// Pub/sub messages, invalidations and the confirmations of SUBSCRIBE wait for a Stamp in the same
// way; all are called messages here. The Stamp's offset covers everything that was written before
// the message.
//
// Invariants:
//   - A Stamp replaces only a reply that had arrived before the Stamp was requested. So its offset
//     covers every request that was answered before that HELLO.
//   - A Stamp is used only for a HELLO that was sent after the second connection's first answer.
//     Both connections were then open to one address at the same time, so they reach one process.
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

// Counts the frames in Redis's output that need a Stamp: replies to HELLO and, after
// count_messages(), messages. The input may be split anywhere. Data that looks like such a frame is
// counted too, which only costs a needless request for the offset.
class FrameCount {
 public:
  static bool is_hello(std::string_view reply) { return reply.find(kHello) != reply.npos; }
  void count_messages() { counts_messages_ = true; }
  // Confirmations are switched on apart, because both ends of a stream must count alike, and
  // release 0.5.0 does not count them.
  void count_confirmations() { counts_confirmations_ = true; }
  bool counts_confirmations() const { return counts_confirmations_; }
  // Returns true if `bytes` have raised the count.
  bool feed(std::string_view bytes);
  uint64_t count() const { return hellos_ + messages_; }
  uint64_t hellos() const { return hellos_; }

 private:
  // In each pattern the first character occurs only once, so partial matches cannot overlap.
  static constexpr std::string_view kHello = "$5\r\nproto\r\n";
  static constexpr std::string_view kMessage = "message\r\n";  // also matches pmessage and smessage
  static constexpr std::string_view kInvalidation = "validate\r\n";
  static constexpr std::string_view kConfirmation = "ubscribe\r\n";

  uint64_t hellos_ = 0, messages_ = 0;
  bool counts_messages_ = false, counts_confirmations_ = false;
  // Each pattern's partial match at the end of the input, in bytes.
  size_t of_hello_ = 0, of_message_ = 0, of_invalidation_ = 0, of_confirmation_ = 0;
};

struct Stamp {
  uint64_t frames = 0;  // FrameCount::count() when this Stamp was requested
  // Changes when the asking connection is replaced, or the server begins to replicate anew. It is 0
  // if the server was not reached.
  uint64_t series = 0;
  std::string text;  // the reply to ROLE or INFO replication, or an error
};

// If Redis is on another node, that node gets the Stamps. These control messages (NOTE frames)
// request Stamps from that node, and confirm that Stamps will follow. An older release ignores the
// "wanted" notes.
inline constexpr std::string_view kStampsWantedNote = "stamps wanted";
inline constexpr std::string_view kStampsFollowNote = "stamps follow";
inline constexpr std::string_view kMessageStampsWantedNote = "message stamps wanted";
inline constexpr std::string_view kMessageStampsFollowNote = "message stamps follow";
inline constexpr std::string_view kConfirmationStampsWantedNote = "confirmation stamps wanted";
inline constexpr std::string_view kConfirmationStampsFollowNote = "confirmation stamps follow";
// Encodes `stamp` as the text of a NOTE, cut to kLinkControlFrameBytesMax. A long list of replicas
// in ROLE's reply loses its end.
std::string encode(const Stamp& stamp);
// Returns nothing if the NOTE holds no Stamp.
std::optional<Stamp> decode_stamp(std::string_view note);

// Holds back one connection's input until its Stamp arrives. The parameters `sent` and `place` are
// byte offsets in the connection's RequestQueue.
class PositionStamps {
 public:
  // --- beginning
  bool wanted() const { return wanted_; }
  // Records that Stamps were requested when the queue had been sent up to `sent`.
  void want(uint64_t sent);
  // Call once it is certain that Stamps will arrive for all further input.
  void begin() { begun_ = true; }
  bool begun() const { return begun_; }
  // Like want() and begin(), but for messages. want_for_messages() returns true on its first call.
  bool want_for_messages() { return !std::exchange(wanted_for_messages_, true); }
  void begin_for_messages();
  bool wanted_for_messages() const { return wanted_for_messages_; }
  void begin_for_confirmations() { frames_.count_confirmations(); }

  // --- bytes from Redis
  enum class Intake : uint8_t {
    kPass,     // the caller may consume the bytes now
    kKept,     // the bytes are held, because earlier bytes are
    kKeptAsk,  // the bytes are held, and need a Stamp for frames()
  };
  Intake take(std::string_view bytes) { return begun_ ? count_and_keep(bytes) : Intake::kPass; }
  uint64_t frames() const { return frames_.count(); }
  // Whether so many bytes are held that reading from Redis should pause (I8). Messages are then
  // released without their Stamp.
  bool full() const { return kept_bytes_ > kKeptBytesMax; }
  size_t kept_bytes() const { return kept_bytes_; }
  void on_stamp(Stamp stamp, uint64_t sent);
  // Returns the oldest held bytes, in a block of exactly their size. Returns null if there are
  // none, or if they still wait for their Stamp and `anyway` is false.
  BlockRef release(bool anyway);

  // --- the answer to a HELLO that was queued at `place`, while its bytes are being consumed
  enum class Verdict : uint8_t {
    kStamped,
    kAskAgain,  // this Stamp may come from another Redis process, but the next one will not
    kDenied,    // the remote azimuth is too old, or azimuth's own login is denied ROLE too
    kMissing,   // the server has not answered azimuth's own connection
  };
  struct Answer {
    Verdict verdict;
    std::string_view text;  // replaces the reply to ROLE; valid until the next on_stamp()
  };
  Answer answer(uint64_t place) const;
  uint64_t series() const { return series_; }
  // Returns a reply to ROLE or INFO that the server gave after it sent the message now being
  // consumed, or empty if there is none. Valid until the next on_stamp().
  std::string_view of_message() const;
  // Like of_message(), for the last bytes of a confirmation.
  std::string_view of_confirmation() const {
    return frames_.counts_confirmations() ? of_message() : std::string_view();
  }

 private:
  static constexpr size_t kKeptBytesMax = size_t{256} * 1024;

  struct Kept {
    BlockRef bytes;
    uint64_t frames;  // the frame count after these bytes
    bool hello;       // these bytes contain a reply to HELLO
  };
  Intake count_and_keep(std::string_view bytes);

  bool wanted_ = false;
  bool begun_ = false;
  bool wanted_for_messages_ = false;
  uint64_t messages_from_ = UINT64_MAX;  // the frame count at begin_for_messages()
  FrameCount frames_;
  std::list<Kept> kept_;
  size_t kept_bytes_ = 0;
  uint64_t released_frames_ = 0;
  Stamp latest_;
  uint64_t series_ = 0;
  uint64_t valid_from_ = 0;  // the place of the first request that was sent in this series
};

}  // namespace azimuth
