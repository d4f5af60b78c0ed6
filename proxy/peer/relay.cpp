// Large because one Relay carries commands, reads or a tunnel, and a stream of commands goes
// through lapses, switchovers and changes of durability.
#include "proxy/peer/relay.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "conf/defects.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "health/replication/ack_filter.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/peer/proof_note.h"
#include "proxy/redis/blocked_command.h"
#include "proxy/redis/handshake.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kFullToldEveryMs = 60'000;
// Of clients' own streams. All nodes together would overflow Redis's accept backlog when thousands
// of clients move, and a connection beyond that is retried only after a second.
constexpr std::size_t kUnansweredConnectsMax = 32;
// Of a reply to ROLE: up to the offset, which is all that a message's stamp needs.
constexpr std::size_t kRoleHeadBytes = 40;
// Longer than a reader trusts what it knows of a replica (ReplicaUpstream::prepare).
constexpr std::uint64_t kReaderIdleMs = 3 * kProofEveryMs;
// A relay does not count replies. For this long after its last traffic, it assumes that more are
// owed: its opener may be far away, slow to answer HOLD, or of release 0.4.0.
constexpr std::uint64_t kRelayInUseMs = 500;
// In one turn, so that a tunnel takes at most 4 MiB before the clients are served again.
constexpr unsigned kTunnelReadsMax = 32;

// Like connect_to(). If no descriptor is left, it also tells the stream's node that this one is
// full.
int connect_for(Stream& stream, const SocketAddress& redis) {
  const FileUse of_clients = stream.shared() ? FileUse::kShared : FileUse::kDedicated;
  const int fd =
      connect_to(redis, stream.kind() == StreamKind::kTunnel ? FileUse::kNode : of_clients);
  if (fd == -EMFILE) {
    log_warning("open_files_full", {{"node", stream.peer_node()}});
    stream.note(kTooManyNote);
  }
  return fd;
}

}  // namespace

class Relays::Relay final : public Pipe, private StampListener, private BulkWriter {
 public:
  Relay(Relays& owner, Stream& stream)
      : Pipe(owner.loop_, owner.scratch_),
        kind(stream.kind()),
        epoch(stream.epoch()),
        node(stream.peer_node()),
        shared(stream.shared()),
        owner_(owner),
        redis_(owner.redis_) {
    if (!stream.notes_async()) async_.stage = Async::kPossible;
    stream.set_user(*this);
    join(stream);
    if (kind != StreamKind::kTunnel) return;
    if (epoch == owner_.fed_epoch_) batch_hold_ = owner_.hooks_.hold_batches();
    sync_ = std::make_unique<RelaySync>(++owner_.last_relay_, node, epoch == owner_.fed_epoch_,
                                        owner_.hooks_.on_copy);
  }

  void begin(int fd) { attach_connecting(fd, owner_.tls_); }
  void wait_for_turn() {
    await_socket();
    owner_.connects_.waiting.push_back(this);
  }
  void take_turn() {
    // A stream that has ended may have left requests behind.
    const int fd = stream() != nullptr ? connect_for(*stream(), redis_)
                                       : connect_to(redis_, FileUse::kDedicated);
    if (fd < 0) return finish(StreamEnd::kRefused);
    has_turn_ = true;
    ++owner_.connects_.unanswered;
    begin(fd);
  }
  bool go_on() {
    if (!may_read()) return false;
    look_again();
    if (lapse_ == Lapse::kStopped) {
      lapse_ = Lapse::kAsks;
      stream()->note(kLeaseBackNote);
    }
    return true;
  }
  // Returns false while the stream still has to wait for the AsyncGate.
  bool leave_gate() {
    if (!passes_gate() && has_lease()) return false;
    async_.stage = Async::kPossible;
    on_queued();
    return true;
  }
  // Passes the withheld replies on if they are safe. If they are too late, the stream's end makes
  // its writes uncertain.
  void check_guard() {
    if (finished()) return;
    if (last_guard_) return check_last_guard();
    const QuorumGuard::Verdict verdict = async_.guard->judge(epoch);
    if (verdict == QuorumGuard::Verdict::kTooLate) return finish(StreamEnd::kRefused);
    if (verdict == QuorumGuard::Verdict::kSafe && may_read()) pass_withheld();
    if (withholds() && !finished()) return owner_.waiting_.guarded.push_back(this);
    if (!async_.inherited) async_.guard.reset();
  }
  void hold() {
    work_.reset();
    if (stream() == nullptr) return;
    if (is_open_for_commands() && !owner_.lead_.successor.empty()) {
      stream()->note(kMayWindDownNote);
      if (may_read_ahead()) stream()->note(kMayReadAheadNote);
    }
    stream()->hold();
  }
  bool is_open_for_commands() const {
    return kind == StreamKind::kCommands && !parked && epoch != kNextEpoch;
  }
  bool is_at_work() const { return is_open_for_commands() && (work_ || is_in_use()); }
  OpenWork work() const {
    if (!work_ || parked || uv_now(owner_.loop_) - work_told_ms_ > kRelayInUseMs) return {};
    return {work_->client, work_->age_ms + uv_now(owner_.loop_) - work_told_ms_};
  }
  // Whether this stream of commands stays only for replies that need no lease any more.
  bool finishes_reply() const { return parked && winds_down_; }
  bool has_stopped_requests() const { return is_stopped() && midway() && !finishes_reply(); }
  // Lets a stream of reads finish the reply that it may be in. False: there is no such reply.
  bool wind_down() {
    if (stream() == nullptr || written() == 0 || !is_in_use()) return false;
    if (!std::exchange(winds_down_, true)) stream()->hold();
    return true;
  }

