"""Tests switchovers while clients have work in progress: slow requests, slow clients, and sessions that send a random
mix of commands (I16 in session/invariants.md).

The tests simulate a slow request by running CLIENT PAUSE WRITE at the primary's Redis.
"""
# load: 15 s, 40 % of a core
# checks: dev --only an_upload_that_begins stalled_request
import contextlib
import os
import random
import re
import signal
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from harness import held, in_time, only_azimuth, promptly, wait_until  # noqa: E402
from load import DISCONNECTED, Loop, Loops, reply_or_disconnect  # noqa: E402
from resp import Client, Closed, encode  # noqa: E402

COUNT = "return redis.call('INCR', KEYS[1])"
Commands = list[list[Any]]


def move(cluster: Cluster, primary: ClusterNode) -> Any:
    cluster.switch_over(primary)
    in_time("did not end in time" not in primary.log(), "a client has prevented a switchover")
    return cluster.wait_primary(but=primary)


def begin_script(node: ClusterNode, primary: ClusterNode, name: str) -> Any:
    """Sends a script through `node`, and returns the client once the script is waiting in the paused primary. Azimuth
    never resends a script, so a switchover must either wait for it or break it off."""
    def waiting() -> int:
        with primary.redis.connect() as redis:
            return int(redis.cmd("CLIENT", "LIST").count(b" cmd=eval "))

    client, before = node.client(), waiting()
    assert client.cmd("CLIENT", "SETNAME", name) == "OK"
    client.send("EVAL", COUNT, 1, name)
    wait_until(lambda: waiting() > before, what="the script has arrived")
    return client


@only_azimuth
def an_operators_switchover_waits_for_work_or_names_its_client(stage: Any) -> None:
    with Cluster(stage, sidecars=1, workers=2) as cluster:
        primary, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        with primary.redis.connect() as redis, primary.client() as operator:
            assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
            with begin_script(sidecar, primary, "far") as far:
                reply = operator.cmd("AZIMUTH", "SWITCHOVER")
                in_time("(far, " in reply and f") at {sidecar.id} did not end in time" in reply, reply)
                with begin_script(primary, primary, "near") as near:
                    operator.send("AZIMUTH", "SWITCHOVER")
                    in_time(operator.silent(0.3), "the switchover has not waited")
                    assert redis.cmd("CLIENT", "UNPAUSE") == "OK"
                    in_time([reply_or_disconnect(far), reply_or_disconnect(near)] == [1, 1], "work was broken off")
                    in_time((reply := operator.reply()) == "OK", reply)
                    assert [far.cmd("INCR", "far"), near.cmd("INCR", "near")] == [2, 2]


@only_azimuth
def a_refused_switchover_fails_no_request_at_a_node_with_a_short_hold_timeout(stage: Any) -> None:
    """The primary waits two seconds for a script, and the sidecar would wait only half a second for a lost primary."""
    with Cluster(stage, sidecars=1, start=False, errors=True) as cluster:
        sidecar = cluster.nodes[-1]
        sidecar.more_text = "hold_timeout_ms = 500\n"
        for node in cluster.nodes:
            node.start()
        primary = cluster.wait_whole()
        cluster.write(sidecar, "k", "v")
        with primary.redis.connect() as redis, primary.client() as operator, sidecar.client() as shared, \
                sidecar.client() as durable, sidecar.client() as admin:
            assert shared.cmd("SET", "k", "v") == "OK" and admin.cmd("CONFIG", "SET", "hz", 10) == "OK"
            assert durable.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["WATCH", "w"]) == ["OK", "OK"]
            assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
            with begin_script(primary, primary, "slow"):
                operator.send("AZIMUTH", "SWITCHOVER")
                wait_until(lambda: "begins a switchover" in sidecar.log(), what="the hold")
                shared.send("INCR", "n")
                durable.send("INCR", "m")
                admin.send("CONFIG", "SET", "hz", 20)
                with sidecar.client() as own:
                    own.send("WATCH", "w")
                    in_time("(slow, " in (reply := operator.reply()), reply)
                    assert redis.cmd("CLIENT", "UNPAUSE") == "OK"
                    replies = [reply_or_disconnect(each) for each in (shared, durable, own, admin)]
            promptly(replies == [1, 1, "OK", "OK"], replies)
            # A real outage still ends the wait.
            for node in cluster.members():
                node.kill()
            wait_until(lambda: str(shared.cmd("INCR", "n")).startswith("CLUSTERDOWN"), what="the timeout")


