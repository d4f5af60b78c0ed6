"""What the primary's Redis refuses without running it: a client of a group waits for it, and notices nothing else."""
import threading

import harness
from budget import SMALL_TABLE
from cluster import Cluster
from fence import FENCE, refusals
from followed import Follower, group, info
from harness import only_azimuth, staged, wait_until
from holding import wait_reply
from resp import encode


def ask(client, commands):
    client.send_raw(b"".join(encode(each) for each in commands))
    return [client.reply() for _ in commands]


@only_azimuth
def refused_writes_are_sent_again_in_their_order(stage):
    """I6, I7. Somebody raises the fence, which the group takes down again within a second."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        for number, (node, durability) in enumerate([(primary, "async"), (replica, "async"),
                                                     (primary, "quorum"), (replica, "quorum")]):
            name = f"l{number}"
            with node.client(timeout=30) as client, primary.redis.connect() as admin:
                assert client.cmd("AZIMUTH", "DURABILITY", durability) == "OK"
                assert client.cmd("RPUSH", name, "0") == 1
                before = refusals(primary.redis)
                assert admin.cmd(*FENCE) == "OK"
                assert client.cmd("RPUSH", name, "1") == 2, (node.id, durability)
                assert admin.cmd(*FENCE) == "OK"
                commands, expected = [], []
                for value in range(2, 200):
                    commands += [["RPUSH", name, str(value)], ["LINDEX", name, "-1"], ["TYPE", name]]
                    expected += [value + 1, str(value).encode(), "list"]
                assert ask(client, commands) == expected, (node.id, durability)
                assert client.cmd("LRANGE", name, "0", "-1") == [str(value).encode() for value in range(200)]
                staged(refusals(primary.redis) > before + 1, "the fence refused nothing")


class Fence:
    """Raised again as fast as it is taken down."""

    def __init__(self, redis):
        self.over = False
        self.raised = threading.Event()
        self.thread = threading.Thread(target=self.hold, args=(redis,))

    def hold(self, redis):
        with redis.connect() as admin:
            while not self.over:
                assert admin.cmd(*FENCE) == "OK"
                self.raised.set()

    def __enter__(self):
        self.thread.start()
        wait_until(self.raised.is_set, what="the fence")

    def __exit__(self, *_):
        self.over = True
        self.thread.join()


@only_azimuth
def what_is_refused_for_too_long_says_so(stage):
    """In Redis's own words and in its turn, once hold_timeout_ms are over; then the client goes on."""
    with Cluster(stage, text="hold_timeout_ms = 300\n") as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "k", "old")  # so short a hold may be over before its workers have connected
        with primary.client(timeout=30) as client:
            def refused():  # (It may come through between two hands at the fence.)
                # The fence of the round before may stand for longer than this hold timeout.
                wait_reply(lambda: client.cmd("SET", "k", "old"), "OK", ["NOREPLICAS"])
                with Fence(primary.redis):
                    return ask(client, [["GET", "k"], ["SET", "k", "new"], ["GET", "k"]])
            replies = wait_until(lambda: (found := refused())[1] != "OK" and found, 60, "a refusal")
            assert replies == [b"old", "NOREPLICAS Not enough good replicas to write.", b"old"], replies
            wait_reply(lambda: client.cmd("SET", "k", "newer"), "OK", ["NOREPLICAS"])


@only_azimuth
def a_refused_write_whose_client_has_given_up_does_not_run(stage):
    """It would undo what the client has written elsewhere since."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        with primary.client(timeout=30) as other:
            def given_up():
                """A write is refused for half a second, then its client closes. (It may come through before that.)"""
                assert other.cmd("SET", "k", "old") == "OK"
                before = refusals(primary.redis)
                with Fence(primary.redis), primary.client(timeout=30) as client:
                    client.send_raw(encode(["SET", "k", "late"]))
                    wait_until(lambda: refusals(primary.redis) > before + 20 or other.cmd("GET", "k") == b"late",
                               what="half a second of refusals")
                return other.cmd("GET", "k") == b"old"
            wait_until(given_up, 60, "a client that gives up")
            assert other.cmd("SET", "k", "new") == "OK"
            wait_until(lambda: primary.status()["counters"]["clients"]["connected"] == 1, what="its end")
            assert other.cmd("GET", "k") == b"new"


@only_azimuth
def replies_behind_a_refusal_take_no_more_memory_than_others(stage):
    """They are kept until the write has run, but not without a bound: then its error is told (I8)."""
    with Cluster(stage, text=SMALL_TABLE) as cluster:
        primary = cluster.wait_whole()
        with primary.client(timeout=60) as client:
            assert client.cmd("SET", "large", "v" * 1_000_000) == "OK"
            with Fence(primary.redis):
                replies = ask(client, [["SET", "k", "v"]] + [["GET", "large"]] * 20)
            assert str(replies[0]).startswith("NOREPLICAS") or replies[0] == "OK", replies[0]
            assert all(len(each) == 1_000_000 for each in replies[1:])


@only_azimuth
def a_refused_pop_keeps_its_timeout_on_another_connection(stage):
    redis, _ = servers = group(stage, 2)
    with Follower(stage, servers).session(errors=True) as client, redis.connect() as admin:
        assert admin.cmd(*FENCE) == "OK"
        client.send_raw(encode(["BLPOP", "jobs", 30]))
        wait_until(lambda: refusals(redis) > 15, what="long pauses between the attempts")
        assert admin.cmd("CLIENT", "KILL", "TYPE", "normal") > 0
        assert admin.cmd("CONFIG", "SET", "min-replicas-to-write", 0) == "OK"
        wait_until(lambda: not client.silent(0.01) or int(info(redis, "clients")["blocked_clients"]), what="the pop")
        if client.silent(0.5):
            assert admin.cmd("RPUSH", "jobs", "job") == 1
        reply = client.reply()
        staged(not str(reply).startswith("UNCERTAIN"), "the connection was closed during an attempt")
        assert reply == [b"jobs", b"job"], reply


@only_azimuth
def a_single_redis_has_the_last_word(stage):
    """No group will make it take writes again: its refusal is passed on, and not asked for anew."""
    with stage.redis() as redis, stage.azimuth(redis) as azimuth, azimuth.connect() as client, redis.connect() as admin:
        for word, setting in (("NOREPLICAS", FENCE), ("READONLY", ("REPLICAOF", "127.0.0.1", "1"))):
            assert admin.cmd(*setting) == "OK"
            assert str(client.cmd("SET", "k", "v")).startswith(word)
            assert refusals(redis, word) == 1


if __name__ == "__main__":
    harness.run(__doc__)
