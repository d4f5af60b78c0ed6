#include "health/merge/last_write.h"

#include "session/checkpoint.h"
#include "tests/catch.h"

namespace azimuth::last_write_test {

TEST_CASE("only a client's write moves the last write, however the stream is cut") {
  const std::size_t piece = GENERATE(1U, 7U, 100'000U);
  merge::LastWrite last;
  Position at{3, 100};
  const auto stream = [&](const merge::Command& command) {
    const std::string bytes = merge::encode(command);
    for (std::size_t begin = 0; begin < bytes.size(); begin += piece) {
      const std::string_view part = std::string_view(bytes).substr(begin, piece);
      at.offset += part.size();
      last.on_stream(at, part);
    }
  };
  const auto idle = [&] {
    const std::string text = to_text(Checkpoint{7, at, "abc", at.offset});
    for (const merge::Command& command : {merge::Command{"ping"},
                                          {"SELECT", "15"},
                                          {"PUBLISH", "news", "hello"},
                                          {"SPUBLISH", "films", std::string(150'000, '*')},
                                          {"REPLCONF", "GETACK", "*"},
                                          set_checkpoint_key(text),
                                          load_checkpoint_library(text)})
      stream(command);
  };
  idle();
  CHECK(last.end() == Position{});
  for (const merge::Command& write :
       {merge::Command{"DEL", "session"}, {"SET", "large", std::string(10'000, 'x')}}) {
    stream(write);
    const Position written = at;
    idle();
    CHECK(last.end() == written);
  }
}

}  // namespace azimuth::last_write_test
