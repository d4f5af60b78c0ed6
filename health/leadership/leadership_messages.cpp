#include "health/leadership/leadership_messages.h"

#include <type_traits>
#include <utility>

#include "conf/limits.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

// The first byte. A kind is its place in the variant, and stays what it is for good.
constexpr std::uint8_t kFirstKind = 0x40;

// One function a type, `fields(codec, value)`, is both its encoder and its decoder.
struct Encoder {
  WireWriter& out;

  // What a newer release appended may be missing.
  bool more(bool needed = true) const { return needed; }
  void check(bool right) { AZIMUTH_CHECK(right); }
  void judge(const Electorate&) {}
  void operator()(std::uint64_t value) { out.number(value); }
  void operator()(std::uint32_t value) { out.number(value); }
  void operator()(bool value) { out.boolean(value); }
  void name(std::string_view value, std::size_t most) { out.text(value.substr(0, most)); }
  template <class T, class Each>
  void list(const std::vector<T>& values, std::size_t, Each each) {
    out.number(values.size());
    for (const T& value : values) each(*this, value);
  }
  template <class E>
  void choice(E value, E) {
    out.u8(static_cast<std::uint8_t>(value));
  }
};

struct Decoder {
  WireReader& in;

  bool more(bool = true) const { return in.ok() && !in.at_end(); }
  void check(bool right) {
    if (!right) in.fail();
  }
  // It is saved, and a file that holds nonsense is not read again.
  void judge(const Electorate& electorate) { check(electorate.well_formed()); }
  void operator()(std::uint64_t& value) { value = in.number(); }
  void operator()(std::uint32_t& value) {
    value = static_cast<std::uint32_t>(in.number(UINT32_MAX));
  }
  void operator()(bool& value) { value = in.boolean(); }
  void name(std::string& value, std::size_t most) { value = in.text(most); }
  template <class T, class Each>
  void list(std::vector<T>& values, std::size_t most, Each each) {
    values.resize(in.number(most));
    for (T& value : values) each(*this, value);
  }
  template <class E>
  void choice(E& value, E last) {
    const std::uint8_t read = in.u8();
    if (read > static_cast<std::uint8_t>(last)) return in.fail();
    value = static_cast<E>(read);
  }
};

template <class Codec, class T>
constexpr bool kIs = std::is_same_v<std::remove_const_t<Codec>, T>;

template <class Codec, class M>
void electorate_fields(Codec& codec, M& electorate) {
  codec(electorate.epoch);
  codec(electorate.version);
  codec.list(electorate.voters, kVotersMax,
             [](auto& inner, auto& voter) { inner.name(voter, kNameBytesMax); });
  codec.judge(electorate);
}

// Always last, but for what came later still.
template <class Codec, class M>
void removed_fields(Codec& codec, M& electorate) {
  if (!codec.more()) return;
  std::vector<std::string> names = electorate.removed_and_region();
  codec.list(names, kRemovedMax, [](auto& inner, auto& node) { inner.name(node, kNameBytesMax); });
  std::size_t bytes = 0;
  for (const std::string& node : names) bytes += node.size();
  codec.check(bytes <= kRemovedBytesMax);
  if constexpr (!std::is_const_v<M>) electorate.set_removed_and_region(std::move(names));
  codec.judge(electorate);
}

template <class Codec, class M>
void fork_fields(Codec& codec, M& forks) {
  codec.list(forks, kForksMax, [](auto& inner, auto& fork) {
    inner(fork.epoch);
    inner.name(fork.replid, kReplidBytesMax);
    inner(fork.begin);
  });
}

template <class Codec, class M>
void range_fields(Codec& codec, M& ranges) {
  codec.list(ranges, kVersionRangesMax, [](auto& inner, auto& range) {
    inner(range.first), inner(range.last), inner(range.digest);
  });
}

// Older releases refuse an empty replid, so one that is not told has a stand-in.
template <class Codec, class M>
void provenance_fields(Codec& codec, M& from) {
  std::string replid = from.replid.empty() ? "-" : from.replid;
  codec.name(replid, kReplidBytesMax), codec(from.offset);
  codec.check(!replid.empty());
  if constexpr (!std::is_const_v<M>) from.replid = replid == "-" ? "" : replid;
  codec.name(from.primary, kReasonBytesMax / 2), codec(from.linked);
  codec.choice(from.use, Provenance::Use::kWritten);
}

