#include "proxy/front/rest_connection.h"

#include <vector>

#include "conf/letters.h"
#include "proxy/command/handlers.h"
#include "proxy/front/fronts.h"

namespace azimuth {
namespace {

using rest::Trouble;

// A request times out unless this much of its body arrives in each kRestStallMsMax.
constexpr size_t kProgressBytesMin = 64 * kKiB;
constexpr uint64_t kIdleMs = 1'000;
constexpr uint64_t kPingEveryMs = 15'000;  // load balancers close idle streams after 30 s or more
constexpr uint64_t kLingerQuietMs = 200;
constexpr uint64_t kLingerMsMax = 5'000;

constexpr std::string_view kBanner =
    "azimuth: Redis over HTTP, compatible with the Upstash REST API. Try GET /ping with the header "
    "\"Authorization: Bearer TOKEN\".\n";

// Serves clients that speak the Upstash REST protocol (examples/manual/rest.md). Only
// active clients have a RestConnection, so an idle client costs no more than a RESP client.
class RestFront final : public Front {
 public:
  explicit RestFront(Worker& worker) : shared_{worker} {}

  void on_readable(Client& client) override {
    if (client.self.index >= connections_.size()) connections_.resize(client.self.index + 1);
    std::unique_ptr<RestConnection>& connection = connections_[client.self.index];
    if (!connection) connection = std::make_unique<RestConnection>(shared_, client);
    connection->on_readable();
  }

  void on_resume(Client& client) override {
    if (RestConnection* const connection = find(client)) connection->on_resume();
  }

  void on_tick() override {
    shared_.bearers.on_tick();
    shared_.out.reset();
    for (std::unique_ptr<RestConnection>& each : connections_) {
      if (each) each->idle() ? each.reset() : each->on_tick();
    }
  }

  std::string full_reply() const override {
    rest::Bytes body, response;
    rest::write_error(body, "ERR max number of clients reached");
    const rest::ResponseHead head{
        .status = 503, .length = body.size(), .close = true, .date = std::time(nullptr)};
    rest::write_head(response, head, {}, {});
    return std::string((response << body.view()).view());
  }

  bool translates() const override { return true; }
  void on_reply(Client& client, std::string_view bytes) override {
    if (RestConnection* const connection = find(client)) connection->on_reply(bytes);
  }

  bool offers(const Client& client, const CommandRow* row, Args args) const override {
    const RestConnection* const connection = find(client);
    return (connection != nullptr && connection->sends_own_command()) ||
           rest::is_offered(row, args);
  }

  size_t bytes_held(const Client& client) const override {
    const RestConnection* const connection = find(client);
    return connection != nullptr ? connection->bytes_held() : 0;
  }

  void on_cut(Client& client, CutReason reason) override {
    if (RestConnection* const connection = find(client)) connection->on_cut(reason);
  }

  void on_closed(Client& client) override {
    if (find(client) != nullptr) connections_[client.self.index].reset();
  }

 private:
  RestConnection* find(const Client& client) const {
    const size_t index = client.self.index;
    return index < connections_.size() ? connections_[index].get() : nullptr;
  }

  RestShared shared_;
  std::vector<std::unique_ptr<RestConnection>> connections_;  // by ClientRef::index
};

}  // namespace

std::unique_ptr<Front> make_rest_front(Worker& worker) {
  return std::make_unique<RestFront>(worker);
}

RestConnection::RestConnection(RestShared& shared, Client& client)
    : shared_(shared), worker_(shared.worker), client_(client) {}

void RestConnection::on_readable() {
  if (running()) {  // the next request waits in the socket
    if (drained_or_wait(client_)) worker_.parking().wake(client_, Wait::kNone);
    return;
  }
  // Read only a little of a new request, because the input must be copied if the client has to
  // wait.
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
  // Restart the timeout only after real progress, so that a body that merely trickles in cannot
  // hold memory or a temporary file for ever.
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
    // Close the connection instead of reading and discarding an oversized body.
    last_ = failure->status == 413;
    return fail(*failure);
  }
  if (call_.kind() == rest::CallKind::kBanner) {
    body_ << kBanner;
    return respond({.type = "text/plain"});
  }
  // RFC 9112, 3.2 requires a Host header. The request for kBanner above is exempt, because load
  // balancers' health checks omit the header.
  const std::string_view host = head[rest::Header::kHost];
  if ((head.http_1_1 && !head.has(rest::Header::kHost)) || host.find_first_of(", /") != host.npos) {
    return fail({400, "ERR an HTTP/1.1 request needs one Host header, with a host and a port"});
  }
  phase_ = Phase::kLogin;
}

