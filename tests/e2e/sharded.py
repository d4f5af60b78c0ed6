"""Fixtures for the tests of azimuth in front of a Redis Cluster, which is either real or made of mock nodes.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
import json
import time
import types

from followed import MockServer
from harness import wait_until
from node import get_page
from redis_cluster import SLOTS, RedisCluster, fields, slot_of
from resp import RespError, to_bytes

MIB = 1 << 20


def expect(got, wanted):
    assert got == wanted, f"{got!r:.600} instead of {wanted!r:.600}"


def expect_error(reply, start, *words):
    assert isinstance(reply, RespError) and reply.startswith(start) and all(word in reply for word in words), (
        f"{reply!r:.600} instead of {start} {words}")


def expect_cross_slot(reply, *keys):
    expect_error(reply, "CROSSSLOT", "tag", *keys)


def hears(subscriber, publish):
    """Calls `publish` until the subscriber receives a message, and returns that message.

    One call may not be enough. A Redis Cluster drops messages between nodes that have just met, and while a
    subscription moves to another server.
    """
    wait_until(lambda: publish() is not None and not subscriber.silent(0.05), 60, "a message")
    return subscriber.read()


class Sharded:
    """An azimuth with two workers in front of a Redis Cluster, by default of three shards. `keys` has
    one key per shard.

    With `--azimuth direct`, clients talk to a single redis-server instead, and the cluster is left unused.
    """

    def __init__(self, stage, cluster=None, near=(), settings=(), hold_ms=None, **options):
        """`near` lists the servers that are in azimuth's own zone. `options` are passed on to harness.Azimuth.

        `hold_ms` sets cluster.hold_timeout_ms, for tests that wait for that timeout or must finish within it.
        """
        self.cluster = cluster or RedisCluster.shared(replicas=1)
        self.keys = self.cluster.keys()
        self.single = stage.redis(*self.cluster.options) if stage.direct else None
        settings = ['node.zone="here"', *settings]
        if hold_ms is not None:
            settings.append(f"cluster.hold_timeout_ms={hold_ms}")
        if near:
            entries = (f'{{address = "{node.endpoint}", zone = "{"here" if node in near else "far"}"}}'
                       for node in self.cluster.nodes)
            settings.append(f"shards.nodes=[{', '.join(entries)}]")
        options.setdefault("workers", stage.options.workers or 2)
        self.front = stage.azimuth(self.single or self.cluster, settings=settings, admin=True, **options)
        if not stage.direct:
            wait_until(lambda: self.get("/readyz")[0] == 200, 60, "azimuth is ready")
        self._clients = []
        stage._keep(self)

    def connect(self, *login, resp=2, errors=False):
        client = self.front.connect(timeout=60)
        self._clients.append(client)
        if login:
            expect(client.cmd("AUTH", *login), "OK")
        if resp == 3:
            expect(client.cmd("HELLO", 3)[b"proto"], 3)
        if errors and not self.single:
            expect(client.cmd("AZIMUTH", "ERRORS", "on"), "OK")
        return client

    def get(self, path):
        return get_page(self.front.admin_port, path)

    def status(self):
        return json.loads(self.get("/status")[1])

    def overtaken(self, client_id):
        """Returns how often azimuth has logged that a server refused a command of this client but ran a later one."""
        return self.front.log().count(b" event=command_overtaken id=%d " % client_id)

    def ask_primaries(self, *command):
        if not self.single:
            return [node.do(*command) for node in self.cluster.primaries]
        with self.single.connect() as client:
            return [client.cmd(*command)]

    def wait_blocked(self, count):
        def blocked():
            return sum(int(fields(text)["blocked_clients"]) for text in self.ask_primaries("INFO", "clients"))
        wait_until(lambda: blocked() == count, 60, f"{count} blocked clients")

    def move(self, key):
        """Begins to move the key's slot to the next shard."""
        slot = slot_of(key)
        return self.cluster.move(slot, (self.cluster.owners[slot] + 1) % len(self.cluster.shards))

    def kill(self):
        """Cleans up. harness.Stage calls kill() at the end of a test on every object that is registered with it."""
        for client in self._clients:
            client.close()


