// Helpers that read /status JSON without trusting its shape. A missing or mistyped field gives a
// default such as "-" or 0. Control characters are replaced, so that the results are safe to print.
// The functions are pure.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "health/operations/findings.h"

namespace azimuth {

using Json = nlohmann::ordered_json;

std::string without_controls(std::string text);
// Returns compact JSON. Replaces invalid UTF-8 with U+FFFD, as text may come from a file or a peer.
std::string one_line(const Json& value);
// Returns the field `key` as text. A value that is not a string is written as JSON. Returns "-" if
// the field is missing, null or "".
std::string text_of(const Json& object, const char* key);
// Returns a reference to the field `key` of `object`, or a JSON null if it is missing.
const Json& member(const Json& object, const char* key);
bool is_true(const Json& object, const char* key);
// Whether the field `key` holds the enum `value`. /status writes enums with to_string().
template <class Enum>
bool says(const Json& object, const char* key, Enum value) {
  return text_of(object, key) == to_string(value);
}
// Returns the field `key`, or 0 if it is missing or not a number.
double number_of(const Json& object, const char* key);
// Appends `item` to `list`, after `separator` if the list is not empty.
void add_item(std::string& list, const std::string& item, const char* separator = ", ");
// Returns the strings in the array `key`. The result is empty if that field is not an array.
std::vector<std::string> texts_of(const Json& object, const char* key);
// Joins the strings in the array `key` with commas. Returns "-" if there are none.
std::string names_of(const Json& object, const char* key);

using TableRows = std::vector<std::vector<std::string>>;
// Formats the rows as a text table. Each column is as wide as its widest cell.
std::string in_columns(const TableRows& rows);

// Converts `findings` (the results of health checks) to the JSON that /status and `azimuth doctor
// --json` print.
Json findings_json(const Findings& findings);

}  // namespace azimuth
