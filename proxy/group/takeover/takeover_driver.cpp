// The "source" is the external Redis that is being migrated, as configured in [source]. The members
// first replicate from the source. In the "takeover", they stop doing so and elect the new
// cluster's first primary.
#include "proxy/group/takeover/takeover_driver.h"

#include <algorithm>
#include <set>
#include <sstream>
#include <tuple>
#include <utility>

#include "conf/pod_name.h"
#include "health/leadership/choice.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

using Weight = config::Difference::Weight;

constexpr Duration kSourcePollEvery = milliseconds(200);
constexpr Duration kSourceFencedWithin = seconds(2);
constexpr const char* kTakeoverProgressOver = "over";

TakeoverProgress load_takeover_progress(const StateFile& file) {
  const std::string text = file.read(saved::kTakeoverProgress);
  if (text == kTakeoverProgressOver) return {.over = true};
  TakeoverProgress progress;
  std::istringstream line(text);
  line >> progress.address >> progress.members;
  std::set<std::string> words;
  for (std::string word; line >> word;) words.insert(word);
  if (words.contains("committed")) {
    progress.committed = TakeoverTerms{words.contains("force"), words.contains("without-source"),
                                       words.contains("keep-source")};
  }
  return progress;
}

Outcome save_takeover_progress(const StateFile& file, const TakeoverProgress& progress) {
  if (progress.over) return file.replace(saved::kTakeoverProgress, kTakeoverProgressOver);
  std::string text = progress.address + " " + std::to_string(progress.members);
  if (const std::optional<TakeoverTerms>& terms = progress.committed) {
    text += " committed";
    if (terms->force) text += " force";
    if (terms->without_source) text += " without-source";
    if (terms->keep_source) text += " keep-source";
  }
  return file.replace(saved::kTakeoverProgress, text);
}

}  // namespace

std::uint32_t TakeoverDriver::founding_members(const Settings& settings, const StateFile& file) {
  const std::uint32_t written = settings.cluster->bootstrap_expect;
  return written == 0 && settings.source ? load_takeover_progress(file).members : written;
}

TakeoverDriver::TakeoverDriver(uv_loop_t* loop, const Settings& settings, const StateFile& file,
                               Messenger& messenger, MemberRedis& redis, ConfigKeeper& config)
    : settings_(settings),
      file_(file),
      messenger_(messenger),
      gossip_(messenger.gossip()),
      redis_(redis),
      config_(config),
      takeover_(settings.node.id, gossip_.self().boot),
      tunnel_(loop) {}

void TakeoverDriver::start(uv_loop_t* loop, const TlsContexts& tls, Instant now,
                           std::function<void()> on_news) {
  if (!settings_.redis) return;
  users_ = std::make_unique<SourceUsers>(loop, settings_, tls, file_, config_, on_news);
  if (users_->owes()) {
    // Drop the source's saved ACL users if the migration was abandoned, so that no later cluster
    // gets them.
    const TakeoverProgress progress = load_takeover_progress(file_);
    const bool goes_on = settings_.source && votes(settings_) &&
                         progress.address == to_string(settings_.source->address);
    if (!progress.over && !progress.committed && !goes_on) users_->owe({});
  }
  if (!settings_.source || !votes(settings_)) return;
  const std::uint32_t expected = gossip_.self().bootstrap_expect;
  if (expected == 0) return;  // This node does not create a cluster.
  tls_ = tls;
  report_.address = to_string(settings_.source->address);
  progress_ = load_takeover_progress(file_);
  over_ = progress_.over;
  // If this member would create the cluster alone, it first listens to gossip for a while, in case
  // a cluster already exists.
  listen_until_ =
      now + milliseconds(expected == 1 ? std::max(settings_.cluster->lease_ms, 1000U) : 0);
  watch_ = std::make_unique<SourceWatch>(
      loop, *settings_.source, tls,
      SourceWatch::Hooks{std::move(on_news), [this] { return takeover_.wants_end(); },
                         std::bind_front(&TakeoverDriver::on_end, this)});
}

