// CLIENT: its subcommands are about azimuth's own clients, on all workers. Before azimuth does one,
// Redis is asked, as the user, for a harmless form of the same subcommand: its ACL decides.
#include <algorithm>
#include <charconv>
#include <map>

#include "proxy/command/ask_all.h"
#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "session/client_command.h"
#include "session/permission.h"
#include "session/reply_writer.h"
#include "session/strict_integer.h"
#include "session/tracking.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kConnectionGone =
    "-CLUSTERDOWN azimuth: the connection to Redis was lost; the command did not run\r\n";

// A client as CLIENT LIST shows it; the texts are borrowed from the second.
struct Described {
  ClientDescription line;
  std::string addr, laddr, cmd;
};

void describe(Worker& worker, Client& client, Described& out) {
  const Session& session = client.session;
  ClientDescription& line = out.line;
  out.addr = peer_text(client.wire.fd());
  out.laddr = local_text(client.wire.fd());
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
}

// Whom nobody can name is whoever is meant: else there would be a place to hide.
bool means(Worker& worker, Client& client, const ClientFilter& filter, uint64_t self) {
  Described described;
  describe(worker, client, described);
  if (client.nameless && filter.user) described.line.user = *filter.user;
  return filter.matches(described.line, self);
}

uint64_t leading_id(std::string_view line) {
  uint64_t id = 0;
  std::from_chars(line.data() + 3, line.data() + line.size(), id);  // behind "id="
  return id;
}

void list_clients(Worker& worker, Client& client, const ClientListRequest& request) {
  const auto ask = [filter = request.filter, self = client.id](Worker& each, std::string& out) {
    each.clients().for_each([&](Client& one) {
      Described described;
      describe(each, one, described);
      if (!filter.matches(described.line, self)) return;
      append_client_line(out, described.line);
      out += '\n';
    });
  };
  ask_all(worker, client, ask, [request](Worker& home, Client& asking, const std::string& all) {
    std::map<uint64_t, std::string_view> lines;  // by id, as Redis lists them
    for (std::string_view rest = all; !rest.empty();) {
      const size_t end = rest.find('\n') + 1;
      lines.emplace(leading_id(rest), rest.substr(0, end));
      rest.remove_prefix(end);
    }
    std::string text;
    if (!request.ids.empty()) {
      for (int64_t id : request.ids) {
        const auto found = lines.find(static_cast<uint64_t>(id));
        if (found != lines.end()) text += found->second;
      }
    } else {
      for (const auto& [id, line] : lines) text += line;
    }
    std::string out;
    append_verbatim(out, asking.session.protocol, "txt", text);
    answer(home, asking, out);
  });
}

void kill_clients(Worker& worker, Client& client, const ClientFilter& filter) {
  const uint64_t self = client.id;
  const auto ask = [filter, self](Worker& each, std::string& out) {
    std::vector<Client*> doomed;
    each.clients().for_each([&](Client& one) {
      if (means(each, one, filter, self)) doomed.push_back(&one);
    });
    for (Client* one : doomed) {
      out += one->id == self ? 'S' : 'k';
      if (one->id != self) each.clients().cut(*one, CutReason::kKilled);
    }
  };
  ask_all(worker, client, ask, [filter](Worker& home, Client& asking, const std::string& all) {
    std::string out;
    append_kill_reply(out, filter, all.size());
    answer(home, asking, out);
    if (all.find('S') == std::string::npos) return;
    home.clients().close_when_flushed(asking);
  });
}

// The id that Redis knows a blocked client by, or nothing.
void unblock_client(Worker& worker, Client& client, const UnblockRequest& request) {
  const auto ask = [id = request.id](Worker& each, std::string& out) {
    Client* one = each.clients().find_by_id(static_cast<uint64_t>(id));
    if (one == nullptr || one->wait != Wait::kBlocked || one->dedicated == nullptr) return;
    if (one->dedicated->parked()) return;  // the present primary does not know it
    one->dedicated->taint();               // so that the id means nobody else when Redis is told it
    out = std::to_string(one->dedicated->connector().client_id());
  };
  ask_all(worker, client, ask,
          [request](Worker& home, Client& asking, const std::string& redis_id) {
            if (redis_id.empty()) return answer(home, asking, ":0\r\n");
            const std::vector<std::string_view> command = {
                "CLIENT", "UNBLOCK", redis_id, request.with_error ? "ERROR" : "TIMEOUT"};

            Upstream& asked = asking.pinned() && asking.dedicated != nullptr
                                  ? *asking.dedicated
                                  : home.backend().pool().shared(*asking.identity, Role::kReads);
            asked.forward(asking, entry_of_ours(asking), {}, encode_request(command));
          });
}

