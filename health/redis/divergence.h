// Whether a replica has failed to apply a write since its last full copy (I15), by its INFO.
//
// Invariants: only a rise of `unexpected_error_replies` in a replica is evidence, so a server
// without that counter is never found. The finding outlasts RESETSTAT and restarts. README.md says
// what else raises the counter. Pure; one for each server.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/copy_needs.h"
#include "session/info_fields.h"

namespace azimuth {

// For people, behind the name of such a replica.
inline constexpr std::string_view kDivergedText =
    "has failed to apply a write, and is not read until it has taken a full copy";

class Divergence {
 public:
  // `saved`: an earlier to_save(). Anything else stands for a server that was never seen.
  explicit Divergence(std::string_view saved = {});

  // The INFO command whose reply observe() needs next. Any other reply is harmless.
  std::vector<std::string_view> question() const;
  // `leads`: it is the primary, so its data are right by definition.
  void observe(const InfoFields& info, bool leads);
  bool found() const { return found_; }
  // Changes with found(), with the server's process, and with errors that are no evidence.
  const std::string& to_save() const { return saved_; }
  // Whether a replica's `info` shows a full copy since the last observe().
  bool has_copied(const InfoFields& info) const;

 private:
  std::string saved_, run_id_;
  std::uint64_t errors_ = 0, module_errors_ = 0;
  bool found_ = false;
  bool has_modules_ = false;                   // or a cluster's slots, and is a replica
  std::optional<std::string> copying_run_id_;  // the process that was seen to load a copy
  std::string replid_;
  std::uint64_t backlog_first_ = 0, backlog_size_ = 0;
};

// Three bits for each name and version. Five modules cover those of a sixth once in a hundred.
std::uint64_t module_bits(const InfoFields& info);
// Why `replica` may be unable to load a copy of `primary`, for people; empty if it can.
std::string why_no_copy(const CopyNeeds& primary, const CopyNeeds& replica);

}  // namespace azimuth
