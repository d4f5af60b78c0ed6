#include "proxy/control/dns/dns_server.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "conf/limits.h"
#include "proxy/control/system/file_limit.h"
#include "proxy/control/system/listening.h"
#include "proxy/net/return_path.h"

namespace azimuth {
namespace {

constexpr int kDnsDatagramsPerTurn = 32;
constexpr size_t kDnsLengthBytes = 2;

// Returns the size of the TCP query in `input`, including its length prefix. While the prefix is
// incomplete, returns only the size of the prefix.
size_t framed_size(const std::string& input) {
  if (input.size() < kDnsLengthBytes) return kDnsLengthBytes;
  return kDnsLengthBytes +
         (static_cast<unsigned char>(input[0]) << 8U | static_cast<unsigned char>(input[1]));
}

}  // namespace

DnsServer::DnsServer(uv_loop_t* loop, Handler handler)
    : loop_(loop), handler_(std::move(handler)) {}

Outcome DnsServer::listen(const Endpoint& endpoint) {
  ListenSettings wanted;
  wanted.address = endpoint;
  const Result<Listening> opened = listen_for_workers(wanted, 1);
  if (!opened.ok()) return system_fault("dns.address: " + opened.error().message);
  tcp_.open(loop_, opened->sockets.front(), [this](int fd) { on_accept(fd); });

  const auto fault = [&opened] {
    const std::string why = std::strerror(errno);
    return system_fault("dns.address: cannot listen on " + opened->text + " by UDP: " + why);
  };
  const SocketAddress address = local_address(opened->sockets.front());
  const int fd = ::socket(address.family(), SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return fault();
  udp_.open(loop_, fd, this);
  if (address.family() == AF_INET6) set_dual_stack(fd, false);
  ReturnPath::enable(fd, address.family());
  if (::bind(fd, address.get(), address.size) != 0) return fault();
  udp_.watch(Wire::kReadable, on_datagrams);
  return Done{};
}

void DnsServer::on_tick() {
  connections_.remove_if(
      [this](const Connection& each) { return each.deadline_ms <= uv_now(loop_); });
  tcp_.resume();
}

void DnsServer::on_datagrams(void* owner, int, int) {
  for (int i = 0; i < kDnsDatagramsPerTurn; ++i) {
    if (!static_cast<DnsServer*>(owner)->answer_datagram()) break;
  }
}

bool DnsServer::answer_datagram() {
  std::array<char, kDnsDatagramBytesMax> query;
  ReturnPath path;
  const ssize_t n = path.receive(udp_.fd(), query);
  if (n < 0) return false;
  const std::string response =
      handler_({query.data(), static_cast<size_t>(n)}, path.sender(), DnsTransport::kUdp);
  // A failure to send the response is ignored, because the resolver will retry.
  if (!response.empty()) path.answer(udp_.fd(), response);
  return true;
}

void DnsServer::on_accept(int fd) {
  tune(fd, 0);
  while (!connections_.empty() &&
         (connections_.size() == kDnsConnectionsMax || !may_keep(fd, FileUse::kShared))) {
    connections_.pop_front();
    fd = lower_descriptor(fd);
  }
  Connection& connection = connections_.emplace_back();
  connection.server = this;
  connection.sender = peer_address(fd);
  connection.deadline_ms = uv_now(loop_) + kDnsIdleMsMax;
  connection.socket.open(loop_, fd, &connection);
  // Serve the connection at once, because a burst of new connections could evict it before the next
  // loop iteration.
  on_connection(&connection, 0, 0);
}

void DnsServer::on_connection(void* owner, int status, int) {
  auto& connection = *static_cast<Connection*>(owner);
  DnsServer& self = *connection.server;
  if (status == 0 && self.read_query(connection) && write_response(connection)) {
    connection.socket.watch(connection.output.empty() ? Wire::kReadable : Wire::kWritable,
                            on_connection);
  } else {
    self.connections_.remove_if(
        [gone = &connection](const Connection& each) { return &each == gone; });
  }
}

// Reads and answers at most one query. Pipelined queries stay in the kernel's buffer.
bool DnsServer::read_query(Connection& connection) {
  if (!connection.output.empty()) return true;
  std::string& input = connection.input;
  std::array<char, kDnsLengthBytes + kDnsDatagramBytesMax> bytes;
  while (input.size() < framed_size(input)) {
    if (framed_size(input) > bytes.size()) return false;
    const ssize_t n = connection.socket->read(bytes.data(), framed_size(input) - input.size());
    if (n <= 0) return n == -EAGAIN;
    input.append(bytes.data(), static_cast<size_t>(n));
  }
  const std::string response = handler_(std::string_view(input).substr(kDnsLengthBytes),
                                        connection.sender, DnsTransport::kTcp);
  input.clear();
  connection.output = {static_cast<char>(response.size() >> 8U),
                       static_cast<char>(response.size())};
  connection.output += response;
  connection.deadline_ms = uv_now(loop_) + kDnsIdleMsMax;
  return !response.empty();
}

bool DnsServer::write_response(Connection& connection) {
  std::string& output = connection.output;
  if (output.empty()) return true;
  const ssize_t n = connection.socket->write(output);
  if (n < 0) return false;
  output.erase(0, static_cast<size_t>(n));
  return true;
}

}  // namespace azimuth
