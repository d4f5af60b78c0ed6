#!/usr/bin/python3
"""Checks examples/monitoring with promtool, and runs its queries in a Prometheus that scrapes a real cluster."""
# load: 30 s, 25 % of a core
# checks: release
import json
import pathlib
import re
import tempfile
import urllib.parse

import yaml

from common import EXAMPLES, provided_by, run
import harness
from cluster import Cluster
from harness import test, wait_until
from node import get_page
from redis_cluster import RedisCluster
from sharded import Sharded

MONITORING = EXAMPLES / "monitoring"
PROGRAMS = provided_by("tools.sh") / "usr/bin"
RULES = {rule["alert"].removeprefix("Azimuth"): rule["expr"]
         for rule in yaml.safe_load((MONITORING / "alerts.yml").read_text())["groups"][0]["rules"]}
LIMIT = 'azimuth_redis_maxmemory_bytes{policy="%s",'
DIFFERENCES = 'azimuth_setup_differences{finding="%s",'
EVICTED = "azimuth_redis_evicted_keys_total"

# Each case pairs a node's time series with the alerts that must fire at some point within 20 minutes. The series have
# one value a minute, in promtool's notation: "1x20" stays at 1, and "0+9x20" starts at 0 and grows by 9 a minute.
HISTORIES = [
    ({"azimuth_vacant": "1x20", "azimuth_ready": "0x20"}, ["NoPrimary"]),
    ({"azimuth_ready": "0x20"}, ["NotReady"]),
    ({"up": "0x20"}, ["Down", "AllDown"]),
    ({"azimuth_redis_writes_fail": "1x20"}, ["RedisRefusesWrites"]),
    ({"azimuth_redis_up": "0x20"}, ["RedisDown"]),
    ({"azimuth_redis_memory_bytes": "95x20", LIMIT % "noeviction": "100x20"}, ["RedisMemoryHigh"]),
    ({"azimuth_redis_memory_bytes": "85x20", LIMIT % "noeviction": "100x20"}, []),
    ({"azimuth_redis_memory_bytes": "95x20", LIMIT % "noeviction": "0x20"}, []),
    ({"azimuth_redis_memory_bytes": "95x20", LIMIT % "allkeys-lru": "100x20"}, []),
    ({"azimuth_redis_memory_bytes": "99x20", LIMIT % "volatile-lru": "100x20", EVICTED: "0+9x20"}, []),
    ({EVICTED: "0+9x20", "azimuth_redis_hits_total": "0+1x20", "azimuth_redis_misses_total": "0+9x20"},
     ["CacheTooSmall"]),
    ({EVICTED: "0+9x20", "azimuth_redis_hits_total": "0+9x20", "azimuth_redis_misses_total": "0+1x20"}, []),
    ({EVICTED: "0x20", "azimuth_redis_hits_total": "0+1x20", "azimuth_redis_misses_total": "0+9x20"}, []),
    # promtool's clock starts at 0, so -94000 means a backup about 26 hours ago. With "stale" the node stops reporting,
    # and the alert must still fire.
    ({"azimuth_last_backup_timestamp_seconds": "-94000x20"}, ["BackupOld"]),
    ({"azimuth_last_backup_timestamp_seconds": "-94000 stale"}, ["BackupOld"]),
    ({"azimuth_last_backup_timestamp_seconds": "-86400x20"}, []),
    ({"azimuth_last_backup_timestamp_seconds": "-94000x20",
      'kube_cronjob_status_last_successful_time{cronjob="orders-backup",': "0x20"}, []),
    ({"azimuth_set_aside_writes": "3x20", "azimuth_set_aside_files": "0x20"}, ["WritesSetAside"]),
    ({"azimuth_set_aside_writes": "0x20", "azimuth_set_aside_files": "1x20"}, ["WritesSetAside"]),
    # A replica has inherited writes, and their former primary returns soon and merges them.
    ({"azimuth_set_aside_writes": "0 3 3 0x17", "azimuth_set_aside_files": "0x20"}, []),
    ({"azimuth_started_empty": "1x20"}, ["StartedEmpty"]),
    ({"azimuth_replicas_with_other_users": "1x20"}, ["ReplicaUsersDiffer"]),
    # An operator changes a user at one server after the other.
    ({"azimuth_replicas_with_other_users": "0 1x4 0x14"}, []),
    ({"azimuth_isolated": "1x20"}, ["Isolated"]),
    ({"azimuth_member_ready": "0x20"}, ["MemberNotInSync"]),
    ({"azimuth_member_impaired": "1x20", 'azimuth_member_bad_probes_percent{cause="lost",': "35x20"},
     ["MemberImpaired"]),
    ({"azimuth_member_impaired": "0x20", 'azimuth_member_bad_probes_percent{cause="none",': "0x20"}, []),
    ({"azimuth_member_lag_bytes": "1e8x20", "azimuth_leading": "1x20"}, ["ReplicaLags"]),
    ({"azimuth_member_lag_bytes": "1e8x20", "azimuth_leading": "0x20"}, []),
    ({"azimuth_writes_delayed_total": "0+9x20"}, ["WritesSlowed"]),
    ({"azimuth_epoch": "1+1x20"}, ["PrimaryFlaps"]),
    ({"azimuth_errors_total": "0+9x20"}, ["CommandsFail"]),
    ({"azimuth_shards_slots_served": "9999x20"}, ["ShardDown"]),
    ({"azimuth_shard_server_up": "1x20", "azimuth_shards_slots_served": "16384x20"}, ["ShardWithoutReplica"]),
    ({"azimuth_clock_ahead_seconds": "2x20"}, ["ClockAhead"]),
    ({"azimuth_tls_certificate_expiry_timestamp_seconds": "1e6x20"}, ["CertificateExpires"]),
    ({"azimuth_tls_certificate_expiry_timestamp_seconds": "2e6x20"}, []),
    ({"azimuth_secrets_refused": "1x20"}, ["SecretRefused"]),
    ({"azimuth_secrets_refused": "1x5 0x14"}, []),
    # A short-lived certificate is always close to expiry, so it must fire the alert only once its renewal is overdue.
    ({"azimuth_tls_certificate_expiry_timestamp_seconds": "3600x20",
      "azimuth_tls_certificate_renew_by_timestamp_seconds": "2880x20"}, []),
    ({"azimuth_tls_certificate_expiry_timestamp_seconds": "1500x20",
      "azimuth_tls_certificate_renew_by_timestamp_seconds": "780x20"}, ["CertificateExpires"]),
    # An ordinary failover must fire no alert, even if a scrape happens to see it.
    ({"azimuth_vacant": "0 1 0x18", "azimuth_ready": "1 0 1x18", "up": "1 0 1x18", "azimuth_epoch": "1 1 2x18",
      "azimuth_member_ready": "1 0 0 0 1x16", "azimuth_errors_total": "0 50x19"}, []),
]
# The same for seven hours. A rolling change of 50 minutes and an upgrade of five hours must fire no alert.
LONG_HISTORIES = [
    ({DIFFERENCES % "weaker_port": "1x420"}, ["PortIsWeaker"]),
    ({DIFFERENCES % "awaits_restart": "1x420"}, ["NodesDiffer"]),
    ({DIFFERENCES % "weaker_port": "1x50 0x369", DIFFERENCES % "releases_differ": "1x300 0x119"}, []),
    ({'azimuth_shards_zone_at_risk{zone="a",first_step="run",': "1x420"}, ["ZoneAtRisk"]),
    ({'azimuth_shards_zone_at_risk{zone="a",first_step="run",': "1x20 0x399"}, []),
]


