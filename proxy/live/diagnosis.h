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
  std::string service;                  // "Clients are served"
  std::string headline;                 // "a1 is the primary"
  std::vector<std::string> notes = {};  // further remarks, which come without advice
  Findings findings = {};               // the worst first
};

// Whether the node's start goes on. The start ends when the node is ready, is in sync and hears
// all voters, or after five seconds. The caller remembers the end, so that a later fault does not
// pass for a start.
bool is_still_starting(const NodeReport& node);

Diagnosis diagnose(const NodeReport& node);

}  // namespace azimuth::live
