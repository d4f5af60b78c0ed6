// Manages the clients of one worker: accepts them, reads their requests, writes their replies and
// disconnects them. To "cut" a client is to disconnect it; every client leaves through cut().
//
// Invariants: a Client does not move, and its memory stays valid until the end of the loop's turn,
// even if it is cut. From then on its ClientRef resolves to null. Owned by one worker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/memory_budget.h"
#include "proxy/base/metrics.h"
#include "proxy/data/clients/client.h"
#include "proxy/data/clients/levels.h"
#include "proxy/data/clients/parking.h"
#include "proxy/net/tls_session.h"

namespace azimuth {

// Bounds the replies that azimuth buffers for clients that are slow to read (I8).
//
// Above kClientOutputHighBytes, a client's connection to Redis is no longer read, and its replies
// stay in Redis. That would deadlock a client that reads only after it has sent everything. So
// while a client keeps sending, its replies are buffered here, as redis-server would: up to
// limits.pipeline_bytes_max, and while the total leaves room for others. A client that has more to
// send beyond that, and reads nothing, is cut. While memory is tight, reading stops much earlier.
class OutputBufferLimit {
 public:
  explicit OutputBufferLimit(Worker& worker);

  // Records that `left` bytes of the client's replies remain after a flush.
  void note(Client& client, size_t left);
  // Call when the client has read some of its buffered replies.
  void on_taken(const Client& client) {
    if (client.unread > kClientOutputHighBytes) slow_[client.self.index].taken_ms = now_ms();
  }

  // Whether to keep reading the client's connection to Redis.
  bool keeps_more(const Client& client) const {
    return has_little(client) || keeps_more_for(client);
  }
  // Like keeps_more(), but for a shared connection, where other clients' replies come behind this
  // one's.
  bool keeps_for_others(const Client& client) const {
    return has_little(client) || absorbs(client);
  }
  // Call when a client with more than kClientOutputHighBytes of output has sent another request.
  // Returns false if the request has to wait.
  bool admits(Client& client);
  // Call when the client gets, all at once, the replies that were withheld for a quorum. The client
  // had no chance to read them earlier, so it gets the higher output limit of a pipelining client.
  void on_released(const Client& client);

  // Call when this client's unread replies block other clients' requests on a shared connection.
  // Returns true if there is room to buffer the replies, up to the limit for a pipeline.
  bool clears_way(const Client& client);

  // This worker's part of limits.buffered_bytes_max.
  uint64_t share() const;
  // How many bytes of unread replies all workers together may buffer before each worker is limited
  // to its share().
  uint64_t spare() const;
  // The client is cut if it leaves more bytes than this unread.
  uint64_t most_for(const Client& client) const;

 private:
  // A client that went above kClientOutputHighBytes, and not below kClientOutputLowBytes since.
  struct Slow {
    ClientRef client;
    uint64_t taken_ms = 0;    // when it last read anything
    bool sends = false;       // it has sent more requests while slow; see also on_released()
    bool in_the_way = false;  // see clears_way()
  };

  uint64_t now_ms() const;
  bool has_little(const Client& client) const {
    return client.unread <= kSmallReceiveBytes || below_high_water(client);
  }
  bool has_spare() const;
  bool below_high_water(const Client& client) const;
  bool near_its_limit(const Client& client) const;
  bool keeps_more_for(const Client& slow) const;
  bool absorbs(const Client& slow) const;
  void resume_reading(Client& client) const;
  void on_timer();

  Worker& worker_;
  size_t bytes_ = 0;  // bytes of replies that this worker's clients have not read
  std::unordered_map<uint32_t, Slow> slow_;  // by ClientRef::index
  Timer timer_;                              // runs while slow_ is not empty
};

class Clients final : private MemoryBudget::Holders {
 public:
  explicit Clients(Worker& worker);

  // --- who is there
  // Takes over the accepted socket `fd`, or turns it away. `listener` indexes Settings::listen.
  void admit(int fd, size_t listener, Front& front);
  ListenerLevels& levels() { return levels_; }
  Client* find(ClientRef ref) {
    if (ref.index >= capacity_) return nullptr;
    Client& found = at(ref.index);
    return found.self.generation == ref.generation && found.wire.is_open() ? &found : nullptr;
  }
  Client* find_by_id(uint64_t id);
  void for_each(const std::function<void(Client&)>& visit);
  // Whether the client has disconnected or only closed its sending side. The two look the same.
  bool has_left(ClientRef ref) {
    const Client* const found = find(ref);
    return found == nullptr || found->hung_up;
  }
  // Whether no client is left, not even one that is closing.
  bool empty() const { return free_.size() == capacity_; }
  // Adds `amount`, which must be below 2^32, to one of the client's counters for CLIENT LIST.
  void add_to(Client& client, Total total, size_t amount) {
    uint32_t& low = client.totals[static_cast<size_t>(total)];
    if (__builtin_add_overflow(low, static_cast<uint32_t>(amount), &low)) [[unlikely]]
      carry(client, total);
  }
  uint64_t total_of(const Client& client, Total total) const;

