// Takes apart the sentences that arrive from another process without codes. Releases before 0.5.0
// send all reasons that way. Keep such parsing in this file: other code reads a Why. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "health/base/why.h"

namespace azimuth {

// Separates the fact from the advice. The result's text() equals `sentence`.
Why why_from_sentence(const std::string& sentence);

// Returns the reasons in a datagram: its `codes` if this release can read them, or else its
// `sentence`.
Reasons received_reasons(std::string_view codes, const std::string& sentence);

// An older node joins all its reasons in one sentence. Returns that sentence without `clauses`.
std::string without_clauses(std::string sentence, const std::vector<std::string>& clauses);

// These two separate the advice from a sentence that every release sends as text: why a node's
// Redis refuses writes (live::Vitals), and how members differ (config::Note).
RedisTrouble write_trouble_from_sentence(const std::string& sentence);
RedisTrouble difference_from_sentence(const std::string& sentence);

// Respells the commands in `text` for a shell. Log events and the refusals of operators' commands
// need this in every release, because they travel as text.
std::string in_shell_words(std::string text);

}  // namespace azimuth
