#include "session/client_command.h"

#include <algorithm>
#include <concepts>
#include <utility>

#include "conf/letters.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

Error refused(std::string_view text) {
  return make_error(ErrorCode::kInvalid, Fault::kClient, error_line(std::string(text)));
}

// What Redis says when a container's subcommand does not take so many arguments.
Error subcommand_syntax_error(std::span<const std::string_view> args) {
  return refused("unknown subcommand or wrong number of arguments for '" +
                 std::string(until_nul(args[1]).substr(0, 128)) + "'. Try " +
                 in_capitals(until_nul(args[0])) + " HELP.");
}

void append_field(std::string& out, std::string_view key, std::integral auto value) {
  out.append(key).append(std::to_string(value));
}

void append_flags(std::string& out, std::uint32_t flags) {
  constexpr std::string_view kLetters = "OPxbtBUe";  // ClientFlag's bits in order
  if (flags == 0) out += 'N';
  for (std::size_t bit = 0; bit < kLetters.size(); ++bit) {
    if ((flags >> bit & 1U) != 0) out += kLetters[bit];
  }
}

Result<ClientType> client_type_of(std::string_view text) {
  if (same_word(text, "normal")) return ClientType::kNormal;
  if (is_any_word(text, {"slave", "replica"})) return ClientType::kReplica;
  if (same_word(text, "pubsub")) return ClientType::kPubsub;
  if (is_any_word(text, {"master", "primary"})) return ClientType::kMaster;
  return refused("Unknown client type '" + std::string(until_nul(text)) + "'");
}

// Filters whose value is compared as it is.
constexpr std::pair<std::string_view, std::optional<std::string> ClientFilter::*> kTextFilters[] = {
    {"addr", &ClientFilter::addr},
    {"laddr", &ClientFilter::laddr},
    {"ip", &ClientFilter::ip},
    {"name", &ClientFilter::name},
    {"lib-name", &ClientFilter::lib_name},
    {"lib-ver", &ClientFilter::lib_ver},
};

// A whole number of seconds or the like, at least `least`.
Outcome take_number(std::string_view option, std::string_view value, std::int64_t least,
                    std::int64_t& out) {
  const auto number = parse_integer(value);
  const std::string name = lower_case(option);
  if (!number) return refused(name + " is not an integer or out of range");
  if (*number < least)
    return refused(name + " should be greater than " + std::to_string(least - 1));
  out = *number;
  return Done{};
}

Outcome take_filter(std::string_view option, std::string_view value, ClientFilter& filter) {
  for (const auto& [name, member] : kTextFilters) {
    if (!same_word(option, name)) continue;
    filter.*member = until_nul(value);
    return Done{};
  }
  if (same_word(option, "maxage")) return take_number(option, value, 1, filter.age_min);
  if (same_word(option, "idle")) return take_number(option, value, 1, filter.idle_min);
  if (same_word(option, "db")) return take_number(option, value, 0, filter.db.emplace());
  if (same_word(option, "type")) {
    const auto type = client_type_of(value);
    if (!type) return type.error();
    filter.type = *type;
  } else if (same_word(option, "user")) {
    filter.user = value;
  } else if (same_word(option, "flags")) {
    filter.flags = value;
  } else if (same_word(option, "capa")) {
    filter.capa = value;
  } else if (same_word(option, "skipme") && is_any_word(value, {"yes", "no"})) {
    filter.skip_self = same_word(value, "yes");
  } else {
    return refused(kSyntaxErrorReply);
  }
  return Done{};
}

// Pairs of an option and its value; behind ID may stand several.
Outcome take_filters(std::span<const std::string_view> args, ClientFilter& filter) {
  for (std::size_t i = 0; i < args.size(); i += 2) {
    if (i + 1 == args.size()) return refused(kSyntaxErrorReply);
    if (!same_word(args[i], "id")) {
      const Outcome taken = take_filter(args[i], args[i + 1], filter);
      if (!taken) return taken.error();
      continue;
    }
    for (bool first = true; i + 1 < args.size(); ++i, first = false) {
      const auto id = parse_integer(args[i + 1]);
      if (!id && !first) break;
      if (!id || *id < 1) return refused("client-id should be greater than 0");
      filter.ids.push_back(*id);
    }
    --i;  // the loop goes on behind the last one
  }
  return Done{};
}

