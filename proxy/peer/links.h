// The links of one worker: made when a stream is first opened to a peer, shared by all streams to
// it, closed when idle; and those that other nodes have made to this one. Tunnels have a link of
// their own, so that no command waits behind replication, or for a lost packet of it.
//
// Invariants: at most two links to a peer; at most kLinkHandshakesMax unfinished accepted links and
// kLinksMax in all (I8, I9); a stream that is asked for always ends or opens (link_timeouts.h).
//
// Owned by one worker, which calls flush() in each turn of its loop before it sleeps.
//
// Large because it also holds what all links of a worker share: settings, buffers, and the parts
// that keep their own state (PrimaryNews, Asker, Answerer, PackWork).
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "conf/settings.h"
#include "health/base/backoff.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/metrics.h"
#include "proxy/net/acceptor.h"
#include "proxy/net/socket.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/key_ring.h"
#include "proxy/peer/link.h"
#include "proxy/peer/questions.h"

namespace azimuth {

// Who we are, and how we prove it.
struct LinkSettings {
  std::string cluster, node, zone, region;
  std::uint64_t boot = 0;
  bool plaintext = false;  // peer.plaintext: no encryption; the key is still asked for
  Compression compression = Compression::kAuto;
  std::uint32_t level_min = 1, level_max = 6;
  bool light_in_region = true;  // kAuto puts the worker's time before bytes there (README.md)
  std::uint32_t delay_ms = 0, delay_in_region_ms = 0;  // to other regions, and to other zones
  // When each region's clients were last active here, which ends the delay of replication to that
  // region. A pointer, so that every worker's copy of these settings refers to the same table.
  std::shared_ptr<CommandTimes> command_times = std::make_shared<CommandTimes>();
  std::size_t pack_memory_bytes_max = kPackMemoryBytesMax;
  // peer.tls_cert_file and so on: asked for beside the key. None: the key alone.
  std::shared_ptr<const LinkCertificates> certificates;
  // 32 bytes each, derived for links from the accepted cluster keys. There is one, except while the
  // key changes. Links are opened with the first, unless the peer's address has an entry below.
  std::vector<std::string> psks;
  std::map<std::string, std::string> psk_by_address;
};
void use_keys(LinkSettings& settings, const KeysInForce& keys);

// Where a node stands, by the group's record of it.
struct PeerPlace {
  std::string zone, region;
};

// Takes the streams that other nodes open: the relays to the local Redis.
class StreamHost {
 public:
  virtual ~StreamHost() = default;
  // Either stream.set_user(), and stream.opened() when Redis is reached, or stream.end(kRefused,
  // 0).
  virtual void on_stream_offered(Stream& stream) = 0;
  // Writes to Redis what this turn has brought. Calls no user but those of its streams' links.
  virtual void flush() = 0;
  // Reads once more for the tunnels that are behind, which has happened `times` in this turn.
  // Returns true if the links should be flushed and this be called again.
  virtual bool drain_tunnels(unsigned /*times*/) { return false; }
};

// One writer, the worker; read by anyone.
struct LinkMetrics {
  Gauge links;         // that are up, both ways
  Gauge streams;       // open on them, both ways
  Gauge window_bytes;  // by which their windows have grown
  Counter links_made, links_accepted;
  Counter links_unsafe, links_foreign, links_lost, links_failed, links_crowded, links_corrupt;
  Counter bytes_in, bytes_out;  // on the wire
  Counter frames_in, writes;
  Counter relays_opened, relays_refused, tunnels_refused;
  Gauge relays;
  LinkTraffic traffic;
};

class Links {
 public:
  // `host`: null refuses every stream to Redis (a sidecar). `random`: for back-off.
  Links(uv_loop_t* loop, LinkSettings settings, StreamHost* host, LinkMetrics& metrics,
        std::function<std::uint64_t()> random);
  // The loop has to turn once more after it, for libuv to close the handles.
  ~Links();

  // Where a node is known to stand; without it, or where it does not know, the node's own word is
  // taken.
  void set_places(std::function<std::optional<PeerPlace>(std::string_view node)> places) {
    places_ = std::move(places);
  }

  // What gossip's pings have shown of a node. With `again`, gossip is to send it another one.
  using AskGossip = std::function<PingRecord(const std::string& node, bool again)>;
  void set_gossip(AskGossip gossip) { gossip_ = std::move(gossip); }

  // A stream to the node `node` ("": whoever is there) at `address`. Never null: what cannot be
  // opened ends a moment later with kRefused and nothing delivered.
  // `shared`: the user speaks for many clients.
  Stream* open(const SocketAddress& address, std::string_view node, StreamKind kind,
               std::uint64_t epoch, StreamUser& user, bool shared = false);

