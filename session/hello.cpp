#include "session/hello.h"

#include <utility>

#include "session/client_command.h"
#include "session/words.h"

namespace azimuth {
namespace {

// Reads the options from left to right. Returns the error at which it has stopped, if any.
std::string read_options(std::span<const std::string_view> args, HelloRequest& request) {
  if (args.size() < 2) return {};
  const auto version = parse_integer(args[1]);
  if (!version) return error_line("Protocol version is not an integer or out of range");
  if (*version < 2 || *version > 3) return error_line("-NOPROTO unsupported protocol version");
  request.protocol = static_cast<int>(*version);
  for (std::size_t j = 2; j < args.size(); ++j) {
    const std::size_t more = args.size() - 1 - j;
    if (same_word(args[j], "auth") && more >= 2) {
      request.steps.push_back({HelloStep::Kind::kAuth, args[j + 1], args[j + 2], {}});
      j += 2;
    } else if (same_word(args[j], "setname") && more >= 1) {
      if (!valid_client_name(args[++j])) return std::string(kClientNameErrorReply);
      request.steps.push_back({HelloStep::Kind::kSetName, {}, {}, args[j]});
    } else {
      return error_line("Syntax error in HELLO option '" + std::string(until_nul(args[j])) + "'");
    }
  }
  return {};
}

}  // namespace

HelloRequest parse_hello(std::span<const std::string_view> args, HelloManner manner) {
  HelloRequest request;
  request.error = read_options(args, request);
  request.whole = manner == HelloManner::kWhole;
  if (!request.whole) return request;
  std::vector<HelloStep> steps;
  for (const HelloStep* const last : {request.auth(), request.set_name()}) {
    if (last != nullptr && request.error.empty()) steps.push_back(*last);
  }
  request.steps = std::move(steps);
  return request;
}

}  // namespace azimuth
