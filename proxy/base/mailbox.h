// Tasks that other threads post to the owner of a loop.
//
// Invariant: tasks run in the order in which they were posted. Any thread may call post(),
// post_quietly() and wake(). All other methods belong to the loop's thread.
#pragma once

#include <uv.h>

#include <functional>
#include <mutex>
#include <utility>
#include <vector>

namespace azimuth {

// Tasks are called with a reference to each `Owner`.
template <typename... Owner>
class Mailbox {
 public:
  using Task = std::function<void(Owner&...)>;

  // The loop calls `on_mail` after post() or wake(). That callback must call run().
  void open(uv_loop_t* loop, std::function<void()> on_mail) {
    on_mail_ = std::move(on_mail);
    signal_.data = this;
    uv_async_init(loop, &signal_,
                  [](uv_async_t* signal) { static_cast<Mailbox*>(signal->data)->on_mail_(); });
  }
  // Stops accepting tasks. Call run() once more to run the tasks that are still queued.
  void close() {
    const std::lock_guard<std::mutex> lock(mutex_);
    closed_ = true;
    uv_close(reinterpret_cast<uv_handle_t*>(&signal_), nullptr);
  }

  // Returns false if the mailbox is closed, in which case the task never runs.
  bool post(Task task) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (closed_) return false;
    tasks_.push_back(std::move(task));
    uv_async_send(&signal_);
    return true;
  }
  // Like post(), but does not wake the loop. The task waits for the owner's next call of run().
  void post_quietly(Task task) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!closed_) tasks_.push_back(std::move(task));
  }
  void wake() {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!closed_) uv_async_send(&signal_);
  }

  void run(Owner&... owner) {
    std::vector<Task> tasks;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      tasks.swap(tasks_);
    }
    for (Task& task : tasks) task(owner...);
  }

 private:
  uv_async_t signal_{};
  std::function<void()> on_mail_;
  std::mutex mutex_;
  std::vector<Task> tasks_;
  bool closed_ = false;
};

}  // namespace azimuth
