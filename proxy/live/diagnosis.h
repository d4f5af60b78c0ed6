// The one diagnosis that `azimuth status`, `doctor`, `top` and the status page show: whether
// clients are served, then the cause, then the shell command that helps.
//
// Invariants: causes come before their effects, so that the first advice is the one to follow, and
// advice that may lose data follows advice that cannot. Without a primary, no advice needs one.
// Pure.
#pragma once

#include <string>
#include <vector>

#include "proxy/group/status/report.h"

namespace azimuth::live {

struct Diagnosis {
  bool clients_suffer = false;
  std::string service;                  // "Clients are served"
  std::string headline;                 // "a1 is the primary"
  std::vector<std::string> notes = {};  // what else the node says; these have no advice
  Findings findings = {};               // the worst first
};

Diagnosis diagnose(const NodeReport& node);

// Elections word their advice as commands for redis-cli. Returns `text` with shell commands in
// their place. Each of them can be run as printed.
std::string in_shell_words(std::string text);

}  // namespace azimuth::live
