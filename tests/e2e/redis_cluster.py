"""A fixture that runs a real Redis or Valkey Cluster on loopback, and can reshard it and fail it over.

It obeys the test options --server and --tls.

    cluster = RedisCluster.of(stage, shards=3, replicas=1)
    front = stage.azimuth(cluster)
    a, b = cluster.key(0), cluster.key(1)
    cluster.move(slot_of(a), to=1).finish()

A new cluster refuses commands for two seconds, so tests that can should use `RedisCluster.shared`.
"""
import binascii
import contextlib
import itertools
import queue
import ssl
import time

import harness
from harness import RedisServer, wait_until
from resp import Closed, RespError, to_bytes

SLOTS = 16384
BUS_DISTANCE = 10000  # Redis opens its cluster bus at the client port plus this number.
# A value for cluster-node-timeout that is so long that no node is declared failed on an overloaded machine.
PATIENT_MS = 120_000


def slot_of(key):
    key = to_bytes(key)
    tag, closed, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and closed else key, 0) % SLOTS


def fields(text):
    """Parses the reply to INFO or CLUSTER INFO into a dict."""
    return dict(line.split(":", 1) for line in text.decode().splitlines() if ":" in line)


class ClusterNode(RedisServer):
    def __init__(self, options, password, host="127.0.0.1"):
        super().__init__("--cluster-enabled", "yes", "--cluster-node-timeout", str(PATIENT_MS),
                         "--cluster-replica-validity-factor", "0", "--cluster-migration-barrier", "99",
                         "--cluster-replica-no-failover", "yes", "--repl-diskless-sync", "no", *options,
                         host=host, start=False)
        self.password = password
        self.promoted_at = 0.0
        self._idle = queue.SimpleQueue()  # Idle connections are reused, since a TLS handshake for each command is slow.
        if password:
            self.options += ["--requirepass", password, "--masterauth", password]
        if self.identity:
            self.options += ["--tls-cluster", "yes"]
        self.port = harness.free_ports(1, distances=(BUS_DISTANCE,))
        self.start()
        self.id = self.ask("CLUSTER", "MYID").decode()

    def admin(self):
        """Returns a new connection that is logged in as the default user."""
        client = self.connect(timeout=60)
        assert not self.password or client.cmd("AUTH", self.password) == "OK"
        return client

    def pipeline(self, *commands):
        try:
            client = self._idle.get_nowait()
            replies = client.pipeline(*commands)
        except (queue.Empty, Closed, ConnectionError, ssl.SSLError):
            client = self.admin()
            replies = client.pipeline(*commands)
        self._idle.put(client)
        return replies

    def ask(self, *command):
        return self.pipeline(command)[0]

    def do(self, *command):
        """Sends a command and returns the reply, like ask(). An error reply fails the test."""
        reply = self.ask(*command)
        assert not isinstance(reply, RespError), (self.endpoint, command[:6], reply)
        return reply

    def info(self, section="replication"):
        return fields(self.do("INFO", section))

    def calls(self, command):
        """Returns how often this server has run `command`, which must be given in lower case."""
        return int(self.info("commandstats").get(f"cmdstat_{command}", "calls=0").split(",")[0][len("calls="):])

    def is_up(self):
        return self.process.poll() is None and not self.is_frozen()


class Shard:
    def __init__(self, nodes):
        self.nodes = nodes
        self.primary = nodes[0]

    @property
    def replicas(self):
        """The shard's replicas that are running."""
        return [node for node in self.nodes if node is not self.primary and node.is_up()]

    def wait_in_sync(self):
        """Waits until the shard's replicas have reached the primary's current offset."""
        def has_all(replica):
            now, history = replica.info(), self.primary.info()["master_replid"]
            return (now.get("master_link_status") == "up" and now["master_replid"] == history
                    and int(now["slave_repl_offset"]) >= goal)
        goal = int(self.primary.info()["master_repl_offset"])
        wait_until(lambda: all(map(has_all, self.replicas)), 60, "replicas in sync")


