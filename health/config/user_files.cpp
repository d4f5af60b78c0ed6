#include "health/config/user_files.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/outside_values.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/text.h"

namespace azimuth::config {
namespace {

constexpr std::size_t kHistoryMax = 8;

bool is_unprintable(char c) { return static_cast<unsigned char>(c) <= ' ' || c == '\x7f'; }

// The next two functions return an error message for a faulty file, or an empty string.

// A Kubernetes Secret made with `echo` ends in a newline. A client that gets the Secret as an
// environment variable sends that newline too. So the password is accepted with and without the
// newline.
std::string add_password(FiledUser& user, const std::string& bytes, const PasswordHash& hash) {
  const Result<std::string> password = password_in_file(bytes);
  if (!password.ok()) return password.error().message;
  user.passwords.push_back(*password);
  user.rules.push_back('#' + hash(*password));
  if (bytes != *password) user.rules.push_back('#' + hash(bytes));
  return {};
}

std::string add_rules(FiledUser& user, const std::string& bytes, bool may_open) {
  std::string text = utf8_text(bytes);
  std::ranges::replace_if(text, [](char c) { return c == '\n' || c == '\r' || c == '\t'; }, ' ');
  for (const std::string& rule : split(text, ' ')) {
    if (std::ranges::any_of(rule, is_unprintable)) return "it has a control character";
    const std::string word = lower_case(rule);
    if (word == "nopass" && may_open) {
      user.opens = true;
      continue;
    }
    if (word.find_first_of("><#!") == 0 || word == "nopass" || word == "resetpass" ||
        word == "reset") {
      return "it has a comment or a rule for passwords: write only rights into it";
    }
    if (user.rules.empty()) user.rules = {"reset", "on"};
    user.rules.push_back(rule);
  }
  return {};
}

// `files` holds the contents of the user's files, keyed by extension, such as "rules".
FiledUser user_in(const std::string& name, std::map<std::string, std::string> files,
                  const PasswordHash& hash) {
  FiledUser user;
  const auto check = [&](const char* kind, const std::string& fault) {
    if (user.fault.empty() && !fault.empty()) {
      user.fault = printable(name + '.' + kind) + ": " + fault;
    }
  };
  const auto is_given = [&](const char* kind) { return !trimmed(utf8_text(files[kind])).empty(); };
  const bool is_default = name == "default";
  if (is_given("rules")) {
    check("rules", add_rules(user, files["rules"], is_default && !files.contains("password")));
  } else if (!is_default) {
    check("rules", "it is missing or empty: write the user's rights into it, such as ~* +@read");
  }
  user.rules.emplace_back(files.contains("password") ? "resetpass" : "nopass");
  if (files.contains("password")) {
    check("password", add_password(user, files["password"], hash));
  } else if (!is_default || is_given("previous-password")) {
    check("password", "it is missing");
  }
  if (is_given("previous-password")) {
    check("previous-password", add_password(user, files["previous-password"], hash));
  }
  const std::string text = name + (user.opens ? "\nopens\n" : "\n") + joined(user.rules, "\n");
  // If `default` has only empty optional files, the digest stays 0. Such files must not remove a
  // password that was set in another way.
  if (text != "default\nnopass") user.digest = hash_of(hash(text));
  return user;
}

std::vector<std::string> digests_in(const Item* history) {
  return split(history != nullptr ? history->value.value_or("") : "", ' ');
}

}  // namespace

// A file with a mistyped extension blocks all changes of its user. Ignoring the file could remove a
// password or rules by accident.
std::map<std::string, FiledUser> users_in(const Folder& folder, const PasswordHash& hash) {
  std::map<std::string, std::map<std::string, std::string>> files;
  std::map<std::string, FiledUser> users;
  for (const auto& [file, bytes] : folder) {
    const std::size_t dot = file.rfind('.');
    const std::string name = file.substr(0, dot);
    const std::string kind = dot == std::string::npos ? "" : file.substr(dot + 1);
    std::string fault;
    if (kind != "password" && kind != "previous-password" && kind != "rules") {
      fault = "its name does not end in .password, .previous-password or .rules";
    } else if (std::ranges::any_of(name, is_unprintable)) {
      fault = "a user's name has no blanks or control characters";
    } else if (!bytes.ok()) {
      fault = bytes.error().message;
    } else {
      files[name][kind] = *bytes;
    }
    if (!fault.empty()) users[name].fault = printable(file) + ": " + fault;
  }
  for (const auto& [name, own] : files) users.try_emplace(name, user_in(name, own, hash));
  return users;
}

// `error` looks like this:
// ERR Error in ACL SETUSER modifier '+gte': Unknown command or category name in ACL
std::string rules_error(std::string_view error) {
  const std::size_t open = error.find('\''), close = error.rfind("': ");
  if (close == error.npos || close <= open) {
    return printable(error.substr(0, error.find(" at '")), kQuotedInErrorBytesMax);
  }
  const std::string_view rule = error.substr(open + 1, close - open - 1);
  const bool shown = rule.find_first_of("+-~%&") == 0;
  return (shown ? quoted_in_error(rule) : "a word in it") + ": " +
         printable(error.substr(close + 3), kQuotedInErrorBytesMax);
}

bool is_current(const Item* history, std::uint64_t digest) {
  const std::vector<std::string> digests = digests_in(history);
  return !digests.empty() && digests.back() == std::to_string(digest);
}

bool is_news(const Item* history, FilesChange change) {
  return is_current(history, change.from) || !is_in(std::to_string(change.to), digests_in(history));
}

std::string history_with(const Item* history, std::uint64_t digest) {
  std::vector<std::string> digests = digests_in(history);
  std::erase(digests, std::to_string(digest));
  if (digests.size() == kHistoryMax) digests.erase(digests.begin());
  digests.push_back(std::to_string(digest));
  return joined(digests, " ");
}

}  // namespace azimuth::config
