#include "session/function_filter.h"

#include <array>
#include <charconv>
#include <cstdint>
#include <optional>

#include "session/checkpoint.h"
#include "session/crc64.h"
#include "session/reply_framer.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// A dump has an opcode and an RDB string for each library, then a version and a checksum
// (functionDumpCommand and rdbSaveRawString of Redis).
constexpr std::string_view kLibraryOpcode = "\xf5";
constexpr char kCompressedString = '\xc3';
constexpr std::size_t kDumpVersionBytes = 2, kDumpChecksumBytes = 8;
constexpr std::size_t kLibraryHeadBytes = 64;  // enough for the line that names the library

// Consumes one byte. Returns 0 if `bytes` is empty.
std::size_t take_dump_byte(std::string_view& bytes) {
  if (bytes.empty()) return 0;
  const auto byte = static_cast<unsigned char>(bytes.front());
  bytes.remove_prefix(1);
  return byte;
}

// Consumes an RDB length. Returns SIZE_MAX for the 64-bit and special encodings, which no library
// needs.
std::size_t take_rdb_length(std::string_view& bytes) {
  const std::size_t first = take_dump_byte(bytes);
  if (first > 0x80) return SIZE_MAX;
  std::size_t length = first & 0x3FU;
  for (std::size_t more = first == 0x80 ? 4 : first >> 6U; more != 0; --more)
    length = length << 8U | take_dump_byte(bytes);
  return length;
}

// Unpacks the beginning of an LZF block, which consists of literal runs and back references.
std::string lzf_head(std::string_view packed) {
  std::string head;
  while (!packed.empty() && head.size() < kLibraryHeadBytes) {
    const std::size_t control = take_dump_byte(packed);
    std::size_t length = control >> 5U;
    if (length == 0) {
      const std::string_view literal = packed.substr(0, control + 1);
      head += literal;
      packed.remove_prefix(literal.size());
      continue;
    }
    if (length == 7) length += take_dump_byte(packed);
    const std::size_t distance = ((control & 0x1FU) << 8U | take_dump_byte(packed)) + 1;
    if (distance > head.size()) break;
    for (length += 2; length != 0; --length) head += head[head.size() - distance];
  }
  return head;
}

// Consumes the next library of a dump from `bytes`, and returns the beginning of its source code.
// Returns nullopt if `bytes` does not begin with a library.
std::optional<std::string> take_library(std::string_view& bytes) {
  if (!bytes.starts_with(kLibraryOpcode)) return std::nullopt;
  bytes.remove_prefix(kLibraryOpcode.size());
  const bool compressed = bytes.starts_with(kCompressedString);
  if (compressed) bytes.remove_prefix(1);
  const std::size_t size = take_rdb_length(bytes);
  if (compressed) take_rdb_length(bytes);  // skip the uncompressed size
  if (size > bytes.size()) return std::nullopt;
  const std::string_view code = bytes.substr(0, size);
  bytes.remove_prefix(size);
  return compressed ? lzf_head(code) : std::string(code.substr(0, kLibraryHeadBytes));
}

std::string dump_checksum(std::string_view bytes) {
  std::string checksum;
  for (std::uint64_t crc = crc64(0, bytes); checksum.size() < kDumpChecksumBytes; crc >>= 8U)
    checksum += static_cast<char>(crc & 0xFFU);
  return checksum;
}

// Subtracts one from the number behind the first `label` at or after the index `from`.
void count_one_less(std::string& text, std::size_t from, std::string_view label) {
  const std::size_t found = text.find(label, from);
  if (found == text.npos) return;
  const std::size_t at = found + label.size();
  std::uint64_t count = 0;
  std::from_chars(text.data() + at, text.data() + text.size(), count);
  if (count != 0) text.replace(at, std::to_string(count).size(), std::to_string(count - 1));
}

}  // namespace

std::string libraries_without_checkpoint(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement all;
  if (!reader.next(all) || all.null) return std::string(reply);
  if (all.type == '$') return bulk_reply(dump_without_checkpoint(all.text));
  const std::string_view libraries = reader.rest();
  for (std::string_view each = libraries; reader.skip(); each = reader.rest()) {
    ReplyElement fields, label, name;
    if (!ReplyReader(each).read(fields, label, name) || name.text != kCheckpointLibrary) continue;
    std::string out;
    append_array(out, all.children - 1);
    return out.append(libraries.substr(0, libraries.size() - each.size())).append(reader.rest());
  }
  return std::string(reply);
}

std::string dump_without_checkpoint(std::string_view payload) {
  if (payload.size() < kDumpVersionBytes + kDumpChecksumBytes) return std::string(payload);
  const std::string_view checked = payload.substr(0, payload.size() - kDumpChecksumBytes);
  const std::string_view libraries = checked.substr(0, checked.size() - kDumpVersionBytes);
  for (std::string_view rest = libraries; !rest.empty();) {
    const std::size_t begin = libraries.size() - rest.size();
    const std::optional<std::string> head = take_library(rest);
    if (!head) break;
    if (!is_about_checkpoint(std::array<std::string_view, 3>{"function", "load", *head})) continue;
    if (!payload.ends_with(dump_checksum(checked))) break;
    std::string out(checked.substr(0, begin));
    out += checked.substr(libraries.size() - rest.size());
    return out + dump_checksum(out);
  }
  return std::string(payload);
}

std::string stats_without_checkpoint(std::string_view reply) {
  std::string out(reply);
  // Search for the Lua engine's section from the end of the reply. The reply begins with the
  // arguments of any running function, and those could contain the same text.
  const std::size_t engine = out.rfind("\r\nLUA\r\n");
  count_one_less(out, engine, "\nlibraries_count\r\n:");
  count_one_less(out, engine, "\nfunctions_count\r\n:");
  return out;
}

std::string info_without_checkpoint(std::string_view info) {
  std::string out(info);
  count_one_less(out, 0, "\nnumber_of_functions:");
  count_one_less(out, 0, "\nnumber_of_libraries:");
  return out;
}

}  // namespace azimuth
