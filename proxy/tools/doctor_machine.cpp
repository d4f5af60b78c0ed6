#include "proxy/tools/doctor_machine.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <sstream>

#include "conf/settings_table.h"
#include "health/operations/disk_finding.h"
#include "health/operations/production_findings.h"
#include "health/operations/size_findings.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

namespace fs = std::filesystem;
using StdioFile = std::unique_ptr<FILE, int (*)(FILE*)>;

// If the process runs as root, switches its effective ids to `account` while this object exists.
class ActingAs {
 public:
  explicit ActingAs(const Account& account) : user_(account.user) {
    groups_.resize(static_cast<size_t>(std::max(::getgroups(0, nullptr), 0)));
    changed_ = ::geteuid() == 0 && user_ != 0 &&
               ::getgroups(static_cast<int>(groups_.size()), groups_.data()) >= 0 &&
               ::setgroups(account.groups.size(), account.groups.data()) == 0;
    is_user_ = changed_ ? ::setegid(account.groups.front()) == 0 && ::seteuid(user_) == 0
                        : ::geteuid() == user_;
  }
  ~ActingAs() {
    if (!changed_) return;
    if (::seteuid(0) != 0 || ::setegid(group_) != 0) std::abort();
    ::setgroups(groups_.size(), groups_.data());
  }
  ActingAs(const ActingAs&) = delete;
  ActingAs& operator=(const ActingAs&) = delete;

  // Whether the user lacks `rights` (such as R_OK) on `path`. Returns false if this process could
  // not switch to the user, or if the file does not exist.
  bool is_denied(const std::string& path, int rights) const {
    return is_user_ && ::faccessat(AT_FDCWD, path.c_str(), rights, AT_EACCESS) != 0 &&
           (errno == EACCES || errno == EROFS);
  }

 private:
  const uid_t user_;
  const gid_t group_ = ::getegid();
  bool changed_ = false, is_user_ = false;
  std::vector<gid_t> groups_;
};

std::string output_of(const std::string& command) {
  const StdioFile pipe(::popen((command + " 2>/dev/null").c_str(), "re"), ::pclose);
  std::array<char, 8192> text{};
  return {text.data(), pipe ? std::fread(text.data(), 1, text.size(), pipe.get()) : 0};
}

// Resolves all symlinks in `path`. Returns an empty path if it does not exist.
fs::path without_links(const fs::path& path) {
  std::error_code error;
  return fs::canonical(path, error);
}

// Returns the paths that belong to this node alone: data_dir, the settings file and that file's
// folder. A top-level folder such as /etc is excluded. If the settings file is a symlink, the
// folder returned is the one that holds the link, because other programs may share the target's
// folder.
std::vector<std::string> own_paths_of(const RunOptions& options) {
  std::error_code error;
  const fs::path folder = without_links(fs::absolute(options.config_file, error).parent_path());
  return {without_links(options.settings.node.data_dir), without_links(options.config_file),
          folder.parent_path().has_relative_path() ? folder : fs::path()};
}

// The topmost folder above `path` that the user may not enter; empty if there is none.
fs::path closed_folder_above(fs::path path, const Account& account) {
  const ActingAs acting(account);
  fs::path closed;
  while (path.has_relative_path()) {
    path = path.parent_path();
    if (acting.is_denied(path, X_OK)) closed = path;
  }
  return closed;
}

// Whether `folder` holds nothing but Redis's data and its `log`. Always false for a top-level
// folder such as /tmp.
bool holds_only_redis_files(const fs::path& folder, const fs::path& log) {
  std::error_code error;
  for (fs::directory_iterator each(folder, error), end; each != end; each.increment(error)) {
    const fs::path name = each->path().filename(), kind = name.extension();
    if (kind != ".rdb" && kind != ".aof" && name != "appendonlydir" && each->path() != log)
      return false;
  }
  return !error && folder.parent_path().has_relative_path();
}

}  // namespace

