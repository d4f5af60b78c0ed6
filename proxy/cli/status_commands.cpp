// The commands that show a node's state and health: `status`, `top`, `history` and `doctor`.
#include <cstdio>
#include <string>

#include "conf/quoted.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/cli/since_option.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/tools/doctor.h"
#include "proxy/tools/status_client.h"
#include "proxy/tools/top.h"

namespace azimuth::cli {
namespace {

constexpr std::uint32_t kReadyWaitMs = 2000;

// Queries /readyz, prints the answer and returns the exit code. This allows health checks on
// machines without curl.
int check_ready(const Endpoint& endpoint) {
  const Result<HttpReply> reply = http_request(endpoint, "GET", "/readyz", kReadyWaitMs);
  const std::string text = reply.ok() ? reply->body.substr(0, reply->body.find('\n'))
                                      : to_string(endpoint) + ": " + reply.error().message;
  std::puts(printable(text).c_str());
  return reply.ok() && reply->status == 200 ? 0 : 1;
}

struct DoctorArguments {
  SettingsArguments settings;
  std::string redis, address;
  bool as_json = false;
};

int examine_node(const Command& command, const DoctorArguments& given) {
  SettingsArguments settings = given.settings;
  if (!given.redis.empty())
    settings.shorthands.push_back({"--redis", "redis.address", given.redis});
  if (settings.config_file.empty() && given.redis.empty() && given.address.empty()) {
    settings.config_file = usual_settings_file();
  }
  if (settings.config_file.empty() && given.redis.empty() && settings.overrides.empty()) {
    const std::string address = node_address(command, {given.address, ""});
    return address.empty() ? kExitMistake : run_doctor(nullptr, {}, address, given.as_json);
  }
  if (settings.config_file.empty()) {
    settings.shorthands.push_back({"--listen", "listen.0.address", "127.0.0.1:6380"});
  }
  RunOptions options;
  if (const int wrong = load_settings(settings, false, options); wrong != 0) return wrong;
  std::string address = given.address;
  if (const auto& admin = options.settings.admin; admin && !settings.config_file.empty()) {
    offer_admin_password(options.settings, settings.config_file);
    if (address.empty()) address = to_string(reached_locally(admin->address));
  }
  return run_doctor(&options, installation_of(options), address, given.as_json);
}

void add_doctor(Commands& commands) {
  Command& doctor =
      commands.add("doctor", "Check the service, Redis and the network, and say what to fix");
  doctor.examples = {"doctor", "doctor azimuth.toml",
                     "doctor --redis 127.0.0.1:6379  # before there are settings"};
  doctor.notes =
      "It changes nothing, and works whether the node runs or not. It exits with 1 if it finds a "
      "problem.";
  auto& given = doctor.keep<DoctorArguments>();
  add_settings_options(doctor, given.settings).bare().not_empty();
  doctor
      .text("--redis", "ADDRESS", "The redis-server, as for `azimuth run` (redis.address)",
            given.redis)
      .not_empty();
  doctor
      .text("--addr,--admin", "ADDRESS",
            "The node's admin address. Without settings, only its own findings are shown",
            given.address)
      .not_empty();
  doctor.flag("--json", "Print the findings as JSON", given.as_json);
  doctor.action = [&] { return examine_node(doctor, given); };
}

void add_history(Commands& commands) {
  Command& command =
      commands.add("history", "List failovers and other changes, and what each has cost");
  command.examples = {"history", "history --since 12h"};
  auto& as_json = command.keep<bool>();
  auto& since_unix_ms = command.keep<std::int64_t>();
  ask_node(command, [&](const std::string& address) {
    return AskedNode("history", address).print_history(as_json, since_unix_ms);
  }).bare();
  add_since_option(command, [&](const Since& since) { since_unix_ms = since.unix_s * 1000; });
  command.flag("--json", "Print the records as JSON, as GET /history gives them", as_json);
}

}  // namespace

void add_status_commands(Commands& commands) {
  Command& status = commands.add("status", "Show the state of a running node and its cluster");
  status.examples = {"status  # the node on this machine", "status 10.0.0.2:9380  # another one"};
  auto& as_json = status.keep<bool>();
  auto& ready = status.keep<bool>();
  auto& last_resort = status.keep<bool>();
  ask_node(status, [&](const std::string& address) {
    if (ready && as_json) return mistake(status, "--ready and --json: choose one.");
    if (last_resort && (ready || as_json))
      return mistake(status, "--last-resort goes with neither --ready nor --json.");
    const StatusPart part = last_resort ? StatusPart::kLastResort : StatusPart::kAll;
    const AskedNode node("status", address);
    return ready ? check_ready(node.endpoint()) : node.print_status(as_json, part);
  }).bare();
  status.flag("--ready", "Print only whether it can serve clients, and exit with 1 if not", ready);
  status.flag("--json", "Print the status as JSON, as GET /status gives it", as_json);
  status.flag("--last-resort", "Print how to end an outage at the risk of losing writes",
              last_resort);
  status.advice.push_back({{"--watch", "-w", "--follow"}, "To keep watching: azimuth top"});
  status.advice.push_back({{"--output", "-o", "--format"}, "Did you mean: --json"});

  Command& top = commands.add("top", "Watch the whole cluster, once a second; q quits");
  top.examples = {"top", "top --once"};
  auto& once = top.keep<bool>();
  ask_node(top, [&](const std::string& address) { return run_top(address, once); }).bare();
  top.flag("--once", "Print one frame and exit", once);

  add_history(commands);
  add_doctor(commands);
}

}  // namespace azimuth::cli
