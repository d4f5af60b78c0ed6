"""What has state on a connection, and load, across planned moves of the primary (I3, I6, I7).

A switchover and a SIGTERM of the primary's azimuth show no client an error and lose nothing.
Subscriptions, open transactions, watched keys and blocked clients cross it truthfully.
"""
# load: 40 s, 45 % of a core
# run: --rounds 2
# checks: dev --rounds 2
# full: dev
# checks: tsan --rounds 2 --only switchovers_under_load a_rolling_restart subscriptions_cross transactions_under_load
# full: release --rounds 20
import itertools
import signal
import threading
import time

from writers import Writers

import harness
from budget import SMALL_SHARE, SMALL_TABLE
from cluster import Cluster
from harness import held, only_azimuth, promptly, wait_until
from load import DISCONNECTED, Loops, Repeater, reply_or_disconnect
from resp import Closed, RespError, encode


def rounds_option(parser):
    parser.add_argument("--rounds", type=int, default=4)


def move(cluster, primary):
    """A planned move to somebody else; the new primary."""
    cluster.switch_over(primary)
    successor = cluster.wait_whole()
    assert successor is not primary
    return successor


def assert_no_error(writers):
    """Nor a disconnect, nor an uncertain write."""
    assert not writers.errors(), writers.summary()


class Moved:
    """A group in which the primary is about to move; a client of each node for each thing."""

    def __init__(self, stage, **options):
        self.cluster = Cluster(stage, **options)

    def __enter__(self):
        self.cluster.__enter__()
        self.primary = self.cluster.wait_whole()
        self.clients = []
        return self

    def __exit__(self, *_):
        for client in self.clients:
            client.close()
        self.cluster.__exit__(*_)

    def at_each(self, **options):
        """One client at each node, the primary's first."""
        nodes = sorted(self.cluster.nodes, key=lambda node: node is not self.primary)
        made = [node.client(**options) for node in nodes]
        self.clients += made
        return made

    def hearing_errors(self):
        """The same, of clients that have asked for errors instead of a disconnect."""
        clients = self.at_each()
        for client in clients:
            assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        return clients

    def one(self, **options):
        return self.at_each(**options)[0]

    def move(self):
        self.primary = move(self.cluster, self.primary)

    def kill(self):
        """The primary's Redis dies; somebody else leads."""
        old = self.primary
        old.redis.kill()
        self.primary = self.cluster.wait_primary(but=old)
        self.cluster.write(self.primary, "written-at", self.primary.id)

    def blocked(self):
        """How many clients the primary's Redis says are blocked."""
        return int(self.primary.redis_info("blocked_clients"))


# --- load ----------------------------------------------------------------------------------------

@only_azimuth
def switchovers_under_load_show_no_error(stage):
    with Cluster(stage, workers=2) as cluster:
        primary = cluster.wait_whole()
        full = cluster.full_syncs()
        with Writers(stage, cluster.nodes, 6) as writers:
            for _ in range(stage.options.rounds):
                writers.progress(30)
                primary = move(cluster, primary)
            writers.progress(30)
            writers.stop()
            assert_no_error(writers)
            cluster.wait_same_data()
            assert writers.audit(primary.redis) == 0
            print(f"       {writers.summary()}", flush=True)
        cluster.assert_no_full_sync(full)


def warnings(cluster):
    return [line for node in cluster.nodes for line in node.events("upstream_lost") if "level=warn" in line]


@only_azimuth
def a_planned_move_is_no_news_for_each_connection(stage):
    """Nothing went wrong: no warning, at the start neither, and few lines whatever the number of connections."""
    with Moved(stage) as stand:
        clients = [client for _ in range(10) for client in stand.at_each()]
        for client in clients:
            assert client.cmd("WATCH", "k") == "OK"  # one that has a connection of its own
        before = [len(node.events("upstream_lost")) for node in stand.cluster.nodes]
        stand.move()
        for client in clients:
            assert client.cmd("SET", "k", "v") == "OK"
        assert not warnings(stand.cluster), warnings(stand.cluster)
        for node, count in zip(stand.cluster.nodes, before):
            assert count <= 2, node.events("upstream_lost")
            # One for each worker and reason, and not for each of ten connections.
            assert len(node.events("upstream_lost")) - count <= 6, node.events("upstream_lost")


