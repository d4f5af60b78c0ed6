// The response to a REST request, from Redis's replies to the end of the connection.
#include "proxy/front/rest_connection.h"

namespace azimuth {

using rest::Trouble;

// --- replies -----------------------------------------------------------------------------------

void RestConnection::on_reply(std::string_view bytes) {
  if (attempt_.asking) return shared_.bearers.on_answer(call_.token(), attempt_, bytes);
  if (phase_ == Phase::kEvents) return on_events(bytes);
  if (running() && !results_.done()) on_results(bytes);
}

// The response is finished on resuming, when the position behind the replies has been read too.
void RestConnection::on_results(std::string_view bytes) {
  results_.feed(bytes);
  const bool large = body_.size() > kRestWholeResponseBytesMax && !results_.done();
  if (large && !head_sent_) send_head(results_head());
  if (head_sent_ && (results_.done() || body_.size() >= kSmallReceiveBytes)) send_body();
  if (results_.done()) worker_.parking().wake(client_, Wait::kNone);
}

void RestConnection::finish() {
  if (client_.input || client_.stream) last_ = true;  // it failed before it was dispatched whole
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

// Closing without a response is the only way to make the SDK try again.
bool RestConnection::leaves_to_retry(Trouble most) const {
  if (most != Trouble::kInterrupted && most != Trouble::kLost) return false;
  if (listener().on_loss == OnLoss::kError) return false;
  // Nothing has run. Outside a transaction, such an error could also be a script's own.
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
  body_.reset();  // or one large message would leave its size behind in every subscriber
  if (!events_.error().empty()) worker_.parking().wake(client_, Wait::kNone);
}

void RestConnection::end_events() {
  if (head_sent_) return end_response();
  if (events_.error().empty()) return fail({503, "CLUSTERDOWN azimuth: Redis is out of reach"});
  fail({rest::status_of(rest::trouble_of(events_.error())), events_.error()});
}

// The last chance for a response, whoever ends the connection.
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
  // A client that has asked before sending its body may leave the body out now, or may not.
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
  client_.wire.write(bytes);  // as much as the socket takes before it is closed
}

void RestConnection::end_response() {
  // A cut may come in the middle of dispatching, which still reads the commands.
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
