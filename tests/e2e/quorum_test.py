"""Durability `quorum`: what is acknowledged, and how long a client waits for what is not."""
# load: 60 s, 25 % of a core
# checks: tsan --only a_pipeline_waits_once quorum_goes_on_while
# checks: release --server valkey-9
# full: release --server redis-8.0
import contextlib
import re
import signal
import socket
import time
from typing import Any

import harness
from between import QUORUM, SAFE, BetweenAll
from cluster import Cluster
from harness import held, in_time, only_azimuth, staged, wait_until
from holding import wait_reply, within_hold
from resp import Closed, encode, parse, split_frames

FROZEN = "redis_silence_ms = 120000\n"  # a Redis that a test freezes stays in the cluster
HOLD_MS = 1000
TEXT = f"{FROZEN}hold_timeout_ms = {HOLD_MS}\n"  # for tests that wait until the hold time is over
ENDLESS = f"{FROZEN}hold_timeout_ms = 60000\n"  # for tests in which only the client's leaving may end its wait
SMALL_LIMIT = "client_output_bytes_max=4194304"
QUORUM_WRITES = ["AZIMUTH", "DURABILITY", "quorum"]


def ask(client, commands):
    """(replies, seconds) of one packet."""
    began = time.monotonic()
    client.send_raw(b"".join(encode(each) for each in commands))
    return [client.reply() for _ in commands], time.monotonic() - began


def sets(count, name="k"):
    return [["SET", f"{name}{index}", "v"] for index in range(count)]


def transaction(name):
    return [["MULTI"], ["SET", name, "v"], ["EXEC"]]


def write_that_waits(client, primary):
    """The primary has it, its replicas do not answer: what comes behind it stays in azimuth."""
    value = str(time.monotonic_ns())
    client.send("SET", "before", value)
    with primary.redis.connect() as admin:
        wait_until(lambda: admin.cmd("GET", "before") == value.encode(), 20, "a write that waits for copies")


# Each begins on a connection of the client's own, which WATCH or MULTI takes it to.
PIPELINES = {
    "writes behind WATCH": [["WATCH", "w"], *sets(6)],
    "a transaction, then writes": [*transaction("t"), *sets(6)],
    "transactions": [each for index in range(5) for each in transaction(f"t{index}")],
    "writes and transactions": [each for index in range(3) for each in (*sets(1), *transaction(f"t{index}"))],
}


@only_azimuth
def a_pipeline_waits_once_for_its_quorum(stage):
    with Cluster(stage, members=3, text=TEXT) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        for node in (primary, replicas[0]):
            for name, commands in PIPELINES.items():
                with node.client(timeout=60) as client:
                    assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                    assert within_hold(client, commands[0], hold_ms=HOLD_MS) == ["OK"]
                    for replica in replicas:
                        replica.redis.freeze()
                    replies, seconds = ask(client, commands[1:])
                    with primary.redis.connect() as admin:
                        counted = admin.cmd("INFO", "replication").decode()
                    stopped = [replica.redis.is_frozen() for replica in replicas]
                    for replica in replicas:
                        replica.redis.thaw()
                uncertain = [each for each in replies if str(each).startswith("UNCERTAIN")]
                held(uncertain, f"{name} at {node.name}: nobody has it, and it is acknowledged: {replies}\n"
                     f"frozen: {stopped}\n{counted}\n{primary.status()}\n{primary.log()[-3000:]}")
                # (What had begun when it was sent may be a batch of its own.)
                in_time(seconds < 2.9 * HOLD_MS / 1000, f"{name} at {node.name}: {seconds:.1f} s: {replies}")
                print(f"       {name} at {node.name}: {seconds:.1f} s", flush=True)


