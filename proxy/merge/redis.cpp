#include "proxy/merge/redis.h"

#include <algorithm>
#include <cerrno>
#include <optional>
#include <system_error>

#include "conf/letters.h"
#include "conf/units.h"
#include "health/base/numbers.h"
#include "proxy/base/clock.h"
#include "session/checkpoint.h"
#include "session/own_command.h"

namespace azimuth::merge {
namespace {

// The size limit of one reply or one replicated command.
constexpr std::size_t kMessageBytesMax = 2 * kValueBytesMax;
constexpr std::size_t kMessageElementsMax = kMessageBytesMax / std::string_view(":0\r\n").size();
// With Redis's default repl-timeout, this keeps a Feed connected down to about 4 KiB/s.
constexpr std::size_t kFeedAckEveryBytes = 256 * kKiB;

Reply reply_of(ParsedReply from) {
  using enum ParsedReply::Kind;
  Reply reply;
  reply.error = from.kind == kError;
  if (from.kind == kInteger) reply.text = std::to_string(from.integer);
  if (from.kind == kText || from.kind == kError) reply.text = std::move(from.text);
  reply.elements.reserve(from.elements.size());
  for (ParsedReply& each : from.elements) reply.elements.push_back(reply_of(std::move(each)));
  return reply;
}

// Asks Redis for the keys of commands. Most commands have their keys at fixed positions, so one
// COMMAND INFO is enough. The others need a COMMAND GETKEYS for each call.
class KeyFinder {
 public:
  explicit KeyFinder(const Server& server) : server_(server) {}

  std::optional<Command> keys_of(const Words& words) {
    const auto [first, last, step] = places_of(lower_case(words[0]));
    Command keys;
    if (step > 0) {
      const std::int64_t size = std::ssize(words), end = last < 0 ? size + last + 1 : last + 1;
      for (std::int64_t i = first; i < std::min(end, size); i += step) keys.emplace_back(words[i]);
      return keys;
    }
    Command question = {"COMMAND", "GETKEYS"};
    question.insert(question.end(), words.begin(), words.end());
    const Reply reply = ask(question);
    if (reply.error && reply.text.value_or("").find("no key") == std::string::npos) return {};
    for (const Reply& key : reply.elements) keys.push_back(key.text.value_or(""));
    return keys;
  }

 private:
  struct Places {
    std::int64_t first = 0, last = 0, step = 0;  // `step` is 0 if the positions are not fixed
  };

  Places places_of(const std::string& name) {
    if (const auto known = places_.find(name); known != places_.end()) return known->second;
    const Reply reply = ask({"COMMAND", "INFO", name});
    Places& places = places_[name];
    if (reply.elements.empty() || reply.elements[0].elements.size() < 6) return places;
    const std::vector<Reply>& row = reply.elements[0].elements;
    const bool movable = std::any_of(row[2].elements.begin(), row[2].elements.end(),
                                     [](const Reply& flag) { return flag.text == "movablekeys"; });
    if (!movable && row[3].number() > 0)
      places = {row[3].number(), row[4].number(), row[5].number()};
    return places;
  }

  Reply ask(const Command& command) {
    if (!redis_) redis_.emplace(server_);
    return redis_->reply_to(command);
  }