void TakeoverDriver::set_settings(const Settings& settings) {
  if (users_) users_->set_login(*settings.redis);
  if (!watch_ || !settings.source) return;
  settings_ = settings;
  watch_->set_login(*settings.source);
  if (copies_) redis_.control().set_replica_login(*settings.source);
}

void TakeoverDriver::close() {
  tunnel_.close();
  watch_.reset();
  retired_.reset();
  users_.reset();
}

void TakeoverDriver::on_tick() {
  retired_.reset();
  if (!watch_ && users_ && !users_->owes()) users_.reset();
}

// --- the work in each Group::run_round() ---------------------------------------------------------

bool TakeoverDriver::on_round(Instant now, const GroupState& state, const GroupView& view) {
  if (users_) users_->on_round(now, view);
  if (!watch_ || !redis_.started()) return false;
  const auto shown = [this] {
    return std::tuple(report_, forwards(), abstains(), takeover_.holds(), watch_->address(),
                      watch_->differences().size());
  };
  const auto before = shown();
  watch_cluster(state);
  if (over_) {
    steer_redis(false);
    finish(now, view);
    return !watch_ || before != shown();
  }
  if (now >= poll_at_) watch_->compare(config_.startup());
  if (!adopted_ && why_not_adopted(now).text.empty()) adopted_ = save_progress();
  const Hindrance hindrance = why_not_following(now);
  Takeover::Sight seen = sight(hindrance.text);
  seen.voted = state.promised > 0;
  if (seen.stage == TakeoverStage::kFollowing) synced_run_id_ = local_redis().run_id;
  takeover_.on_sight(now, seen);
  if (takeover_.committed() || (adopted_ && progress_.committed)) save_progress();
  if (takeover_.holds() && ports_.empty()) ports_ = watch_->own_ports();
  if (!takeover_.holds()) ports_.clear();
  // A member that went back to the source has forwarded further writes before its next attempt.
  for (const auto& [node, notice] : takeover_.notices()) {
    if (notice.attempt > takeover_.own().attempt) watch_->forget_end();
  }
  watch_->allow_pause(takeover_.has_checked_clients() && !takeover_.own().terms.keep_source);
  steer_redis(abstains() && adopted_);
  if (const std::optional<TakeoverNotice> notice = takeover_.take_notice(now)) {
    for (const std::string& node : seen.others)
      messenger_.send(DatagramKind::kTakeover, messenger_.address_of(node), encode(*notice));
  }
  if (reply_ && !takeover_.holds() && !takeover_.committed()) {
    std::exchange(reply_, {})(takeover_.failure());
  }

  const std::string stage(to_string(takeover_.own().stage));
  report_.obstacle = takeover_.obstacle({});
  report_.fails = hindrance.at_source;
  report_.copied = takeover_.own().stage > TakeoverStage::kCopying;
  const bool news = std::exchange(report_.stage, stage) != stage;
  if (std::exchange(report_.text, text(seen)) != report_.text || news) {
    const bool fails = synced_run_id_.empty() ? adopted_ && report_.fails : !seen.why.empty();
    log_event(fails ? LogLevel::kWarn : LogLevel::kInfo, "source",
              {{"stage", stage}, {"text", report_.text}});
  }
  if (now >= poll_at_ || takeover_.wants_end() != 0) {
    poll_at_ = now + kSourcePollEvery;
    watch_->poll();
    if (copies_) keep_users();
    if (copies_ && !takeover_.holds() && has_users()) users_->copy(watch_->users());
  }
  return before != shown();
}

void TakeoverDriver::watch_cluster(const GroupState& state) {
  // Resume a takeover after a restart only if this member had both committed to it and voted
  // (`promised`). A vote alone proves nothing, since the member may have voted during a run without
  // [source] in its settings. A member that had committed but not voted may go back to replicating
  // from the source.
  if (!adopted_ && progress_.committed && state.promised > 0) {
    voted_ = adopted_ = true;
    TakeoverTerms terms = *progress_.committed;
    // If [source] names a different server than before the restart, do not make that server refuse
    // writes.
    terms.keep_source = terms.keep_source || !is_saved_source();
    takeover_.resume(terms);
  }
  over_ = over_ || state.electorate.version > 0 ||
          std::ranges::any_of(gossip_.nodes(), &NodeRecord::has_state);
}

