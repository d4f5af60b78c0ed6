// The join token, a single word with which a machine finds a cluster and is let in:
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
#include "health/operations/join_question.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth::setup {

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

// The setup of the member that printed a token, at that time. It is used only where the present
// setup cannot be fetched: by `join` of 0.6.0 or older, and in a cluster of such members.
struct TokenSetup {
  std::vector<Listener> listeners;
  std::optional<Listener> dns;
  std::string tables;       // TOML: lines of [cluster], and then whole tables, [sentinel] last
  bool configured = false;  // true if the operator has configured the member's Redis
  bool quorum = false;      // a client port has that durability

  // Up to 0.6.0, a member with neither TLS nor a Sentinel password left `listeners` empty. These
  // describe its ports instead.
  bool open = false;      // clients may come from the network
  bool narrowed = false;  // one of the ports is on particular addresses
  SentinelPort sentinel;
};

// The settings file from which a token was printed, if that differed from the settings in force.
struct TokenEdit {
  std::string settings;  // as in joining::Answer
  std::string replaces;  // the checksum of the settings in force
};

struct Token {
  std::string cluster;
  SecretKey key;
  std::vector<Endpoint> nodes;  // the members' peer ports, starting with the inviting member's
  PeerSettings links;           // only `plaintext` and the certificates' paths are used
  Login login;                  // the login that azimuth uses at every member's Redis
  std::string admin_password;   // empty if there is none
  TokenSetup setup;
  std::optional<TokenEdit> edit;
};

// Builds the join token of the member whose own settings are `own`, in a cluster with `values`. The
// token lists up to three nodes: the member itself, then `others`, then the member's configured
// seeds. Fails if the node is not a member.
Result<Token> token_of(const Settings& own, const SecretKey& key, std::vector<Endpoint> others = {},
                       const ClusterValues& values = {});
// Returns Token::setup in the form in which a member tells its present setup. `ipv6` says whether
// the cluster uses IPv6.
joining::Answer answer_in(const Token& token, bool ipv6);

// Returns the edit by which a member's settings file, `own`, differs from a running member's
// answer. Returns nothing if a new member would copy the same, or if the answer is withheld.
std::optional<TokenEdit> edit_in(const Settings& own, const joining::Answer& in_force);
// Puts `edit` into `answer`, unless the settings in force have changed since the edit was noted.
// Returns whether it did.
bool apply_edit(const TokenEdit& edit, joining::Answer& answer);

std::string to_text(const Token& token);
// Decodes a token. White space is skipped, since terminals and mail wrap long lines. The error says
// what to do.
Result<Token> parse_token(std::string_view text);

}  // namespace azimuth::setup
