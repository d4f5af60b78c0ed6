#include "proxy/setup/home.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <utility>

#include "conf/quoted.h"
#include "conf/text.h"
#include "proxy/control/reload/reload.h"
#include "proxy/net/files.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kSampleHead = "# The settings of azimuth.service.";
constexpr const char* kSampleSuffix = ".sample";

bool is_there(const std::string& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0;
}

// Lists the entries of `folder` that may be a node's data. Ignores dot files and lost+found.
std::vector<fs::path> data_in(const std::string& folder) {
  std::vector<fs::path> found;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder, error)) {
    const std::string name = entry.path().filename();
    if (!name.starts_with('.') && name != "lost+found") found.push_back(entry.path());
  }
  return found;
}

// Whether these are the settings that the package ships: examples/packaging/azimuth.toml.
bool is_sample(const std::string& text, const SettingsResult& parsed) {
  Settings sample = standalone(tcp_endpoint("127.0.0.1", 6380), tcp_endpoint("127.0.0.1", 6379), 1);
  sample.admin = AdminSettings{tcp_endpoint("127.0.0.1", 9380)};
  return text.starts_with(kSampleHead) && parsed.ok() && parsed.settings == sample;
}

[[noreturn]] void cannot_make(const std::string& path) {
  const std::string why = std::strerror(errno);
  throw Refusal("cannot make " + printable(path) + ": " + why + "; --dir DIR names another place");
}

}  // namespace

Home find_home(const std::string& folder) {
  if (folder.empty() && ::geteuid() == 0) {
    const auto is_service = [](const Account& each) { return each.name == "azimuth"; };
    return {{"/etc/azimuth", NodeSettings().data_dir}, true, find_account(is_service)};
  }
  const char* const users = std::getenv("HOME");
  if (folder.empty() && (users == nullptr || *users == '\0')) {
    throw Mistake("HOME is not set: name a folder for the node's files with --dir DIR");
  }
  if (folder.starts_with('~')) throw Mistake("--dir: write the whole path, without ~");
  std::string path = fs::absolute(folder.empty() ? fs::path(users) / ".azimuth" : fs::path(folder))
                         .lexically_normal();
  if (path.ends_with('/')) path.pop_back();
  return {{path, path + "/data"}, false, std::nullopt};
}

void check_vacant(const Home& home) {
  const Paths& paths = home.paths;
  const std::string file = printable(paths.settings());
  if (is_there(paths.settings())) {
    const std::string text = must(read_settings_file(paths.settings()));
    const SettingsResult parsed = parse_settings(text, file, {}, {}, std::getenv);
    if (parsed.ok() && parsed.settings.cluster) {
      throw Refusal("this machine is set up already, as a node of the cluster " +
                    parsed.settings.cluster->name + " (" + file +
                    ").\n`azimuth status` shows it, " +
                    "and `azimuth token` prints the line for other machines. To start it: " +
                    (home.is_system ? "systemctl start azimuth, or " : "") +
                    "azimuth run --config " + shell_word(paths.settings()));
    }
    if (!is_sample(text, parsed)) {
      throw Refusal(file +
                    " holds settings of yours: move it away, and stop the azimuth that uses it");
    }
  }
  for (const std::string& path : {paths.key(), paths.password(), paths.source_password()}) {
    if (is_there(path)) throw Refusal(printable(path) + " is there already: move it away");
  }
  if (!data_in(paths.data_dir).empty()) {
    throw Refusal(printable(paths.data_dir) +
                  " is not empty, and may hold an earlier node's data: move its content away");
  }
}

void Files::make_folder(const std::string& path, mode_t mode, bool is_nodes) {
  if (is_there(path)) return;
  make_folder(fs::path(path).parent_path(), 0755, false);
  if (::mkdir(path.c_str(), mode) != 0) cannot_make(path);
  made_.push_back(path);
  // The umask may have reduced the mode that mkdir() set.
  if (::chmod(path.c_str(), mode) != 0) cannot_make(path);
  if (!is_nodes || !home_.owner) return;
  if (::chown(path.c_str(), home_.owner->user, home_.owner->groups[0]) != 0) cannot_make(path);
}

// Creates a new file. If the node has its own user, that user owns the secrets. Root owns the
// settings file and the certificate's files, so that the node can read them but not change them.
void Files::make_file(const std::string& path, const std::string& text, bool is_secret) {
  const OwnedFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file.fd < 0) cannot_make(path);
  made_.push_back(path);
  const auto& owner = home_.owner;
  if ((owner && ::fchown(file.fd, is_secret ? owner->user : 0, owner->groups[0]) != 0) ||
      ::fchmod(file.fd, is_secret || !owner ? 0600 : 0640) != 0) {
    cannot_make(path);
  }
  if (!write_all(file.fd, text) || ::fsync(file.fd) != 0) cannot_make(path);
}

void Files::write(const Plan& plan) {
  const Paths& paths = home_.paths;
  make_folder(paths.folder, home_.is_system ? 0755 : 0700, false);
  // Create the key file first. If two setup commands run at once, the second one fails here.
  make_file(paths.key(), to_hex(plan.key.view()) + "\n", true);
  const std::string& password = plan.redis.login.password;
  if (!password.empty()) make_file(paths.password(), password + "\n", true);
  if (plan.source && !plan.source->password.empty()) {
    make_file(paths.source_password(), plan.source->password + "\n", true);
  }
  if (plan.certificate) {
    for (const Certificate::File& file : {plan.certificate->chain, plan.certificate->key}) {
      if (file.used != file.given)
        make_file(file.used, must(read_settings_file(file.given)), false);
    }
  }
  make_folder(paths.data_dir, 0750, true);
  const std::string settings = paths.settings();
  sample_moved_ = ::rename(settings.c_str(), (settings + kSampleSuffix).c_str()) == 0;
  make_file(settings, settings_text(plan), false);
  written_ = true;
}

void Files::revise(const Plan& plan) {
  const std::string settings = home_.paths.settings(), draft = settings + ".new";
  ::unlink(draft.c_str());
  make_file(draft, settings_text(plan), false);
  if (::rename(draft.c_str(), settings.c_str()) != 0) cannot_make(settings);
}

Files::~Files() {
  if (kept_) return;
  std::error_code error;
  if (written_) {
    // It is safe to empty data_dir, because the folder held no data before `init` or `join` ran,
    // and the node has served no client.
    for (const fs::path& path : data_in(home_.paths.data_dir)) fs::remove_all(path, error);
  }
  for (auto path = made_.rbegin(); path != made_.rend(); ++path) fs::remove(*path, error);
  const std::string settings = home_.paths.settings();
  if (sample_moved_) fs::rename(settings + kSampleSuffix, settings, error);
}

}  // namespace azimuth::setup
