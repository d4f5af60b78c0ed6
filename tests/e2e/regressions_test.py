#!/usr/bin/python3
"""Bugs that were found by reading and by attack, each as the shortest conversation that showed it."""
# load: 50 s, 25 % of a core
# checks: dev
import contextlib
import os
import re
import signal
import socket
import time

import harness
from harness import needs, only_azimuth, staged, test, wait_until
from holding import HOLD_MS, wait_reply
from node import get_page
from resp import RespError, encode


def front_of(stage, redis, **named):
    return redis if stage.direct else stage.azimuth(redis, **named)


def bystander(front):
    """Returns seen(), which waits until azimuth has read what clients have sent by now.

    Call this before Redis is frozen: azimuth admits a new client only by a recent answer of Redis's."""
    client = front.connect()

    def seen(rounds=3):
        for _ in range(rounds):
            assert isinstance(client.cmd("AZIMUTH", "HELP"), list)
    seen()
    return seen


@test
def a_database_is_kept_while_redis_is_busy(stage):
    """A SELECT that Redis refuses (BUSY) must not leave a command to run on another database."""
    redis = stage.redis("--busy-reply-threshold", "1")
    front = front_of(stage, redis)
    with front.connect() as five, front.connect() as zero, front.connect() as stuck:
        five.cmd("SELECT", 5)
        zero.cmd("SET", "where", "zero")
        stuck.send("EVAL", "while true do end", "0")
        wait_until(lambda: str(five.cmd("SET", "probe", "x")).startswith("BUSY"), what="busy")
        zero.cmd("SCRIPT", "KILL")
        stuck.read()
        assert five.cmd("SET", "probe", "five") == "OK"
        assert zero.cmd("EXISTS", "probe") == 0, "written to database 0"
        assert five.cmd("GET", "probe") == b"five"


@test
def a_collected_reply_ends_no_other_wait(stage):
    """INFO's reply must not release a client that waits for SELECT."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client, front.connect() as zero:
        for turn in range(100):
            client.cmd("SELECT", 0)
            client.send("SET", "a", turn)
            client.send("INFO", "everything")
            client.send("SELECT", 7)
            client.send("SET", f"s{turn}", "seven")
            for _ in range(4):
                client.read()
        assert zero.cmd("KEYS", "s*") == [], "written to database 0"


@test
def replies_owed_at_the_end_arrive_and_then_the_end(stage):
    """A client that shuts down its sending side gets all its replies, and then a close."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.cmd("SET", "big", "x" * 60_000)
    with front.connect() as client:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        for _ in range(52):
            client.send("GET", "big")
        client.sock.shutdown(socket.SHUT_WR)
        data = client.read_to_end(timeout=20)
        if not stage.direct:  # redis-server may close before it has written them all
            assert data.count(b"$60000\r\n") == 52, data.count(b"$60000\r\n")


@test
def unsubscribe_from_nothing_without_ping(stage):
    """What azimuth adds to find the end of UNSUBSCRIBE's confirmations may be forbidden to the user."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.cmd("ACL", "SETUSER", "quiet", "on", "nopass", "~*", "&*", "+@all", "-ping")
        client.cmd("AUTH", "quiet", "x")
        client.send("UNSUBSCRIBE")
        assert client.read() == [b"unsubscribe", None, 0]
        assert client.cmd("SET", "k", "v") == "OK"
        assert client.cmd("GET", "k") == b"v"


@test
def a_list_that_looks_like_a_message(stage):
    """Once nothing is subscribed, an array that begins with "message" is a reply like any other."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.cmd("RPUSH", "l", "message", "a", "b")
        client.cmd("SUBSCRIBE", "c")
        client.cmd("UNSUBSCRIBE", "c")
        assert client.cmd("LRANGE", "l", 0, -1) == [b"message", b"a", b"b"]
        assert client.cmd("CLIENT", "GETNAME") is None
        assert client.cmd("SELECT", 1) == "OK"


@test
def a_hello_that_failed_half_way_is_over(stage):
    """What a HELLO had done before its AUTH failed must not be left out of the next HELLO."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        reply = client.cmd("HELLO", 3, "SETNAME", "first", "AUTH", "nobody", "x")
        assert str(reply).startswith("WRONGPASS"), reply
        assert client.cmd("CLIENT", "GETNAME") == b"first"
        client.cmd("HELLO", 3, "SETNAME", "second")
        assert client.cmd("CLIENT", "GETNAME") == b"second"


@test
def a_protocol_holds_on_every_connection(stage):
    """Of a transaction's HELLO too, and with Redis 6.0, which refuses HELLO without a protocol."""
    with front_of(stage, stage.redis()).connect() as client:
        assert isinstance(client.cmd("HELLO", 3), dict)
        client.cmd("MULTI")
        client.cmd("HELLO", 2)
        client.cmd("EXEC")
        assert client.raw("GET", "none") == b"$-1\r\n"
        client.cmd("MULTI")
        client.cmd("HELLO", 3)
        client.cmd("EXEC")
        assert client.raw("GET", "none") == b"_\r\n"


@test
def a_transactions_hello_holds_for_the_rest_of_its_pipeline(stage):
    """Azimuth sends a HELLO of its own in front of WAIT, which must name the new protocol."""
    with front_of(stage, stage.redis()).connect() as client:
        for hello, null in (([3], b"_\r\n"), ([2, "AUTH", "default", "any"], b"$-1\r\n")):
            client.pipeline(["MULTI"], ["HELLO", *hello], ["EXEC"], ["WAIT", 0, 0])
            assert client.raw("GET", "none") == null


