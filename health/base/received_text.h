// Some processes send a reason (for example, why there is no primary) as an English sentence
// instead of a code (why.h). That is so for log events, and for codes that are too long for a
// datagram or are of a newer release. Keep all parsing of sentences here, so that other code only
// reads the fields of a Why. Pure.
#pragma once

#include <string>
#include <string_view>

#include "health/base/why.h"

namespace azimuth {

// Splits `sentence` into the part that says what is wrong and the advice that follows it. The
// result's text() equals `sentence`.
Why why_from_sentence(const std::string& sentence);

// Returns the reasons in a datagram: its `codes` if this release can read them, or else its
// `sentence`.
Reasons received_reasons(std::string_view codes, const std::string& sentence);

// These two functions split a sentence into what is wrong and the advice. The first takes the
// reason why a node's Redis refuses writes (live::Vitals). The second takes a difference between
// members (config::Note). Even the current release sends these two only as text.
RedisTrouble write_trouble_from_sentence(const std::string& sentence);
RedisTrouble difference_from_sentence(const std::string& sentence);

// Rewrites the commands in `text` as they are typed in a shell: "AZIMUTH ELECT FORCE a1" becomes
// "azimuth elect --force a1". Log events and the refusals of operators' commands need this even if
// they come from the current release, because they are always sent as text.
std::string in_shell_words(std::string text);

}  // namespace azimuth