bool has_all(std::string_view letters, std::string_view wanted) {
  return wanted.find_first_not_of(letters) == std::string_view::npos;
}

// "127.0.0.1:5000", "[::1]:5000" without the port.
std::string_view ip_of(std::string_view addr) {
  addr = addr.substr(0, addr.rfind(':'));
  if (addr.starts_with('[')) addr = addr.substr(1, addr.size() - 2);
  return addr;
}

// One begins with the other.
bool overlap(std::string_view a, std::string_view b) {
  return a.starts_with(b) || b.starts_with(a);
}

// `prefixes` gets those of the command, in its order.
Result<TrackingState> parse_options(std::span<const std::string_view> args,
                                    const ClientExists& client_exists,
                                    std::vector<std::string>& prefixes) {
  TrackingState request;
  for (std::size_t j = 3; j < args.size(); ++j) {
    const bool more = j + 1 < args.size();
    if (same_word(args[j], "redirect") && more) {
      ++j;
      if (request.redirect != 0) {
        return refused("A client can only redirect to a single other client");
      }
      const auto id = parse_integer(args[j]);
      if (!id) return refused(kNotAnIntegerReply);
      if (*id <= 0 || !client_exists(*id)) {
        return refused("The client ID you want redirect to does not exist");
      }
      request.redirect = static_cast<std::uint64_t>(*id);
    } else if (same_word(args[j], "bcast")) {
      request.bcast = true;
    } else if (same_word(args[j], "optin")) {
      request.optin = true;
    } else if (same_word(args[j], "optout")) {
      request.optout = true;
    } else if (same_word(args[j], "noloop")) {
      request.noloop = true;
    } else if (same_word(args[j], "prefix") && more) {
      prefixes.emplace_back(args[++j]);
    } else {
      return refused(kSyntaxErrorReply);
    }
  }
  return request;
}

std::string collision(std::string_view given, std::string_view whose, std::string_view other) {
  std::string text = "Prefix '";
  text.append(until_nul(given)).append("' overlaps with ").append(whose).append(" prefix '");
  text.append(until_nul(other)).append("'. Prefixes for a single client must not overlap.");
  return text;
}

// The first of a prefix's collisions, as Redis looks for them; empty: none.
std::string find_collision(const std::vector<std::string>& given, const TrackingState& current) {
  for (std::size_t i = 0; i < given.size(); ++i) {
    for (const std::string& held : current.prefixes) {
      if (overlap(held, given[i])) return collision(given[i], "an existing", held);
    }
    for (std::size_t j = i + 1; j < given.size(); ++j) {
      if (overlap(given[i], given[j])) return collision(given[i], "another provided", given[j]);
    }
  }
  return {};
}

// Does what is asked fit together, and to what the client is? Empty: yes.
std::string find_conflict(const TrackingState& request, const std::vector<std::string>& prefixes,
                          const TrackingState& current) {
  if (!request.bcast && !prefixes.empty()) {
    return "PREFIX option requires BCAST mode to be enabled";
  }
  if (current.on && current.bcast != request.bcast) {
    return "You can't switch BCAST mode on/off before disabling tracking for this client, and then "
           "re-enabling it with a different mode.";
  }
  if (request.bcast && (request.optin || request.optout)) {
    return "OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (request.optin && request.optout) {
    return "You can't specify both OPTIN mode and OPTOUT mode";
  }
  if ((request.optin && current.optout) || (request.optout && current.optin)) {
    return "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then "
           "re-enabling it with a different mode.";
  }
  return find_collision(prefixes, current);
}

}  // namespace

