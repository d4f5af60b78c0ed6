// Encodes and decodes the messages for leases and elections.
#include "health/leadership/leadership_messages.h"

#include <utility>

#include "conf/limits.h"
#include "health/base/why.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

// A message's first byte is kFirstKind plus its index in GroupMessage. Never reorder that variant.
constexpr std::uint8_t kFirstKind = 0x40;

void node_names(auto& codec, auto& nodes, std::size_t most) {
  codec.list(nodes, most, [&](auto& node) { codec.clipped(node, kNameBytesMax); });
}

// Rejects a malformed electorate. Otherwise the receiver would save the electorate, and then fail
// to load its state after a restart.
void judge(Decoder& codec, const Electorate& electorate) { codec.check(electorate.well_formed()); }
void judge(Encoder&, const Electorate&) {}

// Encodes or decodes an electorate's removed nodes and primary region. Older releases omit both.
void removed_fields(auto& codec, auto& electorate) {
  if (!codec.more()) return;
  std::vector<std::string> names = electorate.removed_and_region();
  node_names(codec, names, kRemovedMax);
  codec.check(fit_as_removed(names));
  if constexpr (kDecodes<decltype(codec)>) electorate.set_removed_and_region(std::move(names));
  judge(codec, electorate);
}

}  // namespace

void fields(auto& codec, MaybeConst<Electorate> auto& m) {
  codec(m.epoch, m.version), node_names(codec, m.voters, kVotersMax), judge(codec, m);
}

void fields(auto& codec, MaybeConst<Fork> auto& m) {
  codec(m.epoch), codec.clipped(m.replid, kReplidBytesMax), codec(m.begin);
}

void fields(auto& codec, MaybeConst<VersionRange> auto& m) { codec(m.first, m.last, m.digest); }

void fields(auto& codec, MaybeConst<Behind> auto& m) {
  codec.clipped(m.node, kNameBytesMax), codec(m.counted_to);
}

// The name is saved as a word of a text file, so it must be as well formed as a voter's.
void fields(auto& codec, MaybeConst<Removal> auto& m) {
  codec.clipped(m.node, kNameBytesMax), codec(m.epoch, m.version, m.is_forgotten);
  judge(codec, Electorate{.voters = {m.node}});
}

void fields(auto& codec, MaybeConst<WriteRecord> auto& m) {
  codec(m.quorum_epoch, m.stale_below, m.recent_bytes);
}

void fields(auto& codec, MaybeConst<MissedWrites> auto& m) {
  codec.clipped(m.node, kNameBytesMax), codec(m.up_to, m.span_ms);
}

void fields(auto& codec, MaybeConst<StaleRecord> auto& m) {
  codec(m.confirmed), codec.list(m.missed, kVotersMax, codec), codec(m.aged);
}

void fields(auto& codec, MaybeConst<DiskReport> auto& m) {
  codec(m.complete, m.emptied, m.holds_nothing, m.diskless);
}

// An unknown (empty) replid is sent as "-", because older releases reject an empty one.
void fields(auto& codec, MaybeConst<Provenance> auto& m) {
  std::string replid = m.replid.empty() ? "-" : m.replid;
  codec.clipped(replid, kReplidBytesMax), codec(m.offset);
  codec.check(!replid.empty());
  if constexpr (kDecodes<decltype(codec)>) m.replid = replid == "-" ? "" : replid;
  codec.clipped(m.primary, kReasonBytesMax / 2), codec(m.linked);
  codec.byte(m.use, Provenance::Use::kWritten);
}