// Whom CLIENT KILL or UNBLOCK means.
struct Meant {
  explicit Meant(std::span<const std::string_view> args) {
    if (same_word(args[1], "unblock")) {
      if (const auto request = parse_client_unblock(args)) blocked = request->id;
    } else if (const auto filter = parse_client_kill(args)) {
      killed = *filter;
    }
  }
  bool is(Worker& worker, Client& client, uint64_t self) const {
    if (blocked) {
      return static_cast<uint64_t>(*blocked) == client.id && client.wait == Wait::kBlocked;
    }
    return killed && means(worker, client, *killed, self);
  }

  std::optional<int64_t> blocked;  // by its id
  std::optional<ClientFilter> killed;
};

// --- CLIENT TRACKING ---------------------------------------------------------------------------

void finish_tracking(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> args = take_deferred(client);
  if (reply.starts_with("+OK")) {
    TrackingState& state = client.session.extra().tracking;
    const auto request = parse_client_tracking(views(args), state, [](int64_t) { return true; });
    if (request) {
      apply_tracking(state, *request);
      client.session.tracking = state.on;
    }
  }
  answer(worker, client, reply);
}

// CLIENT GETREDIR and TRACKINGINFO must name azimuth's id for the target, not Redis's.
void finish_redirect(Worker& worker, Client& client, const std::string& reply) {
  const auto id = static_cast<uint64_t>(tracking_redirect(client.session.extra().tracking));
  answer(worker, client,
         reply.starts_with(':') ? ":" + std::to_string(id) + "\r\n"
                                : with_client_id(reply, "redirect", id));
}

void send_tracking(Client& client, const std::vector<std::string_view>& args) {
  client.dedicated->taint();
  await_reply(client, *client.dedicated, entry_of_ours(client), encode_request(args),
              finish_tracking, Topic::kSessionChange);
}

std::optional<size_t> redirect_position(std::span<const std::string_view> args) {
  for (size_t i = 3; i + 1 < args.size(); ++i) {
    if (same_word(args[i], "prefix")) {
      ++i;  // its value may look like an option
    } else if (same_word(args[i], "redirect")) {
      return i + 1;
    }
  }
  return std::nullopt;
}

// REDIRECT names one of our clients; Redis must be told its connection, which it needs one for.
void track_with_redirect(Worker& worker, Client& client, std::string_view id_text) {
  uint64_t id = 0;
  std::from_chars(id_text.data(), id_text.data() + id_text.size(), id);
  const auto ask = [id](Worker& each, const Tell& tell) {
    Client* one = each.clients().find_by_id(id);
    if (one == nullptr) return tell({});
    if (one->dedicated == nullptr) each.backend().pool().lend(*one);
    one->keep_dedicated = true;
    one->dedicated->taint();
    one->dedicated->when_ready(tell);
  };
  ask_all_later(worker, client, ask, [](Worker& home, Client& asking, const std::string& redis_id) {
    const std::vector<std::string> args = take_deferred(asking);
    std::vector<std::string_view> sent = views(args);
    const std::string_view target = redis_id.empty() ? std::string_view("0") : redis_id;
    if (const auto at = redirect_position(sent)) sent[*at] = target;

    if (asking.close_after_flush) return answer(home, asking, kConnectionGone);  // lost meanwhile
    const TrackingState none;
    const TrackingState& now = asking.session.extra_ ? asking.session.extra_->tracking : none;
    const auto request =
        parse_client_tracking(views(args), now, [&](int64_t) { return !redis_id.empty(); });
    if (!request) return answer(home, asking, request.error().message);
    own_connection(home, asking);  // nothing is outstanding
    asking.extra().deferred = encode_request(views(args));
    send_tracking(asking, sent);
  });
}

Step handle_tracking(Worker& worker, Client& client, const Request& request,
                     const CommandRow& row) {
  std::vector<std::string_view> words;
  collect_args(request.bytes.data(), request.bytes.data() + request.bytes.size(), words);
  const auto at = redirect_position(words);
  // (It is another client that gets a connection for it.)
  if (at && words[*at] != "0") return ask_permission(worker, client, request, row);
  if (!own_connection(worker, client)) return Step::kWait;
  worker.record_command(&row, CommandRoute::kDedicated);
  defer(client, request);
  send_tracking(client, words);
  return Step::kDone;
}

bool is_ours(std::string_view sub) {
  for (const char* each : {"id", "getname", "setname", "info", "list", "kill", "unblock",
                           "no-evict", "reply", "setinfo", "capa"}) {
    if (same_word(sub, each)) return true;
  }
  return false;
}

