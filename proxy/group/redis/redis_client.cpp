#include "proxy/group/redis/redis_client.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "conf/limits.h"
#include "conf/units.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// The limit on the elements of a flattened reply. It is sized for ROLE, whose reply has three
// elements for each replica.
constexpr std::size_t kFlatElementsMax = std::size_t{3} * 1024;
constexpr std::size_t kLoginErrorBytesMax = 200;
constexpr std::uint64_t kLookupPollMs = 20;

}  // namespace

RedisReply flat_reply(const ParsedReply& reply) {
  using enum RedisReply::Kind;
  constexpr std::array kByParsedKind = {kNull, kText, kError, kInteger, kList};
  return {kByParsedKind.at(static_cast<std::size_t>(reply.kind)), reply.text, reply.integer,
          flattened(reply, kFlatElementsMax)};
}

RedisClient::RedisClient(uv_loop_t* loop, Hooks hooks, std::size_t reply_bytes_max,
                         std::size_t elements_max)
    : loop_(loop),
      hooks_(std::move(hooks)),
      reply_bytes_max_(reply_bytes_max),
      elements_max_(elements_max),
      socket_(loop, {.on_open = [this] { on_open(); },
                     .on_bytes = [this](std::string_view bytes) { on_bytes(bytes); },
                     .on_lost = [this](std::string_view why) { lost(why, socket_.error()); }}) {}

void RedisClient::dial(const SocketAddress& address, const TlsTarget& tls) {
  close();
  address_ = address;
  if (const int error = socket_.open(address, tls); error != 0) lost(std::strerror(-error), error);
}

void RedisClient::connect(const Endpoint& server, const TlsTarget& tls) {
  close();
  tls_ = tls;
  if (const auto address = numeric_address(server); address && untried_.empty())
    try_first(*address);
  if (!untried_.empty()) return dial_next();
  lookup_.start(server);
  awaited_ = server;
}

void RedisClient::dial_next() {
  const SocketAddress address = untried_.back();
  untried_.pop_back();
  dial(address, tls_);
}

void RedisClient::wake_in(std::uint64_t delay_ms) {
  timer_.open(loop_, [this] { on_timer(); });
  timer_.start(lookup_.running() ? std::min(delay_ms, kLookupPollMs) : delay_ms);
}

// If a lookup finishes after its connection attempt has ended, the next attempt uses the result.
void RedisClient::on_timer() {
  if (const std::optional<NameLookup::Answer> answer = lookup_.fetch()) {
    untried_.assign(answer->addresses.rbegin(), answer->addresses.rend());
    if (awaited_ && untried_.empty()) lost(to_string(*awaited_) + ": " + answer->error, -ENXIO);
    if (awaited_ && !untried_.empty()) dial_next();
  }
  hooks_.on_wake();
}

void RedisClient::on_open() {
  untried_.clear();
  if (hooks_.on_reply) parser_.emplace(elements_max_);
  log_in();
  hooks_.on_open();
}

void RedisClient::close() {
  socket_.close();
  awaited_.reset();
  parser_.reset();
  cursor_.reset();
  raw_reply_.clear();
  reply_bytes_ = 0;
  takers_.clear();
}

void RedisClient::stop() {
  close();
  timer_.close();
}

void RedisClient::lost(std::string_view reason, int error) {
  close();
  hooks_.on_lost(reason, error);
}

void RedisClient::set_login(const std::string& user, const std::string& secret) {
  login_ = login_request(user, secret);
}

void RedisClient::log_in() {
  const auto take = [this](const ParsedReply& reply) {
    const bool refused = reply.kind == ParsedReply::Kind::kError;
    const std::string error = refused ? reply.text.substr(0, kLoginErrorBytesMax) : "";
    if (std::exchange(login_error_, error) != error && refused) hooks_.on_login_refused(error);
  };
  if (parser_ && has_login()) takers_.emplace_back(take);
  socket_.send(login_);
}

void RedisClient::ask(const Commands& commands, const TakeReply& take) {
  if (connected()) takers_.insert(takers_.end(), commands.size(), take);
  send(commands);
}

void RedisClient::send(const Commands& commands) {
  std::string bytes;
  for (const std::vector<std::string>& words : commands) {
    append_own_request(bytes, std::vector<std::string_view>(words.begin(), words.end()));
  }
  socket_.send(bytes);
}

void RedisClient::on_bytes(std::string_view bytes) {
  if (hooks_.on_stream) return hooks_.on_stream(bytes);
  if (hooks_.before_bytes) hooks_.before_bytes();
  if (!connected()) return;
  reply_bytes_ += bytes.size();
  if (reply_bytes_ > reply_bytes_max_) {
    return lost("a reply of more than " + size_text(reply_bytes_max_), kUnreadable);
  }
  parser_ ? parse(bytes) : frame(bytes);
  if (hooks_.after_bytes) hooks_.after_bytes();
}

void RedisClient::parse(std::string_view bytes) {
  parser_->feed(bytes);
  while (std::optional<ParsedReply> reply = parser_ ? parser_->next() : std::nullopt) {
    reply_bytes_ = 0;
    if (takers_.empty()) {
      hooks_.on_reply(std::move(*reply));
      continue;
    }
    const TakeReply take = std::move(takers_.front());
    takers_.pop_front();
    take(std::move(*reply));
  }
  if (!parser_ || parser_->error().empty()) return;
  lost("no RESP: " + std::string(parser_->error()), kUnreadable);
}

void RedisClient::frame(std::string_view bytes) {
  while (!bytes.empty() && connected()) {
    bool whole = false;
    const std::size_t taken = cursor_.feed(bytes.data(), bytes.size(), whole);
    if (cursor_.failed()) return lost("no RESP", kUnreadable);
    raw_reply_.append(bytes.substr(0, taken));
    bytes.remove_prefix(taken);
    if (!whole) return;
    reply_bytes_ = 0;
    hooks_.on_raw_reply(std::exchange(raw_reply_, {}));
  }
}

}  // namespace azimuth
