// Who and what causes the load: the workers' samples summed up, and the sums of several nodes
// joined. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "proxy/base/load_samples.h"

namespace azimuth::live {

// In the order of the wire format: only append.
enum class Ranked : uint8_t { kClients, kKeys, kUsers, kHosts, kCommands, kReplies };
inline constexpr std::array<const char*, 6> kRankedNames = {"clients", "keys",     "users",
                                                            "hosts",   "commands", "replies"};
inline constexpr size_t kRanksMax = 8;

struct Rank {
  std::string name;    // an address, a key, a user or a command; for a reply its key, if known
  std::string detail;  // a client's name or user, a key's database, a reply's command and host
  std::string node;    // where most of it arrives
  float rate = 0;      // requests per second; for replies, bytes per second
  uint64_t reply_bytes = 0;  // of the largest reply
  bool guarded = false;      // `name` is a key that only clients with a password have used
};

// Each list has at most kRanksMax rows, the highest rate first.
using Rankings = std::array<std::vector<Rank>, kRankedNames.size()>;

// `samples` are those of `node` that still count.
Rankings rank_samples(std::span<const LoadSample> samples, const std::string& node);
// Adds up the rankings of several nodes. Addresses stay apart: 127.0.0.1 is another host at each.
Rankings join_rankings(std::span<const Rankings* const> nodes);

}  // namespace azimuth::live
