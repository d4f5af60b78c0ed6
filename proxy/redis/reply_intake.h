// Cuts the bytes from Redis into frames, and keeps those that are needed whole.
//
//   begin_reply() or begin_push() -> feed() until a piece is the last -> finish()
//
// Invariant: finish() clears all state of a frame, including its type and its Fate. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "proxy/redis/request_queue.h"
#include "session/pubsub.h"
#include "session/reply_framer.h"

namespace azimuth {

// What becomes of a reply. It is decided here, once, at the reply's first byte; delivery, splicing
// and the handling of a lost connection all follow that decision.
enum class Fate : uint8_t {
  kPass,  // goes to its client piece by piece, as it arrives
  kDrop,  // goes to nobody
  // With the following fates, the reply is buffered until it is complete.
  kCollect,   // azimuth reads it
  kInspect,   // goes to its client, unless it turns out to be a refusal that is worth a retry
  kJudge,     // a replica's error, which the primary might not have given
  kWithhold,  // waits until enough replicas have what the primary had written by then
};

inline bool is_kept(Fate fate) { return fate != Fate::kPass && fate != Fate::kDrop; }

// The state of the connection when a reply begins.
struct Moment {
  bool from_replica = false;
  bool withholding = false;     // earlier replies are withheld, and order must hold (I7)
  bool withheld_error = false;  // one of the withheld replies is an error
  bool may_refuse = false;      // Redis may be loading or refusing writes only for a while
  bool inspects_all = false;    // this client's replies are looked at whatever their type
};

struct ReplyPlan {
  Fate fate = Fate::kPass;
  bool keeps_request = false;  // the request may have to be sent again

  friend bool operator==(const ReplyPlan&, const ReplyPlan&) = default;
};

// `type` is the reply's first byte. For a transaction sent as one request, pass '-' if it aborted.
inline ReplyPlan plan_reply(const Entry& entry, char type, const Moment& now) {
  const bool collected = entry.kind == EntryKind::kCollect;
  if (entry.injected) return {collected ? Fate::kCollect : Fate::kDrop};
  const bool error = type == '-';
  if (now.from_replica && error) return {Fate::kJudge};
  const bool inspected = !now.from_replica && entry.topic != Topic::kSubscribe &&
                         (now.inspects_all || (now.may_refuse && (error || now.withheld_error)));
  if (entry.quorum || now.withholding) return {Fate::kWithhold, inspected};
  if (collected) return {Fate::kCollect, inspected};
  if (inspected) return {Fate::kInspect, true};
  return {entry.silent ? Fate::kDrop : Fate::kPass};
}

class ReplyIntake {
 public:
  enum class Frame : uint8_t {
    kNone,          // between frames
    kReply,         // answers the request at the front of the queue
    kMessage,       // a published message or an invalidation
    kConfirmation,  // confirms a SUBSCRIBE or UNSUBSCRIBE, and is buffered whole
  };
  struct Piece {
    size_t size = 0;
    bool last = false;
  };
  struct Finished {
    ReplyPlan plan;
    char type = 0;
    size_t size = 0;
    std::string text;  // empty unless the frame was kept
  };

  // The kind of the frame that begins at `p`; kNone if too few bytes have come to tell.
  static Frame classify(const char* p, const char* end, bool subscribed, int protocol) {
    if (!subscribed && *p != '>') return Frame::kReply;
    const PubsubPeek peek = peek_pubsub(p, end, protocol);
    if (peek.undecided) return Frame::kNone;
    if (peek.kind == PubsubKind::kReply) return Frame::kReply;
    return peek.kind == PubsubKind::kMessage ? Frame::kMessage : Frame::kConfirmation;
  }

  void begin_reply(char type, ReplyPlan plan) {
    frame_ = Frame::kReply;
    current_.type = type;
    current_.plan = plan;
  }
  void begin_push(Frame frame) {
    frame_ = frame;
    current_.plan = {frame == Frame::kConfirmation ? Fate::kCollect : Fate::kPass};
  }
  // These apply to the current frame, and are described in ReplyCursor.
  void count_pushes() { cursor_.count_pushes(); }
  void join(uint32_t replies) { cursor_.join(replies); }
  // Takes the bytes that belong to the current frame. Returns nothing if they are not RESP.
  std::optional<Piece> feed(const char* p, const char* end) {
    Piece piece{cursor_.at_start() ? ReplyCursor::quick(p, end) : 0, true};
    if (piece.size == 0) {
      piece.last = false;
      piece.size = cursor_.feed(p, static_cast<size_t>(end - p), piece.last);
      if (cursor_.failed()) return std::nullopt;
    }
    current_.size += piece.size;
    if (is_kept(fate())) current_.text.append(p, piece.size);
    return piece;
  }
  // Accounts for `bytes` (at most body_left()) that were spliced. Returns true if they end the
  // frame.
  bool skip_body(size_t bytes) {
    current_.size += bytes;
    return cursor_.skip_body(bytes);
  }
  Finished finish() {
    frame_ = Frame::kNone;
    cursor_.reset();
    return std::exchange(current_, {});
  }

  Frame frame() const { return frame_; }
  Fate fate() const { return current_.plan.fate; }
  char type() const { return current_.type; }
  uint64_t body_left() const { return cursor_.body_left(); }
  // Whether a client has received the beginning of the current reply. No other connection can
  // supply the rest.
  bool partly_delivered() const { return frame_ == Frame::kReply && fate() == Fate::kPass; }

  std::string_view kept() const { return current_.text; }
  size_t kept_bytes() const { return current_.text.size(); }
  // Stops buffering a reply that is too long, and returns the bytes buffered so far. `rest` says
  // whether the remainder is passed on or dropped. No other function changes a reply's fate.
  std::string stop_keeping(Fate rest) {
    current_.plan = {rest};
    return std::exchange(current_.text, {});
  }

  // The first bytes of a frame that could not be classified wait here for the next read.
  void put_back(const char* p, const char* end) { undecided_.assign(p, end); }
  bool has_undecided() const { return !undecided_.empty(); }
  std::string take_undecided() { return std::exchange(undecided_, {}); }

 private:
  Frame frame_ = Frame::kNone;
  ReplyCursor cursor_;
  Finished current_;
  std::string undecided_;
};

// Adjacent replies for one client that need no closer look.
struct ReplyRun {
  size_t size = 0;
  uint32_t replies = 0, writes = 0;
};

// The fast path for most traffic: pops the plain requests that `first`'s client sent in one turn of
// the event loop, as long as their replies are complete, short and not errors. `visit` sees each
// entry and its index in the run before it is popped.
template <typename Visit>
ReplyRun take_run(RequestQueue& queue, const Entry& first, const char* p, const char* end,
                  Visit visit) {
  ReplyRun run;
  const char* const begin = p;
  while (p != end && !queue.empty()) {
    const Entry& entry = queue.front();
    const bool alike = entry.client == first.client && entry.start_us == first.start_us;
    if (!entry.plain || !alike || *p == '-' || *p == '>') break;
    const size_t size = ReplyCursor::quick(p, end);
    if (size == 0 || size > kStreamThresholdBytes) break;
    p += size;
    run.writes += entry.write;
    visit(entry, run.replies++);
    queue.pop();
  }
  run.size = static_cast<size_t>(p - begin);
  return run;
}

}  // namespace azimuth
