#include "proxy/cli.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/url.h"
#include "health/base/lookup.h"
#include "proxy/cli/command.h"
#include "proxy/cli/families.h"

namespace azimuth::cli {
namespace {

using Words = std::vector<std::string>;

bool is_option(std::string_view word) { return word.size() > 1 && word.front() == '-'; }

const Option* find_option(const Command& command, std::string_view name) {
  for (const Option& option : command.options) {
    if (is_in(name, option.names)) return &option;
  }
  return nullptr;
}

// Takes the command's own words out of `words`. Options may stand before them.
const Command& take_command(const Commands& commands, Words& words) {
  const Command* command = commands.find("");
  for (auto word = words.begin(); word != words.end() && !commands.below(*command).empty();) {
    const std::string name = command->name.empty() ? *word : command->name + " " + *word;
    if (const Command* below = word->empty() ? nullptr : commands.find(name)) {
      command = below;
      word = words.erase(word);
    } else if (is_option(words.front())) {
      ++word;
    } else {
      break;
    }
  }
  return *command;
}

// Reads -config as --config, which CLI11 would take for -c onfig.
void add_missing_dashes(const Command& command, Words& words) {
  for (size_t i = 0; i < words.size() && words[i] != "--"; ++i) {
    const std::string name = "-" + words[i].substr(0, words[i].find('='));
    if (name == "--help" || (name.size() > 3 && find_option(command, name) != nullptr)) {
      words[i].insert(0, "-");
    }
    const Option* option = find_option(command, words[i]);
    if (option != nullptr && !option->value.empty()) ++i;
  }
}

struct Parsed {
  std::vector<Words> values;  // for each option of the command
  bool wants_help = false;
  std::string mistake;
};

// Hands the words that stand by themselves to the options that take such, in their order. One
// that may be repeated takes all that are left.
std::string place_bare_words(const Command& command, const Words& rest, Parsed& parsed) {
  const auto dashes = std::find(rest.begin(), rest.end(), "--");
  const auto unknown = std::find_if(rest.begin(), dashes, is_option);
  if (unknown != dashes) return unknown_option(command, *unknown);
  size_t next = 0;
  bool may_be_secret = false;
  for (auto word = rest.begin(); word != rest.end(); ++word) {
    if (word == dashes) continue;
    for (; next < command.options.size(); ++next) {
      const Option& option = command.options[next];
      may_be_secret |= option.is_secret && (option.is_bare || !parsed.values[next].empty());
      if (option.is_bare && (option.is_repeated || parsed.values[next].empty())) break;
    }
    if (next == command.options.size()) {
      const std::string example =
          command.examples.empty() ? ""
                                   : command.examples[0].substr(0, command.examples[0].find("  #"));
      return (may_be_secret ? "there" : shown(*word)) + " is one word too many." +
             (example.empty() ? "" : " For example: azimuth " + example);
    }
    parsed.values[next].push_back(*word);
  }
  return "";
}

Parsed parse(const Command& command, Words words) {
  Parsed parsed;
  CLI::App app;
  app.allow_extras();
  app.set_help_flag("-h,--help");
  std::vector<CLI::Option*> known;
  for (const Option& option : command.options) {
    const std::string names = CLI::detail::join(option.names);
    if (names.empty()) {
      known.push_back(nullptr);
    } else if (option.value.empty()) {
      known.push_back(app.add_flag(names));
    } else {
      known.push_back(app.add_option(names)->take_all());
    }
  }
  add_missing_dashes(command, words);
  const std::string last = words.empty() ? "" : words.back();
  std::reverse(words.begin(), words.end());  // as CLI11 wants them
  try {
    app.parse(words);
    for (const CLI::Option* option : known) {
      Words& values = parsed.values.emplace_back();
      if (option == nullptr || option->count() == 0) continue;
      if (option->get_expected_min() != 0) {
        values = option->results();
      } else if (option->as<bool>()) {  // throws for --json=maybe
        values = {"true"};
      }
    }
    parsed.mistake = place_bare_words(command, app.remaining(), parsed);
  } catch (const CLI::CallForHelp&) {
    parsed.wants_help = true;
  } catch (const std::exception&) {
    const Option* option = find_option(command, last.substr(0, last.find('=')));
    parsed.mistake = option != nullptr && !option->value.empty()
                         ? option->names.front() + " needs a value: " + option->usage()
                         : "an option that takes no value was given one.";
  }
  return parsed;
}

// Gives each option its values. Returns the first mistake, or "".
std::string take_values(const Command& command, const Parsed& parsed) {
  for (size_t i = 0; i < command.options.size(); ++i) {
    const Option& option = command.options[i];
    const Words& values = parsed.values[i];
    const std::string& name = option.names.empty() ? option.value : option.names.front();
    if (values.empty() && option.is_required) return option.usage() + " is missing.";
    if (values.size() > 1 && !option.is_repeated) return name + " is given more than once.";
    for (const std::string& value : values) {
      const std::string why = option.take(value);
      if (!why.empty()) return std::string(name).append(" ").append(why).append(".");
    }
  }
  return "";
}

// Overwrites passwords in the arguments themselves, which is what `ps` shows to every user.
void mask_secrets(const Command& command, const Parsed& parsed, std::span<char*> arguments) {
  for (char* const argument : arguments) {
    std::string masked = with_passwords_masked(argument);
    for (size_t i = 0; i < command.options.size(); ++i) {
      if (!command.options[i].is_secret) continue;
      for (const std::string& secret : parsed.values[i]) {
        if (!std::string_view(argument).ends_with(secret)) continue;
        masked.replace(masked.size() - secret.size(), secret.size(), secret.size(), '*');
      }
    }
    masked.copy(argument, masked.size());
  }
}

int print(const std::string& text) {
  std::fputs(text.c_str(), stdout);
  return std::fflush(stdout) == 0 ? 0 : 1;
}

// The words name no command that does something.
int without_command(const Commands& commands, const Command& parent, const Words& words) {
  if (words.empty()) return mistake(parent, "name a command.\n\n" + help_text(commands, parent));
  std::string why = "the command is missing";
  if (!is_option(words.front())) {
    why = unknown_command(commands, parent, words.front());
  } else if (const std::string name = words.front().substr(0, words.front().find('='));
             parent.name.empty() && find_option(*commands.find("run"), name) != nullptr) {
    why += ". Did you mean: azimuth run " + name + " ...";
  } else {
    why += " before " + shown(name) + ".";
  }
  return mistake(parent, why + "\n" + short_help(parent));
}

int parse_and_run(std::span<char*> arguments) {
  Commands commands;
  for (const auto add : kFamilies) add(commands);
  Words words(arguments.begin(), arguments.end());
  const auto begins_with = [&](std::initializer_list<std::string_view> any) {
    return !words.empty() && is_in(words.front(), any);
  };
  if (begins_with({"version", "--version", "-version", "-v", "-V"})) {
    return print(std::string("azimuth ") + AZIMUTH_VERSION + "\n");
  }
  const bool is_help = begins_with({"help"});
  if (is_help) words.erase(words.begin());
  const Command& command = take_command(commands, words);
  if (!command.action && (begins_with({"help", "--help", "-help", "-h", "-?"}))) {
    return print(help_text(commands, command));
  }
  if (is_help && (command.action || words.empty())) return print(help_text(commands, command));
  // A command such as `config` has both an action and subcommands.
  const bool names_subcommand = !commands.below(command).empty() && !words.empty() &&
                                !is_option(words.front()) && words.front() != "help";
  if (!command.action || names_subcommand) return without_command(commands, command, words);
  // `backup help` is a question, too: the file of that name is ./help.
  Parsed parsed = words == Words{"help"} ? parse(command, {"--help"}) : parse(command, words);
  if (parsed.wants_help) return print(help_text(commands, command));
  if (parsed.mistake.empty()) parsed.mistake = take_values(command, parsed);
  if (!parsed.mistake.empty()) return mistake(command, parsed.mistake + "\n" + short_help(command));
  mask_secrets(command, parsed, arguments);
  return command.action();
}

}  // namespace
}  // namespace azimuth::cli

namespace azimuth {

int run_cli(int argc, char** argv) {
  try {
    return cli::parse_and_run({argv + std::min(argc, 1), argv + argc});
  } catch (const std::exception& fault) {
    std::fprintf(stderr, "azimuth: %s\n", fault.what());
    return 1;
  }
}

}  // namespace azimuth
