// Encodes and parses a node's saved election state, and looks up offsets in its fork table.
//
// The fork table lists the replication id and first offset of each epoch.
#include "health/leadership/group_state.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "conf/defects.h"
#include "conf/fnv.h"
#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "conf/text.h"
#include "health/base/numbers.h"

namespace azimuth {
namespace {

constexpr std::string_view kTitle = "azimuth group state 1";
constexpr std::string_view kMembersTitle = "azimuth group members 1";
constexpr std::string_view kNobody = "-";  // stands for an empty name; no real name is "-"
constexpr char kRegionPrefix = '@';

std::string hexadecimal(std::uint64_t value) {
  std::string text(16, '0');
  for (auto digit = text.rbegin(); digit != text.rend(); ++digit, value >>= 4U)
    *digit = "0123456789abcdef"[value & 15U];
  return text;
}

void append_line(std::string& out, std::string_view name, const std::vector<std::string>& words) {
  out += name;
  for (const std::string_view word : words) {
    out += ' ';
    out += word.empty() ? kNobody : word;
  }
  out += '\n';
}

std::vector<std::string_view> split(std::string_view line) {
  std::vector<std::string_view> words;
  for (std::size_t at = 0; at <= line.size();) {
    const std::size_t end = std::min(line.find(' ', at), line.size());
    words.push_back(line.substr(at, end - at));
    at = end + 1;
  }
  return words;
}

std::string name(std::string_view word) { return std::string(word == kNobody ? "" : word); }

bool read_electorate(const std::vector<std::string_view>& words, Electorate& electorate) {
  if (!read_number(words[1], electorate.epoch) || !read_number(words[2], electorate.version) ||
      words.size() - 3 > kVotersMax)
    return false;
  electorate.voters.assign(words.begin() + 3, words.end());
  return electorate.well_formed();
}

bool read_removed(const std::vector<std::string_view>& words, Electorate& electorate) {
  const std::vector<std::string> names(words.begin() + 1, words.end());
  electorate.set_removed_and_region(names);
  return fit_as_removed(names) && electorate.well_formed();
}

bool read_fork(const std::vector<std::string_view>& words, std::vector<Fork>& forks) {
  Fork fork{0, std::string(words[2])};
  if (!read_number(words[1], fork.epoch) || !read_number(words[3], fork.begin)) return false;
  if (fork.replid.size() > kReplidBytesMax || forks.size() == kForksMax) return false;
  if (!forks.empty() && forks.back().epoch >= fork.epoch) return false;
  forks.push_back(std::move(fork));
  return true;
}

bool read_epoch(const std::vector<std::string_view>& words, std::uint64_t& epoch,
                std::string& node) {
  node = name(words[2]);
  return read_number(words[1], epoch);
}

void append_fork(std::string& out, std::string_view name, const Fork& fork) {
  append_line(out, name, {std::to_string(fork.epoch), fork.replid, std::to_string(fork.begin)});
}

// Parses one line into `state`. Returns false if the line is malformed or unknown.
bool read_line(std::string_view line, GroupState& state) {
  const std::vector<std::string_view> words = split(line);
  const auto is = [&](std::string_view what, std::size_t count) {
    return words[0] == what && words.size() == count;
  };
  if (words[0] == "electorate")
    return words.size() >= 3 && read_electorate(words, state.electorate);
  if (words[0] == "removed") return words.size() >= 2 && read_removed(words, state.electorate);
  if (is("promised", 3)) return read_epoch(words, state.promised, state.promised_to);
  if (is("accepted", 3)) return read_epoch(words, state.accepted, state.leader);
  if (is("fork", 4)) return read_fork(words, state.forks);
  if (is("kept", 4)) return read_fork(words, state.split.kept);
  if (is("rested", 2)) return read_number(words[1], state.rested);
  if (is("founding", 2)) return read_number(words[1], state.founding);
  if (is("split", 3)) {
    state.split.led = words[2] == "led";
    return read_number(words[1], state.split.accepted);
  }
  std::string* const named = is("cluster", 2)  ? &state.cluster
                             : is("node", 2)   ? &state.node
                             : is("intact", 2) ? &state.intact_run_id
                                               : nullptr;
  bool* const flag = is("forgetful", 1)   ? &state.forgetful
                     : is("adopted", 1)   ? &state.adopted
                     : is("restoring", 1) ? &state.restoring
                     : is("wrote", 1)     ? &state.split.wrote
                                          : nullptr;
  if (named) *named = name(words[1]);
  if (flag) *flag = true;
  return named || flag;
}

Error damaged(std::string_view what) {
  return make_error(
      ErrorCode::kInvalid, Fault::kSelf,
      "the group state is damaged (" + std::string(what) +
          "); it holds this node's election history, so do not restore an old copy: with a "
          "majority of the other voters alive, move the file away, and this node joins them anew");
}

std::string with_checksum(std::string text) {
  append_line(text, "checksum", {hexadecimal(fnv1a(text))});
  return text;
}

// Verifies the title line and the checksum of `text`, and returns the lines between them.
Result<std::vector<std::string_view>> lines_of(std::string_view text, std::string_view title) {
  if (!text.starts_with(title) || text.substr(title.size(), 1) != "\n")
    return damaged("its first line is not '" + std::string(title) + "'");
  constexpr std::string_view kLast = "\nchecksum ";
  const std::size_t last = text.rfind(kLast);
  if (last == std::string_view::npos) return damaged("its end is missing");
  const std::string_view body = text.substr(0, last + 1);
  if (text.substr(last + kLast.size()) != hexadecimal(fnv1a(body)) + "\n")
    return damaged("its checksum is wrong");
  std::vector<std::string_view> lines;
  for (std::size_t at = title.size() + 1; at < body.size(); at += lines.back().size() + 1)
    lines.push_back(body.substr(at, body.find('\n', at) - at));
  return lines;
}

// Returns false if a line of a known kind is malformed. Unknown lines are skipped.
constexpr std::pair<std::string_view, Position MembersState::*> kPositionLines[] = {
    {"checkpoints_from", &MembersState::checkpoints_from},
    {"synced_from", &MembersState::synced_from},
    {"stopped_at", &MembersState::stopped_at},
};

bool read_members_line(std::string_view line, MembersState& members) {
  const std::vector<std::string_view> words = split(line);
  const std::string_view what = words[0];
  if (what == "member" || what == "witness") {
    (what == "member" ? members.with_redis : members.witnesses).emplace_back(words.back());
    return words.size() == 2;
  }
  if (what == "behind") {
    Behind& behind = members.behind.emplace_back();
    behind.node = words.back();
    return words.size() == 4 && read_number(words[1], behind.counted_to.epoch) &&
           read_number(words[2], behind.counted_to.offset) && members.behind.size() <= kVotersMax;
  }
  if (what == "removal" || what == "forgotten") {
    Removal entry{.node = std::string(words.back()), .is_forgotten = what == "forgotten"};
    return words.size() == 4 && read_number(words[1], entry.epoch) &&
           read_number(words[2], entry.version) && note_removal(members.removals, entry);
  }
  if (what == "committed") {
    VersionRange& range = members.committed.emplace_back();
    return words.size() == 4 && read_number(words[1], range.first) &&
           read_number(words[2], range.last) && read_number(words[3], range.digest) &&
           members.committed.size() <= kVersionRangesMax;
  }
  for (const auto& [name, field] : kPositionLines) {
    if (what != name) continue;
    return words.size() == 3 && read_number(words[1], (members.*field).epoch) &&
           read_number(words[2], (members.*field).offset);
  }
  if (what == "quorum_epoch") return read_number(words.back(), members.quorum_epoch);
  members.diskless |= what == "diskless";
  return (what != "lease_ms" && what != "exact_lease_ms") ||
         read_number(words.back(), members.lease_ms);
}

// If the last epochs in `forks` were led without a majority during a network split, returns the
// first of those epochs. Otherwise returns forks.end().
std::vector<Fork>::const_iterator start_of_split(const std::vector<Fork>& forks) {
  const auto of_majority = [](const Fork& fork) { return !is_split_epoch(fork.epoch); };
  return std::find_if(forks.rbegin(), forks.rend(), of_majority).base();
}

}  // namespace

bool fit_as_removed(const std::vector<std::string>& names) {
  return names.size() <= kRemovedMax && joined(names, "").size() <= kRemovedBytesMax;
}

bool Electorate::has(std::string_view node) const noexcept {
  return std::ranges::find(voters, node) != voters.end();
}

bool Electorate::removes(std::string_view node) const noexcept {
  return std::ranges::find(removed, node) != removed.end();
}

std::vector<std::string> Electorate::removed_and_region() const {
  std::vector<std::string> names = removed;
  if (region.empty()) return names;
  const std::string marked = kRegionPrefix + region;
  names.insert(std::upper_bound(names.begin(), names.end(), marked), marked);
  return names;
}

void Electorate::set_removed_and_region(std::vector<std::string> names) {
  const auto marked = std::ranges::find_if(
      names, [](const std::string& each) { return each.size() > 1 && each[0] == kRegionPrefix; });
  region.clear();
  if (marked != names.end()) {
    region = marked->substr(1);
    names.erase(marked);
  }
  removed = std::move(names);
}

bool Electorate::well_formed() const {
  const auto names = [](const std::vector<std::string>& list) {
    const auto is_name = [](const std::string& name) {
      return !name.empty() &&
             std::ranges::all_of(name, [](char c) { return c > 0x20 && c < 0x7F; });
    };
    return std::ranges::all_of(list, is_name) &&
           std::ranges::adjacent_find(list, std::greater_equal<>()) == list.end();
  };
  return names(voters) && names(removed_and_region()) &&
         std::ranges::none_of(removed, [&](const std::string& node) { return has(node); });
}

std::string encode(const GroupState& state) {
  std::string out;
  append_line(out, kTitle, {});
  append_line(out, "cluster", {state.cluster});
  append_line(out, "node", {state.node});
  append_line(out, "promised", {std::to_string(state.promised), state.promised_to});
  append_line(out, "accepted", {std::to_string(state.accepted), state.leader});
  std::vector<std::string> words{std::to_string(state.electorate.epoch),
                                 std::to_string(state.electorate.version)};
  words.insert(words.end(), state.electorate.voters.begin(), state.electorate.voters.end());
  append_line(out, "electorate", words);
  if (const auto removed = state.electorate.removed_and_region(); !removed.empty())
    append_line(out, "removed", removed);
  for (const Fork& fork : state.forks) append_fork(out, "fork", fork);
  const SplitState& side = state.split;
  if (side.accepted != 0)
    append_line(out, "split", {std::to_string(side.accepted), side.led ? "led" : "followed"});
  for (const Fork& fork : side.kept) append_fork(out, "kept", fork);
  if (side.wrote) append_line(out, "wrote", {});
  append_line(out, "intact", {state.intact_run_id});
  if (state.rested != 0) append_line(out, "rested", {std::to_string(state.rested)});
  if (state.founding != 0) append_line(out, "founding", {std::to_string(state.founding)});
  if (state.adopted) append_line(out, "adopted", {});
  if (state.forgetful) append_line(out, "forgetful", {});
  if (state.restoring) append_line(out, "restoring", {});
  return with_checksum(std::move(out));
}

Result<GroupState> decode_group_state(std::string_view text) {
  const Result<std::vector<std::string_view>> lines = lines_of(text, kTitle);
  if (!lines.ok()) return lines.error();
  GroupState state;
  for (const std::string_view line : *lines) {
    if (!read_line(line, state)) return damaged("the line '" + std::string(line) + "'");
  }
  if (state.cluster.empty() || state.node.empty()) return damaged("it names no cluster or no node");
  if (state.promised < state.accepted) return damaged("it accepted more than it promised");
  return state;
}

bool is_still_true(const MembersState& old, const MembersState& now) {
  if (old.checkpoints_from < now.checkpoints_from || old.quorum_epoch < now.quorum_epoch ||
      old.synced_from < now.synced_from || old.stopped_at < now.stopped_at ||
      (old.diskless && !now.diskless))
    return false;
  return std::ranges::all_of(
      old.behind, [&](const Behind& one) { return std::ranges::count(now.behind, one) > 0; });
}

std::string encode(const MembersState& members) {
  using std::to_string;
  std::string out;
  append_line(out, kMembersTitle, {});
  for (const std::string& node : members.with_redis) append_line(out, "member", {node});
  for (const std::string& node : members.witnesses) append_line(out, "witness", {node});
  for (const auto& [node, to] : members.behind)
    append_line(out, "behind", {to_string(to.epoch), to_string(to.offset), node});
  for (const auto& [first, last, digest] : members.committed)
    append_line(out, "committed", {to_string(first), to_string(last), to_string(digest)});
  for (const auto& [node, epoch, version, is_forgotten] : members.removals) {
    append_line(out, is_forgotten ? "forgotten" : "removal",
                {to_string(epoch), to_string(version), node});
  }
  // Release 0.5.0 knows few of the lines below, and would leave them to become false. It rewrites
  // the file before it takes part if `lease_ms` is below its setting, so that line is 1 ms short.
  const bool is_newer = members.quorum_epoch != kAnyEpoch || members.diskless ||
                        std::min(members.synced_from, members.stopped_at) != kNoLimit;
  const std::uint32_t short_by = is_newer && members.lease_ms != 0 ? 1 : 0;
  append_line(out, "lease_ms", {to_string(members.lease_ms - short_by)});
  if (short_by != 0) append_line(out, "exact_lease_ms", {to_string(members.lease_ms)});
  for (const auto& [name, field] : kPositionLines) {
    if (const Position at = members.*field; at != MembersState{}.*field)
      append_line(out, name, {to_string(at.epoch), to_string(at.offset)});
  }
  if (members.quorum_epoch != kAnyEpoch)
    append_line(out, "quorum_epoch", {to_string(members.quorum_epoch)});
  if (members.diskless) append_line(out, "diskless", {});
  return with_checksum(std::move(out));
}

MembersState decode_members(std::string_view text) {
  const Result<std::vector<std::string_view>> lines = lines_of(text, kMembersTitle);
  if (!lines.ok()) return {};
  MembersState members;
  for (const std::string_view line : *lines) {
    if (!read_members_line(line, members)) return {};
  }
  return members;
}

std::uint64_t epoch_of(const std::vector<Fork>& forks, std::string_view replid) {
  const auto found = std::find_if(forks.rbegin(), forks.rend(),
                                  [&](const Fork& fork) { return fork.replid == replid; });
  return found == forks.rend() || replid.empty() ? 0 : found->epoch;
}

std::optional<Position> position_of(const std::vector<Fork>& forks, std::string_view replid,
                                    std::uint64_t offset, std::string_view replid2,
                                    std::int64_t second_offset) {
  Position at{epoch_of(forks, replid), offset};
  if (at.epoch == 0 && second_offset > 0) {
    at.epoch = epoch_of(forks, replid2);
    at.offset = std::min(offset, static_cast<std::uint64_t>(second_offset - 1));
  }
  if (at.epoch == 0) return std::nullopt;
  for (auto fork = forks.rbegin(); fork != forks.rend(); ++fork) {
    if (fork->epoch > at.epoch) continue;
    at.epoch = fork->epoch;
    if (fork->begin <= at.offset) return at;
  }
  at.epoch = forks.front().epoch - 1;  // the offset precedes every epoch in the table
  return at;
}

std::optional<Position> position_of(const std::vector<Fork>& forks, const LocalRedis& redis) {
  return position_of(forks, redis.replid, redis.offset, redis.replid2, redis.second_offset);
}

std::optional<Checkpoint> checkpoint_of(const GroupState& state, const LocalRedis& redis) {
  std::optional<Checkpoint> latest;
  if (!state.adopted || state.restoring) return latest;
  for (const Checkpoint& each : redis.checkpoints) {
    // Skip checkpoints of another cluster, and of an epoch that this node has never accepted.
    if (each.founding != state.founding || each.position.epoch > state.accepted) continue;
    if (!latest ||
        std::pair(each.position, each.offset) > std::pair(latest->position, latest->offset))
      latest = each;
  }
  return latest;
}

std::vector<Fork> forked(std::vector<Fork> forks, const std::optional<Position>& from, Fork fork) {
  if (!from) forks.clear();
  std::erase_if(forks, [&](const Fork& old) {
    return old.epoch >= fork.epoch || (from && old.epoch > from->epoch);
  });
  if (forks.size() == kForksMax) forks.erase(forks.begin());
  forks.push_back(std::move(fork));
  return forks;
}

std::uint64_t digest(const std::vector<Fork>& forks) {
  std::string text;
  for (const Fork& fork : forks)
    append_line(text, fork.replid, {std::to_string(fork.epoch), std::to_string(fork.begin)});
  return fnv1a(text);
}

std::uint64_t digest(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& each : names) append_line(text, each, {});
  return fnv1a(text);
}

