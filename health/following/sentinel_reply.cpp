// What one Sentinel says about a group, read from its RESP2 replies. Pure.
//
// Source: addReplySentinelRedisInstance and sentinelGetCurrentMasterAddress in Redis's sentinel.c.
#include <optional>

#include "health/base/announced_address.h"
#include "health/base/numbers.h"
#include "health/following/sentinel_panel.h"
#include "session/reply_framer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kSentinelTextBytesMax = 200;

struct SentinelEntry {
  std::string_view host, port, run_id, flags, config_epoch, down_after_ms;
};

// An array of names and values in turn.
std::optional<SentinelEntry> read_sentinel_entry(ReplyReader& reader) {
  ReplyElement array, key, value;
  if (!reader.next(array) || !array.is_aggregate()) return std::nullopt;
  SentinelEntry entry;
  for (std::uint64_t i = 0; i < array.children / 2; ++i) {
    if (!reader.next(key) || !reader.next(value)) return std::nullopt;
    if (key.text == "ip") entry.host = value.text;
    if (key.text == "port") entry.port = value.text;
    if (key.text == "runid") entry.run_id = value.text.substr(0, kSentinelTextBytesMax);
    if (key.text == "flags") entry.flags = value.text;
    if (key.text == "config-epoch") entry.config_epoch = value.text;
    if (key.text == "down-after-milliseconds") entry.down_after_ms = value.text;
  }
  return entry;
}

// An error, as for a user who may not ask, is an empty list.
std::vector<SentinelWord::Server> read_sentinel_list(std::string_view reply) {
  std::vector<SentinelWord::Server> list;
  ReplyReader reader(reply);
  ReplyElement array;
  if (!reader.next(array)) return list;
  while (list.size() < kDiscoveredMax) {
    const std::optional<SentinelEntry> entry = read_sentinel_entry(reader);
    if (!entry) break;
    if (const auto address = announced_address(entry->host, entry->port)) {
      list.push_back({*address, std::string(entry->run_id)});
    }
  }
  return list;
}

std::optional<Endpoint> read_named_address(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement array, host, port;
  if (!reader.next(array) || !reader.next(host) || !reader.next(port)) return std::nullopt;
  return announced_address(host.text, port.text);
}

Error sentinel_fault(std::string_view why) {
  return make_error(ErrorCode::kInvalid, Fault::kPeer,
                    std::string(why.substr(0, kSentinelTextBytesMax)));
}

}  // namespace

std::vector<std::string> sentinel_questions(std::string_view name, bool thorough) {
  std::vector<std::string> requests;
  for (const char* what : {"master", "get-master-addr-by-name", "replicas", "sentinels"}) {
    if (requests.size() == 2 && !thorough) break;
    requests.push_back(encode_request(std::vector<std::string_view>{"SENTINEL", what, name}));
  }
  return requests;
}

Result<SentinelWord> read_sentinel_word(std::span<const std::string> replies,
                                        const SentinelWord& before) {
  AZIMUTH_CHECK(replies.size() == 2 || replies.size() == 4);
  for (const std::string& reply : replies.first(2)) {
    ReplyElement error;
    if (ReplyReader(reply).next(error) && error.is_error()) return sentinel_fault(error.text);
  }
  ReplyReader reader(replies[0]);
  const std::optional<SentinelEntry> master = read_sentinel_entry(reader);
  const std::optional<Endpoint> named = read_named_address(replies[1]);
  if (!master || !named) return sentinel_fault("it names no valid address for the primary");

  SentinelWord word;
  word.primary.address = *named;
  read_number(master->config_epoch, word.config_epoch);
  read_number(master->down_after_ms, word.down_after_ms);
  word.replicas = replies.size() == 4 ? read_sentinel_list(replies[2]) : before.replicas;
  word.sentinels = replies.size() == 4 ? read_sentinel_list(replies[3]) : before.sentinels;
  // From the promotion to the end of a failover, SENTINEL MASTER still describes the old primary.
  if (announced_address(master->host, master->port) == named) {
    word.primary.run_id = master->run_id;
    word.primary_down = master->flags.find("_down") != std::string_view::npos;
    word.failing_over = master->flags.find("failover_in_progress") != std::string_view::npos;
  }
  const auto recall = [&primary = word.primary](const SentinelWord::Server& known) {
    if (primary.run_id.empty() && known.address == primary.address) primary.run_id = known.run_id;
  };
  recall(before.primary);
  for (const SentinelWord::Server& each : before.replicas) recall(each);
  return word;
}

}  // namespace azimuth
