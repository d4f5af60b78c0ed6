"""Tests that a switchover waits for no reply that has begun, and that the former primary finishes it (I16 in
session/invariants.md)."""
# load: 25 s, 50 % of a core
import contextlib
import socket
from typing import Any

import regions
from cluster import Cluster
from harness import Stage, held, in_time, only_azimuth, wait_until
from load import DISCONNECTED, reply_or_disconnect
from regions import Regions
from resp import Client, encode

Commands = list[list[Any]]


def begin_download(client: Client, commands: Commands) -> None:
    """Sends the commands together, and returns once a large reply has begun."""
    client.send_raw(b"".join(map(encode, commands)))
    wait_until(lambda: len(client.sock.recv(1000, socket.MSG_PEEK)) == 1000, what="the download has begun")


def expect_replies(client: Client, *expected: object) -> None:
    for each in expected:
        reply = reply_or_disconnect(client)
        in_time(reply != DISCONNECTED, "a client was disconnected")
        held(reply == each, f"{reply!r:.100} instead of {each!r:.100}")


@only_azimuth
def downloads_over_a_thin_line_outlast_a_switchover(stage: Stage) -> None:
    """The downloads would take half a minute, until the test lifts the limit of the line. They use transactions
    and a script, which no replica answers."""
    value, copies = stage.random.randbytes(2_000_000), 8
    mget = ["MGET", *["large"] * copies]
    transaction: Commands = [["MULTI"], mget, ["EXEC"]]
    with Regions(stage, ["z1", "z2", "z3"], sidecars=["z4s"], between_zones=True) as cluster, \
            contextlib.ExitStack() as opened:
        primary, sidecar = cluster["z1"], cluster["z4s"]
        cluster.write(primary, "large", value)
        cluster.wait_same_data()
        dedicated, shared, script, neighbour = (opened.enter_context(sidecar.client()) for _ in range(4))
        # Transactions share a connection once one has succeeded.
        assert neighbour.pipeline(["MULTI"], ["INCR", "n"], ["EXEC"])[-1] == [1]
        assert dedicated.cmd("WATCH", "w") == "OK"
        cluster.shape_way("z1", "z4", delay_ms=3, mbit=12, queue_ms=20)
        begin_download(dedicated, [*transaction, ["STRLEN", "large"]])
        begin_download(shared, transaction)
        begin_download(script, [["EVAL", "redis.call('INCR', 'n') return redis.call(unpack(ARGV))", 0, *mget],
                                ["STRLEN", "large"]])
        neighbour.send_raw(b"".join(map(encode, (["MULTI"], ["STRLEN", "large"], ["EXEC"]))))
        cluster.switch_over(primary, "z2")
        in_time("did not end in time" not in primary.log(), "a download has prevented a switchover")
        expect_replies(neighbour, "OK", "QUEUED", [len(value)])
        assert neighbour.cmd("INCR", "n") == 3
        for client in (dedicated, shared, script):
            client.send("INCRBY", "n", 0)
        cluster.shape("z4")
        expect_replies(dedicated, "OK", "QUEUED", [[value] * copies], len(value), 3)
        expect_replies(shared, "OK", "QUEUED", [[value] * copies], 3)
        expect_replies(script, [value] * copies, len(value), 3)


@only_azimuth
def a_reply_that_azimuth_cannot_buffer_stays_at_the_former_primary(stage: Stage) -> None:
    """The clients read nothing during two switchovers. They are at the primary's own node and at both successors."""
    value, copies = stage.random.randbytes(2_000_000), 12
    with Cluster(stage, text="[limits]\nclient_output_bytes_max = 8388608") as cluster, \
            contextlib.ExitStack() as opened:
        primary = cluster.wait_whole()
        cluster.write(primary, "large", value)
        clients = [opened.enter_context(node.client()) for node in cluster.nodes]
        for client in clients:
            begin_download(client, [["MULTI"], ["MGET", *["large"] * copies], ["EXEC"]])
        for node in cluster.nodes:
            if node is not primary:
                cluster.lead_by(node.id)
        cluster.write(primary, "large", "new")
        cluster.wait_same_data()
        for client in clients:
            expect_replies(client, "OK", "QUEUED", [[value] * copies])
            client.send("GET", "large")
            expect_replies(client, b"new")


