#include "proxy/redis/client_wait.h"

#include <algorithm>
#include <utility>

#include "proxy/redis/handshake.h"
#include "session/own_command.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kWaitPublish = "*3\r\n$8\r\nspublisH\r\n$7\r\nazimuth\r\n$0\r\n\r\n";
constexpr std::string_view kPublishDeniedReply =
    "-NOPERM azimuth: WAITAOF needs the right to publish on the channel azimuth here (ACL SETUSER "
    "... +spublish &azimuth)\r\n";
constexpr uint64_t kPollMs = 20;

}  // namespace

void ClientWait::prepare(std::span<const std::string_view> args, int protocol, uint64_t now_ms,
                         bool tapped, bool wrote) {
  wait_ = {.probe = is_wait_probe(args), .tapped = tapped};
  // The client has written nothing, so any offset is enough. If `tapped`, require offset 1, to
  // exclude the replicas that always acknowledge 0 because they must not be counted.
  if (wait_.probe && !wrote) wait_.offset = tapped ? 1 : 0;
  // Four arguments mean WAITAOF, and only Redis knows what is on its disk. No SPUBLISH is sent
  // before a probe (a WAITAOF that asks for no copies), because the SPUBLISH would not be on disk
  // yet and so would lower the count.
  if (wait_.offset && args.size() == 4) {
    wait_.trusted = !tapped;
    return;
  }
  wait_.aof = args.size() == 4;
  wait_.replicas = parse_integer(args[args.size() - 2]).value_or(0);
  const int64_t timeout_ms = parse_integer(args.back()).value_or(0);
  if (timeout_ms > 0) wait_.until_ms = now_ms + static_cast<uint64_t>(timeout_ms);
  // HELLO names the server's version, and no ACL can forbid it.
  ask(Topic::kVersion, own_request({"HELLO", protocol == 3 ? "3" : "2"}));
  ask(Topic::kWaitPublish, kWaitPublish);
  if (tapped) ask(Topic::kCopies, queue_.position_question());
}

void ClientWait::on_version(std::string_view hello) {
  wait_.trusted = read_server_hello(hello).wait_covers_stream;
}

void ClientWait::on_wait_publish(std::string_view answer) {
  wait_.trusted = !wait_.offset && (wait_.trusted || answer.starts_with(':'));
}

std::optional<Reply> ClientWait::on_untrusted(const Reply& reply) {
  const bool error = reply.text.starts_with('-');
  if (error || wait_.aof) {
    const std::string_view own =
        std::exchange(wait_, {}).probe ? kOnNoDiskReply : kPublishDeniedReply;
    return Reply{reply.entry, error ? reply.text : std::string(own), {}};
  }
  wait_.head = reply.text.substr(0, reply.text.rfind(':'));
  ReplyElement count;
  if (ReplyReader(reply.text).next(count)) wait_.said = count.integer;
  wait_.counted = reply.entry;
  ask(Topic::kCopies, queue_.position_question());
  return std::nullopt;
}

std::optional<Reply> ClientWait::on_copies(std::string_view role, uint64_t now_ms) {
  const std::optional<uint64_t> offset = primary_offset(role);
  const bool counts_tap = wait_.tapped && offset == 0U;
  wait_.trusted = wait_.trusted && !counts_tap;
  if (!wait_.counted) return std::nullopt;
  // Require offset 1 instead of 0, which every replica has. The WAIT below advances the offset.
  if (!wait_.offset) wait_.offset = counts_tap ? 1 : offset;
  // If the user may not run ROLE, azimuth cannot count the replicas. It then reports Redis's count
  // if the client has written nothing, and 0 otherwise.
  const int64_t unseen = wait_.offset == 0U ? wait_.said : 0;
  const int64_t copies = offset ? copies_at(role, *wait_.offset) : unseen;
  if (!offset || copies >= wait_.replicas || now_ms >= wait_.until_ms) {
    const State done = std::exchange(wait_, {});
    return Reply{*done.counted, done.head + ":" + std::to_string(copies) + "\r\n", {}};
  }
  // A WAIT for more replicas than exist makes all of them acknowledge, and paces the polling.
  const std::string pause_ms = std::to_string(std::min(kPollMs, wait_.until_ms - now_ms));
  ask(Topic::kNone, own_request({"WAIT", "1000000", pause_ms}));
  ask(Topic::kCopies, queue_.position_question());
  return std::nullopt;
}

std::optional<ClientRef> ClientWait::drop() {
  const State dropped = std::exchange(wait_, {});
  return dropped.counted ? std::optional(dropped.counted->client) : std::nullopt;
}

}  // namespace azimuth
