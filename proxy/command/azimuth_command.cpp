// The AZIMUTH command: the node's state, a session's settings, and requests to the group.
#include <charconv>
#include <optional>
#include <utility>

#include "conf/consistency.h"
#include "proxy/command/ask_all.h"
#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "proxy/command/region_wish.h"
#include "router/slots.h"
#include "session/reply_writer.h"
#include "session/strict_integer.h"
#include "session/words.h"

namespace azimuth {
namespace {

std::string unknown_error(std::string_view what) {
  return error_line("azimuth: unknown " + std::string(what));
}

// "bounded-staleness 500" means milliseconds, "bounded-staleness 500 writes" writes.
std::string set_consistency(Session& session, Consistency level,
                            std::span<const std::string_view> bound) {
  const bool bounded = level == Consistency::kBoundedStaleness;
  uint32_t value = 0;
  if (!bound.empty()) {
    if (!bounded) return unknown_error("bound: only bounded-staleness takes one");
    const char* const end = bound[0].data() + bound[0].size();
    const auto parsed = std::from_chars(bound[0].data(), end, value);
    const bool unit_ok = bound.size() == 1 || same_word(bound[1], "writes");
    if (parsed.ec != std::errc() || parsed.ptr != end || value == 0 || !unit_ok) {
      return unknown_error(
          "bound: write a number of milliseconds from 1 to 4294967295, or a number and the word "
          "writes");
    }
  } else if (bounded) {
    return unknown_error(
        "bound: bounded-staleness needs one, milliseconds, or a number and the word "
        "writes");
  }
  session.consistency = level;
  session.staleness_bound = value;
  session.bound_in_writes = bound.size() == 2;
  return std::string(kOkReply);
}

std::string consistency_of(const Session& session) {
  std::string text(to_string(session.consistency));
  if (session.consistency == Consistency::kBoundedStaleness) {
    text += ' ' + std::to_string(session.staleness_bound);
    if (session.bound_in_writes) text += " writes";
  }
  return text;
}

std::string set_scope(Worker& worker, Client& client, std::string_view wanted) {
  const auto scope = parse_session_scope(lower_case(wanted));
  if (!scope || *scope == SessionScope::kByRole) {
    return unknown_error("session scope: write connection, user, client-name, node or node-reads");
  }
  client.session.scope = *scope;
  worker.backend().floors().enter_scope(client);
  return std::string(kOkReply);
}

// Raises the floor of the client, and of its scope, to the token's position.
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
    client.scope->raise(floor);  // the token alone: the connection's floor may have no position yet
  } else if (client.scope != nullptr && client.scope->sight().floor < floor) {
    // Followers share no key, so anybody can make their tokens, which must not raise a floor that
    // other clients share. Nor must a token without an offset, which no replica would ever reach.
    // The scope's next read goes to the primary instead.
    client.scope->show_unplaced();
  }
  floor = with_token(before, floor);
  return std::string(kOkReply);
}

// The epoch that this node must have reached to understand a token.
uint64_t epoch_of_token(const Topology& topology, Position token) {
  if (!topology.followed) return token.epoch;
  return topology.lineage.from_token(token) ? topology.epoch : topology.epoch + 1;
}

// The connection that a command would go on, or who answers it.
std::string_view connection_of(const SessionView& view, const CommandRow* row, bool blocks) {
  if (row != nullptr && row->handling == Handling::kRefused) return "refused";
  if (blocks) return "dedicated";
  switch (row != nullptr ? row->handling : Handling::kForward) {
    case Handling::kAuth:
    case Handling::kHello:
    case Handling::kClient:
    case Handling::kReset:
    case Handling::kQuit:
    case Handling::kAzimuth:
      return "azimuth";
    case Handling::kForward:
    case Handling::kUrgent:
    case Handling::kEval:
    case Handling::kEvalsha:
      break;
    default:
      return to_string(channel_of(view, row, blocks));
  }
  if (view.in_multi || view.watching) return "dedicated";
  const Role role = role_for(view, row);
  return role == Role::kReads ? "reads" : role == Role::kScripts ? "scripts" : "writes";
}

