// CLIENT TRACKING. Redis does the tracking, on the client's own connection. REDIRECT names a client
// of this node, which Redis knows by another id.

#include "health/base/numbers.h"
#include "proxy/command/handlers.h"
#include "session/client_command.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kConnectionGone =
    "-CLUSTERDOWN azimuth: the connection to Redis was lost; the command did not run\r\n";

// Redis gets `sent` in place of the client's `args`.
void send_tracking(Worker& worker, Client& client, const std::vector<std::string_view>& args,
                   Args sent) {
  const auto then = [&worker, &client, args](const std::string& reply) {
    if (reply.starts_with("+OK")) {
      TrackingState& state = client.session.extra().tracking;
      if (const auto next = parse_client_tracking(args, state, [](int64_t) { return true; })) {
        state = *next;
        client.session.tracking = state.on;
      }
    }
    answer(worker, client, reply);
  };
  client.dedicated->taint();
  await_reply(client, *client.dedicated, entry_on_behalf(client), encode_request(sent), then,
              Topic::kSessionChange);
}

std::optional<size_t> redirect_position(Args args) {
  for (size_t i = 3; i + 1 < args.size(); ++i) {
    if (same_word(args[i], "prefix")) {
      ++i;  // its value may look like an option
    } else if (same_word(args[i], "redirect")) {
      return i + 1;
    }
  }
  return std::nullopt;
}

// Gives the target of a REDIRECT a connection to keep, and tells Redis's id for it. The target has
// not asked for this, so it must come to no harm.
void pin_target(Worker& worker, Client& target, uint64_t epoch, const Tell& tell) {
  if (worker.backend().login().lets(target) != true) return tell({});
  if (target.dedicated == nullptr) {
    // An AUTH or SELECT under way would leave the connection with the old user or database.
    if (target.wait == Wait::kAnswer && target.owed.any()) return tell({});
    worker.backend().pool().lend(target);
  }
  const bool kept_before = target.redirected_to;
  target.redirected_to = true;
  target.dedicated->taint();
  target.dedicated->when_ready(
      epoch, [&worker, ref = target.self, kept_before, tell](std::string_view id) {
        Client* const unlucky = id.empty() ? worker.client(ref) : nullptr;
        if (unlucky != nullptr && !kept_before) unlucky->redirected_to = false;
        tell(id);
      });
}

}  // namespace

// CLIENT GETREDIR and TRACKINGINFO must name azimuth's id for the target, not Redis's.
void answer_redirect(Worker& worker, Client& client, const std::string& reply) {
  const auto id = static_cast<uint64_t>(tracking_redirect(client.session.extra().tracking));
  answer(worker, client,
         reply.starts_with(':') ? ":" + std::to_string(id) + "\r\n"
                                : with_client_id(reply, "redirect", id));
}

// The target gets a connection of its own, and Redis is told the id of that connection.
void track_with_redirect(Worker& worker, Client& client,
                         const std::vector<std::string_view>& args) {
  const size_t at = *redirect_position(args);
  const uint64_t id = leading_number(args[at]);
  const uint64_t epoch = worker.backend().target().epoch;
  const auto ask = [id, epoch](Worker& each, const Tell& tell) {
    Client* one = each.clients().find_by_id(id);
    one != nullptr ? pin_target(each, *one, epoch, tell) : tell({});
  };
  const auto then = [&worker, &client, args, at, epoch](const std::string& redis_id) {
    if (client.close_after_flush) return answer(worker, client, kConnectionGone);
    const TrackingState none;
    const TrackingState& now = client.session.extra_ ? client.session.extra_->tracking : none;
    const auto request =
        parse_client_tracking(args, now, [&](int64_t) { return !redis_id.empty(); });
    if (!request) return answer(worker, client, request.error().message);
    own_connection(worker, client);  // succeeds, since no reply is outstanding
    std::vector<std::string_view> sent = args;
    sent[at] = redis_id.empty() ? std::string_view("0") : redis_id;
    // Without a primary, the target has waited for the next one.
    client.dedicated->bind_to_epoch(epoch != 0 ? epoch : worker.backend().target().epoch);
    send_tracking(worker, client, args, sent);
  };
  gather_from_workers(worker, ask, continuation(worker, client, then));
}

Step handle_tracking(Worker& worker, Client& client, const Request& request,
                     const CommandRow& row) {
  const std::vector<std::string_view> words = all_args(request);
  const auto at = redirect_position(words);
  // REDIRECT gives another client a connection, so the user's right is checked first.
  if (at && words[*at] != "0") return ask_permission(worker, client, request, row);
  if (!own_connection(worker, client)) return Step::kWait;
  worker.record_command(&row, CommandRoute::kDedicated);
  send_tracking(worker, client, keep(client, request.bytes), words);
  return Step::kDone;
}

}  // namespace azimuth
