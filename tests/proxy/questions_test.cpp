// Tests the requests that one node sends to others ("questions"), as for CLIENT LIST. The tests use
// real links on loopback.
#include "proxy/peer/questions.h"

#include <deque>

#include "tests/proxy/link_stage.h"

namespace azimuth::stage::questions_test {
namespace {

// Two nodes in different zones, so that their link is compressed. `near` asks the questions, and
// the test answers for `far` by calling respond().
struct Interview : Pair {
  std::deque<std::pair<std::string, Answerer::Respond>> asked;
  std::vector<NodeAnswers> results;

  Interview() : Pair([](LinkSettings& settings) { settings.zone = "another"; }) {
    far.links.answerer().set_handler([this](std::string_view question, Answerer::Respond respond) {
      if (question == "unknown") return false;
      asked.emplace_back(question, std::move(respond));
      return true;
    });
  }
  void ask(const std::string& question, std::size_t times = 1) {
    const PeerNode node{"far", address_text(far.address, false)};
    near.links.asker().ask(std::vector(times, node), question,
                           [this](NodeAnswers answers) { results.push_back(std::move(answers)); });
  }
  // Waits for the next question, and answers it with `answer`. Returns the text of the question.
  std::string respond(const std::string& answer) {
    REQUIRE(loop.until([&] { return !asked.empty(); }));
    CHECK(asked.size() == 1);
    const auto next = asked.front();
    asked.pop_front();
    next.second(answer);
    return next.first;
  }
  NodeAnswers result() {
    REQUIRE(loop.until([&] { return !results.empty(); }));
    CHECK(results.size() == 1);
    return std::exchange(results, {}).front();
  }
  void check_still_works() {
    const std::string answer(1000, 'a');
    ask("again");
    CHECK(respond(answer) == "again");
    CHECK(result().given.at(0).text == answer);
    CHECK(near.metrics.links_made.get() == 1);
    CHECK(near.metrics.streams.get() == 0);
  }
};

TEST_CASE_METHOD(Interview, "questions: an answer of any length arrives whole") {
  const std::string question = random_text(kQuestionBytesMax, 1);
  for (const std::string& answer : {std::string(), random_text(kStreamWindowBytes + 1, 2),
                                    std::string(4 * kPackUnpaidBytesMax, 'x')}) {
    ask(question);
    CHECK((respond(answer) == question));
    CHECK((result().given.at(0).text == answer));
  }
  check_still_works();
}

TEST_CASE_METHOD(Interview, "questions: many start at a pace and are answered one at a time") {
  constexpr std::size_t kCalls = 3 * kQuestionsPerTickMax;
  ask("who", kCalls);
  CHECK(near.metrics.streams.get() == kQuestionsPerTickMax);
  for (std::size_t i = 0; i < kCalls; ++i) respond("me");
  CHECK(result().given.size() == kCalls);
}

TEST_CASE_METHOD(Interview, "questions: a node that refuses is missing, and its link goes on") {
  ask("unknown");
  CHECK(result().missing == std::vector<std::string>{"far"});
  check_still_works();
}

TEST_CASE_METHOD(Interview, "questions: a node that lives and does not answer is given up") {
  ask("who");
  CHECK(result().missing.size() == 1);
  REQUIRE(loop.until([&] { return far.metrics.streams.get() == 0; }));
  respond("too late");
  check_still_works();
}

TEST_CASE_METHOD(Interview, "questions: half an answer is no answer") {
  ask("who");
  respond(random_text(2 * kStreamWindowBytes, 3));
  far.links.flush();
  far.links.close();
  CHECK(result().given.empty());
}

TEST_CASE_METHOD(Interview, "questions: limits hold, and their room comes back") {
  ask(std::string(kQuestionBytesMax + 1, 'q'));
  CHECK(result().over_limit);
  ask("who", kOpenQuestionsMax + 1);
  CHECK(result().over_limit);
  ask("who");
  respond(std::string(kAnswersBytesMax + 1, 'x'));
  CHECK(result().given.empty());
  check_still_works();
}

TEST_CASE_METHOD(Interview, "questions: a node may stop with questions open") {
  ask("who", 2 * kQuestionsPerTickMax);
  REQUIRE(loop.until([&] { return !asked.empty(); }));
  near.links.close();
  REQUIRE(loop.until([&] { return far.metrics.streams.get() == 0; }));
  respond("too late");
  CHECK(asked.empty());
  CHECK(results.empty());
}

}  // namespace
}  // namespace azimuth::stage::questions_test
