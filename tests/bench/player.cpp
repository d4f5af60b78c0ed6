// A load generator. Each of its clients repeats a script of steps. A step sends some requests, and
// the client waits for all their replies before it takes the next step.
//
//   player SECONDS < SCRIPTS
//
// A script is the line "IP PORT PERIOD_US RECONNECTS STEPS", and for each step the line
// "KIND REPLIES BYTES" and that many bytes of requests. KIND is "once" for leading steps that are
// not repeated, "timed" or "plain". With a period, timed steps are due that far apart. A client
// that reconnects plays each pass of its script on a new connection. An error reply ends the run.
//
// Prints the number of timed steps, their rate a second, and their median and p99 in microseconds.
// The rate and the times leave out the first quarter of the run, which serves as a warm-up.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

constexpr int64_t kUsPerSecond = 1'000'000;

[[noreturn]] void fail(std::string_view what) {
  std::cerr << "player: " << what << '\n';
  std::exit(1);
}

int64_t now_us() {
  return std::chrono::steady_clock::now().time_since_epoch() / std::chrono::microseconds(1);
}

struct Step {
  bool timed = false;
  int64_t replies = 0;
  std::string requests;
};

struct Client {
  sockaddr_in server{};
  int64_t period_us = 0;
  bool reconnects = false;
  std::vector<Step> steps;
  size_t first_repeated = 0;

  int fd = -1;
  size_t step = 0;
  std::string_view unsent;
  std::string unread;
  // The RESP values still expected: replies, and elements of partly read arrays.
  int64_t values_owed = 0;
  int64_t began_us = 0;
  int64_t due_us = 0;
};

bool read_script(Client& client) {
  std::string ip, kind;
  uint16_t port = 0;
  size_t steps = 0, bytes = 0;
  if (!(std::cin >> ip >> port >> client.period_us >> client.reconnects >> steps)) return false;
  client.server = {AF_INET, htons(port), {inet_addr(ip.c_str())}, {}};
  client.steps.resize(steps);
  for (Step& step : client.steps) {
    std::cin >> kind >> step.replies >> bytes;
    step.timed = kind == "timed";
    if (kind == "once") ++client.first_repeated;
    step.requests.resize(bytes);
    std::cin.ignore().read(step.requests.data(), static_cast<std::streamsize>(bytes));
  }
  if (!std::cin || client.first_repeated == steps) fail("a script is incomplete");
  return true;
}

// Removes the complete RESP2 values from the front of `client.unread`, and subtracts them from
// `client.values_owed`. The header of an array adds its elements to the values that are owed.
void take_values(Client& client) {
  std::string_view rest = client.unread;
  for (size_t line = 0; (line = rest.find('\n')) != std::string_view::npos;) {
    if (rest[0] == '-') fail(rest.substr(0, line));
    const int64_t length = std::strtol(&rest[1], nullptr, 10);
    size_t size = line + 1;
    if (rest[0] == '$' && length >= 0) size += static_cast<size_t>(length) + 2;
    if (size > rest.size()) break;
    client.values_owed += (rest[0] == '*' && length > 0 ? length : 0) - 1;
    rest.remove_prefix(size);
  }
  client.unread.erase(0, client.unread.size() - rest.size());
}

// Sends the client's unsent bytes. If the socket is still connecting or is full, the remaining
// bytes wait for its next epoll event.
void flush(Client& client) {
  if (client.unsent.empty()) return;
  const ssize_t n = send(client.fd, client.unsent.data(), client.unsent.size(), MSG_NOSIGNAL);
  if (n < 0 && errno != EAGAIN) fail(std::strerror(errno));
  if (n > 0) client.unsent.remove_prefix(static_cast<size_t>(n));
}

class Player {
 public:
  explicit Player(int64_t run_us) : end_us_(now_us() + run_us), measured_us_(run_us * 3 / 4) {}

