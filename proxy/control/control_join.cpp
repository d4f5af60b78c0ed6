// The part of the control thread that tells `azimuth join` how this member is set up.
#include <sys/stat.h>

#include <optional>

#include "health/operations/join_question.h"
#include "proxy/control/control.h"
#include "proxy/data/process.h"

namespace azimuth {
namespace {

// `systemctl enable` makes this link. The service's sandbox can see it, but cannot ask systemd.
constexpr const char* kEnabledBackupTimer =
    "/etc/systemd/system/timers.target.wants/azimuth-backup.timer";

}  // namespace

void Control::serve_join() {
  auto& answer = process_.shared_config.answer;
  const auto of_join = process_.posted(
      [this](const std::string& question, const auto& take) { take(answer_join(question)); });
  answer = [of_join, of_group = answer](const std::string& question, const auto& take) {
    if (joining::is_question(question)) return of_join(question, take);
    of_group(question, take);
  };
}

std::string Control::answer_join(std::string_view bytes) const {
  const std::optional<joining::Question> question = joining::decode_question(bytes);
  if (!question || !settings_->redis) return {};
  const std::string recorded = group_->config().record().text_of({config::Kind::kPassword, {}});
  joining::Answer answer = answer_to(*question, *settings_, recorded == settings_->redis->password);
  if (answer.withheld) return encode(answer);
  struct stat link{};
  answer.daily_backups = ::lstat(kEnabledBackupTimer, &link) == 0;
  for (const SettingChange& each : awaits_restart_) answer.awaits_restart.push_back(each.key);
  return encode(answer);
}

}  // namespace azimuth
