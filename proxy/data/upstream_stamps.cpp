// Positions for a user who may not ask for them: azimuth's own login does, at this node or at the
// far end of the stream (redis/position_stamps.h).
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "session/replication_info.h"
#include "session/role_reply.h"

namespace azimuth {
namespace {

// Redis is not read while so many bytes wait for a stamp (I8).
constexpr size_t kUnstampedBytesMax = 256 * kKiB;

}  // namespace

// --- beginning and ending ----------------------------------------------------------------------

// A client may be changing the protocol of its own connection, so HELLO names none there. Redis 6.0
// insists on one.
void Upstream::choose_question() {
  constexpr std::string_view kHello = "*1\r\n$5\r\nhellO\r\n";
  constexpr std::string_view kHello2 = "*2\r\n$5\r\nhellO\r\n$1\r\n2\r\n";
  constexpr std::string_view kHello3 = "*2\r\n$5\r\nhellO\r\n$1\r\n3\r\n";
  const bool stamped = identity_ != nullptr && identity_->needs_stamps && role_ != Role::kAuth;
  const std::string_view hello = !traits_.shared ? kHello : protocol_ == 3 ? kHello3 : kHello2;
  queue_.set_stand_in(stamped ? hello : std::string_view());
}

void Upstream::want_stamps() {
  choose_question();
  if (!queue_.has_stand_in() || stamps_.wanted()) return;
  stamps_.want(queue_.sent());
  if (io_.stream() != nullptr) return io_.stream()->note(kStampsWantedNote);
  io_.server.asker = worker_.peers().asker(io_.server.address, io_.server.endpoint);
  stamps_.begin();
}

void Upstream::end_stamps() {
  if (io_.server.asker) std::exchange(io_.server.asker, nullptr)->forget(*this);
  if (stamps_.wanted()) stamps_ = PositionStamps();
}

// --- bytes that wait for their stamp -----------------------------------------------------------

void Upstream::on_stream_data(const BlockRef& block, std::string_view bytes) {
  const PositionStamps::Intake intake = stamps_.take(bytes);
  if (intake == PositionStamps::Intake::kPass) [[likely]]
    return receive(block, bytes);
  io_.await_stamp(stamps_.kept_bytes() > kUnstampedBytesMax);
  if (intake == PositionStamps::Intake::kKeptAsk && io_.server.asker)
    io_.server.asker->ask(*this, stamps_.hellos());
}

void Upstream::on_stamp(Stamp stamp) {
  stamps_.on_stamp(std::move(stamp), queue_.sent());
  receive_kept(false);
}

bool Upstream::receive_kept(bool anyway) {
  while (const BlockRef block = stamps_.release(anyway)) {
    receive(block, {block->data(), block->capacity});
    if (!stamps_.wanted()) return false;
  }
  io_.await_stamp(stamps_.kept_bytes() > kUnstampedBytesMax);
  return true;
}

// --- answers -----------------------------------------------------------------------------------

PositionStamps::Verdict Upstream::stamp(std::string& reply) {
  using Verdict = PositionStamps::Verdict;
  if (reply.starts_with("-NOPERM")) {
    // Early releases of Redis 6.0 apply the ACL to HELLO, too.
    const bool hopeless = reply.find("'hello'") != std::string::npos;
    if (hopeless || identity_->denies_role(worker_.now_ms())) return Verdict::kDenied;
    identity_->needs_stamps = true;
    want_stamps();
    return Verdict::kAskAgain;
  }
  if (!HelloCount::is_hello(reply)) return Verdict::kStamped;
  // A service's address may lead two connections to different servers. HELLO tells this one's role.
  const bool at_replica = reply.find("$7\r\nreplica\r\n") != std::string::npos;
  if (at_replica != (role_ == Role::kReplica)) {
    reply = at_replica ? "\nrole:slave" : "\nrole:master";  // as much of INFO as is known
    return Verdict::kMissing;
  }
  const PositionStamps::Answer answer = stamps_.answer(queue_.begin());
  reply = answer.text;
  if (answer.verdict == Verdict::kAskAgain) want_stamps();
  if (answer.verdict == Verdict::kDenied) note_stamps_denied(reply);
  if (answer.verdict != Verdict::kStamped || role_ == Role::kReplica) return answer.verdict;
  const std::string_view replid = info_value(reply, "master_replid");
  if (queue_.followed() && replid != backend_.topology().lineage.replid()) {
    reply = "-TRYAGAIN azimuth: the primary has moved\r\n";
  }
  return primary_offset(reply) ? Verdict::kStamped : Verdict::kMissing;
}

// The user's own right is tried again after a while, since it may have been granted.
void Upstream::note_stamps_denied(std::string_view why) {
  identity_->needs_stamps = false;
  choose_question();
  if (role_ != Role::kReplica) identity_->deny_role(worker_.now_ms());
  if (std::exchange(identity_->denial_logged, true)) return;
  const std::string right = queue_.followed() ? "+info" : "+role";
  log_warning("role_denied",
              {{"user", identity_->user},
               {"reason", error_text(why)},
               {"effect", "its reads go to the primary"},
               {"advice", stamps_.begun() ? "give azimuth's own login, or this user, " + right
                                          : "upgrade all nodes, or give this user " + right}});
}

void Upstream::take_unstamped(const Entry& question, PositionStamps::Verdict verdict,
                              const std::string& text) {
  const bool again = verdict == PositionStamps::Verdict::kAskAgain;
  if (question.topic == Topic::kTag || question.tags) {
    if (std::optional<BatchTag> tag = tags_.take()) settle_unstamped(*tag, verdict);
  }
  if (question.topic == Topic::kQuorum) {
    // WAIT is no proof on every server, so it is only asked where nothing else can be.
    const bool denied = verdict == PositionStamps::Verdict::kDenied;
    const QuorumHold::Verdict next =
        again && in_time(question)
            ? quorum_.ask_offset_again(question)
            : quorum_.on_no_offset(question, denied ? quorum_count() : std::nullopt);
    mark_dirty();
    if (next != QuorumHold::Verdict::kAskedAgain) release_withheld(false);
  } else if (question.topic == Topic::kCopies && !again) {
    take_answer(question, text);
  } else if (question.topic != Topic::kTag) {  // its client waits, and has sent nothing behind it
    send(question, {}, queue_.position_question());
    if (!traits_.shared) ask_tag();
  }
}

// Any position that the same primary gives later covers the batch. It is asked for on the shared
// connection, because a client's own may be inside a transaction or a large request by now.
void Upstream::settle_unstamped(BatchTag& tag, PositionStamps::Verdict verdict) {
  Floors& floors = backend_.floors();
  tag.lose();
  if (verdict == PositionStamps::Verdict::kDenied) return floors.on_tag_denied(tag);
  // A hand-over loses nothing, unless Redis dies in it; and then the stamp is missing.
  const bool missing = verdict == PositionStamps::Verdict::kMissing;
  if (missing || !hand_over_.held() || queue_.followed()) floors.on_tag_lost(tag);
  if (verdict != PositionStamps::Verdict::kAskAgain) return;
  Upstream& shared = backend_.pool().shared(*identity_, Role::kReads);
  shared.ready() ? shared.want_stamps() : shared.choose_question();
  floors.tag_again(tag, shared.tags_);
  shared.ask_offset();
}

}  // namespace azimuth