@only_azimuth
def a_switchover_gives_way_to_a_steady_upload(stage: Any) -> None:
    request, sent = encode(["SET", "upload", b"v" * 2_000_000]), 200_000
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        with primary.redis.connect() as redis, primary.client() as operator, primary.client() as client:
            assert client.cmd("CLIENT", "SETNAME", "uploads") == "OK"
            client.send_raw(request[:sent])
            wait_until(lambda: b" name=uploads " in redis.cmd("CLIENT", "LIST"), what="the upload has begun")
            operator.send("AZIMUTH", "SWITCHOVER")
            with contextlib.suppress(ConnectionError):
                while operator.silent(0.07):
                    client.send_raw(request[sent:sent + 100])
                    sent += 100
            in_time("(uploads, " in (reply := operator.reply()), reply)
            client.send_raw(request[sent:])
            assert client.reply() == "OK"


@only_azimuth
def an_upload_that_begins_during_a_switchover_ends_at_the_next_primary(stage: Any) -> None:
    value, sent = stage.random.randbytes(2_000_000), 30_000
    tracking: Commands = [["HELLO", 3], ["CLIENT", "TRACKING", "ON"]]
    quorum: Commands = [["AZIMUTH", "DURABILITY", "quorum"]]
    with Cluster(stage, sidecars=1) as cluster, contextlib.ExitStack() as opened:
        primary, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        uploads = {}
        for key, node, greeting in (("plain", primary, [["PING"]]), ("quorum", primary, quorum),
                                    ("near", primary, tracking), ("far", sidecar, tracking)):
            client = opened.enter_context(node.client())
            client.pipeline(*greeting)
            uploads[key] = client, encode(["APPEND", key, value])
        cluster.write(sidecar, "k", "v")
        with primary.redis.connect() as redis, primary.client() as operator:
            assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
            opened.enter_context(begin_script(primary, primary, "slow"))
            operator.send("AZIMUTH", "SWITCHOVER")
            wait_until(lambda: "begins a switchover" in sidecar.log(), what="the hold")
            for client, request in uploads.values():
                client.send_raw(request[:sent])
            assert redis.cmd("CLIENT", "UNPAUSE") == "OK"
            in_time((reply := operator.reply()) == "OK", reply)
        with cluster.wait_primary(but=primary).redis.connect() as redis:
            for key, (client, request) in uploads.items():
                with contextlib.suppress(ConnectionError):
                    client.send_raw(request[sent:])
                reply = reply_or_disconnect(client)
                promptly(reply != DISCONNECTED, f"the client {key} was disconnected")
                held(reply == len(value) and redis.cmd("GET", key) == value, f"{key} has another value: {reply}")


@only_azimuth
def a_switchover_does_not_complete_a_subscribers_stalled_request(stage: Any) -> None:
    """Azimuth leaves the former primary with a QUIT. The request is cut short so that those bytes would complete it."""
    unfinished = encode(["ECHO", b"v" * 200_000])[:-len(encode(["QUIT"]))]
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        with primary.redis.connect() as redis, primary.client() as near, cluster.nodes[-1].client() as far:
            for client in (near, far):
                client.cmd("HELLO", 3)
                client.send("SUBSCRIBE", "news")
                assert client.read() == [b"subscribe", b"news", 1]
                client.send_raw(unfinished)
            wait_until(lambda: len(re.findall(rb" qbuf=\d{6} ", redis.cmd("CLIENT", "LIST"))) == 2, what="uploads")
            cluster.switch_over(primary)
            held([reply_or_disconnect(near), reply_or_disconnect(far)] == [DISCONNECTED] * 2, "the request has run")


@only_azimuth
def a_watch_that_ends_during_a_switchover_does_not_abort_the_next_transaction(stage: Any) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        with primary.redis.connect() as redis, primary.client() as operator, primary.client() as client:
            assert client.pipeline(["WATCH", "n"], ["MULTI"], ["INCR", "n"]) == ["OK", "OK", "QUEUED"]
            assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
            client.send("EXEC")
            wait_until(lambda: b" cmd=exec " in redis.cmd("CLIENT", "LIST"), what="EXEC has arrived")
            operator.send("AZIMUTH", "SWITCHOVER")
            wait_until(lambda: any("begins a switchover" in node.log() for node in cluster.nodes), what="the hold")
            client.send_raw(b"".join(map(encode, (["MULTI"], ["INCR", "n"], ["EXEC"]))))
            assert redis.cmd("CLIENT", "UNPAUSE") == "OK"
            assert client.read_n(4) == [[1], "OK", "QUEUED", [2]]


@only_azimuth
def a_stopping_primary_breaks_work_off_without_an_error(stage: Any) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        with primary.redis.connect() as redis:
            assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
        with begin_script(cluster.nodes[-1], primary, "far") as far, begin_script(primary, primary, "near") as near:
            primary.process.send_signal(signal.SIGTERM)
            assert [reply_or_disconnect(far), reply_or_disconnect(near)] == [DISCONNECTED] * 2
        primary.process.wait(60)
        in_time("goes on, although" in primary.log() and not primary.events("not_stepped_down"), primary.log()[-2000:])


