#include "tests/sim/redis_disk.h"

#include <algorithm>

namespace azimuth::sim {

namespace {

constexpr std::uint64_t kEmptyBaseBytes = 89, kBaseKeyBytes = 200;

}  // namespace

std::string RedisDisk::signature() const {
  return (snapshot ? std::to_string(snapshot_at) : "") + " " +
         (written_ ? std::to_string(written_->changed_at) : "");
}

void RedisDisk::write(const DataSet& memory, Time now) {
  if (!appends_) return;
  if (!written_) written_.emplace().changed_at = now;
  if (written_->data.bytes != memory.bytes) written_->changed_at = now;
  written_->data = memory;
}

void RedisDisk::flush(const DataSet& memory, Time now) {
  write(memory, now);
  flushed_ = written_;
}

void RedisDisk::end_rewrite(const DataSet& memory, Time now) {
  const std::size_t keys = memory.present.count() + (memory.checkpoint() != Position{} ? 1 : 0);
  written_ = flushed_ = {memory, static_cast<std::uint32_t>(keys), memory.bytes,
                         memory.changes.size(), now};
  switched_on_at_.reset();
  appends_ = true;
  rewrites_ = false;
}

void RedisDisk::on_full_sync(const DataSet& memory, Time now) {
  flush(memory, now);
  appends_ = false;
  rewrites_ = true;
}

void RedisDisk::on_start(bool with_aof) {
  appends_ = with_aof;
  rewrites_ = false;
  switched_on_at_.reset();
}

void RedisDisk::on_switched_on(const DataSet& memory) {
  rewrites_ = true;
  switched_on_at_ = memory.bytes;
}

std::string RedisDisk::info(const DataSet& memory) const {
  if (switched_on_at_) {
    const std::uint64_t since = memory.bytes - std::min(memory.bytes, *switched_on_at_);
    return "aof_rewrite_in_progress:1\r\naof_last_bgrewrite_status:ok\r\naof_current_size:" +
           std::to_string(since) + "\r\naof_base_size:0\r\n";
  }
  const std::uint64_t base = kEmptyBaseBytes + (written_ ? written_->base_keys * kBaseKeyBytes : 0);
  const std::uint64_t bytes = appends_ ? memory.bytes : written_ ? written_->data.bytes : 0;
  const std::uint64_t appended = bytes - (written_ ? written_->base_bytes : 0);
  return "aof_rewrite_in_progress:" + std::string(rewrites_ ? "1" : "0") +
         "\r\naof_current_size:" + std::to_string(base + appended) +
         "\r\naof_base_size:" + std::to_string(base) + "\r\n";
}

}  // namespace azimuth::sim
