#include "proxy/shards/tracker.h"

#include <memory>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/command/forwarding.h"
#include "proxy/shards/shards.h"
#include "session/permission.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

constexpr std::string_view kInvalidateHead = ">2\r\n$10\r\ninvalidate\r\n";
constexpr std::string_view kInvalidateAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

// Returns the client's context, or null if the client has gone.
ClientContext* context_at(Worker& worker, ClientRef ref) {
  Client* const client = worker.client(ref);
  return client != nullptr ? &static_cast<Shards*>(worker.shards())->context_of(*client) : nullptr;
}

// Delivers an invalidation to the target of REDIRECT. As in Redis, a RESP2 client gets it only
// while subscribed.
void pass_redirected(ClientContext& to, std::string_view frame) {
  if (to.client.translated) return;
  if (to.client.session.protocol == 3) return to.shards.push_clients().enter(to).add(frame);
  if (!to.subscriber || !to.subscriber->subscribed()) return;
  to.inbox->add("*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n");
  to.inbox->add(frame == kInvalidateAll ? "$-1\r\n" : frame.substr(kInvalidateHead.size()));
}

}  // namespace

// --- commands ----------------------------------------------------------------------------------

std::optional<Step> Tracker::take(const Command& command) {
  if (is(command.row, CommandId::kClientTracking)) return ask_right(command);
  if (!state_.on) return std::nullopt;
  if (is(command.row, CommandId::kClientCaching)) return set_caching(command);
  if (is(command.row, CommandId::kClientTrackinginfo))
    return answer_command(command, tracking_info_reply(state_, context_.client.session.protocol,
                                                       {caching_, broken_}));
  if (!is(command.row, CommandId::kClientGetredir)) return std::nullopt;
  return answer_command(command, ":" + std::to_string(state_.redirect) + "\r\n");
}

Step Tracker::ask_right(const Command& command) {
  Pipeline& pipeline = context_.pipeline;
  if (!alone_or_wait(context_)) return Step::kWait;
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  park(context_.client, Wait::kAnswer);
  Call& call =
      pipeline.make(command.row, Call::kNoSlot, own_request(question_for(command.args).words));
  call.writes = false;
  call.then = [this, words = std::vector<std::string>(command.args.begin(), command.args.end())](
                  const Call&, std::string_view reply) {
    says_yes(views(words), reply) ? find_recipient(words) : context_.pipeline.finish(reply);
  };
  pipeline.send(call);
  return Step::kDone;
}

void Tracker::find_recipient(const std::vector<std::string>& words) {
  const auto request =
      parse_client_tracking(views(words), state_, [](int64_t id) { return id > 0; });
  if (!request) return context_.pipeline.finish(request.error().message);
  verb_ = words[0];
  if (request->redirect == 0) return apply(*request, {});
  Worker& worker = context_.worker;
  // Client ids are unique, so at most one worker writes to `found`.
  const auto found = std::make_shared<Recipient>();
  const auto look = [found, id = request->redirect](Worker& each, const Tell& tell) {
    if (const Client* const client = each.clients().find_by_id(id)) *found = {&each, client->self};
    tell({});
  };
  const auto go_on = [&worker, ref = context_.client.self, found,
                      wanted = *request](const std::string&) {
    ClientContext* const context = context_at(worker, ref);
    if (context == nullptr) return;
    if (found->worker != nullptr) return context->tracker->apply(wanted, *found);
    context->pipeline.finish("-ERR The client ID you want redirect to does not exist\r\n");
  };
  gather_from_workers(worker, look, go_on);
}

// Applies the tracking options `wanted`. If they have changed, the client's connections are
// replaced. The new connections do not track the keys read so far, so the client's whole cache is
// invalidated.
void Tracker::apply(const TrackingState& wanted, Recipient recipient) {
  Pipeline& pipeline = context_.pipeline;
  const TrackingState before = std::exchange(state_, wanted);
  if (state_ == before) return pipeline.finish(kOkReply);
  recipient_ = recipient;
  caching_ = broken_ = false;
  starting_ = true;
  pipeline.connections().close_own();
  pipeline.connections().set_tracker(state_.on ? this : nullptr);
  const auto finish = [this, was_on = before.on] {
    starting_ = false;
    if (was_on) invalidate(kInvalidateAll);
    context_.pipeline.finish(kOkReply);
  };
  if (!state_.bcast) return finish();
  // With BCAST, every key change after the +OK must be reported. So first PING each primary, which
  // opens a tracking connection to it.
  const std::vector<uint16_t> slots = context_.shards.servers().first_slots();
  for (const uint16_t slot : slots) {
    Call& call = pipeline.make(command_row(CommandId::kPing), slot, "*1\r\n$4\r\npinG\r\n");
    call.last = slot == slots.back();
    if (call.last) call.then = [finish](const Call&, std::string_view) { finish(); };
    pipeline.send(call);
  }
}

Step Tracker::set_caching(const Command& command) {
  const Outcome allowed = check_client_caching(command.args, state_);
  if (!allowed) return refuse_command(context_, allowed.error().message);
  caching_ = true;
  return answer_command(command, kOkReply);
}

// If this returns true, CLIENT CACHING NO is sent before the command. A write does not need that,
// because Redis never tracks writes. A CLIENT command must not get it, because the effect would
// carry over to the next command.
bool Tracker::skips(const CommandRow& row) const {
  if (has_flag(row, kWrite) || row.handling == Handling::kClient) return false;
  return caching_ ? state_.optout : state_.optin;
}

