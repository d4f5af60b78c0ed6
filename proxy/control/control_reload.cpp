// The part of the control thread that reloads the settings after SIGHUP, and reloads secrets when
// their files change.
//
// A listener may log in to Redis on behalf of its clients. If azimuth has no Redis login of its
// own, it borrows that listener's login, which the code calls "lent".
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "conf/quoted.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/control/reload/reload.h"
#include "proxy/control/settings_mail.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr const char* kPasswordSecret = "redis.password_file";

std::string first_fault(const std::vector<SettingsError>& errors) {
  return errors.empty() ? std::string() : errors.front().message;
}

}  // namespace

// --- reload ------------------------------------------------------------------------------------

void Control::reload() {
  const bool has_password_file = settings_->redis && !settings_->redis->password_file.empty();
  if (options_.config_file.empty() && !certificates_.any() && !has_password_file && !group_) {
    return log_warning("reload_skipped", {{"reason", "the node runs without --config"}});
  }
  const Result<std::string> text = options_.config_file.empty()
                                       ? Result<std::string>(std::string())
                                       : read_settings_file(options_.config_file);
  if (!text.ok()) {
    return log_error("reload_refused", {{"reason", text.error().message}});
  }
  SettingsResult parsed =
      parse_settings(*text, options_.config_file, options_.overrides, host_name(), std::getenv);
  read_places(parsed);
  const FileSignatures signatures = file_signatures(parsed.settings);
  read_password_file(parsed);
  CertificatesResult certificates = read_certificates(parsed);
  std::vector<SettingsError> errors = parsed.errors;
  errors.insert(errors.end(), certificates.errors.begin(), certificates.errors.end());
  const TlsContexts tls = read_tls_contexts(parsed, errors);
  // If a listener logs in to Redis on behalf of its clients, client certificates may be all that
  // keeps strangers from using that login. A reload cannot remove the login; only a restart can. So
  // refuse a reload that changes such a listener's certificate checks, as it could leave the login
  // unprotected.
  const Settings in_force = without_restart(*settings_, parsed.settings);
  for (size_t i = 0; parsed.ok() && i < settings_->listen.size(); ++i) {
    const ListenSettings &was = settings_->listen[i], &now = in_force.listen[i];
    if (!was.logs_in()) continue;
    if (was.tls_ca_file == now.tls_ca_file && was.tls_client_auth == now.tls_client_auth) continue;
    errors.push_back(
        {options_.config_file, to_string(was.address) +
                                   " logs in for its clients, so another tls_ca_file or "
                                   "tls_client_auth takes a restart"});
  }
  for (const SettingsError& error : errors) {
    log_error("reload_error", {{"position", error.position}, {"reason", error.message}});
  }
  if (!errors.empty()) {
    return log_error("reload_refused",
                     {{"errors", errors.size()}, {"reason", "the old settings stay in force"}});
  }
  certificates_.renew(tls, *settings_, parsed.settings);
  if (settings_->peer && parsed.settings.peer) {
    set_certificates(std::move(certificates.certificates));
  }
  files_.on_read(signatures);
  edits_.on_reloaded(*text);
  read_key_file();
  read_users();
  const std::shared_ptr<const Settings> before = settings_;
  awaits_restart_ = apply(parsed.settings);
  for (const SettingChange& change : awaits_restart_) {
    log_warning("setting_needs_restart",
                {{"key", change.key}, {"in_force", change.before}, {"in_file", change.after}});
  }
  listener_secrets_.reload(*settings_);
  log_info("reloaded", {{"file", options_.config_file},
                        {"changed", diff(*before, *settings_).size()},
                        {"need_restart", awaits_restart_.size()}});
}

std::vector<SettingChange> Control::apply(const Settings& wanted) {
  if (wanted.redis) file_password_ = wanted.redis->password;
  password_trial_.reset();
  Settings with_login = with_supervised_login(with_lent_login(wanted));
  if (group_ && settings_->redis && wanted.redis) {
    with_login.redis->password = group_->config().set_login(*with_login.redis);
  }
  return put_in_force(with_login);
}

