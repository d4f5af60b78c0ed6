// Checks ACL rights for commands that azimuth answers itself. A "probe" is a harmless command that
// needs the same right, and is sent to Redis as the client's user.
#include "session/permission.h"

#include <algorithm>
#include <array>

#include "conf/letters.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kNobody = "9223372036854775807";  // A client id that no client has.
constexpr std::string_view kNoOption = "-ERR syntax error";
constexpr std::string_view kNoPort = "-ERR value is not an integer";
constexpr std::string_view kNoName = "-ERR Client names cannot contain ";

// A row has the client's command, the probe sent to Redis, and the reply prefixes that mean
// "permitted".
struct Row {
  std::string_view command, sub, third;  // An empty `third` matches any third word.
  std::array<std::string_view, 4> question;
  std::array<std::string_view, 4> yes;
  bool queued = false;
};
constexpr Row kRows[] = {
    {"client", "id", "", {"CLIENT", "ID"}, {":"}},
    {"client", "getname", "", {"CLIENT", "GETNAME"}, {"$", "_"}},
    {"client", "info", "", {"CLIENT", "INFO"}, {"$", "="}},
    {"client", "list", "", {"CLIENT", "LIST", "TYPE", "master"}, {"$", "="}},
    // Redis rejects this name because of the blank, so the probe changes nothing. A server that
    // allows blanks in names, such as Dragonfly, answers +OK instead.
    {"client", "setname", "", {"CLIENT", "SETNAME", "a b"}, {kNoName, "+OK"}},
    {"client", "unblock", "", {"CLIENT", "UNBLOCK", "0"}, {":0\r"}},
    {"client", "reply", "", {"CLIENT", "REPLY", "?"}, {"-ERR syntax error"}},
    {"client", "no-evict", "", {"CLIENT", "NO-EVICT", "?"}, {"-ERR syntax error"}},
    {"client", "tracking", "", {"CLIENT", "TRACKING", "?"}, {"-ERR syntax error"}},
    {"client", "capa", "", {"CLIENT", "CAPA", "?"}, {"+OK"}},
    {"client", "setinfo", "", {"CLIENT", "SETINFO", "?", "?"}, {"-ERR Unrecognized option "}},
    // kill_nobody() builds this probe from the client's arguments, so that Redis checks them all.
    {"client", "kill", "", {}, {":0\r", "-ERR No such client"}},
    {"azimuth", "slowlog", "get", {"SLOWLOG", "GET", "0"}, {"*"}},
    {"azimuth", "slowlog", "len", {"SLOWLOG", "LEN"}, {":"}},
    // This probe is normally queued inside MULTI and discarded. If the user may not run MULTI, it
    // really resets Redis's slow log, and the reply is +OK.
    {"azimuth", "slowlog", "reset", {"SLOWLOG", "RESET"}, {"+QUEUED", "+OK"}, true},
    // These four subcommands are allowed to a user who may run FAILOVER (REPLICAOF on Redis 6.0).
    // The probe fails harmlessly, because "?" is neither an option of FAILOVER nor a port for
    // REPLICAOF.
    {"azimuth", "switchover", "", {"FAILOVER", "?"}, {kNoOption, kNoPort}},
    {"azimuth", "elect", "", {"FAILOVER", "?"}, {kNoOption, kNoPort}},
    {"azimuth", "region", "", {"FAILOVER", "?"}, {kNoOption, kNoPort}},
    {"azimuth", "member", "", {"FAILOVER", "?"}, {kNoOption, kNoPort}},
    // Any user with a valid login may run AZIMUTH STATUS, so even -NOPERM counts as permitted. A
    // user who gets -NOPERM just sees fewer details. -BUSY counts too, because Redis sends it only
    // after the ACL check has passed. The probe names no section of INFO, because an ACL could
    // allow just that section.
    {"azimuth", "status", "", {"INFO"}, {"$", "=", "-BUSY ", "-NOPERM "}},
    // No ACL can forbid HELLO, so this probe only checks that the user's login is still valid.
    {"azimuth", "members", "", {"HELLO", "2"}, {"*", "%"}},
};

