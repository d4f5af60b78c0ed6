#include "proxy/merge/losers_command.h"

#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/key_patterns.h"
#include "conf/text.h"
#include "health/base/lookup.h"
#include "proxy/base/log.h"
#include "proxy/merge/losers_advice.h"
#include "proxy/merge/losers_ledger.h"
#include "proxy/merge/save.h"

namespace azimuth::merge {
namespace {

// Matches like KEYS, but also accepts the shell's [!a] and [[:digit:]].
bool matches_key(const std::string& pattern, const std::string& key) {
  const bool is_shells = pattern.find("[!") != pattern.npos || pattern.find("[:") != pattern.npos;
  return is_shells ? ::fnmatch(pattern.c_str(), key.c_str(), 0) == 0
                   : matches_pattern(pattern, key);
}

void request_fields(auto& visit, auto& options) {
  visit(options.apply, options.dismiss, options.keep_existing, options.overwrite, options.key,
        options.merge, options.reason, options.unit, options.since, options.db);
}

// Release 0.6.0 refuses a request with these fields, so they are sent only if one is set.
void later_request_fields(auto& visit, auto& options) {
  visit(options.dry_run, options.json, options.ignore_restore);
}

std::string value_text(const Write& write) {
  if (!write.value) return "(removed)";
  if (write.kind != Kind::kStream && write.kind != Kind::kCommand) return *write.value;
  return joined(decode(*write.value), " ");
}

void tell_operator(const std::string& text) { std::cerr << "azimuth conflicts: " << text << '\n'; }

// Prints the conflict log. It reads the files twice: first to find the lines of each unit (a
// transaction), then to print them together. So only one value is in memory at a time.
class LosersPrinter {
 public:
  // Throws Failure if the ledger is needed and cannot be read.
  explicit LosersPrinter(const LosersOptions& options)
      : options_(options), reader_(options.data_dir) {
    for (const std::string& name : reader_.unreadable())
      complain(name + " cannot be read; run this as azimuth's user");
    if (options.open) ledger_.emplace(options.data_dir);
    if (options.restore && !ledger_) try_marking([&] { ledger_.emplace(options.data_dir); });
    reader_.each_line([this](const LoggedLine& line) {
      if (!options_.open || is_open(line)) index_line(line);
    });
  }

  void print() {
    // No Redis reads what goes to a terminal.
    if (options_.restore && ::isatty(STDOUT_FILENO) == 0)
      try_marking([this] { mark_as_restored(); });
    std::size_t inherited = 0;
    for (const Group& group : groups_) {
      if (!group.wanted) continue;
      inherited += group.inherited;
      options_.restore ? restore(group) : list(group);
    }
    if (options_.open && ledger_) name_open_files(*ledger_);
    if (inherited == 0) return;
    std::cerr << "azimuth conflicts: left out " << inherited
              << (inherited == 1 ? " line" : " lines")
              << " with the reason inherited: a former primary holds such writes. If it never "
                 "returns, restore them with --reason inherited\n";
  }

  bool failed() const { return failed_; }

 private:
  struct Place : LinePlace {
    bool has_db = true;
  };
  // The lines of one unit (a transaction), or a single line outside any unit.
  struct Group {
    std::vector<Place> places;
    // Counts the lines that --restore leaves out of `places` because their reason is `inherited`.
    // Another node is responsible for merging such writes.
    std::size_t inherited = 0;
    std::vector<WriteId> unmarked;  // its open writes that --restore has not printed before
    std::string doubted;            // its name, if one of its writes may be in the data
    bool is_unit = false;
    bool wanted = false;
    bool has_commands = false;
  };

  bool is_open(const LoggedLine& line) const { return ledger_ && ledger_->is_open(line); }

  void complain(const std::string& text) {
    tell_operator(text);
    failed_ = true;
  }

  // Runs a step of leaving the mark of --restore. The commands are printed even if it fails.
  static void try_marking(const std::function<void()>& step) {
    try {
      step();
    } catch (const std::exception& failure) {
      tell_operator(failure.what() +
                    std::string(". Dismiss what you restore, or a later --apply repeats it"));
    }
  }

