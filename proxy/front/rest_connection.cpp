// A REST request, from its first byte until its commands are dispatched.
#include "proxy/front/rest_connection.h"

#include "conf/letters.h"
#include "proxy/command/handlers.h"

namespace azimuth {
namespace {

constexpr size_t kProgressBytesMin = 64 * kKiB;  // of a body, in each kRestStallMsMax
constexpr uint64_t kIdleMs = 1'000;
constexpr uint64_t kPingEveryMs = 15'000;  // load balancers close idle streams after 30 s or more
constexpr uint64_t kLingerQuietMs = 200;
constexpr uint64_t kLingerMsMax = 5'000;

constexpr std::string_view kBanner =
    "azimuth: Redis over HTTP, compatible with the Upstash REST API. Try GET /ping with the header "
    "\"Authorization: Bearer TOKEN\".\n";

}  // namespace

RestConnection::RestConnection(RestShared& shared, Client& client)
    : shared_(shared), worker_(shared.worker), client_(client) {}

void RestConnection::on_readable() {
  if (running()) {  // the next request waits in the socket
    if (drained_or_wait(client_)) worker_.parking().wake(client_, Wait::kNone);
    return;
  }
  // Little is read at first, because it must be copied if the client has to wait.
  const ReceiveBuffer::Space space = worker_.receive_buffer().space();
  const size_t most = phase_ == Phase::kHead ? kSmallReceiveBytes : space.size;
  std::string_view input(space.data, worker_.clients().receive(client_, space.data, most));
  if (input.empty()) return;
  worker_.receive_buffer().received(input.size());
  heard_ms_ = worker_.now_ms();
  advance(input);
  unread_ += input;
}

void RestConnection::on_resume() {
  if (phase_ != Phase::kLinger) shared_.resp.on_resume(client_);
  std::string_view input = std::string_view(unread_).substr(unread_at_);
  advance(input);
  unread_at_ = input.empty() ? 0 : unread_.size() - input.size();
  if (input.empty() && !unread_.empty()) std::string().swap(unread_);
}

void RestConnection::advance(std::string_view& input) {
  while (client_.wait == Wait::kNone && !client_.resuming && !client_.closing &&
         !client_.close_after_flush) {
    if (!step(input)) return;
  }
}

bool RestConnection::step(std::string_view& input) {
  switch (phase_) {
    case Phase::kHead:
    case Phase::kBody:
    case Phase::kSkip:
      return !input.empty() && read(input);
    case Phase::kLogin:
      check_token();
      return true;
    case Phase::kMulti:
    case Phase::kCommands:
    case Phase::kReplies:
      return run();
    case Phase::kEvents:
      if (!events_.error().empty()) end_events();
      break;
    case Phase::kLinger:
      break;
  }
  input = {};
  return false;
}

bool RestConnection::read(std::string_view& input) {
  if (!http_.in_request() && client_.output_size() > kClientOutputHighBytes &&
      !worker_.clients().output_limit().admits(client_)) {
    return false;
  }
  if (!http_.in_request()) since_ms_ = worker_.now_ms();
  using Event = rest::HttpReader::Event;
  const Event event = http_.next(input);
  // A body that only trickles must not hold its memory or its file for ever.
  if (event == Event::kBody) body_bytes_ += http_.body().size();
  if (body_bytes_ >= kProgressBytesMin) {
    body_bytes_ = 0;
    since_ms_ = worker_.now_ms();
  }
  if (phase_ == Phase::kSkip) {
    if (event == Event::kEnd) phase_ = Phase::kHead;
    if (event == Event::kFailed) phase_ = Phase::kLinger;
    return true;
  }
  std::optional<rest::Failure> failure;
  switch (event) {
    case Event::kNeedMore:
      break;
    case Event::kHead:
      on_head();
      break;
    case Event::kBody:
      failure = call_.feed(http_.body());
      if (!failure) failure = spool_.store();
      break;
    case Event::kEnd:
      failure = call_.finish();
      if (!failure) start();
      break;
    case Event::kFailed:
      last_ = true;
      failure = http_.failure();
  }
  if (failure) fail(*failure);
  return true;
}

void RestConnection::on_head() {
  const rest::HttpHead& head = http_.head();
  if (head.method == rest::Method::kOptions &&
      !rest::allowed_origin(head, listener().cors_origins).empty()) {
    return respond({.status = 204});
  }
  if (const std::optional<rest::Failure> failure = call_.begin(head)) {
    last_ = failure->status == 413;  // that body is not worth skipping
    return fail(*failure);
  }
  if (call_.kind() == rest::CallKind::kBanner) {
    body_ << kBanner;
    return respond({.type = "text/plain"});
  }
  // RFC 9112, 3.2. The banner is spared, because load balancers check it without a Host.
  const std::string_view host = head[rest::Header::kHost];
  if ((head.http_1_1 && !head.has(rest::Header::kHost)) || host.find_first_of(", /") != host.npos) {
    return fail({400, "ERR an HTTP/1.1 request needs one Host header, with a host and a port"});
  }
  phase_ = Phase::kLogin;
}

void RestConnection::check_token() {
  // The client may still have a connection of its own, as an earlier request's user: after a
  // command that azimuth could not identify, or as the target of somebody's CLIENT TRACKING
  // REDIRECT.
  if (client_.pinned()) {
    handle_reset(worker_, client_);
    return;
  }
  // The data path is to report a loss as an error; leaves_to_retry() applies listen.on_loss.
  client_.session.errors_set = client_.session.errors_on_loss = true;
  std::optional<rest::Failure> failure;
  if (shared_.bearers.admit(client_, call_.token(), attempt_, failure)) {
    phase_ = Phase::kBody;
    since_ms_ = worker_.now_ms();
    const bool expects = equal_ignoring_case(http_.head()[rest::Header::kExpect], "100-continue");
    if (expects && http_.head().http_1_1) send(rest::kContinueResponse);
  }
  if (failure) fail(*failure);
}

void RestConnection::start() {
  worker_.clients().apply_listener(client_);
  client_.behind_loss = false;
  const rest::HttpHead& head = http_.head();
  const std::optional<bool> late = rest::sends_token_late(head);
  const std::string_view token = head[rest::Header::kSyncToken];
  // For an SDK that does not name its release, at least the connection's own writes are covered.
  // A floor that the last request only brought along is not kept: it may be made up.
  const bool advanced = !client_.tagged || client_.session.floor != first_floor_;
  worker_.backend().floors().begin_request(
      client_, late.value_or(false) ? std::nullopt : shared_.tokens.read(token),
      !late && head.has(rest::Header::kSyncToken) && advanced);
  first_floor_ = client_.session.floor;
  if (call_.kind() == rest::CallKind::kEvents) {
    phase_ = Phase::kEvents;
    last_ = true;
    return shared_.resp.feed(client_, call_.commands().in_memory());
  }
  fed_bytes_ = 0;
  results_.begin(call_.kind(), call_.format(), call_.commands().count());
  phase_ = call_.kind() == rest::CallKind::kTransaction ? Phase::kMulti : Phase::kCommands;
  if (phase_ == Phase::kMulti) shared_.resp.feed(client_, "*1\r\n$5\r\nMULTI\r\n");
}

bool RestConnection::run() {
  if (results_.broken()) {
    worker_.clients().cut(client_, CutReason::kUpstream);
  } else if (results_.done()) {
    if (drained_or_wait(client_)) finish();
  } else if (phase_ == Phase::kMulti) {
    if (drained_or_wait(client_)) phase_ = Phase::kCommands;
  } else if (phase_ == Phase::kCommands) {
    send_commands();
  } else {
    // The client does not count as waiting, or OutputBufferLimit would buffer a large reply for it.
    if (!client_.owed.any()) worker_.clients().cut(client_, CutReason::kUpstream);
    return false;
  }
  return true;
}

void RestConnection::send_commands() {
  if (fed_bytes_ >= kReceiveBlockBytes) return wait_a_turn();
  rest::Bytes buffer;
  const std::optional<std::string_view> part = spool_.next(buffer);
  if (part && !part->empty()) {
    fed_bytes_ += part->size();
    return shared_.resp.feed(client_, *part);
  }
  if (!part || client_.input) return worker_.clients().cut(client_, CutReason::kProtocol);
  phase_ = Phase::kReplies;
  if (call_.kind() == rest::CallKind::kTransaction) {
    shared_.resp.feed(client_, "*1\r\n$4\r\nEXEC\r\n");
  }
}

// Lets the worker serve others between the parts of a large request. A client that is merely
// resumed would go on before the loop looks at any socket.
void RestConnection::wait_a_turn() {
  fed_bytes_ = 0;
  worker_.post(
      [ticket = park(client_, Wait::kTurn)](Worker& home) { home.parking().wake(ticket); });
}

void RestConnection::on_tick() {
  if (client_.closing || client_.close_after_flush) return;
  const uint64_t now_ms = worker_.now_ms();
  const uint64_t age_ms = now_ms - since_ms_;
  const bool stalls = http_.in_request() && phase_ != Phase::kLogin && age_ms >= kRestStallMsMax;
  if (phase_ == Phase::kLinger) {
    const bool over = now_ms - heard_ms_ >= kLingerQuietMs || age_ms >= kLingerMsMax;
    if (over) worker_.clients().close_when_flushed(client_);
  } else if (phase_ == Phase::kEvents) {
    if (!head_sent_ || age_ms < kPingEveryMs || client_.output_size() != 0) return;
    since_ms_ = now_ms;
    events_.ping();
    send_body();
  } else if (stalls) {
    last_ = true;
    if (phase_ == Phase::kSkip) return end_response();
    fail({408, "ERR the rest of the request did not arrive in time; nothing has run"});
  }
}

bool RestConnection::idle() const {
  return phase_ == Phase::kHead && !http_.in_request() && unread_.empty() &&
         worker_.now_ms() - heard_ms_ >= kIdleMs;
}

size_t RestConnection::bytes_held() const {
  return unread_.capacity() + http_.capacity() + call_.token().capacity() +
         call_.commands().capacity() + body_.capacity();
}

}  // namespace azimuth
