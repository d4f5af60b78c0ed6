// The two directions of a link that leaves its zone (proxy/peer/pack.h): what it keeps for sending
// packed, and for reading what is; each only where that is done.
//
// Invariants: what is sent can be read, whether there is memory to pack it or not; a direction
// holds memory only from the first bytes that are worth a stream until it has carried nothing but
// heartbeats for kPackIdleMsMax (or its peer says so). CPU is measured around zstd alone. Each is
// owned by one link, and ends before the worker's PackWork.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "proxy/peer/frame.h"
#include "proxy/peer/link_traffic.h"
#include "proxy/peer/pack.h"
#include "proxy/peer/pack_pace.h"

namespace azimuth {

struct LinkSettings;

enum class PackFor : std::uint8_t { kAnything, kReplication };

// The memory that a worker's links may spend on packing, and who holds how much of it.
//
// Invariants: a quarter is for replication alone; a share gives back what it holds when it goes.
// What comes packed has to be read, and is charged whether there is room or not: as long as that
// makes it tight, whoever packs anything but replication gives back. Pure; owned by one worker.
class PackMemory {
 public:
  explicit PackMemory(std::size_t bytes_max)
      : most_(bytes_max), most_for_anything_(bytes_max - bytes_max / kPackReserveShare) {}
  PackMemory(const PackMemory&) = delete;
  PackMemory& operator=(const PackMemory&) = delete;

  std::size_t used() const { return used_; }
  bool has_room(std::size_t bytes, PackFor purpose) const {
    const std::size_t most = purpose == PackFor::kReplication ? most_ : most_for_anything_;
    return bytes <= most - std::min(used_, most);
  }
  bool tight() const { return used_ > most_for_anything_; }

 private:
  friend class PackShare;
  const std::size_t most_, most_for_anything_;
  std::size_t used_ = 0;
};

// What one holder has of it: so many bytes, another number later, none in the end.
class PackShare {
 public:
  explicit PackShare(PackMemory& memory) : memory_(memory) {}
  ~PackShare() { hold(0); }
  PackShare(const PackShare&) = delete;
  PackShare& operator=(const PackShare&) = delete;

  std::size_t bytes() const { return bytes_; }
  // False: there is no room for more, and it holds what it did.
  bool grow(std::size_t bytes, PackFor purpose) {
    if (bytes > bytes_ && !memory_.has_room(bytes - bytes_, purpose)) return false;
    hold(std::max(bytes, bytes_));
    return true;
  }
  // Whether there is room or not.
  void hold(std::size_t bytes) {
    memory_.used_ += bytes - bytes_;
    bytes_ = bytes;
  }

 private:
  PackMemory& memory_;
  std::size_t bytes_ = 0;
};

// What the links of one worker have in common.
struct PackWork {
  explicit PackWork(std::size_t bytes_max) : memory(bytes_max), promised(bytes_max) {}

  PackMemory memory;
  PackMemory promised;        // what it takes to read from all peers that pack, all at once
  std::uint64_t zstd_ns = 0;  // that all compressors have taken
  PackBudget budget;
  std::vector<char> packed_in;  // scratch: bytes from a channel, before they are unpacked
  std::string packed_out;       // scratch: one turn, packed
};

// When each region last sent this node a command or was sent a reply, in the loops' milliseconds.
// Regions may share an entry, which only ends a delay early. Shared by all workers.
class CommandTimes {
 public:
  std::atomic<std::uint64_t>& of(std::string_view region) {
    return ms_[std::hash<std::string_view>{}(region) % ms_.size()];
  }

 private:
  std::array<std::atomic<std::uint64_t>, 256> ms_{};
};

// Measures the CPU time of calls of zstd. Reading that clock is a system call, so of the calls with
// few bytes only a sample is measured, which stands for the others.
class ZstdTimer {
 public:
  void start(std::size_t bytes);
  // The nanoseconds to count for the call.
  std::uint64_t stop() const;

 private:
  std::uint64_t began_ns_ = 0;
  unsigned weight_ = 0;  // how many calls this one stands for
  unsigned small_calls_ = 0;
};

// Sending.
class LinkPacking {
 public:
  LinkPacking(const LinkSettings& own, bool made_here, bool same_region, PackWork& work,
              PeerTraffic& traffic, std::uint64_t now_ms);
  ~LinkPacking();

  // Replication leaves this way from here on.
  void carry_replication() { purpose_ = PackFor::kReplication; }
  // The socket takes no more, or takes bytes again.
  void set_blocked(bool blocked);
  // `taken` bytes of a stream were put at the end of `plain`.
  void note(StreamKind kind, std::uint64_t now_ms, std::string_view plain, std::size_t taken);
  // Whether a turn's `bytes`, by kind in `turn`, wait for more: replication alone, with
  // `nothing_before` it unsent. `commands_ms`: the CommandTimes of the peer's region.
  bool holds_back(std::uint64_t now_ms, const KindBytes& turn, std::size_t bytes,
                  bool nothing_before, std::uint64_t commands_ms);
  // Appends `plain` to `out`, packed where it is worth it and there is memory.
  void pack(std::uint64_t now_ms, std::string_view plain, std::string& out);
  // The first time that there was no memory.
  bool takes_note_of_starving() { return starved_ && !std::exchange(starving_told_, true); }
  // `stuck`: the network does not take what there is. May append the end of the stream to `out`.
  void on_tick(std::uint64_t now_ms, bool stuck, std::string& out);

 private:
  bool take_memory();
  void set_starved(bool starved);

  PackWork& work_;
  PeerTraffic& traffic_;
  const bool adapts_;
  std::optional<PackChoice> choice_;  // only on a light link (README.md)
  PackLevel level_;
  ZstdTimer timer_;
  Packer packer_;
  PackDelay delay_;
  PackShare share_;
  PackFor purpose_ = PackFor::kAnything;
  bool urgent_ = false;   // what this turn has gathered may not wait
  bool starved_ = false;  // it would pack, and has no memory
  bool starving_told_ = false;
  PackLoad load_;                   // since the last tick
  std::uint64_t work_ns_seen_ = 0;  // what the worker had spent by then
  std::uint64_t used_ms_;           // when it last sent more than a heartbeat
};

// Reading.
class LinkUnpacking {
 public:
  LinkUnpacking(PackWork& work, PeerTraffic& traffic);

  // Replication comes this way from here on: streams may have a wide window.
  void carry_replication();
  // Bytes from the wire, to be read() before the next are given; they stay the caller's.
  void give(std::string_view wire);
  std::size_t read(char* to, std::size_t size);
  bool done() const { return unpacker_.done(); }
  bool failed() const { return unpacker_.failed(); }
  const std::string& why() const { return unpacker_.why(); }

  // So many of the bytes that were read are counted by no stream's window. False: too many.
  bool cover(std::size_t unpaid);
  // A stream was closed here: what was on its way to it is counted by none any more.
  void allow(std::size_t bytes) { unpaid_left_ += static_cast<std::int64_t>(bytes); }
  void on_tick();
  // The link is dead, and reads nothing more.
  void let_go();

 private:
  PeerTraffic& traffic_;
  Unpacker unpacker_{kPackWindowLog};
  ZstdTimer timer_;
  std::size_t given_bytes_ = 0;  // by the last give()
  PackShare promise_, share_;
  std::int64_t by_wire_ = 0;  // what may be unpacked uncounted of what was given
  // ... and of all, filled up at each tick.
  std::int64_t unpaid_left_ = kPackUnpaidBytesMax;
  bool given_ = false;  // anything, since the last tick
};

}  // namespace azimuth
