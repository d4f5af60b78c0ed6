#!/usr/bin/python3
"""Tests what clients see when Redis is down, or dies with replies outstanding (invariants I6 and I7).

Azimuth disconnects the clients, as redis-server would, unless they have asked for errors with AZIMUTH ERRORS on.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
# checks: dev
# checks: tsan --only another_node_dies i4_a_session
import signal
import socket
import time

import harness
from cluster import Cluster
from harness import Stage, held, only_azimuth, test, wait_until
from holding import wait_reply
from node import get_page
from reading import lose_a_write, replicas_of
from resp import Closed, encode

DURABLE = ("--appendonly", "yes", "--appendfsync", "always")
AWAY = ["cluster.hold_timeout_ms=300"]  # A short hold timeout, for tests that wait for it to expire.


def requests(*commands):
    return b"".join(encode(command) for command in commands)


def unread(redis):
    """Returns the number of bytes that wait unread in the sockets of a redis-server."""
    total = 0
    with open("/proc/net/tcp") as table:
        for line in table.readlines()[1:]:
            _, local, _, state, queues = line.split()[:5]
            if int(local.split(":")[1], 16) == redis.port and state == "01":
                total += int(queues.split(":")[1], 16)
    return total


def freeze_owing(redis, *asked):
    """Freezes Redis and sends each (client, commands) pair. Returns once the commands have reached Redis's sockets."""
    redis.freeze()
    for client, commands in asked:
        client.send_raw(requests(*commands))
    size = sum(len(requests(*commands)) for _, commands in asked)
    wait_until(lambda: unread(redis) >= size, what="sent to Redis")


def kill_while_it_owes(redis, *asked):
    freeze_owing(redis, *asked)
    end(redis)


def end(redis):
    """Kills a suspended Redis without resuming it first."""
    redis.process.kill()
    redis.process.wait(20)


@test
def i6_what_redis_dies_on_ends_the_connection(stage):
    """A client whose command is unanswered when Redis dies gets no error. Its later pipelined commands never run."""
    redis = stage.redis(*DURABLE)
    front = stage.azimuth(redis)
    asked = {
        "write": [["RPUSH", "a", "1"]],
        "pipeline": [["RPUSH", "b", "1"], ["GET", "k"], ["RPUSH", "b", "2"]],
        "script": [["EVAL", "return redis.call('RPUSH', 'c', '1')", "0"]],
        "transaction": [["MULTI"], ["RPUSH", "d", "1"], ["EXEC"]],
        "blocks": [["BLPOP", "e", "0"]],
        "silent": [["RPUSH", "f", "1"]],
    }
    clients = {what: front.connect() for what in asked}
    # WATCH makes azimuth open a dedicated Redis connection for each client. These stay open after UNWATCH, so the
    # commands below can use them while Redis is frozen.
    for command in ("WATCH", "UNWATCH"):
        for client in clients.values():
            assert client.cmd(command, *["w"] * (command == "WATCH")) == "OK"
    clients["script"].cmd("EVAL", "return 1", "0")
    clients["silent"].send_raw(requests(["CLIENT", "REPLY", "OFF"], ["SET", "silent", "1"]))
    wait_until(lambda: clients["write"].cmd("GET", "silent") == b"1", what="it hears nothing")
    kill_while_it_owes(redis, *[(clients[what], commands) for what, commands in asked.items()])
    for what, client in clients.items():
        told = client.read_to_end(timeout=10)
        held(told == b"", f"{what}: {told!r}")
    redis.restart()
    with front.connect() as later:
        later.cmd("RPUSH", "later", "1")
        for key in "abcdf":
            got = later.cmd("LRANGE", key, 0, -1)
            held(got in ([], [b"1"], [b"1", b"2"]), f"{key}: {got}")


