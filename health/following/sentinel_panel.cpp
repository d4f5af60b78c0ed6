#include "health/following/sentinel_panel.h"

#include <algorithm>
#include <utility>

#include "health/base/lookup.h"

namespace azimuth {
namespace {

std::size_t votes_for(const std::vector<const SentinelWord*>& words, const SentinelWord& word) {
  return static_cast<std::size_t>(std::ranges::count_if(
      words, [&](const auto* each) { return each->primary.address == word.primary.address; }));
}

void add_address(std::vector<Endpoint>& list, const Endpoint& address) {
  if (list.size() < kDiscoveredMax) add_once(list, address);
}

}  // namespace

SentinelPanel::SentinelPanel(const std::vector<Endpoint>& listed) {
  for (const Endpoint& each : listed) seats_.push_back({.address = each, .listed = true});
}

void SentinelPanel::on_replies(const Endpoint& address, const std::string& reached,
                               std::span<const std::string> replies) {
  for (Seat& seat : seats_) {
    if (seat.address != address) continue;
    Result<SentinelWord> word = read_sentinel_word(replies, seat.word);
    if (!word.ok()) return on_trouble(address, Contact::kRefuses, word.error().message);
    seat.contact = Contact::kAnswers;
    seat.trouble.clear();
    seat.reached = reached;
    seat.word = std::move(*word);
  }
}

void SentinelPanel::on_trouble(const Endpoint& address, Contact contact, const std::string& why) {
  for (Seat& seat : seats_) {
    if (seat.address != address) continue;
    seat.contact = contact;
    seat.trouble = why;
  }
}

void SentinelPanel::deliberate(bool afresh) {
  Words words;
  std::size_t voters = 0;
  bool all_heard = true;
  for (const Seat& seat : seats_) {
    if (is_second_name(seat)) continue;
    ++voters;
    all_heard = all_heard && seat.contact != Contact::kUnasked;
    if (seat.contact == Contact::kAnswers) words.push_back(&seat.word);
  }
  const bool majority = std::ranges::any_of(
      words, [&](const SentinelWord* each) { return 2 * votes_for(words, *each) > voters; });
  if (majority || (all_heard && (!verdict_ || afresh))) vote(words);
  if (!verdict_) return;

  std::erase_if(words, [this](const SentinelWord* each) { return !is_ours(*each); });
  for (const SentinelWord* each : words) {
    const bool confirms = each->primary.address == verdict_->primary.address &&
                          each->config_epoch == verdict_->config_epoch;
    if (confirms || each->config_epoch > verdict_->config_epoch) verdict_ = *each;
  }
  failing_over_ = false;
  calm_ = 2 * votes_for(words, *verdict_) > voters;
  for (const SentinelWord* each : words) {
    if (each->primary.address != verdict_->primary.address) continue;
    failing_over_ = failing_over_ || each->failing_over;
    calm_ = calm_ && !each->failing_over && !each->primary_down;
  }
  if (!words.empty()) discover(words);
}

// Most votes win, then the highest epoch. A tie changes nothing.
void SentinelPanel::vote(const Words& words) {
  if (words.empty()) return;
  const auto rank = [&](const SentinelWord* word) {
    return std::pair(votes_for(words, *word), word->config_epoch);
  };
  const SentinelWord* const best = std::ranges::max(words, {}, rank);
  for (const SentinelWord* each : words) {
    if (rank(each) == rank(best) && each->primary.address != best->primary.address) return;
  }
  if (!is_ours(*best)) servers_.clear();
  verdict_ = *best;
  for (const SentinelWord::Server& each : best->replicas) add_address(servers_, each.address);
}

// Any Sentinel may lead a failover, so those that the settings leave out are asked, too.
void SentinelPanel::discover(const Words& ours) {
  std::vector<Endpoint> others;
  servers_.clear();
  if (verdict_) servers_.push_back(verdict_->primary.address);
  for (const SentinelWord* word : ours) {
    add_address(servers_, word->primary.address);
    for (const auto& each : word->replicas) add_address(servers_, each.address);
    for (const auto& each : word->sentinels) add_address(others, each.address);
  }
  // No Sentinel lists itself, so the last one that answers is in nobody's list.
  const bool alone = ours.size() == 1;
  std::erase_if(seats_, [&](const Seat& seat) {
    const bool last = alone && seat.contact == Contact::kAnswers && is_ours(seat.word);
    return !seat.listed && !last && !is_in(seat.address, others);
  });
  for (const Endpoint& address : others) {
    const auto is_it = [&, text = to_string(address)](const Seat& seat) {
      return seat.address == address || seat.reached == text;
    };
    if (std::ranges::none_of(seats_, is_it)) seats_.push_back({.address = address});
  }
}

bool SentinelPanel::is_second_name(const Seat& seat) const {
  return !seat.reached.empty() && std::any_of(seats_.data(), &seat, [&](const Seat& each) {
    return each.reached == seat.reached;
  });
}

bool SentinelPanel::is_ours(const SentinelWord& word) const {
  if (!verdict_) return false;
  const auto is_primary = [&named = verdict_->primary.address](const SentinelWord::Server& each) {
    return each.address == named;
  };
  return is_primary(word.primary) || is_in(word.primary.address, servers_) ||
         std::ranges::any_of(word.replicas, is_primary);
}

bool SentinelPanel::is_foreign(const Seat& seat) const {
  return verdict_ && seat.contact == Contact::kAnswers && !is_ours(seat.word);
}

std::string SentinelPanel::why_no_verdict() const {
  std::string why;
  for (const Seat& seat : seats_) {
    why += (why.empty() ? "Sentinel " : "; ") + to_string(seat.address);
    if (seat.contact == Contact::kAnswers) {
      why += " names " + to_string(seat.word.primary.address);
    } else {
      why += seat.contact == Contact::kUnasked ? " has not answered yet" : ": " + seat.trouble;
    }
  }
  return why;
}

}  // namespace azimuth
