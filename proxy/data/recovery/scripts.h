// The scripts that clients have loaded or run, so that a restart of Redis does not lose them: Redis
// forgets them, azimuth loads them again in front of the next EVALSHA. Owned by one worker; bodies
// are shared between workers, which tell each other.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "conf/letters.h"
#include "conf/limits.h"

namespace azimuth {

class ScriptCache {
 public:
  using Body = std::shared_ptr<const std::string>;
  // Each origin has its own budget, so that programs that generate a new text for every EVAL do not
  // evict what SCRIPT LOAD brought. kRead is an EVAL_RO that a replica may run: it shares EVAL's
  // budget, and counts as lost() at first.
  enum class Origin : uint8_t { kLoaded, kEvaluated, kRead };
  // When any worker last used a script, in milliseconds of their clock.
  using LastUse = std::shared_ptr<std::atomic<uint64_t>>;

  // Records a script. The least recently used are evicted above kRememberedScriptsBytesMax
  // or kEvaluatedScriptsBytesMax.
  void remember(std::string_view sha, Body body, Origin origin, LastUse used) {
    const std::string key = lower_case(sha);
    Shelf& shelf = origin == Origin::kLoaded ? loaded_ : evaluated_;
    if (shelf.scripts.contains(key)) return note_use(key, *used);
    shelf.put(key, {std::move(body), std::move(used), origin == Origin::kRead ? 0 : redis_run_});
  }
  void note_use(std::string_view sha, uint64_t now_ms) {
    const Script* const script = find(sha);
    if (script != nullptr && *script->used < now_ms) *script->used = now_ms;
  }

  // For SCRIPT FLUSH: flushed scripts must not be loaded again. Unless the flush reaches
  // `all_members`, replicas keep their scripts.
  void clear(bool all_members = true) {
    loaded_.clear();
    evaluated_.clear();
    replicas_unflushed_ = !all_members;
  }
  // True if a replica may have this script although it has been flushed.
  bool may_linger(std::string_view sha) const { return replicas_unflushed_ && !find(sha); }

  // A connection was lost: Redis may be another process now, with no scripts.
  void doubt_all() { ++redis_run_; }

  // The name of this text, if it is remembered from an earlier EVAL; else null.
  const std::string* evaluated_as(std::string_view body) const {
    const auto found = evaluated_.bodies.find(body);
    return found != evaluated_.bodies.end() ? &found->second : nullptr;
  }

  // Null for a script that is not remembered.
  Body body(std::string_view sha) const {
    const Script* const script = find(sha);
    return script != nullptr ? script->body : nullptr;
  }
  // The body, if the primary's Redis may have lost this script.
  Body lost(std::string_view sha) const {
    const Script* const script = find(sha);
    return script != nullptr && script->loaded_in_run != redis_run_ ? script->body : nullptr;
  }
  void confirm(std::string_view sha) {
    const std::string key = lower_case(sha);
    for (Shelf* shelf : {&loaded_, &evaluated_}) {
      const auto found = shelf->scripts.find(key);
      if (found != shelf->scripts.end()) found->second.loaded_in_run = redis_run_;
    }
  }

 private:
  struct Script {
    Body body;
    LastUse used;
    uint64_t loaded_in_run;
  };
  struct Shelf {
    explicit Shelf(size_t most) : bytes_max(most) {}
    void put(const std::string& sha, Script script) {
      if (cost(*script.body) > bytes_max) return;
      bytes += cost(*script.body);
      while (bytes > bytes_max) {
        const auto oldest = order.extract(order.begin());
        const auto found = scripts.find(oldest.mapped());
        if (const uint64_t used = *found->second.used; used > oldest.key()) {
          order.emplace(used, oldest.mapped());
          continue;
        }
        bytes -= cost(*found->second.body);
        bodies.erase(*found->second.body);
        scripts.erase(found);
      }
      bodies.emplace(*script.body, sha);
      order.emplace(*script.used, sha);
      scripts.emplace(sha, std::move(script));
    }
    void clear() { *this = Shelf(bytes_max); }
    // Includes the bookkeeping, which dominates for short scripts.
    static size_t cost(const std::string& body) { return body.size() + 256; }

    std::unordered_map<std::string, Script> scripts;
    std::unordered_map<std::string_view, std::string> bodies;  // the names of `scripts`, by text
    std::multimap<uint64_t, std::string> order;                // by a use that may not be the last
    size_t bytes = 0;
    size_t bytes_max;
  };
  const Script* find(std::string_view sha) const {
    if (loaded_.scripts.empty() && evaluated_.scripts.empty()) return nullptr;
    const std::string key = lower_case(sha);
    for (const Shelf* shelf : {&loaded_, &evaluated_}) {
      const auto found = shelf->scripts.find(key);
      if (found != shelf->scripts.end()) return &found->second;
    }
    return nullptr;
  }

  Shelf loaded_{kRememberedScriptsBytesMax};
  Shelf evaluated_{kEvaluatedScriptsBytesMax};
  uint64_t redis_run_ = 1;
  bool replicas_unflushed_ = false;
};

}  // namespace azimuth
