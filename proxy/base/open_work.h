// A client's unanswered request that a switchover is waiting for. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct OpenWork {
  std::string client = {};   // describes the client for people; empty if no request is open
  std::uint64_t age_ms = 0;  // the age of the request

  // Keeps the older of the two requests. Redis runs one command at a time, so the oldest request is
  // probably delaying the others.
  void keep_older(const OpenWork& other) {
    if (!other.client.empty() && (client.empty() || other.age_ms > age_ms)) *this = other;
  }
};

}  // namespace azimuth