// CLIENT may be renamed, so any command other than AZIMUTH is taken to be CLIENT.
const Row* row_for(std::span<const std::string_view> args) {
  const std::string_view command = same_word(args[0], "azimuth") ? "azimuth" : "client";
  for (const Row& row : kRows) {
    if (args.size() > 1 && command == row.command && same_word(args[1], row.sub) &&
        (row.third.empty() || (args.size() > 2 && same_word(args[2], row.third)))) {
      return &row;
    }
  }
  return nullptr;
}

// Returns the client's CLIENT KILL, changed to match no client. Every id is replaced, because some
// server versions match only the last id in the command, and others match all of them.
std::vector<std::string_view> kill_nobody(std::span<const std::string_view> args) {
  if (args.size() == 3) return {args[0], "KILL", "0.0.0.0:0"};
  std::vector<std::string_view> words(args.begin(), args.end());
  for (std::size_t i = 2; i < words.size(); ++i) {
    if (!same_word(words[i], "id")) {
      ++i;  // Skip the filter's value.
      continue;
    }
    while (i + 1 < words.size() && !words[i + 1].empty() && words[i + 1][0] <= '9') {
      words[++i] = kNobody;
    }
  }
  words.insert(words.end(), {"ID", kNobody});
  return words;
}

}  // namespace

AclQuestion question_for(std::span<const std::string_view> args, bool has_failover) {
  const Row* const row = row_for(args);
  // If the subcommand has no row in the table of probes, send just the command's name. says_yes()
  // will deny the request whatever Redis answers, but the caller needs some reply in order to
  // continue.
  if (row == nullptr) return {{args[0]}};
  if (row->question[0].empty()) return {kill_nobody(args)};
  if (row->question[0] == "FAILOVER" && !has_failover) return {{"REPLICAOF", "azimuth", "?"}};
  // Send CLIENT LIST with the client's filters, so that Redis validates them. The clients in
  // Redis's reply are ignored.
  if (args.size() > 2 && same_word(args[1], "list")) return {{args.begin(), args.end()}};
  AclQuestion question{{}, row->queued};
  for (const std::string_view word : row->question) {
    if (!word.empty()) question.words.push_back(word);
  }
  if (row->command == "client") question.words[0] = args[0];
  return question;
}

bool says_yes(std::span<const std::string_view> args, std::string_view reply) {
  const Row* const row = row_for(args);
  const auto begins = [reply](std::string_view yes) {
    return !yes.empty() && reply.starts_with(yes);
  };
  return row != nullptr && std::ranges::any_of(row->yes, begins);
}

bool is_provoked_error(std::string_view reply) {
  const auto begins = [reply](std::string_view yes) {
    return yes.starts_with("-ERR ") && reply.starts_with(yes);
  };
  return std::ranges::any_of(kRows,
                             [&](const Row& row) { return std::ranges::any_of(row.yes, begins); });
}

std::string_view local_only_setting(std::string_view command,
                                    std::span<const std::string_view> args) {
  if (command == "debug") return "enable-debug-command";
  if (command == "module|load" || command == "module|loadex" || command == "module|unload") {
    return "enable-module-command";
  }
  if (command != "config|set") return {};
  for (std::size_t i = 2; i < args.size(); i += 2) {
    if (is_any_word(args[i], {"dir", "dbfilename"})) return "enable-protected-configs";
  }
  return {};
}

std::string_view local_only_setting_of_unnamed(std::span<const std::string_view> args,
                                               bool debug_hidden) {
  // A command with the subcommand KILL is never restricted. It cannot be DEBUG, which has no such
  // subcommand. It may be a renamed SCRIPT KILL, which must get through while Redis is BUSY.
  if (args.size() < 2 || same_word(args[1], "kill")) return {};
  for (const char* command : {"module|", "config|"}) {
    const std::string name = command + lower_case(until_nul(args[1]));
    if (const std::string_view setting = local_only_setting(name, args); !setting.empty()) {
      return setting;
    }
  }
  return debug_hidden ? local_only_setting("debug", args) : std::string_view();
}

bool is_same_for_all(std::string_view reply) {
  // An empty reply comes from an older server that has no such setting.
  return reply == "*0\r\n" || reply == "%0\r\n" || reply.ends_with("\r\n$3\r\nyes\r\n") ||
         reply.ends_with("\r\n$2\r\nno\r\n");
}

}  // namespace azimuth
