#include "proxy/data/clients/levels.h"

#include "conf/cluster_values.h"
#include "conf/defects.h"
#include "proxy/data/worker.h"

namespace azimuth {

ListenerLevels::ListenerLevels(Worker& worker) : worker_(worker) { find_inheriting(); }

void ListenerLevels::reset(Client& client) {
  const Settings& settings = worker_.settings();
  client.session.consistency_set = client.session.durability_set = false;
  client.session.scope = session_scope(settings, settings.listen[client.listener]);
  follow(client);
}

void ListenerLevels::on_settings() {
  find_inheriting();
  if (defective(Defect::kOpenConnectionsStay)) return;
  worker_.clients().for_each([this](Client& client) { follow(client); });
}

void ListenerLevels::find_inheriting() {
  const Settings& settings = worker_.settings();
  inherits_.assign(settings.listen.size(), false);
  any_inherits_async_ = false;
  for (size_t i = 0; i < settings.listen.size() && settings.cluster; ++i) {
    const ListenSettings& listener = settings.listen[i];
    if (listener.protocol == Protocol::kSentinel) continue;
    if (source_of(settings, kDurabilityKey, i) == ValueSource::kOwn) continue;
    inherits_[i] = true;
    any_inherits_async_ = any_inherits_async_ || listener.durability == Durability::kAsync;
  }
}

// The floor needs no repair. Writes raise it at every level, and a read that no floor records has
// already marked it incomplete (Replica::require).
void ListenerLevels::follow(Client& client) {
  const ListenSettings& listener = worker_.settings().listen[client.listener];
  Session& session = client.session;
  if (!session.durability_set) session.durability = listener.durability;
  if (session.consistency_set) return;
  session.consistency = listener.consistency;
  session.staleness_bound = listener.staleness_ms;
  session.bound_in_writes = false;
}

}  // namespace azimuth