  // Keeps --apply from repeating the open writes among those that are about to be printed.
  void mark_as_restored() const {
    std::vector<WriteId> ids;
    for (const Group& group : groups_) {
      const bool lacks_db = find_by(group.places, &Place::has_db, false) != nullptr;
      if (group.wanted && group.has_commands && !lacks_db && group.doubted.empty())
        ids.insert(ids.end(), group.unmarked.begin(), group.unmarked.end());
    }
    keep_distinct(ids);
    record_restoring(options_.data_dir, ids);
  }

  void name_open_files(const LosersLedger& ledger) const {
    for (const std::filesystem::path& file : ledger.open_files()) {
      if (is_file_selected(file.filename(), options_))
        tell_operator(file.string() + " may hold writes that the data lacks");
    }
  }

  std::optional<Loser> parse(const LoggedLine& line) {
    std::optional<Loser> loser = line.loser;
    if (!loser) skip(line.place, "the line is damaged");
    if (loser && loser->db == kUnknownDb) loser->db = options_.db;
    return loser;
  }

  void skip(const LinePlace& place, const std::string& why) {
    complain(reader_.name_of(place) + ": skipped: " + why);
  }

  void index_line(const LoggedLine& line) {
    const std::optional<Loser> loser = parse(line);
    if (!loser) return;
    const bool wanted = is_selected(*loser, options_);
    if (!wanted && loser->unit == 0) return;
    Group& group = group_of(*loser);
    group.wanted = group.wanted || wanted;
    if (options_.restore) {
      if (loser->loss.reason == reason::kInherited && options_.reason != reason::kInherited) {
        ++group.inherited;
        return;
      }
      group.has_commands = group.has_commands || !restore_commands(loser->key, loser->loss).empty();
      if (ledger_ && ledger_->may_be_in_data(write_id(line))) group.doubted = entry_name(*loser);
      if (ledger_ && is_open(line) && !ledger_->has_mark(write_id(line), Settlement::kRestored))
        group.unmarked.push_back(write_id(line));
    }
    group.places.push_back({line.place, loser->db >= 0});
  }

  Group& group_of(const Loser& loser) {
    if (loser.unit == 0) return groups_.emplace_back();
    Group*& group = units_[loser.merge][loser.unit];
    if (group == nullptr) group = &groups_.emplace_back();
    group->is_unit = true;
    return *group;
  }

  void list(const Group& group) {
    for (const Place& place : group.places) {
      const LoggedLine line = reader_.line_at(place);
      const std::optional<Loser> loser = parse(line);
      if (loser) std::cout << (options_.json ? line.text : listing(*loser)) << '\n';
    }
  }

  void restore(const Group& group) {
    if (!group.has_commands) return;
    if (!group.doubted.empty())
      return tell_operator("left out " + group.doubted + ": " + kMayBeInData);
    if (const Place* const unknown = find_by(group.places, &Place::has_db, false)) {
      return skip(*unknown, std::string("its database is not known") +
                                (group.is_unit ? ", so its whole unit is skipped" : "") +
                                "; name it with --db");
    }
    bool in_multi = false, selected_in_multi = false, whole = true;
    for (const Place& place : group.places) {
      const std::optional<Loser> loser = parse(reader_.line_at(place));
      whole = loser.has_value();
      if (!whole) break;
      for (const Command& command : restore_commands(loser->key, loser->loss)) {
        if (std::exchange(selected_, loser->db) != loser->db) {
          std::cout << encode({"SELECT", std::to_string(loser->db)});
          selected_in_multi = in_multi;
        }
        if (group.is_unit && !std::exchange(in_multi, true)) std::cout << encode({"MULTI"});
        std::cout << encode(command);
      }
    }
    if (in_multi) std::cout << encode({whole ? "EXEC" : "DISCARD"});
    // Redis may abort the transaction, and then skips a SELECT inside it. So treat the selected
    // database as unknown, which makes the next command select its own.
    if (selected_in_multi) selected_ = -1;
  }

