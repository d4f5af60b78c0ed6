#include "proxy/backup/conversation.h"

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth::backup {
namespace {

constexpr std::size_t kMessageBytesMax = 4 * kPieceBytes;
constexpr std::size_t kWordsMin = 4;
constexpr Duration kReportEvery = milliseconds(200);

}  // namespace

Conversation::Conversation(BlockingSocket& socket, std::string lost)
    : socket_(socket), lost_(std::move(lost)) {}

void Conversation::say(const Command& message) {
  try {
    socket_.send(merge::encode(message));
    socket_.flush();
  } catch (const Failure&) {
    throw Failure(lost_);
  }
}

Command Conversation::hear() {
  for (merge::Words words;;) {
    const std::size_t size = merge::parse_command(unread_, words);
    if (size == merge::kMalformed || (size == 0 && unread_.size() > kMessageBytesMax)) {
      throw Failure("the other side sent a malformed message");
    }
    if (size != 0) {
      Command message(words.begin(), words.end());
      message.resize(std::max(message.size(), kWordsMin));
      unread_.erase(0, size);
      return message;
    }
    try {
      unread_ += socket_.receive();
    } catch (const Failure&) {
      throw Failure(lost_);
    }
  }
}

void Conversation::send_file(std::string_view bytes) {
  for (std::size_t at = 0; at < bytes.size(); at += kPieceBytes) {
    say_alone({"data", std::string(bytes.substr(at, kPieceBytes))});
  }
}

void Conversation::report(std::string_view step, std::uint64_t percent) {
  if (step == step_ && !is_report_due()) return;
  step_ = step;
  reported_ = clock_now();
  say_alone({"progress", step_, std::to_string(percent)});
}

bool Conversation::is_report_due() const { return clock_now() - reported_ >= kReportEvery; }

// Sends `message`, and throws if the client has sent anything. The check is needed because say()
// stops waiting for its output to drain as soon as input arrives. A client that keeps sending
// without reading could otherwise make unsent output pile up in this process.
void Conversation::say_alone(const Command& message) {
  say(message);
  if (is_spoken_to()) throw Failure("the client spoke out of turn");
}

}  // namespace azimuth::backup
