// What a client has at the shards. It lives from the client's first command until the client leaves
// or sends RESET, and stays in memory to the end of that turn. Owned by one worker, through Shards.
#pragma once

#include <cstdint>
#include <memory>

#include "proxy/shards/copy_count.h"
#include "proxy/shards/inbox.h"
#include "proxy/shards/pipeline.h"
#include "proxy/shards/subscriber.h"
#include "proxy/shards/tracker.h"
#include "proxy/shards/transaction.h"
#include "proxy/shards/waiter.h"

namespace azimuth::shards {

struct ClientContext {
  ClientContext(Shards& all, Client& one) : shards(all), client(one), pipeline(all, one) {}

  // There is news of replicas that the client may be waiting for.
  void on_copies();

  Shards& shards;
  Client& client;
  Pipeline pipeline;
  CopyCount copy_count{*this};
  uint64_t read_came_ns = 0;  // of a read that waits for a proof (read_router.h); else 0
  std::unique_ptr<Transaction> transaction;  // from its first WATCH or MULTI on
  std::unique_ptr<Waiter> waiter;            // of its last BLPOP or the like over several slots
  std::unique_ptr<Inbox> inbox;              // from when it joins PushClients
  std::unique_ptr<Subscriber> subscriber;
  std::unique_ptr<Tracker> tracker;
};

}  // namespace azimuth::shards