@only_azimuth
def a_quorum_pipeline_crosses_a_move_in_the_middle(stage):
    """Its replicas are slow: what waits behind a transaction is kept here, and not left to a Redis that is fenced by then."""
    with Moved(stage) as stand:
        primary = stand.primary
        others = [node for node in stand.cluster.nodes if node is not primary]
        clients = stand.at_each(timeout=40)
        for client in clients:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        for node in others:
            node.redis.freeze()
        switched = threading.Thread(target=stand.move)
        try:
            for number, client in enumerate(clients):
                client.send_raw(b"".join(encode([str(word).encode() for word in words]) for words in (
                    ["MULTI"], ["RPUSH", f"list{number}", "first"], ["EXEC"],
                    *(["RPUSH", f"list{number}", index] for index in range(15)))))
            with primary.redis.connect() as admin:
                wait_until(lambda: all(admin.cmd("LLEN", f"list{number}") for number in range(len(clients))),
                           what="each waits for its replicas")
            switched.start()
            wait_until(lambda: any("begins a switchover" in node.log() for node in others), what="requests are held")
        finally:
            for node in others:
                node.redis.thaw()
        for number, client in enumerate(clients):
            replies = client.read_n(18)
            assert replies[:2] == ["OK", "QUEUED"], replies
            assert replies[2] == [1], replies
            assert replies[3:] == list(range(2, 17)), replies
        switched.join(60)


@only_azimuth
def readers_of_large_values_do_not_notice_a_planned_move(stage):
    """Whatever reply is under way comes to its end, and none is wrong."""
    value = b"v" * 200_000

    def read(client):
        replies = client.pipeline(*[["GET", "large"]] * 4)
        assert replies == [value] * 4, [str(reply[:100]) for reply in replies]

    with Cluster(stage, workers=2) as cluster:
        primary = cluster.wait_whole()
        with primary.client() as client:
            assert client.cmd("SET", "large", value) == "OK"
            assert client.cmd("WAIT", 2, 20000) == 2
        with Loops(Repeater(node.id, node.client, read, reconnects=True) for node in cluster.nodes) as readers:
            readers.progress(5)
            for _ in range(stage.options.rounds):
                began = time.monotonic()
                primary = move(cluster, primary)
                readers.progress(5)
                cut = [each.name for each in readers.clients if each.disconnects]
                promptly(not cut, f"readers were disconnected at {cut}", since=began)
            readers.stop()


@only_azimuth
def a_rolling_restart_under_load_shows_no_error(stage):
    """SIGTERM of each azimuth in turn. Its own clients see it close; nobody sees an error."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        full = cluster.full_syncs()
        with Writers(stage, cluster.nodes, 6) as writers:
            writers.progress(30)
            for _ in range(stage.options.rounds):
                primary.end()
                primary.start()
                stopped, primary = primary, cluster.wait_whole()
                writers.progress(30)
                for client in writers.clients:
                    while client.disconnected_at:
                        assert client.disconnected_at.pop() is stopped, f"{client.name} was at another node"
            writers.stop()
            assert set(writers.errors()) <= {DISCONNECTED}, writers.summary()
            assert not any(client.disconnected_at for client in writers.clients), writers.summary()
            cluster.wait_same_data()
            assert writers.audit(primary.redis) == 0
            print(f"       {writers.summary()}", flush=True)
        cluster.assert_no_full_sync(full)


@only_azimuth
def clients_of_others_do_not_notice_a_stopping_primary(stage):
    """Writers at the two others: neither an error nor an uncertain write, nor a closed connection."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        with Writers(stage, others, 4) as writers:
            writers.progress(30)
            primary.end()
            successor = cluster.wait_primary(but=primary, among=others)
            writers.progress(30)
            writers.stop()
            assert_no_error(writers)
            assert writers.audit(successor.redis) == 0


