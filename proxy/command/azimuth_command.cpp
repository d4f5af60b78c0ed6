// The AZIMUTH command: the node's state, a session's settings, and an operator's requests to the
// cluster.
//
// A "floor" is the replication position that a replica must have reached to serve a client's reads.
// A "scope" is a set of clients that share one floor. A "token" is a replication position as text,
// which an application can pass from one connection to another.
#include <utility>
#include <variant>

#include "conf/consistency.h"
#include "health/base/numbers.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/command/handlers.h"
#include "router/slots.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// A subcommand returns its reply, or a Step if it waits or sends the reply itself.
using ReplyOrStep = std::variant<std::string, Step>;

struct Invocation {
  Worker& worker;
  Client& client;
  Args args;                    // the whole command
  std::string_view allowed_by;  // Redis's reply to the permission check, if there was one
};

std::string unknown_error(const std::string& what) {
  return error_line("azimuth: unknown " + what);
}

// --- a session's settings ----------------------------------------------------------------------

// Shows or sets the session's consistency level. The level bounded-staleness takes a bound, either
// in milliseconds ("bounded-staleness 500") or in writes ("bounded-staleness 500 writes").
ReplyOrStep azimuth_consistency(const Invocation& asked) {
  Session& session = asked.client.session;
  if (asked.args.size() == 2) {
    std::string text(to_string(session.consistency));
    if (session.consistency == Consistency::kBoundedStaleness) {
      text += ' ' + std::to_string(session.staleness_bound);
      if (session.bound_in_writes) text += " writes";
    }
    return bulk_reply(text);
  }
  const auto level = parse_consistency(lower_case(asked.args[2]));
  if (!level) {
    return unknown_error(
        "consistency level: write strong, bounded-staleness, consistent-prefix, "
        "monotonic-reads, read-my-writes, causal or eventual");
  }
  const Args bound = asked.args.subspan(3);
  const bool bounded = *level == Consistency::kBoundedStaleness;
  uint32_t value = 0;
  if (!bound.empty()) {
    if (!bounded) return unknown_error("bound: only bounded-staleness takes one");
    const bool unit_ok = bound.size() == 1 || same_word(bound[1], "writes");
    if (!read_number(bound[0], value) || value == 0 || !unit_ok) {
      return unknown_error(
          "bound: write a number of milliseconds from 1 to 4294967295, or a number and the word "
          "writes");
    }
  } else if (bounded) {
    return unknown_error(
        "bound: bounded-staleness needs one, milliseconds, or a number and the word writes");
  }
  session.consistency = *level;
  session.consistency_set = true;
  session.staleness_bound = value;
  session.bound_in_writes = bound.size() == 2;
  return std::string(kOkReply);
}

ReplyOrStep azimuth_durability(const Invocation& asked) {
  if (asked.args.size() == 2) return bulk_reply(to_string(asked.client.session.durability));
  const auto level = parse_durability(lower_case(asked.args[2]));
  if (!level) return unknown_error("durability: write async or quorum");
  asked.client.session.durability = *level;
  asked.client.session.durability_set = true;
  return std::string(kOkReply);
}

ReplyOrStep azimuth_errors(const Invocation& asked) {
  if (asked.args.size() == 2) {
    return bulk_reply(asked.worker.backend().losses().hears_errors(asked.client) ? "on" : "off");
  }
  const bool on = same_word(asked.args[2], "on");
  if (!on && !same_word(asked.args[2], "off")) return unknown_error("word: write on or off");
  asked.client.session.errors_set = true;
  asked.client.session.errors_on_loss = on;
  return std::string(kOkReply);
}

ReplyOrStep azimuth_session(const Invocation& asked) {
  if (asked.args.size() == 2) return bulk_reply(to_string(asked.client.session.scope));
  const auto scope = parse_session_scope(lower_case(asked.args[2]));
  if (!scope || *scope == SessionScope::kByRole) {
    return unknown_error("session scope: write connection, user, client-name, node or node-reads");
  }
  asked.client.session.scope = *scope;
  asked.worker.backend().floors().enter_scope(asked.client);
  return std::string(kOkReply);
}

