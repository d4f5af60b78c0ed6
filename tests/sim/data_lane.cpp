// Connections: what is sent, what comes back, what becomes of it when one is lost (I6).
#include <algorithm>
#include <cstring>

#include "conf/defects.h"
#include "tests/sim/data_path.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

namespace {

constexpr Time kHold = seconds_of(5);

// `copy` is what the queue has kept: every session's request, and nothing of the worker's own ROLE.
Request request_in(std::string_view copy) {
  Request request;
  request.kind = Request::Kind::kToken;
  if (!copy.empty()) std::memcpy(&request, copy.data(), sizeof request);
  return request;
}

void pump_hop(World& world, const LinkRef& link, bool up);

void arm_hop(World& world, const LinkRef& link, bool up) {
  Link::Hop& hop = up ? link->up : link->down;
  if (hop.armed || hop.queue.empty()) return;
  hop.armed = true;
  world.scheduler.at(hop.queue.front().first, [&world, link, up] {
    (up ? link->up : link->down).armed = false;
    pump_hop(world, link, up);
  });
}

void pump_hop(World& world, const LinkRef& link, bool up) {
  Link::Hop& hop = up ? link->up : link->down;
  const Time now = world.scheduler.now();
  while (!hop.queue.empty() && hop.queue.front().first <= now) {
    if (!world.network.open(up ? link->near : link->far, up ? link->far : link->near)) {
      if (now - link->heard > world.network.silence_max(link->near, link->far))
        return world.break_link(link);
      hop.queue.front().first = now + ms(20);
      break;
    }
    link->heard = now;
    const std::function<void()> happen = std::move(hop.queue.front().second);
    hop.queue.pop_front();
    happen();
  }
  arm_hop(world, link, up);
}

}  // namespace

void push_hop(World& world, const LinkRef& link, bool up, std::function<void()> happen) {
  Link::Hop& hop = up ? link->up : link->down;
  Time due = world.scheduler.now() + world.network.delay(link->near, link->far);
  if (hop.queue.empty()) {
    link->heard = world.scheduler.now();
  } else {
    due = std::max(due, hop.queue.back().first);
  }
  hop.queue.emplace_back(due, std::move(happen));
  arm_hop(world, link, up);
}

Lane* DataPath::lane_of(const LinkRef& link) {
  for (Lane* each : {&reads_, &writes_, &replica_}) {
    if (each->link == link) return each;
  }
  return nullptr;
}

// --- the near end --------------------------------------------------------------------------------

void DataPath::forward(Client& client, Lane& lane, const Request& request) {
  ++client.inflight;
  client.forwarded = request.number;
  client.lane = &lane;
  Entry entry;
  entry.client.index = static_cast<std::uint32_t>(client.id);
  entry.start_us = now_us();
  entry.write = request.kind == Request::Kind::kWrite;
  entry.repeatable = !entry.write;
  entry.command = static_cast<std::uint16_t>(entry.write ? CommandId::kSet : CommandId::kGet);
  send(lane, entry, {reinterpret_cast<const char*>(&request), sizeof request});
}

void DataPath::send(Lane& lane, const Entry& entry, std::string_view bytes) {
  note_sent(lane, entry);
  if (defective(Defect::kTagBeforeWrite)) ask_tag(lane);
  lane.queue.push(entry, {}, bytes, true);
  flush_due_ = true;
}

void DataPath::flush() {
  do {
    flush_due_ = false;
    for (Lane* each : {&reads_, &writes_, &replica_}) flush(*each);
  } while (flush_due_);
}

void DataPath::flush(Lane& lane) {
  const bool replica = &lane == &replica_;
  while (!lane.unread.empty() && leads()) {
    const Answer answer = std::move(lane.unread.front());
    lane.unread.pop_front();
    consume(lane, answer);
  }
  replica ? gates_.end_batch() : ask_tag(lane);
  if (lane.hand_over.held()) lane.hand_over.find_fence(false);
  RequestQueue& queue = lane.queue;
  if (queue.unsent_bytes() == 0) return;
  const bool stands = lane.link || (!replica && connect(lane));
  // The moment of the flush: the lease is read right before the bytes go to Redis (I2).
  if (stands && (replica || !lane.link->local() || leads())) {
    if (replica) mind_silence();
    std::uint64_t end = queue.begin();
    queue.for_each([&](const Entry& entry, std::string_view copy) {
      end += entry.size;
      if (end <= queue.sent() || end > queue.fence()) return;
      lane.hand_over.on_sending();
      queue.took(entry.size);
      transmit(lane.link, {request_in(copy), end});
    });
  }
  refuse_stale(lane);
}

