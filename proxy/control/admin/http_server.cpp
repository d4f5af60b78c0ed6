#include "proxy/control/admin/http_server.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <exception>

#include "proxy/base/log.h"
#include "proxy/net/socket.h"
#include "proxy/rest/response.h"

namespace azimuth {

namespace {

constexpr int kBacklog = 256;
constexpr size_t kRequestPieceBytes = 4096;

// The request that begins with `head`. Its target may be absolute, as clients send it to a proxy.
HttpRequest request_of(const rest::HttpHead& head) {
  std::string_view target = head.target;
  target = target.substr(0, target.find('#'));
  const size_t mark = std::min(target.find('?'), target.size());
  std::string_view path = target.substr(0, mark);
  if (const size_t scheme = path.find("://"); scheme != path.npos && !path.starts_with('/')) {
    path.remove_prefix(std::min(path.find('/', scheme + 3), path.size()));
  }
  return {.method = head.method,
          .path = std::string(path),
          .query = std::string(target.substr(std::min(mark + 1, target.size()))),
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

Error system_error(const std::string& what, int code) {
  return system_fault(what + ": " + uv_strerror(code));
}

}  // namespace

// One client:  reading -> (a whole request) -> writing -> reading ... -> closing
class HttpServer::Connection {
 public:
  explicit Connection(HttpServer& server)
      : server_(server), reader_(server.limits_.header_bytes_max) {}

  // Takes over the next connection of the listener. False: there was none; close() all the same.
  bool accept(uv_stream_t* listener, bool is_tcp) {
    const int made = is_tcp ? uv_tcp_init(server_.loop_, &stream_.tcp)
                            : uv_pipe_init(server_.loop_, &stream_.pipe, 0);
    if (made != 0) return false;
    stream_.handle.data = this;
    open_handles_ = 1;
    if (uv_timer_init(server_.loop_, &timer_) != 0) return false;
    timer_.data = this;
    open_handles_ = 2;
    if (uv_accept(listener, &stream_.stream) != 0) return false;
    if (is_tcp) uv_tcp_nodelay(&stream_.tcp, 1);
    restart_timer();
    return start_reading();
  }

  void close() {
    if (closing_) return;
    closing_ = true;
    if (open_handles_ == 0) {
      server_.remove(this);
      return;
    }
    const uv_close_cb closed = [](uv_handle_t* handle) {
      auto* connection = static_cast<Connection*>(handle->data);
      if (--connection->open_handles_ == 0) connection->server_.remove(connection);
    };
    const bool has_timer = open_handles_ == 2;
    uv_close(&stream_.handle, closed);
    if (has_timer) uv_close(reinterpret_cast<uv_handle_t*>(&timer_), closed);
  }

  bool closing() const { return closing_; }
  uint64_t waiting_since() const { return waiting_since_; }

 private:
  int fd() const {
    int fd = -1;
    uv_fileno(&stream_.handle, &fd);
    return fd;
  }

  void restart_timer() {
    waiting_since_ = uv_now(server_.loop_);
    const uv_timer_cb expired = [](uv_timer_t* timer) {
      static_cast<Connection*>(timer->data)->close();
    };
    uv_timer_start(&timer_, expired, server_.limits_.idle_ms, 0);
  }

  bool start_reading() {
    const uv_alloc_cb give_buffer = [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
      auto& input = static_cast<Connection*>(handle->data)->input_;
      *buffer = uv_buf_init(input.data(), static_cast<unsigned>(input.size()));
    };
    const uv_read_cb took = [](uv_stream_t* stream, ssize_t n, const uv_buf_t*) {
      static_cast<Connection*>(stream->data)->on_read(n);
    };
    return uv_read_start(&stream_.stream, give_buffer, took) == 0;
  }

  void on_read(ssize_t n) {
    if (n == 0) return;
    if (n < 0) return close();
    uv_read_stop(&stream_.stream);
    unread_ = {input_.data(), static_cast<size_t>(n)};
    parse();
  }

  // Parses until a request is whole, the input is used up or it is no HTTP.
  void parse() {
    using Event = rest::HttpReader::Event;
    for (;;) {
      switch (reader_.next(unread_)) {
        case Event::kNeedMore:
          if (!start_reading()) close();
          return;
        case Event::kHead:
          if (reader_.head().length > server_.limits_.body_bytes_max) {
            return refuse(413, "The body is too large.\n");
          }
          request_ = request_of(reader_.head());
          request_.peer = peer_text(fd());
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
          if (reader_.failure().status == 400) return refuse(400, "This is no HTTP request.\n");
          return refuse(431, "The request's header is too large.\n");
      }
    }
  }

  void refuse(int status, const char* why) {
    keep_alive_ = false;
    send({status, "text/plain; charset=utf-8", why, {}}, true);
  }

  void respond() {
    keep_alive_ = reader_.head().keep_alive && !reader_.head().offers_upgrade;
    const bool with_body = request_.method != rest::Method::kHead;
    // Handlers make documents with libraries that may throw; none of it may end the process.
    try {
      send(server_.handler_(request_), with_body);
    } catch (const std::exception& fault) {
      log_error("http_handler_failed", {{"path", request_.path}, {"reason", fault.what()}});
      send({500, "text/plain; charset=utf-8", "Internal error.\n", {}}, with_body);
    }
  }

  void send(const HttpResponse& response, bool with_body) {
    restart_timer();
    output_ = serialise(response, keep_alive_, with_body);
    take_over_ = response.take_over;
    const uv_buf_t buffer = uv_buf_init(output_.data(), static_cast<unsigned>(output_.size()));
    write_.data = this;
    const uv_write_cb written = [](uv_write_t* request, int status) {
      static_cast<Connection*>(request->data)->on_written(status);
    };
    if (uv_write(&write_, &stream_.stream, &buffer, 1, written) != 0) close();
  }

  void on_written(int status) {
    output_ = {};
    if (closing_) return;
    if (status == 0 && take_over_) {
      if (const int own = ::fcntl(fd(), F_DUPFD_CLOEXEC, 0); own >= 0) take_over_(own);
      return close();
    }
    if (status != 0 || !keep_alive_) return finish();
    restart_timer();
    parse();
  }

  // A close with unread input would reset the connection, and the peer might lose the response: so
  // our side ends first, and what the peer still says is read and dropped until it ends or the
  // time is over.
  void finish() {
    const uv_shutdown_cb ended = [](uv_shutdown_t* request, int status) {
      auto* connection = static_cast<Connection*>(request->data);
      if (!connection->closing_ && status != 0) connection->close();
    };
    const uv_alloc_cb give_buffer = [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
      auto& input = static_cast<Connection*>(handle->data)->input_;
      *buffer = uv_buf_init(input.data(), static_cast<unsigned>(input.size()));
    };
    const uv_read_cb drop = [](uv_stream_t* stream, ssize_t n, const uv_buf_t*) {
      if (n < 0) static_cast<Connection*>(stream->data)->close();
    };
    shutdown_.data = this;
    if (uv_shutdown(&shutdown_, &stream_.stream, ended) != 0 ||
        uv_read_start(&stream_.stream, give_buffer, drop) != 0) {
      return close();
    }
    const uv_timer_cb expired = [](uv_timer_t* timer) {
      static_cast<Connection*>(timer->data)->close();
    };
    uv_timer_start(&timer_, expired, std::min<uint32_t>(1000, server_.limits_.idle_ms), 0);
  }

  HttpServer& server_;
  union {
    uv_handle_t handle;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
  } stream_{};
  uv_timer_t timer_{};
  uv_write_t write_{};
  uv_shutdown_t shutdown_{};
  int open_handles_ = 0;
  bool closing_ = false;
  bool keep_alive_ = false;
  uint64_t waiting_since_ = 0;
  rest::HttpReader reader_;
  HttpRequest request_;
  std::string output_;
  std::function<void(int fd)> take_over_;
  std::string_view unread_;  // the end of input_
  std::array<char, kRequestPieceBytes> input_{};
};

HttpServer::HttpServer(uv_loop_t* loop, Handler handler, HttpLimits limits)
    : loop_(loop), handler_(std::move(handler)), limits_(limits), listener_{} {}

HttpServer::~HttpServer() { AZIMUTH_CHECK(closed()); }

Outcome HttpServer::listen(const Endpoint& endpoint) {
  AZIMUTH_CHECK(!listening_ && !closing_);
  const std::string what = "cannot listen on " + to_string(endpoint);
  std::string why;
  const auto address = resolve_address(endpoint, why);
  if (!address) return system_fault(what + ": " + why);
  const bool is_tcp = endpoint.kind == Endpoint::Kind::kTcp;
  const int made =
      is_tcp ? uv_tcp_init(loop_, &listener_.tcp) : uv_pipe_init(loop_, &listener_.pipe, 0);
  if (made != 0) return system_error(what, made);
  listener_.handle.data = this;
  listening_ = true;

  int code = 0;
  if (is_tcp) {
    // Not the data path's listener: its SO_REUSEPORT would let two processes share this address.
    const unsigned flags = address->family() == AF_INET6 ? UV_TCP_IPV6ONLY : 0;
    code = uv_tcp_bind(&listener_.tcp, address->get(), flags);
  } else {
    code = listen_on(*address, 0660);
    if (code >= 0) code = uv_pipe_open(&listener_.pipe, code);
  }
  const uv_connection_cb accept = [](uv_stream_t* listener, int status) {
    if (status == 0) static_cast<HttpServer*>(listener->data)->on_accept();
  };
  if (code == 0) code = uv_listen(&listener_.stream, kBacklog, accept);
  if (code != 0) {
    close();
    return system_error(what, code);
  }
  bound_ = endpoint;
  sockaddr_storage name{};
  int size = sizeof name;
  if (is_tcp && endpoint.port == 0 &&
      uv_tcp_getsockname(&listener_.tcp, reinterpret_cast<sockaddr*>(&name), &size) == 0) {
    // sin_port and sin6_port are at the same place.
    bound_.port = ntohs(reinterpret_cast<const sockaddr_in*>(&name)->sin_port);
  }
  return Done{};
}

void HttpServer::on_accept() {
  if (closing_) return;
  make_room();
  connections_.push_back(std::make_unique<Connection>(*this));
  Connection* connection = connections_.back().get();
  if (!connection->accept(&listener_.stream, bound_.kind == Endpoint::Kind::kTcp)) {
    connection->close();
  }
}

void HttpServer::make_room() {
  size_t open = 0;
  Connection* longest = nullptr;
  for (const auto& connection : connections_) {
    if (connection->closing()) continue;
    ++open;
    if (longest == nullptr || connection->waiting_since() < longest->waiting_since()) {
      longest = connection.get();
    }
  }
  if (open >= limits_.connections_max && longest != nullptr) longest->close();
}

void HttpServer::remove(Connection* connection) {
  connections_.remove_if([connection](const auto& each) { return each.get() == connection; });
}

void HttpServer::close() {
  if (closing_) return;
  closing_ = true;
  if (listening_) {
    // Ours only if it was bound; another's socket at that path made listen() fail.
    if (bound_.kind == Endpoint::Kind::kUnix) unlink(bound_.path.c_str());
    uv_close(&listener_.handle, [](uv_handle_t* handle) {
      static_cast<HttpServer*>(handle->data)->listening_ = false;
    });
  }
  // Closing may remove at once, so not from within the list's own walk.
  std::vector<Connection*> all;
  for (const auto& connection : connections_) all.push_back(connection.get());
  for (Connection* connection : all) connection->close();
}

}  // namespace azimuth
