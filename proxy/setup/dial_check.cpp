#include "proxy/setup/dial_check.h"

#include <poll.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <optional>
#include <string>

#include "conf/quoted.h"
#include "conf/text.h"
#include "health/redis/dial_watch.h"
#include "proxy/base/clock.h"
#include "proxy/control/system/child.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/setup/redis_choice.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

constexpr Duration kRedisAnswersWithin = seconds(10);
constexpr Duration kPutBackPatience = seconds(60);
constexpr int kDialPauseMs = 50;
// Redis 6.0 dials at every tenth run of its timer, which takes a second, or longer if it is busy.
constexpr int kDialPauses = 40;
constexpr int kMigrateTries = 3;
constexpr const char* kMigrateTimeoutMs = "10";
constexpr std::int64_t kSmallKeyBytesMax = 64 * kKiB;

// Listens as a tunnel does, and leaves connections in the kernel's queue.
class SilentPort {
 public:
  SilentPort() : socket_(listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0)) {
    if (socket_.fd < 0)
      throw Refusal(std::string("no port on 127.0.0.1: ") + std::strerror(-socket_.fd));
  }

  std::string number() const { return std::to_string(local_address(socket_.fd).port()); }
  bool is_dialed_within(int ms) const {
    pollfd waiting{socket_.fd, POLLIN, 0};
    return ::poll(&waiting, 1, ms) > 0;
  }
  std::string complaint(const std::string& consequence) const {
    return not_connecting_text(local_address(socket_.fd).port()) + ", so " + consequence + "; " +
           std::string(kNotConnectingAdvice);
  }

 private:
  const OwnedFd socket_;
};

merge::Redis connection_to(const RedisChoice& redis) {
  const SocketAddress address = must(address_to_dial(*redis.address));
  const TlsTarget tls = tls_towards(*redis.address, redis.link);
  const auto open = [&](RedisSocket& socket) { return socket.open(address, tls); };
  return merge::Redis(blocking_server("Redis", {}, open, kRedisAnswersWithin, redis.login.username,
                                      redis.login.password));
}

// Returns a key that Redis can serialize in no time, and leaves its database selected.
std::optional<std::string> small_key_at(merge::Redis& redis) {
  for (const auto& [database, keys] : redis.info().keyspace()) {
    redis.ask({"SELECT", std::to_string(database)});
    const merge::Reply found = redis.ask({"SCAN", "0", "COUNT", "100"});
    if (found.elements.size() != 2) continue;
    for (const merge::Reply& each : found.elements[1].elements) {
      const std::int64_t bytes = redis.ask({"MEMORY", "USAGE", each.text.value_or("")}).number();
      if (bytes > 0 && bytes <= kSmallKeyBytesMax) return each.text;
    }
  }
  return std::nullopt;
}

// Returns true only if Redis has tried to connect, and has failed each time.
bool migrate_misses(merge::Redis& redis, const SilentPort& port) {
  const std::optional<std::string> key = small_key_at(redis);
  for (int i = 0; key && i < kMigrateTries; ++i) {
    const merge::Reply reply = redis.reply_to(
        {"MIGRATE", "127.0.0.1", port.number(), *key, "0", kMigrateTimeoutMs, "COPY"});
    if (!reply.text.value_or("").starts_with("IOERR") || port.is_dialed_within(kDialPauseMs))
      return false;
  }
  return key.has_value();
}

// Points Redis at `port`. Returns true only if Redis has kept answering, and has not connected.
bool replica_misses(merge::Redis& redis, const SilentPort& port) {
  redis.ask({"REPLICAOF", "127.0.0.1", port.number()});
  for (int i = 0; i < kDialPauses; ++i) {
    if (port.is_dialed_within(kDialPauseMs)) return false;
    redis.ask({"ROLE"});
  }
  return !port.is_dialed_within(0);
}

// Sends `command` until Redis takes it. A script may keep Redis busy meanwhile.
void put_back(const RedisChoice& redis, const merge::Command& command) {
  for (const Instant deadline = clock_now() + kPutBackPatience;; ::usleep(100'000)) {
    try {
      connection_to(redis).ask(command);
      return;
    } catch (const merge::Failure& failure) {
      if (clock_now() < deadline) continue;
      throw Refusal("Redis may not replicate after a test: " + printable(failure.what()) +
                    ". Send it: " + printable(joined(command, " ")));
    }
  }
}

}  // namespace

void check_dial_at_primary(const RedisChoice& redis, bool force) {
  if (!redis.address) return;
  const SilentPort port;
  try {
    merge::Redis connection = connection_to(redis);
    if (!migrate_misses(connection, port)) return;
  } catch (const merge::Failure&) {
    return;
  }
  const std::string text = port.complaint("it could never become a replica");
  if (!force) throw Refusal(text + ". To go on all the same, add --force");
  std::fprintf(stderr, "Warning: %s.\n", text.c_str());
}

void check_dial_at_joiner(const RedisChoice& redis) {
  if (!redis.address) return;
  const SilentPort port;
  const HeldSignals held;  // so that Ctrl-C takes effect only once Redis is as it was
  merge::Command back;
  bool misses = false;
  try {
    merge::Redis connection = connection_to(redis);
    const merge::Info info = connection.info();
    back = {"REPLICAOF", "NO", "ONE"};
    if (info.text("role") != "master")
      back = {"REPLICAOF", info.text("master_host"), info.text("master_port")};
    misses = replica_misses(connection, port);
  } catch (const merge::Failure&) {
    if (back.empty()) return;
  }
  put_back(redis, back);
  if (misses) throw Refusal(port.complaint("it cannot join") + ". Redis goes on as before");
}

}  // namespace azimuth::setup
