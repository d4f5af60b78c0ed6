#include "proxy/merge/aof_files.h"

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

State state_of(int error) {
  if (error == EACCES || error == EPERM) return State::kDenied;
  return error == ENOENT || error == ENOTDIR ? State::kAbsent : State::kFailed;
}

// Whether Redis has kept the same files between two INFO replies. Its first AOF has no manifest
// until the rewrite ends.
bool keeps_files(const InfoFields& before, const InfoFields& after) {
  const auto stays = [&](const char* field) { return before.text(field) == after.text(field); };
  const auto is_off = [&](const char* field) { return stays(field) && after.number(field) == 0; };
  return stays("run_id") && stays("aof_enabled") && stays("aof_rewrites") &&
         stays("aof_base_size") && is_off("loading") && is_off("aof_rewrite_in_progress") &&
         is_off("aof_rewrite_scheduled") &&
         before.number("aof_current_size") <= after.number("aof_current_size");
}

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

AofLook::AofLook(InfoFields before, AofSettings settings, JoinedFiles& files)
    : before_(std::move(before)), access_{State::kReadable, settings["dir"]} {
  const std::filesystem::path dir = access_.dir;
  // Redis 6 has a single file, and 6.0 may not tell its name.
  const std::string name = settings.try_emplace("appendfilename", "appendonly.aof").first->second;
  const bool has_parts = !settings["appenddirname"].empty();
  if (has_parts) access_.folder = dir / settings["appenddirname"];
  if (before_.number("aof_enabled") == 0) {
    access_.state = State::kOff;
  } else if (dir.empty()) {
    access_.state = State::kUnnamed;
  } else if (!has_parts && settings["aof-use-rdb-preamble"] != "yes") {
    access_.state = State::kNoPreamble;
  } else if (!(has_parts ? add_parts(files, name) : add(files, dir / name))) {
    access_.state = state_of(errno);
    access_.error = std::generic_category().message(errno);
  }
  sizes_.found = sizes_.found_base + files.size();
  sizes_.said_base = before_.number("aof_base_size");
  sizes_.said_before = before_.number("aof_current_size");
}

bool AofLook::add(JoinedFiles& files, const std::filesystem::path& path) {
  access_.file = path;
  return files.append(path);
}

bool AofLook::measure(const std::filesystem::path& path, struct stat& facts) {
  access_.file = path;
  return ::stat(path.c_str(), &facts) == 0;
}

bool AofLook::add_parts(JoinedFiles& files, const std::string& name) {
  const std::filesystem::path folder = access_.folder;
  JoinedFiles manifest;
  if (!add(manifest, folder / (name + ".manifest"))) return false;
  std::string text;
  try {
    text = manifest.last(kMiB);
  } catch (const Failure&) {
    errno = EIO;
    return false;
  }
  struct stat facts{};
  for (const std::string& each : aof_files_in(text, "b")) {
    if (!measure(folder / each, facts)) return false;
    sizes_.found_base += static_cast<std::uint64_t>(facts.st_size);
  }
  const std::int64_t started = unix_ms() / 1000 - kUptimeErrorSeconds -
                               static_cast<std::int64_t>(before_.number("uptime_in_seconds"));
  for (const std::string& each : appended_files_in(text)) {
    if (!add(files, folder / each) || !measure(folder / each, facts)) return false;
    sizes_.may_be_cut_at_load |= facts.st_mtime >= started && before_.number("aof_rewrites") == 0;
  }
  return true;
}

AofAccess AofLook::verdict(const InfoFields& after, std::uint64_t& cut_max) const {
  AofAccess access = access_;
  AofSizes sizes = sizes_;
  sizes.said_after = after.number("aof_current_size");
  sizes.cut_max = cut_max;
  if (access.is_readable() && !sizes.match()) access.state = State::kForeign;
  if (access.is_readable()) cut_max = std::min(cut_max, sizes.said_after - sizes.found);
  const bool is_missing = access.state == State::kAbsent || access.state == State::kForeign;
  if (is_missing && !keeps_files(before_, after)) access.state = State::kChanging;
  return access;
}

AppendedFiles open_appended(Redis& redis) {
  AofSettings settings;
  for (const char* name : kAofSettingNames) {
    const Reply reply = redis.reply_to({"CONFIG", "GET", name});
    if (reply.elements.size() == 2) settings[name] = reply.elements[1].text.value_or("");
  }
  for (int looks = 1;; ++looks) {
    JoinedFiles files;
    const AofLook look(redis.info(), settings, files);
    std::uint64_t cut_max = UINT64_MAX;
    AofAccess access = look.verdict(redis.info(), cut_max);
    if (access.is_readable()) return {std::move(access), std::move(files), look.bytes()};
    if (looks == kLooksMax || access.state != State::kChanging) return {std::move(access)};
  }
}

}  // namespace azimuth::merge
