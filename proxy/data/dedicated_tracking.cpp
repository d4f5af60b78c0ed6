// CLIENT TRACKING on a connection that is made anew. The new primary knows nothing of what the
// client has cached, so the client is told to drop all of it, as after FLUSHALL: when the
// connection is lost, and again when Redis tracks for it.
#include <string>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/clock.h"
#include "proxy/data/dedicated_upstream.h"
#include "proxy/data/gather.h"
#include "proxy/data/worker.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::string_view kDropAllPush = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
constexpr std::string_view kDropAllMessage =
    "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n$-1\r\n";

// The connection of the target of a REDIRECT, if that client is this worker's.
DedicatedUpstream* redirect_target(Worker& worker, uint64_t id) {
  const Client* const target = worker.clients().find_by_id(id);
  return target != nullptr && target->redirected_to ? target->dedicated : nullptr;
}

}  // namespace

// Nothing is sent before CLIENT TRACKING, which needs Redis's new id for the target of a REDIRECT.
void DedicatedUpstream::track_again() {
  const uint64_t target = owner()->session.extra().tracking.redirect;
  if (target == 0) return send_tracking({});
  awaits_target_ = true;
  const uint64_t epoch = backend_.target().epoch;
  const auto ask = [target, epoch](Worker& each, const Tell& tell) {
    DedicatedUpstream* const found = redirect_target(each, target);
    found != nullptr ? found->when_ready(epoch, tell) : tell({});
  };
  const auto then = [&worker = worker_, ref = owner_, number = greetings_](const std::string& id) {
    Client* const client = worker.client(ref);
    DedicatedUpstream* const own = client != nullptr ? client->dedicated : nullptr;
    if (own == nullptr || !own->awaits_target_ || own->greetings_ != number) return;
    id.empty() ? worker.backend().losses().end(*client) : own->send_tracking(id);
  };
  gather_from_workers(worker_, ask, then);
}

void DedicatedUpstream::send_tracking(std::string_view target_id) {
  const TrackingState& state = owner()->session.extra().tracking;
  std::vector<std::string_view> args = {"CLIENT", "TRACKING", "ON"};
  if (!target_id.empty()) args.insert(args.end(), {"REDIRECT", target_id});
  for (const auto& [on, option] :
       {std::pair(state.bcast, "BCAST"), std::pair(state.optin, "OPTIN"),
        std::pair(state.optout, "OPTOUT"), std::pair(state.noloop, "NOLOOP")}) {
    if (on) args.emplace_back(option);
  }
  for (const std::string& prefix : state.prefixes) args.insert(args.end(), {"PREFIX", prefix});
  queue_.insert(0, own_entry(Topic::kTracking, worker_.now_us()), own_request(args));
  awaits_target_ = false;
  mark_dirty();
}

void DedicatedUpstream::on_tracking(std::string_view reply) {
  Client* const client = owner();
  if (client == nullptr) return;
  if (reply.starts_with('-')) return backend_.losses().end(*client);
  const uint64_t target = client->session.extra().tracking.redirect;
  if (target == 0) return drop_cache();
  for (const auto& worker : worker_.process().workers) {
    worker->post([target](Worker& each) {
      if (DedicatedUpstream* const found = redirect_target(each, target)) found->drop_cache();
    });
  }
}

// Redis drops what it has for a RESP2 target that is not subscribed yet.
void DedicatedUpstream::drop_cache() {
  drop_due_ = amid_frame() || own_confirmations_ != 0;
  Client* const client = owner();
  if (drop_due_ || client == nullptr || defective(Defect::kCacheKept)) return;
  const bool own = client->session.tracking && client->session.extra().tracking.redirect == 0;
  if (!own && !client->redirected_to) return;
  worker_.process().floor.raise_to_time(monotonic_next_ms());
  if (protocol_ == 3) return worker_.clients().write(*client, kDropAllPush);
  if (subscribed_ && client->redirected_to) worker_.clients().write(*client, kDropAllMessage);
}

}  // namespace azimuth
