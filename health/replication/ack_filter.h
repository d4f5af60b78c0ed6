// Forwards a replica's REPLCONF ACKs to the primary's Redis. If the replica does not count for
// `quorum` writes, the filter replaces the ACK's offset by 0. Such an ACK still keeps the link
// alive. So WAIT counts only the replicas that later elections rely on. If a replica counts but is
// at offset 0, the filter sends 1, so that INFO can tell the two kinds of replica apart before the
// first write. That is safe, because no write ends at offset 1.
//
// Redis keeps the highest offset that a replica has acknowledged. So an offset that was let
// through once continues to count, for everything written up to it, until the connection ends.
//
// Invariants: only the commands of a replica pass, since Redis takes the sender for a local client
// (I9). They pass whole, in order and otherwise unchanged. At most kSyncHeldBytesMax of an
// incomplete request are buffered (I8). Since Redis 7.2, an ACK may carry a FACK for WAITAOF, which
// is dropped when the offset is replaced. Pure. Each connection has its own filter. Sources:
// syncWithMaster, replconfCommand and replicationCountAcksByOffset in Redis's replication.c.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

class AckFilter {
 public:
  // Takes bytes from the replica, and appends the bytes to forward to `out`. `counts` says whether
  // the replica now counts for `quorum` writes. Returns false if a request is too large or is not a
  // replica's command. The caller must then close the connection.
  bool feed(std::string_view bytes, bool counts, std::string& out);

 private:
  std::string held_;
};

}  // namespace azimuth