template <class Codec, class M>
void fields(Codec& codec, M& m) {
  if constexpr (kIs<M, Renew>) {
    codec(m.epoch), codec(m.boot), codec(m.asked_ms), codec(m.offset), codec(m.ready);
    codec(m.readmitted), electorate_fields(codec, m.electorate), fork_fields(codec, m.forks);
    codec(m.quorum_copies), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.source_version), codec.name(m.source, kNameBytesMax);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.restored);
    if (codec.more(m.counted_to != Position{} || !m.committed.empty()))
      codec(m.counted_to.epoch), codec(m.counted_to.offset), range_fields(codec, m.committed);
  } else if constexpr (kIs<M, Grant>) {
    codec(m.epoch), codec(m.leader_boot), codec(m.asked_ms), codec(m.granted), codec(m.forgetful);
    codec(m.boot), codec(m.has_redis), codec(m.in_sync), codec(m.intact), codec(m.offset);
    codec(m.electorate_epoch), codec(m.electorate_version), codec(m.forks_digest);
    codec(m.leaving);
    bool detached = false;  // until quorum counted voters alone
    if (codec.more()) codec(detached);
    if (codec.more()) {
      codec(m.knows_sources), codec(m.copying), codec(m.source_version);
      codec.name(m.source, kNameBytesMax);
    }
    if (codec.more()) codec(m.waits), codec(m.copies_broken);
    if (codec.more()) codec(m.copy_format);
    if (codec.more()) codec(m.prefer_digest), codec(m.reluctant);
    if (codec.more()) codec(m.lease_ms);
    if (codec.more()) codec(m.priority_zero);
  } else if constexpr (kIs<M, Refuse>) {
    codec(m.epoch), codec(m.promised);
  } else if constexpr (kIs<M, Probe>) {
    codec(m.epoch), codec(m.released);
  } else if constexpr (kIs<M, ProbeReply>) {
    codec(m.epoch), codec(m.accepted), codec(m.promised), codec(m.busy_ms);
    if (codec.more()) codec(m.position.epoch), codec(m.position.offset);
    if (codec.more()) codec(m.unplaced);
    if (codec.more()) codec.name(m.why, kReasonBytesMax);
    if (codec.more()) codec(m.forgetful);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.restarted);
    if (codec.more()) codec(m.leader_at.epoch), codec(m.leader_at.offset), codec(m.leader_heard_ms);
    if (codec.more()) codec(m.at_least.epoch), codec(m.at_least.offset);
  } else if constexpr (kIs<M, Prepare>) {
    codec(m.epoch), codec(m.released), codec(m.forced), codec(m.bootstrap);
    electorate_fields(codec, m.electorate), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.founding);
  } else if constexpr (kIs<M, Promise>) {
    codec(m.epoch), codec(m.has_redis), codec(m.alive), codec(m.empty), codec(m.intact);
    codec(m.known), codec(m.position.epoch), codec(m.position.offset), codec(m.led);
    codec(m.leader_at.epoch), codec(m.leader_at.offset), electorate_fields(codec, m.electorate);
    codec(m.accepted), codec.name(m.trouble, kReasonBytesMax), codec(m.reluctant), codec(m.rested);
    removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.copy_format);
    if (codec.more()) codec(m.restarted);
    if (codec.more()) codec(m.marked), codec(m.appended.epoch), codec(m.appended.offset);
    if (codec.more()) codec(m.apart);
    if (codec.more()) codec(m.restored);
    if (codec.more()) provenance_fields(codec, m.provenance);
    if (!codec.more()) return;
    codec(m.reached.epoch), codec(m.reached.offset);
    codec(m.counted_to.epoch), codec(m.counted_to.offset), range_fields(codec, m.committed);
    codec.list(m.behind, kVotersMax, [](auto& inner, auto& one) {
      inner.name(one.node, kNameBytesMax), inner(one.counted_to.epoch),
          inner(one.counted_to.offset);
    });
    if (!codec.more(m.diverged_at != Position{} || m.aof_end != Position{} || m.keyless ||
                    m.priority_zero))
      return;
    codec(m.diverged_at.epoch), codec(m.diverged_at.offset), codec(m.priority_zero);
    codec(m.keyless), codec(m.aof_end.epoch), codec(m.aof_end.offset);
  } else if constexpr (kIs<M, Reject>) {
    codec(m.epoch), codec(m.promised), codec.name(m.promised_to, kNameBytesMax);
    codec.choice(m.reason, RejectReason::kNotReady);
    codec(m.wait_ms);
  } else if constexpr (kIs<M, Elected>) {
    codec(m.epoch), codec.name(m.winner, kNameBytesMax), codec(m.forced);
    electorate_fields(codec, m.electorate), removed_fields(codec, m.electorate);
    if (codec.more()) codec(m.founding);
    if (codec.more()) codec(m.by_hand);
  } else if constexpr (kIs<M, Wish>) {
    codec.choice(m.kind, Wish::Kind::kResetRegion), codec(m.id), codec.name(m.node, kNameBytesMax);
  } else if constexpr (kIs<M, BallotOver>) {
    codec(m.epoch), codec.name(m.why, kReasonBytesMax);
  } else if constexpr (kIs<M, TellApplied>) {
    codec(m.epoch);
  } else if constexpr (kIs<M, HasApplied>) {
    codec(m.position.epoch), codec(m.position.offset);
  } else if constexpr (kIs<M, AskOffset>) {
    codec(m.asked_ms);
  } else if constexpr (kIs<M, HasOffset>) {
    codec(m.asked_ms), codec(m.position.epoch), codec(m.position.offset);
  } else if constexpr (kIs<M, Claim>) {
    codec(m.promised), codec(m.base.epoch), codec(m.base.offset), codec(m.offset);
    codec(m.primary), codec(m.founding);
  } else if constexpr (kIs<M, SplitRenew>) {
    fields(codec, m.renew);
  } else if constexpr (kIs<M, NewEra>) {
    codec(m.founding), electorate_fields(codec, m.electorate), removed_fields(codec, m.electorate);
  } else if constexpr (kIs<M, Unreached>) {
    codec.list(m.nodes, kVotersMax,
               [](auto& inner, auto& node) { inner.name(node, kNameBytesMax); });
  } else {
    static_assert(kIs<M, WishResult>);
    codec(m.id), codec(m.accepted), codec.name(m.text, kReasonBytesMax);
    if (codec.more()) codec.choice(m.standing, WishStanding::kNotYet);
  }
}

