"""Tests that requests do not hang when the machine of their Redis vanishes silently, as in a power failure."""
# load: 20 s, 45 % of a core
import contextlib
import re

import netns
from cluster import Cluster
from harness import only_azimuth, wait_until
from load import DISCONNECTED, reply_or_disconnect
from netns import Place, PlacedCluster, PlacedRedis

# The hold timeout (`hold_timeout_ms`) limits how long azimuth lets a request wait for an unavailable Redis. It is short
# here because the tests wait for it to expire, and because the script BUSY must outlast it.
HOLD = 1000
# This script keeps Redis busy for about 4.5 s, just below the 5 s after which Redis starts to answer BUSY. It cannot
# use TIME, which stands still during a script since Redis 7.2. Instead it calls INFO in a loop, and uses the total time
# spent in INFO, from commandstats, as its clock.
BUSY = """local function now()
        for _ = 1, 20 do redis.call('INFO', 'everything') end
        return redis.call('INFO', 'commandstats'):match('cmdstat_info:calls=%d+,usec=(%d+)') / 1e6
    end
    local over = now() + 4.2 while now() < over do end return 1"""
# These requests cover the cases that azimuth treats differently after a lost connection: a read, which it can resend,
# writes, whose outcome is unknown, and a script.
REQUESTS = (["GET", "k"], ["SET", "k", "v"], ["INCR", "n"], ["EVAL", "return 1", "0"])


def is_told(client):
    """Checks that the client is disconnected, as it must be if its request did not run or has an unknown outcome."""
    assert (reply := reply_or_disconnect(client)) == DISCONNECTED, reply


def is_busy(redis):
    try:
        with redis.connect(timeout=0.2) as client:
            client.cmd("PING")
    except TimeoutError:
        return True
    return False


def admitted(cluster, node, count):
    """Returns `count` clients of `node` that have each had a reply to PING. It retries after a disconnect, because the
    node's first connection to the primary may take longer than the hold timeout."""
    cluster.write(node, "linked", "1")

    def served():
        client = node.client(timeout=20)
        return reply_or_disconnect(client, "PING") == "PONG" and client
    return [wait_until(served, what="admitted") for _ in range(count)]


@contextlib.contextmanager
def apart(*options):
    """Sets up one machine for azimuth and the test, and another with a Redis. Yields the Redis."""
    hub = netns.new_hub()
    near, far = (Place(hub, index) for index in range(2))
    redis = PlacedRedis(far, "--protected-mode", "no", *options, host=far.address)
    try:
        with near.net.inside():
            yield redis
    finally:
        redis.kill()
        for namespace in (near.net, far.net, hub):
            namespace.close()


@only_azimuth
def a_busy_redis_is_waited_for_and_a_vanished_machine_is_not(stage):
    """First Redis stays busy, with full socket buffers, for longer than azimuth would wait for a vanished machine. No
    client may be disconnected by that. Then the machine really vanishes, and all clients must be disconnected."""
    with apart() as redis:
        azimuth = stage.azimuth(redis, settings=[f"cluster.hold_timeout_ms={HOLD}"])
        blocked, busy, *others = clients = [azimuth.connect(timeout=20) for _ in range(6)]
        blocked.send("BLPOP", "q", "0")
        for client in others:
            assert client.cmd("WATCH", "q") == "OK"  # WATCH gives the client a dedicated connection to Redis.
        busy.send("EVAL", BUSY, "0")
        wait_until(lambda: is_busy(redis), what="busy")
        for client in others:
            client.send("SET", "large", "v" * 8_000_000)
        assert busy.read() == 1
        assert [client.read() for client in others] == ["OK"] * len(others)
        assert [client.cmd("UNWATCH") for client in others] == ["OK"] * len(others)
        assert busy.cmd("RPUSH", "q", "1") == 1 and blocked.read() == [b"q", b"1"]

        blocked.send("BLPOP", "q", "0")
        busy.send("EVAL", BUSY, "0")
        wait_until(lambda: is_busy(redis), what="busy")
        redis.place.unplug()
        for client, command in zip(others, REQUESTS):
            client.send(*command)
        for client in clients:
            is_told(client)
            client.close()


@only_azimuth
def a_machine_is_not_gone_for_one_connection_that_is_cut(stage):
    """The test drops the packets of only one connection: the one on which azimuth monitors Redis. It finds that
    connection by its INFO commands in the output of MONITOR."""
    with apart() as redis:
        azimuth = stage.azimuth(redis, settings=[f"cluster.hold_timeout_ms={HOLD}"])
        with azimuth.connect() as blocked, azimuth.connect() as client, redis.connect() as admin:
            blocked.send("BLPOP", "q", "0")
            assert admin.cmd("MONITOR") == "OK"
            watch = re.compile(r':(\d+)] "infO" "persistence"')
            port = wait_until(lambda: watch.search(admin.read()), what="the watch has asked")[1]
            with redis.place.net.inside():
                netns.ip("rule", "add", "ipproto", "tcp", "dport", port, "blackhole")
            wait_until(lambda: b"its machine has not answered" in azimuth.log(), what="a connection that is cut")
            assert client.cmd("RPUSH", "q", "1") == 1 and blocked.read() == [b"q", b"1"]


@only_azimuth
def what_a_sidecar_has_asked_of_a_vanished_machine_ends(stage):
    """The sidecar's requests go through a member whose Redis is on another machine."""
    with apart("--min-replicas-to-write", "999999") as redis:
        with Cluster(stage, members=0, sidecars=1, start=False, text=f"hold_timeout_ms = {HOLD}\n") as cluster:
            cluster.bootstrap = 1
            cluster.add("a1", redis=redis)
            for node in cluster.nodes:
                node.start()
            cluster.wait_whole()
            clients = admitted(cluster, cluster.by_id("s1"), 5)
            blocked, *others = clients
            blocked.send("BLPOP", "q", "0")
            wait_until(lambda: cluster.by_id("a1").redis_info("blocked_clients") == "1", what="blocked")
            redis.place.unplug()
            for client, command in zip(others, REQUESTS):
                client.send(*command)
            for client in clients:
                is_told(client)
                client.close()


@only_azimuth
def what_other_nodes_have_sent_to_a_vanished_primary_ends(stage):
    with PlacedCluster(stage, text=f"hold_timeout_ms = {HOLD}\n") as cluster:
        primary = cluster.wait_whole()
        other = next(node for node in cluster.nodes if node is not primary)
        clients = admitted(cluster, other, 6)
        blocked, busy, *others = clients
        blocked.send("BLPOP", "q", "0")
        wait_until(lambda: primary.redis_info("blocked_clients") == "1", what="blocked")
        busy.send("EVAL", BUSY, "0")
        wait_until(lambda: is_busy(primary.redis), what="busy")
        cluster.unplug(primary)
        for client, command in zip(others, REQUESTS):
            client.send(*command)
        is_told(blocked)
        is_told(busy)
        for client in others:
            reply_or_disconnect(client)  # Either the next primary answers, or the client is disconnected.
        for client in clients:
            client.close()


if __name__ == "__main__":
    netns.run(__doc__)
