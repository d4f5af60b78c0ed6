#include "health/merge/news.h"

#include <algorithm>
#include <utility>

#include "health/merge/command.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kTailsKept = 8;
constexpr int kNewsSends = 5;
constexpr Duration kNewsInterval = seconds(1);

}  // namespace

void News::on_merged(Instant now, const MergedTail& tail) {
  if (tail == own_) return;
  add(now, own_ = tail);
  sends_left_ = kNewsSends;
  send_at_ = now;
}

void News::on_message(Instant now, std::string_view message) {
  Words record;
  if (parse_command(message, record) != message.size()) return;
  MergedTail tail;
  RecordReader read(record);
  read(tail.at, tail.superseded.bits, tail.history);
  if (read.ok()) add(now, tail);
}

std::string News::on_tick(Instant now) {
  if (now >= watch_until_) {
    watch_until_ = kNever;
    MergedTails tails = *tails_;
    for (MergedTail& tail : tails) tail.superseded = {};
    tails_ = std::make_shared<const MergedTails>(std::move(tails));
  }
  if (sends_left_ == 0 || now < send_at_) return {};
  --sends_left_;
  send_at_ = now + kNewsInterval;
  RecordWriter write;
  write(own_.at, own_.superseded.bits, own_.history);
  return encode(write.record);
}

void News::add(Instant now, const MergedTail& tail) {
  MergedTails tails = tails_ ? *tails_ : MergedTails{};
  if (std::ranges::find(tails, tail) != tails.end()) return;
  if (tails.size() == kTailsKept) tails.pop_back();
  tails.insert(tails.begin(), tail);
  tails_ = std::make_shared<const MergedTails>(std::move(tails));
  watch_until_ = now + kWatchFor;
}

}  // namespace azimuth::merge
