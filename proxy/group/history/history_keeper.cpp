#include "proxy/group/history/history_keeper.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "health/history/account.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

// New facts come with an election, whose own saves should have the disk first.
constexpr Duration kSaveHistoryAfter = milliseconds(500);
constexpr Duration kRetryHistoryAfter = seconds(10);

// A time that lies this far before an earlier one shows that the clock was set back.
constexpr std::int64_t kClockSetBackMs = 1000;

constexpr const char* kHistoryNotSavedEvent = "history_not_saved";

history::Archive load_history(const StateFile& directory) {
  if (auto archive = history::decode_archive(directory.read(saved::kHistory)))
    return std::move(*archive);
  if (directory.set_aside(saved::kHistory)) {
    log_warning("history_damaged", {{"file", directory.path_of(saved::kHistory)},
                                    {"effect", "the history is fetched from the other members"}});
  }
  return {};
}

}  // namespace

std::int64_t history_unix_ms(Instant now) {
  return std::clamp<std::int64_t>((now + clock_day()).ms, 0, history::kUnixMsMax);
}

HistoryKeeper::HistoryKeeper(const StateFile& directory, Messenger& messenger,
                             const GroupState& state)
    : messenger_(messenger),
      takes_part_(messenger.gossip().self().takes_part()),
      exchange_(takes_part_ ? load_history(directory) : history::Archive{},
                messenger.gossip().self().boot),
      observer_(exchange_, state),
      file_(directory, saved::kHistory, kHistoryNotSavedEvent, Duration{}),
      saved_digest_(exchange_.facts().digest()) {}

HistoryKeeper::~HistoryKeeper() {
  if (is_unsaved()) file_.replace(encode(exchange_.archive()));
}

void HistoryKeeper::state(Instant now, std::uint64_t epoch, const config::ValuesChange& change) {
  // The time is part of a fact's key, so two changes of one setting must not share it.
  std::int64_t unix_ms = history_unix_ms(now);
  if (unix_ms <= values_unix_ms_ && values_unix_ms_ - unix_ms < kClockSetBackMs)
    unix_ms = std::min(values_unix_ms_ + 1, history::kUnixMsMax);
  values_unix_ms_ = unix_ms;
  for (const auto& [key, value] : change.values)
    exchange_.state(unix_ms, history::ValueChanged{epoch, unix_ms, key, value, change.who});
  send_due(now);
}

void HistoryKeeper::on_round(const history::Observer::Sight& sight) {
  exchange_.set_founding(takes_part_ ? sight.saved.founding : messenger_.gossip().self().founding);
  if (takes_part_) observer_.on_round(sight);
  if (!sight.view.removed) state_unresolved(sight.unix_ms);
  if (sight.view.leader_ready && std::exchange(epoch_, sight.view.epoch) != sight.view.epoch)
    exchange_.compare_soon(sight.now);
  send_due(sight.now);
  save_if_due(sight.now);
}

void HistoryKeeper::on_stream(std::string_view replid, std::uint64_t offset,
                              std::string_view bytes) {
  observer_.on_stream(clock_now(), replid, offset, bytes);
}

void HistoryKeeper::on_datagram(Instant now, const Envelope& envelope) {
  const std::string address = messenger_.address_of(std::string(envelope.sender));
  for (const std::string& answer : exchange_.on_message(now, envelope.body))
    messenger_.send(DatagramKind::kHistory, address, answer);
}

const std::shared_ptr<const history::Report>& HistoryKeeper::report() const {
  if (!report_ || report_->revision != exchange_.facts().digest())
    report_ = std::make_shared<history::Report>(history::account_of(exchange_.facts()));
  return report_;
}

// The comparison is repeated in each round, because a member that has lost its disk learns its
// former numbers from the others.
void HistoryKeeper::state_unresolved(std::int64_t unix_ms) {
  if (!unresolved_ || messenger_.gossip().id_taken()) return;
  const std::string& self = messenger_.gossip().self().id;
  if (unresolved_->any() || exchange_.facts().find(history::Unresolved::kTopic, self) != nullptr)
    exchange_.state(unix_ms, history::Unresolved{self, *unresolved_});
}

void HistoryKeeper::send_due(Instant now) {
  if (!exchange_.is_due(now)) return;
  std::vector<std::string> peers;
  for (const NodeRecord* each : messenger_.gossip().nodes()) {
    if (each->keeps_history && each->lives() && !each->has_left) peers.push_back(each->id);
  }
  for (const auto& [to, bytes] : exchange_.on_tick(now, peers))
    messenger_.send(DatagramKind::kHistory, messenger_.address_of(to), bytes);
}

bool HistoryKeeper::is_unsaved() const {
  return takes_part_ && (saved_digest_ != exchange_.facts().digest() || file_.failed());
}

void HistoryKeeper::save_if_due(Instant now) {
  file_.poll();
  if (!is_unsaved()) return;
  save_at_ = earlier_of(save_at_, now + (file_.failed() ? kRetryHistoryAfter : kSaveHistoryAfter));
  if (now < save_at_) return;
  save_at_ = kNever;
  saved_digest_ = exchange_.facts().digest();
  file_.replace(encode(exchange_.archive()));
}

}  // namespace azimuth
