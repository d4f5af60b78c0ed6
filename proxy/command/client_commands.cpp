// The subcommands of CLIENT. Azimuth performs them itself, because Redis does not see azimuth's
// clients. Redis's ACL still decides: azimuth first sends a harmless form of the subcommand as the
// same user (permission.cpp). LIST, KILL and UNBLOCK also cover the clients of other azimuth nodes.
// Those nodes trust this node's check, because the cluster's shared key authenticates this node. A
// client is only touched on its own worker's thread.
#include <algorithm>
#include <memory>
#include <utility>

#include "health/base/numbers.h"
#include "health/operations/join_question.h"
#include "health/operations/leave.h"
#include "proxy/base/log.h"
#include "proxy/command/client_query.h"
#include "proxy/command/handlers.h"
#include "session/client_command.h"
#include "session/permission.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kSearchOverLimit =
    "-ERR azimuth: too many or too large requests for the clients of other nodes; not all nodes "
    "were covered. Try again, or use a narrower filter\r\n";
constexpr std::string_view kAmbiguousAddress =
    "-ERR azimuth: clients of several nodes have this address; nobody was killed. Use CLIENT KILL "
    "ID\r\n";

struct FoundClients {
  // One line per client (see ClientAction). Clients of nodes that did not answer are missing.
  std::string lines;
  std::string error;  // If not empty, the client gets this error instead of the result.
};
using OnFound = std::function<void(const FoundClients&)>;

// --- searching one worker's clients -------------------------------------------------------------

ClientDescription describe(Worker& worker, Client& client, uint64_t asker) {
  const Session& session = client.session;
  ClientDescription line;
  const auto now_s = static_cast<int64_t>(worker.now_ms() / 1000);
  line.id = client.id;
  line.addr = client.wire.peer_text();
  line.laddr = client.wire.local_text();
  line.fd = client.wire.fd();
  line.name = session.name();
  line.age = now_s - client.created_s;
  line.idle = std::max<int64_t>(0, now_s - client.active_s);
  line.db = session.db;
  line.multi = client.transaction.open() ? static_cast<int>(client.transaction.queued()) : -1;
  if (client.extra_) {
    line.sub = client.extra_->subscriptions.count(PubsubFamily::kChannel);
    line.psub = client.extra_->subscriptions.count(PubsubFamily::kPattern);
    line.ssub = client.extra_->subscriptions.count(PubsubFamily::kShard);
  }
  line.resp = session.protocol;
  const ExtraCommands* const server = worker.extra_commands();
  line.shows_library = server != nullptr && server->lists(CommandId::kClientSetinfo);
  line.shows_capa = server != nullptr && server->lists(CommandId::kClientCapa);
  if (session.extra_) {
    line.lib_name = session.extra_->lib_name;
    line.lib_ver = session.extra_->lib_ver;
    if (session.extra_->capa_redirect) line.capa = "r";
  }
  line.user = client.identity != nullptr ? std::string_view(client.identity->user) : "default";
  if (client.last_command < kCommandCount) line.cmd = all_commands()[client.last_command].name;
  line.qbuf = client.input ? client.input->bytes.size() : 0;
  line.omem = client.output_size();
  line.tot_mem = sizeof(Client) + line.qbuf + line.omem;
  line.tot_net_in = worker.clients().total_of(client, Total::kBytesIn);
  line.tot_net_out = worker.clients().total_of(client, Total::kBytesOut);
  line.tot_cmds = worker.clients().total_of(client, Total::kCommands);
  // As in Redis, the count excludes the CLIENT command that is running.
  if (client.id == asker && line.tot_cmds != 0) --line.tot_cmds;
  if (session.monitoring) line.flags |= kClientMonitor;
  if (line.sub + line.psub + line.ssub != 0) line.flags |= kClientPubsub;
  if (client.transaction.open()) line.flags |= kClientMulti;
  if (session.tracking) line.flags |= kClientTracking;
  if (session.no_evict) line.flags |= kClientNoEvict;
  if (client.wait == Wait::kBlocked) line.flags |= kClientBlocked;
  if (line.addr.find('/') != std::string::npos) line.flags |= kClientUnixSocket;
  if (session.tracking && session.extra_) {
    line.redir = tracking_redirect(session.extra_->tracking);
    if (session.extra_->tracking.bcast) line.flags |= kClientBcast;
  }
  if (const ShardPath* const shards = worker.shards()) shards->describe(client, line);
  return line;
}

