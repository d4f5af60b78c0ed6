#include "proxy/control/admin/http_server.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <exception>

#include "proxy/base/log.h"
#include "proxy/control/system/file_limit.h"
#include "proxy/control/system/listening.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/rest/response.h"

namespace azimuth {

namespace {

constexpr uint64_t kAcceptPauseMs = 100;
constexpr uint32_t kLingerMs = 1000;
constexpr size_t kRequestPieceBytes = 4096;

// Builds a request, still without a body, from `head`. The target may be an absolute URL, which is
// the form that clients send to an HTTP proxy.
HttpRequest request_of(const rest::HttpHead& head) {
  std::string_view target = head.target;
  target = target.substr(0, target.find('#'));
  const size_t query_at = std::min(target.find('?'), target.size());
  std::string_view path = target.substr(0, query_at);
  if (const size_t scheme = path.find("://"); scheme != path.npos && !path.starts_with('/')) {
    path.remove_prefix(std::min(path.find('/', scheme + 3), path.size()));
  }
  return {.method = head.method,
          .path = std::string(path),
          .query = std::string(target.substr(std::min(query_at + 1, target.size()))),
          .from_page = head.has(rest::Header::kOrigin),
          .from_own_page = head.has(rest::Header::kAzimuthPage),
          .authorization = std::string(head[rest::Header::kAuthorization]),
          .body = {},
          .host = std::string(head[rest::Header::kHost])};
}

std::string serialise(const HttpResponse& response, bool keep_alive, bool with_body) {
  std::string text = "HTTP/1.1 " + std::to_string(response.status) + " ";
  text.append(rest::reason_phrase(static_cast<unsigned>(response.status)));
  text.append("\r\nDate: ").append(rest::http_date(std::time(nullptr)));
  text.append("\r\nContent-Type: ").append(response.content_type);
  text.append("\r\nContent-Length: ").append(std::to_string(response.body.size()));
  text.append("\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: ");
  text.append(keep_alive ? "keep-alive" : "close");
  for (const auto& [name, value] : response.headers) {
    text.append("\r\n").append(name).append(": ").append(value);
  }
  text.append("\r\n\r\n");
  if (with_body) text.append(response.body);
  return text;
}

}  // namespace

// One client's connection. It alternates between reading a whole request and writing the response.
// After the last response it discards input for a moment (see linger()).
class HttpServer::Connection {
 public:
  Connection(HttpServer& server, int fd)
      : server_(server),
        timer_(server.loop_, [this] { close(); }),
        reader_(server.limits_.header_bytes_max) {
    socket_.open(server.loop_, fd, this);
    socket_->tune(0);
    restart_timer();
    await(Wire::kReadable);
  }

  // Closes the connection by destroying this object. The caller must not touch the object
  // afterwards.
  void close() {
    server_.connections_.remove_if([this](const auto& each) { return each.get() == this; });
  }
  uint64_t waiting_since() const { return waiting_since_; }

 private:
  void restart_timer() {
    waiting_since_ = uv_now(server_.loop_);
    timer_.start(server_.limits_.idle_ms);
  }

  void await(int events) {
    socket_.watch(events, [](void* owner, int status, int) {
      auto& self = *static_cast<Connection*>(owner);
      if (status < 0 || !(self.writing_ ? self.on_writable() : self.on_readable())) self.close();
    });
  }

  // on_readable() and on_writable() return false if the connection must be closed.
  bool on_readable() {
    const ssize_t n = socket_->read(input_.data(), input_.size());
    if (n <= 0) return n == -EAGAIN;
    unread_ = {input_.data(), static_cast<size_t>(n)};
    if (!lingering_) parse();
    return true;
  }

  // Parses until a request is complete, the input runs out, or the input proves invalid.
  void parse() {
    using Event = rest::HttpReader::Event;
    for (;;) {
      switch (reader_.next(unread_)) {
        case Event::kNeedMore:
          return await(Wire::kReadable);
        case Event::kHead:
          if (reader_.head().length > server_.limits_.body_bytes_max) {
            return refuse(413, "The body is too large.\n");
          }
          request_ = request_of(reader_.head());
          request_.peer = socket_->peer_text();
          break;
        case Event::kBody:
          if (request_.body.size() + reader_.body().size() > server_.limits_.body_bytes_max) {
            return refuse(413, "The body is too large.\n");
          }
          request_.body += reader_.body();
          break;
        case Event::kEnd:
          return respond();
        case Event::kFailed:
          if (reader_.failure().status == 400) return refuse(400, "This is not an HTTP request.\n");
          return refuse(431, "The request's header is too large.\n");
      }
    }
  }

  void refuse(int status, const char* why) {
    keep_alive_ = false;
    send({.status = status, .body = why}, true);
  }

