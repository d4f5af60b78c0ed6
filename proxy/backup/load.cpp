#include "proxy/backup/load.h"

#include <poll.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <system_error>
#include <thread>
#include <utility>

#include "conf/endpoint.h"
#include "proxy/backup/rdb_check.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/random.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/socket.h"

namespace azimuth::backup {
namespace {

constexpr Duration kDialsWithin = seconds(30);
constexpr Duration kPutsBackWithin = seconds(3);
constexpr int kAcceptPollMs = 20;
constexpr std::size_t kReplidBytes = 20;
constexpr const char* kDisklessLoad = "repl-diskless-load";

struct Rdb {
  std::uint64_t size = 0;
  std::function<std::string(std::uint64_t offset, std::size_t most)> read;
};

// A loopback port that gives one full copy. It has a thread of its own, because a Redis that loads
// from a socket answers INFO only as long as bytes keep coming.
class OneCopyPrimary {
 public:
  OneCopyPrimary(const Surroundings& around, Rdb rdb)
      : around_(around),
        rdb_(std::move(rdb)),
        listener_(listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0)) {
    if (listener_.fd < 0) {
      throw Failure("no port on 127.0.0.1: " + std::generic_category().message(-listener_.fd));
    }
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }

  std::uint16_t port() const { return local_address(listener_.fd).port(); }
  const std::string& replid() const { return replid_; }
  std::uint64_t sent() const { return sent_; }
  // The connection that took the copy has ended.
  bool ended() const { return ended_; }

 private:
  void run(const std::stop_token& stop) {
    for (bool asked = false; !asked && !stop.stop_requested();) {
      pollfd waiting{listener_.fd, POLLIN, 0};
      const int fd = ::poll(&waiting, 1, kAcceptPollMs) > 0 ? accept_from(listener_.fd) : -1;
      if (fd < 0) continue;
      try {
        BlockingSocket socket("Redis", stop, adopter_of(fd, around_.tunnel), kLongPatience);
        asked = shake_hands(socket);
        if (asked) send_copy(socket);
      } catch (const std::exception& failure) {
        log_debug("restore_connection_ended", {{"reason", failure.what()}});
      }
    }
    ended_ = true;
  }

  // Returns whether it is the local Redis that asks. Loopback ports are reused, and open to all.
  bool shake_hands(BlockingSocket& socket) const {
    Conversation replica(socket, "Redis has closed the connection");
    std::string password, host, port;
    for (Command words = replica.hear(); words[0] != "PSYNC"; words = replica.hear()) {
      if (words[0] == "AUTH") password = words[2].empty() ? words[1] : words[2];
      if (words[0] == "REPLCONF" && words[1] == "ip-address") host = words[2];
      if (words[0] == "REPLCONF" && words[1] == "listening-port") port = words[2];
      socket.send(words[0] == "PING" ? "+PONG\r\n" : "+OK\r\n");
    }
    return password == around_.password && host + " " + port == around_.announced;
  }

  // Ends with an exception, when the connection does. What Redis sends are signs of life.
  void send_copy(BlockingSocket& socket) {
    socket.send("+FULLRESYNC " + replid_ + " 0\r\n$" + std::to_string(rdb_.size) + "\r\n");
    while (sent_ < rdb_.size) {
      const std::string piece =
          rdb_.read(sent_, std::min<std::uint64_t>(kPieceBytes, rdb_.size - sent_));
      socket.send(piece);
      for (socket.flush(); socket.has_received(); socket.flush()) socket.receive();
      sent_ += piece.size();
    }
    for (;;) socket.receive();
  }

  const Surroundings& around_;
  const Rdb rdb_;
  const OwnedFd listener_;
  const std::string replid_ = random_hex(kReplidBytes);
  std::atomic<std::uint64_t> sent_{0};
  std::atomic<bool> ended_{false};
  std::jthread thread_;
};

std::string setting_of(merge::Redis& redis, const char* name) {
  const merge::Reply reply = redis.ask({"CONFIG", "GET", name});
  return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
}

// Puts repl-diskless-load back at the end of its scope, also when the node is stopping.
class DisklessLoadSetting {
 public:
  DisklessLoadSetting(const Job& job, merge::Redis& redis)
      : job_{job.around, job.client, {}, {}, {}}, before_(setting_of(redis, kDisklessLoad)) {}
  DisklessLoadSetting(const DisklessLoadSetting&) = delete;
  DisklessLoadSetting& operator=(const DisklessLoadSetting&) = delete;