void Tracker::end_request(const CommandRow* row) {
  if (!context_.in_multi() && (row == nullptr || row->handling != Handling::kClient))
    caching_ = false;
}

// --- connections -------------------------------------------------------------------------------

bool Tracker::attach(ShardConnection& connection) {
  ShardConnection* feed = nullptr;
  if (state_.redirect != 0 && connection.account().identity->protocol == 2) {
    feed =
        context_.shards.connections().open_feed(connection.account(), connection.server(), *this);
    if (feed == nullptr) return false;
  }
  connection.listener = this;
  Tracked& tracked = tracked_[&connection.server()] = {&connection, feed};
  feed != nullptr ? feed->say(kFeedHello) : turn_on(tracked);
  return true;
}

bool Tracker::holds_calls(const ShardConnection& connection) const {
  return !tracked_.at(&connection.server()).asked;
}

// Sends CLIENT TRACKING ON. OPTIN is emulated by OPTOUT, with CLIENT CACHING NO before each read
// that the client has not opted in. Real OPTIN is unsafe here: ASKING cancels a preceding CLIENT
// CACHING YES, which would leave a cached key untracked.
void Tracker::turn_on(Tracked& tracked) {
  std::vector<std::string_view> words = {verb_, "TRACKING", "ON"};
  if (state_.bcast) words.emplace_back("BCAST");
  if (state_.optin || state_.optout) words.emplace_back("OPTOUT");
  if (state_.noloop) words.emplace_back("NOLOOP");
  if (!state_.prefixes.contains("")) {
    for (const std::string& prefix : state_.prefixes) words.insert(words.end(), {"PREFIX", prefix});
  }
  const std::string id = tracked.feed != nullptr ? std::to_string(tracked.feed->client_id()) : "";
  if (!id.empty()) words.insert(words.end(), {"REDIRECT", id});
  tracked.connection->say(own_request(words));
  tracked.asked = true;
}

void Tracker::on_frame(ShardConnection& connection, std::string_view frame) {
  if (frame.starts_with(kInvalidateHead)) return invalidate(frame);
  Tracked& tracked = tracked_.at(&connection.server());
  if (frame.starts_with('>') || tracked.confirmed) return;
  if (&connection == tracked.feed) return turn_on(tracked);
  tracked.confirmed = true;
  if (frame != kOkReply) {
    context_.inbox->disconnect();
    return connection.close();
  }
  // With BCAST, the client may cache keys that it read on other connections. Changes at this server
  // went unreported until now, so invalidate everything.
  if (state_.bcast && !starting_) invalidate(kInvalidateAll);
}

void Tracker::on_closed(ShardConnection& connection) {
  const Tracked tracked = tracked_.extract(&connection.server()).mapped();
  for (ShardConnection* each : {tracked.connection, tracked.feed}) {
    if (each == nullptr) continue;
    each->listener = nullptr;
    each->close();
  }
  if (tracked.confirmed && !starting_) invalidate(kInvalidateAll);
  if (!connection.refusal().empty()) context_.inbox->disconnect();
}

void Tracker::on_tick() {
  settle();
  if (!state_.bcast) return;
  for (Server* each : context_.shards.push_clients().primaries()) {
    if (!tracked_.contains(each)) context_.pipeline.connections().own(*each);
  }
}

// --- invalidations -----------------------------------------------------------------------------

// Invalidates the whole cache. A server reports each key that migrates away, but not keys that the
// client has cached as missing.
void Tracker::on_slots_moved() {
  if (tracked_.empty()) return;
  invalidate(kInvalidateAll);
  unsettled_ = !context_.pipeline.empty();
  for (auto next = tracked_.begin(); next != tracked_.end();) {
    ShardConnection& connection = *(next++)->second.connection;
    const bool leads = context_.shards.push_clients().primaries().contains(&connection.server());
    if (!leads && connection.outstanding() == 0)
      // Close the connection to a former primary, which as a replica would duplicate invalidations.
      connection.close();
  }
}

bool Tracker::settle() {
  if (context_.pipeline.empty() && std::exchange(unsettled_, false)) invalidate(kInvalidateAll);
  return !unsettled_;
}

void Tracker::invalidate(std::string_view frame) {
  if (!state_.on || broken_) return;
  // The client may re-read the invalidated key on another connection. So keep this node's reads
  // away from replicas that have not caught up with the current time.
  if (state_.bcast || state_.redirect != 0) {
    context_.worker.process().floor.raise_to_time(monotonic_next_ms());
  }
  if (state_.redirect == 0) {
    if (context_.client.session.protocol == 3) context_.inbox->add(frame);
    return;
  }
  const auto report_gone = [from = context_.client.self, id = state_.redirect](Worker& here) {
    ClientContext* const context = context_at(here, from);
    if (context != nullptr && context->tracker) context->tracker->on_recipient_gone(id);
  };
  recipient_.worker->post([&origin = context_.worker, report_gone, to = recipient_.client,
                           text = std::string(frame)](Worker& there) {
    if (ClientContext* const context = context_at(there, to))
      return pass_redirected(*context, text);
    origin.post(report_gone);
  });
}

void Tracker::on_recipient_gone(uint64_t id) {
  if (id != state_.redirect || std::exchange(broken_, true)) return;
  if (context_.client.session.protocol != 3) return;
  context_.inbox->add(">2\r\n$21\r\ntracking-redir-broken\r\n:" + std::to_string(id) + "\r\n");
}

}  // namespace azimuth::shards