// Saves the source's ACL users, if the source has listed them. Returns false if the write fails.
bool TakeoverDriver::keep_users() { return !has_users() || users_->owe(watch_->users()); }

// Saves the TakeoverProgress, and returns true if its file is up to date. The source's users are
// saved first, as they must be on disk before the file says `committed`. If the cluster already
// exists and this member never committed to the takeover, the saved users are deleted instead.
bool TakeoverDriver::save_progress() {
  TakeoverProgress wanted{report_.address, gossip_.self().bootstrap_expect, std::nullopt, over_};
  if (takeover_.committed()) wanted.committed = takeover_.own().terms;
  if (wanted.committed && !progress_.committed && !keep_users()) return false;
  if (over_ && !wanted.committed && !progress_.committed && !users_->owe({})) return false;
  if (wanted != progress_ && save_takeover_progress(file_, wanted).ok()) progress_ = wanted;
  return wanted == progress_;
}

Instant TakeoverDriver::next_wakeup() const {
  if (!watch_) return kNever;
  return over_ ? poll_at_ : earlier_of(poll_at_, takeover_.next_wakeup());
}

void TakeoverDriver::steer_redis(bool copies) {
  RedisControl& control = redis_.control();
  if (std::exchange(copies_, copies) != copies) {
    control.set_replica_login(copies ? *settings_.source : control.settings());
  }
  if (!copies) return tunnel_.close();
  if (tunnel_.take_dialed()) control.pilot().on_dialed();
  tunnel_.lead_to(why_not_loaded().empty() ? watch_->address() : SocketAddress{},
                  tls_.target(settings_.source->address));
  const std::uint16_t port = tunnel_.open(tls_.tunnel);
  if (port != redis_.tunnel_port(kSourceEpoch)) redis_.on_tunnel_port(kSourceEpoch, port);
}

std::optional<RedisOrder> TakeoverDriver::order() const {
  if (!copies_ || !watch_) return std::nullopt;
  return RedisOrder{OrderKind::kFollow, kSourceEpoch, report_.address, watch_->state().replid};
}

// --- this member's progress, and what blocks it --------------------------------------------------

std::string TakeoverDriver::about_source(const std::string& what) const {
  return "the source " + report_.address + what;
}

// Returns why this member must not begin to copy the source yet, or an empty string. A member that
// has lost its disk could mistake an obsolete source for the live one, so the member must first
// hear from the others that no cluster exists. Normally all members must be reachable for that
// check. A majority is enough if some member is known to have begun copying.
std::string TakeoverDriver::why_not_begun(Instant now) const {
  std::size_t present = 1;
  for (const NodeRecord* each : gossip_.nodes()) present += each->member && each->lives();
  const bool on =
      is_saved_source() || std::ranges::any_of(takeover_.notices(), [](const auto& entry) {
        return entry.second.stage != TakeoverStage::kWaiting;
      });
  const std::size_t expected = gossip_.self().bootstrap_expect;
  if (present < (on ? expected / 2 + 1 : expected)) return why_no_ballot();
  // With more members than expected, a takeover could succeed without a member that is cut off.
  // That member would keep forwarding writes to the source.
  if (!is_saved_source() && present > expected) return why_no_ballot();
  return now < listen_until_ ? "waiting to hear from the other nodes" : "";
}

TakeoverDriver::Hindrance TakeoverDriver::why_not_adopted(Instant now) const {
  if (is_saved_source()) return {why_not_begun(now)};
  if (!watch_->trouble().empty()) return at_source(" cannot be asked: " + watch_->trouble());
  if (std::string why = why_not_begun(now); !why.empty()) return {why};
  if (watch_->fenced()) {
    return at_source(
        " refuses writes, as after a takeover: remove [source], or, to copy from "
        "it again, send it CONFIG SET min-replicas-to-write 0");
  }
  const LocalRedis& local = local_redis();
  if (!local.alive || local.loading) return {"waiting for the Redis of " + settings_.node.id};
  if (local.run_id == watch_->state().run_id)
    return at_source(" is this member's own Redis: remove [source]");
  if (local.empty || local.replid == watch_->state().replid) return {};
  return {"the Redis of " + settings_.node.id +
          " holds other data, which a copy of the source would wipe: start it empty"};
}

