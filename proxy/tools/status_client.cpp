#include "proxy/tools/status_client.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <utility>

#include "conf/quoted.h"
#include "conf/settings_url.h"
#include "conf/url.h"
#include "health/base/received_text.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/control/admin/history_text.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/group/status/report.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint32_t kTimeoutMs = 5000;
constexpr useconds_t kWishPollUs = 30'000;
constexpr const char* kOlderNode = "that node runs an older azimuth, which cannot do it";
constexpr std::string_view kNoListener = "this machine shows no listener on that port";

struct PasswordOffer {
  std::optional<SecretOrigin> origin = {};
  std::string why_withheld = {};  // why the last request omitted the password; empty if it did not
};

std::map<std::string, PasswordOffer> password_offers;  // keyed by the environment variable's name

// Whether a socket bound to `listener` could accept connections to `address`. An IPv6 wildcard
// socket may accept IPv4 connections too.
bool takes_connections(const Endpoint& listener, const SocketAddress& address) {
  const SocketAddress target = unmapped(address);
  if (is_wildcard(listener)) return is_ipv6(listener) || target.family() == AF_INET;
  // Compare the addresses as text in order to ignore the IPv6 scope id. `listener` comes from
  // /proc/net, which does not show that id.
  const std::optional<SocketAddress> bound = numeric_address(listener);
  return bound && address_text(unmapped(*bound), false) == address_text(target, false);
}

// Whether `user` can read `file`, judging by the permission bits of the file and its parent
// folders.
bool is_readable_by(uid_t user, const std::string& file) {
  const auto account = find_account([&](const Account& each) { return each.user == user; });
  std::error_code error;
  mode_t right = S_IROTH;
  for (auto path = std::filesystem::canonical(file, error); path != "/"; right = S_IXOTH) {
    struct stat facts {};
    if (::stat(path.c_str(), &facts) != 0) return false;
    const bool in_group = account && account->groups.front() == facts.st_gid;
    const unsigned shift = facts.st_uid == user ? 6 : in_group ? 3 : 0;
    if ((facts.st_mode & (right << shift)) == 0) return false;
    path = path.parent_path();
  }
  return true;
}

// Returns the password in the environment variable `variable`, or null if it is unset or must not
// be sent to `admin`.
const char* password_for(const char* variable, const SocketAddress& admin) {
  PasswordOffer& offer = password_offers[variable];
  const std::string& why = offer.why_withheld = why_withheld(offer.origin, admin);
  if (why.empty()) return std::getenv(variable);
  // Warn only once. Do not warn if the node is simply down, because the failed request reports
  // that.
  static bool warned = false;
  if (why != kNoListener && !std::exchange(warned, true)) {
    std::fprintf(stderr, "azimuth: sending no password to %s: %s\n",
                 address_text(admin, false).c_str(), why.c_str());
  }
  return nullptr;
}

}  // namespace

bool prints_colors() {
  const char* const refusal = std::getenv("NO_COLOR");
  const char* const terminal = std::getenv("TERM");
  return ::isatty(STDOUT_FILENO) == 1 && (refusal == nullptr || *refusal == 0) &&
         (terminal == nullptr || std::string_view(terminal) != "dumb");
}

std::string why_withheld(const std::optional<SecretOrigin>& origin, const SocketAddress& admin) {
  if (!origin || admin.family() == AF_UNIX) return {};
  const auto listeners = is_local_address(admin) ? tcp_listeners(admin.port()) : std::nullopt;
  if (!listeners) return {};
  const auto listener = std::ranges::find_if(
      *listeners, [&](const TcpListener& each) { return takes_connections(each.address, admin); });
  if (listener == listeners->end()) return std::string(kNoListener);
  const uid_t user = listener->user;
  struct stat folder {};
  const bool owns_data = ::stat(origin->data_dir.c_str(), &folder) == 0 && folder.st_uid == user;
  if (user == 0 || user == ::geteuid() || owns_data || is_readable_by(user, origin->file))
    return {};
  return "the listener belongs to the user " + std::to_string(user) + ", who " +
         (origin->file.empty() ? "does not own " + printable(origin->data_dir)
                               : "cannot read " + printable(origin->file));
}

void offer_password(const char* variable, const std::string& password, SecretOrigin origin) {
  if (password.empty() || std::getenv(variable) != nullptr) return;
  ::setenv(variable, password.c_str(), 0);
  password_offers[variable].origin = std::move(origin);
}

std::string percent_encoded(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const bool plain = std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-' || c == '_';
    char code[4];
    std::snprintf(code, sizeof code, "%%%02X", static_cast<unsigned char>(c));
    out += plain ? std::string(1, c) : std::string(code);
  }
  return out;
}

