// What the Sentinels of a followed group say together, when some are late, away, or watch another
// group of the same name.
//
// The first verdict goes by votes. After that one Sentinel with a higher configuration epoch is
// enough, as among Sentinels themselves, provided that it speaks of the same servers. Pure.
// Source: addReplySentinelRedisInstance and sentinelGetCurrentMasterAddress in Redis's sentinel.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"

namespace azimuth {

// Limits how many servers, and how many Sentinels, azimuth learns from the Sentinels' replies.
inline constexpr std::size_t kDiscoveredMax = 32;

struct SentinelWord {
  struct Server {
    Endpoint address;
    std::string run_id;  // empty until the Sentinel has read this server's INFO
  };

  Server primary;
  std::uint64_t config_epoch = 0;  // rises with each failover
  bool primary_down = false;
  bool failing_over = false;  // this Sentinel is about to promote a replica in place of `primary`
  std::uint64_t down_after_ms = 0;
  std::vector<Server> replicas;
  std::vector<Server> sentinels;  // the other Sentinels that this Sentinel knows
};

// The requests of one round. The lists of replicas and Sentinels are asked for only if `thorough`.
std::vector<std::string> sentinel_questions(std::string_view name, bool thorough);

// Parses the replies to sentinel_questions(). If the round was not `thorough`, copies the lists of
// replicas and Sentinels from `before`. An error's message says what is wrong with the Sentinel.
Result<SentinelWord> read_sentinel_word(std::span<const std::string> replies,
                                        const SentinelWord& before);

// How a polled server or Sentinel has last responded.
enum class Contact : std::uint8_t {
  kUnasked,
  kAnswers,
  kRefuses,  // with errors
  kSilent,   // busy, frozen or cut off
  kDown,     // connections fail
};

class SentinelPanel {
 public:
  struct Seat {
    Endpoint address;
    bool listed = false;  // in the settings, as opposed to discovered
    Contact contact = Contact::kUnasked;
    std::string trouble = {};  // why it does not answer
    std::string reached = {};  // its numeric address
    SentinelWord word = {};    // its last one
  };

  explicit SentinelPanel(const std::vector<Endpoint>& listed);

  // `replies` answer sentinel_questions(). News of an address without a seat is ignored.
  void on_replies(const Endpoint& address, const std::string& reached,
                  std::span<const std::string> replies);
  void on_trouble(const Endpoint& address, Contact contact, const std::string& why);
  // Renews all that follows below. `afresh`: the verdict has led nowhere for long, so vote again.
  void deliberate(bool afresh);

  const std::vector<Seat>& seats() const { return seats_; }
  // The word that counts. It stays while no Sentinel answers.
  const std::optional<SentinelWord>& verdict() const { return verdict_; }
  std::string why_no_verdict() const;
  // The servers of the group, the primary first.
  const std::vector<Endpoint>& servers() const { return servers_; }
  // A Sentinel is about to replace the verdict's primary.
  bool failing_over() const { return failing_over_; }
  // A majority confirms the verdict, and none doubts its primary.
  bool calm() const { return calm_; }
  // It answers, but of other servers.
  bool is_foreign(const Seat& seat) const;

 private:
  using Words = std::vector<const SentinelWord*>;

  bool is_second_name(const Seat& seat) const;
  bool is_ours(const SentinelWord& word) const;
  void vote(const Words& words);
  void discover(const Words& ours);

  std::vector<Seat> seats_;
  std::optional<SentinelWord> verdict_;
  std::vector<Endpoint> servers_;
  bool failing_over_ = false;
  bool calm_ = false;
};

}  // namespace azimuth
