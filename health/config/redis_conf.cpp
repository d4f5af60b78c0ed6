// Builds the configuration file of a redis-server that azimuth runs as a child process.
#include "health/config/redis_conf.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "conf/key_patterns.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "health/config/change.h"
#include "health/config/user_rules.h"
#include "health/redis/lazy_free.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// The directives that azimuth always controls: where Redis listens, and how it runs as a child
// process.
constexpr std::string_view kSupervisorsDirectives[] = {
    "port",      "tls-port",   "bind",    "unixsocket",     "unixsocketperm",
    "daemonize", "supervised", "pidfile", "cluster-enabled"};
constexpr std::string_view kMembersDirectives[] = {
    "replicaof",       "slaveof",          "masterauth",          "masteruser",
    "primaryauth",     "primaryuser",      "min-replicas-*",      "min-slaves-*",
    "tls-replication", "slave-announce-*", "replica-announce-ip", "replica-announce-port",
    "repl-compression"};
// The default `maxmemory`, as a share of the memory limit. The remainder is for azimuth, Redis's
// buffers, and copy-on-write during a save.
constexpr std::uint64_t kMaxmemoryPercent = 60;
// The default `maxmemory`, as a share of the memory limit, for a Redis with an eviction policy.
// Such a Redis keeps taking writes when it is full, so copy-on-write during a save can double its
// memory.
constexpr std::uint64_t kEvictingMaxmemoryPercent = 40;
constexpr int kIncludeDepthMax = 8;
// The first line of a file that an earlier azimuth release wrote. Those releases wrote `user` lines
// with quoting, whereas Redis writes them without. So parse_conf() unquotes a line that begins with
// `user "` only in a file with this header.
constexpr std::string_view kEarlierHead = "# Written by azimuth at each start,";

bool sets_user(const Directive& line) { return line[0] == "user" && line.size() > 1; }

bool is_azimuths(const Directive& line, bool member) {
  const auto matches = [&](std::string_view each) { return matches_pattern(each, line[0]); };
  return std::ranges::any_of(kSupervisorsDirectives, matches) ||
         (member && std::ranges::any_of(kMembersDirectives, matches)) ||
         (sets_user(line) && line[1] == kSupervisorUser);
}

bool is_ignored(const Directive& line, const RedisPlan& plan) {
  return is_azimuths(line, plan.member) ||
         (line[0] == "requirepass" && !plan.redis.password.empty());
}

// Whether `azimuth wrap` (stand_in.h) applies this directive to azimuth's own listeners, instead of
// passing it to Redis.
bool becomes_listener(std::string_view directive) {
  return directive == "port" || directive == "tls-port" || directive == "bind" ||
         directive.starts_with("unixsocket");
}

// Returns what a line configures: the directive's name, or "user NAME". Lines with the same subject
// replace each other.
std::string subject_of(const Directive& line) {
  return sets_user(line) ? "user " + line[1] : line[0];
}

std::map<std::string, RedisConf> by_subject(const RedisConf& conf) {
  std::map<std::string, RedisConf> lines;
  for (const Directive& line : conf) lines[subject_of(line)].push_back(line);
  return lines;
}

bool is_replicaof(const Directive& line) { return line[0] == "replicaof" || line[0] == "slaveof"; }

bool is_default_user(const Directive& line) { return subject_of(line) == "user default"; }

// The configuration of the user `default`, split into its password and its other rules. A `user
// default` line overrides `requirepass`, so azimuth must put the password into that line too.
struct DefaultUser {
  Directive rules;  // the `user default` line without `password`; empty if there is no such line
  // The ACL rules that replace all of the user's passwords. Empty if the passwords are part of
  // `rules`.
  Directive password;

  static Directive password_rules(const std::string& password) {
    return password.empty() ? Directive{"nopass"} : Directive{"resetpass", ">" + password};
  }

  static DefaultUser in(const RedisConf& conf) {
    const auto line = std::ranges::find_if(conf, is_default_user);
    if (line == conf.end()) return {{}, password_rules(value_in(conf, "requirepass"))};
    auto cut = line->end();
    if (cut[-2] == "resetpass" && cut[-1].starts_with('>')) cut -= 2;
    return {{line->begin(), cut}, {cut, line->end()}};
  }
};