TakeoverDriver::Hindrance TakeoverDriver::why_not_following(Instant now) const {
  if (!adopted_) {
    const Hindrance found = why_not_adopted(now);
    return found.text.empty() ? Hindrance{"node.data_dir cannot be written"} : found;
  }
  if (voted_) return {};
  const LocalRedis& local = local_redis();
  const RedisState& source = watch_->state();
  if (!watch_->trouble().empty()) return at_source(" cannot be asked: " + watch_->trouble());
  if (const std::string unfit = why_not_loaded(); !unfit.empty())
    return at_source(" cannot be copied: " + unfit);
  if (!local.trouble.empty()) return {local.trouble};
  if (!local.alive) return {"its Redis does not answer"};
  if (!tunnel_.refusal().empty()) {
    const char* const advice =
        "allow it PSYNC and REPLCONF, or remove [source] and use azimuth restore";
    return at_source(" refuses PSYNC (" + tunnel_.refusal() + "): " + advice);
  }
  if (local.diverged) {
    return {"its Redis has failed to apply a write: make it like the source, and start it empty"};
  }
  if (local.done != OrderKind::kFollow || local.replid != source.replid) {
    return {"its Redis is not in sync with the source yet"};
  }
  const bool lags = std::cmp_greater(source.offset, local.offset + kHandOverLagBytesMax);
  return {lags ? "its Redis is far behind the source" : ""};
}

// Returns why the cluster's first election (ballot) cannot be held, or an empty string.
// Every member must be present, because an absent one might keep sending writes to the source.
// See also health/leadership/founding.cpp.
std::string TakeoverDriver::why_no_ballot() const {
  std::vector<std::string> away, left;
  const std::size_t expected = gossip_.self().bootstrap_expect;
  std::size_t members = 1, voters = 1;
  for (const NodeRecord* each : gossip_.nodes()) {
    voters += each->lives() && each->wants_vote;
    if (!each->member) continue;
    members += each->lives();
    if (!each->lives()) (each->status == NodeStatus::kLeft ? left : away).push_back(each->id);
    if (each->lives() && !each->wants_vote && !each->redis_ready) away.push_back(each->id);
    if (each->lives() && each->bootstrap_expect != expected) {
      return "bootstrap_expect differs between " + settings_.node.id + " and " + each->id +
             ": make them equal, the number of members";
    }
  }
  if (members > expected) {
    return "there are " + std::to_string(members) + " members, and bootstrap_expect is " +
           std::to_string(expected) + ": make it the number of members, on each";
  }
  if (members < expected) away.insert(away.end(), left.begin(), left.end());
  if (!away.empty()) return "no word from " + listed(away) + ", and every member is needed";
  if (members < expected) {
    return "waiting for " + std::to_string(expected - members) + " more of the " +
           std::to_string(expected) + " members (bootstrap_expect)";
  }
  if (voters <= kVotersMax) return {};
  return "more than " + std::to_string(kVotersMax) + " nodes vote: write voter = false at some";
}

std::string TakeoverDriver::why_not_loaded() const {
  const std::string why = why_not_copied(watch_->state(), local_redis().release);
  return why.empty() ? config::summary(settings_.node.id, watch_->differences(), Weight::kFatal)
                     : why;
}

