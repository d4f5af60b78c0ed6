"""Tests `azimuth leave`, which dissolves a cluster. It must leave a plain Redis primary and replicas with their
original settings, and no write may fail meanwhile (I13 in session/invariants.md)."""
# load: 20 s, 35 % of a core
# full: tsan --only no_write_fails
# full: release --rounds 10 --only no_write_fails
# full: release --server redis-6.0 --only no_write_fails before_the_hand_back
# full: release --server valkey-9 --only no_write_fails
import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from typing import Any, Callable

import netns
from backups import azimuth, fails, succeeds, wait_seen_whole
from netns import PlacedCluster, PlacedRedis

from cluster import Cluster
from harness import Stage, freeze, only_azimuth, wait_until
from load import Loops
from rotation import Counter, give_key

FENCE = "min-replicas-to-write"
FOUND = {"min-replicas-max-lag": "7", "repl-backlog-size": "2000000", "repl-backlog-ttl": "1234",
         "repl-diskless-sync": "no", "repl-diskless-sync-delay": "3", "replica-announce-port": "0"}


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=1, help="how many clusters leave under writers")


class ConfiguredRedis(PlacedRedis):
    """A Redis that other machines can reach. Its redis.conf has the settings in FOUND, and a min-replicas-to-write so
    high that Redis starts out refusing writes (the fence)."""

    def argv(self) -> list[str]:
        file = pathlib.Path(self.dir, "redis.conf")
        if not file.exists():
            file.write_text("".join(f"{name} {value}\n" for name, value in {**FOUND, FENCE: "999999"}.items()))
        program, *rest = super().argv()
        return [program, str(file), *rest, "--bind", "127.0.0.1", self.place.address, "--protected-mode", "no"]


def counter_at(node: Any, durability: str) -> Counter:
    client = node.client(timeout=30)
    assert client.cmd("AZIMUTH", "DURABILITY", durability) == "OK"
    return Counter(f"{node.id}-{durability}", client, pause=0.002)


def ask(server: Any, *words: Any, **login: Any) -> Any:
    """Runs one command at `server`, which is a Redis or a node, and returns the reply."""
    with (server.connect if hasattr(server, "connect") else server.client)(timeout=30) as client:
        if login:
            assert client.cmd("AUTH", login["password"]) == "OK"
        return client.cmd(*words)


def setting(node: Any, name: str, **login: Any) -> str:
    return str(ask(node.redis, "CONFIG", "GET", name, **login)[1].decode())


def leave(stage: Stage, node: Any, *words: str, **more: Any) -> subprocess.CompletedProcess[bytes]:
    if not hasattr(node, "place"):
        return azimuth(stage, node, "leave", *words, **more)
    with node.place.net.inside():
        return azimuth(stage, node, "leave", *words, **more)


def assert_plain(cluster: Cluster, primary: Any, host: str) -> None:
    """Checks that the primary accepts a write, and that each replica gets it by direct replication."""
    mark = os.urandom(8)
    assert ask(primary.redis, "SET", "mark", mark) == "OK"
    for node in cluster.members():
        assert setting(node, FENCE) == "0"
        assert " 268435456 67108864 60 " in setting(node, "client-output-buffer-limit")
        wait_until(lambda: ask(node.redis, "GET", "mark") == mark, 30, f"{node.id} replicates")
        if node is not primary:
            assert ask(node.redis, "ROLE")[:3] == [b"slave", host.encode(), primary.redis.port]


def wait_why(node: Any, text: str) -> None:
    wait_until(lambda: text in node.status().get("why", ""), 30, f"{node.id} says: {text}")


def wait_told(stage: Stage, node: Any, text: str = "Dissolve the cluster", **more: Any) -> None:
    """Repeats `azimuth leave` until the command prints `text`, and never confirms the prompt. The first attempts may be
    refused because a member is still catching up."""
    wait_until(lambda: text.encode() in leave(stage, node, **more).stderr, 40, f"leave says: {text}")


def block(node: Any, file: str) -> Callable[[], None]:
    """Makes the node's writes to `file` fail. Returns a function that undoes this."""
    obstacle = pathlib.Path(node.data_dir, file + ".new")
    obstacle.mkdir()
    return obstacle.rmdir


