#include "proxy/cli/command.h"

#include <algorithm>
#include <cstdio>

#include "conf/letters.h"
#include "conf/nearest.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "conf/url.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "proxy/control/run.h"

namespace azimuth::cli {
namespace {

constexpr size_t kTextColumn = 30;
constexpr size_t kHelpColumnsMax = 100;
constexpr size_t kShownBytesMax = 32;

// Formats one entry of --help. The description `text` starts at column kTextColumn and is wrapped.
std::string help_row(const std::string& name, std::string_view text) {
  std::string row = "  " + name;
  if (row.size() + 2 > kTextColumn) {
    row += "\n" + std::string(kTextColumn, ' ');
  } else {
    row.resize(kTextColumn, ' ');
  }
  constexpr size_t kWidth = kHelpColumnsMax - kTextColumn;
  while (text.size() > kWidth && text.rfind(' ', kWidth) != std::string_view::npos) {
    const size_t end = text.rfind(' ', kWidth);
    row.append(text.substr(0, end)).append("\n").append(kTextColumn, ' ');
    text.remove_prefix(end + 1);
  }
  return row.append(text).append("\n");
}

std::string usage_line(const Command& command) {
  std::string line = "Usage: " + full_name(command) + (command.action ? "" : " COMMAND");
  line += " [OPTIONS]";
  for (const Option& option : command.options) {
    if (option.is_required) {
      line += " " + (option.is_bare ? option.value : option.usage());
    } else if (option.is_bare) {
      line += " [" + option.value + "]";
    }
  }
  return line + "\n";
}

// Formats the command's examples for --help, and aligns their "# ..." comments in one column.
std::string example_lines(const Command& command) {
  size_t width = 0;
  for (const std::string& example : command.examples) {
    if (const size_t at = example.find("  # "); at != std::string::npos)
      width = std::max(width, at);
  }
  std::string lines;
  for (std::string example : command.examples) {
    if (const size_t at = example.find("  # "); at != std::string::npos) {
      example.insert(at, width - at, ' ');
    }
    lines += "  $ azimuth " + example + "\n";
  }
  return lines;
}

std::string help_section(const char* title, const std::string& rows) {
  return rows.empty() ? "" : std::string("\n") + title + ":\n" + rows;
}

std::string advice_for(const Command& command, std::string_view word) {
  for (const Advice& advice : command.advice) {
    if (std::count(advice.words.begin(), advice.words.end(), word) != 0) return advice.text;
  }
  return "";
}

}  // namespace

Option& Option::required() {
  is_required = true;
  return not_empty();
}

Option& Option::bare() {
  is_bare = true;
  return *this;
}

Option& Option::secret() {
  is_secret = true;
  return *this;
}

Option& Option::check(Take why_not) {
  take = [why_not = std::move(why_not), next = std::move(take)](const std::string& text) {
    const std::string why = why_not(text);
    return why.empty() ? next(text) : why;
  };
  return *this;
}

Option& Option::not_empty() {
  return check([](const std::string& text) { return text.empty() ? "is empty" : ""; });
}

std::string Option::usage() const {
  if (names.empty()) return value;
  return value.empty() ? names.front() : names.front() + " " + value;
}

Option& Command::option(std::string_view names, std::string value, std::string help, Take take) {
  Option& added = options.emplace_back();
  added.is_bare = names.empty();
  while (!names.empty()) added.names.emplace_back(take_until(names, ','));
  added.value = std::move(value);
  added.help = std::move(help);
  added.take = std::move(take);
  return added;
}

Option& Command::text(std::string_view names, std::string value, std::string help,
                      std::string& into) {
  return option(names, std::move(value), std::move(help), [&into](const std::string& given) {
    into = given;
    return "";
  });
}

Option& Command::list(std::string_view names, std::string value, std::string help,
                      std::vector<std::string>& into) {
  Option& added =
      option(names, std::move(value), std::move(help), [&into](const std::string& given) {
        into.push_back(given);
        return "";
      });
  added.is_repeated = true;
  return added;
}

Option& Command::flag(std::string_view names, std::string help, bool& into) {
  return option(names, "", std::move(help), [&into](const std::string&) {
    into = true;
    return "";
  });
}

Take Command::take_number(std::int64_t least, std::int64_t most,
                          std::function<void(std::int64_t)> store) {
  return [least, most, store = std::move(store)](const std::string& given) -> std::string {
    std::int64_t n = 0;
    if (!read_number(given, n) || n < least || n > most) {
      return "takes a number from " + std::to_string(least) + " to " + std::to_string(most);
    }
    store(n);
    return "";
  };
}

Command& Commands::add(std::string name, std::string summary) {
  return commands_.emplace_back(Command{.name = std::move(name), .summary = std::move(summary)});
}

const Command* Commands::find(std::string_view name) const {
  if (name == "losers") name = "conflicts";
  if (name == "region lost") name = "member lost";
  return find_by(commands_, &Command::name, name);
}

std::vector<const Command*> Commands::below(const Command& parent) const {
  std::vector<const Command*> found;
  for (const Command& command : commands_) {
    const std::string wanted = full_name(parent) + " " + std::string(last_word(command));
    if (full_name(command) == wanted) found.push_back(&command);
  }
  return found;
}

std::string full_name(const Command& command) {
  return command.name.empty() ? "azimuth" : "azimuth " + command.name;
}

std::string_view last_word(const Command& command) {
  return std::string_view(command.name).substr(command.name.rfind(' ') + 1);
}

int mistake(const Command& command, const std::string& why) {
  std::fprintf(stderr, "%s: %s\n", full_name(command).c_str(), why.c_str());
  return kExitMistake;
}

// --- help and advice -----------------------------------------------------------------------------

std::string help_text(const Commands& commands, const Command& command) {
  std::string below, arguments, options;
  for (const Command* each : commands.below(command)) {
    below += help_row(std::string(last_word(*each)), each->summary);
  }
  for (const Option& option : command.options) {
    if (option.names.empty()) {
      arguments += help_row(option.value, option.help);
      continue;
    }
    if (option.is_bare) arguments += help_row(option.value, "The same as " + option.usage());
    const std::string value = option.value.empty() ? "" : " " + option.value;
    options += help_row(joined(option.names) + value, option.help);
  }
  options += help_row("--help, -h", "Print this help");
  if (command.name.empty()) options += help_row("--version", "Print the version");
  return command.summary + "\n" + help_section("Examples", example_lines(command)) + "\n" +
         usage_line(command) + help_section("Commands", below) +
         help_section("Arguments", arguments) + help_section("Options", options) +
         (command.notes.empty() ? "" : "\n" + command.notes + "\n");
}

std::string short_help(const Command& command) {
  return usage_line(command) + "More: " + full_name(command) + " --help";
}

std::string unknown_command(const Commands& commands, const Command& parent,
                            std::string_view word) {
  const std::string start = "there is no command " + shown(word) + ". ";
  if (const std::string advice = advice_for(parent, word); !advice.empty()) return start + advice;
  std::vector<std::string_view> words;
  for (const Command* each : commands.below(parent)) {
    words.push_back(last_word(*each));
    if (const Command* deeper = commands.find(each->name + " " + std::string(word))) {
      return start + "Did you mean: " + full_name(*deeper);
    }
  }
  const std::string meant(nearest(word, words));
  if (!meant.empty()) return start + "Did you mean: " + full_name(parent) + " " + meant;
  return start + "The commands are " + joined(words) + ".";
}

std::string unknown_option(const Command& command, std::string_view word) {
  // Drop the value of "--option=value", so that the message cannot show a password.
  word = word.substr(0, word.find('='));
  const std::string_view letters = word.substr(std::min(word.find_first_not_of('-'), word.size()));
  std::vector<std::string_view> all = {"help"}, usual;
  for (const Option& option : command.options) {
    if (!option.names.empty()) usual.push_back(option.names.front());
    for (const std::string_view name : option.names) {
      if (name.starts_with("--")) all.push_back(name.substr(2));
    }
  }
  const std::string meant(letters.size() > 1 ? nearest(letters, all) : "");
  if (meant.empty() && !word.starts_with("--")) word = word.substr(0, 2);
  const std::string start = "there is no option " + shown(word) + ". ";
  if (const std::string advice = advice_for(command, word); !advice.empty()) return start + advice;
  if (!meant.empty()) return start + "Did you mean: --" + meant;
  return start + (usual.empty() ? "It has none." : "The options are " + joined(usual) + ".");
}

std::string shown(std::string_view word) {
  return azimuth::quoted(with_passwords_masked(word), kShownBytesMax);
}

}  // namespace azimuth::cli