class Prometheus:
    """A Prometheus server with the sample configuration, changed to scrape `nodes` once a second."""

    def __init__(self, nodes):
        folder = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
        config = yaml.safe_load((MONITORING / "prometheus.yml").read_text())
        config["global"]["scrape_interval"] = "1s"
        config["rule_files"] = [str(MONITORING / name) for name in config["rule_files"]]
        (job,) = config["scrape_configs"]
        job["static_configs"] = [{"targets": [f"127.0.0.1:{node.admin_port}" for node in nodes]}]
        (folder / "config").write_text(yaml.dump(config))
        self.job, self.port = job["job_name"], harness.free_port()
        with open(folder / "log", "wb") as log:
            harness.spawn([PROGRAMS / "prometheus", f"--config.file={folder}/config",
                           f"--storage.tsdb.path={folder}/data", f"--web.listen-address=127.0.0.1:{self.port}"], log)
        wait_until(lambda: "ready to receive web requests" in (folder / "log").read_text(), 120, "Prometheus")

    def query(self, expression):
        """Runs a PromQL query, after filling in the dashboard's variables such as $job. Returns the labels of each
        resulting series whose value is not NaN."""
        for name, value in {"$job": self.job, "$instance": ".*", "$__rate_interval": "1m"}.items():
            expression = expression.replace(name, value)
        code, body = get_page(self.port, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        assert code == 200, (expression, body)
        return [each["metric"] for each in json.loads(body)["data"]["result"] if each["value"][1] != "NaN"]


def use_certificates(cluster):
    certificate, key = (f"{harness.directory()}/node.{kind}" for kind in ("crt", "key"))
    names = ",".join(f"DNS:{node.id}" for node in cluster.nodes)
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "90", "-subj", "/CN=nodes",
        "-addext", f"subjectAltName={names}", "-out", certificate, "-keyout", key)
    for node in cluster.nodes:
        node.peer_text = f'tls_cert_file = "{certificate}"\ntls_key_file = "{key}"\ntls_ca_file = "{certificate}"'