@test
def i7_what_was_answered_before_comes_first(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client:
        client.send("INCR", "n")
        assert client.sock.recv(4, socket.MSG_PEEK) == b":1\r\n"
        kill_while_it_owes(redis, (client, [["INCR", "n"], ["INCR", "n"]]))
        told = client.read_to_end(timeout=10)
        held(told == b":1\r\n", f"{told!r}")


@only_azimuth
def an_unanswered_watch_is_sent_again(stage):
    """Azimuth resends the WATCH instead of disconnecting the client.

    A disconnect at this point would make the job queue RQ record a finished job as failed.
    Keys that were watched on the lost connection count as changed, so the first EXEC must fail.
    """
    redis = stage.redis()
    front = stage.azimuth(redis)
    transaction = ["MULTI"], ["INCR", "n"], ["EXEC"]
    with front.connect() as client:
        assert client.cmd("WATCH", "earlier") == "OK"
        # The request is long so that freeze_owing(), which counts unread bytes at Redis, cannot mistake
        # azimuth's own probes for it.
        kill_while_it_owes(redis, (client, [["WATCH", "k" * 1000]]))
        redis.restart()
        assert client.read() == "OK"
        assert client.pipeline(*transaction) == ["OK", "QUEUED", None]
        assert client.pipeline(["WATCH", "k"], *transaction) == ["OK", "OK", "QUEUED", [1]]


@only_azimuth
def nobody_is_there(stage):
    """When Redis stays down beyond the hold timeout, azimuth disconnects the clients that send a command.

    A client gets an error instead if it has sent AZIMUTH ERRORS on, or if its command is an AZIMUTH command.
    """
    redis = stage.redis()
    front = stage.azimuth(redis, settings=AWAY)
    told = front.connect()
    assert told.cmd("AZIMUTH", "ERRORS") == b"off"
    assert told.cmd("AZIMUTH", "ERRORS", "on") == "OK" and told.cmd("AZIMUTH", "ERRORS") == b"on"
    assert told.cmd("AZIMUTH", "ERRORS", "perhaps").startswith("ERR azimuth: ")
    plain, reset = front.connect(), front.connect()
    assert reset.pipeline(["AZIMUTH", "ERRORS", "ON"], ["RESET"], ["GET", "k"]) == ["OK", "RESET", None]
    assert plain.cmd("GET", "k") is None
    redis.kill()
    for client in (plain, reset):
        client.send("GET", "k")
        assert client.read_to_end() == b""
    for command in (["GET", "k"], ["SET", "k", "v"], ["CLIENT", "SETNAME", "me"], ["SELECT", "2"], ["HELLO", "3"],
                    ["AUTH", "x"], ["BLPOP", "q", "0"], ["SUBSCRIBE", "c"], ["INFO"], ["MULTI"], ["WATCH", "k"]):
        for _ in range(2):
            with front.connect() as client:
                client.send_raw(requests(command, ["PING"]))
                assert client.read_to_end() == b"", command
    assert told.cmd("SET", "k", "no").startswith("CLUSTERDOWN azimuth: Redis has been out of reach")
    with front.connect() as client:
        assert client.cmd("AZIMUTH", "STATUS").startswith("CLUSTERDOWN azimuth: Redis has been out of reach")
    redis.restart()
    wait_reply(lambda: told.cmd("SET", "k", "v"), "OK", ["CLUSTERDOWN", "LOADING"])
    with front.connect() as client:
        assert client.cmd("GET", "k") == b"v"


@only_azimuth
def who_gives_up_has_asked_for_nothing(stage):
    """A client disconnects while Redis is down, reconnects and repeats its command. The command runs only once."""
    redis = stage.redis()
    for workers in (1, 2):
        front = stage.azimuth(redis, workers=workers, admin=True)
        with front.connect() as waits, front.connect() as first:
            waits.cmd("SET", "n", 0)
            first.cmd("GET", "n")
            redis.kill()
            first.send("INCR", "n")
            for _ in range(20):
                with front.connect() as client:
                    client.send("INCR", "n")
            first.close()
            waits.send("INCR", "n")
            wait_until(lambda: "\nazimuth_client_connections 1\n" in get_page(front.admin_port, "/metrics")[1],
                       what="they are forgotten")
            redis.restart()
            held(waits.read() == 1, "abandoned writes ran")


@only_azimuth
def a_listener_with_errors(stage):
    """Tests a listener whose setting on_loss replaces disconnects with errors. AZIMUTH ERRORS off overrides that."""
    redis = stage.redis()
    front = stage.azimuth(redis, settings=AWAY, errors=True)
    with front.connect() as told, front.connect() as plain:
        told.cmd("GET", "k")
        assert plain.pipeline(["AZIMUTH", "ERRORS"], ["AZIMUTH", "ERRORS", "off"], ["GET", "k"]) == [b"on", "OK", None]
        # The request is long so that freeze_owing(), which counts unread bytes at Redis, cannot mistake
        # azimuth's own probes for it.
        write = ["INCR", "n" * 1000]
        kill_while_it_owes(redis, (told, [write]), (plain, [write]))
        assert told.read().startswith("UNCERTAIN azimuth: ")
        assert plain.read_to_end() == b""
        assert told.cmd("INCR", "n").startswith("CLUSTERDOWN azimuth: ")
        # Azimuth handles an unknown command differently, by first asking Redis about the name. Such a command must get
        # CLUSTERDOWN too.
        assert told.cmd("A.B").startswith("CLUSTERDOWN azimuth: ")


@only_azimuth
def i6_no_write_runs_behind_an_uncertain_one(stage):
    """After a write gets the error UNCERTAIN (it may or may not have run), later pipelined writes must not run.

    That includes writes that azimuth has not yet read from the socket. Pipelined reads still run, and so do writes that
    the client sends after it has received the error.
    """
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True)
    with front.connect() as client:
        client.cmd("SET", "k", "1")
        # The request is long so that freeze_owing(), which counts unread bytes at Redis, cannot mistake
        # azimuth's own probes for it.
        first = ["SET", "k", "v" * 1000]
        freeze_owing(redis, (client, [first]))
        # MULTI needs another connection to Redis, so azimuth holds all these commands back until `first` is answered.
        behind = [["MULTI"], ["SET", "a", "1"], ["EXEC"], ["SET", "b", "1"], ["ECHO", "read"],
                  ["SET", "c", "v" * 70_000]]
        client.send_raw(requests(*behind))
        # The kernel closes a dead process's sockets one by one. If azimuth ran meanwhile, it could send MULTI on a
        # connection that is still open, and MULTI would then be uncertain too.
        harness.freeze(front.process)
        end(redis)
        front.process.send_signal(signal.SIGCONT)
        redis.start()
        replies = [each if isinstance(each, bytes) else each.split()[0] for each in client.read_n(1 + len(behind))]
        assert replies == ["UNCERTAIN", "OK", "QUEUED", "CLUSTERDOWN", "CLUSTERDOWN", b"read", "CLUSTERDOWN"], replies
        assert client.cmd("DBSIZE") == 0
        assert client.cmd("SET", "later", "1") == "OK"