@test
def a_login_holds_though_its_hello_failed(stage):
    """On a client's own connection too, what stands in front of a HELLO's error has been done. From Redis 7.2
    on, nothing has."""
    holds = not harness.server_has(redis=(7, 2))
    redis = stage.redis()
    front = front_of(stage, redis)
    with redis.connect() as admin:
        admin.cmd("ACL", "SETUSER", "bob", "on", ">pw", "~*", "&*", "+@all", "-echo")
    for wrong in (["extra"], ["SETNAME", "a b"], ["AUTH", "nobody", "x"]):
        with front.connect() as client:
            assert client.cmd("WATCH", "k") == "OK"
            reply = client.cmd("HELLO", 2, "AUTH", "bob", "pw", *wrong)
            assert isinstance(reply, RespError), reply
            assert client.cmd("UNWATCH") == "OK"
            assert client.cmd("ACL", "WHOAMI") == (b"bob" if holds else b"default"), wrong
            assert str(client.cmd("ECHO", "x")).startswith("NOPERM") == holds, wrong


@test
def a_name_on_a_connection_of_its_own(stage):
    """HELLO takes a name away there; and a database of the client's own does not cost it its name."""
    redis = stage.redis("--databases", "100")
    front = front_of(stage, redis)
    with front.connect() as client:
        client.cmd("CLIENT", "SETNAME", "one")
        client.cmd("WATCH", "k")
        client.cmd("HELLO", 3, "SETNAME", "")
        client.cmd("UNWATCH")
        assert client.cmd("CLIENT", "GETNAME") is None
    with front.connect() as client:
        client.cmd("CLIENT", "SETNAME", "one")
        assert client.cmd("SELECT", 70) == "OK"
        assert client.pipeline(["MULTI"], ["CLIENT", "GETNAME"], ["EXEC"])[-1] == [b"one"]


@only_azimuth
def a_password_set_behind_azimuths_back(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as old, redis.connect() as admin:
        assert old.cmd("SET", "k", "v") == "OK"
        admin.cmd("CONFIG", "SET", "requirepass", "late")

        def refused():
            with front.connect() as fresh:
                return str(fresh.cmd("GET", "k")).startswith("NOAUTH")

        wait_until(refused, what="the password is noticed")


@only_azimuth
def any_password_makes_no_crowd_of_connections(stage):
    """A user without a password takes any: each makes an identity, and none may stay for long."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client, redis.connect() as admin:
        for turn in range(300):
            assert client.cmd("AUTH", "default", f"p{turn}") == "OK"
        wait_until(
            lambda: len(admin.cmd("CLIENT", "LIST").splitlines()) < 120, what="the connections are closed"
        )


@only_azimuth
def one_lost_connection_is_not_an_outage(stage):
    """A subscriber's connection is killed; later Redis restarts, and writes are held as ever."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as writer, front.connect() as subscriber, redis.connect() as admin:
        subscriber.cmd("SUBSCRIBE", "c")
        admin.cmd("CLIENT", "KILL", "TYPE", "pubsub")
        assert subscriber.read_to_end(timeout=20) == b""
        assert writer.cmd("SET", "k", "1") == "OK"
        # Longer than the hold: a clock that was left running would have run out by now.
        deadline = time.monotonic() + HOLD_MS / 1000 + 0.5
        wait_until(lambda: time.monotonic() > deadline, what="the time has passed")
        redis.kill()
        writer.send("SET", "k", "2")
        redis.restart()
        assert writer.read() == "OK"


@only_azimuth
def clients_that_leave_while_redis_is_silent_are_released(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, settings=["cluster.hold_timeout_ms=500"])  # the test waits for it
    with front.connect() as observer:
        before = len(observer.cmd("CLIENT", "LIST").splitlines())
        os.kill(redis.process.pid, signal.SIGSTOP)
        try:
            for _ in range(5):
                with front.connect() as client:
                    client.send("SET", "a", "b")
            deadline = time.monotonic() + 4
            wait_until(lambda: time.monotonic() > deadline, what="they had their time")
        finally:
            os.kill(redis.process.pid, signal.SIGCONT)
        assert len(observer.cmd("CLIENT", "LIST").splitlines()) == before


@only_azimuth
def a_large_request_may_come_to_its_end_while_azimuth_stops(stage):
    """One that streams when SIGTERM comes is answered; one that says no more of it gets an error, and keeps nobody."""
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["limits.drain_timeout_ms=600000"])
    value = b"v" * 300_000
    request = encode([b"SET", b"k", value])
    with front.connect() as whole, front.connect() as half, redis.connect() as admin:
        began = time.monotonic()
        for client in (whole, half):
            client.send_raw(request[:200_000])
        # Both stream: Redis holds their beginnings, on connections of their own.
        wait_until(
            lambda: sum(
                int(re.search(rb"qbuf=(\d+)", line)[1]) > 150_000
                for line in admin.cmd("CLIENT", "LIST").splitlines()
            )
            == 2,
            what="both stream",
        )
        front.process.send_signal(signal.SIGTERM)
        sent = 200_000

        def refused():
            nonlocal sent
            whole.send_raw(request[sent : sent + 1])  # it goes on sending
            sent += 1
            return not front_takes_clients(front)

        with contextlib.suppress(ConnectionError):  # its reply says why
            wait_until(refused, what="it stops")
            whole.send_raw(request[sent:])
        reply = whole.read()
        if str(reply).startswith("CLUSTERDOWN azimuth: this node stops"):
            staged(time.monotonic() - began < 0.5, "the request may have paused for kDrainStallMsMax")
        assert reply == "OK", reply
        assert whole.read_to_end(timeout=20) == b""
        assert half.read_to_end(timeout=20).startswith(b"-CLUSTERDOWN azimuth: this node stops")
        assert admin.cmd("GET", "k") == value
    assert front.process.wait(20) == 0