void append_client_line(std::string& out, const ClientDescription& client) {
  append_field(out, "id=", client.id);
  out.append(" addr=").append(client.addr);
  out.append(" laddr=").append(client.laddr);
  append_field(out, " fd=", client.fd);
  out.append(" name=").append(client.name);
  append_field(out, " age=", client.age);
  append_field(out, " idle=", client.idle);
  out += " flags=";
  append_flags(out, client.flags);
  if (client.shows_capa) out.append(" capa=").append(client.capa);
  append_field(out, " db=", client.db);
  append_field(out, " sub=", client.sub);
  append_field(out, " psub=", client.psub);
  append_field(out, " ssub=", client.ssub);
  append_field(out, " multi=", client.multi);
  append_field(out, " qbuf=", client.qbuf);
  out += " qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0";
  append_field(out, " omem=", client.omem);
  append_field(out, " tot-mem=", client.tot_mem);
  out.append(" events=r cmd=").append(client.cmd.empty() ? "NULL" : client.cmd);
  out.append(" user=").append(client.user);
  append_field(out, " redir=", client.redir);
  append_field(out, " resp=", client.resp);
  if (client.shows_library) {
    out.append(" lib-name=").append(client.lib_name).append(" lib-ver=").append(client.lib_ver);
  }
  append_field(out, " tot-net-in=", client.tot_net_in);
  append_field(out, " tot-net-out=", client.tot_net_out);
  append_field(out, " tot-cmds=", client.tot_cmds);
}

Result<ClientListRequest> parse_client_list(std::span<const std::string_view> args) {
  ClientListRequest request;
  request.filter.skip_self = false;
  std::size_t i = 2;
  if (args.size() > 3 && same_word(args[2], "id")) {
    for (i = 3; i < args.size(); ++i) {
      const auto id = parse_integer(args[i]);
      if (!id && (i == 3 || i + 1 == args.size())) return refused("Invalid client ID");
      if (!id) break;
      request.ids.push_back(*id);
    }
  }
  const Outcome taken = take_filters(args.subspan(i), request.filter);
  if (!taken) return taken.error();
  return request;
}

Result<ClientFilter> parse_client_kill(std::span<const std::string_view> args) {
  ClientFilter filter;
  if (args.size() < 3) return refused(kSyntaxErrorReply);
  if (args.size() == 3) {
    filter.old_form = true;
    filter.skip_self = false;
    filter.addr = until_nul(args[2]);
    return filter;
  }
  const Outcome taken = take_filters(args.subspan(2), filter);
  if (!taken) return taken.error();
  return filter;
}

bool ClientFilter::matches(const ClientDescription& client, std::uint64_t self_id) const {
  const auto is = [](const auto& wanted, const auto& value) { return !wanted || value == *wanted; };
  const auto id = static_cast<std::int64_t>(client.id);
  if (!ids.empty() && std::find(ids.begin(), ids.end(), id) == ids.end()) return false;
  if (skip_self && client.id == self_id) return false;
  std::string letters;
  if (!flags.empty()) append_flags(letters, client.flags);
  return is(addr, client.addr) && is(laddr, client.laddr) && is(user, client.user) &&
         is(ip, ip_of(client.addr)) && is(name, client.name) && is(lib_name, client.lib_name) &&
         is(lib_ver, client.lib_ver) && is(type, client.type()) && is(db, client.db) &&
         client.age >= age_min && client.idle >= idle_min && has_all(letters, flags) &&
         has_all(client.capa, capa);
}

void append_kill_reply(std::string& out, const ClientFilter& filter, std::size_t killed) {
  if (!filter.old_form) {
    append_integer(out, static_cast<std::int64_t>(killed));
  } else if (killed == 0) {
    append_error(out, "ERR No such client");
  } else {
    out += kOkReply;
  }
}

Result<ReplyMode> parse_client_reply(std::span<const std::string_view> args) {
  if (args.size() != 3) return subcommand_syntax_error(args);
  if (same_word(args[2], "on")) return ReplyMode::kOn;
  if (same_word(args[2], "off")) return ReplyMode::kOff;
  if (same_word(args[2], "skip")) return ReplyMode::kSkip;
  return refused(kSyntaxErrorReply);
}

