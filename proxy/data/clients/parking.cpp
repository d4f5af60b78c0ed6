#include "proxy/data/clients/parking.h"

#include <algorithm>
#include <utility>

#include "proxy/data/worker.h"

namespace azimuth {

Parking::Parking(Worker& worker) : worker_(worker), timer_(worker.loop(), [this] { on_timer(); }) {}

Client* Parking::find(Ticket ticket) const {
  Client* const client = worker_.client(ticket.client);
  return client != nullptr && client->wait == ticket.wait ? client : nullptr;
}

void Parking::wake(Ticket ticket) {
  if (Client* const client = find(ticket)) resume(*client);
}

void Parking::wake_all(WaitList& list) {
  for (const Ticket ticket : std::exchange(list, {})) wake(ticket);
}

void Parking::resume(Client& client) {
  unpark(client);
  if (client.resuming || client.closing) return;
  client.resuming = true;
  woken_.push_back(client.self);
}

void Parking::run_woken() {
  // The loop uses an index, because a resumed client may wake others and so extend `woken_`.
  for (size_t i = 0; i < woken_.size(); ++i) {
    Client* const client = worker_.client(woken_[i]);
    if (client == nullptr) continue;
    worker_.clients().go_on(*client);
    if (client->extra_ && client->wait == Wait::kNone && !client->resuming) {
      client->extra_->heard.clear();  // no request is waiting to be dispatched again
    }
    worker_.clients().check_memory();
  }
  woken_.clear();
}

void Parking::continue_command(Ticket ticket, const std::function<void()>& step) {
  Client* const client = find(ticket);
  if (client == nullptr) return;
  unpark(*client);
  step();
  if (client->wait != Wait::kNone) return;
  if (client->extra_) std::string().swap(client->extra_->kept);
  if (!client->resuming) finish_command(*client);
}

void Parking::finish_command(Client& client) {
  end_request(client.session);
  resume(client);
}

void Parking::wake_at(uint64_t when_ms, Ticket ticket) {
  call_at(when_ms, [this, ticket] { wake(ticket); });
}

void Parking::call_at(uint64_t when_ms, std::function<void()> on_due) {
  deadlines_.emplace(when_ms, std::move(on_due));
  timer_.start_within(when_ms - std::min(when_ms, worker_.now_ms()));
}

void Parking::on_timer() {
  while (!deadlines_.empty() && deadlines_.begin()->first <= worker_.now_ms()) {
    deadlines_.extract(deadlines_.begin()).mapped()();
  }
  if (!deadlines_.empty()) timer_.start(deadlines_.begin()->first - worker_.now_ms());
}

}  // namespace azimuth
