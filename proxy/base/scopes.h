// Session scopes that span connections: all those of a user, of a client name, or of this node.
// What one connection writes or reads, on any worker, sets the floor for the next read of all the
// others (session/scope.h).
//
// This is the only thing that workers share on the data path, so it needs locks: one for each
// scope, held for a few instructions, once for each read and once for each batch. The guarantee
// rests on the order: what is shown to a client is recorded before its bytes leave, and a read
// checks the record after its bytes have arrived.
//
// Invariants: a session of scope `connection` has no Scope and takes no lock. There are at most
// kScopesMax; an unused one is forgotten to make room. While all are in use, further names share one,
// the crowd's, and so does every new name until the last connection has left that: no name's
// connections are ever split between two. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "conf/consistency.h"
#include "conf/limits.h"
#include "conf/position.h"
#include "proxy/base/told.h"
#include "session/scope.h"

namespace azimuth {

class Scope {
 public:
  explicit Scope(std::string name) : name_(std::move(name)) {}
  // "user app", "client-name web", "node", "crowd": for the log.
  const std::string& name() const { return name_; }

  // What a read that has come must reach.
  struct Sight {
    bool whole = true;
    Position floor;
    // The replica that was read last (Replica::Place::key), and how far it was: a hint, as the
    // tap's.
    std::uint64_t replica = 0;
    std::uint64_t applied = 0;
  };
  Sight sight() const;

  // As ScopeFloor's.
  std::uint64_t show(std::uint64_t before);
  void lose(std::uint64_t number);
  // It is shown and will have no position.
  void show_unplaced();
  std::uint64_t last() const;
  void place(Position position, std::uint64_t number, std::uint64_t asked);
  void place_read(Position position, std::uint64_t number, std::uint64_t replica);
  void raise(Position position);
  bool loses(Position floor);

  // The failover that began the present epoch has lost something of the scope's. True: that is new.
  bool carry(const std::vector<EpochStart>& starts);
  // One of its connections has to be told: the first that comes takes it.
  void owe_word() { owes_word_ = true; }
  bool owes_word() const { return owes_word_.load(std::memory_order_relaxed); }
  bool take_word() { return owes_word_.exchange(false); }

 private:
  const std::string name_;
  mutable std::mutex mutex_;
  ScopeFloor floor_;
  std::uint64_t replica_ = 0;
  std::uint64_t applied_ = 0;
  std::atomic<bool> owes_word_{false};
};

// A batch of requests has a part in each scope that one of its clients belongs to.
struct ScopePart {
  std::shared_ptr<Scope> scope;
  std::uint64_t asked = 0;   // see ScopeFloor::place
  std::uint64_t number = 0;  // of what was shown last while its position had not come; 0: nothing
};

class Scopes {
 public:
  explicit Scopes(std::size_t most = kScopesMax) : most_(most) {}

  // Null: the session is its connection, also where it is to be a client name's and has none.
  std::shared_ptr<Scope> of(SessionScope kind, std::string_view user, std::string_view client_name);
  // Into the present epoch, all of them. `lost`: of this one something that nobody was told of.
  void carry(const std::vector<EpochStart>& starts, const std::function<void(Scope&)>& lost);
  std::size_t size() const;

  // What users have been told, their other connections are to find, whoever shares a session.
  Told told;

 private:
  std::shared_ptr<Scope> join_crowd();

  const std::size_t most_;
  mutable std::mutex mutex_;
  std::unordered_map<std::string, std::shared_ptr<Scope>> scopes_;
  std::shared_ptr<Scope> node_ = std::make_shared<Scope>("node");
  std::shared_ptr<Scope> crowd_ = std::make_shared<Scope>("crowd");
};

}  // namespace azimuth
