#include "proxy/data/upstream.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "proxy/base/log.h"
#include "proxy/data/identity.h"
#include "proxy/data/worker.h"
#include "proxy/net/socket.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// Some servers do not answer a failed AUTH behind a reply that has not left yet (Redis 8.0.2, Valkey
// 8.1.1): the next one's answer would be taken for it.
constexpr size_t kLoginsAtOnce = 1;

// As many of `pieces` as make up `bytes`; how many.
int cut_to(iovec* pieces, int count, uint64_t bytes) {
  int used = 0;
  for (; used < count && bytes != 0; ++used) {
    if (pieces[used].iov_len > bytes) pieces[used].iov_len = bytes;
    bytes -= pieces[used].iov_len;
  }
  return used;
}

}  // namespace

Upstream::Upstream(Worker& worker, Identity* identity, Role role, uint8_t seat)
    : protocol(identity != nullptr ? identity->protocol : 2),
      worker_(worker),
      identity_(identity),
      role_(role),
      seat_(seat) {}

// --- sending -----------------------------------------------------------------------------------

void Upstream::send(const Entry& entry, const BlockRef& block, std::string_view bytes) {
  Entry& queued = queue_.push(entry, block, bytes, keeps(entry, bytes.size()));
  queued.quorum = queued.quorum || (role_ == Role::kQuorum && !queued.injected);
  // It shows nothing, and the client's next command has to come next (see wait_place).
  if (entry.command == static_cast<uint16_t>(CommandId::kClientCaching)) queued.quorum = false;
  queued.plain = queued.kind == EntryKind::kReply && queued.topic == Topic::kNone &&
                 !queued.silent && !queued.answered() && !queued.quorum;
  quorum_due_ = quorum_due_ || queued.quorum;
  if (worker_.tags()) note_sent(queued);
  worker_.mark_dirty(*this);
}

// What may be sent again: after a loss, or since Redis has refused it. (Without bytes: it streams,
// and what comes is not kept.)
bool Upstream::keeps(const Entry& entry, size_t size) const {
  if (entry.injected) return false;
  const bool refusable = may_load_ || (entry.write && worker_.tags());
  const bool may_return = entry.repeatable || entry.bound || refusable;
  return may_return && size != 0 && queue_.has_room_for_copy(size);
}

void Upstream::add_to_run(const Entry& entry) {
  Entry& queued = queue_.push_of_run(entry, keeps(entry, entry.size));
  queued.quorum = role_ == Role::kQuorum;
  queued.plain = !queued.quorum;
  quorum_due_ = quorum_due_ || queued.quorum;
  run_writes_ = run_writes_ || queued.write;
}

void Upstream::end_run(const BlockRef& block, std::string_view bytes) {
  queue_.end_run(block, bytes);
  if (worker_.tags()) {
    Entry run = queue_.back();
    run.write = run_writes_;
    note_sent(run);
  }
  run_writes_ = false;
  worker_.mark_dirty(*this);
  if (role_ == Role::kDedicated) ask_tag();  // what comes next may be MULTI
}

void Upstream::send_more(const BlockRef& block, std::string_view bytes) {
  queue_.add_to_last(block, bytes);
  worker_.mark_dirty(*this);
}

// Redis repeats the name of a command that it does not know, whatever the user may do.
void Upstream::prove_in_step() {
  if (!distrusted_) return;
  secret_word_ = "azimuth-" + std::to_string(worker_.random());
  send(own_entry(Topic::kInStep), {}, encode_request(std::vector<std::string_view>{secret_word_}));
}

void Upstream::check_in_step(std::string_view answer) {
  if (answer.find(secret_word_) != answer.npos) return;
  if (Client* const client = worker_.client(owner)) worker_.cut(*client, CutReason::kUpstream);
}

void Upstream::load_script(std::string_view sha, std::string_view body) {
  if (!loaded_.emplace(sha).second) return;
  send(own_entry(Topic::kScriptAgain), {},
       own_request(std::vector<std::string_view>{"SCRIPT", "LOAD", body}));
  worker_.metrics().scripts_reloaded.add();
}

void Upstream::answer_in_turn(Entry entry, Canned canned) {
  entry.answer_with(canned);
  queue_.push(entry, {}, {}, false);
  deliver_canned();
}

