// The join token, a single word that holds everything a machine needs to join a cluster:
//
//   azimuth1- | base64url of (fields as in health/base/wire.h | checksum 4)
//
// Invariants: a token holds the cluster key and passwords, so no error message quotes it. A
// truncated or altered token does not decode. A token holds only the paths of certificates. A later
// release may append fields, which an older `join` ignores. Ignoring them must never give clients
// more access than the whole token would. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth::setup {

// If ClusterTerms::shared has a [sentinel] table, it is the last, and begins with this text.
inline constexpr const char* kSentinelTable = "\n[sentinel]\n";

struct Login {
  std::string username, password;  // both are empty if no login is needed
};

// The settings with which members answer Sentinel clients, in place of real Sentinels.
struct SentinelPort {
  std::string name;        // the Sentinel master name
  std::uint16_t port = 0;  // 0 if there is no Sentinel listener
};

struct Listener {
  Endpoint address;
  std::string lines;  // the listener's other settings, as TOML
};

// The settings that a new member copies from the inviting member, which printed the token.
struct ClusterTerms {
  std::string cluster;
  SecretKey key;
  std::string shared;  // TOML lines that must match on all members, appended to [cluster]
  SentinelPort sentinel;
  std::string admin_password;  // empty if there is no admin password
  // The inviting member's listeners. Filled only if that member has a TLS listener or a Sentinel
  // password. These listeners then replace the default client port, Token::open and
  // `sentinel.port`.
  std::vector<Listener> listeners;
  std::optional<Listener> dns;  // the inviting member's [dns] table
  PeerSettings links;           // only `plaintext` and the certificates' paths are used
  Durability durability = Durability::kAsync;  // of the default client port
};

struct Token : ClusterTerms {
  std::vector<Endpoint> nodes;  // the members' peer ports, starting with the inviting member's
  Login login;                  // the login that azimuth uses at every member's Redis
  bool open = false;            // clients may come from the network without TLS
  bool configured = false;      // true if the operator has configured the inviting member's Redis
  bool narrowed = false;        // one of the inviting member's ports is on particular addresses
};

// Builds the join token of the member with these settings. The token lists up to three nodes: the
// member itself, then `others`, then the member's configured seeds. Fails if the node is not a
// member.
Result<Token> token_of(const Settings& settings, const SecretKey& key,
                       std::vector<Endpoint> others = {});

std::string to_text(const Token& token);
// Decodes a token. White space is skipped, since terminals and mail wrap long lines. The error says
// what to do.
Result<Token> parse_token(std::string_view text);

}  // namespace azimuth::setup
