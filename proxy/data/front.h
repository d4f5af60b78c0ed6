// A front end: the protocol that a listener's clients speak. It turns their bytes into RESP
// requests for command/dispatch.h. Routing, order, limits and errors are the same behind every
// front.
//
// Each listener of each worker has one. Owned by that worker.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "proxy/base/metrics.h"
#include "proxy/data/clients/client.h"

namespace azimuth {

class Front {
 public:
  virtual ~Front() = default;

  // Called when a client that is not paused has sent data. The front must read the data with
  // Clients::receive().
  virtual void on_readable(Client& client) = 0;
  // Called when the client's wait is over. The front must continue with the requests kept in
  // `client.input`.
  virtual void on_resume(Client& client) = 0;
  // Called every 100 ms.
  virtual void on_tick() {}
  // Returns the reply for a client that is turned away because of limits.clients_max.
  virtual std::string full_reply() const { return "-ERR max number of clients reached\r\n"; }

  // If this returns false, replies go to the socket as Redis wrote them, without a copy.
  virtual bool translates() const { return false; }
  // If translates() is true, replies come here as RESP, in order and in pieces of any size, and the
  // front sends its own form with Clients::write().
  virtual void on_reply(Client&, std::string_view) {}

  // --- called only for a front that translates
  // Whether this protocol supports a command that azimuth does not simply forward. If not, the
  // client gets an error. `row` is the command's row in the command table, even if the command was
  // renamed. It is null for an unknown command.
  virtual bool offers(const Client&, const CommandRow* /*row*/,
                      std::span<const std::string_view> /*args*/) const {
    return true;
  }
  // The front's own memory for the client, which counts towards limits.buffered_bytes_max.
  virtual size_t bytes_held(const Client&) const { return 0; }
  // Called when the client is being disconnected, perhaps from within one of the calls above. Its
  // socket is still open.
  virtual void on_cut(Client&, CutReason) {}
  // Called last for a client, when no other call for it is under way. The front can free the
  // client's state.
  virtual void on_closed(Client&) {}
};

}  // namespace azimuth