void set_default_password(RedisConf& conf, const Directive& password) {
  const auto line = std::ranges::find_if(conf, is_default_user);
  if (line == conf.end()) return;
  *line = DefaultUser::in(conf).rules;
  line->insert(line->end(), password.begin(), password.end());
}

// Whether the user `default` gets the password from azimuth's setting redis.password. The only
// exception is when azimuth logs in as another user and `default` already has a password.
bool takes_password(const RedisConf& users, const RedisSettings& redis) {
  return !redis.password.empty() &&
         (redis.username.empty() || redis.username == "default" || !has_default_password(users));
}

Outcome check_renames(const RedisConf& conf) {
  for (const Directive& line : conf) {
    if (line[0] != "rename-command" || line.size() < 2) continue;
    if (const std::string name = lower_case(line[1]); name == "config" || name == "info") {
      return system_fault("azimuth needs " + line[1] + " to keep Redis's data safe: remove its " +
                          "rename-command, and give your users the ACL rule -" + name);
    }
  }
  return Done{};
}

// Copies `conf` to `out`, expanding `include` and `aclfile`. The aclfile is inlined because Redis
// would otherwise refuse `user` lines and ignore `requirepass`.
Outcome flatten(const RedisConf& conf, const ReadFiles& read, int depth, RedisConf& out) {
  for (const Directive& line : conf) {
    if (line.size() != 2 || (line[0] != "include" && line[0] != "aclfile")) {
      out.push_back(line);
      continue;
    }
    if (line[1].empty()) continue;
    if (depth > kIncludeDepthMax)
      return system_fault(azimuth::printable(line[1]) + " includes itself");
    // Redis changes its directory as soon as it reads `dir`. So look for a relative file in that
    // directory first.
    const bool in_dir = !line[1].starts_with('/') && !value_in(out, "dir").empty();
    Result<std::string> text = in_dir ? read(value_in(out, "dir") + "/" + line[1]) : std::string();
    if (!text.ok() || text->empty()) text = read(line[1]);
    if (!text.ok()) return text.error();
    const Result<RedisConf> inner = parse_conf(*text, line[1], line[0] == "aclfile");
    if (!inner.ok()) return inner.error();
    if (Outcome done = flatten(*inner, read, depth + 1, out); !done.ok()) return done;
  }
  return Done{};
}

bool names_server(std::string_view word) {
  return word.ends_with("-server") && !word.starts_with('-');
}

// Whether the option `line` still awaits its value. If so, the next word is that value, even if it
// begins with `--` (as in Redis 7.0.1 and later). The result is always false for an option that
// azimuth drops, such as `--port`. Otherwise `--port --requirepass` would count as one option, and
// be dropped as a whole.
bool awaits_value(const Directive& line) {
  return line.size() == 1 && line[0] != "save" && line[0] != "sentinel" && !is_replicaof(line) &&
         !is_azimuths(line, false);
}

std::string conf_word(const std::string& word) {
  const auto plain = [](char c) {
    return c > ' ' && c < 127 && c != '"' && c != '\'' && c != '\\';
  };
  if (!word.empty() && std::ranges::all_of(word, plain)) return word;
  std::string text = "\"";
  for (const char c : word) {
    text += plain(c) || c == ' ' ? std::string{c} : "\\x" + to_hex({&c, 1});
  }
  return text + '"';
}