  void on_stream_hold() override {
    if (kind != StreamKind::kCommands) return;
    if (epoch == kNextEpoch) {
      standby_ = owner_.lease_.standbys.enter();
      subscribes = true;
      return on_elected();
    }
    if (!std::exchange(parked, true)) --owner_.commands_;
  }

  // --- subscribers in a switchover
  void on_elected() {
    if (epoch != kNextEpoch || !standby_ || owner_.lead_.led_epoch == 0) return;
    epoch = owner_.lead_.led_epoch;
    if (!owner_.lead_.successor.empty()) name_successor();
    on_queued();
  }
  void name_successor() {
    if (kind != StreamKind::kCommands || epoch == kNextEpoch || stream() == nullptr) return;
    if (shared && !owner_.lead_.successor.empty()) return;
    stands_by = false;
    stream()->note(std::string(kSuccessorNote) + owner_.lead_.successor);
  }
  void quit(const std::function<bool()>& in_time) {
    if (!subscribes || !parked || finishes_reply() || finished()) return;
    if (connecting() || midway() || proof_) return finish(StreamEnd::kRefused);
    ask(kQuitRequest);
    if (!in_time()) return finish(StreamEnd::kDone);
    let_pass();
  }

  void on_stream_note(std::string_view payload) override {
    if (payload.starts_with(kBusyNote)) return on_busy(payload.substr(kBusyNote.size()));
    subscribes = subscribes || payload == kSubscribesNote;
    if (payload == kSubscribesNote || payload == kStandsByNote)
      stands_by = payload == kStandsByNote;
    if (payload == kGoesOnNote && std::exchange(parked, false)) ++owner_.commands_;
    if (payload == kWindsDownNote && is_open_for_commands()) return stay_for_replies();
    if (payload == kReadAheadNote || payload == kReadAheadForQuorumNote)
      return take_replies(payload == kReadAheadForQuorumNote);
    if (payload == kBulkNote) return on_bulk();
    if (payload == kHangUpNote) return hang_up();
    const bool is_repeat = std::exchange(async_.repeat_follows, payload == kInheritsAsyncNote);
    if (payload == kAsyncNote && !is_repeat)
      async_.stage = std::max(async_.stage, Async::kPossible);
    if (payload == kInheritsAsyncNote) async_.inherited = kind == StreamKind::kCommands;
    if (payload == kInheritsNoAsyncNote) {
      async_.inherited = false;
      if (!withholds()) async_.guard.reset();
    }
    if (payload == kAwaitsLeaseNote) {
      lapse_ = Lapse::kStops;
      return on_queued();
    }
    if (kind == StreamKind::kReads && owner_.hooks_.answer_proofs) {
      const std::string proofs = owner_.hooks_.answer_proofs(payload);
      before_answer();
      if (!proofs.empty()) return stream()->note(proofs);
    }
    if (payload == kMessageStampsWantedNote && asker_) {
      frames_.count_messages();
      return stream()->note(kMessageStampsFollowNote);
    }
    if (payload == kConfirmationStampsWantedNote && asker_) {
      frames_.count_confirmations();
      return stream()->note(kConfirmationStampsFollowNote);
    }
    if (payload != kStampsWantedNote || sync_ || asker_ || !owner_.hooks_.find_asker) return;
    asker_ = owner_.hooks_.find_asker(redis_);
    stream()->note(kStampsFollowNote);
  }

