#include "proxy/command/client_search.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "health/operations/dissolution.h"
#include "proxy/base/log.h"
#include "proxy/command/forwarding.h"
#include "session/tracking.h"
#include "session/words.h"

namespace azimuth {
namespace {

using OnFound = std::function<void(const FoundClients&)>;

constexpr std::string_view kSearchOverLimit =
    "-ERR azimuth: too many or too large requests for the clients of other nodes; not all nodes "
    "were covered. Try again, or use a narrower filter\r\n";
constexpr std::string_view kAmbiguousAddress =
    "-ERR azimuth: clients of several nodes have this address; nobody was killed. Use CLIENT KILL "
    "ID\r\n";

// --- one worker --------------------------------------------------------------------------------

// A client's description, with the texts that it borrows.
struct Described {
  ClientDescription line;
  std::string addr, laddr;
};

void describe(Worker& worker, Client& client, uint64_t asker, Described& out) {
  const Session& session = client.session;
  ClientDescription& line = out.line;
  out.addr = client.wire.peer_text();
  out.laddr = client.wire.local_text();
  const auto now_s = static_cast<int64_t>(worker.now_ms() / 1000);
  line.id = client.id;
  line.addr = out.addr;
  line.laddr = out.laddr;
  line.fd = client.wire.fd();
  line.name = session.name();
  line.age = now_s - client.created_s;
  line.idle = std::max<int64_t>(0, now_s - client.active_s);
  line.db = session.db;
  line.multi = session.in_multi ? static_cast<int>(session.multi_commands) : -1;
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
  // As in Redis, the command that asks has not counted yet.
  if (client.id == asker && line.tot_cmds != 0) --line.tot_cmds;
  if (session.monitoring) line.flags |= kClientMonitor;
  if (line.sub + line.psub + line.ssub != 0) line.flags |= kClientPubsub;
  if (session.in_multi) line.flags |= kClientMulti;
  if (session.tracking) line.flags |= kClientTracking;
  if (session.no_evict) line.flags |= kClientNoEvict;
  if (client.wait == Wait::kBlocked) line.flags |= kClientBlocked;
  if (out.addr.find('/') != std::string::npos) line.flags |= kClientUnixSocket;
  if (session.tracking && session.extra_) {
    line.redir = tracking_redirect(session.extra_->tracking);
    if (session.extra_->tracking.bcast) line.flags |= kClientBcast;
  }
  if (const ShardPath* const shards = worker.shards()) shards->describe(client, line);
}

// The id by which the asker's node can unblock `client` at Redis, as a line; empty if there is
// none.
std::string blocked_connection(Worker& worker, Client& client, const ClientQuery& query) {
  if (ShardPath* const shards = worker.shards()) {
    return shards->begin_unblock(client, same_word(query.words.back(), "error"));
  }
  // At another primary the id would mean somebody else.
  if (client.dedicated == nullptr || client.dedicated->parked()) return {};
  if (worker.backend().target().epoch != query.epoch) return {};
  client.dedicated->taint();  // no other client gets this connection while the id travels
  return std::to_string(client.dedicated->connector().client_id()) + '\n';
}

std::string search_worker(Worker& worker, const ClientQuery& query) {
  std::string lines;
  std::vector<Client*> killed;
  worker.clients().for_each([&](Client& client) {
    if (!query.concerns_client(client.id)) return;
    Described described;
    describe(worker, client, query.asker, described);
    // A client whose user is unknown matches every KILL USER, or it could hide from it.
    if (client.nameless && query.filter.user && query.action != ClientAction::kList) {
      described.line.user = *query.filter.user;
    }
    if (!query.filter.matches(described.line, query.asker)) return;
    switch (query.action) {
      case ClientAction::kList:
        append_client_line(lines, described.line);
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

// --- this node ---------------------------------------------------------------------------------

void search_node(Worker& home, const ClientQuery& query, std::function<void(std::string)> done) {
  gather_from_workers(
      home, [query](Worker& each, const Tell& tell) { tell(search_worker(each, query)); },
      std::move(done));
}

// --- the other nodes ---------------------------------------------------------------------------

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

void search_this_node(Worker& home, const ClientQuery& query, const OnFound& done) {
  search_node(home, query, [done](std::string lines) { done({std::move(lines), {}}); });
}

// This node comes first: what it does must not wait for a silent node.
void search_all_nodes(Worker& home, const ClientQuery& query, const OnFound& done) {
  search_node(home, query, [&home, query, done](std::string lines) {
    const auto own = std::make_shared<std::string>(std::move(lines));
    ask_other_nodes(home, query, [own, done](NodeAnswers answers) {
      done(merge_answers(std::move(*own), std::move(answers)));
    });
  });
}

// An address such as 127.0.0.1:50000 can be in use on many machines at once, so a kill by address
// acts on one node: this one if it knows the address, else the only other one that does.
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
    if (!here.empty()) return search_this_node(home, kill, done);
    ask_other_nodes(home, locate, kill_elsewhere);
  });
}

}  // namespace

void search_clients(Worker& home, const ClientQuery& query, const OnFound& done) {
  if (home.peers().links() == nullptr) return search_this_node(home, query, done);
  const bool by_address = query.filter.addr || query.filter.laddr;
  if (query.action == ClientAction::kKill && by_address && query.ids.empty()) {
    return kill_by_address(home, query, done);
  }
  search_all_nodes(home, query, done);
}

std::string client_line(Worker& worker, Client& client) {
  Described described;
  describe(worker, client, client.id, described);
  std::string line;
  append_client_line(line, described.line);
  return line + '\n';
}

void share_clients_with_cluster(Process& process) {
  if (!process.link) return;
  process.next_client_id = first_client_id(process.link->boot);
  for (const auto& each : process.workers) {
    Worker& worker = *each;
    worker.peers().links()->answerer().set_handler(
        [&worker](std::string_view question, Answerer::Respond respond) {
          if (worker.monitors().answer(question, respond)) return true;
          if (config::is_question(question) || dissolution::is_question(question)) {
            worker.process().shared_config.answer(std::string(question),
                                                  on_thread_of(worker, respond));
            return true;
          }
          const std::optional<ClientQuery> query = decode_client_query(question);
          if (query) search_node(worker, *query, std::move(respond));
          return query.has_value();
        });
  }
}

}  // namespace azimuth