RedisConf default_directives(const RedisConf& users, const RedisPlan& plan) {
  const std::map<std::string, RedisConf> given = by_subject(users);
  const bool saves = has_save_points(users);
  RedisConf conf;
  const auto offer = [&](Directive line) {
    if (!given.contains(subject_of(line))) conf.push_back(std::move(line));
  };
  // Turn the AOF on by default, with two exceptions. Under `azimuth wrap` (as_stock), the AOF would
  // go stale whenever Redis runs without azimuth. With `save ""`, Redis is usually just a cache.
  if (!plan.as_stock() && saves) offer({"appendonly", "yes"});
  offer({"save", "3600", "1"});
  if (plan.as_stock()) {
    offer({"save", "300", "100"});
    offer({"save", "60", "10000"});
    // Announce the port on which azimuth listens for this server. Redis itself runs with `port 0`,
    // and as a replica it would otherwise announce port 0 to its primary and the Sentinels.
    const std::string port = value_in(users, "port", "6379");
    offer({"replica-announce-port", port == "0" ? value_in(users, "tls-port", "0") : port});
    // Priority 0 stops Sentinels from promoting this server: azimuth would refuse their REPLICAOF.
    offer({"replica-priority", "0"});
  }
  if (plan.member) {
    for (const std::string_view name : kLazyFreeSettings) offer({std::string(name), "yes"});
  }
  if (plan.memory_bytes != 0) {
    const bool forks = plan.member || keeps_data(has_aof(users), saves);
    const bool evicts =
        lower_case(value_in(users, "maxmemory-policy", "noeviction")) != "noeviction";
    const std::uint64_t percent = forks && evicts ? kEvictingMaxmemoryPercent : kMaxmemoryPercent;
    offer({"maxmemory", std::to_string(plan.memory_bytes / 100 * percent)});
  }
  const RedisSettings& redis = plan.redis;
  if (!redis.password.empty() && !redis.username.empty() && redis.username != "default") {
    offer({"user", redis.username, "on", ">" + redis.password, "~*", "+@all"});
  }
  return conf;
}

}  // namespace

Result<RedisCommand> read_redis_command(const std::vector<std::string>& words,
                                        const ReadFiles& read) {
  auto next = std::ranges::find_if(words, names_server);
  if (next == words.end()) next = words.begin();
  RedisCommand command{{words.begin(), ++next}, {}};
  RedisConf given;
  if (next != words.end() && !next->starts_with('-')) given.push_back({"include", *next++});
  const auto first_option = static_cast<std::ptrdiff_t>(given.size());
  bool has_input = false;
  for (; next != words.end(); ++next) {
    const bool in_option = std::ssize(given) > first_option;
    // A `-` as first or last argument makes Redis read standard input. Azimuth also accepts `-`
    // between options, since a container's entry point may have appended further options.
    if (*next == "-" && (!in_option || given.back().size() > 1 || next + 1 == words.end())) {
      has_input = true;
    } else if (next->starts_with("--") && !(in_option && awaits_value(given.back()))) {
      const Result<RedisConf> line = parse_conf(next->substr(2), "redis.command", false);
      if (!line.ok()) return line.error();
      if (line->size() != 1) return system_fault("redis.command has a `--` without a name");
      given.push_back(line->front());
    } else if (!in_option) {
      return system_fault("redis.command[" + std::to_string(next - words.begin()) +
                          "] is no option: write the server, then perhaps its file, then options "
                          "such as \"--maxmemory\", \"1gb\"");
    } else {
      given.back().push_back(*next);
    }
  }
  if (has_input) given.insert(given.begin() + first_option, {"include", "/dev/stdin"});
  for (Directive& line : given) {
    if (line == Directive{"save"}) line.emplace_back();
    if (line.size() <= 2) continue;
    // Refuse extra values for an option that azimuth drops. In `--port 6379 redis.conf`, the
    // misplaced file name would be dropped along with the option, and Redis could not report the
    // mistake.
    if (line[0] != "bind" && line[0] != "user" && is_azimuths(line, false)) {
      return system_fault("--" + line[0] + " takes one value: name the server's file first");
    }
    // `--a --b x` is parsed as one line, with `--b` as the value of `--a`. Refuse it if `--a` is an
    // option that azimuth may override, because `--b x` would be dropped along with `--a`.
    if (line[1].starts_with("--") && (is_azimuths(line, true) || line[0] == "requirepass"))
      return system_fault("--" + line[0] + " has no value before the next option");
  }
  if (Outcome done = flatten(given, read, 0, command.conf); !done.ok()) return done.error();
  if (Outcome done = check_renames(command.conf); !done.ok()) return done.error();
  return command;
}