def run_behind_download(cluster: Regions, client: Client, commands: Commands, key: str) -> None:
    """Sends the commands together, and returns once the primary has written `key`."""
    client.send_raw(b"".join(map(encode, commands)))
    with cluster["z1"].redis.connect() as redis:
        wait_until(lambda: redis.cmd("EXISTS", key), what=f"the primary has written {key}")


@only_azimuth
def writes_behind_downloads_outlast_a_switchover(stage: Stage) -> None:
    """Each pipeline has an increment behind a large reply. Its reply arrives after the switchover, and the next
    increment shows that the successor has exactly one."""
    value, copies = stage.random.randbytes(1_000_000), 6
    mget, values = ["MGET", *["large"] * copies], [value] * copies
    script = ["EVAL", "return redis.call('INCR', KEYS[1])", 1, "script"]
    quorum, login = ["AZIMUTH", "DURABILITY", "quorum"], ["AUTH", "no-role", "any"]
    # The key, the commands that prepare the client, its pipeline, and the replies.
    cases: list[tuple[str, Commands, Commands, list[Any]]] = [
        ("plain", [], [["INCR", "begun"], mget, ["INCR", "plain"]], [1, values, 1]),
        ("script", [], [["EVAL", "return 0", 0], mget, script], [0, values, 1]),
        ("watched", [["WATCH", "w"]], [mget, ["MULTI"], ["INCR", "watched"], ["EXEC"]], [values, "OK", "QUEUED", [1]]),
        ("quorum", [quorum], [["DEL", "x"], mget, ["INCR", "quorum"]], [0, values, 1]),
        ("no-role", [login], [["DEL", "x"], mget, ["INCR", "no-role"]], [0, values, 1]),
        ("both", [login, quorum], [["DEL", "x"], mget, ["INCR", "both"]], [0, values, 1]),
        ("member", [], [["DEL", "x"], mget, ["INCR", "member"]], [0, values, 1]),
    ]
    with Regions(stage, ["z1", "z2", "z3"], sidecars=["z4s"], between_zones=True) as cluster, \
            contextlib.ExitStack() as opened:
        primary = cluster["z1"]
        cluster.set_user("no-role", "on nopass ~* +@all -role")
        cluster.write(primary, "large", value)
        cluster.wait_same_data()
        clients = [opened.enter_context(cluster["z3" if key == "member" else "z4s"].client()) for key, *_ in cases]
        for client, (_, setup, _, _) in zip(clients, cases):
            assert all(client.cmd(*command) == "OK" for command in setup)
            assert client.cmd("DEL", "x") == 0
        for zone in ("z3", "z4"):
            cluster.shape_way("z1", zone, delay_ms=3, mbit=6, queue_ms=20)
        for client, (key, _, pipeline, _) in zip(clients, cases):
            run_behind_download(cluster, client, pipeline, key)
        with primary.client() as operator:
            in_time(operator.cmd("AZIMUTH", "SWITCHOVER", "z2") == "OK", "a download has prevented a switchover")
        for client, (key, *_) in zip(clients, cases):
            client.send("GET", key)
            client.send("INCR", key)
        for zone in ("z3", "z4"):
            cluster.shape(zone)
        for client, (*_, replies) in zip(clients, cases):
            expect_replies(client, *replies, b"1", 2)


