// A connection that is lent to one client, its "owner": for a transaction, a blocking command,
// subscriptions, a large value, or any other state that Redis keeps for a connection.
//
// In a switchover (a planned change of primary), a subscriber gets a second connection, the
// "standby", to the next primary, the "successor".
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
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/data/clients/drain.h"
#include "proxy/data/connections/upstream.h"
#include "proxy/data/recovery/standby.h"
#include "proxy/redis/blocked_command.h"
#include "proxy/redis/client_wait.h"
#include "session/own_command.h"

namespace azimuth {

class DedicatedUpstream final : public Upstream {
 public:
  DedicatedUpstream(Backend& backend, Identity& identity);

  // --- the loan
  // Returns the client that has borrowed the connection, or null while it is in the pool.
  Client* owner() override;
  // Makes `client` the owner, and gives the connection that client's name in Redis.
  void lend_to(Client& client);
  // Ends the loan. Returns true if the connection can be lent again, and otherwise closes it.
  bool take_back();
  uint64_t idle_since_ms() const { return idle_since_ms_; }
  void taint() { tainted_ = true; }
  // Like taint(), but the owner also keeps the connection, which has state that azimuth does not
  // track.
  void bind_to_owner();

  // bytes_held() is the memory in use, excluding withheld_bytes(). unread_bytes() counts the bytes
  // from Redis that wait in the kernel.
  size_t bytes_held() const;
  size_t unread_bytes() const { return io_.wire() != nullptr ? io_.wire()->kernel_bytes().in : 0; }
  bool has_unsent() const { return queue_.unsent_bytes() != 0; }

  // --- state in Redis
  // Call when the owner has received all its replies. The owner may be disconnected before this
  // returns.
  void on_owner_drained() {
    if (std::exchange(carries_later_, false)) carry_over(*owner());
  }
  // Gives the connection its owner's new name, which Redis shows in SLOWLOG and the like.
  void wear_name();
  // Call before the owner's login is queued. The login is sent once all earlier requests are
  // answered, and later requests wait for its reply. Role::kAuth in role.h gives the reason.
  void begin_login();
  // Call these when the owner has changed its name or protocol on this very connection.
  void on_named(std::string_view name) { name_ = name; }
  void set_protocol(uint8_t protocol) { protocol_ = protocol; }
  TransactionLog& transaction_log() { return transaction_log_; }
  // Call before SUBSCRIBE is sent. From then on, a frame from Redis may be a pub/sub message.
  void begin_pubsub();
  // Call before the owner's SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE is queued. Later requests of its
  // session wait for it (pending_subscriptions.h).
  void begin_subscribe();
  bool subscribed() const { return subscribed_; }
  // Call if the transaction contains a command such as SUBSCRIBE. EXEC's reply then has
  // confirmations among its elements, which must be counted although RESP3 encodes them as pushes.
  void expect_confirmations() { confirmations_due_ = tainted_ = true; }
  // After the outstanding replies, everything from Redis goes to the owner unparsed.
  void make_opaque() {
    opaque_ = tainted_ = true;
    opaque_frames_.count_messages();
  }
  // Call when Redis has accepted MONITOR. MONITOR's lines go to the owner, except those that show
  // azimuth's own commands.
  void begin_monitor();
  bool monitors() const { return monitor_.has_value(); }
  // Whether the owner has received only part of a MONITOR line. amid_frame() also covers a partial
  // reply or push.
  bool amid_line() const { return monitor_ && !monitor_->between_replies(); }
  // While the owner has received only part of a push, azimuth's own replies wait here. Returns true
  // if `reply` was held back.
  bool holds_back(std::string_view reply) {
    if (amid_push_) held_reply_ += reply;
    return amid_push_;
  }
  bool amid_push() const { return amid_push_; }
  bool holds_reply() const { return !held_reply_.empty(); }
  bool amid_frame() const { return amid_line() || intake_.frame() != ReplyIntake::Frame::kNone; }
  // Call before a blocking command is queued.
  void begin_blocking();
  // Tries to end the owner's blocking command during shutdown. The owner must be in Wait::kBlocked.
  WaitFound end_wait(EndWait how);
  // The start time and stream ids of the owner's blocking command. They must move with the command
  // to another connection.
  BlockedCommand& blocked() { return blocked_; }
  // Whether the connection stays at a former primary to await that server's last reply, which ends
  // a blocked command or answers a subscriber's QUIT.
  bool parked() const { return socket_.parked_since_ms != 0; }
  // Calls `tell` with Redis's id for the connection once the connection is ready at the primary of
  // `epoch` or a later one. Passes "" if the connection closes first.
  using TellId = std::function<void(std::string_view id)>;
  void when_ready(uint64_t epoch, TellId tell);
  // Call before queueing a command that changes the session's state and contains a client id from
  // when_ready(). At another primary the id would mean another client, so the owner is disconnected
  // if the epoch changes first.
  void bind_to_epoch(uint64_t epoch) { bound_epoch_ = epoch; }
  // Tells a tracking client to drop its whole cache. The message is delayed while the client has
  // received only part of a frame, or while restored subscriptions are unconfirmed.
  void drop_cache();
  // Call when the connection stays open although the primary's lease has lapsed. Another primary
  // may already take writes, so the owner's cache is invalidated.
  void await_lease() {
    taint();
    drop_cache();
  }

