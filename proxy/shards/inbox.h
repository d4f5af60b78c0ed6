// What servers have sent a client unasked: messages, invalidations and MONITOR's lines.
//
// They leave only while no reply is kept for the client or has reached it in part. So none lands
// inside a reply, and no invalidation overtakes the value that it is about. While some wait, the
// client's next command waits too, so that this moment comes. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth::shards {

struct ClientContext;

class Inbox {
 public:
  explicit Inbox(ClientContext& context) : context_(context) {}

  size_t bytes_held() const { return frames_.size() + overdue_.size(); }
  // Neither acts before deliver(), so connections may call them at any time.
  void add(std::string_view frames);
  void disconnect();

  // False: the frames must wait. May disconnect the client.
  bool deliver();

 private:
  void follow_protocol();

  ClientContext& context_;
  std::string frames_, overdue_;
  uint8_t protocol_ = 0;  // of `frames_`
  bool disconnects_ = false;
};

}  // namespace azimuth::shards
