#include "proxy/command/permission.h"

#include "proxy/command/handlers.h"
#include "session/hello.h"
#include "session/own_command.h"
#include "session/permission.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr size_t kCommandNamesMax = 1024;  // unknown names cached for each identity
constexpr size_t kCommandNameBytesMax = 1024;
constexpr uint64_t kUnnamedMs = 10'000;  // Redis may have been busy, or the right granted since

// The user's connection for questions about rights. It works without a primary and while the client
// is subscribed or inside MULTI, and it selects no database.
Upstream& asker(Worker& worker, Client& client) {
  return worker.backend().pool().shared(*client.identity, Role::kAuth);
}

// The same for azimuth's own login, which may have more rights than the user.
Upstream& own_asker(Worker& worker) {
  return worker.backend().pool().shared(worker.backend().pool().own_identity(), Role::kAuth);
}

// Whether the server is new enough for FAILOVER. RESET came in the same release, and shows that
// even if FAILOVER was renamed to hide it.
bool has_failover(const Worker& worker) {
  const ExtraCommands* const server = worker.extra_commands();
  return server == nullptr || server->lists(CommandId::kFailover) ||
         server->lists(CommandId::kReset);
}

// The error for a reply that is neither yes nor no: the command asked is renamed or missing.
std::string not_permitted(std::string_view reply) {
  return error_line("-NOPERM azimuth: Redis has not said that this user may do this, but: " +
                    std::string(reply.substr(0, reply.find('\r'))) +
                    ". Whoever reaches the admin listener may");
}

// Whether the primary's node carries out this AZIMUTH command. ELECT and REGION LOST are for a
// cluster that has no primary.
bool is_for_primary(std::span<const std::string_view> args) {
  return same_word(args[1], "switchover") || same_word(args[1], "member") ||
         (same_word(args[1], "region") && !same_word(args[2], "lost"));
}

void finish_permission(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> owned = take_deferred(client);
  const std::vector<std::string_view> args = views(owned);
  const bool about_azimuth = same_word(args[0], "azimuth");
  if (says_yes(args, reply)) {
    // This node's own Redis has said so, which counts only for what this node does by itself.
    if (about_azimuth && worker.backend().topology().vacant() && is_for_primary(args)) {
      client.extra().deferred = encode_request(args);
      return inquire(worker, client, worker.backend().pool().shared(*client.identity, Role::kReads),
                     command_row(CommandId::kAzimuth),
                     encode_request(question_for(args, has_failover(worker)).words),
                     finish_permission);
    }
    return about_azimuth ? perform_azimuth(worker, client, args, reply)
                         : perform_client(worker, client, args);
  }
  // Pass Redis's error on, except for a malformed KILL, where Redis was asked something else.
  if (same_word(args[1], "kill") && reply.starts_with("-ERR ")) {
    const auto filter = parse_client_kill(args);
    if (!filter) return answer(worker, client, filter.error().message);
  }
  const bool says_no = reply.starts_with('-') && !(about_azimuth && reply.starts_with("-ERR "));
  answer(worker, client, says_no ? reply : not_permitted(reply));
}

void finish_user_exists(Worker& worker, Client& client, const std::string& reply) {
  if (reply.starts_with('-')) {
    answer(worker, client, reply);
    return worker.clients().close_when_flushed(client);
  }
  client.identity->existed_ms = worker.now_ms();
  worker.parking().wake(client, Wait::kNone);  // the command is dispatched again
}

// --- a command under another name --------------------------------------------------------------

void ask_name(Worker& worker, Client& client, Upstream& asked, Continuation then) {
  const std::vector<std::string_view> question = {"COMMAND", "INFO", client.extra().deferred};
  inquire(worker, client, asked, command_row(CommandId::kCommandInfo), own_request(question), then);
}

void remember_name(Worker& worker, Client& client, std::optional<const CommandRow*> real_row) {
  auto& names = client.identity->names;
  if (names.size() >= kCommandNamesMax) names.clear();
  names.insert_or_assign(std::exchange(client.extra().deferred, {}), real_row);
  if (!real_row) client.identity->unnamed_until_ms = worker.now_ms() + kUnnamedMs;
  client.extra().same_for_all.reset();  // it may have been about another setting
  worker.parking().wake(client, Wait::kNone);  // the command is dispatched again
}