// Returns a line with Redis's id for the blocked connection of `client`, or empty if there is none.
// The node that received CLIENT UNBLOCK sends that id to Redis.
std::string blocked_connection(Worker& worker, Client& client, const ClientQuery& query) {
  if (ShardPath* const shards = worker.shards()) {
    return shards->begin_unblock(client, same_word(query.words.back(), "error"));
  }
  // The node that received CLIENT UNBLOCK will send the id to the primary of `query.epoch`. So
  // return an id only for a live connection to that primary. At another Redis, the same id would
  // name an unrelated connection.
  if (client.dedicated == nullptr || client.dedicated->parked()) return {};
  if (worker.backend().target().epoch != query.epoch) return {};
  // Never reuse this connection, or a late CLIENT UNBLOCK could hit another client.
  client.dedicated->taint();
  return std::to_string(client.dedicated->connector().client_id()) + '\n';
}

std::string search_worker(Worker& worker, const ClientQuery& query) {
  std::string lines;
  std::vector<Client*> killed;
  worker.clients().for_each([&](Client& client) {
    if (!query.concerns_client(client.id)) return;
    ClientDescription described = describe(worker, client, query.asker);
    // A client whose user is unknown matches every KILL USER, so that it cannot evade the command.
    if (client.nameless && query.filter.user && query.action != ClientAction::kList) {
      described.user = *query.filter.user;
    }
    if (!query.filter.matches(described, query.asker)) return;
    switch (query.action) {
      case ClientAction::kList:
        append_client_line(lines, described);
        lines += '\n';
        break;
      case ClientAction::kKill:
        if (client.id != query.asker) killed.push_back(&client);
        lines += std::to_string(client.id) + '\n';
        break;
      case ClientAction::kUnblock:
        lines += blocked_connection(worker, client, query);
        break;
      case ClientAction::kFind:
      case ClientAction::kLocate:
        lines += '\n';
        break;
    }
  });
  for (Client* client : killed) worker.clients().cut(*client, CutReason::kKilled);
  return lines;
}

// --- searching this node, and the other nodes ---------------------------------------------------

void search_node(Worker& home, const ClientQuery& query, std::function<void(std::string)> done) {
  gather_from_workers(
      home, [query](Worker& each, const Tell& tell) { tell(search_worker(each, query)); },
      std::move(done));
}

void ask_nodes(Worker& home, std::vector<PeerNode> nodes, const ClientQuery& query,
               const Asker::Finished& done) {
  const auto finished = [command = query.words[1], done](NodeAnswers answers) {
    if (!answers.missing.empty()) {
      log_warning("clients_not_reached", {{"command", command},
                                          {"nodes", answers.missing.size()},
                                          {"first", answers.missing.front()}});
    }
    done(std::move(answers));
  };
  home.peers().links()->asker().ask(std::move(nodes), encode(query), finished);
}

void ask_other_nodes(Worker& home, const ClientQuery& query, const Asker::Finished& done) {
  home.process().list_peers(on_thread_of(home, [&home, query, done](std::vector<PeerNode> nodes) {
    std::erase_if(nodes, [&](const PeerNode& node) { return !query.concerns_node(node.boot); });
    ask_nodes(home, std::move(nodes), query, done);
  }));
}

FoundClients merge_answers(std::string lines, NodeAnswers answers) {
  for (GivenAnswer& each : answers.given) lines += std::exchange(each.text, {});
  return {std::move(lines), std::string(answers.over_limit ? kSearchOverLimit : "")};
}

