#include "health/replication/sync_choice.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/wire.h"
#include "session/info_fields.h"

namespace azimuth {

std::string_view to_string(SyncHow how) { return how == SyncHow::kPartial ? "partial" : "full"; }

std::optional<SyncHistory> read_sync_history(std::string_view info) {
  const InfoFields lines(info);
  SyncHistory history;
  lines.read("master_replid", history.replid);
  lines.read("master_replid2", history.replid2);
  lines.read("second_repl_offset", history.second_offset);
  lines.read_flag("repl_backlog_active", history.backlog);
  lines.read("repl_backlog_first_byte_offset", history.first_byte);
  lines.read("repl_backlog_histlen", history.held_bytes);
  if (history.replid.empty() || !lines.read("master_repl_offset", history.end)) return {};
  return history;
}

SyncChoice judge_sync(const SyncAsk& ask, const SyncHistory& history) {
  SyncChoice choice;
  choice.asked = static_cast<std::uint64_t>(std::max<std::int64_t>(ask.offset, 0));
  if (ask.replid == "?" || ask.replid.empty()) {
    choice.reason = SyncReason::kFirstCopy;
  } else if (!equal_ignoring_case(ask.replid, history.replid) &&
             !equal_ignoring_case(ask.replid, history.replid2)) {
    // A newly started Redis sends its own replication id with offset 1. That counts as a first
    // copy, since such a replica has no history yet.
    choice.reason = ask.offset <= 1 ? SyncReason::kFirstCopy : SyncReason::kOtherHistory;
  } else if (!equal_ignoring_case(ask.replid, history.replid) &&
             ask.offset > history.second_offset) {
    choice.reason = SyncReason::kBeyondFork;
    choice.bound = static_cast<std::uint64_t>(std::max<std::int64_t>(history.second_offset, 0));
  } else if (!history.backlog) {
    choice.reason = SyncReason::kNoBacklog;
  } else if (choice.asked < history.first_byte) {
    choice.reason = SyncReason::kBeforeBacklog;
    choice.bound = history.first_byte;
  } else if (choice.asked > history.first_byte + history.held_bytes) {
    choice.reason = SyncReason::kBeyondEnd;
    choice.bound = history.end;
  } else {
    choice.how = SyncHow::kPartial;
    choice.reason = SyncReason::kInBacklog;
    choice.bound = history.first_byte;
    choice.missing_bytes = history.end + 1 > choice.asked ? history.end + 1 - choice.asked : 0;
  }
  return choice;
}

std::string explain(const SyncChoice& choice) {
  const std::string asked = "offset " + std::to_string(choice.asked);
  const std::string bound = std::to_string(choice.bound);
  switch (choice.reason) {
    case SyncReason::kUnknown:
      return "the primary's node does not say why";
    case SyncReason::kInBacklog:
      return asked + " is in the backlog, which begins at " + bound;
    case SyncReason::kFirstCopy:
      return "first copy: the replica has no history to go on from";
    case SyncReason::kOtherHistory:
      return "another replication id";
    case SyncReason::kBeyondFork:
      return asked + " is beyond the fork at " + bound;
    case SyncReason::kBeforeBacklog:
      return asked + " is before the backlog's first byte " + bound;
    case SyncReason::kBeyondEnd:
      return asked + " is beyond the primary's end " + bound;
    case SyncReason::kNoBacklog:
      return "the primary has no backlog";
  }
  return {};
}

void fields(auto& codec, MaybeConst<SyncNote> auto& m) {
  codec.byte(m.kind, SyncNote::Kind::kShare), codec.byte(m.choice.how, SyncHow::kFull);
  codec.byte(m.choice.reason, UINT8_MAX);
  codec(m.choice.asked, m.choice.bound, m.choice.missing_bytes, m.ahead);
  codec.text(m.busy, kNameBytesMax), codec.number(m.permille, 1000);
  if (codec.more()) codec(m.about);
  if (codec.more()) codec(m.too_old);
  if (codec.more()) codec(m.put_off);
  if (codec.more()) codec(m.gathers);
}

std::string encode(const SyncNote& note) { return to_wire(note); }

std::optional<SyncNote> decode_sync_note(std::string_view payload) {
  std::optional<SyncNote> note = from_wire<SyncNote>(payload);
  if (!note || note->kind < SyncNote::Kind::kChosen || note->choice.how < SyncHow::kPartial)
    return {};
  // A newer release may send a reason that this release does not know.
  if (note->choice.reason > SyncReason::kNoBacklog) note->choice.reason = SyncReason::kUnknown;
  return note;
}

}  // namespace azimuth
