// Keeps one client's interests subscribed at the right servers, each on a *feed*: a RESP3
// connection that carries no calls. Feeds are not shared, so Redis counts subscribers and judges
// their rights.
//
//   channels and patterns       at the home server, where every azimuth sends PUBLISH
//   keyspace events, MONITOR    there and at every primary
//   shard channels              at the owner of their slot
//
// Channels and patterns lose nothing when the home server changes. When another
// interest moves, its old feed is ignored before the new one is asked: a message can be missed
// then, but does not come twice. Owned by one worker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "proxy/shards/interest.h"
#include "proxy/shards/overlap.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"

namespace azimuth::shards {

struct ClientContext;

class Feeds final : private ConnectionListener {
 public:
  explicit Feeds(ClientContext& context) : context_(context) {}

  // One change at a time. It ends in Subscriber::on_changed(), possibly before these return. If
  // one interest is refused, none is added. `verb`: the command's name, which may be a secret one.
  void add(std::span<const Interest> interests, std::string_view verb);
  void remove(std::span<const Interest> interests);
  // Listens as the pipeline's present account from now on.
  void follow_login();

  // How many add() would send at most.
  size_t requests_for(std::span<const Interest> interests) const;
  bool wants(const Interest& interest) const { return wanted_.contains(interest); }
  size_t bytes_held() const;
  // Slots have other owners, or the home server is another.
  void on_moved(Server* former_home);
  void on_tick();
  void close();

 private:
  // Only kHeard passes published messages on.
  enum class Stage : uint8_t { kAsked, kHeard };
  struct Ask {
    Interest interest;
    bool subscribes = false;
    bool awaited = false;  // by the change
  };
  struct Feed {
    ShardConnection* connection = nullptr;
    std::map<Interest, Stage> interests;
    std::list<Ask> asks;  // unanswered, the oldest first
    size_t bytes = 0;     // of `interests`
    bool worked = false;  // its server has answered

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
  void drop(Server* server);
  void arrange();
  void arrange_later();
  void on_alarm();
  void check_change();

  void on_frame(ShardConnection& connection, std::string_view frame) override;
  void on_closed(ShardConnection& connection) override;
  void on_push(Feed& feed, std::string_view frame);
  void on_message(Feed& feed, Interest::Kind kind, std::string_view frame);
  void on_error(Feed& feed, std::string_view error);
  void on_server_lost();

  // --- a change of the home server
  void on_new_home(Server* former);
  void match_anew();
  void on_subscribed();
  bool passes_published(Server& server, const Interest& interest, std::string_view frame);
  void leave_source();
  void watch_source();

  ClientContext& context_;
  std::shared_ptr<Account> account_;
  std::set<Interest> wanted_;
  std::array<std::string, Interest::kKinds> verbs_;
  std::map<Server*, Feed, ServerOrder> feeds_;
  std::unique_ptr<Change> change_;
  Server* source_ = nullptr;  // a former home server, whose feed still passes messages on
  // With a source: copies are kept from `overlap_ms_` on. After it: repeats are dropped until then.
  std::unique_ptr<Overlap> overlap_;
  uint64_t overlap_ms_ = 0;
  uint64_t alarm_ms_ = 0;  // of the next arrange(); 0: none is due
  uint32_t tries_ = 0;     // since all was last in place
};

}  // namespace azimuth::shards