def read_beyond_the_limit(client: Any) -> None:
    """Sends pipelines whose replies take several times `SMALL_LIMIT`, in many replies and in one."""
    page, book = b"p" * 500_000, b"b" * (10 << 20)
    assert client.pipeline(["MSET", "page", page, "n", 0], ["SET", "book", book]) == ["OK", "OK"]
    replies = client.pipeline(*[["INCR", "n"], ["GET", "page"]] * 30)
    held(replies == [each for count in range(30) for each in (count + 1, page)], "the replies of the pairs differ")
    held(client.pipeline(["INCR", "n"], ["GET", "book"]) == [31, book], "the reply behind a write differs")
    held(client.pipeline(["GETSET", "book", ""], ["INCR", "n"]) == [book, 32], "the reply of a write differs")


@only_azimuth
def replies_above_the_limit_are_confirmed_in_parts(stage: Any) -> None:
    with Cluster(stage, sidecars=1, text=f"[limits]\n{SMALL_LIMIT}\n") as cluster:
        primary = cluster.wait_whole()
        with primary.client() as admin:
            assert admin.cmd("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-role") == "OK"
        for node in (primary, cluster.nodes[-1]):
            for greeting in ([QUORUM_WRITES], [["AZIMUTH", "CONSISTENCY", "strong"]], [QUORUM_WRITES, ["WATCH", "w"]],
                             [["AUTH", "app", "secret"], QUORUM_WRITES]):
                with node.client(timeout=60) as client:
                    assert set(client.pipeline(*greeting)) == {"OK"}
                    read_beyond_the_limit(client)


@only_azimuth
def replies_above_the_limit_wait_in_redis_for_a_late_reader(stage: Any) -> None:
    page = b"p" * 2_000_000
    with Cluster(stage, sidecars=1, text=f"[limits]\n{SMALL_LIMIT}\n") as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "page", page)
        for node in (primary, cluster.nodes[-1]):
            with node.client(timeout=60) as late, node.client() as idle:
                assert late.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
                late.send_raw(encode(["GET", "page"]) * 15)
                assert idle.silent(1)  # the reader is late
                held(all(late.reply() == page for _ in range(15)), f"a reply at {node.name} differs")


@only_azimuth
def replies_above_the_limit_need_no_replica_of_a_single_redis(stage: Any) -> None:
    with stage.azimuth(stage.redis(), settings=[f"limits.{SMALL_LIMIT}"]).connect() as client:
        assert client.cmd(*QUORUM_WRITES) == "OK"
        read_beyond_the_limit(client)


@only_azimuth
def who_holds_too_much_without_a_quorum_is_cut_alone(stage: Any) -> None:
    """No part of the replies is confirmed (I3), and the node does not keep them all either (I8)."""
    with Cluster(stage, sidecars=1, text=f"{TEXT}[limits]\n{SMALL_LIMIT}\n") as cluster:
        primary, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        cluster.write(primary, "page", "p" * 500_000)
        replicas = [node for node in cluster.members() if node is not primary]
        for node in (primary, sidecar):
            with node.client(timeout=30) as greedy, node.client(timeout=30) as other:
                for each in (greedy, other):
                    assert each.cmd(*QUORUM_WRITES) == "OK"
                    assert within_hold(each, ["SET", "k", "v"], hold_ms=HOLD_MS) == ["OK"]
                for replica in replicas:
                    replica.redis.freeze()
                greedy.send_raw((encode(["INCR", "n"]) + encode(["GET", "page"])) * 30)
                other.send("INCR", "other")
                received, reply = greedy.read_to_end(timeout=30), other.reply()
                for replica in replicas:
                    replica.redis.thaw()
                held(received == b"", f"at {node.name}, nobody has it, and it is acknowledged: {received[:40]!r}")
                held(str(reply).startswith("UNCERTAIN"), f"the other client at {node.name} got {reply}")
            assert "event=client_cut reason=output-limit" in node.log()


