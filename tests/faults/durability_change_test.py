"""Tests that open connections follow a change of durability and consistency, by a reload or by the cluster, and that
a node which has missed the change to `quorum` acknowledges no write without one (I21)."""
# load: 20 s, 45 % of a core
import contextlib
import pathlib
import signal
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from config_command import config_soon, wait_value
from splits import at_redis

import harness
from cluster import Cluster, ClusterNode
from followed import group
from harness import RedisServer, Stage, freeze, held, only_azimuth, wait_until
from load import Loops, Repeater
from node import Node, hang_up
from reading import replicas_of
from redis_cluster import RedisCluster
from resp import Client, encode

QUORUM = 'durability = "quorum"'
LEVELS = [QUORUM, 'consistency = "strong"', 'consistency = "read-my-writes"', f'{QUORUM}\nconsistency = "strong"', ""]
# Replies that are withheld for a quorum get this long, so that a slow machine does not make them fail.
PATIENT = "hold_timeout_ms = 60000"


class Reloaded(Node):
    """A node without a cluster, whose file has `backend` and one listener with the lines that write() is given."""

    def __init__(self, stage: Stage, backend: str) -> None:
        self.backend = backend
        super().__init__(stage, "")
        stage._keep(self)

    def write(self, text: str, redis_keys: str = "", node_keys: str = "") -> None:
        with open(self.file, "w") as file:
            file.write(f'[node]\nzone = "here"\nworkers = 2\n[admin]\naddress = "127.0.0.1:0"\n{self.backend}\n'
                       f'[[listen]]\naddress = "127.0.0.1:0"\n{text}\n')

    def kill(self) -> None:
        self.stop()

    def change(self, lines: str) -> None:
        self.write(lines)
        self.reload()


def reload_all(cluster: Cluster, lines: str) -> None:
    cluster.listen = lines
    for node in cluster.nodes:
        node.write()
        before = len(node.events("reloaded"))
        hang_up(node.process, lambda: len(node.events("reloaded")) > before, f"{node.id} has reloaded")


def levels_of(client: Client) -> tuple[str, ...]:
    return tuple(client.cmd("AZIMUTH", each).decode() for each in ("DURABILITY", "CONSISTENCY"))


def wait_levels(client: Client, *levels: str) -> None:
    wait_until(lambda: levels_of(client) == levels, what=f"the connection has {levels}")