Result<UnblockRequest> parse_client_unblock(std::span<const std::string_view> args) {
  if (args.size() != 3 && args.size() != 4) return subcommand_syntax_error(args);
  UnblockRequest request;
  if (args.size() == 4) {
    request.with_error = same_word(args[3], "error");
    if (!request.with_error && !same_word(args[3], "timeout")) {
      return refused("CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    }
  }
  const auto id = parse_integer(args[2]);
  if (!id) return refused(kNotAnIntegerReply);
  request.id = *id;
  return request;
}

Result<LibraryInfo> parse_client_setinfo(std::span<const std::string_view> args) {
  if (args.size() != 4) return subcommand_syntax_error(args);
  const std::string option(until_nul(args[2]));
  const bool version = same_word(option, "lib-ver");
  if (!version && !same_word(option, "lib-name")) {
    return refused("Unrecognized option '" + option + "'");
  }
  if (!valid_client_name(args[3])) {
    return refused(option + " cannot contain spaces, newlines or special characters.");
  }
  return LibraryInfo{version, args[3]};
}

Result<bool> parse_client_no_evict(std::span<const std::string_view> args) {
  if (args.size() != 3) return subcommand_syntax_error(args);
  if (same_word(args[2], "on")) return true;
  if (same_word(args[2], "off")) return false;
  return refused(kSyntaxErrorReply);
}

bool valid_client_name(std::string_view name) noexcept {
  return std::ranges::all_of(name, [](char c) { return c >= '!' && c <= '~'; });
}

// --- CLIENT TRACKING ----------------------------------------------------------------------------

Result<TrackingState> parse_client_tracking(std::span<const std::string_view> args,
                                            const TrackingState& current,
                                            const ClientExists& client_exists) {
  if (args.size() < 3) return refused(kSyntaxErrorReply);
  std::vector<std::string> prefixes;
  Result<TrackingState> next = parse_options(args, client_exists, prefixes);
  if (!next) return next;
  // OFF takes options, too, and ignores them.
  if (same_word(args[2], "off")) return TrackingState{};
  if (!same_word(args[2], "on")) return refused(kSyntaxErrorReply);
  const std::string conflict = find_conflict(*next, prefixes, current);
  if (!conflict.empty()) return refused(conflict);
  next->on = true;
  next->prefixes = current.prefixes;
  next->prefixes.insert(prefixes.begin(), prefixes.end());
  if (next->bcast && prefixes.empty()) next->prefixes.emplace();
  return next;
}

Outcome check_client_caching(std::span<const std::string_view> args, const TrackingState& state) {
  const bool yes = same_word(args[2], "yes");
  if (!yes && !same_word(args[2], "no")) return refused("syntax error");
  if (yes ? state.optin : state.optout) return Done{};
  return refused(std::string("CLIENT CACHING ") + (yes ? "YES" : "NO") +
                 " is only valid when tracking is enabled in " + (yes ? "OPTIN" : "OPTOUT") +
                 " mode.");
}

std::string tracking_info_reply(const TrackingState& state, int protocol, TrackingMarks marks) {
  std::vector<std::string_view> flags = {state.on ? "on" : "off"};
  if (state.bcast) flags.emplace_back("bcast");
  if (state.optin) flags.emplace_back("optin");
  if (state.optout) flags.emplace_back("optout");
  if (marks.caching) flags.emplace_back(state.optin ? "caching-yes" : "caching-no");
  if (state.noloop) flags.emplace_back("noloop");
  if (marks.broken) flags.emplace_back("broken_redirect");
  std::string out;
  append_map(out, protocol, 3);
  append_bulk(out, "flags");
  out += (protocol == 3 ? "~" : "*") + std::to_string(flags.size()) + "\r\n";
  for (const std::string_view flag : flags) append_bulk(out, flag);
  append_bulk(out, "redirect");
  append_integer(out, tracking_redirect(state));
  append_bulk(out, "prefixes");
  append_array(out, state.prefixes.size());
  for (const std::string& prefix : state.prefixes) append_bulk(out, prefix);
  return out;
}

std::int64_t tracking_redirect(const TrackingState& state) {
  return state.on ? static_cast<std::int64_t>(state.redirect) : -1;
}

}  // namespace azimuth