void Upstream::flush() {
  deliver_canned();
  if (state_ == State::kIdle && worker_.now_ms() >= retry_at_ms_ && queued_bytes() != 0) connect();
  if (parked_ && !blocks()) return lost("the primary has moved", true);
  if (held_ && stream_ != nullptr && quiet()) leave_far();
  if (role_ < Role::kDedicated) ask_tag();
  gate_open_ = false;
  if (state_ != State::kReady || want_write_) return queue_.settle();
  if (stream_ != nullptr && stream_->gone()) return;  // on_stream_end() judges what is outstanding
  if (queue_.sent() == requests_before_ && queued_bytes() != 0) {  // the first on this connection
    drop_abandoned();
    if (state_ != State::kReady) return;
  }
  // (While one is awaited, what comes is collected for the next.)
  const bool uncounted = quorum_due_ && waits_ == 0 && !ask_quorum();
  if (uncounted && !waits_for_number()) return answer_uncounted();
  if (held_ && send_until_ == UINT64_MAX) send_until_ = end_of_begun();
  if (waits_ != 0 && batch_until_ == 0) batch_until_ = end_of_batch();
  uint64_t until = waits_ != 0 ? std::min(batch_until_, send_until_) : send_until_;
  if (uncounted) until = std::min(until, begin_of_quorum());
  if (role_ == Role::kAuth) {
    until = std::min(until, queue_.place_of(std::min(queue_.size(), kLoginsAtOnce)));
  }
  while (queued_bytes() != 0 && queue_.sent() < until && may_use_redis()) {
    iovec pieces[kIovecsMax];
    int count = queue_.fill(pieces, kIovecsMax);
    if (until != UINT64_MAX) count = cut_to(pieces, count, until - queue_.sent());
    const ssize_t n = write(pieces, count);
    if (n < 0) return;
    if (n == 0) {
      want_write_ = true;
      update_poll();
      break;
    }
    worker_.metrics().upstream_bytes_out.add(static_cast<uint64_t>(n));
    queue_.took(static_cast<size_t>(n));
  }
  if (queued_bytes() != 0) queue_.settle();
  if (!waiting.empty() && has_room()) worker_.resume_all(waiting);
}

ssize_t Upstream::write(iovec* pieces, int count) {
  if (stream_ != nullptr) return static_cast<ssize_t>(stream_->send(pieces, count));
  for (;;) {
    ssize_t n;
    if (count == 1) {
      n = ::send(fd_, pieces[0].iov_base, pieces[0].iov_len, MSG_NOSIGNAL);
    } else {
      msghdr message{};
      message.msg_iov = pieces;
      message.msg_iovlen = static_cast<size_t>(count);
      n = ::sendmsg(fd_, &message, MSG_NOSIGNAL);
    }
    if (n >= 0) return n;
    if (errno == EINTR) continue;
    if (errno == EAGAIN || errno == EWOULDBLOCK) return 0;
    lost(std::strerror(errno));
    return -1;
  }
}

// Asked in front of every write to this node's own Redis, and of every read from it: without a
// lease somebody else may lead by now (I2).
bool Upstream::may_use_redis() {
  if (stream_ != nullptr || role_ == Role::kAuth || role_ == Role::kReplica || parked_ ||
      worker_.leads()) {
    return true;
  }
  if (!std::exchange(awaits_lease_, true)) update_poll();
  return false;
}

// --- receiving ---------------------------------------------------------------------------------

void Upstream::on_poll(uv_poll_t* handle, int status, int events) {
  auto* self = static_cast<Upstream*>(handle->data);
  if (self->state_ == State::kConnecting) {
    // libuv has one word, EBADF, for all that can go wrong; the socket knows better.
    const int known = connect_result(self->fd_);
    const int rc = known != 0 || status >= 0 ? known : status;
    if (rc != 0) {
      self->worker_.metrics().upstream_connect_failures.add();
      return self->lost(std::strerror(-rc));
    }
    return self->start_handshake();
  }
  if (status < 0) {
    const int known = connect_result(self->fd_);
    return self->lost(known != 0 ? std::strerror(-known) : uv_strerror(status));
  }
  if ((events & UV_READABLE) != 0) self->on_readable();
  if ((events & UV_WRITABLE) != 0 && self->poll_ == handle) self->on_writable();
}

void Upstream::on_writable() {
  want_write_ = false;
  flush();
  if (!want_write_) update_poll();
}

