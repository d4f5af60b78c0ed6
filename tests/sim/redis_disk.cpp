#include "tests/sim/redis_disk.h"

namespace azimuth::sim {

namespace {

constexpr std::uint64_t kEmptyBaseBytes = 89, kBaseKeyBytes = 200;

}  // namespace

void RedisDisk::write(const DataSet& memory) {
  if (!appends_) return;
  if (!written_) written_.emplace();
  written_->data = memory;
}

void RedisDisk::flush(const DataSet& memory) {
  write(memory);
  flushed_ = written_;
}

void RedisDisk::end_rewrite(const DataSet& memory) {
  const std::size_t keys = memory.present.count() + (memory.checkpoint() != Position{} ? 1 : 0);
  written_ = flushed_ = {memory, static_cast<std::uint32_t>(keys), memory.bytes};
  appends_ = true;
  rewrites_ = false;
}

void RedisDisk::on_full_sync(const DataSet& memory) {
  flush(memory);
  appends_ = false;
  rewrites_ = true;
}

void RedisDisk::on_start() {
  appends_ = true;
  rewrites_ = false;
}

std::string RedisDisk::info(const DataSet& memory) const {
  const std::uint64_t base = kEmptyBaseBytes + (written_ ? written_->base_keys * kBaseKeyBytes : 0);
  const std::uint64_t bytes = appends_ ? memory.bytes : written_ ? written_->data.bytes : 0;
  const std::uint64_t appended = bytes - (written_ ? written_->base_bytes : 0);
  return "aof_rewrite_in_progress:" + std::string(rewrites_ ? "1" : "0") +
         "\r\naof_current_size:" + std::to_string(base + appended) +
         "\r\naof_base_size:" + std::to_string(base) + "\r\n";
}

}  // namespace azimuth::sim
