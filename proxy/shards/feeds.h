// Keeps one client subscribed at the right servers of a Redis Cluster. An *interest* is one thing
// that the client listens to. A *feed* is a RESP3 connection that carries only subscriptions.
// Clients do not share feeds, so Redis itself counts subscribers and checks their rights. The *home
// server* is the primary that azimuth uses for commands without keys. Interests are placed as
// follows:
//
//   channels and patterns       at the home server, where every azimuth sends PUBLISH
//   keyspace events, MONITOR    there and at every primary
//   shard channels              at the owner of their slot
//
// If the home server changes and the former one stays up, subscribers of channels and patterns miss
// no message. When any other kind of interest moves, azimuth ignores its old feed before it
// subscribes on the new one, so no message arrives twice. A client that may have missed a message
// is disconnected, unless it has asked for errors instead of disconnects (invariant I16). Owned by
// one worker.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"

namespace azimuth::shards {

struct ClientContext;

// An interest is one thing that a client listens to: a channel, a pattern, a shard channel, or all
// commands.
struct Interest {
  enum class Kind : uint8_t { kChannel, kPattern, kShard, kMonitor };
  static constexpr size_t kKinds = 4;

  Kind kind = Kind::kChannel;
  std::string name;  // empty for kMonitor

  // Returns the estimated bytes that this interest takes in a set.
  size_t cost() const { return 96 + name.size(); }
  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Interest&, const Interest&) = default;
};

// Returns a command name such as "subscribe" or "punsubscribe". Redis's confirmations of the
// command start with the same word.
inline std::string verb_of(Interest::Kind kind, bool subscribes) {
  const char* const prefix = kind == Interest::Kind::kPattern ? "p"
                             : kind == Interest::Kind::kShard ? "s"
                                                              : "";
  return std::string(prefix) + (subscribes ? "subscribe" : "unsubscribe");
}

inline constexpr std::string_view kKeyspacePrefix = "__keyspace@";
inline constexpr std::string_view kKeyeventPrefix = "__keyevent@";

// Whether the channel carries keyspace events. Those appear only at the key's server, whereas
// PUBLISH reaches all servers.
inline bool is_event_channel(std::string_view channel) {
  return channel.starts_with(kKeyspacePrefix) || channel.starts_with(kKeyeventPrefix);
}

// Whether the pattern may match keyspace events. Only the text before the first wildcard is
// checked, so false positives are possible.
inline bool may_match_events(std::string_view pattern) {
  const std::string_view fixed = pattern.substr(0, pattern.find_first_of("*?[\\"));
  return is_event_channel(fixed) || kKeyspacePrefix.starts_with(fixed) ||
         kKeyeventPrefix.starts_with(fixed);
}

// Deduplicates messages while a subscriber listens at two servers. Messages from the *source* are
// passed to the client. The other server sends *copies* of the same messages. Matching the two
// streams lets the other server take over without losing or repeating a message.
class Overlap {
 public:
  struct Copy {
    Interest interest;
    std::string frame;
  };

  void on_passed(std::string_view frame) {
    if (count(frame, 1) > 0) return;
    const auto found =
        std::ranges::find_if(copies_, [frame](const Copy& each) { return each.frame == frame; });
    if (found == copies_.end()) return;
    bytes_ -= found->interest.cost() + frame.size();
    copies_.erase(found);
  }
  // Records a message from the other server. Pass false for `keep` if the source may have delivered
  // that message before the matching began.
  void on_copy(const Interest& interest, std::string_view frame, bool keep) {
    if (count(frame, -1) >= 0 || !keep) return;
    bytes_ += interest.cost() + frame.size();
    copies_.push_back({interest, std::string(frame)});
  }

  // Records that the client has just subscribed to `interest`. Until `until_ms`, a copy may be
  // older than the subscription at the source, and would reach the client out of order if it were
  // kept.
  void add_fresh(const Interest& interest, uint64_t until_ms) {
    fresh_until_ms_[hash_of(interest)] = until_ms;
  }
  bool is_fresh(const Interest& interest) const {
    return fresh_until_ms_.contains(hash_of(interest));
  }
  void expire_fresh(uint64_t now_ms) {
    std::erase_if(fresh_until_ms_, [now_ms](const auto& each) { return each.second <= now_ms; });
  }

  // Returns the size of the stored copies, whose messages the source has not delivered.
  size_t copied_bytes() const { return bytes_; }
  size_t unmatched() const { return lead_.size(); }
  // Whether the source has delivered a message whose copy has not yet arrived from the other
  // server.
  bool source_leads() const {
    return std::ranges::any_of(lead_, [](const auto& each) { return each.second > 0; });
  }

  // --- when the other server takes over
  std::deque<Copy> take_copies() {
    bytes_ = 0;
    return std::exchange(copies_, {});
  }
  // Whether `frame` is a late copy of a message that the client already has.
  bool repeats(std::string_view frame) {
    const auto found = lead_.find(std::hash<std::string_view>{}(frame));
    return found != lead_.end() && found->second > 0 && count(frame, -1) >= 0;
  }

