// What the workers of a process share with each other and with the control thread. It is set up
// before the workers run; after that every member may be used on any thread.
//
// Large because it is the one list of what threads share; each member is a type of its own.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "health/config/messages.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/base/applied.h"
#include "proxy/base/directory.h"
#include "proxy/base/lease.h"
#include "proxy/base/load_samples.h"
#include "proxy/base/memory_budget.h"
#include "proxy/base/node_floor.h"
#include "proxy/base/open_work.h"
#include "proxy/base/ping_board.h"
#include "proxy/base/proof_board.h"
#include "proxy/base/read_log.h"
#include "proxy/base/scopes.h"
#include "proxy/base/shard_counts.h"
#include "proxy/base/subscription_board.h"
#include "proxy/net/io_ring.h"
#include "proxy/net/tls_context.h"
#include "proxy/net/tls_faults.h"
#include "proxy/peer/links.h"
#include "proxy/peer/relay.h"
#include "proxy/peer/tunnel_batch.h"

namespace azimuth {

class Worker;

struct Process {
  TunnelBatch tunnel_batch;  // comes first, because the workers' holds refer to it
  std::vector<std::unique_ptr<Worker>> workers;
  std::vector<std::unique_ptr<IoRing>> rings;  // one per worker; empty if epoll is used
  std::atomic<uint64_t> next_client_id{1};
  std::atomic<int64_t> clients{0};
  // During shutdown, the number of workers that have ended their blocking commands (drain.h).
  std::atomic<size_t> workers_without_waits{0};
  std::atomic<uint64_t> slowlog_ids{0};
  std::atomic<uint64_t> unread_bytes{0};  // bytes of replies that clients have not read yet
  // How many more connections Redis would accept, as of its last INFO, or the maximum value if INFO
  // does not say. It starts low, because clients reconnect at once after a restart.
  std::atomic<uint32_t> free_connections{32};
  // The machine's memory, or the cgroup's limit if that is lower.
  uint64_t memory_bytes = UINT64_MAX;
  bool ends_with_redis = false;  // true if this is `azimuth wrap` outside a cluster
  MemoryBoard memory;
  Lease lease;
  Applied applied;
  // Counts the local Redis's connections to its replication tunnel. Only a new connection can bring
  // a full resync.
  std::atomic<uint64_t> syncs_begun{0};
  // The epoch of the primary from which the local Redis last began to replicate.
  std::atomic<uint64_t> synced_epoch{0};
  DirectoryBoard directory;
  PingBoard pings;
  ProofBoard proofs;
  Scopes scopes;
  NodeFloor floor;
  SubscriptionBoard subscriptions;
  ShardCounts shard_counts;
  LoadSamples load_samples;
  ReadLog read_log;
  std::shared_ptr<const KeysInForce> keys;  // the workers' initial keys; null without a cluster
  TlsContexts tls;
  TlsRefusalLog tls_refusals;
  std::optional<LinkSettings> link;  // none without a cluster

  // Runs `task` on every worker that is still running. Defined in worker.cpp.
  void post_to_workers(const std::function<void(Worker&)>& task) const;

  // --- calls into the control thread
  std::function<void(std::function<void()>)> post_to_control;
  // Returns a callback that any thread may call. The control thread then runs `task` with the
  // callback's arguments.
  auto posted(auto task) const {
    return [this, task = std::move(task)](auto... arguments) {
      post_to_control([task, ... kept = std::move(arguments)] { task(kept...); });
    };
  }
  // Returns the reply to AZIMUTH STATUS. `with_info` says whether the user may run INFO.
  std::function<std::string(bool with_info)> status_json;
  // Returns azimuth's section of INFO.
  std::function<std::string()> info_section;
  // Reports that a server has accepted or refused the secret with which azimuth logs in a
  // listener's clients (ListenerLogin::Report).
  std::function<void(size_t listener, uint32_t number, const std::string& refusal)>
      on_secret_judged;
  // Reports that a redirect or a lost connection suggests that azimuth's slot map of a Redis
  // Cluster is outdated.
  std::function<void()> doubt_shards;

  // --- calls into the control thread that are unset without a cluster
  // Reports that a worker has finished the step numbered `hand_over` of a planned change of primary
  // (control/quiet_workers.h).
  std::function<void(unsigned worker, uint64_t hand_over)> worker_quiet;
  // Reports that a worker has not finished that step yet. `work` is the oldest request that the
  // worker waits for.
  std::function<void(unsigned worker, uint64_t hand_over, const OpenWork& work)> worker_busy;
  // Call while `quorum` writes are waiting. Asks the voting members to report their replication
  // offsets without delay.
  std::function<void()> await_copies;
  // Call while reads at the local replica need a read lease.
  std::function<void()> want_read_lease;
  // Call when a pause of `tunnel_batch` says that the tap must end its batch.
  std::function<void()> end_tap_batch;
  // Reports an event on a tunnel (a replication connection between nodes) that ends at the local
  // Redis.
  std::function<void(unsigned worker, CopyNews news)> on_copy;
  // Runs AZIMUTH SWITCHOVER, ELECT FORCE and MEMBER. `answer` runs on the control thread, with an
  // empty text on success and with the reason otherwise.
  std::function<void(Wish::Kind kind, std::string node,
                     std::function<void(const std::string&)> answer)>
      ask_group;
  // `ask` runs a step of a change of users or settings, and `answer` handles another node's request
  // about users or settings (health/config). `take` runs on the control thread. With redis.command,
  // `ask` is always set.
  struct {
    std::function<void(config::Request request, Duration within,
                       std::function<void(const config::Verdict&)> take)>
        ask;
    std::function<void(std::string question, std::function<void(const std::string&)> take)> answer;
  } shared_config;
  // Sends a gossip ping to `node` now. The result appears in `pings`.
  std::function<void(std::string node)> ping;
  // Calls `take` with the other live nodes, including those without a Redis. `take` runs on the
  // control thread.
  std::function<void(std::function<void(std::vector<PeerNode>)> take)> list_peers;
};

}  // namespace azimuth
