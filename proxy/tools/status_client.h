// `azimuth status` and `azimuth switchover`: a running node asked over its admin listener.
// Blocking, with a deadline.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "health/operations/takeover.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/rest/http_reply.h"

namespace azimuth {

inline constexpr std::uint16_t kUsualAdminPort = 9380;
inline constexpr const char* kAdminPasswordVariable = "AZIMUTH_ADMIN_PASSWORD";
// Carries operations_password() within the process. It is sent with operations only.
inline constexpr const char* kOperationsPasswordVariable = "AZIMUTH_OPERATIONS_PASSWORD";

// Parses the value of --addr.
Result<Endpoint> admin_endpoint(const std::string& address);

// Where a program on this machine reaches a socket that is bound to `bind`.
Endpoint reached_locally(Endpoint bind);

// One request over a connection of its own. Bounded in time (for the whole exchange) and size.
// It carries the password in the environment variable AZIMUTH_ADMIN_PASSWORD, if that is set.
// With `kept`, an empty reply of status 200 leaves the connection open, and its socket there.
Result<HttpReply> http_request(const Endpoint& endpoint, std::string_view method,
                               std::string_view target, uint32_t timeout_ms, int* kept = nullptr);
// The document of /status, or why there is none. The code kRefused means that a password is needed.
Result<Json> fetch_status(const Endpoint& endpoint, uint32_t timeout_ms);
// What to tell the user when the status is 401.
std::string why_unauthorized();

// Opens a connection for a backup or a restore (proxy/backup/conversation.h), and returns its
// socket. Otherwise it tells the user why not, and returns the exit code, negated.
int open_transfer(const char* command, const std::string& address);

// The command. Exit code 0; 1 if the node cannot be asked; 2 for an address that is none.
int run_status(const std::string& address, bool as_json, bool only_members = false);

// `azimuth switchover` (to `node`, or to the fittest) and `azimuth elect --force`: exit code 0 when
// the new primary is ready; 1 with the reason if it cannot be had; 2 for an address that is none.
int run_switchover(const std::string& address, const std::string& node);
int run_elect_force(const std::string& address, const std::string& node);
// `azimuth member remove` and `member add`, alike: 0 when a majority knows.
int run_member_change(const std::string& address, bool add, const std::string& node);
// `azimuth region move`, alike: it prints each step, and 0 when the votes and the primary are
// there.
int run_region_move(const std::string& address, const std::string& region, bool fewer_voters);
// `azimuth region reset`, alike: 0 when a majority knows.
int run_region_reset(const std::string& address);
// `azimuth member lost`, alike: `names` have spaces between them. It prints what may be missing
// and, unless `confirmed`, asks on the terminal. 0 when the survivors have a primary.
int run_region_lost(const std::string& address, const std::string& names, bool confirmed);
// `azimuth align`, alike: prints what it has changed and kept at each member.
int run_align(const std::string& address);
// `azimuth takeover`, alike: 0 when the cluster has its first primary.
int run_takeover(const std::string& address, const TakeoverTerms& terms);

}  // namespace azimuth
