// Passes a replica's acknowledgements on to the primary's Redis: unchanged if its copy counts for
// `quorum` writes, otherwise with offset 0. So WAIT counts only copies that every later election
// must find one of, and not those of anybody else who replicates. To the primary, a replica whose
// offset is hidden is as alive as any other. One that counts and is at offset 0 acknowledges 1,
// where no write ends: so INFO shows which replicas count, even before the first write.
//
// Redis keeps the highest offset that a replica has acknowledged. So an offset that was let
// through once continues to count, for everything written up to it, until the connection ends.
//
// Invariants: only what a replica sends passes, since Redis takes the sender for a local client
// (I9). It passes unchanged and in order. Only whole requests pass; at most kSyncHeldBytesMax of an
// incomplete one are kept (I8). Pure; one for each connection. Source: syncWithMaster,
// replconfCommand and replicationCountAcksByOffset in Redis's replication.c. Since 7.2 an ACK may
// be followed by a FACK, for WAITAOF; it is dropped where the offset is hidden.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

class AckFilter {
 public:
  // Takes what the replica has sent; appends what goes on to `out`. `counts`: its copy does, as of
  // now. False: these are no replica's requests, or one is too large; the connection is of no use.
  bool feed(std::string_view bytes, bool counts, std::string& out);

 private:
  std::string held_;
};

}  // namespace azimuth
