// Requests that have arrived in part. A small one is kept until it is whole. A large one passes to
// the client's own connection piece by piece.
#include "proxy/data/replies.h"
#include "proxy/front/resp.h"

namespace azimuth {

// `bytes` are a partial request, or whole requests that have to wait.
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

// `bytes` begin a request. False: they must be kept, because the request is small, must be seen
// whole, or has to wait.
bool RespFront::begin_stream(Client& client, const RequestCursor& cursor, const BlockRef& block,
                             std::string_view bytes) {
  if (cursor.needed_min() <= kStreamThresholdBytes) return false;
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
  if (fed.status != FrameStatus::kNeedMore) end_stream(client);
  upstream.flush();
  if (client.stream && client.dedicated != nullptr) room_or_wait(client, upstream);
  return p + fed.consumed;
}

// Moves what has come of the body to Redis without a copy. False: it has to be read as usual.
bool RespFront::splice_stream(Client& client) {
  RequestStream& stream = *client.stream;
  const uint64_t left = stream.cursor.body_left();
  if (left < kSpliceLeftMin || client.dedicated == nullptr) return false;
  DedicatedUpstream& upstream = *client.dedicated;
  const size_t taken = upstream.splice_request(client.wire, left);
  if (taken == 0) return false;
  worker_.clients().note_received(client, taken);
  stream.heard_ms = worker_.now_ms();
  client.bulky = client.bulky || left >= SplicePipe::kBulkyBytes;
  if (stream.cursor.skip_body(taken)) end_stream(client);
  upstream.flush();
  return true;
}

void RespFront::end_stream(Client& client) {
  client.stream.reset();
  client.dedicated->end_stream();
  if (worker_.draining()) client.close_after_flush = true;
  if (!client.owed.any()) on_drained(worker_, client);
}

}  // namespace azimuth