  // Until PSYNC everything passes; that waits for the judgement, and for its turn.
  void on_stream_data(const BlockRef& block, std::string_view bytes) override {
    used_ms_ = uv_now(owner_.loop_);
    // The opener is alive and is now owed a reply, even if its `busy` is delayed on a long line.
    if (shared && owner_.lead_.holding && !work_) work_ = OpenWork{};
    if (kind == StreamKind::kReads) owner_.hooks_.before_read();
    if (!sync_) {
      queue(block, bytes);
      if (brings_async()) on_writes(owner_.first_.gate, queued_bytes());
      return;
    }
    if (sync_->through()) return pass(bytes);
    pass(sync_->on_replica(bytes));
    if (stream() == nullptr) return;
    if (sync_->overflows()) return finish(StreamEnd::kRefused);
    if (!sync_->wants_to_ask()) return;
    flush();
    if (stream() == nullptr) return;
    // It does not wait for answers, and a question must not come between its words.
    if (midway()) return finish(StreamEnd::kRefused);
    ask(RelaySync::kQuestion);
  }
  bool is(std::uint64_t relay) const { return sync_ && sync_->id() == relay; }
  void on_tick() {
    // A client that has stopped reading since an earlier switchover must not veto this one.
    if (hoards_room()) return finish(StreamEnd::kDone);
    if (bulk_ && stream() != nullptr && !owner_.hooks_.spare.keeps_bulk()) {
      bulk_ = false;
      stream()->note(kFewConnectionsNote);
    }
    if (!sync_) return;
    sync_->on_tick(uv_now(owner_.loop_), stream_full());
    if (!sync_->is_behind()) return;
    if (!sync_->ask_again()) return finish(StreamEnd::kRefused);
    if (stream() != nullptr) ask(RelaySync::kQuestion);
  }
  void tell_priority() {
    const bool goes_first = !finished() && is_in(node, owner_.first_.nodes);
    first_.on_change(owner_.first_.gate, goes_first ? sync_->offset() : 0, stream_full());
  }
  bool is_behind_with_room() const { return first_.is_behind() && !stream_full(); }
  using Pipe::read_now;
  void let_copy() {
    if (!sync_->waits()) return;
    pass(sync_->go());
    let_pass();
  }
  void tell(const SyncNote& note) {
    if (stream() == nullptr) return;
    stream()->note(encode(note));
    if (note.kind != SyncNote::Kind::kWaits || !sync_->waits()) return;
    const iovec line{const_cast<char*>("\n"), 1};
    stream()->send(&line, 1);
    ask(RelaySync::kSignOfLife);
  }

  // A reader that has long been idle asks before it reads, if the replica lacked what it was told.
  // It hears the rest with the answer, so a thousand such readers cost nothing while a replica
  // stalls.
  void on_floor(std::uint64_t applied) {
    if (told_.floor <= applied || uv_now(owner_.loop_) - told_.at_ms < kReaderIdleMs) tell_floor();
  }

  const StreamKind kind;
  std::uint64_t epoch;
  const std::string node;
  const bool shared;  // by many clients there
  bool dirty = false;
  bool parked = false;
  bool subscribes = false, stands_by = false;

 private:
  // What a write without the lease leads to. Once the opener knows how much Redis has got, that
  // must stay true until the opener itself says to go on (I6).
  enum class Lapse : std::uint8_t { kRefuses, kStops, kStopped, kAsks };
  // Whether the stream may bring `async` writes, and waits with them for the AsyncGate.
  enum class Async : std::uint8_t { kNone, kPossible, kAtGate };