void finish_queued(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> args = take_deferred(client);
  if (!reply.starts_with("+QUEUED")) return answer(worker, client, reply);
  const uint64_t self = client.id;
  const auto ask = [meant = Meant(views(args)), self](Worker& each, std::string& out) {
    each.clients().for_each([&](Client& one) {
      if (meant.is(each, one, self)) out += 'x';
    });
  };
  ask_all(worker, client, ask, [reply](Worker& home, Client& asking, const std::string& found) {
    if (found.empty() || asking.dedicated == nullptr) return answer(home, asking, reply);
    poison(asking);
  });
}

}  // namespace

bool names_clients(const CommandRow& row, std::span<const std::string_view> args) {
  return (is(row, CommandId::kClientKill) && parse_client_kill(args)) ||
         (is(row, CommandId::kClientUnblock) && parse_client_unblock(args));
}

// Redis judges first, and has queued the question if the user may. Whom azimuth would have to kill
// is no part of a transaction.
Step queue_if_nobody(Client& client, const Request& request) {
  if (!drained_or_wait(client)) return Step::kWait;
  defer(client, request);
  ++client.session.multi_commands;
  const AclQuestion question = question_for(all_args(request));
  await_reply(client, *client.dedicated, entry_of_ours(client), encode_request(question.words),
              finish_queued);
  return Step::kDone;
}

Step handle_client(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const std::string_view sub = request.frame.argc > 1 ? request.frame.args[1] : std::string_view();
  if (is(row, CommandId::kClientTracking)) return handle_tracking(worker, client, request, row);
  if ((is(row, CommandId::kClientGetredir) || is(row, CommandId::kClientTrackinginfo)) &&
      client.session.tracking && tracking_redirect(client.session.extra().tracking) > 0) {
    return ask_redis(worker, client, &row, request.bytes, finish_redirect);
  }
  // One that azimuth does not know, and Redis perhaps, may change the connection.
  if (row.container == row.id) return forward_alone(worker, client, request, row);
  if (!is_ours(sub)) return forward_plain(worker, client, request, &row);
  return ask_permission(worker, client, request, row);
}

// --- what azimuth does itself ------------------------------------------------------------------

void perform_client(Worker& worker, Client& client, std::span<const std::string_view> args) {
  const std::string_view sub = args[1];
  std::string out;
  if (same_word(sub, "id")) {
    append_integer(out, static_cast<int64_t>(client.id));
  } else if (same_word(sub, "getname")) {
    if (client.session.name().empty()) {
      append_null(out, client.session.protocol);
    } else {
      append_bulk(out, client.session.name());
    }
  } else if (same_word(sub, "setname")) {
    if (valid_client_name(args[2])) {
      client.session.set_name(args[2]);
      worker.backend().floors().enter_scope(client);
      if (client.dedicated != nullptr) client.dedicated->wear_name();
      out = kOkReply;
    } else {
      out = kClientNameErrorReply;
    }
  } else if (same_word(sub, "info")) {
    Described described;
    describe(worker, client, described);
    std::string line;
    append_client_line(line, described.line);
    append_verbatim(out, client.session.protocol, "txt", line + "\n");
  } else if (same_word(sub, "list")) {
    const auto request = parse_client_list(args);
    if (request) return list_clients(worker, client, *request);
    out = request.error().message;
  } else if (same_word(sub, "kill")) {
    const auto filter = parse_client_kill(args);
    if (filter) return kill_clients(worker, client, *filter);
    out = filter.error().message;
  } else if (same_word(sub, "unblock")) {
    const auto request = parse_client_unblock(args);
    if (request) return unblock_client(worker, client, *request);
    out = request.error().message;
  } else if (same_word(sub, "no-evict")) {
    const auto wanted = parse_client_no_evict(args);
    if (wanted) client.session.no_evict = *wanted;
    out = wanted ? std::string(kOkReply) : wanted.error().message;
  } else if (same_word(sub, "reply")) {
    const auto mode = parse_client_reply(args);
    if (mode && !set_reply_mode(client.session, *mode)) return;
    out = mode ? std::string(kOkReply) : mode.error().message;
  } else if (same_word(sub, "tracking")) {
    client.extra().deferred = encode_request(args);
    return track_with_redirect(worker, client, args[*redirect_position(args)]);
  } else if (same_word(sub, "setinfo")) {
    const auto info = parse_client_setinfo(args);
    if (info) {
      SessionExtra& extra = client.session.extra();
      (info->version ? extra.lib_ver : extra.lib_name) = info->value;
    }
    out = info ? std::string(kOkReply) : info.error().message;
  } else if (same_word(sub, "capa")) {
    // It finds the primary by azimuth: what it says is shown, and Redis is not told.
    for (const std::string_view capability : args.subspan(2)) {
      if (same_word(capability, "redirect")) client.session.extra().capa_redirect = true;
    }
    out = kOkReply;
  }
  answer(worker, client, out);
}

}  // namespace azimuth
