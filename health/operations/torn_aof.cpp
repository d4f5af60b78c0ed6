#include "health/operations/torn_aof.h"

#include <algorithm>
#include <optional>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/config/redis_conf.h"

namespace azimuth {
namespace {

constexpr std::size_t kAofBlockBytes = 64 * kKiB;
constexpr std::size_t kAofLineBytesMax = 1024;
// Only Redis 6 appends commands to a file that begins with an RDB preamble. So only its RDB
// version, 9, needs to be parsed.
constexpr std::string_view kPreambleHead = "REDIS0009";
constexpr std::uint8_t kPreambleEnd = 255;
constexpr std::size_t kPreambleChecksumBytes = 8;

// Reads a range of a file sequentially. After the first failure, good() stays false and further
// reads do nothing.
class AofCursor {
 public:
  AofCursor(const ReadAt& read, std::uint64_t from, std::uint64_t to)
      : read_(read), at_(from), end_(to) {}

  std::uint64_t at() const { return at_; }
  bool good() const { return state_ == State::kGood; }
  bool ran_out() const { return state_ == State::kRanOut; }
  void require(bool holds) {
    if (good() && !holds) state_ = State::kBad;
  }

  void skip(std::uint64_t bytes) {
    if (good() && bytes > end_ - at_) state_ = State::kRanOut;
    if (good()) at_ += bytes;
  }

  // Returns the next byte, or 0 after a failure.
  std::uint8_t byte() {
    const std::uint64_t offset = at_;
    skip(1);
    if (good() && offset - block_at_ >= block_.size()) {
      block_at_ = offset;
      block_ = read_(offset, std::min<std::uint64_t>(kAofBlockBytes, end_ - offset));
      require(!block_.empty());
    }
    return good() ? static_cast<std::uint8_t>(block_[offset - block_at_]) : 0;
  }

 private:
  enum class State : std::uint8_t { kGood, kRanOut, kBad };

