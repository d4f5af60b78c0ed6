#include "proxy/cli/command.h"

#include <cstdio>

#include "conf/letters.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "proxy/control/run.h"

namespace azimuth::cli {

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

}  // namespace azimuth::cli
