#include "proxy/setup/launch.h"

#include <unistd.h>

#include <csignal>
#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

constexpr std::uint32_t kMomentMs = 50;

// Runs a command and returns whether it exits with 0. Discards its stderr unless `shown` is set.
bool succeeds(std::vector<std::string> words, bool shown) {
  Child child;
  if (!child.start(std::move(words), {.errors = shown ? STDERR_FILENO : -1}).ok()) return false;
  for (;; ::usleep(10'000)) {
    if (const auto end = child.take_end()) return end->exit_code == 0 && end->signal == 0;
  }
}

}  // namespace

bool has_service(const Home& home) {
  return home.is_system && home.owner && ::access("/run/systemd/system", F_OK) == 0 &&
         has_unit("azimuth.service");
}

Account node_account(const Home& home) {
  // Only systemd gives the node its user's supplementary groups.
  return has_service(home) ? account_of(home.owner->name, "").value_or(*home.owner) : *home.owner;
}

bool has_unit(const std::string& name) { return succeeds({"systemctl", "cat", name}, false); }

bool switch_unit(const std::string& name, bool on) {
  return succeeds({"systemctl", "--quiet", on ? "enable" : "disable", "--now", name}, true);
}

void reload_units() { succeeds({"systemctl", "daemon-reload"}, true); }

Launch::Launch(const Home& home) : is_service_(has_service(home)) {
  if (is_service_) {
    // Use `restart` rather than `start`, because the unit may already be in a restart loop with the
    // sample settings that azimuth's package installs.
    if (succeeds({"systemctl", "--quiet", "enable", "azimuth.service"}, true) &&
        succeeds({"systemctl", "restart", "azimuth.service"}, true)) {
      return;
    }
    stop();
    throw Refusal("azimuth.service does not start: `journalctl -u azimuth` says why");
  }
  const Account owner = home.owner.value_or(Account());
  const std::string program = std::filesystem::read_symlink(kOwnProgram);
  const Child::Options options{.at_parent_death = SIGTERM,
                               .errors = STDERR_FILENO,
                               .user = owner.user,
                               .group = owner.groups[0]};
  must(child_.start({program, "run", "--config", home.paths.settings()}, options));
}

std::optional<int> Launch::wait() {
  if (is_service_ && signals_.take(kMomentMs) != 0) interrupted_ = true;
  if (is_service_ || exit_code_) return exit_code_;
  if (const int signal = signals_.take(kMomentMs); signal != 0) child_.signal(signal);
  reap_orphans(child_.pid());
  if (const auto end = child_.take_end()) exit_code_ = end->signal != 0 ? 1 : end->exit_code;
  return exit_code_;
}

void Launch::stop() {
  if (is_service()) {
    switch_unit("azimuth.service", false);
    return;
  }
  if (!exit_code_) child_.signal(SIGTERM);
  while (!wait()) {
  }
}

}  // namespace azimuth::setup
