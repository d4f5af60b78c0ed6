#include "proxy/shards/client_connections.h"

#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {

size_t bytes_of(const Fieldsets& fieldsets) {
  size_t bytes = 0;
  for (const auto& [name, request] : fieldsets)
    bytes += sizeof(Call) + name.size() + request.size();
  return bytes;
}

void ClientConnections::follow_login() {
  Identity& identity = *client_.identity;
  if (account_ == Account::of(identity)) return;
  close_own();
  account_ = identity.account;
}

ShardConnection* ClientConnections::for_call(const Call& call) {
  if (call.via == Via::kOwn || (alone_ && call.via == Via::kShared)) return own(*call.server);
  Account& account = call.via == Via::kQuestions ? Account::own(shards_.worker()) : *account_;
  return shards_.connections().shared(account, *call.server, call.via);
}

void ClientConnections::on_drained() {
  if (apart_ && client_.translated) [[unlikely]] {
    close_own();
    alone_ = apart_ = false;
  }
  for (; !keeps_ && !apart_ && tracker_ == nullptr && !own_.empty(); own_.pop_back()) {
    shards_.connections().take_back(*own_.back());
  }
}

// Redis would still give an element to a closed connection within the same turn of its loop. So
// CLIENT UNBLOCK goes in front of this worker's next writes.
void ClientConnections::unblock() {
  for (const ShardConnection* each : own_) {
    ShardConnection* const shared =
        account_->at(each->server()).shared[static_cast<size_t>(Via::kShared)];
    if (each->ready() && shared != nullptr) shared->say(each->unblock_request());
  }
}

ShardConnection* ClientConnections::own(Server& server) {
  for (ShardConnection* each : own_) {
    if (&each->server() == &server) return each;
  }
  ShardConnection* const connection = shards_.connections().lend(*account_, server, *this);
  if (connection == nullptr) return nullptr;
  own_.push_back(connection);
  for (const auto& [name, request] : fieldsets_) connection->say(request);
  if (tracker_ == nullptr || tracker_->attach(*connection)) return connection;
  connection->close();
  return nullptr;
}

void ClientConnections::close_own() {
  while (!own_.empty()) own_.back()->close();
}

void ClientConnections::on_closed(ShardConnection& connection) {
  std::erase(own_, &connection);
  ++lost_;
}

void ClientConnections::go_alone() {
  if (!std::exchange(alone_, true)) shards_.servers().note_new_route();
}

void ClientConnections::set_fieldsets(const Fieldsets& fieldsets, const Server& informed) {
  if (fieldsets == fieldsets_) return;
  fieldsets_ = fieldsets;
  fieldset_bytes_ = bytes_of(fieldsets);
  for (ShardConnection* each : std::vector(own_)) {
    if (&each->server() != &informed) each->close();
  }
}

}  // namespace azimuth::shards
