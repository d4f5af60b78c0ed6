#include "proxy/data/loss.h"

#include <utility>

#include "proxy/data/refusals.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// Each 100 ms. Ten thousand clients that come back at once wait for five seconds each time, and
// take less than a quarter of a core; a few hardly wait.
constexpr size_t kDisconnectedPerTickMax = 200;

constexpr uint64_t kAwayMsMin = 50;

bool means_loss(Canned canned) {
  return canned == Canned::kUncertain || canned == Canned::kNotSent ||
         canned == Canned::kClusterDown || canned == Canned::kAbandoned;
}

bool asks_azimuth(uint16_t command) {
  return command == static_cast<uint16_t>(CommandId::kAzimuth);
}

}  // namespace

void disown_requests(Client& client) {
  ++client.self.generation;  // replies that still come find no client
  client.resuming = false;
  client.refused.reset();
  client.stream.reset();
  if (client.inflight != 0 && client.upstream != nullptr) client.upstream->pause_reading(false);
  client.upstream = nullptr;
  client.inflight = client.ending = 0;
  if (client.dedicated != nullptr) std::exchange(client.dedicated, nullptr)->close();
}

bool Losses::hears_errors(const Client& client) const {
  const Session& session = client.session;
  return session.errors_set ? session.errors_on_loss
                            : worker_.settings().listen[client.listener].on_loss == OnLoss::kError;
}

bool Losses::tells(const Client& client, uint16_t command, bool blocks) const {
  return !blocks && (asks_azimuth(command) || hears_errors(client));
}

bool Losses::ends(const Upstream& upstream, const Entry& entry, Canned canned) {
  Client* const client = worker_.client(entry.client);
  // (That the primary's node has no connection left is a limit, as Redis's `maxclients`: an error.)
  const bool limited = canned == Canned::kClusterDown && upstream.connector().over_limit();
  if (client == nullptr || !means_loss(canned) || limited ||
      tells(*client, entry.command, entry.topic == Topic::kBlocking)) {
    return false;
  }
  canned == Canned::kClusterDown ? end_later(*client) : end(*client);
  return true;
}

bool Losses::ends_unknown(Client& client, uint16_t command, bool blocks) {
  if (tells(client, command, blocks)) return false;
  end_later(client);
  return true;
}

void Losses::end(Client& client) {
  worker_.metrics().count_cut(CutReason::kUpstream);
  disown_requests(client);
  client.wait = Wait::kNone;
  worker_.clients().close_when_flushed(client);
}

void Losses::end_later(Client& client) {
  worker_.metrics().count_cut(CutReason::kUpstream);
  disown_requests(client);
  client.wait = Wait::kAnswer;  // that nobody gives: it is not read any more
  leaving_.push_back(client.self);
}

void Losses::drop_gone(uint64_t away_ms) {
  // (One that has only finished sending looks the same, and a connection to Redis that is lost may
  // stand again at once.)
  if (away_ms < kAwayMsMin) return;
  worker_.clients().for_each([this](Client& each) {
    if (each.hung_up) worker_.clients().cut(each, CutReason::kClosed);
  });
}

void Losses::on_tick() {
  // Clients that come back at once are no burden once Redis is there: then nobody is kept waiting.
  const auto away_ms = static_cast<uint64_t>(worker_.metrics().upstream_away_ms.get());
  drop_gone(away_ms);
  size_t most = away_ms != 0 ? kDisconnectedPerTickMax : leaving_.size();
  for (; most != 0 && !leaving_.empty(); --most) {
    Client* const client = worker_.client(leaving_.front());
    leaving_.pop_front();
    if (client == nullptr) continue;
    client->wait = Wait::kNone;
    worker_.clients().close_when_flushed(*client);
  }
}

}  // namespace azimuth
