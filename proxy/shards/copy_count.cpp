#include "proxy/shards/copy_count.h"

#include <algorithm>
#include <string>

#include "proxy/redis/client_wait.h"
#include "proxy/shards/shards.h"
#include "session/strict_integer.h"

namespace azimuth::shards {
namespace {

constexpr std::string_view kWrittenShardLost =
    "-UNCERTAIN azimuth: the command ran, but a shard that this connection has written to has lost "
    "its primary since\r\n";

}  // namespace

// Redis is sent WAIT 0, which returns at once, so that it checks the user's right and the timeout.
Step CopyCount::begin(const Command& command) {
  if (!alone_or_wait(context_)) return Step::kWait;
  const std::optional<int64_t> copies = parse_integer(command.args[1]);
  const auto timeout_ms = static_cast<uint64_t>(parse_integer(command.args.back()).value_or(0));
  const Question question{static_cast<size_t>(std::max<int64_t>(copies.value_or(0), 0)),
                          timeout_ms != 0 ? command.worker.now_ms() + timeout_ms : UINT64_MAX};
  park(context_.client, Wait::kBlocked);
  command.worker.record_command(&command.row, CommandRoute::kLocal);
  std::vector<std::string_view> words(command.args.begin(), command.args.end());
  if (copies) words[1] = "0";
  const bool as_it_is = written_.empty() && is_wait_probe(command.args);
  Call& call = context_.pipeline.make(command.row, Call::kNoSlot, encode_request(words));
  call.writes = false;
  call.then = [this, question, as_it_is](const Call& last, std::string_view reply) {
    if (as_it_is || reply.starts_with('-')) return context_.pipeline.finish(reply);
    if (is(*last.row, CommandId::kWaitaof)) return context_.pipeline.finish(kOnNoDiskReply);
    question_ = question;
    check();
  };
  context_.pipeline.send(call);
  return Step::kDone;
}

bool CopyCount::may_have_lost_a_write(const Server& server) const {
  return written(server) == Written::kUnconfirmed &&
         context_.pipeline.account().lost_since(server, unconfirmed_ns_);
}

// A server with an unconfirmed write counts even without slots: it may be receiving its first one,
// or have been replaced. Without a write, the home server counts.
std::vector<Server*> CopyCount::primaries() const {
  Servers& servers = context_.shards.servers();
  std::vector<Server*> found;
  for (auto& [id, server] : servers.all()) {
    const Written state = written(server);
    if (state == Written::kUnconfirmed || (state == Written::kConfirmed && server.has_slots)) {
      found.push_back(&server);
    }
  }
  if (found.empty()) found.push_back(servers.owner(Call::kNoSlot));
  return found;
}

void CopyCount::settle(Written state) {
  std::replace(written_.begin(), written_.end(), Written::kUnconfirmed, state);
  unconfirmed_ns_ = 0;
}

void CopyCount::check() {
  if (!question_) return;
  Shards& shards = context_.shards;
  const Question question = *question_;
  size_t fewest = SIZE_MAX;
  bool denied = false, lost = false;
  for (Server* each : primaries()) {
    Copies& copies = shards.copies().of(context_.pipeline.account(), *each);
    copies.reach_all_replicas();
    const size_t count = copies.count(last_write_ns_);
    if (count < question.copies) copies.await(last_write_ns_, context_.client.self);
    fewest = std::min(fewest, count);
    denied = denied || copies.denied();
    lost = lost || may_have_lost_a_write(*each);
  }
  const uint64_t now_ms = shards.worker().now_ms();
  if (!lost && !denied && fewest < question.copies && now_ms < question.deadline_ms) {
    if (question.deadline_ms - now_ms > kAlarmAheadMs) return;  // the next tick comes first
    return shards.wake_at(question.deadline_ms, context_.client,
                          [](ClientContext& context) { context.copy_count.check(); });
  }
  question_.reset();
  if (lost || fewest != 0) settle(lost ? Written::kNothing : Written::kConfirmed);
  context_.pipeline.finish(lost ? std::string(kWrittenShardLost)
                                : ":" + std::to_string(fewest) + "\r\n");
}

}  // namespace azimuth::shards