@only_azimuth
def what_only_the_primary_has_is_confirmed_to_nobody(stage):
    """Nor is a command that changes nothing, or that has read it: what it has seen may be lost with the primary."""
    with Cluster(stage, members=3, text=TEXT) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        with primary.client() as other:
            for node in (primary, replicas[0]):
                with node.client(timeout=30) as client, node.client(timeout=30) as blocked:
                    for each in (client, blocked):
                        assert each.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                        assert within_hold(each, ["SET", "settled", node.id], hold_ms=HOLD_MS) == ["OK"]
                    for replica in replicas:
                        replica.redis.freeze()
                    blocked.send("BRPOPLPUSH", "from", "to", "20")
                    wait_until(lambda: primary.redis_info("blocked_clients") == "1", 20, "BRPOPLPUSH")
                    assert other.cmd("SADD", "set", node.id) == 1 and other.cmd("RPUSH", "from", "x") == 1
                    replies = {"SADD": client.cmd("SADD", "set", node.id), "BRPOPLPUSH": blocked.reply()}
                    assert client.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
                    replies["SMEMBERS"] = client.cmd("SMEMBERS", "set")
                    for replica in replicas:
                        replica.redis.thaw()
                    for command, reply in replies.items():
                        held(str(reply).startswith(("UNCERTAIN", "CLUSTERDOWN")), f"{command} at {node.name}: {reply}")
                    wait_reply(lambda: client.cmd("SADD", "set", node.id), 0)
                    held(node.id.encode() in client.cmd("SMEMBERS", "set"), f"a strong read at {node.name}")


@only_azimuth
def a_clients_own_wait_counts_what_replicas_have(stage):
    """Its writes went on other connections to Redis than WAIT does; and its user may not publish."""
    with Cluster(stage, members=3) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        with primary.redis.connect() as admin:
            mute = "resetchannels" if harness.server_has(redis=(6, 2)) else "-publish"
            assert admin.cmd("ACL", "SETUSER", "app", "on", ">p", "~*", "+@all", mute) == "OK"
        for node in (primary, replicas[0]):
            for user in ("default", "app"):
                with node.client(timeout=30) as client:
                    if user == "app":
                        assert client.cmd("AUTH", "app", "p") == "OK"
                    assert client.cmd("SET", "k", "1") == "OK" and client.cmd("WAIT", "2", "20000") == 2
                    for replica in replicas:
                        replica.redis.freeze()
                    assert client.cmd("SET", "k", "2") == "OK"
                    copies = max(client.pipeline(["WAIT", "0", "0"], ["WAIT", "1", "200"]))
                    with node.client(timeout=30) as fresh:  # its only write is in the middle of a pipeline
                        copies += fresh.pipeline(["WATCH", "w"], ["SET", "k", "3"], ["WAIT", "0", "0"])[2]
                    for replica in replicas:
                        replica.redis.thaw()
                    held(copies == 0, f"{user} at {node.name}: {copies} copies of what only the primary has")
                    assert client.cmd("WAIT", "2", "20000") == 2


@only_azimuth
def a_primary_that_leaves_the_counting_to_redis(stage):
    """One of a release that does not say how far the voters are."""
    with Cluster(stage, members=3, text=TEXT, start=False) as cluster, BetweenAll(cluster, [SAFE]):
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        with replicas[0].client(timeout=30) as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert within_hold(client, ["SET", "a", "1"], hold_ms=HOLD_MS) == ["OK"]
            for replica in replicas:
                replica.redis.freeze()
            reply = client.cmd("SET", "a", "2")
            for replica in replicas:
                replica.redis.thaw()
            held(str(reply).startswith("UNCERTAIN"), f"nobody has it: {reply}")
            wait_reply(lambda: client.cmd("SET", "a", "3"), "OK")