// Redis checks the number of arguments first, so a bare DEBUG needs no right and is never BUSY.
void finish_debug(Worker& worker, Client& client, const std::string& reply) {
  client.identity->debug_hidden = !reply.starts_with("-ERR wrong number of arguments");
  remember_name(worker, client, std::nullopt);
}

// COMMAND INFO gives a renamed command's original name.
void finish_name(Worker& worker, Client& client, const std::string& reply) {
  if (reply.starts_with('-')) {
    return inquire(worker, client, asker(worker, client), command_row(CommandId::kDebug),
                   "*1\r\n$5\r\nDEBUG\r\n", finish_debug);
  }
  const std::string& name = client.extra().deferred;
  ReplyReader reader(reply);
  ReplyElement element;
  std::optional<const CommandRow*> real_row;
  if (reader.next(element) && element.is_aggregate() && reader.next(element)) {
    real_row = nullptr;  // no command at all: safe to forward
    if (element.is_aggregate() && !element.null && reader.next(element)) {
      const std::string real = lower_case(element.text);
      real_row = real != name ? find_command(real) : &unlisted_row(is_familiar(name));
      if (*real_row == nullptr) real_row.reset();  // renamed, and the original is unknown, too
    }
  }
  remember_name(worker, client, real_row);
}

// If azimuth's own login was refused, ask as the client's user.
void finish_own_name(Worker& worker, Client& client, const std::string& reply) {
  if (reply.starts_with('-')) return ask_name(worker, client, asker(worker, client), finish_name);
  finish_name(worker, client, reply);
}

// --- a transaction that logs in ----------------------------------------------------------------

void finish_who(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> owned = take_deferred(client);
  const std::vector<std::string_view> args = views(owned);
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
  // A user whose password azimuth has not seen: only the client's own connection can act as it.
  if (!user.text.empty()) return lose_name(client);
  worker.clients().close_when_flushed(client);
}

// --- what Redis keeps for its own machine ------------------------------------------------------

// True if Redis would call the client local: it connects from the primary's own machine.
bool is_local(Worker& worker, const Client& client) {
  const std::string peer = client.wire.peer_text();
  const std::string_view host = std::string_view(peer).substr(0, peer.rfind(':'));
  return worker.backend().target().kind == TargetKind::kNear &&
         (host == "127.0.0.1" || host == "::1" || host == "[::1]" || host.starts_with('/'));
}

void finish_local_only(Worker& worker, Client& client, const std::string& reply) {
  client.extra().same_for_all = is_same_for_all(reply);
  worker.parking().wake(client, Wait::kNone);  // the command is dispatched again
}

}  // namespace

void inquire(Worker& worker, Client& client, Upstream& upstream, const CommandRow& row,
             std::string_view bytes, Continuation then) {
  worker.record_command(&row, CommandRoute::kLocal);
  Entry entry = entry_for(client, &row);
  entry.repeatable = true;
  entry.write = entry.bound = false;
  await_reply(client, upstream, entry, bytes, then);
}

Step ask_permission(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (!drained_or_wait(client)) return Step::kWait;
  const AclQuestion question = question_for(all_args(request), has_failover(worker));
  const std::string bytes = encode_request(question.words);
  defer(client, request);
  if (row.handling == Handling::kClient) {
    const bool changes = is(row, CommandId::kClientReply) || is(row, CommandId::kClientSetname);
    return ask_redis(worker, client, &row, bytes, finish_permission,
                     changes ? Topic::kSessionChange : Topic::kAwaited);
  }
  // Only a nameless client's own connection knows its user.
  const bool own = client.nameless && client.pinned();
  Upstream& asked = own ? *client.dedicated : asker(worker, client);
  if (own) client.dedicated->prove_in_step();
  // While failing fast the question is answered at once, so no MULTI may be queued before it.
  const bool queued = question.queued && !asked.connector().failing_fast();
  if (queued) asked.send(own_entry(), {}, "*1\r\n$5\r\nmultI\r\n");
  inquire(worker, client, asked, row, bytes, finish_permission);
  if (queued) asked.send(own_entry(), {}, "*1\r\n$7\r\ndiscarD\r\n");
  return Step::kDone;
}

