// `azimuth status` and `azimuth top`.
#include <cstdio>

#include "conf/quoted.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/tools/status_client.h"
#include "proxy/tools/top.h"

namespace azimuth::cli {
namespace {

constexpr std::uint32_t kReadyWaitMs = 2000;

// /readyz, for a health check where there is no curl.
int check_ready(const Endpoint& endpoint) {
  const Result<HttpReply> reply = http_request(endpoint, "GET", "/readyz", kReadyWaitMs);
  const std::string text = reply.ok() ? reply->body.substr(0, reply->body.find('\n'))
                                      : to_string(endpoint) + ": " + reply.error().message;
  std::puts(printable(text).c_str());
  return reply.ok() && reply->status == 200 ? 0 : 1;
}

}  // namespace

void add_status_commands(Commands& commands) {
  Command& status = commands.add("status", "Show how a running node and its cluster are");
  status.examples = {"status  # the node on this machine", "status 10.0.0.2:9380  # another one"};
  auto& as_json = status.keep<bool>();
  auto& ready = status.keep<bool>();
  ask_node(status, [&](const std::string& address) {
    if (ready && as_json) return mistake(status, "--ready and --json: choose one.");
    const AskedNode node("status", address);
    return ready ? check_ready(node.endpoint()) : node.print_status(as_json, false);
  }).bare();
  status.flag("--ready", "Print only whether it can serve clients, and exit with 1 if not", ready);
  status.flag("--json", "Print the document itself, as GET /status gives it", as_json);
  status.advice.push_back({{"--watch", "-w", "--follow"}, "To keep watching: azimuth top"});
  status.advice.push_back({{"--output", "-o", "--format"}, "Did you mean: --json"});

  Command& top = commands.add("top", "Watch the whole cluster, once a second; q quits");
  top.examples = {"top", "top --once"};
  auto& once = top.keep<bool>();
  ask_node(top, [&](const std::string& address) { return run_top(address, once); }).bare();
  top.flag("--once", "Print one frame and exit", once);
}

}  // namespace azimuth::cli
