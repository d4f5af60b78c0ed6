#include "conf/letters.h"
#include "tests/catch.h"

namespace azimuth::letters_test {
namespace {

TEST_CASE("names are compared like strcasecmp in the C locale") {
  CHECK(equal_ignoring_case("GeT", "gEt"));
  CHECK(equal_ignoring_case("", ""));
  CHECK_FALSE(equal_ignoring_case("get", "gets"));
  CHECK_FALSE(equal_ignoring_case("a@", "a`"));
  CHECK_FALSE(equal_ignoring_case("[", "{"));
}

TEST_CASE("only ASCII letters have another case") {
  CHECK(lower_case("AZaz09[\xC4]") == "azaz09[\xC4]");
}

}  // namespace
}  // namespace azimuth::letters_test
