#include "proxy/front/resp.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "proxy/command/handlers.h"
#include "proxy/data/clients/replies.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// A client with more bytes of deferred reads is not read until its outstanding replies have come.
constexpr size_t kDeferredReadBytesMax = 64 * kKiB;

// Guesses from the client's last command whether its next one is a write.
bool is_writer(const Client& client) {
  return client.last_command >= kCommandCount || is_slowed(&all_commands()[client.last_command]);
}

// Whether `error` says only that the request is too large for a client that has not logged in.
bool needs_login_for_size(ProtocolError error) {
  return error.fault == ProtocolFault::kUnauthenticatedBulkLength ||
         error.fault == ProtocolFault::kUnauthenticatedMultibulkLength;
}

}  // namespace

const RequestLimits& RespFront::limits(const Client& client) const {
  const bool trusted = client.session.authenticated || worker_.backend().login().seemed_open();
  return trusted ? kAuthenticatedLimits : kUnauthenticatedLimits;
}

void RespFront::on_readable(Client& client) {
  if (client.stream && splice_stream(client)) return;
  Clients& clients = worker_.clients();
  // Read only a small amount if memory is short, if the requests will wait, or if a large value may
  // follow that splice() can forward without a copy.
  const bool will_wait = clients.crowded() || (worker_.backend().pace().on() && is_writer(client));
  const bool little =
      clients.memory().tight() ||
      ((client.bulky || will_wait) && (!client.stream || client.stream->cursor.body_left() == 0));
  if (little) client.bulky = false;
  const ReceiveBuffer::Space space = worker_.receive_buffer().space();
  const size_t n = clients.receive(client, space.data, little ? kSmallReceiveBytes : space.size);
  if (n == 0) return;
  client.paced_bytes = 0;
  worker_.receive_buffer().received(n);
  const bool behind_loss = client.behind_loss;
  if (behind_loss) Losses::on_new_input(client);
  client.deferral.on_input(client.owed.count());
  const bool defers = (client.owed.any() || client.input) && defer(client, {space.data, n});
  if (!defers) on_bytes(client, space.block, space.data, space.data + n);
  if (behind_loss) Losses::on_dispatched(client);
  if (little && client.stream && client.wait == Wait::kNone) splice_stream(client);
}

void RespFront::on_bytes(Client& client, const BlockRef& block, const char* p, const char* end) {
  if (client.stream) {
    p = continue_stream(client, block, p, end);
  } else if (client.input) {
    p = finish_partial(client, p, end);
  }
  if (!client.input) p = dispatch_all(client, block, p, end);
  if (p != end && !client.closing) keep_input(client, block, {p, static_cast<size_t>(end - p)});
}

void RespFront::on_resume(Client& client) {
  if (!client.input || client.stream) return;
  if (!client.input->scanned) {
    if (client.paced_bytes == kPacedBytesMax && !client.translated) read_along(client);
    dispatch_input(client);
  }
  if (client.input && client.wait == Wait::kNone) scan_partial(client);
  if (client.behind_loss) Losses::on_dispatched(client);
}

// Called when the back-pressure delay of the client's writes ends. Reads the requests that arrived
// meanwhile, so that they join the same batch.
void RespFront::read_along(Client& client) {
  std::string& bytes = client.input->bytes;
  if (client.eof || worker_.clients().crowded() || bytes.size() >= kPacedBytesMax) return;
  const ReceiveBuffer::Space space = worker_.receive_buffer().space();
  const ssize_t n =
      client.wire.read(space.data, std::min(space.size, kPacedBytesMax - bytes.size()));
  // On EOF or an error, the next regular read sees the same condition and handles it.
  if (n <= 0) return;
  worker_.clients().note_received(client, static_cast<size_t>(n));
  bytes.append(space.data, static_cast<size_t>(n));
}

// Completes the request whose beginning waits in `input`.
const char* RespFront::finish_partial(Client& client, const char* p, const char* end) {
  const auto fed = client.input->cursor.feed(p, static_cast<size_t>(end - p), limits(client));
  client.input->bytes.append(p, fed.consumed);
  p += fed.consumed;
  if (fed.status == FrameStatus::kNeedMore) {
    stream_input(client);
    return p;
  }
  dispatch_input(client);
  if (!client.input) return p;
  client.input->bytes.append(p, end);
  return end;
}

void RespFront::dispatch_input(Client& client) {
  // Move the input out first, because a request may disconnect the client, which frees
  // `client.input`.
  std::unique_ptr<Input> input = std::move(client.input);
  const char* const data = input->bytes.data();
  const char* const end = data + input->bytes.size();
  const char* const stopped = dispatch_all(client, {}, data + input->offset, end);
  if (client.closing || stopped == end) return;
  input->offset = static_cast<size_t>(stopped - data);
  input->scanned = false;
  if (input->offset >= kSmallReceiveBytes && input->offset * 2 >= input->bytes.size()) {
    // Free the consumed bytes, because the remaining requests may wait for a long time.
    input->bytes = std::string(input->bytes, std::exchange(input->offset, 0));
  }
  client.input = std::move(input);
}

