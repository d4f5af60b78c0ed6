// The part of the control thread that handles operators' requests. It starts changes to the
// cluster, such as a switchover (the code calls such a request a "wish"). It also gives backup and
// restore jobs the facts that they need about this node (proxy/backup).
#include <tuple>
#include <utility>

#include "conf/split_epoch.h"
#include "health/leadership/choice.h"
#include "proxy/base/log.h"
#include "proxy/control/admin/config_route.h"
#include "proxy/control/control.h"
#include "proxy/data/process.h"
#include "proxy/group/redis/blocking_socket.h"

namespace azimuth {
namespace {

constexpr const char* kNoClusterValues =
    "this node is in no cluster, so all of its settings are its own: edit its file, and reload";

// The replica that is in sync and nearest to this node; null if there is none.
const Member* nearest_replica(const Topology& topology, const NodeSettings& node) {
  const auto rank = [&](const Member& member) {
    return std::tuple(member.id == node.id, member.zone == node.zone, member.region == node.region);
  };
  const Member* best = nullptr;
  for (const Member& member : topology.members) {
    const bool fit = member.alive && member.readiness == Readiness::kReady;
    if (!fit || &member == topology.primary_member()) continue;
    if (best == nullptr || rank(member) > rank(*best)) best = &member;
  }
  return best;
}

std::string why_no_restore(const Settings& settings, const Topology& topology, const Group* group) {
  if (group == nullptr) {
    return "this node is in no cluster, so azimuth does not control its Redis. Stop that Redis, "
           "put the file in place of its dump.rdb, and start it with appendonly no";
  }
  if (settings.redis && group->is_voter()) return {};
  std::vector<std::string> members;
  for (const Member& member : topology.members) {
    if (member.id != settings.node.id) members.push_back(member.id);
  }
  return settings.node.id + (settings.redis ? " does not vote" : " has no Redis") +
         ": give --addr the admin address of a member that votes" +
         (members.empty() ? "" : ", among " + listed(members));
}

}  // namespace

// --- changes to the cluster, requested by clients or through the admin listener ----------------

void Control::ask(const Wish& wish, const Operations::Answer& answer) {
  if (group_) return group_->ask(wish, answer);
  logged_wish(wish, answer)(OperationResult::refused("this node is in no cluster"));
}

void Control::take_over(std::string_view query, const Operations::Answer& answer) {
  if (!group_) return answer(OperationResult::refused("this node is in no cluster"));
  const auto is_set = [query](const char* name) { return query_value(query, name) == "yes"; };
  group_->take_over({is_set("force"), is_set("without_source"), is_set("keep_source")}, answer);
}

void Control::align(const Operations::Answer& answer) {
  if (!group_) return answer(OperationResult::refused("this node is in no cluster"));
  if (group_->after_leave()) return answer(OperationResult::refused("the cluster was dissolved"));
  log_info("align", {});
  config::Request request{config::Request::Step::kCommit, {}};
  request.change.align = true;
  const Duration within = milliseconds(settings_->hold.timeout_ms);
  group_->config().request(std::move(request), within, [this, answer](const auto& verdict) {
    const bool done = verdict.kind == config::Verdict::Kind::kDone;
    if (done) aligned_ = verdict.why;
    answer(done ? OperationResult{} : OperationResult::refused(verdict.why));
  });
}

void Control::change_values(config::ValuesChange change, const Operations::Answer& answer) {
  if (!group_) return answer(OperationResult::refused(kNoClusterValues));
  if (group_->after_leave()) return answer(OperationResult::refused("the cluster was dissolved"));
  config::Request request{config::Request::Step::kCommit, {}};
  request.values = std::move(change);
  const Duration within = milliseconds(settings_->hold.timeout_ms);
  group_->config().request(std::move(request), within, [this, answer](const auto& verdict) {
    using Kind = config::Verdict::Kind;
    if (verdict.kind == Kind::kDone) {
      values_remarks_ = verdict.why;
      return answer({});
    }
    if (verdict.kind != Kind::kUncertain)
      return answer(OperationResult::refused("nothing was changed: " + verdict.why));
    answer({OperationResult::Kind::kUnknown,
            "the change may yet take effect: " + verdict.why +
                ". `azimuth config` shows the values, and it is safe to repeat the command"});
  });
}

AdminResponse Control::config_page() const {
  if (!group_) return {.status = 409, .body = std::string(kNoClusterValues) + "\n"};
  const Json document = config_document(
      {*settings_, group_->config().values(), group_->setups(), *topology_, values_remarks_});
  return {200, "application/json", one_line(document) + "\n"};
}

// Handles an admin POST, or returns nullopt for an unknown path. The paths are
// /switchover[?to=NODE], /elect?force=NODE, /member?remove=NODE or ?add=NODE,
// /region?move=REGION[&fewer_voters=yes] or ?lost=NAMES[&confirmed=yes] or ?reset=yes, /align,
// /takeover, and /config (config_route.h).
std::optional<AdminResponse> Control::admin_action(std::string_view path, std::string_view query) {
  const auto text_page = [](int status, const std::string& text) {
    return AdminResponse{.status = status, .body = text + "\n"};
  };
  using Kind = Wish::Kind;
  Kind kind = Kind::kSwitchOver;
  std::string node;
  std::optional<config::ValuesChange> values;
  if (path == "/config") {
    Result<config::ValuesChange> change = change_in_query(query, settings_->node.id);
    if (!change.ok()) return text_page(400, change.error().message);
    values = std::move(*change);
  } else if (path == "/switchover") {
    node = query_value(query, "to");
  } else if (path == "/elect") {
    kind = Kind::kForce;
    node = query_value(query, "force");
    if (node.empty()) return text_page(400, "Which node? POST /elect?force=NODE");
  } else if (path == "/member") {
    node = query_value(query, "add");
    kind = node.empty() ? Kind::kRemove : Kind::kAdd;
    if (node.empty()) node = query_value(query, "remove");
    if (node.empty()) return text_page(400, "POST /member?remove=NODE, or /member?add=NODE");
  } else if (path == "/region" && !query_value(query, "lost").empty()) {
    node = query_value(query, "lost");
    kind = query_value(query, "confirmed") == "yes" ? Kind::kLoseConfirmed : Kind::kLose;
  } else if (path == "/region") {
    node = query_value(query, "move");
    kind = query_value(query, "fewer_voters") == "yes" ? Kind::kMoveToFewer : Kind::kMove;
    if (node.empty()) kind = Kind::kResetRegion;
    if (node.empty() && query_value(query, "reset") != "yes")
      return text_page(400, "POST /region?move=REGION, /region?lost=NAMES, or /region?reset=yes");
  } else if (path != "/align" && path != "/takeover") {
    return std::nullopt;
  }
  // The operation finishes asynchronously. The response only carries the operation's number. The
  // HTTP client polls /status for the outcome under that number. If the operation is refused
  // immediately, the response carries the refusal instead.
  const uint64_t number = wishes_.empty() ? 1 : wishes_.rbegin()->first + 1;
  if (wishes_.size() >= kWishesMax) wishes_.erase(wishes_.begin());
  const std::optional<OperationResult>& result = wishes_[number];
  const auto finish = [this, number](const OperationResult& given) {
    if (wishes_.contains(number)) wishes_[number] = given;
  };
  if (values) {
    change_values(std::move(*values), finish);
  } else if (path == "/takeover") {
    take_over(query, finish);
  } else {
    path == "/align" ? align(finish) : ask({kind, 0, node}, finish);
  }
  if (result && !result->done()) return text_page(409, result->text);
  return text_page(202, "asked: wish " + std::to_string(number));
}

// --- backups and restores ----------------------------------------------------------------------

// Returns the means for a backup job to connect to the Redis of `member`, or nullopt if there is
// none. Another member's Redis is reached through the first worker thread's connection to that
// node.
std::optional<backup::Way> Control::way_to(const Member* member) {
  if (member == nullptr) return std::nullopt;
  const bool is_own = !following_ && member->id == settings_->node.id;
  const SocketAddress to = is_own ? redis_address_ : peer_address(member->peer);
  if (!is_own && to.size == 0) return std::nullopt;
  if (is_own || following_) {
    const auto open = [to, tls = process_.tls.target(member->redis)](RedisSocket& socket) {
      return socket.open(to, tls);
    };
    return backup::Way{group_ ? member->id : to_string(member->redis), open};
  }
  const StreamKind kind =
      member == topology_->primary_member() ? StreamKind::kCommands : StreamKind::kReads;
  const auto attach = [this, to, node = member->id, epoch = topology_->epoch, kind](int fd) {
    wiring_->pipe_to(fd, to, node, epoch, kind);
  };
  return backup::Way{member->id, pipe_opener(attach)};
}

backup::Surroundings Control::surroundings() {
  backup::Surroundings around;
  around.node = settings_->node.id;
  around.on_backup_kept = admin_->transfers().last_backup.recorder(*settings_);
  around.single = !group_ && !following_;
  around.why_no_restore = why_no_restore(*settings_, *topology_, group_);
  if (settings_->shards) {
    around.why_no_backup = around.why_no_restore =
        "a Redis Cluster has one RDB file for each shard: use redis-cli --cluster backup, and put "
        "each file back at its shard";
  }
  around.replica = way_to(nearest_replica(*topology_, settings_->node));
  around.primary = way_to(topology_->primary_member());
  if (!group_) {
    around.why_no_leave = "this node is in no cluster, and has changed nothing at any Redis";
  } else if (!around.primary) {
    around.why_no_leave = "there is no primary: " + topology_->why + ". Nothing was changed";
  }
  if (topology_->local >= 0 && !following_) {
    around.local = way_to(&topology_->members[static_cast<std::size_t>(topology_->local)]);
  }
  if (settings_->redis) {
    around.username = settings_->redis->username;
    around.password = settings_->redis->password;
  }
  if (group_) {
    around.cluster = settings_->cluster->name;
    around.data_dir = settings_->node.data_dir;
    around.announced = group_->announced();
    around.tunnel = process_.tls.tunnel;
    if (const GroupView& view = group_->view(); !is_split_epoch(view.epoch))
      around.quorum_replicas = std::max<std::size_t>(view.quorum_copies, 1) - 1;
    // The topology omits members that have stopped, but voters among them still count for `quorum`.
    around.lone_member =
        topology_->members.size() == 1 && around.quorum_replicas == 0 && !topology_->source;
    const auto merges = board_.read().cluster.value_or(ClusterReport{}).merges;
    around.is_merging = merges && merges->last.stage == merge::Stage::kSaving;
    around.steps = [this] { return board_.read().cluster.value_or(ClusterReport{}).steps; };
    around.post = process_.posted([this](const std::function<void(Group&)>& task) {
      if (!admin_->transfers().jobs.closed()) task(*group_);
    });
  }
  return around;
}

}  // namespace azimuth
