#include "tests/sim/stream_bytes.h"

#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kIndexDigits = 8;
constexpr std::string_view kCopyEnd = "0123456789012345678901234567890123456789";
constexpr std::string_view kCopyBegin =
    "$EOF:0123456789012345678901234567890123456789\r\nREDIS0010";

// A write is a command of three words, so that azimuth can tell it from pings and checkpoints: this
// head, "#INDEX", and padding whose length has as many digits as an index.
constexpr std::string_view kWriteHead = "*3\r\n$1\r\nW\r\n$9\r\n";
constexpr std::size_t kWriteBytesLeast = kWriteHead.size() + 2 * (kIndexDigits + 3) + 2;

std::string index_text(std::size_t index) {
  const std::string digits = std::to_string(index);
  return std::string(kIndexDigits - digits.size(), '0') + digits;
}

std::size_t index_at(std::string_view bytes, std::size_t at) {
  return std::stoul(std::string(bytes.substr(at, kIndexDigits)));
}

}  // namespace

void StreamBytes::encode(const StreamMessage& message, std::string& out) {
  out += message.text;
  if (message.snapshot) {
    out.append(kCopyBegin).append(index_text(snapshots_.size())).append(kCopyEnd);
    snapshots_.push_back(message.snapshot);
  } else if (message.item && !message.item->command.empty()) {
    const StreamItem& item = *message.item;
    out.append(item.command, item.command.size() - (item.end - item.begin));
  } else if (message.item) {
    const std::size_t end = out.size() + (message.item->end - message.item->begin);
    // resize() pads "#INDEX" to the item's length in the stream. If a connection starts in the
    // middle of an item, the remaining length may be so short that resize() truncates the index.
    // That is harmless: only azimuth's own replication connection starts there, and azimuth does
    // not decode the index.
    const std::size_t size = end - out.size();
    if (message.item->write == 0 || message.item->erases || size < kWriteBytesLeast) {
      out.append("#").append(index_text(items_.size())).resize(end, '.');
    } else {
      out.append(kWriteHead).append("#").append(index_text(items_.size())).append("\r\n$");
      out.append(index_text(size - kWriteBytesLeast)).append("\r\n").resize(end - 2, '.');
      out.append("\r\n");
    }
    items_.push_back(*message.item);
  }
}

std::optional<StreamMessage> StreamBytes::decode(std::string_view& bytes) const {
  while (bytes.starts_with('\n')) bytes.remove_prefix(1);  // keep-alive newlines
  StreamMessage message;
  std::size_t size = 0;
  if (bytes.starts_with('#') || bytes.starts_with(kWriteHead)) {
    const std::size_t at = bytes.starts_with('#') ? 1 : kWriteHead.size() + 1;
    if (bytes.size() < at + kIndexDigits) return std::nullopt;
    message.item = items_.at(index_at(bytes, at));
    size = message.item->end - message.item->begin;
  } else if (bytes.starts_with('*')) {
    std::string_view rest = bytes;
    resp::Value command;
    if (resp::parse(rest, command) == resp::Parsed::kIncomplete) return std::nullopt;
    size = bytes.size() - rest.size();
    message.item = {.command = std::string(bytes.substr(0, size))};
  } else if (bytes.starts_with('$')) {
    size = kCopyBegin.size() + kIndexDigits + kCopyEnd.size();
    if (bytes.size() >= size) message.snapshot = snapshots_.at(index_at(bytes, kCopyBegin.size()));
  } else {
    size = std::min(bytes.find('\n'), bytes.size()) + 1;
    message.text = bytes.substr(0, size);
  }
  if (bytes.size() < size) return std::nullopt;
  bytes.remove_prefix(size);
  return message;
}

}  // namespace azimuth::sim
