#include "proxy/peer/tunnel.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "health/replication/sync_gate.h"
#include "proxy/base/clock.h"
#include "proxy/peer/relay_pipe.h"

namespace azimuth {
namespace {

constexpr unsigned kNotesPerSecondMax = 20;
// Shorter than the age of an announced offset, so that batches alone do not make a replica lag.
constexpr std::uint64_t kTunnelBatchMs = 4;
constexpr std::size_t kTunnelBatchBytes = 16 * kKiB;
constexpr const char* kGivenUp =
    "its own Redis gave it up; that one's log says why, for example that its disk is full";

}  // namespace

// One connection of the local Redis.
class TunnelListener::Tunnel final : public Pipe {
 public:
  Tunnel(TunnelListener& port, int fd)
      : Pipe(port.links_.loop(), port.scratch_),
        plain_fd(port.tls_ ? TunnelBatch::kNoSocket : fd),
        port_(port) {
    sync_.connection = port_.epoch_ << 24U | (++port_.accepted_ & 0xffffffU);
    attach_accepted(fd, port_.tls_);
  }

  using Pipe::connecting;  // its TLS handshake has not ended
  using Pipe::queue_copy;
  bool begun() const { return gate_ != nullptr; }
  void begin() {
    gate_ = std::make_unique<SyncGate>(port_.replid_, port_.announced_);
    gate_->set_release(copy_format(port_.release_), port_.release_.text);
    sync_.source = port_.node_;
    join(*port_.links_.open(port_.source_, port_.node_, StreamKind::kTunnel, port_.epoch_, *this));
  }

  // begin() will come later, after copies that came to nothing.
  void hold(Duration wait) {
    if (std::exchange(held_, true)) return;
    sync_.wait_ms = static_cast<std::uint64_t>(wait.ms);
    tell(SyncNews::Kind::kHeld);
  }
  void call_off() {
    called_off_ = true;
    if (!port_.cut_) port_.write_batch();
    finish(StreamEnd::kDone);
  }

  void on_stream_data(const BlockRef& block, std::string_view bytes) override {
    gate_->set_offset_to_keep(port_.offset_to_keep_);  // it may be newer than the connection
    const std::size_t n = gate_->on_primary(bytes);
    const std::string released = gate_->take_released();
    if (!released.empty()) {
      queue_copy(released);
      watch(released);
    }
    if (!watched_ || midway() || !port_.joins_batch(*this, bytes.substr(0, n))) {
      port_.take_batch();
      queue(block, bytes.substr(0, n));
      port_.write_batch();
    }
    watch(bytes.substr(0, n));
    if (gate_->verdict() != SyncVerdict::kRefused) return;
    const std::string why = gate_->why();
    sync_.why = why;
    tell(SyncNews::Kind::kRefused);
    finish(StreamEnd::kRefused);
    port_.links_.metrics().tunnels_refused.add();
    if (port_.hooks_.on_refused) port_.hooks_.on_refused(port_.epoch_, why);
  }

  void on_stream_end(StreamEnd end, std::uint64_t delivered) override {
    far_ended_ = true;
    port_.write_batch();
    Pipe::on_stream_end(end, delivered);
  }

  void on_stream_note(std::string_view payload) override {
    const std::optional<SyncNote> note = decode_sync_note(payload);
    if (!note || !note_in_time()) return;
    sync_.note = *note;
    if (note->choice.how == SyncHow::kPartial) missing_bytes_ = note->choice.missing_bytes;
    tell(SyncNews::Kind::kNote);
  }

  const int plain_fd;

