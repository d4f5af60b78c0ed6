// The leader's part of ClusterConfig. The leader fetches the newest record of users and settings,
// distributes it, permits members to serve reads, and compares the members.
#include <utility>

#include "conf/defects.h"
#include "health/config/cluster_config.h"
#include "health/config/record.h"

namespace azimuth::config {
namespace {

constexpr Duration kNoticeAgainAfter = milliseconds(50);
constexpr Duration kCompareInterval = seconds(2);
constexpr Duration kGatherMin = seconds(1);
constexpr std::size_t kForgetBytesMin = 64 * kKiB;
constexpr Duration kForgetAgainAfter = milliseconds(500), kForgetRetryAfter = seconds(10);

}  // namespace

// Returns the state of the follower `id`, creating it if necessary. An earlier leader, or this node
// before a restart, may have permitted that follower to serve reads. So a new entry cautiously
// assumes that a permission was given at the moment when this leadership began.
ClusterConfig::Follower& ClusterConfig::follower(const std::string& id) {
  const auto [found, added] = followers_.try_emplace(id);
  if (added) found->second.permitted = leading_since_;
  return found->second;
}

void ClusterConfig::on_report(Instant now, const std::string& from, Report report) {
  Follower& each = follower(from);
  const std::uint64_t asked_ms = report.asked_ms;
  const bool leased = sight_.view.leading && now < sight_.view.lease_until;
  const bool may_read = gathered_ && leased && report.applied >= needed_;
  if (may_read) each.permitted = now;
  each.lease_ms = std::max(each.lease_ms, report.lease_ms);
  each.report = std::move(report);
  send_notice(now, from, asked_ms, may_read);
}

void ClusterConfig::send_notice(Instant now, const std::string& to, std::uint64_t asked_ms,
                                bool may_read) {
  Follower& each = follower(to);
  each.notice_at = now + kNoticeAgainAfter;
  const bool ready = gathered_ && is_record_saved();
  const bool users_alike =
      each.compared.first != 0 && each.report && each.compared.first == each.report->present &&
      std::ranges::none_of(each.differences, is_user) && local_.why_no_users().empty();
  out_.datagrams.push_back(
      {to, encode(Datagram(Notice{sight_.view.epoch, asked_ms, ready, record().version(),
                                  record().digest(), may_read, group_notes(now), users_alike}))});
}

// Fetches the newest record among a majority of the voters. That record holds every acknowledged
// change: each is on a majority's disks, and a voter that has reported in this epoch accepts
// nothing more from an older leader.
void ClusterConfig::gather(Instant now) {
  const Electorate& electorate = sight_.view.electorate;
  std::vector<std::pair<RecordVersion, std::string>> heard;
  std::size_t silent = 0;
  for (const std::string& voter : electorate.voters) {
    if (voter == settings_.node) {
      if (informed()) heard.emplace_back();
    } else if (const std::optional<Report>& report = follower(voter).report) {
      if (report->informed) heard.emplace_back(report->version, voter);
    } else {
      ++silent;
    }
  }
  if (!defective(Defect::kConfigNotGathered)) {
    const std::size_t majority = electorate.majority();
    if (electorate.voters.size() - silent < majority) return;
    // A voter's empty record proves nothing, since the voter may have lost its disk. If too few
    // other voters have reported, wait one lease period for the silent ones. The period counts from
    // the election or the last failed fetch.
    const Instant all_heard = fetch_at_ + std::max(longest_lease(), kGatherMin);
    if (heard.size() < majority && silent != 0 && now < all_heard) return;
    // Any majority holds every acknowledged change, so pick the majority with the oldest records
    // and fetch the newest of those. A single unreachable node with a newer record then blocks
    // nothing.
    std::ranges::sort(heard);
    heard.resize(std::clamp<std::size_t>(heard.size(), 1, majority));
    const auto& [version, holder] = heard.back();
    if (version > record().version()) return fetch(now, holder, version);
  }
  gathered_ = rightly_empty_ = true;
  found_values();
  ordered_ = needed_ = record().version();
}

bool ClusterConfig::is_revision(const Name& name, const Value& value) const {
  const Item* const item = record().find(name);
  if (item == nullptr || !local_.drift().contains(name) || in_flux_.contains(name)) return false;
  if (name.kind == Kind::kUser && !local_.why_no_users().empty()) return false;
  return name != local_.own_user() || why_locked_out_by(item->value, value).empty();
}

// Records changes that an operator made directly at the primary's Redis. Otherwise a Redis that
// restarts or joins would get back a right that the operator has removed.
void ClusterConfig::follow_drift() {
  if (!local_.settled(sight_.run_id) || local_.is_reading()) return;
  std::set<Name> names;
  for (const auto& [name, value] : local_.drift()) {
    if (is_revision(name, value)) names.insert(name);
  }
  if (names.empty() || defective(Defect::kDriftIgnored)) return;
  local_.read(std::move(names), [this](const LocalConfig::Values& values) {
    if (!leads() || !gathered_ || !local_.settled(sight_.run_id)) return;
    for (const auto& [name, value] : values) {
      if (!is_revision(name, value)) continue;
      const RecordVersion ordered = record().find(name)->ordered;
      store_.record.put(name, {value, ordered, record().next_version(sight_.view.epoch)});
      local_.adopt(name);
    }
  });
}

// Returns the deleted users that cannot reappear at the member that sent `survey`. Users from
// users_dir are excluded, since an outdated copy of their files could bring them back.
std::set<Name> ClusterConfig::gone_in(const Survey& survey) const {
  std::set<Name> names;
  if (!survey.has_users || !survey.filed) return names;
  for (const auto& [name, item] : record().items()) {
    if (name.kind == Kind::kUser && !item.value && item.revised <= survey.applied &&
        !survey.present.contains(name) && !survey.filed->contains(name) &&
        record().find({Kind::kUserFiles, name.text}) == nullptr) {
      names.insert(name);
    }
  }
  return names;
}

// Asks the members which deleted users can be dropped from the record. Dropping makes every member
// fetch the whole record, so this function waits until many deleted users have accumulated.
void ClusterConfig::ask_to_forget(Instant now) {
  const std::size_t bytes = record().bytes();
  const std::size_t least = bytes > kRecordBytesMax ? 1 : std::max(kForgetBytesMin, bytes / 8);
  if (!gathered_ || now < forget_at_ || record().deleted_bytes() < least) return;
  forget_at_ = now + kForgetRetryAfter;
  for (auto& each : followers_) each.second.rid_of.reset();
  for (const Sight::Peer& peer : sight_.peers) {
    if (peer.member) ask(peer.id, {Question::Kind::kSurvey});
  }
  forget(now);
}

void ClusterConfig::forget(Instant now) {
  std::set<std::string> members(sight_.view.electorate.voters.begin(),
                                sight_.view.electorate.voters.end());
  for (const Sight::Peer& peer : sight_.peers) {
    peer.member ? void(members.insert(peer.id)) : void(members.erase(peer.id));
  }
  members.erase(settings_.node);
  const auto has_answered = [&](const std::string& id) { return follower(id).rid_of.has_value(); };
  if (!gathered_ || local_.digest() == 0 || !std::ranges::all_of(members, has_answered)) return;
  std::set<Name> names = gone_in(survey());
  for (const std::string& id : members) {
    const std::set<Name> its = std::exchange(follower(id).rid_of, {}).value_or(std::set<Name>());
    std::erase_if(names, [&](const Name& name) { return !its.contains(name); });
  }
  if (names.empty()) return;
  const Name list{Kind::kForgotten, {}};
  order(list,
        with_forgotten(record().text_of(list), names, record().next_version(sight_.view.epoch)),
        local_.settled(sight_.run_id));
  for (const Name& name : names) store_.record.erase(name);
  store_.rewrite();
  for (const Name& name : names) local_.on_item(name);
  out_.events.push_back({"users_forgotten", std::to_string(names.size()) + " deleted users"});
  forget_at_ = now + kForgetAgainAfter;
}

void ClusterConfig::lead(Instant now) {
  std::erase_if(jobs_, [&](const auto& each) { return each.second.expires <= now; });
  std::erase_if(in_flux_, [&](const auto& each) { return each.second.until <= now; });
  if (store_.saved() >= ordered_) needed_ = ordered_;
  tell_saved_changes();
  confirm_merge();
  ask_to_forget(now);
  const bool news = gathered_ && !store_.saving() && announced_ != record().version();
  if (news) announced_ = record().version();
  for (const Sight::Peer& peer : sight_.peers) {
    Follower& each = follower(peer.id);
    const RecordVersion version = record().version();
    const bool current =
        each.report && each.report->saved == version && each.report->applied == version;
    const bool awaited = gathered_ ? !current && !jobs_.empty() : !each.report;
    if (news || (awaited && now >= each.notice_at)) send_notice(now, peer.id, 0, false);
    if (!current || !gathered_ || !peer.member) continue;
    const std::pair digests(each.report->present, local_.digest());
    if (digests.first == 0 || digests.second == 0 || digests == each.compared) continue;
    if (digests.first == digests.second) {
      each.compared = digests;
      each.differences.clear();
      each.unlike.clear();
    } else if (now >= each.compare_at) {
      each.compare_at = now + kCompareInterval;
      ask(peer.id, {Question::Kind::kSurvey});
    }
  }
}

// Whether the member's last permission to serve reads may still be valid. A member's permission to
// serve reads lasts twice its lease, and 10 % is added for clock drift. The lease in the member's
// report also counts, since gossip may be outdated after a restart.
bool ClusterConfig::may_still_read(Instant now, const Follower& each) const {
  const std::int64_t lease_ms = std::max<std::int64_t>(longest_lease().ms, each.lease_ms);
  return now < each.permitted + milliseconds(lease_ms * 22 / 10);
}

bool ClusterConfig::has_saved(const std::string& voter, RecordVersion version) const {
  if (voter == settings_.node) return store_.saved() >= version;
  const Follower* const each = find_in(followers_, voter);
  return (each != nullptr && each->report ? each->report->saved : RecordVersion{}) >= version;
}

bool ClusterConfig::majority_has_saved(RecordVersion version) const {
  const Electorate& electorate = sight_.view.electorate;
  const auto copies = std::ranges::count_if(
      electorate.voters, [&](const std::string& voter) { return has_saved(voter, version); });
  return std::cmp_greater_equal(copies, electorate.majority());
}

bool ClusterConfig::has_spread(Instant now, const Job& job) {
  const RecordVersion record_version = job.record_version;
  if (store_.saved() < record_version || applied_ < record_version) return false;
  const Electorate& electorate = sight_.view.electorate;
  const auto may_read_without = [&](const std::pair<const std::string, Follower>& entry) {
    const auto& [id, each] = entry;
    const Sight::Peer* const peer = find_peer(id);
    if (peer != nullptr && !peer->member) return false;
    const RecordVersion applied = each.report ? each.report->applied : RecordVersion{};
    // The leader always waits for a member that lacks a change of users or settings (`needed_`).
    // But a member may serve reads while it lacks a script, or has yet to run a command such as ACL
    // SAVE. For those changes the leader waits only a limited time, and not at all for a member in
    // another region.
    const bool near = peer == nullptr || !peer->far;
    const bool awaited = applied < needed_ || (near && now < job.captured + read_lease());
    return may_still_read(now, each) && applied < record_version && awaited;
  };
  if (!majority_has_saved(record_version) && !defective(Defect::kConfigAnsweredEarly)) return false;
  // Also wait for members that were removed or are unknown to gossip: they may still be permitted
  // to serve reads.
  for (const Sight::Peer& peer : sight_.peers) follower(peer.id);
  for (const std::string& id : electorate.voters) {
    if (id != settings_.node) follower(id);
  }
  for (const std::string& id : electorate.removed) follower(id);
  return std::ranges::none_of(followers_, may_read_without);
}

// Compares a member's users and settings with the primary's. Redis versions describe the same user
// differently, so across versions only the existence of users is compared.
void ClusterConfig::compare(Instant now, const std::string& node, const Survey& survey) {
  if (!leads() || survey.applied != record().version() || local_.digest() == 0) return;
  Follower& each = follower(node);
  each.differences.clear();
  each.unlike = summary(node, differences({survey.startup}, startup_, "the primary"),
                        Difference::Weight::kExtra);
  bool final = each.report.has_value();
  const auto check = [&](const Name& name, bool both, bool equal) {
    const bool differs =
        name.kind == Kind::kUser
            ? survey.has_users && local_.why_no_users().empty() &&
                  (!both || (!equal && survey.version == local_.version()))
            : both && !equal && (is_compared_setting(name.text) || record().find(name) != nullptr);
    if (differs && in_flux_.contains(name)) {
      final = false;
    } else if (differs) {
      each.differences.insert(name);
    }
  };
  for (const auto& [name, hash] : local_.present()) {
    const std::uint64_t* const there = find_in(survey.present, name);
    check(name, there != nullptr, there != nullptr && *there == hash);
  }
  for (const auto& there : survey.present) {
    if (!local_.present().contains(there.first)) check(there.first, false, false);
  }
  if (final) each.compared = {each.report->present, local_.digest()};
  each.compare_at = now + kCompareInterval;
}

}  // namespace azimuth::config
