// Fetches the passwords of listeners that log in to Redis on behalf of their clients. Reads
// listen.password_file once a second. Runs listen.password_command periodically, and also when
// Redis rejects the password.
//
// Invariants: the loop never blocks on a command. After a failed fetch, the previous secret stays
// in use. Neither a command's output nor its standard error appears in the log or the status. Owned
// by the control thread.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "conf/settings.h"
#include "health/operations/findings.h"
#include "proxy/base/event_loop.h"
#include "proxy/control/system/child.h"
#include "proxy/net/files.h"
#include "proxy/redis/listener_login.h"

namespace azimuth {

// Reads a listener's password_file and returns the password in it. This is blocking file I/O.
Result<std::string> read_listener_secret(const std::string& path);

// Returns whether azimuth, lacking a Redis login of its own, uses a listener's login for its own
// connections. It then takes the login of the first listener that has one. The result is always
// false in a cluster and when azimuth runs Redis itself, because azimuth then needs more
// permissions than an application's user has.
bool borrows_login(const Settings& settings);

// Every `listener` parameter is an index into Settings::listen. That listener must have a login.
class ListenerSecrets {
 public:
  using OnSecret = std::function<void(std::size_t listener, const ListenerSecret& secret)>;

  // Starts fetching, and calls `on_secret` with each new secret. Secrets from files are delivered
  // before start() returns.
  void start(uv_loop_t* loop, const Settings& settings, OnSecret on_secret);
  // Applies reloaded settings, and schedules an immediate fetch of every secret.
  void reload(const Settings& settings);
  // Stops fetching, and kills any password_command that is still running. This object must outlive
  // the event loop.
  void close();

  // Reports how Redis answered a login with version `number` of the secret. `refusal` is Redis's
  // error, or empty on success (see ListenerLogin::Report).
  void on_judged(std::size_t listener, std::uint32_t number, const std::string& refusal);
  // Moves the listener's next fetch forward, for example because Redis has rejected the secret. The
  // fetch still waits until the backoff delay since the previous fetch has passed.
  void hurry(std::size_t listener);

  bool runs_command() const;
  // Says which listener has no secret yet, and why. Returns "" if all have one.
  std::string why_not_ready() const;
  // Returns a finding for each secret that cannot be renewed, or that a server refuses.
  Findings faults() const;

 private:
  struct Source {
    std::size_t listener = 0;
    ListenSettings settings;
    ListenerSecret secret;
    // `fault` is the error of the last fetch, and `refusal` is Redis's error at the last login with
    // `secret`. Each is empty after a success.
    std::string fault, refusal;
    std::uint64_t due_ms = 0, ended_ms = 0, deadline_ms = 0;
    // The number of consecutive fetches that failed or were requested by hurry(). The backoff delay
    // grows with this number.
    unsigned troubles = 0;
    bool hurried = false;
    Child child;
    std::optional<OwnedFd> output;  // the pipe from the command's stdout, while a fetch runs
    std::string printed;

    std::string name() const;
    std::uint64_t pause_ms() const;
  };

  void turn();
  void start_command(Source& source);
  void attend_command(Source& source);
  void take(Source& source, const Result<std::string>& fetched);

  uv_loop_t* loop_ = nullptr;
  Timer timer_;
  OnSecret on_secret_;
  std::map<std::size_t, Source> sources_;  // keyed by the listener's index
};

}  // namespace azimuth
