// The datagrams by which a node reads another one's journal and rankings. Records are blocks
// (health/base/wire.h), so a later release may append fields to them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "proxy/live/journal.h"
#include "proxy/live/ranking.h"

namespace azimuth::live {

// What the seal and the envelope leave of a datagram.
inline constexpr size_t kMessageBytesMax =
    kDatagramBytesMax - kDatagramSealBytes - kNameBytesMax - 2;

// How far a journal has been read.
struct Cursor {
  int64_t slot = 0;
  uint64_t event = 0;

  friend bool operator==(const Cursor&, const Cursor&) = default;
};

struct Query {
  uint64_t boot = 0;  // of the process whose journal is meant
  Instant sent;       // by the asker's clock
  Cursor after;
  bool wants_rankings = false;  // they come in a second datagram
};

// Its times and slots are by the clock of the node that answers.
struct Excerpt {
  Query query;
  Instant sent;
  Vitals vitals;
  std::vector<Event> events;
  History history;
  bool more = false;  // not everything after the cursor did fit
};

std::string encode_query(const Query& query);
// The vitals, and as much after the query's cursor as fits into kMessageBytesMax: at least one
// record. Long texts are clipped, and the replicas with the least lag may be left out.
std::string encode_excerpt(const Query& query, Instant now, const Journal& journal);
// As many rows as fit into kMessageBytesMax, the first of each list before the second of any.
std::string encode_rankings(const Query& query, const Rankings& rankings);

// All return nothing for any other or malformed message.
std::optional<Query> decode_query(std::string_view bytes);
std::optional<Excerpt> decode_excerpt(std::string_view bytes);
// `node` is the sender, whose process must be that of `boot`.
std::optional<Rankings> decode_rankings(std::string_view bytes, const std::string& node,
                                        uint64_t boot);

}  // namespace azimuth::live
