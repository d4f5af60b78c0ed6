#include "proxy/data/clients/login_rule.h"

#include "proxy/data/recovery/loss.h"
#include "proxy/data/replicas/judge.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kAskEveryMs = 800;  // renews the answer before kAnswerMsMax expires it
// A member's worker asks less often once no client has connected for kQuietAfterMs. The next one
// then waits for a connection to a Redis next door.
constexpr uint64_t kQuietAfterMs = 2000, kAskQuietlyEveryMs = 5000;
constexpr uint64_t kReplicaAgainMs = 100;

}  // namespace

LoginRule::LoginRule(Backend& backend) : worker_(backend.worker()), backend_(backend) {
  for (size_t i = 0; i < worker_.settings().listen.size(); ++i) {
    if (!worker_.settings().listen[i].logs_in()) continue;
    listeners_.try_emplace(i, [this, i](uint32_t number, const std::string& refusal) {
      worker_.process().on_secret_judged(i, number, refusal);
    });
  }
}

void LoginRule::start() {
  ask();
  backend_.pool().login_judge().connect();
}

Upstream& LoginRule::asker() {
  Pool& pool = backend_.pool();
  return pool.shared(pool.default_identity(), Role::kAuth);
}

std::string LoginRule::why_not_known() {
  return canned_text(Canned::kClusterDown, backend_.topology(), asker().connector(), false);
}

std::optional<bool> LoginRule::open() const {
  return answer_.valid(worker_.now_ms(), changes()) ? std::optional(open_) : std::nullopt;
}

std::optional<bool> LoginRule::lets(Client& client) {
  if (client.session.authenticated) return true;
  const std::optional<bool> now = open();
  if (now && client.undecided) {
    client.undecided = false;
    client.session.authenticated = *now;
    backend_.floors().enter_scope(client);
  }
  return now;
}

void LoginRule::begin(Client& client) {
  const auto login = listeners_.find(client.listener);
  client.session.authenticated = login != listeners_.end();
  if (client.session.authenticated) {
    const std::string& name = worker_.settings().listen[client.listener].username;
    const std::string_view user = name.empty() ? std::string_view("default") : name;
    Pool& pool = backend_.pool();
    return pool.adopt(client, pool.identity(true, user, {}, 2, 0, &login->second));
  }
  client.undecided = true;
  arrived_ms_ = worker_.now_ms();
  awaits(client);
}

bool LoginRule::awaits(Client& client) {
  if (lets(client)) return false;
  if (!ask_replica_now()) {
    ask();
    if (given_up_) return false;
  }
  waiting_.push_back(park(client, Wait::kLoginRule));
  return true;
}

bool LoginRule::ask_replica_now() {
  if (worker_.now_ms() < replica_again_ms_) return false;
  ReplicaLoginUpstream* const judge =
      ReplicaLoginUpstream::find(backend_, backend_.pool().default_identity(), Role::kReplicaAuth);
  if (judge == nullptr) return false;
  if (!judge->connector().opening()) judge->reconnect();
  return judge->connector().opening();
}

void LoginRule::heard_replica(bool open, uint64_t changes) {
  adopt(open, changes);
  tell_known();  // if users have changed since, they ask again
}

void LoginRule::on_replica_lost() {
  replica_again_ms_ = worker_.now_ms() + kReplicaAgainMs;
  tell_known();  // they ask the primary
}

// Asking means reconnecting as the default user. The connection rests between questions.
void LoginRule::ask() {
  if (std::exchange(asking_, true)) return;
  asked_ms_ = worker_.now_ms();
  asker().reconnect();
}

void LoginRule::heard(bool open) {
  asking_ = false;
  on_back();
  backend_.judge().on_primary_heard();
  adopt(open, changes_at_question_);
}

void LoginRule::adopt(bool open, uint64_t changes) {
  const bool first = answer_.at_ms == 0;
  const bool changed = std::exchange(open_, open) != open;
  answer_ = {worker_.now_ms(), changes};
  if (!first && !changed) return;
  worker_.clients().for_each([&](Client& each) {
    if (each.identity->logged_in) return;
    // As in Redis, admitted clients stay logged in, unless the connection to Redis was lost.
    if (first && !open) each.session.authenticated = false;
    if (changed) backend_.floors().enter_scope(each);
  });
}

std::string LoginRule::why_shut() {
  const std::lock_guard<std::mutex> lock(why_mutex_);
  return why_shut_;
}

void LoginRule::set_why_shut(std::string why) {
  const std::lock_guard<std::mutex> lock(why_mutex_);
  why_shut_ = std::move(why);
}

void LoginRule::give_up() {
  given_up_ = true;
  const std::string& said = asker().connector().refusal();
  if (!said.empty()) set_why_shut(std::string(error_text(said)));
  tell_known();
}

void LoginRule::tell_known() {
  for (const Ticket ticket : std::exchange(waiting_, {})) {
    if (Client* const client = worker_.parking().find(ticket)) lets(*client);
    worker_.parking().wake(ticket);
  }
}

void LoginRule::on_answered() {
  if (std::exchange(asking_, false)) return give_up();  // the reply was neither yes nor no
  if (waiting_.empty()) return;
  // Users or settings have changed since the question: ask again.
  if (!open() && !given_up_) return ask();
  tell_known();
}

void LoginRule::tend_listeners(uint64_t now_ms) {
  if (listeners_.empty()) return;
  for (auto& [listener, login] : listeners_) {
    login.set_age_max(worker_.settings().listen[listener].connection_age_ms_max);
  }
  backend_.pool().for_each([now_ms](Upstream& each) { each.tend_login(now_ms); });
}

void LoginRule::on_tick(uint64_t now_ms) {
  if (worker_.draining()) return;
  // A sidecar asks only when a client arrives. But after a long outage it reports not ready and may
  // get no new clients, so then it probes by itself. In a region that is cut off, its questions
  // show whether the primary can still judge.
  const auto away_ms = static_cast<uint64_t>(worker_.metrics().upstream_away_ms.get());
  const bool probes = given_up_ || backend_.topology().region_cut_off;
  const bool quiet = worker_.process().link && !probes && now_ms - arrived_ms_ > kQuietAfterMs;
  const bool again = now_ms - asked_ms_ >= (quiet ? kAskQuietlyEveryMs : kAskEveryMs);
  const bool due = backend_.sparing()
                       ? away_ms > worker_.settings().hold.timeout_ms || (probes && again)
                       : answer_.at_ms == 0 || again;
  // Asking reconnects. On a long line a client's question there would never get its answer.
  const bool in_use = due && backend_.target().kind == TargetKind::kFar &&
                      asker().outstanding() != 0 && !asker().is_stuck(kStuckMsMax);
  if (due && !in_use) ask();
  // Replace a login connection that has stopped answering.
  backend_.pool().for_each([](Upstream& each) {
    if (each.identity() == nullptr && each.is_stuck(kStuckMsMax)) each.reconnect();
  });
}

}  // namespace azimuth