const char* RespFront::dispatch_all(Client& client, const BlockRef& block, const char* p,
                                    const char* end) {
  while (p != end && client.wait == Wait::kNone && !client.closing && !client.close_after_flush &&
         !client.stream) {
    const bool backed_up = client.output_size() > kClientOutputHighBytes;
    if (backed_up && !worker_.clients().output_limit().admits(client)) return p;
    ProtocolError error;
    switch (frame_request(p, end, limits(client), frame_, error)) {
      case FrameStatus::kComplete: {
        const size_t size = frame_.size;
        const Request request{frame_, {p, size}, block, p + size != end, {p + size, end}};
        const Step step =
            frame_.rewritten ? dispatch_rewritten(client, p) : dispatch(worker_, client, request);
        if (step == Step::kWait) return p;
        client.waited = false;
        worker_.clients().add_to(client, Total::kCommands, 1);
        worker_.sampler().on_request(client, frame_, p);
        if (worker_.audit().concerns(client.last_command)) [[unlikely]]
          worker_.audit().on_command(client, frame_, p);
        p += size + request.taken_along;
        if (!client.awaits_answer()) end_request(client.session);
        if (p != end && client.owed.any() && client.wait == Wait::kNone && !worker_.shards()) {
          p = forward_run(worker_, client, frame_, block, p, end);
        }
        break;
      }
      case FrameStatus::kEmpty:
        p += frame_.size;
        end_request(client.session);
        break;
      case FrameStatus::kNeedMore:
        return p;
      case FrameStatus::kError: {
        if (!drained_or_wait(client)) return p;  // the earlier replies come first
        LoginRule& login = worker_.backend().login();
        if (!needs_login_for_size(error) || login.open().has_value()) {
          protocol_error(client, protocol_error_reply(error));
          return end;
        }
        // A request of this size is valid only if Redis requires no login. Azimuth has yet to learn
        // that from Redis, so the request waits. If Redis does not answer, the client is told why.
        if (login.awaits(client)) return p;
        if (!worker_.backend().losses().ends_unknown(client, kExtraCommandId, false))
          protocol_error(client, login.why_not_known());
        return end;
      }
    }
  }
  return client.close_after_flush ? end : p;  // Input after QUIT is discarded.
}

// Re-encodes an inline command, or a request with irregular line endings, as plain RESP. On a
// shared connection, Redis must agree with azimuth on where each request ends.
Step RespFront::dispatch_rewritten(Client& client, const char* begin) {
  std::vector<std::string_view> args;
  collect_args(frame_, begin, args);
  args[0] = frame_.args[0] = forwarded_name(args[0]);
  return dispatch(worker_, client, {frame_, encode_request(args), BlockRef(), true});
}

void RespFront::protocol_error(Client& client, std::string_view reply) {
  worker_.metrics().count_error(ErrorKind::kProtocol);
  answer(worker_, client, reply);
  client.input.reset();
  worker_.clients().close_when_flushed(client);
}

// --- deferred reads -----------------------------------------------------------------------------

// Returns true if the new `bytes` were added to `client.input`, to be dispatched when the client is
// woken. Anything but whole reads wakes the client at once. So no write waits for a deferral, and a
// mixed pipeline takes one round trip even if it arrives in pieces.
bool RespFront::defer(Client& client, std::string_view bytes) {
  const bool begins = client.wait == Wait::kNone;
  Replica& replica = worker_.backend().replica();
  if (begins && (client.input || client.stream || !replica.may_defer(client))) return false;
  const bool only_reads = are_replica_reads(client, bytes);
  if (begins && (!only_reads || !replica.takes_back(client))) return false;
  park(client, Wait::kDrain);
  keep_input(client, {}, bytes);
  client.deferral.set_active(client.input->bytes.size() <= kDeferredReadBytesMax);
  if (!only_reads) worker_.parking().wake(client, Wait::kDrain);
  return true;
}

// Whether `bytes` consist of whole requests that a replica may answer.
bool RespFront::are_replica_reads(const Client& client, std::string_view bytes) {
  ProtocolError error;
  const char* const end = bytes.data() + bytes.size();
  for (const char* p = bytes.data(); p != end; p += frame_.size) {
    if (frame_request(p, end, limits(client), frame_, error) != FrameStatus::kComplete)
      return false;
    const CommandRow* const row =
        resolve({frame_.args.data(), frame_.stored}, worker_.extra_commands());
    if (row == nullptr || !replica_may_answer(worker_, *row, frame_)) return false;
  }
  return true;
}

