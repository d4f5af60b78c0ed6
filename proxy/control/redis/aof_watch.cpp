#include "proxy/control/redis/aof_watch.h"

#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "proxy/base/no_thread.h"

namespace azimuth {
namespace {

// A rewrite makes new files, whose modes may differ. The shorter pause shows a remedy soon.
constexpr Duration kPause = seconds(10), kPauseAfterFailure = seconds(2);

AofReader reader_of(const std::string& dir) {
  AofReader reader{.user = ::geteuid(), .is_service = std::getenv("INVOCATION_ID") != nullptr};
  // If the node may enter the folder, its group is no obstacle.
  if (::access(dir.c_str(), X_OK) != 0) reader.lacks_group = !packaged_group_of(dir).empty();
  return reader;
}

}  // namespace

// /etc/group is read directly, since the static binary has no name service switch.
std::string packaged_group_of(const std::string& dir) {
  struct stat facts{};
  constexpr mode_t kRights = S_IRGRP | S_IXGRP;
  if (::stat(dir.c_str(), &facts) != 0 || (facts.st_mode & kRights) != kRights) return "";
  const std::unique_ptr<FILE, int (*)(FILE*)> all(std::fopen("/etc/group", "re"), std::fclose);
  std::string line(64 * kKiB, '\0');
  group entry{};
  for (group* found = nullptr;
       all && ::fgetgrent_r(all.get(), &entry, line.data(), line.size(), &found) == 0;) {
    std::string name = entry.gr_name;
    if (entry.gr_gid == facts.st_gid && (name == "redis" || name == "valkey")) return name;
  }
  return "";
}

void AofWatch::on_tick(Instant now, RedisWatch& redis) {
  if (!redis.answered()) return;
  if (!thread_.valid()) {
    if (now < ask_at_) return;
    const bool is_well = access_.is_readable() || access_.state == AofAccess::State::kOff;
    ask_at_ = now + (is_well ? kPause : kPauseAfterFailure);
    return ask(redis);
  }
  if (thread_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout) return;
  redis.ask({{"INFO"}}, [this, seen = thread_.get()](const ParsedReply& reply) {
    conclude(seen, InfoFields(reply.text));
  });
}

void AofWatch::ask(RedisWatch& redis) {
  const auto settings = std::make_shared<merge::AofSettings>();
  for (const char* name : merge::kAofSettingNames) {
    redis.ask({{"CONFIG", "GET", name}}, [settings, name](const ParsedReply& reply) {
      if (reply.elements.size() == 2) (*settings)[name] = reply.elements[1].text;
    });
  }
  redis.ask({{"INFO"}}, [this, settings](const ParsedReply& reply) {
    start_look(InfoFields(reply.text), *settings);
  });
}

void AofWatch::start_look(const InfoFields& info, merge::AofSettings settings) {
  // A Redis that refuses these commands has a finding of its own.
  if (info.text("aof_enabled") == "0") access_ = {AofAccess::State::kOff};
  if (info.number("aof_enabled") == 0 || settings.empty() || thread_.valid()) return;
  std::packaged_task<Seen()> task([info, settings = std::move(settings)]() mutable {
    merge::JoinedFiles files;
    return Seen{{info, settings, files}, reader_of(settings["dir"])};
  });
  std::future<Seen> result = task.get_future();
  try {
    std::thread(std::move(task)).detach();
    thread_ = std::move(result);
  } catch (const std::system_error& no_thread) {
    log_no_thread("looking at the AOF", no_thread);  // the last verdict stays
  }
}

void AofWatch::conclude(const Seen& seen, const InfoFields& after) {
  if (!after.has("run_id")) return;  // Redis has refused INFO, as it does while a script runs
  if (std::exchange(run_id_, after.text("run_id")) != after.text("run_id")) cut_max_ = UINT64_MAX;
  AofAccess access = seen.look.verdict(after, cut_max_);
  if (access.state == AofAccess::State::kChanging) return;
  access_ = std::move(access);
  reader_ = seen.reader;
}

std::optional<Finding> AofWatch::finding(const std::string& address, bool in_pod) const {
  AofReader reader = reader_;
  reader.in_pod = in_pod;
  return aof_unreadable(address, access_, reader);
}

}  // namespace azimuth
