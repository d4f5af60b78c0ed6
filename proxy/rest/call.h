// Extracts from one REST request its bearer token, its Redis commands, and the form of the
// response. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/rest/commands.h"
#include "proxy/rest/http_reader.h"
#include "proxy/rest/json_commands.h"

namespace azimuth::rest {

enum class CallKind : uint8_t {
  kBanner,       // GET / without a token
  kCommand,      // / with the command in the body
  kPath,         // /set/key/value
  kPipeline,     // /pipeline
  kTransaction,  // /multi-exec
  kEvents,       // /subscribe/..., /psubscribe/..., /monitor
};

enum class Format : uint8_t { kJson, kBase64, kResp2 };

// Returns true if the client is @upstash/redis 1.34.5 to 1.38.3. Those releases send an outdated
// sync token (the read-your-writes header): it comes from the response before the latest one.
// Returns nullopt if the request names no release of that SDK.
std::optional<bool> sends_token_late(const HttpHead& head);

// Translates one HTTP request to Redis commands. Call begin(), then feed() for each piece of the
// body, and then finish(). Stop as soon as one of them returns a Failure.
class Call {
 public:
  explicit Call(Scripts& scripts) : commands_(scripts) {}
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // `head` must stay unchanged until finish().
  std::optional<Failure> begin(const HttpHead& head);
  std::optional<Failure> feed(std::string_view body);
  std::optional<Failure> finish();

  CallKind kind() const { return kind_; }
  Format format() const { return format_; }
  const std::string& token() const { return token_; }
  // The commands are complete after finish(). They exclude a transaction's MULTI and EXEC.
  Commands& commands() { return commands_; }
  const Commands& commands() const { return commands_; }

 private:
  void read_token(const HttpHead& head);
  std::optional<Failure> read_format(const HttpHead& head);
  std::optional<Failure> check_size() const;
  bool has_json() const { return kind_ != CallKind::kPath && kind_ != CallKind::kEvents; }
  void add_decoded(std::string_view encoded);

  Commands commands_;
  JsonCommands json_{commands_};
  CallKind kind_ = CallKind::kBanner;
  Format format_ = Format::kJson;
  bool takes_body_ = false;  // the body becomes an argument, after those from the path
  bool has_body_ = false;
  std::string token_;
  std::string_view query_;
};

}  // namespace azimuth::rest
