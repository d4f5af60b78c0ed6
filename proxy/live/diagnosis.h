// The one diagnosis that `azimuth status`, `doctor`, `top` and the status page show: whether
// clients are served, then the cause, then the shell command that helps.
//
// Invariants: causes are listed before their effects, so the first advice is the one to follow.
// Advice that may lose data comes after safe advice. While there is no primary, no advice requires
// a primary. Pure.
#pragma once

#include <string>
#include <string_view>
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

// A finding as the screens show it.
struct Notice {
  Finding::Level level = Finding::Level::kOk;
  std::string name, text;
  std::string step;         // what to do; commands stand between backticks
  std::string last_resort;  // what to do if `step` is impossible; it may lose data
  bool can_wait = false;    // clients suffer, and an earlier notice says why
};
// Returns the findings of `diagnosis` in their order, and in plain words.
std::vector<Notice> notices_of(const Diagnosis& diagnosis);

// The step of an outage begins with these words if members are missing.
inline constexpr std::string_view kStartAzimuthAt = "start azimuth at ";
// A terminal cannot fold text, so it shows this line in place of a last resort.
inline constexpr std::string_view kLastResortHint =
    "only if that is impossible: `azimuth status --last-resort`";

}  // namespace azimuth::live
