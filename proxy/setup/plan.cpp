#include "proxy/setup/plan.h"

#include <algorithm>
#include <string_view>

#include "conf/quoted.h"
#include "conf/text.h"

namespace azimuth::setup {

std::string settings_text(const Plan& plan) {
  constexpr std::size_t kCommentColumn = 34;
  const bool is_first = plan.seeds.empty();
  std::string text = std::string("# Written by `azimuth ") + (is_first ? "init" : "join") +
                     "`. `azimuth run --print-defaults` explains every setting.\n";
  // A table's copied lines follow its own.
  std::map<std::string, std::string> copied = plan.copied;
  std::string rest_of_table;
  const auto table = [&](const std::string& head) {
    text += rest_of_table + "\n" + head + "\n";
    const auto lines = copied.extract(head.substr(1, head.size() - 2));
    rest_of_table = lines ? lines.mapped() : "";
  };
  const auto raw = [&](std::string_view key, const std::string& value, std::string_view note = {}) {
    std::string line = std::string(key) + " = " + value;
    if (!note.empty()) {
      line.resize(std::max(line.size() + 2, kCommentColumn), ' ');
      line.append("# ").append(note);
    }
    text += line + "\n";
  };
  const auto put = [&](std::string_view key, std::string_view value, std::string_view note = {}) {
    if (!value.empty()) raw(key, azimuth::quoted(value), note);
  };
  const auto put_certificates = [&](const auto& tls) {
    put("tls_cert_file", tls.tls_cert_file);
    put("tls_key_file", tls.tls_key_file);
    put("tls_ca_file", tls.tls_ca_file);
  };
  table("[node]");
  put("id", plan.id);
  put("zone", plan.zone);
  put("region", plan.region);
  put("data_dir", plan.paths.data_dir);
  table("[redis]");
  if (plan.redis.address) {
    put("address", to_string(*plan.redis.address));
  } else {
    std::string words = azimuth::quoted(plan.redis.program);
    for (const std::string& line : plan.redis.lines) words += ", " + azimuth::quoted("--" + line);
    raw("command", "[" + words + "]", "azimuth runs it, and keeps its data below data_dir");
  }
  put("username", plan.redis.login.username);
  if (!plan.redis.login.password.empty()) put("password_file", plan.paths.password());
  if (plan.redis.link.tls) raw("tls", "true");
  put("tls_server_name", plan.redis.link.tls_server_name);
  put_certificates(plan.redis.link);
  if (plan.listeners.empty()) {
    table("[[listen]]");
    put("address", to_string(plan.clients),
        plan.redis.closed ? "clients; they log in as at Redis"
                          : "clients; give Redis a password before you open this");
  }
  for (const Listener& each : plan.listeners) {
    table("[[listen]]");
    put("address", to_string(each.address));
    text += each.lines;
  }
  if (plan.sentinel.port != 0) {
    table("[[listen]]");
    put("address", to_string(tcp_endpoint(plan.clients.host, plan.sentinel.port)),
        "clients that ask a Sentinel");
    put("protocol", "sentinel");
  }
  if (!plan.sentinel.name.empty() || !plan.sentinel_login.password.empty()) table("[sentinel]");
  put("name", plan.sentinel.name);
  put("username", plan.sentinel_login.username);
  put("password", plan.sentinel_login.password, "of the Sentinel port");
  if (plan.dns) {
    table("[dns]");
    put("address", to_string(plan.dns->address), "as at the member that was copied");
    text += plan.dns->lines;
  }
  table("[admin]");
  put("address", to_string(plan.admin), "the status page, and `azimuth status`");
  put("password", plan.admin_password, "of the admin port");
  raw("protect_operations", "true", "a switchover and its like need the cluster key");
  const auto in_quotes = [](const std::string& each) { return azimuth::quoted(each); };
  raw("hosts", "[" + joined(plan.admin_hosts, ", ", in_quotes) + "]",
      "add the name of a reverse proxy");
  table("[peer]");
  put("address", to_string(plan.peer), "other nodes, by TCP and UDP");
  put("advertise", to_string(plan.advertise), "where they reach this machine");
  if (plan.links.plaintext) raw("plaintext", "true");
  put_certificates(plan.links);
  if (const std::optional<Url>& source = plan.source) {
    table("[source]");
    put("address", to_string(source->addresses.front()), "copied from until `azimuth takeover`");
    if (source->tls) raw("tls", "true");
    put("username", source->username);
    if (!source->password.empty()) put("password_file", plan.paths.source_password());
  }
  table("[cluster]");
  put("name", plan.cluster);
  put("key_file", plan.paths.key());
  if (plan.initial_durability != InitialDurability::kNone) {
    put("initial_durability", name_of(kInitialDurabilityNames, plan.initial_durability),
        "to change it: azimuth config set durability LEVEL");
  }
  if (plan.reader) raw("voter", "false", "a non-voting replica");
  if (plan.founds) {
    raw("bootstrap_expect", "1", "this node creates the cluster; make it 0 afterwards");
    return text;
  }
  const std::string seeds = joined(
      plan.seeds, ", ", [](const Endpoint& seed) { return azimuth::quoted(to_string(seed)); });
  if (!is_first) raw("seeds", "[" + seeds + "]", "the nodes that were there before");
  raw("bootstrap_expect", "0",
      plan.source ? "without its data_dir, this node neither copies nor creates a cluster"
                  : "the cluster exists: this node creates no other");
  while (!copied.empty()) table("[" + copied.begin()->first + "]");
  return text + rest_of_table;
}

void keep_clients_local(Plan& plan) {
  if (!is_loopback(plan.clients)) plan.clients.host = "127.0.0.1";
}

}  // namespace azimuth::setup
