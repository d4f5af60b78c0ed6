#include "proxy/control/reload/listener_secrets.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "proxy/base/log.h"
#include "proxy/control/reload/reload.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kSecretsTurnMs = 50;
// A longer secret could not be sent with AUTH, because Redis rejects any argument above this size
// from a client that has not logged in yet.
constexpr std::size_t kListenerSecretBytesMax = kUnauthBulkBytesMax;
// The timeout for a listener's password_command is password_refresh_ms, clamped to these bounds.
// The minimum allows for cloud providers' tools, which take seconds to start.
constexpr std::uint32_t kCommandMsLeast = 3000, kCommandMsMost = 30'000;
// The backoff after a failed fetch or a rejected login starts at one second, and doubles at most
// this many times.
constexpr unsigned kFetchDoublingsMax = 5;

std::uint32_t command_ms(const ListenSettings& listener) {
  return std::clamp(listener.password_refresh_ms, kCommandMsLeast, kCommandMsMost);
}

Result<std::string> secret_printed(std::string_view output) {
  const std::string_view line = trimmed(output);
  if (line.empty()) return system_fault("it has printed nothing");
  if (line.find_first_of("\r\n") == line.npos) return std::string(line);
  return system_fault("it has printed more than one line: make it print the secret alone");
}

}  // namespace

Result<std::string> read_listener_secret(const std::string& path) {
  const Result<std::string> bytes = read_regular_file(path);
  return bytes.ok() ? password_in_file(*bytes, kListenerSecretBytesMax) : bytes;
}

bool borrows_login(const Settings& settings) {
  const std::optional<RedisSettings>& own = settings.redis;
  return std::ranges::any_of(settings.listen, &ListenSettings::logs_in) && !settings.cluster &&
         !runs_redis(settings) && own && own->username.empty() && own->password.empty();
}

std::string ListenerSecrets::Source::name() const {
  return "listen." + std::to_string(listener) +
         (settings.password_file.empty() ? ".password_command" : ".password_file");
}

std::uint64_t ListenerSecrets::Source::pause_ms() const {
  return ListenerLogin::kPauseMs << std::min(troubles, kFetchDoublingsMax);
}

void ListenerSecrets::start(uv_loop_t* loop, const Settings& settings, OnSecret on_secret) {
  on_secret_ = std::move(on_secret);
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    if (settings.listen[i].logs_in()) sources_[i].listener = i;
  }
  if (sources_.empty()) return;
  reload(settings);
  loop_ = loop;
  timer_.open(loop, [this] { turn(); });
  timer_.start(kSecretsTurnMs, kSecretsTurnMs);
  turn();
}

void ListenerSecrets::reload(const Settings& settings) {
  for (auto& [listener, source] : sources_) {
    source.settings = settings.listen[listener];
    source.due_ms = 0;
  }
}

void ListenerSecrets::close() {
  for (const auto& [listener, source] : sources_) {
    if (source.child.running()) source.child.signal(SIGKILL);
  }
  timer_.close();
}

// --- fetching ----------------------------------------------------------------------------------

void ListenerSecrets::turn() {
  for (auto& [listener, source] : sources_) {
    if (source.child.running()) {
      attend_command(source);
    } else if (uv_now(loop_) >= source.due_ms) {
      const std::string& file = source.settings.password_file;
      file.empty() ? start_command(source) : take(source, read_listener_secret(file));
    }
  }
}

void ListenerSecrets::start_command(Source& source) {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return take(source, system_fault(std::strerror(errno)));
  source.output.emplace(ends[0]);
  const OwnedFd input(ends[1]);
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  source.deadline_ms = uv_now(loop_) + command_ms(source.settings);
  const Outcome started =
      source.child.start(source.settings.password_command, {.output = input.fd});
  if (!started.ok()) take(source, started.error());
}

void ListenerSecrets::attend_command(Source& source) {
  const std::optional<Child::End> end = source.child.take_end();
  if (!source.output) return;  // password_command was killed earlier, and only needs reaping
  read_up_to(source.output->fd, kListenerSecretBytesMax + 1, source.printed);
  std::string fault;
  if (source.printed.size() > kListenerSecretBytesMax) {
    fault = "has printed more than " + std::to_string(kListenerSecretBytesMax) + " bytes";
  } else if (!end) {
    if (uv_now(loop_) < source.deadline_ms) return;
    fault = "has not finished within " + std::to_string(command_ms(source.settings)) + " ms";
  } else if (end->exit_code != 0 || end->signal != 0) {
    fault = end->text() + ": run it by hand, as azimuth's user, to see why";
  }
  source.child.signal(SIGKILL);  // also kills any processes that the command left behind
  take(source, fault.empty() ? secret_printed(source.printed) : system_fault("it " + fault));
}

void ListenerSecrets::take(Source& source, const Result<std::string>& fetched) {
  source.output.reset();
  source.printed.clear();
  const bool from_file = !source.settings.password_file.empty();
  std::uint64_t wait_ms = from_file ? ListenerLogin::kPauseMs : source.settings.password_refresh_ms;
  if (!fetched.ok()) wait_ms = std::min(wait_ms, source.pause_ms());
  source.ended_ms = uv_now(loop_);
  source.due_ms = source.ended_ms + wait_ms;
  source.troubles = std::exchange(source.hurried, false) || !fetched.ok() ? source.troubles + 1 : 0;
  const std::string fault = fetched.ok() ? "" : fetched.error().message;
  if (std::exchange(source.fault, fault) != fault && !fault.empty()) {
    log_error("secret_not_fetched", {{"for", source.name()}, {"reason", fault}});
  }
  if (!fetched.ok() || *fetched == source.secret.text) return;
  source.secret = {*fetched, source.secret.number + 1};
  source.refusal.clear();
  log_info("secret_fetched", {{"for", source.name()}});
  on_secret_(source.listener, source.secret);
}

// --- handling Redis's replies to logins --------------------------------------------------------

void ListenerSecrets::on_judged(std::size_t listener, std::uint32_t number,
                                const std::string& refusal) {
  Source& source = sources_.at(listener);
  if (number != source.secret.number) return;
  const bool changed = std::exchange(source.refusal, refusal) != refusal;
  if (refusal.empty()) {
    if (source.fault.empty()) source.troubles = 0;
    return;
  }
  if (changed) log_error("secret_refused", {{"for", source.name()}, {"reason", refusal}});
  hurry(listener);
}

void ListenerSecrets::hurry(std::size_t listener) {
  Source& source = sources_.at(listener);
  source.hurried = true;
  source.due_ms = std::min(source.due_ms, source.ended_ms + source.pause_ms());
}

// --- status ------------------------------------------------------------------------------------

bool ListenerSecrets::runs_command() const {
  return std::ranges::any_of(sources_,
                             [](const auto& each) { return each.second.child.running(); });
}

std::string ListenerSecrets::why_not_ready() const {
  for (const auto& [listener, source] : sources_) {
    if (source.secret.number != 0) continue;
    return source.name() +
           " has given no secret: " + (source.fault.empty() ? "it is running" : source.fault);
  }
  return {};
}

Findings ListenerSecrets::faults() const {
  Findings all;
  for (const auto& [listener, source] : sources_) {
    const std::string address = to_string(source.settings.address);
    if (!source.fault.empty()) {
      all.push_back(secret_fails(address, source.name() + " fails: " + source.fault));
    }
    if (source.refusal.empty()) continue;
    all.push_back(secret_fails(address, "Redis refuses the secret of " + source.name() + ": " +
                                            printable(source.refusal)));
  }
  return all;
}

}  // namespace azimuth