Takeover::Sight TakeoverDriver::sight(const std::string& why) const {
  Takeover::Sight seen;
  for (const NodeRecord* each : gossip_.nodes()) {
    if (each->member && each->wants_vote && each->lives()) seen.others.push_back(each->id);
  }
  seen.members = gossip_.self().bootstrap_expect;
  seen.leaves = pod_ordinal(settings_.cluster->stateful_set, settings_.node.id) >= seen.members;
  seen.absent = why_no_ballot();
  seen.why = why;
  const LocalRedis& local = local_redis();
  // Block the takeover if the local Redis is down. Also block it if that Redis has data of unknown
  // origin, because this member might become the primary.
  if (seen.absent.empty() && !(local.alive && (adopted_ || local.empty))) {
    seen.absent =
        "the Redis of " + settings_.node.id +
        (local.alive ? " holds data of unknown origin: save it, and start that Redis empty"
                     : " does not answer");
  }
  if (!adopted_ || voted_) return seen;
  const bool whole = local.alive && !local.loading && local.trouble.empty() &&
                     (synced_run_id_ == local.run_id || local.link_up || !local.empty);
  if (whole) seen.replid = local.replid;
  seen.offset = local.offset;
  seen.unlike = users_->why_logins_fail(watch_->users(), *settings_.source);
  if (seen.unlike.empty())
    seen.unlike = config::summary(settings_.node.id, watch_->differences(), Weight::kLack);
  seen.stage = !whole              ? TakeoverStage::kCopying
               : !seen.why.empty() ? TakeoverStage::kCutOff
                                   : TakeoverStage::kFollowing;
  return seen;
}

std::string TakeoverDriver::text(const Takeover::Sight& seen) const {
  if (takeover_.committed() && abstains()) return "node.data_dir cannot be written";
  if (takeover_.committed() && takeover_.awaits_commits())
    return about_source(" is left; the election needs every member, with the same [source]");
  if (takeover_.committed()) return about_source(" is left, and the first primary is elected");
  if (!forwards()) return seen.why;
  const std::string serves = about_source(" serves the clients; ");
  if (takeover_.holds()) return serves + "they are held for a takeover";
  if (!seen.why.empty()) return seen.why;
  return serves + (report_.obstacle.empty() ? "all members follow it: azimuth takeover may be run"
                                            : "no takeover yet: " + report_.obstacle);
}

// --- the takeover --------------------------------------------------------------------------------

std::string TakeoverDriver::take_over(Instant now, const TakeoverTerms& terms, Reply reply) {
  if (over_ || gossip_.self().epoch != 0) {
    return "the cluster has its own data already, and no source to take over from";
  }
  if (!watch_) {
    return gateway_.empty() ? "this node copies from no source: see [source] in the settings"
                            : "ask a member that copies from the source, such as " + gateway_;
  }
  std::string why = takeover_.obstacle(terms);
  if (takeover_.own().stage == TakeoverStage::kCutOff && !watch_->trouble().empty() &&
      !terms.without_source) {
    why += "; if it is lost for good, --without-source takes the copies as they are";
  }
  if (!why.empty()) return why;
  reply_ = std::move(reply);
  takeover_.begin(now, terms);
  return {};
}

void TakeoverDriver::on_datagram(const Envelope& envelope) {
  std::optional<TakeoverNotice> notice = decode_takeover_notice(envelope.body);
  if (!notice || !watch_ || over_) return;
  takeover_.on_notice(std::string(envelope.sender), std::move(*notice));
}

// Reports the local ports of this node's connections to the source, so that they are not mistaken
// for direct clients in CLIENT LIST. The report includes `ports_`, which was recorded when the
// takeover began to pause clients. The connections that forwarded other nodes' requests were closed
// at that point, but the source may list those connections for a moment longer.
void TakeoverDriver::on_drained() {
  if (!watch_ || !takeover_.holds()) return;
  std::set<std::uint16_t> ports(ports_.begin(), ports_.end());
  for (const std::uint16_t port : watch_->own_ports()) ports.insert(port);
  takeover_.on_drained({ports.begin(), ports.end()});
}

// Returns why the source's CLIENT LIST (`clients`) forbids a takeover, or an empty string.
std::string TakeoverDriver::why_clients_hinder(const ParsedReply& clients) const {
  std::vector<std::vector<std::uint16_t>> ports = {takeover_.own().ports};
  for (const auto& [node, notice] : takeover_.notices()) ports.push_back(notice.ports);
  const std::string way = "; with --force, what they write there from now on is refused or lost";
  if (clients.kind == ParsedReply::Kind::kError) {
    return about_source(
        " refuses CLIENT LIST, so other clients cannot be named: make sure that there are none" +
        way);
  }
  const std::string names = source_writers(clients.text, ports);
  if (names.empty()) return {};
  return "these clients still go straight to " + about_source(": ") + names +
         "; point them at azimuth" + way;
}