@only_azimuth
def a_stopping_primary_without_a_successor_loses_nothing(stage):
    """The others are gone: it cannot hand over, stops all the same, and what it took is there later."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        with Writers(stage, [primary], 2) as writers:
            writers.progress(50)
            for node in others:
                node.kill()
            for client in writers.clients:
                client.over.set()
            primary.end()
            for client in writers.clients:
                client.join(60)
                assert not client.is_alive()
            for node in cluster.nodes:
                node.start()
            leader = cluster.wait_whole()
            cluster.wait_same_data()
            assert writers.audit(leader.redis) == 0


# --- state of a connection -----------------------------------------------------------------------

@only_azimuth
def subscriptions_cross_a_switchover(stage):
    with Moved(stage) as moved:
        twos, threes = moved.at_each(), moved.at_each(resp=3)
        for client in twos + threes:
            assert client.cmd("SUBSCRIBE", "news") if client in twos else client.send("SUBSCRIBE", "news") is None
            client.send("PSUBSCRIBE", "n?ws")
        for client in twos:
            assert client.read() == [b"psubscribe", b"n?ws", 2]
        for client in threes:
            assert [client.push(), client.push()] == [[b"subscribe", b"news", 1], [b"psubscribe", b"n?ws", 2]]
        for round_ in range(3):
            moved.move()
            text = b"message %d" % round_
            for node in moved.cluster.nodes:
                with node.client() as client:
                    # A promotion waits only 250 ms for subscribers, so a shorter stall than usual may cost them.
                    wait_until(lambda: client.cmd("PUBSUB", "NUMSUB", "news")[1] >= 6, what="six subscribers",
                               stall_s=0.1)
            with moved.primary.client() as client:
                assert client.cmd("PUBLISH", "news", text) >= 12
            for client in twos + threes:
                assert [client.read(), client.read()] == [
                    [b"message", b"news", text], [b"pmessage", b"n?ws", b"news", text]]
        for client in threes:  # RESP3: also commands in between
            assert client.cmd("ECHO", "here") == b"here"
            assert client.silent(0.1)


@only_azimuth
def a_lost_primary_does_not_end_subscriptions_with_errors_on(stage):
    with Moved(stage) as moved:
        clients = moved.at_each()
        for client in clients:
            assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
            assert client.cmd("SUBSCRIBE", "news") == [b"subscribe", b"news", 1]
        moved.kill()
        with moved.primary.client() as client:
            wait_until(lambda: client.cmd("PUBSUB", "NUMSUB", "news")[1] == 3, what="three subscribers")
            assert client.cmd("PUBLISH", "news", "on") == 3
        for client in clients:
            assert client.read() == [b"message", b"news", b"on"]
            assert client.silent(0.1)


# Each exceeds what the budget for copies leaves to one client.
ONE_LARGE, MANY_SMALL = [["SET", "filler", "v" * SMALL_SHARE]], [["SET", "filler", "v" * 4096]] * (SMALL_SHARE // 4096)


@only_azimuth
def a_transaction_runs_whole_or_not_at_all(stage):
    """Open while the primary moves, planned and not, and too large to be kept. Its client is disconnected, or gets the
    error it has asked for."""
    with Moved(stage, text=SMALL_TABLE) as moved:
        for index, (way, excess) in enumerate(((moved.move, ONE_LARGE), (moved.move, MANY_SMALL),
                                               (moved.kill, ONE_LARGE))):
            hearing = moved.hearing_errors()
            clients = moved.at_each() + hearing
            for number, client in enumerate(clients):
                replies = client.pipeline(["MULTI"], ["INCR", f"a{index}{number}"], ["INCR", f"b{index}{number}"],
                                          *excess)
                assert replies == ["OK"] + ["QUEUED"] * (2 + len(excess))
            way()
            ends = [reply_or_disconnect(client, "EXEC") for client in clients]
            for number, (client, end) in enumerate(zip(clients, ends)):
                told = "EXECABORT azimuth: the primary moved" if client in hearing else DISCONNECTED
                if end == DISCONNECTED:
                    client = moved.one()
                assert str(end).startswith(told), end
                assert client.cmd("MGET", f"a{index}{number}", f"b{index}{number}") == [None, None]
                # The connection is out of the transaction and good for another.
                assert client.pipeline(["MULTI"], ["ECHO", "x"], ["EXEC"])[-1] == [b"x"]


PACES = (("pipe", 0, 1), ("pipe", 0, 7), ("step", 0, 1), ("step", 0.004, 1), ("halves", 0.004, 1), ("watch", 0.002, 1))


class Transactions(Repeater):
    """One client that counts by transactions, at its own pace.

    A transaction without a result has not run, whether its client is disconnected or `hears_errors`."""

    def __init__(self, node, way, gap, depth, hears_errors):
        self.node, self.way, self.gap, self.depth, self.hears_errors = node, way, gap, depth, hears_errors
        super().__init__(f"{way}-{gap}-{depth}-{node.id}", self.greet, self.turn, reconnects=not hears_errors)
        self.keys = [f"{self.name}-a", f"{self.name}-b"]
        self.words = [["MULTI"], *(["INCR", key] for key in self.keys), ["EXEC"]]
        if way == "watch":
            self.words.insert(0, ["WATCH", self.keys[0]])
        self.counted = self.aborted = 0

    def greet(self):
        client = self.node.client()
        assert not self.hears_errors or client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        return client

    def turn(self, client):
        if self.way in ("step", "watch"):
            for each in self.words:
                self.judge(each, client.cmd(*each))
                time.sleep(self.gap)
            return
        sent = b"".join(map(encode, self.words)) * self.depth
        half = len(sent) // 2 if self.way == "halves" else 0
        client.send_raw(sent[:half])
        time.sleep(self.gap)
        client.send_raw(sent[half:])
        for each in self.words * self.depth:
            self.judge(each, client.read())

    def judge(self, command, reply):
        if isinstance(reply, RespError):
            assert self.hears_errors and reply.startswith("EXECABORT azimuth: the primary moved"), reply
            self.aborted += 1
        elif command == ["EXEC"]:
            assert reply is not None or self.way == "watch"
            self.counted += reply is not None


@only_azimuth
def transactions_under_load_cross_a_switchover(stage):
    """Of every pace, through each node: no error of Redis's roles, none of azimuth's, and none applied by half."""
    with Moved(stage) as moved:
        with Loops(Transactions(node, *pace, hears_errors=(row + place) % 3 == 0)
                   for row, pace in enumerate(PACES) for place, node in enumerate(moved.cluster.nodes)) as loads:
            for _ in range(stage.options.rounds):
                loads.progress(3)
                moved.move()
            loads.stop()
        with moved.primary.client() as client:
            for load in loads.clients:
                assert client.cmd("MGET", *load.keys) == [b"%d" % load.counted] * 2, load.keys
        # A node that stalls may miss the move, and a refused transaction with WATCH cannot be sent again.
        disturbed = [load.name for load in loads.clients if load.disconnects or load.aborted]
        promptly(not disturbed, f"{disturbed} have noticed a move")


@only_azimuth
def a_large_transaction_left_open_is_told_that_the_primary_moved(stage):
    with Moved(stage, text=SMALL_TABLE) as moved:
        clients = moved.hearing_errors()
        for client in clients:
            assert client.pipeline(["MULTI"], ["INCR", "n"], *ONE_LARGE) == ["OK", "QUEUED", "QUEUED"]
        moved.move()
        for client in clients:
            assert client.cmd("INCR", "n") == "QUEUED"
            assert client.cmd("EXEC").startswith("EXECABORT azimuth: the primary moved"), "in azimuth's words"
            assert client.pipeline(["MULTI"], ["ECHO", "x"], ["EXEC"])[-1] == [b"x"]
        for client in clients:
            assert client.pipeline(["MULTI"], ["INCR", "n"], *ONE_LARGE) == ["OK", "QUEUED", "QUEUED"]
        moved.move()
        for client in clients:
            assert client.cmd("DISCARD") == "OK"
            assert client.cmd("GET", "n") is None


@only_azimuth
def a_transaction_without_its_exec_goes_to_the_next_primary(stage):
    """The primary dies before it has said anything to MULTI: nothing of it ran, and nobody has to know."""
    with Moved(stage) as moved:
        clients = moved.at_each()
        for client in clients:
            assert client.pipeline(["MULTI"], ["ECHO", "x"], ["EXEC"])[-1] == [b"x"]
        with moved.primary.client() as other:
            assert other.cmd("PING") == "PONG"  # admitted while Redis still answers
            moved.primary.redis.freeze()
            for number, client in enumerate(clients):
                client.send_raw(b"".join(encode(words) for words in (
                    [b"MULTI"], [b"INCR", b"n%d" % number], [b"INCR", b"n%d" % number])))
            other.send("AZIMUTH", "HELP")
            other.read()
        moved.primary.redis.process.kill()  # at once: harness's kill lets it run on before
        moved.primary.redis.process.wait(20)
        moved.kill()
        for client in clients:
            assert client.read_n(3) == ["OK", "QUEUED", "QUEUED"]
            end = client.cmd("EXEC")
            assert end == [1, 2], end


@only_azimuth
def large_values_cross_a_switchover(stage):
    """They stream through connections of their own: none meets a Redis that is fenced or demoted."""
    def write(client):
        assert (reply := client.cmd("SET", "large", b"v" * 200_000)) == "OK", reply

    # Without a pause the replicas are too far behind for a planned move.
    with Moved(stage) as moved, Loops(Repeater(node.id, node.client, write, pause=0.05)
                                      for node in moved.cluster.nodes) as writers:
        for _ in range(stage.options.rounds):
            writers.progress(3)
            moved.move()
        writers.stop()


@only_azimuth
def without_a_primary_the_reason_is_said(stage):
    """The group's own; and who was refused a MULTI is not left inside it. The hold time is waited out, so it is short."""
    with Cluster(stage, errors=True, text="hold_timeout_ms = 1000") as cluster:
        primary = cluster.wait_whole()
        client, other = primary.client(timeout=20), primary.client(timeout=20)
        assert client.cmd("SET", "k", "v") == other.cmd("PING").replace("PONG", "OK") == "OK"
        for node in cluster.nodes:
            if node is not primary:
                node.kill()
        wait_until(lambda: primary.status()["primary"] is None, what="it has no majority")
        reply = client.cmd("SET", "k", "v")
        assert reply.startswith("CLUSTERDOWN azimuth: there is no primary ("), reply
        assert "no majority of the voters" in reply, reply
        assert "out of reach" not in reply, reply
        assert other.cmd("MULTI").startswith("CLUSTERDOWN azimuth: there is no primary")
        assert other.read_to_end(timeout=20) == b""
        client.close()
        other.close()