void append_route(std::string& out, Worker& worker, Client& client,
                  std::span<const std::string_view> command) {
  const CommandRow* row = resolve(command, worker.extra_commands());
  if (row != nullptr) row = &routed_as(worker, *row, command);
  const bool blocks = row != nullptr && asks_to_block(*row, command);
  // A client that is pinned to its own connection reads at no replica.
  const bool own = client.pinned() && !client.session.in_multi && !client.session.watching;
  const Scope::Sight shared = Floors::shared_sight(client);
  const SessionView view = worker.backend().floors().view_of(client, shared);
  const Route route =
      own ? decide(worker.backend().topology(), view, row, {}, blocks)
          : worker.backend()
                .replica()
                .pick(client, row, view, shared, blocks, encode_request(command).size())
                .route;
  const Topology& topology = worker.backend().topology();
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
  append_map(out, client.session.protocol, by_slot ? 6 : 4);
  append_bulk(out, "node");
  append_bulk(out, node);
  append_bulk(out, "connection");
  const bool at_replica = route.member >= 0 && route.member != topology.primary;
  append_bulk(out, at_replica && row != nullptr && is_script(*row)
                       ? "reads"
                       : connection_of(view, row, blocks));
  append_bulk(out, "reason");
  append_bulk(out, reason);
  append_bulk(out, "command");
  append_bulk(out, row != nullptr ? row->name : std::string_view("unknown"));
  if (!by_slot) return;
  append_bulk(out, "slot");
  append_integer(out, by_slot->slot);
  append_bulk(out, "shard");
  append_integer(out, by_slot->shard);
}

void append_member(std::string& out, const Member& member, bool primary, int protocol) {
  const bool ready = member.alive && (primary || member.readiness == Readiness::kReady);
  append_map(out, protocol, 6);
  for (const auto& [key, value] : {std::pair<std::string_view, std::string_view>{"id", member.id},
                                   {"zone", member.zone},
                                   {"region", member.region},
                                   {"role", primary ? "primary" : "replica"},
                                   {"alive", member.alive ? "yes" : "no"},
                                   {"ready", ready ? "yes" : "no"}}) {
    append_bulk(out, key);
    append_bulk(out, value);
  }
}

void append_shard_members(std::string& out, const ShardMap& map, int protocol) {
  const auto append = [&](const ShardServer& server, bool primary) {
    const Member member{to_string(server.endpoint), server.zone, {}, {}, {}, server.online,
                        Readiness::kReady};
    append_member(out, member, primary, protocol);
  };
  size_t count = 0;
  for (const Shard& shard : map.shards) count += 1 + shard.replicas.size();
  append_array(out, count);
  for (const Shard& shard : map.shards) {
    append(shard.primary, true);
    for (const ShardServer& replica : shard.replicas) append(replica, false);
  }
}

void append_members(std::string& out, const Topology& topology, int protocol) {
  if (topology.shards) return append_shard_members(out, *topology.shards, protocol);
  append_array(out, topology.members.size());
  for (const Member& member : topology.members) {
    append_member(out, member, &member == topology.primary_member(), protocol);
  }
}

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
    "    Hands the writes over to that member, or to the fittest; answers when it is done.",
    "ELECT FORCE <node>",
    "    Makes a member the primary though it may lack acknowledged writes: when no fit one is "
    "left.",
    "MEMBER REMOVE <node>",
    "    Takes a node out of the cluster for good, a dead one too; the primary hands over first.",
    "MEMBER ADD <node>",
    "    Lets a node that was taken out in again. A new one joins by itself.",
    "REGION MOVE <region> [FEWER-VOTERS]",
    "    Moves the votes and the primary to that region's members; answers when it is done.",
    "REGION LOST <region or node> ... [YES]",
    "    Says what may be missing without those voters; with YES the others go on without them.",
    "REGION RESET",
    "    Lets each member's cluster.voter say again whether it votes.",
    "HELP",
    "    This text.",
};

// True for the subcommands that Redis's ACL must allow first (session/permission.h).
bool needs_right(std::span<const std::string_view> args) {
  const std::string_view sub = args.size() > 1 ? args[1] : std::string_view();
  if (same_word(sub, "status") || same_word(sub, "members")) return args.size() == 2;
  if (same_word(sub, "region")) return region_wish(args).has_value();
  if (same_word(sub, "slowlog")) {
    return args.size() >= 3 &&
           (same_word(args[2], "get") || same_word(args[2], "len") || same_word(args[2], "reset"));
  }
  return (same_word(sub, "switchover") && args.size() <= 3) ||
         (same_word(sub, "elect") && args.size() == 4 && same_word(args[2], "force")) ||
         (same_word(sub, "member") && args.size() == 4 &&
          (same_word(args[2], "add") || same_word(args[2], "remove")));
}

bool is_group_wish(std::string_view sub) {
  return same_word(sub, "switchover") || same_word(sub, "elect") || same_word(sub, "member") ||
         same_word(sub, "region");
}

