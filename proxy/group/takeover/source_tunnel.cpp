// The "source" is the external Redis whose data is being migrated into the cluster.
#include "proxy/group/takeover/source_tunnel.h"

#include <utility>

namespace azimuth {
namespace {

constexpr std::size_t kSyncRefusalBytesMax = 160;

}  // namespace

SourceTunnel::SourceTunnel(uv_loop_t* loop)
    : loop_(loop),
      replica_(loop, {.on_open =
                          [this] {
                            replica_.pause(true);
                            if (source_.open(address_, tls_) != 0) cut();
                          },
                      .on_bytes = [this](std::string_view bytes) { from_replica(bytes); },
                      .on_lost = [this](std::string_view) { cut(); },
                      .on_sent = [this] { source_.pause(false); }}),
      source_(loop, {.on_open = [this] { replica_.pause(false); },
                     .on_bytes = [this](std::string_view bytes) { from_source(bytes); },
                     .on_lost =
                         [this](std::string_view why) {
                           if (asks_sync_) refusal_ = why;
                           cut();
                         },
                     .on_sent = [this] { replica_.pause(false); }}) {}

std::uint16_t SourceTunnel::open(std::shared_ptr<const TlsContext> tls) {
  if (!listener_.is_open()) {
    const int fd = listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0);
    if (fd < 0) return 0;
    listener_tls_ = std::move(tls);
    port_ = parse_endpoint(local_text(fd))->port;
    listener_.open(loop_, fd, [this](int accepted) { on_accept(accepted); });
  }
  listener_.resume();
  return port_;
}

void SourceTunnel::lead_to(const SocketAddress& source, TlsTarget tls) {
  if (std::exchange(address_, source) != source) cut();
  tls_ = std::move(tls);
}

void SourceTunnel::close() {
  cut();
  listener_.close();
}

void SourceTunnel::cut() {
  replica_.close();
  source_.close();
  requests_ = {};
  asks_sync_ = false;
}

void SourceTunnel::on_accept(int fd) {
  dialed_ = true;
  if (address_.size == 0) return turn_away(fd, {});
  cut();
  tune(fd, 0);
  replica_.adopt(fd, listener_tls_);
}

// Forwards the local Redis's bytes to the source. Searching each chunk for "PSYNC" is enough,
// because Redis sends that command in one piece, after its earlier commands have been answered.
void SourceTunnel::from_replica(std::string_view bytes) {
  std::string passed;
  if (!requests_.feed(bytes, true, passed)) return cut();
  asks_sync_ = asks_sync_ || passed.find("PSYNC") != std::string::npos;
  source_.send(passed);
  replica_.pause(source_.has_unsent());
}

// Closes the connection if the source refuses PSYNC. Otherwise the replica would fall back to SYNC,
// whose stream has no offsets.
void SourceTunnel::from_source(std::string_view bytes) {
  if (const std::size_t at = bytes.find_first_not_of('\n'); asks_sync_ && at != bytes.npos) {
    asks_sync_ = false;
    refusal_.clear();
    if (bytes[at] == '-') {
      const std::string_view error = bytes.substr(at + 1, kSyncRefusalBytesMax);
      refusal_ = error.substr(0, std::min(error.find('\r'), error.find(", with args")));
      return cut();
    }
  }
  replica_.send(bytes);
  source_.pause(replica_.has_unsent());
}

}  // namespace azimuth
