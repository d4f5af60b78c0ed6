#include "proxy/merge/losers_ledger.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <format>
#include <fstream>
#include <mutex>
#include <sstream>
#include <utility>

#include "conf/fnv.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/tail_file.h"
#include "proxy/net/files.h"

namespace azimuth::merge {
namespace {

// The words before and after the id, for each Settlement.
using SettlementWords = std::pair<std::string_view, std::string_view>;
constexpr std::array<SettlementWords, 5> kSettlementWords = {{{"applied", ""},
                                                              {"dismissed", ""},
                                                              {"refused", ""},
                                                              {"refused", "partly"},
                                                              {"refused", "restored"}}};

// An unknown `detail`, as in a line that a crash has cut short, gives the strictest mark.
Settlement mark_named(std::string_view detail) {
  const auto found = std::ranges::find(kSettlementWords, SettlementWords("refused", detail));
  if (found == kSettlementWords.end()) return Settlement::kRefused;
  return static_cast<Settlement>(found - kSettlementWords.begin());
}

// Makes the process act as the owner of `file` while it exists. Only root can be another user.
class AsOwnerOf {
 public:
  explicit AsOwnerOf(const std::filesystem::path& file) {
    struct stat status{};
    if (::stat(file.c_str(), &status) != 0 || ::seteuid(status.st_uid) != 0)
      cannot("act as the owner of", file);
  }
  AsOwnerOf(const AsOwnerOf&) = delete;
  AsOwnerOf& operator=(const AsOwnerOf&) = delete;
  ~AsOwnerOf() { [[maybe_unused]] const int result = ::seteuid(user_); }

 private:
  const uid_t user_ = ::geteuid();
};

void append_to_ledger(const std::filesystem::path& data_dir, const std::string& lines) {
  if (lines.empty()) return;
  static std::mutex one_writer;
  const std::lock_guard lock(one_writer);
  OutputFile file(data_dir / kLedgerName);
  // `azimuth conflicts --restore` appends from a process of its own.
  const OwnedFd other_writers(::open((data_dir / kLedgerName).c_str(), O_WRONLY | O_CLOEXEC));
  ::flock(other_writers.fd, LOCK_EX);
  file.append("\n");  // ends a line that a crash has cut short
  file.append(lines);
  file.sync();
}

}  // namespace

WriteId write_id(const LoggedLine& line) {
  if (!line.loser) return fnv1a(line.text);
  const Loser& loser = *line.loser;
  RecordWriter write;
  write(loser.key, loser.offset, loser.loss.reason);
  // Several replicas may have inherited the same command. It has the same id at all of them.
  if (loser.loss.reason == reason::kInherited) {
    write(loser.loss.write.value);
  } else {
    write(loser.merge, loser.unit, loser.db, loser.loss.of_winner);
  }
  // Pops are never applied, so they stay open after the key's other lines have been.
  if (loser.loss.write.kind == Kind::kPops) write(loser.loss.write.kind);
  return fnv1a(encode(write.record));
}

WriteId kept_file_id(const std::filesystem::path& file) {
  std::error_code gone;
  return fnv1a(file.filename().string() + std::to_string(std::filesystem::file_size(file, gone)));
}

void record_settlement(const std::filesystem::path& data_dir, Settlement settlement,
                       const std::vector<WriteId>& ids) {
  std::string lines;
  const auto& [kind, detail] = kSettlementWords[static_cast<std::size_t>(settlement)];
  for (const WriteId id : ids)
    lines += std::format("{} {}{}{}\n", kind, id, detail.empty() ? "" : " ", detail);
  append_to_ledger(data_dir, lines);
}

void record_restoring(const std::filesystem::path& data_dir, const std::vector<WriteId>& ids) {
  if (ids.empty()) return;
  const bool has_newer = std::filesystem::exists(data_dir / kLosersName);
  const AsOwnerOf owner(data_dir / (has_newer ? kLosersName : kOlderLosersName));
  record_settlement(data_dir, Settlement::kRestored, ids);
}

void record_inheritance(const std::filesystem::path& data_dir, const Inheritance& news) {
  std::string lines;
  for (const auto& [id, range] : news.inherited)
    lines += std::format("inherited {} {} {} {}\n", range.replid, range.begin, range.end, id);
  for (const StreamRange& range : news.merged)
    lines += std::format("merged {} {} {}\n", range.replid, range.begin, range.end);
  for (const std::string& id : news.unacknowledged) lines += std::format("unacknowledged {}\n", id);
  append_to_ledger(data_dir, lines);
}

LosersLedger::LosersLedger(std::filesystem::path data_dir) : data_dir_(std::move(data_dir)) {
  const std::filesystem::path path = data_dir_ / kLedgerName;
  if (!std::filesystem::exists(path)) return;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    std::istringstream words(line);
    std::string kind, detail, merge_id;
    words >> kind;
    const bool has_id = std::ranges::count(kSettlementWords, kind, &SettlementWords::first) != 0;
    if (WriteId id = 0; has_id && words >> id) {
      words >> detail;
      if (kind == "refused") marks_.emplace(id, mark_named(detail));
      if (kind != "refused") settled_.push_back(id);
    } else if (kind == "unacknowledged" && words >> merge_id) {
      inheritance_.unacknowledged.insert(merge_id);
    } else if (StreamRange range; words >> range.replid >> range.begin >> range.end) {
      if (kind == "merged") inheritance_.merged.push_back(range);
      if (kind == "inherited" && words >> merge_id) inheritance_.inherited[merge_id] = range;
    }
  }
  if (!file.eof()) cannot("read", path);
  keep_distinct(settled_);
}

