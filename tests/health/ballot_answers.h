// Decides a ballot from the messages that its coordinator has received.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "health/leadership/choice.h"

namespace azimuth::test {

// The fields of a ProbeReply that describe data.
struct Report {
  Position position;
  bool unplaced = false;
  bool restarted = false;
  Position at_least = {};

  Holding holding() const {
    ProbeReply reply;
    reply.position = position;
    reply.unplaced = unplaced;
    reply.restarted = restarted;
    reply.at_least = at_least;
    return holding_in(reply);
  }
};
using Reports = std::map<std::string, Report, std::less<>>;

struct Answers {
  const Electorate& electorate;
  const Promises& promises;
  const std::vector<Fork>& forks;
  std::string_view preferred = {}, forced = {};
  bool bootstrap = false;
  Reports others = {};
  std::vector<std::string> witnesses = {};
  std::map<std::string, std::size_t> places = {};
  std::vector<std::string> awaited = {};
};

inline Choice decide(const Answers& a) {
  Holdings reports;
  for (const auto& [node, report] : a.others) reports[node] = report.holding();
  std::vector<Entrant> entrants =
      list_entrants(a.electorate, a.promises, std::move(reports), a.witnesses, a.awaited);
  for (Entrant& one : entrants)
    if (a.places.contains(one.node)) one.place = a.places.at(one.node);
  return choose({a.electorate, std::move(entrants), a.forks, a.preferred, a.forced, a.bootstrap});
}

}  // namespace azimuth::test