def leave_under_writers(stage: Stage, cluster: PlacedCluster) -> None:
    cluster.bootstrap = 3
    for name in ("a1", "b1", "c1"):
        node = cluster.add(name, member=False)
        node.member, node.redis = True, ConfiguredRedis(node.place)
    cluster.add("s1", member=False)
    for node in cluster.nodes:
        node.start()
    primary = cluster.lead_by(stage.random.choice(cluster.members()).id)
    killed, restarted = (node for node in cluster.members() if node is not primary)
    # This saves the settings that azimuth has changed into redis.conf. `leave` must still restore the original ones.
    assert (reply := ask(restarted.redis, "CONFIG", "REWRITE")) == "OK", reply
    killed.kill()
    killed.start()
    restarted.redis.kill()
    restarted.redis.restart()
    wait_until(lambda: restarted.redis_info("master_link_status") == "up", 40, "it has its copy")
    primary = wait_seen_whole(cluster)
    wait_told(stage, primary)
    cluster.write(primary, "first", "1")
    for node in (killed, restarted):
        wait_until(lambda: ask(node.redis, "GET", "first") == b"1", 40, f"the stream reaches {node.id}")
    copies = primary.redis_info("sync_full")

    with Loops([Counter("direct", primary.redis.connect(timeout=30), pause=0.002)]) as direct:
        with Loops(counter_at(node, level) for node in cluster.nodes for level in ("async", "quorum")) as proxied:
            proxied.progress()
            direct.progress()
            address = f"{primary.place.address}:{primary.redis.port}"
            succeeds(leave(stage, stage.random.choice(cluster.nodes), given=b"y\n"), "Dissolve the cluster orders?",
                     f"{primary.id}: primary at {address}", f"{killed.id}: replica of {address}",
                     "redis.conf is rewritten")
            for node in cluster.nodes:
                wait_why(node, "dissolved")
            proxied.progress()
            direct.progress()
            assert ask(cluster.nodes[-1], "CONFIG", "SET", "maxmemory-samples", "6") == "OK"
            proxied.progress()
            proxied.stop()

        # Nodes that restart after the leave must keep serving clients, and must not reconfigure their Redis.
        for node in cluster.nodes:
            node.kill() if stage.random.random() < 0.5 else node.end()
        direct.progress()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            cluster.write(node, "later", node.id)
        for node in cluster.nodes:
            node.end()
        direct.progress()
        direct.stop()
    counters = direct.clients + proxied.clients
    assert_plain(cluster, primary, primary.place.address)
    assert primary.redis_info("sync_full") == copies
    for node in cluster.members():
        assert {name: setting(node, name) for name in FOUND} == FOUND and setting(node, "replica-announce-ip") == ""
        for counter in counters:
            assert ask(node.redis, "GET", counter.key) == b"%d" % counter.done
    print(f"    {sum(each.done for each in counters)} writes, none failed or lost", flush=True)

    for node in (primary, killed):
        node.redis.kill()
        node.redis.restart()
    assert setting(primary, FENCE) == "0" and killed.redis_role() == "slave"


@only_azimuth
def no_write_fails_and_each_redis_is_as_it_was_found(stage: Stage) -> None:
    for _ in range(stage.options.rounds):
        with PlacedCluster(stage, members=0) as cluster:
            leave_under_writers(stage, cluster)


