// A listening socket of one worker, and the front that its clients speak. Owned by that worker.
#pragma once

#include <cstddef>
#include <memory>

#include "proxy/data/front.h"
#include "proxy/net/acceptor.h"

namespace azimuth {

class Listener {
 public:
  // Takes over the socket `fd`. `index` is the listener's place in Settings::listen.
  Listener(Worker& worker, int fd, size_t index, std::unique_ptr<Front> front);
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // Accepts again after the process was out of descriptors, and passes the tick on to the front.
  void on_tick();
  // Admits the clients that have connected already, and no more.
  void close();

 private:
  const std::unique_ptr<Front> front_;
  Acceptor acceptor_;
};

}  // namespace azimuth
