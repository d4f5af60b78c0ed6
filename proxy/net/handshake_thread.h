// Runs the cryptography of TLS handshakes beside a loop.
//
// A handshake takes about a millisecond, so a thousand that arrive together would stall the
// connected clients for a second. Used on the loop's thread; empty once the loop has ended.
#pragma once

#include <uv.h>

#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

namespace azimuth {

class TlsSession;

class HandshakeThread {
 public:
  ~HandshakeThread();

  // Calls `session.compute_step()` on the thread, which starts at the first call, and then
  // `session.finish_step()` on `loop`. False, and calls neither, if the system has no thread.
  bool enter(uv_loop_t* loop, TlsSession& session);

 private:
  void run();
  void collect();

  std::thread thread_;
  size_t away_ = 0;             // entered, and not yet collected
  uv_async_t* bell_ = nullptr;  // exists, and keeps the loop alive, while any is away
  std::mutex mutex_;            // guards the rest
  std::condition_variable work_;
  std::deque<TlsSession*> fresh_, begun_;
  std::vector<TlsSession*> computed_;
  bool ending_ = false;
};

}  // namespace azimuth