// Asks the primary's Redis for permission, or the local Redis if there is no primary.
Step ask_right(Worker& worker, Client& client, const Request& request) {
  if (is_group_wish(request.args()[1]) && !worker.process().ask_group) {
    return answer_in_turn(worker, client, "-ERR azimuth: this node is in no cluster\r\n");
  }
  if (worker.backend().topology().vacant() && !has_own_redis(worker.settings())) {
    return answer_in_turn(worker, client,
                          "-ERR azimuth: there is no primary and no Redis here that could allow "
                          "it: ask a member, or the admin listener\r\n");
  }
  return ask_permission(worker, client, request, command_row(CommandId::kAzimuth));
}

void perform_slowlog(Worker& worker, Client& client, std::span<const std::string_view> args) {
  const std::string_view what = args[2];
  int64_t count = 10;
  if (same_word(what, "get") && args.size() > 3) {
    const std::optional<int64_t> asked = parse_integer(args[3]);
    if (!asked || *asked < -1) {
      return answer(worker, client, error_line("count should be greater than or equal to -1"));
    }
    count = *asked;
  }
  struct Logs {
    std::mutex mutex;
    std::vector<std::vector<SlowlogEntry>> logs;
  };
  const auto gathered = std::make_shared<Logs>();
  const bool reset = same_word(what, "reset");
  const auto ask = [gathered, reset](Worker& each, const Tell& tell) {
    if (reset) each.slowlog().reset();
    {
      const std::lock_guard<std::mutex> lock(gathered->mutex);
      gathered->logs.push_back(each.slowlog().copy());
    }
    tell({});
  };
  const std::string word(what);
  ask_all(worker, client, ask,
          [gathered, count, word](Worker& home, Client& asking, const std::string&) {
            std::string out;
            const bool all = !same_word(word, "get") || count < 0;
            const size_t most = all ? SIZE_MAX : static_cast<size_t>(count);
            const std::vector<SlowlogEntry> entries =
                merge_slowlogs(std::move(gathered->logs), most);
            if (same_word(word, "reset")) {
              out = kOkReply;
            } else if (same_word(word, "len")) {
              append_integer(out, static_cast<int64_t>(entries.size()));
            } else {
              append_array(out, entries.size());
              for (const SlowlogEntry& entry : entries) {
                append_array(out, 6);
                append_integer(out, static_cast<int64_t>(entry.id));
                append_integer(out, entry.unix_time_s);
                append_integer(out, static_cast<int64_t>(entry.duration_us));
                append_array(out, entry.args.size());
                for (const std::string& arg : entry.args) append_bulk(out, arg);
                append_bulk(out, entry.client_address);
                append_bulk(out, entry.client_name);
              }
            }
            answer(home, asking, out);
          });
}

// Passes the request to the control thread, which answers when it has succeeded or failed. The
// client may have left by then.
void perform_group_wish(Worker& worker, Client& client, std::span<const std::string_view> args) {
  Wish::Kind kind = Wish::Kind::kSwitchOver;
  if (same_word(args[1], "elect"))
    kind = Wish::Kind::kForce;
  else if (same_word(args[1], "member"))
    kind = same_word(args[2], "add") ? Wish::Kind::kAdd : Wish::Kind::kRemove;
  std::string node(args.size() > 2 ? args.back() : std::string_view());
  if (const auto wish = same_word(args[1], "region") ? region_wish(args) : std::nullopt) {
    kind = wish->kind;
    node = wish->node;
  }
  park(client, Wait::kAnswer);
  const auto tell = [&worker, ref = client.self](const std::string& why_not) {
    worker.post([ref, why_not](Worker& home) {
      const std::string reply =
          why_not.empty() ? std::string(kOkReply) : error_line("azimuth: " + why_not);
      end_wait(home, ref, [&](Client& asking) { answer(home, asking, reply); });
    });
  };
  worker.process().ask_group(kind, node, tell);
}

void finish_token(Worker& worker, Client& client, const std::string& reply) {
  const Topology& topology = worker.backend().topology();
  // A service that names no history has no readable replicas, so any token will do.
  const bool nameless =
      topology.followed && topology.lineage.replid().empty() && !reply.starts_with('-');
  const std::optional<uint64_t> offset = nameless ? 0 : primary_offset(reply);
  if (!offset) {
    return answer(worker, client,
                  reply.starts_with('-') ? reply : error_line("azimuth: the primary has moved"));
  }
  Position position{topology.epoch, *offset};
  for (const Position& floor :
       {client.session.floor, client.scope ? client.scope->sight().floor : Position{}}) {
    const bool placed = floor.epoch == position.epoch && floor.offset != kUnplaced;
    if (placed) position.offset = std::max(position.offset, floor.offset);
  }
  if (topology.followed) position = topology.lineage.to_token(position.offset);
  std::string out;
  append_bulk(out, worker.peers().tokens().make(position));
  answer(worker, client, out);
}

}  // namespace

