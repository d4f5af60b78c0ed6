// A command of the program as data: its words, its options and its action. The parser, --help and
// the advice for unknown words all work from this description. examples/packaging makes the manual
// page and the shell's completion from the layout of --help. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace azimuth::cli {

// Takes one value. Returns what is wrong with it, as a phrase that follows the option's name; or
// "".
using Take = std::function<std::string(const std::string& value)>;

struct Option {
  // The first name is the usual one. None: the value stands by itself, like FILE in `backup FILE`.
  std::vector<std::string> names;
  std::string value;  // what --help calls the value; empty for a flag
  std::string help;
  Take take;
  bool is_required = false, is_bare = false, is_repeated = false, is_secret = false;

  Option& required();
  // The value may also be written without the name: `check FILE` for `check --config FILE`.
  Option& bare();
  // The value is never shown in an error, and is overwritten in what `ps` shows.
  Option& secret();
  // Refuses a value for which `why_not` returns a phrase.
  Option& check(Take why_not);
  Option& not_empty();
  // "--config FILE", "--json" or "FILE".
  std::string usage() const;
};

// A word that people try and that does not exist, and what to tell them.
struct Advice {
  std::vector<std::string> words;
  std::string text;
};

struct Command {
  std::string name;  // "status", or "member remove"
  std::string summary;
  std::vector<std::string> examples = {};  // whole lines without "azimuth "; "  # why" may follow
  std::string notes = {};                  // the end of --help
  std::deque<Option> options = {};
  std::vector<Advice> advice = {};  // for options; of a command with commands below it, for those
  // Runs after all options have been taken, and returns the exit code. Empty for a command such as
  // `member`, which only has commands below it.
  std::function<int()> action = {};
  std::vector<std::shared_ptr<void>> kept = {};

  // A value that lives as long as the command, for the options to fill and the action to read.
  template <typename T>
  T& keep() {
    return *static_cast<T*>(kept.emplace_back(std::make_shared<T>()).get());
  }

  // `names` is like "--config,-c", or empty. What `into` holds stays unless the option is given.
  Option& option(std::string_view names, std::string value, std::string help, Take take);
  Option& text(std::string_view names, std::string value, std::string help, std::string& into);
  Option& list(std::string_view names, std::string value, std::string help,
               std::vector<std::string>& into);
  Option& flag(std::string_view names, std::string help, bool& into);
  // A whole number from `least` to `most`.
  template <typename T>
  Option& number(std::string_view names, std::string value, std::string help, T& into,
                 std::int64_t least, std::int64_t most) {
    Take take = take_number(least, most, [&into](std::int64_t n) { into = static_cast<T>(n); });
    return option(names, std::move(value), std::move(help), std::move(take));
  }

 private:
  static Take take_number(std::int64_t least, std::int64_t most,
                          std::function<void(std::int64_t)> store);
};

class Commands {
 public:
  // --help lists commands in the order in which they are added. The name "" is the program itself.
  Command& add(std::string name, std::string summary);
  // Also knows the names of earlier releases, which --help does not list.
  const Command* find(std::string_view name) const;
  // The commands whose name is that of `parent` and one word more.
  std::vector<const Command*> below(const Command& parent) const;

 private:
  std::deque<Command> commands_;
};

// "azimuth member remove"
std::string full_name(const Command& command);
// "remove"
std::string_view last_word(const Command& command);

// Prints "azimuth COMMAND: why" on standard error, and returns the exit code for a mistake.
int mistake(const Command& command, const std::string& why);

std::string help_text(const Commands& commands, const Command& command);

// The lines that follow the description of a mistake: the usage, and where to read more.
std::string short_help(const Command& command);

// Why `word` is no command below `parent`, or no option of `command`, and what to write instead.
std::string unknown_command(const Commands& commands, const Command& parent, std::string_view word);
std::string unknown_option(const Command& command, std::string_view word);

// A word that the user typed, for a message: short, printable and without passwords.
std::string shown(std::string_view word);

}  // namespace azimuth::cli
