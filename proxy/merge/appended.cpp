#include "proxy/merge/appended.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "health/operations/torn_aof.h"

namespace azimuth::merge {
namespace {

std::string end_of_file(const std::filesystem::path& path) {
  std::error_code error;
  const std::uintmax_t size = std::filesystem::file_size(path, error);
  if (error) return {};
  std::string bytes(std::min<std::uintmax_t>(size, kMiB), '\0');
  std::ifstream file(path, std::ios::binary);
  file.seekg(static_cast<std::streamoff>(size - bytes.size()));
  return file.read(bytes.data(), std::ssize(bytes)) ? bytes : std::string();
}

}  // namespace

std::string last_appended(Redis& redis) {
  const auto setting = [&](const char* name) {
    const Reply reply = redis.reply_to({"CONFIG", "GET", name});
    return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
  };
  const std::filesystem::path dir = setting("dir");
  const std::string folder = setting("appenddirname"), name = setting("appendfilename");
  if (folder.empty()) return end_of_file(dir / name);  // Redis 6 has a single file
  const auto files = appended_files_in(end_of_file(dir / folder / (name + ".manifest")));
  return files.empty() ? "" : end_of_file(dir / folder / files.back());
}

}  // namespace azimuth::merge