// Users and groups are read from /etc/passwd and /etc/group directly, since the static binary has
// no name service switch.
std::optional<Account> find_account(const std::function<bool(const Account&)>& wanted) {
  const StdioFile users(std::fopen("/etc/passwd", "re"), std::fclose);
  while (const passwd* const entry = users ? ::fgetpwent(users.get()) : nullptr) {
    if (Account each{entry->pw_name, entry->pw_uid, {entry->pw_gid}}; wanted(each)) return each;
  }
  return std::nullopt;
}

std::optional<Account> account_of(const std::string& user, const std::string& groups) {
  std::optional<Account> account = find_account(
      [&](const Account& each) { return user == each.name || user == std::to_string(each.user); });
  if (!account || account->user == 0) return std::nullopt;
  const std::string named = " " + groups + " ";
  const StdioFile all_groups(std::fopen("/etc/group", "re"), std::fclose);
  while (const group* const each = all_groups ? ::fgetgrent(all_groups.get()) : nullptr) {
    bool belongs = named.find(" " + std::string(each->gr_name) + " ") != std::string::npos;
    for (char** name = each->gr_mem; *name != nullptr; ++name) belongs |= account->name == *name;
    if (belongs) account->groups.push_back(each->gr_gid);
  }
  return account;
}

bool is_readable_by(const Account& account, const std::string& path) {
  return !ActingAs(account).is_denied(path, R_OK);
}

Installation find_installation(const std::string& file, const Settings& settings) {
  const std::string unit = output_of(
      "systemctl show azimuth.service "
      "--property=ExecStart,User,Group,SupplementaryGroups,ActiveState,UnitFileState,"
      "TimeoutStopUSec");
  const auto property = [&](const char* name) { return std::string(named_part(unit, name, '\n')); };
  Installation found;
  if (property("ExecStart").find(file) == std::string::npos) {
    struct stat folder{};
    if (::stat(settings.node.data_dir.c_str(), &folder) != 0) return found;
    found.account = account_of(std::to_string(folder.st_uid), "");
    return found;
  }
  found.grace_s = systemd_seconds(property("TimeoutStopUSec"));
  using Unit = RunSight::Unit;
  RunSight& sight = found.sight;
  sight.runs = property("ActiveState") == "active";
  sight.unit = property("UnitFileState") == "enabled" ? Unit::kEnabled : Unit::kDisabled;
  if (property("ActiveState") == "failed" || property("ActiveState") == "activating") {
    sight.unit = Unit::kFailing;
    sight.last_words = output_of("journalctl --quiet -o cat -n 1 _SYSTEMD_UNIT=azimuth.service");
    sight.last_words.erase(sight.last_words.find_last_not_of('\n') + 1);
  }
  found.account =
      account_of(property("User"), property("Group") + " " + property("SupplementaryGroups"));
  return found;
}

Findings daily_backup_findings() {
  if (output_of("systemctl is-active azimuth-backup.timer azimuth-backup.service") !=
      "active\nfailed\n")
    return {};
  const std::string said =
      output_of("journalctl --quiet -o cat -n 1 _SYSTEMD_UNIT=azimuth-backup.service");
  return {daily_backup_failed(said.substr(0, said.find('\n')))};
}

Findings denied_files(const RunOptions& options, const Account& account) {
  Findings all;
  const auto look_at = [&](const std::string& setting, const std::string& path, int rights) {
    // Resolve symlinks, so that the chown or chmod command suggested to the operator names the file
    // that would really be changed.
    const fs::path real = without_links(path);
    if (real.empty() || !ActingAs(account).is_denied(path, rights)) return;
    std::error_code error;
    fs::path folder = closed_folder_above(real, account);
    if (folder.empty()) folder = closed_folder_above(fs::absolute(path, error), account);
    all.push_back(file_denied({setting, real, account.name, account.groups.front(), rights != R_OK,
                               without_links(folder), own_paths_of(options)}));
  };
  look_at("", options.config_file, R_OK);
  Settings settings = options.settings;  // a copy, because row.field() needs non-const settings
  for (const SettingRow& row : setting_rows()) {
    for (size_t i = 0; i < find_section(row.section)->count(settings); ++i) {
      const Field field = row.field(settings, i);
      const auto* const path = std::get_if<std::string*>(&field);
      if (path != nullptr && row.text == TextRule::kPath) look_at(full_key(row, i), **path, R_OK);
    }
  }
  if (settings.cluster || runs_redis(settings)) {
    look_at("node.data_dir", settings.node.data_dir, W_OK | X_OK);
  }
  return all;
}