// Performs CLIENT KILL with an address filter. An address such as 127.0.0.1:50000 can be in use on
// many machines at once, so the command acts on only one node. That is this node if it has a
// matching client, and otherwise the one other node that has. If several other nodes match, the
// command fails.
void kill_by_address(Worker& home, const ClientQuery& kill, const OnFound& done) {
  const auto kill_elsewhere = [&home, kill, done](const NodeAnswers& located) {
    if (located.over_limit) return done({{}, std::string(kSearchOverLimit)});
    std::vector<PeerNode> nodes;
    for (const GivenAnswer& each : located.given) {
      if (!each.text.empty()) nodes.push_back(each.node);
    }
    if (nodes.size() > 1) return done({{}, std::string(kAmbiguousAddress)});
    ask_nodes(home, std::move(nodes), kill,
              [done](NodeAnswers answers) { done(merge_answers({}, std::move(answers))); });
  };
  const ClientQuery locate = kill.with(ClientAction::kLocate);
  search_node(home, locate, [=, &home](const std::string& here) {
    if (here.empty()) return ask_other_nodes(home, locate, kill_elsewhere);
    search_node(home, kill, [done](std::string lines) { done({std::move(lines), {}}); });
  });
}

// Runs `query` on this node and on the other nodes that it concerns. Calls `done` later, on the
// thread of the worker `home`. The search runs to its end even if the requesting client
// disconnects.
void search_clients(Worker& home, const ClientQuery& query, const OnFound& done) {
  const bool alone = home.peers().links() == nullptr;
  const bool by_address = query.filter.addr || query.filter.laddr;
  if (!alone && query.action == ClientAction::kKill && by_address && query.ids.empty()) {
    return kill_by_address(home, query, done);
  }
  // Search this node first, so that an unresponsive node does not delay the local effect.
  search_node(home, query, [&home, query, done, alone](std::string lines) {
    if (alone) return done({std::move(lines), {}});
    const auto own = std::make_shared<std::string>(std::move(lines));
    ask_other_nodes(home, query, [own, done](NodeAnswers answers) {
      done(merge_answers(std::move(*own), std::move(answers)));
    });
  });
}

// --- CLIENT LIST, KILL and UNBLOCK -------------------------------------------------------------

void answer_kill(Worker& worker, Client& client, const ClientQuery& query,
                 const FoundClients& found) {
  const std::vector<std::string_view> ids = answer_lines(found.lines);
  std::string out = found.error;
  if (out.empty()) append_kill_reply(out, query.filter, ids.size());
  answer(worker, client, out);
  if (std::find(ids.begin(), ids.end(), std::to_string(client.id) + '\n') == ids.end()) return;
  worker.clients().close_when_flushed(client);  // the client has killed itself
}

// Finishes CLIENT UNBLOCK after the search for the blocked client. The command is forwarded to
// Redis, with azimuth's client id replaced by Redis's id for the blocked connection.
void unblock_found(Worker& worker, Client& client, const ClientQuery& query,
                   const FoundClients& found) {
  if (ShardPath* const shards = worker.shards()) {
    return shards->finish_unblock(client, views(query.words), found.lines);
  }
  if (found.lines.empty() || worker.backend().target().epoch != query.epoch) {
    return answer(worker, client, ":0\r\n");
  }
  std::vector<std::string_view> command = views(query.words);
  command[2] = std::string_view(found.lines).substr(0, found.lines.find('\n'));
  Upstream& asked = client.pinned() && client.dedicated != nullptr
                        ? *client.dedicated
                        : worker.backend().pool().shared(*client.identity, Role::kReads);
  asked.forward(client, entry_on_behalf(client), {}, encode_request(command));
}