  const ReadAt& read_;
  std::uint64_t at_, end_, block_at_ = 0;
  std::string block_;
  State state_ = State::kGood;
};

// --- the RDB part
// The RDB preamble must be parsed to find its end. Its checksum may end in zeros, or be all zeros,
// and those must not be mistaken for the zeros that a power cut leaves.

std::uint64_t rdb_length(AofCursor& in, std::uint8_t first) {
  in.require(first <= 0x81);
  std::uint64_t length = first < 0x80 ? first & 0x3f : 0;
  int more = first < 0x80 ? first >> 6 : first == 0x80 ? 4 : 8;
  for (; more > 0; --more) length = length << 8 | in.byte();
  return length;
}

std::uint64_t rdb_length(AofCursor& in) { return rdb_length(in, in.byte()); }

void skip_rdb_string(AofCursor& in) {
  constexpr std::uint8_t kInteger = 0xc0, kCompressed = 0xc3;
  const std::uint8_t first = in.byte();
  if (first >= kInteger && first < kCompressed) return in.skip(1U << (first - kInteger));
  if (first != kCompressed) return in.skip(rdb_length(in, first));
  const std::uint64_t bytes = rdb_length(in);
  rdb_length(in);
  in.skip(bytes);
}

// Returns the layout of the fields that follow an RDB type or opcode, or "" if it is unknown. `s`
// is a string, `n` a number, `m` a module's data, and a digit is that many raw bytes. Brackets
// stand for a count followed by that many repetitions, so "s(ss)" is a key and a list of pairs.
// Each nesting depth has its own kind of bracket.
std::string_view rdb_fields(std::uint8_t type) {
  // clang-format off
  switch (type) {
    case 0: case 9: case 10: case 11: case 12: case 13: return "ss";  // a string or a packed value
    case 1: case 2: case 14: return "s(s)";                           // list, set, quicklist
    case 4: return "s(ss)";                                           // hash
    case 5: return "s(s8)";                                           // sorted set
    case 7: return "snm";                                             // a module's value
    case 15: return "s(ss)nnn(snn[888n][s8{88}])";                    // stream, with its groups
    case 247: return "nm";                                            // a module's own data
    case 248: case 254: return "n";                                   // idle time, database
    case 249: return "1";  // LFU counter
    case 250: return "ss";                                            // auxiliary field
    case 251: return "nn";  // hash table sizes
    case 252: return "8";                                             // expiry
    default: return "";
  }
  // clang-format on
}

void skip_rdb_fields(AofCursor& in, std::string_view fields) {
  constexpr std::string_view kOpening = "([{", kClosing = ")]}";
  // The layouts for the module opcodes 1 to 5. Opcode 0 ends a module's data.
  constexpr std::string_view kModuleFields = "nn48s";
  for (std::size_t i = 0; i < fields.size(); ++i) {
    if (fields[i] == 's') {
      skip_rdb_string(in);
    } else if (fields[i] == 'n') {
      rdb_length(in);
    } else if (fields[i] == 'm') {
      while (const std::uint8_t opcode = in.byte()) {
        in.require(opcode <= kModuleFields.size());
        if (in.good()) skip_rdb_fields(in, kModuleFields.substr(opcode - 1U, 1));
      }
    } else if (const std::size_t depth = kOpening.find(fields[i]); depth != kOpening.npos) {
      const std::size_t first = i + 1;
      i = fields.find(kClosing[depth], first);
      for (std::uint64_t count = rdb_length(in); count > 0 && in.good(); --count)
        skip_rdb_fields(in, fields.substr(first, i - first));
    } else {
      in.skip(static_cast<std::uint64_t>(fields[i] - '0'));
    }
  }
}

// Returns the offset at which the RDB part ends, or nullopt if that part is damaged.
std::optional<std::uint64_t> end_of_preamble(std::uint64_t bytes, const ReadAt& read) {
  AofCursor in(read, kPreambleHead.size(), bytes);
  for (std::uint8_t type = in.byte(); in.good() && type != kPreambleEnd; type = in.byte()) {
    in.require(!rdb_fields(type).empty());
    skip_rdb_fields(in, rdb_fields(type));
  }
  in.skip(kPreambleChecksumBytes);
  return in.good() ? std::optional(in.at()) : std::nullopt;
}

// --- the commands

std::string aof_line(AofCursor& in) {
  std::string line;
  for (std::uint8_t c = in.byte(); in.good() && c != '\r'; c = in.byte()) {
    line += static_cast<char>(c);
    in.require(c != 0 && line.size() <= kAofLineBytesMax);
  }
  in.require(in.byte() == '\n');
  return line;
}

std::uint64_t aof_number(AofCursor& in) {
  std::uint64_t number = 0;
  in.require(read_number(aof_line(in), number));
  return number;
}

// Skips a command, or an annotation such as a timestamp. Returns the command's name if it has no
// arguments, like MULTI and EXEC.
std::string skip_aof_entry(AofCursor& in) {
  const std::uint8_t kind = in.byte();
  if (kind == '#') return "#" + aof_line(in);
  in.require(kind == '*');
  const std::uint64_t words = aof_number(in);
  in.require(words > 0);
  for (std::uint64_t i = 0; i < words && in.good(); ++i) {
    in.require(in.byte() == '$');
    const std::uint64_t bytes = aof_number(in);
    if (words == 1) return aof_line(in);
    in.skip(bytes);
    in.require(in.byte() == '\r' && in.byte() == '\n');
  }
  return {};
}

// Returns the offset just after the last complete command or transaction. Returns nullopt if the
// commands are malformed rather than merely cut short.
std::optional<std::uint64_t> end_of_writes(AofCursor in) {
  std::uint64_t end = in.at();
  for (bool in_multi = false; in.good();) {
    if (!in_multi) end = in.at();
    const std::string name = skip_aof_entry(in);
    in_multi = in_multi ? !equal_ignoring_case(name, "exec") : equal_ignoring_case(name, "multi");
  }
  return in.ran_out() ? std::optional(end) : std::nullopt;
}

// Whether the file seems to have no torn end. Only the last block is checked, so that most starts
// need not read the whole file. This misses an unfinished MULTI that consists of complete commands,
// but Redis handles that case itself.
bool looks_whole(std::uint64_t bytes, const ReadAt& read, bool has_preamble) {
  const std::size_t wanted = std::min<std::uint64_t>(bytes, kAofBlockBytes);
  const std::string last = read(bytes - wanted, wanted);
  if (last.empty() || last.size() < wanted) return true;
  if (has_preamble && last.back() != 0 &&
      static_cast<std::uint8_t>(last[wanted - kPreambleChecksumBytes - 1]) == kPreambleEnd)
    return true;
  const std::size_t line = last.rfind("\n*");
  if (line == last.npos) return false;
  AofCursor in(read, bytes - wanted + line + 1, bytes);
  skip_aof_entry(in);
  return in.good() && in.at() == bytes;
}

std::uint64_t start_of_zeros(std::uint64_t from, std::uint64_t end, const ReadAt& read) {
  while (end > from) {
    const std::size_t wanted = std::min<std::uint64_t>(end - from, kAofBlockBytes);
    const std::string block = read(end - wanted, wanted);
    if (block.size() < wanted) break;
    end -= wanted;
    if (const std::size_t last = block.find_last_not_of('\0'); last != block.npos)
      return end + last + 1;
  }
  return end;
}

}  // namespace

// A preamble with an RDB version other than 9 is not recognized, and then fails to parse as
// commands. That is fine: such a file is left unchanged.
std::uint64_t aof_bytes_to_keep(std::uint64_t bytes, const ReadAt& read, bool drops_writes) {
  const bool has_preamble =
      bytes >= kPreambleHead.size() && read(0, kPreambleHead.size()) == kPreambleHead;
  if (looks_whole(bytes, read, has_preamble)) return bytes;
  const std::optional<std::uint64_t> begin = has_preamble ? end_of_preamble(bytes, read) : 0;
  if (!begin) return bytes;
  const std::uint64_t zeros = start_of_zeros(*begin, bytes, read);
  const std::optional<std::uint64_t> whole = end_of_writes({read, *begin, zeros});
  if (!whole) return bytes;
  return drops_writes ? *whole : zeros;
}

// Each manifest line has key-value pairs in any order, quoted as in redis.conf, for example "file
// NAME seq 1 type i".
std::vector<std::string> aof_files_in(std::string_view manifest, std::string_view wanted) {
  std::vector<std::string> names;
  for (const Directive& line : parse_conf(manifest, "", false).value_or({})) {
    std::string name, type;
    for (std::size_t i = 0; i + 1 < line.size(); i += 2) {
      if (line[i] == "file") name = line[i + 1];
      if (line[i] == "type") type = line[i + 1];
    }
    if (name.empty() || type.empty() || name.find('/') != name.npos) return {};
    if (type == wanted) names.push_back(name);
  }
  return names;
}

std::vector<std::string> appended_files_in(std::string_view manifest) {
  return aof_files_in(manifest, "i");
}

}  // namespace azimuth