namespace {

void promise_fields(auto& codec, auto& m) {
  codec(m.epoch, m.has_redis, m.alive, m.empty, m.intact);
  codec(m.known, m.position, m.led, m.leader_at, m.electorate, m.accepted);
  codec.clipped(m.trouble, kReasonBytesMax), codec(m.reluctant, m.rested);
  removed_fields(codec, m.electorate);
  if (codec.more()) codec(m.copy_format);
  if (codec.more()) codec(m.restarted);
  // For data without an offset, releases 0.5.0 and 0.6.0 send `hidden` in place of `alive`, and a
  // made-up `trouble`. Only release 0.4.0 sets both flags, and its `checkpoint` is a guess.
  bool hidden = false;
  if (codec.more()) codec(hidden, m.checkpoint);
  codec.check(!hidden || !m.alive);
  if constexpr (kDecodes<decltype(codec)>) {
    m.alive = m.alive || hidden;
    if (hidden && m.trouble == "a newer release") m.trouble.clear();
  }
  if (codec.more()) codec(m.apart);
  if (codec.more()) codec(m.restored);
  if (codec.more()) codec(m.provenance);
  if (!codec.more()) return;
  // `estimate` and `keyless` are unused. They remain to keep the wire format.
  Position estimate;
  bool keyless = false;
  codec(estimate, m.counted_to), codec.list(m.committed, kVersionRangesMax, codec);
  codec.list(m.behind, kVotersMax, codec);
  const bool stale = m.only_quorum || m.stale != StaleRecord{};
  const bool records = stale || m.writes != WriteRecord{} || m.disk != DiskReport{};
  const bool checkpoints = records || m.checkpoints_from != kNoLimit;
  const bool round = checkpoints || m.round != 0, boot = round || m.boot != 0;
  if (!codec.more(boot || m.diverged_at != Position{} || m.priority_zero)) return;
  codec(m.diverged_at, m.priority_zero, keyless, estimate);
  if (codec.more(boot)) codec(m.boot);
  if (codec.more(round)) codec(m.round);
  if (codec.more(checkpoints)) codec(m.checkpoints_from);
  if (codec.more(records)) codec(m.writes, m.disk);
  if (codec.more(stale || m.disk.from_aof)) codec(m.disk.from_aof);
  if (codec.more(stale)) codec(m.stale);
  if (codec.more(m.only_quorum)) codec(m.only_quorum);
}

template <class Codec, class M>
void message_fields(Codec& codec, M& m) {
  if constexpr (MaybeConst<M, Renew>) {
    codec(m.epoch, m.boot, m.asked_ms, m.offset, m.ready);
    codec(m.readmitted, m.electorate), codec.list(m.forks, kForksMax, codec);
    codec(m.quorum_copies), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.source_version), codec.clipped(m.source, kNameBytesMax);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.restored);
    const bool stale = m.only_quorum || m.stale != StaleRecord{};
    const bool writes = stale || m.writes != WriteRecord{};
    const bool lossless = writes || m.lossless_from != 0;
    const bool checkpoints = lossless || m.checkpoints_from != kNoLimit;
    if (codec.more(m.counted_to != Position{} || !m.committed.empty() || checkpoints))
      codec(m.counted_to), codec.list(m.committed, kVersionRangesMax, codec);
    if (codec.more(checkpoints)) codec(m.checkpoints_from);
    if (codec.more(lossless)) codec(m.lossless_from);
    if (codec.more(writes)) codec(m.writes);
    if (codec.more(stale)) codec(m.stale);
    if (codec.more(m.only_quorum)) codec(m.only_quorum);
  } else if constexpr (MaybeConst<M, Grant>) {
    codec(m.epoch, m.leader_boot, m.asked_ms, m.granted, m.forgetful);
    codec(m.boot, m.has_redis, m.in_sync, m.intact, m.offset);
    codec(m.electorate_epoch, m.electorate_version, m.forks_digest, m.leaving);
    bool detached = false;  // unused; keeps the wire format of older releases
    if (codec.more()) codec(detached);
    if (codec.more()) {
      codec(m.knows_sources, m.copying, m.source_version);
      codec.clipped(m.source, kNameBytesMax);
    }
    if (codec.more()) codec(m.waits, m.copies_broken);
    if (codec.more()) codec(m.copy_format);
    if (codec.more()) codec(m.prefer_digest, m.reluctant);
    if (codec.more()) codec(m.lease_ms);
    if (codec.more()) codec(m.priority_zero);
    if (codec.more(m.quorum_epoch != kAnyEpoch)) codec(m.quorum_epoch);
  } else if constexpr (MaybeConst<M, Refuse>) {
    codec(m.epoch, m.promised);
  } else if constexpr (MaybeConst<M, Probe>) {
    codec(m.epoch, m.released);
  } else if constexpr (MaybeConst<M, ProbeReply>) {
    codec(m.epoch, m.accepted, m.promised, m.busy_ms);
    if (codec.more()) codec(m.position);
    if (codec.more()) codec(m.unplaced);
    if (codec.more()) codec.clipped(m.why, kReasonBytesMax);
    if (codec.more()) codec(m.forgetful);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.restarted);
    if (codec.more()) codec(m.leader_at, m.leader_heard_ms);
    if (codec.more()) codec(m.at_least);
    if (codec.more(!m.why_codes.empty() || m.holds_nothing))
      codec.text(m.why_codes, kReasonCodesBytesMax);
    if (codec.more(m.holds_nothing)) codec(m.holds_nothing);
  } else if constexpr (MaybeConst<M, Prepare>) {
    codec(m.epoch, m.released, m.forced, m.bootstrap);
    codec(m.electorate), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.founding);
    if (codec.more(m.round != 0)) codec(m.round);
  } else if constexpr (MaybeConst<M, Promise>) {
    promise_fields(codec, m);
  } else if constexpr (MaybeConst<M, Reject>) {
    codec(m.epoch, m.promised), codec.clipped(m.promised_to, kNameBytesMax);
    codec.byte(m.reason, RejectReason::kNotReady);
    codec(m.wait_ms);
  } else if constexpr (MaybeConst<M, Elected>) {
    codec(m.epoch), codec.clipped(m.winner, kNameBytesMax), codec(m.forced);
    codec(m.electorate), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.by_hand);
    const bool keeps = m.keeps_quorum || m.only_quorum;
    const bool accepted = m.last_accepted != 0 || keeps;
    const bool past = m.lossless_from != 0 || accepted;
    if (codec.more(m.boot != 0 || past)) codec(m.boot);
    if (codec.more(past)) codec(m.lossless_from);
    if (codec.more(accepted)) codec(m.last_accepted);
    if (codec.more(keeps)) codec(m.keeps_quorum);
    if (codec.more(m.only_quorum)) codec(m.only_quorum);
  } else if constexpr (MaybeConst<M, Wish>) {
    codec.byte(m.kind, Wish::Kind::kResetRegion), codec(m.id), codec.clipped(m.node, kNameBytesMax);
    if (codec.more(m.is_member)) codec(m.is_member);
  } else if constexpr (MaybeConst<M, BallotOver>) {
    codec(m.epoch), codec.clipped(m.why, kReasonBytesMax);
    if (codec.more(!m.why_codes.empty())) codec.text(m.why_codes, kReasonCodesBytesMax);
  } else if constexpr (MaybeConst<M, TellApplied>) {
    codec(m.epoch);
  } else if constexpr (MaybeConst<M, HasApplied>) {
    codec(m.position);
  } else if constexpr (MaybeConst<M, AskOffset>) {
    codec(m.asked_ms);
  } else if constexpr (MaybeConst<M, HasOffset>) {
    codec(m.asked_ms, m.position);
  } else if constexpr (MaybeConst<M, AskReadLease>) {
    codec(m.asked_ms, m.applied);
    if (codec.more(m.caught_up)) codec(m.caught_up);
  } else if constexpr (MaybeConst<M, ReadLeaseAnswer>) {
    codec(m.asked_ms, m.floor, m.granted);
  } else if constexpr (MaybeConst<M, Claim>) {
    codec(m.promised, m.base, m.offset, m.primary, m.founding);
  } else if constexpr (MaybeConst<M, SplitRenew>) {
    message_fields(codec, m.renew);
  } else if constexpr (MaybeConst<M, NewEra>) {
    codec(m.founding, m.electorate), removed_fields(codec, m.electorate);
  } else if constexpr (MaybeConst<M, Saving>) {
    codec(m.epoch, m.for_ms);
  } else if constexpr (MaybeConst<M, Removals>) {
    codec(m.founding), codec.list(m.entries, Removals::kEntriesMax, codec);
  } else if constexpr (MaybeConst<M, Unreached>) {
    node_names(codec, m.nodes, kVotersMax);
  } else {
    static_assert(MaybeConst<M, WishResult>);
    codec(m.id, m.accepted), codec.clipped(m.text, kReasonBytesMax);
    if (codec.more()) codec.byte(m.standing, WishStanding::kNotYet);
  }
}

