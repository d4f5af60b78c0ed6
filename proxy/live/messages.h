// The datagrams with which a node fetches another node's data for the status page. That data is the
// journal (current state, load history and events) and the rankings (busiest clients, keys and
// commands). Records are length-prefixed blocks (health/base/wire.h), so a later release may append
// fields to them. Pure.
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

// The largest message that fits into a datagram, after subtracting the cryptographic overhead and
// the envelope that names the sender.
inline constexpr size_t kMessageBytesMax =
    kDatagramBytesMax - kDatagramSealBytes - kNameBytesMax - 2;

// How far a journal has been read.
struct Cursor {
  int64_t slot = 0;
  uint64_t event = 0;

  friend bool operator==(const Cursor&, const Cursor&) = default;
};

struct Query {
  uint64_t boot = 0;  // identifies the process whose journal is requested
  Instant sent;       // the time at which the query was sent, on the asking node's clock
  Cursor after;
  bool wants_rankings = false;  // the rankings are sent in a second datagram
};

// The answer to a Query. Its timestamps and slots use the clock of the node that answers.
struct Excerpt {
  Query query;
  Instant sent;
  Vitals vitals;
  std::vector<Event> events;
  History history;
  bool more = false;  // more records follow, which did not fit into this message
};

std::string encode_query(const Query& query);
// Encodes the node's current state (Vitals), and as many records after the query's cursor as fit
// into kMessageBytesMax (at least one). Long texts are clipped, and the replicas with the least lag
// may be left out.
std::string encode_excerpt(const Query& query, Instant now, const Journal& journal);
// Encodes as many rows of `rankings` as fit into kMessageBytesMax. All lists get their first row,
// then their second, and so on.
std::string encode_rankings(const Query& query, const Rankings& rankings);

// Each decoder returns nothing if the message is malformed or of another type.
std::optional<Query> decode_query(std::string_view bytes);
std::optional<Excerpt> decode_excerpt(std::string_view bytes);
// `node` is the sender's id, and `boot` identifies its current process. Returns nullopt for a
// message from any other process, such as one from before a restart.
std::optional<Rankings> decode_rankings(std::string_view bytes, const std::string& node,
                                        uint64_t boot);

}  // namespace azimuth::live
