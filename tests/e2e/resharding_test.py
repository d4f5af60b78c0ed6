#!/usr/bin/python3
"""Tests that slot migrations and planned failovers in a Redis Cluster disturb neither subscribers nor SCAN."""
# load: 35 s, 30 % of a core
import itertools
import threading
from collections.abc import Callable

import harness
from harness import Stage, held, needs, only_azimuth, wait_until
from redis_cluster import ClusterNode, Move, RedisCluster, slot_of
from resp import Client, RespError
from sharded import Sharded, expect, hears


class Publisher(threading.Thread):
    """Publishes 0, 1, 2 and so on, and keeps the replies."""

    def __init__(self, client: Client) -> None:
        super().__init__(daemon=True)
        self.client, self.done = client, threading.Event()
        self.replies: list[int | RespError] = []
        self.start()

    def run(self) -> None:
        while not self.done.wait(0.001):
            self.replies += self.client.pipeline(*(["PUBLISH", "news", len(self.replies) + n] for n in range(5)))

    def go_on(self, counted: int) -> None:
        """Waits until further messages have been published with a receiver count of `counted`."""
        least = len(self.replies) + 100
        wait_until(lambda: self.replies[least:][-50:] == [counted] * 50, 60, f"PUBLISH counts {counted}")

    def stop(self) -> None:
        self.done.set()
        self.join()


def subscribed(client: Client, *command: str) -> Client:
    client.cmd(*command or ("SUBSCRIBE", "news"))
    return client


def heard(subscriber: Client, publisher: Client) -> list[int]:
    """Publishes the message "end", and returns the numbers that the subscriber has received up to then."""
    messages: list[bytes] = []

    def has_all() -> bool:
        publisher.cmd("PUBLISH", "news", "end")
        while not subscriber.silent(0.05):
            messages.append(subscriber.read()[-1])
        return b"end" in messages
    wait_until(has_all, 60, "the last message")
    return [int(each) for each in messages if each.isdigit()]


def expect_all_once(stage: Stage, cluster: RedisCluster, change: Callable) -> None:
    """Checks that azimuth's subscribers get every message once and in order, while `change` alters the cluster.

    `change` is called with a function that waits until more messages have been published. The cluster itself may drop
    messages. The test therefore subscribes directly at every server (`witnesses`), and expects only the messages that
    all witnesses have received.

    The subscriber to `*` connects with `errors=True`, which keeps azimuth from disconnecting it. Azimuth would
    otherwise do so because `*` also matches keyspace events, which can be lost when a primary changes.
    """
    near, far = Sharded(stage, cluster), Sharded(stage, cluster)
    witnesses = [subscribed(node.admin()) for node in cluster.nodes]
    subscribers = [subscribed(near.connect()), subscribed(far.connect(errors=True), "PSUBSCRIBE", "*"),
                   subscribed(far.connect(), "PSUBSCRIBE", "new?")]
    publisher = Publisher(near.connect())
    change(lambda: publisher.go_on(len(subscribers) + 1))
    publisher.stop()
    carried = set.intersection(*(set(heard(each, near.connect())) for each in witnesses))
    for each in subscribers:
        numbers = heard(each, near.connect())
        held(len(numbers) == len(set(numbers)), f"{len(numbers) - len(set(numbers))} messages came twice")
        held(carried <= set(numbers), f"{len(carried - set(numbers))} of {len(carried)} messages were lost")
        held(numbers == sorted(numbers), "messages came out of order")


def wait_new_home(cluster: RedisCluster, former: ClusterNode) -> None:
    others = [node for node in cluster.primaries if node is not former]
    wait_until(lambda: any(node.calls("publish") for node in others), 60, "PUBLISH goes to another server")


@only_azimuth
def subscribers_lose_nothing_when_slot_0_moves(stage: Stage) -> None:
    cluster = RedisCluster.of(stage, shards=2)

    def change(go_on: Callable) -> None:
        go_on()
        cluster.move(0, 1).finish()
        # Azimuth sends every PUBLISH to one primary, called the home server. After these moves, the first shard has
        # neither slot 0 nor the lowest configuration epoch, which makes azimuth pick another home server.
        cluster.move(16383, 0).finish()
        wait_new_home(cluster, cluster.primaries[0])
        go_on()
    expect_all_once(stage, cluster, change)