bool user_exists_or_wait(Worker& worker, Client& client) {
  if (!worker.backend().sparing() || !client.identity->logged_in ||
      worker.now_ms() - client.identity->existed_ms <= kAnswerMsMax) {
    return true;
  }
  inquire(worker, client, asker(worker, client), command_row(CommandId::kHello),
          own_request(std::vector<std::string_view>{"HELLO", "2"}), finish_user_exists);
  return false;
}

// The hidden command might be forbidden, or change the state of a shared connection.
bool hides_a_name(std::span<const std::string_view> args, const CommandRow* row) {
  const auto holds_nul = [](std::string_view name) {
    return until_nul(name).size() != name.size();
  };
  if (row == nullptr) return holds_nul(args[0]) || args[0].size() > kCommandNameBytesMax;
  return row->has_subcommands && args.size() > 1 && holds_nul(args[1]);
}

bool find_real_name(Worker& worker, Client& client, std::span<const std::string_view> args,
                    const CommandRow*& row) {
  const std::string name = lower_case(until_nul(args[0]).substr(0, kCommandNameBytesMax));
  auto& names = client.identity->names;
  if (uint64_t& until = client.identity->unnamed_until_ms; until != 0 && worker.now_ms() > until) {
    std::erase_if(names, [](const auto& each) { return !each.second; });
    until = 0;
  }
  const auto found = names.find(name);
  if (found == names.end()) {
    if (!drained_or_wait(client)) return false;
    client.extra().deferred = name;
    ask_name(worker, client, own_asker(worker), finish_own_name);
    return false;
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

bool is_local_only(const CommandRow& row) {
  return is(row, CommandId::kDebug) || is(row, CommandId::kConfigSet) ||
         is(row, CommandId::kModuleLoad) || is(row, CommandId::kModuleLoadex) ||
         is(row, CommandId::kModuleUnload);
}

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

bool may_stream_unnamed(const Client& client, std::span<const std::string_view> beginning) {
  return beginning.size() > 1 && !same_word(until_nul(beginning[1]), "set") &&
         local_only_setting_of_unnamed(beginning, client.identity->debug_hidden).empty();
}

std::optional<Step> keep_local(Worker& worker, Client& client, const Request& request,
                               const CommandRow* row) {
  const std::string_view setting = kept_by(worker, client, row, request);
  if (setting.empty()) return std::nullopt;
  const std::optional<bool> open = std::exchange(client.extra().same_for_all, std::nullopt);
  if (open == true) return std::nullopt;
  if (!drained_or_wait(client)) return Step::kWait;
  if (!open) {
    const std::vector<std::string_view> question = {"CONFIG", "GET", setting};
    inquire(worker, client, asker(worker, client), command_row(CommandId::kConfigGet),
            encode_request(question), finish_local_only);
    return Step::kWait;
  }
  if (client.session.in_multi) return poison(client);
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

bool may_forge(const CommandRow& row, std::span<const std::string_view> args) {
  const auto odd = [](std::string_view script) {
    return script.starts_with("#!") &&
           script.substr(0, script.find('\n')).find_first_of("\"'") != std::string_view::npos;
  };
  // A compile error can echo any part of a library, and a dump is packed and cannot be inspected.
  if (is(row, CommandId::kFunctionLoad) || is(row, CommandId::kFunctionRestore)) return true;
  if (is(row, CommandId::kFunctionList)) return args.size() > 2;
  if (is(row, CommandId::kScriptLoad)) return args.size() > 2 && odd(args[2]);
  const bool evaluates = is(row, CommandId::kEval) || is(row, CommandId::kEvalRo);
  return evaluates && args.size() > 1 && odd(args[1]);
}

void ask_who(Worker& worker, Client& client) {
  client.extra().deferred = std::exchange(client.extra().login_in_multi, {});
  if (client.extra().deferred.empty()) return;
  client.dedicated->prove_in_step();
  inquire(worker, client, *client.dedicated, command_row(CommandId::kAclWhoami),
          "*2\r\n$3\r\nACL\r\n$6\r\nWHOAMI\r\n", finish_who);
}

}  // namespace azimuth