void RestConnection::check_token() {
  // Drop any dedicated connection that is still logged in as an earlier request's user. One may
  // remain after an unidentified command, or if this client was the target of CLIENT TRACKING
  // REDIRECT.
  if (client_.pinned()) {
    handle_reset(worker_, client_);
    return;
  }
  // If the connection to Redis is lost, have that reported as an error instead of disconnecting the
  // client. leaves_to_retry() later decides what the client sees, by the setting listen.on_loss.
  client_.session.errors_set = client_.session.errors_on_loss = true;
  std::optional<rest::Failure> failure;
  if (shared_.bearers.admit(client_, call_.token(), attempt_, failure)) {
    failure = spool_.expect(http_.head().length);
    if (failure) return fail(*failure);
    phase_ = Phase::kBody;
    since_ms_ = worker_.now_ms();
    const bool expects = equal_ignoring_case(http_.head()[rest::Header::kExpect], "100-continue");
    if (expects && http_.head().http_1_1) send(rest::kContinueResponse);
  }
  if (failure) fail(*failure);
}

void RestConnection::start() {
  worker_.clients().levels().reset(client_);
  client_.behind_loss = false;
  const rest::HttpHead& head = http_.head();
  const std::optional<bool> late = rest::sends_token_late(head);
  const std::string_view token = head[rest::Header::kSyncToken];
  // The sync token tells azimuth which replication position this request's reads must see (the
  // floor). An SDK of unknown version may send each token one request late. For such an SDK, keep
  // the previous floor, which covers the connection's own writes. But drop a floor that came only
  // from the previous request's token, since the client may have invented that token.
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
    // Wait for the replies without suspending (parking) the client. OutputBufferLimit assumes that
    // a parked client cannot read, and would buffer a large reply instead of applying
    // back-pressure.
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

// Yields to other clients between the parts of a large request. This uses post(), because a plain
// resume would continue before the event loop polls any socket.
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
         touched_bytes(call_.commands().in_memory().size(), call_.commands().capacity()) +
         body_.capacity() + sizeof *this;
}

// --- replies -----------------------------------------------------------------------------------

void RestConnection::on_reply(std::string_view bytes) {
  if (attempt_.asking) return shared_.bearers.on_answer(call_.token(), attempt_, bytes);
  if (phase_ == Phase::kEvents) return on_events(bytes);
  if (running() && !results_.done()) on_results(bytes);
}

// Adds Redis's replies to the response. on_resume() finishes the response later, because the sync
// token needs the replication offset, which arrives after the replies.
void RestConnection::on_results(std::string_view bytes) {
  results_.feed(bytes);
  const bool large = body_.size() > kRestWholeResponseBytesMax && !results_.done();
  if (large && !head_sent_) send_head(results_head());
  if (head_sent_ && (results_.done() || body_.size() >= kSmallReceiveBytes)) send_body();
  if (results_.done()) worker_.parking().wake(client_, Wait::kNone);
}

void RestConnection::finish() {
  // Close the connection if the request failed before it was fully dispatched.
  if (client_.input || client_.stream) last_ = true;
  const Trouble least = results_.least_trouble(), most = results_.most_trouble();
  if (head_sent_) {
    if (chunked_) send(rest::kLastChunk);
    end_response();
  } else if (leaves_to_retry(most)) {
    last_ = true;
    end_response();
  } else if (least > Trouble::kCommand) {
    fail({rest::status_of(most), results_.error()});
  } else {
    respond(results_head());
  }
}

// Whether to close the connection without a response, which is the only way to make the Upstash SDK
// repeat the request. `most` is the worst failure among the request's commands.
bool RestConnection::leaves_to_retry(Trouble most) const {
  if (most != Trouble::kInterrupted && most != Trouble::kLost) return false;
  if (listener().on_loss == OnLoss::kError) return false;
  // An interrupted transaction has not run, so a retry is safe. For other requests, kInterrupted
  // proves nothing: a script could have run and returned the same error text.
  if (most == Trouble::kInterrupted && call_.kind() == rest::CallKind::kTransaction) return true;
  const rest::Commands& commands = call_.commands();
  return commands.moved_out() == 0 && rest::is_idempotent(commands.in_memory());
}

rest::ResponseHead RestConnection::results_head() {
  rest::ResponseHead head{.sync_token = sync_token()};
  if (call_.format() == rest::Format::kResp2) head.type = "application/octet-stream";
  if (call_.kind() != rest::CallKind::kPipeline) head.status = status_of(results_.most_trouble());
  return head;
}

