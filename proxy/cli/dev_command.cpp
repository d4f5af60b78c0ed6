// `azimuth dev`.
#include "proxy/cli/families.h"
#include "proxy/tools/dev.h"

namespace azimuth::cli {

void add_dev_command(Commands& commands) {
  Command& dev = commands.add("dev", "Try azimuth on this machine, with redis-servers of its own");
  dev.examples = {"dev  # one Redis and one azimuth", "dev --zones 3  # a cluster of three"};
  auto& options = dev.keep<DevOptions>();
  dev.number("--zones", "N", "How many zones; more than one are a cluster (default 1)",
             options.zones, 1, kDevZonesMax)
      .bare();
  dev.number("--base-port,--port", "PORT",
             "Where clients connect: this port, and up (default " +
                 std::to_string(options.base_port) + ")",
             options.base_port, 1, UINT16_MAX);
  dev.flag("--verbose,-v", "Show the logs instead of writing them to files", options.verbose);
  dev.text("--dir", "DIR", "Keep the data there; without it, in memory only", options.directory)
      .check([](const std::string& directory) {  // (a shell leaves the ~ of --dir=~/x as it is)
        return directory.starts_with('~') ? "takes the whole path, without ~" : "";
      });
  dev.advice = {{{"--nodes", "--replicas", "--members", "--cluster", "-n"},
                 "For a cluster of three: azimuth dev --zones 3"}};
  dev.action = [&] { return run_dev(options); };
}

}  // namespace azimuth::cli
