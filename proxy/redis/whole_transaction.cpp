#include "proxy/redis/whole_transaction.h"

#include "session/reply_framer.h"

namespace azimuth {

TransactionHead read_transaction_head(std::string_view bytes, uint32_t commands) {
  using enum TransactionHead::Outcome;
  TransactionHead head;
  const auto with = [&head](TransactionHead::Outcome outcome) {
    head.outcome = outcome;
    return head;
  };
  for (uint32_t index = 0; !bytes.empty(); ++index) {
    const char type = bytes.front();
    const bool of_exec = index + 1 == commands;
    if (of_exec && (type == '*' || type == '_')) return with(kExecuted);
    if (type != '+' && type != '-') return with(kLeftOpen);
    const size_t size = ReplyCursor::quick(bytes.data(), bytes.data() + bytes.size());
    if (size == 0) break;
    if (type == '-' && head.error.empty()) {
      head.error = bytes.substr(0, size);
      head.refused = index;
      if (index == 0) return with(kNotBegun);
    }
    if (of_exec) return with(bytes.starts_with("-EXECABORT ") ? kAborted : kLeftOpen);
    bytes.remove_prefix(size);
  }
  return {};
}

std::string_view error_in(const Entry& entry, std::string_view reply) {
  using enum TransactionHead::Outcome;
  if (entry.topic != Topic::kTransaction) return reply.starts_with('-') ? reply : "";
  const TransactionHead head = read_transaction_head(reply, entry.replies);
  return head.outcome == kExecuted || head.outcome == kNotBegun ? "" : head.error;
}

std::string failing_with(const Entry& entry, std::string error) {
  if (entry.topic != Topic::kTransaction) return error;
  std::string replies = "+OK\r\n";
  for (uint32_t i = 2; i < entry.replies; ++i) replies += "+QUEUED\r\n";
  return replies + error;
}

uint16_t command_in_transaction(std::string_view request, uint32_t index) {
  ReplyReader reader(request);
  while (index-- != 0) reader.skip();
  ReplyElement words, name;
  const CommandRow* const row = reader.read(words, name) ? find_command(name.text) : nullptr;
  return row != nullptr ? row->id : static_cast<uint16_t>(CommandId::kExec);
}

uint64_t ExecCheck::send_limit(RequestQueue& queue) {
  bool found = false;
  const RequestQueue::Spot behind = queue.find([&found](const Entry& entry, uint64_t) {
    if (entry.injected || entry.answered()) return false;
    if (found) return true;
    found = entry.topic == Topic::kTransaction;
    return false;
  });
  pending_ = found;
  return behind.index != queue.size() ? behind.place : RequestQueue::kNoFence;
}

}  // namespace azimuth
