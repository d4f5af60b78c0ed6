// The cluster's history as JSON, and that JSON as text for a terminal. The JSON may come from
// another release, so its shape is not trusted. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "health/history/record.h"
#include "proxy/control/admin/status_fields.h"

namespace azimuth {

// Returns the document of GET /history: the last `records_max` records, and in any case the last
// change of primary.
Json history_document(const history::Report& report, std::size_t records_max = SIZE_MAX);
// Returns `document` without the records from before `unix_ms`.
Json history_since(const Json& document, std::int64_t unix_ms);

// Formats `document` for `azimuth history`.
std::string history_text(const Json& document);
// Describes in one line the last change of primary in `document`, or else its last record. Returns
// "" if it has none.
std::string last_change_line(const Json& document);

}  // namespace azimuth
