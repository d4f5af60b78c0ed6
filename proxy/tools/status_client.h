// Asks a running node over its admin listener, with the passwords that a command has read from the
// node's settings. Blocking, with a deadline.
//
// While a node is down, any user of its machine may listen on its admin port. So such a password
// goes to a port of this machine only if the listener's user is root, runs the command, owns the
// node's data_dir, or can read the password's file anyway. A UNIX socket is guarded by its folder.
// The listener on another machine cannot be checked. Owned by the main thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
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

struct SecretOrigin {
  std::string file = {};      // that holds the secret; empty if the environment has supplied it
  std::string data_dir = {};  // of the node
};

// Why a secret from `origin` must not be sent to `admin` now; empty if it may be. A secret
// without an origin was given by the operator for this command, and is always sent.
std::string why_withheld(const std::optional<SecretOrigin>& origin, const Endpoint& admin);

// Makes a password from the node's settings stand in for the environment variable `variable`. The
// variable itself wins, and so does an earlier call.
void offer_password(const char* variable, const std::string& password, SecretOrigin origin);

// One request over a connection of its own. Bounded in time (for the whole exchange) and size.
// It carries AZIMUTH_ADMIN_PASSWORD, unless that comes from the settings and must be withheld.
// With `kept`, an empty reply of status 200 leaves the connection open, and its socket there.
Result<HttpReply> http_request(const Endpoint& endpoint, std::string_view method,
                               std::string_view target, uint32_t timeout_ms, int* kept = nullptr);
// The document of /status, or why there is none. The code kRefused means that a password is needed.
Result<Json> fetch_status(const Endpoint& endpoint, uint32_t timeout_ms);
// What to tell the user when the status is 401.
std::string why_unauthorized();

// Ends a command that has printed its error already.
struct Reported {
  int exit_code;
};

// One of the commands, and the node that it asks. A fault is printed and thrown as Reported, with
// the exit code 2 for an address that is none, and otherwise 1.
class AskedNode {
 public:
  using TakeStatus = std::function<void(const Json& status)>;
  // Longer than the node itself waits.
  static constexpr uint32_t kWishTimeoutMs = 15'000 + kSuccessorCatchUpMsMax;

  // `command` is the name that its messages begin with.
  AskedNode(const char* command, std::string address);

  const Endpoint& endpoint() const { return endpoint_; }
  // Null if there is none to be had. The request that follows reports any fault.
  Json status_before() const;
  // Prints /status as a table, or as it is. Returns the exit code.
  int print_status(bool as_json, bool only_members) const;
  // Asks for something, and looks at /status until that is done or refused. `print_steps` sees each
  // look. `refusal` takes the reason of a refusal, which is then no fault. Returns the exit code.
  int run_wish(const std::string& target, const TakeStatus& print_done,
               const TakeStatus& print_steps = {}, uint32_t timeout_ms = kWishTimeoutMs,
               std::string* refusal = nullptr) const;
  // Returns the socket of a connection for a backup or a restore (proxy/backup/conversation.h).
  int open_transfer() const;

  // Prints each string of the list `key` as a warning.
  void warn(const Json& object, const char* key) const;
  [[noreturn]] void give_up(const std::string& why) const;

 private:
  HttpReply authorized(Result<HttpReply> reply) const;
  [[noreturn]] void no_answer(const std::string& why) const;

  const char* const command_;
  const std::string address_;
  Endpoint endpoint_;
};

}  // namespace azimuth
