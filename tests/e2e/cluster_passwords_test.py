"""Tests changing the password with which azimuth logs in to Redis. Running clients must notice nothing."""
# load: 25 s, 40 % of a core
# checks: release --server redis-6.0 --only subscribers
import contextlib
import os
import sys
import threading
from collections.abc import Iterator, Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from cluster_config import (OWN_RIGHTS, SALARY, Login, ask, assert_secret, change, cluster_with_files,  # noqa: E402
                            direct, logged_in, reads_locally, refused, restart_all, restart_redis, sha256, switch_over,
                            user_everywhere, wait_alike)
from harness import Broken, Stage, only_azimuth, wait_until  # noqa: E402
from reading import replicas_of  # noqa: E402
from resp import Client, Closed  # noqa: E402
from writers import Writers  # noqa: E402

APP = ("app", "password-of-the-app")


class Door:
    """Wraps a node for the load generator Writers, so that each new client logs in as the user APP."""

    def __init__(self, node: ClusterNode) -> None:
        self.node = node

    def client(self, **options: Any) -> Client:
        return logged_in(self.node.client(**options), APP)


class Reader(threading.Thread):
    """Keeps reading the key "salary" at each node in turn, both on a long-lived connection and on a new one."""

    def __init__(self, nodes: Sequence[ClusterNode]) -> None:
        super().__init__(daemon=True)
        self.nodes = nodes
        self.over = threading.Event()
        self.rounds = 0
        self.trouble: Exception | None = None

    def run(self) -> None:
        try:
            with contextlib.ExitStack() as stack:
                staying = [stack.enter_context(Door(node).client()) for node in self.nodes]
                while not self.over.wait(0.005):
                    for node, client in zip(self.nodes, staying):
                        replies = client.cmd("GET", "salary"), ask(node, "GET salary", APP)
                        assert replies == (SALARY, SALARY), (node.id, replies)
                    self.rounds += 1
        except Exception as error:  # progress() raises the error again in the test's main thread.
            self.trouble = error

    def progress(self) -> None:
        goal = self.rounds + 3
        wait_until(lambda: self.trouble or self.rounds >= goal, 40, "the reader gets on")
        if self.trouble:
            raise self.trouble


@contextlib.contextmanager
def undisturbed_clients(stage: Stage, cluster: Cluster) -> Iterator[None]:
    """Runs writers and a reader for the duration of the block.

    The test fails if any of them sees an error, an acknowledged write is lost, or the primary or its epoch changes.
    """
    before = cluster.agreed()
    reader = Reader(cluster.nodes)
    with Writers(stage, [Door(node) for node in cluster.nodes], count=2) as writers:
        reader.start()
        try:
            writers.progress()
            reader.progress()
            yield
            writers.progress()
            reader.progress()
        finally:
            reader.over.set()
        writers.stop()
        if cluster.agreed() != before or any(each.errors or each.uncertain for each in writers.clients):
            cluster.check_lease()
            raise Broken(f"the primary was {before} and is {cluster.agreed()}; {writers.summary()}")
        for writer in writers.clients:
            kept = ask(cluster.wait_whole(), f"LRANGE {writer.key} 0 -1", APP)
            assert [token.decode() for token in kept] == [write.token for write in writer.acknowledged]
            change(cluster.nodes[0], f"DEL {writer.key}", APP)


def prepare(cluster: Cluster, login: Login = ()) -> ClusterNode:
    """Creates the user APP and the key "salary". Returns a member that is not the primary."""
    primary = cluster.wait_whole()
    change(primary, f"ACL SETUSER {APP[0]} on >{APP[1]} ~* +@all", login)
    change(primary, f"SET salary {SALARY.decode()}", APP)
    for node in cluster.nodes:
        wait_until(lambda: ask(node, "GET salary", APP) == SALARY, what="the salary")
    return replicas_of(cluster, primary)[0]