  ~DisklessLoadSetting() {
    try {
      merge::Redis redis = job_.connect_as_azimuth(*job_.around.local, kPutsBackWithin);
      // Redis refuses until it has noticed that a load was broken off.
      for (const Instant deadline = clock_now() + kPutsBackWithin; clock_now() < deadline;) {
        if (!redis.reply_to({"CONFIG", "SET", kDisklessLoad, before_}).error) return;
        job_.pause();
      }
    } catch (const std::exception& failure) {  // a Redis that has ended forgets the setting
      log_debug("restore_connection_ended", {{"reason", failure.what()}});
    }
  }

 private:
  const Job job_;
  const std::string before_;
};

// A cache that was full may take a little more after loading, and then evicts that much.
void check_memory(const Job& job, const merge::Info& info) {
  const std::uint64_t limit = info.number("maxmemory");
  const std::uint64_t slack = info.text("maxmemory_policy") == "noeviction" ? 0 : limit / 10;
  const std::uint64_t buffers = info.number("mem_replication_backlog");
  if (limit == 0 || info.number("used_memory") <= limit + slack + buffers) return;
  throw Failure("the data in the file needs more than the maxmemory of " + job.around.node + ", " +
                size_text(limit));
}

// Redis exits on some files, such as one with data of a module that it lacks.
merge::Info info_while_loading(const Job& job, merge::Redis& redis) {
  try {
    return redis.info();
  } catch (const Failure&) {
    throw Failure("the Redis of " + job.around.node +
                  " stopped while it loaded the file; its log says why");
  }
}

// Returns INFO as of the moment when Redis has loaded `rdb`.
merge::Info give_copy(const Job& job, merge::Redis& redis, const Rdb& rdb, bool is_backup) {
  const std::string& node = job.around.node;
  const OneCopyPrimary primary(job.around, rdb);
  redis.ask({"REPLICAOF", "127.0.0.1", std::to_string(primary.port())});
  for (const Instant began = clock_now();; job.pause()) {
    const bool ended = primary.ended();
    merge::Info info = info_while_loading(job, redis);
    if (is_backup && primary.sent() != 0) check_memory(job, info);
    if (info.text("master_replid") == primary.replid() && info.number("loading") == 0) return info;
    if (ended) throw Failure("the Redis of " + node + " cannot load the file; its log says why");
    if (primary.sent() == 0 && clock_now() - began > kDialsWithin) {
      throw Failure("the Redis of " + node + " does not ask for the file; its log says why");
    }
    job.client.report("loading into " + node, is_backup ? primary.sent() * 100 / rdb.size : 0);
  }
}

// After a power cut the last primary's append-only file counts, so it must have the new data.
void await_append_only_file(const Job& job, merge::Redis& redis) {
  for (;; job.pause()) {
    const merge::Info info = redis.info();
    if (info.number("aof_rewrite_in_progress") == 0) {
      if (info.number("aof_enabled") != 0 && info.text("aof_last_bgrewrite_status") != "ok") {
        throw Failure("the Redis of " + job.around.node + " cannot write its append-only file");
      }
      if (info.number("aof_rewrite_scheduled") == 0) return;
    }
    job.client.report("writing the append-only file of " + job.around.node, 0);
  }
}

}  // namespace

merge::Info load_into_local_redis(const Job& job, const DraftFile& file, std::uint64_t size) {
  merge::Redis redis = job.connect_as_azimuth(*job.around.local, kLongPatience);
  const DisklessLoadSetting setting(job, redis);
  // The empty copy goes through the disk, where it replaces a snapshot of the old data.
  if (!setting_of(redis, "save").empty()) redis.ask({"CONFIG", "SET", kDisklessLoad, "disabled"});
  const auto read_empty = [](std::uint64_t, std::size_t) { return std::string(kEmptyRdb); };
  give_copy(job, redis, {kEmptyRdb.size(), read_empty}, false);
  // The file does not: a Redis that exits on it would find it again at each start.
  redis.ask({"CONFIG", "SET", kDisklessLoad, "on-empty-db"});
  const auto read = [&](std::uint64_t offset, std::size_t most) { return file.read(offset, most); };
  merge::Info info = give_copy(job, redis, {size, read}, true);
  await_append_only_file(job, redis);
  return info;
}

}  // namespace azimuth::backup
