#include "proxy/merge/redis.h"

#include <utility>

#include "health/info_fields.h"
#include "health/numbers.h"
#include "proxy/base/clock.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kMessageBytesMax = 2 * kValueBytesMax;  // a reply, or a replicated command
constexpr std::size_t kMessageElementsMax = kMessageBytesMax / std::string_view(":0\r\n").size();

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

}  // namespace

Command login(const std::string& username, const std::string& password) {
  if (password.empty()) return {};
  return username.empty() ? Command{"AUTH", password} : Command{"AUTH", username, password};
}

void check_size(std::size_t bytes) {
  if (bytes <= kMessageBytesMax) return;
  throw LastingFailure("the values to be read at once exceed " +
                       std::to_string(kMessageBytesMax / kMiB) + " MiB");
}

std::int64_t unix_ms() { return (clock_now() + clock_day()).ms; }

const Reply& expect(const Reply& reply, std::string_view command) {
  if (!reply.error) return reply;
  const std::string error = reply.text.value_or("");
  const std::string refuses = "Redis refuses " + std::string(command);
  if (error.starts_with("NOPERM")) {  // its text may name a key
    throw LastingFailure(refuses + ": to merge, azimuth's login needs the rights " +
                         std::string(kMergeRights));
  }
  if (error.starts_with("ERR")) throw LastingFailure(refuses + ": " + error);
  throw Failure(refuses + ": " + error);
}

std::string Info::text(std::string_view name) const {
  const auto found = fields.find(name);
  return found == fields.end() ? std::string() : found->second;
}

std::uint64_t Info::number(std::string_view name) const { return leading_number(text(name)); }

bool Info::backlog_reaches(std::uint64_t offset) const {
  return number("repl_backlog_active") == 1 &&
         number("repl_backlog_first_byte_offset") <= offset + 1 &&
         offset <= number("master_repl_offset");
}

std::map<int, std::uint64_t> Info::keyspace() const {
  std::map<int, std::uint64_t> sizes;
  for (const auto& [name, value] : fields) {
    int db = 0;
    if (name.starts_with("db") && read_number(name.substr(2), db)) {
      sizes[db] = leading_number(value.substr(value.find('=') + 1));
    }
  }
  return sizes;
}

// --- commands ------------------------------------------------------------------------------------

Redis::Redis(const Server& server) : channel_(server.connect()), parser_(kMessageElementsMax) {
  if (const Command auth = login(server.username, server.password); !auth.empty()) ask(auth);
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

Reply Redis::ask(const Command& command) {
  send(command);
  return expect(read(), command[0]);
}

Info Redis::info() {
  Info info;
  each_info_field(
      ask({"INFO"}).text.value_or(""),
      [&](std::string_view name, std::string_view value) { info.fields.emplace(name, value); });
  return info;
}

bool Redis::has_command(const std::string& name) {
  const auto [known, is_new] = commands_.try_emplace(name);
  if (is_new) {
    send({name});
    known->second = !read().text.value_or("").starts_with("ERR unknown command");
  }
  return known->second;
}

std::vector<Redis::KeyFacts> Redis::look_up(const std::vector<std::string>& keys,
                                            const std::vector<Command>& first) {
  const bool exact = has_command("PEXPIRETIME");
  const char* const expiry = exact ? "PEXPIRETIME" : "PTTL";
  for (const Command& command : first) send(command);
  // In this order a key that expires in between is absent, instead of having no TTL.
  for (const std::string& key : keys) {
    send({expiry, key});
    send({"TYPE", key});
  }
  const std::int64_t origin = exact ? 0 : unix_ms();
  for (const Command& command : first) expect(read(), command[0]);
  std::vector<KeyFacts> facts(keys.size());
  for (KeyFacts& each : facts) {
    const std::int64_t ms = expect(read(), expiry).number();
    each.type = expect(read(), "TYPE").text.value_or("");
    each.expires_ms = ms < 0 || each.type == "none" ? 0 : origin + ms;
  }
  return facts;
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

void Feed::receive() {
  buffer_.erase(0, std::exchange(used_, 0));
  check_size(buffer_.size());
  buffer_ += channel_->receive();
}

void Feed::read_commands(std::uint64_t end, const TakeCommand& take) {
  channel_->send(encode({"REPLCONF", "ACK", "0"}));  // or Redis hangs up after repl-timeout
  Words words;
  while (offset_ < end) {
    const std::size_t size = parse_command(std::string_view(buffer_).substr(used_), words);
    if (size == kMalformed) {
      throw LastingFailure("no command begins behind offset " + std::to_string(offset_));
    }
    if (size == 0) {
      receive();
      continue;
    }
    command_ = std::string_view(buffer_).substr(used_, size);
    used_ += size;
    offset_ += size;
    take(words, offset_);
  }
}

std::string Feed::read_bytes(std::size_t count) {
  while (buffer_.size() - used_ < count) receive();
  offset_ += count;
  return buffer_.substr(std::exchange(used_, used_ + count), count);
}

}  // namespace azimuth::merge