@only_azimuth
def what_stands_in_front_of_a_transaction_is_told_before_exec(stage):
    """A client that goes by the reply of its write before it sends EXEC gets it; and before what blocks is over."""
    with Cluster(stage, members=3) as cluster:
        primary = cluster.wait_whole()
        for node in cluster.nodes:
            with node.client(timeout=30) as client, primary.client(timeout=30) as other:
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                assert client.cmd("WATCH", "w") == "OK"
                replies, _ = ask(client, [["SET", "a", "1"], ["GET", "a"], ["MULTI"], ["INCR", "a"]])
                assert replies == ["OK", b"1", "OK", "QUEUED"], replies
                replies, _ = ask(client, [["GET", "a"], ["EXEC"], ["GET", "a"], ["SET", "a", "9"], ["GET", "a"]])
                assert replies == ["QUEUED", [2, b"2"], b"2", "OK", b"9"], replies
                other.cmd("DEL", "list")
                client.send_raw(b"".join(encode(each) for each in (["SET", "b", "1"], ["BLPOP", "list", "20"],
                                                                   ["SET", "c", "1"], ["GET", "c"])))
                assert client.reply() == "OK"  # while BLPOP blocks
                other.cmd("RPUSH", "list", "x")
                assert client.reply() == [b"list", b"x"]
                assert client.reply() == "OK" and client.reply() == b"1"
                large = "z" * 3_000_000
                replies, _ = ask(client, [["SET", "d", "1"], ["SET", "large", large], ["STRLEN", "large"],
                                          ["MULTI"], ["SET", "e", "1"], ["EXEC"]])
                assert replies == ["OK", "OK", len(large), "OK", "QUEUED", ["OK"]], replies


@only_azimuth
def a_sidecar_asks_for_as_many_copies_as_the_primary(stage):
    """Three voters, a member that does not vote, a sidecar: a copy at the one that does not vote is none."""
    with Cluster(stage, members=3, text=TEXT) as cluster:
        primary = cluster.wait_whole()
        reader = cluster.add("d1", voter=False, bootstrap=3)
        reader.start()
        sidecar = cluster.add("s1", member=False, bootstrap=3)
        sidecar.start()
        cluster.wait_whole()
        voters = [node for node in cluster.members() if node not in (primary, reader)]

        def write(node, key):
            with node.client(timeout=30) as client:
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                return client.cmd("SET", key, "v")

        for node in (sidecar, primary, voters[0]):
            wait_reply(lambda at=node: write(at, "before"), "OK")
        for voter in voters:
            voter.redis.freeze()
        for node in (sidecar, primary, voters[0]):
            reply = write(node, "key")
            held(str(reply).startswith("UNCERTAIN"), f"{node.name}: only {reader.name} had it: {reply}")
        voters[0].redis.thaw()
        for node in (sidecar, primary, voters[0]):
            wait_reply(lambda at=node: write(at, "after"), "OK")
        voters[1].redis.thaw()


@only_azimuth
def quorum_goes_on_while_a_member_copies(stage):
    """Who copies can acknowledge nothing yet, so nobody waits for it; the two that vote have each write."""
    with Cluster(stage, members=2) as cluster:
        primary = cluster.wait_whole()
        keys = 2000
        with primary.client(timeout=30) as client:
            assert ask(client, sets(keys))[0] == ["OK"] * keys

        def delay_of_a_key(microseconds):
            for node in cluster.members():
                with node.redis.connect() as client:
                    assert client.cmd("CONFIG", "SET", "rdb-key-save-delay", microseconds) == "OK"

        delay_of_a_key(3000)
        newcomer = cluster.add("c1", bootstrap=2)
        newcomer.start()
        copies = lambda: newcomer.redis_info("master_sync_in_progress") == "1"  # noqa: E731
        wait_until(copies, 30, "a copy under way")
        for round_ in range(20):
            for node in cluster.members()[:2]:
                with node.client(timeout=30) as client:
                    assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                    reply = client.cmd("SET", f"during{round_}", "v")
                    held(reply == "OK", f"a quorum write at {node.name}: {reply}")
                    assert client.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
                    reply = client.cmd("GET", f"during{round_}")
                    held(reply == b"v", f"a strong read at {node.name}: {reply}")
        staged(copies(), "the copy was over before anything was shown")
        delay_of_a_key(0)
        cluster.wait_whole()


