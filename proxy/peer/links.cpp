#include "proxy/peer/links.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "conf/names.h"
#include "health/base/lookup.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kLinksTickMs = 100;

std::string peer_key(const std::string& address, bool for_tunnels) {
  return for_tunnels ? address + " tunnels" : address;
}

constexpr std::array<std::string_view, 9> kLinkFaultNames = {
    "connect", "timeout", "unsafe", "foreign", "protocol", "corrupt", "closed", "idle", "crowded"};

}  // namespace

Links::Links(uv_loop_t* loop, LinkSettings settings, StreamHost* host, LinkMetrics& metrics,
             std::function<std::uint64_t()> random)
    : loop_(loop),
      settings_(std::move(settings)),
      host_(host),
      metrics_(metrics),
      pack_(settings_.pack_memory_bytes_max),
      random_(std::move(random)),
      tick_(loop, [this] { on_tick(); }),
      soon_(loop, [this] { on_soon(); }),
      wake_(loop, [this] { on_wake(); }),
      wire_(kReceiveBlockBytes) {
  make_channels();
  // The tick runs even without links. Started now, it fires together with the worker's tick, which
  // has the same period, so the thread wakes once for both.
  ticked_ms_ = now_ms();
  tick_.start(kLinksTickMs, kLinksTickMs);
}

Links::~Links() { close(); }

void Links::close() {
  if (closed_) return;
  closed_ = true;
  listener_.close();
  asker_.close();
  for (Link* link : all_links()) link->die(LinkFault::kClosed, "this node stops");
  on_soon();
  tick_.close();
  soon_.close();
  wake_.close();
}

// --- links to others ---------------------------------------------------------------------------

Stream* Links::open(const SocketAddress& address, std::string_view node, StreamKind kind,
                    std::uint64_t epoch, StreamUser& user, bool shared) {
  Link* const link = link_to(address, kind == StreamKind::kTunnel);
  if (link != nullptr && link->streams() < kStreamsPerLinkMax) {
    return &link->open(node, kind, epoch, user, shared);
  }
  // A stream that never was; its user hears so a moment later.
  auto* const refused = new Stream(nullptr, 0, kind, epoch, &user);
  end_later(std::unique_ptr<Stream>(refused), StreamEnd::kRefused, 0);
  return refused;
}

Link* Links::link_to(const SocketAddress& address, bool for_tunnels) {
  if (closed_) return nullptr;
  const std::string name = address_text(address, false);
  Peer& peer = peers_[peer_key(name, for_tunnels)];
  if (peer.link == nullptr) {
    if (now_ms() < peer.retry_at_ms) return nullptr;
    const int fd = address.size == 0 ? -EHOSTUNREACH : connect_to(address);
    if (fd < 0) {
      note_failure(peer, name, std::strerror(-fd));
      return nullptr;
    }
    peer.link = std::make_unique<Link>(*this, name, true, for_tunnels);
    peer.link->start(fd, now_ms());
  }
  return peer.link.get();
}

void Links::note_failure(Peer& peer, const std::string& name, std::string_view why) {
  metrics_.links_failed.add();
  peer.retry_at_ms = now_ms() + static_cast<std::uint64_t>(peer.backoff.next(random_()).ms);
  log_event(LogLevel::kDebug, "link_failed", {{"peer", name}, {"reason", why}});
}

void Links::on_link_up(Link& link) {
  metrics_.links.add(1);
  (link.opener() ? metrics_.links_made : metrics_.links_accepted).add();
  if (link.opener()) {
    const auto at = peers_.find(peer_key(link.name(), link.for_tunnels_));
    if (at != peers_.end()) at->second.backoff.reset();
  }
  log_event(LogLevel::kDebug, "link_up",
            {{"peer", link.name()},
             {"node", link.peer().node},
             {"made", link.opener()},
             {"packed", link.packs()}});
  if (link.peer().window_bytes_max == 0 && is_news(link, "fixed windows")) {
    log_info("link_windows_fixed",
             {{"node", link.peer().node},
              {"reason", "its release keeps windows small, which limits the rate on a long line"}});
  }
}

