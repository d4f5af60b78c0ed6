// AUTH, HELLO and RESET: the commands that change a client's user or protocol.
#include "conf/defects.h"
#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "proxy/data/replicas/judge.h"
#include "router/emulated_mode.h"
#include "session/hello.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// Parses HELLO as the server in use does, or as Redis 7.0 if the server is not known yet.
HelloRequest read_hello(const Worker& worker, Args args) {
  const ExtraCommands* const server = worker.extra_commands();
  // Redis 7.2 changed how HELLO is parsed. CLIENT SETINFO came in the same release, so its presence
  // shows that the server parses HELLO in the new way.
  const bool whole = server != nullptr && server->lists(CommandId::kClientSetinfo);
  return parse_hello(args, whole ? HelloManner::kWhole : HelloManner::kStepByStep);
}

// Gives the client the reply to its login as `user`.
void answer_login(Worker& worker, Client& client, std::string_view user, std::string_view reply) {
  if (reply.starts_with("-WRONGPASS")) worker.audit().on_failed_login(client, user);
  answer(worker, client, reply);
}

// Lets Redis check a password on the connection reserved for logins, where a change of user affects
// no other client.
Step ask_login(Worker& worker, Client& client, std::string_view bytes, Continuation then) {
  Entry entry = entry_on_behalf(client);
  entry.repeatable = true;  // logging in is idempotent
  await_reply(client, ReplicaLoginUpstream::for_login(worker.backend()), entry, bytes,
              std::move(then), Topic::kSessionChange);
  return Step::kDone;
}

// Sends AUTH or HELLO on the client's own connection, whose user must change as well.
Step ask_own(Client& client, const Request& request, Continuation then) {
  client.dedicated->begin_login();
  client.dedicated->wear_name();
  client.dedicated->prove_in_step();
  await_reply(client, *client.dedicated, entry_on_behalf(client), request.bytes, std::move(then),
              Topic::kSessionChange);
  return Step::kDone;
}

// Returns a login for the connections that only check passwords. It is a HELLO, because AUTH may
// have been renamed.
std::string trial_login(std::string_view user, std::string_view password) {
  return encode_request(std::vector<std::string_view>{"HELLO", "2", "AUTH", user, password});
}

// Redis closes an unauthenticated connection that sends a longer argument, and all clients share
// the connections for logins. So such a login is refused without asking Redis.
bool is_too_long(std::string_view user, std::string_view password) {
  return std::max(user.size(), password.size()) > kUnauthBulkBytesMax;
}

// From 7.2 on, Redis does not answer a failed login while it has other output for the connection.
// A client that gets pushes would wait for ever, so its password is first tried elsewhere. Returns
// nothing if the login may go on to the client's own connection.
std::optional<Step> refuse_beside_pushes(Worker& worker, Client& client, std::string_view user,
                                         std::string_view password) {
  const Session& session = client.session;
  // A RESP2 subscriber may not log in at all, and Redis always says so.
  const bool pushes = session.subscribed
                          ? session.protocol == 3
                          : session.tracking || session.monitoring || client.redirected_to;
  if (client.dedicated == nullptr || !pushes || defective(Defect::kLoginAmongPushes))
    return std::nullopt;
  std::string reply(kWrongPassReply);
  if (!is_too_long(user, password)) {
    const std::string* const heard =
        login_heard_or_wait(worker, client, trial_login(user, password));
    if (heard == nullptr) return Step::kWait;
    if (!heard->starts_with("-WRONGPASS")) return std::nullopt;
    reply = *heard;
  }
  answer_login(worker, client, user, reply);
  return Step::kDone;
}

// Gives the client a dedicated connection for good if the client changes its user while outside
// database 0. Redis keeps a connection's database across AUTH, even if the new user may not run
// SELECT. A shared connection of the new user would need SELECT to reach that database.
void keep_database(Worker& worker, Client& client, std::string_view user) {
  const Identity& now = *client.identity;
  if (client.session.db == 0 || (now.logged_in && now.user == user)) return;
  if (client.dedicated == nullptr) worker.backend().pool().lend(client);
  client.keep_dedicated = true;
}

// Rewrites the role in HELLO's reply to "master". A replica may have answered HELLO, but the
// client's commands reach the primary.
std::string as_primary(Worker& worker, std::string reply) {
  constexpr std::string_view kReplica = "\nrole\r\n$7\r\nreplica\r\n";
  const size_t at = worker.process().link ? reply.find(kReplica) : std::string::npos;
  if (at != std::string::npos) reply.replace(at, kReplica.size(), "\nrole\r\n$6\r\nmaster\r\n");
  return reply;
}