 private:
  bool may_write() override { return !port_.cut_; }
  void on_queued() override {}  // on_stream_data() decides when to write
  void before_close() override {
    if (port_.batch_.tunnel == this) port_.take_batch();
  }
  void on_connected() override { port_.begin_all(); }
  void on_not_connected(const Wire& wire) override {
    const std::string& fault = wire.tls()->fault();
    if (fault.empty()) return;
    port_.tls_refusals_.add(wire.fd(), "at the replication port, " + fault, port_.links_.now_ms());
  }
  void on_socket_bytes(std::string_view bytes) override {
    // REDIS: while it loads a copy it sends empty lines, and then REPLCONF ACK.
    if (awaits_ack_ && bytes.find('*') != std::string_view::npos) {
      awaits_ack_ = false;
      port_.retry_.on_taken();
    }
    if (gate_->verdict() != SyncVerdict::kHandshake) return;
    gate_->on_replica(bytes);
    if (asks_.asked()) return;
    asks_.feed(bytes);
    if (!asks_.asked()) return;
    sync_.ask = asks_.ask();
    tell(SyncNews::Kind::kAsked);
  }
  // A peer does not fill our mailboxes: a note is sent once in a second or so.
  bool note_in_time() {
    const std::uint64_t second = port_.links_.now_ms() / 1000;
    if (std::exchange(note_second_, second) != second) notes_ = 0;
    return ++notes_ <= kNotesPerSecondMax;
  }
  // What has passed the gate, until the replica has caught up.
  void watch(std::string_view bytes) {
    if (watched_ || gate_->verdict() == SyncVerdict::kRefused) return;
    const SyncMeter::Phase before = meter_.phase();
    meter_.feed(bytes);
    if (meter_.phase() != before) return on_phase(before);
    if (before == SyncMeter::Phase::kHandshake || before == SyncMeter::Phase::kFull) return;
    watched_ = before == SyncMeter::Phase::kPartial && meter_.bytes() >= missing_bytes_;
    const std::uint64_t now_ms = port_.links_.now_ms();
    if (!watched_ && now_ms - told_ms_ < kSyncNewsEveryMs) return;
    told_ms_ = now_ms;
    tell(SyncNews::Kind::kBytes);
  }
  void on_phase(SyncMeter::Phase before) {
    using Phase = SyncMeter::Phase;
    const Phase now = meter_.phase();
    if (now == Phase::kPartial) {
      port_.retry_.on_taken();
      tell(SyncNews::Kind::kPartial);
    }
    if (before == Phase::kHandshake && now > Phase::kPartial) {
      port_.retry_.on_copy();
      awaits_ack_ = true;
      tell(SyncNews::Kind::kFull);
    }
    tell(SyncNews::Kind::kBytes);
    if (now == Phase::kCopied) tell(SyncNews::Kind::kCopied);
    watched_ =
        now == Phase::kCopied || (now == Phase::kPartial && meter_.bytes() >= missing_bytes_);
  }
  void tell(SyncNews::Kind kind) {
    if (!port_.hooks_.on_sync) return;
    sync_.kind = kind;
    sync_.replid = meter_.replid();
    sync_.offset = meter_.offset();
    sync_.bytes = meter_.bytes();
    sync_.total_bytes = meter_.total();
    port_.hooks_.on_sync(sync_);
  }
  void on_finished() override {
    const bool copied = awaits_ack_;
    if (copied && called_off_) port_.retry_.on_called_off();
    if (copied) port_.retry_.on_end(clock_now(), port_.random_());
    sync_.why = gate_ ? gate_->login_error() : "";
    if (!sync_.why.empty()) tell(SyncNews::Kind::kLoginRefused);
    sync_.why = copied && !far_ended_ && !called_off_ ? kGivenUp : "";
    tell(SyncNews::Kind::kEnded);
    port_.buried_.push_back(port_.tunnels_.take(*this));
  }

