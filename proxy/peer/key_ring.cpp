#include "proxy/peer/key_ring.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "conf/limits.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

// A dead node's keys are forgotten after this much silence, since it may return with any key.
constexpr Duration kForgetKeysAfter = seconds(3);
constexpr std::size_t kKeyIdBytesMax = 16;

}  // namespace

void fields(auto& codec, MaybeConst<KeyNotice> auto& m) {
  codec(m.asks, m.boot);
  codec.list(m.in_file, kKeysInFileMax, [&](auto& id) { codec.text(id, kKeyIdBytesMax); });
}

std::string encode(const KeyNotice& notice) { return to_wire(notice); }

std::optional<KeyNotice> decode_key_notice(std::string_view bytes) {
  return from_wire<KeyNotice>(bytes);
}

KeyRing::KeyRing(KeyList in_file, const KeyList& former, Instant now)
    : keys_(std::move(in_file)), in_file_(keys_.size()), changed_at_(now) {
  AZIMUTH_CHECK(!keys_.empty());
  for (const ClusterKeys& key : former) {
    if (!accepts(key.id) && keys_.size() < in_file_ + kFormerMax) keys_.push_back(key);
  }
  common_ = keys_.back().id;
}

bool KeyRing::set_file(Instant now, KeyList in_file) {
  AZIMUTH_CHECK(!in_file.empty());
  if (std::ranges::equal(in_file, ids_in_file(), {}, &ClusterKeys::id)) return false;
  const KeyList before = std::exchange(keys_, std::move(in_file));
  in_file_ = keys_.size();
  for (const ClusterKeys& key : before) {
    // The number of former keys is limited. Reserve one slot for the key that all nodes have
    // (`common_`), so that several quick changes of the key file cannot push that key out.
    const std::size_t room = kFormerMax - (key.id == common_ || accepts(common_) ? 0 : 1);
    if (!accepts(key.id) && keys_.size() < in_file_ + room) keys_.push_back(key);
  }
  changed_at_ = now;
  all_have_since_ = kNever;
  return true;
}

KeyRing::Peer* KeyRing::peer_at(std::string_view address) {
  if (Peer* const known = find_in(peers_, address)) return known;
  return peers_.size() < 2 * kGossipNodesMax ? &peers_[std::string(address)] : nullptr;
}

void KeyRing::on_heard(Instant now, std::string_view address, std::string_view id) {
  if (Peer* const peer = peer_at(address)) {
    peer->last_key = id;
    peer->heard = now;
  }
}

void KeyRing::on_notice(Instant now, std::string_view address, KeyNotice notice) {
  if (Peer* const peer = peer_at(address)) {
    peer->notice = std::move(notice);
    peer->heard = now;
  }
}

bool KeyRing::accepts(std::string_view id) const {
  return std::ranges::any_of(keys_, [id](const ClusterKeys& key) { return key.id == id; });
}

// Whether the node at `address` has the key `id`. A node that has sent no KeyNotice is assumed to
// have only the key that it last used.
bool KeyRing::has(std::string_view address, std::string_view id) const {
  const Peer* const peer = find_in(peers_, address);
  if (peer == nullptr) return false;
  return peer->notice ? is_in(id, peer->notice->in_file) : peer->last_key == id;
}

std::string_view KeyRing::key_for(std::string_view address) const {
  if (keys_.size() == 1) return keys_.front().id;
  for (const ClusterKeys& key : keys_) {
    if (has(address, key.id)) return key.id;
  }
  const auto found = peers_.find(address);
  if (found == peers_.end() || !accepts(found->second.last_key)) return {};
  return found->second.last_key;
}

void KeyRing::forget_stale(Instant now, const std::vector<Node>& nodes) {
  std::map<std::string_view, std::uint64_t> boots;
  for (const Node& node : nodes) {
    if (node.alive) boots[node.address] = node.boot;
  }
  for (auto at = peers_.begin(); at != peers_.end();) {
    Peer& peer = at->second;
    const auto living = boots.find(at->first);
    const bool alive = living != boots.end();
    // Forget which keys a node has reported once that node is down or has restarted. The node may
    // come back with another key file before gossip sees it alive.
    if (peer.notice && (!alive || peer.notice->boot != living->second)) peer.notice.reset();
    at = !alive && now - peer.heard > kForgetKeysAfter ? peers_.erase(at) : std::next(at);
  }
}

void KeyRing::choose_common(const std::vector<Node>& nodes) {
  const auto all_have = [&](const ClusterKeys& key) {
    return std::ranges::all_of(
        nodes, [&](const Node& node) { return !node.awaited || has(node.address, key.id); });
  };
  const auto found = std::ranges::find_if(keys_, all_have);
  if (found != keys_.end()) common_ = found->id;
}

KeyList KeyRing::on_tick(Instant now, const std::vector<Node>& nodes, bool alone, Duration limit) {
  forget_stale(now, nodes);
  if (now - retired_at_ > kTokensOutlive) retired_.clear();
  lacking_.clear();
  if (keys_.size() == 1) return {};
  const std::vector<std::string> wanted = ids_in_file();
  for (const Node& node : nodes) {
    const auto there = [&](const std::string& id) { return has(node.address, id); };
    if (node.awaited && std::ranges::none_of(wanted, there)) lacking_.push_back(node.id);
  }
  // A node that knows no peers may be cut off, so it cannot conclude that all nodes have the new
  // key.
  const bool informed = alone || std::ranges::any_of(nodes, &Node::awaited);
  if (informed) choose_common(nodes);
  all_have_since_ = informed && lacking_.empty() ? earlier_of(all_have_since_, now) : kNever;
  const bool settled = all_have_since_ != kNever && now - all_have_since_ >= kRetireAfter;
  const bool overdue = limit.ms > 0 && now - changed_at_ >= limit;
  if (keys_.size() == in_file_ || (!settled && !overdue)) return {};
  retired_ = former();
  retired_at_ = now;
  keys_.resize(in_file_);
  if (!accepts(common_)) common_ = keys_.front().id;
  return retired_;
}

KeyList KeyRing::former() const {
  return {keys_.begin() + static_cast<std::ptrdiff_t>(in_file_), keys_.end()};
}

std::vector<std::string> KeyRing::ids_in_file() const {
  std::vector<std::string> ids(in_file_);
  for (std::size_t i = 0; i < in_file_; ++i) ids[i] = keys_[i].id;
  return ids;
}

KeysInForce KeyRing::in_force() const {
  KeysInForce keys{keys_, {}, retired_};
  if (keys_.size() == 1) return keys;
  const auto common = std::ranges::find(keys.accepted, common_, &ClusterKeys::id);
  std::rotate(keys.accepted.begin(), common, std::next(common));
  for (const auto& [address, peer] : peers_) {
    const std::string_view id = key_for(address);
    if (!id.empty() && id != common_) keys.by_address[address] = id;
  }
  return keys;
}

}  // namespace azimuth
