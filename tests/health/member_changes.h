// An operator's change of members, for tests that use World.
#pragma once

#include <algorithm>

#include "leadership_world.h"

namespace azimuth::test {

// Asks as proxy/group does: again and again until there is an answer.
inline WishResult change(World& world, const std::string& asked, Wish::Kind kind,
                         const std::string& node) {
  static std::uint64_t ids = 0;
  const std::uint64_t id = ++ids;
  WishResult last;
  last.standing = WishStanding::kNotYet;
  std::int64_t next = 0;
  world.run_until(
      [&] {
        auto& results = world.node(asked).results;
        const auto found = std::find_if(results.begin(), results.end(),
                                        [&](const WishResult& each) { return each.id == id; });
        if (found != results.end()) last = *found;
        results.clear();
        if (last.standing != WishStanding::kNotYet) return true;
        if (world.now() >= next && world.node(asked).machine) {
          next = world.now() + 200;
          world.change_members(asked, kind, node, id);
        }
        return false;
      },
      12'000);
  return last;
}

}  // namespace azimuth::test