 private:
  static size_t hash_of(const Interest& interest) {
    return std::hash<std::string>{}(interest.name);
  }
  int64_t count(std::string_view frame, int64_t step) {
    const auto entry = lead_.try_emplace(std::hash<std::string_view>{}(frame), 0).first;
    const int64_t lead = entry->second += step;
    if (lead == 0) lead_.erase(entry);
    return lead;
  }

  // For each frame's hash, the number of passed messages minus the number of copies. Zero entries
  // are erased.
  std::unordered_map<size_t, int64_t> lead_;
  std::unordered_map<size_t, uint64_t> fresh_until_ms_;
  std::deque<Copy> copies_;
  size_t bytes_ = 0;
};

class Feeds final : private ConnectionListener {
 public:
  explicit Feeds(ClientContext& context) : context_(context) {}

  // Subscribe and unsubscribe. Only one change may run at a time. It ends with
  // Subscriber::on_changed(), possibly before these methods return. If one interest is refused,
  // none is added. `verb` is the command's name as the client sent it, in case rename-command has
  // changed the name.
  void add(std::span<const Interest> interests, std::string_view verb);
  void remove(std::span<const Interest> interests);
  // Switches the feeds to the client's current login.
  void follow_login();

  // Returns the most requests that add() would send.
  size_t requests_for(std::span<const Interest> interests) const;
  bool wants(const Interest& interest) const { return wanted_.contains(interest); }
  size_t bytes_held() const;
  // Call when slots have changed owners, or the home server has changed.
  void on_moved(Server* former_home, bool other_primaries);
  void on_tick();
  void close();

 private:
  // A subscription is kHeard once the server has confirmed it. Only then are its messages
  // delivered.
  enum class Stage : uint8_t { kAsked, kHeard };
  struct Ask {
    Interest interest;
    bool subscribes = false;
    bool awaited = false;  // `change_` waits for this request's reply.
    bool logs_in = false;  // The request is an AUTH that the server has not yet accepted.
    // If this request probes `source_`, the value that `proved_ms_` takes when the reply arrives.
    uint64_t proves_ms = 0;
  };
  struct Feed {
    ShardConnection* connection = nullptr;
    std::map<Interest, Stage> interests;
    std::list<Ask> asks;  // The unanswered requests, oldest first.
    size_t bytes = 0;     // The memory that `interests` takes.
    bool worked = false;  // The server has answered at least once on this feed.
    // The client has unsubscribed, and the server has not answered that yet. Messages that were
    // published earlier may still be on their way, so losing this feed would lose them.
    bool draining = false;

    bool erase(const Interest& interest);
  };
  struct Change {
    std::set<Interest> interests;
    bool adds = false;
    size_t awaited = 0;
    uint64_t deadline_ms = 0;
    std::string error;
  };

  Server* main_server(const Interest& interest) const;
  bool belongs(const Interest& interest, Server& server) const;
  bool is_placed(const Interest& interest) const;
  void place(const Interest& interest);
  void place_at(const Interest& interest, Server* server);
  void withdraw(const Interest& interest);
  void ask(Feed& feed, const Interest& interest, bool subscribes);
  bool log_in(Feed& feed);
  void drop(Server* server);
  bool may_drain(const Feed& feed) const;
  void arrange();
  void arrange_later();
  void on_alarm();
  void check_change();

  void on_frame(ShardConnection& connection, std::string_view frame) override;
  void on_closed(ShardConnection& connection) override;
  void on_push(Feed& feed, std::string_view frame);
  void on_message(Feed& feed, Interest::Kind kind, std::string_view frame);
  void on_error(Feed& feed, std::string_view error);
  void on_frame_too_large(size_t bytes) override;
  void on_server_lost();

  // --- missed messages
  bool relies_on(Server& server, const Interest& interest) const;
  bool listens_to(bool (*matches)(const Interest&)) const;
  void on_gap();

  // --- a change of the home server
  void on_new_home(Server* former);
  void match_anew();
  void on_subscribed();
  bool passes_published(Server& server, const Interest& interest, std::string_view frame);
  bool home_hears_all() const;
  void leave_source();
  void watch_source();

  ClientContext& context_;
  std::shared_ptr<Account> account_;
  std::set<Interest> wanted_;
  std::array<std::string, Interest::kKinds> verbs_;
  std::map<Server*, Feed, ServerOrder> feeds_;
  std::unique_ptr<Change> change_;
  // A former home server whose messages are still passed to the client, or null.
  Server* source_ = nullptr;
  // While `source_` is set, copies are stored from the time `overlap_ms_` on. After the source is
  // dropped, duplicates are discarded until `overlap_ms_`.
  std::unique_ptr<Overlap> overlap_;
  uint64_t overlap_ms_ = 0;
  // Equals `overlap_ms_` once the source has answered a probe that was sent after that time. The
  // source has then delivered every message of which no copy was stored.
  uint64_t proved_ms_ = 0;
  uint64_t alarm_ms_ = 0;  // When the next arrange() is due; 0 if none is.
  uint32_t tries_ = 0;     // The retries since all subscriptions were last in place.
};

}  // namespace azimuth::shards