@test
def each_alert_fires_for_its_fault_and_for_no_other(_):
    run(PROGRAMS / "promtool", "check", "config", "--lint-fatal", MONITORING / "prometheus.yml")
    assert {name for _, names in HISTORIES + LONG_HISTORIES for name in names} == set(RULES)
    labels = 'job="azimuth",instance="a",member="b",kind="uncertain"}'
    cases = [{"interval": "1m",
              "input_series": [{"series": metric + ("" if "{" in metric else "{") + labels, "values": values}
                               for metric, values in series.items()],
              "promql_expr_test": [{
                  "expr": 'group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[%s]))' % span,
                  "eval_time": span,
                  "exp_samples": [{"labels": f'{{alertname="Azimuth{name}"}}', "value": 1} for name in names]}]}
             for span, histories in (("20m", HISTORIES), ("7h", LONG_HISTORIES)) for series, names in histories]
    file = pathlib.Path(harness.directory(), "cases.yml")
    file.write_text(yaml.dump({"rule_files": [str(MONITORING / "alerts.yml")], "tests": cases}))
    run(PROGRAMS / "promtool", "test", "rules", file)


@test
def every_query_finds_real_metrics(stage):
    dashboard = json.loads((MONITORING / "dashboard.json").read_text())
    # Collect the queries of the dashboard and the alert rules, each paired with the labels that its result must have.
    queries = [(target["expr"], re.findall(r"{{(\w+)}}", target["legendFormat"]))
               for panel in dashboard["panels"] for target in panel.get("targets", [])]
    queries += [(expression, [label]) for variable in dashboard["templating"]["list"]
                for expression, label in re.findall(r"label_values\((.+), (\w+)\)", variable["query"])]
    queries += [(selector, []) for rule in RULES.values() for selector in re.findall(r"azimuth_\w+(?:{.*?})?", rule)]
    with Cluster(stage, start=False, redis=("--maxmemory", "1gb")) as cluster:
        use_certificates(cluster)
        for node in cluster.nodes:
            node.start()
        shards = RedisCluster.of(stage, shards=1)
        prometheus = Prometheus([*cluster.nodes, Sharded(stage, shards, near=shards.nodes).front])
        cluster.wait_whole()
        run(stage.binary, "backup", f"{harness.directory()}/backup.rdb", "--config", cluster.nodes[0].file)

        def found_under_load(expression):
            for node in cluster.nodes:
                cluster.write(node, "key", "value")
                with node.client() as client:
                    client.cmd("GET", "key")
            return prometheus.query(expression)

        for expression, labels in queries:
            series = wait_until(lambda: found_under_load(expression), 60, expression)
            assert any(set(labels) <= set(each) for each in series), (expression, series)

        outage = ("NoPrimary", "Down", "RedisDown", "Isolated", "MemberNotInSync")
        for name in outage:
            wait_until(lambda: not prometheus.query(RULES[name]), 60, f"{name} is quiet")
        cluster.nodes[0].redis.kill()
        for node in cluster.nodes[1:]:
            node.kill(redis=True)
        for name in outage:
            wait_until(lambda: prometheus.query(RULES[name]), 60, f"{name} sees the outage")


if __name__ == "__main__":
    harness.run(__doc__)
