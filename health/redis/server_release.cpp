#include "health/redis/server_release.h"

#include <array>
#include <utility>

#include "health/base/numbers.h"

namespace azimuth {

namespace {

constexpr std::string_view kWorksWith = "azimuth works with Redis 6.0 or newer, and Valkey";

struct Format {
  unsigned major, minor, number;
};
// Each row gives a release (major, minor), and the RDB version that is used from that release on.
// No row needs to be added, because a release after the last row is asked for its RDB version.
constexpr std::array<Format, 6> kOfRedis = {
    {{6, 0, 9}, {7, 0, 10}, {7, 2, 11}, {7, 4, 12}, {8, 6, 13}, {8, 8, 14}}};
constexpr std::array<Format, 3> kOfValkey = {{{7, 2, 11}, {9, 0, 80}, {9, 2, 81}}};
// After RDB version 11, Valkey continued at 80 and Redis at 12. Neither loads the other's newer
// formats.
constexpr unsigned kFirstOfValkey = 80;
constexpr unsigned kLastCommon = 11;

template <std::size_t N>
unsigned format_in(const std::array<Format, N>& formats, const ServerRelease& release) {
  unsigned number = 0;
  for (const Format& from : formats) {
    if (std::pair(release.major, release.minor) >= std::pair(from.major, from.minor))
      number = from.number;
  }
  return number;
}

}  // namespace

ServerRelease server_release(std::string_view redis_version, std::string_view server_name,
                             std::string_view valkey_version) {
  using Kind = ServerRelease::Kind;
  ServerRelease release;
  std::string_view version = redis_version, name = "Redis";
  release.kind = Kind::kRedis;
  if (!valkey_version.empty()) {
    release.kind = Kind::kValkey;
    version = valkey_version;
    name = "Valkey";
  } else if (!server_name.empty() && server_name != "redis") {
    release.kind = Kind::kOther;
    name = server_name;
  }
  if (version.empty()) return {};
  release.major = static_cast<unsigned>(leading_number(version));
  const std::size_t dot = version.find('.');
  if (dot != std::string_view::npos) {
    release.minor = static_cast<unsigned>(leading_number(version.substr(dot + 1)));
  }
  // A version that is not a number, such as Dragonfly's "df-1.2", means another product.
  if (release.major == 0) release.kind = Kind::kOther;
  release.text = std::string(name) + " " + std::string(version);
  return release;
}

std::string why_unsupported(const ServerRelease& release) {
  const std::string works_with = ": " + std::string(kWorksWith);
  if (release.kind == ServerRelease::Kind::kOther) {
    return "it is " + release.text + ", which azimuth does not know" + works_with;
  }
  const bool old = release.kind == ServerRelease::Kind::kRedis && release.major < 6;
  return old ? release.text + " is too old" + works_with : std::string();
}

bool has_reset(const ServerRelease& release) {
  return release.kind != ServerRelease::Kind::kRedis ||
         std::pair(release.major, release.minor) >= std::pair(6U, 2U);
}

std::string_view repl_compression_off(const ServerRelease& release) {
  const std::pair version(release.major, release.minor);
  if (release.kind == ServerRelease::Kind::kRedis && version > std::pair(8U, 8U)) return "0";
  if (release.kind == ServerRelease::Kind::kValkey && version > std::pair(9U, 1U)) return "no";
  return {};
}

unsigned least_copy_format(const ServerRelease& release) {
  if (release.kind == ServerRelease::Kind::kRedis) return format_in(kOfRedis, release);
  return release.kind == ServerRelease::Kind::kValkey ? format_in(kOfValkey, release) : 0;
}

unsigned copy_format(const ServerRelease& release) {
  if (release.format != 0) return release.format;
  const auto last =
      release.kind == ServerRelease::Kind::kRedis ? kOfRedis.back() : kOfValkey.back();
  const bool newer = std::pair(release.major, release.minor) > std::pair(last.major, last.minor);
  return newer ? 0 : least_copy_format(release);
}

bool loads_copy(unsigned to, unsigned of) {
  if (to == 0 || of == 0) return true;
  const bool parted = to >= kFirstOfValkey && of > kLastCommon && of < kFirstOfValkey;
  return of <= to && !parted;
}

bool can_copy(unsigned from, unsigned to) {
  return loads_copy(to, from >= kFirstOfValkey ? kLastCommon : from);
}

bool can_copy(const ServerRelease& from, const ServerRelease& to) {
  const unsigned writes = copy_format(from), loads = copy_format(to);
  if (writes != 0 && loads != 0) return can_copy(writes, loads);
  // Any minor release of Redis may bring a new format, and Redis writes only its newest.
  if (from.kind == ServerRelease::Kind::kRedis && to.kind == from.kind)
    return std::pair(from.major, from.minor) <= std::pair(to.major, to.minor);
  return can_copy(least_copy_format(from), least_copy_format(to));
}

ServerRelease with_format(ServerRelease release, unsigned format) {
  release.format = format;
  return release;
}

}  // namespace azimuth