void Upstream::on_readable() {
  if (!may_use_redis() || splice_reply()) return;
  const bool head = bulky_ && cursor_.body_left() == 0;
  bulky_ = bulky_ && !head;
  const ReceiveBuffer::Space space = worker_.receive_buffer().space();
  const ssize_t n = ::recv(fd_, space.data, head ? kSmallReceiveBytes : space.size, 0);
  if (n <= 0) {
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return;
    return lost(n == 0 ? "closed by redis" : std::strerror(errno));
  }
  worker_.metrics().upstream_bytes_in.add(static_cast<uint64_t>(n));
  worker_.receive_buffer().received(static_cast<size_t>(n));
  heard_ms_ = worker_.now_ms();
  if (waits_ != 0) worker_.look_at_quorum();  // not earlier: quorum_count.h
  // The block may be replaced while replies make clients go on; this reference keeps ours.
  const BlockRef block = space.block;
  consume(block, space.data, space.data + n);
  flush_replies();
  check_front_reads();
  if (head) splice_reply();
}

void Upstream::on_stream_data(const BlockRef& block, std::string_view bytes) {
  worker_.metrics().upstream_bytes_in.add(bytes.size());
  heard_ms_ = worker_.now_ms();
  consume(block, bytes.data(), bytes.data() + bytes.size());
  flush_replies();
  check_front_reads();
}

void Upstream::flush_replies() {
  announce();
  worker_.flush_clients();
}

bool Upstream::owes_clients() {
  for (size_t i = 0; i < queue_.size(); ++i) {
    if (!queue_[i].injected) return true;
  }
  return waits_ != 0;
}

void Upstream::consume(const BlockRef& block, const char* p, const char* end) {
  while (p != end && state_ >= State::kHandshake && state_ != State::kClosed) {
    deliver_canned();
    if (!carry_.empty()) {
      // Rare: the first bytes of a frame were too few to tell what it is.
      std::string joined = std::move(carry_);
      carry_.clear();
      joined.append(p, end);
      const BlockRef copy(Block::make(static_cast<uint32_t>(joined.size())));
      std::memcpy(copy.get()->data(), joined.data(), joined.size());
      consume(copy, copy.get()->data(), copy.get()->data() + joined.size());
      return flush_replies();
    }
    if (opaque_ && state_ == State::kReady && queue_.empty()) return deliver_opaque(block, p, end);
    if (state_ == State::kHandshake) {
      if (proof_ && !prove(p, end)) continue;
      bool done = false;
      const size_t n = cursor_.feed(p, static_cast<size_t>(end - p), done);
      collected_.append(p, n);
      p += n;
      if (cursor_.failed() || collected_.size() > kCollectedBytesMax) {
        return lost("the peer does not speak RESP");
      }
      if (done) {
        const std::string reply = std::move(collected_);
        collected_.clear();
        cursor_ = ReplyCursor();
        if (const uint64_t id = hello_reply_id(reply)) redis_client_id_ = id;
        if (--handshake_replies_ == 0 || reply.starts_with('-')) finish_handshake(reply);
      }
      continue;
    }
    const char* const run_end = consume_run(block, p, end);
    p = run_end != p ? run_end : consume_frame(block, p, end);
  }
}

// Whole replies to plain requests of one client that stand side by side: most of the traffic. They
// are told apart only to know where each ends.
const char* Upstream::consume_run(const BlockRef& block, const char* p, const char* end) {
  if (pubsub || reply_started_ || in_push_ || queue_.empty() || !withheld_.empty() ||
      worker_.refusals().any()) {
    return p;
  }
  const Entry first = queue_.front();
  const char* const begin = p;
  uint32_t replies = 0, writes = 0;
  while (p != end && !queue_.empty()) {
    const Entry& entry = queue_.front();
    if (!entry.plain || entry.client.index != first.client.index ||
        entry.client.generation != first.client.generation || entry.start_us != first.start_us ||
        *p == '-' || *p == '>') {
      break;
    }
    const size_t size = ReplyCursor::quick(p, end);
    if (size == 0 || size > kStreamThresholdBytes) break;
    p += size;
    ++replies;
    writes += entry.write;
    if (may_load_) [[unlikely]]
      note_served(entry);
    queue_.pop();
  }
  if (replies == 0) return p;
  shown_ = true;
  if (Client* client = worker_.client(first.client)) {
    worker_.deliver(*client, block, {begin, static_cast<size_t>(p - begin)});
    worker_.on_run_replied(*client, first, replies - writes, writes);
  }
  after_replies();
  return p;
}

// Replies have gone: one of ours may be next, and there is room for more requests.
void Upstream::after_replies() {
  deliver_canned();
  if (held_ || parked_ || role_ == Role::kAuth) worker_.mark_dirty(*this);
  if (!waiting.empty() && has_room()) worker_.resume_all(waiting);
}

