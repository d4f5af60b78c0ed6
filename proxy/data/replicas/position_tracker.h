// Finds the replication offset of one connection's replies, and reports it to Floors (I4). A "tag"
// is a ROLE that follows a batch of requests to ask for that offset (redis/position_tags.h). If the
// user may not run ROLE, azimuth's own login asks on another connection, here or at the remote
// node. The answer on that connection is a Stamp (redis/position_stamps.h). Owned by one Upstream.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "proxy/data/connections/server_connection.h"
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
  // Queues the tag that is due. If no tag may be sent, the batch's offset stays unknown.
  void end_batch();
  // Call if the client could forge replies on this connection. No more tags are sent on it.
  void distrust() { distrusted_ = true; }
  bool distrusted() const { return distrusted_; }
  // These handle the primary's reply to the oldest tag. Call take_unstamped_tag() if the reply
  // needed a Stamp and got no usable one.
  void take_tag(std::string_view role, bool handing_over);
  void take_unstamped_tag(Verdict verdict, bool handing_over);
  // Call when the primary changes. Tells Floors which clients have seen replies whose offset is
  // unknown. That is skipped if `may_stay` is true, because the connection then stays at the former
  // primary and can still get the offsets. For `held_back`, see PositionTags::unplaced().
  void on_primary_leaves(bool may_stay, bool held_back);
  // Tells Floors of those clients even so.
  void report_unplaced(bool held_back);
  void on_primary_stays() { left_behind_ = false; }
  // Call when the connection is lost, before the queue is emptied.
  void drop_tags(bool held_back);

  // --- stamps
  const PositionStamps& stamps() const { return stamps_; }
  // Returns the current Stamp::series. Call only on a direct socket for which Stamps were
  // requested.
  uint64_t asker_series() const { return asker_->series(); }
  // Chooses the request for the offset: ROLE, or HELLO as a placeholder if the user may not run
  // ROLE.
  void choose_question();
  // Calls choose_question() on an open connection. If it chooses HELLO, requests Stamps until
  // end_stamps().
  void want_stamps();
  // Requests Stamps for a subscriber's messages.
  void want_message_stamps();
  void end_stamps();
  // Call before the messages of one read are delivered. Raises the node's floor (the offset that a
  // replica needs to serve this node's reads), so that later reads are at least as new as the
  // messages.
  void on_messages() { raise_node_floor(stamps_.of_message()); }
  // The same before the last bytes of a SUBSCRIBE's confirmation are delivered.
  void on_confirmation() { raise_node_floor(stamps_.of_confirmation()); }
  // Returns true if these bytes from Redis are held here until their Stamp arrives.
  bool keeps(std::string_view bytes) { return stamps_.begun() && count_and_keep(bytes); }
  // Takes a note (a control message on the peer stream) from the remote node. Returns true if the
  // note concerns Stamps and was handled.
  bool takes_note(std::string_view note);
  // Passes on the held bytes whose Stamp has arrived, or all of them if `anyway`. Returns false if
  // the connection has ended.
  bool release(bool anyway);
  // If `reply` answers a placeholder HELLO at the queue's front, replaces it with the Stamp's text.
  // Also returns kStamped for a reply that needs no replacement.
  Verdict stamp(std::string& reply);

 private:
  // Whether the change of primary is assumed to lose no write. That holds for azimuth's own
  // hand-over, which waits until the successor has everything, but not for servers run by Sentinel
  // or a managed service. An assumption is needed, because nodes of release 0.4.0 do not report
  // that a switchover was completed.
  bool loses_nothing(bool handing_over) const { return handing_over && !queue_.followed(); }
  void begin_stamps();
  void raise_node_floor(std::string_view stamp);
  // Whether `stamp` has the expected replication id. One address of a managed service may lead to
  // servers with different histories.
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
  bool left_behind_ = false;  // the connection still leads to a former primary
};

}  // namespace azimuth