  // --- a subscriber in a switchover (switchover.md)
  // Call when this node is about to hand over to `node`, or with "" when it abandons the hand-over.
  void on_own_successor(std::string_view node);
  // Whether the switchover should wait for this subscriber's standby before it pauses requests.
  bool awaits_standby();
  void tend_standby();
  // Sends QUIT for a subscriber after this node has stepped down. `in_time` returns whether the
  // local Redis still has no data from the successor.
  void quit(const std::function<bool()>& in_time);

  // --- forged replies
  // Call if the owner could forge a reply. Redis may echo an argument that contains line breaks,
  // and the text after them would then be parsed as the reply to the next request.
  void distrust() {
    tainted_ = true;
    positions_.distrust();
  }
  bool distrusted() const { return positions_.distrusted(); }
  // Queues a check that replies still match their requests, and disconnects an owner who has forged
  // one. Call before a permission check. Only one prove_in_step() may be outstanding.
  void prove_in_step();

  // --- a request that streams
  void send_more(const BlockRef& block, std::string_view bytes);
  // Moves up to `most` bytes from `from` without a copy. Returns the number of bytes moved. If that
  // is 0, the caller must read from the socket itself.
  size_t splice_request(const Wire& from, size_t most);
  // The request has arrived whole, or up to a byte that breaks the protocol.
  void end_stream(bool well_formed);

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
  void end_subscribe();
  void finish_subscribe();
  void end_pubsub(size_t from_index);
  void pass_on_count(const std::optional<Reply>& reply);
  bool stops_exec();
  void on_multi_refused();
  void on_abort_refused();
  void end_loan();
  void unblock();
  bool reads_for_copy(size_t left);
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
  // Returns requests that subscribe to, or unsubscribe from, all of the owner's channels and
  // patterns. Each comes with its number of names.
  std::vector<std::pair<std::string, uint32_t>> subscription_requests(bool subscribes);
  // Sends subscription_requests(). The owner sees no confirmation.
  void repeat_subscriptions(bool subscribes);
  void track_again();
  void send_tracking(std::string_view target_id);
  void on_tracking(std::string_view reply);

  // dedicated_switchover.cpp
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
  bool floor_raised_ = false;       // raise_floor() has covered the pushes of the current read
  bool wrote_untagged_ = false;     // no ROLE has asked for the offset of an owner's write
  bool restoring_ = false;          // state in Redis was lost, and the owner waits for pushes
  bool carries_later_ = false;      // see on_owner_drained()
  bool drop_due_ = false;           // see drop_cache()
  uint32_t greetings_ = 0;          // counts handshakes, to tell one socket from the next
  uint32_t own_confirmations_ = 0;  // confirmations still due for restored subscriptions
  uint64_t epoch_ = 0;              // the epoch of the last handshake
  uint64_t bound_epoch_ = 0;        // see bind_to_epoch(); 0: none
  uint64_t idle_since_ms_ = 0;
  std::optional<std::string> name_ = "";  // the connection's name in Redis; unset if unknown
  std::string held_reply_;
  std::string secret_word_;  // the word that prove_in_step() expects Redis to echo
  std::optional<MonitorFilter> monitor_;
  FrameCount opaque_frames_;  // finds the messages among bytes that pass unread
  // PendingSubscriptions' numbers for the owner's SUBSCRIBEs, oldest first.
  std::list<uint64_t> unanswered_subscribes_;
  std::vector<uint64_t> unsent_subscribes_;
  TransactionLog transaction_log_;
  ClientWait wait_{queue_};
  BlockedCommand blocked_;
  std::vector<std::pair<uint64_t, TellId>> awaiting_id_;
  struct Move {
    std::string successor;   // empty unless a switchover has been announced
    uint64_t epoch = 0;      // the epoch that the switchover ends
    bool reported = false;   // the primary's node has been told that the standby is ready
    bool heard_all = false;  // the former primary has sent its last message
    std::unique_ptr<Standby> standby;
  } move_;
};

}  // namespace azimuth