uint32_t Control::hold_ms_for(const Settings& settings) const {
  if (following_ && settings.hold_suits_sentinels) return following_->suitable_hold_ms();
  return settings.hold.timeout_ms;
}

std::vector<SettingChange> Control::put_in_force(Settings wanted) {
  wanted.hold.timeout_ms = hold_ms_for(wanted);
  own_ = without_restart(own_, wanted);
  std::vector<SettingChange> left = diff(own_, wanted);
  // cluster.bootstrap_expect matters only for founding the cluster, and `azimuth init` lowers it in
  // the file while the node runs. If the new value can no longer affect the founding, do not tell
  // the operator that the change needs a restart.
  if (group_ && wanted.cluster && !group_->would_found_otherwise(wanted)) {
    std::erase_if(left, [](const auto& each) { return each.key == "cluster.bootstrap_expect"; });
  }
  if (wiring_) {
    wiring_->set_own(own_);
  } else {
    use_settings(std::make_shared<const Settings>(own_));
    mail_settings(process_, settings_, [this, used = settings_] { on_in_force(used); });
  }
  return left;
}

void Control::use_settings(std::shared_ptr<const Settings> settings) {
  const std::vector<SettingChange> changed = diff(*settings_, *settings);
  settings_ = std::move(settings);
  set_log_level(settings_->log.level);
  set_silence_rule(SilenceRule::of(*settings_));
  front_door_.set_settings(*settings_);
  if (watch_) watch_->set_settings(*watched_redis());
  if (supervision_) supervision_->set_login(*settings_->redis);
  if (following_) following_->set_settings(*settings_);
  if (admin_) admin_->set_settings(*settings_->admin);
  for (const SettingChange& change : changed) {
    log_info("setting_changed",
             {{"key", change.key}, {"before", change.before}, {"after", change.after}});
  }
}

void Control::on_in_force(const std::shared_ptr<const Settings>& settings) {
  in_force_ = settings;
  refresh_board();
}

void Control::set_certificates(std::shared_ptr<const LinkCertificates> certificates) {
  if (!certificates_.replace(std::move(certificates))) return;
  process_.post_to_workers([fresh = certificates_.current()](Worker& each) {
    if (each.peers().links() != nullptr) each.peers().links()->set_certificates(fresh);
  });
}

// --- watched secrets ---------------------------------------------------------------------------
// Each secret is reloaded separately, so a bad one does not block the others. The paths come from
// the running settings, and the settings file is not read again.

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
  try_lent_secret();
  try_password();
  if (group_) group_->keys().on_tick(clock_now(), milliseconds(settings_->cluster->old_key_ms));
}