// --- requests that have arrived in part ---------------------------------------------------------

// `bytes` are a partial request, or whole requests that must wait. A small partial request is
// buffered until it is complete. A large one is streamed to the client's dedicated connection.
void RespFront::keep_input(Client& client, const BlockRef& block, std::string_view bytes) {
  if (client.input || client.wait != Wait::kNone) {
    if (!client.input) client.input = std::make_unique<Input>();
    client.input->bytes += bytes;
    client.input->scanned = false;
    if (client.wait == Wait::kNone) scan_partial(client);
    return;
  }
  RequestCursor cursor;
  cursor.feed(bytes.data(), bytes.size(), limits(client));
  if (begin_stream(client, cursor, block, bytes)) return;
  client.input = std::make_unique<Input>(Input{std::string(bytes), 0, true, cursor});
}

void RespFront::scan_partial(Client& client) {
  Input& input = *client.input;
  input.bytes.erase(0, input.offset);
  input.offset = 0;
  input.cursor.reset();
  input.cursor.feed(input.bytes.data(), input.bytes.size(), limits(client));
  input.scanned = true;
  stream_input(client);
}

void RespFront::stream_input(Client& client) {
  if (begin_stream(client, client.input->cursor, {}, client.input->bytes)) client.input.reset();
}

// Starts streaming the request that begins with `bytes`. Returns false if the caller must buffer
// the bytes, because the request is small, must be inspected whole, must wait, or must not run.
bool RespFront::begin_stream(Client& client, const RequestCursor& cursor, const BlockRef& block,
                             std::string_view bytes) {
  if (cursor.needed_min() <= kStreamThresholdBytes || client.close_after_flush) return false;
  ProtocolError error;
  frame_request(bytes.data(), bytes.data() + bytes.size(), limits(client), frame_, error);
  const StreamDecision decision = stream_decision(worker_, client, frame_, cursor.needed_min());
  if (decision == StreamDecision::kGather && bytes.size() > kGatheredRequestBytesMax) {
    protocol_error(client, "-ERR Protocol error: this command is too large for azimuth\r\n");
  }
  if (decision != StreamDecision::kStream) return false;
  worker_.clients().add_to(client, Total::kCommands, 1);
  worker_.sampler().on_request(client, frame_, nullptr);
  client.stream = std::make_unique<RequestStream>(RequestStream{cursor, worker_.now_ms()});
  client.dedicated->send_more(block, bytes);
  end_request(client.session);
  client.dedicated->flush();
  return true;
}

const char* RespFront::continue_stream(Client& client, const BlockRef& block, const char* p,
                                       const char* end) {
  const auto fed = client.stream->cursor.feed(p, static_cast<size_t>(end - p), limits(client));
  client.stream->heard_ms = worker_.now_ms();
  DedicatedUpstream& upstream = *client.dedicated;
  upstream.send_more(block, {p, fed.consumed});
  // Redis gets the same malformed bytes, answers with its error, and closes.
  if (fed.status == FrameStatus::kError) client.close_after_flush = true;
  if (fed.status != FrameStatus::kNeedMore) end_stream(client, fed.status != FrameStatus::kError);
  upstream.flush();
  if (client.stream && client.dedicated != nullptr) room_or_wait(client, upstream);
  return p + fed.consumed;
}

// Splices the available part of the request's body to Redis, without a copy. Returns false if the
// caller must read the bytes normally. While memory is tight, the client instead waits until Redis
// has taken the earlier bytes.
bool RespFront::splice_stream(Client& client) {
  RequestStream& stream = *client.stream;
  const uint64_t left = stream.cursor.body_left();
  if (client.dedicated == nullptr) return false;
  DedicatedUpstream& upstream = *client.dedicated;
  const bool tight = worker_.clients().memory().tight();
  if (tight && upstream.has_unsent()) {
    upstream.wait_for_room(client);
    return true;
  }
  if (tight || left < kSpliceLeftMin) return false;
  const size_t taken = upstream.splice_request(client.wire, left);
  if (taken == 0) return false;
  worker_.clients().note_received(client, taken);
  stream.heard_ms = worker_.now_ms();
  client.bulky = client.bulky || left >= SplicePipe::kBulkyBytes;
  if (stream.cursor.skip_body(taken)) end_stream(client, true);
  upstream.flush();
  return true;
}

void RespFront::end_stream(Client& client, bool well_formed) {
  client.stream.reset();
  client.dedicated->end_stream(well_formed);
  if (worker_.backend().refusals().holds(client.self)) park(client, Wait::kDrain);
  if (worker_.draining()) client.close_after_flush = true;
  if (!client.owed.any()) on_drained(worker_, client);
}

}  // namespace azimuth
