// Tests how the files in cluster.users_dir are read, and which changes to them are applied.
#include "health/config/user_files.h"
#include "tests/catch.h"

namespace azimuth::config_user_files_test {

namespace {

using Words = std::vector<std::string>;

config::FiledUser user(const std::string& name, const std::map<std::string, std::string>& files) {
  config::Folder folder;
  for (const auto& [file, bytes] : files) folder.emplace(file, bytes);
  const auto hash = [](std::string_view text) { return '<' + std::string(text) + '>'; };
  return config::users_in(folder, hash).at(name);
}

config::Item history(const std::vector<std::uint64_t>& digests) {
  config::Item item;
  for (const std::uint64_t each : digests) item.value = config::history_with(&item, each);
  return item;
}

}  // namespace

TEST_CASE("a user's files become its rules") {
  const config::FiledUser ann = user("a.b", {{"a.b.password", "new one"},
                                             {"a.b.previous-password", "old\n"},
                                             {"a.b.rules", "~a:*\r\n\t+get  (+set ~b)\n"}});
  CHECK(ann.fault.empty());
  CHECK(ann.passwords == Words{"new one", "old"});
  CHECK(ann.rules == Words{"reset", "on", "~a:*", "+get", "(+set", "~b)", "resetpass", "#<new one>",
                           "#<old>", "#<old\n>"});
  CHECK(user("default", {{"default.password", "x"}}).rules == Words{"resetpass", "#<x>"});
  CHECK(user("default", {{"default.rules", "+get"}}).rules ==
        Words{"reset", "on", "+get", "nopass"});
}

TEST_CASE("an empty optional file of a user counts as none") {
  const config::FiledUser plain = user("default", {{"default.password", "x"}});
  CHECK(plain.digest != user("default", {{"default.password", "y"}}).digest);
  CHECK(plain.digest == user("default", {{"default.password", "x"},
                                         {"default.previous-password", "\n"},
                                         {"default.rules", ""}})
                            .digest);
  CHECK(user("default", {{"default.rules", ""}}).digest == 0);
}

TEST_CASE("a faulty or misnamed file never leaves the default user open") {
  for (const char* const file : {"default.password", "default.pasword", "default"}) {
    CHECK(user("default", {{file, ""}}).fault.starts_with(std::string(file) + ": "));
  }
  CHECK(user("default", {{"default.previous-password", "x"}}).fault ==
        "default.password: it is missing");
  CHECK(user("ann", {{"ann.rules", "+get"}}).fault == "ann.password: it is missing");
  CHECK(!user("default", {{"default.password", "x"}, {"default.rules", "NOPASS"}}).fault.empty());
}

TEST_CASE("only the default user's rules may say nopass, and that alone leaves its rights") {
  const config::FiledUser open = user("default", {{"default.rules", "NoPass\n"}});
  CHECK((open.opens && open.fault.empty() && open.digest != 0));
  CHECK(open.rules == Words{"nopass"});
  CHECK_FALSE(user("default", {{"default.rules", "+get"}}).opens);
  CHECK_FALSE(user("ann", {{"ann.rules", "nopass +get"}}).fault.empty());
}

TEST_CASE("Redis's error for a user's rules shows a rule, and no other word") {
  CHECK(config::rules_error("ERR Error in ACL SETUSER modifier '+gte': Unknown") ==
        "\"+gte\": Unknown");
  CHECK(config::rules_error("ERR Error in ACL SETUSER modifier 'se': cret': Syntax error") ==
        "a word in it: Syntax error");
  CHECK(config::rules_error("ERR Unmatched parenthesis starting at '(secret'.") ==
        "ERR Unmatched parenthesis starting");
}

TEST_CASE("a change of files is news unless the cluster has moved past it") {
  const config::Item past = history({1, 2, 3});
  CHECK(config::is_news(nullptr, {0, 1}));
  CHECK(config::is_news(&past, {1, 4}));
  CHECK(config::is_news(&past, {3, 1}));
  CHECK(config::is_news(&past, {2, 0}));
  CHECK_FALSE(config::is_news(&past, {1, 2}));
  CHECK_FALSE(config::is_news(&past, {2, 3}));
  CHECK_FALSE(config::is_news(&past, {0, 1}));
  CHECK(history({1, 2, 3, 1}).value == "2 3 1");
  CHECK(history({1, 2, 3, 4, 5, 6, 7, 8, 9}).value == "2 3 4 5 6 7 8 9");
}

}  // namespace azimuth::config_user_files_test
