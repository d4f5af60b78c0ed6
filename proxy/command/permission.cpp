#include "proxy/command/permission.h"

#include "conf/key_patterns.h"
#include "conf/letters.h"
#include "proxy/command/handlers.h"
#include "session/hello.h"
#include "session/own_command.h"
#include "session/permission.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// The most unknown command names that are cached for each login (Identity).
constexpr size_t kCommandNamesMax = 1024;
constexpr size_t kCommandNameBytesMax = 1024;
// How long a failed lookup of a command name is cached. The cached failure expires because Redis
// may have been busy, or the right to COMMAND INFO may have been granted since.
constexpr uint64_t kUnnamedMs = 10'000;

// Returns the shared connection on which azimuth checks the rights of the client's user. That
// connection selects no database. It is usable even if there is no primary, or if the client is
// subscribed or inside MULTI.
Upstream& asker(Worker& worker, Client& client) {
  return worker.backend().pool().shared(*client.identity, Role::kAuth);
}

// Returns true if the server is new enough for FAILOVER. RESET came in the same release, so it
// reveals the version even if FAILOVER was renamed.
bool has_failover(const Worker& worker) {
  const ExtraCommands* const server = worker.extra_commands();
  return server == nullptr || server->lists(CommandId::kFailover) ||
         server->lists(CommandId::kReset);
}

// Returns the error for a permission check that Redis neither allowed nor denied, because the
// command used for the check is renamed or missing.
std::string not_permitted(std::string_view reply) {
  return error_line("-NOPERM azimuth: Redis has not said that this user may do this, but: " +
                    std::string(reply.substr(0, reply.find('\r'))) +
                    ". Whoever reaches the admin listener may");
}

// Returns true if the primary's node carries out this AZIMUTH command. That excludes ELECT and
// REGION LOST, because they are meant for a cluster that has no primary.
bool is_for_primary(Args args) {
  return is_any_word(args[1], {"switchover", "member"}) ||
         (same_word(args[1], "region") && !same_word(args[2], "lost"));
}

void on_permission(Worker& worker, Client& client, Args args, const std::string& reply) {
  const bool about_azimuth = same_word(args[0], "azimuth");
  if (says_yes(args, reply)) {
    // While there is no primary, the permission comes from the local Redis, and covers only actions
    // of this node. If the primary's node has to carry out the command, repeat the check on a
    // connection to the primary.
    if (about_azimuth && worker.backend().topology().vacant() && is_for_primary(args)) {
      const auto then = [&worker, &client,
                         words = std::vector(args.begin(), args.end())](const std::string& second) {
        on_permission(worker, client, words, second);
      };
      return inquire(worker, client, worker.backend().pool().shared(*client.identity, Role::kReads),
                     CommandId::kAzimuth,
                     encode_request(question_for(args, has_failover(worker)).words), then);
    }
    return about_azimuth ? perform_azimuth(worker, client, args, reply)
                         : perform_client(worker, client, args);
  }
  // Relay Redis's error. A malformed KILL gets azimuth's parse error instead, because the
  // permission check used different arguments.
  if (same_word(args[1], "kill") && reply.starts_with("-ERR ")) {
    const auto filter = parse_client_kill(args);
    if (!filter) return answer(worker, client, filter.error().message);
  }
  const bool says_no = reply.starts_with('-') && !(about_azimuth && reply.starts_with("-ERR "));
  answer(worker, client, says_no ? reply : not_permitted(reply));
}

// --- a command under another name --------------------------------------------------------------

// Parses `info`, the reply to COMMAND INFO `name`, which shows a renamed command's original name.
// Returns the command's row in the command table, or a null pointer if Redis has no such command.
// Returns nullopt if the reply does not identify the command.
std::optional<const CommandRow*> real_row_in(std::string_view info, const std::string& name) {
  ReplyReader reader(info);
  ReplyElement list, command, original;
  if (!reader.read(list, command) || !list.is_aggregate()) return std::nullopt;
  // Redis has no such command, so forwarding it is safe.
  if (!command.is_aggregate() || command.null || !reader.next(original)) return nullptr;
  const std::string real = lower_case(original.text);
  const CommandRow* const row =
      real != name ? find_command(real) : &unlisted_row(is_familiar(name));
  // The command is renamed, and azimuth does not know its original name either.
  if (row == nullptr) return std::nullopt;
  return row;
}