@contextlib.contextmanager
def frozen_redis(servers: Iterable[RedisServer]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for server in servers:
            server.freeze()
            stack.callback(server.thaw)
        yield


def habits(name: str, connect: Callable[[], Client]) -> list[Repeater]:
    """Returns clients that fail at any error, disconnect, or reply that is stale or out of order."""
    def pipelines(client: Client, key: str, done: int) -> None:
        counts = range(done * 20 + 1, done * 20 + 21)
        for _ in counts:  # one by one, so that a change finds requests under way
            client.send_raw(encode(["INCR", key]) + encode(["GET", key]))
        replies = client.read_n(40)
        held(replies == [each for n in counts for each in (n, b"%d" % n)], f"{key}: {replies}")

    def transacts(client: Client, key: str, done: int) -> None:
        replies = [client.cmd(*each) for each in (["WATCH", key], ["MULTI"], ["INCR", key], ["EXEC"])]
        held(replies == ["OK", "OK", "QUEUED", [done + 1]], f"{key}: {replies}")

    def pops(client: Client, key: str, done: int) -> None:
        replies = client.pipeline(["RPUSH", key, done], ["BLPOP", key, 0])
        held(replies == [1, [key.encode(), b"%d" % done]], f"{key}: {replies}")

    def repeater(play: Callable[[Client, str, int], None]) -> Repeater:
        key = f"{name}-{play.__name__}"
        loop: Repeater = Repeater(key, connect, lambda client: play(client, key, loop.done))
        return loop
    return [repeater(each) for each in (pipelines, transacts, pops)]


def change_under_load(clients: list[Repeater], change: Callable[[str], None]) -> None:
    with Loops(clients) as loops:
        for lines in LEVELS:
            loops.progress(3)
            change(lines)
        loops.progress(3)
        loops.stop()


def assert_wait_for_replicas(primary: ClusterNode, waiting: dict[str, Client]) -> None:
    """Redis runs each client's write of the key of that name, and no reply comes."""
    wait_until(lambda: at_redis(primary, ["EXISTS", *waiting]) == [len(waiting)], what="Redis has run the writes")
    early = [key for key, client in waiting.items() if not client.silent(0.1)]
    assert not early, f"acknowledged without a quorum: {early}"


@only_azimuth
def open_connections_follow_a_reload_unless_they_have_chosen(stage: Stage) -> None:
    with Cluster(stage, text=PATIENT) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        replicas = replicas_of(cluster, primary)
        waiting: dict[str, Client] = {}
        chosen: list[Client] = []
        for node in primary, replicas[0]:
            plain, queuing, subscribed, own = (stack.enter_context(node.client(resp=3)) for _ in range(4))
            assert plain.cmd("SET", "k", "v") == "OK"
            assert queuing.pipeline(["MULTI"], ["INCR", f"exec-{node.id}"]) == ["OK", "QUEUED"]
            subscribed.send("SUBSCRIBE", "news")
            subscribed.push()
            assert own.cmd("AZIMUTH", "DURABILITY", "async") == own.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
            waiting |= {f"plain-{node.id}": plain, f"exec-{node.id}": queuing, f"subscribed-{node.id}": subscribed}
            chosen.append(own)

        reload_all(cluster, f'{QUORUM}\nconsistency = "bounded-staleness"\nstaleness_ms = 300')
        for node in primary, replicas[0]:
            wait_levels(waiting[f"plain-{node.id}"], "quorum", "bounded-staleness 300")
        with frozen_redis(node.redis for node in replicas):
            for key, client in waiting.items():
                client.send("EXEC") if key.startswith("exec") else client.send("INCR", key)
            assert [client.cmd("SET", "k", "v") for client in chosen] == ["OK"] * 2
            assert_wait_for_replicas(primary, waiting)
        assert [client.read() for client in waiting.values()] == [1, [1], 1] * 2

        assert levels_of(chosen[0]) == ("async", "eventual")
        assert chosen[0].cmd("RESET") == "RESET"
        reload_all(cluster, f'{QUORUM}\nconsistency = "strong"')
        wait_levels(chosen[0], "quorum", "strong")


@only_azimuth
def no_request_fails_while_the_levels_change_in_a_cluster(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        cluster.wait_whole()
        clients = [each for node in cluster.nodes for each in habits(node.id, node.client)]
        change_under_load(clients, lambda lines: reload_all(cluster, lines))


@only_azimuth
def no_request_fails_while_the_levels_change_in_the_other_modes(stage: Stage) -> None:
    def listed(servers: Iterable[Any]) -> str:
        return "nodes = [" + ", ".join(f'{{address = "{each.endpoint}", zone = "here"}}' for each in servers) + "]"

    for backend in (f'[redis]\naddress = "{stage.redis().endpoint}"', f"[follow]\n{listed(group(stage, 2))}",
                    f"[shards]\n{listed(RedisCluster.of(stage, replicas=1).nodes)}"):
        node = Reloaded(stage, backend)
        node.wait_ready()
        with node.client() as idle:
            assert levels_of(idle) == ("async", "causal")
            change_under_load(habits("n", node.client), node.change)
            node.change(f'{QUORUM}\nconsistency = "eventual"')
            wait_levels(idle, "quorum", "eventual")


@only_azimuth
def a_sidecar_that_has_missed_the_change_to_quorum_acknowledges_nothing_without_one(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, text=PATIENT) as cluster, contextlib.ExitStack() as stack:
        primary, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        replicas = [node.redis for node in replicas_of(cluster, primary)]
        cluster.write(sidecar, "k", "v")
        plain, queuing, popping = (stack.enter_context(sidecar.client()) for _ in range(3))
        assert plain.cmd("RPUSH", "jobs", "job") == 1
        assert queuing.pipeline(["MULTI"], ["INCR", "exec"]) == ["OK", "QUEUED"]

        freeze(sidecar.process)
        config_soon(primary, "set", "durability", "quorum")
        with frozen_redis(replicas):
            # The sidecar finds these requests as soon as it wakes, before it can ask for the cluster's values.
            plain.send("INCR", "plain")
            queuing.send("EXEC")
            popping.send("BRPOPLPUSH", "jobs", "popped", 0)
            sidecar.process.send_signal(signal.SIGCONT)
            assert_wait_for_replicas(primary, {"plain": plain, "exec": queuing, "popped": popping})
        assert [each.read() for each in (plain, queuing, popping)] == [1, [1], b"job"]

        # The guard ends soon after the sidecar knows. A client that chooses `async` then needs no replica.
        def is_answered_without_replicas() -> bool:
            with frozen_redis(replicas):
                plain.send("SET", "k", "v")
                answered = not plain.silent(0.5)
            assert plain.read() == "OK"
            return answered
        wait_levels(plain, "quorum", "causal")
        assert plain.cmd("AZIMUTH", "DURABILITY", "async") == "OK"
        wait_until(is_answered_without_replicas, what="`async` is possible again")


@only_azimuth
def the_first_writes_of_a_new_sidecar_do_not_count_as_async(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        config_soon(cluster.wait_whole(), "set", "durability", "quorum")
        wait_value(cluster.nodes, "listen.durability", "quorum")
        cluster.switch_over(cluster.nodes[0])
        primary = cluster.wait_whole()
        record = pathlib.Path(primary.data_dir, "quorum.only")
        on_record = f"{primary.status()['epoch']} "
        wait_until(lambda: record.exists() and record.read_text().startswith(on_record), what="the epoch is on record")
        for count in range(1, 5):  # about every second sidecar gets its write before it has the cluster's values
            with cluster.add(f"s{count}", member=False).start().client() as client:
                assert client.cmd("INCR", "n") == count
        assert not primary.events("writes_without_quorum")


if __name__ == "__main__":
    harness.run(__doc__)
