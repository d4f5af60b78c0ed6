#!/usr/bin/python3
"""Tests clients that request more than they read, block all at once, are slow, or disconnect in mid-request.

Each such client must get what redis-server would give it, and must not affect other clients (invariant I8).
"""
# load: 20 s, 50 % of a core
# checks: dev
import os
import socket
import struct
import threading

import harness
from harness import memory_kib, only_azimuth, test, wait_until
from redis_cluster import RedisCluster
from resp import encode

MIB = 1 << 20


def deaf(client):
    """Shrinks the client's receive buffer, so that unread replies soon cause back-pressure."""
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
    return client


def figures(server, section):
    with server.connect() as admin:
        rows = admin.cmd("INFO", section).decode().splitlines()
    return dict(row.split(":", 1) for row in rows if ":" in row)


def clients_of(redis):
    return int(figures(redis, "clients")["connected_clients"])


def one_of_each(index, value):
    """Returns a pipeline that covers every path a request can take through azimuth."""
    return [
        ["GET", "k"],
        ["SET", "s", value],
        ["MULTI"], ["GET", "k"], ["INCR", "n"], ["EXEC"],
        ["EVAL", "return redis.call('GET', KEYS[1])", "1", "k"],
        ["CLIENT", "GETNAME"],
        ["SELECT", index % 2],
        ["SET", "k", value],
        ["RPUSH", "q", index], ["BLPOP", "q", "0"],
        ["SET", "large", value * 10],
        ["GET", "large"],
        ["WATCH", "k"], ["UNWATCH"],
        ["ECHO", index],
    ]


def send_then_hear(client, commands):
    """Sends all commands before reading anything. Returns the bytes of all replies."""
    client.send_raw(b"".join(map(encode, commands)) + encode(["ECHO", "the end"]))
    heard = bytearray()
    while not heard.endswith(b"\r\n$7\r\nthe end\r\n"):
        more = client.sock.recv(MIB)
        assert more, f"closed after {len(heard)} bytes"
        heard += more
    return heard


@test
def who_reads_only_when_everything_is_sent(stage):
    """Like a redis-py pipeline, the client sends 40 MB before it reads 40 MB. No socket buffer holds that much."""
    twin, front = stage.redis(), stage.azimuth(stage.redis())
    value = os.urandom(10_000)
    plain = [["GET", "k"], ["SET", "s", value]] * 3000
    mixed = [command for index in range(150) for command in one_of_each(index, value)]
    large = [["SET", "large", value * 30], ["GET", "large"]] * 80
    for commands in (plain, mixed, large):
        heard = []
        for server in (twin, front):
            with server.connect(timeout=60) as client:
                assert client.cmd("SET", "k", value) == "OK"
                heard.append(send_then_hear(client, commands))
        assert heard[0] == heard[1], (len(heard[0]), len(heard[1]))


def send_until_cut(client, commands, cut):
    request = b"".join(map(encode, commands)) * 1000
    try:
        for _ in range(10_000):
            client.send_raw(request)
    except (ConnectionResetError, BrokenPipeError):
        cut.append(commands)


@only_azimuth
def who_sends_for_ever_and_never_reads(stage):
    """The client is disconnected at its output limit, even where Redis would keep accepting its commands."""
    redis = stage.redis()
    front = stage.azimuth(redis, settings=[f"limits.client_output_bytes_max={4 * MIB}"])
    kinds = [[["GET", "k"]], [["GET", "k"], ["SET", "s", b"v" * 20_000]], [["CLIENT", "LIST"]]]
    cut = []
    with front.connect() as calm:
        calm.cmd("SET", "k", b"v" * 10_000)
        crowd = [deaf(front.connect(timeout=60)) for _ in kinds]
        senders = [
            threading.Thread(target=send_until_cut, args=(client, commands, cut))
            for client, commands in zip(crowd, kinds)
        ]
        [sender.start() for sender in senders]
        while any(sender.is_alive() for sender in senders):
            assert calm.cmd("PING") == "PONG"
        [client.close() for client in crowd]
    assert len(cut) == len(kinds), cut
    assert b"output-limit" in front.log()
    assert stage.slow or memory_kib(front.pid, "VmHWM") < 64 * 1024


@only_azimuth
def a_pipeline_may_use_the_memory_of_all_workers_and_no_more(stage):
    """The limit of 128 MiB gives each of the eight workers a share of 16 MiB. One pipeline here needs about 85 MB."""
    front = stage.azimuth(stage.redis(), workers=8, settings=[f"limits.buffered_bytes_max={128 * MIB}"])
    value, cut = b"v" * 50_000, []
    with front.connect(timeout=60) as client:
        client.cmd("SET", "k", value)
        assert len(send_then_hear(client, [["GETSET", "k", value]] * 1700)) > 1700 * len(value)
        wait_until(lambda: stage.slow or memory_kib(front.pid, "VmRSS") < 48 * 1024, 60, "the memory is given back")
        with deaf(front.connect(timeout=60)) as endless:
            send_until_cut(endless, [["GETSET", "k", value]], cut)
        assert cut and client.cmd("GET", "k") == value
    assert stage.slow or memory_kib(front.pid, "VmHWM") < 160 * 1024