// Looks up the command `name` at Redis, and caches the result in the client's identity. Returns
// false while the client waits.
bool learn_name_or_wait(Worker& worker, Client& client, const std::string& name) {
  Identity& user = *client.identity;
  const std::string question = own_request({"COMMAND", "INFO", name});
  const std::string* const info =
      heard_by_either_or_wait(worker, client, CommandId::kCommandInfo, question);
  if (info == nullptr) return false;
  if (info->starts_with('-')) {
    // COMMAND INFO was refused, so the unknown command could be a renamed DEBUG. Send DEBUG without
    // arguments to see whether it still exists under its own name. Redis checks the number of
    // arguments first, so this probe needs no right and never gets -BUSY.
    const std::string* const debug =
        heard_or_wait(worker, client, user, CommandId::kDebug, "*1\r\n$5\r\nDEBUG\r\n");
    if (debug == nullptr) return false;
    user.debug_hidden = !debug->starts_with("-ERR wrong number of arguments");
  }
  const std::optional<const CommandRow*> real_row = real_row_in(*info, name);
  if (user.names.size() >= kCommandNamesMax) user.names.clear();
  user.names.emplace(name, real_row);
  if (!real_row) user.unnamed_until_ms = worker.now_ms() + kUnnamedMs;
  return true;
}

// --- a transaction that logs in ----------------------------------------------------------------

// Updates the client's user after a transaction that contained a login. `args` is the last AUTH or
// HELLO in the transaction, and `reply` is Redis's reply to the ACL WHOAMI that followed EXEC.
void adopt_user(Worker& worker, Client& client, Args args, const std::string& reply) {
  ReplyElement user;
  if (!ReplyReader(reply).next(user) || user.is_error()) user.text = {};
  if (!user.text.empty() && user.text == client.identity->user) return;
  const HelloRequest hello = same_word(args[0], "hello") ? parse_hello(args) : HelloRequest();
  const HelloStep* const login = hello.auth();
  const std::string_view name = login != nullptr   ? login->user
                                : args.size() == 3 ? args[1]
                                                   : std::string_view("default");
  if (!user.text.empty() && user.text == name) {
    return log_in(worker, client, name, login != nullptr ? login->password : args.back());
  }
  // Azimuth has not seen this user's password, so only the client's dedicated connection can act as
  // the user.
  if (!user.text.empty()) return lose_name(client);
  worker.clients().close_when_flushed(client);
}

// --- commands that Redis allows only to local clients ------------------------------------------

// True if Redis would call the client local: it connects from the primary's own machine.
bool is_local(Worker& worker, const Client& client) {
  const std::string peer = client.wire.peer_text();
  const std::string_view host = std::string_view(peer).substr(0, peer.rfind(':'));
  return worker.backend().target().kind == TargetKind::kNear &&
         (host == "127.0.0.1" || host == "::1" || host == "[::1]" || host.starts_with('/'));
}

// Returns the name of the Redis setting that must allow this request for a remote client, or empty
// if none applies. `row` is null for a command that azimuth does not know.
std::string_view kept_by(Worker& worker, const Client& client, const CommandRow* row,
                         const Request& request) {
  std::string_view setting;
  if (row != nullptr && is_local_only(*row)) {
    setting = local_only_setting(row->name, all_args(request));
  } else if (row == nullptr && is_unnamed(client, request.args()[0])) {
    setting = local_only_setting_of_unnamed(all_args(request), client.identity->debug_hidden);
  }
  return setting.empty() || is_local(worker, client) ? std::string_view() : setting;
}

// Does the work of heard_or_wait(). Without `who`, it asks on a connection for logins.
const std::string* recall_or_ask(Worker& worker, Client& client, Identity* who, Role role,
                                 CommandId counted_as, const std::string& bytes) {
  ClientExtra& extra = client.extra();
  const uint32_t request = client.totals[static_cast<size_t>(Total::kCommands)];
  if (std::exchange(extra.heard_for, request) != request) extra.heard.clear();
  const std::pair<const Identity*, std::string> question(who, bytes);
  if (const auto found = extra.heard.find(question); found != extra.heard.end())
    return &found->second;
  if (!drained_or_wait(client)) return nullptr;
  Pool& pool = worker.backend().pool();
  inquire(worker, client, who != nullptr ? pool.shared(*who, role) : pool.login_judge(), counted_as,
          bytes, [&worker, &client, question](const std::string& reply) {
            client.extra().heard.emplace(question, reply);
            worker.parking().wake(client, Wait::kNone);
          });
  return nullptr;
}

}  // namespace

