#include "proxy/peer/link_traffic.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace azimuth {

KindBytes share_out(const KindBytes& plain, std::size_t wire) {
  KindBytes shares{};
  const std::size_t total = std::accumulate(plain.begin(), plain.end(), std::size_t{0});
  const auto largest =
      static_cast<std::size_t>(std::max_element(plain.begin(), plain.end()) - plain.begin());
  std::size_t rest = wire;
  for (std::size_t i = 0; i < kLinkKinds; ++i) {
    if (i == largest || plain[i] == 0) continue;
    shares[i] = wire * plain[i] / total;
    rest -= shares[i];
  }
  shares[largest] = rest;
  return shares;
}

void WayTraffic::add(const KindBytes& plain_bytes, std::size_t wire_bytes) {
  const KindBytes shares = share_out(plain_bytes, wire_bytes);
  for (std::size_t i = 0; i < kLinkKinds; ++i) {
    if (plain_bytes[i] != 0) plain[i].add(plain_bytes[i]);
    if (shares[i] != 0) wire[i].add(shares[i]);
  }
}

std::shared_ptr<PeerTraffic> LinkTraffic::of(std::string_view node, std::string_view zone,
                                             bool member) {
  const std::lock_guard lock(mutex_);
  for (const auto& each : peers_) {
    if (each->node == node && each->zone == zone) return each;
  }
  if (peers_.size() >= (member ? kLinkPeersCountedMax : kLinkPeersCountedMax / 2)) {
    const auto unused =
        std::ranges::find_if(peers_, [](const auto& each) { return each.use_count() == 1; });
    if (unused == peers_.end()) {
      if (!others_) others_ = std::make_shared<PeerTraffic>(std::string(kOtherPeers), "");
      return others_;
    }
    peers_.erase(unused);
  }
  return peers_.emplace_back(std::make_shared<PeerTraffic>(std::string(node), std::string(zone)));
}

std::vector<std::shared_ptr<const PeerTraffic>> LinkTraffic::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<const PeerTraffic>> entries(peers_.begin(), peers_.end());
  if (others_) entries.push_back(others_);
  return entries;
}

void LinkMeter::book_out(std::size_t wire_bytes) {
  peer_->out.add(std::exchange(out_, {}), wire_bytes);
}

void LinkMeter::book_in(std::size_t wire_bytes) {
  wire_in_ += wire_bytes;
  if (peer_ != nullptr) peer_->in.add(std::exchange(in_, {}), std::exchange(wire_in_, 0));
}

std::size_t LinkMeter::stream_bytes_in() const {
  static_assert(static_cast<std::size_t>(LinkKind::kControl) == 0);
  return std::accumulate(in_.begin() + 1, in_.end(), std::size_t{0});
}

}  // namespace azimuth