@only_azimuth
def slow_readers_leave_stuck_connections_replaceable(stage):
    """Connections that retired for clients that do not read are not counted as those that are stuck."""
    redis = stage.redis()
    front = stage.azimuth(redis, settings=["limits.client_output_bytes_max=4194304"])
    value = b"v" * (24 << 20)
    databases = range(5)
    with front.connect() as other, redis.connect() as admin:
        def write(database):
            client = front.connect()
            clients.append(client)
            client.cmd("SELECT", database)
            client.send("SET", "k", "v")

        def blocked():
            return int(re.search(rb"blocked_clients:(\d+)", admin.cmd("INFO", "clients"))[1])

        admin.cmd("SET", "large", value)
        clients = []
        try:
            for database in databases:
                write(database)
                assert clients[-1].read() == "OK"
            for number in range(10):
                clients.append(front.connect())
                clients[-1].sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
                clients[-1].send("GET", "large")
                wait_until(lambda: other.cmd("GET", "nothing") is None, what="others go on")
                wait_until(lambda: held_replies(other) == number + 1, what="the reply is held")
            admin.cmd("CLIENT", "PAUSE", 600000, "WRITE")
            for database in databases:
                write(database)
            wait_until(lambda: blocked() == len(databases), what="each database's connection is held")

            def replaced():
                for database in databases:
                    write(database)
                return blocked() >= 2 * len(databases)

            wait_until(replaced, what="whoever comes now has a fresh connection")
            admin.cmd("CLIENT", "UNPAUSE")
        finally:
            for client in clients:
                client.close()


def held_replies(client):
    """Clients whose reply azimuth holds because they do not read. (What Redis holds of it tells nothing: the kernel's
    buffers between the two may take all of it.)"""
    return sum(int(size) > 1 << 20 for size in re.findall(rb"omem=(\d+)", client.cmd("CLIENT", "LIST")))


@only_azimuth
def a_select_that_changes_nothing_waits_for_nothing(stage):
    """It is sent in its turn among the others, and Redis has the last word all the same."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client, redis.connect() as admin:
        def reads():
            return int(re.search(rb"total_reads_processed:(\d+)", admin.cmd("INFO", "stats"))[1])

        for base in (0, 3):
            assert client.cmd("SELECT", base) == "OK"
            assert client.cmd("SET", "where", base) == "OK"
            before = reads()
            replies = client.pipeline(*[command for _ in range(200) for command in (["SELECT", base], ["GET", "where"])])
            assert replies == ["OK", b"%d" % base] * 200
            assert reads() - before < 100, "each waited for the one before it"
        admin.cmd("ACL", "SETUSER", "default", "-select")
        assert str(client.cmd("SELECT", 3)).startswith("NOPERM")
        assert client.cmd("GET", "where") == b"3"


@only_azimuth
def a_transaction_counts_what_azimuth_answers_elsewhere(stage):
    """CLIENT LIST's `multi`: commands that are queued, whoever would answer them outside."""
    front = stage.azimuth(stage.redis())
    with front.connect() as client, front.connect() as other:
        own = client.cmd("CLIENT", "ID")
        client.pipeline(["MULTI"], ["GET", "a"], ["CLIENT", "SETNAME", "n"], ["CLIENT", "ID"])
        line = other.cmd("CLIENT", "LIST", "ID", own)
        assert b" multi=3 " in line, line


def resent_by(client):
    return int(re.search(rb"resent:(\d+)", client.cmd("INFO", "azimuth"))[1])


@only_azimuth
def large_replies_that_nobody_reads_cost_each_client_its_own(stage):
    """Many on one shared connection: others are answered, and Redis makes each a few times at most."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    count, size = 20, 8 << 20
    value = b"v" * size
    with front.connect() as other, redis.connect() as admin:
        other.cmd("SET", "large", value)
        slow = [front.connect() for _ in range(count)]
        try:
            for client in slow:
                client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
                client.send("GET", "large")
            assert other.cmd("GET", "nothing") is None
            assert other.cmd("SET", "k", "v") == "OK"
            peak = int(re.search(rb"used_memory_peak:(\d+)", admin.cmd("INFO", "memory"))[1])
            assert peak < 4 * count * size, f"Redis held {peak >> 20} MiB"
            assert resent_by(other) <= 2 * (count + 1), resent_by(other)
            for client in slow:
                assert client.read() == value
                assert client.cmd("PING") == "PONG"
        finally:
            for client in slow:
                client.close()


@test
def a_client_that_left_blocks_no_more(stage):
    """It is gone before it comes to block, or before azimuth looks: it must take nothing."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as other, redis.connect() as admin:
        before = len(other.cmd("CLIENT", "LIST").splitlines())
        for first in (["GET", "a"], ["SELECT", 0], ["MULTI"], ["SET", "a", "b"]):
            ending = [["EXEC"]] if first == ["MULTI"] else []
            for _ in range(5):
                with front.connect() as client:
                    client.send_raw(b"".join(encode(c) for c in [first, *ending, ["BLPOP", "q", 0]]))
            wait_until(
                lambda: len(other.cmd("CLIENT", "LIST").splitlines()) == before
                and b"blocked_clients:0\r" in admin.cmd("INFO", "clients"),
                what=f"nobody blocks behind {first}",
            )
        for _ in range(5):
            admin.cmd("PING")  # a turn of Redis's loop each: it has seen the ends of all
        admin.cmd("RPUSH", "q", "element")
        assert admin.cmd("LLEN", "q") == 1