@only_azimuth
def what_cannot_work_is_refused_with_the_way_out(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        primary = wait_seen_whole(cluster)
        one, other = (node for node in cluster.members() if node is not primary)
        wait_told(stage, one, "cannot reach")
        fails(leave(stage, one, "--yes"), "cannot reach", f"CONFIG SET bind '127.0.0.1 {primary.place.address}'",
              "Nothing was changed")
        assert ask(primary.redis, "CONFIG", "SET", "bind", f"127.0.0.1 {primary.place.address}") == "OK"
        fails(leave(stage, one, "--yes"), "protected mode", "Nothing was changed")
        assert ask(primary.redis, "CONFIG", "SET", "protected-mode", "no") == "OK"
        fails(leave(stage, one), "--yes")
        fails(leave(stage, one, given=b"n\n"), "stays the primary", "cancelled")
        other.end()
        wait_told(stage, one, "is away")
        fails(leave(stage, primary, "--yes"), f"{other.id} is away", f"azimuth member remove {other.id}")
        assert setting(primary, FENCE) == "1" and setting(one, FENCE) == "999999"

        # A member that was removed before the leave keeps a Redis that refuses writes. Its azimuth still forwards
        # clients to the primary.
        assert ask(primary, "AZIMUTH", "MEMBER", "REMOVE", other.id) == "OK"
        wait_told(stage, primary)
        succeeds(leave(stage, primary, "--yes"), f"remove `{FENCE} 999999` and set `replicaof", "command line")
        other.start()
        wait_why(other, "dissolved")
        cluster.write(other, "key", "value")
        assert setting(other, FENCE) == "999999"
        primary.end()
        wait_why(one, f"connect to its Redis, at {primary.place.address}:{primary.redis.port}")
        fails(leave(stage, one, "--yes"), "there is no primary")


@only_azimuth
def an_interrupted_leave_is_given_up_or_finished(stage: Stage) -> None:
    with Cluster(stage, members=2, witnesses=1) as cluster:
        primary, witness = wait_seen_whole(cluster), cluster.nodes[-1]
        replica = next(node for node in cluster.members() if node is not primary)
        cluster.write(primary, "key", "value")
        wait_told(stage, witness)
        unblock = block(witness, "leave.state")
        fails(leave(stage, replica, "--yes"), "w1: cannot write", "Nothing was changed")
        unblock()

        def begin() -> subprocess.Popen[bytes]:
            words = [stage.binary, "leave", "--yes", "--addr", f"127.0.0.1:{witness.admin_port}"]
            return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)

        # The primary's azimuth dies after the other members have agreed to leave, but before it has saved the final
        # decision. The other members cannot know the outcome, so they must not elect a new primary, even after a
        # restart.
        unblock = block(primary, "left")
        with begin() as command:
            wait_why(primary, "cannot write")
            command.kill()
        primary.kill()
        unblock()
        replica.kill()
        replica.start()
        wait_why(replica, "nobody is elected")
        uptime = replica.status()["uptime_s"]
        wait_until(lambda: replica.status()["uptime_s"] >= uptime + 4, 30, "an election would be over")
        assert replica.redis_role() == "slave"
        primary.start()
        for node in cluster.nodes:
            wait_until(lambda: "why" not in node.status(), 30, f"{node.id} has given the leave up")
        primary = cluster.lead_by(replica.id)
        replica = next(node for node in cluster.members() if node is not primary)
        wait_told(stage, witness)

        # All nodes die after the primary has saved the decision to leave, but before the replica has saved it.
        unblock = block(replica, "left")
        with begin() as command:
            wait_why(primary, f"{replica.id}: cannot write")
            command.kill()
        for node in cluster.nodes:
            node.kill()
        unblock()
        for node in cluster.nodes:
            node.start()
        cluster.wait_primary()
        succeeds(leave(stage, primary), f"{replica.id}: replica of 127.0.0.1:{primary.redis.port}")
        assert_plain(cluster, primary, "127.0.0.1")
        assert "dissolved" in ask(replica, "AZIMUTH", "ELECT", "FORCE", replica.id)
        assert ask(replica, "GET", "key") == b"value"


@only_azimuth
def a_primary_that_restarts_from_an_older_snapshot_overwrites_no_replica(stage: Stage) -> None:
    with Cluster(stage, members=2, witnesses=1) as cluster:
        primary = wait_seen_whole(cluster)
        replica = next(node for node in cluster.members() if node is not primary)
        cluster.write(primary, "older", "value")
        wait_until(lambda: ask(primary.redis, "SAVE") == "OK", what="SAVE, which a full copy's child may hold up")
        cluster.write(primary, "key", "value")
        wait_until(lambda: ask(replica.redis, "GET", "key") == b"value", what="the replica has it")
        wait_told(stage, primary)
        unblock = block(replica, "left")
        words = [stage.binary, "leave", "--yes", "--addr", f"127.0.0.1:{primary.admin_port}"]
        with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as command:
            wait_why(primary, f"{replica.id}: cannot write")
            command.kill()
        primary.redis.kill()
        primary.redis.restart()
        unblock()
        wait_why(primary, "has restarted, and may lack data")
        assert ask(replica.redis, "GET", "key") == b"value"


