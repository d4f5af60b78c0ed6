"""Tests that azimuth's own settings cost a Redis near its maxmemory neither writes nor keys."""
# load: 8 s, 50 % of a core
from typing import Any

from disks import owning_cluster

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, held, needs, only_azimuth, wait_until

MIB = 1 << 20
MAXMEMORY = 80 * MIB
# Newer servers have a larger backlog by default, which would leave azimuth nothing to add.
LIMITED = ("--maxmemory", str(MAXMEMORY), "--repl-backlog-size", "1mb")
VALUE = b"v" * 10_000


def ask(node: ClusterNode, *command: Any) -> Any:
    with node.client() as client:
        return client.cmd(*command)


def data_bytes(node: ClusterNode) -> int:
    with node.redis.connect() as client:
        fields = dict(line.partition(":")[::2] for line in client.cmd("INFO", "memory").decode().splitlines())
    return int(fields["used_memory"]) - int(fields["mem_replication_backlog"]) - int(fields["mem_clients_slaves"])


def backlog_bytes(node: ClusterNode) -> int:
    return int(node.redis_info("repl_backlog_size"))


def write(node: ClusterNode, first: int) -> None:
    """Writes half a megabyte of keys that expire."""
    with node.client() as client:
        replies = client.pipeline(*(["SET", f"session:{first + n}", VALUE, "EX", 3600] for n in range(50)))
    held(set(replies) == {"OK"}, f"with {data_bytes(node)} bytes of data: {set(replies)}")


def fill(primary: ClusterNode, share: float) -> None:
    while data_bytes(primary) < share * MAXMEMORY:
        write(primary, int(primary.redis_info("db0").split("=")[1].split(",")[0]))
        held(primary.redis_info("evicted_keys") == "0", f"keys were evicted at {data_bytes(primary)} bytes of data")


def fill_a_cluster(stage: Stage, policy: str) -> None:
    with Cluster(stage, members=2, redis=(*LIMITED, "--maxmemory-policy", policy)) as cluster:
        first = cluster.lead_by("a1")
        wait_until(lambda: all(backlog_bytes(node) == 8 * MIB for node in cluster.nodes), what="a tenth of maxmemory")
        write(first, 0)
        fill(first, 0.85)
        wait_until(lambda: all(backlog_bytes(node) <= 4 * MIB for node in cluster.nodes), what="smaller backlogs")
        fill(first, 0.92)
        for name in ("a1", "b1"):
            primary = cluster.lead_by(name)
            for _ in range(20):  # more than the largest backlog holds
                write(primary, 0)
            held(primary.redis_info("evicted_keys") == "0", f"{name} has evicted keys")
            assert backlog_bytes(primary) >= MIB


@only_azimuth
def the_backlog_makes_room_before_a_write_is_refused(stage: Stage) -> None:
    fill_a_cluster(stage, "noeviction")


@only_azimuth
def the_backlog_makes_room_before_a_session_is_evicted(stage: Stage) -> None:
    fill_a_cluster(stage, "volatile-lru")


@only_azimuth
@needs((7, 0))
def a_grown_backlog_that_config_rewrite_has_saved_still_makes_room(stage: Stage) -> None:
    # The backlog is sized for a long outage, so that a few writes make it grow to a tenth of maxmemory.
    options = (*LIMITED, "--maxmemory", str(4 * MAXMEMORY))
    with Cluster(stage, members=2, redis=options, text="backlog_outage_ms = 3600000") as cluster:
        primary, replica = cluster.lead_by("a1"), cluster.nodes[1]

        def has_grown() -> bool:
            write(primary, 0)
            return backlog_bytes(replica) > 16 * MIB
        wait_until(has_grown, what="a larger backlog")
        saved = backlog_bytes(replica)
        replica.redis.kill()
        replica.redis.options += ["--repl-backlog-size", str(saved)]  # as if its redis.conf had the line
        replica.redis.restart()
        cluster.wait_whole()
        with replica.redis.connect() as client:
            assert client.cmd("CONFIG", "SET", "maxmemory", MAXMEMORY) == "OK"
        wait_until(lambda: backlog_bytes(replica) <= 8 * MIB, what="a tenth of the lower maxmemory")


@only_azimuth
@needs(redis=(6, 0), valkey=None)  # Valkey evicts lazily by its own default
def a_full_cache_of_large_sets_keeps_its_keys(stage: Stage) -> None:
    options = ("--maxmemory", "40mb", "--maxmemory-policy", "allkeys-lru", "--save", "")
    members = [f"user:{n}" for n in range(20_000)]
    with owning_cluster(stage, members=1, options=options) as cluster:
        node = cluster.wait_whole()
        sizes = []
        for turn in range(80):
            assert ask(node, "SADD", f"audience:{turn}", *members) == len(members)
            if node.redis_info("evicted_keys") != "0":
                sizes.append(ask(node, "DBSIZE"))
        held(min(sizes) >= max(sizes) / 2, f"the full cache held this many keys: {sizes}")
        assert ask(node, "CONFIG", "GET", "lazyfree-lazy-eviction")[1] == b"no"


if __name__ == "__main__":
    harness.run(__doc__)
