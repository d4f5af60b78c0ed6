// The words of AZIMUTH REGION. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "health/leadership/leadership_messages.h"
#include "session/words.h"

namespace azimuth {

// What the whole command `args` asks for; nothing if its words are wrong.
inline std::optional<Wish> region_wish(std::span<const std::string_view> args) {
  using Kind = Wish::Kind;
  if (args.size() == 3 && same_word(args[2], "reset")) return Wish{Kind::kResetRegion, 0, {}};
  if (args.size() < 4) return std::nullopt;
  std::string names(args[3]);
  std::span<const std::string_view> more = args.subspan(4);
  if (same_word(args[2], "lost")) {
    const bool confirmed = !more.empty() && same_word(more.back(), "yes");
    if (confirmed) more = more.first(more.size() - 1);
    for (const std::string_view name : more) names.append(" ").append(name);
    return Wish{confirmed ? Kind::kLoseConfirmed : Kind::kLose, 0, names};
  }
  const bool fewer = more.size() == 1 && same_word(more[0], "fewer-voters");
  if (!same_word(args[2], "move") || !(fewer || more.empty())) return std::nullopt;
  return Wish{fewer ? Kind::kMoveToFewer : Kind::kMove, 0, names};
}

}  // namespace azimuth
