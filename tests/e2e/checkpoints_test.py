"""Tests that checkpoints do not show in FUNCTION and MONITOR, and do not disturb `azimuth restore` and `leave`.

A checkpoint is the replication position, which azimuth stores inside Redis's data as a function library or as a key.
One test checks that `azimuth doctor` warns of settings that defeat `appendfsync always` (invariant I18).
"""
# load: 18 s, 30 % of a core
# full: release --server redis-8.8
# full: release --server valkey-9
import contextlib
import json
import os
import re
import subprocess
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, free_port, needs, only_azimuth, wait_until
from resp import Client, RespError
from rest import Rest

AOF = ("--appendonly", "yes", "--appendfsync", "no")
LIBRARY, KEY = "azimuth_checkpoint", "azimuth:checkpoint"
KEEP_LIBRARY = "-function|delete"
LIST, DUMP, STATS, FLUSH = (("FUNCTION", each) for each in ("LIST", "DUMP", "STATS", "FLUSH"))


def load(name: str, comment: str = "") -> tuple[str, ...]:
    return "FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}',function()end)--{comment}"


def ask(node: ClusterNode, *words: Any) -> Any:
    with node.client() as client:
        return client.cmd(*words)


def stored(node: ClusterNode) -> tuple[Any, Any]:
    """Returns the two forms of the checkpoint, (library, key), read directly from the node's Redis."""
    with node.redis.connect() as client:
        library, _, key = client.pipeline((*LIST, "LIBRARYNAME", LIBRARY), ("SELECT", 15), ("GET", KEY))
    return library, key


def quorum_client(node: ClusterNode, resp: int = 2) -> Client:
    """Returns a client with quorum durability, whose writes are answered only once enough members have them.

    After the first such answer, Redis holds a checkpoint.
    """
    client: Client = node.client(resp=resp)
    assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
    return client


def wait_checkpoints(cluster: Cluster) -> ClusterNode:
    """Waits until the primary has written a checkpoint and every node sees all members in sync. Returns the primary."""
    primary: ClusterNode = cluster.wait_whole()
    wait_until(lambda: any(stored(primary)), what="a checkpoint")
    wait_until(lambda: all(each["ready"] for node in cluster.nodes for each in node.status()["members"]), 30, "in sync")
    return primary


def use_the_key(cluster: Cluster, primary: ClusterNode, *rules: str) -> None:
    """Denies FUNCTION LOAD, so that azimuth stores its checkpoints in a key instead of a function library.

    Pass KEEP_LIBRARY in `rules` to also keep azimuth from deleting the library that it has already written.
    """
    assert ask(primary, "ACL", "SETUSER", "default", "-function|load", *rules) == "OK"
    cluster.write(primary, "k", "v")
    wait_until(lambda: all(stored(node)[1] for node in cluster.members()), what="the key")


def operate(stage: Stage, node: ClusterNode, *words: str) -> tuple[int, str]:
    done = subprocess.run([stage.binary, *words, "--addr", f"127.0.0.1:{node.admin_port}"], text=True, timeout=120,
                          stdin=subprocess.DEVNULL, capture_output=True)
    return done.returncode, done.stdout + done.stderr


def converse(client: Client) -> list[Any]:
    """Returns the replies to FUNCTION commands. Only one library is loaded at a time, because servers list libraries in
    different orders."""
    looks = [LIST, (*LIST, "WITHCODE"), (*LIST, "LIBRARYNAME", "a*"), STATS, DUMP, (*LIST, "WRONG"), (*DUMP, "x")]
    said = []

    def say(*words: Any) -> None:
        said.extend([client.cmd(*words), *client.pipeline(*looks)])
        for info in client.pipeline(("INFO",), ("INFO", "memory")):
            said.append(re.findall(r"number_of_(?:functions|libraries):\d+", str(info)))

    say(*FLUSH)
    empty = client.cmd(*DUMP)
    say(*load("app"))
    dump = client.cmd(*DUMP)
    for policy in ((), ("APPEND",), ("REPLACE",), ("FLUSH",), ("WRONG",)):
        for payload in (dump, empty, dump[:-1]):
            say("FUNCTION", "RESTORE", payload, *policy)
        say(*FLUSH)
        say("FUNCTION", "RESTORE", dump, *policy)
    said += client.pipeline(FLUSH, LIST, load("app"), LIST, ("WATCH", "k"), *looks, ("MULTI",), FLUSH,
                            ("FUNCTION", "RESTORE", dump), LIST, STATS, ("EXEC",))
    return said


