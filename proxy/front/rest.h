// The front for clients that speak the Upstash REST protocol (examples/manual/applications.md). It
// keeps a RestConnection for each client that is in use; an idle one costs no more than a RESP
// client. Owned by one worker.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/data/front.h"
#include "proxy/front/rest_connection.h"

namespace azimuth {

class RestFront final : public Front {
 public:
  explicit RestFront(Worker& worker) : shared_{worker} {}

  void on_readable(Client& client) override;
  void on_resume(Client& client) override;
  void on_tick() override;
  std::string full_reply() const override;

  bool translates() const override { return true; }
  void on_reply(Client& client, std::string_view bytes) override;
  bool offers(const Client& client, const CommandRow* row,
              std::span<const std::string_view> args) const override;
  size_t bytes_held(const Client& client) const override;
  void on_cut(Client& client, CutReason reason) override;
  void on_closed(Client& client) override;

 private:
  RestConnection* find(const Client& client) const {
    const size_t index = client.self.index;
    return index < connections_.size() ? connections_[index].get() : nullptr;
  }

  RestShared shared_;
  std::vector<std::unique_ptr<RestConnection>> connections_;  // by ClientRef::index
};

}  // namespace azimuth
