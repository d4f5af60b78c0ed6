// The steps by which a worker stops, so that every reply that Redis has given reaches its client.
//
//   kServing -> kEndingWaits -> kAwaitingOthers -> kClosing
//
// kEndingWaits: blocking commands are ended at Redis, and no new one begins. WAIT and all other
// commands are served, since a job queue may record a popped job on another worker's connection.
// kClosing: requests that have arrived are answered, and the clients are disconnected.
//
// Only Redis knows whether it has popped an element, so a blocked client stays connected until
// Redis has answered it. Azimuth forces that answer with CLIENT UNBLOCK. If the user may not run
// CLIENT UNBLOCK, the blocking command gets time to end by itself, and finally azimuth closes the
// sending side of the connection to Redis. This half-close is the last resort, because Redis drops
// a reply that it produces in the same loop iteration in which it reads the EOF.
//
// Owned by one worker.
#pragma once

#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "proxy/data/clients/client.h"

namespace azimuth {

// EndWait says what to do about a blocking command, and WaitFound reports its state. kHangUp also
// sends CLIENT UNBLOCK, whose answer shows whether Redis lags.
enum class EndWait : uint8_t { kLook, kUnblock, kHangUp };
enum class WaitFound : uint8_t {
  kNowhere,  // no Redis that could still deliver a reply has the command
  kBlocked,
  kSlow,  // Redis lags, or the reply is on its way; nothing was done
};

class Drain {
 public:
  explicit Drain(Worker& worker) : worker_(worker) {}

  // Call once, when the listeners are closed.
  void begin();
  // Disconnects all clients at once, and waits for no other node. Call only after begin().
  void cut_short();
  // Called every 100 ms.
  void on_tick();

  bool begun() const { return step_ != Step::kServing; }
  bool closing() const { return step_ == Step::kClosing; }
  // Whether limits.drain_timeout_ms has passed since begin().
  bool overdue() const;
  // Whether the worker may end. Call at the end of each turn of the event loop while closing() is
  // true.
  bool check_done();

  // Whether it is too late for this blocking command to begin.
  bool refuses(const CommandRow& row) const;
  // Call for each reply to a blocking command, also before begin().
  void on_wait_answered(Client& client, bool error, size_t bytes);
  // Takes the reply to a blocking command. Returns true if the reply only says that the shutdown
  // unblocked the command. The client is then disconnected instead, as by a Redis that stops.
  bool takes_reply(Client& client, std::string_view reply);
  // Gives up the client's outstanding requests, and disconnects it once its buffered replies are
  // sent.
  void dismiss(Client& client);
  // Whether closing now could lose replies. An unread or late request makes the kernel reset the
  // socket and drop its unsent bytes. A client without such a request is waited for only while it
  // keeps reading.
  bool would_drop_replies(const Client& client);

 private:
  enum class Step : uint8_t { kServing, kEndingWaits, kAwaitingOthers, kClosing };

  struct Unsent {
    size_t bytes = SIZE_MAX;  // the fewest unsent bytes seen in the client's socket
    uint64_t since_ms = 0;
  };

  bool needs_service(const Client& client) const;
  void end_wait(Client& client);
  void close();

  Worker& worker_;
  Step step_ = Step::kServing;
  uint64_t since_ms_ = 0;
  uint64_t timeout_ms_ = 0;
  uint64_t relays_deadline_ms_ = 0;
  uint64_t links_busy_until_ms_ = 0;
  uint64_t records_until_ms_ = 0;  // clients may record their popped jobs until this time
  std::unordered_map<uint64_t, Unsent> unsent_;  // by client id
  // How many ticks each client has stayed blocked, by client id. Ticks with WaitFound::kSlow do not
  // count.
  std::unordered_map<uint64_t, uint32_t> blocked_ticks_;
};

}  // namespace azimuth