  bool has_lease() const { return !owner_.lead_.lapsed && owner_.lease_.holds(epoch); }
  bool brings_async() const {
    return async_.stage != Async::kNone || (async_.inherited && !is_guarded());
  }
  bool passes_gate() const { return !brings_async() || owner_.lease_.async.admits(epoch, node); }
  bool yields() override { return waits_for_tunnels(); }
  void on_tunnels_drained() override {
    if (finished()) return;
    look_again();
    read_now();
    if (!finished()) on_queued();
  }
  void on_stream_room() override {
    // On a thin line, the last read may be long ago although the rest of a reply waits in Redis.
    if (!subscribes) used_ms_ = uv_now(owner_.loop_);
    if (sync_) tell_priority();
  }
  // Epoch 0 is that of a Redis which the cluster is taking over, and has no safe offset.
  bool is_guarded() const {
    return async_.inherited && owner_.lead_.quorum_rule.in_force && epoch != 0 &&
           epoch != kNextEpoch && !defective(Defect::kMissedQuorumIgnored);
  }
  bool must_withhold(std::string_view bytes) const override {
    if (!async_.inherited) return false;
    // A Redis that ends a blocked command in this way has been demoted, and has no offset to tell.
    if (parked && bytes.starts_with(kUnblockedReply)) return false;
    // A write that has bypassed the gate stays guarded, even if the cluster returns to `async`.
    return is_guarded() || (async_.was_guarded && !passes_gate());
  }
  void on_withheld() override {
    if (!async_.guard) async_.guard = make_guard();
    async_.guard->on_withheld();
    owner_.waiting_.guarded.push_back(this);
  }
  bool is_in_use() const {
    return uv_now(owner_.loop_) - used_ms_ < kRelayInUseMs || reads_ahead() ||
           ((stream_full() || withholds()) && !subscribes);
  }
  void on_bulk() {
    bulk_ = owner_.hooks_.spare.admits_bulk();
    if (bulk_) return;
    stream()->note(kFewConnectionsNote);
    finish(StreamEnd::kRefused);
  }

  // --- downloads in a switchover
  void stay_for_replies() {
    winds_down_ = true;
    on_stream_hold();
  }
  // A Redis that the cluster takes over has no safe offset, and its epoch ends without a fence.
  bool may_read_ahead() const {
    return is_open_for_commands() && epoch != 0 && !reads_ahead() &&
           owner_.hooks_.spare.reply_bytes != nullptr;
  }
  // A relay does not count replies. Redis closes the connection behind its answer to QUIT, and so
  // shows that it has run and answered every request.
  void take_replies(bool for_quorum) {
    if (!may_read_ahead()) return;
    needs_quorum_ = for_quorum;
    read_ahead(*owner_.hooks_.spare.reply_bytes, owner_.hooks_.spare.reply_bytes_max());
    queue_copy(kQuitRequest);
  }
  void on_read_all() override {
    if (!needs_quorum_) return on_replies_safe();
    last_guard_ = make_guard();
    last_guard_->on_withheld();
    owner_.waiting_.guarded.push_back(this);
  }
  void check_last_guard() {
    const QuorumGuard::Verdict verdict = last_guard_->judge(epoch);
    if (verdict == QuorumGuard::Verdict::kTooLate) return finish(StreamEnd::kRefused);
    if (verdict == QuorumGuard::Verdict::kWait) return owner_.waiting_.guarded.push_back(this);
    last_guard_.reset();
    on_replies_safe();
  }
  void on_replies_safe() {
    stay_for_replies();
    stream()->note(kHasReadNote);
    end_when_passed();
  }
  std::unique_ptr<QuorumGuard> make_guard() const {
    return std::make_unique<QuorumGuard>(owner_.loop_, owner_.lead_.quorum_rule, owner_.lease_,
                                         redis_);
  }

