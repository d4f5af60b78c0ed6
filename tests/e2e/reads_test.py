"""Reads at the replica next door (I4): the three checks, tokens, levels, and replicas that lag, stop or restart."""
# load: 70 s, 40 % of a core
# checks: tsan --only never_go_back a_token_takes restarts_from_nothing
# checks: release --server valkey-9 --only i4_
# full: release --server redis-8.0 --only i4_
import contextlib
import os
import re
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import harness
from cluster import Cluster
from harness import only_azimuth, promptly, staged, wait_until
from reading import USUAL_USERS, lose_a_write, reads, reads_next_door, reads_the_past, replicas_of, route
from resp import encode

WAITS = "[reads]\nwait_ms = 1000\n"  # a read behind a write waits for the replica, instead of going to the primary


@only_azimuth
def i4_a_session_reads_its_own_writes_next_door(stage):
    with Cluster(stage, text=WAITS) as cluster:
        primary = cluster.wait_whole()
        for node in cluster.nodes:
            with node.client() as client:
                client.cmd("SET", "k", "0")
                if node is not primary:
                    reads_next_door(client)
                before = reads(node).get("read-local", 0)
                for i in range(500):
                    assert client.cmd("SET", "k", str(i)) == "OK"
                    assert client.cmd("GET", "k") == str(i).encode()
                if node is not primary:
                    assert reads(node).get("read-local", 0) > before


@only_azimuth
def writes_that_nobody_reads_do_not_each_wake_the_control_threads(stage):
    def wake_ups(node):
        with open(f"/proc/{node.process.pid}/status") as status:  # of the first thread
            return int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", status.read())[1])

    with Cluster(stage) as cluster, cluster.wait_whole().client() as client:
        begun, before = time.monotonic(), sum(map(wake_ups, cluster.nodes))
        for i in range(3000):
            assert client.cmd("SET", "k", str(i)) == "OK"
        woken = sum(map(wake_ups, cluster.nodes)) - before
        # Timers wake them too, and so do writes that are far apart. A slow run therefore allows more.
        allowed = 200 + 700 * len(cluster.nodes) * (time.monotonic() - begun)
        assert woken < allowed, (woken, allowed)


@only_azimuth
def a_replica_gets_writes_in_batches_unless_a_reader_needs_each_at_once(stage):
    """Judged by how often its Redis reads. Writes that come far apart form no batch, so a busy machine tries again."""
    cluster = Cluster(stage, sidecars=1, workers=3, unix=True, text=WAITS, redis=USUAL_USERS)
    with cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        node = replicas_of(cluster, primary)[0]
        writer, replica = stack.enter_context(node.client()), stack.enter_context(node.redis.connect())
        # The kernel spreads the readers over the workers. Every second one may not ask ROLE.
        readers = [stack.enter_context(node.client()) for _ in range(8)]
        for reader in readers[::2]:
            assert reader.cmd("AUTH", "app", "secret") == "OK"
        remote = stack.enter_context(cluster.nodes[-1].client())

        def socket_reads():
            return int(re.search(rb"total_reads_processed:(\d+)", replica.cmd("INFO", "stats"))[1])

        def reads_for_writes():
            before = socket_reads()
            last = [writer.cmd("INCR", "n") for _ in range(150)][-1]
            taken = socket_reads() - before
            wait_until(lambda: replica.cmd("GET", "n") == b"%d" % last, what="the last batch arrives")
            return taken

        def batches_after_local_reads():
            before = reads(node).get("read-local", 0)
            for reader in readers:
                last = [reader.cmd("INCR", "n") for _ in range(40)][-1]
                assert reader.cmd("GET", "n") == b"%d" % last
            remote.cmd("GET", "n")
            return reads_for_writes() < 75 and reads(node).get("read-local", 0) == before + len(readers)

        wait_until(batches_after_local_reads, what="batches beside rare readers")
        assert readers[1].cmd("AZIMUTH", "CONSISTENCY", "bounded-staleness", 50) == "OK"
        wait_until(lambda: readers[1].cmd("GET", "n") and reads_for_writes() > 110, what="single writes for a tight bound")


