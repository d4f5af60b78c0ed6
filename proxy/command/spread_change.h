// Changes of users and settings in a followed group or a Redis Cluster. Redis does not replicate
// them, and azimuth keeps no record of them. So the command is sent to every server, as the
// client's user, and the reply names those that have missed it. Called on the thread that owns the
// client.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "proxy/command/forwarding.h"

namespace azimuth {

// The servers that lack a change.
class MissedServers {
 public:
  // `args` is the whole command.
  MissedServers(const CommandRow& row, Args args);

  void add(const Endpoint& server, std::string_view why);
  // For a server that is known to be down. That counts only against a change of rights:
  // applications that make a setting whenever they connect must not fail for as long as a replica
  // is away.
  void add_absent(const Endpoint& server);
  // The error that names them, or `success` if there are none.
  std::string reply_or(std::string_view success) const;

 private:
  bool changes_rights_;
  size_t count_ = 0;
  std::string named_;
};

// The client has made a change, which Losses::on_new_primary() looks at.
void note_configured(Worker& worker, Client& client);

// Takes the primary's reply to a change that it has made, whether or not the client is still there.
// In a later turn it calls `tell` with the client's reply.
using Spread = std::function<void(const std::string& reply, const Continuation& tell)>;
// Repeats the command at the other servers of a followed group. Null if it concerns one machine.
Spread spread_to_followed(Worker& worker, const Client& client, const CommandRow& row, Args args);

}  // namespace azimuth