@only_azimuth
def behind_a_session_that_could_not_be_made_nothing_runs(stage):
    """MULTI, SELECT and kin that azimuth itself refuses: their error, and then the end."""
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["cluster.hold_timeout_ms=500"])
    states = [
        ["MULTI"],
        ["WATCH", "k"],
        ["SELECT", "3"],
        ["SELECT", "90"],
        ["AUTH", "default", "x"],
        ["HELLO", "3"],
        ["HELLO", "2", "AUTH", "default", "x"],
        ["SUBSCRIBE", "c"],
        ["CLIENT", "REPLY", "OFF"],
        ["CLIENT", "TRACKING", "ON"],
        ["CLIENT", "SETNAME", "n"],
    ]
    clients = [front.connect() for _ in states]
    with front.connect() as plain, front.connect() as whole:
        for client in [*clients, plain, whole]:
            assert client.cmd("PING") == "PONG"
        redis.kill()
        for client, state in zip(clients, states):
            client.send(*state)
        plain.send("INCR", "n")
        whole.send_raw(b"".join(encode([word]) for word in ("MULTI", "EXEC")))
        for client, state in zip(clients, states):
            assert str(client.read()).startswith("CLUSTERDOWN"), state
        assert str(plain.read()).startswith("CLUSTERDOWN")
        assert [str(whole.read())[:11] for _ in range(2)] == ["CLUSTERDOWN"] * 2
        redis.restart()
        for client, state in zip(clients, states):
            try:
                client.send("INCR", "n")
            except OSError:
                pass  # closed already
            assert client.read_to_end(timeout=20) == b"", state
            client.close()
        # Nothing is wrong with those who asked for no state, or for a transaction as a whole.
        wait_reply(lambda: plain.cmd("PING"), "PONG", ["CLUSTERDOWN", "LOADING"])
        assert whole.cmd("GET", "n") is None


@only_azimuth
def half_of_a_large_request_did_not_run(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True)
    request = encode([b"SET", b"k", b"v" * 300_000])
    with front.connect() as client, redis.connect() as admin:
        client.send_raw(request[:200_000])
        wait_until(
            lambda: any(
                int(size) > 150_000 for size in re.findall(rb"qbuf=(\d+)", admin.cmd("CLIENT", "LIST"))
            ),
            what="it streams",
        )
        redis.kill()
        reply = client.read_to_end(timeout=20)
        assert reply.startswith(b"-CLUSTERDOWN"), reply


@only_azimuth
def an_error_of_protocol_keeps_silent_too(stage):
    """After CLIENT REPLY OFF. (redis-server says nothing either, and leaves the connection open.)"""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client:
        client.send("CLIENT", "REPLY", "OFF")
        client.send_raw(b"*x\r\n")
        assert client.read_to_end(timeout=20) == b""


@test
def an_inline_command_of_the_largest_size(stage):
    """Its end may come apart from it."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client, front.connect() as other:
        client.send_raw(b"x" * 65536)
        wait_until(
            lambda: re.search(rb"qbuf=65536", other.cmd("CLIENT", "LIST")), what="the line is there"
        )
        client.send_raw(b"\r\n")
        assert str(client.read()).startswith("ERR unknown command 'xxx")


@only_azimuth
def a_count_that_is_none(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client, redis.connect() as direct:
        for count in ("x", "-2", "99999999999999999999", "1x", ""):
            assert client.cmd("AZIMUTH", "SLOWLOG", "GET", count) == direct.cmd("SLOWLOG", "GET", count)
        assert isinstance(client.cmd("AZIMUTH", "SLOWLOG", "GET", "-1"), list)


@only_azimuth
def replies_of_a_quorum_pipeline_keep_their_order(stage):
    """Reads, scripts and unknown commands that go with the writes wait behind their held replies."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    others = (["EVAL_RO", "return 7", "0"], ["EVAL", "return 7", "0"], ["NOSUCH", "x"], ["GET", "k"], ["PUBLISH", "c", "x"],
              ["FCALL_RO", "none", "0"], ["OBJECT", "HELP"], ["PING"], ["INFO", "server"])
    with front.connect() as client:
        assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        for other in others:
            for _ in range(5):
                first, second, third = client.pipeline(["SET", "k", "v"], other, ["DEL", "k"])
                assert (first, third) == ("OK", 1), (other, first, second, third)
                assert second not in ("OK", 1), (other, second)


@test
def a_skipped_reply_is_that_of_one_large_request(stage):
    """CLIENT REPLY SKIP in front of a request that streams says nothing of the next."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        for size in (10, 200_000):
            client.send("CLIENT", "REPLY", "SKIP")
            client.send("SET", "k", b"v" * size)
            assert client.cmd("STRLEN", "k") == size


@only_azimuth
def a_known_script_is_refused_like_the_rest_while_redis_is_away(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["cluster.hold_timeout_ms=300"])
    with front.connect() as client:
        sha = client.cmd("SCRIPT", "LOAD", "return 5")
        assert client.cmd("EVALSHA", sha, "0") == 5
        redis.kill()
        wait_until(lambda: str(client.cmd("SET", "k", "v")).startswith("CLUSTERDOWN"), what="it fails fast")
        for _ in range(3):
            for words in (["EVALSHA", sha, "0"], ["EVAL", "return 5", "0"]):
                assert str(client.cmd(*words)).startswith("CLUSTERDOWN"), words
        redis.restart()
        wait_reply(lambda: client.cmd("EVALSHA", sha, "0"), 5, ["CLUSTERDOWN", "LOADING"])


@only_azimuth
def a_redis_that_comes_back_is_sent_nothing_that_is_old(stage):
    """Who has closed while it was away may have gone on elsewhere. One that only finished sending looks the same."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    with front.connect() as waiter, front.connect() as half:
        assert waiter.cmd("SET", "k", "1") == half.cmd("SET", "k", "1") == "OK"
        redis.kill()
        waiter.send("SET", "waited", "v")
        with front.connect() as gone:
            gone.send("SET", "gone", "v")
        seen()  # so it is cut no later than `half`
        half.send_raw(b"".join(encode(words) for words in (["SET", "half", "v"], ["GET", "k"], ["SET", "half", "w"])))
        half.sock.shutdown(socket.SHUT_WR)
        assert half.read_to_end() == b""
        redis.restart()
        assert waiter.read() == "OK"
        assert waiter.pipeline(["GET", "waited"], ["EXISTS", "gone", "half"]) == [b"v", 0]