RedisConf planned_conf(const RedisConf& users, const RedisPlan& plan) {
  RedisConf conf = default_directives(users, plan);
  // This line comes first, so that a relative `dir` from the user is resolved against it.
  conf.insert(conf.begin(),
              {"dir", plan.working_directory.empty() ? plan.directory : plan.working_directory});
  for (const Directive& line : users) {
    if (!is_ignored(line, plan)) conf.push_back(line);
  }
  const Endpoint& address = plan.redis.address;
  conf.push_back({"port", std::to_string(address.port)});
  if (address.kind == Endpoint::Kind::kUnix) {
    conf.insert(conf.end(), {{"unixsocket", address.path}, {"unixsocketperm", "600"}});
  } else {
    conf.push_back({"bind", address.host == "localhost" ? "127.0.0.1" : address.host});
  }
  // CONFIG GET reveals `requirepass`. So leave that directive out if azimuth's password belongs to
  // a named user, and `default` is disabled or has a password of its own.
  const auto closes = [](const std::string& rule) {
    return rule == "off" || rule.find_first_of(">#") == 0;
  };
  const bool takes = takes_password(users, plan.redis);
  const auto own = std::ranges::find_if(users, is_default_user);
  const bool needless = !takes && own != users.end() && std::ranges::any_of(*own, closes);
  if (!plan.redis.password.empty() && !needless) {
    conf.push_back({"requirepass", plan.redis.password});
  }
  if (takes) set_default_password(conf, DefaultUser::password_rules(plan.redis.password));
  conf.push_back(plan.member ? Directive{kFenceDirective, kFenceReplicas}
                             : Directive{"user", std::string(kSupervisorUser), "on",
                                         ">" + plan.supervisor_password, "~*", "+@all"});
  return conf;
}

std::vector<std::string> ignored_directives(const RedisConf& users, const RedisPlan& plan) {
  const RedisConf planned = planned_conf(users, plan);
  std::set<std::string> names;
  for (const Directive& line : users) {
    if (!plan.working_directory.empty() && becomes_listener(line[0])) continue;
    if (is_ignored(line, plan) && std::ranges::count(planned, line) == 0) names.insert(line[0]);
  }
  return {names.begin(), names.end()};
}

RedisConf users_as_planned(const RedisConf& planned, const RedisConf& conf, RedisConf described) {
  std::map<std::string, RedisConf> wanted = by_subject(planned), started = by_subject(conf);
  std::erase_if(described, [&](const Directive& line) {
    const std::string user = subject_of(line);
    return line[0] != "user" || (wanted[user].empty() && !is_default_user(line)) ||
           wanted[user] != started[user];
  });
  return described;
}

RedisConf with_kept_changes(const RedisConf& planned, const RedisConf& before,
                            const RedisConf& left, const RedisConf& unchanged) {
  if (before.empty() || left.empty()) return planned;
  std::map<std::string, RedisConf> as_given = by_subject(unchanged), found = by_subject(left);
  // `as_given` holds the users that no client has changed, which get their original lines back. But
  // if acl-pubsub-default has changed, those lines would grant other channels than before. So keep
  // Redis's rewritten lines for all users then.
  if (value_in(left, "acl-pubsub-default") != value_in(before, "acl-pubsub-default")) as_given = {};
  // If `requirepass` was changed at run time, only the rewritten `user default` line is accurate.
  if (value_in(left, "requirepass") != value_in(before, "requirepass"))
    as_given.erase("user default");
  std::erase_if(as_given, [&](const auto& user) { return found[user.first] != user.second; });
  const bool member = has_fence(planned) || has_fence(before);
  std::map<std::string, RedisConf> now = by_subject(planned), then = by_subject(before);
  const DefaultUser user = DefaultUser::in(planned), user_then = DefaultUser::in(before);
  const bool new_password = user.password != user_then.password;
  const bool user_edited = user.rules != user_then.rules || (new_password && user.password.empty());
  const auto is_kept = [&](const Directive& line) {
    if (line[0] == "dir" || is_azimuths(line, member)) return false;
    if (as_given.contains(subject_of(line))) return false;
    if (is_default_user(line)) return !user_edited;
    if (line[0] == "requirepass" && user_edited) return false;
    return now[subject_of(line)] == then[subject_of(line)];
  };
  RedisConf conf = now["dir"];
  // Drop a `replicaof` that CONFIG REWRITE has saved. Replication may have been stopped since, and
  // resuming it would wipe the data. The user's own `replicaof` applies until a rewrite removes it.
  for (const Directive& line : left) {
    if (is_kept(line) && !is_replicaof(line)) conf.push_back(line);
  }
  if (new_password) set_default_password(conf, user.password);
  const bool follows = std::ranges::any_of(left, is_replicaof);
  for (const Directive& line : planned) {
    if (is_replicaof(line) ? follows || !is_kept(line) : line[0] != "dir" && !is_kept(line)) {
      conf.push_back(line);
    }
  }
  return conf;
}

