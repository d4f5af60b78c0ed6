// Retries one client's calls that a server redirects or refuses, or whose connection ends.
//
// Such a call has *bounced*. To keep a slot's calls in order, the client's new commands wait until
// the bounced call is answered. The bounced call is resent only when no other call awaits a
// server's reply. A write that may have run is never sent again (invariant I6). Owned by its
// Pipeline.
#pragma once

#include <string>
#include <string_view>

#include "proxy/data/clients/client.h"
#include "proxy/data/recovery/loss.h"
#include "proxy/shards/call.h"
#include "router/transient.h"

namespace azimuth::shards {

class Shards;

class Retries {
 public:
  Retries(Shards& shards, Client& client, Pipeline& pipeline, CallList& calls)
      : shards_(shards), client_(client), pipeline_(pipeline), calls_(calls) {}

  bool any() const { return bounced_ != 0; }
  // Whether a call has bounced or was lost since the last on_drained().
  bool redirected() const { return redirected_; }

  // Returns true if the call's error looks like a server's refusal, but may be the return value of
  // the call's script. The caller must then resend the call to the same server without the script,
  // and pass that reply to on_answer().
  bool doubts(Call& call);
  // These handlers leave the call either answered or bounced. For `queue_error`, see
  // Pipeline::on_reply().
  void on_error(Call& call, std::string_view queue_error);
  void on_answer(Call& call);
  // Handles a call whose connection has ended. `torn` means that the client already has part of the
  // reply.
  void on_lost(Call& call, bool may_have_run, bool torn);
  // Makes a call wait like any bounced call. It is a write that a new primary would refuse, or a
  // read that a replica has not answered and that must take the client's own connection.
  void defer(Call& call) { bounce(call); }
  // Bounces an answered `strong` read if its primary was lost or replaced before the replicas had
  // confirmed it. Returns false otherwise, and if the read cannot be repeated.
  bool rereads(Call& call);
  void on_shut_out(Call& call, std::string_view refusal);
  void on_behind_loss(Call& call) { give_up(call, kBehindLossReply, ErrorKind::kClusterDown); }
  void on_answered() { trouble_ = {}; }
  // Call when the client is told that a write's outcome is uncertain. The remaining calls all
  // follow that write.
  void on_loss_passed() { loss_passed_ = true; }
  void on_drained() {
    redirected_ = loss_passed_ = false;
    trouble_ = {};
  }
  // Resends the bounced calls that are due, or fails them. Call only when no call is at a server.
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
    uint64_t since_ms = 0;  // When the retries began. Reset to 0 whenever a call is answered.
    uint64_t due_ms = 0;    // When the next retry is due.
    uint32_t tries = 0;
  } trouble_;
  uint32_t bounced_ = 0;
  bool loss_passed_ = false;
  bool redirected_ = false;
};

}  // namespace azimuth::shards
