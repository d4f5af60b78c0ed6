// Inspects a replica's handshake with its primary inside a tunnel (a replication connection that
// azimuth carries between nodes). This "gate" blocks a full resync with an unexpected replication
// id (I5).
//
// Invariants: until PSYNC is answered, only status lines, error lines and empty lines reach the
// replica. So the copy that answers a bare SYNC is blocked. A line's end passes only after the line
// is checked, which suffices because a replica acts on whole lines. Nothing passes after a refusal.
// A full copy is held back until its header shows that the replica can load it. Otherwise an older
// replica would discard its data, fail, and retry at once. All later bytes pass unread. Pure. Each
// tunnel connection has its own gate. Sources: syncWithMaster, slaveTryPartialResynchronization and
// readSyncBulkPayload in Redis's replication.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

enum class SyncVerdict : unsigned char {
  kHandshake,  // PSYNC has not been answered
  kPartial,    // +CONTINUE was accepted
  kFull,       // +FULLRESYNC with the expected replication id was accepted
  kRefused,    // the caller must close the connection; why() gives the reason
};

class SyncGate {
 public:
  // `replid` is the epoch's replication id, the only one accepted. `announced` is the "host port"
  // that the replica must announce, or empty to accept any replica. The address is checked because
  // the tunnel's loopback port may earlier have belonged to another node's tunnel on the same
  // machine. That node's Redis may still connect to the port.
  explicit SyncGate(std::string replid, std::string announced = {});

  // Reads the replica's commands to learn the address that it announces. All of `bytes` may be
  // forwarded to the primary.
  void on_replica(std::string_view bytes);
  // Sets the newest RDB version that the replica loads (server_release.h), and the name of the
  // replica's Redis release, for error messages.
  void set_release(unsigned copy_format, std::string name);
  // Makes the gate refuse a full copy that was taken before this replication offset. Such a copy
  // would erase writes that the replica has in its files.
  void set_offset_to_keep(std::uint64_t offset) { offset_to_keep_ = offset; }
  // Takes bytes from the primary, and returns how many may be forwarded now. That is fewer than all
  // after a refusal, or while a copy's header is held back. Once the header is accepted,
  // take_released() returns the held bytes, which must be forwarded first.
  std::size_t on_primary(std::string_view bytes);
  std::string take_released();
  SyncVerdict verdict() const { return verdict_; }
  const std::string& why() const { return why_; }
  // The error with which the primary has refused the replica's login; empty if it has not.
  const std::string& login_error() const { return login_error_; }

 private:
  void judge(std::string_view line);
  void judge_copy();
  void accept(SyncVerdict verdict);
  void refuse(std::string why);

  std::string replid_;
  std::string announced_;
  std::uint64_t offset_to_keep_ = 0;
  std::string line_;  // the unfinished line from the primary
  std::string why_;
  std::string login_error_;
  bool pinged_ = false;  // the primary has sent its first reply, which answers PING
  SyncVerdict verdict_ = SyncVerdict::kHandshake;

  enum class Copy : unsigned char { kAwaited, kBegins, kJudged };
  Copy copy_ = Copy::kAwaited;  // how far the check of the RDB header is, after kFull
  std::string kept_, released_;
  unsigned copy_format_ = 0;
  std::string release_;

  std::string replica_line_;  // the unfinished line from the replica
  std::string host_, port_;   // the address that the replica has announced
  std::string option_;        // the REPLCONF option whose value comes next
  int lines_to_value_ = 0;
};

}  // namespace azimuth
