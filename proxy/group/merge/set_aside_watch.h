// Keeps count of this member's open writes and kept files (proxy/merge/losers_ledger.h). It also
// learns from the other members which inherited writes their former primary has merged.
//
// Invariants: only a temporary thread touches the files. They are read at the start and after each
// job of a merge, and are checked for changes only while something is open. Owned by the control
// thread, which waits for the other thread only in the destructor.
#pragma once

#include <filesystem>
#include <future>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/merge/set_aside.h"
#include "health/merge/split.h"
#include "health/merge/standing.h"

namespace azimuth {

class SetAsideWatch {
 public:
  explicit SetAsideWatch(std::filesystem::path data_dir) : data_dir_(std::move(data_dir)) {}
  ~SetAsideWatch() { stop_.request_stop(); }

  // Call at least once a second. Returns a datagram for all other nodes, or an empty string.
  std::string on_tick(Instant now);
  // Takes another node's merge datagram, and ignores those of other kinds.
  void on_message(std::string_view message);
  // Call when a job may have added to the conflict log, or has kept a file.
  void recount() { due_ = true; }
  // Call when the writes of `split` have been saved.
  void on_saved(const merge::Split& split);
  // Closes the writes of a merge, because no client got a reply to them. Call in each round.
  void on_unacknowledged(const std::string& merge_id);

  // Returns nothing until the files have been read once.
  std::optional<SetAside> open() const;
  const std::vector<std::filesystem::path>& open_files() const { return seen_.files; }

 private:
  struct Seen {
    std::string stamp;  // the sizes and times of the log and the ledger
    std::optional<std::uint64_t> writes;
    bool has_inherited = false;
    std::vector<std::filesystem::path> files;
    merge::Inheritance inheritance;
  };

  static Seen look(const std::filesystem::path& data_dir, const Seen& seen,
                   const merge::Inheritance& news, const std::stop_token& stop);
  void advance(Instant now);

  const std::filesystem::path data_dir_;
  Seen seen_;
  merge::Inheritance news_;  // not in the ledger yet
  bool due_ = true, tells_ = false;
  Instant began_{}, look_at_{}, ask_at_{};
  std::stop_source stop_;
  std::future<Seen> thread_;
};

}  // namespace azimuth
