#include "proxy/redis/position_stamps.h"

#include <algorithm>
#include <cstring>

#include "conf/limits.h"
#include "session/words.h"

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

// Counts the occurrences of `word` that end in `bytes`. `matched` carries the length of a partial
// match from one call to the next.
uint64_t count_word(std::string_view word, std::string_view bytes, size_t& matched) {
  const std::string_view rest = word.substr(matched);
  if (bytes.size() < rest.size() && rest.starts_with(bytes)) {
    matched += bytes.size();
    return 0;
  }
  uint64_t count = std::exchange(matched, 0) != 0 && bytes.starts_with(rest) ? 1 : 0;
  while (const void* found = ::memmem(bytes.data(), bytes.size(), word.data(), word.size())) {
    ++count;
    bytes.remove_prefix(static_cast<size_t>(static_cast<const char*>(found) - bytes.data()) +
                        word.size());
  }
  bytes.remove_prefix(bytes.size() - std::min(bytes.size(), word.size()));
  const size_t start = bytes.rfind(word.front());
  if (start != std::string_view::npos && word.starts_with(bytes.substr(start))) {
    matched = bytes.size() - start;
  }
  return count;
}

}  // namespace

bool FrameCount::feed(std::string_view bytes) {
  const uint64_t before = count();
  hellos_ += count_word(kHello, bytes, of_hello_);
  if (counts_messages_) {
    messages_ += count_word(kMessage, bytes, of_message_);
    messages_ += count_word(kInvalidation, bytes, of_invalidation_);
  }
  if (counts_confirmations_) messages_ += count_word(kConfirmation, bytes, of_confirmation_);
  return count() != before;
}

std::string encode(const Stamp& stamp) {
  std::string note = std::string(kStampNote) + std::to_string(stamp.frames) + ' ' +
                     std::to_string(stamp.series) + ' ';
  return note.append(stamp.text, 0, kLinkControlFrameBytesMax - note.size());
}

std::optional<Stamp> decode_stamp(std::string_view note) {
  if (!note.starts_with(kStampNote)) return std::nullopt;
  note.remove_prefix(kStampNote.size());
  const std::optional<uint64_t> frames = take_number(note);
  const std::optional<uint64_t> series = take_number(note);
  if (!frames || !series || note.empty()) return std::nullopt;
  return Stamp{*frames, *series, std::string(note)};
}

void PositionStamps::want(uint64_t sent) {
  wanted_ = true;
  valid_from_ = sent;
}

void PositionStamps::begin_for_messages() {
  frames_.count_messages();
  messages_from_ = std::min(messages_from_, frames_.count());
}

PositionStamps::Intake PositionStamps::count_and_keep(std::string_view bytes) {
  const uint64_t hellos = frames_.hellos();
  const bool found = frames_.feed(bytes);
  if (!found && kept_.empty()) return Intake::kPass;
  BlockRef copy(Block::make(static_cast<uint32_t>(bytes.size())));
  bytes.copy(copy->data(), bytes.size());
  kept_.push_back({std::move(copy), frames_.count(), frames_.hellos() != hellos});
  kept_bytes_ += bytes.size();
  return found ? Intake::kKeptAsk : Intake::kKept;
}

void PositionStamps::on_stamp(Stamp stamp, uint64_t sent) {
  if (stamp.series != 0 && std::exchange(series_, stamp.series) != stamp.series) valid_from_ = sent;
  latest_ = std::move(stamp);
}

BlockRef PositionStamps::release(bool anyway) {
  if (kept_.empty()) return {};
  const bool overflows = full() && !kept_.front().hello;
  if (!anyway && !overflows && kept_.front().frames > latest_.frames) return {};
  BlockRef bytes = std::move(kept_.front().bytes);
  released_frames_ = kept_.front().frames;
  kept_bytes_ -= bytes->capacity;
  kept_.pop_front();
  return bytes;
}

PositionStamps::Answer PositionStamps::answer(uint64_t place) const {
  const std::string_view text = latest_.text.empty() ? kNoStamp : std::string_view(latest_.text);
  if (released_frames_ > latest_.frames) return {Verdict::kMissing, kNoStamp};
  if (!wanted_ || place < valid_from_) return {Verdict::kAskAgain, text};
  // A remote node that supports Stamps would have sent kStampsFollowNote before this reply.
  if (!begun_) return {Verdict::kDenied, kOldNode};
  if (text.starts_with("-NOPERM")) return {Verdict::kDenied, text};
  return {text.starts_with('-') ? Verdict::kMissing : Verdict::kStamped, text};
}

// A pub/sub message that began to arrive before begin_for_messages() has no Stamp of its own.
std::string_view PositionStamps::of_message() const {
  const bool stamped = messages_from_ < released_frames_ && released_frames_ <= latest_.frames;
  return stamped ? std::string_view(latest_.text) : std::string_view();
}

}  // namespace azimuth
