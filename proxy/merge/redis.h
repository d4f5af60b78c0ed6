// Blocking access to one Redis: commands, the replication stream, and full copies. Whatever goes
// wrong, also with a file, is thrown as a Failure. Owned by the calling thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "health/merge/command.h"
#include "health/merge/touches.h"
#include "proxy/base/reply_parser.h"
#include "session/info_fields.h"

namespace azimuth::merge {

// The most that one key may take in Redis's memory if it has to be read whole.
inline constexpr std::size_t kValueBytesMax = 64 * kMiB;
// The most that the summary of one side's tail may take in azimuth's.
inline constexpr std::size_t kTouchesBytesMax = 256 * kMiB;

inline constexpr std::string_view kMergeRights =
    "~* +@read +@write +@transaction +select +eval +wait +time";

// Another attempt may succeed.
struct Failure : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// Another attempt would fail in the same way.
struct LastingFailure : Failure {
  using Failure::Failure;
};

// The ACL lets azimuth's login use the command, but not on this key.
struct Forbidden : LastingFailure {
  using LastingFailure::LastingFailure;
};

// Throws a Failure that says "cannot VERB FILE", and the reason in errno.
[[noreturn]] void cannot(const char* verb, const std::filesystem::path& file);

std::int64_t unix_ms();

// A connection as bytes.
class Channel {
 public:
  virtual ~Channel() = default;
  virtual void send(std::string_view bytes) = 0;
  // Waits for more bytes, for a bounded time.
  virtual std::string receive() = 0;
};

// How to reach a Redis.
struct Server {
  std::function<std::unique_ptr<Channel>()> connect;
  std::string username, password;
};

// Throws if so many bytes of replies or commands are too many to hold at once.
void check_size(std::size_t bytes);
// Whether expect() would throw Forbidden.
bool is_forbidden(const Reply& reply);
// Throws if `reply` is an error. `command` is its name.
const Reply& expect(const Reply& reply, std::string_view command);

struct Info : InfoFields {
  using InfoFields::InfoFields;

  // Whether the backlog holds everything behind `offset`.
  bool backlog_reaches(std::uint64_t offset) const;
  // Whether any field of a hash has a TTL, or has expired since Redis started.
  bool has_field_ttls() const;
};

class Redis {
 public:
  // Connects and logs in.
  explicit Redis(const Server& server);

  // For pipelines: commands leave at the next read(), which returns errors as replies.
  void send(const Command& command) { unsent_ += encode(command); }
  Reply read();
  // Bytes so far.
  std::size_t received() const { return received_; }
  // One command with nothing outstanding. reply_to() returns an error, and ask() throws it.
  Reply reply_to(const Command& command);
  Reply ask(const Command& command) { return expect(reply_to(command), command[0]); }
  Info info() { return Info(ask({"INFO"}).text.value_or("")); }
  // Whether the server has a command of this name, which must take arguments.
  bool has_command(const std::string& name);

  struct KeyFacts {
    std::string type;
    std::int64_t expires_ms = 0;  // Unix time; 0: never
    bool forbidden = false;       // by the ACL; then nothing else is known
  };
  // With nothing outstanding. The commands `first` go ahead in the same pipeline.
  std::vector<KeyFacts> look_up(const std::vector<std::string>& keys,
                                const std::vector<Command>& first = {});

  // Calls `take` with each key of each database, at least once, until it returns false. Skips the
  // checkpoint.
  void scan(const std::function<bool(int db, const std::string& key)>& take);

  std::unique_ptr<Channel> release() && { return std::move(channel_); }

 private:
  std::unique_ptr<Channel> channel_;
  ReplyParser parser_;
  std::string unsent_;
  std::size_t received_ = 0;
  std::map<std::string, bool> commands_;
};

// Asks `server`, which must outlive the result, for the keys of commands. It connects when needed.
KeysOf keys_by(const Server& server);

// Takes a command of a stream, and the offset of its end.
using TakeCommand = std::function<void(const Words&, std::uint64_t)>;

// A server's replication stream. It acknowledges only offset 0, so it never counts as a copy (I3).
class Feed {
 public:
  // Begins behind `offset` of the lineage `replid`, which the backlog must reach.
  Feed(const Server& server, const std::string& replid, std::uint64_t offset);

  // Calls `take` with each command until `end` is reached.
  void read_commands(std::uint64_t end, const TakeCommand& take);
  // Within `take`: the bytes of its command.
  std::string_view command() const { return command_; }
  std::string read_bytes(std::size_t count);

 private:
  void receive();

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
  std::string_view command_;
  std::size_t used_ = 0;
  std::uint64_t offset_;  // of the last byte used
};

// Reads the RDB file that Redis sends in answer to SYNC or PSYNC, which needs no access to Redis's
// own folder. It holds one read's bytes at a time.
class FullCopy {
 public:
  explicit FullCopy(Redis redis) : channel_(std::move(redis).release()) {}

  // A copy with all that Redis held when it gave the INFO `before`, or at this call if that is
  // empty. `begin` connects anew, and returns a copy that has begun. It is called once or twice.
  static FullCopy fresh(const Info& before, const std::function<FullCopy()>& begin);

  // Sends SYNC, or PSYNC for a full copy, and waits until the copy begins. Returns Redis's error,
  // or an empty string.
  std::string ask(const Command& command);
  // In bytes; 0 if Redis does not say, as with a diskless copy.
  std::uint64_t size() const { return size_; }
  void read(const std::function<void(std::string_view bytes)>& take);

 private:
  std::string next_line();

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
  std::string mark_;  // ends a copy of unknown size
  std::uint64_t size_ = 0;
};

}  // namespace azimuth::merge