@only_azimuth
def an_error_of_azimuths_own_is_counted_once(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["cluster.hold_timeout_ms=300"], admin=True)

    def errors():
        found = re.findall(r'^azimuth_errors_total\{kind="(\w+)"\} (\d+)$', get_page(front.admin_port, "/metrics")[1], re.M)
        return {kind: int(count) for kind, count in found if count != "0"}

    with front.connect() as client:
        assert str(client.cmd("INCR", "k", "k")).startswith("ERR") and errors() == {"redis": 1}, errors()
        redis.kill()
        for count, words in enumerate((["SET", "k", "v"], ["SCRIPT", "LOAD", "return 5"]), start=1):
            assert str(client.cmd(*words)).startswith("CLUSTERDOWN")
            assert errors() == {"redis": 1, "clusterdown": count}, errors()


@only_azimuth
def a_script_is_loaded_for_what_is_sent_again_too(stage):
    """EVALSHA_RO was on its way when Redis died: the next Redis has never seen its script."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    with front.connect() as client:
        sha = client.cmd("SCRIPT", "LOAD", "return 5")
        assert client.cmd("EVALSHA_RO", sha, "0") == 5
        redis.freeze()
        client.send("EVALSHA_RO", sha, "0")
        client.send("EVALSHA_RO", sha, "0")
        seen()
        redis.process.kill()  # at once: harness's kill lets it run on before
        redis.process.wait(20)
        redis.restart()
        assert client.read() == 5
        assert client.read() == 5


@only_azimuth
def what_has_come_is_answered_though_azimuth_stops(stage):
    """Requests that wait for their turn, behind one of another kind, were read and are answered."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    with front.connect() as client, front.connect() as half:
        assert client.cmd("PING") == half.cmd("PING") == "PONG"
        redis.freeze()
        client.send_raw(b"".join(encode(words) for words in ([b"GET", b"a"], [b"CLIENT", b"ID"], [b"SET", b"b", b"1"],
                                                            [b"SELECT", b"3"], [b"GET", b"a"])))
        half.send_raw(encode([b"GET", b"a"]) + b"*2\r\n$3\r\nGET\r\n$1")
        seen()
        front.process.send_signal(signal.SIGTERM)
        wait_until(lambda: not front_takes_clients(front), what="it stops")
        redis.thaw()
        replies = client.read_n(5)
        assert replies[0] is None and isinstance(replies[1], int), replies
        assert replies[2:] == ["OK", "OK", None], replies
        assert client.read_to_end(timeout=20) == b""
        assert half.read_to_end(timeout=20) == b"$-1\r\n"
    assert front.process.wait(20) == 0


def front_takes_clients(front):
    try:
        socket.create_connection(front.address, 1).close()
    except ConnectionRefusedError:
        return False
    except ConnectionResetError:
        pass  # at that very moment
    return True


@only_azimuth
def a_worker_that_has_ended_is_not_waited_for(stage):
    """SIGTERM while a command asks all workers, one of which has no client and is gone."""
    redis = stage.redis()
    front = stage.azimuth(redis, settings=["limits.drain_timeout_ms=600000"], workers=2)
    seen = bystander(front)
    clients = [front.connect() for _ in range(4)]
    try:
        for client in clients:
            assert client.cmd("PING") == "PONG"
        redis.freeze()
        clients[0].send("CLIENT", "LIST")
        clients[0].sock.setblocking(True)
        seen()
        for client in clients[1:]:
            client.close()
        front.process.send_signal(signal.SIGTERM)
        wait_until(lambda: not front_takes_clients(front), what="it stops")
        deadline = time.monotonic() + 0.3
        wait_until(lambda: time.monotonic() > deadline, what="the other worker had its time to end")
        redis.thaw()
        assert b"cmd=client|list" in clients[0].read()
        assert clients[0].read_to_end(timeout=20) == b""
        assert front.process.wait(20) == 0
    finally:
        for client in clients:
            client.close()