void Links::on_link_dead(Link& link, bool was_up, LinkFault fault, std::string_view why) {
  count_fault(fault, was_up);
  // An accepted link that is closed before it is up was a probe.
  const bool quiet =
      fault == LinkFault::kIdle || ((was_up || !link.opener()) && fault == LinkFault::kClosed);
  // A stranger at the door is news, once in a while; a peer that is away is told of by those who
  // watch it.
  const bool wrong = fault == LinkFault::kUnsafe || fault == LinkFault::kForeign ||
                     fault == LinkFault::kProtocol || fault == LinkFault::kCorrupt ||
                     fault == LinkFault::kCrowded;
  const bool old = wrong && !is_news(link, why);
  log_event(quiet || old ? LogLevel::kDebug
            : wrong      ? LogLevel::kWarn
                         : LogLevel::kInfo,
            "link_lost",
            {{"peer", link.name()},
             {"node", link.peer().node},
             {"fault", name_of(kLinkFaultNames, fault)},
             {"reason", why}});
  if (link.opener()) {
    const auto at = peers_.find(peer_key(link.name(), link.for_tunnels_));
    AZIMUTH_CHECK(at != peers_.end() && at->second.link.get() == &link);
    if (!was_up) note_failure(at->second, link.name(), why);
    buried_links_.push_back(std::move(at->second.link));
    news_.on_link_dead(link);
  } else {
    const auto at = std::find_if(accepted_.begin(), accepted_.end(),
                                 [&](const auto& each) { return each.get() == &link; });
    AZIMUTH_CHECK(at != accepted_.end());
    buried_links_.push_back(std::move(*at));
    accepted_.erase(at);
  }
  soon_.start_within(0);
}

// The same of the same peer again is none, for a minute: who is refused tries ten times a second.
bool Links::is_news(const Link& link, std::string_view why) {
  // Whoever connects has another port each time.
  const std::size_t host_end = link.opener() ? std::string::npos : link.name().rfind(':');
  std::string what = link.name().substr(0, host_end);
  what.append(" ").append(why);
  const std::uint64_t now = now_ms();
  const auto at = warned_.find(what);
  if (at != warned_.end() && now - at->second < kLinkWarningMs) return false;
  if (warned_.size() >= kLinkWarningsMax) warned_.clear();
  warned_.insert_or_assign(std::move(what), now);
  return true;
}

void Links::count_fault(LinkFault fault, bool was_up) {
  if (fault == LinkFault::kUnsafe) return metrics_.links_unsafe.add();
  if (fault == LinkFault::kForeign) return metrics_.links_foreign.add();
  if (fault == LinkFault::kCrowded) return metrics_.links_crowded.add();
  if (fault == LinkFault::kCorrupt) metrics_.links_corrupt.add();
  if (was_up && fault != LinkFault::kIdle) metrics_.links_lost.add();
}

// --- links that others make --------------------------------------------------------------------

void Links::listen(int listener) {
  AZIMUTH_CHECK(!closed_ && !listener_.is_open());
  listener_.open(loop_, listener, [this](int fd) { accept(fd); });
}

void Links::accept(int fd) {
  AZIMUTH_CHECK(!closed_);
  make_room_for_handshake();
  if (accepted_.size() >= kLinksMax || !may_keep(fd, FileUse::kLink)) {
    metrics_.links_crowded.add();
    return turn_away(fd, {});
  }
  const std::string peer = address_text(unmapped(peer_address(fd)), true);
  accepted_.push_back(std::make_unique<Link>(*this, peer, false));
  accepted_.back()->start(fd, now_ms());
}

// Of too many unfinished handshakes any may be an honest one, but one that is slow is less likely
// to be: a random one among the older half goes.
void Links::make_room_for_handshake() {
  std::vector<Link*> unfinished;
  if (accepted_.size() < kLinkHandshakesMax) return;
  for (const auto& link : accepted_) {
    if (link->unfinished()) unfinished.push_back(link.get());
  }
  if (unfinished.size() < kLinkHandshakesMax) return;
  unfinished[random_() % (unfinished.size() / 2)]->die(LinkFault::kCrowded,
                                                       "too many unfinished handshakes");
}

// --- keys --------------------------------------------------------------------------------------

