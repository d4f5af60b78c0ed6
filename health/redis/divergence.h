// Detects from INFO that a replica has diverged: it has failed to apply a write since its last full
// copy (I15).
//
// Invariants: the only evidence is a rise of a replica's `unexpected_error_replies`, so a server
// without that counter never counts as diverged. The result survives CONFIG RESETSTAT and restarts.
// README.md says what else raises the counter. Pure; one object for each server.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/copy_needs.h"
#include "session/info_fields.h"

namespace azimuth {

// In messages, this text follows the name of a diverged replica.
inline constexpr std::string_view kDivergedText =
    "has failed to apply a write, and is not read until it has taken a full copy";

class Divergence {
 public:
  // `saved` is an earlier result of to_save(). Any other text means that the server is new.
  explicit Divergence(std::string_view saved = {});

  // Returns the INFO command to send for the next observe(). Passing observe() the reply to another
  // INFO command is harmless.
  std::vector<std::string_view> question() const;
  // Evaluates an INFO reply. `leads` is true if the server is the primary, whose data is right by
  // definition.
  void observe(const InfoFields& info, bool leads);
  bool found() const { return found_; }
  // Returns the state to persist. It changes when found() changes, when the server restarts, and
  // when the server counts errors as a primary.
  const std::string& to_save() const { return saved_; }
  // Whether a replica's `info` shows that it has taken a full copy since the last observe().
  bool has_copied(const InfoFields& info) const;

 private:
  std::string saved_, run_id_;
  std::uint64_t errors_ = 0, module_errors_ = 0;
  bool found_ = false;
  bool has_modules_ = false;  // The server is a replica, and has modules or runs in cluster mode.
  std::optional<std::string> copying_run_id_;  // the run id of the Redis seen loading a full copy
  std::string replid_;
  std::uint64_t backlog_first_ = 0, backlog_size_ = 0;
};

// Returns a Bloom filter of the server's modules, with three bits for each name and version. With
// five modules loaded, a missing sixth goes unnoticed about once in a hundred cases.
std::uint64_t module_bits(const InfoFields& info);
// Returns a message that says why `replica` may be unable to load a copy of `primary`. The message
// is empty if it can load one.
std::string why_no_copy(const CopyNeeds& primary, const CopyNeeds& replica);

}  // namespace azimuth