@only_azimuth
def i4_a_pipeline_of_write_and_read_returns_what_it_wrote(stage):
    with Cluster(stage) as cluster:
        cluster.wait_whole()
        for node in cluster.nodes:
            with node.client() as client:
                for i in range(200):
                    client.send("SET", "p", str(i))
                    client.send("GET", "p")
                    client.send("GET", "p")
                    assert [client.read() for _ in range(3)] == ["OK", str(i).encode(), str(i).encode()]


@only_azimuth
def nothing_of_ours_stands_inside_a_transaction(stage):
    with Cluster(stage) as cluster:
        cluster.wait_whole()
        for node in cluster.nodes:
            with node.client() as client:
                for _ in range(20):
                    for command in (["WATCH", "w"], ["SET", "a", "1"], ["SET", "b", "2"], ["GET", "a"], ["MULTI"],
                                    ["SET", "a", "3"], ["GET", "a"], ["EXEC"], ["GET", "a"]):
                        client.send(*command)
                    assert [client.read() for _ in range(9)] == [
                        "OK", "OK", "OK", b"1", "OK", "QUEUED", "QUEUED", ["OK", b"3"], b"3"]


@only_azimuth
def what_route_says_is_what_the_next_command_does(stage):
    with Cluster(stage, text="[reads]\nwait_ms = 0\n") as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as client:
            wait_until(lambda: route(client, "GET", "k") == (near.id, "read-local"), what="a route before any read")
            client.cmd("SET", "k", "v")
            reads_next_door(client)

            def agrees(*command):
                for _ in range(20):
                    node, reason = route(client, *command)
                    before = reads(near)
                    client.cmd(*command)
                    after = reads(near)
                    if route(client, *command) == (node, reason):
                        break  # else a moment's silence came between
                assert after.get(reason, 0) == before.get(reason, 0) + 1, (reason, before, after)
                return node, reason
            wait_until(lambda: agrees("GET", "k") == (near.id, "read-local"), what="local reads")
            assert route(client, "SET", "k", "v") == (primary.id, "primary-only")
            assert agrees("SCAN", "0") == (primary.id, "not-replica-safe")
            # A replica that applies nothing: the session's own write is not there.
            with near.redis.connect() as direct:
                assert direct.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
                client.cmd("SET", "k", "w")
                wait_until(lambda: agrees("GET", "k") == (primary.id, "behind-floor"), what="behind the floor")
                assert client.cmd("GET", "k") == b"w"
                assert direct.cmd("CLIENT", "UNPAUSE") == "OK"
            reads_next_door(client)
            assert client.cmd("MULTI") == "OK"
            assert route(client, "GET", "k") == (primary.id, "in-transaction")
            assert client.cmd("GET", "k") == "QUEUED"
            assert route(client, "GET", "k") == (primary.id, "in-transaction")
            assert client.cmd("EXEC") == [b"w"]
            assert client.cmd("WATCH", "k") == "OK"
            assert route(client, "GET", "k") == (primary.id, "in-transaction")
            assert client.cmd("UNWATCH") == "OK"
            assert client.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
            assert route(client, "GET", "k") == (primary.id, "primary-only")


