// Feeds arbitrary bytes to the readers of the conflict log; what follows a NUL byte is the ledger.
// Every line that is accepted can be listed, restored and written again. A merge that appends to
// the log keeps its whole lines, and nothing stays open once all entries are dismissed.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "conf/letters.h"
#include "pieces.h"
#include "proxy/merge/losers_entries.h"

namespace azimuth::merge {
namespace {

// A data_dir for one input.
struct LosersFolder {
  explicit LosersFolder(std::string_view input) {
    AGREE(::mkdtemp(path.data()) != nullptr);
    std::ofstream(path + "/" + kLosersName) << take_until(input, '\0');
    std::ofstream(path + "/" + kLedgerName) << input;
  }
  ~LosersFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path, ignored);
  }

  std::string path = std::filesystem::temp_directory_path() / "azimuth-fuzz-XXXXXX";
};

std::vector<LoggedLine> logged_lines(const std::string& folder) {
  LosersReader reader(folder);
  std::vector<LoggedLine> lines;
  reader.each_line([&](const LoggedLine& line) { lines.push_back(line); });
  for (auto line = lines.rbegin(); line != lines.rend(); ++line)
    AGREE(reader.line_at(line->place).text == line->text);
  return lines;
}

std::string printed_by(const LosersOptions& options) {
  std::ostringstream out, errors;
  std::streambuf* const usual_out = std::cout.rdbuf(out.rdbuf());
  std::streambuf* const usual_errors = std::cerr.rdbuf(errors.rdbuf());
  run_losers(options);
  std::cout.rdbuf(usual_out);
  std::cerr.rdbuf(usual_errors);
  return out.str();
}

void check_printing(const std::string& folder, const std::vector<LoggedLine>& lines) {
  LosersOptions options;
  options.data_dir = folder;
  const std::string listed = printed_by(options);
  const auto is_whole = [](const LoggedLine& line) { return line.loser.has_value(); };
  AGREE(std::ranges::count(listed, '\n') == std::ranges::count_if(lines, is_whole));
  AGREE(listed.find_first_of("\r\x1b") == listed.npos);

  options.restore = true;
  const std::string restored = printed_by(options);
  Words words;
  for (std::string_view rest = restored; !rest.empty();) {
    const std::size_t size = parse_command(rest, words);
    AGREE(size != 0 && size != kMalformed);
    rest.remove_prefix(size);
  }
}

void check_dismissal(const std::string& folder) {
  LosersReader reader(folder);
  const LosersLedger ledger(folder);
  std::vector<WriteId> ids;
  for (const OpenEntry& entry : open_entries(reader, ledger, {}, [] {})) {
    for (const LinePlace& place : entry.places) ids.push_back(write_id(reader.line_at(place)));
  }
  AGREE(keep_distinct(ids) == tally_losers(folder, ledger).open);
  record_settlement(folder, Settlement::kDismissed, ids);
  AGREE(tally_losers(folder, LosersLedger(folder)).open == 0);
}

auto logged_fields(const Loser& loser) {
  const auto& [write, reason, of_winner, unreplaced] = loser.loss;
  return std::tie(loser.db, loser.key, loser.offset, loser.unit, reason, of_winner, unreplaced,
                  write.kind, write.field, write.value, write.increment, write.field_expires_ms);
}

// The merge runs twice, as after a crash.
void check_appending(const std::string& folder, const std::vector<LoggedLine>& lines,
                     bool is_torn) {
  const std::string merge_id = std::filesystem::path(folder).filename();
  std::vector<const Loser*> added;
  for (const bool is_repeated : {false, true}) {
    LosersFile file(folder, merge_id);
    for (const LoggedLine& line : lines) {
      if (!line.loser) continue;
      const Loser& loser = *line.loser;
      file.add(loser.db, loser.key, loser.offset, loser.loss, loser.unit);
      if (!is_repeated && file.added() > added.size()) added.push_back(&loser);
    }
    AGREE(!is_repeated || file.added() == 0);
  }
  if (added.empty()) return;
  const std::vector<LoggedLine> after = logged_lines(folder);
  const std::size_t kept = lines.size() - (is_torn ? 1 : 0);
  AGREE(after.size() == kept + added.size());
  for (std::size_t i = 0; i < kept; ++i) AGREE(after[i].text == lines[i].text);
  for (std::size_t i = 0; i < added.size(); ++i) {
    const std::optional<Loser>& loser = after[kept + i].loser;
    AGREE(loser && logged_fields(*loser) == logged_fields(*added[i]));
  }
}

}  // namespace
}  // namespace azimuth::merge

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace merge = azimuth::merge;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const merge::LosersFolder folder(input);
  const std::vector<merge::LoggedLine> lines = merge::logged_lines(folder.path);
  merge::check_printing(folder.path, lines);
  merge::check_dismissal(folder.path);
  merge::check_appending(folder.path, lines, !input.substr(0, input.find('\0')).ends_with('\n'));
  return 0;
}
