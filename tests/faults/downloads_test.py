"""Tests that a switchover waits for no reply that has begun, and that the former primary finishes it (I16 in
session/invariants.md)."""
# load: 9 s, 60 % of a core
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


if __name__ == "__main__":
    regions.run(__doc__)