@only_azimuth
def i4_who_does_not_read_at_a_replica_harms_nobody(stage):
    """Its connection there is its own from then on, until it has read: the others' reads go on, and so does it."""
    limit = 4 << 20
    with Cluster(stage, text=f"[limits]\nclient_output_bytes_max = {limit}\n", unix=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        value = b"v" * (3 << 20)
        with near.client() as other, near.redis.connect() as direct:
            other.cmd("SET", "small", "s")
            assert other.cmd("SET", "large", value) == "OK"
            reads_next_door(other, "small")
            before = len(direct.cmd("CLIENT", "LIST").splitlines())
            for _ in range(3):
                with near.client(timeout=60) as slow:
                    slow.cmd("GET", "small")
                    reads_next_door(slow, "small")
                    for _ in range(4):
                        slow.send("GET", "large")
                    held = wait_until(lambda: max(int(size) for size in re.findall(
                        rb"omem=(\d+)", other.cmd("CLIENT", "LIST"))) > limit / 4, what="its replies are held")
                    assert held
                    reads_next_door(other, "small")
                    for _ in range(3):
                        assert slow.read() == value
                    slow.send("GET", "small")
                    assert slow.read() == value and slow.read() == b"s"
                    assert slow.cmd("GET", "small") == b"s"

            def are_gone():
                assert other.cmd("GET", "small") == b"s"
                return len(direct.cmd("CLIENT", "LIST").splitlines()) <= before
            wait_until(are_gone, what="its connections are gone")


@only_azimuth
def i4_a_write_behind_an_unsubscribe_is_seen(stage):
    """In RESP2 it stands where its position cannot be asked for."""
    with Cluster(stage, regions=True) as cluster:
        near = replicas_of(cluster, cluster.wait_whole())[0]
        with near.client() as client, near.redis.connect() as direct:
            client.cmd("SET", "k", "old")
            reads_next_door(client)
            assert direct.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
            client.send_raw(encode(["SUBSCRIBE", "c"]) + encode(["UNSUBSCRIBE", "c"]) + encode(["SET", "k", "new"]))
            for _ in range(2):
                client.read()
            assert client.read() == "OK"
            for _ in range(20):
                assert client.cmd("GET", "k") == b"new"
            direct.cmd("CLIENT", "UNPAUSE")


@only_azimuth
def i4_a_token_takes_the_floor_to_another_node(stage):
    with Cluster(stage, regions=True) as cluster:
        primary = cluster.wait_whole()
        one, two = replicas_of(cluster, primary)
        with one.client() as writer, two.client() as reader:
            reader.cmd("SET", "t", "x")
            reads_next_door(reader, "t")
            for i in range(200):
                writer.cmd("SET", "t", str(i))
                token = writer.cmd("AZIMUTH", "TOKEN").decode()
                reader.send("AZIMUTH", "TOKEN", token)
                reader.send("GET", "t")
                assert reader.read() == "OK"
                assert reader.read() == str(i).encode()
            # A replica behind the token is not read.
            with two.redis.connect() as direct:
                direct.cmd("CLIENT", "PAUSE", "20000", "WRITE")
                writer.cmd("SET", "t", "new")
                token = writer.cmd("AZIMUTH", "TOKEN").decode()
                assert reader.cmd("AZIMUTH", "TOKEN", token) == "OK"
                assert reader.cmd("GET", "t") == b"new"
                direct.cmd("CLIENT", "UNPAUSE")
            altered = token[:10] + ("A" if token[10] != "A" else "B") + token[11:]
            for bad in (altered, token[:-3], "az9." + token[4:], "", "x" * 5000):
                reply = reader.cmd("AZIMUTH", "TOKEN", bad)
                assert str(reply).startswith("ERR azimuth: no token of this cluster"), reply
            assert str(reader.cmd("AZIMUTH", "TOKEN", "a", "b")).startswith("ERR ")
            assert reader.cmd("GET", "t") == b"new"


@only_azimuth
def a_token_of_another_cluster_is_refused(stage):
    with Cluster(stage, members=2, name="one") as one, Cluster(stage, members=2, name="two") as two:
        with one.wait_whole().client() as here, two.wait_whole().client() as there:
            token = here.cmd("AZIMUTH", "TOKEN").decode()
            assert here.cmd("AZIMUTH", "TOKEN", token) == "OK"
            assert "of another cluster" in there.cmd("AZIMUTH", "TOKEN", token)


@only_azimuth
def i4_a_replica_that_stops_is_read_no_more(stage):
    # All the while it counts as ready, and the other one is not asked, which might lack more.
    with Cluster(stage, text="redis_silence_ms = 60000\n") as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client(timeout=10) as client, primary.client() as writer:
            client.cmd("SET", "k", "0")
            reads_next_door(client)
            os.kill(near.redis.process.pid, signal.SIGSTOP)
            try:
                slowest = 0
                for i in range(200):
                    writer.cmd("SET", "k", str(i))
                    began = time.monotonic()
                    value = int(client.cmd("GET", "k"))
                    slowest = max(slowest, time.monotonic() - began)
                    assert value >= i - 1, (value, i)  # (what was read from it before it stopped)
                    time.sleep(0.005)
            finally:
                os.kill(near.redis.process.pid, signal.SIGCONT)
            print(f"the slowest read took {slowest * 1000:.0f} ms", flush=True)
            # It catches up before it is read again.
            for i in range(200, 700):
                writer.cmd("SET", "k", str(i))
                value = int(client.cmd("GET", "k"))
                assert value >= 199, (value, i)
            reads_next_door(client)


@only_azimuth
def i4_a_replica_that_restarts_from_nothing_shows_nothing_old(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client(timeout=10) as client:
            last = -1
            for i in range(5):
                client.cmd("SET", "k", str(i))
                reads_next_door(client)
                near.redis.kill()
                near.redis.restart()
                deadline = time.monotonic() + 20
                while time.monotonic() < deadline:
                    value = client.cmd("GET", "k")
                    assert isinstance(value, bytes) and int(value) >= last, (value, last)
                    last = int(value)
                    if route(client, "GET", "k")[1] == "read-local":
                        break
                assert last == i


@only_azimuth
def i4_reads_never_go_back_while_primaries_change(stage):
    with Cluster(stage) as cluster, ThreadPoolExecutor() as threads:
        primary = cluster.wait_whole()
        stop = threading.Event()

        def watch(node):
            last = -1
            with node.client(timeout=20) as client:
                while not stop.is_set():
                    value = int(client.cmd("GET", "n") or -1)
                    assert value >= last, (node.id, last, value)
                    last = value
        cluster.write(primary, "n", "0")
        watchers = [threads.submit(watch, node) for node in cluster.nodes]
        try:
            with cluster.nodes[0].client(timeout=20) as writer:
                number = 0
                for _ in range(4):
                    deadline, enough = time.monotonic() + 0.5, number + 30
                    while time.monotonic() < deadline or number < enough:
                        number += 1
                        assert writer.cmd("SET", "n", str(number)) == "OK"
                    cluster.switch_over(cluster.nodes[0])
        finally:
            stop.set()
        for each in watchers:
            each.result()


@only_azimuth
def bounded_staleness_shows_nothing_older(stage):
    with Cluster(stage, text="[reads]\nwait_ms = 0\n") as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as client, primary.client() as writer:
            assert client.cmd("AZIMUTH", "CONSISTENCY", "bounded-staleness", "300") == "OK"
            writer.cmd("SET", "k", "0")
            cluster.wait_same_data()
            reads_next_door(client)
            with near.redis.connect() as direct:
                direct.cmd("CLIENT", "PAUSE", "20000", "WRITE")
                when = []
                for i in range(1, 150):
                    writer.cmd("SET", "k", str(i))
                    when.append(time.monotonic())
                    asked = time.monotonic()
                    value = int(client.cmd("GET", "k"))
                    if value < i:  # version value + 1 was acknowledged at when[value]
                        assert when[value] >= asked - 0.3, (value, i, asked - when[value])
                    time.sleep(0.005)
                staged(reads(near).get("stale-bound", 0) > 0, "the bound has kept no read from the replica")
                direct.cmd("CLIENT", "UNPAUSE")
            reads_next_door(client)
            for bad in (["nonsense"], ["bounded-staleness"], ["bounded-staleness", "-1"], ["causal", "5"],
                        ["bounded-staleness", "many"], ["bounded-staleness", "5", "apples"]):
                assert str(client.cmd("AZIMUTH", "CONSISTENCY", *bad)).startswith("ERR azimuth: "), bad
            assert client.cmd("AZIMUTH", "CONSISTENCY") == b"bounded-staleness 300"
            assert client.cmd("AZIMUTH", "Consistency", "CAUSAL") == "OK"
            assert client.cmd("AZIMUTH", "CONSISTENCY") == b"causal"
            assert client.cmd("AZIMUTH", "CONSISTENCY", "bounded-staleness", "5", "WRITES") == "OK"
            assert client.cmd("RESET") == "RESET"
            assert client.cmd("AZIMUTH", "CONSISTENCY") == b"causal"


@only_azimuth
def a_script_that_keeps_a_replica_busy_is_ended_by_its_node(stage):
    """Somebody has sent it there directly: nothing that it could read is worth the others' reads."""
    with Cluster(stage) as cluster:
        near = replicas_of(cluster, cluster.wait_whole())[0]
        with near.client(timeout=30) as client, near.redis.connect(timeout=30) as direct:
            assert direct.cmd("CONFIG", "SET", "busy-reply-threshold", "200") == "OK"
            client.cmd("SET", "k", "v")
            reads_next_door(client)
            direct.send("EVAL_RO", "while true do end", "0")
            for _ in range(20):
                assert client.cmd("GET", "k") == b"v"
            assert "Script killed" in str(direct.read())
            reads_next_door(client)


@only_azimuth
def a_script_that_does_not_end_does_not_go_from_primary_to_primary(stage):
    """It costs the primary that runs it, and is not sent to the next one."""
    with Cluster(stage, text="redis_silence_ms = 1000\n") as cluster:  # the test waits for it
        primary = cluster.wait_whole()
        for node in cluster.nodes:
            with node.redis.connect() as direct:
                assert direct.cmd("CONFIG", "SET", "busy-reply-threshold", "3000") == "OK"
        with replicas_of(cluster, primary)[0].client(timeout=60) as client:
            client.cmd("SET", "k", "v")
            reads_next_door(client)
            client.send("EVAL_RO", "while true do end", "0")
            assert client.read_to_end() == b""
        successor = cluster.wait_primary(but=primary, seconds=60)
        assert cluster.wait_whole(90) is successor, "it went on to the next one"


@only_azimuth
def the_latency_of_a_write_includes_the_wait_for_redis(stage):
    # By the server's CPU time: from Redis 7.2 on, TIME stands still during a script.
    takes_3_ms = """local function us()
            local sys, user = redis.call('INFO', 'cpu'):match('used_cpu_sys:(%S+)%s+used_cpu_user:(%S+)')
            return (sys + user) * 1e6
        end
        local ends = us() + 3000 while us() < ends do end"""  # replicates nothing, so only the reply wakes the node
    with Cluster(stage, members=2) as cluster:
        node = cluster.wait_whole()
        with node.client() as client:
            for _ in range(40):
                assert client.cmd("EVAL", takes_3_ms, 0) is None and client.cmd("PING") == "PONG"
        assert node.status()["counters"]["latency_us"]["writes"]["p50"] >= 2048


@only_azimuth
def a_listener_may_bound_staleness(stage):
    with Cluster(stage, members=2, listen='consistency = "bounded-staleness"\nstaleness_ms = 250') as cluster:
        node = replicas_of(cluster, cluster.wait_whole())[0]
        with node.client() as client:
            assert client.cmd("AZIMUTH", "CONSISTENCY") == b"bounded-staleness 250"
            assert client.cmd("SET", "k", "v") == "OK"
            reads_next_door(client)


@only_azimuth
def a_strong_session_s_replies_are_in_order_and_wait_for_the_voters(stage):
    with Cluster(stage, text="hold_timeout_ms = 4000\n") as cluster:  # over before a frozen Redis counts as dead
        primary = cluster.wait_whole()
        others = replicas_of(cluster, primary)
        for node in cluster.nodes:
            with node.client(timeout=20) as client:
                assert client.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
                for i in range(30):
                    client.send("SET", "s", str(i))
                    client.send("EVAL_RO", "return 1", "0")
                    client.send("GET", "s")
                    client.send("EVAL", "return redis.call('GET', 's')", "0")
                    client.send("GET", "s")
                    value = str(i).encode()
                    assert [client.read() for _ in range(5)] == ["OK", 1, value, value, value]
                assert route(client, "GET", "s") == (primary.id, "primary-only")
        for node in others:
            os.kill(node.redis.process.pid, signal.SIGSTOP)
        try:
            with primary.client(timeout=20) as client:
                assert client.cmd("SET", "s", "alone") == "OK"  # async: this primary alone has it
                assert client.cmd("GET", "s") == b"alone"
                assert client.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"
                assert str(client.cmd("GET", "s")).startswith("CLUSTERDOWN "), "shown too early"
        finally:
            for node in others:
                os.kill(node.redis.process.pid, signal.SIGCONT)


@only_azimuth
def eventual_reads_what_is_there(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as client, near.redis.connect() as direct:
            client.cmd("SET", "k", "old")
            reads_next_door(client)
            assert client.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
            direct.cmd("CLIENT", "PAUSE", "20000", "WRITE")
            client.cmd("SET", "k", "new")
            reads_the_past(client)
            direct.cmd("CLIENT", "UNPAUSE")


@only_azimuth
def i4_a_sidecar_reads_at_a_replica_of_its_region(stage):
    with Cluster(stage, sidecars=1, text=WAITS) as cluster:
        primary = cluster.wait_whole()
        sidecar = cluster.nodes[-1]
        with sidecar.client(timeout=10) as client:
            client.cmd("SET", "k", "0")

            def in_region():
                client.cmd("GET", "k")
                node, reason = route(client, "GET", "k")
                return node if reason == "read-region" else None
            node = wait_until(in_region, what="reads in the region")
            assert node != primary.id
            for i in range(300):
                assert client.cmd("SET", "k", str(i)) == "OK"
                assert client.cmd("GET", "k") == str(i).encode()
            served = reads(sidecar)
            promptly(served.get("read-region", 0) > 50, f"reads in the region: {served}")
            # It stops: the reads go on elsewhere, and come back to one that answers.
            replica = cluster.by_id(node)
            os.kill(replica.redis.process.pid, signal.SIGSTOP)
            try:
                for i in range(300, 400):
                    client.cmd("SET", "k", str(i))
                    assert client.cmd("GET", "k") == str(i).encode()
                    time.sleep(0.003)
            finally:
                os.kill(replica.redis.process.pid, signal.SIGCONT)


@only_azimuth
def i4_where_the_one_next_door_does_not_follow_another_is_read(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near, other = replicas_of(cluster, primary)
        with near.client(timeout=10) as client:
            client.cmd("SET", "k", "0")
            reads_next_door(client)
            near.redis.kill()
            last = 0

            def in_region():
                nonlocal last
                last += 1
                assert client.cmd("SET", "k", str(last)) == "OK"
                assert client.cmd("GET", "k") == str(last).encode()
                return route(client, "GET", "k") == (other.id, "read-region")
            wait_until(in_region, what="reads at the other replica")
            near.redis.restart()

            def local_again():
                assert client.cmd("GET", "k") == str(last).encode()
                return route(client, "GET", "k") == (near.id, "read-local")
            wait_until(local_again, what="local reads again")


# The tests with `errors` are about which command gets -TRYAGAIN. loss_test.py has the default, a disconnect.

@only_azimuth
def i4_a_lost_write_is_told_by_exec_and_the_transaction_does_not_run(stage):
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        others = replicas_of(cluster, primary)
        with others[0].client(timeout=20) as client:
            lose_a_write(cluster, client, primary)
            for command in (["MULTI"], ["GET", "k"], ["SET", "k", "later"], ["EXEC"], ["GET", "k"]):
                client.send(*command)
            replies = [client.read() for _ in range(5)]
            assert replies[:3] == ["OK", "QUEUED", "QUEUED"], replies
            assert str(replies[3]).startswith("TRYAGAIN azimuth: ") and replies[4] == b"kept", replies


@only_azimuth
def i4_a_transaction_that_waits_for_a_primary_is_told_of_the_loss(stage):
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        with replicas_of(cluster, primary)[0].client(timeout=90) as client:
            commands = [["MULTI"], ["SET", "k", "later"], ["EXEC"], ["GET", "k"]]
            lose_a_write(cluster, client, primary, meanwhile=lambda: client.send_raw(b"".join(map(encode, commands))))
            replies = [client.read() for _ in commands]
            assert str(replies[2]).startswith("TRYAGAIN azimuth: ") and replies[3] == b"kept", replies


@only_azimuth
def i4_a_large_write_is_told_of_the_loss_and_does_not_run(stage):
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        node = replicas_of(cluster, primary)[0]
        with node.client(timeout=60) as client, node.client(timeout=60) as huge:
            lose_a_write(cluster, client, primary, repeated_by=[huge])
            assert str(client.cmd("SET", "k", "x" * 200_000)).startswith("TRYAGAIN azimuth: ")
            huge.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$40000000\r\nxxxx")
            assert str(huge.read()).startswith("TRYAGAIN azimuth: ")
            assert client.cmd("GET", "k") == b"kept"


@only_azimuth
def i4_a_lost_write_is_told_once(stage):
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        others = replicas_of(cluster, primary)
        with others[0].client(timeout=20) as client:
            lose_a_write(cluster, client, primary)
            first = client.cmd("GET", "k")
            assert str(first).startswith("TRYAGAIN azimuth: "), first
            assert client.cmd("GET", "k") == b"kept"
            assert any(node.events("floor_lost") for node in others)


@only_azimuth
def i4_what_was_shown_and_never_placed_counts_as_lost(stage):
    """The primary dies between an answer and the word on how far it was."""
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client(timeout=20) as client:
            # More than Redis reads at once, so that it answers the first before it comes to the last.
            client.send_raw(encode(["EVAL", "return 1", 0]) + encode(["EVAL", "return 2", 0, "x" * 40000]) +
                            encode(["EVAL", "while true do end", 0]))
            assert client.read() == 1
            primary.redis.kill()
            cluster.wait_primary(but=primary)
            assert str([client.read() for _ in range(2)][1]).startswith("UNCERTAIN ")
            assert str(client.cmd("GET", "k")).startswith("TRYAGAIN azimuth: ")
            lost = near.events("floor_lost")
            assert len(lost) == 1 and " offset=unknown " in lost[0], lost


@only_azimuth
def i4_what_waits_for_a_primary_is_told_of_the_loss(stage):
    """It came before anybody knew what the next primary has."""
    with Cluster(stage, errors=True) as cluster:
        primary = cluster.wait_whole()
        others = replicas_of(cluster, primary)
        with others[0].client(timeout=60) as client:
            commands = [["SET", "seen", "later"], ["GET", "seen"], ["GET", "k"]]
            lose_a_write(cluster, client, primary,
                         meanwhile=lambda: [client.send(*command) for command in commands])
            replies = [client.read() for _ in commands]
            assert str(replies[0]).startswith("TRYAGAIN azimuth: "), replies
            assert replies[1:] == [None, b"kept"], replies


@only_azimuth
def i4_a_token_is_not_made_of_what_is_left(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        others = replicas_of(cluster, primary)
        with others[0].client(timeout=20) as client, others[1].client() as elsewhere:
            lose_a_write(cluster, client, primary)
            first = client.cmd("AZIMUTH", "TOKEN")
            assert str(first).startswith("TRYAGAIN azimuth: "), first
            assert elsewhere.cmd("AZIMUTH", "TOKEN", client.cmd("AZIMUTH", "TOKEN")) == "OK"
            assert elsewhere.cmd("GET", "k") == b"kept"


if __name__ == "__main__":
    harness.run(__doc__)