std::string Control::read_tls_files(const WatchedSecret& secret) {
  const bool listener = secret.kind == WatchedSecret::Kind::kListener;
  SettingsResult only{*settings_};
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
  SettingsResult running{*settings_};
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

// Reloads the ACL users from cluster.users_dir. If a file changes during the read, the result may
// mix old and new files and is dropped. The file watch then triggers another read.
void Control::read_users() {
  if (!group_ || !follows_users_dir(*settings_)) return;
  const std::string signature = file_signatures(*settings_)[kUsersSecret];
  const Result<config::Folder> folder = read_users_folder(settings_->cluster->users_dir);
  if (signature != file_signatures(*settings_)[kUsersSecret]) return;
  files_.set_fault(kUsersSecret, folder.ok() ? "" : folder.error().message);
  if (folder.ok()) group_->config().set_user_files(*folder);
}

void Control::read_password() {
  SettingsResult read{*settings_};
  read.settings.listen.clear();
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
  if (lent_.used) {
    if (verdict == Verdict::kTake) use_lent_secret();
    return;
  }
  if (verdict == Verdict::kRefused) {
    files_.set_fault(kPasswordSecret, "Redis at " + to_string(redis->address) +
                                          " does not accept the password in " +
                                          printable(redis->password_file));
  }
  if (verdict != Verdict::kTake) return;
  Settings wanted = own_;
  if (supervised_ != nullptr) wanted.redis->username = supervised_->configured().username;
  wanted.redis->password = password_trial_->password();
  files_.set_fault(kPasswordSecret, "");
  log_info("password_read", {{"file", wanted.redis->password_file}});
  apply(wanted);
}

// Returns `wanted` with the Redis login replaced by the one that azimuth uses for a Redis that it
// runs as a child process. If azimuth does not run Redis, `wanted` is returned unchanged.
//
// Outside a cluster, redis.password is the password that clients must give to that child. So if
// redis.password has changed, this function also sets it as `requirepass` in the running Redis.
Settings Control::with_supervised_login(Settings wanted) {
  if (supervised_ == nullptr || !wanted.redis) return wanted;
  const std::string& password = wanted.redis->password;
  if (!group_ && !password.empty() && password != supervised_->configured().password) {
    supervision_->require_password(password);
  }
  wanted.redis = supervised_->adopt(*wanted.redis);
  return wanted;
}

void Control::use_password(const std::string& password) {
  if (password == settings_->redis->password) return;
  Settings wanted = own_;
  wanted.redis->password = password;
  put_in_force(wanted);
}

// --- listeners that log in for their clients ---------------------------------------------------

void Control::start_listener_secrets() {
  const std::vector<ListenSettings>& all = settings_->listen;
  const auto first = std::ranges::find_if(all, &ListenSettings::logs_in);
  lent_.listener = static_cast<size_t>(first - all.begin());
  with_lent_login(*settings_);
  listener_secrets_.start(&loop_, *settings_, std::bind_front(&Control::on_listener_secret, this));
}

void Control::on_listener_secret(size_t listener, const ListenerSecret& secret) {
  process_.post_to_workers(
      [listener, secret](Worker& each) { each.backend().login().set_secret(listener, secret); });
  if (listener != lent_.listener) return refresh_board();
  // The previous secret may still be under test against Redis. Collect the result of that test
  // before switching to the new secret.
  try_password();
  lent_.newest = secret;
  try_lent_secret();
  try_password();
}

void Control::on_secret_judged(size_t listener, uint32_t number, const std::string& refusal) {
  listener_secrets_.on_judged(listener, number, refusal);
  const bool lent = listener == lent_.listener && number == lent_.newest.number;
  // If Redis has just accepted the listener's newest secret, azimuth's own connections can switch
  // to that secret without first testing it in a PasswordTrial.
  if (lent && refusal.empty() && !shutdown_.begun()) use_lent_secret();
}

void Control::try_lent_secret() {
  const bool refused = lent_.used && watch_ && !watch_->login_error().empty();
  if (refused) listener_secrets_.hurry(lent_.listener);
  if (lent_.newest.text == lent_.secret) return;
  // A new secret is normally tested against Redis first, so that a bad one cannot replace a working
  // login. The test is skipped unless azimuth currently uses the listener's login and Redis accepts
  // that login.
  if (refused || !lent_.used || !watch_ || lent_.secret.empty()) return use_lent_secret();
  if (password_trial_ && password_trial_->password() == lent_.newest.text) return;
  password_trial_ = std::make_unique<PasswordTrial>(&loop_, process_.tls, lent_.newest.text);
}

Settings Control::with_lent_login(Settings wanted) {
  std::optional<RedisSettings>& own = wanted.redis;
  lent_.used = lent_.listener < settings_->listen.size() && borrows_login(wanted);
  if (!lent_.used || lent_.secret.empty()) return wanted;
  own->username = settings_->listen[lent_.listener].username;
  own->password = lent_.secret;
  return wanted;
}

void Control::use_lent_secret() {
  if (std::exchange(lent_.secret, lent_.newest.text) == lent_.newest.text) return;
  if (!lent_.used) return refresh_board();
  Settings wanted = own_;
  wanted.redis->username.clear();
  wanted.redis->password.clear();
  apply(wanted);
}

}  // namespace azimuth
