// The header upstash-sync-token: AZIMUTH TOKEN's text, a dot, and a number that differs in every
// response. Owned by one worker.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/token.h"
#include "proxy/rest/bytes.h"

namespace azimuth {

class SyncTokens {
 public:
  // A `random` start keeps the numbers of different workers and nodes apart.
  SyncTokens(const Tokens& tokens, uint64_t random) : tokens_(tokens), number_(random >> 16) {}

  // The text is valid until the next call.
  std::string_view make(Position position) {
    if (last_.text.empty() || last_.position != position || generation_ != tokens_.generation()) {
      generation_ = tokens_.generation();
      last_ = {tokens_.make(position), position};
      slot_of(last_.text) = last_;
    }
    made_.clear();
    return (made_ << last_.text << "." << ++number_).view();
  }

  // The number is optional. An empty token has the position zero, and a foreign one none.
  std::optional<Position> read(std::string_view token) {
    if (token.empty()) return Position{};
    const std::string_view text = token.substr(0, token.find('.', token.find('.') + 1));
    Signed& slot = slot_of(text);
    if (slot.text == text) return slot.position;
    const Result<Position> position = tokens_.read(text);
    if (!position.ok()) return std::nullopt;
    slot = {std::string(text), *position};
    return *position;
  }

 private:
  struct Signed {
    std::string text;
    Position position;
  };
  Signed& slot_of(std::string_view text) {
    return recent_[std::hash<std::string_view>{}(text) % recent_.size()];
  }

  const Tokens& tokens_;
  uint64_t number_;
  uint64_t generation_ = 0;  // of the keys that last_ was signed under
  rest::Bytes made_;
  // Signatures are cached, because they are slow: the requests of one batch share a position, and
  // tokens mostly return to the worker that made them.
  Signed last_;
  std::array<Signed, 256> recent_;
};

}  // namespace azimuth
