// A listening socket of one worker, and the front that its clients speak. Owned by that worker.
#pragma once

#include <uv.h>

#include <cstddef>
#include <memory>

#include "proxy/data/front.h"
#include "proxy/net/wire.h"

namespace azimuth {

class Listener {
 public:
  // Takes over the socket `fd`. `index` is the listener's place in Settings::listen.
  Listener(Worker& worker, int fd, size_t index, std::unique_ptr<Front> front);
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // Accepts clients from now on. A listener stops when the process is out of descriptors, so that
  // the loop does not spin; the worker's tick starts it again.
  void start();
  // Does that, and passes the tick on to the front.
  void on_tick();
  // Admits the clients that have connected already, and no more. The object must outlive the loop.
  void close();

 private:
  void accept();

  Worker& worker_;
  const size_t index_;
  const std::unique_ptr<Front> front_;
  Wire socket_;
  bool accepting_ = false;
};

}  // namespace azimuth
