// Holds back writes for a newly promoted primary until it has the replicas that
// min-replicas-to-write asks for. Until then, it would refuse them with -NOREPLICAS. README.md says
// why such writes are held instead of repeated.
//
// The hold ends a few seconds after the promotion at the latest. Nothing is held unless a server of
// the cluster has that setting. Owned by one worker.
#pragma once

#include <string_view>

namespace azimuth::shards {

class Shards;
struct Call;
struct Server;

// Whether a server would answer a write with -NOREPLICAS, judged by its replies to INFO replication
// and to CONFIG GET min-replicas-to-write. If the latter is an error, one replica is assumed to be
// enough. False if `info` is an error or empty. Pure.
bool lacks_replicas(std::string_view info, std::string_view setting);

class NewPrimaries {
 public:
  explicit NewPrimaries(Shards& shards) : shards_(shards) {}

  // Whether `call` must not be sent to `server` yet. If so, the server is asked again, and the
  // caller should repeat the question later. `server` may be null.
  bool holds(const Call& call, Server* server);
  void on_tick();

 private:
  void begin_hold(Server& server);
  void ask(Server& server);

  Shards& shards_;
};

}  // namespace azimuth::shards
