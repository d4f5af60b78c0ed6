// What becomes of a reply. It is decided here, once, at the reply's first byte; delivery, splicing
// and the handling of a lost connection all follow that decision. Pure.
#pragma once

#include <cstdint>

#include "proxy/redis/entry.h"

namespace azimuth {

enum class Fate : uint8_t {
  kPass,  // goes to its client piece by piece, as it arrives
  kDrop,  // goes to nobody
  // The others are kept until they are whole.
  kCollect,   // azimuth reads it
  kInspect,   // goes to its client, unless it turns out to be a refusal that is worth a retry
  kJudge,     // a replica's error, which the primary might not have given
  kWithhold,  // waits until enough voters have what the primary had written by then
};

inline bool is_kept(Fate fate) { return fate != Fate::kPass && fate != Fate::kDrop; }

// The state of the connection when a reply begins.
struct Moment {
  bool from_replica = false;
  bool withholding = false;     // earlier replies are withheld, and order must hold (I7)
  bool withheld_error = false;  // one of them is an error
  bool may_refuse = false;      // Redis may be loading or fenced, so an error may be temporary
  bool inspects_all = false;    // this client's replies are looked at whatever their type
};

struct ReplyPlan {
  Fate fate = Fate::kPass;
  bool keeps_request = false;  // the request may have to be sent again

  friend bool operator==(const ReplyPlan&, const ReplyPlan&) = default;
};

// `type` is the reply's first byte.
inline ReplyPlan plan_reply(const Entry& entry, char type, const Moment& now) {
  const bool collected = entry.kind == EntryKind::kCollect;
  if (entry.injected) return {collected ? Fate::kCollect : Fate::kDrop};
  const bool error = type == '-';
  if (now.from_replica && error) return {Fate::kJudge};
  const bool inspected = !now.from_replica && entry.topic != Topic::kSubscribe &&
                         (now.inspects_all || (now.may_refuse && (error || now.withheld_error)));
  if (entry.quorum || now.withholding) return {Fate::kWithhold, inspected};
  if (collected) return {Fate::kCollect, inspected};
  if (inspected) return {Fate::kInspect, true};
  return {entry.silent ? Fate::kDrop : Fate::kPass};
}

}  // namespace azimuth
