// What azimuth says when the system refuses it a thread. Thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <system_error>

#include "proxy/base/log.h"

namespace azimuth {

// Returns the cause and the likely remedy. `refusal` is what std::thread or std::async has thrown.
inline std::string why_no_thread(const std::system_error& refusal) {
  const bool is_limit = refusal.code() == std::errc::resource_unavailable_try_again;
  return "cannot start a thread: " + refusal.code().message() +
         (is_limit ? "; check the limits on tasks and memory, such as TasksMax or `ulimit -u`"
                   : "; a filter of system calls must allow clone3, or answer it with ENOSYS "
                     "(with systemd: SystemCallErrorNumber=ENOSYS)");
}

// Call if `work` is put off, or done without a thread of its own, and nobody else hears of that.
inline void log_no_thread(std::string_view work, const std::system_error& refusal) {
  log_warning("thread_not_started", {{"work", work}, {"reason", why_no_thread(refusal)}});
}

}  // namespace azimuth
