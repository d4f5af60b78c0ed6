// Decides what a client sees of a request that Redis will never answer, because the connection was
// lost or Redis has been away for hold_timeout_ms. The texts of those errors are here too.
//
// By default the client is disconnected, as by a redis-server that dies. Libraries and job queues
// recover from that, whereas they take an error for Redis's verdict on the command. Earlier replies
// are delivered, and the client's other requests are dropped. Clients that asked for errors
// (listen.on_loss, AZIMUTH ERRORS) and AZIMUTH commands get an error instead; blocking commands
// never do.
//
// A write is "uncertain" if it was sent and may or may not have run. When a client gets an error
// for an uncertain write, the later writes that the client has already sent fail too, whether they
// are queued here or still unread in its socket (I6).
//
// Clients that find no Redis may reconnect at once, so only a limited number are disconnected on
// each tick.
//
// Owned by one worker.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>

#include "proxy/base/metrics.h"
#include "proxy/data/clients/parking.h"
#include "proxy/data/target.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/entry.h"
#include "router/topology.h"

namespace azimuth {

class Upstream;
class Worker;

// --- the words of the errors that azimuth gives instead of Redis's reply -----------------------

inline constexpr std::string_view kUncertainReply =
    "-UNCERTAIN azimuth: the connection to Redis was lost after the command was sent; it may have "
    "run\r\n";

inline constexpr std::string_view kBehindLossReply =
    "-CLUSTERDOWN azimuth: a command in front of it was lost; the command did not run\r\n";

inline constexpr std::string_view kLostFloorReply =
    "-TRYAGAIN azimuth: something that this session has written or read was lost in a failover; "
    "this command did not run\r\n";

inline constexpr std::string_view kSupersededReply =
    "-TRYAGAIN azimuth: what this session has written or read during a split may have given way to "
    "a later write; this command did not run\r\n";

// Returns the complete RESP error for `canned`. `connector` belongs to the connection that the
// request was queued on. Only a client that is `logged_in` is told the names of nodes (I9).
std::string canned_text(Canned canned, const Topology& topology, const Connector& connector,
                        bool logged_in);
// Returns the error's label in azimuth_errors_total.
ErrorKind error_kind(Canned canned);

// --- which clients get these errors, and which are disconnected --------------------------------

// Abandons the client's outstanding requests on all connections. The client's dedicated connection
// to Redis is closed, so that Redis forgets a partial request, an open transaction or a blocked
// command.
void disown_requests(Worker& worker, Client& client);

// A shorter outage or refusal spares the requests of clients that have hung up.
inline constexpr uint64_t kAwayMsMin = 50;

class Losses {
 public:
  explicit Losses(Worker& worker) : worker_(worker) {}
  Losses(const Losses&) = delete;
  Losses& operator=(const Losses&) = delete;

  // True if the client has asked for errors instead of being disconnected.
  bool hears_errors(const Client& client) const;
  // Disconnects the entry's client, and returns true, if the client should not get `canned` as an
  // error. Returns false if the caller is to send the error, or if the client has left.
  bool ends(const Upstream& upstream, const Entry& entry, Canned canned);
  // Like ends(), for a request that has just been lost with its connection. Its error is still to
  // be queued, perhaps behind requests that are repeated. Call once per request.
  void on_lost(const Upstream& upstream, const Entry& entry);
  // Like ends(), for a client that cannot be admitted, because no Redis is available to say whether
  // AUTH is required.
  bool ends_unknown(Client& client, uint16_t command, bool blocks);
  // Like ends(), for a client whose session has lost a write in a failover.
  bool ends_for_lost_write(Client& client, uint16_t command);
  // Whether this request must fail instead of running, to tell its session of a lost write (I4).
  bool is_notice_due(const Entry& entry);
  // Stops a request that must not run, and returns true if it did. If is_notice_due(), the client
  // is disconnected, or the request fails with the notice of the lost write. A write that follows
  // an uncertain write fails too. To fail an EXEC, `entry` and `bytes` are changed into a DISCARD.
  // Any other request gets an error from azimuth, and its `bytes` are cleared.
  bool intercept(Entry& entry, std::string& bytes);
  // Disconnects the client once its earlier replies are flushed.
  void end(Client& client);

  // --- writes behind an uncertain one (Client::behind_loss), in the order of events
  static void stop_writes(Client& client);
  // Fails `entry` as intercept() does, if it is a write that follows an uncertain write.
  static bool stops(const Client& client, Entry& entry);
  // Call when the client gets the error for an uncertain write. Writes that the client has sent
  // before it got the last of these errors must still fail.
  static void on_told(Client& client);
  // A front end calls on_dispatched() when it has dispatched all of the client's input, and
  // on_new_input() when it reads more. These two functions detect when the client's writes may run
  // again.
  static void on_dispatched(Client& client);
  static void on_new_input(Client& client);

  // Disconnects the clients that have hung up while Redis has been away for `away_ms`, so that
  // their requests do not run when Redis returns.
  void drop_gone(uint64_t away_ms);

  // Call when Sentinel, a managed service or a Redis Cluster has promoted a server. That server may
  // lack the users and settings that clients have changed. Those clients are disconnected, as
  // Sentinel would do, so that they repeat their changes when they reconnect. `has_changes_of`
  // exempts clients, and may be null.
  void on_new_primary(const std::function<bool(Client&)>& has_changes_of);
  // Calls on_new_primary() if the primary chosen by Sentinel or a managed service differs from the
  // last known primary.
  void follow(const Target& before, const Target& now);
  void on_tick();

 private:
  bool gets_error(const Client& client, uint16_t command, bool blocks) const;
  void end_later(Client& client);

  Worker& worker_;
  Target last_primary_;
  std::deque<Ticket> leaving_;  // clients that on_tick() will disconnect
};

}  // namespace azimuth