void perform_query(Worker& worker, Client& client, Args args) {
  const auto query = parse_client_query(args, client.id, worker.backend().target().epoch);
  if (!query) return answer(worker, client, query.error().message);
  const auto then = [&worker, &client, asked = *query](const FoundClients& found) {
    if (asked.action == ClientAction::kKill) return answer_kill(worker, client, asked, found);
    if (!found.error.empty()) return answer(worker, client, found.error);
    if (asked.action == ClientAction::kUnblock) return unblock_found(worker, client, asked, found);
    const auto request = parse_client_list(views(asked.words));
    std::string out;
    append_verbatim(out, client.session.protocol, "txt",
                    order_client_list(found.lines, request->ids));
    answer(worker, client, out);
  };
  search_clients(worker, *query, continuation(worker, client, then));
}

// --- CLIENT TRACKING ----------------------------------------------------------------------------
// Redis does the tracking, on the client's own connection. REDIRECT names a client
// of this node, which Redis knows by another id.

constexpr std::string_view kConnectionGone =
    "-CLUSTERDOWN azimuth: the connection to Redis was lost; the command did not run\r\n";

// Sends the command `sent` to Redis. On success, updates the session from the client's original
// `args`.
void send_tracking(Worker& worker, Client& client, const std::vector<std::string_view>& args,
                   Args sent) {
  const auto then = [&worker, &client, args](const std::string& reply) {
    if (reply.starts_with("+OK")) {
      TrackingState& state = client.session.extra().tracking;
      if (auto next = parse_client_tracking(args, state, [](int64_t) { return true; })) {
        state = std::move(*next);
        client.session.tracking = state.on;
      }
    }
    answer(worker, client, reply);
  };
  client.dedicated->taint();
  await_reply(client, *client.dedicated, entry_on_behalf(client), encode_request(sent), then,
              Topic::kSessionChange);
}

std::optional<size_t> redirect_position(Args args) {
  for (size_t i = 3; i + 1 < args.size(); ++i) {
    if (same_word(args[i], "prefix")) {
      ++i;  // skip the prefix, which may look like an option
    } else if (same_word(args[i], "redirect")) {
      return i + 1;
    }
  }
  return std::nullopt;
}

// Gives the target of a REDIRECT a dedicated connection, and calls `tell` with Redis's id for that
// connection (empty on failure). The target client did not ask for this, so its session must not be
// disturbed.
void pin_target(Worker& worker, Client& target, uint64_t epoch, const Tell& tell) {
  if (worker.backend().login().lets(target) != true) return tell({});
  if (target.dedicated == nullptr) {
    // Give up if the target is waiting for a reply, which may be to AUTH or SELECT. A connection
    // that is assigned now would still have the old user or database.
    if (target.wait == Wait::kAnswer && target.owed.any()) return tell({});
    worker.backend().pool().lend(target);
  }
  const bool kept_before = target.redirected_to;
  target.redirected_to = true;
  target.dedicated->taint();
  target.dedicated->when_ready(
      epoch, [&worker, ref = target.self, kept_before, tell](std::string_view id) {
        Client* const unlucky = id.empty() ? worker.client(ref) : nullptr;
        if (unlucky != nullptr && !kept_before) unlucky->redirected_to = false;
        tell(id);
      });
}

// Relays Redis's reply to CLIENT GETREDIR or TRACKINGINFO. Redis's id for the target of the
// redirection is replaced by azimuth's id, which is the one that the client knows.
void answer_redirect(Worker& worker, Client& client, const std::string& reply) {
  const auto id = static_cast<uint64_t>(tracking_redirect(client.session.extra().tracking));
  answer(worker, client,
         reply.starts_with(':') ? ":" + std::to_string(id) + "\r\n"
                                : with_client_id(reply, "redirect", id));
}

