// Tests how a user's ACL rules are stored in the cluster's configuration record, and which rules
// each server version is sent.
#include <algorithm>

#include "conf/text.h"
#include "health/config/change.h"
#include "health/config/user_rules.h"
#include "tests/catch.h"

namespace azimuth::config_user_rules_test {

namespace {

using config::Given;
using config::Rules;

// The tests separate rules by commas. This turns such a text into one rule per line.
std::string lines(std::string text) {
  std::ranges::replace(text, ',', '\n');
  return text;
}

Given after(const std::string& arguments) { return Given().then(config::split(arguments, ',')); }

std::string commands_after(const std::string& arguments) {
  return joined(after(arguments).commands, " / ",
                [](const Rules& each) { return joined(each, " "); });
}

std::string sent_to(const std::string& version, const std::string& user) {
  return joined(config::rules_for(lines(user), version), ",");
}

}  // namespace

TEST_CASE("a given rule drops only the rules that it overrides") {
  CHECK(commands_after("on,+@read,~k,-get,+getset,+GET") == "-@all +@read +getset +GET");
  CHECK(commands_after("+config|get,+select|0,-config,+config|set") ==
        "-@all +select|0 -config +config|set");
  CHECK(commands_after("-@read,+get,+@read") == "-@all +get +@read");
  CHECK(commands_after("+get,allcommands,-set") == "+@all -set");
  CHECK(commands_after("+@all,(+set),RESET,+get") == "-@all +get");
}

TEST_CASE("the given rules do not grow when a user changes again and again") {
  Given given;
  for (int i = 0; i < 100; ++i) {
    given = given.then({"+@read", "-get", "-@read", "+get", "clearselectors", "(+set)"});
  }
  CHECK(given.commands == std::vector<Rules>{{"-@all", "-@read", "+get"}, {"-@all", "+set"}});
}

TEST_CASE("the commands of a selector are its own, however its arguments are divided") {
  CHECK(commands_after("(+get,+@all,-set),+del,(~k \"+ping\")") ==
        "-@all +del / +@all -set / -@all +ping");
  CHECK(commands_after("(+get ~unbalanced\")") == "-@all / -@all");
}

TEST_CASE("a rule with a blank or a quote never becomes several rules") {
  for (const char* rule : {"+select|0 +@all", "+echo|0\nallkeys", "+get|a'", "(\"+select|0 x\")"}) {
    const Given given = Given().then({rule});
    CHECK(given.odd);
    CHECK(given.commands.back() == Rules{"-@all"});
  }
  CHECK_FALSE(after("+select|0,~it's,(+get +set)").odd);
}

TEST_CASE("the given commands replace the described ones, and the rest stays") {
  const std::string described = lines("on,#3e,+@all,-set,+post,~*,(-@all +del \"~a\\\"\")");
  CHECK(config::with_given(described, after("+@read,(+@write)")) ==
        lines("on,#3e,-@all,+@read,~*,(-@all +@write \"~a\\\"\")"));
  CHECK(config::with_given(described, config::given_in(described)) == described);
  CHECK(config::with_given(lines("-@all,~*"), after("%R~*,%w~*")) == lines("-@all,%RW~*"));
  CHECK(config::with_given(lines("-@all,~*"), after("%R~*,allkeys")) == lines("-@all,~*"));
}

TEST_CASE("a server gets no word that only another version needs") {
  CHECK(sent_to("7.0", "on,+@all,-host:,+post,~*") == "resetchannels,&*,on,+@all,~*");
  CHECK(sent_to("6.2", "+post,resetchannels") == "+post,resetchannels");
  CHECK(sent_to("6.0", "on,resetchannels,&*") == "on");
  CHECK(sent_to("Valkey 9.0", "resetchannels,alldbs,(+get alldbs)") == "resetchannels,(+get)");
}

TEST_CASE("a server gets each restriction, even if it will refuse it") {
  CHECK(sent_to("6.0", "on,resetchannels,&news") == "on,resetchannels,&news");
  CHECK(sent_to("Valkey 9.0", "resetchannels,resetdbs") == "resetchannels,resetdbs");
}

TEST_CASE("a user is compared in the words of earlier releases") {
  CHECK(config::in_older_words("on\n%RW~*\n~a,b\nresetdbs\n(-@all resetdbs)\nrole=a,b") ==
        "on\n~*\n~a,b\n(-@all)\n~a\n~b");
}

TEST_CASE("a user reads back only with the same passwords, keys, channels and databases") {
  const auto reads_as = [](const std::string& description) {
    return config::reads_back(lines("on,#3e,-@all,+@read,%RW~*,resetchannels,db=1"),
                              lines(description), "Valkey 9.1");
  };
  CHECK(reads_as("on,#3e,-@all,+get,~*,resetchannels,db=1"));
  CHECK_FALSE(reads_as("on,nopass,-@all,+get,~*,resetchannels,db=1"));
  CHECK_FALSE(reads_as("on,#3e,-@all,+get,~*,resetchannels,&*,db=1"));
  CHECK_FALSE(reads_as("on,#3e,-@all,+get,~*,resetchannels,alldbs"));
  CHECK_FALSE(reads_as("on,#3e,-@all,+get,~*,resetchannels,db=1,(+@all ~*)"));
}

TEST_CASE("users have one shape if only their patterns differ, also in selectors") {
  const auto shape = [](const std::string& user) { return config::shape_of(lines(user)); };
  CHECK(shape("~a,(+@write ~a %R~b &c)") == shape("~x,(+@write ~x %R~y &z)"));
  CHECK(shape("(+@write ~a)") != shape("(+@read ~a)"));
  CHECK(shape("(+@write %R~a)") != shape("(+@write %W~a)"));
  CHECK(shape("(+get ~a),~b") != shape("(+get ~a ~b)"));
}

}  // namespace azimuth::config_user_rules_test
