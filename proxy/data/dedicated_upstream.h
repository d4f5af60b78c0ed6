// A connection that is lent to one client: for a transaction, a blocking command, subscriptions, a
// large value, or any other state that Redis keeps for a connection.
//
// Invariants: owner() and the client's `dedicated` point at each other. A connection that may still
// have state in Redis (taint()) is closed instead of being lent again. If it is lost, its state is
// restored at the next primary or its client is disconnected (dedicated_loss.cpp).
//
// Large because every kind of state lives and ends with the same socket. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/data/drain.h"
#include "proxy/data/switchover.h"
#include "proxy/data/upstream.h"
#include "proxy/redis/blocked_command.h"
#include "proxy/redis/client_wait.h"
#include "session/own_command.h"

namespace azimuth {

class DedicatedUpstream final : public Upstream {
 public:
  DedicatedUpstream(Backend& backend, Identity& identity);

  // --- the loan
  // Null while the connection is in the pool.
  Client* owner() override;
  // The connection takes the client's name.
  void lend_to(Client& client);
  // Ends the loan. True: it can be lent again. Otherwise it closes.
  bool take_back();
  uint64_t idle_since_ms() const { return idle_since_ms_; }
  void taint() { tainted_ = true; }
  // The same, and the owner keeps the connection: it has state that azimuth does not track.
  void bind_to_owner();

  // Bytes of memory, without withheld_bytes(); bytes from Redis that wait in the kernel.
  size_t bytes_held() const;
  size_t unread_bytes() const { return io_.wire() != nullptr ? io_.wire()->kernel_bytes().in : 0; }
  bool has_unsent() const { return queue_.unsent_bytes() != 0; }

  // --- state in Redis
  // The owner has had all its replies. It may be disconnected before this returns.
  void on_owner_drained() {
    if (std::exchange(carries_later_, false)) carry_over(*owner());
  }
  // Gives the connection its owner's new name, which Redis shows in SLOWLOG and the like.
  void wear_name();
  // The owner's login is about to be queued. It leaves when all in front of it is answered, and
  // nothing follows before its own reply, for the reason that role.h gives at Role::kAuth.
  void begin_login();
  // The owner has changed name or protocol on this very connection.
  void on_named(std::string_view name) { name_ = name; }
  void set_protocol(uint8_t protocol) { protocol_ = protocol; }
  // From when WATCH is sent until the command that ends it is answered.
  bool watched() const { return watches_ != 0; }
  // `endings`: the unanswered EXECs, DISCARDs and UNWATCHes in front of this WATCH.
  void begin_watch(uint32_t endings) {
    ++watches_;
    endings_before_watch_ = endings;
  }
  // An EXEC, DISCARD or UNWATCH is answered. True if it was sent after the last WATCH, and ends it.
  bool count_ending() {
    if (endings_before_watch_ == 0) return true;
    --endings_before_watch_;
    return false;
  }
  void end_watch() { watches_ = 0; }
  TransactionLog& transaction() { return transaction_; }
  // SUBSCRIBE is about to be sent: frames may be messages from now on.
  void begin_pubsub();
  bool subscribed() const { return subscribed_; }
  // The next EXEC's reply has confirmations as elements, which RESP3 writes as pushes.
  void expect_confirmations() { confirmations_due_ = tainted_ = true; }
  // After the outstanding replies, everything from Redis goes to the owner unread.
  void make_opaque() {
    opaque_ = tainted_ = true;
    opaque_frames_.count_messages();
  }
  // Redis has accepted MONITOR: its lines go to the owner, except for azimuth's own commands.
  void begin_monitor();
  bool monitors() const { return monitor_.has_value(); }
  // The owner has got a part of such a line; or of that, a reply or a push.
  bool amid_line() const { return monitor_ && !monitor_->between_replies(); }
  // While the owner has a part of a push, azimuth's own replies wait here. True: `reply` does.
  bool holds_back(std::string_view reply) {
    if (amid_push_) held_reply_ += reply;
    return amid_push_;
  }
  bool amid_push() const { return amid_push_; }
  bool holds_reply() const { return !held_reply_.empty(); }
  bool amid_frame() const { return amid_line() || intake_.frame() != ReplyIntake::Frame::kNone; }
  // A blocking command is about to be queued.
  void begin_blocking();
  // The node stops, and the owner is in Wait::kBlocked.
  WaitFound end_wait(EndWait how);
  // When the owner's blocking command began, and where. It must follow that command elsewhere.
  BlockedCommand& blocked() { return blocked_; }
  // It hears a former primary out: that will end a blocked command, or answer a subscriber's QUIT.
  bool parked() const { return parked_since_ms_ != 0; }
  // Calls `tell` with Redis's id for the connection once it is ready in `epoch` or later, or
  // with "" if it closes first.
  using TellId = std::function<void(std::string_view id)>;
  void when_ready(uint64_t epoch, TellId tell);
  // The change of session that is queued next names such an id, which is somebody else's at another
  // primary. The owner is disconnected rather than have it sent there.
  void bind_to_epoch(uint64_t epoch) { bound_epoch_ = epoch; }
  // Tells a tracking client to drop all that it has cached, as soon as nothing is in the way.
  void drop_cache();
  // It stays through a lapsed lease, in which another primary may already take writes.
  void await_lease() {
    taint();
    drop_cache();
  }

