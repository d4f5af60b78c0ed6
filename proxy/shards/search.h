// A search is a command that looks at several keys for elements: BLPOP and its kin take from the
// first key that has any, XREAD and XREADGROUP read all streams. This file restates one as requests
// for single keys that do not block. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "router/command_table.h"

namespace azimuth::shards {

bool is_search(const CommandRow& row);

struct Search {
  // `row` must be a search, and `keys` what find_keys() gives. The error is a whole reply.
  static Result<Search> parse(const CommandRow& row, std::span<const std::string_view> args,
                              std::span<const std::string_view> keys);

  bool reads_streams() const { return !ids.empty(); }
  // The request for keys[index] alone.
  std::string request(size_t index) const;
  // What the original command answers if that request got `reply`. Nothing: the key has no element.
  // Not for streams, whose replies join_lists() joins.
  std::optional<std::string> result(size_t index, std::string_view reply) const;

  std::vector<std::string> keys;
  std::vector<std::string> ids;            // of streams, one for each key
  std::vector<std::string> before, after;  // the words around the key
  std::optional<uint64_t> timeout_ms;      // 0: for ever; nothing: it does not block
  bool names_key = true;                   // the single request's reply does
};

}  // namespace azimuth::shards
