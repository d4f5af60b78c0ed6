// Feeds arbitrary bytes to the check of RDB files. The verdict must not depend on how the bytes are
// split. With an end and a checksum added they must pass, but no longer once a bit has changed.
// The fields that are read from the file's start must survive being written again.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "conf/fnv.h"
#include "health/operations/snapshot_header.h"
#include "pieces.h"
#include "proxy/backup/rdb_check.h"
#include "session/crc64.h"

namespace azimuth::fuzz {
namespace {

struct RdbVerdict {
  std::string error;
  unsigned format = 0;
  std::uint64_t size = 0;  // 0 after an error

  friend bool operator==(const RdbVerdict&, const RdbVerdict&) = default;
};

RdbVerdict verdict_after(backup::RdbCheck& check, std::string error) {
  if (error.empty()) error = check.finish();
  return {error, check.format(), error.empty() ? check.size() : 0};
}

RdbVerdict rdb_verdict(const std::string& file, unsigned choice) {
  backup::RdbCheck whole, split;
  RdbVerdict verdict = verdict_after(whole, whole.feed(file));
  std::string error;
  const auto feed = [&](const char* bytes, std::size_t size) {
    error = split.feed({bytes, size});
    return size;
  };
  const auto more = [&] { return error.empty(); };
  feed_in_pieces(file, choice, more, feed);
  AGREE(verdict_after(split, error) == verdict);
  return verdict;
}

std::string with_rdb_end(std::string file) {
  file += '\xff';
  const std::uint64_t checksum = crc64(0, file);
  for (unsigned shift = 0; shift < 64; shift += 8) file += static_cast<char>(checksum >> shift);
  return file;
}

void check_rdb(const std::string& bytes) {
  constexpr std::size_t kHeaderBytes = 9, kDelimiterBytes = 40;
  constexpr unsigned kFirstFormatWithChecksum = 5;
  const auto choice = static_cast<unsigned>(fnv1a(bytes));
  const RdbVerdict verdict = rdb_verdict(bytes, choice);
  if (verdict.error.empty())
    AGREE(verdict.size == bytes.size() || verdict.size + kDelimiterBytes == bytes.size());
  if (verdict.format < kFirstFormatWithChecksum) return;

  std::string file = with_rdb_end(bytes);
  const RdbVerdict passed{"", verdict.format, file.size()};
  AGREE(rdb_verdict(file, choice) == passed);
  AGREE(rdb_verdict(file + std::string(kDelimiterBytes, 'a'), choice) == passed);

  char& damaged = file[kHeaderBytes + choice % (file.size() - kHeaderBytes)];
  damaged = static_cast<char>(damaged ^ (1 << (choice >> 29U)));
  AGREE(rdb_verdict(file, choice).size != file.size());
}

void check_snapshot_header(std::string_view bytes) {
  const Exact start(bytes.data(), fnv1a(bytes) % (bytes.size() + 1));
  const SnapshotHeader header = read_snapshot_header(bytes);
  const SnapshotHeader part = read_snapshot_header({start.begin(), start.size});
  AGREE((header.began_s || !part.began_s) && (header.offset || !part.offset));
  std::string again = "REDIS0009";
  const auto add = [&](const std::string& key, const std::string& value) {
    again += '\xfa';
    for (const std::string& text : {key, value}) again += static_cast<char>(text.size()) + text;
  };
  if (header.began_s) add("ctime", std::to_string(*header.began_s));
  add("repl-id", header.replid);
  if (header.offset) add("repl-offset", std::to_string(*header.offset));
  AGREE(read_snapshot_header(again) == header);
}

}  // namespace
}  // namespace azimuth::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  azimuth::fuzz::check_rdb({reinterpret_cast<const char*>(data), size});
  azimuth::fuzz::check_snapshot_header({reinterpret_cast<const char*>(data), size});
  return 0;
}
