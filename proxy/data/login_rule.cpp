#include "proxy/data/login_rule.h"

#include <utility>

#include "proxy/data/canned.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kAskEveryMs = 800;  // so that there is always one that counts

}  // namespace

LoginRule::LoginRule(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

void LoginRule::start() {
  ask();
  backend_.pool().login_judge().connect();
}

LoginUpstream& LoginRule::asker() {
  Pool& pool = backend_.pool();
  return static_cast<LoginUpstream&>(pool.shared(pool.default_identity(), Role::kAuth));
}

std::string LoginRule::why_not_known() {
  return canned_text(Canned::kClusterDown, backend_.topology(), asker().connector());
}

std::optional<bool> LoginRule::open() const {
  const bool counts = heard_ms_ != 0 && worker_.now_ms() - heard_ms_ <= kAnswerMsMax &&
                      heard_changes_ == changes_.load(std::memory_order_relaxed);
  return counts ? std::optional(open_) : std::nullopt;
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
  client.session.authenticated = false;
  client.undecided = true;
  awaits(client);
}

bool LoginRule::awaits(Client& client) {
  if (lets(client)) return false;
  ask();
  if (given_up_) return false;
  client.wait = Wait::kAnswer;
  waiting_.push_back(client.self);
  return true;
}

// The connection that asks speaks for the default user, and rests in between.
void LoginRule::ask() {
  if (std::exchange(asking_, true)) return;
  asked_ms_ = worker_.now_ms();
  asker().reconnect();
}

void LoginRule::heard(bool open) {
  const bool first = heard_ms_ == 0;
  const bool changed = std::exchange(open_, open) != open;
  heard_ms_ = worker_.now_ms();
  heard_changes_ = asked_changes_;
  asking_ = false;
  on_back();
  if (!first && !changed) return;
  worker_.clients().for_each([&](Client& each) {
    if (each.identity->logged_in) return;
    // Redis keeps those who are in, and so do we; but not over the loss of a connection.
    if (first && !open) each.session.authenticated = false;
    if (changed) backend_.floors().enter_scope(each);
  });
}

std::string LoginRule::why_shut() {
  const std::lock_guard<std::mutex> lock(why_mutex_);
  return why_;
}

void LoginRule::tell_why(std::string why) {
  const std::lock_guard<std::mutex> lock(why_mutex_);
  why_ = std::move(why);
}

void LoginRule::give_up() {
  given_up_ = true;
  const std::string& said = asker().connector().refusal();
  if (!said.empty()) tell_why(std::string(error_text(said)));
  tell_known();
}

void LoginRule::tell_known() {
  for (const ClientRef& ref : std::exchange(waiting_, {})) {
    Client* const client = worker_.client(ref);
    if (client == nullptr) continue;
    lets(*client);
    worker_.clients().resume(*client);
  }
}

void LoginRule::on_answered() {
  if (std::exchange(asking_, false)) return give_up();  // Redis has answered, and nobody knows what
  if (waiting_.empty()) return;
  // Something has changed since it was asked: once more.
  if (!open() && !given_up_) return ask();
  tell_known();
}

void LoginRule::on_tick(uint64_t now_ms) {
  if (worker_.draining()) return;
  // A sidecar asks when somebody comes. But if its clients have found no way for so long, it is not
  // ready, and new ones may be kept from it: then it looks by itself when there is one again.
  const auto away_ms = static_cast<uint64_t>(worker_.metrics().upstream_away_ms.get());
  const bool again = now_ms - asked_ms_ >= kAskEveryMs;
  const bool due = backend_.sparing()
                       ? away_ms > worker_.settings().hold.timeout_ms || (given_up_ && again)
                       : heard_ms_ == 0 || again;
  if (due) ask();
  // One that answers no more is no use.
  LoginUpstream& judge = backend_.pool().login_judge();
  if (judge.front_age_us() > kStuckMsMax * 1000) judge.reconnect();
}

}  // namespace azimuth