  // --- a subscriber in a switchover (switchover.md)
  // This node is about to hand over to `node`; empty: it has given that up.
  void on_own_successor(std::string_view node);
  // The pause should not begin yet.
  bool awaits_standby();
  void tend_standby();
  // This node has stepped down. `in_time` says whether its Redis still has nothing newer.
  void quit(const std::function<bool()>& in_time);

  // --- forged replies
  // Redis may echo line breaks of the owner's choice, and so seem to answer the next request, too.
  void distrust() {
    tainted_ = true;
    positions_.distrust();
  }
  bool distrusted() const { return positions_.distrusted(); }
  // Goes in front of a question about rights: an owner who has forged a reply is disconnected.
  // Only one proof may be outstanding.
  void prove_in_step();

  // --- a request that streams
  void send_more(const BlockRef& block, std::string_view bytes);
  // Moves up to `most` bytes from `from` without a copy. Returns how many; 0: read them as usual.
  size_t splice_request(const Wire& from, size_t most);
  void end_stream();

  void requeue(Salvaged request) override;
  void flush() override;
  void pass_on(const Reply& reply) override;
  void retarget() override;
  void on_tick(uint64_t now_ms) override;
  void close() override;

 private:
  Unfinished unfinished() override;
  uint64_t multi_limit() override;
  void send_preamble(const Entry& entry, std::string_view request) override;
  void note_sent(const Entry& entry) override;
  const char* consume_next(const BlockRef& block, const char* p, const char* end) override;
  void on_push(const BlockRef& block, std::string_view bytes, bool last) override;
  void begin_reply(char type) override;
  void finish_reply() override;
  void take_answer(const Entry& question, const std::string& text) override;
  void flush_replies() override;
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void disconnect() override;
  bool wanted() const override { return turn_ == Turn::kMakes || restoring_; }
  void renew_login() override;
  const char* consume_opaque(const BlockRef& block, const char* p, const char* end);
  void raise_floor(const Session& session);
  void announce_pubsub();
  void finish_subscribe();
  void end_pubsub(size_t from_index);
  void pass_on_count(const std::optional<Reply>& reply);
  bool stops_exec();
  void on_multi_refused();
  void end_loan();
  void unblock();
  void ask_last_entries(std::string_view xread);
  void tell_ids();

  // dedicated_loss.cpp
  bool may_stay() override {
    return moves() || (blocks() && !(queue_.front().repeatable && blocked_.knows_start()));
  }
  void park();
  void unpark();
  void on_unblocked();
  void leave_far_node() override;
  void recover(bool was_ready) override;
  void end_replies() override;
  void on_given_up() override;
  bool abandon_whole() override;
  void end_with_owner();
  void carry_over(Client& client);
  // SUBSCRIBE, or UNSUBSCRIBE, and their kin for all that the owner has, and their counts of names.
  std::vector<std::pair<std::string, uint32_t>> subscription_requests(bool subscribes);
  // Sends those. The owner sees no confirmation.
  void repeat_subscriptions(bool subscribes);
  void requeue_transactions(Client& client, std::vector<Salvaged> requests, bool open,
                            uint64_t watches);
  void track_again();
  void send_tracking(std::string_view target_id);
  void on_tracking(std::string_view reply);

  // switchover.cpp
  void on_stream_note(std::string_view payload) override;
  void on_successor(std::string_view node);
  void stay();
  bool needs_every_message();
  bool moves();
  bool is_changing();
  void hold_change();
  void take_standby();

  ClientRef owner_;
  bool tainted_ = false;
  bool subscribed_ = false;
  bool opaque_ = false;
  bool confirmations_due_ = false;
  bool amid_push_ = false;
  bool floor_raised_ = false;       // for the pushes that were received last
  bool wrote_untagged_ = false;     // the owner has sent a write that no ROLE follows
  bool reported_quiet_ = false;     // to the far node that is handing over
  bool restoring_ = false;          // its state was lost, and its owner waits for pushes
  bool carries_later_ = false;      // see on_owner_drained()
  bool awaits_target_ = false;      // of its REDIRECT, and sends nothing until then
  bool drop_due_ = false;           // see drop_cache()
  uint32_t greetings_ = 0;          // tells one socket from the next
  uint32_t own_confirmations_ = 0;  // still to come for subscriptions that azimuth has restored
  uint64_t watches_ = 0;            // WATCH commands since watched() began
  uint64_t epoch_ = 0;              // in which it was last connected
  uint64_t bound_epoch_ = 0;        // see bind_to_epoch(); 0: none
  uint32_t endings_before_watch_ = 0;
  uint64_t idle_since_ms_ = 0;
  uint64_t parked_since_ms_ = 0;
  std::optional<std::string> name_ = "";  // that Redis has for it; nothing: that is not known
  std::string held_reply_;
  std::string secret_word_;  // of prove_in_step()
  std::optional<MonitorFilter> monitor_;
  FrameCount opaque_frames_;  // finds the messages among bytes that pass unread
  TransactionLog transaction_;
  ClientWait wait_{queue_};
  BlockedCommand blocked_;
  std::vector<std::pair<uint64_t, TellId>> awaiting_id_;
  struct Move {
    std::string successor;   // empty: no switchover is known of
    uint64_t epoch = 0;      // that it ends
    bool reported = false;   // to the far node, as standing by
    bool heard_all = false;  // the former primary has sent its last message
    std::unique_ptr<Standby> standby;
  } move_;
};

}  // namespace azimuth
