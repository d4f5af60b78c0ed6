// A client's WAIT: the fewest copies that any shard has which the client has written to. Redis's
// own answer is of no use, since it knows only one connection's writes. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "proxy/shards/commands.h"
#include "proxy/shards/servers.h"

namespace azimuth::shards {

class CopyCount {
 public:
  explicit CopyCount(ClientContext& context) : context_(context) {}

  void note_write(const Server& server, uint64_t now_ns) {
    if (server.index >= written_.size()) written_.resize(server.index + 1);
    written_[server.index] = Written::kUnconfirmed;
    if (unconfirmed_ns_ == 0) unconfirmed_ns_ = now_ns;
    last_write_ns_ = now_ns;
  }
  // Takes a WAIT, or a WAITAOF that is a probe (client_wait.h).
  Step begin(const Command& command);
  // Answers the WAIT if there is one and it is over.
  void check();

 private:
  struct Question {
    size_t copies = 0;
    uint64_t deadline_ms = 0;
  };
  // A write is confirmed once a WAIT has found a copy of it.
  enum class Written : uint8_t { kNothing, kUnconfirmed, kConfirmed };

  Written written(const Server& server) const {
    return server.index < written_.size() ? written_[server.index] : Written::kNothing;
  }
  bool may_have_lost_a_write(const Server& server) const;
  void settle(Written state);
  std::vector<Server*> primaries() const;

  ClientContext& context_;
  std::vector<Written> written_;  // by Server::index
  uint64_t unconfirmed_ns_ = 0;   // of the first unconfirmed write; 0: there is none
  uint64_t last_write_ns_ = 1;    // before any, every proof will do
  std::optional<Question> question_;
};

}  // namespace azimuth::shards
