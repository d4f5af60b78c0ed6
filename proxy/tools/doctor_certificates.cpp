#include "proxy/tools/doctor_certificates.h"

#include <string>

#include "health/operations/production_findings.h"
#include "proxy/group/membership.h"
#include "proxy/net/own_certificate.h"

namespace azimuth {
namespace {

// Returns the address that other machines are given for `listener`, as listed_addresses() in
// proxy/control/front_door.h chooses it. The result is empty if a name does not resolve.
Endpoint given_out_for(const ListenSettings& listener, const PeerSettings& peer) {
  if (listener.advertise) return *listener.advertise;
  return (is_wildcard(listener.address) ? announced_endpoint(peer.advertise, peer.address)
                                        : bound_endpoint(listener.address, "listen.address"))
      .value_or({});
}

}  // namespace

Findings certificate_name_findings(const Settings& settings, const TlsContexts& tls) {
  Findings all;
  if (!settings.cluster || !settings.redis) return all;
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    const ListenSettings& listener = settings.listen[i];
    const auto context = tls.listener(i);
    const bool is_tcp = listener.address.kind == Endpoint::Kind::kTcp;
    if (!context || !is_tcp || listener.protocol != Protocol::kResp) continue;
    const Endpoint given = given_out_for(listener, *settings.peer);
    if (given.host.empty() || is_loopback(given)) continue;
    all.push_back(certificate_name_finding(settings, i, given.host, [&](const std::string& name) {
      return certificate_names(*context, name);
    }));
  }
  return all;
}

}  // namespace azimuth
