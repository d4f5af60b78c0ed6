#include "proxy/peer/lease_note.h"

#include <algorithm>

#include "health/base/wire.h"

namespace azimuth {
namespace {

constexpr std::string_view kReadLeaseQuestion = "lease? ";
constexpr std::string_view kReadLeaseAnswer = "lease: ";

}  // namespace

void fields(auto& codec, MaybeConst<ReadLease> auto& m) {
  codec.byte(m.standing, LeaseStanding::kAwaited), codec(m.offset);
}

std::optional<std::uint64_t> decode_lease_question(std::string_view note) {
  return from_wire<std::uint64_t>(note, kReadLeaseQuestion);
}

std::string lease_answer(ReadLease lease) { return to_wire(lease, kReadLeaseAnswer); }

std::string LeaseQuestions::ask(std::uint64_t epoch, std::uint64_t gates_owed, bool provable) {
  open_.push_back({gates_answered_ + gates_owed, provable, std::nullopt});
  return to_wire(epoch, kReadLeaseQuestion);
}

bool LeaseQuestions::on_note(std::string_view note) {
  if (!note.starts_with(kReadLeaseAnswer)) return false;
  const auto asked = std::ranges::find_if(open_, [](const Open& each) { return !each.answer; });
  if (asked == open_.end()) return true;
  const std::optional<ReadLease> told = from_wire<ReadLease>(note, kReadLeaseAnswer);
  const bool usable = told && (asked->provable || told->standing != LeaseStanding::kHeld);
  asked->answer = usable ? *told : ReadLease{LeaseStanding::kRefused};
  return true;
}

std::optional<ReadLease> LeaseQuestions::on_gate() {
  ++gates_answered_;
  if (open_.empty() || open_.front().gate != gates_answered_) return std::nullopt;
  const ReadLease lease = open_.front().answer.value_or(ReadLease{LeaseStanding::kExempt});
  open_.pop_front();
  return lease;
}

}  // namespace azimuth
