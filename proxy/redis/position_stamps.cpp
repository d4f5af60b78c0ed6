#include "proxy/redis/position_stamps.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "conf/limits.h"
#include "session/strict_integer.h"

namespace azimuth {
namespace {

constexpr std::string_view kStampNote = "stamp ";
constexpr std::string_view kNoStamp = "-TRYAGAIN azimuth: Redis has not said how far it is\r\n";
constexpr std::string_view kOldNode =
    "-NOPERM azimuth: this user may not ask ROLE, and the azimuth at that Redis is too old to ask "
    "in its place\r\n";

std::optional<uint64_t> take_number(std::string_view& text) {
  const size_t end = text.find(' ');
  if (end == std::string_view::npos) return std::nullopt;
  const std::optional<int64_t> number = parse_integer(text.substr(0, end));
  text.remove_prefix(end + 1);
  if (!number || *number < 0) return std::nullopt;
  return static_cast<uint64_t>(*number);
}

}  // namespace

bool HelloCount::feed(std::string_view bytes) {
  const uint64_t before = count_;
  while (matched_ != 0 && !bytes.empty()) {
    if (bytes.front() != kField[matched_]) {
      matched_ = 0;
      break;
    }
    bytes.remove_prefix(1);
    matched_ = (matched_ + 1) % kField.size();
    count_ += matched_ == 0;
  }
  if (bytes.empty()) return count_ != before;
  while (const void* found = ::memmem(bytes.data(), bytes.size(), kField.data(), kField.size())) {
    ++count_;
    bytes.remove_prefix(static_cast<size_t>(static_cast<const char*>(found) - bytes.data()) +
                        kField.size());
  }
  bytes.remove_prefix(bytes.size() - std::min(bytes.size(), kField.size()));
  const size_t start = bytes.rfind(kField.front());
  if (start != std::string_view::npos && kField.starts_with(bytes.substr(start))) {
    matched_ = bytes.size() - start;
  }
  return count_ != before;
}

std::string encode(const Stamp& stamp) {
  std::string note = std::string(kStampNote) + std::to_string(stamp.hellos) + ' ' +
                     std::to_string(stamp.series) + ' ';
  return note.append(stamp.text, 0, kLinkControlFrameBytesMax - note.size());
}

std::optional<Stamp> decode_stamp(std::string_view note) {
  if (!note.starts_with(kStampNote)) return std::nullopt;
  note.remove_prefix(kStampNote.size());
  const std::optional<uint64_t> hellos = take_number(note);
  const std::optional<uint64_t> series = take_number(note);
  if (!hellos || !series || note.empty()) return std::nullopt;
  return Stamp{*hellos, *series, std::string(note)};
}

void PositionStamps::want(uint64_t sent) {
  wanted_ = true;
  valid_from_ = sent;
}

PositionStamps::Intake PositionStamps::count_and_keep(std::string_view bytes) {
  const bool found = hellos_.feed(bytes);
  if (!found && kept_.empty()) return Intake::kPass;
  BlockRef copy(Block::make(static_cast<uint32_t>(bytes.size())));
  bytes.copy(copy->data(), bytes.size());
  kept_.push_back({std::move(copy), hellos_.count()});
  kept_bytes_ += bytes.size();
  return found ? Intake::kKeptAsk : Intake::kKept;
}

void PositionStamps::on_stamp(Stamp stamp, uint64_t sent) {
  if (stamp.series != 0 && std::exchange(series_, stamp.series) != stamp.series) valid_from_ = sent;
  latest_ = std::move(stamp);
}

BlockRef PositionStamps::release(bool anyway) {
  if (kept_.empty() || (!anyway && kept_.front().hellos > latest_.hellos)) return {};
  BlockRef bytes = std::move(kept_.front().bytes);
  released_hellos_ = kept_.front().hellos;
  kept_bytes_ -= bytes->capacity;
  kept_.pop_front();
  return bytes;
}

PositionStamps::Answer PositionStamps::answer(uint64_t place) const {
  const std::string_view text = latest_.text.empty() ? kNoStamp : std::string_view(latest_.text);
  if (released_hellos_ > latest_.hellos) return {Verdict::kMissing, kNoStamp};
  if (!wanted_ || place < valid_from_) return {Verdict::kAskAgain, text};
  // The far node would have confirmed in front of this reply.
  if (!begun_) return {Verdict::kDenied, kOldNode};
  if (text.starts_with("-NOPERM")) return {Verdict::kDenied, text};
  return {text.starts_with('-') ? Verdict::kMissing : Verdict::kStamped, text};
}

}  // namespace azimuth