  void on_busy(std::string_view note) {
    const std::string_view client = note.substr(note.find(' ') + 1, kRedisSaysBytesMax);
    work_ = OpenWork{std::string(client), leading_number(note)};
    work_told_ms_ = uv_now(owner_.loop_);
  }
  void tell_floor() {
    const Position floor = owner_.reads_.floor;
    if (kind != StreamKind::kReads || floor.epoch != epoch || floor.offset <= told_.floor) return;
    told_.floor = floor.offset;
    if (stream() != nullptr) stream()->note(floor_note(floor));
  }
  void end_turn() { owner_.connects_.unanswered -= std::exchange(has_turn_, false); }
  void before_answer() {
    told_.at_ms = uv_now(owner_.loop_);
    tell_floor();
  }
  // A replica may read on while the lease is being renewed: what it gets is of its own epoch.
  bool may_write() override {
    if (kind == StreamKind::kReads) {
      return owner_.reads_.serves(epoch) &&
             (owner_.reads_.vacant || uv_now(owner_.loop_) < owner_.lease_.reads_until_ms);
    }
    if (kind == StreamKind::kTunnel || epoch == kNextEpoch) return true;
    if (is_guarded()) {
      async_.was_guarded = true;
      // The history takes a write for a direct client's unless the voters are awaited.
      owner_.lead_.quorum_rule.prompt_voters();
    }
    const bool passes = passes_gate();
    if (!owner_.lead_.broken_off && has_lease()) {
      if (passes) return true;
      async_.stage = Async::kAtGate;
      owner_.waiting_.at_gate.push_back(this);
      return false;
    }
    if (lapse_ == Lapse::kStops && !owner_.lead_.holding && !parked && stream() != nullptr) {
      lapse_ = Lapse::kStopped;
      stream()->note(std::string(kStoppedNote) + std::to_string(written()));
      on_kept_back();
    }
    return false;
  }
  bool is_stopped() const override {
    return lapse_ >= Lapse::kStopped || (standby_ && epoch == kNextEpoch) || winds_down_ ||
           async_.stage == Async::kAtGate;
  }
  // What is parked waits for the end of what blocks, which its Redis tells when it is demoted.
  bool may_read() override {
    return kind != StreamKind::kCommands || parked || epoch == kNextEpoch || has_lease();
  }
  void on_kept_back() override { owner_.waiting_.kept_back.push_back(this); }
  void on_connected() override {
    // A standby's connection ends with its process, so that is the one which will be promoted. Any
    // answer shows that Redis has accepted it.
    if (epoch == kNextEpoch) return ask("*1\r\n$4\r\npinG\r\n");
    if (kind != StreamKind::kCommands || owner_.lease_.any_process()) {
      end_turn();
      return open();
    }
    proof_ = std::make_unique<RedisProof>(owner_.login_.username, owner_.login_.password);
    ask(proof_->request());
  }
  void on_answer(std::string_view bytes) override {
    if (sync_) return on_history(bytes);
    if (!proof_) return bytes.ends_with('\n') ? admit() : void();
    const std::size_t used = proof_->feed(bytes.data(), bytes.size());
    if (proof_->state() == RedisProof::State::kAsked) return;
    const bool promoted = proof_->state() == RedisProof::State::kAnswered && used == bytes.size() &&
                          proof_->shows(owner_.lease_.process());
    if (!promoted) {
      const std::string why = proof_->why().substr(0, kRedisSaysBytesMax);
      if (!why.empty() && stream() != nullptr) stream()->note(std::string(kRedisSaysNote) + why);
      return finish(StreamEnd::kRefused);
    }
    proof_.reset();
    admit();
  }
  void admit() {
    end_turn();
    open();
    let_pass();
  }
  void on_history(std::string_view bytes) {
    switch (sync_->on_answer(bytes)) {
      case RelaySync::Answer::kMore:
        return;
      case RelaySync::Answer::kBad:
        return finish(StreamEnd::kRefused);
      case RelaySync::Answer::kGoes:
        if (stream() != nullptr) stream()->note(encode(sync_->note()));
        pass(sync_->go());
        return let_pass();
      case RelaySync::Answer::kWaits:
      case RelaySync::Answer::kBehind:  // asked again by on_tick()
        return;
    }
  }
  void on_socket_bytes(std::string_view bytes) override {
    if (!subscribes) used_ms_ = uv_now(owner_.loop_);  // messages are nobody's work
    before_answer();
    if (standby_ && epoch != kNextEpoch && standby_frames_.feed(bytes)) standby_.reset();
    if (!sync_) return;
    sync_->on_primary(uv_now(owner_.loop_), bytes);
    tell_priority();
  }
  void on_passed(std::string_view bytes) override {
    if (asker_ && frames_.feed(bytes)) asker_->ask(*this, frames_.count());
  }
  void on_stamp(Stamp stamp) override {
    if (frames_.hellos() == 0) stamp.text.resize(std::min(stamp.text.size(), kRoleHeadBytes));
    before_answer();
    stream()->note(encode(stamp));
  }
  void open() {
    before_answer();
    if (!owner_.lead_.successor.empty()) name_successor();
    if (stream() != nullptr) stream()->opened();
  }
  // What the replica sends, to Redis.
  void pass(std::string_view bytes) {
    std::string passed;
    if (!acks_.feed(bytes, owner_.lease_.quorum.counts(epoch, node), passed))
      return finish(StreamEnd::kRefused);
    queue_copy(passed);
  }
  void on_queued() override {
    if (std::exchange(dirty, true)) return;
    owner_.dirty_.push_back(this);
  }
  void on_finished() override {
    if (sync_) sync_->on_end();
    first_ = {};
    if (asker_) asker_->forget(*this);
    async_.guard.reset();
    last_guard_.reset();
    standby_.reset();
    end_turn();
    owner_.bury(*this);
  }

