// What becomes of one client's calls that a server turns away, or whose connection ends.
//
// Such a call has *bounced*. Until it is answered the client sends nothing new, and it is sent
// again only when all other calls are back, so that a slot's calls run in order. A write that may
// have run is never sent again (I6). Owned by its Pipeline.
#pragma once

#include <string>
#include <string_view>

#include "proxy/data/client.h"
#include "proxy/data/loss.h"
#include "proxy/shards/call.h"
#include "router/transient.h"

namespace azimuth::shards {

class Shards;

class Retries {
 public:
  Retries(Shards& shards, Client& client, Pipeline& pipeline, CallList& calls)
      : shards_(shards), client_(client), pipeline_(pipeline), calls_(calls) {}

  bool any() const { return bounced_ != 0; }
  // A call has bounced or was lost since on_drained().
  bool redirected() const { return redirected_; }

  // True if a script may have returned this refusal itself. The call is then to be sent to the same
  // server, without its script. on_answer() takes that reply.
  bool doubts(Call& call);
  // Each leaves the call answered or bounced. `queue_error`: see Pipeline::on_reply().
  void on_error(Call& call, std::string_view queue_error);
  void on_answer(Call& call);
  // `torn`: the client has part of the reply.
  void on_lost(Call& call, bool may_have_run, bool torn);
  void on_shut_out(Call& call, std::string_view refusal);
  void on_behind_loss(Call& call) { give_up(call, kBehindLossReply, ErrorKind::kClusterDown); }
  void on_answered() { trouble_ = {}; }
  // An uncertain write has left the list, so all that remain are behind it.
  void on_loss_passed() { loss_passed_ = true; }
  void on_drained() {
    redirected_ = loss_passed_ = false;
    trouble_ = {};
  }
  // Every call is back: launches the bounced ones that are due, or gives them up.
  void retry();

 private:
  bool learn_slot(Call& call, uint16_t slot);
  bool refuses_past_hold(Server& server, Transient refusal);
  bool fails_at_once(const Call& call) const;
  void fail(Call& call, const std::string& why);
  void bounce(Call& call);
  void give_up(Call& call, std::string_view reply, ErrorKind kind);
  void give_up_overtaken();
  void repeat_overtaking_reads();
  void resend();

  Shards& shards_;
  Client& client_;
  Pipeline& pipeline_;
  CallList& calls_;
  struct Trouble {
    uint64_t since_ms = 0;  // when a call bounced and none has been answered since; 0: no such call
    uint64_t due_ms = 0;    // of the next try
    uint32_t tries = 0;
  } trouble_;
  uint32_t bounced_ = 0;
  bool loss_passed_ = false;
  bool redirected_ = false;
};

}  // namespace azimuth::shards