bool LosersLedger::is_open(const LoggedLine& line) const {
  if (const std::optional<Loser>& loser = line.loser) {
    if (standing_of(loser->loss) != LossStanding::kMissing) return false;
    if (inheritance_.unacknowledged.contains(loser->merge)) return false;
    const bool is_inherited = loser->loss.reason == reason::kInherited;
    if (is_inherited && inheritance_.is_merged(loser->merge, loser->offset)) return false;
  }
  return !std::ranges::binary_search(settled_, write_id(line));
}

std::vector<std::filesystem::path> LosersLedger::open_files() const {
  std::vector<std::filesystem::path> files;
  for (const char* ending : {".rdb", ".tail.damaged"}) {
    for (const std::filesystem::path& file : merge_files(data_dir_, ending)) {
      if (!std::ranges::binary_search(settled_, kept_file_id(file))) files.push_back(file);
    }
  }
  return files;
}

std::uint64_t keep_distinct(std::vector<WriteId>& ids) {
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids.size();
}

LosersTally tally_losers(const std::filesystem::path& data_dir, const LosersLedger& ledger,
                         const std::string& merge_id, const std::stop_token& stop) {
  std::vector<WriteId> open, replaced, warned;
  bool has_inherited = false;
  LosersReader reader(data_dir);
  reader.check();
  const auto count = [&](const LoggedLine& line) {
    if (stop.stop_requested()) throw Failure("the node is stopping");
    if (!merge_id.empty() && (!line.loser || line.loser->merge != merge_id)) return;
    if (ledger.is_open(line)) {
      open.push_back(write_id(line));
      if (!line.loser || !line.loser->of_cache) warned.push_back(open.back());
      has_inherited |= line.loser && line.loser->loss.reason == reason::kInherited;
    } else if (line.loser && standing_of(line.loser->loss) == LossStanding::kReplaced) {
      replaced.push_back(write_id(line));
    }
  };
  reader.each_line(count, merge_id);
  return {keep_distinct(open), keep_distinct(replaced), has_inherited, keep_distinct(warned)};
}

}  // namespace azimuth::merge
