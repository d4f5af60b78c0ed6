// Implements `azimuth init`, `join` and `token`. The "plan" holds the choices made for the new
// node, from which its settings file is written. The "token" is the text that an existing member
// prints so that another machine can join. "Seeds" are the addresses that a node contacts first.
#include "proxy/setup/setup.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "conf/outside_values.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "health/base/lookup.h"
#include "health/leadership/group_state.h"
#include "health/operations/dial_finding.h"
#include "health/operations/takeover.h"
#include "health/replication/long_step.h"
#include "proxy/base/clock.h"
#include "proxy/base/random.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/control/admin/status_reader.h"
#include "proxy/control/reload/reload.h"
#include "proxy/control/run.h"
#include "proxy/group/status/report.h"
#include "proxy/net/tls_context.h"
#include "proxy/setup/aof_grant.h"
#include "proxy/setup/dial_check.h"
#include "proxy/setup/home.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/member_fetch.h"
#include "proxy/setup/prompt.h"
#include "proxy/setup/redis_match.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/sentinel_move.h"
#include "proxy/setup/survey.h"
#include "proxy/tools/progress_bar.h"
#include "proxy/tools/status_client.h"

namespace azimuth::setup {
namespace {

// How long to wait for the node to become a member. The timeout restarts while a long step
// makes progress.
constexpr Duration kPatience = seconds(30);
// Replaces kPatience while the node keeps failing to copy from the Redis named by --from.
constexpr Duration kSourcePatience = seconds(4);
// Replaces kPatience while a joining node receives gossip from no other node.
constexpr Duration kGossipPatience = seconds(10);

void say(const std::string& text) {
  std::puts(text.c_str());
  std::fflush(stdout);
}

// --- building the plan ---------------------------------------------------------------------------

// Resolves plan.advertise. Debian gives a machine's own name the address 127.0.1.1, which other
// machines cannot reach. So if the advertised name resolves to a loopback address, the plan uses
// `host` instead, which is this machine's likely address.
void resolve_advertise(Plan& plan, const std::string& host) {
  const Endpoint usual = tcp_endpoint(host, plan.advertise.port);
  plan.announced = likely_address_of(plan.advertise, usual);
  if (is_loopback(plan.advertise) || !plan.announced || !is_loopback(*plan.announced)) return;
  const std::string found =
      "Here, " + plan.advertise.host + " leads to the loopback address " + plan.announced->host;
  if (is_loopback(usual)) return say(found + ", so other machines cannot join.");
  say(found + ", so the node advertises " + host +
      " instead.\nTo use the name, correct /etc/hosts, and then peer.advertise.");
  plan.announced = plan.advertise = usual;
}

// Parses the value of `option`, which is HOST or HOST:PORT. An IPv6 address may lack its brackets.
Endpoint endpoint_in(const std::string& told, std::uint16_t usual_port, const std::string& option) {
  const bool bare_ipv6 = !told.starts_with('[') && std::ranges::count(told, ':') > 1;
  const std::string text = bare_ipv6 ? "[" + told + "]" : told;
  const bool has_port = text.find(':') != std::string::npos && !text.ends_with(']');
  return must<Mistake>(parse_endpoint(has_port ? text : text + ":" + std::to_string(usual_port)),
                       option + " ");
}

// Builds the part of the plan that `init` and `join` share. `host` is the address to advertise if
// --advertise was not given.
Plan plan_for(const Options& options, const Home& home, const std::string& host) {
  Plan plan;
  plan.paths = home.paths;
  const std::string machine = host_name();
  const std::string usual_id = standalone({}, {}, 1, machine.substr(0, machine.find('.'))).node.id;
  plan.id = options.name.empty() ? usual_id.substr(usual_id.find('-') + 1) : options.name;
  plan.zone = options.zone;
  plan.region = options.region;
  plan.reader = options.reader;
  const auto port = [&](int above) {
    return static_cast<std::uint16_t>(options.base_port + above);
  };
  plan.advertise = tcp_endpoint(host, port(1000));
  if (!options.advertise.empty()) {
    plan.advertise = endpoint_in(options.advertise, port(1000), "--advertise");
    if (plan.advertise.kind != Endpoint::Kind::kTcp || is_wildcard(plan.advertise)) {
      throw Mistake("--advertise: write the address at which other machines reach this one");
    }
  }
  resolve_advertise(plan, host);
  const Endpoint numeric = plan.announced.value_or(plan.advertise);
  const std::string any = is_ipv6(numeric) ? "::" : "0.0.0.0";
  const bool stays_here = is_loopback(plan.advertise);
  plan.peer = tcp_endpoint(stays_here ? numeric.host : any, port(1000));
  plan.clients = tcp_endpoint(stays_here ? plan.advertise.host : any, port(0));
  plan.admin = tcp_endpoint("127.0.0.1", port(3000));
  const std::string& admin = options.production.admin;
  if (!admin.empty()) {
    plan.admin = endpoint_in(admin, port(3000), "--admin");
    // A bare number would be taken for an IPv4 address.
    if (plan.admin.kind != Endpoint::Kind::kTcp || std::ranges::all_of(admin, is_digit))
      throw Mistake("--admin: write an address of this machine, such as 0.0.0.0 or 0.0.0.0:9380");
  }
  check_free(plan.clients, false);
  check_free(plan.peer, true);
  check_free(plan.admin, false, admin.empty() ? "" : "give --admin a free port of this machine");
  return plan;
}

SentinelPort sentinel_in(const std::string& option) {
  const std::size_t colon = option.rfind(':');
  if (colon == std::string::npos)
    return {option, option.empty() ? std::uint16_t{0} : kUsualSentinelPort};
  const Endpoint at =
      must<Mistake>(parse_endpoint("0.0.0.0" + option.substr(colon)), "--sentinel ");
  return {option.substr(0, colon), at.port};
}

// Throws if the new node and `other` would gossip in different address families.
void check_family(const Plan& plan, const Endpoint& other) {
  if (!plan.announced || is_ipv6(*plan.announced) == is_ipv6(other)) return;
  const std::string family = is_ipv6(other) ? "IPv6" : "IPv4";
  throw Refusal("the cluster uses " + family + ", and " + plan.advertise.host +
                " does not: name this machine's " + family + " address with --advertise HOST");
}

// Finishes and validates the plan, and returns the settings as the node will parse them. If Redis
// has no password, restricts the client port to loopback.
Settings complete(Plan& plan) {
  if (!plan.redis.closed) keep_clients_local(plan);
  if (plan.sentinel.port != 0) {
    check_free(tcp_endpoint(plan.clients.host, plan.sentinel.port), false, kStopSentinel);
  }
  const std::string& password = plan.redis.login.password;
  if (!password.empty() && password_in_file(password + "\n").value_or("") != password) {
    throw Mistake("the password does not fit into a file of one line: choose another");
  }
  SettingsResult result = parse_settings(settings_text(plan), plan.paths.settings());
  read_places(result);
  if (!result.ok()) throw Mistake(result.errors.front().message);
  if (!plan.listeners.empty()) {
    std::vector<SettingsError> errors;
    (void)read_tls_contexts(with_given_certificate(result, plan), errors);
    if (plan.founds && !errors.empty()) throw Refusal(errors.front().message);
    check_certificates(errors, "\nOr name other files with --tls-cert FILE --tls-key FILE");
  }
  result.settings.redis->password = password;
  return result.settings;
}

// --- starting the node and waiting for it to join ------------------------------------------------

bool is_member(const Json& status, const Plan& plan) {
  const std::string& id = plan.id;
  // If an operator has chosen a primary region, the members in that region vote and the others do
  // not, whatever cluster.voter says.
  const Json& region = member(member(status, "cluster"), "primary_region");
  const bool is_to_vote = region.is_string() ? region == plan.region : !plan.reader;
  const Json& voters = member(member(status, "cluster"), "voters");
  const bool votes = std::find(voters.begin(), voters.end(), id) != voters.end();
  const Json& members = member(status, "members");
  return is_true(status, "ready") && (votes || !is_to_vote || voters.size() >= kVotersMax) &&
         std::any_of(members.begin(), members.end(), [&](const Json& each) {
           return text_of(each, "id") == id && is_true(each, "ready");
         });
}

// Returns the long step that the node `id` waits for, and the member that takes it. That is the
// node's own step, unless the node waits for a snapshot and its source reports on that.
std::pair<std::string, LongStep> awaited_step(const Json& status, const std::string& id) {
  StepsByMember steps = steps_in(status);
  const Json& cluster = member(status, "cluster");
  const std::string from = text_of(member(cluster, "sync"), "from");
  if (steps[id].stage == StepStage::kPrepare && steps.contains(from)) return {from, steps[from]};
  // A Redis outside the cluster reports nothing until it begins to send its copy.
  const Json& source = member(cluster, "source");
  if (steps[id].stage == StepStage::kNone && says(source, "stage", TakeoverStage::kCopying) &&
      !is_true(source, "fails"))
    return {id, {StepStage::kPrepare}};
  return {id, steps[id]};
}

void show_awaited(ProgressBar& bar, const Json& status, const std::string& id,
                  const LongStep& step) {
  std::string text = id + " is " + step.activity();
  if (step.stage == StepStage::kQueue)
    text += ": " + text_of(member(member(status, "cluster"), "sync"), "reason");
  bar.show(text, step.percent);
}

// Whether the node has learned who the cluster's voters are. From then on its files may hold its
// votes in elections and the cluster's data, and must not be deleted.
bool is_in_cluster(const Paths& paths) {
  const Result<GroupState> state =
      decode_group_state(read_settings_file(paths.data_dir + "/group.state").value_or(""));
  return state.ok() && state->electorate.version > 0;
}

// Waits until the node is a member, and returns its /status. On failure, the error says why the
// node has not joined.
Result<Json> await_member(const Plan& plan, const Endpoint& redis, Launch& node) {
  bool compared = plan.redis.address || plan.model.name.empty();
  std::string why = "it does not answer at " + to_string(plan.admin);
  if (node.is_service()) why += "; `journalctl -u azimuth` says why";
  Instant deadline = clock_now() + kPatience;
  ProgressBar bar;
  Instant gives_up = kNever;  // an earlier deadline, set while a known problem persists
  while (clock_now() < earlier_of(deadline, gives_up)) {
    if (node.wait()) return system_fault("the node has ended; its log is above");
    if (node.interrupted()) return system_fault("interrupted before " + plan.id + " was ready");
    const Json status = fetch_status(reached_locally(plan.admin), 1000).value_or(Json());
    if (status.is_null()) continue;
    compared = compared || warn_of_differences(plan, redis);
    const Json& source = member(member(status, "cluster"), "source");
    if (is_member(status, plan) || says(source, "stage", TakeoverStage::kFollowing)) return status;
    why = text_of(status, member(status, "why").is_string() ? "why" : "not_ready_reason");
    if (why == "-") why = "its Redis is not in sync with the primary";
    for (const Json& each : member(status, "findings")) {
      if (text_of(each, "name") == kNotConnectingFinding)
        return system_fault(text_of(each, "text") + "; " + text_of(each, "advice"));
    }
    if (says(status, "role", NodeRole::kRemoved)) break;
    // A firewall may block UDP to the node's gossip port. The earlier UDP test in survey_cluster()
    // cannot detect that, because the test received its replies on another port.
    const bool is_deaf = !plan.seeds.empty() && member(status, "members").size() < 2;
    if (is_deaf) {
      why = "it hears no other node, though " + to_string(plan.seeds.front()) +
            " answers. Open port " + std::to_string(plan.peer.port) +
            " for UDP in this machine's firewall. If the others do not reach this machine at " +
            plan.advertise.host + ", add --advertise HOST";
    }
    const Instant soon = clock_now() + (is_deaf ? kGossipPatience : kSourcePatience);
    gives_up = is_deaf || is_true(source, "fails") ? earlier_of(gives_up, soon) : kNever;
    const auto [id, step] = awaited_step(status, plan.id);
    if (step.stalled_s != 0) why = id + " is " + step.text();
    if (!step.moves()) continue;
    deadline = clock_now() + kPatience;
    show_awaited(bar, status, id, step);
  }
  return system_fault(plan.id + " has not become a member: " + why);
}

std::string how_to_connect(const Plan& plan, const Home& home) {
  const std::string port = std::to_string(plan.clients.port);
  if (!plan.listeners.empty()) {
    return (plan.seeds.empty() ? "Clients connect to "
                               : "Clients connect as at the other members: ") +
           joined(plan.listeners, ", ",
                  [](const Listener& each) { return to_string(each.address); });
  }
  if (!plan.redis.closed) {
    return "Redis has no password, so only this machine's clients may connect, at port " + port +
           ".\nTo serve others, send CONFIG SET requirepass PASSWORD there. Then on each member, " +
           "add that password\nto [redis] and open [[listen]] in " +
           printable(plan.paths.settings()) + ", and restart azimuth.";
  }
  const std::string& user = plan.redis.login.username;
  const std::string host = reached_locally(plan.clients).host;
  return "Clients connect to port " + port + " of any member, with Redis's password:\n\n" +
         "    REDISCLI_AUTH=$(" + (home.is_system ? "sudo " : "") + "cat " +
         shell_word(plan.paths.password()) + ") redis-cli -p " + port +
         (host == "127.0.0.1" ? "" : " -h " + shell_word(host)) +
         (user.empty() ? "" : " --user " + shell_word(user));
}

// Drops removed members from the plan's seeds. The seeds came from gossip, which lists a removed
// member for a while. Only the running node's `status` says which members were removed.
void forget_removed(Plan& plan, const Json& status) {
  for (const std::string& id : texts_of(member(status, "cluster"), "removed")) {
    const auto seed = plan.seed_of.find(id);
    if (seed != plan.seed_of.end() && plan.seeds.size() > 1) std::erase(plan.seeds, seed->second);
  }
}

// Writes the files and runs the node. Calls `done` with the node's /status once the node is a
// member, or with null if --no-start was given. Returns the exit code.
int carry_out(const Options& options, const Home& home, Plan& plan,
              const std::function<void(const Json& status)>& done) {
  if (!plan.model.name.empty())
    make_alike(plan, options.force, !plan.redis.address && !options.no_start);
  const Settings settings = complete(plan);
  if (!plan.founds && !options.no_start) check_dial_at_joiner(plan.redis);
  ::unsetenv("REDISCLI_AUTH");  // keep the node and its Redis from inheriting these secrets
  ::unsetenv("AZIMUTH_TOKEN");
  Files files(home);
  files.write(plan);
  const std::string file = printable(plan.paths.settings());
  const std::string by_hand = std::string(home.owner ? "runuser -u azimuth -- " : "") +
                              "azimuth run --config " + shell_word(plan.paths.settings());
  const std::string start = has_service(home) ? "sudo systemctl enable --now azimuth" : by_hand;
  say(plan.redis.address ? "Using the Redis at " + to_string(*plan.redis.address) + "."
                         : "Azimuth runs its own " + plan.redis.program + ", with the data in " +
                               printable(plan.paths.data_dir) + ".");
  if (!plan.redis.lines.empty())
    say("To be like " + plan.model.name + ", it gets the lines in redis.command of " + file + ".");
  let_service_read_aof(home, plan, files);
  if (options.no_start) {
    files.keep();
    finish_production(options.production, home, plan, settings, false);
    say("Wrote " + file + ". Start the node with:\n\n    " + start + "\n");
    done(nullptr);
    return 0;
  }
  Launch node(home);
  // await_member() must use the new node's admin password. Unset any password in the environment,
  // which would take precedence.
  ::unsetenv(kAdminPasswordVariable);
  offer_password(kAdminPasswordVariable, plan.admin_password,
                 {plan.paths.settings(), plan.paths.data_dir});
  const Result<Json> status = await_member(plan, settings.redis->address, node);
  const bool stops = !status.ok() && !is_in_cluster(plan.paths);
  if (stops) node.stop();
  if (stops && !is_in_cluster(plan.paths)) {
    throw Refusal(status.error().message +
                  "\nThe node is stopped and its files are removed, so you can run this again.");
  }
  files.keep();
  // Rewrite the settings so that the node never creates a cluster again. Otherwise, after losing
  // its data_dir, it would create a second cluster or serve outdated data from the Redis named by
  // --from. The rewrite does not interrupt a running copy from that Redis, because that copy is
  // already recorded in data_dir.
  plan.founds = false;
  forget_removed(plan, status.value_or(Json()));
  files.revise(plan);
  if (stops) {
    throw Refusal(
        status.error().message +
        "\nThe node joined just as it was stopped, so its files stay. Start it: " + start);
  }
  const bool is_finished = finish_production(options.production, home, plan, settings, status.ok());
  if (status.ok()) {
    done(*status);
    say(how_to_connect(plan, home) + "\n");
    // Azimuth only advises, since a `no` may come from Redis's arguments, which nobody can read.
    if (!plan.redis.lazy_free_off.empty()) {
      say("Freeing a huge key would stall this Redis, and can cause failovers. To avoid that, "
          "send to any node:\n\n    CONFIG SET " +
          joined(plan.redis.lazy_free_off, " yes\n    CONFIG SET ") + " yes\n");
    }
  } else {
    std::fprintf(
        stderr,
        "azimuth: %s\nIts files stay. To find the cause: azimuth doctor --config %s\n"
        "While the node runs, it goes on trying. To watch it: azimuth status --config %s\n",
        status.error().message.c_str(), file.c_str(), file.c_str());
  }
  if (node.is_service()) {
    say("The node runs as azimuth.service, with the settings in " + file + ".");
    return status.ok() && is_finished ? 0 : kExitFault;
  }
  say("The node runs here until Ctrl-C. To start it again: " + by_hand);
  std::optional<int> exit_code;
  while (!exit_code) exit_code = node.wait();
  return *exit_code;
}

std::string join_line(const Token& token, bool as_root) {
  return std::string(as_root ? "sudo " : "") + "azimuth join " + to_text(token);
}

Token given_token(const std::string& argument) {
  const char* const variable = std::getenv("AZIMUTH_TOKEN");
  std::string text = argument.empty() && variable != nullptr ? variable : argument;
  if (text.empty() || text == "-") text = read_secret("Token: ");
  if (text.empty()) {
    throw Mistake("no token: run the line that `azimuth init` or `azimuth token` has printed");
  }
  return must<Mistake>(parse_token(text));
}

// Throws if the new node's name or address clashes with `other`. Reusing a dead node's name
// replaces that node, so it is allowed only with an explicit --name (`named`).
void check_unique(const Plan& plan, const NodeRecord& other, bool named) {
  const bool lives = other.lives();
  if (other.id == plan.id && (lives || !named)) {
    throw Refusal("the cluster has a node called " + plan.id + " already, at " + other.address +
                  ": choose another name with --name NAME" +
                  (lives ? "" : ". That node is down; to replace it, say --name " + plan.id));
  }
  if (lives && other.address == to_string(plan.announced.value_or(plan.advertise))) {
    throw Refusal(other.id + " has the address " + other.address +
                  " already: name this machine's with --advertise HOST");
  }
}

std::optional<SentinelMove> sentinel_move_for(const Options& options, bool founds) {
  const SentinelOptions& given = options.move;
  if (!given.file.empty()) return SentinelMove(options, founds);
  if (given.no_password || !(given.user + given.password_file + given.tls_server_name).empty()) {
    throw Mistake(
        "--sentinel-user, --sentinel-password-file, --tls-server-name and --no-password need "
        "--sentinel-conf FILE");
  }
  return std::nullopt;
}

}  // namespace

// --- the commands --------------------------------------------------------------------------------

int run_init(const Options& given) {
  const Home home = find_home(given.folder);
  check_vacant(home);
  check_production(given, home);
  const std::optional<SentinelMove> move = sentinel_move_for(given, true);
  const Options& options = move ? move->options() : given;
  Plan plan = plan_for(options, home, likely_address());
  plan.cluster = options.cluster;
  plan.founds = true;
  plan.initial_durability = options.durability;
  std::ranges::copy(random_bytes(SecretKey::kBytes), plan.key.data());
  plan.sentinel = sentinel_in(options.sentinel);
  if (!options.from.empty()) plan.source = source_named(options.from, options.redis);
  plan.redis = plan.source ? choose_copying_redis(options.redis, *plan.source)
                           : choose_first_redis(options.redis);
  if (plan.sentinel.port != 0 && !plan.redis.closed) {
    throw Refusal(
        "Redis has no password, so azimuth would serve only this machine's clients, and not the "
        "Sentinels' other ones: give Redis a password, or use --sentinel-conf FILE");
  }
  if (move) move->adapt(plan);
  plan_production(options.production, home, plan);
  const Settings settings = complete(plan);
  if (!options.no_start) check_dial_at_primary(plan.redis, options.force);
  if (move) move->check(plan, settings, home);
  const Token token = must(token_of(settings, plan.key));
  if (plan.source) plan.model = source_model(*plan.source, settings);
  return carry_out(options, home, plan, [&](const Json& status) {
    if (plan.source) {
      say(plan.id + " copies from " + to_string(plan.source->addresses.front()) +
          " and forwards its clients there. Point the applications at it, and then run:\n\n    " +
          (home.is_system ? "sudo " : "") +
          "azimuth takeover\n\nMore members can join after that.");
    } else if (!status.is_null()) {
      say(plan.id + " is the primary of the new cluster " + plan.cluster + ".");
    }
    say("Other machines must reach it at " + to_string(plan.advertise) +
        ", by TCP and UDP. On each of them, run:\n\n    " + join_line(token, home.is_system) +
        (move ? move->join_options() : "") + production_join_options(options.production) +
        "\n\nKeep that line secret. `azimuth token` prints one that names the later members too.");
  });
}

int run_join(const Options& given) {
  const Token token = given_token(given.token);
  const Home home = find_home(given.folder);
  check_vacant(home);
  check_production(given, home);
  const std::optional<SentinelMove> move = sentinel_move_for(given, false);
  const Options& options = move ? move->options() : given;
  const Survey survey = survey_cluster(token);
  const Endpoint contact = parse_endpoint(survey.nodes.front().address).value_or(survey.answered);
  Plan plan = plan_for(options, home, address_towards(contact));
  check_family(plan, contact);
  plan.cluster = token.cluster;
  plan.key = token.key;
  plan.links = token.links;
  plan.seeds = {survey.answered};
  std::vector<std::string> replids;
  for (const NodeRecord& node : survey.nodes) {
    check_unique(plan, node, !options.name.empty());
    if (!node.has_state || node.id == plan.id) continue;
    replids.push_back(node.replid);
    const Endpoint seed = parse_endpoint(node.address).value_or(survey.answered);
    plan.seed_of[node.id] = seed;
    if (plan.seeds.size() < kSeedsMax) add_once(plan.seeds, seed);
  }
  const CopiedMember model = fetch_member(token, survey, given_password(options.redis));
  const std::vector<std::string> remarks =
      copy_here(plan, model,
                {address_towards(contact), options.base_port != kUsualBasePort, move.has_value(),
                 has_service(home)});
  const bool is_exposed = !std::ranges::all_of(plan.listeners, is_loopback, &Listener::address);
  plan.redis = choose_next_redis(options.redis, {model.answer.username, model.answer.password},
                                 is_exposed, replids);
  adopt_certificate(options.production.tls, home, plan);
  plan.model = primary_model(survey, plan.redis.login, options.force);
  if (move) {
    move->adapt(plan);
    move->check(plan, complete(plan), home);
  } else if (plan.listeners.size() == 1 && plan.listeners.front().lines.empty() &&
             plan.listeners.front().address.kind == Endpoint::Kind::kTcp) {
    // This is the client port that `init` writes, so it gets the same comment and advice.
    plan.clients = std::exchange(plan.listeners, {}).front().address;
  }
  std::ranges::for_each(remarks, say);
  return carry_out(options, home, plan, [&](const Json& status) {
    if (status.is_null()) return;
    const Json& cluster = member(status, "cluster");
    say(plan.id + " is a member of the cluster " + plan.cluster + ", in sync with the primary " +
        text_of(status, "primary") + ". Voters: " + names_of(cluster, "voters") + ".");
    if (member(cluster, "voters").size() < 3) say("It takes three to survive the loss of one.");
    if (model.answer.configured) {
      say(std::string("To give its Redis the primary's users and settings: ") +
          (home.is_system ? "sudo " : "") + "azimuth align");
    }
  });
}

int run_token(const Options& options) {
  const bool is_found = options.config_file.empty();
  const std::string file =
      is_found ? find_home(options.folder).paths.settings() : options.config_file;
  const Result<std::string> text = read_settings_file(file);
  if (!text.ok()) {
    throw Refusal(text.error().message + "; run this on a member, as the user who set it up " +
                  "(with sudo?), or name its settings with --config FILE");
  }
  SettingsResult result = parse_settings(*text, file, options.overrides, host_name(), std::getenv);
  read_password_file(result);
  if (!result.ok()) throw Mistake(to_string(result.errors.front()));
  const auto& cluster = result.settings.cluster;
  const SecretKey key = cluster ? must(read_cluster_key(cluster->key_file))[0].root : SecretKey();
  const Token alone = must(token_of(result.settings, key));
  const Endpoint local = reached_locally(result.settings.peer->address);
  const joining::Answer in_force = fetch_in_force(alone, local);
  Token token = *token_of(result.settings, key, living_members(alone, local), in_force.values);
  token.edit = edit_in(result.settings, in_force);
  say(join_line(token, file == "/etc/azimuth/azimuth.toml"));
  return 0;
}

}  // namespace azimuth::setup
