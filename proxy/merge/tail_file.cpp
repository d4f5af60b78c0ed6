#include "proxy/merge/tail_file.h"

#include <map>
#include <system_error>
#include <utility>

#include "conf/units.h"
#include "health/merge/command.h"

namespace azimuth::merge {
namespace {

constexpr int kOldestVersion = 2;
constexpr std::uint64_t kTailFileBytesMax = 512 * kMiB;
constexpr std::size_t kChunkBytes = 128 * kKiB;

std::string format_of(int version) { return "azimuth tail " + std::to_string(version); }

void header_fields(auto& visit, auto& header) {
  auto& split = header.split;
  visit(split.epoch, split.replid, split.begin, split.end, split.shared_replid, split.fork,
        split.evidence, split.shared_end, header.history, header.timed);
}

const std::filesystem::path& removed(const std::filesystem::path& path) {
  std::error_code ignored;
  std::filesystem::remove(path, ignored);
  return path;
}

}  // namespace

std::filesystem::path tail_path(const std::filesystem::path& data_dir, const Split& split) {
  return data_dir / ("merge-" + split.id() + ".tail");
}

std::filesystem::path spare_snapshot_path(std::filesystem::path tail) {
  return tail.replace_extension(".spare");
}

std::vector<std::filesystem::path> merge_files(const std::filesystem::path& data_dir,
                                               std::string_view ending) {
  std::multimap<std::filesystem::file_time_type, std::filesystem::path> by_time;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(data_dir, ignored)) {
    const std::string name = entry.path().filename();
    if (!name.starts_with("merge-") || !name.ends_with(ending)) continue;
    by_time.emplace(entry.last_write_time(ignored), entry.path());
  }
  std::vector<std::filesystem::path> paths;
  paths.reserve(by_time.size());
  for (const auto& [time, path] : by_time) paths.push_back(path);
  return paths;
}

std::vector<std::filesystem::path> pending_tails(const std::filesystem::path& data_dir) {
  return merge_files(data_dir, ".tail");
}

// --- writing -------------------------------------------------------------------------------------

TailWriter::TailWriter(const std::filesystem::path& data_dir, const TailHeader& header)
    : path_(tail_path(data_dir, header.split)),
      draft_(data_dir / "merge.draft"),
      file_(removed(draft_)),
      zstd_(ZSTD_createCCtx(), ZSTD_freeCCtx),
      chunk_(kChunkBytes, '\0') {
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_compressionLevel, 1);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_checksumFlag, 1);
  RecordWriter writer;
  writer(format_of(kRecordVersion));
  header_fields(writer, header);
  writer(header.has_deletions, header.formerly_compared, header.doubtful_units,
         header.is_exact_aof);
  compress(encode(writer.record), ZSTD_e_continue);
}

TailWriter::~TailWriter() { removed(draft_); }

void TailWriter::add(std::string_view records) {
  compress(records, ZSTD_e_continue);
  if (file_.size() <= kTailFileBytesMax) return;
  throw LastingFailure("the values of the unreplicated writes take more than " +
                       size_text(kTailFileBytesMax) + " on disk");
}

void TailWriter::commit() {
  compress("", ZSTD_e_end);
  file_.rename(path_);
}

void TailWriter::compress(std::string_view bytes, ZSTD_EndDirective directive) {
  ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
  for (bool more = true; more;) {
    ZSTD_outBuffer out{chunk_.data(), chunk_.size(), 0};
    const std::size_t left = ZSTD_compressStream2(zstd_.get(), &out, &in, directive);
    if (ZSTD_isError(left) != 0) throw Failure(ZSTD_getErrorName(left));
    file_.append({chunk_.data(), out.pos});
    more = directive == ZSTD_e_end ? left != 0 : in.pos < in.size;
  }
}

// --- reading -------------------------------------------------------------------------------------

TailReader::TailReader(const std::filesystem::path& path)
    : path_(path), file_(path, std::ios::binary), zstd_(ZSTD_createDCtx(), ZSTD_freeDCtx) {
  if (!file_) throw Failure("cannot open " + path_.string());
  if (!read_record()) fail();
  RecordReader reader(record_);
  std::string format;
  reader(format);
  header_fields(reader, header_);
  if (!reader.at_end()) reader(header_.has_deletions);  // release 0.5.0 lacks this field
  if (!reader.at_end())                                 // and 0.6.0 lacks these
    reader(header_.formerly_compared, header_.doubtful_units, header_.is_exact_aof);
  while (version_ >= kOldestVersion && format != format_of(version_)) --version_;
  if (!reader.ok() || version_ < kOldestVersion) fail();
}

std::optional<Change> TailReader::next() {
  if (!read_record()) return std::nullopt;
  std::optional<Change> change = change_from(record_, version_);
  if (!change) fail();
  return change;
}

bool TailReader::read_record() {
  while (!ended_ || used_ < plain_.size()) {
    const std::size_t size = parse_command(std::string_view(plain_).substr(used_), record_);
    if (size == kMalformed || (size == 0 && ended_)) fail();
    used_ += size;
    if (size != 0) return true;
    // Double the buffered data before parsing again, so that a long record takes linear time.
    plain_.erase(0, std::exchange(used_, 0));
    for (const std::size_t had = plain_.size(); !ended_ && plain_.size() <= 2 * had;) decompress();
  }
  return false;
}

void TailReader::decompress() {
  if (packed_.empty()) {
    packed_.resize(kChunkBytes);
    packed_.resize(static_cast<std::size_t>(file_.read(packed_.data(), kChunkBytes).gcount()));
  }
  const std::size_t had = plain_.size();
  plain_.resize(had + kChunkBytes);
  ZSTD_inBuffer in{packed_.data(), packed_.size(), 0};
  ZSTD_outBuffer out{plain_.data(), plain_.size(), had};
  const std::size_t left = ZSTD_decompressStream(zstd_.get(), &out, &in);
  ended_ = left == 0;
  const bool stuck = !ended_ && in.pos == 0 && out.pos == had;
  if (ZSTD_isError(left) != 0 || stuck) fail();
  plain_.resize(out.pos);
  packed_.erase(0, in.pos);
}

void TailReader::fail() const {
  throw DamagedFile(path_.string() + " is damaged, or was written by a later release");
}

}  // namespace azimuth::merge
