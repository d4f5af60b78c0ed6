// Feeds arbitrary bytes to the search for an AOF's torn end, and to the reader of its manifest. A
// cut is final, and is found by reading the file a few times at most. Whole commands that a power
// cut tears are cut back to the last whole write.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/fnv.h"
#include "conf/letters.h"
#include "conf/limits.h"
#include "health/config/redis_conf.h"
#include "health/merge/command.h"
#include "health/operations/torn_aof.h"
#include "pieces.h"

namespace azimuth::fuzz {
namespace {

constexpr std::size_t kAofReadBytes = 64 * kKiB;  // the size of the blocks in torn_aof.cpp

// Files of several blocks slow the search down, so only one input in 16 is tried in them.
bool takes_long_files(std::size_t choice) { return (choice >> 24U) % 16 == 0; }

// A read ends before the offset `bad`, as at a bad sector.
std::size_t kept_of(std::string_view file, bool drops_writes, std::size_t bad = SIZE_MAX) {
  std::size_t total = 0;
  const ReadAt read = [&](std::uint64_t offset, std::size_t bytes) {
    total += bytes;
    AGREE(offset + bytes <= file.size() && total <= 6 * file.size());
    return std::string(file.substr(offset, bad < offset ? bytes : std::min(bytes, bad - offset)));
  };
  const std::uint64_t kept = aof_bytes_to_keep(file.size(), read, drops_writes);
  AGREE(kept <= file.size());
  return kept;
}

void check_any_aof(std::string_view file, std::size_t choice) {
  const std::size_t writes = kept_of(file, true), nonzero = kept_of(file, false);
  AGREE(writes <= nonzero && file.find_first_not_of('\0', nonzero) == file.npos);
  AGREE(kept_of(file.substr(0, writes), true) == writes);
  AGREE(kept_of(file.substr(0, nonzero), false) == nonzero);
  AGREE(kept_of(file, true, choice % (file.size() + 1)) >= writes);
  if (writes == file.size()) return;
  // Redis appends to what was kept, and the power fails again.
  const std::string longer = std::string(file.substr(0, writes)) + merge::encode({"INCR", "n"});
  AGREE(kept_of(longer + "*2\r\n$4" + '\0', true) == longer.size());
}

// The end of a block may fall anywhere in the file.
void check_aof_blocks(const std::string& file, std::size_t choice) {
  const auto cut_after = [&](std::size_t value_bytes) {
    const std::string longer = merge::encode({"SET", "k", std::string(value_bytes, 'v')}) + file;
    return longer.size() - kept_of(longer, true);
  };
  if (file.size() > kAofReadBytes / 2 || !takes_long_files(choice)) return;
  AGREE(cut_after(1) == cut_after(kAofReadBytes - choice % (file.size() + 64)));
}

// Another parser finds the commands at the beginning of `bytes`, and the power fails among them.
void check_power_cut(std::string_view bytes, std::size_t choice) {
  const std::size_t cut = choice % (bytes.size() + 1);
  std::string file;
  std::size_t whole = 0;
  bool in_multi = false;
  for (merge::Words words; file.size() < cut;) {
    const std::size_t size = merge::parse_command(bytes, words);
    if (size == 0 || size == merge::kMalformed) return;
    // No command's name holds other bytes than letters.
    const auto is_letter = [](char c) { return (c | ' ') >= 'a' && (c | ' ') <= 'z'; };
    if (words[0].size() > 64 || !std::ranges::all_of(words[0], is_letter)) return;
    if (words.size() == 1 && equal_ignoring_case(words[0], in_multi ? "exec" : "multi"))
      in_multi = !in_multi;
    file += merge::encode({words.begin(), words.end()});
    bytes.remove_prefix(size);
    if (!in_multi && file.size() <= cut) whole = file.size();
  }
  file.resize(cut);
  // Without zeros, an end that looks like a whole command is left to Redis.
  const std::size_t kept = kept_of(file, true);
  AGREE(kept == whole || (kept == cut && file.ends_with("\r\n")));
  file.resize(cut + 1 + (choice >> 32U) % (takes_long_files(choice) ? 2 * kAofReadBytes : 16));
  AGREE(kept_of(file, true) == whole);
}

void check_manifest(std::string_view manifest) {
  const std::vector<std::string> names = appended_files_in(manifest);
  std::string again;
  for (const std::string& name : names) {
    AGREE(!name.empty() && name.find('/') == name.npos);
    again += directive_text({"file", name, "seq", "1", "type", "i"}) + "\n";
  }
  AGREE(appended_files_in(again) == names);
}

}  // namespace
}  // namespace azimuth::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const std::uint64_t choice = azimuth::fnv1a(bytes);
  azimuth::fuzz::check_any_aof(bytes, choice);
  azimuth::fuzz::check_aof_blocks(bytes, choice);
  for (std::size_t cut = 0; cut < size; cut += 1 + size / 16)
    azimuth::fuzz::check_power_cut(bytes, choice + cut);
  azimuth::fuzz::check_manifest(bytes);
  return 0;
}