@only_azimuth
def members_without_a_vote_hang_and_quorum_goes_on(stage):
    with Cluster(stage, members=3, text=FROZEN) as cluster:
        primary = cluster.wait_whole()
        readers = [cluster.add(name, voter=False, bootstrap=3) for name in ("d1", "e1")]
        for reader in readers:
            reader.start()
        cluster.wait_whole()
        for reader in readers:
            reader.redis.freeze()
        for node in cluster.members()[:3]:
            with node.client(timeout=30) as client:
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                reply = client.cmd("SET", "key", "v")
                held(reply == "OK", f"{node.name}: {reply}")
        for reader in readers:
            reader.redis.thaw()


@only_azimuth
def quorum_writes_at_a_sidecar_go_on_while_members_come_and_go(stage):
    """Down to one member a sidecar that was started for three asks for no copy; and for one more as they come back."""
    with Cluster(stage, members=3, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        sidecar = cluster.by_id("s1")

        def change(kind, node):
            def done():
                with primary.client(timeout=40) as client:
                    return client.cmd("AZIMUTH", "MEMBER", kind, node.id) == "OK"
            wait_until(done, 40, f"{kind} {node.id}")

        with sidecar.client(timeout=30) as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"

            def writes(when):
                for index in range(20):
                    began = time.monotonic()
                    reply = client.cmd("SET", f"{when}{index}", "v")
                    held(reply == "OK", f"{when}: {reply}")
                    in_time(time.monotonic() - began < 3, f"{when}: {time.monotonic() - began:.1f} s", began)

            writes("three")
            others = [node for node in cluster.members() if node is not primary]
            for node in others:
                change("REMOVE", node)
                writes(f"without {node.id}")
            for node in others:
                change("ADD", node)
                writes(f"again {node.id}")
            wait_until(lambda: len(primary.status()["cluster"]["voters"]) == 3, 40, "three voters")
            writes("three again")


def refused_for_want_of_a_number(reply, primary):
    return str(reply).startswith(f"CLUSTERDOWN azimuth: {primary.id}, the primary, has not said how many copies")


@only_azimuth
def a_primary_that_never_says_how_many_copies(stage):
    """One of a release that knew no QUORUM: what needs the number is told so in time, did not run and never will."""
    with Cluster(stage, members=3, text=TEXT, start=False) as cluster, BetweenAll(cluster, [QUORUM, SAFE]) as between:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)

        def session(level="causal"):
            client = node.client(timeout=30)
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert client.cmd("AZIMUTH", "CONSISTENCY", level) == "OK"
            return client

        with node.client(timeout=30) as client:
            assert client.cmd("RPUSH", "list", "x") == 1  # asynchronous ones are not touched
        with session() as client, session("strong") as strong:
            for each, command in ((client, ["SET", "a", "1"]), (strong, ["GET", "list"])):
                (reply,), seconds = ask(each, [command])
                held(refused_for_want_of_a_number(reply, primary), f"{command}: {reply}")
                in_time(seconds < 2.9 * HOLD_MS / 1000, f"{command}: {seconds:.1f} s")
            # It is known by now.
            for _ in range(5):
                (reply,), seconds = ask(client, [["SET", "a", "2"]])
                held(refused_for_want_of_a_number(reply, primary), str(reply))
                in_time(seconds < HOLD_MS / 1000, f"{seconds:.1f} s")
        # On a connection of the client's own what needs no quorum goes on, and so does the client.
        with session() as client:
            assert client.cmd("WATCH", "w") == "OK"
            client.send_raw(b"".join(encode(each) for each in (["GET", "b"], ["SET", "b", "1"], ["GET", "b"])))
            began = time.monotonic()
            assert client.reply() is None
            in_time(time.monotonic() - began < HOLD_MS / 1000, "a GET in front of a write", began)
            held(refused_for_want_of_a_number(client.reply(), primary), "SET b")
            in_time(time.monotonic() - began < 2.9 * HOLD_MS / 1000, "a write behind WATCH", began)
            assert client.reply() is None
            assert client.cmd("PING") == "PONG"
        for commands in ([*transaction("c")], [*transaction("c"), ["GET", "c"], *transaction("c")]):
            with session() as client:
                for packet in (commands, *[[each] for each in commands]):
                    replies, seconds = ask(client, packet)
                    for command, reply in zip(packet, replies):
                        wanted = {"MULTI": "OK", "SET": "QUEUED", "GET": None}.get(command[0], "")
                        held(reply == wanted if wanted != "" else refused_for_want_of_a_number(reply, primary),
                             f"{packet}: {replies}")
                    in_time(seconds < 2.9 * HOLD_MS / 1000, f"{packet}: {seconds:.1f} s")
                assert client.cmd("GET", "c") is None and client.cmd("MULTI") == "OK"
        with session() as client:
            (reply,), seconds = ask(client, [["BLPOP", "list", "20"]])
            held(refused_for_want_of_a_number(reply, primary), str(reply))
            in_time(seconds < 2.9 * HOLD_MS / 1000, f"BLPOP: {seconds:.1f} s")
            assert client.cmd("LLEN", "list") == 1
        with session() as client:
            with contextlib.suppress(ConnectionError):  # it may be refused before all of it has left
                client.send("SET", "d", "z" * 1_000_000)
            try:
                held(str(client.reply()).startswith("CLUSTERDOWN"), "a large SET")
                client.reply()
                held(False, "half of a large value was refused, and the client goes on")
            except Closed:
                pass
        with primary.client(timeout=30) as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert within_hold(client, ["SET", "e", "1"], hold_ms=HOLD_MS) == ["OK"]  # its own node knows
        told = node.events("quorum_not_said")
        assert len(told) == 1 and f"node={primary.id} " in told[0] + " ", told
        # A newer release in its place.
        with session() as client:
            client.send("SET", "f", "1")
            held(refused_for_want_of_a_number(client.reply(), primary), "SET f")
            between.relays[primary.id].unsaid = frozenset()
            between.relays[primary.id].cut()
            wait_reply(lambda: client.cmd("SET", "g", "1"), "OK")
            assert [client.cmd("GET", each) for each in "abcdfg"] == [None] * 5 + [b"1"]
            assert client.cmd("LLEN", "list") == 1