  const LosersOptions& options_;
  LosersReader reader_;
  std::optional<LosersLedger> ledger_;
  std::deque<Group> groups_;                               // in the order of their first lines
  std::map<std::string, std::map<UnitId, Group*>> units_;  // by merge id and unit number
  int selected_ = -1;
  bool failed_ = false;
};

}  // namespace

std::string mistake_in(const LosersOptions& wanted) {
  if (wanted.reason.empty() || is_in(wanted.reason, reason::kAll)) return {};
  return "--reason takes one of: " + joined(reason::kAll, " ");
}

bool has_reason(const Loser& loser, std::string_view name) {
  return reason::present_name(name) == reason::present_name(loser.loss.reason) ||
         (!name.empty() && name == loser.formerly);
}

bool is_selected(const Loser& loser, const LosersOptions& wanted) {
  return (wanted.key.empty() || matches_key(wanted.key, loser.key)) &&
         (wanted.merge.empty() || wanted.merge == loser.merge) &&
         (wanted.reason.empty() || has_reason(loser, wanted.reason)) &&
         (wanted.unit == 0 || wanted.unit == loser.unit) &&
         (wanted.db < 0 || wanted.db == loser.db || loser.db == kUnknownDb) &&
         loser.time >= wanted.since;
}

bool is_file_selected(const std::string& name, LosersOptions wanted) {
  const std::string id = std::exchange(wanted.merge, {});
  return !wanted.has_filter() && (id.empty() || name.starts_with("merge-" + id + "."));
}

std::string listing(const Loser& loser) {
  const Write& write = loser.loss.write;
  std::string line;
  append_log_value(line, loser.time);
  const auto add = [&](const char* name, std::string_view text) {
    if (!text.empty()) append_log_value(line.append(" ").append(name).append("="), text);
  };
  add("merge", loser.merge);
  add("unit", loser.unit == 0 ? "" : std::to_string(loser.unit));
  add("reason", loser.loss.reason);
  add("side", loser.loss.of_winner ? "winner" : "");
  add("db", loser.db == kUnknownDb ? "unknown" : std::to_string(loser.db));
  add("key", loser.key);
  add("type", kKindNames[static_cast<std::size_t>(write.kind)]);
  add("field", write.field);
  add("value", value_text(write));
  add("increment", write.increment);
  return line;
}

std::string entry_name(const Loser& loser) {
  std::string name = "merge=";
  append_log_value(name, loser.merge);
  name += loser.unit != 0 ? " unit=" : " key=";
  append_log_value(name, loser.unit != 0 ? std::to_string(loser.unit) : loser.key);
  return name;
}

Command to_record(const LosersOptions& options) {
  RecordWriter write;
  request_fields(write, options);
  if (options.dry_run || options.ignore_restore) later_request_fields(write, options);
  return write.record;
}

std::optional<LosersOptions> losers_options_from(const Command& record) {
  const Words words(record.begin(), record.end());
  RecordReader read(words);
  LosersOptions options;
  request_fields(read, options);
  if (!read.at_end()) later_request_fields(read, options);
  // A further field would be a filter of a later release, which must not be ignored.
  const bool is_valid = read.ok() && read.at_end() && options.apply != options.dismiss &&
                        !(options.dry_run && options.dismiss);
  return is_valid ? std::optional(options) : std::nullopt;
}

int run_losers(const LosersOptions& options) {
  const std::filesystem::path folder = options.data_dir;
  if (const std::string mistake = mistake_in(options); !mistake.empty()) {
    tell_operator(mistake);
    return 2;
  }
  if (!std::filesystem::is_directory(folder)) {
    tell_operator("there is no folder \"" + options.data_dir +
                  "\"; name a node's data_dir with --data-dir, or its settings with --config");
    return 1;
  }
  if (options.discard) {
    if (std::ofstream(folder / kDiscardName) << options.merge << std::flush) return 0;
    tell_operator("cannot write in " + options.data_dir + "; run this as azimuth's user");
    return 1;
  }
  try {
    LosersPrinter printer(options);
    printer.print();
    return std::cout.flush() && !printer.failed() ? 0 : 1;
  } catch (const Failure& failure) {
    tell_operator(failure.what());
    return 1;
  }
}

}  // namespace azimuth::merge
