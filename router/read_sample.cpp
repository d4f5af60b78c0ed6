// Samples the reads at replicas, and builds TOUCH commands that keep the primary from evicting
// those keys. The "budget" limits how many keys are touched.
#include "router/read_sample.h"

#include <algorithm>
#include <utility>

#include "router/slots.h"
#include "session/own_command.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// The intended number of keys in one TOUCH. It is large enough to justify the overhead of a
// command, and small enough not to delay other clients.
constexpr std::uint32_t kTouchKeys = 64;
constexpr std::uint32_t kPeriodMsMin = 50;
// A long key takes Redis longer to read and compare. So every kBytesOfOneKey bytes of its name are
// charged to the budget as one extra key.
constexpr std::uint32_t kBytesOfOneKey = 64;

std::uint64_t cost_of_key(std::string_view key) { return 1 + key.size() / kBytesOfOneKey; }

}  // namespace

std::string ReadSample::Touch::command() const {
  std::vector<std::string_view> words = {"TOUCH"};
  words.insert(words.end(), keys.begin(), keys.end());
  return own_request(words);
}

void ReadSample::set_share(std::uint32_t keys_per_s) {
  if (share_ == keys_per_s) return;
  *this = ReadSample(state_);
  share_ = keys_per_s;
  if (share_ == 0) return;
  skip_ = 0;
  period_ms_ = std::max(kPeriodMsMin, 1000 * (kTouchKeys + kTouchCost) / share_);
  room_ = static_cast<std::uint32_t>(std::uint64_t{share_} * period_ms_ / 1000);
}

// Returns a pseudo-random number from Knuth's linear congruential generator, which is fast and good
// enough for sampling. The seed is passed to the constructor.
std::uint32_t ReadSample::next_number() {
  state_ = state_ * 6364136223846793005U + 1442695040888963407U;
  return static_cast<std::uint32_t>(state_ >> 32);
}

// Returns how many reads to skip, from 0 to twice the mean. A fixed stride could always hit the
// same keys of a regular access pattern.
std::uint64_t ReadSample::next_skip() { return next_number() % (2 * every_ - 1); }

void ReadSample::add(const Reader& reader, std::string_view request) {
  std::vector<std::string_view> args, keys;
  collect_args(request.data(), request.data() + request.size(), args);
  const CommandRow* const row = args.empty() ? nullptr : find_command(args[0]);
  if (row != nullptr) find_keys(*row, args, keys);
  // If the loop halves the sampling rate, the new rate also applies to this request's remaining
  // keys.
  const std::uint64_t drawn_from = every_;
  for (const std::string_view key : keys) {
    if (next_number() % every_ >= drawn_from || kTouchCost + cost_of_key(key) > room_) continue;
    waiting_.push_back({reader, std::string(key)});
    std::swap(waiting_.back(), waiting_[next_number() % waiting_.size()]);
    cost_ += cost_of_key(key);
    if (cost_ <= std::max(share_, room_)) continue;
    every_ *= 2;
    std::erase_if(waiting_, [this](const Key&) { return next_number() > UINT32_MAX / 2; });
    cost_ = 0;
    for (const Key& kept : waiting_) cost_ += cost_of_key(kept.name);
  }
  skip_ = next_skip();
}

std::vector<ReadSample::Touch> ReadSample::take(std::uint64_t now_ms) {
  if (share_ == 0 || now_ms < due_ms_) return {};
  due_ms_ = now_ms + period_ms_;
  std::vector<Touch> touches;
  std::uint64_t left = room_;
  while (!waiting_.empty() && kTouchCost + cost_of_key(waiting_.front().name) <= left) {
    Touch& touch = touches.emplace_back(Touch{waiting_.front().reader, {}});
    left -= kTouchCost;
    std::erase_if(waiting_, [&](const Key& key) {
      if (key.reader != touch.reader || cost_of_key(key.name) > left) return false;
      left -= cost_of_key(key.name);
      cost_ -= cost_of_key(key.name);
      touch.keys.push_back(key.name);
      return true;
    });
  }
  const std::uint64_t seen = std::exchange(seen_, 0);
  if (!waiting_.empty()) return touches;
  // All sampled keys fitted into this period's budget, so about double the sampling rate. If the
  // period had few reads, raise the rate further, to one that would have filled the budget.
  every_ = std::min(every_ / 2, seen / room_) + 1;
  skip_ = next_skip();
  return touches;
}

}  // namespace azimuth