  // Begins the link for commands to `address`, if there is none: a stream will be wanted soon.
  void prepare(const SocketAddress& address) { link_to(address, false); }

  // Accepts from a listening socket, and owns it.
  void listen(int listener);
  // For links that are made from now on; those that stand go on.
  void set_certificates(std::shared_ptr<const LinkCertificates> certificates);
  // Links that stand go on, unless their peer has none of these keys.
  void set_keys(const KeysInForce& keys);
  // Ends and refuses the links of the processes with these boot ids, whose release is too old. Only
  // gossip can tell, because the HELLO of such a release is the same as ours.
  void set_refused(std::set<std::uint64_t> boots);
  // A connection that was accepted elsewhere.
  void accept(int fd);

  // The write delay, the quorum and the safe offset, as sent and received on these links.
  PrimaryNews& news() { return news_; }
  // Questions to other nodes, and theirs to this one.
  Asker& asker() { return asker_; }
  Answerer& answerer() { return answerer_; }

  // One write for each link. Calls no user.
  void flush();
  // Ends every link at once; the users of their streams hear of it from inside. Later nobody hears
  // anything, and what is opened is never heard of again.
  void close();

  uv_loop_t* loop() const { return loop_; }
  std::uint64_t now_ms() const { return uv_now(loop_); }
  LinkMetrics& metrics() { return metrics_; }
  const LinkSettings& settings() const { return settings_; }
  const PackWork& packing() const { return pack_; }

  ReceiveBuffer& receive_buffer() { return receive_buffer_; }

 private:
  friend class Link;
  friend class PrimaryNews;
  friend class Stream;
  struct Ended {  // to be told to its user
    std::unique_ptr<Stream> stream;
    StreamEnd end;
    std::uint64_t delivered;
  };
  struct Peer {
    std::unique_ptr<Link> link;
    Backoff backoff{milliseconds(kLinkRetryMsLeast), milliseconds(kLinkRetryMsMost)};
    std::uint64_t retry_at_ms = 0;
  };

  Link* link_to(const SocketAddress& address, bool for_tunnels);  // null: none can be made now
  void note_failure(Peer& peer, const std::string& name, std::string_view why);
  void on_tick();
  void on_soon();
  std::vector<Link*> all_links();
  void end_later(std::unique_ptr<Stream> stream, StreamEnd end, std::uint64_t delivered);
  void bury(std::unique_ptr<Stream> stream) { buried_streams_.push_back(std::move(stream)); }
  // The link is dead: takes it out of the tables, frees it later.
  void on_link_dead(Link& link, bool was_up, LinkFault fault, std::string_view why);
  void on_link_up(Link& link);
  void count_fault(LinkFault fault, bool was_up);
  void make_room_for_handshake();
  // The link holds replication back, and shall be flushed again soon.
  void flush_later(Link& link);
  void on_wake();
  void make_channels();
  const std::shared_ptr<SecureChannelMaker>& channels_for(const std::string& address) const;
  bool is_news(const Link& link, std::string_view why);

  uv_loop_t* loop_;
  LinkSettings settings_;
  StreamHost* host_;
  LinkMetrics& metrics_;
  PackWork pack_;  // before the links, which give back what they have of it
  std::function<std::uint64_t()> random_;
  PrimaryNews news_{*this};
  Asker asker_{*this};
  Answerer answerer_;
  std::map<std::string, std::shared_ptr<SecureChannelMaker>> channels_;  // by the opener's key
  Timer tick_;
  Timer soon_;
  Timer wake_;  // for links that hold replication back
  Acceptor listener_;
  bool closed_ = false;
  std::uint64_t ticked_ms_ = 0;
  std::unordered_map<std::string, Peer> peers_;  // by address, and whether for tunnels
  std::vector<std::unique_ptr<Link>> accepted_;
  std::unordered_map<std::string, std::uint64_t> warned_;  // who and why, and when: is_news()
  std::vector<Link*> dirty_;
  std::vector<Ended> ended_;
  std::vector<std::unique_ptr<Link>> buried_links_;
  std::vector<std::unique_ptr<Stream>> buried_streams_;
  std::vector<char> wire_;  // what a recv brings, before it is deciphered
  std::function<std::optional<PeerPlace>(std::string_view)> places_;
  AskGossip gossip_;
  std::set<std::uint64_t> refused_;  // see set_refused()
  std::vector<Link*> waiting_;       // that hold replication back
  ReceiveBuffer receive_buffer_;
};

}  // namespace azimuth
