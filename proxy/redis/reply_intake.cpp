#include "proxy/redis/reply_intake.h"

#include "session/pubsub.h"

namespace azimuth {

ReplyIntake::Frame ReplyIntake::classify(const char* p, const char* end, bool subscribed,
                                         int protocol) {
  if (!subscribed && *p != '>') return Frame::kReply;
  const PubsubPeek peek = peek_pubsub(p, end, protocol);
  if (peek.undecided) return Frame::kNone;
  if (peek.kind == PubsubKind::kReply) return Frame::kReply;
  return peek.kind == PubsubKind::kMessage ? Frame::kMessage : Frame::kConfirmation;
}

void ReplyIntake::begin_push(Frame frame) {
  frame_ = frame;
  current_.plan = {frame == Frame::kConfirmation ? Fate::kCollect : Fate::kPass};
}

std::optional<ReplyIntake::Piece> ReplyIntake::feed(const char* p, const char* end) {
  Piece piece{current_.size == 0 ? ReplyCursor::quick(p, end) : 0, true};
  if (piece.size == 0) {
    piece.last = false;
    piece.size = cursor_.feed(p, static_cast<size_t>(end - p), piece.last);
    if (cursor_.failed()) return std::nullopt;
  }
  current_.size += piece.size;
  if (is_kept(fate())) current_.text.append(p, piece.size);
  return piece;
}

bool ReplyIntake::skip_body(size_t bytes) {
  current_.size += bytes;
  return cursor_.skip_body(bytes);
}

ReplyIntake::Finished ReplyIntake::finish() {
  frame_ = Frame::kNone;
  cursor_.reset();
  return std::exchange(current_, {});
}

std::string ReplyIntake::stop_keeping(Fate rest) {
  current_.plan = {rest};
  return std::exchange(current_.text, {});
}

}  // namespace azimuth
