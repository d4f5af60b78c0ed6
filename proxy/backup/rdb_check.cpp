#include "proxy/backup/rdb_check.h"

#include <endian.h>

#include <algorithm>
#include <cstring>

#include "health/base/numbers.h"
#include "session/crc64.h"

namespace azimuth::backup {
namespace {

constexpr std::size_t kHeaderBytes = 9, kChecksumBytes = 8, kEofDelimiterBytes = 40;
constexpr std::size_t kTailBytes = 1 + kChecksumBytes + kEofDelimiterBytes;
constexpr char kEndOfFile = '\xff';
constexpr std::string_view kFirstAofCommand = "*2\r\n$6\r\nSELECT\r\n";
constexpr unsigned kFirstFormatWithChecksum = 5;

std::uint64_t little_endian(const char* bytes) {
  std::uint64_t number = 0;
  std::memcpy(&number, bytes, sizeof number);
  return le64toh(number);
}

// Returns the RDB version in `header`, or 0 if it is not the header of an RDB file.
unsigned format_of(std::string_view header) {
  for (const std::string_view name : {"REDIS", "VALKEY"}) {
    unsigned format = 0;
    if (header.starts_with(name) && read_number(header.substr(name.size()), format)) return format;
  }
  return 0;
}

// Whether `bytes` hold the place where an AOF's RDB preamble ends and its commands begin.
bool has_preamble_end(std::string_view bytes) {
  for (std::size_t at = kChecksumBytes;
       (at = bytes.find(kFirstAofCommand, at + 1)) != bytes.npos;) {
    if (bytes[at - kChecksumBytes - 1] == kEndOfFile) return true;
  }
  return false;
}

std::string why_no_aof() {
  return std::string("the file is not an RDB file, but an append-only file (AOF): ") + kAofAdvice;
}

std::string why_no_rdb(std::string_view header) {
  if (header.empty()) return "the file is empty";
  if (header.starts_with("\x1f\x8b") || header.starts_with("\x28\xb5\x2f\xfd")) {
    return "the file is compressed: unpack it into a pipe, and restore from -";
  }
  if (header.starts_with(kValkeyEnvelope)) {
    return "the file is compressed by Valkey's `rdbcompression lz4`: start a temporary "
           "valkey-server with `--rdbcompression yes` on a copy, send SAVE, and restore the "
           "dump.rdb that it writes";
  }
  // An AOF begins with a command or a timestamp, and an AOF manifest begins with "file ".
  for (const std::string_view start : {"*", "#TS:", "file "}) {
    if (header.starts_with(start)) return why_no_aof();
  }
  return "the file is not an RDB file: it does not begin with REDIS or VALKEY and a version";
}

}  // namespace

std::string RdbCheck::feed(std::string_view bytes) {
  size_ += bytes.size();
  header_ += bytes.substr(0, kHeaderBytes - header_.size());
  tail_ += bytes;
  has_commands_ = has_commands_ || has_preamble_end(tail_);
  const std::size_t settled = tail_.size() - std::min(tail_.size(), kTailBytes);
  crc_ = crc64(crc_, std::string_view(tail_).substr(0, settled));
  tail_.erase(0, settled);
  if (header_.size() < kHeaderBytes) return {};
  format_ = format_of(header_);
  return format_ == 0 ? why_no_rdb(header_) : std::string();
}

std::string RdbCheck::finish() {
  if (format_ == 0) return why_no_rdb(header_);
  if (ends_at(tail_.size())) return {};
  if (tail_.size() == kTailBytes && ends_at(kTailBytes - kEofDelimiterBytes)) {
    size_ -= kEofDelimiterBytes;
    return {};
  }
  if (has_commands_) return why_no_aof();
  return "the file is cut short or damaged: its " + std::to_string(size_) +
         " bytes do not end with their checksum";
}

// Returns true if the first `end` bytes of `tail_` finish with RDB's EOF opcode and a valid
// checksum. A checksum of 0 is accepted, because Redis writes it under `rdbchecksum no`.
bool RdbCheck::ends_at(std::size_t end) const {
  if (format_ < kFirstFormatWithChecksum) return tail_[end - 1] == kEndOfFile;
  if (end <= kChecksumBytes) return false;
  const std::string_view body = std::string_view(tail_).substr(0, end - kChecksumBytes);
  const std::uint64_t checksum = little_endian(tail_.data() + body.size());
  return body.back() == kEndOfFile && (checksum == 0 || checksum == crc64(crc_, body));
}

}  // namespace azimuth::backup
