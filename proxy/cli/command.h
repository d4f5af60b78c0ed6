// Describes each command of the program as data: its name, its options and its action. The parser,
// --help and the advice for unknown words all work from this description. The scripts in
// examples/packaging make the manual page and the shell's completion from the layout of --help.
// This code does no I/O, except that mistake() prints.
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

// A callback that receives one value of an option. Returns "" if the value is valid. Otherwise
// returns an error phrase to print after the option's name, such as "is empty".
using Take = std::function<std::string(const std::string& value)>;

struct Option {
  // The option's names, with the main one first. Empty for a positional argument, such as FILE in
  // `backup FILE`.
  std::vector<std::string> names;
  std::string value;  // what --help calls the value; empty for a flag
  std::string help;
  Take take;
  bool is_required = false, is_bare = false, is_repeated = false, is_secret = false;

  Option& required();
  // Lets the user omit the option's name. For example, `check FILE` then means
  // `check --config FILE`.
  Option& bare();
  // Marks the value as secret. It is never shown in an error, and is overwritten in the command
  // line that `ps` shows.
  Option& secret();
  // Adds a validator. The option rejects a value if `why_not` returns a non-empty error phrase for
  // it.
  Option& check(Take why_not);
  Option& not_empty();
  // Returns the option as a usage line shows it, such as "--config FILE", "--json" or "FILE".
  std::string usage() const;
};

// A hint for users who type one of `words`, which are plausible but are not commands or options.
struct Advice {
  std::vector<std::string> words;
  std::string text;
};

struct Command {
  std::string name;  // the command's words, such as "status" or "member remove"
  std::string summary;
  // Example command lines, without the leading "azimuth ". Each may end in "  # comment".
  std::vector<std::string> examples = {};
  std::string notes = {};  // text printed at the end of --help
  std::deque<Option> options = {};
  // Hints for unknown options, or for unknown subcommands if this command has subcommands.
  std::vector<Advice> advice = {};
  // Runs after all options have been parsed, and returns the exit code. Empty for a command such as
  // `member`, which only has subcommands.
  std::function<int()> action = {};
  std::vector<std::shared_ptr<void>> kept = {};

  // Allocates a T that lives as long as the command. Options store their values there, and the
  // action reads them.
  template <typename T>
  T& keep() {
    return *static_cast<T*>(kept.emplace_back(std::make_shared<T>()).get());
  }

  // These methods each add an option and return it. `names` is a list such as "--config,-c", or
  // empty for a positional argument. `into` keeps its value if the user omits the option.
  Option& option(std::string_view names, std::string value, std::string help, Take take);
  Option& text(std::string_view names, std::string value, std::string help, std::string& into);
  Option& list(std::string_view names, std::string value, std::string help,
               std::vector<std::string>& into);
  Option& flag(std::string_view names, std::string help, bool& into);
  // Adds an option that takes an integer from `least` to `most`, inclusive.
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
  // Adds a command and returns it. --help lists commands in the order in which they are added. The
  // name "" stands for the program itself.
  Command& add(std::string name, std::string summary);
  // Returns the command called `name`, or null. Also accepts command names from earlier releases,
  // which --help does not list.
  const Command* find(std::string_view name) const;
  // Returns the direct subcommands of `parent`.
  std::vector<const Command*> below(const Command& parent) const;

 private:
  std::deque<Command> commands_;
};

// Returns the name as the user types it, such as "azimuth member remove".
std::string full_name(const Command& command);
// Returns the last word of the name, such as "remove" for "member remove".
std::string_view last_word(const Command& command);

// Prints "azimuth COMMAND: why" on standard error, and returns the exit code for a usage error.
int mistake(const Command& command, const std::string& why);

std::string help_text(const Commands& commands, const Command& command);

// Returns the text to print after a usage error: the usage line and a pointer to --help.
std::string short_help(const Command& command);

// These two functions return the error message for an unknown subcommand or option `word`. The
// message suggests what to type instead.
std::string unknown_command(const Commands& commands, const Command& parent, std::string_view word);
std::string unknown_option(const Command& command, std::string_view word);

// Quotes a word that the user typed for use in a message. Shortens it, makes it printable and masks
// passwords.
std::string shown(std::string_view word);

}  // namespace azimuth::cli
