// Collects the replies that one client gets in a turn, so that they leave in one write and without
// an allocation. All pipelines of a worker use it in turn. Owned by that worker.
#pragma once

#include <cstddef>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/data/clients.h"
#include "proxy/shards/call.h"

namespace azimuth::shards {

class Output {
 public:
  explicit Output(Clients& clients) : clients_(clients) {}

  // flush() must follow before anything else is given to any client. Both may cut the client.
  void add(Client& client, std::string_view reply) {
    if (used_ + reply.size() > kBlockBytes) flush();
    if (reply.size() > kBlockBytes) return clients_.reply(client, reply);
    if (!block_.unique()) block_ = BlockRef(Block::make(kBlockBytes));
    std::memcpy(block_->data() + used_, reply.data(), reply.size());
    used_ += reply.size();
    client_ = &client;
  }
  void flush() {
    if (used_ != 0) clients_.deliver(*client_, block_, {block_->data(), std::exchange(used_, 0)});
    clients_.flush();
  }

  // The reply of a split command, whose calls run from `first` to `last`. Valid until the next one.
  std::string_view join(const Call& first, const Call& last) {
    parts_.clear();
    for (const Call* each = &first; each != &last; each = each->next)
      parts_.emplace_back(each->reply);
    parts_.emplace_back(last.reply);
    joined_.clear();
    last.join(parts_, joined_);
    return joined_;
  }
  // Frees what a large join has left.
  void trim() {
    std::string().swap(joined_);
    std::vector<std::string_view>().swap(parts_);
  }

 private:
  static constexpr size_t kBlockBytes = 64 * kKiB;

  Clients& clients_;
  Client* client_ = nullptr;
  BlockRef block_;
  size_t used_ = 0;
  std::vector<std::string_view> parts_;
  std::string joined_;
};

}  // namespace azimuth::shards