@only_azimuth
def it_takes_both_logins_and_the_nodes_can_form_a_cluster_again(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False, redis=("--requirepass", "sesame")) as cluster:
        primary, replica = cluster.nodes
        assert ask(primary.redis, "CONFIG", "SET", "masterauth", "earlier", password="sesame") == "OK"
        for node in cluster.nodes:
            node.redis_text, node.admin_text = 'password = "sesame"', 'password = "operator"'
            node.start()
        wait_until(lambda: all(node.get("/readyz/synced")[0] == 200 for node in cluster.nodes), 40, "a cluster")
        admin = {"AZIMUTH_ADMIN_PASSWORD": "operator"}
        fails(leave(stage, replica, "--yes"), "AZIMUTH_ADMIN_PASSWORD")
        fails(leave(stage, replica, "--yes", env=admin), "REDISCLI_AUTH")
        logins = {**admin, "REDISCLI_AUTH": "sesame"}
        wait_told(stage, replica, env=logins)
        succeeds(leave(stage, replica, "--yes", env=logins), "keep azimuth's login")
        assert [setting(node, "masterauth", password="sesame") for node in cluster.nodes] == ["earlier", "sesame"]
        assert b"earlier" not in pathlib.Path(primary.data_dir, "redis.found").read_bytes()
        assert ask(replica, "SET", "key", "value", password="sesame") == "OK"

        for node in cluster.nodes:
            node.end()
            pathlib.Path(node.data_dir, "left").unlink()
        for node in cluster.nodes:
            node.admin_text = ""
            node.start()
        assert cluster.wait_whole() is primary
        assert ask(replica, "GET", "key", password="sesame") == b"value"


@only_azimuth
def the_former_login_outlives_a_change_of_the_cluster_key(stage: Stage) -> None:
    login = ("--requirepass", "sesame", "--masterauth", "earlier")
    with Cluster(stage, members=1, start=False, redis=login) as cluster:
        node = cluster.nodes[0]
        node.redis_text = 'password = "sesame"'
        give_key(node, "1" * 64)
        node.start()
        wait_until(lambda: node.get("/readyz/synced")[0] == 200, 40, "a cluster")
        give_key(node, "2" * 64)
        wait_until(lambda: node.events("key_retired"), 60, "the end of the old key")
        node.kill()
        node.start()
        wait_until(lambda: node.get("/readyz/synced")[0] == 200, 40, "its return")
        node.end()
        # Now no configured key can decrypt redis.found, the file with Redis's original settings.
        give_key(node, "3" * 64)
        node.start()
        wait_told(stage, node, env={"REDISCLI_AUTH": "sesame"})
        succeeds(leave(stage, node, "--yes", env={"REDISCLI_AUTH": "sesame"}), "primary at")
        assert setting(node, "masterauth", password="sesame") == "earlier"


@only_azimuth
def a_redis_of_azimuths_own_becomes_a_plain_replica(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False) as cluster:
        primary, owner = cluster.nodes
        owner.redis, owner.more_text = None, '[redis]\ncommand = ["redis-server"]'
        primary.start()
        owner.start()
        cluster.lead_by(owner.id)
        cluster.write(owner, "key", "value")
        wait_told(stage, primary, "listens on no TCP port")
        fails(leave(stage, primary, "--yes"), "port 6379`", "Nothing was changed")
        cluster.lead_by(primary.id)
        wait_told(stage, owner)
        succeeds(leave(stage, owner, "--yes"), f"b1: replica of 127.0.0.1:{primary.redis.port}", "stops with azimuth")
        rewritten = pathlib.Path(owner.data_dir, "redis/redis.conf").read_text()
        assert f"replicaof 127.0.0.1 {primary.redis.port}" in rewritten
        assert ask(primary.redis, "GET", "key") == b"value"
        owner.end()
        # Remove Redis's files, as if the operator had moved them to a separate Redis service.
        shutil.rmtree(pathlib.Path(owner.data_dir, "redis"))
        fails(subprocess.run([owner.binary, "run", "--config", owner.file], capture_output=True, timeout=30),
              "has left its cluster")


def ask_own_redis(node: Any, words: list[str], login: dict[str, str] | None = None) -> str:
    """Runs one command at the Redis that the node has started itself, and returns the output of redis-cli."""
    return subprocess.run(["redis-cli", "-s", f"{node.data_dir}/redis/redis.sock", *words], capture_output=True,
                          text=True, timeout=30, check=True, env={**os.environ, **(login or {})}).stdout


def users_at(node: Any, login: dict[str, str] | None = None) -> list[str]:
    """Returns the applications' users at the node's own Redis."""
    if node.redis:
        names = [each.decode() for each in ask(node.redis, "ACL", "USERS")]
    else:
        names = ask_own_redis(node, ["ACL", "USERS"], login).split()
    return sorted(name for name in names if name.startswith("app-"))


