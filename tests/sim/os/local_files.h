// Simulated pipes, listening sockets, UDP sockets and timerfds. TCP connections are in socket.h,
// and files on a disk in file_calls.cpp.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "tests/sim/os/socket.h"

namespace azimuth::sim {

// A pipe. The descriptors of its read end and its write end refer to the same Pipe object.
class Pipe final : public File {
 public:
  std::string_view input() const override { return bytes_; }
  void consume(std::size_t bytes) override { bytes_.erase(0, bytes); }
  ssize_t write(std::string_view bytes) override {
    bytes_ += bytes;
    return static_cast<ssize_t>(bytes.size());
  }

 private:
  std::string bytes_;
};

// A listening socket: the connections that wait to be accepted.
class Backlog final : public File {
 public:
  void add(std::shared_ptr<Socket> socket) {
    waiting_.push_back(std::move(socket));
    changed();
  }
  // Removes and returns the oldest waiting connection. Returns null if there is none.
  std::shared_ptr<Socket> take() {
    if (waiting_.empty()) return nullptr;
    std::shared_ptr<Socket> first = std::move(waiting_.front());
    waiting_.pop_front();
    return first;
  }
  int events() const override { return waiting_.empty() ? 0 : POLLIN; }
  void close() override {
    File::close();
    while (const std::shared_ptr<Socket> socket = take()) socket->close();
    if (on_close) std::exchange(on_close, nullptr)();
  }

  // The local address. It is set only if the product's code has called listen() on the socket, and
  // not for the listeners that the simulator opens in advance.
  Address address;
  std::function<void()> on_close;

 private:
  std::deque<std::shared_ptr<Socket>> waiting_;
};

// A UDP socket. Datagrams that find its buffer full are lost.
class DatagramFile final : public File, public std::enable_shared_from_this<DatagramFile> {
 public:
  void add(Address from, const std::string& bytes) {
    if (waiting.size() < kWaitingMax) waiting.emplace_back(from, bytes);
    changed();
  }
  int events() const override { return waiting.empty() ? 0 : POLLIN; }

  Address address;
  std::deque<std::pair<Address, std::string>> waiting;

 private:
  static constexpr std::size_t kWaitingMax = 256;
};

// A one-shot timerfd.
class TimerFile final : public File, public std::enable_shared_from_this<TimerFile> {
 public:
  void set(Scheduler& scheduler, Time when) {
    due_ = false;
    scheduler.at(when, [self = shared_from_this(), setting = ++settings_] {
      if (setting != self->settings_) return;
      self->due_ = true;
      self->changed();
    });
  }
  int events() const override { return due_ ? POLLIN : 0; }
  std::string_view input() const override {
    return {reinterpret_cast<const char*>(&kOnce), due_ ? sizeof kOnce : 0};
  }
  void consume(std::size_t) override { due_ = false; }

 private:
  static constexpr std::uint64_t kOnce = 1;
  std::uint64_t settings_ = 0;
  bool due_ = false;
};

}  // namespace azimuth::sim
