// Makes scripts that were written for Upstash run on Redis.
//
// @upstash/ratelimit begins its scripts with "#!lua flags=allow-key-locking". The flag lets Upstash
// run scripts in parallel, and Redis rejects it. Removing it changes the script's SHA-1, so EVALSHA
// is translated too; otherwise every call would get NOSCRIPT first. Pure.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>

namespace azimuth::rest {

class Scripts {
 public:
  // A quick filter on the first two bytes of a command's name: EVAL..., SCRIPT.
  static bool may_concern(const char* name) {
    const int first = name[0] | 0x20, second = name[1] | 0x20;
    return (first == 'e' && second == 'v') || (first == 's' && second == 'c');
  }
  // Rewrites one whole RESP command in place, if it needs that.
  void adapt(std::span<char> command);

 private:
  void adapt_script(std::span<char> script);

  std::map<std::string, std::string, std::less<>> names_;  // the client's SHA-1, and Redis's
};

}  // namespace azimuth::rest
