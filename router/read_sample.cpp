#include "router/read_sample.h"

#include <algorithm>
#include <utility>

#include "router/slots.h"
#include "session/own_command.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// As many keys as make a command worth its while, but none that others have to wait for.
constexpr std::uint32_t kTouchKeys = 64;
constexpr std::uint32_t kPeriodMsMin = 50;
// A long key takes longer to read and to compare.
constexpr std::uint32_t kBytesOfOneKey = 64;

}  // namespace

std::string ReadSample::Touch::command() const {
  return "*" + std::to_string(keys + 1) + "\r\n$5\r\n" + own_name("touch") + "\r\n" + words;
}

void ReadSample::set_share(std::uint32_t keys_per_s) {
  if (std::exchange(share_, keys_per_s) == keys_per_s) return;
  touches_.clear();
  due_ms_ = seen_ = left_ = 0;
  skip_ = UINT32_MAX;
  if (share_ == 0) return;
  period_ms_ = std::max(kPeriodMsMin, 1000 * (kTouchKeys + kTouchCost) / share_);
  room_ = static_cast<std::uint32_t>(std::uint64_t{share_} * period_ms_ / 1000);
}

// Knuth's generator: quick, and good enough to draw a sample. The seed comes from the caller.
std::uint32_t ReadSample::next_number() {
  state_ = state_ * 6364136223846793005U + 1442695040888963407U;
  return static_cast<std::uint32_t>(state_ >> 32);
}

// Between 0 and twice the mean: what is read in a regular order is drawn from everywhere.
std::uint32_t ReadSample::next_skip() { return next_number() % (2 * every_ - 1); }

void ReadSample::add(const void* reader, std::string_view request) {
  skip_ = next_skip();
  ++drawn_;
  std::vector<std::string_view> args;
  collect_args(request.data(), request.data() + request.size(), args);
  const CommandRow* const row = args.empty() ? nullptr : find_command(args[0]);
  if (row == nullptr) return;
  std::vector<std::string_view> keys;
  find_keys(*row, args, keys);
  // From anywhere on: where there is no room for all, the last ones are not always left out.
  const std::size_t first = keys.empty() ? 0 : next_number() % keys.size();
  for (std::size_t i = 0; i < keys.size(); ++i) {
    if (add_key(reader, keys[(first + i) % keys.size()])) continue;
    skip_ = UINT32_MAX;  // until the next period
    return;
  }
}

bool ReadSample::add_key(const void* reader, std::string_view key) {
  auto touch = std::find_if(touches_.begin(), touches_.end(),
                            [&](const Touch& each) { return each.reader == reader; });
  std::uint32_t cost = 1 + static_cast<std::uint32_t>(key.size()) / kBytesOfOneKey;
  if (touch == touches_.end()) cost += kTouchCost;
  cost_ += cost;
  if (cost > left_) return false;
  left_ -= cost;
  if (touch == touches_.end()) touch = touches_.insert(touch, Touch{reader, 0, {}});
  ++touch->keys;
  append_bulk(touch->words, key);
  return true;
}

std::vector<ReadSample::Touch> ReadSample::take(std::uint64_t now_ms) {
  if (share_ == 0 || now_ms < due_ms_) return {};
  due_ms_ = now_ms + period_ms_;
  // As many reads are expected in the next period, at the same cost each.
  const std::uint64_t each = drawn_ == 0 ? 1 : std::max<std::uint64_t>(cost_ / drawn_, 1);
  every_ =
      static_cast<std::uint32_t>(std::clamp<std::uint64_t>(seen_ * each / room_ + 1, 1, 1 << 20));
  seen_ = drawn_ = cost_ = 0;
  left_ = room_;
  skip_ = next_skip();
  return std::exchange(touches_, {});
}

}  // namespace azimuth
