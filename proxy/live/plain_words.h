// Rewords text for the screens. Scripts match the sentences of the log and of /status, and nodes of
// older releases send them, so those sentences keep terms such as "lease" and "epoch". Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth::live {

// Returns `text` with azimuth's own terms replaced by plain English.
std::string in_plain_words(std::string text);

// Returns the words for a role of kNodeRoleNames, such as "client node" for "sidecar".
std::string role_in_plain_words(std::string_view role);

}  // namespace azimuth::live
