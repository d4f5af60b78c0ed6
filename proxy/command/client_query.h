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

// In a cluster a node counts its client ids up from a random point, given by its `boot` number.
// That needs no agreement between nodes, and an id from before a restart means nobody afterwards.
// Ids stay below 2^53, so JavaScript reads them exactly, and above those of releases that count
// from 1.
std::uint64_t first_client_id(std::uint64_t boot);

// What a worker does with each client that a query selects. It answers with one line for each.
// The numbers are sent between nodes.
enum class ClientAction : std::uint8_t {
  kList = 1,     // the line of CLIENT LIST
  kKill = 2,     // disconnects it, unless it is the asker; the line is its id
  kUnblock = 3,  // the id under which Redis knows its blocked connection
  kFind = 4,     // an empty line
  kLocate = 5,   // as kFind, but only the filters ADDR and LADDR apply
};

struct ClientQuery {
  ClientAction action = ClientAction::kList;
  std::uint64_t asker = 0;         // the id of the client that sent the command
  std::uint64_t epoch = 0;         // of the primary that the asker's node sends to
  std::vector<std::string> words;  // the command; each node parses it for itself
  ClientFilter filter;             // parsed from `words`
  std::vector<std::int64_t> ids;   // named in `words`, sorted; empty: any

  // Whether the node with this `boot` number may have one of the selected clients.
  bool concerns_node(std::uint64_t boot) const;
  // Whether `ids` allows this client; cheaper than the filter.
  bool concerns_client(std::uint64_t id) const;
  // Another action for the same command.
  ClientQuery with(ClientAction other) const;
};

// `words` is a CLIENT LIST, KILL or UNBLOCK, and gives the action. An error's message is the reply.
Result<ClientQuery> parse_client_query(std::span<const std::string_view> words, std::uint64_t asker,
                                       std::uint64_t epoch);

std::string encode(const ClientQuery& query);
// Nothing for malformed bytes, or for an action or filter that this release does not know.
std::optional<ClientQuery> decode_client_query(std::string_view bytes);

// The complete lines of `text`, each with its '\n'.
std::vector<std::string_view> answer_lines(std::string_view text);
// The text of CLIENT LIST: the `lines` of `ids` in that order or, without ids, all of them by id.
std::string order_client_list(std::string_view lines, std::span<const std::int64_t> ids);

}  // namespace azimuth