template <std::size_t I = 0>
Result<GroupMessage> decode_kind(std::size_t kind, WireReader& in) {
  if constexpr (I < std::variant_size_v<GroupMessage>) {
    if (kind != I) return decode_kind<I + 1>(kind, in);
    std::variant_alternative_t<I, GroupMessage> message;
    Decoder decoder{in};
    message_fields(decoder, message);
    if (!in.ok())
      return make_error(ErrorCode::kInvalid, Fault::kPeer,
                        "a cluster message is cut short or lies");
    return GroupMessage(std::move(message));
  } else {
    return make_error(ErrorCode::kUnsupported, Fault::kPeer,
                      "a cluster message of a kind that this release does not know");
  }
}

std::string written(const GroupMessage& message) {
  WireWriter out;
  out.u8(static_cast<std::uint8_t>(kFirstKind + message.index()));
  Encoder encoder{out};
  std::visit([&](const auto& each) { message_fields(encoder, each); }, message);
  return out.take();
}

// A Promise must fit into one datagram. The sum is its size without the optional parts: the names
// of voters and removed nodes, the text `trouble`, and 190 bytes for the numbers.
static_assert(kVotersMax * (kNameBytesMax + 1) + kRemovedBytesMax + kRemovedMax +
                      kReasonBesideElectorateBytesMax + 190 <=
                  kGroupMessageBytesMax,
              "an electorate fits in each message that has one");