@only_azimuth
@needs((7, 0))
def functions_behave_as_on_one_redis(stage: Stage) -> None:
    with Cluster(stage, members=2, sidecars=1, redis=AOF, start=False) as cluster:
        sidecar, port, plain = cluster.by_id("s1"), free_port(), stage.redis()
        sidecar.more_text = f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "rest"'
        for node in cluster.nodes:
            node.start()
        primary = wait_checkpoints(cluster)
        for resp, nodes in ((2, cluster.members()), (3, [sidecar])):
            with plain.connect(resp=resp) as control:
                expected = converse(control)
            for node in nodes:
                with quorum_client(node, resp) as client:
                    for index, (ours, theirs) in enumerate(zip(converse(client), expected, strict=True)):
                        assert ours == theirs, (node.id, resp, index, ours, theirs)
        assert stored(primary)[0]
        assert ask(sidecar, "ACL", "SETUSER", "web", "on", ">web", "+@all") == "OK"
        with contextlib.closing(Rest(port, "web:web")) as rest:
            listed, stats = (each["result"] for each in rest.post("/pipeline", [LIST, STATS])[1])
        assert [each[1] for each in listed] == ["app"], listed
        assert stats[3] == ["LUA", ["libraries_count", 1, "functions_count", 1]], stats

        # Restore three dumps that contain the checkpoint's library. The first two are taken directly from Redis, and
        # the second is so large that azimuth would normally stream it. The third is taken through azimuth, but is too
        # large for azimuth to remove the library from it.
        with quorum_client(sidecar) as client, primary.redis.connect() as direct:
            for size, source in ((0, direct), (200_000, direct), (2_500_000, client)):
                assert client.pipeline(FLUSH, load("app", os.urandom(size).hex())) == ["OK", b"app"]
                restore = ("FUNCTION", "RESTORE", source.cmd(*DUMP))
                assert [client.cmd(*FLUSH), client.cmd(*restore)] == ["OK", "OK"]
                listed = client.pipeline(("MULTI",), (*restore, "FLUSH"), LIST, ("EXEC",))[-1][1]
                assert [each[1] for each in listed] == [b"app"], listed

            assert client.pipeline(FLUSH, load("app")) == ["OK", b"app"]
            use_the_key(cluster, primary)
            wait_until(lambda: not stored(primary)[0], what="no library")
            with plain.connect() as control:
                assert client.pipeline(STATS, LIST, DUMP) == control.pipeline(STATS, LIST, DUMP)
            assert client.cmd("KEYS", "*") == [b"k"]


@only_azimuth
@needs((7, 0))
def no_form_disturbs_a_client_and_leave_deletes_both(stage: Stage) -> None:
    with Cluster(stage, members=2, redis=AOF) as cluster:
        primary = wait_checkpoints(cluster)
        with quorum_client(primary) as client, primary.client() as monitor, primary.client(resp=3) as watcher:
            assert watcher.pipeline(("CLIENT", "TRACKING", "ON"), ("WATCH", "w"), ("GET", "w")) == ["OK", "OK", None]
            assert monitor.cmd("MONITOR") == "OK"
            # Azimuth spells its own commands with a final capital, as in "seT", to filter them out of MONITOR. A
            # client's command with that spelling must still appear.
            assert client.pipeline(("seT", "a", "1"), STATS)[0] == "OK"
            use_the_key(cluster, primary, KEEP_LIBRARY)
            with primary.redis.connect() as direct:
                assert direct.cmd("CONFIG", "SET", "maxmemory", 1) == "OK"
                assert client.cmd("DEL", "a") == 1
                assert direct.cmd("CONFIG", "SET", "maxmemory", 0) == "OK"
            client.cmd("ECHO", "end")
            lines = list(iter(lambda: monitor.read().split("] ", 1)[1], '"ECHO" "end"'))
            # Drop the commands that stored() has sent.
            lines = [each for each in lines if not each.startswith(('"FUNCTION" "LIST"', '"GET"'))]
            assert '"set" "a" "1"' in lines and not any("checkpoint" in each for each in lines), lines
            assert watcher.pipeline(("MULTI",), ("PING",), ("EXEC",))[-1] == ["PONG"] and not watcher.pushes
        assert all(stored(primary)) and ask(primary, "ACL", "SETUSER", "default", "+function|delete") == "OK"
        wait_until(lambda: operate(stage, primary, "leave", "--yes")[0] == 0, 60, "dissolved")
        cluster.write(primary, "k", "later")
        wait_until(lambda: not any(any(stored(node)) for node in cluster.nodes), what="no checkpoint")


def restore_and_crash(stage: Stage, cluster: Cluster, file: str, value: bytes) -> None:
    """Restores the backup `file`, crashes and restarts all members, and checks that the key "k" has `value`.

    One member is down during the restore, and keeps a later checkpoint than the backup's. That member's data must not
    replace the restored data.
    """
    primary = wait_checkpoints(cluster)
    restorer, absent = (node for node in cluster.nodes if node is not primary)
    cluster.write(primary, "k", "replaced")
    cluster.wait_same_data()
    absent.end()
    wait_until(lambda: sum(each["ready"] for each in restorer.status()["members"]) == 2, what="it is missed")
    code, said = operate(stage, restorer, "restore", file, "--yes")
    assert code == 0 and "1 key is on" in said, said
    for node in cluster.nodes:
        node.kill(redis=True)
    for node in cluster.nodes:
        node.redis.restart()
        node.start()
    assert ask(cluster.wait_whole(), "GET", "k") == value


