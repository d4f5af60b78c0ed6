// The cluster-related methods of Control. They start the Group, pass its topologies to the workers,
// start a switchover before the primary shuts down, and handle operators' requests.
#include <utility>

#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Control::make_group(Membership membership) {
  GroupWiring::Hooks hooks;
  hooks.on_topology = [this](const auto& topology) { set_topology(topology); };
  hooks.on_news = [this] {
    refresh_board();
    if (shutdown_.stepping_down()) check_drain();  // perhaps nobody is left to hand over to
  };
  hooks.on_password = [this](const std::string& password) { use_password(password); };
  wiring_ = std::make_unique<GroupWiring>(&loop_, process_, *settings_, std::move(membership),
                                          std::move(hooks));
  group_ = &wiring_->group();
  process_.ask_group =
      process_.posted([this](Wish::Kind kind, const auto& node, const auto& answer) {
        ask({kind, 0, node}, [answer](const OperationResult& result) { answer(result.text); });
      });
}

void Control::set_topology(const std::shared_ptr<const Topology>& topology) {
  topology_ = topology;
  if (wiring_) return wiring_->mail_topology(redis_address_);
  post_to_workers([topology = topology_, address = redis_address_](Worker& each) {
    each.backend().set_topology(topology, address, 0);
  });
}

// Hands over, and drains the workers once the group has another primary or turns out to have no
// candidate. Most of the time allowed is for replicas to catch up, the rest for the hand-over.
void Control::step_down() {
  const uint64_t within_ms =
      shutdown_.begin_step_down(uv_now(&loop_), settings_->limits.drain_timeout_ms);
  group_->step_down(
      [this](const OperationResult& result) {
        if (!shutdown_.stepping_down()) return;
        if (result.done()) {
          log_info("stepped_down", {{"epoch", topology_->epoch}});
        } else {
          log_warning("not_stepped_down", {{"reason", result.text}});
        }
        drain_workers();
      },
      milliseconds(static_cast<std::int64_t>(within_ms * 4 / 5)));
}

// --- operators' requests, from clients and from the admin listener -----------------------------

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

// What POST asks for: /switchover[?to=NODE], /elect?force=NODE, /member?remove=NODE or ?add=NODE,
// /region?move=REGION[&fewer_voters=yes] or ?lost=NAMES[&confirmed=yes] or ?reset=yes, /align,
// /takeover.
std::optional<AdminResponse> Control::admin_action(std::string_view path, std::string_view query) {
  const auto text_page = [](int status, const std::string& text) {
    return AdminResponse{.status = status, .body = text + "\n"};
  };
  using Kind = Wish::Kind;
  Kind kind = Kind::kSwitchOver;
  std::string node;
  if (path == "/switchover") {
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
  // The caller polls /status for the outcome. Only an immediate refusal is in this response.
  const uint64_t number = wishes_.empty() ? 1 : wishes_.rbegin()->first + 1;
  if (wishes_.size() >= kWishesMax) wishes_.erase(wishes_.begin());
  const std::optional<OperationResult>& result = wishes_[number];
  const auto finish = [this, number](const OperationResult& given) {
    if (wishes_.contains(number)) wishes_[number] = given;
  };
  if (path == "/takeover") {
    take_over(query, finish);
  } else {
    path == "/align" ? align(finish) : ask({kind, 0, node}, finish);
  }
  if (result && !result->done()) return text_page(409, result->text);
  return text_page(202, "asked: wish " + std::to_string(number));
}

}  // namespace azimuth