def assert_works(cluster: Cluster, login: Login) -> ClusterNode:
    """Checks that every node accepts `login`, and that the replicas replicate and answer reads. Returns the primary."""
    primary = cluster.wait_whole()
    for node in cluster.nodes:
        with logged_in(node.client(), login) as client:
            assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", "k", node.id]) == ["OK", "OK"]
    for node in replicas_of(cluster, primary):
        wait_until(lambda: direct(node, "GET k", login) == cluster.nodes[-1].id.encode(), what="the stream")
        wait_until(lambda: reads_locally(node, login), what=f"local reads at {node.id}")
    return primary


def fail_over(cluster: Cluster) -> None:
    """Kills the primary's azimuth and Redis, waits for a new primary, and restarts both with their files intact."""
    dead = cluster.wait_whole()
    dead.kill(redis=True)
    cluster.wait_primary(but=dead)
    dead.redis.restart()
    dead.start()


@only_azimuth
def requirepass_is_set_changed_and_removed(stage: Stage) -> None:
    first, second = "the-first-password", "the second 'password\""
    with Cluster(stage, sidecars=1) as cluster:
        node = prepare(cluster)
        with undisturbed_clients(stage, cluster):
            assert change(node, f"CONFIG SET requirepass {first}") == "OK"
            assert f"#{sha256(first)}" in user_everywhere(cluster.members(), "default", [first])
            assert_works(cluster, [first])
            for each in cluster.nodes:
                wait_until(lambda: refused(ask(each, "GET salary"), "NOAUTH"), what=f"{each.id} wants a password")
            change(cluster.by_id("s1"), ["CONFIG", "SET", "requirepass", second], [first])
            assert_works(cluster, [second])
            assert all(refused(ask(each, f"AUTH {first}"), "WRONGPASS") for each in cluster.nodes)
        fail_over(cluster)
        node = replicas_of(cluster, assert_works(cluster, [second]))[0]
        node.kill()
        node.start()
        assert_works(cluster, [second])
        assert_secret(cluster, first, second, APP[1])

        with undisturbed_clients(stage, cluster):
            change(node, ["CONFIG", "SET", "requirepass", ""], [second])
            assert "nopass" in user_everywhere(cluster.members(), "default")
            assert_works(cluster, [])
        switch_over(cluster, node)
        assert_works(cluster, [])


@only_azimuth
def clients_that_are_logged_in_stay_so_when_requirepass_changes(stage: Stage) -> None:
    """A plain redis-server keeps its clients logged in when `requirepass` changes, so the cluster must too.

    The old password stays on each Redis's command line, so azimuth has to apply the change again after a restart.
    """
    old, new = "the-old-password", "the-new-password"
    with Cluster(stage, sidecars=1, redis=("--requirepass", old), start=False) as cluster:
        for node in cluster.nodes:
            node.redis_text = f'password = "{old}"'
            node.start()
        node = prepare(cluster, [old])
        assert_works(cluster, [old])
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(logged_in(each.client(), [old])) for each in cluster.nodes]
            for changed in (False, True):
                if changed:
                    change(node, f"CONFIG SET requirepass {new}", [old])
                    assert_works(cluster, [new])
                for client in clients:
                    replies = [client.cmd("GET", "salary"), client.cmd("SET", "k", "v"), client.cmd("GET", "k")]
                    assert replies == [SALARY, "OK", b"v"], (changed, replies)
        restart_redis(cluster, node)
        assert_works(cluster, [new])
        restart_all(cluster)
        assert_works(cluster, [new])
        assert f"#{sha256(old)}" not in user_everywhere(cluster.members(), "default", [new])
        assert_secret(cluster, old, new)

        # Changing back must work too, although this is the password with which the primary's Redis was started.
        change(node, f"CONFIG SET requirepass {old}", [new])
        assert f"#{sha256(new)}" not in user_everywhere(cluster.members(), "default", [old])


