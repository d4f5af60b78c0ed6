#include "health/following/sentinel_panel.h"

#include <algorithm>
#include <utility>

#include "conf/settings.h"
#include "health/base/announced_address.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "session/reply_framer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kSentinelTextBytesMax = 200;
constexpr std::size_t kQuickQuestions = 2;  // the requests of a poll that is not thorough
// The most discovered Sentinel addresses to poll. Half of the limit is for addresses that other
// Sentinels list now, and half for addresses that they listed earlier.
constexpr std::size_t kDiscoveredSeatsMax = 2 * kDiscoveredMax;

bool is_same_sentinel(const SentinelPanel::Seat& one, const SentinelPanel::Seat& other) {
  if (!one.word.id.empty() && !other.word.id.empty()) return one.word.id == other.word.id;
  return !one.reached.empty() && one.reached == other.reached;
}

// Whether the Sentinel polled at `seat` has the id of `entry`, an item of another Sentinel's list.
bool has_id_of(const SentinelPanel::Seat& seat, const SentinelReport::Server& entry) {
  return !entry.run_id.empty() && seat.word.id == entry.run_id;
}

bool is_at(const SentinelPanel::Seat& seat, const Endpoint& address) {
  return seat.address == address || seat.reached == to_string(address);
}

// Whether more than half of the configured Sentinels name the same primary as the report `word`.
bool most_listed_agree(const std::vector<SentinelPanel::Seat>& seats, const SentinelReport& word) {
  const auto agreeing = std::ranges::count_if(seats, [&](const SentinelPanel::Seat& each) {
    return each.listed && each.names(word.primary.address);
  });
  return 2 * agreeing > std::ranges::count(seats, true, &SentinelPanel::Seat::listed);
}

void add_address(std::vector<Endpoint>& list, const Endpoint& address) {
  if (list.size() < kDiscoveredMax) add_once(list, address);
}

// Returns at most kDiscoveredMax addresses, those that are up first. So one Sentinel's dead entries
// cannot take the place of a living one that only another Sentinel knows.
std::vector<Endpoint> living_first(std::vector<const SentinelReport::Server*> entries) {
  std::ranges::stable_partition(entries, &SentinelReport::Server::up);
  std::vector<Endpoint> addresses;
  for (const SentinelReport::Server* each : entries) add_address(addresses, each->address);
  return addresses;
}

struct SentinelEntry {
  std::string_view host, port, run_id, flags, config_epoch, down_after_ms, down_ms;
};

// Parses an array of alternating field names and values.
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
    if (key.text == "s-down-time") entry.down_ms = value.text;
  }
  return entry;
}

// Returns an empty list for an error reply, such as NOPERM.
std::vector<SentinelReport::Server> read_sentinel_list(std::string_view reply) {
  std::vector<SentinelReport::Server> list;
  ReplyReader reader(reply);
  ReplyElement array;
  if (!reader.next(array)) return list;
  while (const std::optional<SentinelEntry> entry = read_sentinel_entry(reader)) {
    const std::optional<Endpoint> address = announced_address(entry->host, entry->port);
    if (!address) continue;
    // After a restart, a Sentinel marks no replica as down for down-after-milliseconds. But it has
    // no run id for those that it has not reached.
    const bool up = !entry->flags.contains("s_down") && !entry->run_id.empty();
    Duration down_for;
    read_number(entry->down_ms, down_for.ms);
    list.push_back({*address, std::string(entry->run_id), up, std::max(down_for, Duration())});
  }
  return list;
}

// A dead Sentinel costs only a poll, so s-down-time alone decides whether it is gone.
std::vector<SentinelReport::Server> read_other_sentinels(std::string_view reply) {
  return ListedReplicas().select(read_sentinel_list(reply), {});
}

std::optional<Endpoint> read_named_address(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement array, host, port;
  if (!reader.next(array) || !reader.next(host) || !reader.next(port)) return std::nullopt;
  return announced_address(host.text, port.text);
}

std::string read_sentinel_id(std::string_view reply) {
  ReplyElement id;
  if (!ReplyReader(reply).next(id) || id.type != '$') return {};
  return std::string(id.text.substr(0, kSentinelTextBytesMax));
}

