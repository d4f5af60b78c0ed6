#include "health/base/why.h"

#include "health/base/received_text.h"
#include "tests/catch.h"

namespace azimuth::why_test {

TEST_CASE("each reason has a sentence, and reaches another node with its code") {
  for (int number = 1; number <= static_cast<int>(WhyCode::kOther); ++number) {
    const Why why{static_cast<WhyCode>(number), {"a1", "b2"}, {"{x}"}, Remedy::kForce, {"c3"}};
    INFO(to_string(why.code));
    CHECK_FALSE(why.fact().empty());
    CHECK(received_reasons(encode_reasons(why), "unused") == Reasons(why));
  }
}

TEST_CASE("a reason's sentence gives the same fact and advice as the codes") {
  const auto remedy =
      static_cast<Remedy>(GENERATE(range(0, static_cast<int>(Remedy::kReplaceVoters) + 1)));
  const Why sent{WhyCode::kAwaitsData, {"a1"}, {"; b2 has restarted"}, remedy, {"b2", "c3"}};
  const Why read = why_from_sentence(sent.text());
  CHECK(read.text() == sent.text());
  CHECK(read.advising(Remedy::kNone).text() == sent.fact());
  CHECK(read.advice(Spelling::kShell) == sent.advice(Spelling::kShell));
  CHECK(read.advises_force() == sent.advises_force());
}

TEST_CASE("the sentence is used if the codes are cut, unknown or too long") {
  std::string codes = encode_reasons(Why{WhyCode::kAwaitsData, {"a1"}});
  for (std::size_t size = 0; size < codes.size(); ++size)
    CHECK(received_reasons(codes.substr(0, size), "words").text() == "words");
  codes[1] = 'x';
  CHECK(received_reasons(codes, "words").text() == "words");
  CHECK(encode_reasons(coded(WhyCode::kOther, std::string(kReasonCodesBytesMax, 'x'))).empty());
}

}  // namespace azimuth::why_test
