#include "proxy/shards/subscriber.h"

#include <iterator>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/command/handlers.h"
#include "proxy/shards/shards.h"
#include "session/reply_writer.h"

namespace azimuth::shards {
namespace {

// Limits one command's subscriptions, since each takes about a kilobyte until it is confirmed.
constexpr size_t kSubscribedAtOnceMax = 100'000;

Interest::Kind kind_of_command(const CommandRow& row) {
  using enum CommandId;
  if (is_any(row, kPsubscribe, kPunsubscribe)) return Interest::Kind::kPattern;
  if (is_any(row, kSsubscribe, kSunsubscribe)) return Interest::Kind::kShard;
  return is(row, kMonitor) ? Interest::Kind::kMonitor : Interest::Kind::kChannel;
}

bool changes_subscriptions(const CommandRow& row) {
  return is_handled_as(row, Handling::kSubscribe, Handling::kUnsubscribe);
}

Monitors::Shown show_to_client(Worker& worker, Client& client, std::string_view lines) {
  const ClientContext* const context = static_cast<Shards*>(worker.shards())->find(client);
  if (context == nullptr || !context->subscriber || !context->subscriber->monitors())
    return Monitors::Shown::kEnded;
  if (!lines.empty()) context->subscriber->on_message({Interest::Kind::kMonitor, {}}, lines);
  return Monitors::Shown::kYes;
}

}  // namespace

bool Subscriber::serves(const CommandRow& row) {
  return changes_subscriptions(row) || row.handling == Handling::kMonitor;
}

Step Subscriber::take(const Command& command) {
  if (!alone_or_wait(context_)) return Step::kWait;
  const Interest::Kind kind = kind_of_command(command.row);
  const bool subscribes = command.row.handling != Handling::kUnsubscribe;
  std::vector<Interest> interests;
  for (const std::string_view name : command.args.subspan(1)) {
    interests.push_back({kind, std::string(name)});
  }
  if (kind == Interest::Kind::kMonitor) interests.push_back({kind, {}});
  if (interests.empty()) {
    const auto first = confirmed_.lower_bound({kind, {}});
    interests.assign(first, std::next(first, count(kind)));
  }
  if (subscribes && feeds_.requests_for(interests) > kSubscribedAtOnceMax) {
    return refuse_command(
        context_, "-ERR azimuth: one command may make " + std::to_string(kSubscribedAtOnceMax) +
                      " subscriptions at most; keyspace events take one for each shard\r\n");
  }
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  park(context_.client, Wait::kAnswer);
  pending_ = {kind, subscribes, std::move(interests), {}};
  // A subscription may wait for a dead shard, which must delay no other connection.
  if (command.row.handling == Handling::kSubscribe && !context_.shards.lost().any_lately())
    pending_.number = command.worker.backend().subscriptions().add(context_.client);
  subscribes ? feeds_.add(pending_.interests, command.args[0]) : feeds_.remove(pending_.interests);
  return Step::kDone;
}

std::optional<Step> Subscriber::intercept(const Command& command) {
  const CommandRow& row = command.row;
  if (monitors() && (row.flags & (kReadonly | kWrite | kMayReplicate)) != 0) {
    constexpr std::string_view kReply = "-ERR Replica can't interact with the keyspace\r\n";
    return context_.in_multi() ? context_.transaction->reject(&row, command.request)
                               : refuse_command(context_, kReply);
  }
  if (!subscribed() || context_.client.session.protocol != 2 || changes_subscriptions(row) ||
      row.handling == Handling::kAzimuth) {
    return std::nullopt;
  }
  if (row.handling != Handling::kPing) {
    return refuse_command(context_, "-ERR Can't execute '" + std::string(row.name) +
                                        "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                                        "RESET are allowed in this context\r\n");
  }
  if (command.args.size() > 2) return refuse_command(context_, wrong_arity(row));
  const std::string_view message = command.args.size() == 2 ? command.args[1] : "";
  return answer_command(command, "*2\r\n$4\r\npong\r\n" + bulk_reply(message));
}

void Subscriber::on_message(const Interest& interest, std::string_view frame) {
  const bool as_array = frame.starts_with('>') && context_.client.session.protocol == 2;
  const std::string_view type = as_array ? "*" : frame.substr(0, 1);
  // The message may announce a write at any shard, so later reads must avoid replicas that have not
  // caught up with the current time.
  if (interest.kind != Interest::Kind::kMonitor)
    context_.worker.process().floor.raise_to_time(monotonic_next_ms());
  if (confirmed_.contains(interest)) {
    context_.inbox->add(type);
    context_.inbox->add(frame.substr(1));
  } else if (feeds_.wants(interest)) {
    pending_.early.append(type).append(frame.substr(1));
  }
}

void Subscriber::on_changed(std::string_view error) {
  Inbox& inbox = *context_.inbox;
  if (error.empty()) {
    // Messages from before the confirmation never come, so later reads must show their data.
    if (pending_.subscribes && pending_.kind != Interest::Kind::kMonitor)
      context_.worker.process().floor.raise_to_time(monotonic_next_ms());
    if (pending_.interests.empty()) inbox.add(confirmation(nullptr));
    for (const Interest& each : pending_.interests) {
      record(each);
      inbox.add(confirmation(&each));
    }
    inbox.add(pending_.early);
    if (pending_.kind == Interest::Kind::kMonitor)
      context_.worker.monitors().add(context_.client, show_to_client);
  } else if (reply_wanted(context_.client.session)) {
    context_.worker.audit().on_error(context_.client, context_.client.last_command, error);
    inbox.add(error);
  }
  release_session();
  // std::exchange frees the buffers, which a plain assignment would keep.
  std::exchange(pending_, {});
  inbox.deliver();
  context_.worker.parking().finish_command(context_.client);
}

void Subscriber::close() {
  release_session();
  feeds_.close();
}

void Subscriber::release_session() {
  context_.worker.backend().subscriptions().pass(pending_.number,
                                                 PendingSubscriptions::Step::kConfirmed);
}

// Records a confirmed subscribe or unsubscribe. A subscription's memory counts twice, because Feeds
// also stores the channel's name.
void Subscriber::record(const Interest& interest) {
  int& count = counts_[static_cast<size_t>(interest.kind)];
  if (pending_.subscribes && confirmed_.insert(interest).second) {
    ++count;
    bytes_ += 2 * interest.cost();
  } else if (!pending_.subscribes && confirmed_.erase(interest) != 0) {
    --count;
    bytes_ -= 2 * interest.cost();
  }
}

// Returns the confirmation of the pending command for one channel or pattern. `interest` is null if
// there was nothing to unsubscribe from.
std::string Subscriber::confirmation(const Interest* interest) const {
  using Kind = Interest::Kind;
  if (pending_.kind == Kind::kMonitor) return std::string(kOkReply);
  const int protocol = context_.client.session.protocol;
  std::string out = protocol == 3 ? ">3\r\n" : "*3\r\n";
  append_bulk(out, verb_of(pending_.kind, pending_.subscribes));
  interest != nullptr ? append_bulk(out, interest->name) : append_null(out, protocol);
  append_integer(out, pending_.kind == Kind::kShard
                          ? count(Kind::kShard)
                          : count(Kind::kChannel) + count(Kind::kPattern));
  return out;
}

}  // namespace azimuth::shards
