// Tests TLS on a Wire (azimuth's socket wrapper). The cases include encrypted output that the
// socket has not yet taken (the "backlog"), input that is buffered in the TLS session where epoll
// cannot see it, and a primary that loses its lease while it relays another node's requests.
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <array>
#include <random>
#include <string>
#include <vector>

#include "proxy/net/files.h"
#include "proxy/net/polled_socket.h"
#include "proxy/net/tls_session.h"
#include "tests/catch.h"
#include "tests/proxy/certificate_stage.h"
#include "tests/proxy/link_stage.h"

namespace azimuth::stage::tls_wire_test {
namespace {

// Returns client and server contexts that use a self-signed certificate for the name "node".
TlsContexts self_signed_contexts() {
  const CertificateFiles files;
  const Signed own = sign({});
  files.write(own, own);
  SettingsResult parsed;
  ListenSettings& listen = parsed.settings.listen.emplace_back();
  listen.tls_cert_file = files.path("crt");
  listen.tls_key_file = files.path("key");
  RedisSettings& redis = parsed.settings.redis.emplace();
  redis.tls = true;
  redis.tls_ca_file = files.path("ca");
  std::vector<SettingsError> errors;
  TlsContexts contexts = read_tls_contexts(parsed, errors);
  REQUIRE(errors.empty());
  return contexts;
}

// One end of a TLS connection. On each event, it reads at most `bite` bytes and appends them to
// `heard`.
struct TlsEnd {
  PolledSocket socket;
  std::string heard;
  size_t bite = 64 * kKiB;
  bool ended = false;

  bool established() const { return socket->tls()->established(); }
  void set_reading(bool on) {
    socket.watch(on ? Wire::kReadable : 0,
                 [](void* owner, int, int) { static_cast<TlsEnd*>(owner)->read(); });
  }
  void read() {
    std::string bytes(bite, '\0');
    const ssize_t n = socket->read(bytes.data(), bytes.size());
    if (n > 0) heard.append(bytes, 0, static_cast<size_t>(n));
    ended = n <= 0 && n != -EAGAIN;
  }
  void accept(Loop& loop, int fd, const TlsContexts& contexts) {
    socket.open(&loop.loop, fd, this);
    socket->accept_tls(contexts.listener(0), nullptr);
    set_reading(true);
    REQUIRE(loop.until([this] { return established(); }));
  }
};

struct TlsPair {
  Loop loop;
  TlsEnd client, server;

