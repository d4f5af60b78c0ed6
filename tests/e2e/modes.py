"""A fixture that starts azimuth in any of its four modes (MODES). The tests of one mode share the same processes."""
import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import harness
from cluster import Cluster
from followed import Follower, group
from harness import RedisServer, Stage
from redis_cluster import RedisCluster
from resp import Client
from sharded import Sharded

MODES = ("single", "cluster", "following", "shards")
# Azimuth and the replicas log in as a separate user, "own". That way they keep working when a test gives the default
# user a password.
OWN_USER = ("--user", "own", "on", ">own", "~*", "+@all", "--masteruser", "own", "--masterauth", "own")
OWN_LOGIN = ('username="own"', 'password="own"')


class Mode:
    """A running azimuth with two worker threads. It reads at replicas if the mode has any.

    All its clients share one session, which means that they see each other's writes.
    """

    def __init__(self, name: str, options: Any, *redis_options: str) -> None:
        self.name, self.stage, self.redis_options = name, Stage(options), OWN_USER + redis_options
        self.servers: list[RedisServer] = []
        self.cluster: Cluster | None = None
        self.address = getattr(self, f"_start_{name}")()

    def _start_single(self) -> tuple[str, int]:
        self.servers = [self.stage.redis(*self.redis_options)]
        return self.stage.azimuth(self.servers[0], workers=2).address

    def _start_cluster(self) -> tuple[str, int]:
        self.cluster = Cluster(self.stage, workers=2, redis=self.redis_options, start=False,
                               listen='session_scope = "node"')
        for node in self.cluster.nodes:
            node.redis_text = "\n".join(OWN_LOGIN)
            node.start()
        primary = self.cluster.wait_whole()
        self.servers = [node.redis for node in self.cluster.nodes]
        return "127.0.0.1", next(node for node in self.cluster.nodes if node is not primary).listen_port

    def _start_following(self) -> tuple[str, int]:
        self.servers = group(self.stage, 2, *self.redis_options)
        follower = Follower(self.stage, self.servers, near=self.servers[1:], redis="\n".join(OWN_LOGIN))
        follower.wait_primary(self.servers[0])
        return "127.0.0.1", int(follower.addresses[0].rsplit(":", 1)[1])

    def _start_shards(self) -> tuple[str, int]:
        shards = RedisCluster.of(self.stage, *self.redis_options, replicas=1)
        self.servers = shards.nodes
        near = [shard.replicas[0] for shard in shards.shards]
        return Sharded(self.stage, shards, near, [f"redis.{each}" for each in OWN_LOGIN]).front.address

    def connect(self, **options: Any) -> Client:
        return Client(self.address, **options)

    def close(self, failed: bool) -> None:
        if self.cluster:
            self.cluster.stop()
        self.stage.close(failed)

    @contextlib.contextmanager
    def prepared(self, options: tuple) -> Iterator[None]:
        """Applies redis-server options, such as ("--timeout", "1"), with CONFIG SET for the duration of the block.

        Afterwards it restores the settings, and deletes the users, keys, scripts and functions that the test has made.
        """
        with self.connect(timeout=60) as admin:
            wanted = {name[2:]: value for name, value in zip(options[::2], options[1::2])}
            before = {name: admin.cmd("CONFIG", "GET", name)[1] for name in wanted}
            for name, value in wanted.items():
                assert admin.cmd("CONFIG", "SET", name, value) == "OK"
        yield
        with self.connect(timeout=60) as admin:
            assert admin.cmd("AUTH", "own", "own") == "OK"
            for name, value in before.items():
                assert admin.cmd("CONFIG", "SET", name, value) == "OK"
            for user in set(admin.cmd("ACL", "USERS")) - {b"default", b"own"}:
                admin.cmd("ACL", "DELUSER", user)
            assert admin.pipeline(["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"])[:2] == ["OK", "OK"]


_open: list[Mode] = []


@contextlib.contextmanager
def in_mode(name: str, stage: Stage, *redis_options: str, last: bool = False) -> Iterator[Mode]:
    """Yields the named mode. Its processes are reused until the mode's last test, or until a test fails."""
    if _open and (_open[0].name, _open[0].redis_options) != (name, OWN_USER + redis_options):
        _open.pop().close(False)
    mode = _open.pop() if _open else Mode(name, stage.options, *redis_options)
    try:
        yield mode
    except Exception:
        mode.close(True)
        raise
    if last:
        mode.close(False)
    else:
        _open.append(mode)


def add_test(name: str, body: Callable[[Stage], None], needs: Any = None) -> None:
    body.__name__ = name
    harness.only_azimuth(harness.needs(*needs)(body) if needs else body)
