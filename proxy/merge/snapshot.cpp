// Saves all data of the local Redis as `data_dir/merge-ID.rdb`. This is the last resort before that
// Redis is overwritten, if its unreplicated writes can be neither merged nor put into the conflict
// log. Only an operator reads the file.
//
// Invariants: a snapshot gets its final name only once it is complete and durable. It takes at most
// half of the free disk space. An older snapshot is removed only after a newer one is complete.
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "health/merge/effects.h"
#include "proxy/base/log.h"
#include "proxy/merge/output_file.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/save.h"
#include "proxy/merge/tail_file.h"

namespace azimuth::merge {
namespace {

// Whether the local backlog proves that the new primary has all client writes of this Redis. No
// snapshot is needed then. Pings and checkpoints (replication offsets that azimuth stores in the
// data) do not count as writes.
bool has_no_write_to_keep(const FormerPrimary& loser) {
  const Split& split = loser.split;
  if (split.evidence != Evidence::kUnplaced || split.shared_replid.empty()) return false;
  Redis redis(loser.server);
  if (!loser.verified_info(redis).backlog_reaches(split.fork)) return false;
  bool writes = false;
  try {
    Feed(loser.server, split.shared_replid, split.fork)
        .read_commands(split.shared_end, [&](const Words& words, std::uint64_t) {
          const auto effects = effects_of(words, 0);
          writes = writes || !effects || !effects->empty();
        });
  } catch (const Failure&) {
    // A failure is expected if `split.fork` comes from a checkpoint, whose offset may lie in the
    // middle of a command. Nothing is proven then, so the caller takes the snapshot.
    return false;
  }
  return !writes;
}

// After an election from files, the histories diverge soon after the new primary's last checkpoint.
// Saves the writes beyond that point for the conflict log, and returns false if that fails.
bool save_tail_since_origin(FormerPrimary loser, const std::filesystem::path& data_dir,
                            Progress& progress) {
  if (!loser.shares_origin()) return false;
  const auto [epoch, offset] = loser.origin.known;
  loser.split = {epoch, loser.origin.replid, offset, offset, "", offset, Evidence::kUnplaced};
  try {
    save_tail(loser, data_dir, progress);
    return true;
  } catch (const Failure&) {
    return false;
  }
}

FullCopy begin_copy(const FormerPrimary& loser) {
  Redis redis(loser.server);
  loser.verified_info(redis);
  redis.ask({"REPLCONF", "capa", "eof"});
  FullCopy copy(std::move(redis));
  if (const std::string error = copy.ask({"PSYNC", "?", "-1"}); !error.empty()) {
    throw Failure("Redis refuses a full copy: " + error);
  }
  return copy;
}

void copy_to(const FormerPrimary& loser, OutputFile& file) {
  FullCopy copy = FullCopy::fresh(Redis(loser.server).info(), [&] { return begin_copy(loser); });
  copy.read([&](std::string_view bytes) {
    file.append(bytes);
    file.check_room();
  });
}

}  // namespace

void write_snapshot(const FormerPrimary& loser, const std::filesystem::path& path) {
  const std::filesystem::path draft = path.parent_path() / "merge.rdb.draft";
  std::error_code ignored;
  std::filesystem::remove(draft, ignored);
  // An interrupted save may have left a spare snapshot, which no merge will ever delete.
  for (const std::filesystem::path& spare : merge_files(path.parent_path(), ".spare")) {
    if (!exists(std::filesystem::path(spare).replace_extension(".tail"), ignored))
      std::filesystem::remove(spare, ignored);
  }
  try {
    OutputFile file(draft);
    copy_to(loser, file);
    file.rename(path);
  } catch (...) {
    std::filesystem::remove(draft, ignored);
    throw;
  }
}

void drop_snapshots_before(const std::filesystem::path& newest) {
  std::vector<std::filesystem::path> older = merge_files(newest.parent_path(), ".rdb");
  std::erase(older, newest);
  for (std::size_t i = 0; i + kSnapshotsKept <= older.size(); ++i) {
    log_warning("merge_snapshot_dropped", {{"file", older[i].string()}});
    std::error_code ignored;
    std::filesystem::remove(older[i], ignored);
  }
}

void keep_snapshot(const FormerPrimary& loser, const std::filesystem::path& data_dir,
                   const std::string& why, Progress& progress) {
  if (has_no_write_to_keep(loser) || save_tail_since_origin(loser, data_dir, progress)) return;
  const std::string id = loser.split.id();
  const std::filesystem::path path = data_dir / ("merge-" + id + ".rdb");
  progress.update([&](MergeReport& report) {
    report.last = {.stage = Stage::kSaving, .id = id, .reason = why};
  });
  write_snapshot(loser, path);
  drop_snapshots_before(path);
  report_failure(progress, id, why, path);
}

}  // namespace azimuth::merge