template <std::size_t I = 0>
Result<GroupMessage> decode_kind(std::size_t kind, WireReader& in) {
  if constexpr (I < std::variant_size_v<GroupMessage>) {
    if (kind != I) return decode_kind<I + 1>(kind, in);
    std::variant_alternative_t<I, GroupMessage> message;
    Decoder decoder{in};
    fields(decoder, message);
    if (!in.ok())
      return make_error(ErrorCode::kInvalid, Fault::kPeer, "a group message is cut short or lies");
    return GroupMessage(std::move(message));
  } else {
    return make_error(ErrorCode::kUnsupported, Fault::kPeer,
                      "a group message of a kind that this release does not know");
  }
}

std::string written(const GroupMessage& message) {
  WireWriter out;
  out.u8(static_cast<std::uint8_t>(kFirstKind + message.index()));
  std::visit(
      [&](const auto& alternative) {
        Encoder encoder{out};
        fields(encoder, alternative);
      },
      message);
  return out.take();
}

// All names, the reason, and the numbers of a Promise.
static_assert(kVotersMax * (kNameBytesMax + 1) + kRemovedBytesMax + kRemovedMax +
                      kReasonBesideElectorateBytesMax + 190 <=
                  kGroupMessageBytesMax,
              "an electorate fits in each message that has one");

}  // namespace

bool fits(const GroupMessage& message) { return written(message).size() <= kGroupMessageBytesMax; }

std::string encode(const GroupMessage& message) {
  std::string bytes = written(message);
  AZIMUTH_CHECK(bytes.size() <= kGroupMessageBytesMax);
  return bytes;
}

Result<GroupMessage> decode_group_message(std::string_view bytes) {
  WireReader in(bytes);
  const std::uint8_t first = in.u8();
  if (!in.ok() || bytes.size() > kGroupMessageBytesMax || first < kFirstKind)
    return make_error(ErrorCode::kInvalid, Fault::kPeer, "no group message");
  return decode_kind(first - kFirstKind, in);
}

}  // namespace azimuth
