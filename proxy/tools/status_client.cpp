#include "proxy/tools/status_client.h"

#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <optional>
#include <utility>

#include "conf/settings_url.h"
#include "conf/url.h"
#include "health/config/messages.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/tools/node_secret.h"

namespace azimuth {

namespace {

using Clock = std::chrono::steady_clock;

constexpr uint32_t kTimeoutMs = 5000;
constexpr uint32_t kWishTimeoutMs = 15'000;  // longer than the node itself waits
constexpr uint32_t kMoveTimeoutMs = 75'000;  // likewise
constexpr useconds_t kWishPollUs = 30'000;

}  // namespace

Result<HttpReply> http_request(const Endpoint& endpoint, std::string_view method,
                               std::string_view target, uint32_t timeout_ms, int* kept) {
  std::string request(method);
  request.append(" ").append(target).append(" HTTP/1.1\r\nHost: ");
  request.append(endpoint.kind == Endpoint::Kind::kTcp ? to_string(endpoint) : "localhost");
  const char* password = password_for(kAdminPasswordVariable, endpoint);
  if (password == nullptr && method == "POST" && kept == nullptr) {
    password = password_for(kOperationsPasswordVariable, endpoint);
  }
  if (password != nullptr) {
    request.append("\r\nAuthorization: ").append(basic_authorization(password));
  }
  request.append("\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
  const auto is_handed_over = [kept](std::string_view bytes) {
    return kept != nullptr && bytes.starts_with("HTTP/1.1 200 ") && bytes.ends_with("\r\n\r\n");
  };
  const BriefAnswer answer = ask_until(endpoint, request, is_handed_over, timeout_ms, kept);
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
  if (is_wildcard(bind)) bind.host = is_ipv6(bind) ? "::1" : "127.0.0.1";
  return bind;
}

std::string why_unauthorized() {
  const std::string name = kAdminPasswordVariable;
  if (const std::string why = why_last_withheld(kAdminPasswordVariable); !why.empty()) {
    return "admin.password was not sent, because " + why +
           ". If that is your node, put the password into the environment variable " + name;
  }
  return std::getenv(kAdminPasswordVariable) != nullptr
             ? name + " is not this node's admin.password"
             : "this node has an admin.password: put it in the environment variable " + name;
}

namespace {

// One of the commands, and the node that it asks.
struct Asking {
  const char* command;
  const std::string& address;
  Endpoint endpoint;

  int no_answer(const std::string& why) const {
    std::fprintf(
        stderr,
        "azimuth %s: no answer from %s: %s\n"
        "Is azimuth running there, with --admin or [admin] address = \"%s\"? Otherwise name its "
        "admin address: azimuth %s ... --addr ADDR:PORT\n",
        command, address.c_str(), why.c_str(), address.c_str(), command);
    return 1;
  }
  int no(const std::string& why) const {
    std::fprintf(stderr, "azimuth %s: %s\n", command,
                 without_controls(live::in_shell_words(why)).c_str());
    return 1;
  }
};

std::optional<Asking> asking(const char* command, const std::string& address) {
  const auto endpoint = admin_endpoint(address);
  if (endpoint.ok()) return Asking{command, address, *endpoint};
  std::fprintf(stderr, "azimuth %s: --addr %s\n", command, endpoint.error().message.c_str());
  return std::nullopt;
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

using TakeStatus = std::function<void(const Json& status)>;

// Asks for something, and looks at /status until that is done or refused. `print_steps` sees each
// look. `refusal` takes the reason of a refusal, which is then not printed.
int run_wish(const char* command, const std::string& address, const std::string& target,
             const TakeStatus& print_done, const TakeStatus& print_steps = {},
             uint32_t timeout_ms = kWishTimeoutMs, std::string* refusal = nullptr) {
  const auto node = asking(command, address);
  if (!node) return 2;
  const auto refused = [&](const std::string& why) {
    if (refusal == nullptr) return node->no(why);
    *refusal = why;
    return 1;
  };
  auto asked = http_request(node->endpoint, "POST", target, kTimeoutMs);
  // The node has no admin.password, or has not read it yet, and wants the key instead.
  if (asked.ok() && asked->status == 403 && std::getenv(kAdminPasswordVariable) != nullptr) {
    ::unsetenv(kAdminPasswordVariable);
    asked = http_request(node->endpoint, "POST", target, kTimeoutMs);
  }
  if (!asked.ok()) return node->no_answer(asked.error().message);
  if (asked->status == 401) return node->no(why_unauthorized());
  std::string body = asked->body;
  while (body.ends_with('\n')) body.pop_back();
  if (const std::string why = why_last_withheld(kOperationsPasswordVariable);
      asked->status == 403 && !why.empty()) {
    return node->no("the proof of the cluster key was not sent, because " + why +
                    ". Give --addr the address on which the node itself listens, or run the "
                    "command as the node's user");
  }
  if (asked->status == 405) return node->no("that node runs an older azimuth, which cannot do it");
  if (asked->status != 202) return refused(body);
  const std::string wish = body.substr(body.rfind(' ') + 1);
  const auto deadline = Clock::now() + std::chrono::milliseconds(timeout_ms);
  while (Clock::now() < deadline) {
    const Result<Json> seen = fetch_status(node->endpoint, kTimeoutMs);
    if (!seen.ok()) return node->no_answer(seen.error().message);
    const Json& status = *seen;
    const std::string how = text_of(member(member(status, "cluster"), "wishes"), wish.c_str());
    if (print_steps) print_steps(status);
    if (how == "done") {
      print_done(status);
      return std::fflush(stdout) == 0 ? 0 : 1;
    }
    if (how.starts_with(kWishRefused)) return refused(how.substr(kWishRefused.size()));
    if (how == "-") return node->no("it was started anew meanwhile; azimuth status shows what is");
    ::usleep(kWishPollUs);
  }
  return node->no("not done in time; azimuth status shows how it goes on");
}

void print_primary(const Json& status) {
  std::printf("%s is the primary, epoch %s\n", text_of(status, "primary").c_str(),
              text_of(status, "epoch").c_str());
}

// Null if there is none to be had. The request that follows reports any fault.
Json status_before(const std::string& address) {
  const auto endpoint = admin_endpoint(address);
  return endpoint.ok() ? fetch_status(*endpoint, kTimeoutMs).value_or(Json()) : Json();
}

// What has changed since `seen`, in the order of a move: new votes, the primary, votes that went.
void print_move_steps(Json& seen, const Json& status) {
  const auto print_only_in = [](const Json& one, const Json& other, const char* what) {
    const std::vector<std::string> others = texts_of(member(other, "cluster"), "voters");
    for (const std::string& each : texts_of(member(one, "cluster"), "voters")) {
      if (std::ranges::count(others, each) == 0) std::printf("%s %s\n", each.c_str(), what);
    }
  };
  if (!member(status, "primary").is_string()) return;
  print_only_in(status, seen, "votes");
  if (member(status, "primary") != member(seen, "primary")) print_primary(status);
  print_only_in(seen, status, "votes no more");
  std::fflush(stdout);
  seen = status;
}

// What clients would meet at another primary.
void warn_of_differences(const char* command, const Json& status) {
  const Json& cluster = member(status, "cluster");
  for (const auto& warnings :
       {texts_of(member(cluster, "config"), "differences"), texts_of(cluster, "bypass")}) {
    for (const std::string& each : warnings) {
      std::fprintf(stderr, "azimuth %s: warning: %s\n", command, each.c_str());
    }
  }
}

// A sidecar does not know who votes.
TakeStatus print_with_voters(const std::string& text) {
  return [text](const Json& status) {
    const std::string voters = names_of(member(status, "cluster"), "voters");
    std::puts((without_controls(text) + (voters == "-" ? "" : "; voters: " + voters)).c_str());
  };
}

}  // namespace

int run_switchover(const std::string& address, const std::string& node) {
  warn_of_differences("switchover", status_before(address));
  const std::string query = node.empty() ? "" : "?to=" + percent_encoded(node);
  return run_wish("switchover", address, "/switchover" + query, print_primary);
}

int run_elect_force(const std::string& address, const std::string& node) {
  return run_wish("elect", address, "/elect?force=" + percent_encoded(node), print_primary);
}

int run_member_change(const std::string& address, bool add, const std::string& node) {
  const std::string target = std::string("/member?") + (add ? "add=" : "remove=");
  return run_wish("member", address, target + percent_encoded(node),
                  print_with_voters(node + (add ? " may join again" : " is out of the cluster")));
}

int run_region_move(const std::string& address, const std::string& region, bool fewer_voters) {
  Json seen = status_before(address);
  warn_of_differences("region", seen);
  const std::string target =
      "/region?move=" + percent_encoded(region) + (fewer_voters ? "&fewer_voters=yes" : "");
  return run_wish(
      "region", address, target, print_with_voters(region + " is the primary region"),
      [&](const Json& status) { print_move_steps(seen, status); }, kMoveTimeoutMs);
}

int run_region_lost(const std::string& address, const std::string& names, bool confirmed) {
  const auto node = asking("member lost", address);
  if (!node) return 2;
  const std::string target = "/region?lost=" + percent_encoded(names);
  std::string outlook;
  const int code =
      run_wish("member lost", address, target, print_primary, {}, kWishTimeoutMs, &outlook);
  if (outlook.empty()) return code;
  if (!outlook.starts_with(kNotConfirmed)) return node->no(outlook);
  std::puts(without_controls(outlook.substr(kNotConfirmed.size())).c_str());
  std::fflush(stdout);
  if (!confirmed) {
    if (::isatty(STDIN_FILENO) != 1) return node->no("nothing was changed; --yes goes on");
    std::fputs("Go on without them? Type yes: ", stderr);
    char typed[8] = {};
    if (std::fgets(typed, sizeof typed, stdin) == nullptr || std::string_view(typed) != "yes\n")
      return node->no("nothing was changed");
  }
  return run_wish("member lost", address, target + "&confirmed=yes", print_primary);
}

int run_region_reset(const std::string& address) {
  return run_wish("region", address, "/region?reset=yes", [](const Json&) {
    std::puts("each member's cluster.voter says whether it votes");
  });
}

int run_align(const std::string& address) {
  return run_wish("align", address, "/align", [](const Json& status) {
    std::vector<std::string> lines = texts_of(member(status, "cluster"), "aligned");
    if (lines.empty()) lines.emplace_back(config::kAligned);  // by an older release
    for (const std::string& line : lines) std::puts(line.c_str());
  });
}

int run_takeover(const std::string& address, const TakeoverTerms& terms) {
  std::string target = "/takeover?";
  if (terms.force) target += "force=yes&";
  if (terms.without_source) target += "without_source=yes&";
  if (terms.keep_source) target += "keep_source=yes&";
  target.pop_back();
  const Json before = status_before(address);
  for (const char* const kind : {"differences", "limits"}) {
    for (const std::string& each : texts_of(member(member(before, "cluster"), "config"), kind)) {
      std::fprintf(stderr, "azimuth takeover: warning: %s\n", each.c_str());
    }
  }
  return run_wish("takeover", address, target, [](const Json& status) {
    print_primary(status);
    std::puts(text_of(member(member(status, "cluster"), "source"), "text").c_str());
  });
}

int open_transfer(const char* command, const std::string& address) {
  const auto node = asking(command, address);
  if (!node) return -2;
  int fd = -1;
  const auto reply = http_request(node->endpoint, "POST", "/transfer", kTimeoutMs, &fd);
  if (fd >= 0) return fd;
  if (!reply.ok()) return -node->no_answer(reply.error().message);
  if (reply->status == 401) return -node->no(why_unauthorized());
  if (reply->status == 405) return -node->no("that node runs an older azimuth, which cannot do it");
  return -node->no(reply->body.substr(0, reply->body.find('\n')));
}

int run_status(const std::string& address, bool as_json, bool only_members) {
  const auto node = asking("status", address);
  if (!node) return 2;
  const auto reply = http_request(node->endpoint, "GET", "/status", kTimeoutMs);
  if (!reply.ok()) return node->no_answer(reply.error().message);
  if (reply->status == 401) return node->no(why_unauthorized());
  if (reply->status != 200) return node->no_answer("HTTP status " + std::to_string(reply->status));
  const auto table = status_table(reply->body, only_members);
  if (!table.ok()) return node->no_answer(table.error().message);
  const std::string& text = as_json ? reply->body : *table;
  std::fputs(text.c_str(), stdout);
  if (!text.ends_with('\n')) std::fputc('\n', stdout);
  return std::fflush(stdout) == 0 ? 0 : 1;
}

}  // namespace azimuth
