#include "health/operations/aof_findings.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "health/base/numbers.h"
#include "health/base/received_text.h"
#include "health/config/aof_guard.h"

namespace azimuth {
namespace {

constexpr std::string_view kToAnyNode = " to any node";

// Says which writes the last snapshot may lack. `save` has pairs of seconds and changes. Only a
// pair that a single change satisfies limits the age of every write.
std::string lost_by_snapshots(std::string_view save) {
  std::optional<std::uint64_t> least;
  while (!save.empty()) {
    const std::uint64_t after_s = leading_number(take_until(save, ' '));
    const std::uint64_t changes = leading_number(take_until(save, ' '));
    if (changes <= 1) least = std::min(after_s, least.value_or(after_s));
  }
  if (!least) return "the writes since its last snapshot, however old that is";
  return "the last " + std::to_string(*least) + " seconds of writes, and those during a save";
}

// Redis delays a write for up to two seconds under everysec. Without an fsync, Linux writes a page
// back after 30 seconds by default.
std::string lost_by_aof(std::string_view fsync, std::string_view skips_on_rewrite) {
  if (fsync == "no" || skips_on_rewrite == "yes") return "about the last 30 seconds of writes";
  return fsync == "always" ? "0 seconds of `quorum` writes" : "the last 2 seconds of writes";
}

// The default entries reach the files of later rewrites, whatever Redis's umask. Redis's folder may
// hold other files, so only the AOF's own folder is changed recursively.
std::string setfacl_for(const AofAccess& access, std::uint32_t user) {
  const std::string entry = "u:" + std::to_string(user) + ":", dir = shell_word(access.dir);
  if (access.folder.empty()) {
    return "sudo setfacl -m " + entry + "x,d:" + entry + "r " + dir + " && sudo setfacl -m " +
           entry + "r " + shell_word(access.file);
  }
  return "sudo setfacl -m " + entry + "x " + dir + " && sudo setfacl -R -m " + entry +
         "rX,d:" + entry + "rX " + shell_word(access.folder);
}

std::string how_to_permit(const AofAccess& access, const AofReader& reader) {
  if (reader.in_pod)
    return "run both containers as one user: set runAsUser and fsGroup in podSecurityContext";
  if (reader.is_service && (access.dir.starts_with("/home/") || access.dir.starts_with("/root")))
    return "the service cannot see home folders, so move Redis's `dir` to /var/lib or /srv";
  if (reader.is_service && reader.lacks_group) {
    return "run `sudo azimuth allow-aof " + shell_word(access.dir) +
           " && sudo systemctl restart azimuth`, on one member at a time";
  }
  return "run `" + setfacl_for(access, reader.user) +
         "` (from the package acl); that user must also be able to enter the folders above";
}

std::string how_to_mount(const AofAccess& access, const AofReader& reader) {
  if (reader.in_pod) {
    return "mount Redis's volume read-only at " + access.dir +
           " in azimuth's container, as the chart does since 0.7.0";
  }
  if (reader.is_service) {
    return "run `sudo systemctl edit azimuth`, add BindReadOnlyPaths=FOLDER:" + access.dir +
           " under [Service], and restart azimuth; FOLDER is where this machine has Redis's files";
  }
  return "run azimuth on Redis's machine; with containers, mount Redis's folder so that both see "
         "it at " +
         access.dir + ", read-only for azimuth";
}

std::string how_to_read(const AofAccess& access, const AofReader& reader) {
  using State = AofAccess::State;
  if (access.state == State::kDenied) return how_to_permit(access, reader);
  if (access.state == State::kAbsent || access.state == State::kForeign)
    return how_to_mount(access, reader);
  if (access.state == State::kNoPreamble) {
    return "send `CONFIG SET aof-use-rdb-preamble yes` to any node, and then BGREWRITEAOF straight "
           "to each Redis";
  }
  return access.state == State::kUnnamed ? "let azimuth's user at Redis run CONFIG GET"
                                         : "check the disk of " + access.dir;
}

}  // namespace

std::string how_to_turn_aof_on(const RedisSight& sight) {
  if (sight.has_config_file) {
    return "send `CONFIG SET appendonly yes`" + std::string(sight.member ? kToAnyNode : "") +
           ", wait until INFO shows aof_rewrite_in_progress:0, and then send CONFIG REWRITE, or "
           "add the setting to redis.conf";
  }
  if (sight.in_pod) {
    return "set the chart's value redis.appendonly=true, and take --appendonly out of redis.args";
  }
  // With `appendonly yes` Redis ignores its snapshot, but an AOF may consist of an RDB file.
  return "put `--appendonly yes` among Redis's arguments, since it has no configuration file: stop "
         "it with SHUTDOWN SAVE, move any old append-only files away, copy dump.rdb to "
         "appendonly.aof, and start it with that argument";
}

std::optional<Finding> crash_loss_finding(const RedisSight& sight, std::string_view save,
                                          std::string_view fsync,
                                          std::string_view skips_on_rewrite) {
  if (sight.state.loading || (sight.appends ? fsync : save).empty()) return std::nullopt;
  const std::string text = "if all members crash, Redis at " + sight.address + " can lose ";
  if (sight.appends) {
    return Finding{Finding::Level::kOk, "crash_loss", sight.address,
                   text + lost_by_aof(fsync, skips_on_rewrite)};
  }
  return warning_of("crash_loss", sight.address,
                    text + lost_by_snapshots(save) + "; `quorum` writes rest on snapshots alone",
                    "unless it is a cache, " + how_to_turn_aof_on(sight));
}

std::optional<Finding> aof_problem(const std::string& difference) {
  const RedisTrouble told = difference_from_sentence(difference);
  if (config::is_aof_not_loaded(difference))
    return problem_of("aof_not_loaded", difference, told.fact, told.advice);
  if (config::is_appendonly_not_kept(difference))
    return problem_of("appendonly_not_kept", difference, told.fact, told.advice);
  return std::nullopt;
}

std::optional<Finding> aof_unreadable(const std::string& address, const AofAccess& access,
                                      const AofReader& reader) {
  const std::string why = access.why_unreadable();
  if (why.empty()) return std::nullopt;
  return warning_of("aof_unreadable", address,
                    "after a crash, this member could not find its unreplicated writes in Redis's "
                    "AOF: " +
                        why,
                    how_to_read(access, reader));
}

void heed_aof_problems(Findings& findings) {
  const auto has = [&](std::string_view name) {
    return std::ranges::count(findings, name, &Finding::name) != 0;
  };
  if (has("appendonly_not_kept")) {
    std::erase_if(findings, [](const Finding& each) {
      return each.name == "crash_loss" && each.level == Finding::Level::kOk;
    });
  }
  if (!has("aof_not_loaded")) return;
  for (Finding& each : findings) {
    if (each.name == "aof_not_loaded" || each.advice.find("appendonly") == std::string::npos)
      continue;
    // Azimuth does not pass this setting on to a Redis that has not loaded its AOF.
    if (const std::size_t at = each.advice.find(kToAnyNode); at != std::string::npos)
      each.advice.replace(at, kToAnyNode.size(), " straight to that Redis");
    each.advice.insert(0, "first copy the append-only file that Redis has not loaded; then, ");
  }
}

}  // namespace azimuth