@only_azimuth
def a_restart_gives_the_users_that_were_in_force(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False) as cluster:
        primary, owner = cluster.nodes
        acl_file, conf = pathlib.Path(primary.dir, "users.acl"), pathlib.Path(primary.dir, "redis.conf")
        acl_file.write_text("user app-revoked on >old +ping\n")
        conf.write_text(f"aclfile {acl_file}\n")
        primary.redis.stop()
        program, *rest = primary.redis.argv()
        primary.redis.argv = lambda: [program, str(conf), *rest]
        primary.redis.restart()
        owner.redis, owner.more_text = None, f'[redis]\ncommand = ["redis-server", "--aclfile", "{acl_file}"]'
        primary.start()
        owner.start()
        cluster.lead_by(primary.id)
        assert ask(primary, "ACL", "DELUSER", "app-revoked") == 1
        assert ask(primary, "ACL", "SETUSER", "app-added", "on", ">new", "+ping") == "OK"
        wait_until(lambda: users_at(owner) == ["app-added"], 30, "the replica has the users")
        wait_told(stage, primary)

        rewritten = pathlib.Path(owner.data_dir, "redis/redis.conf")
        before = rewritten.read_text()
        fails(leave(stage, primary, given=b"n\n"), "cancelled")
        assert rewritten.read_text() == before
        succeeds(leave(stage, primary, "--yes"), "users.acl is rewritten")
        for node in cluster.nodes:
            node.end()
        primary.redis.stop()
        primary.redis.restart()
        owner.start()
        assert users_at(primary) == users_at(owner) == ["app-added"]
        for words in (["ACL", "DELUSER", "app-added"], ["CONFIG", "REWRITE"]):
            ask_own_redis(owner, words)
        owner.end()
        owner.start()
        assert users_at(owner) == []


@only_azimuth
def a_node_that_dies_before_the_hand_back_starts_its_redis_with_the_clusters_users(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False) as cluster:
        primary, owner = cluster.nodes
        owner.redis = None
        owner.more_text = '[redis]\ncommand = ["redis-server", "--user", "app-revoked", "on", ">old", "+ping"]'
        primary.start()
        owner.start()
        cluster.lead_by(primary.id)
        assert ask(primary, "ACL", "SETUSER", "app-revoked", "on", ">old", "+ping") == "OK"
        assert ask(primary, "ACL", "DELUSER", "app-revoked") == 1
        assert ask(primary, "ACL", "SETUSER", "app-added", "on", ">new", "+ping") == "OK"
        assert ask(primary, "CONFIG", "SET", "requirepass", "sesame") == "OK"
        login = {"REDISCLI_AUTH": "sesame"}
        wait_until(lambda: users_at(owner, login) == ["app-added"], 30, "the replica has the users")
        wait_told(stage, primary, env=login)

        # Freeze the replica's Redis after its azimuth has agreed to leave. That azimuth is then killed before it can
        # reconfigure the Redis as a plain replica.
        unblock = block(primary, "left")
        words = [stage.binary, "leave", "--yes", "--addr", f"127.0.0.1:{primary.admin_port}"]
        with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                              env={**os.environ, **login}) as command:
            wait_why(primary, "cannot write")
            command.kill()
        pid = int(pathlib.Path(owner.data_dir, "redis/redis.pid").read_text())
        os.kill(pid, signal.SIGSTOP)
        try:
            unblock()
            wait_why(owner, "dissolved")
        finally:
            owner.kill()
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

        # Freeze the primary's Redis, so that the restarted node still cannot finish making its Redis a plain replica.
        freeze(primary.redis.process)
        try:
            owner.start()
            assert (users := users_at(owner, login)) == ["app-added"], users
            assert "NOAUTH" in ask_own_redis(owner, ["PING"])
            for change in (["ACL", "SETUSER", "app-later"], ["ACL", "DELUSER", "app-added"], ["CONFIG", "REWRITE"]):
                ask_own_redis(owner, change, login)
            owner.end()
            owner.start()
            assert users_at(owner, login) == ["app-later"]
        finally:
            primary.redis.process.send_signal(signal.SIGCONT)
        wait_until(lambda: leave(stage, primary, env=login).returncode == 0, 40, "the leave completes")


@only_azimuth
def a_primary_that_stops_with_azimuth_must_keep_its_data(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False) as cluster:
        other, owner = cluster.nodes
        owner.redis, owner.more_text = None, '[redis]\ncommand = ["redis-server", "--save", ""]'
        other.start()
        owner.start()
        cluster.lead_by(owner.id)
        wait_told(stage, other, "keeps nothing on disk")
        fails(leave(stage, other, "--yes"), "appendonly yes", "Nothing was changed")


if __name__ == "__main__":
    netns.run(__doc__, options)
