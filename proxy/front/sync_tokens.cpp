#include "proxy/front/sync_tokens.h"

#include <functional>

namespace azimuth {

SyncTokens::Signed& SyncTokens::slot_of(std::string_view text) {
  return recent_[std::hash<std::string_view>{}(text) % recent_.size()];
}

std::string_view SyncTokens::make(Position position) {
  if (last_.text.empty() || last_.position != position || generation_ != tokens_.generation()) {
    generation_ = tokens_.generation();
    last_ = {tokens_.make(position), position};
    slot_of(last_.text) = last_;
  }
  made_.clear();
  return (made_ << last_.text << "." << ++number_).view();
}

std::optional<Position> SyncTokens::read(std::string_view token) {
  if (token.empty()) return Position{};
  const std::string_view text = token.substr(0, token.find('.', token.find('.') + 1));
  Signed& slot = slot_of(text);
  if (slot.text == text) return slot.position;
  const Result<Position> position = tokens_.read(text);
  if (!position.ok()) return std::nullopt;
  slot = {std::string(text), *position};
  return *position;
}

}  // namespace azimuth
