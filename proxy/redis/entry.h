// One request on a connection to Redis, from when it is queued until it is answered: whose it is,
// what becomes of its reply, and what may be done with it should the connection be lost.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/data/client.h"

namespace azimuth {

enum class EntryKind : uint8_t {
  kReply,    // the reply's bytes go to the client
  kDiscard,  // the reply is dropped: an injected command, or CLIENT REPLY OFF
  kNotify,   // as kReply, and the worker is told when it is complete
  kCollect,  // the whole reply goes to the worker, which answers the client
};

// What a kNotify or kCollect entry is about.
enum class Topic : uint8_t {
  kNone,
  kSubscribe,
  kUnblocked,  // a blocking command is answered
  kBegin,      // MULTI, or a WATCH in front of it
  kExec,
  kProtocolNow,
  kNameNow,
  kDiscard,
  kUnwatch,
  kPoison,  // what makes Redis abort a transaction
  kSelect,
  kAuth,
  kHello,       // AUTH on behalf of HELLO
  kLoggedIn,    // the first connection of the identity stands: AUTH is answered
  kServerInfo,  // HELLO's own reply
  kProbe,       // Redis says whether the user may do what azimuth does itself
  kInStep,      // a word that nobody can know, in front of an answer that has to be Redis's
  kInfo,
  kUrgent,    // SCRIPT KILL and the like: the connection may be to another database
  kReplicas,  // INFO and ROLE of a cluster, which name replicas
  kScriptLoad,
  kScriptFlush,
  kScriptAgain,  // SCRIPT LOAD in front of an EVALSHA, since Redis may have forgotten the script
  kAclChange,
  kTracking,    // CLIENT TRACKING
  kExecLost,    // DISCARD in EXEC's place, since what was watched may have changed
  kExecBroken,  // the same, since the transaction had begun at a primary that is gone
  kUncounted,   // the same, since the primary does not say how many a quorum takes
  kQuorum,      // ROLE or WAIT behind writes of durability `quorum`: do enough voters have them?
  kVersion,     // HELLO in front of a client's own WAIT: how does this server count?
  kMark,        // SPUBLISH there: something that the connection itself has replicated
  kCopies,      // ROLE in the place of that WAIT, where nothing could be replicated
  kTag,         // ROLE behind requests to the primary: the position that they had got to
  kGate,        // ROLE in front of reads at a replica: may they be believed?
  kToken,       // ROLE on behalf of AZIMUTH TOKEN
  kRedirect,    // CLIENT TRACKINGINFO, GETREDIR: Redis's client id becomes azimuth's
};

// A reply of azimuth's own that takes its turn among Redis's.
enum class Canned : uint8_t {
  kNone,
  kUncertain,    // the connection was lost after the request was sent
  kNotSent,      // the connection was lost while it was being sent: it did not run
  kNoQuorum,     // it ran, and not enough voters had it in time
  kNotShown,     // a `strong` read: not enough voters had what it read in time
  kNotCounted,   // the primary does not say how many a quorum takes: it was not sent
  kClusterDown,  // no connection for too long
  kHandshake,    // Redis refused the connection: the text is Redis's own
  kLostFloor,    // what its session had seen was lost while it waited: it did not run
  kAbandoned,    // its client has closed, and it could not be sent by then
};

struct Entry {
  ClientRef client;
  uint64_t size = 0;      // bytes on the wire, so far
  uint32_t start_us = 0;  // the worker's clock
  uint32_t replies = 1;   // frames that answer it; SUBSCRIBE a b c: three
  uint16_t command = 0;   // row of the command table; of kQuorum, the replicas that WAIT asks for
  EntryKind kind = EntryKind::kReply;
  Topic topic = Topic::kNone;
  Canned canned = Canned::kNone;
  bool repeatable : 1 = false;  // may be sent again though it may have run
  bool retained : 1 = false;    // a copy of its bytes is kept
  bool injected : 1 = false;    // SELECT and the like, made again when needed
  bool silent : 1 = false;      // the client wants no reply
  bool awaited : 1 = false;     // the client's Wait::kAnswer is for this one
  bool write : 1 = false;
  bool bound : 1 = false;      // of a transaction: it means nothing on another connection
  bool pinned : 1 = false;     // its client was: what came behind did not wait for the reply
  bool confirmed : 1 = false;  // SUBSCRIBE: the first confirmation is there
  bool moved : 1 = false;      // handed over once: move_others()
  bool tried : 1 = false;      // a script that was outstanding when a connection was lost
  bool refused : 1 = false;    // Redis would not run it, or what stood in front: sent again
  bool quorum : 1 = false;     // its reply waits until enough voters have what is before WAIT
  bool strong : 1 = false;     // a read that shows only what enough voters have
  bool evalsha : 1 = false;    // needs its script: Worker::load_lost_script
  bool plain : 1 = false;      // nothing but its bytes matters of the reply
  bool tags : 1 = false;       // of kQuorum: this ROLE is the one of a BatchTag, too

  bool answered() const { return canned != Canned::kNone; }
  // Nothing is sent for it: in its turn it is answered so.
  void answer_with(Canned answer) {
    canned = answer;
    size = 0;
    plain = retained = false;
  }
};

// One that is whole, and not its client's yet.
struct Reply {
  Entry entry;
  std::string text;     // nothing where the entry says what is answered
  std::string request;  // where it may have to be sent again
};

// Of what azimuth asks for itself, and again where that is needed: the reply is dropped, or is read
// under `topic`.
inline Entry own_entry(Topic topic = Topic::kNone) {
  Entry entry;
  entry.kind = topic == Topic::kNone ? EntryKind::kDiscard : EntryKind::kCollect;
  entry.topic = topic;
  entry.injected = true;
  return entry;
}

bool runs_script(const Entry& entry);

}  // namespace azimuth