// --- tokens ------------------------------------------------------------------------------------

// Raises the floors of the client and of its scope to the token's position. Returns the reply.
std::string take_token(Worker& worker, Client& client, Position token) {
  const Topology& topology = worker.backend().topology();
  const std::optional<Position> position =
      topology.followed ? topology.lineage.from_token(token) : token;
  if (!position) {
    return "-TRYAGAIN azimuth: the token is of a history that this node does not know\r\n";
  }
  if (!topology.followed && token.epoch > topology.epoch) {
    return "-TRYAGAIN azimuth: the token is of epoch " + std::to_string(token.epoch) +
           ", and this node knows of " + std::to_string(topology.epoch) + " yet\r\n";
  }
  Position& floor = client.session.floor;
  worker.backend().floors().carry(client);
  const Position before = std::exchange(floor, *position);
  worker.backend().floors().carry(client);
  if (client.scope != nullptr && !topology.followed && floor.offset != kUnplaced) {
    // At this point `floor` holds only the token's position. The connection's previous floor,
    // `before`, is not passed to the scope, because its offset may not be known yet.
    client.scope->raise(floor);
  } else if (client.scope != nullptr && client.scope->sight().floor < floor) {
    // Two kinds of token must not raise a floor that other clients share. One is any token for
    // servers that azimuth does not manage: the nodes then share no signing key, so anybody could
    // forge it. The other is a token without an offset, which no replica would ever reach. In both
    // cases, the scope's next read goes to the primary instead.
    client.scope->show_unplaced();
  }
  floor = with_token(before, floor);
  return std::string(kOkReply);
}

// Returns the reply to AZIMUTH TOKEN. `reply` comes from the primary and contains its offset.
std::string make_token(Worker& worker, const Client& client, const std::string& reply) {
  const Topology& topology = worker.backend().topology();
  // Some hosted Redis services report no replication id. Azimuth never reads from their replicas,
  // so the token's offset does not matter and is set to 0.
  const bool nameless =
      topology.followed && topology.lineage.replid().empty() && !reply.starts_with('-');
  const std::optional<uint64_t> offset = nameless ? 0 : primary_offset(reply);
  if (!offset) return reply.starts_with('-') ? reply : error_line("azimuth: the primary has moved");
  Position position{topology.epoch, *offset};
  for (const Position& floor :
       {client.session.floor, client.scope ? client.scope->sight().floor : Position{}}) {
    const bool placed = floor.epoch == position.epoch && floor.offset != kUnplaced;
    if (placed) position.offset = std::max(position.offset, floor.offset);
  }
  if (topology.followed) position = topology.lineage.to_token(position.offset);
  return bulk_reply(worker.peers().tokens().make(position));
}

ReplyOrStep azimuth_token(const Invocation& asked) {
  Worker& worker = asked.worker;
  Client& client = asked.client;
  if (asked.args.size() == 2) {
    // If a failover has lost one of this session's writes, report that first. A token would cover
    // only the writes that survived, and so would hide the loss.
    if (const std::optional<Step> told = tell_of_lost_write(worker, client)) return *told;
    const auto then = [&worker, &client](const std::string& reply) {
      answer(worker, client, make_token(worker, client, reply));
    };
    // Ask the primary for its replication offset, which covers everything that this session has
    // written or read. The connection may send another command in place of ROLE, depending on the
    // user's rights and on who manages the servers.
    return ask_redis(worker, client, &command_row(CommandId::kRole), kAskRole, then, Topic::kToken);
  }
  const Result<Position> position = worker.peers().tokens().read(asked.args[2]);
  if (!position) return error_line("azimuth: " + position.error().message);
  // The token may come from an epoch that this node has not heard of yet. In that case the client
  // waits once for that epoch, and the command is then dispatched again.
  const Topology& topology = worker.backend().topology();
  uint64_t epoch = position->epoch;
  if (topology.followed) epoch = topology.epoch + (topology.lineage.from_token(*position) ? 0 : 1);
  client.waited = epoch > topology.epoch && !client.waited;
  if (!client.waited) return take_token(worker, client, *position);
  worker.backend().replica().wait_for_epoch(client, epoch);
  return Step::kWait;
}

