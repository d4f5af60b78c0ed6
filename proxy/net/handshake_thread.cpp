#include "proxy/net/handshake_thread.h"

#include <system_error>
#include <utility>

#include "proxy/net/tls_session.h"

namespace azimuth {

HandshakeThread::~HandshakeThread() {
  std::unique_lock<std::mutex> lock(mutex_);
  ending_ = true;
  lock.unlock();
  work_.notify_one();
  if (thread_.joinable()) thread_.join();
}

bool HandshakeThread::enter(uv_loop_t* loop, TlsSession& session) {
  try {
    // It inherits the worker's mask, which blocks all signals.
    if (!thread_.joinable()) thread_ = std::thread(&HandshakeThread::run, this);
  } catch (const std::system_error&) {
    return false;
  }
  if (away_++ == 0) {
    bell_ = new uv_async_t;
    bell_->data = this;
    uv_async_init(loop, bell_,
                  [](uv_async_t* bell) { static_cast<HandshakeThread*>(bell->data)->collect(); });
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  (session.begun() ? begun_ : fresh_).push_back(&session);
  work_.notify_one();
  return true;
}

void HandshakeThread::run() {
  pthread_setname_np(pthread_self(), "handshakes");
  std::unique_lock<std::mutex> lock(mutex_);
  for (unsigned turn = 0;; ++turn) {
    work_.wait(lock, [this] { return ending_ || !fresh_.empty() || !begun_.empty(); });
    if (ending_) return;
    // Handshakes that have begun hold much memory, so their line moves twice as fast.
    auto& line = begun_.empty() || (turn % 3 == 0 && !fresh_.empty()) ? fresh_ : begun_;
    TlsSession* const session = line.front();
    line.pop_front();
    lock.unlock();
    session->compute_step();
    lock.lock();
    computed_.push_back(session);
    uv_async_send(bell_);  // under the lock, or collect() could close it first
  }
}

void HandshakeThread::collect() {
  std::unique_lock<std::mutex> lock(mutex_);
  const std::vector<TlsSession*> computed = std::exchange(computed_, {});
  lock.unlock();
  for (TlsSession* const session : computed) session->finish_step();
  away_ -= computed.size();
  if (away_ != 0) return;
  uv_close(reinterpret_cast<uv_handle_t*>(bell_),
           [](uv_handle_t* bell) { delete reinterpret_cast<uv_async_t*>(bell); });
}

}  // namespace azimuth
