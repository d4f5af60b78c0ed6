// What a machine needs to join a cluster, as one word:
//
//   azimuth1- | base64url of (fields as in health/base/wire.h | checksum 4)
//
// Invariants: a token holds the cluster key and passwords, so no error quotes any of it. One that
// is cut or altered does not decode. It names certificates by their paths, and holds none. A later
// release may append fields, so the earlier ones alone must never open more than all do. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth::setup {

struct Login {
  std::string username, password;  // both empty: none
};

// The Sentinels whose places the members take.
struct SentinelPort {
  std::string name;        // of the master
  std::uint16_t port = 0;  // 0: none
};

struct Listener {
  Endpoint address;
  std::string lines;  // its other settings, as TOML
};

// What a new member takes over from the inviting one.
struct ClusterTerms {
  std::string cluster;
  SecretKey key;
  std::string shared;  // settings that all members need alike: TOML, within [cluster]
  SentinelPort sentinel;
  std::string admin_password;  // empty: none
  // Only if the inviting member has a listener with TLS, or a password for its Sentinel. They then
  // replace the port for clients, `open` and `sentinel.port`.
  std::vector<Listener> listeners;
  PeerSettings links;  // only `plaintext` and the certificates' paths
};

struct Token : ClusterTerms {
  std::vector<Endpoint> nodes;  // peer addresses, the inviting member's first
  Login login;                  // azimuth's own, at every member's Redis
  bool open = false;            // clients may come from the network without TLS
  bool configured = false;  // the inviting member's Redis has settings and users from its operator
};

// The token that the member with these settings hands out. It names `others` before its seeds.
Result<Token> token_of(const Settings& settings, const SecretKey& key,
                       std::vector<Endpoint> others = {});

std::string to_text(const Token& token);
// White space is skipped, since terminals and mail wrap long lines. The error says what to do.
Result<Token> parse_token(std::string_view text);

}  // namespace azimuth::setup
