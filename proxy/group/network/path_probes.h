// Sends UDP probes to other nodes, to detect a node whose network is slow or lossy ("impaired").
// The logic is in health/impairment. This class has its own timer, so that sending a probe does not
// run all of the Group's state machines. Owned by the control thread.
#pragma once

#include <uv.h>

#include <functional>

#include "health/impairment/prober.h"
#include "health/leadership/group_state.h"
#include "proxy/base/event_loop.h"
#include "proxy/group/network/messenger.h"

namespace azimuth {

class PathProbes {
 public:
  // `on_verdict` is called when impairment() has changed as a result of the probes. `messenger`
  // must outlive this object.
  PathProbes(uv_loop_t* loop, Messenger& messenger, bool avoided, std::function<void()> on_verdict);

  // Call whenever the voters or gossip's records may have changed. The first call starts the
  // probes.
  void set_voters(const Electorate& electorate);
  void set_avoided(bool avoided) { prober_.set_avoided(avoided); }
  impairment::OwnTransfers& transfers() { return prober_.transfers(); }
  void on_beat(Instant now);  // see Prober::on_beat()
  void on_datagram(Instant now, const Envelope& envelope);
  void close() { timer_.close(); }

  Impairment impairment() const { return prober_.impairment(); }

 private:
  void on_timer();
  void set_timer();
  void carry_out();

  uv_loop_t* loop_;
  Messenger& messenger_;
  std::function<void()> on_verdict_;
  impairment::Prober prober_;
  Timer timer_;
};

}  // namespace azimuth
