// What a client sees of a request that Redis has not answered and never will: their connection was
// lost, or there has been no Redis for hold_timeout_ms.
//
// As with a redis-server that dies or is not there: the client's connection ends. Libraries and job
// queues know how to go on from that, while they take an error for Redis's verdict on the command.
// The client gets what was answered before; of what it has asked for besides, nothing is sent any
// more. An error tells those who want one (listen.on_loss, AZIMUTH ERRORS) and those who ask
// azimuth itself; but nobody who blocks.
//
// Clients that find no Redis may come back at once. So they are disconnected on the worker's ticks,
// a limited number each time.
//
// Owned by one worker.
#pragma once

#include <cstdint>
#include <deque>

#include "proxy/data/client.h"
#include "proxy/redis/entry.h"

namespace azimuth {

class Upstream;
class Worker;

// Gives up all that is outstanding for the client, wherever it is. Its own connection is closed, so
// that Redis forgets a partial request, an open transaction or a blocked command.
void disown_requests(Client& client);

class Losses {
 public:
  explicit Losses(Worker& worker) : worker_(worker) {}
  Losses(const Losses&) = delete;
  Losses& operator=(const Losses&) = delete;

  // Wants the client an error where Redis is lost?
  bool hears_errors(const Client& client) const;
  // Ends the connection of the request's client, if it is to hear in this way of the loss that
  // `canned` stands for. False: the client is answered `canned`, or has gone.
  bool ends(const Upstream& upstream, const Entry& entry, Canned canned);
  // The same for a client that nobody can let in: no Redis says whether it needs AUTH.
  bool ends_unknown(Client& client, uint16_t command, bool blocks);
  // It is disconnected when it has taken what was answered.
  void end(Client& client);

  // Redis has been away for so long. Whoever has hung up has given up: nothing that he has asked
  // for is to run when it is back.
  void drop_gone(uint64_t away_ms);

  void on_tick();

 private:
  bool tells(const Client& client, uint16_t command, bool blocks) const;
  void end_later(Client& client);

  Worker& worker_;
  std::deque<ClientRef> leaving_;  // found no Redis, and wait for their end; some may have gone
};

}  // namespace azimuth
