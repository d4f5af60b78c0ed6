#include "proxy/setup/member_fetch.h"

#include <cstdio>
#include <optional>
#include <utility>
#include <vector>

#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

// Applies the token's edit, if it has one, and tells the operator which settings are copied.
CopiedMember with_edit(const Token& token, CopiedMember member) {
  if (!token.edit || token.edit->settings == member.answer.settings) return member;
  if (apply_edit(*token.edit, member.answer)) {
    std::printf(
        "This member gets the settings file from which the token was printed. That differs from "
        "what %s is running with.\n",
        member.name.c_str());
  } else {
    std::printf(
        "The token holds an outdated edit, so this member gets what %s is running with now.\n",
        member.name.c_str());
  }
  return member;
}

}  // namespace

CopiedMember fetch_member(const Token& token, const Survey& survey, const std::string& password) {
  const std::string question =
      encode(joining::Question{{token.login.password, password, token.admin_password}});
  bool has_older = false;
  for (const NodeRecord& node : survey.nodes) {
    const Result<Endpoint> announced = parse_endpoint(node.address);
    if (!node.member || !node.lives() || !announced.ok()) continue;
    // The operator has chosen the token's member as the model, so wait longer for it.
    const bool is_named = &node == &survey.nodes.front();
    const NodeReply reply = is_named
                                ? ask_node(survey.answered, question, survey.access, seconds(10))
                                : ask_node(*announced, question, survey.access);
    has_older = has_older || reply.refused;
    std::optional<joining::Answer> answer = joining::decode_answer(reply.text);
    if (!answer) continue;
    if (!answer->withheld) return with_edit(token, {node.id, announced->host, std::move(*answer)});
    throw Refusal("the token lacks the present password of " + node.id +
                  ": run `azimuth token` on a member, and use that line. If you have edited a "
                  "password there, reload first. If only Redis's password has changed, you can "
                  "instead name it with --password-file FILE");
  }
  if (!has_older) throw Refusal("no member says how it is set up: try again");
  std::puts(
      "Members of 0.6.0 do not say how they are set up now, so this one gets the setup from when "
      "the token was printed.");
  const Endpoint& inviter = token.nodes.front();
  const Endpoint usual = parse_endpoint(survey.nodes.front().address).value_or(inviter);
  const Endpoint announced = likely_address_of(inviter, usual).value_or(inviter);
  return {"the token", announced.host, answer_in(token, is_ipv6(usual))};
}

std::vector<std::string> copy_here(Plan& plan, const CopiedMember& member, ThisMachine machine) {
  if (plan.announced && is_this_machine(*plan.announced)) machine.host = plan.announced->host;
  std::vector<std::string> remarks = copy_member(plan, member, machine);
  const auto check = [](const Endpoint& each) {
    if (each.kind == Endpoint::Kind::kTcp) check_free(each, false);
  };
  check(plan.admin);
  for (const Listener& each : plan.listeners) {
    if (!machine.replaces_listeners) check(each.address);
  }
  if (plan.dns && !is_free(plan.dns->address)) {
    remarks.push_back(without_dns("this machine cannot listen on " + to_string(plan.dns->address)));
    plan.dns.reset();
  }
  return remarks;
}

joining::Answer fetch_in_force(const Token& token, const Endpoint& local) {
  const joining::Question question{{token.login.password, token.admin_password}};
  const PeerAccess access = access_of(token);
  std::vector<Endpoint> nodes = token.nodes;
  nodes.front() = local;
  for (const Endpoint& node : nodes) {
    const NodeReply reply = ask_node(node, encode(question), access);
    if (auto answer = joining::decode_answer(reply.text)) return std::move(*answer);
  }
  return {.values = {}, .withheld = true};
}

}  // namespace azimuth::setup
