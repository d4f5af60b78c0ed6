#include "proxy/control/admin/last_backup.h"

#include <algorithm>
#include <ctime>
#include <fstream>

#include "proxy/backup/draft_file.h"

namespace azimuth {
namespace {

// The file that stores the last backup's time. Only a member with a Redis has one; others get "".
std::string last_backup_file(const Settings& settings) {
  return settings.cluster && settings.redis ? settings.node.data_dir + "/backup.time" : "";
}

// Ignores errors: at worst, a restarted node reports its last backup as older than it really is.
void save_backup_time(const std::string& file, int64_t unix_s) {
  try {
    backup::DraftFile draft(std::filesystem::absolute(file));
    draft.append(std::to_string(unix_s) + "\n");
    draft.publish();
  } catch (const std::exception&) {
    return;
  }
}

}  // namespace

int64_t LastBackup::unix_s(const Settings& settings) {
  if (int64_t known = unix_s_; known == kUnread) {
    int64_t saved = 0;
    std::ifstream(last_backup_file(settings)) >> saved;
    unix_s_.compare_exchange_strong(known, std::max<int64_t>(saved, 0));
  }
  return unix_s_;
}

std::function<void()> LastBackup::recorder(const Settings& settings) {
  return [this, file = last_backup_file(settings)] {
    const int64_t now_s = std::time(nullptr);
    if (!file.empty()) save_backup_time(file, now_s);
    unix_s_ = now_s;
  };
}

}  // namespace azimuth