const char* Upstream::consume_frame(const BlockRef& block, const char* p, const char* end) {
  if (in_push_) return consume_push(block, p, end);
  if (!reply_started_) {
    if (pubsub || *p == '>') {
      const PubsubPeek peek = peek_pubsub(p, end, protocol);
      if (peek.undecided) {
        carry_.assign(p, end);
        return end;
      }
      if (peek.kind != PubsubKind::kReply) {
        in_push_ = true;
        push_confirms_ = peek.kind == PubsubKind::kConfirmation;
        return consume_push(block, p, end);
      }
    }
    // Any other frame ends what SUBSCRIBE has waited for, unless it is its error.
    while (!queue_.empty() && queue_.front().topic == Topic::kSubscribe &&
           (*p != '-' || queue_.front().confirmed)) {
      finish_front();
    }
    if (queue_.empty()) {
      lost("a reply that nobody asked for");
      return end;
    }
    reply_type_ = *p;
    looked_at_ = may_be_refusal(queue_.front());
    if (const size_t n = ReplyCursor::quick(p, end); n != 0) {
      deliver(block, p, n, true);
      return p + n;
    }
    reply_started_ = true;
    reply_bytes_ = 0;
  }
  bool done = false;
  const size_t n = cursor_.feed(p, static_cast<size_t>(end - p), done);
  if (cursor_.failed()) {
    lost("the peer does not speak RESP");
    return end;
  }
  if (done) {
    cursor_ = ReplyCursor();
    reply_started_ = false;
  }
  deliver(block, p, n, done);
  return p + n;
}

void Upstream::deliver_opaque(const BlockRef& block, const char* p, const char* end) {
  Client* client = worker_.client(owner);
  if (client == nullptr) return;
  if (!monitor_) return worker_.deliver(*client, block, {p, static_cast<size_t>(end - p)});
  while (p != end && !client->closing) {
    const MonitorFilter::Piece piece = monitor_->next({p, static_cast<size_t>(end - p)});
    if (piece.size == 0) {
      carry_.assign(p, end);
      return;
    }
    if (piece.shown) worker_.deliver(*client, block, {p, piece.size});
    p += piece.size;
  }
}

void Upstream::deliver(const BlockRef& block, const char* p, size_t n, bool done) {
  const Entry& entry = queue_.front();
  reply_bytes_ += n;
  // (What blocked, and ended by an error such as -UNBLOCKED, has been shown nothing.)
  const bool tells = entry.topic != Topic::kUnblocked || reply_type_ != '-';
  shown_ = shown_ || (!entry.injected && tells);
  if (entry.kind == EntryKind::kCollect || withholds(entry) || judges_error(entry) || looked_at_) {
    collected_.append(p, n);
    if (withholds(entry)) {
      const uint64_t most = worker_.settings().limits.client_output_bytes_max;
      while (collected_.size() + withheld_bytes_ > most) cut_largest_withheld();
    } else if (collected_.size() > kCollectedBytesMax && !pass_on_begun()) {
      return lost("a reply longer than it may be");
    }
  } else if (entry.kind != EntryKind::kDiscard && !entry.silent) {
    if (Client* client = worker_.client(entry.client)) worker_.deliver(*client, block, {p, n});
  }
  if (done) finish_front();
}

void Upstream::finish_front() {
  if (judges_error(queue_.front())) judge_error(std::exchange(collected_, {}));
  if (may_load_ && reply_type_ != '-') note_served(queue_.front());
  Reply reply{queue_.front(), {}, {}};
  const Entry& entry = reply.entry;
  const bool withheld = withholds(entry), looked_at = std::exchange(looked_at_, false);
  const size_t bytes = std::exchange(reply_bytes_, 0);
  if (looked_at) reply.request = queue_.copy_of_front();
  queue_.pop();
  if (entry.topic == Topic::kSubscribe) {
    Client* const client = worker_.client(entry.client);
    if (client != nullptr && entry.injected && reply_type_ == '-' && !entry.confirmed) {
      worker_.cut(*client, CutReason::kUpstream);  // it would wait for messages that never come
    } else if (client != nullptr) {
      end_pubsub(*client);
    }
  }
  if (entry.kind == EntryKind::kCollect || withheld || looked_at) {
    reply.text = std::move(collected_);
    collected_.clear();
    if (withheld) {
      withheld_bytes_ += reply.text.size();
      withheld_error_ = withheld_error_ || reply.text.starts_with('-');
      withheld_.push_back(std::move(reply));
    } else if (entry.injected) {
      take_answer(entry, reply.text);
    } else {
      hand_over(std::move(reply));
    }
  } else if (!entry.injected) {
    worker_.on_replied(*this, entry, reply_type_, bytes);
  }
  after_replies();
}

