#include "proxy/rest/rules.h"

#include <utility>

#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth::rest {
namespace {

// Maps the beginning of an error's text to its kind. The first matching row wins, so a longer
// prefix must come before a shorter one.
constexpr std::pair<std::string_view, Trouble> kTroubles[] = {
    {"UNCERTAIN azimuth: the command ran", Trouble::kUnconfirmed},
    {"UNCERTAIN azimuth:", Trouble::kLost},
    {"CLUSTERDOWN azimuth: the connection to Redis was lost", Trouble::kInterrupted},
    {"CLUSTERDOWN azimuth:", Trouble::kUnavailable},
    {"EXECABORT azimuth:", Trouble::kInterrupted},
    {"WRONGPASS ", Trouble::kLogin},
};

bool only_assigns(const CommandRow& row, const RequestFrame& frame) {
  if (!is(row, CommandId::kSet)) {
    return is(row, CommandId::kSetex) || is(row, CommandId::kPsetex) || is(row, CommandId::kMset) ||
           is(row, CommandId::kHmset);
  }
  const auto has = [&](std::string_view option) { return same_word(frame.args[3], option); };
  return frame.argc == 3 || (frame.argc == 4 && has("keepttl")) ||
         (frame.argc == 5 && (has("ex") || has("px") || has("exat") || has("pxat")));
}

}  // namespace

bool is_offered(const CommandRow* row, std::span<const std::string_view> args) {
  if (row == nullptr) return !is_cross_protocol(args[0]);
  switch (row->handling) {
    case Handling::kForward:
    case Handling::kPing:
    case Handling::kEcho:
    case Handling::kInfo:
    case Handling::kScriptLoad:
    case Handling::kScriptFlush:
    case Handling::kEval:
    case Handling::kEvalsha:
    case Handling::kScan:
    case Handling::kAclChange:
    case Handling::kUrgent:
    // Such a command is refused later, with a more specific error.
    case Handling::kRefused:
      return true;
    case Handling::kBlockingIfAsked:
      return !asks_to_block(*row, args);
    case Handling::kPinned:
      return has_flag(*row, kUnfamiliar);
    case Handling::kClient:
      // CLIENT SETINFO is allowed because the Upstash SDK has a method for it.
      return is(*row, CommandId::kClientSetinfo);
    case Handling::kAzimuth:
      return args.size() < 3 || !(same_word(args[1], "errors") || same_word(args[1], "session"));
    default:
      return false;
  }
}

Trouble trouble_of(std::string_view error) {
  for (const auto& [beginning, trouble] : kTroubles) {
    if (error.starts_with(beginning)) return trouble;
  }
  return Trouble::kCommand;
}

unsigned status_of(Trouble trouble) {
  switch (trouble) {
    case Trouble::kNone:
      return 200;
    case Trouble::kCommand:
      return 400;
    case Trouble::kLogin:
      return 401;
    case Trouble::kUnavailable:
    case Trouble::kInterrupted:
      return 503;
    case Trouble::kUnconfirmed:
    case Trouble::kLost:
      break;
  }
  // The command may have run, so avoid 502 and 503, after which load balancers often retry.
  return 500;
}

bool is_idempotent(std::string_view commands) {
  RequestFrame frame;
  ProtocolError error;
  for (bool has_read = false; !commands.empty(); commands.remove_prefix(frame.size)) {
    const FrameStatus status = frame_request(commands.data(), commands.data() + commands.size(),
                                             kAuthenticatedLimits, frame, error);
    const CommandRow* const row =
        status == FrameStatus::kComplete ? find_command(frame.args[0]) : nullptr;
    if (row == nullptr) return false;
    if (repeatable(*row)) {
      has_read = true;
    } else if (has_read || !only_assigns(*row, frame)) {
      return false;
    }
  }
  return true;
}

}  // namespace azimuth::rest
