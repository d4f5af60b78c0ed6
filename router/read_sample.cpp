#include "router/read_sample.h"

#include <algorithm>
#include <utility>

#include "router/route.h"
#include "session/own_command.h"
#include "session/request_framer.h"
#include "session/strict_integer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// As many keys as make a command worth its while, but none that others have to wait for.
constexpr std::uint32_t kTouchKeys = 64;
constexpr std::uint32_t kPeriodMsMin = 50;
// A long key takes longer to read and to compare.
constexpr std::uint32_t kBytesOfOneKey = 64;

}  // namespace

std::vector<std::string_view> keys_of_read(const CommandRow& row,
                                           std::span<const std::string_view> args) {
  std::vector<std::string_view> keys;
  const auto argc = static_cast<std::int64_t>(args.size());
  std::int64_t first = row.first_key, end = 0, step = std::max<std::int64_t>(row.key_step, 1);
  if (first > 0) {
    end = (row.last_key < 0 ? argc + row.last_key : row.last_key) + 1;
  } else if (is(row, CommandId::kXread)) {
    const auto streams = std::find_if(args.begin(), args.end(), [](std::string_view word) {
      return equal_ignoring_case(word, "STREAMS");
    });
    if (streams == args.end()) return keys;
    first = streams - args.begin() + 1;
    end = first + (argc - first) / 2;
  } else if (has_flag(row, kMovableKeys) && argc > 2) {
    first = is_script(row) ? 3 : 2;  // EVAL_RO script numkeys key ...; SINTERCARD numkeys key ...
    const auto count = parse_integer(args[static_cast<std::size_t>(first - 1)]);
    if (!count || *count < 1 || *count > argc - first) return keys;
    end = first + *count;
  }
  for (std::int64_t i = first; i < std::min(end, argc); i += step) {
    keys.push_back(args[static_cast<std::size_t>(i)]);
  }
  return keys;
}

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
  const std::vector<std::string_view> keys = keys_of_read(*row, args);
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
  touch->words.append("$").append(std::to_string(key.size())).append("\r\n");
  touch->words.append(key).append("\r\n");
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
