#include "proxy/merge/losers_command.h"

#include <filesystem>
#include <fstream>
#include <iostream>
#include <optional>
#include <utility>
#include <vector>

#include "conf/key_patterns.h"
#include "proxy/base/log.h"
#include "proxy/merge/losers.h"

namespace azimuth::merge {
namespace {

bool matches(const Loser& loser, const LosersOptions& wanted) {
  return (wanted.key.empty() || matches_pattern(wanted.key, loser.key)) &&
         (wanted.merge.empty() || wanted.merge == loser.merge) &&
         (wanted.reason.empty() || wanted.reason == loser.loss.reason) &&
         (wanted.db < 0 || wanted.db == loser.db) && loser.time >= wanted.since;
}

std::string value_text(const Write& write) {
  if (!write.value) return "(removed)";
  if (write.kind != Kind::kStream && write.kind != Kind::kCommand) return *write.value;
  std::string text;
  for (const std::string& word : decode(*write.value)) text += (text.empty() ? "" : " ") + word;
  return text;
}

// As in the log: values are escaped, and long ones are clipped.
std::string listing(const Loser& loser) {
  const Write& write = loser.loss.write;
  std::string line;
  append_log_value(line, loser.time);
  const auto add = [&](const char* name, std::string_view text) {
    if (!text.empty()) append_log_value(line.append(" ").append(name).append("="), text);
  };
  add("merge", loser.merge);
  add("reason", loser.loss.reason);
  add("side", loser.loss.of_winner ? "winner" : "");
  add("db", loser.db == Touches::kUnknownDb ? "unknown" : std::to_string(loser.db));
  add("key", loser.key);
  add("type", kKindNames[static_cast<std::size_t>(write.kind)]);
  add("field", write.field);
  add("value", value_text(write));
  add("increment", write.increment);
  return line;
}

class LosersPrinter {
 public:
  explicit LosersPrinter(const LosersOptions& options) : options_(options) {}

  void print_file(const std::filesystem::path& path) {
    if (!std::filesystem::exists(path)) return;
    std::ifstream file(path);
    if (!file) return complain(path.string() + " cannot be read; run this as azimuth's user");
    std::string line;
    for (std::size_t number = 1; std::getline(file, line); ++number) {
      if (const char* const problem = print_line(line)) {
        complain(path.string() + ":" + std::to_string(number) + ": skipped: " + problem);
      }
    }
  }

  void complain(const std::string& text) {
    std::cerr << "azimuth losers: " << text << '\n';
    failed_ = true;
  }
  bool failed() const { return failed_; }

 private:
  // Returns what is wrong with the line, or null.
  const char* print_line(const std::string& line) {
    std::optional<Loser> loser = loser_from(line);
    if (!loser) return "the line is damaged";
    if (loser->db == Touches::kUnknownDb) loser->db = options_.db;
    if (!matches(*loser, options_)) return nullptr;
    if (!options_.restore) {
      std::cout << (options_.json ? line : listing(*loser)) << '\n';
      return nullptr;
    }
    for (const Command& command : restore_commands(loser->key, loser->loss)) {
      if (loser->db < 0) return "its database is not known; name it with --db";
      if (std::exchange(selected_, loser->db) != loser->db) {
        std::cout << encode({"SELECT", std::to_string(loser->db)});
      }
      std::cout << encode(command);
    }
    return nullptr;
  }

  const LosersOptions& options_;
  int selected_ = -1;
  bool failed_ = false;
};

}  // namespace

int run_losers(const LosersOptions& options) {
  const std::filesystem::path folder = options.data_dir;
  LosersPrinter printer(options);
  if (!std::filesystem::is_directory(folder)) {
    printer.complain("there is no folder \"" + options.data_dir +
                     "\"; name a node's data_dir with --data-dir, or its settings with --config");
    return 1;
  }
  printer.print_file(folder / kOlderLosersName);
  printer.print_file(folder / kLosersName);
  return std::cout.flush() && !printer.failed() ? 0 : 1;
}

}  // namespace azimuth::merge
