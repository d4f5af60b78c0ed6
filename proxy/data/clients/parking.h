// The one place where a client is parked and woken. A parked client is not read, and its next
// request is not looked at, unless its reads are deferred (router/read_deferral.h).
//
//   park() -> a Ticket, kept in a WaitList, with a deadline, or in a continuation
//     -> wake() or continue_command() -> the client goes on before the loop sleeps
//
// Invariant: a ticket is valid for one wait. Once its client has been woken, parked anew or
// disconnected, the ticket does nothing, so nobody has to take it back. Owned by one worker.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "proxy/base/event_loop.h"
#include "proxy/data/clients/client.h"

namespace azimuth {

struct Ticket {
  ClientRef client;
  WaitState wait;
};
using WaitList = std::vector<Ticket>;

// Parks the client for `reason`, replacing any wait that the client is in.
inline Ticket park(Client& client, Wait reason) {
  client.wait.reason_ = reason;
  ++client.wait.number_;
  client.deferral.set_active(false);  // new input may end only the wait that a deferral has begun
  return {client.self, client.wait};
}
// Ends the wait without waking the client: the caller must resume or close the client itself.
inline void unpark(Client& client) { park(client, Wait::kNone); }

class Parking {
 public:
  explicit Parking(Worker& worker);

  // Returns the ticket's client, or null if the ticket is no longer valid.
  Client* find(Ticket ticket) const;
  void wake(Ticket ticket);
  // Wakes the client only if it waits for `reason`. With Wait::kNone, a client that is not parked
  // is made to go on.
  void wake(Client& client, Wait reason) {
    if (client.wait == reason) resume(client);
  }
  // Wakes every client in `list`, and empties the list.
  void wake_all(WaitList& list);

  // --- commands that have begun (Wait::kAnswer, Wait::kBlocked)
  // Runs the command's next `step`. Unless that parks or wakes the client, the command is finished.
  void continue_command(Ticket ticket, const std::function<void()>& step);
  // Ends the client's current command, and wakes the client for its next request.
  void finish_command(Client& client);

  // --- deadlines, by the worker's clock. They cannot be cancelled.
  void wake_at(uint64_t when_ms, Ticket ticket);
  void call_at(uint64_t when_ms, std::function<void()> on_due);

  // --- for the worker
  bool any_woken() const { return !woken_.empty(); }
  void run_woken();
  void close() { timer_.close(); }

 private:
  void resume(Client& client);
  void on_timer();

  Worker& worker_;
  std::vector<ClientRef> woken_;
  std::multimap<uint64_t, std::function<void()>> deadlines_;
  Timer timer_;
};

}  // namespace azimuth
