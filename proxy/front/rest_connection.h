// One HTTP connection of a REST listener. It serves one request at a time:
//
//   kHead -> kLogin -> kBody -> (kMulti) -> kCommands -> kReplies -> kHead
//                            -> kEvents, until either side closes
//   after an early response: kSkip -> kHead;  after the last response: kLinger
//
// Invariants: a command is dispatched only after Redis has accepted the request's own token (I9)
// and the whole body has proved valid. No session state passes from one request to the next. The
// Upstash SDK repeats a request that gets no response. So a request that may have changed data
// always gets a response, unless repeating it is harmless (I6). Owned by one worker.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/replicas/token.h"
#include "proxy/front/bearer.h"
#include "proxy/front/resp.h"
#include "proxy/front/spool.h"
#include "proxy/rest/bytes.h"
#include "proxy/rest/call.h"
#include "proxy/rest/response.h"
#include "proxy/rest/results.h"

namespace azimuth {

// Makes and reads the header upstash-sync-token. A client sends the header back in order to read
// its own writes. The value is a signed replication position (as from AZIMUTH TOKEN), a dot, and a
// number that differs in every response.
class SyncTokens {
 public:
  // The numbers start at a `random` value, so that different workers and nodes use different ones.
  SyncTokens(const Tokens& tokens, uint64_t random) : tokens_(tokens), number_(random >> 16) {}

  // Returns the header's value for `position`. The text is valid until the next call.
  std::string_view make(Position position) {
    if (last_.text.empty() || last_.position != position || generation_ != tokens_.generation()) {
      generation_ = tokens_.generation();
      last_ = {tokens_.make(position), position};
      slot_of(last_.text) = last_;
    }
    made_.clear();
    return (made_ << last_.text << "." << ++number_).view();
  }

  // Returns the token's position: zero for an empty token, and nullopt for a token that cannot be
  // verified. The trailing number is optional.
  std::optional<Position> read(std::string_view token) {
    if (token.empty()) return Position{};
    const std::string_view text = token.substr(0, token.find('.', token.find('.') + 1));
    Signed& slot = slot_of(text);
    if (slot.text == text) return slot.position;
    const Result<Position> position = tokens_.read(text);
    if (!position.ok()) return std::nullopt;
    slot = {std::string(text), *position};
    return *position;
  }

 private:
  struct Signed {
    std::string text;
    Position position;
  };
  Signed& slot_of(std::string_view text) {
    return recent_[std::hash<std::string_view>{}(text) % recent_.size()];
  }

  const Tokens& tokens_;
  uint64_t number_;
  uint64_t generation_ = 0;  // The generation of the keys that signed `last_`.
  rest::Bytes made_;
  // Signed tokens are cached, because signing and verifying are slow. The cache usually hits:
  // requests that are answered together share a position, and tokens mostly return to the worker
  // that made them.
  Signed last_;
  std::array<Signed, 256> recent_;
};

// What the connections of one listener and worker have in common.
struct RestShared {
  Worker& worker;
  RespFront resp{worker};  // Dispatches the commands once they are translated to RESP.
  Bearers bearers{worker};
  SyncTokens tokens{worker.peers().tokens(), worker.random()};
  rest::Scripts scripts{};
  rest::Bytes out{};  // where a response is put together
};

class RestConnection {
 public:
  RestConnection(RestShared& shared, Client& client);

  // RestFront forwards the Front callbacks of the same names to these methods.
  void on_readable();
  void on_resume();
  void on_reply(std::string_view bytes);
  void on_cut(CutReason reason);
  void on_tick();
  size_t bytes_held() const;

  // Whether the current command is a MULTI, EXEC or SUBSCRIBE that azimuth generated for the
  // request's URL.
  bool sends_own_command() const { return phase_ != Phase::kCommands; }
  // Whether the connection has been idle for a while, so that this object can be freed until the
  // next request.
  bool idle() const;

 private:
  enum class Phase : uint8_t {
    kHead,
    kLogin,
    kBody,
    kMulti,     // no command follows until Redis has accepted MULTI
    kCommands,  // The request's commands are being dispatched.
    kReplies,
    kEvents,
    kSkip,    // the rest of the request is discarded
    kLinger,  // all input is discarded; closing on unread bytes could destroy the response
  };

  bool running() const { return phase_ >= Phase::kMulti && phase_ <= Phase::kReplies; }
  const ListenSettings& listener() const { return worker_.settings().listen[client_.listener]; }

  // These methods process a request. Those that return bool return false if they must wait for more
  // input or for replies.
  void advance(std::string_view& input);
  bool step(std::string_view& input);
  bool read(std::string_view& input);
  void on_head();
  void check_token();
  void start();
  bool run();
  void send_commands();
  void wait_a_turn();

  // These methods build and send the response.
  void finish();
  void fail(const rest::Failure& failure);
  void respond(rest::ResponseHead head);
  void send_head(rest::ResponseHead head);
  void send_body();
  void send(std::string_view bytes);
  void end_response();
  void on_results(std::string_view bytes);
  void on_events(std::string_view bytes);
  void end_events();
  rest::ResponseHead results_head();
  std::string_view sync_token();
  bool leaves_to_retry(rest::Trouble most) const;

  RestShared& shared_;
  Worker& worker_;
  Client& client_;
  Phase phase_ = Phase::kHead;
  bool head_sent_ = false;
  bool chunked_ = false;
  bool last_ = false;      // the connection ends with this response
  uint64_t since_ms_ = 0;  // When the current phase's timeout began to run.
  uint64_t heard_ms_ = 0;
  size_t body_bytes_ = 0;  // The bytes of the body received since `since_ms_`.
  size_t fed_bytes_ = 0;   // The bytes of commands dispatched since the last wait_a_turn().
  std::string unread_;     // Input that has to wait. The unprocessed part starts at `unread_at_`.
  size_t unread_at_ = 0;
  // The session's floor (the replication position that its reads must see) when the last request
  // began.
  Position first_floor_;
  rest::HttpReader http_;
  rest::Call call_{shared_.scripts};
  Spool spool_{call_.commands()};
  Bearers::Attempt attempt_;
  rest::Bytes body_;  // The unsent part of the response's body.
  rest::Results results_{body_};
  rest::Events events_{body_};
};

}  // namespace azimuth