@only_azimuth
def a_failover_ends_the_replies_that_were_read_ahead(stage: Stage) -> None:
    """The switchover is abandoned, because the successor applies nothing. The primary's Redis then dies, while its
    node still holds the reply to a write. The line is so thin that the switchover's notes take a second."""
    value = stage.random.randbytes(1_000_000)
    with Regions(stage, ["z1", "z2", "z3"], sidecars=["z4s"], between_zones=True) as cluster, \
            cluster["z4s"].client(timeout=60) as client:
        primary = cluster["z1"]
        cluster.write(primary, "large", value)
        cluster.wait_same_data()
        cluster.shape_way("z1", "z4", delay_ms=3, mbit=2, queue_ms=20)
        with cluster["z2"].redis.connect() as heir, primary.client(timeout=60) as operator:
            assert heir.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"
            run_behind_download(cluster, client, [["DEL", "x"], ["MGET", *["large"] * 16], ["INCR", "n"]], "n")
            reply = str(operator.cmd("AZIMUTH", "SWITCHOVER", "z2"))
            in_time("did not catch up in time" in reply, reply)
            assert heir.cmd("CLIENT", "UNPAUSE") == "OK"
        cluster.write(cluster["z4s"], "other", "client")
        in_time("no longer the primary" not in cluster["z4s"].log(), "the switchover has ended the download")
        primary.redis.kill()
        cluster.wait_primary(but=primary)
        cluster.shape("z4")
        held(not client.read_to_end().endswith(b":1\r\n"), "the former primary has acknowledged a write")


@only_azimuth
def replies_that_the_primary_cannot_keep_are_awaited(stage: Stage) -> None:
    """The switchover is abandoned for the download, which then ends as usual."""
    value, copies = stage.random.randbytes(1_000_000), 48
    with Regions(stage, ["z1", "z2", "z3"], sidecars=["z4s"], between_zones=True, start=False) as cluster:
        primary = cluster["z1"]
        primary.more_text = "[limits]\nbuffered_bytes_max = 67108864"
        cluster.up()
        cluster.write(primary, "large", value)
        cluster.shape_way("z1", "z4", delay_ms=3, mbit=6, queue_ms=20)
        with cluster["z4s"].client() as client, primary.client() as operator:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            run_behind_download(cluster, client, [["DEL", "x"], ["MGET", *["large"] * copies], ["INCR", "n"]], "n")
            reply = str(operator.cmd("AZIMUTH", "SWITCHOVER", "z2"))
            held("did not end in time" in reply, reply)
            client.send("INCR", "n")
            cluster.shape("z4")
            expect_replies(client, 0, [value] * copies, 1, 2)


@only_azimuth
def a_stalled_client_does_not_keep_the_room_for_later_switchovers(stage: Stage) -> None:
    """The room for reading ahead is 24 MiB here, and the stalled client's replies take most of it."""
    value = stage.random.randbytes(1_000_000)
    with Regions(stage, ["z1", "z2", "z3"], sidecars=["z4s"], between_zones=True, start=False) as cluster:
        for name in ("z1", "z4s"):
            cluster[name].more_text = "[limits]\nbuffered_bytes_max = 67108864\nclient_output_bytes_max = 4194304"
        cluster.up()
        cluster.write(cluster["z1"], "large", value)
        with cluster["z4s"].client() as stalled, cluster["z4s"].client(timeout=60) as client:
            assert stalled.cmd("WATCH", "w") == "OK"
            run_behind_download(cluster, stalled, [["MGET", *["large"] * 25], ["MULTI"], ["INCR", "a"], ["EXEC"]], "a")
            cluster.switch_over(cluster["z1"], "z2")
            cluster.switch_over(cluster["z2"], "z1")
            cluster.shape_way("z1", "z4", delay_ms=3, mbit=6, queue_ms=20)
            run_behind_download(cluster, client, [["DEL", "x"], ["MGET", *["large"] * 16], ["INCR", "n"]], "n")
            cluster.switch_over(cluster["z1"], "z2")
            cluster.shape("z4")
            expect_replies(client, 0, [value] * 16, 1)
            assert len(stalled.read_to_end()) < 25 * len(value)


if __name__ == "__main__":
    regions.run(__doc__)