def add_user(site, name, *rules):
    """Creates a user with all commands and keys at every server, then applies `rules`. Returns (name, password)."""
    site.cluster.everywhere("ACL", "SETUSER", name, "reset", "on", ">secret", "~*", "+@all", *rules)
    return name, "secret"


def seeds(*nodes):
    """Returns a stand-in for a cluster, to pass to `Stage.azimuth`. Its URL lists exactly `nodes` as the seeds."""
    return types.SimpleNamespace(endpoint="cluster://" + ",".join(node.endpoint for node in nodes))


def as_reply(value):
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(as_reply, value))
    if isinstance(value, int):
        return b":%d\r\n" % value
    return b"$%d\r\n%s\r\n" % (len(to_bytes(value)), to_bytes(value))


class SimulatedNode(MockServer):
    """A mock node of a Redis Cluster. It answers CLUSTER commands itself, and relays others to a real server.

    Tests inject faults through `lies`, `refusals` and `stalls_at`.
    """

    def __init__(self, stage, cluster, number):
        self.cluster, self.id = cluster, f"{number + 1:040x}"
        # Maps a command's name, in upper case, to the raw reply that replaces the real one. The value None closes the
        # connection instead.
        self.lies = {}
        # Raw replies for the next INCR, STRLEN or EVAL commands. Each is used once, and the command does not run.
        self.refusals = []
        # When the node receives the command named in `stalls_at`, it waits half a second and closes the connection
        # without a reply. `stalls` counts how often that has happened.
        self.stalls_at, self.stalls = b"", 0
        self.flags = "master"
        self.connections = set()
        super().__init__(stage)

    def serve(self, sock):
        self.connections.add(sock)
        try:
            with self.cluster.backend.connect() as backend:
                for request in self.requests(sock):
                    name = request[0].upper()
                    if name == self.stalls_at:
                        self.stalls += 1
                        time.sleep(0.5)  # The sleep simulates a server that hangs on this command.
                        return
                    if name in self.lies:
                        reply = self.lies[name]
                    elif self.refusals and name in (b"INCR", b"STRLEN", b"EVAL"):
                        reply = self.refusals.pop(0)
                    else:
                        reply = self.describe(request[1].upper()) if name == b"CLUSTER" else backend.raw(*request)
                    if reply is None:
                        return
                    sock.sendall(reply)
        finally:
            self.connections.remove(sock)

    def describe(self, what):
        ranges = self.cluster.ranges
        if what == b"SLOTS":
            return as_reply([[first, last, [node.host, node.port, node.id]] for first, last, node in ranges])
        if what == b"NODES":
            return as_reply("".join(f"{node.id} {node.endpoint}@0 {'myself,' * (node is self)}{node.flags} - 0 0 1 "
                                    f"connected {first}-{last}\n" for first, last, node in ranges))
        if what == b"INFO":
            return self.cluster.info
        return as_reply(self.id) if what == b"MYID" else b"-ERR unknown subcommand\r\n"


class SimulatedCluster:
    """A cluster of simulated primaries that keep all their data in one real server."""

    def __init__(self, stage, count):
        self.backend = RedisCluster.shared(shards=1).primaries[0]
        self.info = as_reply(self.backend.do("CLUSTER", "INFO"))
        self.nodes = [SimulatedNode(stage, self, number) for number in range(count)]
        self.ranges = [(SLOTS * n // count, SLOTS * (n + 1) // count - 1, node) for n, node in enumerate(self.nodes)]
        self.endpoint = seeds(self.nodes[0]).endpoint

    def keys(self):
        return [next(f"k{n}" for n in range(SLOTS) if first <= slot_of(f"k{n}") <= last)
                for first, last, _ in self.ranges]
