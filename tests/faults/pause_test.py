"""Frozen processes: SIGSTOP of the primary's azimuth, of its redis-server, of both, then SIGCONT (I2, I3).

The history of acknowledged writes tells who took each of them, and when. Once somebody else has
acknowledged a write, the one that was frozen takes none that was asked for later, until it leads again.
"""
# load: 45 s, 50 % of a core
import contextlib
import signal
import time
from collections.abc import Iterator

from writers import Writers, check_takers

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, promptly, staged, wait_until
from load import DISCONNECTED, reply_or_disconnect


def seconds_option(parser):
    parser.add_argument("--seconds", type=float, default=4.0, help="how long a process is frozen")


def freeze_and_thaw(stage, frozen, text=""):
    """frozen(node) -> the processes to stop."""
    with Cluster(stage, text=text) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        with Writers(stage, cluster.nodes, 6) as writers:
            writers.progress(50)
            processes = frozen(primary)
            began = time.monotonic()
            for process in processes:
                process.send_signal(signal.SIGSTOP)
            stopped = time.monotonic()
            successor = cluster.wait_primary(but=primary, among=others)
            first = wait_until(lambda: writers.first_after(stopped, primary.redis.port), what="a write elsewhere")
            time.sleep(max(0.0, began + stage.options.seconds - time.monotonic()))  # the fault itself
            thawed = time.monotonic()
            for process in processes:
                process.send_signal(signal.SIGCONT)
            writers.progress(30)
            assert cluster.wait_whole() is successor, "the primary moved again"
            assert primary.redis_role() == "slave" and primary.status()["role"] == "replica"
            writers.progress(30)
            over = time.monotonic()
            writers.stop()
            late = check_takers(writers, began, over, primary.redis.port, successor.redis.port)
            cluster.wait_same_data()
            # What the frozen one took last nobody else has: async writes of that moment may be lost, and
            # also those whose replies lay in the frozen process.
            spans = [(began - 1.0, stopped + 1.0), (thawed, thawed + 2.0)]
            lost = writers.audit(successor.redis, spans)
            print(f"       written elsewhere after {(first - began) * 1000:.0f} ms; {len(late)} acknowledged late "
                  f"by the frozen one; {lost} async writes lost; {writers.summary()}", flush=True)


@only_azimuth
def a_frozen_azimuth_is_replaced_and_comes_back_a_replica(stage):
    freeze_and_thaw(stage, lambda node: [node.process])


@only_azimuth
def a_frozen_redis_is_replaced_and_comes_back_a_replica(stage):
    freeze_and_thaw(stage, lambda node: [node.redis.process])


@only_azimuth
def a_redis_that_is_seen_to_stand_still_is_not_waited_for(stage):
    """However long a busy one may be silent."""
    freeze_and_thaw(stage, lambda node: [node.redis.process], text="redis_silence_ms = 60000")


@only_azimuth
def a_frozen_node_is_replaced_and_comes_back_a_replica(stage):
    freeze_and_thaw(stage, lambda node: [node.process, node.redis.process])


@only_azimuth
def who_blocks_at_a_redis_that_stands_still_is_disconnected(stage):
    """It may do so for good, while somebody else leads."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        with primary.client() as client, primary.client() as other:
            client.send("BLPOP", "queue", "0")
            wait_until(lambda: b"blocked_clients:1" in other.cmd("INFO", "clients"), what="a blocked client")
            primary.redis.freeze()
            assert client.read_to_end(timeout=20) == b""
            assert other.cmd("RPUSH", "queue", "job") == 1
        primary.redis.thaw()


@only_azimuth
def pauses_that_a_lease_survives_elect_nobody(stage):
    """300 ms of any one azimuth, again and again: the epoch stays."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        epoch = primary.status()["epoch"]
        longest = 0.0
        with Writers(stage, cluster.nodes, 3) as writers:
            for _ in range(12):
                node = stage.random.choice(cluster.nodes)
                began = time.monotonic()
                node.process.send_signal(signal.SIGSTOP)
                time.sleep(0.3)  # the fault itself
                node.process.send_signal(signal.SIGCONT)
                longest = max(longest, time.monotonic() - began)
                writers.progress(3)
            writers.stop()
            cluster.wait_whole()
            staged(primary.status()["epoch"] == epoch or longest < 0.6, f"a pause of 0.3 s took {longest:.2f} s")
            cluster.wait_same_data()
            assert writers.audit(primary.redis) == 0
        assert primary.status()["epoch"] == epoch, primary.log()[-3000:]