class Move:
    """A slot migration in progress, key by key. The caller triggers each step."""

    def __init__(self, cluster, slot, to):
        self.cluster, self.slot, self.to = cluster, slot, to
        self.source, self.target = cluster.primaries[cluster.owners[slot]], cluster.primaries[to]
        self.target.do("CLUSTER", "SETSLOT", slot, "IMPORTING", self.source.id)
        self.source.do("CLUSTER", "SETSLOT", slot, "MIGRATING", self.target.id)

    def keys_left(self, count=1000):
        return self.source.do("CLUSTER", "GETKEYSINSLOT", self.slot, count)

    def carry(self, *keys):
        login = ["AUTH", self.target.password] if self.target.password else []
        self.source.do("MIGRATE", self.target.host, self.target.port, "", 0, 60000, *login, "KEYS", *keys)
        return self

    def finish(self):
        """Migrates the remaining keys, assigns the slot to the target, and waits until all nodes agree."""
        while keys := self.keys_left():
            self.carry(*keys)
        for node in dict.fromkeys([self.target, self.source, *self.cluster.primaries]):
            node.do("CLUSTER", "SETSLOT", self.slot, "NODE", self.target.id)
        self.cluster.owners[self.slot] = self.to
        self.cluster.wait_whole()


class RedisCluster:
    """A running Redis Cluster. `owners[slot]` is the index in `shards` of the slot's shard, or None if it has none.

    No replica is promoted, and no node declared failed, except in `fail_over`.
    """

    _shared = {}

    def __init__(self, *options, shards=3, replicas=0, password=None, host="127.0.0.1"):
        """`options` are command-line options for every server. `password` is the password of the default user."""
        self.options, self.password = options, password
        self.shards = [Shard([self.new_node(shard, copy, host) for copy in range(1 + replicas)])
                       for shard in range(shards)]
        self.azimuth_identity = self.nodes[0].identity
        self.owners = [slot * shards // SLOTS for slot in range(SLOTS)]
        for epoch, node in enumerate(self.nodes, 1):
            node.do("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        for index, primary in enumerate(self.primaries):
            primary.do("CLUSTER", "ADDSLOTS", *(slot for slot, owner in enumerate(self.owners) if owner == index))
        self._gossip()
        for shard in self.shards:
            for replica in shard.replicas:
                wait_until(lambda: replica.ask("CLUSTER", "REPLICATE", shard.primary.id) == "OK", 60, "a replica")
        for shard in self.shards:
            shard.wait_in_sync()
            # This write raises the replication offset above 0. Until then, CLUSTER SLOTS omits the replicas.
            shard.primary.do("FLUSHALL")
        self.wait_whole()

    def new_node(self, shard, copy, host):
        """Starts one server of the shard with the index `shard`. Copy 0 becomes its primary."""
        return ClusterNode(self.options, self.password, host)

    @classmethod
    def of(cls, stage, *options, **named):
        """Starts a cluster that is killed at the end of the current test."""
        return stage._keep(cls(*options, **named))

    @classmethod
    def shared(cls, *options, **named):
        """Returns an empty, healthy cluster that is reused by all tests that pass the same arguments.

        Earlier tests may have moved its slots and changed its primaries.
        """
        kind = (options, *sorted(named.items()))
        if cluster := cls._shared.pop(kind, None):
            with contextlib.suppress(AssertionError, OSError, Closed):
                cluster.reset()
                return cls._shared.setdefault(kind, cluster)
            cluster.kill()
        return cls._shared.setdefault(kind, cls(*options, **named))

    @property
    def nodes(self):
        return [node for shard in self.shards for node in shard.nodes]

    @property
    def primaries(self):
        return [shard.primary for shard in self.shards]

    @property
    def endpoint(self):
        """The cluster's URL, in the form that azimuth's option `--redis` takes."""
        return f"cluster://{self.primaries[0].endpoint}"

    def shard_of(self, key):
        return self.shards[self.owners[slot_of(key)]]

    def key(self, shard, prefix="k"):
        """Returns a key whose slot currently belongs to the shard with the index `shard`."""
        keys = (f"{prefix}{number}" for number in itertools.count())
        return next(key for key in keys if self.owners[slot_of(key)] == shard)

    def keys(self, prefix="k"):
        """Returns one key for each shard, in the order of `shards`."""
        return [self.key(shard, prefix) for shard in range(len(self.shards))]

    def everywhere(self, *command):
        """Runs the command at every running node, and returns the replies.

        Use it for commands that Redis does not replicate, such as ACL SETUSER and CONFIG SET.
        """
        return [node.do(*command) for node in self.nodes if node.is_up()]

    def add_shard(self):
        """Adds a primary without slots, and returns the new shard's index."""
        self.shards.append(Shard([ClusterNode(self.options, self.password)]))
        self.wait_whole()
        return len(self.shards) - 1

    def move(self, slot, to):
        return Move(self, slot, to)

    def move_at_once(self, slot, to):
        """Moves the slot with Valkey 9's atomic migration."""
        source = self.primaries[self.owners[slot]]
        source.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", self.primaries[to].id)
        self.owners[slot] = to
        self.wait_whole()

    def fail_over(self, index, how="planned"):
        """Promotes the first replica of shard `index`, and returns the former primary.

        `how` is "planned", "takeover" or "election". A planned failover loses no writes. For the other two, kill or
        freeze the primary first. A takeover promotes at once. An election lets the cluster notice the failure and vote,
        which takes seconds.
        """
        shard = self.shards[index]
        former, heir = shard.primary, shard.replicas[0]

        def promoted():
            if how != "election":
                heir.ask("CLUSTER", "FAILOVER", *["TAKEOVER"] * (how == "takeover"))
            with contextlib.suppress(harness.Late):
                return wait_until(lambda: heir.info()["role"] == "master", 2)

        # If the replica was promoted less than two seconds ago, Redis would count the votes of that earlier election
        # again, and later revert the new promotion. So wait until those votes have expired.
        time.sleep(max(0, heir.promoted_at + 2.5 - time.monotonic()))
        if how == "election":
            heir.do("CONFIG", "SET", "cluster-replica-no-failover", "no")
        # Shorten the node timeout. Even a planned failover needs this, because the time that a primary waits between
        # two votes is a multiple of the node timeout.
        if how != "takeover":
            self.everywhere("CONFIG", "SET", "cluster-node-timeout", 1000)
        wait_until(promoted, 90, "the replica is promoted")
        heir.do("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        shard.primary, heir.promoted_at = heir, time.monotonic()
        self.wait_whole()
        self.everywhere("CONFIG", "SET", "cluster-node-timeout", PATIENT_MS)
        return former

    def revive(self):
        """Resumes frozen nodes, restarts dead ones, and waits until the cluster is healthy."""
        for node in self.nodes:
            if node.process.poll() is None:
                node.thaw()
            else:
                node.restart()
        self.wait_whole()

    def reset(self):
        assert not any(b"[" in text for text in self.everywhere("CLUSTER", "NODES")), "a slot is still moving"
        self.revive()
        self.everywhere("SCRIPT", "FLUSH")
        for shard in self.shards:
            shard.primary.do("FLUSHALL")
            shard.primary.ask("FUNCTION", "FLUSH")
            shard.wait_in_sync()

    def wait_whole(self):
        """Waits until the running nodes agree on every slot's primary and replicas, and the replicas are in sync."""
        def agreed():
            with contextlib.suppress(Closed):
                return all(self._knows_all(node) for node in self.nodes if node.is_up())

        # Force a round of gossip after each unsuccessful wait. The waits grow, because busy nodes cannot keep up with
        # gossip that is forced too often.
        for patience in (0.1, 0.2, 0.4, 0.8, 2, 4, 8, 16):
            with contextlib.suppress(harness.Late):
                wait_until(agreed, patience)
                break
            self._gossip()
        else:
            wait_until(agreed, 60, "the cluster's nodes agree")
        for shard in self.shards:
            shard.wait_in_sync()

    def _knows_all(self, node):
        replies = info, ranges, names = node.pipeline(*(["CLUSTER", each] for each in ("INFO", "SLOTS", "NODES")))
        if any(isinstance(reply, RespError) for reply in replies) or fields(info)["cluster_state"] != "ok":
            return False
        owners = [None] * SLOTS
        for first, last, *members in ranges:
            ids = [member[2].decode() for member in members]
            index = next((index for index, each in enumerate(self.primaries) if each.id == ids[0]), None)
            if index is None or any(each.id not in ids for each in self.shards[index].replicas):
                return False
            owners[first:last + 1] = [index] * (last + 1 - first)
        # The cluster bus links to all running nodes must be up too. A pub/sub message that is published while a link is
        # down never reaches the node at its other end.
        unlinked = {line.split()[0].decode() for line in names.splitlines() if b" disconnected" in line}
        if any(each.id in unlinked and each.is_up() for each in self.nodes):
            return False
        return owners == self.owners and all(each.id.encode() in names for each in self.nodes)

    def _gossip(self):
        """Makes all nodes exchange their state now, with CLUSTER MEET. Left alone, each pings one peer a second."""
        up = [node for node in self.nodes if node.is_up()]
        for node in up:
            node.pipeline(*(["CLUSTER", "MEET", each.host, each.port] for each in up if each is not node))

    def kill(self):
        for node in self.nodes:
            node.kill()