  Relays& owner_;
  const SocketAddress redis_;
  struct {
    Async stage = Async::kNone;
    bool inherited = false;       // kInheritsAsyncNote stands
    bool repeat_follows = false;  // it was the last note, so a kAsyncNote now only repeats it
    bool was_guarded = false;
    std::unique_ptr<QuorumGuard> guard;
  } async_;
  bool has_turn_ = false;
  std::uint64_t used_ms_ = uv_now(owner_.loop_);  // when a request or a reply last passed
  std::optional<OpenWork> work_;                  // as its opener has said since the last hold()
  std::uint64_t work_told_ms_ = 0;
  Lapse lapse_ = Lapse::kRefuses;
  std::unique_ptr<RedisProof> proof_;
  Standbys::Place standby_;  // until Redis has answered the HELLO behind its subscriptions
  FrameCount standby_frames_;
  bool winds_down_ = false;
  bool bulk_ = false;  // until it is told to end
  // Of a stream whose replies are read ahead. The guard covers all of them.
  bool needs_quorum_ = false;
  std::unique_ptr<QuorumGuard> last_guard_;
  // Of a stream of reads.
  struct {
    std::uint64_t floor = 0, at_ms = 0;  // the last floor that it was told; its last answer
  } told_;
  // Of a stream that wants stamps.
  std::shared_ptr<PositionAsker> asker_;
  FrameCount frames_;
  // Of a tunnel.
  std::unique_ptr<RelaySync> sync_;
  AckFilter acks_;
  TunnelBatch::Hold batch_hold_;
  ReplicationFirst::Tunnel first_;
};

Relays::Relays(uv_loop_t* loop, LinkMetrics& metrics, const Lease& lease, SocketAddress redis)
    : loop_(loop),
      metrics_(metrics),
      lease_(lease),
      redis_(redis),
      scratch_(kStreamTurnBytes),
      first_{.gate = {loop, lease.tunnels}} {}

Relays::~Relays() { close(); }

bool Relays::takes(const Stream& stream) {
  if (closed_ || redis_.size == 0) return false;
  // (However many sidecars there are, a replica finds its place.)
  const bool tunnel = stream.kind() == StreamKind::kTunnel;
  if (tunnel && is_in(stream.peer_node(), removed_)) return false;
  if (tunnel && tunnels_.size() >= kMembersMax) return false;
  if (stream.kind() == StreamKind::kReads) {
    return stream.epoch() != 0 && reads_.serves(stream.epoch());
  }
  if (stream.epoch() == kNextEpoch) return !tunnel && reads_.epoch != 0 && lead_.led_epoch == 0;
  if (lease_.holds(stream.epoch())) return stream.kind() == StreamKind::kTunnel || !lead_.holding;
  if (stream.kind() != StreamKind::kTunnel || stream.epoch() == 0) return false;
  const bool follows =
      stream.epoch() == fed_epoch_ && stream.epoch() == reads_.epoch && !reads_.detached;
  return stream.epoch() == tunnel_epoch_ || follows;
}

// The last quarter is not for a node that has had one: whoever blocks on all that it can get leaves
// room for the others. And half of it is for connections that many clients share: he leaves room
// for the plain commands of his own node, too.
bool Relays::is_full_for(const Stream& stream) {
  if (stream.kind() == StreamKind::kTunnel) return false;
  const std::size_t open = relays_.size() - tunnels_.size();
  const std::size_t quarter = most_ / 4;
  if (open < most_ - quarter) return false;
  const std::string& node = stream.peer_node();
  std::size_t its = 0, its_shared = 0;
  for (const auto& relay : relays_) {
    if (relay->kind == StreamKind::kTunnel || relay->node != node) continue;
    ++its;
    its_shared += relay->shared;
  }
  const std::size_t room = stream.shared() ? most_ : most_ - (quarter + 1) / 2;
  if (open < room && (stream.shared() ? its_shared : its) < quarter) return false;
  const std::uint64_t now_ms = uv_now(loop_);
  if (full_told_ms_ == 0 || now_ms - full_told_ms_ >= kFullToldEveryMs) {
    full_told_ms_ = now_ms;
    log_warning("peer_connections_full",
                {{"node", node},
                 {"has", static_cast<std::uint64_t>(its)},
                 {"open", static_cast<std::uint64_t>(open)},
                 {"advice", "raise limits.peer_connections_max, or block in fewer clients there"}});
  }
  return true;
}

