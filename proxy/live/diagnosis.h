// The one diagnosis that `azimuth status`, `doctor`, `top` and the status page show: whether
// clients are served, then the cause, then the shell command that helps.
//
// Invariants: causes are listed before their effects, so the first advice is the one to follow.
// Advice that may lose data comes after safe advice. While there is no primary, no advice requires
// a primary. Pure.
#pragma once

#include <string>
#include <vector>

#include "proxy/group/status/report.h"

namespace azimuth::live {

struct Diagnosis {
  bool clients_suffer = false;
  std::string service;                  // how clients are affected, such as "Clients are served"
  std::string headline;                 // a summary, such as "a1 is the primary"
  std::vector<std::string> notes = {};  // further remarks, which come without advice
  Findings findings = {};               // sorted with the most severe finding first
};

// Returns true while the node is still starting up. Startup ends once the node is ready, is in sync
// and has heard from all voting nodes, and after five seconds at the latest. The caller must
// remember the first false result, so that a later fault is not mistaken for startup.
bool is_still_starting(const NodeReport& node);

Diagnosis diagnose(const NodeReport& node);

}  // namespace azimuth::live
