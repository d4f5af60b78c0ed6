#include "health/redis/format_reader.h"

#include <string_view>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr Duration kAttemptInterval = seconds(3);
// A larger key is not dumped, because DUMP keeps the server from answering its clients.
constexpr std::int64_t kKeyBytesMax = 256 * kKiB;
// A dump ends with the RDB version in two bytes, low byte first, and a checksum of eight.
constexpr std::size_t kFooterBytes = 10;

// Returns 0 if `reply` is no dump.
unsigned format_of_dump(const RedisReply& reply) {
  if (reply.kind != RedisReply::Kind::kText || reply.text.size() < kFooterBytes) return 0;
  const auto byte = [&](std::size_t index) -> unsigned {
    return static_cast<unsigned char>(reply.text[reply.text.size() - kFooterBytes + index]);
  };
  return byte(0) | byte(1) << 8U;
}

}  // namespace

FormatReader::Commands FormatReader::ask(Instant now, const RedisState& state,
                                         const InfoFields& info) {
  if (unanswered_ != 0 || state.loading) return {};
  const ServerRelease server = release(state);
  if (least_copy_format(server) == 0 || copy_format(server) != 0) return {};
  if (state.run_id != run_id_) {
    *this = {};
    run_id_ = state.run_id;
  }
  const auto databases = info.keyspace();
  if (databases.empty()) step_ = Step::kFunctions;
  if (step_ == Step::kFunctions) {
    if (now < next_attempt_) return {};
    next_attempt_ = now + kAttemptInterval;
    database_ = 0;
  } else if (step_ == Step::kPick) {
    database_ = databases.begin()->first;
  }
  Commands commands{command()};
  if (database_ != 0)
    commands = {{"SELECT", std::to_string(database_)}, command(), {"SELECT", "0"}};
  unanswered_ = commands.size();
  return commands;
}

std::vector<std::string> FormatReader::command() const {
  switch (step_) {
    case Step::kFunctions:
      return {"FUNCTION", "DUMP"};
    case Step::kPick:
      return {"RANDOMKEY"};
    case Step::kMeasure:
      return {"MEMORY", "USAGE", key_};
    case Step::kDump:
      break;
  }
  return {"DUMP", key_};
}

void FormatReader::on_reply(const RedisReply& reply) {
  using Kind = RedisReply::Kind;
  const std::size_t selects_behind = database_ != 0 ? 1 : 0;
  if (--unanswered_ != selects_behind) return;
  switch (step_) {
    case Step::kFunctions:
      format_ = format_of_dump(reply);
      if (format_ == 0) step_ = Step::kPick;
      return;
    case Step::kPick:
      key_ = reply.text;
      step_ = reply.kind == Kind::kText ? Step::kMeasure : Step::kFunctions;
      return;
    case Step::kMeasure:
      step_ = reply.kind == Kind::kInteger && reply.integer <= kKeyBytesMax ? Step::kDump
                                                                            : Step::kFunctions;
      return;
    case Step::kDump:
      format_ = format_of_dump(reply);
      step_ = Step::kFunctions;
      return;
  }
}

void FormatReader::on_connected() {
  unanswered_ = 0;
  step_ = Step::kFunctions;
}

ServerRelease FormatReader::release(const RedisState& state) const {
  ServerRelease server = state.release();
  if (state.run_id == run_id_) server.format = format_;
  return server;
}

}  // namespace azimuth