// --- the node's state --------------------------------------------------------------------------

// Names the kind of connection that a command would use, or "azimuth" or "refused" if it is not
// forwarded.
std::string_view connection_of(const SessionView& view, const CommandRow* row, bool blocks) {
  if (row != nullptr && row->handling == Handling::kRefused) return "refused";
  if (blocks) return "dedicated";
  using enum Handling;
  if (row != nullptr && is_handled_as(*row, kAuth, kHello, kClient, kReset, kQuit, kAzimuth)) {
    return "azimuth";
  }
  if (row != nullptr && !is_handled_as(*row, kForward, kUrgent, kEval, kEvalsha)) {
    return to_string(channel_of(view, row, blocks));
  }
  if (view.in_multi || view.watching) return "dedicated";
  const Role role = role_for(view, row);
  return role == Role::kReads ? "reads" : role == Role::kScripts ? "scripts" : "writes";
}

ReplyOrStep azimuth_route(const Invocation& asked) {
  Worker& worker = asked.worker;
  Client& client = asked.client;
  if (!user_exists_or_wait(worker, client) || worker.backend().replica().prepare_or_wait(client)) {
    return Step::kWait;
  }
  const Args command = asked.args.subspan(2);
  const CommandRow* row = resolve(command, worker.extra_commands());
  if (row != nullptr) row = &routed_as(worker, *row, command);
  const bool blocks = row != nullptr && asks_to_block(*row, command);
  // A client that is pinned to its own connection never reads from a replica.
  const bool own = client.pinned() && !client.transaction.active();
  const Scope::Sight shared = Floors::shared_sight(client);
  Backend& backend = worker.backend();
  const Topology& topology = backend.topology();
  const SessionView view = backend.floors().view_of(client, shared);
  const size_t bytes = encode_request(command).size();
  const Route route = own ? decide(topology, view, row, {}, blocks)
                          : backend.replica().pick(client, row, view, shared, blocks, bytes).route;
  std::string node = route.member < 0 ? "" : topology.members[static_cast<size_t>(route.member)].id;
  std::string_view reason =
      to_string(own && route.reason == Reason::kNotReady ? Reason::kPrimaryOnly : route.reason);
  std::optional<SlotRoute> by_slot;
  if (topology.shards) {
    by_slot = route_by_slot(*topology.shards, row, command);
    reason = by_slot->reason;
    if (by_slot->slot >= 0) node = by_slot->primary;
    const ShardPath::ReadRoute at_shard =
        by_slot->one_key && !blocks
            ? worker.shards()->read_route(client, *row, static_cast<uint16_t>(by_slot->slot))
            : ShardPath::ReadRoute();
    if (!at_shard.replica.empty()) node = at_shard.replica;
    if (at_shard.reason) reason = to_string(*at_shard.reason);
  }
  const bool at_replica = route.member >= 0 && route.member != topology.primary;
  const std::string_view connection =
      at_replica && row != nullptr && is_script(*row) ? "reads" : connection_of(view, row, blocks);
  std::string out;
  append_map(out, client.session.protocol, by_slot ? 6 : 4);
  append_bulks(out, {"node", node, "connection", connection, "reason", reason, "command",
                     row != nullptr ? row->name : "unknown"});
  if (!by_slot) return out;
  append_bulk(out, "slot");
  append_integer(out, by_slot->slot);
  append_bulk(out, "shard");
  append_integer(out, by_slot->shard);
  return out;
}

