#include "proxy/live/site.h"

#include <ctime>
#include <utility>

#include "health/base/received_text.h"
#include "health/operations/lease_lack_finding.h"
#include "health/operations/workers_finding.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/group/network/messenger.h"

namespace azimuth::live {
namespace {

constexpr Duration kWatchedFor = seconds(10);
constexpr Duration kPresentLasts = milliseconds(100);
constexpr std::string_view kJsonType = "application/json";

}  // namespace

Site::Site(std::string node, std::function<NodeReport()> report, const LoadSamples& samples,
           Messenger* messenger)
    : node_(std::move(node)),
      report_(std::move(report)),
      messenger_(messenger),
      day_(clock_day()),
      started_(std::to_string(now().ms)),
      collector_(messenger != nullptr ? messenger->gossip().self().boot : 0,
                 [this](std::string_view address, std::string_view message) {
                   messenger_->send(DatagramKind::kJournal, address, message);
                 }) {
  event_log().keep_recent();
  collector_.rank_by([this, &samples] { return rank_samples(samples.copy(), node_); });
  if (messenger_ == nullptr) return;
  messenger_->receive_journals([this](Instant, std::string_view from, const Envelope& envelope) {
    take_events();
    collector_.on_message(now(), from, envelope.sender, envelope.body);
  });
}

Site::~Site() {
  if (messenger_ != nullptr) messenger_->receive_journals({});
}

Instant Site::now() const { return clock_now() + day_; }

std::vector<const NodeRecord*> Site::roster() const {
  return messenger_ != nullptr ? messenger_->gossip().nodes() : std::vector<const NodeRecord*>();
}

void Site::on_tick(const NodeReport& node, std::span<const WorkerMetrics* const> workers) {
  Reading reading = read_counters(now(), workers);
  static_assert(CLOCKS_PER_SEC == 1'000'000);
  reading.cpu_us = static_cast<uint64_t>(std::clock());
  collector_.record(node, reading);
  copies_.on_tick(now(), node, collector_);
  take_events();
  const bool watched = now() < watched_until_;
  if (watched || node.role != NodeRole::kSidecar) return collector_.poll(now(), roster(), watched);
  const NodeRecord* const primary = messenger_->gossip().find(node.primary.value_or(""));
  if (primary != nullptr) collector_.poll_vitals(now(), *primary);
}

void Site::add_findings(NodeReport& node) const {
  if (auto lack = copies_.finding(now(), node)) node.findings.push_back(std::move(*lack));
  if (!node.primary) return;
  for (const MemberStatus& each : node.members) {
    const Vitals* const vitals =
        each.id == node.id ? &collector_.own_vitals() : collector_.vitals_of(now(), each.id);
    if (vitals == nullptr || vitals->epoch != node.epoch) continue;
    if (each.ready && vitals->lease_lack)
      node.findings.push_back(lease_lack_finding(each.id, vitals->lease_lack));
    if (vitals->workers_are_limit) node.findings.push_back(workers_finding(each.id));
  }
  if (node.primary == node.id) return;
  const Vitals* const primary = collector_.vitals_of(now(), *node.primary);
  if (primary != nullptr && primary->epoch == node.epoch && primary->writes_fail) {
    node.findings.push_back(
        writes_fail(*node.primary, write_trouble_from_sentence(primary->trouble)));
  }
}

void Site::add_steps(NodeReport& node) const {
  for (const MemberStatus& each : node.members) {
    const Vitals* const vitals = collector_.vitals_of(now(), each.id);
    if (each.alive && vitals != nullptr && vitals->step.stage != StepStage::kNone)
      node.cluster->steps.emplace(each.id, vitals->step);
  }
}

void Site::leave() {
  take_events();
  collector_.say_farewell(now());
}

void Site::take_events() {
  for (LoggedEvent& logged : event_log().take_recent()) {
    if (messenger_ != nullptr && logged.name.starts_with("node_")) {
      const NodeRecord* const subject = messenger_->gossip().find(logged.field("node"));
      // Skip events about sidecars, which start and stop all the time.
      if (subject != nullptr && is_sidecar(*subject)) continue;
    }
    logged.at = logged.at + day_;
    if (const std::optional<Event> worded = word_event(logged, node_)) collector_.note(*worded);
  }
}

const std::string& Site::Cached::at(const std::string& wanted,
                                    const std::function<std::string()>& make) {
  if (revision != wanted) {
    text = make();
    revision = wanted;
  }
  return text;
}

std::string Site::history_revision() const {
  return std::to_string(collector_.settled_slot(now())) + "-" +
         std::to_string(collector_.late_samples());
}

std::string Site::events_revision() const {
  return started_ + "-" + std::to_string(collector_.timeline().last_number());
}

std::string Site::changes_revision(const NodeReport& node) const {
  return node.changes() != nullptr ? started_ + "-" + std::to_string(node.changes()->revision) : "";
}

const std::string& Site::present(Viewer viewer) {
  Cached& cached = present_[viewer.has_password ? 2 : viewer.is_local ? 1 : 0];
  return cached.at(std::to_string(now().ms / kPresentLasts.ms), [&] {
    const bool is_first_viewer = std::exchange(watched_until_, now() + kWatchedFor) <= now();
    if (is_first_viewer) collector_.poll(now(), roster(), true);
    take_events();
    const NodeReport node = report_();
    collector_.observe(node);
    return now_json(now(), node, picture_of(now(), node, roster(), collector_),
                    {history_revision(), events_revision(), changes_revision(node)}, viewer);
  });
}

std::optional<Resource> Site::serve(std::string_view path, Viewer viewer) {
  if (path == "/") return index_page(present(viewer));
  if (path == "/live/now") return Resource{kJsonType, present(viewer)};
  if (path == "/live/history") {
    const auto make = [this] {
      return history_json(collector_.history(), collector_.settled_slot(now()));
    };
    return Resource{kJsonType, history_.at(history_revision(), make)};
  }
  if (path == "/live/events") {
    const auto make = [this] { return events_json(collector_.timeline()); };
    return Resource{kJsonType, events_.at(events_revision(), make)};
  }
  if (path == "/live/changes") {
    const NodeReport node = report_();
    if (node.changes() == nullptr) return std::nullopt;
    const auto make = [&node] { return changes_json(node.changes()->records); };
    return Resource{kJsonType, changes_.at(changes_revision(node), make)};
  }
  return find_asset(path);
}

}  // namespace azimuth::live