@only_azimuth
def a_quorum_client_may_have_large_replies(stage):
    """They are held like the others, and cost nobody the connection."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    value = b"v" * (5 << 20)
    with front.connect() as client, front.connect() as other, redis.connect() as admin:
        for each in (client, other):
            assert each.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        for _ in range(3):
            admin.cmd("SET", "large", value)
            client.send("GETDEL", "large")
            assert isinstance(other.cmd("INCR", "n"), int)
            assert client.read() == value
        script = "return string.rep('x', 1024)"
        replies = client.pipeline(*(["EVAL", script, "0"] for _ in range(6000)))
        assert set(replies) == {b"x" * 1024}


def buffer_in_front_of_a_write(front, redis, reader, value):
    """Another client's write cannot leave the shared connection, so the reader's whole reply is buffered."""
    with front.connect() as writer, front.connect() as third, redis.connect() as admin:
        assert admin.cmd("MSET", "large", value, "n", 0) == "OK"
        assert [each.cmd("INCR", "n") for each in (reader, writer)] == [1, 2]
        admin.cmd("CLIENT", "PAUSE", 600000, "WRITE")
        for client, command in ((reader, ["GETDEL", "large"]), (writer, ["INCR", "n"])):
            client.send(*command)
            third.cmd("GET", "n")  # the worker has passed that command on
        admin.cmd("CLIENT", "UNPAUSE")
        assert writer.read() == 3


@only_azimuth
@needs(redis=(6, 2))
def a_late_reader_in_front_of_a_write_is_served_while_there_is_room(stage):
    redis = stage.redis()
    limits = ["limits.client_output_bytes_max=4MiB", "limits.pipeline_bytes_max=64MiB"]
    front = stage.azimuth(redis, settings=limits, workers=1)
    value = b"v" * (24 << 20)
    with front.connect() as late:
        buffer_in_front_of_a_write(front, redis, late, value)
        assert late.read() == value


@only_azimuth
@needs(redis=(6, 2))
def a_client_that_never_reads_gives_its_room_to_a_late_reader(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, settings=["limits.buffered_bytes_max=64MiB"], workers=1)
    with front.connect() as deaf, front.connect() as late, front.connect() as idle:
        buffer_in_front_of_a_write(front, redis, deaf, b"v" * (44 << 20))
        assert idle.silent(5)  # kDeafMsMax
        value = b"v" * (24 << 20)
        buffer_in_front_of_a_write(front, redis, late, value)
        assert late.read() == value
        wait_until(lambda: b"event=client_cut" in front.log(), what="the deaf client is disconnected")


@only_azimuth
def large_reads_behind_a_quorum_write_are_delivered(stage):
    """They are withheld with it, and together exceed limits.client_output_bytes_max."""
    with stage.azimuth(stage.redis()).connect() as client:
        value = b"v" * (1 << 20)
        assert client.cmd("SET", "large", value) == client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        assert client.pipeline(["INCR", "n"], *[["GET", "large"]] * 90) == [1] + [value] * 90


@only_azimuth
def a_redirect_to_a_client_without_a_connection_of_its_own(stage):
    """Its connection is made then, and has to stand before Redis can be told of it."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    with front.connect() as target, front.connect() as client, redis.connect() as admin:
        target.cmd("HELLO", "3")
        number = target.cmd("CLIENT", "ID")
        assert client.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", number) == "OK"
        client.cmd("GET", "k")
        admin.cmd("SET", "k", "v")
        assert target.push() == [b"invalidate", [b"k"]]
        assert client.cmd("CLIENT", "GETREDIR") == number
        assert str(client.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", 999999)).startswith("ERR The client ID")
    with front.connect() as target, front.connect() as client:
        number = target.cmd("CLIENT", "ID")
        redis.freeze()  # the client has the connection that stands ready, and its target waits for the next
        client.send("CLIENT", "TRACKING", "ON", "REDIRECT", number)
        seen()
        redis.thaw()
        assert client.read() == "OK"


@only_azimuth
def a_half_closed_client_gets_the_answer_it_waits_for(stage):
    """On a connection of its own, too: that it waits there does not mean that it blocks."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    for words in (["SELECT", "0"], ["AUTH", "default", "x"], ["HELLO", "2"], ["CLIENT", "ID"]):
        with front.connect() as client:
            assert client.cmd("WATCH", "k") == "OK"
            redis.freeze()
            client.send(*words)
            client.sock.shutdown(socket.SHUT_WR)
            seen()
            redis.thaw()
            assert client.read_to_end(timeout=20) != b"", words


@only_azimuth
def a_read_is_not_shown_its_own_future(stage):
    """In front of a write of the same client that may have run, it is not sent again."""
    redis = stage.redis("--appendonly", "yes", "--appendfsync", "always")
    front = stage.azimuth(redis, errors=True)
    seen = bystander(front)
    with front.connect() as client, front.connect() as reader:
        client.pipeline(["GET", "k"], ["SET", "k", "0"])  # it is known to mix them from now on
        redis.freeze()
        client.send_raw(encode([b"GET", b"k"]) + encode([b"SET", b"k", b"1"]) + encode([b"GET", b"k"]))
        reader.send("GET", "k")
        seen()
        redis.process.kill()  # at once: harness's kill lets it run on before
        redis.process.wait(20)
        redis.restart()
        first, second, third = client.read_n(3)
        assert str(first).startswith("UNCERTAIN"), first
        assert str(second).startswith("UNCERTAIN"), second
        # (A redis-server that is back and still loads its file says so.)
        for read in (third, reader.read()):
            assert read in (b"0", b"1") or str(read).startswith("LOADING"), read


@only_azimuth
def a_monitor_sends_behind_azimuths_own_request(stage):
    """What passes unread is nobody's request, nor part of the one in front. And a Redis that stands still takes no more
    memory for it than a queue holds (I8)."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    with front.connect() as other:
        with front.connect() as client:
            assert client.cmd("CLIENT", "SETNAME", "x") == "OK"  # which its connection is told first
            redis.freeze()
            client.send_raw(encode(["MONITOR"]) + encode(["ECHO", "e" * 400_000]))
            seen(20)
            redis.thaw()
            assert client.read() == "OK"
            assert other.cmd("SET", "k", "v") == "OK"
            redis.freeze()
            client.sock.setblocking(False)
            pings, sent, full = encode(["PING"]) * 100_000, 0, 0
            while full < 2 and sent < 64 * len(pings):
                try:
                    sent += client.sock.send(pings[sent % len(pings):])
                    full = 0
                except BlockingIOError:
                    full += 1
                    seen(20)
            redis.thaw()
            assert sent < 32 * len(pings), "azimuth takes it all"
        assert other.cmd("GET", "k") == b"v"


@test
def an_error_about_a_redirect_takes_its_turn(stage):
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.send_raw(b"".join(encode(each) for each in (
            ["WATCH", "k"], ["GET", "k"], ["CLIENT", "TRACKING", "ON", "REDIRECT", "999999"], ["ECHO", "e"])))
        replies = client.read_n(4)
        assert replies[:2] == ["OK", None] and replies[3] == b"e", replies
        assert str(replies[2]).startswith("ERR The client ID"), replies


@test
def a_name_with_a_nul_changes_nothing_for_others(stage):
    """Redis compares names up to there, and takes one in sixteen of these for CLIENT REPLY."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as hostile, front.connect() as other:
        for number in range(200):
            hostile.send("CLIENT", b"REPLY\0%d" % number, "OFF")
            assert other.cmd("ECHO", number) == b"%d" % number
        for number in range(600):
            hostile.send(b"SELECT\0%d" % number, "3")
        assert other.cmd("SET", "where", "0") == "OK"
        with redis.connect() as admin:
            assert admin.cmd("GET", "where") == b"0"


@only_azimuth
def what_waits_is_no_part_of_a_large_request(stage):
    """The reply that lets a client go on, and more of what it sends, come in one turn of the loop."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    large = encode(["SET", "big", b"v" * 300_000])
    with front.connect() as client, redis.connect() as admin:
        assert client.cmd("GET", "a") is None  # the client is admitted, and the connection to Redis stands
        for turn in range(5):
            redis.freeze()
            client.send_raw(encode(["GET", "a"]) + encode(["INCR", "n"]))
            seen()
            harness.freeze(front.process)
            redis.thaw()
            admin.cmd("PING")
            admin.cmd("PING")  # GET's reply is there first
            client.send_raw(large[:1000])
            front.process.send_signal(signal.SIGCONT)
            client.send_raw(large[1000:])
            assert client.read_n(3) == [None, turn + 1, "OK"]


@only_azimuth
def a_connection_made_again_is_on_its_clients_database_and_user(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True)
    seen = bystander(front)
    with redis.connect() as admin:
        admin.pipeline(["SET", "where", "0"], ["SELECT", 3], ["SET", "where", "3"],
                       ["ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all"])
        for words, asks, answer in ((["SELECT", 3], ["GET", "where"], b"3"),
                                    (["AUTH", "ann", "secret"], ["ACL", "WHOAMI"], b"ann")):
            with front.connect() as client, front.connect() as other:
                client.cmd("WATCH", "k")
                assert client.cmd(*words) == "OK"
                redis.freeze()
                admin.send("CLIENT", "KILL", "TYPE", "normal")  # Redis finds this first
                client.send_raw(encode(["UNWATCH"]) + encode(asks))
                seen()
                redis.thaw()
                assert client.read_n(2)[1] == answer, words
                admin.read()


@test
def a_long_info_stops_nobody(stage):
    """Redis 7.0 counts each kind of error, and a script may make up any number of them."""
    redis = stage.redis()
    front = front_of(stage, redis)
    script = ("local t = {} for i = 1, 100000 do t[i] = {err = string.format('E%06d', i) .. string.rep('x', 20) .. ' x'} "
              "end return t")
    with front.connect() as client, front.connect() as other, redis.connect() as admin:
        admin.cmd("EVAL", script, 0)
        client.send("INFO")
        assert other.cmd("GET", "k") is None
        if len(client.read()) > 4 << 20:  # (Later releases count up to 128.)
            assert client.cmd("PING") == "PONG"


@test
def a_silent_quit_leaves_nobody_behind(stage):
    front = front_of(stage, stage.redis())
    with front.connect() as other:
        count = lambda: len(other.cmd("CLIENT", "LIST").splitlines())  # noqa: E731
        before = count()
        for last in (["QUIT"], ["CLIENT", "KILL", "SKIPME", "no", "USER", "default", "ID", None]):
            for _ in range(5):
                with front.connect() as client:
                    words = [client.cmd("CLIENT", "ID") if each is None else each for each in last]
                    client.send("CLIENT", "REPLY", "OFF")
                    client.send(*words)
            wait_until(lambda: count() == before, what=f"they are gone after {last[0]}")


@only_azimuth
def what_needs_its_own_connection_is_queued_up_to_a_bound(stage):
    """I8, while Redis stands still."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    requests = encode(["WATCH", "k" * 100]) * 10_000
    with front.connect() as client, front.connect() as other:
        assert client.cmd("WATCH", "k") == "OK"
        redis.freeze()
        client.sock.setblocking(False)
        sent, full = 0, 0
        while full < 2 and sent < 64 * len(requests):
            try:
                sent += client.sock.send(requests[sent % len(requests):])
                full = 0
            except BlockingIOError:
                full += 1
                seen(20)
        redis.thaw()
        assert sent < 32 * len(requests), "azimuth takes it all"


@only_azimuth
def connections_to_redis_do_not_leak(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    for _ in range(50):
        with front.connect() as client:
            client.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", 999999)
            client.cmd("SELECT", 99)
    with redis.connect() as admin:
        wait_until(lambda: len(admin.cmd("CLIENT", "LIST").splitlines()) < 30, what="they are closed")


@test
def who_subscribes_to_nothing_any_more_is_like_the_others(stage):
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.send("UNSUBSCRIBE")
        assert client.read() == [b"unsubscribe", None, 0]
        client.pipeline(["DEL", "l"], ["RPUSH", "l", "message", "a", "b"])
        assert client.cmd("LRANGE", "l", 0, -1) == [b"message", b"a", b"b"]
        assert client.cmd("SELECT", 0) == "OK"
        assert client.cmd("CLIENT", "GETNAME") in (None, b"")


@only_azimuth
def an_error_of_a_script_answers_nobody_else(stage):
    """I7. Redis repeats the words of a script's first line, line breaks included, and Valkey those of FUNCTION LIST."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    for evil, mine in ((["FUNCTION", "LOAD", '#!lua "x\\r\\n+FORGED"\n'], ["INCR", "n"]),
                       (["EVAL", '#!lua "x\\r\\n+FORGED"\n', 0], ["EVAL", "return 1", 0]),
                       (["SCRIPT", "LOAD", '#!lua "x\\r\\n+FORGED"\n'], ["EVAL", "return 1", 0]),
                       (["FUNCTION", "LIST", "x\r\n+FORGED"], ["EXISTS", "n"])):
        with front.connect() as hostile, front.connect() as other:
            assert hostile.cmd("PING") == other.cmd("PING") == "PONG"  # both are in
            redis.freeze()
            hostile.send(*evil)
            seen()
            other.send(*mine)
            seen()
            redis.thaw()
            reply = other.read()
            assert reply == 1, (evil, reply)
        with front.connect() as other:
            assert other.pipeline(["MULTI"], ["PING"], ["EXEC"]) == ["OK", "QUEUED", ["PONG"]], evil