void TakeoverDriver::on_end(std::uint64_t attempt, const ParsedReply& clients, bool again) {
  if (attempt != takeover_.wants_end()) return;
  if (!takeover_.has_checked_clients()) {
    // Only the member that the operator has asked refuses, and only after a second poll, since the
    // source may have listed a connection that azimuth had just closed.
    const std::string why = why_clients_hinder(clients);
    if (why.empty() || !reply_) {
      takeover_.on_clients(!why.empty());
    } else if (again) {
      takeover_.give_up(why);
    }
    return;  // the next poll pauses the source, or lists its clients again
  }
  const RedisState& source = watch_->state();
  takeover_.on_end(attempt, source.replid, static_cast<std::uint64_t>(source.offset));
}

// Ends the takeover by making the source refuse writes. This step waits until the cluster has a
// primary, so that a failed takeover leaves the source unchanged. Every member that agreed to the
// takeover runs this step, and repeats it after a restart unless TakeoverProgress::over was saved.
void TakeoverDriver::finish(Instant now, const GroupView& view) {
  const TakeoverTerms& terms = takeover_.own().terms;
  const bool took_part = takeover_.committed();
  report_.stage = "over";
  report_.obstacle.clear();
  report_.fails = report_.copied = false;
  report_.text = about_source(" is not used any more: [source] may be removed");
  poll_at_ = now + kSourcePollEvery;
  if (took_part && fence_by_ == kNever) {
    if (!view.leader_ready) return;
    fence_by_ = now + kSourceFencedWithin;
    if (!terms.keep_source) watch_->fence();
  }
  if (took_part) {
    // A member that has restarted since its vote in the takeover (`voted_`) may lack the source's
    // ACL users, because older releases did not save them. So wait, until `fence_by_` at most, for
    // the source to list its users again.
    const bool lacks_users = voted_ && !has_users();
    const bool lacks_fence = !terms.keep_source && !watch_->fence_result();
    if ((lacks_users || lacks_fence) && now < fence_by_) return watch_->poll();
    if (voted_ && !lacks_users && !users_->owes()) users_->owe(watch_->users());
    const std::string why = watch_->fence_result().value_or("it does not answer");
    report_.text = about_source(
        terms.keep_source ? " still takes writes, which the cluster does not get"
        : why.empty()
            ? " refuses writes now (min-replicas-to-write 999999), and can be stopped"
            : " could not be made to refuse writes (" + why.substr(0, why.find(", with args")) +
                  "): stop it, since the cluster does not get its writes");
  }
  const bool may_lack_writes = took_part && !terms.keep_source && !watch_->fenced_at_end();
  if (may_lack_writes) {
    report_.text += ". But first save its data: the cluster may lack its last writes";
    if (!terms.without_source) report_.text += " from clients that went straight to it";
  }
  if (!progress_.over && !save_progress()) {
    log_warning("source_not_marked", {{"advice", "remove [source] from the settings"}});
  }
  log_event(may_lack_writes ? LogLevel::kWarn : LogLevel::kInfo, "source",
            {{"stage", report_.stage}, {"text", report_.text}});
  if (reply_)
    std::exchange(reply_, {})(took_part ? "" : "a cluster has been founded without this member");
  retired_ = std::move(watch_);
}

// --- the workers' topology and the status report -------------------------------------------------

void TakeoverDriver::route(Topology& topology) {
  const NodeRecord& self = gossip_.self();
  // A gateway is a member that forwards this node's requests to the source. Prefer the current
  // gateway, since a change would lose the requests in flight.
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
  // Clear the topology, so that no read goes to the local Redis. That Redis may hold unrelated or
  // partial data.
  topology = {};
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
  // "source" stands in for the source's run_id, which only the nodes that connect to the source
  // know.
  topology.process = "source";
  topology.quorum_replicas = way->bootstrap_expect / 2;
}

void TakeoverDriver::describe(NodeReport& report) const {
  if (!report_.stage.empty()) report.cluster->source = report_;
  if (abstains()) report.why = coded(WhyCode::kTakeover, report_.text);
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
  if (!abstains()) report.why = {};
  report.why.add(coded(WhyCode::kTakeover, way, {gateway_}));
}

}  // namespace azimuth
