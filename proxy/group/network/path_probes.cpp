#include "proxy/group/network/path_probes.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {

PathProbes::PathProbes(uv_loop_t* loop, Messenger& messenger, bool avoided,
                       std::function<void()> on_verdict)
    : loop_(loop), messenger_(messenger), on_verdict_(std::move(on_verdict)) {
  prober_.set_avoided(avoided);
}

void PathProbes::set_voters(const Electorate& electorate) {
  const NodeRecord& self = messenger_.gossip().self();
  std::vector<const NodeRecord*> others = messenger_.gossip().nodes();
  std::erase_if(others, [&](const NodeRecord* each) {
    return each->founding != self.founding || electorate.removes(each->id);
  });
  prober_.set_nodes(self, std::move(others), electorate.voters);
  if (!timer_.is_open()) timer_.open(loop_, [this] { on_timer(); });
  set_timer();
}

void PathProbes::on_datagram(Instant now, const Envelope& envelope) {
  if (const auto message = impairment::decode(envelope.body)) {
    prober_.on_message(now, envelope.sender, *message);
    carry_out();
  }
}

void PathProbes::on_beat(Instant now) {
  prober_.on_beat(now);
  if (prober_.next_wakeup() <= now) timer_.start(0);
}

void PathProbes::on_timer() {
  const Impairment before = impairment();
  prober_.on_tick(clock_now());
  carry_out();
  set_timer();
  if (impairment() != before) on_verdict_();
}

void PathProbes::set_timer() {
  if (const Instant next = prober_.next_wakeup(); next != kNever)
    timer_.start(std::max<std::uint64_t>(ms_until(next, clock_now()), 1));
}

void PathProbes::carry_out() {
  const impairment::Prober::Outbox outbox = prober_.take_outbox();
  for (const auto& [node, message] : outbox.sends) {
    const std::string address = messenger_.address_of(node);
    std::string bytes = encode(message);
    if (message.large) {
      const std::size_t used =
          kDatagramSealBytes +
          envelope_from(DatagramKind::kProbe, messenger_.gossip().self().id, bytes).size();
      bytes.append(std::max(unfragmented_bytes(address), used) - used, '\0');
    }
    messenger_.send(DatagramKind::kProbe, address, bytes);
  }
  for (const Event& event : outbox.events)
    log_event(event.level, event.name, {{"text", event.text}});
}

}  // namespace azimuth