  TunnelListener& port_;
  std::unique_ptr<SyncGate> gate_;
  SyncAskReader asks_;
  SyncMeter meter_;
  SyncNews sync_;
  std::uint64_t missing_bytes_ = 0;
  std::uint64_t told_ms_ = 0;
  std::uint64_t note_second_ = 0;
  unsigned notes_ = 0;
  bool watched_ = false;     // to its end
  bool awaits_ack_ = false;  // has been promised a copy, and has not gone on from it
  bool far_ended_ = false;
  bool called_off_ = false;
  bool held_ = false;
};

TunnelListener::TunnelListener(Links& links, std::uint64_t epoch, std::string announced,
                               Hooks hooks)
    : links_(links),
      epoch_(epoch),
      announced_(std::move(announced)),
      hooks_(std::move(hooks)),
      scratch_(kStreamTurnBytes) {}

TunnelListener::~TunnelListener() { cut(); }

Result<std::uint16_t> TunnelListener::open(std::shared_ptr<const TlsContext> tls) {
  const SocketAddress any = *numeric_address(tcp_endpoint("127.0.0.1", 0));
  const int fd = listen_on(any, 0);
  if (fd < 0)
    return system_fault(std::string("the replication port on 127.0.0.1: ") + std::strerror(-fd));
  tls_ = std::move(tls);
  socket_.open(links_.loop(), fd, [this](int accepted) { on_accept(accepted); });
  retry_timer_.open(links_.loop(), [this] { begin_all(); });
  batch_.timer.open(links_.loop(), [this] { write_batch(); });
  return local_address(fd).port();
}

void TunnelListener::on_accept(int fd) {
  if (hooks_.on_accepted) hooks_.on_accepted();
  // Redis has one; an older one that is still here is one that Redis has given up.
  buried_.clear();
  if (tunnels_.size() >= kTunnelConnectionsMax) {
    // Connections that have shown no certificate yet must not displace one that has.
    const auto unproven = std::find_if(tunnels_.begin(), tunnels_.end(),
                                       [](const auto& each) { return each->connecting(); });
    (unproven != tunnels_.end() ? *unproven : *tunnels_.begin())->call_off();
  }
  tunnels_.add(std::make_unique<Tunnel>(*this, fd));
  begin_all();
}

void TunnelListener::begin_all() {
  if (source_.size == 0 || cut_) return;
  const Duration wait = retry_.next_at() - clock_now();
  for (auto& tunnel : tunnels_) {
    if (tunnel->begun() || tunnel->connecting()) continue;
    if (wait.ms <= 0) {
      tunnel->begin();
    } else {
      tunnel->hold(wait);
    }
  }
  if (wait.ms > 0) retry_timer_.start(static_cast<std::uint64_t>(wait.ms));
}

void TunnelListener::accept_again() { socket_.resume(); }

void TunnelListener::set_source(const SocketAddress& address, std::string_view node,
                                std::string_view replid, std::uint64_t offset_to_keep) {
  if (cut_) return;
  const bool another = !node_.empty() && node != node_;
  source_ = address;
  node_ = node;
  replid_ = replid;
  offset_to_keep_ = offset_to_keep;
  if (another) end_all();
  begin_all();
}

// What copies of another server's came to says nothing of this one.
void TunnelListener::set_release(const ServerRelease& release) {
  if (release.text.empty() || release == release_) return;
  release_ = release;
  retry_ = {};
  begin_all();
}

void TunnelListener::set_batch(TunnelBatch* batch) {
  if (batch == batch_.shared) return;
  write_batch();
  batch_.shared = batch;
}

// The next bytes normally end a batch that is due. The timer only ends the last one.
bool TunnelListener::joins_batch(Tunnel& tunnel, std::string_view bytes) {
  const std::uint64_t now_ms = links_.now_ms();
  const bool quick = now_ms - std::exchange(batch_.last_ms, now_ms) < kTunnelBatchMs;
  if (batch_.bytes == 0) batch_.first_ms = now_ms;
  batch_.bytes += bytes.size();
  const bool due = now_ms - batch_.first_ms >= kTunnelBatchMs || batch_.bytes >= kTunnelBatchBytes;
  if (batch_.shared == nullptr || !quick || due || asks_for_ack(bytes)) return false;
  if (batch_.tunnel != nullptr && batch_.tunnel != &tunnel) return false;
  if (!batch_.shared->add(now_ms, tunnel.plain_fd, bytes)) return false;
  batch_.tunnel = &tunnel;
  batch_.timer.start_within(kTunnelBatchMs + 1);
  return true;
}

void TunnelListener::take_batch() {
  if (Tunnel* const tunnel = std::exchange(batch_.tunnel, nullptr))
    tunnel->queue_copy(batch_.shared->take());
}

void TunnelListener::write_batch() {
  take_batch();
  batch_.bytes = 0;
  batch_.timer.stop();
  for (const auto& each : tunnels_) each->flush();  // which ends none before cut()
}

void TunnelListener::end_all() {
  while (tunnels_.size() != 0) (*tunnels_.begin())->call_off();
}

void TunnelListener::cut() {
  if (cut_) return;
  write_batch();
  cut_ = true;
  batch_.timer.close();
  socket_.close();
  retry_timer_.close();
  end_all();
}

}  // namespace azimuth
