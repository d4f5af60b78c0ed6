// The CLIENT command over azimuth's own clients: what a line of CLIENT LIST says, which clients a
// filter means, and how the options read, with Redis's own words for what it refuses. What only
// newer servers know is read everywhere: the server is asked first (permission.h), and says no.
//
// A parser takes the whole command ("CLIENT" first, its arity checked) and gives what was asked, or
// an error whose message is the whole reply, "-ERR ...\r\n". Errors come in Redis's order, with one
// exception that is not knowable here: "No such user" of CLIENT KILL USER.
//
// Redis source: networking.c clientCommand, catClientInfoString. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"

namespace azimuth {

// The letters of "flags=" that azimuth's clients can have, in their order there; none is "N".
enum ClientFlag : std::uint32_t {
  kClientMonitor = 1U << 0,     // O
  kClientPubsub = 1U << 1,      // P
  kClientMulti = 1U << 2,       // x
  kClientBlocked = 1U << 3,     // b
  kClientTracking = 1U << 4,    // t
  kClientBcast = 1U << 5,       // B
  kClientUnixSocket = 1U << 6,  // U
  kClientNoEvict = 1U << 7,     // e
};

enum class ClientType : std::uint8_t { kNormal, kReplica, kMaster, kPubsub };

// One client as CLIENT LIST shows it. Borrows its views; ages in seconds, sizes in bytes.
struct ClientDescription {
  std::uint64_t id = 0;
  std::string addr;   // "127.0.0.1:5000", "[::1]:5000", "/run/redis.sock:0"
  std::string laddr;  // the same of our end
  int fd = -1;
  std::string_view name;
  std::int64_t age = 0;
  std::int64_t idle = 0;
  std::uint32_t flags = 0;  // of ClientFlag
  int db = 0;
  int sub = 0;
  int psub = 0;
  int ssub = 0;
  int multi = -1;  // commands queued; -1 outside MULTI
  std::uint64_t qbuf = 0;
  std::uint64_t omem = 0;
  std::uint64_t tot_mem = 0;
  std::uint64_t tot_net_in = 0;
  std::uint64_t tot_net_out = 0;
  std::uint64_t tot_cmds = 0;
  std::string_view cmd;  // full name, "client|list"; empty: no command yet, shown as NULL
  std::string_view user = "default";
  std::int64_t redir = -1;
  int resp = 2;
  std::string_view lib_name;  // CLIENT SETINFO
  std::string_view lib_ver;
  std::string_view capa;       // CLIENT CAPA: a letter each
  bool shows_library = false;  // the server has CLIENT SETINFO
  bool shows_capa = false;

  ClientType type() const noexcept {
    return (flags & kClientPubsub) != 0 ? ClientType::kPubsub : ClientType::kNormal;
  }
};

// The line without its '\n'.
void append_client_line(std::string& out, const ClientDescription& client);

// Which clients CLIENT KILL means, or CLIENT LIST shows: those of which all of it is true.
struct ClientFilter {
  bool old_form = false;          // CLIENT KILL addr: answers +OK or an error instead of a number
  bool skip_self = true;          // the old form may kill its own client
  std::vector<std::int64_t> ids;  // one of them; none: any
  std::optional<ClientType> type;
  std::optional<std::string> addr, laddr, user, ip, name, lib_name, lib_ver;
  std::string flags, capa;  // all these letters
  std::optional<std::int64_t> db;
  std::int64_t age_min = 0;  // seconds
  std::int64_t idle_min = 0;

  bool matches(const ClientDescription& client, std::uint64_t self_id) const;
};

struct ClientListRequest {
  ClientFilter filter;
  std::vector<std::int64_t> ids;  // if any: only these, in this order, a client as often as named
};
Result<ClientListRequest> parse_client_list(std::span<const std::string_view> args);

// Takes any user for one that exists: only Redis knows.
Result<ClientFilter> parse_client_kill(std::span<const std::string_view> args);
// `killed` clients matched.
void append_kill_reply(std::string& out, const ClientFilter& filter, std::size_t killed);

enum class ReplyMode : std::uint8_t { kOn, kOff, kSkip };
Result<ReplyMode> parse_client_reply(std::span<const std::string_view> args);

struct UnblockRequest {
  std::int64_t id = 0;
  bool with_error = false;  // the blocked client gets -UNBLOCKED instead of its timeout's answer
};
Result<UnblockRequest> parse_client_unblock(std::span<const std::string_view> args);

// CLIENT SETINFO LIB-NAME|LIB-VER value.
struct LibraryInfo {
  bool version = false;  // else its name
  std::string_view value;
};
Result<LibraryInfo> parse_client_setinfo(std::span<const std::string_view> args);

// CLIENT NO-EVICT ON|OFF.
Result<bool> parse_client_no_evict(std::span<const std::string_view> args);

// What CLIENT SETNAME and HELLO SETNAME take: printable ASCII without blanks. Empty takes the name
// away.
bool valid_client_name(std::string_view name) noexcept;
inline constexpr std::string_view kClientNameErrorReply =
    "-ERR Client names cannot contain spaces, newlines or special characters.\r\n";

// --- CLIENT TRACKING ----------------------------------------------------------------------------
// The options of one client, as Redis 7.0 parses, refuses and reports them.
//
// Redis keeps the table of keys; the client's dedicated connection carries the option there. What
// stands here is what azimuth must judge itself, since REDIRECT names one of its own clients, and
// what it reports (GETREDIR).
//
// One thing differs from Redis 7.0 by intent: for prefixes that overlap each other, where the first
// of the pair is not the first given, Redis answers an error, goes on, and answers "+OK" as well; a
// second reply that answers nothing. Here it is an error, and nothing happens.
//
// Redis source: networking.c clientCommand, tracking.c.

// Invariant: bcast excludes optin and optout, and these exclude each other; prefixes belong to
// bcast.
struct TrackingState {
  bool on = false;
  bool bcast = false;
  bool optin = false;
  bool optout = false;
  bool noloop = false;
  std::uint64_t redirect = 0;                   // 0: to this connection itself
  std::set<std::string, std::less<>> prefixes;  // one empty prefix: every key

  friend bool operator==(const TrackingState&, const TrackingState&) = default;
};

// Is there a client of this id?
using ClientExists = std::function<bool(std::int64_t id)>;

// `args` is the whole command, "CLIENT" first, at least three. Returns what `current` becomes
// once Redis has answered +OK.
Result<TrackingState> parse_client_tracking(std::span<const std::string_view> args,
                                            const TrackingState& current,
                                            const ClientExists& client_exists);

// CLIENT CACHING YES|NO.
Outcome check_client_caching(std::span<const std::string_view> args, const TrackingState& state);

// The whole reply to CLIENT TRACKINGINFO.
struct TrackingMarks {
  bool caching = false;  // CLIENT CACHING applies to the next command
  bool broken = false;   // the target of the REDIRECT has gone
};
std::string tracking_info_reply(const TrackingState& state, int protocol, TrackingMarks marks);

// What CLIENT GETREDIR answers, and "redir=" in CLIENT LIST.
std::int64_t tracking_redirect(const TrackingState& state);

}  // namespace azimuth