ReplyOrStep azimuth_members(const Invocation& asked) {
  std::string members;
  size_t count = 0;
  const auto add = [&](const Member& member, bool primary) {
    const bool ready = member.alive && (primary || member.readiness == Readiness::kReady);
    append_map(members, asked.client.session.protocol, 6);
    append_bulks(members, {"id", member.id, "zone", member.zone, "region", member.region, "role",
                           primary ? "primary" : "replica", "alive", member.alive ? "yes" : "no",
                           "ready", ready ? "yes" : "no"});
    ++count;
  };
  const auto add_server = [&](const ShardServer& server, bool primary) {
    add({to_string(server.endpoint), server.zone, {}, {}, {}, server.online, Readiness::kReady},
        primary);
  };
  const Topology& topology = asked.worker.backend().topology();
  if (topology.shards) {
    for (const Shard& shard : topology.shards->shards) {
      add_server(shard.primary, true);
      for (const ShardServer& replica : shard.replicas) add_server(replica, false);
    }
  } else {
    for (const Member& member : topology.members) add(member, &member == topology.primary_member());
  }
  std::string out;
  append_array(out, count);
  return out + members;
}

ReplyOrStep azimuth_status(const Invocation& asked) {
  std::string out;
  append_verbatim(out, asked.client.session.protocol, "txt",
                  asked.worker.process().status_json(!asked.allowed_by.starts_with("-NOPERM")));
  return out;
}

std::string slowlog_reply(std::string_view what, const std::vector<SlowlogEntry>& entries) {
  if (same_word(what, "reset")) return std::string(kOkReply);
  if (same_word(what, "len")) return ":" + std::to_string(entries.size()) + "\r\n";
  std::string out;
  append_array(out, entries.size());
  for (const SlowlogEntry& entry : entries) {
    append_array(out, 6);
    append_integer(out, static_cast<int64_t>(entry.id));
    append_integer(out, entry.unix_time_s);
    append_integer(out, static_cast<int64_t>(entry.duration_us));
    append_array(out, entry.args.size());
    for (const std::string& arg : entry.args) append_bulk(out, arg);
    append_bulks(out, {entry.client_address, entry.client_name});
  }
  return out;
}

ReplyOrStep azimuth_slowlog(const Invocation& asked) {
  Worker& worker = asked.worker;
  const std::string_view what = asked.args[2];
  std::optional<int64_t> count = -1;  // -1 means all entries
  if (same_word(what, "get")) count = asked.args.size() > 3 ? parse_integer(asked.args[3]) : 10;
  if (!count || *count < -1) return error_line("count should be greater than or equal to -1");
  // `logs` has one element for each worker. It needs no lock, because each worker writes only its
  // own element.
  const auto logs =
      std::make_shared<std::vector<std::vector<SlowlogEntry>>>(worker.process().workers.size());
  const auto ask = [logs, reset = same_word(what, "reset")](Worker& each, const Tell& tell) {
    if (reset) each.slowlog().reset();
    (*logs)[each.index()] = each.slowlog().copy();
    tell({});
  };
  const size_t most = *count < 0 ? SIZE_MAX : static_cast<size_t>(*count);
  const auto then = [&worker, &client = asked.client, logs, what, most](const std::string&) {
    answer(worker, client, slowlog_reply(what, merge_slowlogs(std::move(*logs), most)));
  };
  gather_from_workers(worker, ask, continuation(worker, asked.client, then));
  return Step::kDone;
}

// --- an operator's requests to the cluster -----------------------------------------------------

std::optional<Wish> region_wish(Args args) {
  using Kind = Wish::Kind;
  if (args.size() == 3 && same_word(args[2], "reset")) return Wish{Kind::kResetRegion, 0, {}};
  if (args.size() < 4) return std::nullopt;
  std::string names(args[3]);
  Args more = args.subspan(4);
  if (same_word(args[2], "lost")) {
    const bool confirmed = !more.empty() && same_word(more.back(), "yes");
    if (confirmed) more = more.first(more.size() - 1);
    for (const std::string_view name : more) names.append(" ").append(name);
    return Wish{confirmed ? Kind::kLoseConfirmed : Kind::kLose, 0, names};
  }
  const bool fewer = more.size() == 1 && same_word(more[0], "fewer-voters");
  if (!same_word(args[2], "move") || !(fewer || more.empty())) return std::nullopt;
  return Wish{fewer ? Kind::kMoveToFewer : Kind::kMove, 0, names};
}

