// Logins, and what libraries send when they connect, answered by the replica that this node reads.
//
// Invariants (I9, I12): a replica is asked only while it may judge (judge.h). Whatever it refuses
// or leaves unanswered is asked of the primary; while cut off, its refusal is the answer. No data
// is read here. Owned by one worker.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/data/replica.h"
#include "proxy/data/upstream.h"

namespace azimuth {

// Role::kReplicaSession speaks for its identity. Role::kReplicaAuth judges everybody's AUTH, and
// its handshake shows whether the default user is open (login_rule.h).
class ReplicaLoginUpstream final : public Upstream {
 public:
  // It keeps a copy of every request, for the primary. So give it no large ones but logins.
  ReplicaLoginUpstream(Backend& backend, Identity& identity, Role role)
      : Upstream(backend, &identity, role) {}

  // The identity's connection of that role; null if the primary has to be asked.
  static ReplicaLoginUpstream* find(Backend& backend, Identity& identity,
                                    Role role = Role::kReplicaSession);
  // The same for a client's command; null as well if that is not one for a replica to answer.
  static ReplicaLoginUpstream* find(Backend& backend, const Client& client, const CommandRow& row);
  // Where a login is judged, and where an identity's HELLO and SELECT go: a replica, or the
  // primary.
  static Upstream& for_login(Backend& backend);
  static Upstream& for_session(Backend& backend, Identity& identity);
  // While cut off: takes over the questions that were left waiting for the primary.
  static void take_stranded(Backend& backend);

  void pass_on(const Reply& reply) override;
  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void judge_error(const std::string& error) override;
  void lost(std::string_view why, bool planned) override;

  bool judges_logins() const { return role() == Role::kReplicaAuth; }

  Replica::Place place_;  // that was dialed
  uint64_t changes_ = 0;  // LoginRule::changes() then
  bool outdated_ = false;  // what it owes may have been asked while the node was cut off
};

}  // namespace azimuth