@only_azimuth
def without_an_answer_there_is_no_permission(stage):
    """I9. Redis is busy, and the connection that was to ask whether the user may cannot be made."""
    redis = stage.redis("--busy-reply-threshold", "1")
    front = stage.azimuth(redis)
    with redis.connect() as admin, front.connect() as bob, front.connect() as stuck, front.connect() as other:
        admin.cmd("ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all", "-client|kill")
        assert bob.cmd("AUTH", "bob", "pw") == "OK" and bob.cmd("SELECT", 5) == "OK"
        stuck.send("EVAL", "while true do end", 0)
        wait_until(lambda: str(bob.cmd("GET", "k")).startswith("BUSY"), what="busy")
        bob.cmd("HELLO", 3)
        assert isinstance(bob.cmd("CLIENT", "KILL", "TYPE", "normal"), RespError)
        admin.cmd("SCRIPT", "KILL")
        wait_until(lambda: other.cmd("PING") == "PONG", what="the script's end")


@only_azimuth
def many_wrong_passwords_keep_nobody_out(stage):
    """Redis closes a connection that has not logged in and is owed more than 16 KiB."""
    redis = stage.redis("--requirepass", "secret")
    front = stage.azimuth(redis)
    with front.connect() as late, front.connect() as inside:
        wait_until(lambda: str(late.cmd("GET", "k")).startswith("NOAUTH"), what="a Redis with a password")
        assert inside.cmd("AUTH", "secret") == "OK"  # others are answered only by a recent word of Redis's
        crowd = [front.connect() for _ in range(400)]
        redis.freeze()
        for each in crowd:
            each.send("AUTH", "wrong")
        for _ in range(20):
            assert isinstance(inside.cmd("AZIMUTH", "HELP"), list)  # azimuth has read them by now
        redis.thaw()
        assert late.cmd("AUTH", "secret") == "OK"
        for each in crowd:
            assert str(each.read()).startswith("WRONGPASS")
            each.close()


