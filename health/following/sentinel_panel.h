// Combines the Sentinels' reports into a verdict on which server is the primary. Some Sentinels may
// be stale, unreachable, or watching another group of the same name.
//
// The first verdict is decided by a vote. Later, a single Sentinel can change the verdict by
// reporting a higher configuration epoch for the same servers. Sentinels use that rule among
// themselves too. Pure. Source: addReplySentinelRedisInstance and sentinelGetCurrentMasterAddress
// in Redis's sentinel.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "conf/result.h"
#include "health/following/listed_replicas.h"

namespace azimuth {

struct SentinelReport {
  using Server = ListedServer;

  std::string id;  // This Sentinel's id. Empty before Redis 6.2, or if SENTINEL MYID is refused.
  Server primary;
  std::uint64_t config_epoch = 0;  // rises with each failover
  bool primary_down = false;
  bool failing_over = false;  // this Sentinel is about to promote a replica in place of `primary`
  std::uint64_t down_after_ms = 0;
  std::vector<Server> replicas;  // in a SentinelPanel, only those of ListedReplicas::select()
  // At most kDiscoveredMax of the other Sentinels that this Sentinel knows, the living ones first.
  std::vector<Server> sentinels;
};

// Returns the requests for one poll of a Sentinel about the group `name`. Only a `thorough` poll
// also asks for the Sentinel's id and its lists of replicas and other Sentinels.
std::vector<std::string> sentinel_questions(std::string_view name, bool thorough);

// Parses the replies to sentinel_questions(). If the poll was not `thorough`, copies the id and the
// lists from `before`. An error's message says what is wrong with the Sentinel.
Result<SentinelReport> read_sentinel_report(std::span<const std::string> replies,
                                            const SentinelReport& before);

// How a polled server or Sentinel has last responded.
enum class Contact : std::uint8_t {
  kUnasked,
  kAnswers,
  kRefuses,  // The peer answers with errors.
  kSilent,   // The peer is busy, frozen or cut off.
  kDown,     // connections fail
};

class SentinelPanel {
 public:
  // A Sentinel counts as gone after this much silence, provided that calm() is true.
  static constexpr Duration kGoneAfter = seconds(60);

  // A seat is one Sentinel address to poll. One Sentinel may have several addresses.
  struct Seat {
    Endpoint address;
    bool listed = false;  // The address is from the settings, not from discovery.
    Contact contact = Contact::kUnasked;
    std::string trouble = {};  // Why the Sentinel's last poll failed.
    std::string reached = {};  // The Sentinel's numeric address.
    SentinelReport word = {};  // The Sentinel's last report.
    // When the Sentinel last reported on our servers. Nullopt if it never has, or counts as gone.
    std::optional<Instant> heard_at = {};

    bool answers() const { return contact == Contact::kAnswers; }
    bool names(const Endpoint& primary) const {
      return answers() && word.primary.address == primary;
    }
  };

  explicit SentinelPanel(const std::vector<Endpoint>& listed);

  // `replies` answer sentinel_questions(). An address that is not in seats() is ignored.
  void on_replies(const Endpoint& address, const std::string& reached,
                  std::span<const std::string> replies, Instant now);
  void on_trouble(const Endpoint& address, Contact contact, const std::string& why);
  ListedReplicas& replicas() { return replicas_; }
  const ListedReplicas& replicas() const { return replicas_; }
  // Recomputes the results of the getters below. Set `afresh` if the current verdict has given no
  // usable primary for a long time. The report with the most votes then wins even without a
  // majority.
  void deliberate(Instant now, bool afresh);

  const std::vector<Seat>& seats() const { return seats_; }
  // Returns the report that azimuth believes. It is kept while no Sentinel answers.
  const std::optional<SentinelReport>& verdict() const { return verdict_; }
  std::string why_no_verdict() const;
  // The servers of the group, the primary first.
  const std::vector<Endpoint>& servers() const { return servers_; }
  // Whether some Sentinel has begun a failover of the primary that verdict() names.
  bool failing_over() const { return failing_over_; }
  // Whether a Sentinel that currently answers names the verdict's primary.
  bool confirmed() const;
  // Whether at least half of the voting Sentinels confirm the verdict, and none reports its primary
  // as down or failing over.
  bool calm() const { return calm_; }
  // Returns how long commands should wait for a primary, so that they outlast a failover. The
  // slowest Sentinel of the group decides, since the quorum may need it.
  std::uint32_t suitable_hold_ms() const;
  // Whether the Sentinel answers, but watches a different group of servers.
  bool is_foreign(const Seat& seat) const;

 private:
  using Test = std::function<bool(const Seat&)>;

  std::size_t count_sentinels(const Test& test) const;
  std::size_t votes_for(const SentinelReport& word) const;
  bool is_ours(const SentinelReport& word) const;
  bool answers_as_ours(const Seat& seat) const { return seat.answers() && is_ours(seat.word); }
  bool is_voter(const Seat& seat) const;
  const SentinelReport* most_voted() const;
  bool carries(const SentinelReport& word, bool afresh) const;
  void discover_servers();
  void renew_seats(Instant now);

  std::vector<Seat> seats_;
  ListedReplicas replicas_;
  std::optional<SentinelReport> verdict_;
  std::vector<Endpoint> servers_;
  bool failing_over_ = false;
  bool calm_ = false;
};

}  // namespace azimuth
