// Ranks the clients, keys and commands that cause the most load. Sums up one node's request
// samples, and merges the rankings of several nodes. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "proxy/base/load_samples.h"

namespace azimuth::live {

// The order of the values is part of the wire format, so only append.
enum class Ranked : uint8_t { kClients, kKeys, kUsers, kHosts, kCommands, kReplies };
inline constexpr std::array<const char*, 6> kRankedNames = {"clients", "keys",     "users",
                                                            "hosts",   "commands", "replies"};
inline constexpr size_t kRanksMax = 8;

struct Rank {
  // What is ranked: an address, a key, a user or a command. For a large reply, this is the key that
  // was requested, if it is known.
  std::string name;
  // Extra text for the row. For a client it is the name or user, for a key the database, and for a
  // large reply the command and the client's host.
  std::string detail;
  std::string node;          // the node that receives the largest part of this load
  float rate = 0;            // requests per second; for replies, bytes per second
  uint64_t reply_bytes = 0;  // the size of the largest reply
  bool guarded = false;      // `name` is a key that only clients with a password have used
};

// Each list has at most kRanksMax rows, the highest rate first.
using Rankings = std::array<std::vector<Rank>, kRankedNames.size()>;

// Builds the rankings of `node` from its `samples`, which must not include expired ones.
Rankings rank_samples(std::span<const LoadSample> samples, const std::string& node);
// Adds up the rankings of several nodes. Client addresses are not merged across nodes, because
// 127.0.0.1 means a different host on each.
Rankings join_rankings(std::span<const Rankings* const> nodes);

}  // namespace azimuth::live