// --- fork tables that end in a split -------------------------------------------------------------

bool ends_in_split(const std::vector<Fork>& forks) {
  return !forks.empty() && is_split_epoch(forks.back().epoch);
}

Position base_of(const std::vector<Fork>& forks, Position position) {
  const auto split = start_of_split(forks);
  if (split == forks.end() || position.epoch < split->epoch) return position;
  if (defective(Defect::kSplitOutranks)) return position;
  if (split == forks.begin()) return {};
  return {std::prev(split)->epoch, split->begin};
}

const std::vector<Fork>& history_of(const GroupState& state, const LocalRedis& redis) {
  const std::vector<Fork>& kept = state.split.kept;
  if (kept.empty()) return state.forks;
  const auto base_in = [&](const std::vector<Fork>& forks) -> std::optional<Position> {
    const std::optional<Position> at = position_of(forks, redis);
    return at ? std::optional(base_of(forks, *at)) : std::nullopt;
  };
  // Choose the table that gives Redis the later position. The tables can disagree, because one
  // replication id may span several epochs, and one table may lack the last of those epochs.
  return base_in(state.forks) > base_in(kept) ? state.forks : kept;
}

std::optional<std::vector<Fork>> with_room_for_split(std::vector<Fork> forks, Position from) {
  std::erase_if(forks, [&](const Fork& fork) { return fork.epoch > from.epoch; });
  const auto split = start_of_split(forks);
  if (split == forks.begin()) return std::nullopt;
  if (forks.size() < kForksMax || split - forks.cbegin() > 1) return forks;
  // The table is full. To make room, find two consecutive epochs with the same replication id and
  // drop the second. The remaining entries still show where the histories diverge.
  const auto twice = std::ranges::adjacent_find(split, forks.cend(), {}, &Fork::replid);
  if (twice == forks.end()) return std::nullopt;
  forks.erase(std::next(twice));
  return forks;
}

}  // namespace azimuth