  // --- reading
  // Returns the number of bytes read. If that is 0, the client may have been cut.
  size_t receive(Client& client, char* to, size_t most);
  // Counts bytes that were taken from the socket without receive().
  void note_received(Client& client, size_t bytes);
  // Whether the request queue of some connection to Redis is full. Clients should then be read in
  // small pieces, so that requests that have to wait stay in the kernel's buffers.
  bool crowded() const { return crowded_; }

  // --- waiting
  // Pauses the client until a full connection to Redis has room. `waiting` is that connection's
  // list of paused clients.
  void wait_for_room(Client& client, WaitList& waiting);
  void on_room(WaitList& waiting);
  // Resumes the requests of a client whose wait has ended (parking.h).
  void go_on(Client& client);

  // --- writing
  // Adds `bytes` of a reply to the client's output without copying them. They must lie in `block`.
  // Call flush() before delivering bytes from a different block.
  void deliver(Client& client, const BlockRef& block, std::string_view bytes);
  // Copies a RESP reply to the client's output.
  void reply(Client& client, std::string_view text);
  // Copies `bytes`, which are already in the client's protocol, to the client's output.
  void write(Client& client, std::string_view bytes);
  // Moves up to `most` bytes of a reply from the socket `from`. Returns the number of bytes moved.
  // If that is 0, the caller must read from the socket itself.
  size_t splice(Client& client, int from, size_t most);
  // Writes to every client that has got something new.
  void flush();
  void uncork(Client& client);
  OutputBufferLimit& output_limit() { return output_limit_; }

  // --- memory (I8)
  MemoryBudget& memory() { return memory_; }
  // Call after each read from a socket. This may flush and cut any client, so the caller must not
  // be in the middle of handling one.
  void check_memory() {
    if (memory_.due()) [[unlikely]]
      limit_memory();
  }

  // --- ending
  // No more requests are read, and the client is cut once it has taken all of its replies.
  void close_when_flushed(Client& client);
  // Calls close_when_flushed() if the client has finished sending and is owed nothing more.
  void close_if_done(Client& client);
  // Closes the connection at once. Outstanding replies are dropped. If the reason is a memory
  // limit, a warning is logged with `bytes`, which defaults to all the memory that the client
  // holds.
  void cut(Client& client, CutReason reason, uint64_t bytes = 0);
  void cut(ClientRef ref, CutReason reason, uint64_t bytes = 0);
  // Call when the node shuts down. Requests that have arrived are answered, and then all clients
  // are cut.
  void drain();
  // Cuts clients that are idle, that hold too much memory (I8), or that delay the drain.
  void on_tick(uint64_t now_ms);

 private:
  static constexpr uint32_t kChunkClients = 64;
  using Chunk = std::array<Client, kChunkClients>;

  Client& at(uint32_t index) { return (*chunks_[index / kChunkClients])[index % kChunkClients]; }
  Client& take_free();
  void carry(const Client& client, Total total);
  static void on_poll(void* owner, int status, int events);
  static void on_closed(void* owner, int status, int events);
  void on_readable(Client& client);
  void on_eof(Client& client);
  void set_reading(Client& client, bool reading);
  void update_watch(Client& client);
  void refuse_tls(Client& client, std::string_view reason);
  void on_wire_error(Client& client);
  void cut_if_late(Client& client, uint64_t now_ms);
  void limit_memory();
  size_t bytes_held(const Client& client);
  void count_memory() override;
  void release_memory() override;
  void disconnect_holder(uint32_t index, uint64_t bytes) override;
  void ask_to_count(unsigned worker) override;

  // clients_output.cpp
  void mark_dirty(Client& client);
  void note_sent(Client& client, size_t bytes);
  // Call when the socket has taken the first `bytes` of Client::span, or of the output queue if the
  // span is empty.
  void on_taken(Client& client, size_t bytes);
  OutQueue& output_of(Client& client);
  void send_together(IoRing& ring);
  void flush(Client& client);
  void after_flush(Client& client);
  // This rare path is not inlined, so that after_flush() needs no stack protector.
  [[gnu::noinline]] void on_output_left(Client& client, size_t left);

  Worker& worker_;
  MemoryBudget memory_;
  std::vector<std::unique_ptr<Chunk>> chunks_;
  std::vector<uint32_t> free_;
  // The upper 32 bits of Client::totals, by client id, for the few clients whose totals overflowed.
  std::unordered_map<uint64_t, Totals> high_totals_;
  uint32_t capacity_ = 0;
  uint32_t connected_ = 0;
  bool crowded_ = false;
  std::vector<Client*> dirty_;
  std::vector<IoRing::Send> sends_;  // one for each of dirty_; a member so that it keeps its memory
  BlockRef span_block_;              // holds every Client::span
  OutputBufferLimit output_limit_;
  HandshakeThread handshakes_;
  ListenerLevels levels_{worker_};
};

}  // namespace azimuth