@only_azimuth
def a_write_whose_client_has_given_up_does_not_run_later(stage):
    """It stands behind what waits for copies. What its client writes then, elsewhere and acknowledged, is to stay."""
    with Cluster(stage, members=3, text=ENDLESS) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        for node in (primary, replicas[0]):
            # (GET waits until SET is answered, and its client is not read meanwhile.)
            for commands in ([["SET", "k", "old"]], [["SET", "k", "old"], ["GET", "k"]],
                             [["WATCH", "w"], ["MULTI"], ["SET", "k", "old"], ["EXEC"]]):
                own = ["MULTI"] in commands
                with node.client(timeout=60) as first, node.client(timeout=60) as second:
                    for client in (first, second):
                        assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                    if own:
                        assert second.cmd("WATCH", "w") == "OK"  # what it waits behind is its own
                    before = len(node.events("writes_abandoned"))
                    for replica in replicas:
                        replica.redis.freeze()
                    write_that_waits(second if own else first, primary)
                    second.send_raw(b"".join(encode(each) for each in commands))
                with node.client(timeout=60) as third:
                    wait_until(lambda: len(node.events("writes_abandoned")) > before, 20, f"{commands} at {node.name} is given up")
                    assert third.cmd("SET", "k", "new") == "OK"
                    for replica in replicas:
                        replica.redis.thaw()
                    assert third.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                    assert third.cmd("SET", "after", "v") == "OK"
                    held(third.cmd("GET", "k") == b"new", f"{commands} at {node.name} has run")


