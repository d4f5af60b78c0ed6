// A front end: the protocol that a listener's clients speak. It turns their bytes into RESP
// requests for command/dispatch.h. Routing, order, limits and errors are the same behind every
// front.
//
// Each listener of each worker has one. Owned by that worker.
#pragma once

#include <string_view>

#include "proxy/data/client.h"

namespace azimuth {

class Front {
 public:
  virtual ~Front() = default;

  // The client has sent something and waits for nothing: read it with Clients::receive().
  virtual void on_readable(Client& client) = 0;
  // The client's wait is over: go on with what was kept in `client.input`.
  virtual void on_resume(Client& client) = 0;

  // False: replies go to the socket as Redis wrote them, without a copy.
  virtual bool translates() const { return false; }
  // Otherwise they come here as RESP, in order and in pieces of any size, and the front sends its
  // own form with Clients::write().
  virtual void on_reply(Client&, std::string_view) {}
};

}  // namespace azimuth