Result<HttpReply> http_request(const Endpoint& endpoint, std::string_view method,
                               std::string_view target, uint32_t timeout_ms, int* kept) {
  // Resolve the name only once. password_for() checks which user listens at this address, and a
  // second lookup could send the password to a different, unchecked address.
  const Result<SocketAddress> address =
      address_to_dial(reached_locally(endpoint), milliseconds(timeout_ms / 2));
  if (!address.ok())
    return make_error(ErrorCode::kUnavailable, Fault::kPeer, address.error().message);
  std::string request(method);
  request.append(" ").append(target).append(" HTTP/1.1\r\nHost: ");
  request.append(endpoint.kind == Endpoint::Kind::kTcp ? to_string(endpoint) : "localhost");
  const char* password = password_for(kAdminPasswordVariable, *address);
  if (password == nullptr && method == "POST" && kept == nullptr) {
    password = password_for(kOperationsPasswordVariable, *address);
  }
  if (password != nullptr) {
    request.append("\r\nAuthorization: ").append(basic_authorization(password));
  }
  request.append("\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
  const auto is_handed_over = [kept](std::string_view bytes) {
    return kept != nullptr && bytes.starts_with("HTTP/1.1 200 ") && bytes.ends_with("\r\n\r\n");
  };
  const BriefAnswer answer = ask_until(*address, request, is_handed_over, timeout_ms, kept);
  if (!answer.error.empty()) return make_error(ErrorCode::kUnavailable, Fault::kPeer, answer.error);
  if (std::optional<HttpReply> reply = parse_http_reply(answer.bytes)) return std::move(*reply);
  return make_error(ErrorCode::kInvalid, Fault::kPeer, "what listens there speaks no HTTP");
}

Result<Json> fetch_status(const Endpoint& endpoint, uint32_t timeout_ms) {
  const auto reply = http_request(endpoint, "GET", "/status", timeout_ms);
  if (!reply.ok()) return reply.error();
  if (reply->status == 401)
    return make_error(ErrorCode::kRefused, Fault::kPeer, why_unauthorized());
  Json status = Json::parse(reply->body, nullptr, false);
  if (status.is_object() && status.contains("node")) return status;
  return make_error(ErrorCode::kInvalid, Fault::kPeer, "what listens there is no azimuth");
}

Result<Endpoint> admin_endpoint(const std::string& address) {
  return is_url(address) ? address_in_url(*find_setting("admin", "address"), address)
                         : parse_endpoint(address, kUsualAdminPort);
}

Endpoint reached_locally(Endpoint bind) {
  if (is_wildcard(bind))
    bind.host = is_ipv6(bind) && can_bind(peer_address("[::1]:0")) ? "::1" : "127.0.0.1";
  return bind;
}

std::string why_unauthorized() {
  const std::string name = kAdminPasswordVariable;
  if (const std::string& why = password_offers[kAdminPasswordVariable].why_withheld; !why.empty()) {
    return "admin.password was not sent, because " + why +
           ". If that is your node, put the password into the environment variable " + name;
  }
  return std::getenv(kAdminPasswordVariable) != nullptr
             ? name + " is not this node's admin.password"
             : "this node has an admin.password: put it in the environment variable " + name;
}

AskedNode::AskedNode(const char* command, std::string address)
    : command_(command), address_(std::move(address)) {
  const Result<Endpoint> endpoint = admin_endpoint(address_);
  if (!endpoint.ok()) {
    std::fprintf(stderr, "azimuth %s: --addr %s\n", command, endpoint.error().message.c_str());
    throw Reported{2};
  }
  endpoint_ = *endpoint;
}

Json AskedNode::status_before() const {
  return fetch_status(endpoint_, kTimeoutMs).value_or(Json());
}

int AskedNode::print_status(bool as_json, StatusPart part) const {
  const HttpReply reply = authorized(http_request(endpoint_, "GET", "/status", kTimeoutMs));
  if (reply.status != 200) no_answer("HTTP status " + std::to_string(reply.status));
  const auto table = status_table(reply.body, part);
  if (!table.ok()) no_answer(table.error().message);
  const std::string text = as_json           ? reply.body
                           : prints_colors() ? with_commands_highlighted(*table)
                                             : *table;
  std::fputs(text.c_str(), stdout);
  if (!text.ends_with('\n')) std::fputc('\n', stdout);
  return std::fflush(stdout) == 0 ? 0 : 1;
}

int AskedNode::print_history(bool as_json, std::int64_t since_unix_ms) const {
  const HttpReply reply = authorized(http_request(endpoint_, "GET", "/history", kTimeoutMs));
  if (reply.status == 404)
    give_up("this node keeps no history: it proxies a single Redis, or its release is older");
  if (reply.status != 200) no_answer("HTTP status " + std::to_string(reply.status));
  const Json whole = Json::parse(reply.body, nullptr, false);
  if (!member(whole, "records").is_array()) no_answer("what listens there is no azimuth");
  const Json wanted = history_since(whole, since_unix_ms);
  std::fputs((as_json ? one_line(wanted) + "\n" : history_text(wanted)).c_str(), stdout);
  return std::fflush(stdout) == 0 ? 0 : 1;
}

Json AskedNode::config() const {
  const HttpReply reply = authorized(http_request(endpoint_, "GET", "/config", kTimeoutMs));
  if (reply.status == 404) {
    give_up(
        "that node runs an older azimuth, which takes its settings only from its own file. "
        "Upgrade it, or give --addr the admin address of another node");
  }
  if (reply.status != 200) give_up(reply.body.substr(0, reply.body.find('\n')));
  Json document = Json::parse(reply.body, nullptr, false);
  if (!member(document, "settings").is_array()) no_answer("what listens there is no azimuth");
  return document;
}

int AskedNode::run_wish(const std::string& target, const TakeStatus& print_done,
                        const TakeStatus& print_steps, uint32_t timeout_ms,
                        std::string* refusal) const {
  const auto refused = [&](const std::string& why) {
    if (refusal == nullptr) give_up(why);
    *refusal = why;
    return 1;
  };
  HttpReply asked = authorized(http_request(endpoint_, "POST", target, kTimeoutMs));
  // If we sent an admin password and got a 403, the node has no admin.password, or has not loaded
  // it yet. The node then expects the password derived from the cluster key. Unsetting the variable
  // makes http_request() send that password on the second try.
  if (asked.status == 403 && std::getenv(kAdminPasswordVariable) != nullptr) {
    ::unsetenv(kAdminPasswordVariable);
    asked = authorized(http_request(endpoint_, "POST", target, kTimeoutMs));
  }
  while (asked.body.ends_with('\n')) asked.body.pop_back();
  if (const std::string& why = password_offers[kOperationsPasswordVariable].why_withheld;
      asked.status == 403 && !why.empty()) {
    give_up("the proof of the cluster key was not sent, because " + why +
            ". Give --addr the address on which the node itself listens, or run the "
            "command as the node's user");
  }
  if (asked.status == 405) give_up(kOlderNode);
  if (asked.status != 202) return refused(asked.body);
  const std::string wish = asked.body.substr(asked.body.rfind(' ') + 1);
  const auto deadline = Clock::now() + std::chrono::milliseconds(timeout_ms);
  while (Clock::now() < deadline) {
    const Result<Json> status = fetch_status(endpoint_, kTimeoutMs);
    if (!status.ok()) no_answer(status.error().message);
    const std::string how = text_of(member(member(*status, "cluster"), "wishes"), wish.c_str());
    if (print_steps) print_steps(*status);
    if (how == "done") {
      bar_.erase();
      print_done(*status);
      return std::fflush(stdout) == 0 ? 0 : 1;
    }
    if (how.starts_with(kWishRefused)) return refused(how.substr(kWishRefused.size()));
    if (how == "-") give_up("it was started anew meanwhile; azimuth status shows what is");
    ::usleep(kWishPollUs);
  }
  give_up("not done in time, but it goes on; watch it with azimuth status");
}

int AskedNode::open_transfer() const {
  int fd = -1;
  const Result<HttpReply> reply = http_request(endpoint_, "POST", "/transfer", kTimeoutMs, &fd);
  if (fd >= 0) return fd;
  const HttpReply refusal = authorized(reply);
  give_up(refusal.status == 405 ? kOlderNode : refusal.body.substr(0, refusal.body.find('\n')));
}

void AskedNode::warn(const Json& object, const char* key) const {
  for (const std::string& each : texts_of(object, key)) {
    std::fprintf(stderr, "azimuth %s: warning: %s\n", command_, each.c_str());
  }
}

void AskedNode::give_up(const std::string& why) const {
  bar_.erase();
  std::fprintf(stderr, "azimuth %s: %s\n", command_, without_controls(in_shell_words(why)).c_str());
  throw Reported{1};
}

HttpReply AskedNode::authorized(Result<HttpReply> reply) const {
  if (!reply.ok()) no_answer(reply.error().message);
  if (reply->status == 401) give_up(why_unauthorized());
  return std::move(*reply);
}

void AskedNode::no_answer(const std::string& why) const {
  bar_.erase();
  std::fprintf(
      stderr,
      "azimuth %s: no answer from %s: %s\n"
      "Is azimuth running there, with --admin or [admin] address = \"%s\"? Otherwise name its "
      "admin address: azimuth %s ... --addr ADDR:PORT\n",
      command_, address_.c_str(), why.c_str(), address_.c_str(), command_);
  throw Reported{1};
}

}  // namespace azimuth