// To what azimuth has asked for itself.
void Upstream::take_answer(const Entry& entry, const std::string& text) {
  switch (entry.topic) {
    case Topic::kQuorum:
      return on_waited(text, entry);
    case Topic::kTag:
      return take_tag(text);
    case Topic::kInStep:
      return check_in_step(text);
    case Topic::kVersion:
      return take_version(text);
    case Topic::kMark:
      return take_mark(text);
    case Topic::kCopies:
      return take_copies(text);
    case Topic::kGate:
      return check_gate(text);
    case Topic::kScriptAgain: {
      ReplyElement sha;
      const bool loaded = ReplyReader(text).next(sha) && !sha.is_error();
      if (loaded && role_ != Role::kReplica) worker_.scripts().confirm(sha.text);
      // A Redis that loads its data, or is busy, takes it another time.
      if (!loaded && !text.starts_with("-NOPERM")) loaded_.clear();
      return;
    }
    default:
      return worker_.on_collected(*this, entry, text);
  }
}

// Does the reply that begins have to be looked at before its client sees any of it? (What comes
// behind a refusal, on any connection, is kept with it.)
bool Upstream::may_be_refusal(const Entry& entry) const {
  if (entry.injected || entry.topic == Topic::kSubscribe || role_ == Role::kReplica) return false;
  if (worker_.refusals().holds(entry.client)) return true;
  if (entry.topic == Topic::kUnblocked && !own_wait_.trusted) return true;
  return (may_load_ || worker_.tags()) && (reply_type_ == '-' || withheld_error_);
}

// While it loads its data Redis answers no command that touches them.
void Upstream::note_served(const Entry& entry) {
  if (entry.injected || entry.command >= kCommandCount) return;
  const CommandRow& row = all_commands()[entry.command];
  if ((row.flags & (kReadonly | kWrite)) == 0 && !is_script(row)) return;
  may_load_ = false;
  worker_.refusals().on_loaded();
}

void Upstream::hand_over(Reply reply) {
  if (!worker_.refusals().take(*this, reply)) pass_on(reply);
}

void Upstream::pass_on(const Reply& reply) {
  const Entry& entry = reply.entry;
  if (entry.answered()) {
    Losses& losses = worker_.losses();
    if (!losses.ends(*this, entry, entry.canned)) worker_.on_canned(*this, entry);
    return;
  }
  if (entry.kind == EntryKind::kCollect) return worker_.on_collected(*this, entry, reply.text);
  Client* const client = worker_.client(entry.client);
  if (client == nullptr) return;
  if (entry.topic == Topic::kUnblocked && reply.text.starts_with("-UNBLOCKED force ")) {
    return worker_.losses().end(*client);  // its Redis is a replica now, and closes
  }
  if (entry.topic == Topic::kUnblocked && !own_wait_.trusted) {
    if (reply.text.front() != '-') return count_copies(reply);
    own_wait_ = OwnWait();
  }
  if (!entry.silent && entry.kind != EntryKind::kDiscard) worker_.reply(*client, reply.text);
  worker_.on_replied(*this, entry, reply.text.front(), reply.text.size());
}

// A reply that has begun is too long to be kept whole: it goes on as it comes, and what was kept in
// front of it goes first. False: it has to be whole.
bool Upstream::pass_on_begun() {
  Entry& entry = queue_.front();
  if (entry.topic == Topic::kInfo) {
    entry.kind = EntryKind::kReply;  // without azimuth's section: nobody reads so much
    entry.topic = Topic::kNone;
    looked_at_ = true;
  }
  if (entry.kind == EntryKind::kCollect || !std::exchange(looked_at_, false)) return false;
  const std::string begun = std::exchange(collected_, {});
  Client* const client = worker_.client(entry.client);
  if (client == nullptr) return true;  // it has gone, and the others wait for the end of this
  if (worker_.refusals().holds(entry.client)) worker_.refusals().let_go(*this, *client);
  if (!client->closing && !entry.silent) worker_.reply(*client, begun);
  return true;
}

// What azimuth answers itself, once it has come to the front.
void Upstream::deliver_canned() {
  while (!queue_.empty() && queue_.front().answered()) {
    const Entry entry = queue_.front();
    queue_.pop();
    if (withheld_.empty()) {
      hand_over({entry, {}, {}});
    } else {
      withheld_.push_back({entry, {}, {}});  // its turn comes behind those that wait for a quorum
    }
  }
}

}  // namespace azimuth
