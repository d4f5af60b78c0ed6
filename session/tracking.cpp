#include "session/tracking.h"

#include <vector>

#include "session/strict_integer.h"
#include "session/words.h"

namespace azimuth {
namespace {

Error not_tracked(std::string_view text) {
  return make_error(ErrorCode::kInvalid, Fault::kClient, error_line(std::string(text)));
}

// One begins with the other.
bool overlap(std::string_view a, std::string_view b) {
  return a.starts_with(b) || b.starts_with(a);
}

// `prefixes` gets those of the command, in its order.
Result<TrackingState> parse_options(std::span<const std::string_view> args,
                                    const ClientExists& client_exists,
                                    std::vector<std::string>& prefixes) {
  TrackingState request;
  for (std::size_t j = 3; j < args.size(); ++j) {
    const bool more = j + 1 < args.size();
    if (same_word(args[j], "redirect") && more) {
      ++j;
      if (request.redirect != 0) {
        return not_tracked("A client can only redirect to a single other client");
      }
      const auto id = parse_integer(args[j]);
      if (!id) return not_tracked(kNotAnIntegerReply);
      if (*id <= 0 || !client_exists(*id)) {
        return not_tracked("The client ID you want redirect to does not exist");
      }
      request.redirect = static_cast<std::uint64_t>(*id);
    } else if (same_word(args[j], "bcast")) {
      request.bcast = true;
    } else if (same_word(args[j], "optin")) {
      request.optin = true;
    } else if (same_word(args[j], "optout")) {
      request.optout = true;
    } else if (same_word(args[j], "noloop")) {
      request.noloop = true;
    } else if (same_word(args[j], "prefix") && more) {
      prefixes.emplace_back(args[++j]);
    } else {
      return not_tracked(kSyntaxErrorReply);
    }
  }
  return request;
}

std::string collision(std::string_view given, std::string_view whose, std::string_view other) {
  std::string text = "Prefix '";
  text.append(until_nul(given)).append("' overlaps with ").append(whose).append(" prefix '");
  text.append(until_nul(other)).append("'. Prefixes for a single client must not overlap.");
  return text;
}

// The first of a prefix's collisions, as Redis looks for them; empty: none.
std::string find_collision(const std::vector<std::string>& given, const TrackingState& current) {
  for (std::size_t i = 0; i < given.size(); ++i) {
    for (const std::string& held : current.prefixes) {
      if (overlap(held, given[i])) return collision(given[i], "an existing", held);
    }
    for (std::size_t j = i + 1; j < given.size(); ++j) {
      if (overlap(given[i], given[j])) return collision(given[i], "another provided", given[j]);
    }
  }
  return {};
}

// Does what is asked fit together, and to what the client is? Empty: yes.
std::string find_conflict(const TrackingState& request, const std::vector<std::string>& prefixes,
                          const TrackingState& current) {
  if (!request.bcast && !prefixes.empty()) {
    return "PREFIX option requires BCAST mode to be enabled";
  }
  if (current.on && current.bcast != request.bcast) {
    return "You can't switch BCAST mode on/off before disabling tracking for this client, and then "
           "re-enabling it with a different mode.";
  }
  if (request.bcast && (request.optin || request.optout)) {
    return "OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (request.optin && request.optout) {
    return "You can't specify both OPTIN mode and OPTOUT mode";
  }
  if ((request.optin && current.optout) || (request.optout && current.optin)) {
    return "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then "
           "re-enabling it with a different mode.";
  }
  return find_collision(prefixes, current);
}

}  // namespace

Result<TrackingState> parse_client_tracking(std::span<const std::string_view> args,
                                            const TrackingState& current,
                                            const ClientExists& client_exists) {
  if (args.size() < 3) return not_tracked(kSyntaxErrorReply);
  std::vector<std::string> prefixes;
  Result<TrackingState> next = parse_options(args, client_exists, prefixes);
  if (!next) return next;
  // OFF takes options, too, and ignores them.
  if (same_word(args[2], "off")) return TrackingState{};
  if (!same_word(args[2], "on")) return not_tracked(kSyntaxErrorReply);
  const std::string conflict = find_conflict(*next, prefixes, current);
  if (!conflict.empty()) return not_tracked(conflict);
  next->on = true;
  next->prefixes = current.prefixes;
  next->prefixes.insert(prefixes.begin(), prefixes.end());
  if (next->bcast && prefixes.empty()) next->prefixes.emplace();
  return next;
}

std::int64_t tracking_redirect(const TrackingState& state) {
  return state.on ? static_cast<std::int64_t>(state.redirect) : -1;
}

}  // namespace azimuth
