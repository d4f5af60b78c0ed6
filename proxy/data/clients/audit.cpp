#include "proxy/data/clients/audit.h"

#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr uint64_t kMistakeRepeatsMs = 10'000;
constexpr size_t kMistakesKeptMax = 1024;

// Errors by which Redis or azimuth turn down a command that is valid, because of the server's
// state.
constexpr std::string_view kUnableErrors[] = {
    "-OOM ",     "-MISCONF ", "-READONLY ",    "-NOREPLICAS ", "-MASTERDOWN ",
    "-LOADING ", "-BUSY ",    "-CLUSTERDOWN ", "-UNCERTAIN ",  "-ERR max number of clients"};

bool is_flush(const CommandRow& row) {
  return is(row, CommandId::kFlushall) || is(row, CommandId::kFlushdb) ||
         is(row, CommandId::kSwapdb);
}

bool is_operators(const CommandRow& row) {
  // Redis flags these as administrative, but programs send them all day.
  if (is(row, CommandId::kReplconf) || is(row, CommandId::kClientNoEvict) ||
      is(row, CommandId::kClientUnblock) || is(row, CommandId::kAclLog)) {
    return false;
  }
  return (has_flag(row, kAdmin) && !has_flag(row, kInquiry)) || is_flush(row) ||
         is(row, CommandId::kFunctionFlush) || is(row, CommandId::kFunctionDelete) ||
         is(row, CommandId::kFunctionRestore) || is(row, CommandId::kScriptFlush);
}

bool changes_cluster(std::span<const std::string_view> args) {
  return args.size() > 1 && (same_word(args[1], "switchover") || same_word(args[1], "elect") ||
                             same_word(args[1], "member") || same_word(args[1], "region"));
}

// Returns the command table's row for a renamed command, or null if `args` names no renamed
// command.
const CommandRow* renamed_row(const Identity& identity, std::span<const std::string_view> args) {
  if (identity.names.empty()) return nullptr;
  const auto found = identity.names.find(lower_case(args[0]));
  const CommandRow* const row =
      found != identity.names.end() ? found->second.value_or(nullptr) : nullptr;
  return row != nullptr && row->has_subcommands && args.size() > 1 ? find_subcommand(*row, args[1])
                                                                   : row;
}

// The users, settings or node that an operator's command names, separated by spaces; empty if it
// names none. `args` holds all of the request's arguments.
std::string admin_subject(const CommandRow& row, std::span<const std::string_view> args) {
  std::string subject;
  const auto add = [&subject](std::string_view word) {
    if (subject.size() > kLogValueBytesMax) return;
    subject.append(subject.empty() ? "" : " ").append(word.substr(0, kLogValueBytesMax));
  };
  if (row.handling == Handling::kAzimuth) {
    for (const std::string_view word : args.subspan(1)) add(word);
  } else if (is(row, CommandId::kAclSetuser) && args.size() > 2) {
    // If the operator forgot the user name, this argument may be a password, which must not be
    // logged.
    if (args[2].find_first_of("><#!") == std::string_view::npos) add(args[2]);
  } else if (is(row, CommandId::kAclDeluser)) {
    for (size_t i = 2; i < args.size(); ++i) add(args[i]);
  } else if (is(row, CommandId::kConfigSet)) {
    for (size_t i = 2; i < args.size(); i += 2) {
      add(args[i]);
      // Stop at a password. If it was not quoted, its words would be logged as names of settings.
      const std::string name = lower_case(args[i].substr(0, kLogValueBytesMax));
      if (name.find("pass") != name.npos || name.find("auth") != name.npos) break;
    }
  }
  return subject;
}

}  // namespace

Audit::Audit(Worker& worker) : worker_(worker) {
  for (const CommandRow& row : all_commands()) {
    concerns_[row.id] = is_operators(row) || row.handling == Handling::kAzimuth;
  }
  // A command that is not in the table may be a renamed operator's command.
  concerns_[kExtraCommandId] = true;
}

void Audit::on_command(const Client& client, const RequestFrame& frame, const char* begin) {
  if (client.identity == nullptr || !client.session.authenticated) return;
  const std::span<const std::string_view> first(frame.args.data(), frame.stored);
  const CommandRow* const row = client.last_command < kCommandCount
                                    ? &all_commands()[client.last_command]
                                    : renamed_row(*client.identity, first);
  if (row == nullptr) return;
  if (!(row->handling == Handling::kAzimuth ? changes_cluster(first) : is_operators(*row))) return;
  std::vector<std::string_view> args;
  collect_args(frame, begin, args);
  // Flushes have their own event name, so that a script that creates thousands of users cannot
  // crowd a FLUSHALL out of the rate-limited log.
  log_info(is_flush(*row) ? "flush_command" : "admin_command",
           {{"addr", client.wire.peer_text()},
            {"user", client.identity->user},
            {"name", client.session.name()},
            {"command", row->name},
            {"subject", admin_subject(*row, args)}});
}

void Audit::on_error(const Client& client, uint16_t command, std::string_view reply) {
  const auto begins = [reply](std::string_view error) { return reply.starts_with(error); };
  if (std::any_of(std::begin(kUnableErrors), std::end(kUnableErrors), begins)) {
    return worker_.metrics().count_refusal(RefusalCause::kServer);
  }
  if (client.identity == nullptr) return;
  if (begins("-WRONGPASS ")) {
    // A failed AUTH or HELLO is reported elsewhere, with the name that was tried. After any other
    // command, -WRONGPASS means that Redis now refuses a client that had logged in before.
    const bool logs_in = client.last_was(CommandId::kAuth) || client.last_was(CommandId::kHello);
    if (!logs_in) on_failed_login(client, client.identity->user);
    return;
  }
  if (!begins("-NOPERM ") && !begins("-NOAUTH ")) return;
  worker_.metrics().count_refusal(RefusalCause::kPermission);
  if (!is_news(client, command)) return;
  // Only the error's first word is logged, because the rest may name the key.
  log_info("command_denied",
           {{"addr", client.wire.peer_text()},
            {"user", client.identity->user},
            {"name", client.session.name()},
            {"command", command < kCommandCount ? all_commands()[command].name : "(unknown)"},
            {"reason", reply.substr(1, reply.find(' ') - 1)}});
}

void Audit::on_failed_login(const Client& client, std::string_view user) {
  worker_.metrics().count_refusal(RefusalCause::kLogin);
  if (!is_news(client, std::hash<std::string_view>{}(user))) return;
  log_warning("login_failed", {{"addr", client.wire.peer_text()}, {"user", user}});
}

bool Audit::is_news(const Client& client, size_t mistake) {
  const uint64_t now_ms = worker_.now_ms();
  if (now_ms - logged_since_ms_ >= kMistakeRepeatsMs || logged_.size() >= kMistakesKeptMax) {
    logged_.clear();
    logged_since_ms_ = now_ms;
  }
  return logged_.insert(client.id * kCommandIdCount + mistake).second;
}

}  // namespace azimuth