@only_azimuth
def a_younger_write_does_not_run_without_the_one_before_it(stage):
    """Its client has given up on both, and only the first is old enough to be dropped for that."""
    with Cluster(stage, members=3, text=ENDLESS) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        for node in (primary, replicas[0]):
            with node.client(timeout=60) as first, node.client(timeout=60) as second:
                for client in (first, second):
                    assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                for replica in replicas:
                    replica.redis.freeze()
                write_that_waits(first, primary)
                second.send("SET", "older", "v")
                time.sleep(0.4)
                second.send("SET", "younger", "v")
            wait_until(lambda: node.events("writes_abandoned"), 20, f"the older one at {node.name} is given up")
            for replica in replicas:
                replica.redis.thaw()
            with node.client(timeout=60) as third:
                assert third.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                assert third.cmd("SET", "after", "v") == "OK"
                values = third.cmd("MGET", "older", "younger")
                held(values == [None, None], f"at {node.name}: {values}")


@only_azimuth
def a_client_that_has_only_finished_sending_is_answered(stage):
    """On a connection of its own, where what waits to be sent is given up with the connection."""
    with Cluster(stage, members=3, text=ENDLESS, errors=True) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        for node in (primary, replicas[0]):
            with node.client(timeout=20) as client:
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                assert client.cmd("WATCH", "w") == "OK"
                for replica in replicas:
                    replica.redis.freeze()
                write_that_waits(client, primary)
                client.send_raw(b"".join(encode(each) for each in transaction("k")))
                client.sock.shutdown(socket.SHUT_WR)
                replies = [parse(each)[0] for each in split_frames(client.read_to_end())]
                for replica in replicas:
                    replica.redis.thaw()
            words = [str(each).split(" ")[0] for each in replies]
            held(words == ["UNCERTAIN", "CLUSTERDOWN", "CLUSTERDOWN", "CLUSTERDOWN"], f"at {node.name}: {replies}")
            with node.client(timeout=60) as other:
                assert other.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                assert other.cmd("SET", "after", "v") == "OK"
                held(other.cmd("EXISTS", "before", "k") == 1, f"at {node.name}: it has run")


@only_azimuth
def the_link_breaks_as_a_large_write_comes_to_its_end(stage):
    """The last of it is read in the same turn of the loop, and what is known of the link's end by then is that it is
    gone. Nothing is to be held for a primary that is away."""
    request = encode(["SET", "large", "z" * 300_000])
    with Cluster(stage, text="hold_timeout_ms = 0\n", start=False, errors=True) as cluster, BetweenAll(cluster) as between:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        for _ in range(3):
            with node.client(timeout=30) as client:
                wait_reply(lambda: client.cmd("AZIMUTH", "DURABILITY", "quorum"), "OK")
                wait_reply(lambda: client.cmd("SET", "small", "v"), "OK")
                client.send_raw(request[:-100])
                wait_until(lambda: partly_there(primary.redis), 20, "it streams")
                node.process.send_signal(signal.SIGSTOP)
                between.relays[primary.id].cut()
                client.send_raw(request[-100:])
                node.process.send_signal(signal.SIGCONT)
                reply = str(client.reply())
                held(reply.startswith(("CLUSTERDOWN", "UNCERTAIN")), reply)
        wait_reply(lambda: ask_once(node, "GET", "small"), b"v")


def partly_there(redis):
    """Some client has sent Redis most of a request, and not all."""
    with redis.connect() as admin:
        return any(int(size) > 250_000 for size in re.findall(r"qbuf=(\d+)", admin.cmd("CLIENT", "LIST").decode()))


def ask_once(node, *words):
    with node.client(timeout=30) as client:
        return client.cmd(*words)


if __name__ == "__main__":
    harness.run(__doc__)
