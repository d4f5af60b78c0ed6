// A "tag" is a ROLE that follows a batch of requests to ask for its replication offset. If the user
// may not run ROLE, the connection sends HELLO as a placeholder, and azimuth's own login asks on
// another connection. That answer is a Stamp. An "epoch" is one term of a primary.
#include "proxy/data/replicas/position_tracker.h"

#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"
#include "session/replication_info.h"

namespace azimuth {

// --- tags --------------------------------------------------------------------------------------

void PositionTracker::end_batch() {
  const Topology& topology = backend_.topology();
  Worker& worker = backend_.worker();
  // The INFO of some managed services has no replication id.
  const bool nameless =
      topology.followed && !topology.vacant() && topology.lineage.replid().empty();
  const bool denied = upstream_.identity()->denies_role(worker.now_ms());
  if (!distrusted_ && !nameless && !denied) {
    return tags_.ask(backend_.target().epoch, worker.now_ms(), worker.now_us());
  }
  const BatchTag skipped = tags_.skip();
  backend_.floors().on_untagged(skipped);
  if (denied) backend_.floors().on_tag_denied(skipped);
}

void PositionTracker::take_tag(std::string_view role, bool handing_over) {
  std::optional<BatchTag> tag = tags_.take();
  if (!tag) return;
  if (!left_behind_) tag->epoch = backend_.target().epoch;
  // Epoch 0 means that the primary is an existing Redis that the cluster is taking over. Its
  // offsets are not tracked.
  if (tag->epoch == 0) return tag->lose();
  if (const auto offset = primary_offset(role)) return backend_.floors().on_tag(*tag, *offset);
  tag->lose();
  // Redis was demoted, or became busy, between a write and its ROLE. A batch with only reads is not
  // reported as lost: a primary that has handed over goes on answering reads, and nothing was lost.
  if (tag->wrote && !loses_nothing(handing_over)) backend_.floors().on_tag_lost(*tag);
}

// Handles a batch whose request for the replication offset got no usable answer. Any later offset
// of the same primary covers the batch, so the request can be repeated. That happens on the shared
// connection, because a client's dedicated connection may be inside a transaction or a large
// request by now.
void PositionTracker::take_unstamped_tag(Verdict verdict, bool handing_over) {
  std::optional<BatchTag> tag = tags_.take();
  if (!tag) return;
  Floors& floors = backend_.floors();
  tag->lose();
  if (verdict == Verdict::kDenied) return floors.on_tag_denied(*tag);
  // A missing Stamp counts as a possible loss of writes even in a planned change of primary,
  // because Redis may have died.
  if (verdict == Verdict::kMissing || !loses_nothing(handing_over)) floors.on_tag_lost(*tag);
  if (verdict != Verdict::kAskAgain) return;
  Upstream& shared = backend_.pool().shared(*upstream_.identity(), Role::kReads);
  shared.ready() ? shared.positions().want_stamps() : shared.positions().choose_question();
  floors.tag_again(*tag, shared.positions().tags_);
  shared.ask_offset();
}

void PositionTracker::on_primary_leaves(bool may_stay, bool held_back) {
  // The primary may have led several epochs since the tags were queued, so use its last epoch.
  if (!left_behind_) tags_.set_epoch(backend_.target().epoch);
  left_behind_ = may_stay;
  if (!may_stay) report_unplaced(held_back);
}

void PositionTracker::report_unplaced(bool held_back) {
  for (const BatchTag* each : tags_.unplaced(loses_nothing(held_back)))
    backend_.floors().on_tag_lost(*each);
}

void PositionTracker::drop_tags(bool held_back) {
  report_unplaced(held_back);
  tags_.drop();
  left_behind_ = false;
}

// --- stamps ------------------------------------------------------------------------------------

// On a dedicated connection HELLO has no protocol argument, because the client may be changing the
// protocol. Shared connections pass the argument, because Redis 6.0 requires it.
void PositionTracker::choose_question() {
  constexpr std::string_view kHello = "*1\r\n$5\r\nhellO\r\n";
  constexpr std::string_view kHello2 = "*2\r\n$5\r\nhellO\r\n$1\r\n2\r\n";
  constexpr std::string_view kHello3 = "*2\r\n$5\r\nhellO\r\n$1\r\n3\r\n";
  const Identity* const identity = upstream_.identity();
  if (upstream_.role() == Role::kAuth || !identity->needs_stamps) return queue_.set_stand_in({});
  const std::string_view versioned = identity->protocol == 3 ? kHello3 : kHello2;
  queue_.set_stand_in(upstream_.traits().shared ? versioned : kHello);
}

void PositionTracker::want_stamps() {
  choose_question();
  if (queue_.has_stand_in()) begin_stamps();
}

void PositionTracker::begin_stamps() {
  if (stamps_.wanted()) return;
  stamps_.want(queue_.sent());
  if (io_.stream() != nullptr) return io_.stream()->note(kStampsWantedNote);
  asker_ = backend_.worker().peers().asker(io_.server.address, io_.server.endpoint);
  stamps_.begin();
}

// Waiting for a Stamp (the primary's offset) delays each message a little. The offset matters only
// for reads at replicas, so a node that reads no replica does not request it.
void PositionTracker::want_message_stamps() {
  if (!backend_.replica().there() || !stamps_.want_for_messages()) return;
  begin_stamps();
  if (Stream* const stream = io_.stream()) {
    stream->note(kMessageStampsWantedNote);
    return stream->note(kConfirmationStampsWantedNote);
  }
  stamps_.begin_for_messages();
  stamps_.begin_for_confirmations();
}

void PositionTracker::raise_node_floor(std::string_view stamp) {
  NodeFloor& floor = backend_.worker().process().floor;
  const std::optional<uint64_t> offset = primary_offset(stamp);
  if (offset && names_history(stamp) && !left_behind_)
    return floor.raise({backend_.target().epoch, *offset});
  floor.raise_to_time(monotonic_next_ms());
  want_message_stamps();
}

void PositionTracker::end_stamps() {
  if (asker_) std::exchange(asker_, nullptr)->forget(*this);
  if (stamps_.wanted()) stamps_ = PositionStamps();
}

bool PositionTracker::count_and_keep(std::string_view bytes) {
  const PositionStamps::Intake intake = stamps_.take(bytes);
  if (intake == PositionStamps::Intake::kPass) return false;
  if (intake == PositionStamps::Intake::kKeptAsk && asker_) asker_->ask(*this, stamps_.frames());
  if (stamps_.full()) release(false);
  return true;
}

bool PositionTracker::takes_note(std::string_view note) {
  if (std::optional<Stamp> stamp = decode_stamp(note)) {
    on_stamp(std::move(*stamp));
    return true;
  }
  if (!stamps_.wanted()) return false;
  if (note == kStampsFollowNote) {
    stamps_.begin();
  } else if (note == kMessageStampsFollowNote) {
    stamps_.begin_for_messages();
  } else if (note == kConfirmationStampsFollowNote) {
    stamps_.begin_for_confirmations();
  } else {
    return false;
  }
  return true;
}

void PositionTracker::on_stamp(Stamp stamp) {
  stamps_.on_stamp(std::move(stamp), queue_.sent());
  release(false);
}

bool PositionTracker::release(bool anyway) {
  while (const BlockRef block = stamps_.release(anyway)) {
    upstream_.receive(block, {block->data(), block->capacity});
    if (!stamps_.wanted()) return false;
  }
  io_.await_stamp(stamps_.full());
  return true;
}

PositionTracker::Verdict PositionTracker::stamp(std::string& reply) {
  Identity& identity = *upstream_.identity();
  const bool of_replica = upstream_.role() == Role::kReplica;
  if (reply.starts_with("-NOPERM")) {
    // Early releases of Redis 6.0 apply the ACL to HELLO, too.
    const bool hopeless = reply.find("'hello'") != std::string::npos;
    if (hopeless || identity.denies_role(backend_.worker().now_ms())) return Verdict::kDenied;
    identity.needs_stamps = true;
    want_stamps();
    return Verdict::kAskAgain;
  }
  if (!FrameCount::is_hello(reply)) return Verdict::kStamped;
  // A managed service's address may lead two connections to different servers. HELLO tells the role
  // of this connection's server.
  const bool at_replica = reply.find("$7\r\nreplica\r\n") != std::string::npos;
  if (at_replica != of_replica) {
    // Imitate INFO with the only field that is known.
    reply = at_replica ? "\nrole:slave" : "\nrole:master";
    return Verdict::kMissing;
  }
  const PositionStamps::Answer answer = stamps_.answer(queue_.begin());
  reply = answer.text;
  if (answer.verdict == Verdict::kAskAgain) want_stamps();
  if (answer.verdict == Verdict::kDenied) note_denied(reply);
  if (answer.verdict != Verdict::kStamped || of_replica) return answer.verdict;
  if (!names_history(reply)) reply = "-TRYAGAIN azimuth: the primary has moved\r\n";
  return primary_offset(reply) ? Verdict::kStamped : Verdict::kMissing;
}

bool PositionTracker::names_history(std::string_view stamp) const {
  return !queue_.followed() ||
         info_value(stamp, "master_replid") == backend_.topology().lineage.replid();
}

// Called when no Stamp can be had. Azimuth tries ROLE as this user again later, since the right may
// have been granted by then.
void PositionTracker::note_denied(std::string_view why) {
  Identity& identity = *upstream_.identity();
  identity.needs_stamps = false;
  choose_question();
  if (upstream_.role() != Role::kReplica) identity.deny_role(backend_.worker().now_ms());
  if (std::exchange(identity.denial_logged, true)) return;
  const std::string right = queue_.followed() ? "+info" : "+role";
  log_warning("role_denied",
              {{"user", identity.user},
               {"reason", error_text(why)},
               {"effect", "its reads go to the primary"},
               {"advice", stamps_.begun() ? "give azimuth's own login, or this user, " + right
                                          : "upgrade all nodes, or give this user " + right}});
}

}  // namespace azimuth
