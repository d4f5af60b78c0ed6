// `azimuth status` and `azimuth top`.
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/control/status_client.h"
#include "proxy/control/top.h"

namespace azimuth::cli {

void add_status_commands(Commands& commands) {
  Command& status = commands.add("status", "Show how a running node and its cluster are");
  status.examples = {"status  # the node on this machine", "status 10.0.0.2:9380  # another one"};
  auto& as_json = status.keep<bool>();
  ask_node(status, [&](const std::string& address) { return run_status(address, as_json); }).bare();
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