// Nothing can be sent for too long: every request that waits is answered.
void DataPath::refuse_stale(Lane& lane) {
  const auto stale = lane.queue.find([&](const Entry& entry, std::uint64_t place) {
    return place >= lane.queue.sent() && entry.retained && now_us() - entry.start_us > kHold;
  });
  if (stale.index == lane.queue.size()) return;
  lane.queue.rebuild([](Entry& entry, bool unsent, std::string& bytes) {
    if (!unsent || !entry.retained) return false;
    entry.answer_with(Canned::kClusterDown);
    bytes.clear();
    return true;
  });
  deliver_canned(lane);
}

bool DataPath::connect(Lane& lane) {
  const Time now = world_.scheduler.now();
  const bool replica = &lane == &replica_;
  if ((!replica && target_.kind == Target::Kind::kNone) || now < lane.retry_at) return false;
  auto link = std::make_shared<Link>();
  link->kind = replica ? Link::Kind::kReads : Link::Kind::kCommands;
  link->near = index_;
  link->far = replica ? place_.machine : target_.machine;
  link->epoch = topology_->epoch;
  link->near_boot = node_.boot();
  if (link->local()) {
    const RedisServer& server = world_.server(index_);
    if (server.redis() == nullptr || (!replica && !node_.promoted(*server.redis()))) {
      lane.retry_at = now + ms(10);
      node_.work_later(ms(11), [] {});
      return false;
    }
    link->redis = server.generation();
    link->far_boot = link->near_boot;
  } else {
    world_.add_link(link);
  }
  lane.link = std::move(link);
  return true;
}

void DataPath::transmit(const LinkRef& link, const Command& command) {
  if (link->local()) return give(link, command);
  push_hop(world_, link, true, [&world = world_, link, command] {
    if (!world.node(link->far).running()) return world.break_link(link);  // nobody listens
    world.node(link->far).work([link, command](DataPath& far) { far.relay(link, command); });
  });
}

void DataPath::on_answer(const LinkRef& link, const Answer& answer) {
  Lane* const lane = lane_of(link);
  if (lane == nullptr) return;
  if (lane == &replica_) {
    heard_ = world_.scheduler.now();
  } else if (link->local() && (!leads() || !lane->unread.empty())) {
    // What came back without a lease is not believed: somebody else may lead by now.
    lane->unread.push_back(answer);
    return;
  }
  consume(*lane, answer);
}

void DataPath::consume(Lane& lane, const Answer& answer) {
  deliver_canned(lane);
  if (lane.queue.begin() >= lane.queue.sent()) {
    return world_.fail(index_, "I7", "a reply that nobody asked for");
  }
  const Entry entry = lane.queue.front();
  const Request request = request_in(lane.queue.copy_of_front());
  lane.queue.pop();
  if (entry.topic == Topic::kTag) {
    take_tag(lane, answer.role);
  } else if (entry.topic == Topic::kGate) {
    check_gate(answer.role);
  } else {
    lane.tags.on_reply();
    lane.tags.announce();
    if (Client* const found = client(entry.client.index)) finish(*found, request, answer);
  }
  deliver_canned(lane);
}

// An error does not name its request, so it counts for the client's oldest.
void DataPath::deliver_canned(Lane& lane) {
  while (!lane.queue.empty() && lane.queue.front().answered()) {
    const Entry entry = lane.queue.front();
    lane.queue.pop();
    Client* const found = client(entry.client.index);
    if (found == nullptr) continue;
    --found->inflight;
    Reply out{.kind = Reply::Kind::kError, .number = found->forwarded - found->inflight};
    if (entry.canned == Canned::kUncertain) out.kind = Reply::Kind::kUncertain;
    if (entry.canned == Canned::kLostFloor) out.kind = Reply::Kind::kLost;
    out.epoch = topology_->epoch;
    reply(*found, out);
    go_on(*found);
  }
}

void DataPath::on_redis_gone() {
  for (Lane* each : {&reads_, &writes_, &replica_}) {
    if (each->link && each->link->local()) lost(*each);
  }
  const RedisServer& server = world_.server(index_);
  for (const auto& each : std::vector(relayed_)) {
    const LinkRef link = each.lock();
    if (link && (server.redis() == nullptr || link->redis != server.generation())) end_far(link);
  }
}

void DataPath::on_link_end(const LinkRef& link, std::uint64_t given) {
  Lane* const lane = lane_of(link);
  if (lane == nullptr) return;
  lane->queue.sent_only_to(given);
  lost(*lane);
}

