#include "health/history/server_info.h"

#include <algorithm>
#include <utility>

#include "health/base/numbers.h"
#include "session/info_fields.h"
#include "session/lineage.h"

namespace azimuth::history {
namespace {

constexpr std::size_t kRunIdBytesMax = 64;

std::uint64_t info_number(std::string_view info, std::string_view key) {
  return leading_number(info_value(info, key));
}

std::string replid_in(std::string_view info, std::string_view key) {
  const std::string_view id = info_value(info, key);
  return is_replid(id) && id.find_first_not_of('0') != id.npos ? std::string(id) : "";
}

void read_process(ServerInfo& server, const Poll& poll) {
  const std::string_view run_id = info_value(poll.info, "run_id").substr(0, kRunIdBytesMax);
  if (run_id.empty() || run_id != server.run_id) {
    // Redis subtracts whole seconds, so its uptime may be too long by almost one.
    std::uint32_t uptime_s = 0;
    read_number(info_value(poll.info, "uptime_in_seconds"), uptime_s);
    server = {};
    server.run_id = run_id;
    server.started_by = server.whole_since = poll.answered_at - seconds(std::max(uptime_s, 1U) - 1);
  }
  server.loading = info_value(poll.info, "loading") == "1";
  server.appends = info_value(poll.info, "aof_enabled") == "1";
  server.has_replicated = info_number(poll.info, "total_net_repl_input_bytes") != 0;
}

void read_keys(ServerInfo& server, const InfoFields& info) {
  server.keys = server.lasting_keys = 0;
  for (const auto& [key, value] : info.all()) {
    if (!key.starts_with("db")) continue;
    const std::uint64_t keys = leading_number(named_part(value, "keys", ','));
    server.keys += keys;
    server.lasting_keys += keys - std::min(keys, leading_number(named_part(value, "expires", ',')));
  }
  server.keys_offset = server.offset;
  if (std::uint64_t loaded = 0; info.read("rdb_last_load_keys_loaded", loaded))
    server.loaded_nothing = loaded == 0 && info.number("rdb_last_load_keys_expired") == 0;
}

}  // namespace

void ServerInfo::read(const Poll& poll) {
  const std::string_view info = poll.info;
  if (poll.full) read_process(*this, poll);
  asked_at = poll.asked_at;
  replica = info_value(info, "role") == "slave";
  linked = info_value(info, "master_link_status") == "up";
  replid = replid_in(info, "master_replid");
  replid2 = replid_in(info, "master_replid2");
  offset = info_number(info, "master_repl_offset");
  fork = std::max<std::uint64_t>(info_number(info, "second_repl_offset"), 1) - 1;
  // Only a full copy moves the start of a backlog that is not full.
  const std::uint64_t before =
      std::exchange(backlog_first, info_number(info, "repl_backlog_first_byte_offset"));
  if (before != 0 && before != backlog_first &&
      info_number(info, "repl_backlog_histlen") < info_number(info, "repl_backlog_size"))
    whole_since = poll.answered_at;
  full = poll.full && info.find("# Keyspace") != info.npos;
  if (full) read_keys(*this, InfoFields(info));
}

}  // namespace azimuth::history
