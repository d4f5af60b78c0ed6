#include "proxy/merge/aof_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "health/operations/torn_aof.h"

namespace azimuth::merge {
namespace {

using State = AofAccess::State;

// A rewrite that ends during a look replaces the files.
constexpr int kLooksMax = 3;
// Redis gives its uptime in whole seconds.
constexpr std::int64_t kUptimeErrorSeconds = 2;

std::string setting(Redis& redis, const char* name) {
  const Reply reply = redis.reply_to({"CONFIG", "GET", name});
  return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
}

// One attempt to open the files.
class Look {
 public:
  explicit Look(Redis& redis) : redis_(redis), before_(redis.info()) {}

  AppendedFiles run() && {
    access_.state = open();
    const bool is_missing = access_.state == State::kAbsent || access_.state == State::kForeign;
    const bool rewrites =
        before_.number("aof_rewrite_in_progress") + before_.number("aof_rewrite_scheduled") != 0;
    if (is_missing && rewrites) access_.state = State::kUnfinished;
    if (!access_.is_readable()) return {access_};
    return {access_, std::move(files_)};
  }

 private:
  State open() {
    if (before_.number("aof_enabled") == 0) return State::kOff;
    access_.dir = setting(redis_, "dir");
    const std::string folder = setting(redis_, "appenddirname");
    std::string name = setting(redis_, "appendfilename");
    if (access_.dir.empty()) return State::kUnnamed;
    if (name.empty()) name = "appendonly.aof";  // Redis 6.0 may not tell
    const std::filesystem::path dir = access_.dir;
    // Redis 6 has a single file.
    if (folder.empty() && setting(redis_, "aof-use-rdb-preamble") != "yes")
      return State::kNoPreamble;
    if (!(folder.empty() ? add(files_, dir / name) : add_parts(dir / folder, name)))
      return state_of(errno);
    sizes_.found = sizes_.found_base + files_.size();
    sizes_.said_base = before_.number("aof_base_size");
    sizes_.said_before = before_.number("aof_current_size");
    sizes_.said_after = redis_.info().number("aof_current_size");
    return sizes_.match() ? State::kReadable : State::kForeign;
  }

  bool add(JoinedFiles& files, const std::filesystem::path& path) {
    access_.file = path;
    return files.append(path);
  }

  bool measure(const std::filesystem::path& path, struct stat& facts) {
    access_.file = path;
    return ::stat(path.c_str(), &facts) == 0;
  }

  bool add_parts(const std::filesystem::path& folder, const std::string& name) {
    JoinedFiles manifest;
    if (!add(manifest, folder / (name + ".manifest"))) return false;
    const std::string text = manifest.last(kMiB);
    struct stat facts {};
    for (const std::string& each : aof_files_in(text, "b")) {
      if (!measure(folder / each, facts)) return false;
      sizes_.found_base += static_cast<std::uint64_t>(facts.st_size);
    }
    const std::int64_t started = unix_ms() / 1000 - kUptimeErrorSeconds -
                                 static_cast<std::int64_t>(before_.number("uptime_in_seconds"));
    for (const std::string& each : appended_files_in(text)) {
      if (!add(files_, folder / each) || !measure(folder / each, facts)) return false;
      sizes_.may_be_cut_at_load |= facts.st_mtime >= started && before_.number("aof_rewrites") == 0;
    }
    return true;
  }

  State state_of(int error) {
    if (error == EACCES || error == EPERM) return State::kDenied;
    if (error == ENOENT || error == ENOTDIR) return State::kAbsent;
    access_.error = std::generic_category().message(error);
    return State::kFailed;
  }

  Redis& redis_;
  const Info before_;
  AofAccess access_;
  JoinedFiles files_;
  AofSizes sizes_;
};

}  // namespace

bool JoinedFiles::append(const std::filesystem::path& path) {
  std::ifstream stream(path, std::ios::binary | std::ios::ate);
  const std::streamoff size = stream.tellg();
  if (size < 0) return false;
  files_.push_back({path, std::move(stream), static_cast<std::uint64_t>(size)});
  return true;
}

std::uint64_t JoinedFiles::size() const {
  std::uint64_t bytes = 0;
  for (const File& file : files_) bytes += file.size;
  return bytes;
}

std::string JoinedFiles::read(std::uint64_t offset, std::uint64_t count) {
  std::string bytes;
  for (File& file : files_) {
    const std::uint64_t skipped = std::min(offset, file.size), had = bytes.size();
    const std::uint64_t more = std::min(file.size - skipped, count - had);
    offset -= skipped;
    if (more == 0) continue;
    bytes.resize(had + more);
    errno = ENODATA;  // stays if the file has shrunk
    file.stream.seekg(static_cast<std::streamoff>(skipped));
    if (!file.stream.read(&bytes[had], static_cast<std::streamsize>(more)))
      cannot("read", file.path);
  }
  return bytes;
}

std::string JoinedFiles::last(std::uint64_t count) {
  return read(size() - std::min(size(), count), count);
}

AppendedFiles open_appended(Redis& redis) {
  for (int looks = 1;; ++looks) {
    AppendedFiles found = Look(redis).run();
    if (looks == kLooksMax || found.access.why_unreadable().empty()) return found;
  }
}

}  // namespace azimuth::merge
