// A listener's login: given to its clients, and kept fresh on their connections to Redis.
#include "proxy/data/listener_logins.h"

#include <algorithm>
#include <array>

#include "proxy/data/worker.h"

namespace azimuth {

ListenerLogins::ListenerLogins(Worker& worker) : worker_(worker) {
  for (size_t i = 0; i < worker.settings().listen.size(); ++i) {
    if (!worker.settings().listen[i].logs_in()) continue;
    logins_.try_emplace(i, [&worker, i](uint32_t number, const std::string& refusal) {
      worker.process().on_secret_judged(i, number, refusal);
    });
  }
}

bool ListenerLogins::enter(Client& client) {
  const auto found = logins_.find(client.listener);
  if (found == logins_.end()) return false;
  const std::string& name = worker_.settings().listen[client.listener].username;
  const std::string_view user = name.empty() ? std::string_view("default") : name;
  Pool& pool = worker_.backend().pool();
  client.session.authenticated = true;
  pool.adopt(client, pool.identity(true, user, {}, 2, 0, &found->second));
  return true;
}

void ListenerLogins::set_secret(size_t listener, const ListenerSecret& secret) {
  logins_.at(listener).set_secret(secret);
}

void ListenerLogins::on_tick(uint64_t now_ms) {
  if (logins_.empty()) return;
  for (auto& [listener, login] : logins_) {
    login.set_age_max(worker_.settings().listen[listener].connection_age_ms_max);
  }
  worker_.backend().pool().for_each([now_ms](Upstream& each) { each.tend_login(now_ms); });
}

// --- connections -------------------------------------------------------------------------------

void Upstream::tend_login(uint64_t now_ms) {
  const ListenerLogin* const login = listener_login();
  if (login == nullptr) return;
  if (connector_.idle() && login_.refused && login->may_connect(login_, now_ms)) {
    login_.refused = false;
    connector_.retry_at(now_ms);
  }
  if (!ready() || hand_over_.held() || role_ == Role::kAuth) return;
  // A read at a replica can be sent again, so that connection may stay until the service ends it.
  if (is_old()) {
    if (traits_.shares_primary() && !retired_) retire();
    const auto& idle = identity_->idle;
    if (queue_.empty() && std::find(idle.begin(), idle.end(), this) != idle.end()) return close();
  }
  if (login->is_due(login_, now_ms)) renew_login();
}

void Upstream::renew_login() {
  const std::array<std::string_view, 2> hello = {"HELLO", protocol_ == 3 ? "3" : "2"};
  send(own_entry(Topic::kLogin, worker_.now_us()), {},
       listener_login()->renew(login_, identity_->user, worker_.now_ms()));
  send(own_entry(Topic::kNone, worker_.now_us()), {}, own_request(hello));
}

// AUTH must not undo the owner's own login, nor come between commands that belong together.
void DedicatedUpstream::renew_login() {
  Client* const client = owner();
  if (client == nullptr) return Upstream::renew_login();
  const bool may_change_user =
      client->wait == Wait::kAnswer || (client->keep_dedicated && client->owed.any());
  const bool other_user = client->identity->listener_login != listener_login() || client->nameless;
  const bool midway = client->session.in_multi || client->ending != 0 || client->refused ||
                      client->stream ||
                      client->last_command == static_cast<uint16_t>(CommandId::kClientCaching);
  if (may_change_user || other_user || midway || opaque_ || distrusted() || parked()) return;
  if (!subscribed_ || protocol_ == 3) return Upstream::renew_login();
  // A RESP2 subscriber may not send AUTH. Redis runs what comes in one packet in one go, so no
  // message falls between these three.
  if (client->owed.any() || !client->extra().subscriptions.complete()) return;
  repeat_subscriptions(*client, false);
  Upstream::renew_login();
  repeat_subscriptions(*client, true);
}

}  // namespace azimuth
