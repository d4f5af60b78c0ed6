// Operators' requests, from clients and from the admin listener, on their way to the group.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

AdminResponse text_page(int status, std::string text) {
  AdminResponse page;
  page.status = status;
  page.body = std::move(text) + "\n";
  return page;
}

const char* name_of(Wish::Kind kind) {
  switch (kind) {
    case Wish::Kind::kSwitchOver:
      return "switchover";
    case Wish::Kind::kForce:
      return "elect_force";
    case Wish::Kind::kRemove:
      return "member_remove";
    case Wish::Kind::kAdd:
      return "member_add";
    case Wish::Kind::kMove:
    case Wish::Kind::kMoveToFewer:
    case Wish::Kind::kAwaitMove:
      return "region_move";
    case Wish::Kind::kResetRegion:
      return "region_reset";
    case Wish::Kind::kLose:
    case Wish::Kind::kLoseConfirmed:
      return "region_lost";
    case Wish::Kind::kRestore:
      break;
  }
  return "wish";
}

}  // namespace

void Control::ask_group(Wish::Kind kind, const std::string& node, const Wishes::Answer& answer) {
  const char* const what = name_of(kind);
  const bool members = kind == Wish::Kind::kRemove || kind == Wish::Kind::kAdd;
  const char* const key = members || Wish{kind, 0, {}}.gives_up_voters() ? "node" : "to";
  log_info(what, {{key, node}});
  const auto told = [what, key, node, answer](const std::string& why_not) {
    if (!why_not.empty()) {
      log_warning(std::string(what) + "_refused", {{key, node}, {"reason", why_not}});
    }
    answer(why_not);
  };
  if (!group_) return told("this node is in no cluster");
  if (group_->after_leave()) return told("the cluster was dissolved");
  switch (kind) {
    case Wish::Kind::kSwitchOver:
      for (const config::Note& note : group_->config().notes()) {
        if (!note.is_limit()) log_warning("members_differ", {{"text", note.text}});
      }
      return group_->switch_over(node, told);
    case Wish::Kind::kForce:
      return group_->force(node, told);
    case Wish::Kind::kRemove:
    case Wish::Kind::kAdd:
    case Wish::Kind::kMove:
    case Wish::Kind::kMoveToFewer:
    case Wish::Kind::kAwaitMove:
    case Wish::Kind::kResetRegion:
    case Wish::Kind::kLose:
    case Wish::Kind::kLoseConfirmed:
      return group_->change_members(kind, node, told);
    case Wish::Kind::kRestore:
      return told("a restore needs a file");
  }
}

void Control::take_over(std::string_view query, const Wishes::Answer& answer) {
  if (!group_) return answer("this node is in no cluster");
  const auto is_set = [query](const char* name) { return query_value(query, name) == "yes"; };
  log_info("takeover", {});
  group_->take_over({is_set("force"), is_set("without_source"), is_set("keep_source")},
                    [answer](const std::string& why_not) {
                      if (!why_not.empty()) log_warning("takeover_refused", {{"reason", why_not}});
                      answer(why_not);
                    });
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
  const uint64_t wish = wishes_.add();
  const auto finish = [this, wish](const std::string& why_not) { wishes_.finish(wish, why_not); };
  if (path == "/takeover") {
    take_over(query, finish);
  } else {
    path == "/align" ? align(finish) : ask_group(kind, node, finish);
  }
  const std::string& how = wishes_.outcomes().back().how;
  if (how.starts_with(kWishRefused)) return text_page(409, how.substr(kWishRefused.size()));
  return text_page(202, "asked: wish " + std::to_string(wish));
}

}  // namespace azimuth
