// A connection of a node's worker to a Redis, its own or another node's: what is outstanding on it,
// and the way there and back.
//
//   worker -- Redis                                        of the same node
//   worker == network == relay of the far node -- Redis    else
//
// Invariants: commands and answers keep their order; a connection stays with the process of Redis
// that it reached first; the far relay passes nothing on, either way, unless it may (the lease, or
// being a replica of the epoch). When it ends the connection it says how many bytes Redis was
// given; otherwise all that have left may have run. Owned by one simulation.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "conf/position.h"
#include "proxy/redis/hand_over_hold.h"
#include "proxy/redis/position_tags.h"
#include "proxy/redis/read_gates.h"
#include "proxy/redis/request_queue.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class World;

// What a session asks of its node, and what it gets. A RequestQueue holds a Request's raw bytes
// where the proxy has RESP.
struct Request {
  enum class Kind : std::uint8_t { kRead, kWrite, kToken, kTakeToken } kind = Kind::kRead;
  std::uint64_t number = 0;  // of the session's
  WriteId id = 0;            // kWrite
  std::uint64_t bytes = 0;   // ... in the stream
  std::size_t key = 0;       // kRead
  Position token;            // kTakeToken
};
struct Reply {
  enum class Kind : std::uint8_t {
    kDone,       // written, or the token is taken
    kValue,      // read
    kToken,      //
    kLost,       // what the session had seen is lost; the request did not run
    kUncertain,  // it may have run
    kError,      // it did not run
    kTooEarly,   // the token is of an epoch that this node does not know of
  } kind = Kind::kDone;
  std::uint64_t number = 0;
  WriteId value = 0;
  Position token{};
  std::uint64_t epoch = 0;  // kLost: the node's
  bool replica = false;     // a replica has answered
  bool cut_off = false;     // ... while the node had no primary
};

// One request on its way to Redis. The worker's own ROLE travels as kToken, which is a ROLE too.
struct Command {
  Request request;
  std::uint64_t end = 0;  // the place behind it in its queue
};

// What Redis says.
struct Answer {
  std::string role;              // to ROLE
  std::optional<WriteId> value;  // to a read; none: an error
  WriteResult written = WriteResult::kDone;
};

struct Link {
  enum class Kind : std::uint8_t { kCommands, kReads } kind = Kind::kCommands;
  std::size_t near = 0, far = 0;
  std::uint64_t epoch = 0;
  std::uint64_t near_boot = 0, far_boot = 0;  // the nodes' processes; 0: not reached yet
  std::uint64_t redis = 0;                    // its process; 0: not reached yet
  std::uint64_t given = 0;                    // bytes that Redis was given
  unsigned unanswered = 0;                    // commands among them
  bool far_gone = false;
  Time to_redis = 0, from_redis = 0;  // when what is under way is there
  Time heard = 0;
  struct Hop {
    std::deque<std::pair<Time, std::function<void()>>> queue;
    bool armed = false;
  };
  Hop up, down;  // the network

  bool local() const { return near == far; }
};
using LinkRef = std::shared_ptr<Link>;

// Over the network, in order; it waits while the way is cut, and the connection is lost when that
// lasts.
void push_hop(World& world, const LinkRef& link, bool up, std::function<void()> happen);

// Stands for an Upstream: the real parts, with a Link in place of the socket.
struct Lane {
  RequestQueue queue;
  PositionTags tags{queue};
  HandOverHold hand_over{queue};
  LinkRef link;               // null: not connected
  std::deque<Answer> unread;  // came while the lease did not hold
  bool connecting = false;
  Time retry_at = 0;
};

}  // namespace azimuth::sim
