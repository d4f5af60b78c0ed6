// Fetches the secrets of the listeners that log in for their clients: reads listen.password_file
// once a second, and runs listen.password_command once a period and when a server refuses its
// secret.
//
// Invariants: nothing waits for a command. A failure leaves the last secret in force. What a
// command prints reaches no log or status, not even its standard error. Owned by the control
// thread.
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

// The secret in a listener's password_file. Blocks on the disk.
Result<std::string> read_listener_secret(const std::string& path);

// Whether azimuth's own connections use the login of the first listener that has one. A member of a
// cluster, and a Redis that azimuth runs, need more rights than an application's.
bool borrows_login(const Settings& settings);

// `listener` is always the place in Settings::listen of one that logs in.
class ListenerSecrets {
 public:
  using OnSecret = std::function<void(std::size_t listener, const ListenerSecret& secret)>;

  // `on_secret` gets each new secret; those in files before this returns.
  void start(uv_loop_t* loop, const Settings& settings, OnSecret on_secret);
  // After a reload: takes the new periods, and fetches every secret at once.
  void reload(const Settings& settings);
  // Kills the commands. The object must outlive the loop.
  void close();

  // As ListenerLogin::Report.
  void on_judged(std::size_t listener, std::uint32_t number, const std::string& refusal);
  // Fetches the secret as soon as the pause since the last time allows.
  void hurry(std::size_t listener);

  bool runs_command() const;
  // Names a listener that has no secret at all, and why; else empty.
  std::string why_not_ready() const;
  // One for each secret that cannot be renewed, or that a server refuses.
  Findings faults() const;

 private:
  struct Source {
    std::size_t listener = 0;
    ListenSettings settings;
    ListenerSecret secret;
    std::string fault, refusal;  // of the last fetch; of the last server to judge `secret`
    std::uint64_t due_ms = 0, ended_ms = 0, deadline_ms = 0;
    unsigned troubles = 0;  // fetches in a row that have failed or were hurried
    bool hurried = false;
    Child child;
    std::optional<OwnedFd> output;  // set until the command is done or given up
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
  std::map<std::size_t, Source> sources_;  // by listener
};

}  // namespace azimuth
