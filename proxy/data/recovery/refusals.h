// Tries again what Redis has refused without running it: anything while it loads its data, and in a
// cluster a write to a primary that is fenced for the moment (health/redis/README.md). The client
// only notices a delay, of at most hold_timeout_ms.
//
//   a refusal -> take() keeps it and the client's later replies -> the last one is in
//     -> the requests behind the last write that ran are sent again, in their order (I7)
//     -> the replies in front of those go to the client, even refusals
//
// Invariants: no write that ran is sent again (I6). A client with replies kept here sends nothing
// new, and they count towards the CopyBudget (I8). Owned by one worker.
#pragma once

#include <cstdint>
#include <vector>

#include "proxy/data/clients/client.h"
#include "router/transient.h"

namespace azimuth {

class Backend;

class Refusals {
 public:
  explicit Refusals(Backend& backend);
  Refusals(const Refusals&) = delete;
  Refusals& operator=(const Refusals&) = delete;

  bool any() const { return !clients_.empty(); }
  // Replies for this client are kept, so its next ones must come here, too.
  bool holds(ClientRef client) const;
  // Offers a whole reply on its way from `from` to its client. True: it is kept.
  bool take(Upstream& from, Reply& reply);
  // Passes on everything that is kept for the client, as it is.
  void let_go(Upstream& from, Client& client);
  // Redis has refused a request with -LOADING, and has served no data since.
  bool loading() const { return loading_since_ms_ != 0; }
  // Redis serves its data again.
  void on_loaded() { loading_since_ms_ = 0; }
  // Sends again what is due.
  void on_tick();

 private:
  bool is_temporary(const Client& client, const Reply& reply);
  bool begin(Upstream& from, Client& client, const Reply& reply);
  void settle(Upstream& from, Client& client);
  void keep(Client& client, Reply reply);
  void give_up(Upstream& from, Client& client);
  bool send_again(Client& client);

  Worker& worker_;
  Backend& backend_;
  std::vector<ClientRef> clients_;  // for whom replies are kept; some may have gone
  uint64_t loading_since_ms_ = 0;   // 0: Redis is not known to be loading
  Outage followed_refusing_;
  uint64_t epoch_ = 0;  // of the primary that it concerns
};

}  // namespace azimuth
