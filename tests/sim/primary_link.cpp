#include "tests/sim/primary_link.h"

#include "tests/sim/simulation.h"

namespace azimuth::sim {

PrimaryLink::PrimaryLink(Simulation& simulation, std::size_t machine, Address primary)
    : simulation_(simulation),
      machine_(machine),
      socket_(simulation.tcp.make_socket({machine, 0})) {
  socket_->on_change = [this] { serve_soon(); };
  socket_->connect(primary);
}

void PrimaryLink::send(StreamMessage message) {
  output_ += message.text;
  const ssize_t written = socket_->connected() ? socket_->write(output_) : 0;
  if (written > 0) output_.erase(0, static_cast<std::size_t>(written));
  if (written > 0 && !output_.empty()) send({});
}

void PrimaryLink::close() {
  closed_ = true;
  socket_->close();
}

void PrimaryLink::cut() {
  const auto self = shared_from_this();
  close();
  simulation_.server(machine_).redis()->on_primary_gone(this);
}

void PrimaryLink::serve_soon() {
  if (std::exchange(due_, true)) return;
  const Time when = simulation_.scheduler.now() + simulation_.random.between(us(2), us(30));
  simulation_.server(machine_).run_at(std::max(when, delayed_until_), [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->serve();
  });
}

void PrimaryLink::serve() {
  due_ = false;
  if (closed_) return;
  if (simulation_.scheduler.now() < delayed_until_) return serve_soon();
  if (!output_.empty()) send({});
  input_ += socket_->input();
  socket_->consume(socket_->input().size());
  std::string_view rest = input_;
  while (!closed_) {
    const std::optional<StreamMessage> message = simulation_.stream_bytes.decode(rest);
    if (!message) break;
    simulation_.server(machine_).redis()->on_primary(this, *message);
  }
  input_.erase(0, input_.size() - rest.size());
  if (!closed_ && socket_->why_no_input() != -EAGAIN) cut();
}

}  // namespace azimuth::sim