void Relays::set_fed_epoch(std::uint64_t epoch) {
  const std::uint64_t before = std::exchange(fed_epoch_, epoch);
  if (before == epoch || before == 0) return;
  end([before](const Relay& relay) {
    return relay.kind == StreamKind::kTunnel && relay.epoch == before;
  });
}

void Relays::raise_floor(Position floor, std::uint64_t applied) {
  reads_.floor = std::max(reads_.floor, floor);
  for (const auto& relay : relays_) relay->on_floor(applied);
}

void Relays::on_tick() {
  for (Relay* relay : relays_.snapshot()) relay->on_tick();
}

void Relays::on_stream_offered(Stream& stream) {
  const bool taken = takes(stream);
  const bool full = taken && is_full_for(stream);
  const bool waits = stream.kind() == StreamKind::kCommands && !stream.shared() &&
                     (!lease_.any_process() || stream.epoch() == kNextEpoch);
  const int fd = taken && !full && !waits ? connect_for(stream, redis_) : -1;
  if (!taken || full || (!waits && fd < 0)) {
    metrics_.relays_refused.add();
    if (full) stream.note(kTooManyNote);
    const bool switches = lead_.holding && !lead_.successor.empty() && lease_.holds(stream.epoch());
    if (switches && stream.kind() == StreamKind::kCommands) stream.note(kSwitchoverNote);
    return stream.end(StreamEnd::kRefused, 0);
  }
  Relay& made = relays_.add(std::make_unique<Relay>(*this, stream));
  commands_ += made.kind == StreamKind::kCommands;
  if (made.kind == StreamKind::kTunnel) {
    scratch_.resize(kTunnelTurnBytes);
    tunnels_.push_back(&made);
  }
  metrics_.relays_opened.add();
  metrics_.relays.add(1);
  waits ? made.wait_for_turn() : made.begin(fd);
}

void Relays::set_first(std::vector<std::string> nodes) {
  first_.nodes = std::move(nodes);
  for (Relay* tunnel : tunnels_) tunnel->tell_priority();
}

// Small writes and reads are never held, and many of them make a turn long. So a tunnel that is
// behind gets one more read for each millisecond that the turn has taken.
bool Relays::drain_tunnels(unsigned times) {
  const auto wants_more = [](const Relay* tunnel) { return tunnel->is_behind_with_room(); };
  if (std::ranges::none_of(tunnels_, wants_more)) return false;
  if (times == 0) first_.turn_ms = monotonic_ns() / 1'000'000 - uv_now(loop_);
  if (times >= std::min<std::uint64_t>(first_.turn_ms, kTunnelReadsMax)) return false;
  for (Relay* tunnel : std::vector(tunnels_)) {
    if (wants_more(tunnel)) tunnel->read_now();
  }
  return true;
}

void Relays::refuse_tunnels_of(const std::vector<std::string>& nodes) {
  if (nodes == removed_) return;
  removed_ = nodes;
  end([this](const Relay& relay) {
    return relay.kind == StreamKind::kTunnel && is_in(relay.node, removed_);
  });
}

template <class Which>
void Relays::end(Which which, StreamEnd how) {
  std::vector<Relay*> ended;
  for (const auto& relay : relays_) {
    if (which(*relay)) ended.push_back(relay.get());
  }
  for (Relay* relay : ended) {
    metrics_.relays_refused.add(how == StreamEnd::kRefused);
    relay->finish(how);
  }
}

Relays::Relay* Relays::find(std::uint64_t relay) {
  for (const auto& each : relays_) {
    if (each->is(relay)) return each.get();
  }
  return nullptr;
}

void Relays::let_copy(std::uint64_t relay) {
  if (Relay* waiting = find(relay)) waiting->let_copy();
}

void Relays::end_copy(std::uint64_t relay) {
  if (Relay* copying = find(relay)) copying->finish(StreamEnd::kDone);
}

void Relays::tell(std::uint64_t relay, const SyncNote& note) {
  if (Relay* told = find(relay)) told->tell(note);
}

void Relays::set_login(std::string_view username, std::string_view password) {
  login_.username = username;
  login_.password = password;
}