std::string_view RestConnection::sync_token() {
  const bool more_to_run = running() && !results_.done();
  return shared_.tokens.make(worker_.backend().floors().end_request(client_, more_to_run));
}

void RestConnection::on_events(std::string_view bytes) {
  events_.feed(bytes);
  if (!head_sent_ && body_.size() != 0) {
    send_head({.type = "text/event-stream", .sync_token = sync_token()});
    if (http_.head().method == rest::Method::kHead) return end_response();
  }
  send_body();
  // Free the buffer, so that one large message does not leave a large buffer in every subscriber.
  body_.reset();
  if (!events_.error().empty()) worker_.parking().wake(client_, Wait::kNone);
}

void RestConnection::end_events() {
  if (head_sent_) return end_response();
  if (events_.error().empty()) return fail({503, "CLUSTERDOWN azimuth: Redis is out of reach"});
  fail({rest::status_of(rest::trouble_of(events_.error())), events_.error()});
}

// Sends a last response, if possible, when either side ends the connection.
void RestConnection::on_cut(CutReason reason) {
  if (attempt_.asking) shared_.bearers.on_answer(call_.token(), attempt_, {});
  if (reason == CutReason::kReset || client_.output_size() != 0) return;
  last_ = true;
  if (running() && results_.done() && !results_.broken()) return finish();
  if (head_sent_) return;
  if (phase_ == Phase::kEvents && !worker_.draining()) return end_events();
  if (phase_ == Phase::kBody && reason == CutReason::kClosed && !client_.close_after_flush) {
    return fail({400, "ERR the body has ended early; nothing has run"});
  }
  if (!running()) return;
  const bool ran = call_.kind() != rest::CallKind::kTransaction || phase_ == Phase::kReplies;
  const Trouble trouble = ran ? Trouble::kLost : Trouble::kInterrupted;
  if (leaves_to_retry(trouble)) return;
  fail({rest::status_of(trouble),
        ran ? "UNCERTAIN azimuth: the request was broken off; its commands may have run"
            : "CLUSTERDOWN azimuth: the transaction was broken off; it did not run"});
}

// --- writing -----------------------------------------------------------------------------------

void RestConnection::fail(const rest::Failure& failure) {
  body_.clear();
  rest::write_error(body_, failure.text);
  respond({.status = failure.status});
}

// Sends `body_` as the whole response.
void RestConnection::respond(rest::ResponseHead head) {
  head.length = body_.size();
  send_head(head);
  end_response();
}

void RestConnection::send_head(rest::ResponseHead head) {
  const rest::HttpHead& request = http_.head();
  // After `Expect: 100-continue` and an early response, the client may or may not send its body. So
  // the connection cannot be reused.
  const bool unclear = http_.in_request() && !request[rest::Header::kExpect].empty();
  last_ = last_ || unclear || !request.keep_alive || worker_.draining() ||
          (!head.length && !request.http_1_1);
  head.close = last_;
  head.date = std::time(nullptr);
  const bool has_body = request.method != rest::Method::kHead;
  head_sent_ = true;
  chunked_ = has_body && !head.length && request.http_1_1;
  worker_.metrics().count_response(head.status);
  rest::Bytes& out = shared_.out;
  out.clear();
  rest::write_head(out, head, request, listener().cors_origins);
  if (has_body && head.length) out << body_.view();
  send(out.view());
}

// Sends `body_` as the next part of a response without a length.
void RestConnection::send_body() {
  if (chunked_) {
    shared_.out.clear();
    rest::write_chunk(shared_.out, body_.view());
    send(shared_.out.view());
  } else if (http_.head().method != rest::Method::kHead) {
    send(body_.view());
  }
  body_.clear();
}

void RestConnection::send(std::string_view bytes) {
  if (!client_.closing) return worker_.clients().write(client_, bytes);
  // The connection is closing, so write only what the socket accepts at once.
  client_.wire.write(bytes);
}

void RestConnection::end_response() {
  // Keep the commands if the client is closing, because a dispatch in progress may still read them.
  if (client_.closing) return;
  spool_.reset();
  body_.reset();
  head_sent_ = chunked_ = false;
  since_ms_ = worker_.now_ms();
  phase_ = last_ ? Phase::kLinger : http_.in_request() ? Phase::kSkip : Phase::kHead;
  if (last_ && !http_.awaits_more() && !client_.wire.has_input()) {
    worker_.clients().close_when_flushed(client_);
  }
}

}  // namespace azimuth