  void respond() {
    keep_alive_ = reader_.head().keep_alive && !reader_.head().offers_upgrade;
    const bool with_body = request_.method != rest::Method::kHead;
    // Handlers use libraries that may throw, and an exception must not end the process.
    try {
      send(server_.handler_(request_), with_body);
    } catch (const std::exception& fault) {
      log_error("http_handler_failed", {{"path", request_.path}, {"reason", fault.what()}});
      send({.status = 500, .body = "Internal error.\n"}, with_body);
    }
  }

  // Starts writing the response. The next request is parsed only in a later loop iteration, so that
  // a client that pipelines cannot stall the loop.
  void send(const HttpResponse& response, bool with_body) {
    restart_timer();
    output_ = serialise(response, keep_alive_, with_body);
    unsent_ = output_;
    take_over_ = response.take_over;
    writing_ = true;
    // The result can be ignored. If this write fails, on_writable() gets the same error and has the
    // connection closed.
    write();
    await(Wire::kWritable);
  }

  bool write() {
    const ssize_t n = unsent_.empty() ? 0 : socket_->write(unsent_);
    if (n > 0) unsent_.remove_prefix(static_cast<size_t>(n));
    return n >= 0;
  }

  bool on_writable() {
    if (!write()) return false;
    if (!unsent_.empty()) return true;
    writing_ = false;
    std::string().swap(output_);
    if (take_over_) {
      if (const int own = ::fcntl(socket_.fd(), F_DUPFD_CLOEXEC, 0); own >= 0) take_over_(own);
      return false;
    }
    if (!keep_alive_) return linger();
    restart_timer();
    parse();
    return true;
  }

  // Closes gracefully. Calling close() with unread input would reset the connection, and the peer
  // might lose the response. So shut down only the sending side, and discard input until the peer
  // closes or the timer fires.
  bool linger() {
    lingering_ = true;
    timer_.start(std::min(kLingerMs, server_.limits_.idle_ms));
    await(Wire::kReadable);
    return ::shutdown(socket_.fd(), SHUT_WR) == 0;
  }

  HttpServer& server_;
  PolledSocket socket_;
  Timer timer_;
  bool writing_ = false, lingering_ = false;
  bool keep_alive_ = false;
  uint64_t waiting_since_ = 0;
  rest::HttpReader reader_;
  HttpRequest request_;
  std::function<void(int fd)> take_over_;
  std::string output_;
  // The part of output_ that is not yet written, and the part of input_ that is not yet parsed.
  std::string_view unsent_, unread_;
  std::array<char, kRequestPieceBytes> input_{};
};

HttpServer::HttpServer(uv_loop_t* loop, Handler handler, HttpLimits limits)
    : loop_(loop), handler_(std::move(handler)), limits_(limits) {}

HttpServer::~HttpServer() { close(); }

Outcome HttpServer::listen(const Endpoint& endpoint) {
  const std::string what = "cannot listen on " + to_string(endpoint) + ": ";
  const Result<std::vector<SocketAddress>> addresses = addresses_to_bind(endpoint);
  if (!addresses.ok()) return system_fault(what + addresses.error().message);
  bound_ = endpoint;
  for (const SocketAddress& each : *addresses) {
    const SocketAddress address = with_port(each, bound_.port);
    const int fd = listen_on(address, 0660, false);
    if (fd < 0 && acceptors_.empty()) return system_fault(what + uv_strerror(fd));
    if (fd < 0) {
      warn_of_unbound_loopback("cannot listen on " + address_text(address, false) + ": " +
                               uv_strerror(fd));
      continue;
    }
    if (endpoint.kind == Endpoint::Kind::kTcp) bound_.port = local_address(fd).port();
    acceptors_.emplace_back().open(
        loop_, fd, [this](int accepted) { on_accept(accepted); },
        [this](int) { pause_.start(kAcceptPauseMs); });
  }
  pause_.open(loop_, [this] { std::ranges::for_each(acceptors_, &Acceptor::resume); });
  return Done{};
}

void HttpServer::on_accept(int fd) {
  while (!connections_.empty() &&
         (connections_.size() >= limits_.connections_max || !may_keep(fd, FileUse::kAdmin))) {
    connections_.erase(std::ranges::min_element(
        connections_, {}, [](const auto& each) { return each->waiting_since(); }));
    fd = lower_descriptor(fd);
  }
  connections_.push_back(std::make_unique<Connection>(*this, fd));
}

void HttpServer::close() {
  if (!acceptors_.empty() && bound_.kind == Endpoint::Kind::kUnix) ::unlink(bound_.path.c_str());
  acceptors_.clear();
  pause_.close();
  connections_.clear();
}

}  // namespace azimuth
