// Sends requests to a running node's admin listener, with the passwords that a command has read
// from the node's settings. The calls block, with a timeout.
//
// While a node is down, any user of its machine could listen on its admin port and collect those
// passwords. So a password from the settings is sent to a local port only if the listening user is
// trusted. Trusted users are root, the current user, the owner of the node's data_dir, and anyone
// who can read the password's file anyway.
//
// Two kinds of address get the password without this check. A UNIX socket is already guarded by its
// folder's permissions, and a listener on another machine cannot be checked.
//
// Owned by the main thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/net/socket.h"
#include "proxy/rest/http_reply.h"
#include "proxy/tools/progress_bar.h"

namespace azimuth {

enum class StatusPart : std::uint8_t;  // status_table.h

// Whether standard output is a terminal whose user has not turned colors off.
bool prints_colors();

inline constexpr std::uint16_t kUsualAdminPort = 9380;
inline constexpr const char* kAdminPasswordVariable = "AZIMUTH_ADMIN_PASSWORD";
// The environment variable in which this process keeps the operations password, which is derived
// from the cluster key. That password is sent only with operations, such as a switchover.
inline constexpr const char* kOperationsPasswordVariable = "AZIMUTH_OPERATIONS_PASSWORD";

// Parses the value of --addr.
Result<Endpoint> admin_endpoint(const std::string& address);

// Returns the address at which a local client reaches `bind`. A wildcard host becomes loopback.
Endpoint reached_locally(Endpoint bind);

struct SecretOrigin {
  std::string file = {};  // the file that holds the secret; empty if it came from the environment
  std::string data_dir = {};  // the node's data_dir
};

// Checks whether the user who listens at `admin` may receive a secret that was read from `origin`.
// Returns "" if so, and otherwise the reason to withhold the secret. If `origin` is nullopt, the
// operator supplied the secret for this very command, and it may always be sent.
std::string why_withheld(const std::optional<SecretOrigin>& origin, const SocketAddress& admin);

// Sets the environment variable `variable` to a password from the node's settings, and remembers
// its origin. Does nothing if the user or an earlier call has already set the variable.
void offer_password(const char* variable, const std::string& password, SecretOrigin origin);

// Escapes `text` for use as a value in a query.
std::string percent_encoded(std::string_view text);

// Sends one HTTP request over a new connection. `timeout_ms` covers the whole exchange, and the
// reply's size is limited. The request carries AZIMUTH_ADMIN_PASSWORD, unless why_withheld()
// forbids that. If `kept` is not null and the reply is an empty 200, the open socket is stored in
// `*kept`.
Result<HttpReply> http_request(const Endpoint& endpoint, std::string_view method,
                               std::string_view target, uint32_t timeout_ms, int* kept = nullptr);
// Fetches and parses /status. The error code kRefused means that the password is missing or wrong.
Result<Json> fetch_status(const Endpoint& endpoint, uint32_t timeout_ms);
// Returns the message to show the user after an HTTP 401.
std::string why_unauthorized();

// An exception that ends a command whose error message has already been printed.
struct Reported {
  int exit_code;
};

// The HTTP client with which a CLI command talks to one node's admin listener. On an error, the
// methods print a message and throw Reported. The exception's exit code is 2 for an invalid
// address, and otherwise 1.
class AskedNode {
 public:
  using TakeStatus = std::function<void(const Json& status)>;
  // How long run_wish() waits by default. This is longer than the node's own timeout for an
  // operation.
  static constexpr uint32_t kWishTimeoutMs = 15'000 + kSuccessorCatchUpMsMax;

  // `command` is the name that prefixes error messages, such as "status".
  AskedNode(const char* command, std::string address);

  const Endpoint& endpoint() const { return endpoint_; }
  // Fetches /status before an operation is requested. On failure, returns a JSON null and prints
  // nothing, because the operation's own request will then fail too and report the error.
  Json status_before() const;
  // Prints /status as a table, or as raw JSON. Returns the exit code.
  int print_status(bool as_json, StatusPart part) const;
  // Prints the cluster's history from `since_unix_ms` on. Returns the exit code.
  int print_history(bool as_json, std::int64_t since_unix_ms) const;
  // Returns the document of GET /config.
  Json config() const;
  // Requests an operation such as a switchover (a "wish") by a POST to `target`, and polls /status
  // until the operation is done or refused. Calls `print_steps` after each poll, and `print_done`
  // on success. If `refusal` is not null, a refusal's reason is stored there instead of being
  // printed and thrown. Returns the exit code.
  int run_wish(const std::string& target, const TakeStatus& print_done,
               const TakeStatus& print_steps = {}, uint32_t timeout_ms = kWishTimeoutMs,
               std::string* refusal = nullptr) const;
  // Returns the socket of a connection for a backup or a restore (proxy/backup/conversation.h).
  int open_transfer() const;

  // The command's progress bar. This class erases it before the outcome is printed.
  ProgressBar& bar() const { return bar_; }
  // Prints each string of the list `key` as a warning.
  void warn(const Json& object, const char* key) const;
  [[noreturn]] void give_up(const std::string& why) const;

 private:
  HttpReply authorized(Result<HttpReply> reply) const;
  [[noreturn]] void no_answer(const std::string& why) const;

  const char* const command_;
  const std::string address_;
  Endpoint endpoint_;
  mutable ProgressBar bar_;
};

}  // namespace azimuth
