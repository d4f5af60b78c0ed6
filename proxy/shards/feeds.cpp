// Keeps one client subscribed at the right servers of a Redis Cluster.
//
// An "interest" is a channel, a pattern, a shard channel or MONITOR. A "feed" is a RESP3 connection
// on which one client's push messages arrive. The "home server" is the primary that azimuth uses
// for logins and for commands without keys.
#include "proxy/shards/feeds.h"

#include <vector>

#include "proxy/shards/shards.h"
#include "session/own_command.h"
#include "session/pubsub.h"

namespace azimuth::shards {
namespace {

// The pause between attempts to subscribe starts at 0 and doubles this many times, to about a
// second.
constexpr uint32_t kPauseDoublingsMax = 10;

bool is_celery_control(const Interest& interest) {
  return interest.kind == Interest::Kind::kPattern && is_celery_pattern(interest.name);
}

bool hears_events(const Interest& interest) {
  if (interest.kind == Interest::Kind::kChannel) return is_event_channel(interest.name);
  return interest.kind == Interest::Kind::kPattern && may_match_events(interest.name);
}

// Whether the interest is subscribed at every primary. Keyspace events and MONITOR lines arise at
// each server separately. The control channel of the job queue Celery is included, so that a Celery
// worker notices the loss of whichever primary has its queues.
bool needs_all_primaries(const Interest& interest) {
  return hears_events(interest) || is_celery_control(interest) ||
         interest.kind == Interest::Kind::kMonitor;
}

bool is_published(const Interest& interest) {
  return interest.kind == Interest::Kind::kChannel || interest.kind == Interest::Kind::kPattern;
}

// Whether the interest's messages come from the home server. The invalidation channel is excluded,
// because Tracker supplies the invalidations and handles missed ones itself.
bool needs_home(const Interest& interest) {
  return is_published(interest) && interest.name != "__redis__:invalidate";
}

Interest::Kind kind_of_family(PubsubFamily family) {
  if (family == PubsubFamily::kShard) return Interest::Kind::kShard;
  return family == PubsubFamily::kPattern ? Interest::Kind::kPattern : Interest::Kind::kChannel;
}

// The time within which a published message reaches all healthy servers of the cluster.
constexpr uint64_t kSpreadMs = 1000;
constexpr uint64_t kSourceSilentMs = 2 * kSpreadMs;
constexpr size_t kCopiedBytesMax = 4 * kMiB;
constexpr size_t kUnmatchedMax = 65'536;

}  // namespace

bool Feeds::Feed::erase(const Interest& interest) {
  if (interests.erase(interest) == 0) return false;
  bytes -= interest.cost();
  return true;
}

size_t Feeds::bytes_held() const {
  size_t bytes = overlap_ ? overlap_->copied_bytes() : 0;
  for (const auto& [server, feed] : feeds_)
    bytes += feed.bytes + (feed.connection != nullptr ? feed.connection->bytes_held() : 0);
  return bytes;
}

// --- changes -----------------------------------------------------------------------------------

size_t Feeds::requests_for(std::span<const Interest> interests) const {
  const size_t primaries = std::max<size_t>(1, context_.shards.push_clients().primaries().size());
  size_t requests = 0;
  for (const Interest& each : interests) requests += needs_all_primaries(each) ? primaries : 1;
  return requests;
}

void Feeds::follow_login() {
  Account& account = context_.pipeline.account();
  const bool other_user = account_ && account_->user != account.user;
  account_ = account.shared_from_this();
  if (!other_user) return;
  // Later subscriptions are checked against the new user's rights (invariant I9). As in Redis,
  // existing subscriptions stay.
  for (auto next = feeds_.begin(); next != feeds_.end();) {
    auto& [server, feed] = *next++;
    if (!log_in(feed)) drop(server);
  }
  arrange();
}

// Logs the feed in as the current account. Returns false if the feed must be reopened instead. That
// is always so for MONITOR, whose permission a server checks only at the start.
bool Feeds::log_in(Feed& feed) {
  if (feed.interests.contains({Interest::Kind::kMonitor, {}})) return false;
  if (!feed.connection->pass_to(account_)) return false;
  const Identity& identity = *feed.connection->identity();
  feed.connection->say(own_request({"AUTH", identity.user, identity.secret}).append(kFeedHello));
  feed.asks.push_back({.interest = {}, .logs_in = true});
  return true;
}

void Feeds::add(std::span<const Interest> interests, std::string_view verb) {
  Worker& worker = context_.worker;
  follow_login();
  change_ = std::make_unique<Change>();
  change_->adds = true;
  change_->deadline_ms = worker.now_ms() + worker.settings().hold.timeout_ms;
  tries_ = 0;
  for (const Interest& each : interests) {
    if (!wanted_.insert(each).second) continue;
    verbs_[static_cast<size_t>(each.kind)] = verb;
    change_->interests.insert(each);
    place(each);
  }
  check_change();
}

void Feeds::remove(std::span<const Interest> interests) {
  change_ = std::make_unique<Change>();
  change_->interests.insert(interests.begin(), interests.end());
  for (const Interest& each : interests) {
    for (auto& [server, feed] : feeds_) {
      const auto found = feed.interests.find(each);
      if (found == feed.interests.end() || found->second != Stage::kHeard) continue;
      if (relies_on(*server, each) || (server == source_ && needs_home(each))) feed.draining = true;
    }
    withdraw(each);
  }
  check_change();
}

// Ends the pending subscribe or unsubscribe command (`change_`) once it has succeeded or failed.
// May disconnect the client.
void Feeds::check_change() {
  if (!change_ || change_->awaited != 0) return;
  Worker& worker = context_.worker;
  const auto placed = [this](const Interest& each) { return is_placed(each); };
  if (change_->adds && change_->error.empty() && !std::ranges::all_of(change_->interests, placed)) {
    if (worker.now_ms() < change_->deadline_ms || tries_ < 2) return arrange_later();
    worker.metrics().count_error(ErrorKind::kClusterDown);
    if (!worker.backend().losses().hears_errors(context_.client))
      return context_.inbox->disconnect();
    change_->error =
        "-CLUSTERDOWN azimuth: the server to listen at has been out of reach for longer than "
        "hold_timeout_ms; the command did not run\r\n";
  }
  const std::unique_ptr<Change> done = std::exchange(change_, nullptr);
  if (!done->error.empty()) {
    for (const Interest& each : done->interests) withdraw(each);
  }
  context_.subscriber->on_changed(done->error);
}

// --- where interests are -----------------------------------------------------------------------

Server* Feeds::main_server(const Interest& interest) const {
  if (interest.kind != Interest::Kind::kShard) return context_.shards.push_clients().home();
  return context_.shards.servers().owner(slot_of(interest.name));
}

bool Feeds::belongs(const Interest& interest, Server& server) const {
  return &server == main_server(interest) || (&server == source_ && is_published(interest)) ||
         (needs_all_primaries(interest) &&
          context_.shards.push_clients().primaries().contains(&server));
}

// Whether the interest is subscribed at its main_server(). Other primaries are not required: a
// primary that is down produces no events to miss.
bool Feeds::is_placed(const Interest& interest) const {
  const auto found = feeds_.find(main_server(interest));
  return found != feeds_.end() && found->second.interests.contains(interest);
}

void Feeds::place(const Interest& interest) {
  place_at(interest, main_server(interest));
  if (source_ != nullptr && is_published(interest)) place_at(interest, source_);
  if (!needs_all_primaries(interest)) return;
  for (Server* each : context_.shards.push_clients().primaries()) place_at(interest, each);
}

void Feeds::place_at(const Interest& interest, Server* server) {
  if (server == nullptr) return arrange_later();
  if (!feeds_.contains(server)) {
    ShardConnection* const connection =
        context_.shards.connections().open_feed(*account_, *server, *this);
    if (connection == nullptr) return arrange_later();
    feeds_[server].connection = connection;
  }
  Feed& feed = feeds_[server];
  if (!feed.interests.try_emplace(interest, Stage::kAsked).second) return;
  feed.bytes += interest.cost();
  ask(feed, interest, true);
}

void Feeds::withdraw(const Interest& interest) {
  wanted_.erase(interest);
  for (auto& [server, feed] : feeds_) {
    if (feed.erase(interest)) ask(feed, interest, false);
  }
}

// Sends a subscribe or unsubscribe request, followed by HELLO. Counting confirmations would not
// show when the request is done, because a server also sends `sunsubscribe` unasked. HELLO's reply
// shows that instead, and every user may send HELLO at any time.
void Feeds::ask(Feed& feed, const Interest& interest, bool subscribes) {
  const bool monitors = interest.kind == Interest::Kind::kMonitor;
  if (monitors && !subscribes) return;  // MONITOR ends only when its feed is closed.
  const std::string verb =
      subscribes ? verbs_[static_cast<size_t>(interest.kind)] : verb_of(interest.kind, false);
  std::vector<std::string_view> words = {verb};
  if (!monitors) words.emplace_back(interest.name);
  feed.connection->say(encode_request(words).append(kFeedHello));
  const bool awaited = change_ && change_->interests.contains(interest);
  if (awaited) ++change_->awaited;
  feed.asks.push_back({interest, subscribes, awaited});
}

// Whether to keep the feed open until its server has answered the client's unsubscribe command. A
// server that has been replaced is not waited for.
bool Feeds::may_drain(const Feed& feed) const {
  return feed.draining && std::ranges::any_of(feed.asks, [&](const Ask& each) {
           return each.awaited && belongs(each.interest, feed.connection->server());
         });
}

void Feeds::arrange() {
  for (auto next = feeds_.begin(); next != feeds_.end();) {
    auto& [server, feed] = *next++;
    std::vector<Interest> strays;
    for (const auto& [interest, stage] : feed.interests) {
      if (!belongs(interest, *server)) strays.push_back(interest);
    }
    if (strays.size() == feed.interests.size() && !may_drain(feed)) {
      if (feed.worked && !server->online) on_server_lost();
      drop(server);
      continue;
    }
    for (const Interest& each : strays) {
      if (feed.interests.at(each) == Stage::kHeard && relies_on(*server, each)) on_gap();
      feed.erase(each);
      ask(feed, each, false);
    }
  }
  for (const Interest& each : wanted_) place(each);
  // The pending command (`change_`) awaits no more replies, because its feeds were closed. Schedule
  // on_alarm() to finish the command.
  if (change_ && change_->awaited == 0) arrange_later();
}

void Feeds::arrange_later() {
  const uint64_t pause_ms = (uint64_t{1} << std::min(tries_, kPauseDoublingsMax)) - 1;
  const uint64_t due_ms = context_.worker.now_ms() + pause_ms;
  if (alarm_ms_ != 0 && alarm_ms_ <= due_ms) return;
  alarm_ms_ = due_ms;
  context_.shards.wake_at(due_ms, context_.client, [](ClientContext& context) {
    if (context.subscriber) context.subscriber->feeds().on_alarm();
  });
}

void Feeds::on_alarm() {
  if (alarm_ms_ == 0 || context_.worker.now_ms() < alarm_ms_) return;
  alarm_ms_ = 0;
  ++tries_;
  // Try to finish the pending command first, because arrange() sends new requests that the command
  // would have to wait for.
  check_change();
  if (context_.shards.find(context_.client) == &context_) arrange();
}

void Feeds::on_moved(Server* former_home, bool other_primaries) {
  // A new primary emits keyspace events before the slot map lists that primary, so some events may
  // have been missed.
  if (other_primaries && listens_to(hears_events)) on_gap();
  if (former_home != context_.shards.push_clients().home()) on_new_home(former_home);
  tries_ = 0;
  arrange();
}

// --- what servers send -------------------------------------------------------------------------

void Feeds::on_frame(ShardConnection& connection, std::string_view frame) {
  Feed& feed = feeds_.at(&connection.server());
  feed.worked = true;
  if (frame.starts_with('>')) return on_push(feed, frame);
  if (frame.starts_with('+')) {
    if (frame.starts_with("+OK") && !feed.asks.empty()) feed.asks.front().logs_in = false;
    const bool shown = !frame.starts_with("+OK") && MonitorFilter().next(frame).shown &&
                       context_.shards.push_clients().primaries().contains(&connection.server());
    if (shown) context_.subscriber->on_message({Interest::Kind::kMonitor, {}}, frame);
    return;
  }
  if (feed.asks.empty()) return connection.close();
  if (feed.asks.front().awaited) feed.draining = false;
  if (frame.starts_with('-')) return on_error(feed, frame);
  if (feed.asks.front().logs_in) return connection.close();  // a failed login may get no reply
  if (&connection.server() == source_)
    proved_ms_ = std::max(proved_ms_, feed.asks.front().proves_ms);
  if (feed.asks.front().awaited) count_down(change_->awaited);
  feed.asks.pop_front();
  check_change();
}

void Feeds::on_push(Feed& feed, std::string_view frame) {
  const PubsubFrame push = classify_pubsub(frame, 3);
  const Interest::Kind kind = kind_of_family(push.family);
  if (push.kind != PubsubKind::kConfirmation) return on_message(feed, kind, frame);
  const Interest interest{kind, std::string(push.channel)};
  const auto found = feed.interests.find(interest);
  if (found == feed.interests.end()) return;
  if (push.subscribes) {
    const bool late = feed.asks.empty() || !feed.asks.front().awaited;
    if (late && relies_on(feed.connection->server(), interest)) on_gap();
    found->second = Stage::kHeard;
    if (late) return on_subscribed();
    if (source_ != nullptr) overlap_->add_fresh(interest, context_.worker.now_ms() + kSpreadMs);
  } else if (found->second == Stage::kHeard) {
    // The channel's slot has moved. Subscribing again gets a redirect to the new owner.
    on_gap();
    feed.erase(interest);
    arrange_later();
  }
}

void Feeds::on_message(Feed& feed, Interest::Kind kind, std::string_view frame) {
  ReplyReader reader(frame);
  ReplyElement element;
  if (!reader.next(element) || !reader.skip() || !reader.next(element)) return;
  const Interest interest{kind, std::string(element.text)};
  if (kind == Interest::Kind::kPattern && !reader.next(element)) return;
  const PushClients& push_clients = context_.shards.push_clients();
  Server* const server = &feed.connection->server();
  const bool sharded = kind == Interest::Kind::kShard;
  bool passes = false;
  if (!sharded && is_event_channel(element.text)) {
    passes = push_clients.primaries().contains(server);  // a replica repeats its primary's events
  } else {
    // A client that unsubscribes still gets what was published before.
    const auto found = feed.interests.find(interest);
    passes = found != feed.interests.end() ? found->second == Stage::kHeard
                                           : !wanted_.contains(interest);
    passes = passes && (sharded || passes_published(*server, interest, frame));
  }
  if (passes) context_.subscriber->on_message(interest, frame);
}

void Feeds::on_error(Feed& feed, std::string_view error) {
  const Ask& asked = feed.asks.front();
  Server& server = feed.connection->server();
  const Redirect redirect = redirect_of(error);
  const bool moved = redirect.kind == Redirect::Kind::kMoved;
  if (!asked.subscribes) {
    if (moved) return;
    drop(&server);  // Closing the feed unsubscribes too.
    return arrange_later();
  }
  feed.erase(asked.interest);
  const Transient transient = transient_of(error, false);
  const bool lasting = redirect.kind == Redirect::Kind::kNone && transient == Transient::kNone &&
                       !error.starts_with("-BUSY");
  if (asked.awaited && (lasting || transient == Transient::kUnserved)) {
    if (change_->error.empty()) change_->error = error;
    return;
  }
  // The subscription has failed for good, so the client would wait for messages in vain.
  if (lasting) return context_.inbox->disconnect();
  Servers& servers = context_.shards.servers();
  if (Server* const to = moved ? servers.named_by(redirect, server) : nullptr) {
    servers.move(redirect.slot, *to);
  }
  context_.shards.doubt_map();
  arrange_later();
}

// --- ending ------------------------------------------------------------------------------------

void Feeds::on_closed(ShardConnection& connection) {
  if (feeds_.at(&connection.server()).worked) on_server_lost();
  if (!connection.refusal().empty()) {
    if (change_ && change_->adds) {
      change_->error = connection.refusal();
      Pool& pool = context_.worker.backend().pool();
      if (connection.login_expired()) pool.on_request_refused(context_.client);
    } else {
      context_.inbox->disconnect();
    }
  }
  drop(&connection.server());
  arrange_later();
}

void Feeds::on_frame_too_large(size_t bytes) {
  context_.worker.clients().cut(context_.client, CutReason::kOutputLimit, bytes);
}

void Feeds::on_server_lost() {
  if (std::ranges::any_of(wanted_, is_celery_control)) context_.inbox->disconnect();
}

// Whether some of the interest's messages come only from that server. Messages missed at a former
// home server (`source_`) are detected by leave_source() instead.
bool Feeds::relies_on(Server& server, const Interest& interest) const {
  if (!needs_home(interest)) return interest.kind == Interest::Kind::kShard;
  const PushClients& push_clients = context_.shards.push_clients();
  return (source_ == nullptr && &server == push_clients.home()) ||
         (hears_events(interest) && push_clients.primaries().contains(&server));
}

// Whether the client has an interest that `matches`. An interest from which the client is
// unsubscribing counts until azimuth has confirmed that command.
bool Feeds::listens_to(bool (*matches)(const Interest&)) const {
  return std::ranges::any_of(wanted_, matches) ||
         (change_ && std::ranges::any_of(change_->interests, matches));
}

void Feeds::on_gap() {
  if (context_.worker.backend().losses().hears_errors(context_.client)) return;
  context_.inbox->disconnect();
}

void Feeds::drop(Server* server) {
  const Feed feed = std::move(feeds_.extract(server).mapped());
  const auto is_missed = [&](const auto& each) {
    return each.second == Stage::kHeard && relies_on(*server, each.first);
  };
  if (feed.draining || std::ranges::any_of(feed.interests, is_missed)) on_gap();
  for (const Ask& each : feed.asks) {
    if (each.awaited) count_down(change_->awaited);
  }
  if (server == source_) leave_source();
  feed.connection->listener = nullptr;
  feed.connection->close();
}

void Feeds::on_tick() {
  if (overlap_) watch_source();
  bool in_place = alarm_ms_ == 0;
  for (auto next = feeds_.begin(); next != feeds_.end();) {
    const auto& [server, feed] = *next++;
    in_place = in_place && feed.asks.empty();
    if (feed.interests.empty() && feed.asks.empty()) drop(server);
  }
  if (in_place) tries_ = 0;
}

void Feeds::close() {
  wanted_.clear();
  source_ = nullptr;
  overlap_.reset();
  // The client wants no more messages, so drop() must not report any as missed.
  for (auto& [server, feed] : feeds_) {
    feed.interests.clear();
    feed.draining = false;
  }
  while (!feeds_.empty()) drop(feeds_.begin()->first);
}

// --- a change of the home server ---------------------------------------------------------------
// Every server receives every PUBLISH, but at different times, so switching servers could lose or
// repeat messages. The former home server therefore stays the source of messages. The client also
// subscribes at the new home server, so that the reply to PUBLISH counts this subscriber. The new
// server takes over when the source is silent or lost.

void Feeds::on_new_home(Server* former) {
  if (source_ == nullptr && feeds_.contains(former) && feeds_.at(former).worked) source_ = former;
  if (source_ == context_.shards.push_clients().home()) source_ = nullptr;
  match_anew();
}

void Feeds::match_anew() {
  overlap_ = source_ != nullptr ? std::make_unique<Overlap>() : nullptr;
  on_subscribed();
}

void Feeds::on_subscribed() {
  if (source_ != nullptr) overlap_ms_ = context_.worker.now_ms() + kSpreadMs;
}

bool Feeds::passes_published(Server& server, const Interest& interest, std::string_view frame) {
  if (&server == source_) {
    overlap_->on_passed(frame);
    return true;
  }
  if (&server != context_.shards.push_clients().home()) return false;
  if (source_ == nullptr) return !overlap_ || !overlap_->repeats(frame);
  const uint64_t sure_ms =
      std::min(overlap_ms_, feeds_.at(source_).connection->heard_ms() + kSpreadMs);
  const uint64_t now_ms = context_.worker.now_ms();
  const bool fresh = overlap_->is_fresh(interest);
  overlap_->on_copy(interest, frame, now_ms >= sure_ms && !fresh);
  // The new home server's copy of this message was not stored, so only the former home server
  // (`source_`) can deliver the message. Require a new probe of that server. Until the probe is
  // answered, dropping the server could lose the message.
  if (fresh) overlap_ms_ = std::max(overlap_ms_, now_ms);
  if (overlap_->copied_bytes() > kCopiedBytesMax) leave_source();
  return false;
}

bool Feeds::home_hears_all() const {
  const auto home = feeds_.find(context_.shards.push_clients().home());
  return home != feeds_.end() && std::ranges::all_of(wanted_, [&](const Interest& each) {
           const auto found = home->second.interests.find(each);
           return !is_published(each) ||
                  (found != home->second.interests.end() && found->second == Stage::kHeard);
         });
}

void Feeds::leave_source() {
  const bool seamless = proved_ms_ == overlap_ms_ && home_hears_all();
  if (!seamless && listens_to(needs_home)) on_gap();
  source_ = nullptr;
  overlap_ms_ = context_.worker.now_ms() + kSourceSilentMs;
  for (const Overlap::Copy& each : overlap_->take_copies()) {
    context_.subscriber->on_message(each.interest, each.frame);
  }
  arrange_later();
}

void Feeds::watch_source() {
  const uint64_t now_ms = context_.worker.now_ms();
  if (source_ == nullptr) {
    if (now_ms >= overlap_ms_) overlap_.reset();
    return;
  }
  if (!source_->online) return leave_source();
  overlap_->expire_fresh(now_ms);
  const auto home = feeds_.find(context_.shards.push_clients().home());
  // Too many unmatched messages mean that the new home server is far behind the former one.
  if (overlap_->unmatched() > kUnmatchedMax) {
    if (home != feeds_.end()) drop(home->first);
    match_anew();
    return arrange_later();
  }
  Feed& source = feeds_.at(source_);
  if (home == feeds_.end() || !home->second.asks.empty() || now_ms < overlap_ms_) return;
  if (proved_ms_ != overlap_ms_ && source.asks.empty()) {
    overlap_ms_ = now_ms;  // The source's silence is measured from now.
    source.connection->say(kFeedHello);
    source.asks.push_back({.interest = {}, .proves_ms = overlap_ms_});
  }
  const uint64_t awaited_ms = proved_ms_ != overlap_ms_ ? overlap_ms_ : 0;
  if (now_ms - std::max(source.connection->heard_ms(), awaited_ms) < kSourceSilentMs) return;
  const bool deaf = overlap_->copied_bytes() != 0 || !source.asks.empty();
  if (deaf || !overlap_->source_leads()) leave_source();
}

}  // namespace azimuth::shards