std::set<std::string> added_directives(const RedisConf& users, const RedisConf& before) {
  std::set<std::string> names;
  if (before.empty()) return names;
  for (const Directive& line : users) names.insert(line[0]);
  for (const Directive& line : before) names.erase(line[0]);
  return names;
}

RedisConf conf_after_leave(RedisConf conf, const config::Record& record,
                           const config::Memory& memory) {
  if (!has_fence(conf)) return conf;
  std::vector<std::string> users;
  for (const Directive& line : conf) {
    if (sets_user(line) && !record.find({config::Kind::kUser, line[1]})) users.push_back(line[1]);
  }
  users = config::forgotten_among(record.text_of({config::Kind::kForgotten, {}}), users, {});
  std::set<std::string> outdated(users.begin(), users.end());
  RedisConf recorded;
  for (const auto& [name, item] : record.items()) {
    const config::Memory::Entry entry = memory.get(name);
    if (name.kind != config::Kind::kUser || (entry.kept && entry.applied == item.ordered)) continue;
    outdated.insert(name.text);
    if (!item.value) continue;
    Directive& line = recorded.emplace_back(config::rules_for(*item.value, memory.version()));
    line.insert(line.begin(), {"user", name.text, "reset"});
  }
  std::erase_if(conf, [&](const Directive& line) {
    return is_replicaof(line) || (sets_user(line) && outdated.contains(line[1]));
  });
  conf.insert(conf.end(), recorded.begin(), recorded.end());
  return conf;
}

// Redis's log names the faulty rule only for an unknown command. For other errors, only the line
// number is reliable.
std::vector<DroppedRule> drop_refused_rule(RedisConf& conf, const RedisConf& planned,
                                           std::string_view log) {
  const auto says = [&](const std::string& text) { return log.find(text) != log.npos; };
  const bool malformed = says("Error in user declaration");
  std::vector<DroppedRule> dropped;
  Directive* faulty = nullptr;
  for (Directive& line : conf) {
    if (!sets_user(line) || std::ranges::count(planned, line) != 0) continue;
    if (says("at line " + std::to_string(&line - conf.data() + 2) + ">")) faulty = &line;
    for (auto rule = line.begin() + 2, end = rule; rule != line.end(); rule = end) {
      for (++end;
           !malformed && rule->starts_with('(') && !end[-1].ends_with(')') && end != line.end();)
        ++end;
      const std::string text = joined(std::span(rule, end), " ");
      const bool idle = text == "alldbs" || text == "-post" || text == "-host:" ||
                        ((rule[-1] == "~*" || rule[-1] == "(~*") && text.find_first_of("~%") == 0);
      if (malformed ? !idle : !says("ACL rule '" + text + "'")) continue;
      const bool closes = !idle && text.starts_with('-');
      line.erase(rule, end);
      if (closes) line.emplace_back("off");
      dropped.push_back({line[1], text, closes});
      break;
    }
  }
  if (!malformed || !dropped.empty() || faulty == nullptr || faulty->size() <= 3) return dropped;
  *faulty = {"user", (*faulty)[1], "off"};
  return {{(*faulty)[1], "all", true}};
}

