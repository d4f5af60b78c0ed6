// Handles a client's change of users or settings. The client's node polls the leader until it gets
// a verdict, while the leader works on the change as a Job. A change has two steps: kPrepare before
// the client's command runs at the primary's Redis, and kCommit afterwards. The commit puts the
// result into the record, the cluster's replicated list of users, settings and scripts.
#include <ranges>
#include <utility>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "conf/split_epoch.h"
#include "health/config/cluster_config.h"

namespace azimuth::config {
namespace {

using Step = Request::Step;

constexpr Duration kAskAgainMax = milliseconds(50);
constexpr std::size_t kJobsMax = 4096;
constexpr Duration kInFluxFor = seconds(2);
constexpr std::size_t kOfferedMax = 4;
// For this long after an election, `align` waits for the first comparison of each living member.
constexpr Duration kFirstComparisonWithin = seconds(3);
// Nodes without a Redis cache for a second whether clients need AUTH
// (proxy/data/clients/login_rule.h). After this time, every such cached answer has expired.
constexpr Duration kLoginRuleExpires = milliseconds(1100);

// Returns an error if `change` modifies a user that the primary's Redis has refused to take from
// the record; otherwise "". That Redis holds only a disabled placeholder for the user, and the
// placeholder must not be replicated.
std::string why_closed(const LocalConfig& local, const Change& change, const Name& name) {
  const auto refusal = local.refused().find(name);
  if (!is_user(name) || refusal == local.refused().end() || change.all_users) return {};
  const Rules* const given = find_in(change.given, name.text);
  // A node of an older release sends ACL DELUSER as just the rule `off`.
  if (!given && change.rules == Rules{"off"}) return {};
  for (const std::string& rule : given ? *given : change.rules) {
    if (lower_case(rule) == "reset") return {};
  }
  return "the primary's Redis refuses the user " + printable(name.text) + " (" +
         printable(refusal->second) + "). Give all its rules after reset, or delete it";
}

}  // namespace

// --- at the client's node

void ClusterConfig::request(Instant now, std::uint64_t id, Request request, Duration within) {
  // On SCRIPT FLUSH, cancel the pending requests that share a script. Otherwise one of them could
  // reach the leader after the flush, and bring its script back.
  if (request.change.names == std::vector<Name>{{Kind::kCommand, std::string(kScriptFlush)}}) {
    std::erase_if(pending_, [&](const auto& each) {
      if (each.second.request.change.script.empty()) return false;
      out_.verdicts.emplace_back(each.first, Verdict{Verdict::Kind::kUncertain, "it was flushed"});
      return true;
    });
  }
  pending_.emplace(id, Pending{std::move(request), now, now + within, now});
}

// Returns the verdict if this node can decide it without asking the leader.
std::optional<Verdict> ClusterConfig::verdict_here(const Request& request) const {
  const GroupView& view = sight_.view;
  if (request.values && to_wire(*request.values).size() > kValuesChangeBytesMax)
    return Verdict{Verdict::Kind::kRefused, "the values take more than 32 KiB"};
  if (!request.leader.empty()) {
    if (view.leader.empty() || view.leader == request.leader) return std::nullopt;
    return Verdict{Verdict::Kind::kUncertain, "the primary has moved"};
  }
  if (!is_split_epoch(view.epoch) || view.leader.empty()) return std::nullopt;
  return Verdict{Verdict::Kind::kDown, "this side of a split has no majority"};
}

void ClusterConfig::advance_requests(Instant now) {
  const auto ids = pending_ | std::views::keys | std::ranges::to<std::vector>();
  for (const std::uint64_t id : ids) {
    Pending& each = pending_.at(id);
    std::optional<Verdict> verdict = verdict_here(each.request);
    if (!verdict && leads()) verdict = serve(now, id, each.request);
    if (verdict || now >= each.deadline || (sight_.view.leader.empty() && now >= each.ask_at)) {
      on_verdict(now, id, verdict);
    } else if (each.question == 0 && now >= each.ask_at) {
      each.question = ask(sight_.view.leader, {Question::Kind::kRequest, 0, {}, id, each.request});
    }
  }
}

// Handles the leader's verdict on request `id`; `verdict` is unset if no answer came. While the
// leader is still working, it answers kWait at once, because a delayed answer would block other
// requests between the nodes. This node then repeats the request at growing intervals, until the
// deadline.
void ClusterConfig::on_verdict(Instant now, std::uint64_t id,
                               const std::optional<Verdict>& verdict) {
  const auto found = pending_.find(id);
  if (found == pending_.end()) return;
  Pending& each = found->second;
  const bool waits = !verdict || verdict->kind == Verdict::Kind::kWait;
  each.may_be_recorded |= verdict ? !verdict->leader.empty() : each.question != 0;
  each.why = verdict ? verdict->why : sight_.view.leader + " does not answer";
  if (waits && now < each.deadline) {
    each.question = 0;
    each.ask_at = now + std::min(milliseconds(1 + (now - each.began).ms / 8), kAskAgainMax);
    return;
  }
  const bool ran = !each.request.leader.empty();
  const Verdict late{ran ? Verdict::Kind::kUncertain : Verdict::Kind::kDown,
                     sight_.view.leader.empty() ? "there is no primary" : each.why};
  Verdict last = waits ? late : *verdict;
  // An earlier leader may have the change on its disk, and bring it back when it is elected again.
  if (each.request.values && each.may_be_recorded && last.kind != Verdict::Kind::kDone)
    last.kind = Verdict::Kind::kUncertain;
  pending_.erase(found);
  if (sending_ && sending_->id == id) return on_files_verdict(now, std::move(last));
  if (initial_request_ == id) return on_initial_verdict(now, last);
  out_.verdicts.emplace_back(id, std::move(last));
}

// Handles the bytes that another node has answered to a request.
void ClusterConfig::on_verdict_bytes(Instant now, const Asked& asked, std::string_view bytes) {
  std::optional<Verdict> verdict = decode_verdict(bytes);
  const Pending* const each = find_in(pending_, asked.id);
  // Release 0.6.0 skips Request::values, and confirms the empty change that remains.
  if (verdict && each != nullptr && each->request.values && !verdict->takes_values) {
    verdict = {Verdict::Kind::kRefused,
               "the primary's node " + asked.node +
                   " runs release 0.6.0 or older, which keeps no settings in the cluster. Upgrade "
                   "it first"};
  }
  on_verdict(now, asked.id, verdict);
}

// --- at the leader

// Returns why this node can begin no job now, or "".
std::string ClusterConfig::why_no_job() const {
  const GroupView& view = sight_.view;
  if (jobs_.size() >= kJobsMax) return "too many changes are under way";
  if (!leads() || !view.leading || !view.leader_ready || !may_lead() || !gathered_)
    return "there is no primary";
  return disk_trouble_.empty() ? "" : settings_.node + ": " + disk_trouble_;
}

Verdict ClusterConfig::serve(Instant now, std::uint64_t id, const Request& request) {
  if (request.values) {
    Verdict verdict = serve_values(now, id, request);
    verdict.takes_values = true;
    return verdict;
  }
  auto found = jobs_.find(id);
  // Start the job again if the connection to Redis was lost before the values were read.
  if (found != jobs_.end() && found->second.record_version == RecordVersion{} &&
      found->second.losses != local_.losses()) {
    jobs_.erase(std::exchange(found, jobs_.end()));
  }
  if (found == jobs_.end()) {
    const GroupView& view = sight_.view;
    std::string why = why_no_job();  // if several reasons apply, the last one is reported
    // Only a comparison shows the users that a member has and the primary lacks.
    if (why.empty() && request.change.align && now < leading_since_ + kFirstComparisonWithin) {
      for (const Sight::Peer& peer : sight_.peers) {
        if (peer.member && peer.alive && follower(peer.id).compared.first == 0)
          why = peer.id + " was not compared with the primary yet";
      }
    }
    if (request.step == Step::kPrepare && view.handing_over) why = "the primary is moving";
    const auto may_be_overwritten = [&](const Name& user) {
      return record().find(user) == nullptr &&
             (request.change.all_users || std::ranges::count(request.change.names, user) != 0);
    };
    if (request.step == Step::kPrepare && std::ranges::any_of(owed_users_, may_be_overwritten))
      why = "the source's users are still being copied";
    if (!why.empty()) return {Verdict::Kind::kWait, why};
    begin_job(now, id, request);
    found = jobs_.find(id);
  }
  Job& job = found->second;
  job.expires = now + kJobTimeout;
  // Do not let ACL LOAD run until the names of the present users are saved in cluster.config. The
  // leader needs these names to find out which users ACL LOAD has deleted, even after a crash.
  if (request.step == Step::kPrepare && request.change.all_users && store_.saving())
    return {Verdict::Kind::kWait, "the disk of " + settings_.node + " is slow"};
  // A sidecar (a node without a Redis) caches whether clients need AUTH, and may have asked a
  // replica that lacked this change. So once all replicas have the change, wait until that cache
  // has expired.
  if (job.opens_or_shuts && has_spread(now, job)) {
    job.opens_or_shuts = false;
    job.not_before = now + kLoginRuleExpires;
  }
  if (job.record_version != RecordVersion{} && (now < job.not_before || !has_spread(now, job))) {
    return {Verdict::Kind::kWait, "no majority was seen to have it on disk"};
  }
  Verdict verdict = job.verdict;
  if (verdict.kind == Verdict::Kind::kDone && verdict.why.empty() &&
      job.first_version != RecordVersion{})
    verdict.why = who_skipped(job);
  if (verdict.kind != Verdict::Kind::kWait) jobs_.erase(found);
  return verdict;
}

// Returns job `id` if it is still open, or else null. A job is open until its change is recorded.
ClusterConfig::Job* ClusterConfig::open_job(std::uint64_t id) {
  const auto found = jobs_.find(id);
  return found != jobs_.end() && found->second.record_version == RecordVersion{} ? &found->second
                                                                                 : nullptr;
}

void ClusterConfig::begin_job(Instant now, std::uint64_t id, Request request) {
  Change& change = request.change;
  if (change.align) {
    for (const auto& [name, hash] : local_.present()) {
      if (is_user(name) || is_compared_setting(name.text)) change.names.push_back(name);
    }
    for (const auto& each : followers_) {
      std::ranges::copy(each.second.differences, std::back_inserter(change.names));
    }
    std::erase_if(change.names,
                  [&](const Name& name) { return !why_closed(local_, change, name).empty(); });
  }
  const bool prepares = request.step == Step::kPrepare;
  if (prepares) {
    for (const Name& name : change.names) {
      Flux& flux = in_flux_[name];
      flux = {now + kInFluxFor, flux.changes + 1};
    }
  }
  const Verdict waits{Verdict::Kind::kWait, "the primary's Redis does not answer"};
  Job& begun = jobs_[id] = Job{std::move(request), now + kJobTimeout, local_.losses(), waits};
  if (begun.request.files) return commit_files(id, begun);
  local_.read(begun.request.change, !prepares, [this, id, prepares](const auto& values) {
    Job* const job = open_job(id);
    if (job == nullptr) return;
    if (!prepares) return capture(*job, values);
    job->verdict = judge(job->request.change, values);
  });
}

Verdict ClusterConfig::judge(const Change& change, const LocalConfig::Values& values) {
  const bool only_users = std::ranges::all_of(
      change.names, [](const Name& name) { return is_user(name) || name.text == kAclSave; });
  if (only_users && !local_.why_no_users().empty()) {
    return {Verdict::Kind::kAlone, local_.why_no_users()};
  }
  for (const auto& each : values) {
    const std::string why = why_closed(local_, change, each.first);
    if (!why.empty() && local_.why_no_users().empty()) return {Verdict::Kind::kRefused, why};
  }
  // If the record is full, refuse only changes that would add a user to it. Deleting an unknown
  // user also adds an item, but is useful because another member may have that user. So such
  // deletions are accepted up to 1.5 times the size limit.
  const bool adds = !values.empty() && std::ranges::all_of(values, [&](const auto& each) {
    return is_user(each.first) && !each.second && !record().find(each.first);
  });
  const bool closes = change.rules == Rules{"off"};
  if (adds && record().bytes() > kRecordBytesMax + (closes ? kRecordBytesMax / 2 : 0)) {
    return {Verdict::Kind::kRefused,
            "16 MiB of users and settings were set through azimuth already"};
  }
  if (change.all_users) {
    const auto mode = values.find({Kind::kSetting, "protected-mode"});
    const auto user = values.find({Kind::kUser, "default"});
    const bool protects = mode != values.end() && mode->second == "yes" && user != values.end();
    protected_user_ = protects && !is_open(user->second) ? user->second : std::nullopt;
  }
  if (const auto own = values.find(local_.own_user()); own != values.end() && own->second) {
    own_user_ = own->second;
    const std::vector<std::string> known = known_passwords(change);
    const std::string why = why_locked_out(*own->second, change.rules, known, settings_.hash);
    if (!why.empty()) {
      return {Verdict::Kind::kRefused, "this would lock out " + own->first.text +
                                           ", the user that azimuth logs in as: " + why};
    }
    // Remember the new passwords before the command runs. The client's node may die between running
    // the command and committing it, and this node must still be able to log in to Redis then.
    const std::vector<std::string> given = passwords_in(change.rules);
    offered_.insert(offered_.begin(), given.begin(), given.end());
    offered_.resize(std::min(offered_.size(), kOfferedMax));
  }
  return {Verdict::Kind::kDone,  {}, settings_.node, sight_.view.epoch, local_.generation(),
          local_.own_user().text};
}

void ClusterConfig::order(const Name& name, Value value, bool in_redis) {
  const RecordVersion record_version = record().next_version(sight_.view.epoch);
  store_.record.put(name, {std::move(value), record_version, record_version});
  in_redis ? local_.adopt(name) : local_.on_item(name);
  if (name.kind == Kind::kUser || name.kind == Kind::kSetting || name.kind == Kind::kValues)
    ordered_ = record_version;
  const auto flux = in_flux_.find(name);
  if (flux != in_flux_.end() && --flux->second.changes == 0) in_flux_.erase(flux);
  // Make lead() compare this follower with the primary again. Otherwise, if the same difference
  // came back, the digests would equal those of the last comparison and it would go unreported.
  for (auto& [id, each] : followers_)
    if (each.differences.erase(name) != 0) each.compared.second = 0;
}

// Records what the primary's Redis has after the client's command.
void ClusterConfig::capture(Job& job, const LocalConfig::Values& values) {
  const Change& change = job.request.change;
  if (job.request.generation != 0 && job.request.generation != local_.generation()) {
    job.verdict = {Verdict::Kind::kUncertain, "the primary's Redis has restarted or moved"};
    return;
  }
  job.verdict = {Verdict::Kind::kDone, change.align ? describe_align(values) : ""};
  job.first_version = record().next_version(sight_.view.epoch);
  for (const auto& [name, value] : values) {
    if (change.align && may_weaken_persistence(name, value)) continue;
    if (is_user(name) ? !local_.why_no_users().empty() : !value) continue;
    if (const std::string why = why_closed(local_, change, name); value && !why.empty()) {
      // judge() normally refuses this change before the command runs. But a pipelined command skips
      // that step (kPrepare), so it can only be refused now.
      job.verdict = {Verdict::Kind::kRefused, why};
      local_.on_item(name);
    } else if (change.all_users && protected_user_ && name == Name{Kind::kUser, "default"} &&
               is_open(value)) {
      job.verdict = {Verdict::Kind::kRefused,
                     "the file was loaded except for default, which needs a password under "
                     "protected-mode yes. Mend the file before Redis restarts"};
      order(name, protected_user_, false);
    } else {
      name == local_.own_user() ? capture_own_user(job, value) : order(name, value, true);
    }
    if (is_user(name) && name.text == "default" && sight_.has_outsiders) {
      job.opens_or_shuts = true;
    }
  }
  for (const Name& name : change.names) {
    if (name.kind == Kind::kCommand && name.text == kScriptFlush) drop_scripts(0);
    // The client has already run ACL SAVE or CONFIG REWRITE at this Redis, but azimuth runs it
    // again on purpose. That way LocalConfig notices the save, and the rewritten file gets the
    // setting that blocks writes after a restart. Only SCRIPT FLUSH counts as already applied.
    if (name.kind == Kind::kCommand) order(name, "", name.text == kScriptFlush);
    capture_script(name, change.script);
  }
  job.record_version = record().version();
  job.captured = now_;
}

void ClusterConfig::capture_script(const Name& name, const std::string& text) {
  if (name.kind == Kind::kScript && !record().find(name)) {
    // Dropping a script makes every member fetch the whole record. To keep that rare, free a
    // quarter of the space at once.
    if (record().script_bytes() + text.size() > kScriptsBytesMax) {
      drop_scripts(kScriptsBytesMax / 4 * 3);
      out_.events.push_back({"scripts_dropped",
                             "4 MiB of scripts were loaded. A Redis that starts or joins no longer "
                             "gets the least recently used",
                             LogLevel::kWarn});
    }
    order(name, text, false);
  }
  const Name script{Kind::kScript, name.text};
  if ((name == script || name.kind == Kind::kScriptUsed) && record().find(script))
    script_used_[script] = now_;
}

// Drops scripts until at most `bytes_left` remain, least recently used first. Scripts with no known
// use are dropped oldest first.
void ClusterConfig::drop_scripts(std::size_t bytes_left) {
  std::map<std::pair<Instant, RecordVersion>, Name> by_use;
  for (const auto& [name, item] : record().items()) {
    if (name.kind == Kind::kScript)
      by_use.emplace(std::pair(script_used_[name], item.ordered), name);
  }
  for (const auto& [use, name] : by_use) {
    if (record().script_bytes() <= bytes_left) break;
    store_.record.erase(name);
    store_.rewrite();
    local_.on_item(name);
  }
  std::erase_if(script_used_, [&](const auto& each) { return !record().find(each.first); });
}

// Returns why changing azimuth's own user from `before` to `after` would lock azimuth out, or "".
std::string ClusterConfig::why_locked_out_by(const Value& before, const Value& after) const {
  if (!before) return {};
  return why_locked_out(*before, split("reset\n" + after.value_or(""), '\n'), known_passwords({}),
                        settings_.hash);
}

// Records azimuth's own user. ACL LOAD cannot be checked in advance, so if it has locked azimuth
// out, the previous user is put back.
void ClusterConfig::capture_own_user(Job& job, const Value& value) {
  const Name name = local_.own_user();
  const Change& change = job.request.change;
  const std::string why = change.all_users ? why_locked_out_by(own_user_, value) : std::string();
  if (!why.empty()) {
    job.verdict = {Verdict::Kind::kRefused, "the file was loaded except for " + name.text +
                                                ", the user that azimuth logs " + "in as: " + why +
                                                ". Mend the file before Redis restarts"};
    return order(name, own_user_, false);
  }
  order(name, value, true);
  const auto password = password_for(value.value_or(""), known_passwords(change), settings_.hash);
  // Never record an empty password if azimuth logs in with a user name. AUTH then needs some
  // password, and the previous one still works, since a `nopass` user accepts any.
  if (!password || (password->empty() && !user_.empty())) return;
  const Item* const recorded = record().find({Kind::kPassword, {}});
  if (recorded != nullptr ? recorded->value != password
                          : !password->empty() || !password_.empty()) {
    order({Kind::kPassword, {}}, password, true);
  }
  std::erase(offered_, *password);
}

}  // namespace azimuth::config