void use_keys(LinkSettings& settings, const KeysInForce& keys) {
  settings.psks.clear();
  settings.psk_by_address.clear();
  for (const ClusterKeys& key : keys.accepted) {
    add_once(settings.psks, std::string(key.link.view()));
    for (const auto& [address, id] : keys.by_address) {
      if (id == key.id) settings.psk_by_address[address] = key.link.view();
    }
  }
}

void Links::set_keys(const KeysInForce& keys) {
  const std::vector<std::string> before = settings_.psks;
  use_keys(settings_, keys);
  if (closed_ || settings_.psks == before) return;
  make_channels();
  for (Link* link : all_links()) {
    if (link->up()) link->prove_keys();
    if (link->up()) link->check_keys();
  }
}

void Links::set_refused(std::set<std::uint64_t> boots) {
  refused_ = std::move(boots);
  for (Link* link : all_links()) {
    if (link->up()) link->check_release();
  }
}

void Links::set_certificates(std::shared_ptr<const LinkCertificates> certificates) {
  settings_.certificates = std::move(certificates);
  make_channels();
}

// A maker for each key: it opens links by that one, and accepts all.
void Links::make_channels() {
  AZIMUTH_CHECK(!settings_.psks.empty());
  channels_.clear();
  for (const std::string& psk : settings_.psks) {
    std::vector<std::string> others = settings_.psks;
    std::erase(others, psk);
    channels_[psk] = std::make_shared<SecureChannelMaker>(psk, others, settings_.plaintext,
                                                          settings_.certificates);
  }
}

const std::shared_ptr<SecureChannelMaker>& Links::channels_for(const std::string& address) const {
  const std::string* const known = find_in(settings_.psk_by_address, address);
  return channels_.at(known != nullptr ? *known : settings_.psks.front());
}

// --- the turn ----------------------------------------------------------------------------------

void Links::flush() {
  if (host_ != nullptr) host_->flush();
  // A link that dies here tells nobody before the next turn, so the list does not grow.
  unsigned times = 0;
  do {
    for (Link* link : dirty_) link->flush();
    dirty_.clear();
  } while (host_ != nullptr && host_->drain_tunnels(times++));
  // A reply of this turn may have ended a wait. A link that waits on is in the list already.
  for (Link* held : waiting_) held->flush();
  dirty_.clear();
  if (!buried_links_.empty()) std::erase_if(waiting_, [](Link* link) { return link->dead(); });
  buried_links_.clear();
  buried_streams_.clear();
}

void Links::end_later(std::unique_ptr<Stream> stream, StreamEnd end, std::uint64_t delivered) {
  ended_.push_back({std::move(stream), end, delivered});
  soon_.start_within(0);
}

void Links::on_soon() {
  news_.report_lost_pace();
  for (Ended& each : std::exchange(ended_, {})) {
    StreamUser* const user = std::exchange(each.stream->user_, nullptr);
    if (user != nullptr) user->on_stream_end(each.end, each.delivered);
  }
}

std::vector<Link*> Links::all_links() {
  std::vector<Link*> links;
  for (auto& [name, peer] : peers_) {
    if (peer.link != nullptr) links.push_back(peer.link.get());
  }
  for (auto& link : accepted_) links.push_back(link.get());
  return links;
}

void Links::on_tick() {
  const std::uint64_t now = now_ms();
  // A tick that is late says that this process stood still, not that its peers were silent: what
  // they sent in the meantime is yet to be read.
  const bool was_away = now - ticked_ms_ > kLinksTickMs * 5;
  ticked_ms_ = now;
  for (Link* link : all_links()) {
    if (was_away) {
      link->excuse_silence(now);
    } else if (!link->dead()) {
      link->on_tick(now);
    }
  }
  std::erase_if(peers_, [&](const auto& each) {
    return each.second.link == nullptr && now > each.second.retry_at_ms + kLinkIdleMsMax;
  });
  listener_.resume();
}

// --- packing -----------------------------------------------------------------------------------

// Another worker's reply ends the wait too, and wakes nobody here.
void Links::flush_later(Link& link) {
  add_once(waiting_, &link);
  wake_.start_within(1);
}

// Whose time it is not yet comes back.
void Links::on_wake() {
  for (Link* link : std::exchange(waiting_, {})) link->mark_dirty();
}

}  // namespace azimuth
