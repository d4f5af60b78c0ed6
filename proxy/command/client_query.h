// CLIENT LIST, KILL and UNBLOCK as a query that every worker of every node can run over its own
// clients, and the client ids that make the results distinct. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "session/client_command.h"

namespace azimuth {

// Returns the first client id of an azimuth node. The id is derived from `boot`, a random number
// that the node draws at each start. Nodes thus need not coordinate, and an id from before a
// restart matches no client afterwards. Ids stay below 2^53, so that JavaScript reads them exactly.
// They stay above the ids of older releases, which count from 1.
std::uint64_t first_client_id(std::uint64_t boot);

// What a worker does with each client that a query selects. The worker answers with one line per
// client. The enum's values are sent between nodes.
enum class ClientAction : std::uint8_t {
  kList = 1,  // answers with the client's line of CLIENT LIST
  // answers with the client's id, and disconnects that client unless it sent the command
  kKill = 2,
  kUnblock = 3,  // answers with Redis's id for the client's blocked connection
  kFind = 4,     // answers with an empty line
  kLocate = 5,   // as kFind, but only the filters ADDR and LADDR apply
};

struct ClientQuery {
  ClientAction action = ClientAction::kList;
  std::uint64_t asker = 0;         // the id of the client that sent the command
  std::uint64_t epoch = 0;         // the epoch of the primary that the asker's node uses
  std::vector<std::string> words;  // the command; each node parses it for itself
  ClientFilter filter;             // parsed from `words`
  std::vector<std::int64_t> ids;   // the client ids in `words`, sorted; empty matches all

  // Whether the node with this `boot` number may have one of the selected clients.
  bool concerns_node(std::uint64_t boot) const;
  // Returns true if `ids` is empty or contains `id`. This is a cheap check to make before `filter`.
  bool concerns_client(std::uint64_t id) const;
  // Returns a copy of this query with the action `other`.
  ClientQuery with(ClientAction other) const;
};

// Parses a CLIENT LIST, KILL or UNBLOCK command. On failure, the error's message is the reply for
// the client.
Result<ClientQuery> parse_client_query(std::span<const std::string_view> words, std::uint64_t asker,
                                       std::uint64_t epoch);

std::string encode(const ClientQuery& query);
// Returns nullopt for malformed bytes, or for an action or filter that this release does not know.
std::optional<ClientQuery> decode_client_query(std::string_view bytes);

// The complete lines of `text`, each with its '\n'.
std::vector<std::string_view> answer_lines(std::string_view text);
// Builds the text of CLIENT LIST from `lines`, in the order of `ids`. If `ids` is empty, all lines
// are included, sorted by id.
std::string order_client_list(std::string_view lines, std::span<const std::int64_t> ids);

}  // namespace azimuth