bool works_in(const std::string& pid, const std::string& folder) {
  std::error_code error;
  return fs::read_symlink("/proc/" + pid + "/cwd", error) == folder && !error;
}

std::optional<std::uint64_t> free_bytes_in(const std::string& folder) {
  std::error_code error;
  const fs::space_info space = fs::space(folder, error);
  if (error) return std::nullopt;
  return space.available;
}

Findings full_disk_findings(const std::string& folder, const std::string& what) {
  std::error_code error;
  fs::path top = fs::canonical(folder, error);
  struct statvfs disk{};
  if (error || ::statvfs(top.c_str(), &disk) != 0 || (disk.f_flag & ST_RDONLY) != 0) return {};
  const auto device_of = [](const fs::path& path) {
    struct stat info{};
    return ::stat(path.c_str(), &info) == 0 ? info.st_dev : 0;
  };
  while (top.has_relative_path() && device_of(top.parent_path()) == device_of(top))
    top = top.parent_path();
  const std::optional<Finding> full =
      disk_full({top, disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize, disk.f_files,
                 disk.f_favail},
                what);
  return full ? Findings{*full} : Findings{};
}

bool look_at_process(const std::string& pid, const std::string& folder,
                     const std::string& own_folder, RedisSight& sight) {
  const std::string process = "/proc/" + pid;
  std::ifstream file(process + "/status");
  const std::string status(std::istreambuf_iterator<char>(file), {});
  const auto field = [&](const char* name) { return std::string(info_value(status, name)); };
  std::istringstream users(field("Uid")), groups(field("Gid")), more(field("Groups"));
  Account account;
  if (!(users >> account.user && groups >> account.groups.front())) return false;
  account.groups.insert(account.groups.end(), std::istream_iterator<gid_t>(more), {});
  // Switch to Redis's user. In a container, even root may not follow another user's links in
  // /proc/PID.
  std::optional<ActingAs> acting(std::in_place, account);
  std::error_code error;
  // Check that `pid` really is this Redis, whose working directory is always its `dir` setting. If
  // the process has another working directory, Redis runs in another PID namespace, and `pid`
  // belongs to an unrelated process here.
  if (!works_in(pid, folder)) return false;
  const std::string program = fs::read_symlink(process + "/exe", error);
  sight.program_replaced = program.ends_with(" (deleted)");
  sight.user = account.user;
  if (!acting->is_denied(process + "/cwd", W_OK | X_OK)) return true;
  sight.denied_folder = folder;
  const fs::path log = fs::read_symlink(process + "/fd/1", error);
  acting.reset();  // switch back, because Redis's user may be unable to list the folder
  sight.folder_is_shared =
      folder != without_links(own_folder) && !holds_only_redis_files(folder, log);
  return true;
}

std::optional<int> overcommit_policy_for(const RedisSight& sight) {
  // A loopback address does not prove that Redis runs on this kernel, because the port may be a
  // tunnel to another machine. So also compare the total memory that Redis reports with this
  // machine's. A Redis in a local container shares the kernel, and reports the same size.
  const std::uint64_t own_bytes = static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                                  static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  if (!is_loopback_address(sight.address) || sight.machine_bytes != own_bytes) return std::nullopt;
  std::ifstream file("/proc/sys/vm/overcommit_memory");
  int policy = 0;
  return file >> policy ? std::optional(policy) : std::nullopt;
}

}  // namespace azimuth