void answer_hello(Worker& worker, Client& client, const std::string& reply) {
  const EmulatedMode mode = emulated_mode_of(worker.settings(), client.listener);
  const std::string told = as_primary(worker, with_client_id(reply, "id", client.id));
  answer(worker, client, emulated_hello(told, mode));
}

// Updates the session's protocol, name and user after a HELLO has run on the client's dedicated
// connection.
void adopt_hello(Worker& worker, Client& client, const HelloRequest& hello,
                 std::string_view reply) {
  // Only an array or a map means success. +QUEUED does not.
  const bool failed = !reply.starts_with('*') && !reply.starts_with('%');
  if (!failed) {
    if (hello.protocol) client.session.protocol = static_cast<uint8_t>(*hello.protocol);
    client.dedicated->set_protocol(client.session.protocol);
    // Record the name now, because the ACL may forbid the CLIENT GETNAME that follows.
    if (const HelloStep* const named = hello.set_name()) client.session.set_name(named->name);
    client.dedicated->on_named(client.session.name());
    worker.backend().pool().renew_identity(client);
  }
  if (const HelloStep* const login = hello.auth()) {
    if (reply.starts_with("-WRONGPASS")) worker.audit().on_failed_login(client, login->user);
    // After an error it is unknown whether the login took effect.
    failed ? lose_name(client) : log_in(worker, client, login->user, login->password);
  }
}

Step hello_on_own(Worker& worker, Client& client, const Request& request,
                  const HelloRequest& hello) {
  ask_own(client, request, [&worker, &client, hello](const std::string& reply) {
    if (client.dedicated != nullptr) adopt_hello(worker, client, hello, reply);
    answer_hello(worker, client, reply);
  });
  if (client.dedicated != nullptr) ask_state(client, hello.set_name() != nullptr);
  return Step::kDone;
}

// HELLO's last step: changes the protocol, and fetches the server's description in that protocol.
void switch_protocol(Worker& worker, Client& client, const HelloRequest& hello) {
  if (!hello.error.empty()) return answer(worker, client, hello.error);
  if (const std::optional<bool> lets = worker.backend().login().lets(client); lets != true) {
    if (lets) return answer(worker, client, kHelloNoAuthReply);
    if (worker.backend().losses().ends_unknown(client, client.last_command, false)) return;
    return answer(worker, client, worker.backend().login().why_not_known());
  }
  if (hello.protocol) client.session.protocol = static_cast<uint8_t>(*hello.protocol);
  worker.backend().pool().renew_identity(client);
  Entry entry = entry_on_behalf(client);
  entry.repeatable = true;
  await_reply(
      client, ReplicaLoginUpstream::for_session(worker.backend(), *client.identity), entry,
      hello_again(client.session.protocol),
      [&worker, &client](const std::string& reply) { answer_hello(worker, client, reply); },
      Topic::kSessionChange);
}

// Applies HELLO's options in order, starting at `first`. AUTH has to wait for Redis.
void apply_hello_steps(Worker& worker, Client& client, const HelloRequest& hello, size_t first) {
  for (size_t i = first; i < hello.steps.size(); ++i) {
    const HelloStep& step = hello.steps[i];
    if (step.kind == HelloStep::Kind::kSetName) {
      if (hello.whole && worker.backend().login().lets(client) != true) break;
      client.session.set_name(step.name);
      worker.backend().floors().enter_scope(client);
      continue;
    }
    if (is_too_long(step.user, step.password))
      return answer_login(worker, client, step.user, kWrongPassReply);
    ask_login(worker, client, trial_login(step.user, step.password),
              [&worker, &client, hello, i](const std::string& reply) {
                const HelloStep& login = hello.steps[i];
                if (reply.starts_with('-')) return answer_login(worker, client, login.user, reply);
                log_in(worker, client, login.user, login.password);
                apply_hello_steps(worker, client, hello, i + 1);
              });
    return;
  }
  switch_protocol(worker, client, hello);
}

std::string_view auth_user(Args args) {
  return args.size() == 3 ? args[1] : std::string_view("default");
}