// Performs CLIENT TRACKING with REDIRECT, after the permission check. The target gets a dedicated
// connection, whose id is sent to Redis in place of the target's.
void track_with_redirect(Worker& worker, Client& client,
                         const std::vector<std::string_view>& args) {
  const size_t at = *redirect_position(args);
  const uint64_t id = leading_number(args[at]);
  const uint64_t epoch = worker.backend().target().epoch;
  const auto ask = [id, epoch](Worker& each, const Tell& tell) {
    Client* one = each.clients().find_by_id(id);
    one != nullptr ? pin_target(each, *one, epoch, tell) : tell({});
  };
  const auto then = [&worker, &client, args, at, epoch](const std::string& redis_id) {
    if (client.close_after_flush) return answer(worker, client, kConnectionGone);
    const TrackingState none;
    const TrackingState& now = client.session.extra_ ? client.session.extra_->tracking : none;
    const auto request =
        parse_client_tracking(args, now, [&](int64_t) { return !redis_id.empty(); });
    if (!request) return answer(worker, client, request.error().message);
    own_connection(worker, client);  // succeeds, since no reply is outstanding
    std::vector<std::string_view> sent = args;
    sent[at] = redis_id.empty() ? std::string_view("0") : redis_id;
    // `redis_id` is valid only at the primary that issued it, so tie this connection to that
    // primary's epoch. If `epoch` is 0, there was no primary when the command began, and the id
    // comes from the current primary.
    client.dedicated->bind_to_epoch(epoch != 0 ? epoch : worker.backend().target().epoch);
    send_tracking(worker, client, args, sent);
  };
  gather_from_workers(worker, ask, continuation(worker, client, then));
}

Step handle_tracking(Worker& worker, Client& client, const Request& request,
                     const CommandRow& row) {
  const std::vector<std::string_view> words = all_args(request);
  const auto at = redirect_position(words);
  // REDIRECT makes azimuth open a dedicated connection for another client. So check the user's
  // right before that happens, instead of leaving the check to the forwarded command.
  if (at && words[*at] != "0") return ask_permission(worker, client, request, row);
  if (!own_connection(worker, client)) return Step::kWait;
  worker.record_command(&row, CommandRoute::kDedicated);
  send_tracking(worker, client, keep(client, request.bytes), words);
  return Step::kDone;
}

}  // namespace

// Handles CLIENT KILL or UNBLOCK inside MULTI. Azimuth sends Redis a variant of the command that
// matches no client, and Redis queues it if the user has the right. EXEC will then report that no
// client matched. If the real command does match one of azimuth's clients, that report would be
// wrong, so the transaction is aborted.
std::optional<Step> queue_if_nobody(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row) {
  const bool names_clients =
      (is(row, CommandId::kClientKill) && parse_client_kill(all_args(request))) ||
      (is(row, CommandId::kClientUnblock) && parse_client_unblock(all_args(request)));
  if (!names_clients) return std::nullopt;
  const std::vector<std::string_view> args = keep(client, request.bytes);
  const auto then = [&worker, &client, args](const std::string& reply) {
    const auto query = parse_client_query(args, client.id, worker.backend().target().epoch);
    if (!reply.starts_with("+QUEUED") || !query) return answer(worker, client, reply);
    const auto on_found = [&worker, &client, reply](const FoundClients& found) {
      const bool nobody = found.lines.empty() && found.error.empty();
      if (nobody || client.dedicated == nullptr) return answer(worker, client, reply);
      poison(client);
    };
    search_clients(worker, query->with(ClientAction::kFind),
                   continuation(worker, client, on_found));
  };
  client.transaction.on_queued();
  await_reply(client, *client.dedicated, entry_on_behalf(client),
              encode_request(question_for(args).words), then);
  return Step::kDone;
}

Step handle_client(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const std::string_view sub = request.frame.argc > 1 ? request.frame.args[1] : std::string_view();
  if (is(row, CommandId::kClientTracking)) return handle_tracking(worker, client, request, row);
  if (is_any(row, CommandId::kClientGetredir, CommandId::kClientTrackinginfo) &&
      client.session.tracking && tracking_redirect(client.session.extra().tracking) > 0) {
    return ask_redis(
        worker, client, &row, request.bytes,
        [&worker, &client](const std::string& reply) { answer_redirect(worker, client, reply); });
  }
  // Client libraries send MAINT_NOTIFICATIONS on every connection. It is always refused, because
  // the server's notifications would make the client bypass azimuth.
  if (same_word(sub, "maint_notifications")) {
    if (!drained_or_wait(client)) return Step::kWait;
    worker.record_command(&row, CommandRoute::kLocal);
    return answer_in_turn(worker, client, unknown_command(request.args()));
  }
  // An unknown subcommand may change the connection's state, so it must not run on a shared
  // connection.
  if (row.container == row.id) return forward_single_use(worker, client, request, row);
  const bool ours = is_any_word(sub, {"id", "getname", "setname", "info", "list", "kill", "unblock",
                                      "no-evict", "reply", "setinfo", "capa"});
  if (!ours) return forward_plain(worker, client, request, &row);
  return ask_permission(worker, client, request, row);
}

