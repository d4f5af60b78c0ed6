#include "proxy/data/worker.h"

#include <cstring>
#include <ctime>
#include <mutex>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr uint64_t kTickMs = 100;  // as the tick of Links, so that both share a wake-up

}  // namespace

Worker::Worker(Process& process, unsigned index, std::shared_ptr<const Settings> settings,
               std::shared_ptr<const Topology> topology, const SocketAddress& redis_address)
    : process_(process),
      index_(index),
      settings_(std::move(settings)),
      slowlog_(process.slowlog_ids, settings_->slowlog.threshold_us,
               settings_->slowlog.entries_max),
      backend_(*this, std::move(topology), redis_address) {
  mailbox_.open(loop(), [this] { on_mail(); });
}

void Worker::add_listener(int fd, size_t index, std::unique_ptr<Front> front) {
  Listener& listener = *listeners_.emplace_back(std::make_unique<Listener>());
  listener.front = std::move(front);
  listener.acceptor.open(
      loop(), fd,
      [this, &listener, index](int accepted) { clients_.admit(accepted, index, *listener.front); },
      [](int error) { log_warning("accept_failed", {{"reason", std::strerror(-error)}}); });
}

void Worker::run(IoRing* ring) {
  tick_.start(kTickMs, kTickMs);
  backend_.start();
  const auto before_sleep = [this] { end_turn(); };
  ring != nullptr ? ring->run(loop_, before_sleep) : loop_.run(before_sleep);
}

void Worker::end_turn() {
  turn_timed_ = false;
  Pool& pool = backend_.pool();
  if (Relays* const relays = peers_.relays()) relays->replication_first().release();
  // Clients that go on queue requests, and writing those may let other clients go on.
  do {
    parking_.run_woken();
    if (shards_) shards_->end_turn();
    pool.flush();
    clients_.flush();
  } while (parking_.any_woken() || pool.any_dirty());
  if (backend_.holding()) backend_.check_quiet();
  if (backend_.succession().announces()) backend_.succession().check_ready();
  const bool drained = draining() && drain_.check_done();
  if (Links* const links = peers_.links()) links->flush();
  pool.free_closed();
  if (drained) [[unlikely]]
    end();
  turn_timed_ = false;  // flushing may have read the clock, and the loop sleeps now
}

void Worker::on_tick() {
  slowlog_budget_ = kSlowlogEntriesPerTickMax;
  backend_.replica().freshness();  // fetches the newest proof
  backend_.on_tick(now_ms());
  if (shards_) shards_->on_tick();
  peers_.on_tick();
  for (const auto& listener : listeners_) {
    listener->acceptor.resume();  // the process may have been out of descriptors
    listener->front->on_tick();
  }
  clients_.on_tick(now_ms());
  drain_.on_tick();
  sampler().on_tick();
  monitors().on_tick();
  mailbox_.run(*this);  // last, since a task may end this worker
}

void Worker::on_mail() {
  mailbox_.run(*this);
  backend_.replica().on_applied();
  backend_.voters().on_progress();
  backend_.subscriptions().wake_all();
}

void Worker::apply_settings(std::shared_ptr<const Settings> settings) {
  settings_ = std::move(settings);
  slowlog_.configure(settings_->slowlog.threshold_us, settings_->slowlog.entries_max);
  clients_.levels().on_settings();
  peers_.apply_settings();
}

// When Redis is slow, every request is. A few entries for each tick say as much, and cost little.
void Worker::record_slow(const Client& client, const Entry& entry, uint32_t took_us) {
  if (slowlog_budget_ == 0) return;
  --slowlog_budget_;
  const CommandRow* const row = entry.row();
  const std::string_view args[] = {row != nullptr ? row->name : "(unknown)"};
  slowlog_.record(std::time(nullptr), took_us, args, 1, client.wire.peer_text(),
                  client.session.name());
}

void Worker::stop() {
  if (drain_.begun()) return;
  for (const auto& listener : listeners_) {
    listener->acceptor.accept_waiting();  // clients that have connected already are admitted
    listener->acceptor.close();
  }
  drain_.begin();
}

void Worker::end() {
  if (std::exchange(ended_, true)) return;
  mailbox_.close();
  on_mail();  // another thread may be waiting for a task that it has posted
  backend_.close();
  if (shards_) shards_->close();
  peers_.close();
  parking_.close();
  tick_.close();
  loop_.finish();
}

void Process::post_to_workers(const std::function<void(Worker&)>& task) const {
  for (const std::unique_ptr<Worker>& worker : workers) worker->post(task);
}

void gather_from_workers(Worker& worker, const Ask& ask,
                         std::function<void(std::string all)> done) {
  struct Gathering {
    std::mutex mutex;
    std::string all;
    size_t missing = 0;
  };
  const auto gathering = std::make_shared<Gathering>();
  gathering->missing = worker.process().workers.size();
  const auto finish = [gathering, done = std::move(done)](Worker&) {
    done(std::move(gathering->all));
  };
  const Tell tell = [gathering, finish, &worker](std::string_view found) {
    {
      const std::lock_guard<std::mutex> lock(gathering->mutex);
      gathering->all += found;
      if (--gathering->missing != 0) return;
    }
    worker.post(finish);
  };
  for (const auto& each : worker.process().workers) {
    // A worker that has ended has no clients.
    if (!each->post([=](Worker& asked) { ask(asked, tell); })) tell({});
  }
}

}  // namespace azimuth