  void play(std::vector<Client>& clients) {
    for (int64_t index = 0; Client& client : clients) {
      client.due_us = now_us() + client.period_us * index++ / std::ssize(clients);
      begin_step(client);
    }
    while (now_us() < end_us_) {
      while (!resting_.empty() && resting_.begin()->first <= now_us()) {
        begin_step(*resting_.extract(resting_.begin()).mapped());
      }
      poll(resting_.empty() ? end_us_ : resting_.begin()->first);
    }
  }

  void print() {
    if (took_us_.empty()) fail("no timed step has ended");
    std::sort(took_us_.begin(), took_us_.end());
    std::cout << timed_ << ' ' << std::ssize(took_us_) * kUsPerSecond / measured_us_ << ' '
              << took_us_[took_us_.size() / 2] << ' ' << took_us_[took_us_.size() * 99 / 100]
              << '\n';
  }

 private:
  void dial(Client& client) const {
    client.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    const int on = 1;
    setsockopt(client.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const auto* const address = reinterpret_cast<const sockaddr*>(&client.server);
    if (connect(client.fd, address, sizeof client.server) != 0 && errno != EINPROGRESS) {
      fail(std::strerror(errno));
    }
    epoll_event event{EPOLLIN | EPOLLOUT | EPOLLET, {&client}};
    epoll_ctl(epoll_, EPOLL_CTL_ADD, client.fd, &event);
  }

  void begin_step(Client& client) {
    const Step& step = client.steps[client.step];
    client.began_us = now_us();
    if (step.timed) {
      if (client.began_us < client.due_us) return void(resting_.emplace(client.due_us, &client));
      client.due_us += client.period_us;
    }
    if (client.fd < 0) dial(client);
    client.unsent = step.requests;
    client.values_owed = step.replies;
    flush(client);
  }

  void end_step(Client& client) {
    if (client.steps[client.step].timed) {
      ++timed_;
      const int64_t now = now_us();
      if (now >= end_us_ - measured_us_) took_us_.push_back(now - client.began_us);
    }
    if (++client.step == client.steps.size()) {
      client.step = client.first_repeated;
      if (client.reconnects) close(std::exchange(client.fd, -1));
    }
    begin_step(client);
  }

  void poll(int64_t until_us) {
    const int64_t wait_us = std::max<int64_t>(0, until_us - now_us());
    const timespec wait{wait_us / kUsPerSecond, wait_us % kUsPerSecond * 1000};
    epoll_event events[128];
    const int ready = epoll_pwait2(epoll_, events, std::size(events), &wait, nullptr);
    if (ready < 0 && errno != EINTR) fail(std::strerror(errno));
    for (int i = 0; i < ready; ++i) {
      Client& client = *static_cast<Client*>(events[i].data.ptr);
      flush(client);
      if ((events[i].events & EPOLLIN) != 0) receive(client);
    }
  }

  void receive(Client& client) {
    for (ssize_t n = std::ssize(block_); n == std::ssize(block_);) {
      n = recv(client.fd, block_.data(), block_.size(), 0);
      if (n == 0 || (n < 0 && errno != EAGAIN)) fail("the server has closed a connection");
      if (n > 0) client.unread.append(block_.data(), static_cast<size_t>(n));
    }
    if (client.unread.empty()) return;
    take_values(client);
    if (client.values_owed == 0) end_step(client);
  }

  const int64_t end_us_;
  const int64_t measured_us_;
  const int epoll_ = epoll_create1(0);
  // The clients that wait until their next timed step is due, keyed by that time (`due_us`).
  std::multimap<int64_t, Client*> resting_;
  std::array<char, 65536> block_{};
  int64_t timed_ = 0;
  std::vector<int64_t> took_us_;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) fail("usage: player SECONDS < SCRIPTS");
  std::vector<Client> clients;
  for (Client client; read_script(client);) clients.push_back(std::exchange(client, {}));
  Player player(static_cast<int64_t>(std::strtod(argv[1], nullptr) * kUsPerSecond));
  player.play(clients);
  player.print();
  return 0;
}
