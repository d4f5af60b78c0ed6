// Probes other nodes by TCP and UDP with the cluster key. The results distinguish a node that is
// down, a firewall, and a different key. health/operations/findings.h turns the results into
// messages.
//
// Invariants: a probe leaves no trace in the cluster. A TCP probe closes before sending the HELLO
// frame that would identify it, unless it has a request to send. A UDP probe poses as a node that
// has left, and gossip does not record such a node. Nodes of the previous release answer these
// probes too. Owned by its loop's thread.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "health/operations/findings.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/peer/cluster_key.h"
#include "proxy/peer/frame.h"
#include "proxy/peer/tls.h"

namespace azimuth {

// The cluster name, keys and TLS settings that a probe needs to talk to the cluster's nodes.
struct PeerAccess {
  // The cluster's name. If the name is wrong, the TCP probe still works, and reports the right
  // name.
  std::string cluster;
  KeyList keys;  // the cluster keys to try, in order; must not be empty
  bool plaintext = false;
  std::shared_ptr<const LinkCertificates> certificates = {};
};

inline constexpr Duration kProbePatience = seconds(3);

// Tries all `nodes` at once, and returns their answers in the same order. Blocks for name lookups,
// and then for at most `patience`. For a distant node, that limit is extended to about a dozen
// round trips.
std::vector<NodeAnswer> probe_nodes(const std::vector<Endpoint>& nodes, const PeerAccess& access,
                                    Duration patience = kProbePatience);

// Sends RESP `commands` to the Redis of the node at `address`, which must be the primary of
// `epoch`. The last command must be QUIT. Blocks, and returns the replies that came within the
// default time limit of probe_nodes().
std::string ask_primary(const std::string& address, std::uint64_t epoch, std::string commands,
                        const PeerAccess& access);

struct NodeReply {
  std::string text;      // empty unless the whole answer has come
  bool refused = false;  // the node does not know the question, as in an older release
};
// Asks the node at `node` one question (proxy/peer/questions.h), and blocks as probe_nodes() does.
NodeReply ask_node(const Endpoint& node, std::string question, const PeerAccess& access,
                   Duration patience = kProbePatience);

// Probes one node by TCP. This class has no timer, so the caller must check overdue(). answer()
// always returns the result so far.
class LinkProbe {
 public:
  struct Errand {
    std::uint64_t epoch = 0;   // the epoch that the probed node must lead to accept commands
    std::string request = {};  // commands, or a question
    StreamKind kind = StreamKind::kCommands;
  };

  // `address` must be a numeric "host:port".
  LinkProbe(uv_loop_t* loop, std::string address, PeerAccess access, Errand errand);

  bool done() const { return socket_.closed(); }
  // Whether the probe has timed out. The limit is `patience`, or more if the round trip is long.
  bool overdue(Instant now, Duration patience) const;
  const NodeAnswer& answer() const { return answer_; }
  const std::string& replies() const { return replies_; }
  // How the probed node has ended the errand's stream, if it has.
  std::optional<StreamEnd> stream_end() const { return stream_end_; }

 private:
  void connect();
  void on_open();
  void on_bytes(std::string_view bytes);
  void on_lost(int error);  // `error` is an errno, or 0 if the probed node hung up
  void on_frame(const FrameView& frame);
  void flush();
  void end(NodeAnswer::Tcp tcp, std::string detail);

  const PeerAccess access_;
  const Errand errand_;
  NodeAnswer answer_;
  std::size_t key_ = 0;  // the index in access_.keys of the key being tried
  bool heard_ = false;
  const Instant began_;
  Duration connecting_took_;  // the duration of the first connect, which is one round trip
  std::optional<SecureChannelMaker> maker_;
  std::unique_ptr<SecureChannel> channel_;
  FrameReader frames_;
  std::string replies_;
  std::optional<StreamEnd> stream_end_;
  RedisSocket socket_;
};

}  // namespace azimuth