@only_azimuth
@needs((7, 0))
def a_restored_checkpoint_misleads_no_election(stage: Stage) -> None:
    file = os.path.join(harness.directory(), "backup.rdb")
    with Cluster(stage, redis=AOF) as cluster:
        primary = wait_checkpoints(cluster)
        cluster.write(primary, "k", "saved")
        assert operate(stage, primary, "backup", file)[0] == 0
        restore_and_crash(stage, cluster, file, b"saved")
        # Take a backup that holds a checkpoint both as a library and as a key. Their epoch is far higher than that of
        # the new cluster into which the backup is restored below.
        primary = wait_checkpoints(cluster)
        use_the_key(cluster, primary, KEEP_LIBRARY)
        assert operate(stage, primary, "backup", file)[0] == 0
    with Cluster(stage, redis=AOF) as other:
        restore_and_crash(stage, other, file, b"v")
        wait_until(lambda: not any(stored(node)[1] for node in other.nodes), what="the other cluster's key is gone")


@only_azimuth
def published_messages_cause_no_checkpoint(stage: Stage) -> None:
    """A `quorum` reply waits for any checkpoint that its command needs, so each comparison is final."""
    with Cluster(stage, members=2, redis=AOF) as cluster:
        primary = wait_checkpoints(cluster)

        def changes() -> int:
            return int(primary.redis_info("rdb_changes_since_last_save"))

        with quorum_client(primary) as client:
            assert client.cmd("SET", "k", "v") == "OK"
            before = changes()
            like_a_write = "\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"
            replies = client.pipeline(("PUBLISH", "news", "." * 150_000), ("SELECT", 3), ("MULTI",),
                                      ("publish", "news", like_a_write), ("PUBLISH", "news", ""), ("EXEC",),
                                      ("EVAL", "return redis.call('publish', 'news', 'x')", 0))
            assert replies[-2:] == [[0, 0], 0] and changes() == before, replies
            assert client.pipeline(("PUBLISH", "news", "x"), ("SET", "k", "w")) == [0, "OK"]
            assert changes() >= before + 2


@only_azimuth
def doctor_names_what_defeats_appendfsync_always(stage: Stage) -> None:
    with Cluster(stage, members=2, redis=("--no-appendfsync-on-rewrite", "yes")) as cluster:
        node = cluster.wait_whole()

        def told(*setting: str) -> str:
            with node.redis.connect() as direct:
                assert not setting or not isinstance(direct.cmd("CONFIG", "SET", *setting), RespError)
            findings = json.loads(operate(stage, node, "doctor", node.file, "--json")[1])
            return "\n".join(f"{each['level']} {each['name']}: {each['text']}" for each in findings)

        assert "fsync" not in told()
        assert re.search("warning fsync: .* no append-only file", told("appendfsync", "always"))
        assert re.search("warning fsync: .* no-appendfsync-on-rewrite yes", told("appendonly", "yes"))
        assert "ok fsync" in told("no-appendfsync-on-rewrite", "no")
        wait_until(lambda: re.search("warning members_differ: .*appendfsync", told()), 60, "only one member has it")


@only_azimuth
@needs(redis=(7, 0))
def functions_are_not_freed_in_the_background_beside_a_checkpoint(stage: Stage) -> None:
    """Azimuth must make every FUNCTION FLUSH synchronous, since freeing functions in the background can crash Redis.

    The test loads 99 functions, because Redis uses the background thread only when there are many.
    """
    with Cluster(stage, redis=(*AOF, "--lazyfree-lazy-user-flush", "yes")) as cluster:
        primary = wait_checkpoints(cluster)
        with quorum_client(primary) as client:
            for flush in ([FLUSH], [(*FLUSH, "async")], [("MULTI",), FLUSH, ("EXEC",)]):
                assert client.cmd("FUNCTION", "LOAD", "#!lua name=many\nfor i=1,99 do "
                                  "redis.register_function('f'..i,function()end) end") == b"many"
                assert client.pipeline(*flush)[-1] in ("OK", ["OK"])
                assert client.cmd(*LIST) == []
            assert isinstance(client.cmd(*FLUSH, "wrong"), RespError)
        assert primary.redis_info("lazyfree_pending_objects") == primary.redis_info("lazyfreed_objects") == "0"


if __name__ == "__main__":
    harness.run(__doc__)