@contextlib.contextmanager
def standing_still(*nodes: ClusterNode) -> Iterator[None]:
    try:
        for node in nodes:
            harness.freeze(node.process)
        yield
    finally:
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


@only_azimuth
def i6_writes_wait_once_the_primary_is_silent(stage: Stage) -> None:
    with Cluster(stage) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        clients = [stack.enter_context(node.client(timeout=30)) for _ in range(10)]
        for client in clients:
            client.cmd("INCR", "before")
        cluster.wait_same_data()
        with standing_still(primary):
            for number, client in enumerate(clients):
                client.send("INCR", number)
                time.sleep(0.05)  # spreads the writes over the fault
            replies = [reply_or_disconnect(client) for client in clients]
        waited = replies.count(1)
        assert replies == [DISCONNECTED] * (len(replies) - waited) + [1] * waited, replies
        promptly(waited != 0, "the silence was noticed within half a second")


@only_azimuth
def a_write_that_waited_does_not_run_once_its_client_has_left(stage: Stage) -> None:
    with Cluster(stage, text="lease_ms = 4000") as cluster:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        cluster.write(node, "before", 1)
        with standing_still(primary):
            for number in range(10):
                with node.client() as client:
                    client.send("SET", number, "late")
                    time.sleep(0.05)  # spreads the writes over the fault
            wait_until(lambda: node.events("writes_abandoned"), what="the writes are dropped")
        staged("reason=silent" not in node.log(), "the pause has outlasted the link")
        with node.client(timeout=30) as client:
            wait_until(lambda: client.cmd("SET", "after", 1) == "OK")
            assert client.cmd("EXISTS", *range(10)) < 10


def replica_ids(node: ClusterNode) -> set[bytes]:
    with node.redis.connect() as direct:
        return {line.split()[0] for line in direct.cmd("CLIENT", "LIST", "TYPE", "replica").splitlines()}


@only_azimuth
def a_lease_that_returns_disconnects_nobody(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        epoch, replicas = primary.status()["epoch"], replica_ids(primary)
        blocked, subscribed, queued = ([stack.enter_context(node.client(timeout=30)) for node in cluster.nodes]
                                       for _ in range(3))
        for number, client in enumerate(queued):
            blocked[number].send("BLPOP", "jobs", 0)
            subscribed[number].cmd("SUBSCRIBE", "news")
            assert client.pipeline(["WATCH", number], ["MULTI"], ["INCR", number]) == ["OK", "OK", "QUEUED"]
        cache = stack.enter_context(primary.client(timeout=30))
        cache.pipeline(["HELLO", 3], ["CLIENT", "TRACKING", "on"])
        wait_until(lambda: primary.redis_info("blocked_clients") == str(len(blocked)), what="blocked clients")
        with Writers(stage, cluster.nodes, 8) as writers:
            writers.progress(5)
            with standing_still(*(node for node in cluster.members() if node is not primary)):
                wait_until(lambda: primary.status()["primary"] is None, what="the lease runs out")
                assert list(cache.read()) == [b"invalidate", None], "another primary might be taking writes"
                with primary.redis.connect() as direct:
                    direct.cmd("PUBLISH", "news", "meanwhile")
                for client in queued:
                    client.send("EXEC")
            same = cluster.wait_primary().status()["epoch"] == epoch
            staged(same and "reason=silent" not in primary.log(), "the pause has cost the epoch or a link")
            assert [client.reply() for client in queued] == [[1]] * len(queued)
            writers.progress(5)
            writers.stop()
            assert not writers.errors(), writers.summary()
            assert writers.audit(primary.redis) == 0
        queued[0].cmd("RPUSH", "jobs", *["job"] * len(blocked))
        assert [client.reply() for client in blocked] == [[b"jobs", b"job"]] * len(blocked)
        assert [client.reply() for client in subscribed] == [[b"message", b"news", b"meanwhile"]] * len(subscribed)
        assert len(replicas & replica_ids(primary)) >= 2, "the replicas have connected again"


if __name__ == "__main__":
    harness.run(__doc__, seconds_option)
