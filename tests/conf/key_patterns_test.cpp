// Tests glob patterns for keys, and the setting merge.keys, which holds a list of these patterns.
#include "conf/key_patterns.h"

#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "tests/catch.h"
#include "tests/conf/settings_texts.h"

namespace azimuth::key_patterns_test {
namespace {

using namespace std::string_view_literals;
using Texts = std::vector<std::string>;

TEST_CASE("a pattern matches what it would in KEYS") {
  struct Case {
    std::string_view pattern;
    std::vector<std::string_view> matching, others;
  };
  const std::vector<Case> cases = {
      {"*", {"", "a", "a/b", ".a"}, {}},
      {"", {""}, {"a"}},
      {"a?c", {"abc", "a\0c"sv}, {"ac", "abbc", "Abc"}},
      {"a*b*c", {"abc", "abcbc", "axxbxxc"}, {"acb", "abcx"}},
      {"*aab", {"aaab"}, {"aaba"}},
      {"[ab]", {"a", "b"}, {"c", "", "ab"}},
      {"[^a]", {"b", "^"}, {"a", ""}},
      {"[!a]", {"!", "a"}, {"b"}},
      {"[c-a]", {"a", "b", "c"}, {"d", "-"}},
      {"[a-]", {"]", "^", "a"}, {"-"}},
      {"[\\]\\-]", {"]", "-"}, {"\\"}},
      {"[]a", {}, {"a", "]a", "]"}},
      {"[^]", {"a"}, {""}},
      {"[ab", {"a"}, {"[ab"}},
      {"[*]", {"*"}, {"a", ""}},
      {"[a-\xff]", {"z", "\x80", "\xff"}, {"A"}},
      {"\\*\\?", {"*?"}, {"ab"}},
      {"a\\", {"a\\"}, {"a"}},
      {"{a,b}*", {"{a,b}:1"}, {"a"}},
      {"a\0*"sv, {"a\0b"sv}, {"a"}},
  };
  for (const Case& each : cases) {
    INFO(each.pattern);
    for (const std::string_view key : each.matching) CHECK(matches_pattern(each.pattern, key));
    for (const std::string_view key : each.others) CHECK_FALSE(matches_pattern(each.pattern, key));
  }
}

TEST_CASE("many stars take no exponential time") {
  std::string pattern;
  for (int i = 0; i < 2000; ++i) pattern += "a*";
  CHECK(matches_pattern(pattern, std::string(100'000, 'a')));
  CHECK_FALSE(matches_pattern(pattern + "b", std::string(100'000, 'a')));
}

TEST_CASE("a list selects what a plain pattern matches and no ! pattern does") {
  CHECK_FALSE(selects({}, "a"));
  CHECK(selects({"*"}, ""));
  for (const Texts& list : {Texts{"a*", "b*", "!ab*"}, Texts{"!ab*", "b*", "a*"}}) {
    CHECK(selects(list, "a"));
    CHECK(selects(list, "b"));
    CHECK_FALSE(selects(list, "ab"));
    CHECK_FALSE(selects(list, "c"));
  }
  CHECK(selects({"!a*", "!b*"}, "c"));
  CHECK_FALSE(selects({"!a*", "!b*"}, "b"));
  CHECK(selects({"\\!a"}, "!a"));
  CHECK_FALSE(selects({"\\!a"}, "b"));
  CHECK_FALSE(selects({"!!a"}, "!a"));
}

TEST_CASE("merge.keys is read from the file and from overrides") {
  CHECK(parsed(kWhole + "[merge]\nkeys = []\n").merge.keys == Texts{});
  CHECK(parsed(kWhole + "[merge]\nkeys = ['\\!a', \"\\u0000*\"]\n").merge.keys ==
        Texts{"\\!a", std::string("\0*"sv)});
  const auto set = [](const std::string& value) {
    return parsed(kWhole, {"merge.keys=" + value}).merge.keys;
  };
  CHECK(set("[]") == Texts{});
  CHECK(set("{a}:*, !b*") == Texts{"{a}:*", "!b*"});
  CHECK(set("[ab]*") == Texts{"[ab]*"});
  CHECK(set(R"(["{a,b}:*", '!c,\*'])") == Texts{"{a,b}:*", "!c,\\*"});
  CHECK(diff(parsed(kWhole), parsed(kWhole, {"merge.keys=[]"})) ==
        std::vector<SettingChange>{{"merge.keys", "", "[]", false}});
}

TEST_CASE("keys are merged only if a setting asks for it") {
  const std::string member = kCluster + "bootstrap_expect = 1\n";
  CHECK_FALSE(merged_keys(parsed(member)).has_value());
  CHECK_FALSE(merged_keys(parsed(annotated_defaults())).has_value());
  CHECK(merged_keys(parsed(member, {"merge.keys=views:*"})) == Texts{"views:*"});
  CHECK(merged_keys(parsed(member, {"cluster.partition=merge"})) == Texts{"*"});
  CHECK(merged_keys(parsed(member, {"cluster.partition=merge", "merge.keys=[]"})) == Texts{});
}

TEST_CASE("merge.keys refuses what is no pattern, or could be misread") {
  const std::vector<Mistake> cases = {
      {R"([""])", "holds an empty pattern"},
      {"a,,b", "holds an empty pattern"},
      {R"(["!lock:*,!stock:*"])", "a stray comma or blank"},
      {R"(["! lock:*"])", "a stray comma or blank"},
      {"*,!", "with no pattern behind it"},
      {"!{a,b}:*", "write a list"},
      {"a[,;]*", "write a list"},
      {"a\\,b", "write a list"},
      {R"("a*")", "write a list"},
      {R"(["a*", "b*")", "write a list"},
      {"[a*,b*]", R"(["a*", "b*"])"},
  };
  for (const Mistake& each : cases) {
    const Errors errors = errors_of(kWhole, {"merge.keys=" + each.text});
    INFO(each.text);
    REQUIRE(errors.size() == 1);
    INFO(errors[0]);
    CHECK(errors[0].find(each.error) != std::string::npos);
  }
}

}  // namespace
}  // namespace azimuth::key_patterns_test