  explicit TlsPair(const TlsContexts& contexts = self_signed_contexts()) {
    int fds[2];
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    const int small = 8192;
    ::setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &small, sizeof small);
    client.socket.open(&loop.loop, fds[0], &client);
    client.socket->connect_tls({contexts.redis, "node"});
    client.set_reading(true);
    server.accept(loop, fds[1], contexts);
  }
};

bool resumes(const TlsContexts& contexts) {
  TlsPair pair(contexts);
  REQUIRE(pair.server.socket->write("+OK") == 3);
  REQUIRE(pair.loop.until([&] { return pair.client.heard == "+OK"; }));
  return pair.client.socket->tls()->resumed();
}

TEST_CASE("TLS carries pieces of any size through a full socket, with a bounded backlog (I8)") {
  TlsPair pair;
  std::mt19937 random(7);
  std::string bytes(2 * kMiB, '\0');
  for (char& each : bytes) each = static_cast<char>(random());
  size_t sent = 0;
  REQUIRE(pair.loop.until([&] {
    std::vector<iovec> pieces;
    for (size_t at = sent; at < bytes.size() && pieces.size() < 9; at += pieces.back().iov_len) {
      const size_t most = size_t{1} << (random() % 18);
      pieces.push_back({bytes.data() + at, std::min(random() % most, bytes.size() - at)});
    }
    const ssize_t n = pair.client.socket->write(pieces.data(), static_cast<int>(pieces.size()));
    REQUIRE(n >= 0);
    REQUIRE(pair.client.socket->backlog() < 65 * kKiB);
    sent += static_cast<size_t>(n);
    pair.server.bite = 1 + random() % 40'000;
    return pair.server.heard.size() == bytes.size();
  }));
  CHECK((pair.server.heard == bytes));
}

TEST_CASE("later connections to a server resume the first one's session, until a renewal") {
  const TlsContexts contexts = self_signed_contexts();
  CHECK_FALSE(resumes(contexts));
  CHECK(resumes(contexts));
  CHECK(resumes(contexts));
  const TlsContexts fresh = self_signed_contexts();
  contexts.redis->renew(*fresh.redis);
  contexts.listener(0)->renew(*fresh.listener(0));
  CHECK_FALSE(resumes(contexts));
}

TEST_CASE("a session does not resume once its client certificate has expired") {
  const long until_s = GENERATE(-60L, 3600L);
  const TlsContexts contexts = self_signed_contexts();
  const Signed client = sign({.until_s = until_s});
  SSL_CTX_use_certificate(contexts.redis->contents().openssl.get(), client.certificate.get());
  SSL_CTX_use_PrivateKey(contexts.redis->contents().openssl.get(), client.key.get());
  // Make full handshakes accept even an expired certificate. This simulates a certificate that was
  // valid at the first handshake, and has expired before the session is resumed.
  SSL_CTX_set_verify(contexts.listener(0)->contents().openssl.get(), SSL_VERIFY_PEER,
                     [](int, X509_STORE_CTX*) { return 1; });
  CHECK_FALSE(resumes(contexts));
  CHECK(resumes(contexts) == (until_s > 0));
}

TEST_CASE("handshakes on a thread succeed, though others are closed in any turn of theirs") {
  const TlsContexts contexts = self_signed_contexts();
  HandshakeThread thread;
  Loop loop;
  std::array<TlsEnd, 16> clients, servers;
  for (size_t i = 0; i < clients.size(); ++i) {
    int fds[2];
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    clients[i].socket.open(&loop.loop, fds[0], &clients[i]);
    clients[i].socket->connect_tls({contexts.redis, "node"});
    clients[i].set_reading(true);
    servers[i].socket.open(&loop.loop, fds[1], &servers[i]);
    servers[i].socket->accept_tls(contexts.listener(0), &thread);
    servers[i].set_reading(true);
  }
  for (size_t i = 1; i < servers.size(); ++i) {
    uv_run(&loop.loop, UV_RUN_NOWAIT);
    servers[i].socket.close();
    clients[i].socket.close();
  }
  REQUIRE(loop.until([&] { return clients[0].established(); }));
  REQUIRE(clients[0].socket->write("PING") == 4);
  CHECK(loop.until([&] { return servers[0].heard == "PING"; }));
}

TEST_CASE("input inside a TLS session is reported, but only while it is watched") {
  TlsPair pair;
  pair.server.bite = 1;
  pair.server.set_reading(false);
  REQUIRE(pair.client.socket->write("abcdef") == 6);
  // has_input() moves the bytes from the kernel into the TLS session, where epoll no longer sees
  // them.
  CHECK(pair.server.socket->has_input());
  pair.loop.turn();
  CHECK(pair.server.heard.empty());
  pair.server.set_reading(true);
  CHECK(pair.loop.until([&] { return pair.server.heard == "abcdef"; }));
  CHECK_FALSE(pair.server.socket->at_end());
  pair.client.socket.close();
  CHECK(pair.server.socket->at_end());
}

TEST_CASE("neither the loop, nor reading, nor closing sends a TLS backlog (I2)") {
  TlsPair pair;
  const ssize_t taken = pair.client.socket->write(std::string(kMiB, 'x'));
  const size_t backlog = pair.client.socket->backlog();
  REQUIRE(backlog != 0);
  REQUIRE(pair.server.socket->write("reply") == 5);
  REQUIRE(pair.loop.until(
      [&] { return pair.client.heard == "reply" && !pair.server.socket->has_input(); }));
  const size_t arrived = pair.server.heard.size();
  CHECK(arrived < static_cast<size_t>(taken));
  CHECK(pair.client.socket->backlog() == backlog);
  pair.client.socket.close();
  REQUIRE(pair.loop.until([&] { return pair.server.ended; }));
  CHECK(pair.server.heard.size() == arrived);
}

TEST_CASE("a TLS relay whose lease ends reports at least what Redis has got (I2, I6)") {
  const TlsContexts contexts = self_signed_contexts();
  const OwnedFd listener(listen_anywhere());
  Loop loop;
  Lease lease;
  lease.set(1, clock_now() + seconds(3600));
  lease.set_process(Lease::kAnyProcess);
  LinkMetrics metrics;
  Relays relays(&loop.loop, metrics, lease, bound_address(listener.fd));
  relays.set_tls({contexts.redis, "node"});
  Node far(loop, settings_of("far"), &relays, true), near(loop, settings_of("near"));
  User user;
  near.open(user, far.address, StreamKind::kCommands, 1, false);
  int fd = -1;
  REQUIRE(loop.until([&] { return (fd = accept_from(listener.fd)) >= 0; }));
  TlsEnd redis;
  redis.bite = kKiB;  // slow, so that the relay's socket fills up
  redis.accept(loop, fd, contexts);
  user.say(std::string(48 * kMiB, 'x'));
  REQUIRE(loop.until([&] { return redis.heard.size() > kMiB; }));

  lease.set(2, clock_now() + seconds(3600));
  REQUIRE(loop.until([&] { return user.ends == 1 && redis.ended; }));
  CHECK(user.end == StreamEnd::kRefused);
  CHECK(user.delivered < user.sent);
  CHECK(redis.heard.size() <= user.delivered);
  CHECK(user.delivered - redis.heard.size() <= 64 * kKiB);
}

}  // namespace
}  // namespace azimuth::stage::tls_wire_test