Error sentinel_fault(std::string_view why) {
  return make_error(ErrorCode::kInvalid, Fault::kPeer,
                    std::string(why.substr(0, kSentinelTextBytesMax)));
}

}  // namespace

std::vector<std::string> sentinel_questions(std::string_view name, bool thorough) {
  std::vector<std::string> requests;
  for (const char* what : {"master", "get-master-addr-by-name", "replicas", "sentinels"}) {
    if (requests.size() == kQuickQuestions && !thorough) break;
    requests.push_back(encode_request(std::vector<std::string_view>{"SENTINEL", what, name}));
  }
  if (thorough)
    requests.push_back(encode_request(std::vector<std::string_view>{"SENTINEL", "myid"}));
  return requests;
}

Result<SentinelReport> read_sentinel_report(std::span<const std::string> replies,
                                            const SentinelReport& before) {
  const bool thorough = replies.size() == 5;
  AZIMUTH_CHECK(thorough || replies.size() == kQuickQuestions);
  for (const std::string& reply : replies.first(2)) {
    ReplyElement error;
    if (ReplyReader(reply).next(error) && error.is_error()) return sentinel_fault(error.text);
  }
  ReplyReader reader(replies[0]);
  const std::optional<SentinelEntry> master = read_sentinel_entry(reader);
  const std::optional<Endpoint> named = read_named_address(replies[1]);
  if (!master || !named) return sentinel_fault("it names no valid address for the primary");

  SentinelReport word;
  word.primary.address = *named;
  read_number(master->config_epoch, word.config_epoch);
  read_number(master->down_after_ms, word.down_after_ms);
  word.replicas = thorough ? read_sentinel_list(replies[2]) : before.replicas;
  word.sentinels = thorough ? read_other_sentinels(replies[3]) : before.sentinels;
  word.id = thorough ? read_sentinel_id(replies[4]) : before.id;
  // From the promotion to the end of a failover, SENTINEL MASTER still describes the old primary.
  // So use its run id and flags only if it describes the server that get-master-addr-by-name gives.
  if (announced_address(master->host, master->port) == named) {
    word.primary.run_id = master->run_id;
    word.primary_down = master->flags.find("_down") != std::string_view::npos;
    word.failing_over = master->flags.find("failover_in_progress") != std::string_view::npos;
  }
  const auto recall = [&primary = word.primary](const SentinelReport::Server& known) {
    if (primary.run_id.empty() && known.address == primary.address) primary.run_id = known.run_id;
  };
  recall(before.primary);
  for (const SentinelReport::Server& each : before.replicas) recall(each);
  return word;
}

SentinelPanel::SentinelPanel(const std::vector<Endpoint>& listed) {
  for (const Endpoint& each : listed) seats_.push_back({.address = each, .listed = true});
}

