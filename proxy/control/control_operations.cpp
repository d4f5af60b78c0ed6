// Operators' requests, from clients and from the admin listener, on their way to the group.
#include <utility>

#include "proxy/control/control.h"

namespace azimuth {
namespace {

AdminResponse text_page(int status, std::string text) {
  AdminResponse page;
  page.status = status;
  page.body = std::move(text) + "\n";
  return page;
}

}  // namespace

void Control::ask(const Wish& wish, const Operations::Answer& answer) {
  if (group_) return group_->ask(wish, answer);
  logged_wish(wish, answer)(OperationResult::refused("this node is in no cluster"));
}

void Control::take_over(std::string_view query, const Operations::Answer& answer) {
  if (!group_) return answer(OperationResult::refused("this node is in no cluster"));
  const auto is_set = [query](const char* name) { return query_value(query, name) == "yes"; };
  group_->take_over({is_set("force"), is_set("without_source"), is_set("keep_source")}, answer);
}

// What POST asks for: /switchover[?to=NODE], /elect?force=NODE, /member?remove=NODE or ?add=NODE,
// /region?move=REGION[&fewer_voters=yes] or ?lost=NAMES[&confirmed=yes] or ?reset=yes, /align,
// /takeover.
std::optional<AdminResponse> Control::admin_action(std::string_view path, std::string_view query) {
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
