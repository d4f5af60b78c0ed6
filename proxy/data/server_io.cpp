#include "proxy/data/server_io.h"

#include <utility>

namespace azimuth {

int ServerIo::dial(EventLoop* loop, const TlsTarget& tls, Wire::Callback on_event, void* owner) {
  on_event_ = on_event;
  const int error = socket_.dial(loop, server.address, tls, owner);
  if (error == 0) on_full();
  return error;
}

void ServerIo::take(ServerIo& from, EventLoop* loop, void* owner) {
  socket_.take(from.socket_, loop, owner);
  stream_ = std::exchange(from.stream_, nullptr);
  on_event_ = from.on_event_;
  paused_ = from.paused_;
  server = from.server;
}

uint64_t ServerIo::answer_ms(uint64_t floor_ms) const {
  RoundTrip trip;
  if (stream_ != nullptr) trip = stream_->round_trip();
  if (wire() != nullptr) trip = RoundTrip::of(milliseconds(wire()->round_trip_ms()));
  return static_cast<uint64_t>(trip.deadline(milliseconds(static_cast<int64_t>(floor_ms)), 2).ms);
}

uint64_t ServerIo::deadline_ms(uint64_t floor_ms) const {
  return stream_ != nullptr ? stream_->deadline_ms(floor_ms) : answer_ms(floor_ms);
}

int ServerIo::flush() {
  const int error = socket_->flush();
  if (backlogged()) on_full();
  return error;
}

void ServerIo::on_full() {
  full_ = true;
  update_watch();
}

void ServerIo::close() {
  socket_.close();
  if (stream_ != nullptr) std::exchange(stream_, nullptr)->close();
  full_ = paused_ = awaits_lease_ = awaits_stamp_ = false;
}

void ServerIo::pause(bool paused) {
  if (paused_ == paused || (!socket_.is_open() && stream_ == nullptr)) return;
  paused_ = paused;
  if (stream_ != nullptr) stream_->pause_reading(paused_ || awaits_stamp_);
  update_watch();
}

void ServerIo::await_lease(bool awaits) {
  awaits_lease_ = awaits;
  update_watch();
}

void ServerIo::await_stamp(bool awaits) {
  if (std::exchange(awaits_stamp_, awaits) == awaits) return;
  if (stream_ != nullptr) stream_->pause_reading(paused_ || awaits_stamp_);
  update_watch();
}

void ServerIo::update_watch() {
  const bool reads = !paused_ && !awaits_lease_ && !awaits_stamp_;
  const int events = (reads ? Wire::kReadable : 0) | (full_ ? Wire::kWritable : 0);
  socket_.watch(events, on_event_);
}

}  // namespace azimuth
