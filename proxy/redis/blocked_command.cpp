#include "proxy/redis/blocked_command.h"

#include <charconv>
#include <span>

#include "session/own_command.h"
#include "session/words.h"

namespace azimuth {
namespace {

// The smallest timeout with which a command is resent. Redis up to 7.0 could round a tiny timeout
// down to 0, which means blocking for ever.
constexpr double kRestMsMin = 10;
// A timeout above this limit (one year) is not reduced when the command is resent.
constexpr double kTimeoutMsMax = 3.2e10;

bool reads_streams(const Entry& entry) {
  return entry.is(CommandId::kXread) || entry.is(CommandId::kXreadgroup);
}

// Returns the index of the word after `option` in an XREAD or XREADGROUP; args.size() if there is
// none.
size_t index_after(std::span<const std::string_view> args, std::string_view option) {
  for (size_t i = 1; i < args.size(); ++i) {
    if (same_word(args[i], option)) return i + 1;
    if (same_word(args[i], "streams")) break;
    // Skip the names of the group and the consumer, which may look like options.
    if (same_word(args[i], "group")) i += 2;
  }
  return args.size();
}

// Calls visit(key, id) for each stream that an XREAD reads from `$`.
template <class Visit>
void for_each_dollar(std::span<std::string_view> args, Visit visit) {
  const std::span<std::string_view> streams = args.subspan(index_after(args, "streams"));
  const size_t count = streams.size() / 2;
  for (size_t i = 0; i < count; ++i) {
    if (streams[count + i] == "$") visit(streams[i], streams[count + i]);
  }
}

}  // namespace

bool BlockedCommand::can_go_on(const Entry& entry) {
  return entry.row() != nullptr && (entry.write || entry.repeatable);
}

std::vector<std::string> BlockedCommand::questions(std::string_view request) {
  std::vector<std::string> asked;
  std::vector<std::string_view> args = args_of(request);
  for_each_dollar(args, [&](std::string_view key, std::string_view) {
    const std::string_view words[] = {"XREVRANGE", key, "+", "-", "COUNT", "1"};
    asked.push_back(own_request(words));
  });
  return asked;
}

void BlockedCommand::on_answer(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement id;
  const bool found =
      reply.starts_with("*1") && reader.next(id) && reader.next(id) && reader.next(id);
  last_ids_.emplace_back(found ? id.text : reply.starts_with("*0") ? "0-0" : "$");
}

std::string BlockedCommand::rest_of(const Entry& entry, std::string_view request, uint64_t now_ms) {
  std::vector<std::string_view> args = args_of(request);
  size_t known = 0;
  for_each_dollar(entry.is(CommandId::kXread) ? args : std::span<std::string_view>(),
                  [&](std::string_view, std::string_view& id) {
                    if (known < last_ids_.size()) id = last_ids_[known++];
                  });
  const size_t at =
      reads_streams(entry) ? index_after(args, "block") : timeout_index(*entry.row(), args.size());
  double timeout = 0;
  std::string rest;
  const bool parsed =
      at < args.size() &&
      std::from_chars(args[at].begin(), args[at].end(), timeout).ptr == args[at].end();
  const double timeout_ms = reads_streams(entry) ? timeout : timeout * 1000;
  if (parsed && timeout_ms > kRestMsMin && timeout_ms < kTimeoutMsMax) {
    const double ms = std::max(timeout_ms - static_cast<double>(now_ms - since_ms_), kRestMsMin);
    rest = reads_streams(entry) ? std::to_string(static_cast<uint64_t>(ms))
                                : std::to_string(ms / 1000);
    args[at] = rest;
  }
  std::string resumed = encode_request(args);
  begin(now_ms);
  return resumed;
}

}  // namespace azimuth
