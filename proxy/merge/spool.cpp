// Reads and writes the spool, a file in which a merge keeps a copy of the primary's replication
// stream.
#include "proxy/merge/spool.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "health/merge/command.h"
#include "health/merge/split.h"

namespace azimuth::merge {
namespace {

// The header fills one disk sector, so that a crash cannot leave it half overwritten.
constexpr std::size_t kSpoolHeaderBytes = 512;
constexpr std::size_t kSpoolChunkBytes = 256 * kKiB;

void note_fields(auto& visit, auto& notes) {
  visit(notes.first_db, notes.met, notes.finished);
  for (auto& count : notes.counts) visit(count);
}

}  // namespace

Spool::Spool(std::filesystem::path path, const std::vector<Fork>& forks, std::uint64_t fork)
    : path_(std::move(path)),
      file_(::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)),
      begin_(fork),
      end_(fork) {
  if (file_.fd < 0) cannot("use", path_);
  const std::uint64_t reach = read_header() ? reach_of(forks, replid_).value_or(0) : 0;
  if (reach <= begin_) notes_ = {};
  if (reach < notes_.met) notes_.met = 0;
  if (reach < notes_.finished) notes_.finished = 0;
  cut_at(std::clamp(reach, begin_, replay([](const Words&, std::uint64_t) {})));
  replid_ = forks.back().replid;
  set_notes(notes_);
}

bool Spool::read_header() {
  const std::string header = read_at(0, kSpoolHeaderBytes);
  Words record;
  parse_command(header, record);
  RecordReader reader(record);
  std::uint64_t begin = 0;
  reader(replid_, begin);
  note_fields(reader, notes_);
  return reader.ok() && begin == begin_;
}

void Spool::set_notes(const SpoolNotes& notes) {
  notes_ = notes;
  RecordWriter writer;
  writer(replid_, begin_);
  note_fields(writer, notes_);
  std::string header = encode(writer.record);
  header.resize(kSpoolHeaderBytes);
  write_at(0, header);
}

// Truncates the file at the replication offset `offset`. The truncation must be durable before the
// header names another primary. Otherwise a crash could leave the old primary's commands under the
// new replication id.
void Spool::cut_at(std::uint64_t offset) {
  end_ = offset;
  const std::uint64_t size = kSpoolHeaderBytes + end_ - begin_;
  if (std::filesystem::file_size(path_) <= size) return;
  if (::ftruncate(file_.fd, static_cast<off_t>(size)) != 0 || ::fdatasync(file_.fd) != 0)
    cannot("use", path_);
}

void Spool::append(std::string_view command) {
  unwritten_ += command;
  end_ += command.size();
  if (unwritten_.size() >= kSpoolChunkBytes) flush();
}

// The spool takes at most half of the free space, to leave room for the node's state and the
// conflict log.
void Spool::flush() {
  if (unwritten_.empty()) return;
  if (std::filesystem::space(path_).available < end_ - begin_) {
    throw Failure("too little disk space for " + path_.string());
  }
  write_at(kSpoolHeaderBytes + end_ - begin_ - unwritten_.size(), unwritten_);
  unwritten_.clear();
}

std::uint64_t Spool::replay(const TakeCommand& take) const {
  std::uint64_t offset = begin_;
  Words words;
  for (std::size_t wanted = kSpoolChunkBytes;;) {
    const std::string chunk = read_at(kSpoolHeaderBytes + offset - begin_, wanted);
    std::string_view rest = chunk;
    while (const std::size_t size = parse_command(rest, words)) {
      if (size == kMalformed) return offset;
      take(words, offset += size);
      rest.remove_prefix(size);
    }
    if (chunk.size() < wanted) return offset;
    check_size(rest.size());
    wanted = std::max(kSpoolChunkBytes, 2 * rest.size());
  }
}

std::string Spool::read_at(std::uint64_t place, std::size_t count) const {
  std::string bytes(count, '\0');
  const ssize_t size = ::pread(file_.fd, bytes.data(), count, static_cast<off_t>(place));
  if (size < 0) cannot("use", path_);
  bytes.resize(static_cast<std::size_t>(size));
  return bytes;
}

void Spool::write_at(std::uint64_t place, std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t size = ::pwrite(file_.fd, bytes.data(), bytes.size(), static_cast<off_t>(place));
    if (size <= 0) cannot("use", path_);
    bytes.remove_prefix(static_cast<std::size_t>(size));
    place += static_cast<std::uint64_t>(size);
  }
}

}  // namespace azimuth::merge
