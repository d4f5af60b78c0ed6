// Blocking access to one Redis: commands, the replication stream, and full copies (RDB transfers).
// All errors are thrown as a Failure, including file errors. Owned by the calling thread.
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
// The most memory that azimuth may use for the summary of one primary's writes (Touches).
inline constexpr std::size_t kTouchesBytesMax = 256 * kMiB;

inline constexpr std::string_view kMergeRights =
    "~* +@read +@write +@transaction +select +eval +wait +time";

// An error during a merge. Unless it is a LastingFailure, another attempt may succeed.
struct Failure : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// A permanent error: another attempt would fail in the same way.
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

// A blocking connection that carries raw bytes.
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

// Throws LastingFailure if `bytes` exceeds the limit for replies or commands held in memory at
// once.
void check_size(std::size_t bytes);
// Whether expect() would throw Forbidden.
bool is_forbidden(const Reply& reply);
// Returns `reply`, or throws if it is an error. `command` names the command in the error message.
const Reply& expect(const Reply& reply, std::string_view command);

struct Info : InfoFields {
  using InfoFields::InfoFields;

  // Whether the backlog holds everything after `offset`.
  bool backlog_reaches(std::uint64_t offset) const;
  // Whether any field of a hash has a TTL, or has expired since Redis started.
  bool has_field_ttls() const;
  // Whether Redis may evict any key.
  bool is_cache() const { return text("maxmemory_policy").starts_with("allkeys-"); }
};

class Redis {
 public:
  // Connects and logs in.
  explicit Redis(const Server& server);

  // Queues a command for a pipeline. The next read() sends the queue. read() returns Redis's errors
  // as replies.
  void send(const Command& command) { unsent_ += encode(command); }
  Reply read();
  // Returns the number of bytes received so far.
  std::size_t received() const { return received_; }
  // These run one command, and require that no reply is outstanding. If Redis answers with an
  // error, reply_to() returns it and ask() throws.
  Reply reply_to(const Command& command);
  Reply ask(const Command& command) { return expect(reply_to(command), command[0]); }
  Info info() { return Info(ask({"INFO"}).text.value_or("")); }
  // Whether the server knows the command `name`. The check sends the command without arguments. So
  // `name` must require arguments, or the command would really run.
  bool has_command(const std::string& name);

  struct KeyFacts {
    std::string type;
    std::int64_t expires_ms = 0;  // Unix time; 0: never
    bool forbidden = false;  // the ACL denies access to the key, so the other fields are unknown
  };
  // Returns the type and expiry of each key. The commands `first` run before, in the same pipeline.
  // No reply may be outstanding.
  std::vector<KeyFacts> look_up(const std::vector<std::string>& keys,
                                const std::vector<Command>& first = {});

  // Calls `take` at least once with each key of each database, and stops if `take` returns false.
  // Skips the key in which azimuth stores its checkpoint (a replication offset).
  void scan(const std::function<bool(int db, const std::string& key)>& take);

  std::unique_ptr<Channel> release() && { return std::move(channel_); }

 private:
  std::unique_ptr<Channel> channel_;
  ReplyParser parser_;
  std::string unsent_;
  std::size_t received_ = 0;
  std::map<std::string, bool> commands_;
};

// Returns a callback that asks `server` for a command's keys, and connects on first use. `server`
// must outlive the callback.
KeysOf keys_by(const Server& server);

// A callback that receives a command of a replication stream, and the offset at which the command
// ends.
using TakeCommand = std::function<void(const Words&, std::uint64_t)>;

// Reads a server's replication stream. A Feed acknowledges only offset 0, so Redis never counts it
// as a replica that holds a write (I3).
class Feed {
 public:
  // Starts reading after `offset` under the replication id `replid`. The backlog must reach back
  // that far.
  Feed(const Server& server, const std::string& replid, std::uint64_t offset);

  // Calls `take` with each command until `end` is reached.
  void read_commands(std::uint64_t end, const TakeCommand& take);
  // Returns the raw bytes of the current command. Valid only inside the callback `take`.
  std::string_view command() const { return command_; }
  std::string read_bytes(std::size_t count);
  // Call during other long work, with the number of bytes handled since the last call. Redis
  // disconnects a Feed that is silent for repl-timeout.
  void keep_alive(std::size_t bytes);

 private:
  std::size_t receive();
  void acknowledge();

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
  std::string_view command_;
  std::size_t used_ = 0;
  std::size_t bytes_since_ack_ = 0;
  std::uint64_t offset_;  // the replication offset of the last byte consumed
};

// Reads the RDB file that Redis sends in answer to SYNC or PSYNC. Getting the file this way needs
// no access to Redis's folder. The file is streamed, so it is never in memory as a whole.
class FullCopy {
 public:
  explicit FullCopy(Redis redis) : channel_(std::move(redis).release()) {}

  // Returns a copy whose data is at least as new as the INFO reply `before`. If `before` is empty,
  // the data is at least as new as this call. The callback `begin` must open a new connection and
  // start a copy, and is called once or twice.
  static FullCopy fresh(const Info& before, const std::function<FullCopy()>& begin);

  // Sends SYNC, or PSYNC for a full copy, and waits until the copy begins. Returns Redis's error,
  // or an empty string.
  std::string ask(const Command& command);
  // Returns the RDB file's size in bytes; 0 if Redis does not say, as with a diskless copy.
  std::uint64_t size() const { return size_; }
  void read(const std::function<void(std::string_view bytes)>& take);

 private:
  std::string next_line();

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
  std::string eof_delimiter_;  // the delimiter that ends a copy of unknown size
  std::uint64_t size_ = 0;
};

}  // namespace azimuth::merge
