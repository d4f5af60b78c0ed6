#include "proxy/control/reload/file_watch.h"

#include <sys/stat.h>

#include <cerrno>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/control/reload/reload.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kLooksBetweenRetries = 10;

std::vector<WatchedSecret> secrets_of(const Settings& settings) {
  using Kind = WatchedSecret::Kind;
  std::vector<WatchedSecret> all;
  const auto add = [&all](Kind kind, std::string name, std::vector<std::string> paths,
                          std::size_t listener = 0) {
    std::erase(paths, "");
    if (!paths.empty()) all.push_back({kind, std::move(name), std::move(paths), listener});
  };
  const auto pem_files = [](const auto& table) {
    return std::vector{table.tls_cert_file, table.tls_key_file, table.tls_ca_file};
  };
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    add(Kind::kListener, "listen." + std::to_string(i), pem_files(settings.listen[i]), i);
  }
  if (settings.redis) {
    add(Kind::kRedisTls, "redis", pem_files(*settings.redis));
    if (!has_password_among_users(settings)) {
      add(Kind::kPassword, "redis.password_file", {settings.redis->password_file});
    }
  }
  if (follows_users_dir(settings)) {
    add(Kind::kUsers, kUsersSecret, users_paths(settings.cluster->users_dir));
  }
  if (settings.peer) add(Kind::kPeerTls, "peer", pem_files(*settings.peer));
  if (settings.cluster) add(Kind::kClusterKey, "cluster.key_file", {settings.cluster->key_file});
  return all;
}

// Returns a string that changes whenever one of the secret's files does. It uses ctime rather than
// mtime, so that a change of permissions or owner is noticed too.
std::string signature_of(const WatchedSecret& secret) {
  std::string signature;
  const auto add = [&signature](auto... numbers) {
    ((signature += std::to_string(numbers) + " "), ...);
  };
  for (const std::string& path : secret.paths) {
    struct stat info{};
    if (::stat(path.c_str(), &info) != 0) add(errno);
    add(info.st_dev, info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
  }
  return signature;
}

}  // namespace

FileSignatures file_signatures(const Settings& settings) {
  FileSignatures signatures;
  for (const WatchedSecret& secret : secrets_of(settings))
    signatures[secret.name] = signature_of(secret);
  return signatures;
}

void FileWatch::on_read(const FileSignatures& read) {
  watched_.clear();
  for (const auto& [name, signature] : read) watched_[name] = {signature, signature, {}};
}

std::vector<WatchedSecret> FileWatch::look(const Settings& settings) {
  const bool retry = ++looks_ % kLooksBetweenRetries == 0;
  std::vector<WatchedSecret> due;
  for (WatchedSecret& secret : secrets_of(settings)) {
    Watched& known = watched_[secret.name];
    const std::string signature = signature_of(secret);
    if (std::exchange(known.seen, signature) != signature) continue;
    const bool changed = std::exchange(known.read, signature) != signature;
    if (changed || (retry && !known.fault.empty())) due.push_back(std::move(secret));
  }
  return due;
}

void FileWatch::set_fault(const std::string& name, const std::string& why) {
  if (std::exchange(watched_[name].fault, why) == why || why.empty()) return;
  log_error("secret_refused", {{"for", name}, {"reason", why}});
}

std::map<std::string, std::string> FileWatch::faults() const {
  std::map<std::string, std::string> all;
  for (const auto& [name, known] : watched_) {
    if (!known.fault.empty()) all[name] = known.fault;
  }
  return all;
}

}  // namespace azimuth