def unread_bytes(port, remote=False):
    """Returns the unread byte count of each connected or connecting socket with this local (or `remote`) port."""
    with open("/proc/net/tcp") as table:
        rows = [row.split() for row in table.readlines()[1:]]
    # The dict removes duplicates, because /proc/net/tcp may list a socket twice.
    found = {(row[1], row[2]): int(row[4].split(":")[1], 16) for row in rows
             if row[3] in ("01", "02") and row[1 + remote].endswith(f":{port:04X}")}
    return list(found.values())


def block_in_one_moment(redis, front, count, while_frozen=lambda: None):
    """Makes `count` clients send BLPOP at once. `count` exceeds the size of Redis's listen backlog."""
    crowd = [front.connect(timeout=60) for _ in range(count)]
    for client in crowd:
        client.send("PING")
    for client in crowd:
        assert client.read() == "PONG"
    redis.freeze()  # Redis stays frozen until all clients have sent their commands
    for index, client in enumerate(crowd):
        client.send("BLPOP", "q%d" % index, "0")
    while_frozen()
    redis.thaw()
    wait_until(lambda: int(figures(redis, "clients")["blocked_clients"]) == count, 60, "all are blocked")
    with front.connect() as other:
        other.pipeline(*[["RPUSH", "q%d" % index, index] for index in range(count)])
    for index, client in enumerate(crowd):
        assert client.read() == [b"q%d" % index, b"%d" % index]
        client.close()


@test
def two_thousand_block_in_one_moment(stage):
    redis = stage.redis("--tcp-backlog", "511")
    block_in_one_moment(redis, stage.azimuth(redis), 200 if stage.slow else 2000)


@only_azimuth
@harness.only_plain
def two_thousand_block_in_one_moment_at_a_shard(stage):
    cluster = RedisCluster.of(stage, "--tcp-backlog", "511", shards=1)
    redis, count = cluster.primaries[0], 600 if stage.slow else 2000
    # The long timeout keeps azimuth's attempts to connect to the frozen Redis open until check_dialed()
    # has counted them.
    front = stage.azimuth(cluster, settings=["redis.connect_timeout_ms=60000"])

    def check_dialed():
        """Checks that azimuth, after reading every request, has opened connections for only some of them."""
        wait_until(lambda: not any(unread_bytes(front.address[1])), 60, "all are read")
        wait_until(lambda: len(unread_bytes(redis.port, remote=True)) > 100, 60, "it dials")
        assert len(unread_bytes(redis.port, remote=True)) < 400
    block_in_one_moment(redis, front, count, check_dialed)


def leave(client, abruptly):
    if abruptly:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


@test
def leaving_in_the_middle_of_every_kind_of_request(stage):
    """A departed client leaves no connection or transaction behind, and no element is popped for it."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    value = b"v" * 20_000
    kinds = one_of_each(1, value) + [
        ["SUBSCRIBE", "news"], ["MONITOR"], ["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ["BLPOP", "q", "0"],
        ["XREAD", "BLOCK", "0", "STREAMS", "s1", "$"], ["WAIT", "1", "0"], ["SCRIPT", "LOAD", "return 1"], ["INFO"],
    ]
    with front.connect() as calm, redis.connect() as admin:
        calm.cmd("SET", "k", value)
        before = clients_of(redis)
        for turn, command in enumerate(kinds * 2):
            request = encode(command)
            for cut in {1, len(request) // 2, len(request) - 1, len(request)}:
                client = front.connect()
                if turn % 3 == 0 and command != ["EXEC"]:
                    client.pipeline(["MULTI"], ["INCR", "half"])
                client.send_raw(encode(["GET", "k"]) * (turn % 4) + request[:cut])
                leave(client, abruptly=turn % 2)
            assert calm.cmd("ECHO", turn) == b"%d" % turn
        wait_until(lambda: clients_of(redis) <= before + 20, 20, "their connections are gone")
        assert admin.cmd("EXISTS", "half") == 0
        assert calm.pipeline(["DEL", "q"], ["RPUSH", "q", "kept"], ["LPOP", "q"])[1:] == [1, b"kept"]


@test
def a_byte_at_a_time(stage):
    """A client that sends one byte at a time does not delay other clients."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as slow, front.connect() as calm:
        calm.cmd("SET", "k", b"v" * 300_000)
        for command in (["SET", "slow", "value"], ["MULTI"], ["GET", "slow"], ["EXEC"]):
            for byte in encode(command):
                slow.send_raw(bytes([byte]))
                assert calm.cmd("GET", "slow") in (None, b"value")
            assert slow.read() in ("OK", "QUEUED", [b"value"])
        deaf(slow).send("GET", "k")
        for _ in range(200):
            slow.buf += slow.sock.recv(1)
            assert calm.cmd("PING") == "PONG"
        assert slow.read() == b"v" * 300_000


if __name__ == "__main__":
    harness.run(__doc__)