void DataPath::lost(Lane& lane) {
  &lane == &replica_ ? give_up_replica() : requeue_outstanding(lane, lane);
}

// Ends the connection of `from`. Its requests are sent again on `to`, or answered there in turn.
void DataPath::requeue_outstanding(Lane& from, Lane& to) {
  from.link.reset();
  from.unread.clear();
  drop_tags(from);
  std::vector<Salvaged> all = salvage(from.queue, {.now_us = now_us()});
  from.hand_over.on_emptied();
  for (Salvaged& each : all) {
    Client* const found = client(each.entry.client.index);
    if (found == nullptr) continue;
    found->lane = &to;
    // A failover may have lost the client's floor since the request came.
    if (!each.entry.answered() && tags() && !carry_floor(*found)) {
      found->lost_floor = false;
      each.entry.answer_with(Canned::kLostFloor);
    }
    if (each.entry.answered()) {
      to.queue.push(each.entry, {}, {}, false);
    } else {
      send(to, each.entry, each.bytes);
    }
  }
  deliver_canned(to);
}

// --- the end next to Redis -----------------------------------------------------------------------

void DataPath::relay(const LinkRef& link, const Command& command) {
  if (link->far_gone) return;
  if (link->far_boot == 0) {
    link->far_boot = node_.boot();
    std::erase_if(relayed_, [](const auto& each) { return each.expired(); });
    relayed_.push_back(link);
  }
  if (link->far_boot != node_.boot()) return;  // it went with that process
  const bool commands = link->kind == Link::Kind::kCommands;
  bool may = node_.lease_holds(link->epoch) && !node_.view().handing_over;
  if (!commands) {
    const int local = topology_->local;
    may = topology_->epoch == link->epoch && local >= 0 && local != topology_->primary &&
          topology_->members[static_cast<std::size_t>(local)].readiness != Readiness::kNotReady;
  }
  const RedisServer& server = world_.server(index_);
  const bool fit = server.redis() != nullptr &&
                   (link->redis != 0 ? link->redis == server.generation()
                                     : !commands || node_.promoted(*server.redis()));
  if (!may || !fit) return end_far(link);
  link->redis = server.generation();
  give(link, command);
}

// To Redis, which reads it even if this process has ended by then.
void DataPath::give(const LinkRef& link, const Command& command) {
  link->given = command.end;
  ++link->unanswered;
  const std::uint64_t epoch = link->local() ? target_.epoch : link->epoch;
  if (command.request.kind == Request::Kind::kWrite) world_.on_flush(index_, epoch);
  RedisServer& server = world_.server(index_);
  if (link->redis != server.generation()) return;  // into a connection that has ended
  const Time now = world_.scheduler.now();
  link->to_redis = std::max(link->to_redis, now) + world_.random.between(us(5), us(40));
  server.post(link->to_redis - now, [&world = world_, index = index_, boot = node_.boot(), link,
                                     command, epoch](FakeRedis& redis) {
    Answer answer;
    if (command.request.kind == Request::Kind::kRead) {
      answer.value = redis.read(command.request.key);
    } else if (command.request.kind == Request::Kind::kWrite) {
      const Values before = redis.data().values;
      answer.written = redis.write(command.request.id, command.request.bytes);
      if (answer.written == WriteResult::kDone) {
        world.on_executed(index, command.request.id, epoch, before);
      }
    } else {
      answer.role = redis.role_reply();
    }
    Node& node = world.node(index);
    if (node.boot() != boot || !node.running()) return;
    const Time then = world.scheduler.now();
    link->from_redis = std::max(link->from_redis, then) + world.random.between(us(5), us(40));
    node.work_later(link->from_redis - then, [&world, index, link, answer = std::move(answer)] {
      world.node(index).data().on_answered(link, answer);
    });
  });
}

void DataPath::on_answered(const LinkRef& link, const Answer& answer) {
  --link->unanswered;
  if (link->local()) return on_answer(link, answer);
  if (link->far_gone) return;
  if (link->kind == Link::Kind::kCommands && !node_.lease_holds(link->epoch)) return end_far(link);
  push_hop(world_, link, false, [&world = world_, link, answer] {
    world.node(link->near).work([link, answer](DataPath& near) { near.on_answer(link, answer); });
  });
}

void DataPath::end_far(const LinkRef& link) {
  if (std::exchange(link->far_gone, true)) return;
  push_hop(world_, link, false, [&world = world_, link, given = link->given] {
    world.node(link->near).work([link, given](DataPath& near) { near.on_link_end(link, given); });
  });
}

}  // namespace azimuth::sim