void finish_auth(Worker& worker, Client& client, Args args, const std::string& reply) {
  if (!reply.starts_with("+OK")) return answer_login(worker, client, auth_user(args), reply);
  log_in(worker, client, auth_user(args), args.back());
  if (client.dedicated != nullptr) return answer(worker, client, reply);
  Upstream& reads = worker.backend().pool().shared(*client.identity, Role::kReads);
  // Answer now if the new user already has a connection. Also answer now if there is no primary to
  // connect to, in which case the local Redis has checked the password.
  if (reads.ready() || worker.backend().topology().vacant()) return answer(worker, client, reply);
  // If a replica checked the password, answer now, while the connection to the primary opens.
  if (client.owed.latest()->traits().at_replica) return answer(worker, client, reply);
  // Delay the reply until a shared connection has logged in as the new user. If the password
  // changed right after the reply, azimuth could no longer open that connection, but a client that
  // has logged in must stay logged in.
  Entry entry = entry_on_behalf(client);
  entry.repeatable = true;
  await_reply(client, reads, entry, hello_again(client.session.protocol),
              [&worker, &client](const std::string& second) {
                // Redis has accepted the password already, so only -WRONGPASS can still fail the
                // login.
                answer_login(
                    worker, client, client.identity->user,
                    second.starts_with("-WRONGPASS") ? std::string_view(second) : kOkReply);
              });
}

}  // namespace

std::string with_client_id(const std::string& reply, std::string_view key, uint64_t id) {
  ReplyReader reader(reply);
  ReplyElement element;
  if (!reader.next(element) || !element.is_aggregate()) return reply;
  while (reader.next(element)) {
    if (element.text != key) continue;
    const size_t from = reply.size() - reader.rest().size();
    if (!reader.next(element)) break;
    const size_t to = reply.size() - reader.rest().size();
    return reply.substr(0, from) + ":" + std::to_string(id) + "\r\n" + reply.substr(to);
  }
  return reply;
}

void lose_name(Client& client) { client.keep_dedicated = client.nameless = true; }

void log_in(Worker& worker, Client& client, std::string_view user, std::string_view secret) {
  client.nameless = false;
  client.session.authenticated = true;
  worker.backend().pool().adopt(
      client, worker.backend().pool().identity(true, user, secret, client.session.protocol,
                                               client.session.db));
}

Step handle_auth(Worker& worker, Client& client, const Request& request) {
  // Too many arguments are not checked here: Redis answers with its syntax error.
  if (!drained_or_wait(client)) return Step::kWait;
  for (std::string_view arg : request.args()) {
    // Refuse an overlong argument without asking Redis. The shared connection for logins may be
    // unauthenticated, and Redis would then close that connection.
    if (arg.size() > kUnauthBulkBytesMax) {
      answer_login(worker, client, "", kWrongPassReply);
      return Step::kDone;
    }
  }
  const std::string_view user = auth_user(request.args());
  if (request.frame.argc <= 3) {
    if (const auto step = refuse_beside_pushes(worker, client, user, request.args().back()))
      return *step;
  }
  keep_database(worker, client, user);
  const auto then = [&worker, &client, args = keep(client, request.bytes)](
                        const std::string& reply) { finish_auth(worker, client, args, reply); };
  if (client.dedicated != nullptr) return ask_own(client, request, then);
  return ask_login(worker, client, request.bytes, then);
}

Step handle_hello(Worker& worker, Client& client, const Request& request) {
  if (!drained_or_wait(client)) return Step::kWait;
  const std::vector<std::string_view> args = keep(client, request.bytes);
  const HelloRequest hello = read_hello(worker, args);
  if (const HelloStep* const login = hello.error.empty() ? hello.auth() : nullptr) {
    if (const auto step = refuse_beside_pushes(worker, client, login->user, login->password))
      return *step;
  }
  if (hello.auth() != nullptr) keep_database(worker, client, hello.auth()->user);
  if (client.dedicated != nullptr) return hello_on_own(worker, client, request, parse_hello(args));
  apply_hello_steps(worker, client, hello, 0);
  if (!client.awaits_answer()) std::string().swap(client.extra().kept);
  return Step::kDone;
}

Step handle_reset(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  if (client.dedicated != nullptr) {
    client.dedicated->taint();  // closing the connection resets its state in Redis
    worker.backend().pool().take_back(client);
  }
  apply_reset(client.session);
  client.transaction = {};
  worker.clients().levels().reset(client);
  client.keep_dedicated = client.redirected_to = client.opaque = client.nameless = false;
  client.extra_.reset();
  worker.backend().pool().adopt(client, worker.backend().pool().default_identity());
  answer(worker, client, kResetReply);
  worker.backend().login().begin(client);
  return Step::kDone;
}

}  // namespace azimuth