void inquire(Worker& worker, Client& client, Upstream& upstream, CommandId counted_as,
             std::string_view bytes, Continuation then, bool dry_run) {
  const CommandRow& row = command_row(counted_as);
  worker.record_command(&row, CommandRoute::kLocal);
  Entry entry = entry_for(client, &row);
  entry.repeatable = true;
  entry.write = entry.bound = false;
  entry.dry_run = dry_run;
  await_reply(client, upstream, entry, bytes, std::move(then));
}

const std::string* heard_or_wait(Worker& worker, Client& client, Identity& who,
                                 CommandId counted_as, const std::string& bytes, Role role) {
  return recall_or_ask(worker, client, &who, role, counted_as, bytes);
}

const std::string* login_heard_or_wait(Worker& worker, Client& client, const std::string& login) {
  return recall_or_ask(worker, client, nullptr, Role::kAuth, CommandId::kHello, login);
}

const std::string* heard_by_either_or_wait(Worker& worker, Client& client, CommandId counted_as,
                                           const std::string& bytes) {
  const std::string* const own =
      heard_or_wait(worker, client, worker.backend().pool().own_identity(), counted_as, bytes);
  if (own == nullptr || !own->starts_with('-')) return own;
  return heard_or_wait(worker, client, *client.identity, counted_as, bytes);
}

Step ask_permission(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (!drained_or_wait(client)) return Step::kWait;
  const std::vector<std::string_view> args = keep(client, request.bytes);
  const AclQuestion question = question_for(args, has_failover(worker));
  const std::string bytes = encode_request(question.words);
  const auto then = [&worker, &client, args](const std::string& reply) {
    on_permission(worker, client, args, reply);
  };
  if (row.handling == Handling::kClient) {
    const bool changes = is_any(row, CommandId::kClientReply, CommandId::kClientSetname);
    return ask_redis(worker, client, &row, bytes, then,
                     changes ? Topic::kSessionChange : Topic::kAwaited);
  }
  // If azimuth does not know the client's user, the check must run on the client's dedicated
  // connection.
  const bool own = client.nameless && client.pinned();
  Upstream& asked = own ? *client.dedicated : asker(worker, client);
  if (own) client.dedicated->prove_in_step();
  inquire(worker, client, asked, CommandId::kAzimuth, bytes, then, question.queued);
  return Step::kDone;
}

bool user_exists_or_wait(Worker& worker, Client& client) {
  if (!worker.backend().sparing() || !client.identity->logged_in ||
      worker.now_ms() - client.identity->existed_ms <= kAnswerMsMax) {
    return true;
  }
  inquire(worker, client, asker(worker, client), CommandId::kHello, own_request({"HELLO", "2"}),
          [&worker, &client](const std::string& reply) {
            if (reply.starts_with('-')) {
              answer(worker, client, reply);
              return worker.clients().close_when_flushed(client);
            }
            client.identity->existed_ms = worker.now_ms();
            worker.parking().wake(client, Wait::kNone);  // the request is dispatched again
          });
  return false;
}

// The caller refuses a name that cannot be identified, because the command that Redis would run
// might be forbidden, or might change the state of a shared connection.
bool hides_a_name(Args args, const CommandRow* row) {
  const auto holds_nul = [](std::string_view name) {
    return until_nul(name).size() != name.size();
  };
  if (row == nullptr) return holds_nul(args[0]) || args[0].size() > kCommandNameBytesMax;
  return row->has_subcommands && args.size() > 1 && holds_nul(args[1]);
}

bool find_real_name(Worker& worker, Client& client, Args args, const CommandRow*& row) {
  const std::string name = lower_case(until_nul(args[0]).substr(0, kCommandNameBytesMax));
  auto& names = client.identity->names;
  if (uint64_t& until = client.identity->unnamed_until_ms; until != 0 && worker.now_ms() > until) {
    std::erase_if(names, [](const auto& each) { return !each.second; });
    until = 0;
  }
  auto found = names.find(name);
  if (found == names.end()) {
    if (!learn_name_or_wait(worker, client, name)) return false;
    found = names.find(name);
  }
  if (!found->second || *found->second == nullptr) return true;
  row = *found->second;
  if (has_flag(*row, kExtra)) return true;
  std::vector<std::string_view> real(args.begin(), args.end());
  real[0] = (*found->second)->name;
  row = resolve(real, worker.extra_commands());
  return true;
}