void Relays::set_reads_epoch(std::uint64_t epoch, bool detached, bool vacant) {
  reads_.detached = detached;
  reads_.vacant = vacant;
  if (std::exchange(reads_.epoch, epoch) == epoch) return;
  end([](Relay& relay) { return relay.kind == StreamKind::kReads && !relay.wind_down(); });
}

void Relays::hold(bool on) {
  if (lead_.holding == on) return;
  end([](const Relay& relay) { return relay.has_stopped_requests(); });
  lead_.holding = on;
  lead_.broken_off = false;
  if (!on) return;
  for (const auto& relay : relays_) {
    if (relay->kind == StreamKind::kCommands) relay->hold();
  }
}

bool Relays::any_at_work() const {
  return std::any_of(relays_.begin(), relays_.end(),
                     [](const auto& relay) { return relay->is_at_work(); });
}

OpenWork Relays::oldest_work() const {
  OpenWork oldest;
  for (const auto& relay : relays_) oldest.keep_older(relay->work());
  return oldest;
}

// An idle stream of one client stays, since its opener may yet say that it blocks or subscribes.
void Relays::break_off() {
  if (!lead_.holding) return;
  lead_.broken_off = true;
  end([](const Relay& relay) {
    return relay.has_stopped_requests() || relay.is_at_work() ||
           (relay.shared && relay.is_open_for_commands());
  });
}

void Relays::name_successor(std::string_view node) {
  lead_.successor = node;
  for (const auto& relay : relays_) relay->name_successor();
}

bool Relays::awaits_subscribers() const {
  return std::any_of(relays_.begin(), relays_.end(), [this](const auto& relay) {
    return relay->subscribes && !relay->stands_by && relay->epoch == lead_.led_epoch;
  });
}

void Relays::quit_subscribers(const std::function<bool()>& in_time) {
  lead_.successor.clear();
  for (Relay* relay : relays_.snapshot()) relay->quit(in_time);
}

void Relays::set_led_epoch(std::uint64_t epoch) {
  if (std::exchange(lead_.led_epoch, epoch) == epoch) return;
  for (const auto& relay : relays_) relay->on_elected();
}

void Relays::refuse(StreamKind kind, std::uint64_t epoch) {
  end([&](const Relay& relay) {
    const bool fed = kind == StreamKind::kTunnel && relay.epoch == fed_epoch_;
    const bool stays = (relay.parked || fed) && !closed_;
    return relay.kind == kind && relay.epoch <= epoch && !stays;
  });
}

void Relays::on_machine_gone() {
  end([](const Relay&) { return true; }, StreamEnd::kDone);
}

bool Relays::drain() {
  hold(true);
  if (commands_ != 0) return false;
  bool drained = true;
  for (const auto& relay : relays_) {
    if (relay->kind != StreamKind::kCommands) continue;
    if (!relay->finishes_reply()) relay->hang_up();  // Redis would drop the rest of the reply
    drained = false;
  }
  return drained;
}

void Relays::close() {
  closed_ = true;
  first_.gate.close();
  refuse(StreamKind::kCommands, UINT64_MAX);
  refuse(StreamKind::kTunnel, UINT64_MAX);
  refuse(StreamKind::kReads, UINT64_MAX);
}

void Relays::flush() {
  while (!connects_.waiting.empty() && connects_.unanswered < kUnansweredConnectsMax) {
    Relay* const next = connects_.waiting.front();
    connects_.waiting.pop_front();
    next->take_turn();
  }
  std::erase_if(waiting_.at_gate, [](Relay* relay) { return relay->leave_gate(); });
  for (std::size_t i = 0; i < dirty_.size(); ++i) {
    dirty_[i]->dirty = false;
    dirty_[i]->flush();
  }
  dirty_.clear();
  std::erase_if(waiting_.kept_back, [](Relay* relay) { return relay->go_on(); });
  for (Relay* relay : std::exchange(waiting_.guarded, {})) relay->check_guard();
  buried_.clear();
}

// A relay may be inside one of its own calls, and in dirty_.
void Relays::bury(Relay& relay) {
  commands_ -= relay.kind == StreamKind::kCommands && !relay.parked;
  metrics_.relays.add(-1);
  std::erase(waiting_.kept_back, &relay);
  std::erase(waiting_.at_gate, &relay);
  std::erase(waiting_.guarded, &relay);
  std::erase(connects_.waiting, &relay);
  std::erase(tunnels_, &relay);
  buried_.push_back(relays_.take(relay));
}

}  // namespace azimuth