@only_azimuth
def scripts_known_here_are_known_where_the_primary_goes(stage):
    """Also for what was queued while the primary moved."""
    with Moved(stage) as moved:
        sha = moved.one().cmd("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        counts = itertools.count(1)

        def call(client):
            replies = client.pipeline(*[["EVALSHA", sha, "1", "n"]] * 20)
            assert replies == list(itertools.islice(counts, 20)), replies

        with Loops([Repeater("the caller", moved.primary.client, call)]) as callers:
            for _ in range(stage.options.rounds):
                callers.progress(5)
                moved.move()
            callers.stop()


@only_azimuth
def a_watched_key_never_counts_as_untouched_by_mistake(stage):
    """Nil from EXEC is always right after a move; what is wrong is to run although the key was touched."""
    with Moved(stage) as moved:
        for index, way in enumerate((moved.move, moved.kill)):
            key = f"watched{index}"
            moved.cluster.write(moved.primary, key, "1")
            moved.cluster.wait_same_data()
            clients = moved.at_each()
            for client in clients:
                assert client.cmd("WATCH", key) == "OK"
            way()
            with moved.primary.client() as other:
                assert other.cmd("INCR", key) == 2
            for client in clients:
                end = client.pipeline(["MULTI"], ["SET", key, "overwritten"], ["EXEC"])[-1]
                assert end is None, end
                assert client.cmd("GET", key) == b"2"
                assert client.cmd("WATCH", f"other{index}") == "OK"
                assert client.pipeline(["MULTI"], ["ECHO", "x"], ["EXEC"])[-1] == [b"x"]


@only_azimuth
def what_is_watched_behind_an_exec_is_remembered(stage):
    """The reply of what ends a transaction says nothing of a WATCH behind it, in the same packet."""
    ends = {"EXEC": [["WATCH", "a"], ["MULTI"], ["EXEC"]], "DISCARD": [["WATCH", "a"], ["MULTI"], ["DISCARD"]],
            "UNWATCH": [["WATCH", "a"], ["UNWATCH"]]}
    with Moved(stage) as moved:
        moved.cluster.write(moved.primary, "k", "1")
        watchers = {f"{name} at {index}": client for name in ends for index, client in enumerate(moved.at_each())}
        for name, client in watchers.items():
            assert client.pipeline(*ends[name.split()[0]], ["WATCH", "k"])[-1] == "OK"
        moved.move()
        moved.cluster.write(moved.primary, "k", "2")
        for name, client in watchers.items():
            end = client.pipeline(["MULTI"], ["SET", "k", "overwritten"], ["EXEC"])[-1]
            held(end is None, f"{name}: {end}")


@only_azimuth
def what_is_watched_behind_an_exec_that_crosses_a_move_is_remembered_at_the_next(stage):
    """Neither had been sent when the primary moved: the new one was the first to be told to watch."""
    with Moved(stage) as moved:
        moved.cluster.write(moved.primary, "k", "1")
        clients = moved.at_each()
        packet = [["MULTI"], ["ECHO", "x"], ["EXEC"], ["WATCH", "k"]]
        for client in clients:
            assert client.pipeline(*packet)[2] == [b"x"]

        def until_it_crosses(client):
            try:
                while client.pipeline(*packet)[2] == [b"x"]:
                    pass
            except (Closed, ConnectionError):  # its node has stalled, and missed the move
                clients.remove(client)

        threads = [threading.Thread(target=until_it_crosses, args=(client,), daemon=True) for client in clients]
        for thread in threads:
            thread.start()
        moved.move()
        for thread in threads:
            thread.join(30)
            assert not thread.is_alive()
        promptly(len(clients) == len(threads), "a client was disconnected")
        moved.move()
        moved.cluster.write(moved.primary, "k", "2")
        for index, client in enumerate(clients):
            end = client.pipeline(["MULTI"], ["SET", "k", "overwritten"], ["EXEC"])[-1]
            held(end is None, f"client {index}: {end}")


@only_azimuth
def an_unwatch_that_is_refused_forgets_nothing(stage):
    with Moved(stage) as moved:
        for node in moved.cluster.nodes:
            with node.redis.connect() as admin:
                assert admin.cmd("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all", "-unwatch") == "OK"
        clients = moved.at_each()
        for client in clients:
            assert client.cmd("AUTH", "u", "p") == "OK"
            assert client.cmd("WATCH", "k") == "OK"
            assert str(client.cmd("UNWATCH")).startswith("NOPERM")
        moved.move()
        moved.cluster.write(moved.primary, "k", "2")
        for client in clients:
            end = client.pipeline(["MULTI"], ["SET", "k", "overwritten"], ["EXEC"])[-1]
            held(end is None, f"it ran: {end}")


@only_azimuth
def a_key_touched_before_the_move_stays_touched(stage):
    with Moved(stage) as moved:
        moved.cluster.write(moved.primary, "k", "1")
        clients = moved.at_each()
        for client in clients:
            assert client.cmd("WATCH", "k") == "OK"
        with moved.primary.client() as other:
            assert other.cmd("INCR", "k") == 2
        moved.move()
        for client in clients:
            end = client.pipeline(["MULTI"], ["SET", "k", "overwritten"], ["EXEC"])[-1]
            assert end is None, end
            assert client.cmd("GET", "k") == b"2"


@only_azimuth
def a_blocked_client_is_disconnected_by_a_failover_and_served_at_the_new_primary(stage):
    """As by a Redis that ends: libraries go on from that. The switchover before it disconnects nobody."""
    with Moved(stage) as moved:
        clients = moved.at_each()
        for number, client in enumerate(clients):
            client.send("BLPOP", f"queue{number}", "0")
        for way in (moved.move, moved.kill):
            wait_until(lambda: moved.blocked() == 3, what="three blocked")
            way()
        for client in clients:
            assert client.read_to_end(timeout=20) == b""
        for number, client in enumerate(moved.at_each()):
            client.send("BLPOP", f"queue{number}", "0")
            with moved.primary.client() as other:
                assert isinstance(other.cmd("RPUSH", f"queue{number}", f"element{number}"), int)
                assert client.read() == [b"queue%d" % number, b"element%d" % number]
                assert other.cmd("EXISTS", f"queue{number}") == 0


@only_azimuth
def a_subscribe_under_way_when_the_primary_dies_is_sent_again(stage):
    with Moved(stage) as moved:
        first, another = moved.at_each()[1:]
        assert another.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        another.send("SUBSCRIBE", "a")
        assert another.read() == [b"subscribe", b"a", 1]
        with first_node_of(moved).client() as other:
            assert other.cmd("PING") == "PONG"  # admitted while Redis still answers
            moved.primary.redis.freeze()
            for client in (first, another):
                client.send("SUBSCRIBE", "b")
            for _ in range(3):
                other.cmd("AZIMUTH", "HELP")
        moved.primary.redis.process.kill()
        moved.kill()
        assert first.read() == [b"subscribe", b"b", 1]
        assert another.read() == [b"subscribe", b"b", 2]
        with moved.primary.client() as other:
            wait_until(lambda: other.cmd("PUBLISH", "b", "x") == 2, what="two that hear")


def first_node_of(moved):
    return next(node for node in moved.cluster.nodes if node is not moved.primary)


@only_azimuth
def a_stream_of_pops_gets_each_element_once(stage):
    """Consumers in BLPOP, a producer, and the primary moves: each element to one consumer, none twice."""
    with Moved(stage) as moved:
        total, got, trouble, cut = 600, [], [], []

        def consume(client, node):
            try:
                while True:
                    try:
                        value = client.cmd("BLPOP", "work", "0")
                    except Closed:  # nothing was taken
                        cut.append(node.id)
                        client = node.client(timeout=60)
                        continue
                    if value[1] == b"end":
                        return
                    got.append(int(value[1]))
            except Exception as error:  # the test's own thread looks at it
                trouble.append(error)

        threads = [threading.Thread(target=consume, args=(client, node), daemon=True)
                   for client, node in zip(moved.at_each(), moved.cluster.nodes)]
        for thread in threads:
            thread.start()
        producer = moved.one()
        for index in range(total):
            assert isinstance(producer.cmd("RPUSH", "work", index), int)
            if index in (200, 400):
                moved.move()
        for _ in threads:
            producer.cmd("RPUSH", "work", "end")
        for thread in threads:
            thread.join(30)
        assert not trouble, trouble
        assert not any(thread.is_alive() for thread in threads)
        assert sorted(got) == list(range(total)), (len(got), len(set(got)))
        promptly(not cut, f"consumers were disconnected at {cut}")


@only_azimuth
def scripts_and_names_are_known_at_the_new_primary(stage):
    """SCRIPT LOAD and SELECT before the move hold after it."""
    with Moved(stage) as moved:
        clients = moved.at_each()
        sha = clients[0].cmd("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        for number, client in enumerate(clients):
            assert client.cmd("SELECT", number + 1) == "OK"
            assert client.cmd("EVALSHA", sha, "1", "n") == 1
        moved.move()
        for client in clients:
            value = client.cmd("EVALSHA", sha, "1", "n")
            assert value == 2, value
            assert client.cmd("GET", "n") == b"2"


@only_azimuth
def a_primary_that_stops_waits_for_replicas_that_are_behind(stage):
    """Nobody is fit to take over for longer than a moment, as when replicas are still copying."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        for node in others:
            node.redis.freeze()
        cluster.write(primary, "key", "value")
        primary.process.send_signal(signal.SIGTERM)
        wait_until(lambda: primary.events("draining"), what="SIGTERM was heard")
        time.sleep(2)
        for node in others:
            node.redis.thaw()
        successor = cluster.wait_primary(but=primary, among=others)
        assert primary.process.wait(20) == 0
        assert not primary.events("not_stepped_down"), primary.log()[-2000:]
        with successor.client() as client:
            assert client.cmd("GET", "key") == b"value"


@only_azimuth
def an_abandoned_switchover_gives_its_reason_at_any_node(stage):
    """The primary waits a lease for the heir. With a long lease, no time is left for a second attempt."""
    for at_sidecar in (False, True):
        with Cluster(stage, sidecars=1, text="lease_ms = 2000") as cluster:
            primary = cluster.wait_whole()
            heir = next(node for node in cluster.members() if node is not primary)
            asked = cluster.nodes[-1] if at_sidecar else heir
            cluster.write(primary, "key", "old")
            cluster.wait_same_data()
            with heir.redis.connect() as redis, asked.client(timeout=60) as client:
                assert redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE") == "OK"  # it applies nothing
                cluster.write(primary, "key", "value")
                reply = str(client.cmd("AZIMUTH", "SWITCHOVER", heir.id))
                assert f"{heir.id} did not catch up in time" in reply, reply
                assert redis.cmd("CLIENT", "UNPAUSE") == "OK"


@only_azimuth
def a_member_with_priority_zero_votes_and_gives_way(stage):
    with Cluster(stage) as cluster:
        a, b, c = cluster.nodes
        cluster.lead_by(b.id)
        cluster.write(b, "key", "value")
        with b.redis.connect() as client:
            assert client.cmd("CONFIG", "SET", "replica-priority", 0) == "OK"
        primary = cluster.wait_primary(but=b)
        cluster.wait_whole()
        with primary.client() as client:
            assert "replica-priority 0" in str(client.cmd("AZIMUTH", "SWITCHOVER", b.id))
        primary.kill(redis=True)
        other = c if primary is a else a
        wait_until(lambda: cluster.wait_primary(but=primary, among=[b, other]) is other, 30, f"{other.id} leads")
        with other.client() as client:
            assert client.cmd("GET", "key") == b"value"


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
