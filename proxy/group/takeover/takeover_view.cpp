// Builds the workers' topology and the status report while the members copy from an external Redis.
#include <tuple>
#include <utility>

#include "proxy/group/takeover/takeover_driver.h"

namespace azimuth {

void TakeoverDriver::route(Topology& topology) {
  const NodeRecord& self = gossip_.self();
  // It stays with its member, since a change would cost the requests in flight.
  const auto rank = [&](const NodeRecord* each) {
    return std::tuple(each->id != gateway_, each->zone != self.zone, each->region != self.region,
                      std::hash<std::string>{}(each->id + self.id));
  };
  const NodeRecord* way = forwards() ? &self : nullptr;
  if (way == nullptr && topology.epoch == 0 && !over_ && !takeover_.committed()) {
    for (const NodeRecord* each : gossip_.nodes()) {
      if (each->forwards && each->lives() && (!way || rank(each) < rank(way))) way = each;
    }
  }
  gateway_ = way != nullptr && way != &self ? way->id : "";
  if (way == nullptr && !abstains()) return;
  // The local Redis may hold other data or a part of a copy, and answers no read.
  const bool marks_cursors = std::exchange(topology, {}).marks_cursors;
  topology.why = way == nullptr ? report_.text : "";
  if (way == nullptr) return;
  Member member{way->id, way->zone, way->region, {}, way->address};
  if (way == &self) {
    member.redis = settings_.source->address;
    member.peer = address_text(watch_->address(), false);
    topology.local = 0;
    topology.holding = takeover_.holds();
  }
  topology.members.push_back(std::move(member));
  topology.primary = 0;
  topology.source = true;
  topology.process = "source";  // only the nodes that forward know its run_id
  topology.marks_cursors = marks_cursors;
  topology.quorum_replicas = way->bootstrap_expect / 2;
}

void TakeoverDriver::describe(NodeReport& report) const {
  if (!report_.stage.empty()) report.cluster->source = report_;
  if (abstains()) report.why = report_.text;
  for (const config::Difference& each :
       abstains() ? watch_->differences() : config::Differences()) {
    config::Note note{
        config::Note::Kind::kSettings,
        config::summary(settings_.node.id, {each}, config::Difference::Weight::kExtra)};
    if (note.text.empty()) note = {.text = "the Redis of " + settings_.node.id + ": " + each.text};
    report.cluster->config.push_back(std::move(note));
  }
  if (gateway_.empty()) return;
  const std::string way = "clients are served by the source, through " + gateway_;
  report.why = abstains() ? report.why + "; " + way : way;
}

}  // namespace azimuth
