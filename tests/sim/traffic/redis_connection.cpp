#include "tests/sim/traffic/redis_connection.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kUnsentRepliesBytesMax = 200'000;
constexpr Time kBlockedPollEvery = ms(50);  // for its timeout, or a slot that has moved

}  // namespace

RedisConnection::RedisConnection(Simulation& simulation, std::shared_ptr<Socket> socket,
                                 std::uint64_t id)
    : simulation_(simulation),
      socket_(std::move(socket)),
      machine_(socket_->local().machine),
      session_(simulation, machine_, id) {
  socket_->on_change = [this] { serve_soon(); };
  socket_->on_peer_write = [this](std::size_t bytes) {
    marks_.push_back({sent_bytes_ += bytes, simulation_.writable_epoch(machine_)});
  };
  session_.wake = [this] { serve_soon(); };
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
  input_.erase(0, std::exchange(parsed_, 0)).append(socket_->input());
  socket_->consume(socket_->input().size());
  output_ += session_.poll();
  ssize_t written = 0;
  do {
    while (output_.size() < kUnsentRepliesBytesMax && run_next()) {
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
  output_ += session_.execute(std::move(words), marks_.front().epoch, !output_.empty());
  return true;
}

void RedisConnection::close() {
  closed_ = true;
  session_.end();
  socket_->close();
}

}  // namespace azimuth::sim