bool is_unnamed(const Client& client, std::string_view name) {
  const auto& names = client.identity->names;
  const auto found = names.find(lower_case(until_nul(name).substr(0, kCommandNameBytesMax)));
  return found == names.end() || !found->second;
}

Step forward_unnamed(Worker& worker, Client& client, const Request& request) {
  if (const std::optional<Step> step = keep_local(worker, client, request, nullptr)) return *step;
  if (!own_connection(worker, client)) return Step::kWait;
  lose_name(client);
  client.dedicated->distrust();
  return forward_plain(worker, client, request, nullptr);
}

bool keeps_apart(const Worker& worker, const CommandRow& row, std::string_view name) {
  return has_flag(row, kUnfamiliar) &&
         !selects(worker.settings().limits.shared_commands, lower_case(name));
}

void keep_connection(Client& client) {
  client.keep_dedicated = client.keep_dedicated || !client.translated;
  client.dedicated->taint();
}

bool is_role_at_one_of_several(const Settings& settings, const CommandRow& row) {
  return is_any(row, CommandId::kAclSetrole, CommandId::kAclDelrole) &&
         (settings.cluster || settings.follow || settings.shards);
}

bool is_local_only(const CommandRow& row) {
  using enum CommandId;
  return is_any(row, kDebug, kConfigSet, kModuleLoad, kModuleLoadex, kModuleUnload);
}

bool may_stream_unnamed(const Client& client, Args beginning) {
  return beginning.size() > 1 && !same_word(beginning[1], "set") &&
         local_only_setting_of_unnamed(beginning, client.identity->debug_hidden).empty();
}

std::optional<Step> keep_local(Worker& worker, Client& client, const Request& request,
                               const CommandRow* row) {
  const std::string_view setting = kept_by(worker, client, row, request);
  if (setting.empty()) return std::nullopt;
  const std::string* const value =
      heard_or_wait(worker, client, *client.identity, CommandId::kConfigGet,
                    encode_request(std::vector<std::string_view>{"CONFIG", "GET", setting}));
  if (value == nullptr) return Step::kWait;
  if (is_same_for_all(*value)) return std::nullopt;
  if (client.transaction.open()) return poison(client);
  const char* const advice = row != nullptr
                                 ? ""
                                 : ". If it is no renamed DEBUG, MODULE or CONFIG, allow "
                                   "COMMAND INFO to this user or to azimuth's login";
  return answer_in_turn(
      worker, client,
      error_line(
          "azimuth: this is for clients of the primary's own machine, unless its Redis has " +
          std::string(setting) + " yes and this user may read that" + advice));
}

bool may_forge(const CommandRow& row, Args args) {
  const auto odd = [](std::string_view script) {
    return script.starts_with("#!") &&
           script.substr(0, script.find('\n')).find_first_of("\"'") != std::string_view::npos;
  };
  // These two commands are always suspect. For FUNCTION LOAD, a compile error can echo any part of
  // the library. For FUNCTION RESTORE, the code is packed in a dump, where it cannot be inspected.
  if (is_any(row, CommandId::kFunctionLoad, CommandId::kFunctionRestore)) return true;
  if (is(row, CommandId::kFunctionList)) return args.size() > 2;
  if (is(row, CommandId::kScriptLoad)) return args.size() > 2 && odd(args[2]);
  const bool evaluates = is_any(row, CommandId::kEval, CommandId::kEvalRo);
  return evaluates && args.size() > 1 && odd(args[1]);
}

void ask_who(Worker& worker, Client& client) {
  const std::string login = std::exchange(client.extra().login_in_multi, {});
  if (login.empty()) return;
  client.dedicated->prove_in_step();
  inquire(worker, client, *client.dedicated, CommandId::kAclWhoami,
          "*2\r\n$3\r\nACL\r\n$6\r\nWHOAMI\r\n",
          [&worker, &client, args = keep(client, login)](const std::string& reply) {
            adopt_user(worker, client, args, reply);
          });
}

}  // namespace azimuth