static_assert(Removals::kEntriesMax * (kNameBytesMax + 22) + 10 <= kGroupMessageBytesMax);
static_assert(kReasonBytesMax + kReasonCodesBytesMax + 150 <= kGroupMessageBytesMax,
              "a ProbeReply has room for its reasons in both forms, and 150 bytes for its numbers");

}  // namespace

bool fits(const GroupMessage& message) { return written(message).size() <= kGroupMessageBytesMax; }

void cut_to_fit(Renew& renew) {
  if (renew.electorate.version == 0 && renew.forks.empty()) return;
  if (!fits(renew)) renew.stale = {};
  if (!fits(renew)) renew.only_quorum = false;
  if (!fits(renew)) renew.lossless_from = 0;
  if (!fits(renew)) renew.forks.clear();
  if (!fits(renew)) renew.committed.clear();
  if (!fits(renew)) renew.writes = {};
  if (!fits(renew)) renew.checkpoints_from = kNoLimit;
}

std::string encode(const GroupMessage& message) {
  std::string bytes = written(message);
  AZIMUTH_CHECK(bytes.size() <= kGroupMessageBytesMax);
  return bytes;
}

Result<GroupMessage> decode_group_message(std::string_view bytes) {
  WireReader in(bytes);
  const std::uint8_t first = in.u8();
  if (!in.ok() || bytes.size() > kGroupMessageBytesMax || first < kFirstKind)
    return make_error(ErrorCode::kInvalid, Fault::kPeer, "no cluster message");
  return decode_kind(first - kFirstKind, in);
}

}  // namespace azimuth
