#include "session/own_command.h"

#include <optional>

#include "conf/letters.h"
#include "session/checkpoint.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// The command's name is looked for in this many bytes at the start of a MONITOR line. That leaves
// room for the timestamp, the database, and the client's address or socket path before it.
constexpr std::size_t kHeadBytesMax = 512;

// The commands that azimuth sends for itself, and leaves out of MONITOR.
constexpr std::string_view kAsked[] = {
    "acl",     "asking", "auth", "client",   "cluster",  "command", "del",
    "discard", "eval",   "exec", "exists",   "function", "get",     "hello",
    "info",    "multi",  "ping", "quit",     "readonly", "reset",   "role",
    "script",  "select", "set",  "spublish", "touch",    "wait",    "xrevrange"};

constexpr bool is_lower(char c) { return c >= 'a' && c <= 'z'; }
constexpr bool is_upper(char c) { return c >= 'A' && c <= 'Z'; }

// Whether the MONITOR line shows one of azimuth's own commands. Returns nullopt if more bytes are
// needed. Example: +1700000000.123456 [0 127.0.0.1:6379] "rolE"
std::optional<bool> is_own_line(std::string_view bytes) noexcept {
  const std::string_view head = bytes.substr(0, kHeadBytesMax);
  if (head.front() != '+' || (head.size() > 1 && !is_digit(head[1]))) return false;
  constexpr std::string_view kBegin = "] \"";
  const std::size_t before = head.find(kBegin);
  const std::size_t from = before + kBegin.size();
  const std::size_t to = before != head.npos ? head.find('"', from) : head.npos;
  if (to != head.npos) {
    const std::string_view name = head.substr(from, to - from);
    if (!head.substr(0, before).ends_with(" lua")) return is_own_name(name);
    // This line shows a command that a script has called. is_own_name() cannot be trusted here,
    // because a client's script could copy azimuth's special spelling, as in "seT". So azimuth's
    // own script is recognised by its use of kCheckpointKey.
    if (name != "persist" && name != "set") return false;
    const std::string key = std::string("\" \"") + kCheckpointKey + '"';
    if (head.size() - to >= key.size()) return head.substr(to).starts_with(key);
  }
  const bool ends = head.size() == kHeadBytesMax || head.find('\r') != head.npos;
  return ends ? std::optional(false) : std::nullopt;
}

}  // namespace

std::string own_name(std::string_view name) {
  std::string out = lower_case(name);
  if (!out.empty() && is_lower(out.back())) out.back() = static_cast<char>(out.back() - 32);
  return out;
}

bool is_own_name(std::string_view name) noexcept { return forwarded_name(name) != name; }

std::string_view forwarded_name(std::string_view name) noexcept {
  if (name.size() < 2 || !is_upper(name.back())) return name;
  const std::string_view most = name.substr(0, name.size() - 1);
  const char last = static_cast<char>(name.back() + 32);
  for (const std::string_view each : kAsked) {
    if (each.size() == name.size() && each.starts_with(most) && each.back() == last) return each;
  }
  return name;
}

void append_own_request(std::string& out, std::span<const std::string_view> args) {
  const std::string name = own_name(args.front());
  std::vector<std::string_view> spelled(args.begin(), args.end());
  spelled.front() = name;
  append_request(out, spelled);
}

std::string own_request(std::span<const std::string_view> args) {
  std::string out;
  append_own_request(out, args);
  return out;
}

std::string own_request(std::initializer_list<std::string_view> args) {
  return own_request(std::span(args));
}

MonitorFilter::Piece MonitorFilter::next(std::string_view bytes) noexcept {
  if (cursor_.failed()) return {bytes.size(), true};
  if (!begun_) {
    const std::optional<bool> own = is_own_line(bytes);
    if (!own) return {0, true};
    begun_ = true;
    shown_ = !*own;
  }
  bool done = false;
  const std::size_t size = cursor_.feed(bytes.data(), bytes.size(), done);
  if (cursor_.failed()) return {bytes.size(), true};
  if (done) {
    cursor_.reset();
    begun_ = false;
  }
  return {size, shown_};
}

}  // namespace azimuth
