// What a member that copies from a source keeps of that in its data_dir, as one line:
//
//   ADDRESS MEMBERS [committed [force] [without-source] [keep-source]]   or, in the end,   over
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "conf/settings.h"
#include "health/operations/takeover.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

struct SourceMark {
  std::string address;                     // of the source that the local Redis copies; empty: none
  std::uint32_t members = 0;               // the bootstrap_expect that it copies with
  std::optional<TakeoverTerms> committed;  // it has agreed to a takeover, and may have voted
  bool over = false;                       // there is a cluster

  friend bool operator==(const SourceMark&, const SourceMark&) = default;
};

// Empty if there is none.
SourceMark load_source_mark(const StateFile& file);
Outcome save_source_mark(const StateFile& file, const SourceMark& mark);

// The bootstrap_expect in force. A member that has begun to copy goes on when the setting is made
// 0, so that 0 stops only one that has lost its data_dir.
std::uint32_t founding_members(const Settings& settings, const StateFile& file);

}  // namespace azimuth
