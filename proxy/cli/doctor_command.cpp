// `azimuth doctor`.
#include <cstdlib>
#include <string>

#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/tools/doctor.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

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

}  // namespace

void add_doctor_command(Commands& commands) {
  Command& doctor = commands.add(
      "doctor", "Try the service, Redis and the way to every node, and say what to do");
  doctor.examples = {"doctor", "doctor azimuth.toml",
                     "doctor --redis 127.0.0.1:6379  # before there are settings"};
  doctor.notes =
      "It changes nothing, and works whether the node runs or not. It exits with 1 if it finds a "
      "problem.";
  auto& given = doctor.keep<DoctorArguments>();
  add_settings_options(doctor, given.settings).bare().not_empty();
  doctor
      .text("--redis", "ADDRESS", "The redis-server, as for azimuth run (redis.address)",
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

}  // namespace azimuth::cli
