// The control thread takes up secrets whose files have changed. Each secret is read by itself and
// by the settings in force: a faulty one holds up no other, and the settings file is not read.
#include <utility>

#include "conf/quoted.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/control/places.h"
#include "proxy/control/users_folder.h"

namespace azimuth {
namespace {

constexpr const char* kPasswordSecret = "redis.password_file";

std::string first_fault(const std::vector<SettingsError>& errors) {
  return errors.empty() ? std::string() : errors.front().message;
}

}  // namespace

void Control::watch_secrets() {
  for (const WatchedSecret& secret : files_.look(*settings_)) {
    switch (secret.kind) {
      case WatchedSecret::Kind::kListener:
      case WatchedSecret::Kind::kRedisTls:
        files_.set_fault(secret.name, read_tls_files(secret));
        break;
      case WatchedSecret::Kind::kPeerTls:
        files_.set_fault(secret.name, read_peer_files());
        break;
      case WatchedSecret::Kind::kPassword:
        read_password();
        break;
      case WatchedSecret::Kind::kClusterKey:
        read_key_file();
        break;
      case WatchedSecret::Kind::kUsers:
        read_users();
        break;
    }
  }
  try_password();
  if (group_) group_->keys().on_tick(clock_now(), milliseconds(settings_->cluster->old_key_ms));
}

std::string Control::read_tls_files(const WatchedSecret& secret) {
  const bool listener = secret.kind == WatchedSecret::Kind::kListener;
  SettingsResult only;
  only.settings = *settings_;
  if (listener) only.settings.redis.reset();
  for (size_t i = 0; i < only.settings.listen.size(); ++i) {
    if (!listener || i != secret.listener) only.settings.listen[i].tls_cert_file.clear();
  }
  std::vector<SettingsError> errors;
  const TlsContexts fresh = read_tls_contexts(only, errors);
  if (errors.empty()) certificates_.renew(fresh, *settings_, only.settings);
  return first_fault(errors);
}

std::string Control::read_peer_files() {
  SettingsResult running;
  running.settings = *settings_;
  CertificatesResult read = read_certificates(running);
  if (read.errors.empty()) set_certificates(std::move(read.certificates));
  return first_fault(read.errors);
}

void Control::read_key_file() {
  if (!group_) return;
  Result<KeyList> keys = read_cluster_key(settings_->cluster->key_file);
  files_.set_fault("cluster.key_file", keys.ok() ? "" : keys.error().message);
  if (!keys.ok()) return;
  group_->keys().set_file(clock_now(), std::move(*keys),
                          milliseconds(settings_->cluster->old_key_ms));
}

// Files that change meanwhile may be of two versions. The watch has them read again.
void Control::read_users() {
  if (!group_ || !follows_users_dir(*settings_)) return;
  const std::string stamp = stamp_files(*settings_)[kUsersSecret];
  const Result<config::Folder> folder = read_users_folder(settings_->cluster->users_dir);
  if (stamp != stamp_files(*settings_)[kUsersSecret]) return;
  files_.set_fault(kUsersSecret, folder.ok() ? "" : folder.error().message);
  if (folder.ok()) group_->config().set_user_files(*folder);
}

void Control::read_password() {
  SettingsResult read;
  read.settings = *settings_;
  read_password_file(read);
  const std::string& password = read.settings.redis->password;
  if (read.ok() && password_trial_ && password_trial_->password() == password) return;
  password_trial_.reset();
  files_.set_fault(kPasswordSecret, first_fault(read.errors));
  if (!read.ok() || password == file_password_) return;
  password_trial_ = std::make_unique<PasswordTrial>(&loop_, process_.tls, password);
}

void Control::try_password() {
  if (!password_trial_) return;
  using Verdict = PasswordTrial::Verdict;
  const std::optional<RedisSettings> redis = watched_redis();
  const bool sets_it = supervised_ != nullptr && !group_;
  const Verdict verdict = redis && !sets_it ? password_trial_->poll(*redis) : Verdict::kTake;
  if (verdict == Verdict::kRefused) {
    files_.set_fault(kPasswordSecret, "Redis at " + to_string(redis->address) +
                                          " does not accept the password in " +
                                          printable(redis->password_file));
  }
  if (verdict != Verdict::kTake) return;
  Settings wanted = *settings_;
  if (supervised_ != nullptr) wanted.redis->username = supervised_->configured().username;
  wanted.redis->password = password_trial_->password();
  files_.set_fault(kPasswordSecret, "");
  log_info("password_read", {{"file", wanted.redis->password_file}});
  apply(wanted);
}

}  // namespace azimuth