@only_azimuth
def azimuths_own_user_gets_a_new_password(stage: Stage) -> None:
    old, new, newest = "own-old-password", "own-new-password", "own-newest-password"
    users = f"user azimuth on >{old} {OWN_RIGHTS}\n"
    with cluster_with_files(stage, users, f'username = "azimuth"\npassword = "{old}"') as cluster:
        node = prepare(cluster)
        for command in ("DELUSER azimuth", "DELUSER app azimuth", "SETUSER azimuth off", "SETUSER azimuth -@all",
                        "SETUSER azimuth -psync", f"SETUSER azimuth <{old}",
                        f"SETUSER azimuth resetpass #{sha256(new)}"):
            reply = ask(node, f"ACL {command}")
            assert refused(reply, "ERR azimuth: ") and old not in reply, (command, reply)
        with undisturbed_clients(stage, cluster):
            change(node, f"ACL SETUSER azimuth resetpass >{new}")
            rules = user_everywhere(cluster.members(), "azimuth")
            assert [each for each in rules if each.startswith("#")] == [f"#{sha256(new)}"]
            assert_works(cluster, APP)
        fail_over(cluster)  # The former primary's Redis restarts with the old password, which is still in its ACL file.
        node = replicas_of(cluster, assert_works(cluster, APP))[0]
        assert user_everywhere(cluster.members(), "azimuth") == rules
        wait_until(lambda: not any("WRONGPASS" in str(each.status()) for each in cluster.members()), 20,
                   "no node still says that its login is refused")

        # While one member is down, add a new password and then remove the previous one. After ACL SAVE, the ACL files
        # hold a password that is in no azimuth.toml, and the cluster must still survive a full restart.
        node.kill()
        change(cluster.wait_primary(), f"ACL SETUSER azimuth >{newest}")
        change(cluster.wait_primary(), f"ACL SETUSER azimuth <{new}")
        node.start()
        assert_works(cluster, APP)
        change(node, "ACL SAVE")
        restart_all(cluster)
        assert_works(cluster, APP)
        rules = user_everywhere(cluster.members(), "azimuth")
        assert [each for each in rules if each.startswith("#")] == [f"#{sha256(newest)}"]
        wait_alike(cluster)
        assert_secret(cluster, old, new, newest)


@only_azimuth
def acl_load_does_not_lock_azimuth_out(stage: Stage) -> None:
    own = f"user azimuth on >own-password {OWN_RIGHTS}\n"
    with cluster_with_files(stage, own, 'username = "azimuth"\npassword = "own-password"') as cluster:
        for users in ("user other on\n", own.replace("own-password", "unknown")):
            primary = cluster.wait_whole()
            replicas = replicas_of(cluster, primary)
            primary.redis.acl.write_text(users)
            # A disconnect is fine too, because newer servers disconnect the clients of a user that ACL LOAD replaces.
            with contextlib.suppress(Closed):
                reply = ask(replicas[0], "ACL LOAD")
                assert refused(reply, "ERR azimuth: ", "UNCERTAIN"), reply
            assert f"#{sha256('own-password')}" in user_everywhere(replicas, "azimuth")
            cluster.write(replicas[0], "k", "v")
            direct(primary, ["ACL", "SETUSER", *own.split()[1:]])
            assert_works(cluster, [])


@only_azimuth
def subscribers_move_to_a_successor_that_has_never_led(stage: Stage) -> None:
    """After a switchover, azimuth reconnects subscribers to the new primary. It must not log in there as itself.

    Redis 6.0 has no RESET with which to undo that login.
    """
    password = "the-password"
    with Cluster(stage, redis=("--requirepass", password), start=False) as cluster, contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            node.redis_text = f'password = "{password}"'
            node.start()
        successor = prepare(cluster, [password])
        subscribers = [stack.enter_context(logged_in(node.client(), [password])) for node in cluster.nodes]
        for each in subscribers:
            each.cmd("SUBSCRIBE", "news")
        switch_over(cluster, successor)
        harness.promptly(not any(node.events("subscriber_not_moved") for node in cluster.nodes), "all were moved")
        change(successor, "PUBLISH news moved", [password])
        assert [each.read() for each in subscribers] == [[b"message", b"news", b"moved"]] * len(subscribers)


if __name__ == "__main__":
    harness.run(__doc__)
