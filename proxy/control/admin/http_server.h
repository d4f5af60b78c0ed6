// A small HTTP/1.1 server on a libuv loop. A callback turns each request into a whole response.
//
// Invariants, whatever a peer sends or fails to read:
//  - There are at most connections_max connections. A new one evicts the one that has waited
//    longest, so idle clients cannot lock others out.
//  - A connection's next request is read only after the previous response has been written. So a
//    connection costs one read buffer, one request of bounded size and one response.
//  - A whole request must arrive within idle_ms, and its response must be read within idle_ms.
//    Trickling bytes does not extend these deadlines.
// Owned by the thread of its loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/limits.h"
#include "conf/result.h"
#include "proxy/base/event_loop.h"
#include "proxy/net/acceptor.h"
#include "proxy/rest/http_reader.h"

namespace azimuth {

struct HttpRequest {
  rest::Method method = rest::Method::kGet;
  std::string path;        // the path as sent, without the query; begins with '/' or is "*"
  std::string query;       // what follows the '?'
  bool from_page = false;  // true if there is an Origin header, which means a web page sent this
  // True if the request has the header X-Azimuth-Page. A browser does not let a page add custom
  // headers to a cross-origin request, so the header shows that the page came from this server.
  bool from_own_page = false;
  std::string authorization;  // the Authorization header
  std::string body;
  std::string host = {};  // the Host header
  std::string peer = {};  // the client's address, formatted as in CLIENT LIST
};

struct HttpResponse {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body = {};
  std::vector<std::pair<std::string, std::string>> headers = {};  // additional headers
  // If this callback is set, the server stops using the connection after writing the response, and
  // passes the socket to the callback. The callback then owns the socket and must close it.
  std::function<void(int fd)> take_over = {};
};

struct HttpLimits {
  // Limits the request line plus the headers. A larger request gets status 431.
  size_t header_bytes_max = kAdminRequestBytesMax;
  size_t body_bytes_max = kAdminRequestBytesMax;  // a larger body gets status 413
  size_t connections_max = kAdminConnectionsMax;
  uint32_t idle_ms = kAdminIdleMsMax;
};

class HttpServer {
 public:
  using Handler = std::function<HttpResponse(const HttpRequest&)>;

  HttpServer(uv_loop_t* loop, Handler handler, HttpLimits limits = {});
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Starts listening. Call it once, at start-up, because it may block on a DNS lookup.
  Outcome listen(const Endpoint& endpoint);
  // The bound address. If port 0 was requested, this has the port that the kernel chose.
  const Endpoint& bound() const { return bound_; }

  // Stops listening and drops all connections, which the loop frees in its next iteration. Safe to
  // call twice.
  void close();

 private:
  class Connection;

  void on_accept(int fd);

  uv_loop_t* loop_;
  Handler handler_;
  HttpLimits limits_;
  Endpoint bound_;
  std::list<Acceptor> acceptors_;  // one acceptor per listening address
  Timer pause_;  // resumes accepting after the process ran out of file descriptors
  std::list<std::unique_ptr<Connection>> connections_;
};

}  // namespace azimuth