Step handle_azimuth(Worker& worker, Client& client, const Request& request) {
  if (!drained_or_wait(client)) return Step::kWait;
  const std::span<const std::string_view> args = request.args();
  const std::string_view sub = args.size() > 1 ? args[1] : std::string_view();
  std::string out;
  if (needs_right(args)) return ask_right(worker, client, request);
  if (same_word(sub, "route") && (!user_exists_or_wait(worker, client) ||
                                  worker.backend().replica().prepare_or_wait(client))) {
    return Step::kWait;
  }
  worker.record_command(&command_row(CommandId::kAzimuth), CommandRoute::kLocal);
  if (same_word(sub, "help")) {
    append_array(out, std::size(kHelp));
    for (std::string_view line : kHelp) append_simple(out, line);
  } else if (same_word(sub, "route") && args.size() > 2) {
    const std::vector<std::string_view> all = all_args(request);
    append_route(out, worker, client, std::span(all).subspan(2));
  } else if (same_word(sub, "consistency") && args.size() <= 5) {
    if (args.size() == 2) {
      append_bulk(out, consistency_of(client.session));
    } else if (const auto level = parse_consistency(lower_case(args[2]))) {
      out = set_consistency(client.session, *level, args.subspan(3));
    } else {
      out = unknown_error(
          "consistency level: write strong, bounded-staleness, consistent-prefix, "
          "monotonic-reads, read-my-writes, causal or eventual");
    }
  } else if (same_word(sub, "durability") && args.size() <= 3) {
    if (args.size() == 2) {
      append_bulk(out, to_string(client.session.durability));
    } else if (const auto level = parse_durability(lower_case(args[2]))) {
      client.session.durability = *level;
      out = kOkReply;
    } else {
      out = unknown_error("durability: write async or quorum");
    }
  } else if (same_word(sub, "errors") && args.size() <= 3) {
    const bool on = args.size() == 3 && same_word(args[2], "on");
    if (args.size() == 2) {
      append_bulk(out, worker.backend().losses().hears_errors(client) ? "on" : "off");
    } else if (on || same_word(args[2], "off")) {
      client.session.errors_set = true;
      client.session.errors_on_loss = on;
      out = kOkReply;
    } else {
      out = unknown_error("word: write on or off");
    }
  } else if (same_word(sub, "session") && args.size() <= 3) {
    if (args.size() == 2) {
      append_bulk(out, to_string(client.session.scope));
    } else {
      out = set_scope(worker, client, args[2]);
    }
  } else if (same_word(sub, "token") && args.size() == 2) {
    // Report a lost write first: a token for the surviving history would hide it.
    if (const std::optional<Step> told = tell_of_lost_write(worker, client)) return *told;
    // The primary's own offset is at or beyond all that this session has done and seen.
    const CommandRow* const role = &command_row(CommandId::kRole);
    // The connection words the question, for its user and its kind of group.
    return ask_redis(worker, client, role, kAskRole, finish_token, Topic::kToken);
  } else if (same_word(sub, "token") && args.size() == 3) {
    const Result<Position> position = worker.peers().tokens().read(args[2]);
    const Topology& topology = worker.backend().topology();
    const uint64_t epoch = position.ok() ? epoch_of_token(topology, *position) : 0;
    if (epoch > topology.epoch && !client.waited) {
      client.waited = true;
      worker.backend().replica().wait_for_epoch(client, epoch);
      return Step::kWait;
    }
    client.waited = false;
    out = position.ok() ? take_token(worker, client, *position)
                        : error_line("azimuth: " + position.error().message);
  } else if (same_word(sub, "slowlog")) {
    out = error_line("azimuth: write AZIMUTH SLOWLOG GET [count], LEN or RESET");
  } else {
    out = error_line("azimuth: unknown subcommand or wrong number of arguments. Try AZIMUTH HELP.");
  }
  return answer_in_turn(worker, client, out);
}

void perform_azimuth(Worker& worker, Client& client, std::span<const std::string_view> args,
                     std::string_view reply) {
  std::string out;
  if (same_word(args[1], "slowlog")) return perform_slowlog(worker, client, args);
  if (is_group_wish(args[1])) return perform_group_wish(worker, client, args);
  if (same_word(args[1], "status")) {
    append_verbatim(out, client.session.protocol, "txt",
                    worker.process().status_json(!reply.starts_with("-NOPERM")));
  } else {
    append_members(out, worker.backend().topology(), client.session.protocol);
  }
  answer(worker, client, out);
}

}  // namespace azimuth