// --- what azimuth does itself ------------------------------------------------------------------

void perform_client(Worker& worker, Client& client, Args args) {
  const std::string_view sub = args[1];
  std::string out;
  if (same_word(sub, "id")) {
    append_integer(out, static_cast<int64_t>(client.id));
  } else if (same_word(sub, "getname")) {
    const std::string_view name = client.session.name();
    name.empty() ? append_null(out, client.session.protocol) : append_bulk(out, name);
  } else if (same_word(sub, "setname")) {
    if (!valid_client_name(args[2])) return answer(worker, client, kClientNameErrorReply);
    if (args[2].size() > worker.settings().limits.buffered_bytes_max / 16) {
      return answer(worker, client,
                    "-ERR azimuth: a name may take a sixteenth of limits.buffered_bytes_max\r\n");
    }
    client.session.set_name(args[2]);
    worker.backend().floors().enter_scope(client);
    if (client.dedicated != nullptr) client.dedicated->wear_name();
    out = kOkReply;
  } else if (same_word(sub, "info")) {
    std::string line;
    append_client_line(line, describe(worker, client, client.id));
    append_verbatim(out, client.session.protocol, "txt", line + '\n');
  } else if (is_any_word(sub, {"list", "kill", "unblock"})) {
    return perform_query(worker, client, args);
  } else if (same_word(sub, "no-evict")) {
    const auto wanted = parse_client_no_evict(args);
    if (wanted) client.session.no_evict = *wanted;
    out = wanted ? std::string(kOkReply) : wanted.error().message;
  } else if (same_word(sub, "reply")) {
    const auto mode = parse_client_reply(args);
    if (mode && !set_reply_mode(client.session, *mode)) return;
    out = mode ? std::string(kOkReply) : mode.error().message;
  } else if (same_word(sub, "tracking")) {
    return track_with_redirect(worker, client, {args.begin(), args.end()});
  } else if (same_word(sub, "setinfo")) {
    const auto info = parse_client_setinfo(args);
    if (info) {
      SessionExtra& extra = client.session.extra();
      (info->version ? extra.lib_ver : extra.lib_name) = info->value;
    }
    out = info ? std::string(kOkReply) : info.error().message;
  } else if (same_word(sub, "capa")) {
    // The capability is only recorded for CLIENT LIST, and is not passed to Redis. Azimuth finds
    // the primary itself, so Redis must not answer with redirects.
    for (const std::string_view capability : args.subspan(2)) {
      if (same_word(capability, "redirect")) client.session.extra().capa_redirect = true;
    }
    out = kOkReply;
  }
  answer(worker, client, out);
}

void share_clients_with_cluster(Process& process) {
  if (!process.link) return;
  process.next_client_id = first_client_id(process.link->boot);
  for (const auto& each : process.workers) {
    Worker& worker = *each;
    worker.peers().links()->answerer().set_handler([&worker](std::string_view question,
                                                             Answerer::Respond respond) {
      if (worker.monitors().answer(question, respond)) return true;
      if (config::is_question(question) || leave::is_question(question) ||
          joining::is_question(question)) {
        worker.process().shared_config.answer(std::string(question), on_thread_of(worker, respond));
        return true;
      }
      const std::optional<ClientQuery> query = decode_client_query(question);
      if (query) search_node(worker, *query, std::move(respond));
      return query.has_value();
    });
  }
}

}  // namespace azimuth
