#include "tests/sim/traffic/redis_connection.h"

#include "tests/sim/simulation.h"
#include "tests/sim/stream_text.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kUnsentRepliesBytesMax = 200'000;
// How often a blocked command checks whether it has timed out or its slot has moved.
constexpr Time kBlockedPollEvery = ms(50);

}  // namespace

struct RedisConnection::ReplicaEnd final : Wire {
  explicit ReplicaEnd(std::weak_ptr<RedisConnection> of) : connection(std::move(of)) {}

  void send(StreamMessage message) override {
    const auto self = connection.lock();
    if (!self || self->closed_) return;
    Simulation& simulation = self->simulation_;
    Time ready = simulation.scheduler.now();
    if (message.snapshot && !self->is_tap_) {
      ready += simulation.copies_take + simulation.random.between(ms(1), ms(300));
      simulation.server(self->machine_).run_at(ready, [weak = connection] {
        if (const auto later = weak.lock()) later->serve_soon();
      });
    }
    self->stream_.emplace_back(ready, std::move(message));
    self->serve_soon();
  }
  void close() override {
    if (const auto self = connection.lock()) self->close();
  }
  bool is_tap() const override { return connection.lock()->is_tap_; }

  std::weak_ptr<RedisConnection> connection;
};

RedisConnection::RedisConnection(Simulation& simulation, std::shared_ptr<Socket> socket,
                                 std::uint64_t id)
    : simulation_(simulation),
      socket_(std::move(socket)),
      machine_(socket_->local().machine),
      id_(id),
      session_(simulation, machine_, id) {
  socket_->on_change = [this] { serve_soon(); };
  socket_->on_peer_write = [this](std::size_t bytes) {
    marks_.push_back({sent_bytes_ += bytes, simulation_.writable_epoch(machine_)});
  };
  session_.wake = [this] { serve_soon(); };
}

RedisConnection::~RedisConnection() {
  if (linger_ == 0) {
    socket_->close();
    return;
  }
  socket_->on_change = [] {};
  socket_->on_peer_write = [](std::size_t) {};
  simulation_.scheduler.after(linger_, [socket = socket_] { socket->close(); });
}

void RedisConnection::serve_soon() {
  if (closed_ || std::exchange(due_, true)) return;
  const Time when = simulation_.scheduler.now() + simulation_.random.between(us(2), us(30));
  simulation_.server(machine_).run_at(when, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->serve();
  });
}

void RedisConnection::serve() {
  due_ = false;
  if (closed_) return;
  input_.erase(0, std::exchange(parsed_, 0)).append(socket_->input());
  socket_->consume(socket_->input().size());
  output_ += session_.poll();
  ssize_t written = 0;
  do {
    while (output_.size() < kUnsentRepliesBytesMax && run_next()) {
    }
    while (output_.size() < kUnsentRepliesBytesMax && !stream_.empty() &&
           stream_.front().first <= simulation_.scheduler.now()) {
      simulation_.stream_bytes.encode(stream_.front().second, output_);
      stream_.pop_front();
    }
    written = output_.empty() ? 0 : socket_->write(output_);
    if (written > 0) output_.erase(0, static_cast<std::size_t>(written));
  } while (written > 0);
  if (socket_->why_no_input() != -EAGAIN || (session_.ended() && output_.empty())) return close();
  if (!session_.blocked() || std::exchange(polls_, true)) return;
  simulation_.server(machine_).run_at(simulation_.scheduler.now() + kBlockedPollEvery,
                                      [weak = weak_from_this()] {
                                        const auto self = weak.lock();
                                        if (self && std::exchange(self->polls_, false))
                                          self->serve_soon();
                                      });
}

bool RedisConnection::run_next() {
  if (session_.blocked() || session_.ended()) return false;
  std::string_view rest = std::string_view(input_).substr(parsed_);
  resp::Value request;
  const resp::Parsed parsed = resp::parse(rest, request);
  if (parsed == resp::Parsed::kIncomplete) return false;
  if (parsed == resp::Parsed::kGarbage || request.elements.empty()) {
    simulation_.fail(machine_, "I7", "Redis is sent what is no command");
    return false;
  }
  const std::size_t end = input_.size() - rest.size();
  run_bytes_ += end - parsed_;
  parsed_ = end;
  while (marks_.front().end < run_bytes_) marks_.pop_front();
  RedisSession::Words words;
  words.reserve(request.elements.size());
  for (const resp::Value& word : request.elements) words.emplace_back(word.text);
  for (char& each : words[0]) each = static_cast<char>(std::toupper(each));
  // CONFIG and REPLCONF identify the connections with which azimuth manages its Redis. Exempt those
  // connections from random cuts, because the primary's azimuth steps down if it loses one.
  if (words[0] == "CONFIG" || words[0] == "REPLCONF") socket_->spare();
  const std::string option = words[0] == "REPLCONF" ? words.at(1) : "";
  is_control_ = is_control_ || words[0] == "CONFIG";
  is_tap_ = is_tap_ || option == "rdb-filter-only";
  if (words[0] == "PSYNC" || option == "ACK") {
    on_replica(words);
  } else {
    output_ += session_.execute(std::move(words), marks_.front().epoch, !output_.empty());
  }
  return true;
}

void RedisConnection::on_replica(const RedisSession::Words& words) {
  if (!replica_) replica_ = std::make_shared<ReplicaEnd>(weak_from_this());
  simulation_.server(machine_).redis()->on_replica(id_, replica_, {stream_command(words), {}, {}});
  for (RedisSession* const each : simulation_.items.sessions) each->on_ack();
}

void RedisConnection::close() {
  closed_ = true;
  session_.end();
  socket_->close();
  if (replica_) simulation_.server(machine_).redis()->on_replica_gone(id_);
}

}  // namespace azimuth::sim
