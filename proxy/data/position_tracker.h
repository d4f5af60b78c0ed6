// Finds out where one connection's replies lie in the primary's history, and tells Floors (I4). A
// tag behind each batch asks for that (redis/position_tags.h). If the user may not ask, azimuth's
// own login does, here or at the far end of the stream (redis/position_stamps.h).
// Owned by one Upstream.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "proxy/data/server_connection.h"
#include "proxy/peer/position_asker.h"
#include "proxy/redis/position_tags.h"

namespace azimuth {

class Backend;
class Upstream;

class PositionTracker final : private StampListener {
 public:
  using Verdict = PositionStamps::Verdict;
  PositionTracker(Backend& backend, Upstream& upstream, RequestQueue& queue, ServerIo& io)
      : backend_(backend), upstream_(upstream), queue_(queue), io_(io) {}

  // --- tags
  PositionTags& tags() { return tags_; }
  // Queues the tag that is due. If none may be asked, the batch stays without a position.
  void end_batch();
  // The connection's answers may be forged from now on.
  void distrust() { distrusted_ = true; }
  bool distrusted() const { return distrusted_; }
  // The primary has answered the oldest tag, with a position or without.
  void take_tag(std::string_view role, bool handing_over);
  void take_unstamped_tag(Verdict verdict, bool handing_over);
  // Tells Floors who has seen replies without a position, unless the connection `may_stay` with the
  // former primary and get them there. `held_back`: see PositionTags::unplaced().
  void on_primary_leaves(bool may_stay, bool held_back);
  void on_primary_stays() { left_behind_ = false; }
  // The connection is lost; call this before the queue is emptied.
  void drop_tags(bool held_back);

  // --- stamps
  const PositionStamps& stamps() const { return stamps_; }
  // What Stamp::series would be now. Only while a socket's user wants stamps.
  uint64_t asker_series() const { return asker_->series(); }
  // Chooses ROLE, or HELLO for a user who needs stamps.
  void choose_question();
  // The same on an open socket or stream, which then gets stamps until end_stamps().
  void want_stamps();
  // The same for a subscriber's messages.
  void want_message_stamps();
  void end_stamps();
  // Messages that were received in one piece are about to leave: raises the node's floor to them.
  void on_messages();
  // True: these bytes from Redis wait here for a stamp.
  bool keeps(std::string_view bytes) { return stamps_.begun() && count_and_keep(bytes); }
  // True: this note of a far node was about stamps.
  bool takes_note(std::string_view note);
  // Passes on the bytes that have their stamp, or all `anyway`. False: the connection has ended.
  bool release(bool anyway);
  // Turns the reply to the question at the queue's front into what the server says of its position.
  // kStamped also stands for a reply that needs no stamp.
  Verdict stamp(std::string& reply);

 private:
  // Only azimuth's own hand-over waits until the successor has everything. This guess is needed
  // beside release 0.4.0, which does not say that a switchover was completed.
  bool loses_nothing(bool handing_over) const { return handing_over && !queue_.followed(); }
  void report_unplaced(bool held_back);
  void begin_stamps();
  // Followed servers may answer one address with different histories.
  bool names_history(std::string_view stamp) const;
  bool count_and_keep(std::string_view bytes);
  void on_stamp(Stamp stamp) override;
  void note_denied(std::string_view why);

  Backend& backend_;
  Upstream& upstream_;
  RequestQueue& queue_;
  ServerIo& io_;
  PositionTags tags_{queue_};
  PositionStamps stamps_;
  std::shared_ptr<PositionAsker> asker_;
  bool distrusted_ = false;
  bool left_behind_ = false;  // its offsets are those of a former primary
};

}  // namespace azimuth
