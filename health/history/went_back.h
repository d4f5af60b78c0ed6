// Finds whether a primary began with a restarted Redis that lacked writes (README.md). Pure.
#pragma once

#include <string>
#include <vector>

#include "health/history/record.h"
#include "health/history/succession.h"

namespace azimuth::history {

// `all` are the changes in `facts`, as from successions_in().
Back went_back(const Succession& change, const std::vector<Succession>& all, const FactSet& facts);

// `back.to` must not be kNone.
std::string back_in_words(const Back& back, const std::string& primary);

}  // namespace azimuth::history
