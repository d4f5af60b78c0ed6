// The connection on which a subscriber continues after a switchover (switchover.md). Owned by one
// worker.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "proxy/base/standbys.h"
#include "proxy/data/connections/server_connection.h"

namespace azimuth {

class Upstream;

// A subscriber's second connection, at the successor (the next primary). The standby logs in before
// the switchover pauses requests, and subscribes between the successor's election and its
// promotion. It buffers messages until its owner, the subscriber's DedicatedUpstream, takes the
// connection over.
//
// Invariant: the stage is kSubscribed only if the successor was still a replica after it had
// confirmed the subscriptions. So no client had published at the successor yet.
class Standby final : public ServerConnection, private StreamUser {
 public:
  enum class Stage : uint8_t {
    kOpening,
    kWaiting,  // logged in, and waiting for the successor's election
    kSubscribed,
    kFailed,
  };

  // `home` is the subscriber's current connection, and is scheduled for a flush after each event on
  // the standby. `request` subscribes in RESP3, and ends with a HELLO.
  Standby(Worker& worker, Upstream& home, Identity& identity, std::string node,
          std::string request);
  ~Standby() override;

  Stage stage() const { return stage_; }
  // Dials if necessary, and sends the subscriptions once that is allowed.
  void flush() override;
  void on_tick(uint64_t now_ms);

  // The input that has arrived since the standby subscribed.
  struct Heard {
    std::string messages;
    std::string successor;  // the successor in the next switchover, if that has already begun
  };
  Heard take_heard() { return std::move(heard_); }

 private:
  void dial();
  void receive(std::string_view bytes);

  void mark_dirty() override;
  void start_handshake() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void await_secret(const std::string& why) override { fail(why); }
  void on_readable() override;
  void fail(std::string_view why) override;

  void on_stream_open() override;
  void on_stream_data(const BlockRef&, std::string_view bytes) override { receive(bytes); }
  void on_stream_writable() override;
  void on_stream_hold() override {}
  void on_stream_note(std::string_view payload) override;
  void on_stream_end(StreamEnd, uint64_t) override;

  Upstream& home_;
  const std::shared_ptr<const Identity> kept_identity_;
  const std::string node_;
  std::string unsent_;
  Stage stage_ = Stage::kOpening;
  Standbys::Place place_;  // held only if the successor is this node
  ReplyCursor cursor_;
  std::string frame_;
  Heard heard_;
};

}  // namespace azimuth
