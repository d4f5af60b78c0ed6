#include "health/redis/redis_state.h"

#include <algorithm>
#include <array>
#include <optional>
#include <span>
#include <utility>

#include "conf/names.h"
#include "health/base/numbers.h"
#include "session/info_fields.h"

namespace azimuth {

namespace {

constexpr std::array<std::string_view, 3> kRoleNames = {"unknown", "master", "replica"};
constexpr std::array<std::string_view, 6> kLinkNames = {"none",       "handshake", "connect",
                                                        "connecting", "sync",      "connected"};

// These generous limits keep a hostile server from filling our memory.
constexpr size_t kReplicasMax = 1024;
constexpr size_t kTextBytesMax = 256;

std::optional<RedisRole> role_named(std::string_view text) {
  if (text == "master") return RedisRole::kMaster;
  if (text == "slave" || text == "replica") return RedisRole::kReplica;
  return std::nullopt;
}

void forget_master(RedisState& state) {
  state.master_host.clear();
  state.master_port = 0;
  state.link = RedisLink::kNone;
  state.link_up = false;
  state.sync_in_progress = false;
}

bool apply_master_role(RedisState& state, std::span<const std::string> elements) {
  int64_t offset = 0;
  if (elements.size() < 2 || !read_number(elements[1], offset)) return false;
  const auto triples = elements.subspan(2);
  if (triples.size() % 3 != 0 || triples.size() / 3 > kReplicasMax) return false;
  std::vector<RedisReplica> replicas;
  replicas.reserve(triples.size() / 3);
  for (size_t i = 0; i < triples.size(); i += 3) {
    RedisReplica& replica = replicas.emplace_back();
    replica.host = triples[i].substr(0, kTextBytesMax);
    if (!read_number(triples[i + 1], replica.port)) return false;
    if (!read_number(triples[i + 2], replica.acked_offset)) return false;
  }
  state.role = RedisRole::kMaster;
  state.offset = offset;
  state.replicas = std::move(replicas);
  forget_master(state);
  return true;
}

bool apply_replica_role(RedisState& state, std::span<const std::string> elements) {
  if (elements.size() != 5) return false;
  uint16_t port = 0;
  int64_t offset = 0;
  const auto link = from_name<RedisLink>(kLinkNames, elements[3]);
  if (!link || !read_number(elements[2], port) || !read_number(elements[4], offset)) return false;
  state.role = RedisRole::kReplica;
  state.master_host = elements[1].substr(0, kTextBytesMax);
  state.master_port = port;
  state.link = *link;
  state.link_up = *link == RedisLink::kConnected;
  if (offset >= 0) state.offset = offset;
  state.replicas.clear();
  return true;
}

}  // namespace

std::string_view to_string(RedisRole role) { return name_of(kRoleNames, role); }

RedisRefusal refusal_of(std::string_view error) {
  constexpr std::array<std::pair<std::string_view, RedisRefusal>, 7> kPrefixes = {{
      {"LOADING", RedisRefusal::kLoading},
      {"NOAUTH", RedisRefusal::kNoAuth},
      {"WRONGPASS", RedisRefusal::kNoAuth},
      {"NOPERM", RedisRefusal::kNoPerm},
      {"MASTERDOWN", RedisRefusal::kMasterDown},
      {"BUSY", RedisRefusal::kBusy},
      {"MISCONF", RedisRefusal::kMisconf},
  }};
  if (error.starts_with('-')) error.remove_prefix(1);
  const std::string_view prefix = error.substr(0, error.find(' '));
  for (const auto& [name, refusal] : kPrefixes) {
    if (prefix == name) return refusal;
  }
  return RedisRefusal::kOther;
}

bool is_login_refusal(std::string_view error) {
  if (error.starts_with('-')) error.remove_prefix(1);
  return refusal_of(error) == RedisRefusal::kNoAuth || error.starts_with("ERR AUTH");
}

RedisTrouble trouble_with_disk(const RedisState& state) {
  const char* const advice = "see its log, and make room on its disk";
  if (state.append_failed) {
    return {"it cannot write its append-only file, and takes no writes meanwhile", advice};
  }
  if (state.snapshot_failed) {
    return {
        "its last snapshot failed, and it takes no writes until one succeeds (unless "
        "stop-writes-on-bgsave-error is no)",
        advice};
  }
  return {};
}

RedisTrouble trouble_with_writes(const RedisState& state) {
  // Redis answers PING with MISCONF while a disk failure blocks writes. If the ACL forbids PING
  // (NOPERM), we cannot see that answer, so rely on the disk failures that INFO reports.
  if (state.ping == RedisRefusal::kMisconf || state.ping == RedisRefusal::kNoPerm)
    return trouble_with_disk(state);
  if (state.role == RedisRole::kReplica) return {};  // a replica ignores maxmemory
  if (state.memory_max == 0 || state.evicts || state.memory_used <= state.memory_max) return {};
  return {"it has reached maxmemory and evicts nothing, so writes that need memory fail",
          "raise maxmemory, or delete something"};
}

std::string RedisState::version_text() const {
  const std::string own = valkey_version.empty() ? "" : " (" + release().text + ")";
  return "version " + version + own;
}

void RedisWork::read(const InfoFields& info) {
  info.read_flag("rdb_bgsave_in_progress", saves);
  info.read_flag("aof_rewrite_in_progress", rewrites);
  info.read_flag("aof_last_bgrewrite_status", rewrite_failed, "err");
  info.read("current_save_keys_processed", saved_keys);
  info.read("current_save_keys_total", save_keys);
  info.read("loading_loaded_bytes", loaded_bytes);
  info.read("loading_total_bytes", load_bytes);
  info.read("master_sync_read_bytes", copied_bytes);
  info.read("master_sync_total_bytes", copy_bytes);
}

void apply_info(RedisState& state, std::string_view text) {
  const InfoFields info(text);
  info.read("redis_version", state.version);
  info.read("server_name", state.server_name);
  info.read("valkey_version", state.valkey_version);
  info.read("redis_mode", state.mode);
  info.read("server_mode", state.mode);
  info.read("run_id", state.run_id);

  info.read_flag("loading", state.loading);
  info.read_flag("async_loading", state.async_loading);
  info.read_flag("rdb_last_bgsave_status", state.snapshot_failed, "err");
  info.read_flag("aof_last_write_status", state.append_failed, "err");
  state.work.read(info);

  info.read("maxmemory", state.memory_max);
  if (const std::string policy = info.text("maxmemory_policy"); !policy.empty()) {
    state.evicts = policy != "noeviction";
    state.evicts_unused = policy.ends_with("lru") || policy.ends_with("lfu");
  }
  if (info.read("used_memory", state.memory_used)) {
    state.memory_used -= std::min(state.memory_used, info.number("mem_not_counted_for_evict"));
  }

  state.role = role_named(info.text("role")).value_or(state.role);
  info.read("master_replid", state.replid);
  info.read("master_replid2", state.replid2);
  info.read("second_repl_offset", state.second_offset);
  if (state.role == RedisRole::kMaster) info.read("master_repl_offset", state.offset);
  if (state.role == RedisRole::kReplica) info.read("slave_repl_offset", state.offset);
  info.read_flag("repl_backlog_active", state.backlog_active);
  info.read("connected_slaves", state.connected_replicas);
  info.read("master_host", state.master_host);
  info.read("master_port", state.master_port);
  info.read_flag("master_link_status", state.link_up, "up");
  info.read_flag("master_sync_in_progress", state.sync_in_progress);
}

bool apply_role(RedisState& state, const RedisReply& reply) {
  const auto role = reply.elements.empty() ? std::nullopt : role_named(reply.elements[0]);
  if (!role) return false;
  return *role == RedisRole::kMaster ? apply_master_role(state, reply.elements)
                                     : apply_replica_role(state, reply.elements);
}

}  // namespace azimuth
