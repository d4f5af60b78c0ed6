#include "health/following/sentinel_panel.h"

#include <algorithm>
#include <utility>

#include "health/base/announced_address.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "session/reply_framer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kSentinelTextBytesMax = 200;

std::size_t votes_for(const std::vector<const SentinelWord*>& words, const SentinelWord& word) {
  return static_cast<std::size_t>(std::ranges::count_if(
      words, [&](const auto* each) { return each->primary.address == word.primary.address; }));
}

void add_address(std::vector<Endpoint>& list, const Endpoint& address) {
  if (list.size() < kDiscoveredMax) add_once(list, address);
}

struct SentinelEntry {
  std::string_view host, port, run_id, flags, config_epoch, down_after_ms;
};

// An array of names and values in turn.
std::optional<SentinelEntry> read_sentinel_entry(ReplyReader& reader) {
  ReplyElement array, key, value;
  if (!reader.next(array) || !array.is_aggregate()) return std::nullopt;
  SentinelEntry entry;
  for (std::uint64_t i = 0; i < array.children / 2; ++i) {
    if (!reader.next(key) || !reader.next(value)) return std::nullopt;
    if (key.text == "ip") entry.host = value.text;
    if (key.text == "port") entry.port = value.text;
    if (key.text == "runid") entry.run_id = value.text.substr(0, kSentinelTextBytesMax);
    if (key.text == "flags") entry.flags = value.text;
    if (key.text == "config-epoch") entry.config_epoch = value.text;
    if (key.text == "down-after-milliseconds") entry.down_after_ms = value.text;
  }
  return entry;
}

// An error, as for a user who may not ask, is an empty list.
std::vector<SentinelWord::Server> read_sentinel_list(std::string_view reply) {
  std::vector<SentinelWord::Server> list;
  ReplyReader reader(reply);
  ReplyElement array;
  if (!reader.next(array)) return list;
  while (list.size() < kDiscoveredMax) {
    const std::optional<SentinelEntry> entry = read_sentinel_entry(reader);
    if (!entry) break;
    if (const auto address = announced_address(entry->host, entry->port)) {
      list.push_back({*address, std::string(entry->run_id)});
    }
  }
  return list;
}

std::optional<Endpoint> read_named_address(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement array, host, port;
  if (!reader.next(array) || !reader.next(host) || !reader.next(port)) return std::nullopt;
  return announced_address(host.text, port.text);
}

Error sentinel_fault(std::string_view why) {
  return make_error(ErrorCode::kInvalid, Fault::kPeer,
                    std::string(why.substr(0, kSentinelTextBytesMax)));
}

}  // namespace

std::vector<std::string> sentinel_questions(std::string_view name, bool thorough) {
  std::vector<std::string> requests;
  for (const char* what : {"master", "get-master-addr-by-name", "replicas", "sentinels"}) {
    if (requests.size() == 2 && !thorough) break;
    requests.push_back(encode_request(std::vector<std::string_view>{"SENTINEL", what, name}));
  }
  return requests;
}

Result<SentinelWord> read_sentinel_word(std::span<const std::string> replies,
                                        const SentinelWord& before) {
  AZIMUTH_CHECK(replies.size() == 2 || replies.size() == 4);
  for (const std::string& reply : replies.first(2)) {
    ReplyElement error;
    if (ReplyReader(reply).next(error) && error.is_error()) return sentinel_fault(error.text);
  }
  ReplyReader reader(replies[0]);
  const std::optional<SentinelEntry> master = read_sentinel_entry(reader);
  const std::optional<Endpoint> named = read_named_address(replies[1]);
  if (!master || !named) return sentinel_fault("it names no valid address for the primary");

  SentinelWord word;
  word.primary.address = *named;
  read_number(master->config_epoch, word.config_epoch);
  read_number(master->down_after_ms, word.down_after_ms);
  word.replicas = replies.size() == 4 ? read_sentinel_list(replies[2]) : before.replicas;
  word.sentinels = replies.size() == 4 ? read_sentinel_list(replies[3]) : before.sentinels;
  // From the promotion to the end of a failover, SENTINEL MASTER still describes the old primary.
  if (announced_address(master->host, master->port) == named) {
    word.primary.run_id = master->run_id;
    word.primary_down = master->flags.find("_down") != std::string_view::npos;
    word.failing_over = master->flags.find("failover_in_progress") != std::string_view::npos;
  }
  const auto recall = [&primary = word.primary](const SentinelWord::Server& known) {
    if (primary.run_id.empty() && known.address == primary.address) primary.run_id = known.run_id;
  };
  recall(before.primary);
  for (const SentinelWord::Server& each : before.replicas) recall(each);
  return word;
}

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