@only_azimuth
def a_hidden_name_does_not_come_through_in_a_large_request(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as client, front.connect() as other, redis.connect() as admin:
        for number in range(1500):
            request = encode([b"REPLICAOF\0%d" % number, b"127.0.0.1\0" + b"x" * 70_000, "1"])
            client.send_raw(request[:1000])
            other.send("AZIMUTH", "HELP")
            other.read()  # it has been read
            client.send_raw(request[1000:])
            assert str(client.read()).startswith("ERR unknown command"), number
        assert admin.cmd("ROLE")[0] == b"master"


@only_azimuth
def an_option_with_a_nul_blocks_all_the_same(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as hostile, front.connect() as other, redis.connect() as admin:
        hostile.send("XREAD", b"BLOCK\0", 0, "STREAMS", "s", "$")
        wait_until(lambda: b"blocked_clients:1\r" in admin.cmd("INFO", "clients"), what="it blocks")
        assert other.cmd("GET", "k") is None


@test
def a_malformed_exec_ends_the_transaction(stage):
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as odd, front.connect() as other, redis.connect() as admin:
        assert odd.cmd("MULTI") == "OK"
        assert str(odd.cmd("EXEC", "x")).startswith("EXECABORT")
        assert odd.cmd("WATCH", "k") == "OK"
        assert str(odd.cmd("EXEC")).startswith("ERR EXEC without MULTI")
        admin.cmd("SET", "k", "v")
        assert other.pipeline(["MULTI"], ["SET", "a", "1"], ["EXEC"])[-1] == ["OK"]


@test
def a_reply_in_front_of_subscribe_is_no_message(stage):
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client:
        client.cmd("RPUSH", "l", "message", "a", "b")
        assert client.cmd("WATCH", "k") == "OK"
        client.send_raw(encode(["LRANGE", "l", 0, -1]) + encode(["SUBSCRIBE", "c"]) + encode(["UNSUBSCRIBE", "c"]) +
                        encode(["GET", "k"]) + encode(["SELECT", 0]))
        assert client.read_n(5) == [[b"message", b"a", b"b"], [b"subscribe", b"c", 1], [b"unsubscribe", b"c", 0], None, "OK"]


@test
def who_blocks_when_redis_restarts_loses_the_connection(stage):
    """Which job queues go on from; from an error celery, for one, does not."""
    redis = stage.redis()
    front = front_of(stage, redis)
    with front.connect() as client, redis.connect() as admin:
        client.send("BRPOP", "q", 0)
        wait_until(lambda: b"blocked_clients:1\r" in admin.cmd("INFO", "clients"), what="it blocks")
        redis.kill()
        assert client.read_to_end(timeout=20) == b""


@only_azimuth
def what_changes_nothing_takes_no_connection(stage):
    """Laravel's persistent connections log in and select again for each request; StackExchange.Redis selects inside MULTI."""
    redis = stage.redis("--requirepass", "secret")
    front = stage.azimuth(redis)
    with front.connect() as client:
        for _ in range(2):
            assert client.pipeline(["AUTH", "secret"], ["SELECT", 1]) == ["OK", "OK"]
        assert client.pipeline(["MULTI"], ["SELECT", 1], ["EXEC"]) == ["OK", "QUEUED", ["OK"]]
        wait_until(lambda: b"azimuth_dedicated_in_use:0\r" in client.cmd("INFO", "azimuth"), what="it shares")


@only_azimuth
def a_script_that_does_not_compile_answers_nobody_else(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    seen = bystander(front)
    for evil in (["FUNCTION", "LOAD", '#!lua name=x\n"a\r\n+FORGED"'],
                 ["FUNCTION", "LOAD", *["REPLACE"] * 14, '#!lua "x\\r\\n+FORGED"\n']):
        with front.connect() as hostile, front.connect() as other:
            assert hostile.cmd("PING") == other.cmd("PING") == "PONG"  # both are in
            redis.freeze()
            hostile.send(*evil)
            seen()
            other.send("INCR", "n")
            seen()
            redis.thaw()
            reply = other.read()
            assert isinstance(reply, int), (evil, reply)


if __name__ == "__main__":
    harness.run(__doc__)