void SentinelPanel::on_replies(const Endpoint& address, const std::string& reached,
                               std::span<const std::string> replies, Instant now) {
  for (Seat& seat : seats_) {
    if (seat.address != address) continue;
    Result<SentinelReport> word = read_sentinel_report(replies, seat.word);
    if (!word.ok()) return on_trouble(address, Contact::kRefuses, word.error().message);
    if (replies.size() > kQuickQuestions) {
      replicas_.on_list(word->replicas, now);
      // is_ours() looks for the last primary among the replicas, however long that has been down.
      if (verdict_) replicas_.on_alive(verdict_->primary.address, now);
      word->replicas = replicas_.select(word->replicas, now);
    }
    seat.contact = Contact::kAnswers;
    seat.trouble.clear();
    seat.reached = reached;
    if (word->id != seat.word.id) seat.heard_at.reset();  // another Sentinel has the address now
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

void SentinelPanel::deliberate(Instant now, bool afresh) {
  if (const SentinelReport* const best = most_voted(); best != nullptr && carries(*best, afresh)) {
    if (!is_ours(*best)) servers_.clear();
    verdict_ = *best;
    for (const SentinelReport::Server& each : best->replicas) add_address(servers_, each.address);
  }
  if (!verdict_) return;

  bool heard = false;
  for (Seat& seat : seats_) {
    if (!answers_as_ours(seat)) continue;
    heard = true;
    seat.heard_at = now;
    const bool confirms =
        seat.names(verdict_->primary.address) && seat.word.config_epoch == verdict_->config_epoch;
    if (confirms || seat.word.config_epoch > verdict_->config_epoch) verdict_ = seat.word;
  }
  // It is enough that half of the Sentinels confirm the primary. A failover needs a leader elected
  // by a majority of the Sentinels, which the other half cannot form.
  const std::size_t voters = count_sentinels([this](const Seat& each) { return is_voter(each); });
  calm_ = confirmed() && 2 * votes_for(*verdict_) >= voters;
  failing_over_ = false;
  for (const Seat& seat : seats_) {
    if (!seat.names(verdict_->primary.address)) continue;
    failing_over_ = failing_over_ || seat.word.failing_over;
    calm_ = calm_ && !seat.word.failing_over && !seat.word.primary_down;
  }
  if (!heard) return;
  discover_servers();
  renew_seats(now);
}

// --- votes -------------------------------------------------------------------------------------

// Counts the Sentinels that pass `test`. A Sentinel with several addresses (seats) counts once.
std::size_t SentinelPanel::count_sentinels(const Test& test) const {
  return static_cast<std::size_t>(std::ranges::count_if(seats_, [&](const Seat& seat) {
    return test(seat) && std::none_of(seats_.data(), &seat, [&](const Seat& earlier) {
             return is_same_sentinel(earlier, seat) && test(earlier);
           });
  }));
}

std::size_t SentinelPanel::votes_for(const SentinelReport& word) const {
  return count_sentinels([&](const Seat& each) { return each.names(word.primary.address); });
}

bool SentinelPanel::confirmed() const { return verdict_ && votes_for(*verdict_) != 0; }

// Whether this Sentinel counts as a voter. calm() requires that half of the voters confirm the
// primary. A silent Sentinel stays a voter while another Sentinel lists it, because the silent one
// may be running a failover beyond a network partition.
bool SentinelPanel::is_voter(const Seat& seat) const {
  if (seat.answers()) return is_ours(seat.word);
  const auto is_seat = [&](const SentinelReport::Server& entry) {
    return has_id_of(seat, entry) || is_at(seat, entry.address);
  };
  return seat.heard_at && std::ranges::any_of(seats_, [&](const Seat& other) {
           return answers_as_ours(other) && std::ranges::any_of(other.word.sentinels, is_seat);
         });
}

// Returns the report whose primary is named by the most Sentinels. The higher configuration epoch
// breaks a tie; if that is equal too, returns null. A polled address may since have passed to
// another group's Sentinel. So a report of an unknown primary counts only if its Sentinel is known
// by id, or if most configured Sentinels agree.
const SentinelReport* SentinelPanel::most_voted() const {
  const SentinelReport* best = nullptr;
  std::pair<std::size_t, std::uint64_t> best_rank;
  bool tied = false;
  for (const Seat& seat : seats_) {
    if (!seat.answers()) continue;
    const bool known_by_id = seat.heard_at && !seat.word.id.empty();
    if (is_foreign(seat) && !known_by_id && !most_listed_agree(seats_, seat.word)) continue;
    const std::pair rank(votes_for(seat.word), seat.word.config_epoch);
    if (best == nullptr || rank > best_rank) {
      best = &seat.word;
      best_rank = rank;
      tied = false;
    } else if (rank == best_rank && !seat.names(best->primary.address)) {
      tied = true;
    }
  }
  return tied ? nullptr : best;
}

// Whether `word`, the report with the most votes, replaces the report that azimuth currently
// believes (`verdict_`). It may do so even if its configuration epoch is lower than the verdict's.
bool SentinelPanel::carries(const SentinelReport& word, bool afresh) const {
  const bool all_asked = find_by(seats_, &Seat::contact, Contact::kUnasked) == nullptr;
  // Accept an entirely unknown group if most configured Sentinels name it and none names the old
  // primary. On Kubernetes, all Sentinels and servers may get new addresses at once, while the
  // configured host name stays the same.
  const bool rebuilt = !is_ours(word) && most_listed_agree(seats_, word) && !confirmed();
  if (all_asked && (!verdict_ || afresh || rebuilt)) return true;
  return 2 * votes_for(word) > count_sentinels([this](const Seat& each) {
           return !verdict_ || each.answers() || each.heard_at;
         });
}

// --- discovery ---------------------------------------------------------------------------------

void SentinelPanel::discover_servers() {
  std::vector<const SentinelReport::Server*> entries;
  if (verdict_) entries.push_back(&verdict_->primary);
  for (const Seat& seat : seats_) {
    if (!answers_as_ours(seat)) continue;
    entries.push_back(&seat.word.primary);
    for (const SentinelReport::Server& each : seat.word.replicas) entries.push_back(&each);
  }
  servers_ = living_first(std::move(entries));
}

// Updates the Sentinel addresses to poll (`seats_`). Any Sentinel may lead a failover, so those
// that other Sentinels list are polled in addition to the configured ones. SENTINEL RESET empties
// those lists. So an address that has answered is kept until it has been silent for kGoneAfter.
void SentinelPanel::renew_seats(Instant now) {
  for (Seat& seat : seats_) {
    if (calm_ && seat.heard_at && now - *seat.heard_at >= kGoneAfter) seat.heard_at.reset();
  }
  std::vector<const SentinelReport::Server*> unreached;
  for (const Seat& seat : seats_) {
    if (!answers_as_ours(seat)) continue;
    for (const SentinelReport::Server& entry : seat.word.sentinels) {
      const auto reaches = [&](const Seat& each) {
        return has_id_of(each, entry) && answers_as_ours(each);
      };
      if (std::ranges::none_of(seats_, reaches)) unreached.push_back(&entry);
    }
  }
  const std::vector<Endpoint> wanted = living_first(std::move(unreached));
  std::erase_if(seats_, [&](const Seat& seat) {
    return !seat.listed && !seat.heard_at && !is_in(seat.address, wanted);
  });
  for (const Endpoint& address : wanted) {
    const auto has_it = [&](const Seat& seat) { return is_at(seat, address); };
    if (std::ranges::any_of(seats_, has_it)) continue;
    const auto discovered = std::ranges::count(seats_, false, &Seat::listed);
    if (static_cast<std::size_t>(discovered) < kDiscoveredSeatsMax) {
      seats_.push_back({.address = address});
    }
  }
}

bool SentinelPanel::is_ours(const SentinelReport& word) const {
  if (!verdict_) return false;
  const auto is_primary = [&named = verdict_->primary.address](const SentinelReport::Server& each) {
    return each.address == named;
  };
  return is_primary(word.primary) || is_in(word.primary.address, servers_) ||
         std::ranges::any_of(word.replicas, is_primary);
}

bool SentinelPanel::is_foreign(const Seat& seat) const {
  return verdict_ && seat.answers() && !is_ours(seat.word);
}

std::uint32_t SentinelPanel::suitable_hold_ms() const {
  // The usual hold covers the election and the promotion, which follow down-after-milliseconds.
  constexpr std::uint32_t kUsualMs = HoldSettings().timeout_ms;
  constexpr std::uint64_t kDownAfterMsMax = 600'000 - kUsualMs;  // the setting's range ends there
  std::uint64_t down_after_ms = 0;
  for (const Seat& seat : seats_) {
    if (seat.heard_at) down_after_ms = std::max(down_after_ms, seat.word.down_after_ms);
  }
  return static_cast<std::uint32_t>(std::min(down_after_ms, kDownAfterMsMax)) + kUsualMs;
}

std::string SentinelPanel::why_no_verdict() const {
  std::string why;
  for (const Seat& seat : seats_) {
    why += (why.empty() ? "Sentinel " : "; ") + to_string(seat.address);
    if (seat.answers()) {
      why += " names " + to_string(seat.word.primary.address);
    } else {
      why += seat.contact == Contact::kUnasked ? " has not answered yet" : ": " + seat.trouble;
    }
  }
  return why;
}

}  // namespace azimuth
