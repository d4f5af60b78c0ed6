#include "proxy/group/network/seeds.h"

#include <optional>
#include <set>
#include <utility>

#include "conf/text.h"
#include "proxy/base/log.h"
#include "proxy/net/host_addresses.h"
#include "proxy/peer/datagram_socket.h"

namespace azimuth {
namespace {

constexpr Duration kLookupPoll = milliseconds(20);
constexpr Duration kAgainAlone = seconds(2);
constexpr Duration kAskAgain = seconds(60);

}  // namespace

Seeds::Seeds(const std::vector<Endpoint>& endpoints, std::string own) : own_(std::move(own)) {
  for (const Endpoint& endpoint : endpoints) {
    if (const auto address = numeric_address(endpoint)) {
      seeds_.push_back({endpoint, {datagram_address_text(address->get())}});
    } else {
      names_.push_back(seeds_.size());
      seeds_.push_back({endpoint});
      next_ = Instant{};
    }
  }
  gather();
}

bool Seeds::on_tick(Instant now, bool alone) {
  if (alone && !names_.empty()) next_ = earlier_of(next_, now + kAgainAlone);
  if (now < next_) return false;
  next_ = now + kLookupPoll;
  bool changed = false;
  if (lookup_.running()) {
    const std::optional<NameLookup::Answer> answer = lookup_.fetch();
    if (!answer) return false;
    changed = take(*answer);
    if (++at_ == names_.size()) {
      at_ = 0;
      next_ = now + (alone ? kAgainAlone : kAskAgain);
      return changed;
    }
  }
  lookup_.start(seeds_[names_[at_]].endpoint);
  return changed;
}

bool Seeds::take(const NameLookup::Answer& answer) {
  Seed& seed = seeds_[names_[at_]];
  if (answer.addresses.empty()) {
    if (std::exchange(seed.error, answer.error) != answer.error) {
      log_warning("seed_unknown", {{"seed", to_string(seed.endpoint)},
                                   {"reason", answer.error},
                                   {"advice", "correct cluster.seeds, or the name server"}});
    }
    return false;  // Keep the addresses from the last successful lookup.
  }
  seed.error.clear();
  seed.addresses.clear();
  for (const SocketAddress& each : addresses_to_gossip_with(answer.addresses, peer_address(own_))) {
    seed.addresses.push_back(datagram_address_text(each.get()));
  }
  return gather();
}

bool Seeds::gather() {
  std::set<std::string> all;
  for (const Seed& each : seeds_) all.insert(each.addresses.begin(), each.addresses.end());
  all.erase(own_);
  return std::exchange(addresses_, {all.begin(), all.end()}) != addresses_;
}

std::string Seeds::text() const {
  return joined(seeds_, ", ", [](const Seed& each) {
    return to_string(each.endpoint) + (each.error.empty() ? "" : " (" + each.error + ")");
  });
}

}  // namespace azimuth