@only_azimuth
def clients_that_do_not_read_or_send_prevent_no_switchover(stage: Any) -> None:
    # The value is too large for the socket buffers and the flow-control window between two nodes, so its transfer
    # stalls while the client does not read.
    value = b"v" * 16_000_000
    with Cluster(stage, sidecars=1) as cluster, contextlib.ExitStack() as opened:
        primary, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        cluster.write(primary, "large", value)
        cluster.wait_same_data()
        readers = []
        for node in (primary, sidecar):
            sender, at_primary, anywhere = (opened.enter_context(node.client()) for _ in range(3))
            sender.send_raw(encode(["SET", "half", value])[:200_000])
            assert at_primary.cmd("WATCH", "other") == "OK"
            for reader in (at_primary, anywhere):
                reader.send("GET", "large")
                assert reader.sock.recv(1) == b"$"
                readers.append(reader)
        move(cluster, primary)
        for reader in readers:
            reader.buf += b"$"
            in_time(reply_or_disconnect(reader) == value, "a slow reader has lost its reply")
            assert reader.cmd("EXISTS", "half") == 0


class MixedSession(Loop):
    """Sends the same random commands to a node and to a plain Redis, and compares the replies."""

    def __init__(self, name: str, client: Client, model: Client, seed: float) -> None:
        super().__init__(name, pause=0.01)
        self.client, self.model, self.dice = client, model, random.Random(seed)

    def command(self, sizes: tuple[int, ...] = (1, 300)) -> list[Any]:
        text, number, queue = (f"{self.name}:{kind}{self.dice.randrange(2)}" for kind in "tnq")
        value = self.dice.randbytes(self.dice.choice(sizes))
        choices: Commands = [["SET", text, value], ["MGET", text, number], ["INCR", number], ["LLEN", text],
                             ["RPUSH", queue, value], ["LPOP", queue], ["EVAL", COUNT, 1, number, value]]
        return self.dice.choice(choices)

    def habit(self) -> list[Commands]:
        """Returns a random usage pattern as a list of pipelines. step() reads the replies to one pipeline before it
        sends the next."""
        few, jobs = [self.command() for _ in range(3)], f"{self.name}:jobs"
        transaction: Commands = [["MULTI"], *few, [self.dice.choice(["EXEC", "EXEC", "DISCARD"])]]
        habits: list[list[Commands]] = [
            [[self.command() for _ in range(self.dice.choice([1, 50]))]],
            [[self.command((5000, 40_000)) for _ in range(3)]],
            [transaction],
            [[each] for each in transaction],
            [[["SELECT", self.dice.randrange(3)], *few]],
            [[["SELECT", 0], ["AUTH", self.dice.choice(["admin", "app"]), "secret"], *few]],
            [[["CLIENT", "SETNAME", f"n{self.done}"], *few, ["CLIENT", "GETNAME"]]],
            [[["RPUSH", jobs, self.done], ["BLPOP", jobs, 0], ["BLPOP", jobs, "0.01"], *few]],
        ]
        return self.dice.choice(habits)

    def step(self) -> None:
        for commands in self.habit():
            names = [each[0] for each in commands]
            try:
                got = self.client.pipeline(*commands)
            except (Closed, ConnectionError):
                return promptly(False, f"disconnected in {names}")
            for name, reply, right in zip(names, got, self.model.pipeline(*commands)):
                held(reply == right, f"{name} in {names}: {reply!r:.200} instead of {right!r:.200}")
        self.done += 1

    def close(self) -> None:
        super().close()
        self.model.close()


@only_azimuth
def mixed_and_idle_sessions_notice_no_switchover(stage: Any) -> None:
    """Each switchover starts a new epoch, and a node remembers only a limited number of epochs. The test makes so many
    switchovers that the nodes forget the epoch of the idle sessions' last writes. The user `app` lacks the right to ask
    Redis for its replication offset."""
    model = stage.redis("--hz", "100")
    with Cluster(stage, sidecars=1, workers=2) as cluster, contextlib.ExitStack() as opened:
        primary = cluster.wait_whole()
        for admin in (primary.client(), model.connect()):
            opened.enter_context(admin)
            for user, *rules in (["admin"], ["app", "-@dangerous"]):
                assert admin.cmd("ACL", "SETUSER", user, "on", ">secret", "~*", "+@all", *rules) == "OK"
        idle = [opened.enter_context(node.client()) for node in cluster.nodes]
        assert [each.cmd("INCR", "idle") for each in idle] == [1, 2, 3, 4]
        with Loops(MixedSession(f"{node.id}{resp}", node.client(resp=resp), model.connect(resp=resp),
                                stage.random.random())
                   for node in cluster.nodes for resp in (2, 3)) as sessions:
            for _ in range(9):
                sessions.progress(4)
                primary = move(cluster, primary)
            sessions.stop()
        replies = [reply_or_disconnect(each, "GET", "idle") for each in idle]
        in_time(replies == [b"4"] * 4 and not any(node.events("floor_lost") for node in cluster.nodes), replies)


if __name__ == "__main__":
    harness.run(__doc__)