  const Server& server_;
  std::optional<Redis> redis_;
  std::map<std::string, Places> places_;
};

}  // namespace

void cannot(const char* verb, const std::filesystem::path& file) {
  const std::string why = std::generic_category().message(errno);
  throw Failure(std::string("cannot ") + verb + " " + file.string() + ": " + why);
}

void check_size(std::size_t bytes) {
  if (bytes <= kMessageBytesMax) return;
  throw LastingFailure("the values to be read at once exceed " + size_text(kMessageBytesMax));
}

std::int64_t unix_ms() { return (clock_now() + clock_day()).ms; }

bool is_forbidden(const Reply& reply) {
  const std::string error = reply.error ? reply.text.value_or("") : "";
  return error.starts_with("NOPERM") && error.find("permissions to access") != std::string::npos;
}

const Reply& expect(const Reply& reply, std::string_view command) {
  if (!reply.error) return reply;
  const std::string error = reply.text.value_or("");
  const std::string refuses = "Redis refuses " + std::string(command);
  if (error.starts_with("NOPERM")) {  // Redis's text is left out, because it may name a key.
    const std::string needs = refuses + ": to merge, azimuth's login needs ";
    if (is_forbidden(reply)) {
      throw Forbidden(needs + "~*, or ~" + std::string(kMarkerPrefix) +
                      "* beside its key patterns");
    }
    throw LastingFailure(needs + "the rights " + std::string(kMergeRights));
  }
  if (error.starts_with("ERR")) throw LastingFailure(refuses + ": " + error);
  throw Failure(refuses + ": " + error);
}

bool Info::backlog_reaches(std::uint64_t offset) const {
  return number("repl_backlog_active") == 1 &&
         number("repl_backlog_first_byte_offset") <= offset + 1 &&
         offset <= number("master_repl_offset");
}

bool Info::has_field_ttls() const {
  if (number("expired_subkeys") + number("expired_fields") != 0) return true;
  return std::ranges::any_of(all(), [](const Field& field) {
    const auto count = [&](auto name) {
      return leading_number(named_part(field.second, name, ','));
    };
    return field.first.starts_with("db") &&
           count("subexpiry") + count("keys_with_volatile_items") != 0;
  });
}

// --- commands ------------------------------------------------------------------------------------

Redis::Redis(const Server& server) : channel_(server.connect()), parser_(kMessageElementsMax) {
  if (!server.password.empty()) ask(auth_words(server.username, server.password));
}

Reply Redis::read() {
  if (!unsent_.empty()) channel_->send(std::exchange(unsent_, {}));
  for (const std::size_t before = received_;;) {
    if (std::optional<ParsedReply> reply = parser_.next()) return reply_of(std::move(*reply));
    if (!parser_.error().empty()) throw Failure(std::string(parser_.error()));
    const std::string bytes = channel_->receive();
    received_ += bytes.size();
    check_size(received_ - before);
    parser_.feed(bytes);
  }
}

Reply Redis::reply_to(const Command& command) {
  send(command);
  return read();
}

bool Redis::has_command(const std::string& name) {
  const auto [known, is_new] = commands_.try_emplace(name);
  if (is_new)
    known->second = !reply_to({name}).text.value_or("").starts_with("ERR unknown command");
  return known->second;
}

std::vector<Redis::KeyFacts> Redis::look_up(const std::vector<std::string>& keys,
                                            const std::vector<Command>& first) {
  const bool exact = has_command("PEXPIRETIME");
  const char* const expiry = exact ? "PEXPIRETIME" : "PTTL";
  for (const Command& command : first) send(command);
  // Ask for the expiry before the type. A key that expires in between then looks absent, not
  // persistent.
  for (const std::string& key : keys) {
    send({expiry, key});
    send({"TYPE", key});
  }
  const std::int64_t origin = exact ? 0 : unix_ms();
  for (const Command& command : first) expect(read(), command[0]);
  std::vector<KeyFacts> facts(keys.size());
  for (KeyFacts& each : facts) {
    const Reply deadline = read(), type = read();
    each.forbidden = is_forbidden(deadline) || is_forbidden(type);
    const std::int64_t ms = each.forbidden ? -1 : expect(deadline, expiry).number();
    each.type = each.forbidden ? "none" : expect(type, "TYPE").text.value_or("");
    each.expires_ms = ms < 0 || each.type == "none" ? 0 : origin + ms;
  }
  return facts;
}

void Redis::scan(const std::function<bool(int, const std::string&)>& take) {
  for (const auto& [db, keys] : info().keyspace()) {
    ask({"SELECT", std::to_string(db)});
    std::string cursor = "0";
    do {
      const Reply page = ask({"SCAN", cursor, "COUNT", "1000"});
      cursor = page.elements.at(0).text.value_or("0");
      for (const Reply& key : page.elements.at(1).elements) {
        if (key.text != kCheckpointKey && !take(db, key.text.value_or(""))) return;
      }
    } while (cursor != "0");
  }
}

KeysOf keys_by(const Server& server) {
  return [finder = std::make_shared<KeyFinder>(server)](const Words& words) {
    return finder->keys_of(words);
  };
}

// --- the stream ----------------------------------------------------------------------------------

Feed::Feed(const Server& server, const std::string& replid, std::uint64_t offset)
    : channel_(Redis(server).release()), offset_(offset) {
  channel_->send(encode({"PSYNC", replid, std::to_string(offset + 1)}));
  while (buffer_.find('\n') == std::string::npos) receive();
  if (!buffer_.starts_with("+CONTINUE")) {
    throw Failure("Redis refuses PSYNC: " + buffer_.substr(0, buffer_.find_first_of("\r\n")));
  }
  used_ = buffer_.find('\n') + 1;
}

// Returns the number of new bytes.
std::size_t Feed::receive() {
  buffer_.erase(0, std::exchange(used_, 0));
  check_size(buffer_.size());
  const std::string bytes = channel_->receive();
  buffer_ += bytes;
  return bytes.size();
}

void Feed::acknowledge() {
  bytes_since_ack_ = 0;
  channel_->send(encode({"REPLCONF", "ACK", "0"}));
}

void Feed::keep_alive(std::size_t bytes) {
  bytes_since_ack_ += bytes;
  if (bytes_since_ack_ >= kFeedAckEveryBytes) acknowledge();
}

void Feed::read_commands(std::uint64_t end, const TakeCommand& take) {
  acknowledge();
  Words words;
  while (offset_ < end) {
    const std::size_t size = parse_command(std::string_view(buffer_).substr(used_), words);
    if (size == kMalformed) {
      throw LastingFailure("no command begins behind offset " + std::to_string(offset_));
    }
    if (size == 0) {
      keep_alive(receive());
      continue;
    }
    command_ = std::string_view(buffer_).substr(used_, size);
    used_ += size;
    offset_ += size;
    take(words, offset_);
  }
}

std::string Feed::read_bytes(std::size_t count) {
  while (buffer_.size() - used_ < count) keep_alive(receive());
  offset_ += count;
  return buffer_.substr(std::exchange(used_, used_ + count), count);
}

// --- a full copy ---------------------------------------------------------------------------------

// REDIS: a full resync may reuse a snapshot that is already being written to disk, however old
// (syncCommand). A diskless snapshot is never reused. The transfer begins only after the snapshot
// has ended, so a second request gets a snapshot that is new enough.
FullCopy FullCopy::fresh(const Info& before, const std::function<FullCopy()>& begin) {
  FullCopy copy = begin();
  if (copy.eof_delimiter_.empty() && before.text("rdb_bgsave_in_progress") != "0") copy = begin();
  return copy;
}

std::string FullCopy::ask(const Command& command) {
  channel_->send(encode(command));
  std::string line = next_line();
  if (line.starts_with("+FULLRESYNC")) line = next_line();
  if (!line.starts_with('$')) return line;
  if (line.starts_with("$EOF:")) eof_delimiter_ = line.substr(5);
  size_ = leading_number(line.substr(1));
  return {};
}

// It is enough to look for the EOF delimiter at the end of the received bytes. Redis sends nothing
// after the delimiter until the copy is acknowledged, which this client never does.
void FullCopy::read(const std::function<void(std::string_view bytes)>& take) {
  for (std::uint64_t left = size_;; buffer_ += channel_->receive()) {
    const std::size_t count =
        eof_delimiter_.empty() ? std::min<std::uint64_t>(left, buffer_.size())
                               : buffer_.size() - std::min(buffer_.size(), eof_delimiter_.size());
    take(std::string_view(buffer_).substr(0, count));
    buffer_.erase(0, count);
    if (eof_delimiter_.empty()) left -= count;
    if (eof_delimiter_.empty() ? left == 0 : buffer_ == eof_delimiter_) return;
  }
}

// Skips empty lines, which Redis sends as keep-alives.
std::string FullCopy::next_line() {
  std::string line;
  while (line.empty()) {
    while (buffer_.find('\n') == std::string::npos) buffer_ += channel_->receive();
    line = buffer_.substr(0, buffer_.find_first_of("\r\n"));
    buffer_.erase(0, buffer_.find('\n') + 1);
  }
  return line;
}

}  // namespace azimuth::merge