// Parses SWITCHOVER, ELECT, MEMBER or REGION into a Wish, an operator's request to the cluster.
// Returns nullopt if the arguments are invalid.
std::optional<Wish> wish_in(Args args) {
  using Kind = Wish::Kind;
  if (same_word(args[1], "region")) return region_wish(args);
  const std::string node(args.size() > 2 ? args.back() : std::string_view());
  if (same_word(args[1], "switchover")) return Wish{Kind::kSwitchOver, 0, node};
  const bool elect = same_word(args[1], "elect");
  if (same_word(args[2], elect ? "force" : "add"))
    return Wish{elect ? Kind::kForce : Kind::kAdd, 0, node};
  if (!elect && same_word(args[2], "remove")) return Wish{Kind::kRemove, 0, node};
  return std::nullopt;
}

// Passes the operator's request to the control thread, which answers once the request has succeeded
// or failed.
ReplyOrStep azimuth_wish(const Invocation& asked) {
  Worker& worker = asked.worker;
  const auto then = [&worker, &client = asked.client](const std::string& why_not) {
    answer(worker, client,
           why_not.empty() ? std::string(kOkReply) : error_line("azimuth: " + why_not));
  };
  const Wish wish = *wish_in(asked.args);
  worker.process().ask_group(wish.kind, wish.node,
                             on_thread_of(worker, continuation(worker, asked.client, then)));
  return Step::kDone;
}

// --- all subcommands ---------------------------------------------------------------------------

constexpr std::string_view kHelp[] = {
    "AZIMUTH <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "STATUS",
    "    The node's state as JSON.",
    "MEMBERS",
    "    The members of the cluster: id, zone, region, role, alive, ready.",
    "ROUTE <command> [<arg> ...]",
    "    Where this command of this session would go, and why.",
    "CONSISTENCY [<level> [<bound>]]",
    "    The session's consistency level; sets it.",
    "TOKEN [<token>]",
    "    What this session has written and read, as a token; lets it read no older than a token.",
    "DURABILITY [<level>]",
    "    The session's durability; sets it.",
    "ERRORS [on | off]",
    "    Whether the session is told by errors that Redis is lost, or disconnected; sets it.",
    "SESSION [<scope>]",
    "    Whose writes and reads its reads do not fall behind: its connection's, or those of all of",
    "    its user, its client-name, its node; sets it.",
    "SLOWLOG GET [<count>] | LEN | RESET",
    "    Requests that took long, as azimuth saw them.",
    "SWITCHOVER [<node>|<zone>]",
    "    Makes that member, or the best one, the primary; answers when it is done.",
    "ELECT FORCE <node>",
    "    Makes a member the primary though it may lack acknowledged writes: when no fit one is "
    "left.",
    "MEMBER REMOVE <node>",
    "    Removes a member, even a dead one; a primary switches over first.",
    "MEMBER ADD <node>",
    "    Lets a removed member join again. A new one joins by itself.",
    "REGION MOVE <region> [FEWER-VOTERS]",
    "    Moves the votes and the primary to that region's members; answers when it is done.",
    "REGION LOST <region or node> ... [YES]",
    "    Says what may be missing without those voters; with YES the others go on without them.",
    "REGION RESET",
    "    Lets each member's cluster.voter say again whether it votes.",
    "HELP",
    "    This text.",
};

ReplyOrStep azimuth_help(const Invocation&) {
  std::string out;
  append_array(out, std::size(kHelp));
  for (std::string_view line : kHelp) append_simple(out, line);
  return out;
}

