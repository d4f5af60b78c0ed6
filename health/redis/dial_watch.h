// Notices that Redis never connects to the loopback port from which it was told to replicate. That
// port is chosen by the kernel, and SELinux or a firewall may keep Redis from it. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth {

// Returns "Redis does not connect to 127.0.0.1:PORT".
std::string not_connecting_text(std::uint16_t port);
inline constexpr std::string_view kNotConnectingAdvice =
    "azimuth's replication ports are on loopback, and the kernel chooses their numbers. SELinux or "
    "a firewall may forbid them, or Redis may be in another network namespace: see \"Redis does "
    "not connect\" in the manual's troubleshooting.md";

class DialWatch {
 public:
  // Call after each poll that Redis has answered. `port` is the port to which Redis should connect
  // and has no connection, or 0 if there is none, or if Redis is loading.
  void on_poll(Instant now, std::uint16_t port) {
    if (port != port_) {
      port_ = port;
      since_ = now;
      polls_ = 0;
    }
    if (port != 0 && ++polls_ >= kPollsMin && now - since_ >= kPatience) on_missed(now, port);
  }
  // Call when Redis has failed to connect to a port that is closed again. No later poll can show
  // whether the cause is gone, so the report lasts for ten minutes, or until on_dialed().
  void on_missed(Instant now, std::uint16_t port) {
    missed_ = port;
    missed_until_ = now + kReportLasts;
  }
  // Call when Redis has or had a connection to one of the ports.
  void on_dialed() { *this = {}; }

  // Returns the port to which Redis does not connect, or 0.
  std::uint16_t missed_port(Instant now) const {
    return now < missed_until_ ? missed_ : std::uint16_t{0};
  }

 private:
  static constexpr Duration kPatience = seconds(5);
  // Redis dials at every tenth run of its timer. If it is busy, the timer may run only once between
  // two polls, so time alone proves nothing.
  static constexpr unsigned kPollsMin = 30;
  static constexpr Duration kReportLasts = seconds(600);

  std::uint16_t port_ = 0, missed_ = 0;
  unsigned polls_ = 0;
  Instant since_{}, missed_until_{};
};

}  // namespace azimuth