@only_azimuth
def a_client_that_is_always_owed_a_reply_writes_again(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["cluster.hold_timeout_ms=60000"])
    with front.connect() as client:
        client.cmd("SET", "k", "1")
        kill_while_it_owes(redis, (client, [["SET", "k", "v" * 1000], ["GET", "k"]]))
        assert client.read().startswith("UNCERTAIN")
        client.send("SET", "k", "2")
        redis.start()
        assert client.read_n(2) == [None, "OK"]


@only_azimuth
def i6_a_script_that_returns_loading_has_run(stage):
    front = stage.azimuth(stage.redis())
    error = "LOADING Redis is loading the dataset in memory"
    script = "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])"
    front.connect().cmd("ACL", "SETUSER", "narrow", "on", ">pw", "~*", "+eval", "+incr", "+get")
    for key, first in enumerate((["ECHO", "plain"], ["WATCH", "w"], ["AUTH", "narrow", "pw"])):
        with front.connect() as client:
            client.cmd(*first)
            assert client.cmd("EVAL", script, 1, key, error) == error
            assert client.cmd("GET", key) == b"1", first


@only_azimuth
def i7_an_open_transaction_stays_one_when_its_session_has_lost_a_write(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        client = replicas_of(cluster, primary)[0].client()
        assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        lose_a_write(cluster, client, primary, then=lambda: client.pipeline(["MULTI"], ["INCR", "a"]))
        queued, told = client.pipeline(["INCR", "b"], ["EXEC"])
        assert queued == "QUEUED" and str(told).startswith("TRYAGAIN azimuth: "), (queued, told)
        assert client.cmd("EXISTS", "a", "b") == 0


@test
def half_a_request_and_half_a_reply(stage):
    """Clients with a partial request or reply are disconnected. Other clients are not affected."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as sends, front.connect() as reads:
        reads.cmd("SET", "big", b"x" * 8_000_000)
        reads.send("GET", "big")
        reads.fill(time.monotonic() + 20)
        sends.send_raw(b"*3\r\n$3\r\nSET\r\n$4\r\nhalf\r\n$8000000\r\n" + b"y" * 1_000_000)
        redis.freeze()
        end(redis)
        assert sends.read_to_end() == b""
        try:
            # Both a complete reply and a disconnect are fine. Azimuth may have read the whole reply before Redis died.
            while len(reads.buf) < 8_000_000:
                reads.fill(time.monotonic() + 20)
        except Closed:
            pass
        redis.restart()
        with front.connect() as later:
            assert later.cmd("EXISTS", "half") == 0


@only_azimuth
def the_primary_of_another_node_dies(stage):
    """The client's node forwards commands to the primary's node. The client's node must handle their loss."""
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        clients = [node.client() for node in others]
        for client in clients:
            assert client.cmd("RPUSH", "list", "before") > 0
        # The requests are long so that freeze_owing(), which counts unread bytes at Redis, cannot mistake
        # azimuth's own requests or the replicas' acknowledgements for one of them.
        freeze_owing(primary.redis, *[(client, [["RPUSH", "list", "lost" * 250]]) for client in clients])
        end(primary.redis)
        for client in clients:
            told = client.read_to_end(timeout=10)
            held(told == b"", f"{told!r}")
        cluster.wait_primary(but=primary)
        for node in others:
            cluster.write(node, "after", "1")


@only_azimuth
def a_read_that_stalls_the_primary_is_not_sent_to_the_next(stage: Stage):
    # redis_silence_ms is short, because the test waits until Redis has been silent for that long.
    with Cluster(stage, sidecars=1, text="redis_silence_ms = 1000\n") as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        cluster.write(primary, "k", "v")
        cluster.write(primary, "a" * 2_000_000, "v")
        cluster.wait_same_data()
        with cluster.by_id("s1").client(timeout=30) as slow, others[0].client(timeout=30) as bystander:
            assert bystander.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
            # Matching this pattern against the long key takes billions of comparisons, which blocks Redis.
            slow.send("KEYS", "*" + "a" * 4000 + "b")
            wait_until(lambda: bystander.cmd("GET", "k") == b"v" and primary.events("re_election"), what="a stall")
            assert slow.read_to_end(timeout=20) == b""
        assert "its Redis was busy for longer than cluster.redis_silence_ms" in primary.log()
        wait_until(lambda: "redis_busy" in str(others[0].status().get("findings")), what="another node names the cause")
        primary.redis.kill()
        with cluster.wait_primary(but=primary, among=others).redis.connect() as direct:
            assert b"cmdstat_keys" not in direct.cmd("INFO", "commandstats")


@only_azimuth
def i4_a_session_that_has_lost_a_write_is_disconnected(stage):
    """By default, azimuth disconnects a client whose write was lost in a failover.

    It sends no -TRYAGAIN, because job queues would mistake that error for Redis's own reply.

    No command that the client sent after the lost write may run.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        later, waits, token, told = clients = [near.client(timeout=60) for _ in range(4)]
        assert told.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        writes = requests(["INCR", "n"], ["INCR", "n"])
        lose_a_write(cluster, later, primary, repeated_by=clients[1:], meanwhile=lambda: waits.send_raw(writes))
        later.send_raw(writes)
        assert later.read_to_end() == b""
        assert waits.read_to_end() == b""
        assert token.cmd("AZIMUTH", "TOKEN").startswith("TRYAGAIN azimuth: ")
        assert told.cmd("INCR", "n").startswith("TRYAGAIN azimuth: ")
        assert told.cmd("INCR", "n") == 1


@only_azimuth
def i4_a_setting_tells_every_client_of_its_lost_write(stage):
    with Cluster(stage, text='[reads]\non_lost_write = "error"\n') as cluster:
        primary = cluster.wait_whole()
        with replicas_of(cluster, primary)[0].client(timeout=60) as client:
            lose_a_write(cluster, client, primary)
            assert client.cmd("GET", "k").startswith("TRYAGAIN azimuth: ")
            assert client.cmd("GET", "k") == b"kept"


if __name__ == "__main__":
    harness.run(__doc__)