std::string why_no_text(std::span<const std::string_view> args) {
  bool in_selector = false;  // inside a selector, Redis itself splits the rules at spaces
  for (const std::string_view rule : args.subspan(3)) {
    in_selector = in_selector || rule.starts_with('(');
    const bool has_blank =
        rule.find_first_of(in_selector ? "\t\n\v\f\r" : " \t\n\v\f\r") != rule.npos;
    if (has_blank && (in_selector || rule.starts_with('+')) && rule.find('|') != rule.npos) {
      return "a rule holds white space, and would become several in Redis's file";
    }
    in_selector = in_selector && !rule.ends_with(')');
  }
  return {};
}

std::string why_supervised(std::span<const std::string_view> args) {
  for (std::size_t i = 2; i + 1 < args.size(); i += 2) {
    const std::string name = lower_case(until_nul(args[i]));
    if (is_azimuths({name}, false) || name.starts_with("tls-auth-clients")) {
      return name + " is set by azimuth, which runs this Redis";
    }
  }
  return {};
}

std::string value_in(const RedisConf& conf, std::string_view name, std::string_view otherwise) {
  for (const Directive& line : conf) {
    if (line[0] == name && line.size() > 1) otherwise = line[1];
  }
  return std::string(otherwise);
}

bool has_default_password(const RedisConf& conf) {
  const DefaultUser user = DefaultUser::in(conf);
  const auto opens = [](const std::string& rule) { return equal_ignoring_case(rule, "nopass"); };
  return std::ranges::none_of(user.rules, opens) && std::ranges::none_of(user.password, opens);
}

bool has_fence(const RedisConf& conf) { return value_in(conf, kFenceDirective) == kFenceReplicas; }

bool has_aof(const RedisConf& conf) { return lower_case(value_in(conf, "appendonly")) == "yes"; }

bool has_save_points(const RedisConf& conf) { return !value_in(conf, "save", "unset").empty(); }

std::string directive_text(Directive line) {
  if (line[0] == "user") line[0] = "USER";
  return joined(line, " ", conf_word);
}

std::string conf_text(const RedisConf& conf) {
  std::string text =
      "# Azimuth writes this at each start, from redis.command and CONFIG REWRITE.\n";
  for (const Directive& line : conf) text += directive_text(line) + '\n';
  return text;
}

// Redis writes `user` lines without quoting, even if a name or a rule contains a quote character.
// So such lines are simply split at spaces. conf_text() does use quoting, and writes USER in
// capitals so that its lines can be told apart. Redis 6.0 also writes `requirepass` unquoted.
Result<RedisConf> parse_conf(std::string_view text, const std::string& file, bool by_redis) {
  RedisConf conf;
  InlineArgs words;
  const bool is_earlier = text.starts_with(kEarlierHead);
  for (std::size_t number = 1; !text.empty(); ++number) {
    std::string_view line = take_until(text, '\n');
    while (!line.empty() && is_blank(line.front())) line.remove_prefix(1);
    while (!line.empty() && is_blank(line.back())) line.remove_suffix(1);
    if (line.empty() || line.front() == '#') continue;
    const bool splits =
        line.find('\0') == line.npos && split_inline(line, words) && !words.args.empty();
    const bool is_quoted = is_earlier && splits && line.starts_with("user \"");
    if (by_redis && line.starts_with("user ") && !is_quoted) {
      Directive& user = conf.emplace_back(config::split(line, ' '));
      if (line.starts_with("user  on ") || line.starts_with("user  off "))
        user.emplace(user.begin() + 1);
    } else if (by_redis && line.starts_with("requirepass ") && (!splits || words.args.size() > 2)) {
      conf.push_back({"requirepass", std::string(line.substr(line.find(' ') + 1))});
    } else if (splits) {
      conf.emplace_back(words.args.begin(), words.args.end())[0] = lower_case(words.args[0]);
    } else {
      return system_fault(azimuth::printable(file) + ":" + std::to_string(number) +
                          ": unbalanced quotes, or no text");
    }
  }
  return conf;
}

}  // namespace azimuth
