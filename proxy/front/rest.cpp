// The front for clients that speak the Upstash REST protocol (examples/manual/applications.md). It
// keeps a RestConnection for each client that is in use; an idle one costs no more than a RESP
// client. Owned by one worker.
#include <vector>

#include "proxy/front/fronts.h"
#include "proxy/front/rest_connection.h"

namespace azimuth {
namespace {

class RestFront final : public Front {
 public:
  explicit RestFront(Worker& worker) : shared_{worker} {}

  void on_readable(Client& client) override {
    if (client.self.index >= connections_.size()) connections_.resize(client.self.index + 1);
    std::unique_ptr<RestConnection>& connection = connections_[client.self.index];
    if (!connection) connection = std::make_unique<RestConnection>(shared_, client);
    connection->on_readable();
  }

  void on_resume(Client& client) override {
    if (RestConnection* const connection = find(client)) connection->on_resume();
  }

  void on_tick() override {
    shared_.bearers.on_tick();
    shared_.out.reset();
    for (std::unique_ptr<RestConnection>& each : connections_) {
      if (each) each->idle() ? each.reset() : each->on_tick();
    }
  }

  std::string full_reply() const override {
    rest::Bytes body, response;
    rest::write_error(body, "ERR max number of clients reached");
    const rest::ResponseHead head{
        .status = 503, .length = body.size(), .close = true, .date = std::time(nullptr)};
    rest::write_head(response, head, {}, {});
    return std::string((response << body.view()).view());
  }

  bool translates() const override { return true; }
  void on_reply(Client& client, std::string_view bytes) override {
    if (RestConnection* const connection = find(client)) connection->on_reply(bytes);
  }

  bool offers(const Client& client, const CommandRow* row, Args args) const override {
    const RestConnection* const connection = find(client);
    return (connection != nullptr && connection->sends_own_command()) ||
           rest::is_offered(row, args);
  }

  size_t bytes_held(const Client& client) const override {
    const RestConnection* const connection = find(client);
    return connection != nullptr ? connection->bytes_held() : 0;
  }

  void on_cut(Client& client, CutReason reason) override {
    if (RestConnection* const connection = find(client)) connection->on_cut(reason);
  }

  void on_closed(Client& client) override {
    if (find(client) != nullptr) connections_[client.self.index].reset();
  }

 private:
  RestConnection* find(const Client& client) const {
    const size_t index = client.self.index;
    return index < connections_.size() ? connections_[index].get() : nullptr;
  }

  RestShared shared_;
  std::vector<std::unique_ptr<RestConnection>> connections_;  // by ClientRef::index
};

}  // namespace

std::unique_ptr<Front> make_rest_front(Worker& worker) {
  return std::make_unique<RestFront>(worker);
}

}  // namespace azimuth
