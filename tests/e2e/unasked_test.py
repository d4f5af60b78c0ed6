"""What azimuth does unasked costs no data that plain Redis would keep: its holds, its retries and its settings."""
# load: 5 s, 40 % of a core
import os
import signal
import socket

import harness
from cluster import Cluster
from fence import FENCE, refusals
from followed import Follower, ask, group
from harness import Stage, in_time, needs, only_azimuth, staged, wait_until
from resp import Client


def let_azimuth_read(bystander: Client) -> None:
    """Returns once the bystander's worker has noticed what other clients have done so far."""
    for _ in range(3):
        assert isinstance(bystander.cmd("AZIMUTH", "HELP"), list)


@only_azimuth
def a_pop_takes_nothing_for_a_client_that_left_during_a_failover(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        jobs = 1000
        with node.client(timeout=30) as bystander:
            assert bystander.pipeline(*(["RPUSH", number, "job"] for number in range(jobs))) == [1] * jobs
            cluster.wait_same_data()
            primary.kill(redis=True)
            left: list[int] = []

            def leave_until_the_election() -> bool:
                with node.client() as client:
                    client.send("LPOP", len(left))
                    let_azimuth_read(bystander)
                let_azimuth_read(bystander)
                if node.status()["primary"] != primary.id or len(left) == jobs:
                    return True
                left.append(len(left))
                return False
            wait_until(leave_until_the_election, what="the election")
        staged(left, "the election began before a client had left")
        cluster.write(node, "after", 1)
        with node.client(timeout=30) as client:
            assert client.cmd("EXISTS", *left) == len(left)


@only_azimuth
@needs((6, 2))
def a_refused_pop_is_not_tried_again_for_a_client_that_has_left(stage: Stage) -> None:
    redis, _ = servers = group(stage, 2)
    with Follower(stage, servers).session() as client:
        assert client.cmd("RPUSH", "jobs", "job") == 1
        assert ask(redis, *FENCE) == "OK"
        client.send("LPOP", "jobs")
        wait_until(lambda: refusals(redis) > 12, what="refusals for longer than a moment")
        client.sock.shutdown(socket.SHUT_WR)  # Azimuth cannot tell this from a close.
        refused = refusals(redis)
        wait_until(lambda: refusals(redis) > refused + 1 or not client.silent(0.01), what="an end, or further tries")
        assert ask(redis, "CONFIG", "SET", "min-replicas-to-write", 0) == "OK"
        client.read_to_end()
    assert ask(redis, "LLEN", "jobs") == 1


@only_azimuth
@needs((7, 0))
def a_redis_that_is_stopped_directly_waits_for_its_lagging_replicas(stage: Stage) -> None:
    """A package upgrade stops Redis in this way. The writes are more than the sockets between the servers hold."""
    with Cluster(stage, text="[back_pressure]\ndelay_ms_max = 0") as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        writes = 48
        with primary.client(timeout=30) as client:
            for node in replicas:
                node.redis.freeze()
            for number in range(writes):
                assert client.cmd("SET", number, os.urandom(512 * 1024)) == "OK"
        primary.redis.process.send_signal(signal.SIGTERM)
        wait_until(lambda: b"Waiting for replicas" in primary.redis.log() or primary.redis.process.poll() is not None)
        for node in replicas:
            node.redis.thaw()
        successor = cluster.wait_primary(but=primary, among=replicas)
        log = primary.redis.log()
        in_time(b"Lagging replica" not in log, log[-1000:])
        with successor.redis.connect() as direct:
            assert direct.cmd("EXISTS", *range(writes)) == writes


if __name__ == "__main__":
    harness.run(__doc__)
