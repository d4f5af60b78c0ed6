#include "router/key_specs.h"

#include <algorithm>
#include <optional>

#include "conf/letters.h"
#include "session/words.h"

namespace azimuth {
namespace {

// No request has so many arguments, and no product of two such numbers overflows.
constexpr std::int64_t kSpecNumberMax = std::int64_t{1} << 30;

std::optional<std::int64_t> spec_number(std::string_view text) {
  const std::optional<std::int64_t> number = parse_integer(text);
  return number && *number <= kSpecNumberMax && *number >= -kSpecNumberMax ? number : std::nullopt;
}

// The word behind the last `name`: "index" and "keyword" are types first, and fields then.
std::string_view spec_field(std::span<const std::string> words, std::string_view name) {
  const auto found = std::find(words.rbegin(), words.rend(), name);
  return found == words.rend() || found == words.rbegin() ? std::string_view() : *(found - 1);
}

// 0 if the keyword is not there.
std::int64_t search_begin(const KeySpecs::Spec& spec, std::span<const std::string_view> args) {
  if (spec.keyword.empty()) return spec.begin;
  const std::int64_t count = std::ssize(args), step = spec.begin < 0 ? -1 : 1;
  for (std::int64_t i = step < 0 ? count + spec.begin : spec.begin; i > 0 && i < count; i += step) {
    if (equal_ignoring_case(args[static_cast<std::size_t>(i)], spec.keyword)) return i + 1;
  }
  return 0;
}

}  // namespace

void KeySpecs::add(std::span<const std::string> words) {
  bool whole = std::find(words.begin(), words.end(), "not_key") == words.end();
  const auto number = [&](std::string_view name, std::int64_t least) {
    const std::optional<std::int64_t> found = spec_number(spec_field(words, name));
    whole = whole && found && *found >= least;
    return found.value_or(0);
  };
  Spec spec;
  spec.keyword = spec_field(words, "keyword");
  spec.begin = spec.keyword.empty() ? number("index", 1) : number("startfrom", -kSpecNumberMax);
  spec.step = number("keystep", 1);
  spec.counted = !spec_field(words, "keynumidx").empty();
  if (spec.counted) {
    spec.count_at = number("keynumidx", 0);
    spec.first = number("firstkey", 0);
  } else {
    spec.last = number("lastkey", -kSpecNumberMax);
    spec.limit = number("limit", 0);
  }
  if (whole && specs.size() < kSpecsMax) specs.push_back(std::move(spec));
}

void KeySpecs::find(std::span<const std::string_view> args,
                    std::vector<std::string_view>& keys) const {
  const std::int64_t count = std::ssize(args);
  const auto at = [args](std::int64_t i) { return args[static_cast<std::size_t>(i)]; };
  for (const Spec& spec : specs) {
    std::int64_t first = search_begin(spec, args), last = first + spec.last;
    if (first == 0 || first + spec.count_at >= count) continue;
    if (spec.counted) {
      const std::int64_t said = spec_number(at(first + spec.count_at)).value_or(0);
      first += spec.first;
      last = first + (said - 1) * spec.step;
    } else if (spec.last < 0) {
      last += (count - first) / std::max<std::int64_t>(spec.limit, 1);
    }
    for (std::int64_t i = first; i <= last && last < count; i += spec.step) keys.push_back(at(i));
  }
}

}  // namespace azimuth