struct AzimuthSubcommand {
  std::string_view name;
  size_t words_min, words_max;  // these counts include AZIMUTH and the subcommand
  bool needs_right;  // Redis's ACL must allow the subcommand first (session/permission.h).
  ReplyOrStep (*run)(const Invocation&);
};
constexpr AzimuthSubcommand kAzimuthSubcommands[] = {
    {"status", 2, 2, true, azimuth_status},
    {"members", 2, 2, true, azimuth_members},
    {"route", 3, SIZE_MAX, false, azimuth_route},
    {"consistency", 2, 5, false, azimuth_consistency},
    {"token", 2, 3, false, azimuth_token},
    {"durability", 2, 3, false, azimuth_durability},
    {"errors", 2, 3, false, azimuth_errors},
    {"session", 2, 3, false, azimuth_session},
    {"slowlog", 3, SIZE_MAX, true, azimuth_slowlog},
    {"switchover", 2, 3, true, azimuth_wish},
    {"elect", 4, 4, true, azimuth_wish},
    {"member", 4, 4, true, azimuth_wish},
    {"region", 3, SIZE_MAX, true, azimuth_wish},
    {"help", 2, SIZE_MAX, false, azimuth_help},
};

// Returns the subcommand that `args` names, or null if it is unknown or its arguments are invalid.
const AzimuthSubcommand* azimuth_subcommand(Args args) {
  for (const AzimuthSubcommand& each : kAzimuthSubcommands) {
    const bool fits = args.size() >= each.words_min && args.size() <= each.words_max;
    if (!fits || !same_word(args[1], each.name)) continue;
    if (each.run == azimuth_slowlog && !is_any_word(args[2], {"get", "len", "reset"})) break;
    if (each.run != azimuth_wish || wish_in(args)) return &each;
  }
  return nullptr;
}

std::string azimuth_usage(Args args) {
  if (args.size() > 1 && same_word(args[1], "slowlog")) {
    return error_line("azimuth: write AZIMUTH SLOWLOG GET [count], LEN or RESET");
  }
  return unknown_error("subcommand or wrong number of arguments. Try AZIMUTH HELP.");
}

}  // namespace

Step handle_azimuth(Worker& worker, Client& client, const Request& request) {
  if (!drained_or_wait(client)) return Step::kWait;
  const CommandRow& row = command_row(CommandId::kAzimuth);
  const std::vector<std::string_view> args = all_args(request);
  const AzimuthSubcommand* const found = azimuth_subcommand(args);
  if (found == nullptr || !found->needs_right) {
    const ReplyOrStep outcome =
        found != nullptr ? found->run({worker, client, args, {}}) : azimuth_usage(args);
    const Step* const step = std::get_if<Step>(&outcome);
    if (step == nullptr || *step == Step::kDone) worker.record_command(&row, CommandRoute::kLocal);
    return step != nullptr ? *step : answer_in_turn(worker, client, std::get<std::string>(outcome));
  }
  if (found->run == azimuth_wish && !worker.process().ask_group) {
    return answer_in_turn(worker, client, "-ERR azimuth: this node is in no cluster\r\n");
  }
  // The permission check runs at the primary's Redis, or at the local Redis if there is no primary.
  // If neither exists, the command has to be refused.
  if (worker.backend().topology().vacant() && !has_own_redis(worker.settings())) {
    return answer_in_turn(worker, client,
                          "-ERR azimuth: there is no primary and no Redis here that could allow "
                          "it: ask a member, or the admin listener\r\n");
  }
  return ask_permission(worker, client, request, row);
}

void perform_azimuth(Worker& worker, Client& client, Args args, std::string_view reply) {
  const ReplyOrStep outcome = azimuth_subcommand(args)->run({worker, client, args, reply});
  if (const auto* const text = std::get_if<std::string>(&outcome)) answer(worker, client, *text);
}

}  // namespace azimuth
