// What is true of one client: login, database, protocol, modes, floor. Plain values; the router
// reads them, the data path moves them.
//
// Transitions, by the commands that the client sends:
//
//   SELECT: db, when it is answered; inside MULTI it is not followed.
//   RESET: as on connecting; no_evict stays.
//   (P|S)SUBSCRIBE: subscribed when it is sent, until Redis counts no subscription any more.
//   CLIENT REPLY: set_reply_mode. CLIENT TRACKING: client_command.h. HELLO: hello.h.
//
// MULTI and WATCH have an owner of their own: proxy/redis/transaction_state.h.
//
// Owned by one worker. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "conf/consistency.h"
#include "conf/position.h"
#include "session/client_command.h"

namespace azimuth {

// What few clients have; made when it is first needed.
struct SessionExtra {
  std::string name;
  std::string lib_name, lib_ver;  // CLIENT SETINFO
  bool capa_redirect = false;     // CLIENT CAPA
  TrackingState tracking;

  std::size_t bytes_held() const;
};

struct Session {
  Position floor;  // what the next read must reach
  std::unique_ptr<SessionExtra> extra_;
  std::int32_t db = 0;
  std::uint32_t staleness_bound = 0;  // of bounded-staleness: milliseconds, or writes
  std::uint8_t protocol = 2;
  Consistency consistency = Consistency::kCausal;
  Durability durability = Durability::kAsync;
  SessionScope scope = SessionScope::kConnection;
  bool bound_in_writes : 1 = false;
  bool authenticated : 1 = false;
  bool subscribed : 1 = false;
  bool monitoring : 1 = false;
  bool tracking : 1 = false;
  bool no_evict : 1 = false;
  bool reply_off : 1 = false;        // CLIENT REPLY OFF
  bool reply_skip : 1 = false;       // this request is not answered
  bool reply_skip_next : 1 = false;  // CLIENT REPLY SKIP was this request
  // Is it told by an error that Redis is lost, or disconnected? Until AZIMUTH ERRORS has said so,
  // its listener does.
  bool errors_set : 1 = false;
  bool errors_on_loss : 1 = false;
  // The client has chosen the level by an AZIMUTH command, so it no longer follows its listener's.
  bool consistency_set : 1 = false;
  bool durability_set : 1 = false;

  SessionExtra& extra() {
    if (!extra_) extra_ = std::make_unique<SessionExtra>();
    return *extra_;
  }
  std::string_view name() const noexcept { return extra_ ? extra_->name : std::string_view(); }
  // An empty name takes the name away.
  void set_name(std::string_view name);
  // Bytes of memory outside of this object.
  std::size_t bytes_held() const { return extra_ ? extra_->bytes_held() : 0; }
};

static_assert(sizeof(Session) <= 64, "ten thousand idle clients cost little");

// RESET. Whether it is in without AUTH is still to be asked.
void apply_reset(Session& session);

// --- CLIENT REPLY -----------------------------------------------------------------------------

// Does the request being dispatched get its reply? Pushes are delivered in any mode.
inline bool reply_wanted(const Session& session) noexcept {
  return !session.reply_off && !session.reply_skip;
}
// At the end of each request's dispatch, empty requests ("*0") included, as Redis does.
inline void end_request(Session& session) noexcept {
  session.reply_skip = session.reply_skip_next;
  session.reply_skip_next = false;
}
// CLIENT REPLY. True: answered +OK.
bool set_reply_mode(Session& session, ReplyMode mode) noexcept;

}  // namespace azimuth