@only_azimuth
def subscribers_lose_nothing_when_the_first_shard_switches_over(stage: Stage) -> None:
    cluster = RedisCluster.of(stage, shards=2, replicas=1)

    def change(go_on: Callable) -> None:
        go_on()
        wait_new_home(cluster, cluster.fail_over(0, "takeover"))
        go_on()
    expect_all_once(stage, cluster, change)


@only_azimuth
def a_subscriber_hears_on_when_its_former_home_freezes_or_dies(stage: Stage) -> None:
    for fault in (ClusterNode.freeze, ClusterNode.kill):
        cluster = RedisCluster.of(stage, shards=2, replicas=1)
        site = Sharded(stage, cluster)
        subscriber, publisher = subscribed(site.connect(errors=True)), Publisher(site.connect())
        former = cluster.fail_over(0, "takeover")
        wait_new_home(cluster, former)
        publisher.go_on(1)
        fault(former)
        publisher.go_on(1)
        publisher.stop()
        numbers = heard(subscriber, site.connect())
        held(len(numbers) == len(set(numbers)), "messages came twice")
        stage.close(failed=False)


@only_azimuth
def a_subscriber_hears_on_while_the_first_shard_is_dead(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.of(stage, shards=2))
    subscriber, told = subscribed(site.connect(errors=True)), subscribed(site.connect())
    site.cluster.primaries[0].kill()
    expect(told.read_to_end(), b"")
    expect(hears(subscriber, lambda: site.cluster.primaries[1].do("PUBLISH", "news", "x"))[2], b"x")


def fill(site: Sharded) -> set[bytes]:
    """Writes 600 keys that are spread over 30 slots, and returns their names."""
    keys = {b"{%d}%d" % (number % 30, number) for number in range(600)}
    site.connect().pipeline(*(["SET", key, 1] for key in keys))
    return keys


def scan(clients: list[Client], between: Callable[[set[bytes]], object]) -> set[bytes] | RespError:
    """Runs a full SCAN with the clients taking turns. Between pages, calls `between` with the keys found so far."""
    found: set[bytes] = set()
    cursor = b"0"
    for client in itertools.islice(itertools.cycle(clients), 5000):
        reply = client.cmd("SCAN", cursor, "COUNT", 40)
        if isinstance(reply, RespError):
            return reply
        cursor = reply[0]
        found.update(reply[1])
        if cursor == b"0":
            return found
        between(found)
    raise AssertionError("SCAN does not end")


@only_azimuth
@needs(redis=(6, 2))
def scan_finds_keys_whose_slots_move_behind_it(stage: Stage) -> None:
    """The scan alternates between two azimuths, as a user who may not run CLUSTER commands."""
    site = Sharded(stage, RedisCluster.of(stage, "--cluster-allow-replica-migration", "no",
                                          "--user", "reader", "on", ">secret", "~*", "+@all", "-cluster"))
    cluster, keys, login = site.cluster, fill(site), ("reader", "secret")
    clients = [site.connect(*login), Sharded(stage, cluster).connect(*login, resp=3)]
    for new_shard, finishes in ((False, True), (True, True), (False, False), (True, False)):
        moves: list[Move] = []

        def move_behind(found: set[bytes]) -> None:
            passed = [index for index, node in enumerate(cluster.primaries) if found >= set(node.do("KEYS", "*"))]
            if moves or len(found) < 100 or not passed:
                return
            to = cluster.add_shard() if new_shard else passed[0]
            moves.append(cluster.move(slot_of(min(keys - found)), to))
            moves[0].carry(*moves[0].keys_left())
            if finishes:
                moves[0].finish()
        expect(scan(clients, move_behind), keys)
        assert moves
        if not finishes:
            moves[0].finish()


@only_azimuth
def scan_ends_while_one_shard_keeps_gaining_slots_and_after_a_failover(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.of(stage, shards=2, replicas=1))
    cluster, keys = site.cluster, fill(site)
    slots = itertools.chain({slot_of(key) for key in keys}, range(16383, 0, -1))
    foreign = (slot for slot in slots if cluster.owners[slot] != 0)
    expect(scan([site.connect()], lambda _: cluster.move(next(foreign), 0).finish()), keys)
    steps = itertools.count()
    expect(scan([site.connect()], lambda _: next(steps) == 5 and cluster.fail_over(0, "takeover")), keys)


if __name__ == "__main__":
    harness.run(__doc__)
