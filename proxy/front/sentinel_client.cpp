#include "proxy/front/sentinel_client.h"

#include <algorithm>
#include <array>
#include <utility>

#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr auto kSentinelPortCommands = std::to_array<std::string_view>(
    {"acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "punsubscribe",
     "quit", "role", "sentinel", "subscribe", "unsubscribe"});

template <class Value>
std::string ok_or_refusal(const Result<Value>& parsed) {
  return parsed ? std::string(kOkReply) : parsed.error().message;
}

// Only records the options of CLIENT TRACKING. Any positive REDIRECT id is accepted, because a
// Sentinel has no keys and never sends an invalidation.
std::string set_sentinel_tracking(Args args, TrackingState& state) {
  auto next = parse_client_tracking(args, state, [](int64_t id) { return id > 0; });
  if (!next) return next.error().message;
  size_t bytes = 0;
  for (const std::string& prefix : next->prefixes) bytes += sizeof(std::string) + prefix.size();
  if (bytes > kSentinelRequestBytesMax)
    return error_line("azimuth: too many or too long prefixes for a Sentinel port");
  state = std::move(*next);
  return std::string(kOkReply);
}

std::string sentinel_client_line(Session& session, ClientDescription self) {
  const SessionExtra& extra = session.extra();
  self.name = extra.name;
  self.lib_name = extra.lib_name;
  self.lib_ver = extra.lib_ver;
  self.shows_library = true;
  self.cmd = "client|info";
  self.redir = tracking_redirect(extra.tracking);
  self.resp = session.protocol;
  std::string line;
  append_client_line(line, self);
  return line + '\n';
}

// Appends the six fields of COMMAND INFO that every Redis has: name, arity, flags, first key, last
// key and key step.
void describe_sentinel_command(std::string& out, const std::string& name, int protocol) {
  if (std::ranges::count(kSentinelPortCommands, name) == 0) return append_null(out, protocol);
  const CommandRow* const row = find_command(name);
  append_array(out, 6);
  append_bulk(out, name);
  append_integer(out, row != nullptr ? row->arity : -2);
  out += "*0\r\n:0\r\n:0\r\n:0\r\n";
}

}  // namespace

std::string sentinel_client_reply(Args args, Session& session, ClientDescription self) {
  const CommandRow& container = command_row(CommandId::kClient);
  const CommandRow* const row = args.size() < 2 ? &container : find_subcommand(container, args[1]);
  if (row == nullptr) return unknown_command(args);
  if (!arity_ok(*row, args.size())) return wrong_arity(*row);
  const std::string sub = lower_case(args[1]);
  SessionExtra& extra = session.extra();
  if (sub == "capa") return std::string(kOkReply);
  if (sub == "no-evict" || sub == "no-touch") return ok_or_refusal(parse_client_no_evict(args));
  if (sub == "tracking") return set_sentinel_tracking(args, extra.tracking);
  if (sub == "caching") return ok_or_refusal(check_client_caching(args, extra.tracking));
  if (sub == "trackinginfo") return tracking_info_reply(extra.tracking, session.protocol, {});
  std::string out;
  if (sub == "id") {
    append_integer(out, static_cast<int64_t>(self.id));
  } else if (sub == "getredir") {
    append_integer(out, tracking_redirect(extra.tracking));
  } else if (sub == "getname") {
    extra.name.empty() ? append_null(out, session.protocol) : append_bulk(out, extra.name);
  } else if (sub == "setname") {
    if (!valid_client_name(args[2])) return std::string(kClientNameErrorReply);
    session.set_name(args[2]);
    out = kOkReply;
  } else if (sub == "setinfo") {
    const auto info = parse_client_setinfo(args);
    if (info) (info->version ? extra.lib_ver : extra.lib_name) = info->value;
    out = ok_or_refusal(info);
  } else if (sub == "reply") {
    const auto mode = parse_client_reply(args);
    if (!mode || set_reply_mode(session, *mode)) out = ok_or_refusal(mode);
  } else if (sub == "info") {
    append_verbatim(out, session.protocol, "txt", sentinel_client_line(session, std::move(self)));
  } else {
    out = error_line(
        "unknown subcommand: at azimuth's Sentinel port, CLIENT reaches no other client");
  }
  return out;
}

std::string sentinel_commands_reply(Args args, int protocol) {
  const std::string sub = args.size() < 2 ? "info" : lower_case(args[1]);
  std::string out;
  if (sub == "info") {
    const Args names = args.size() > 2 ? args.subspan(2) : Args(kSentinelPortCommands);
    append_array(out, names.size());
    for (const std::string_view name : names)
      describe_sentinel_command(out, lower_case(name), protocol);
  } else if (sub == "list" && args.size() == 2) {
    append_array(out, kSentinelPortCommands.size());
    for (const std::string_view name : kSentinelPortCommands) append_bulk(out, name);
  } else if (sub == "count") {
    append_integer(out, std::ssize(kSentinelPortCommands));
  } else if (sub == "docs") {
    append_map(out, protocol, 0);
  } else {
    out = unknown_command(args);
  }
  return out;
}

}  // namespace azimuth
