"""Tests that clients carry on through a change of primary while they block, read streams, subscribe, are inside MULTI
or keep a cache (I16 in session/invariants.md). The client scenarios are in habits.py.

The clients connect to every member and to a sidecar of a cluster, or to an azimuth that follows externally managed
servers. Switchovers are completed, abandoned, repeated, or interrupted by a failover. releases_test.py covers a primary
of an earlier release.
"""
# load: 30 s, 55 % of a core
# checks: dev
# checks: tsan --only a_plain_switchover when_following
# full: release --rounds 10
# full: release --server valkey-9 --rounds 3
# full: release --server redis-8.8 --rounds 3
import argparse
import contextlib
import re
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import habits
from habits import ABANDONED, ALL, FAILOVER, GONE, SWITCHOVER, Crowd, Listener, Move, Play, Seat, begin, expect

import harness
from budget import DEFAULT_SHARE
from cluster import Cluster, ClusterNode, is_passing
from cluster_config import Reused, change, direct, setting_at
from followed import Follower, ask, group, info, replicate, wait_in_sync
from harness import RedisServer, Stage, held, in_time, needs, only_azimuth, promptly, staged, wait_until
from load import Loops, Repeater, reply_or_disconnect
from reading import lagging, replicas_of
from resp import Client, RespError

reused = Reused(lambda stage: Cluster(stage, sidecars=1, workers=2, redis=habits.REDIS_OPTIONS))


def rounds_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=1)


def repeat(stage: Stage, play: Callable[[], list[Seat]]) -> None:
    """Calls `play` once per round. `play` returns the disconnected clients, and there must be none. In a sanitizer
    build, subscribers are exempt, because that build may be too slow to move them to the new primary."""
    moving = (*habits.SUBSCRIBERS, *habits.CHANGING_SUBSCRIBERS)
    for _ in range(stage.options.rounds):
        began = time.monotonic()
        cut = [seat.name for seat in play() if not (stage.slow and seat.habit in moving)]
        promptly(not cut, f"disconnected: {cut}", since=began)


def wait_all_gone(servers: Iterable[RedisServer]) -> None:
    """Waits until the servers have no blocked command, subscription or tracking left over from closed clients."""
    def is_clear(server: RedisServer) -> bool:
        counts = info(server, "clients")
        return (counts["blocked_clients"] == counts["tracking_clients"] == "0" and ask(server, "PUBSUB", "NUMPAT") == 0
                and not ask(server, "PUBSUB", "CHANNELS", "crowd*"))
    for server in servers:
        wait_until(lambda: is_clear(server), what="no client is left at Redis")


# --- in a cluster --------------------------------------------------------------------------------

ClusterPlay = Callable[[Cluster, ClusterNode, ClusterNode], list[Seat]]


def once_in_a_cluster(stage: Stage, play: ClusterPlay) -> list[Seat]:
    """Calls `play` with the cluster, its primary, and a random replica as the successor. Returns the result of `play`,
    which lists the disconnected clients."""
    with reused(stage) as (cluster, primary, others):
        lapses = [len(node.events("lease_lost")) for node in cluster.nodes]
        try:
            cut = play(cluster, primary, stage.random.choice(others))
            wait_all_gone(node.redis for node in cluster.members())
            return cut
        except Exception as error:
            trouble = error
        # If the machine stalls for a second, the lease expires and a switchover becomes a failover. So if a lease was
        # lost, report the failure as a possible stall.
        in_time(lapses == [len(node.events("lease_lost")) for node in cluster.nodes],
                f"a lease was lost, and then: {trouble!r}")
        raise trouble


def in_a_cluster(stage: Stage, play: ClusterPlay) -> None:
    repeat(stage, lambda: once_in_a_cluster(stage, play))


def judge(crowd: Crowd, cluster: Cluster, move: Move, old: ClusterNode | None = None) -> list[Seat]:
    primary = cluster.wait_primary(but=old)
    cluster.write(primary, "takes", "writes")
    return crowd.judge(primary.redis, move)


@contextlib.contextmanager
def standing_still(server: ClusterNode | RedisServer) -> Iterator[None]:
    harness.freeze(server.process)
    try:
        yield
    finally:
        server.process.send_signal(signal.SIGCONT)


def switch_slowly(primary: ClusterNode, successor: ClusterNode, meanwhile: Callable[[], Any],
                  abandon: bool = False) -> str:
    """Starts a switchover to a lagging successor. Calls `meanwhile` while the primary refuses writes and waits for the
    successor to catch up. With `abandon`, the successor never catches up. Returns the reply to AZIMUTH SWITCHOVER."""
    def stands() -> bool:
        operator.send("AZIMUTH", "SWITCHOVER", successor.id)
        wait_until(lambda: setting_at(primary, "min-replicas-to-write") == "999999" or not operator.silent(0.001))
        if operator.silent(0.001):
            return True
        reply = operator.read()
        assert is_passing(reply), reply
        return False

    with primary.client() as operator:
        with lagging(successor.redis):
            direct(primary, ["SET", "not-at", successor.id])
            wait_until(stands, what="a switchover that waits for the successor")
            meanwhile()
            if abandon:
                # Freeze the successor's Redis. Otherwise azimuth's next attempt at the switchover would let it catch up
                # through a full resync.
                with standing_still(successor.redis):
                    return str(operator.read())
        return str(reply_or_disconnect(operator))


def switch_around(primary: ClusterNode, successor: ClusterNode, meanwhile: Callable[[], Any]) -> None:
    """Like switch_slowly(), but makes sure that `successor` ends up as the primary."""
    if switch_slowly(primary, successor, meanwhile) != "OK":
        primary.cluster.lead_by(successor.id)


def waits_briefly(client: Client) -> None:
    """Checks that blocking commands with very short timeouts return. Azimuth resends such a command to a new primary
    with the remaining timeout, and must not send 0, which would block for ever."""
    expect(client.pipeline(["BLPOP", "nothing", 0.002], ["XREAD", "BLOCK", 1, "STREAMS", "nothing", "$"]), [None, None])


@only_azimuth
@needs((6, 2))
def nobody_notices_a_plain_switchover(stage: Stage) -> None:
    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, (*ALL, *habits.CHANGING_SUBSCRIBERS)) as crowd:
            waiters = [Repeater(node.id, node.client, waits_briefly, reconnects=True) for node in cluster.nodes]
            with Loops(waiters) as loops:
                with crowd.publishing(cluster.nodes):
                    cluster.switch_over(primary, successor.id)
                loops.progress(1)
                loops.stop()
            promptly(not any(each.disconnects for each in waiters), "a client with short timeouts was disconnected")
            return judge(crowd, cluster, SWITCHOVER, primary)
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def no_race_hides_behind_second_tries(stage: Stage) -> None:
    """Checks that at most 2 of 16 switchovers disconnect a client.

    The harness reruns a failed test if the machine stalled briefly, which a busy machine nearly always does. The rerun
    could hide a race from the previous test. Real stalls rarely disconnect a client, so this test limits the rate
    instead. A race that hits every second switchover would pass here in only 1 of 240 runs, even with the rerun.
    """
    if stage.slow:
        raise harness.Skipped("a sanitizer's build may always be too slow to move a subscriber")
    bad_ones: list[list[str]] = []

    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, ALL) as crowd:
            cluster.switch_over(primary, successor.id)
            return judge(crowd, cluster, SWITCHOVER, primary)
    for _ in range(16):
        if cut := once_in_a_cluster(stage, play):
            bad_ones.append([seat.name for seat in cut])
        promptly(len(bad_ones) <= 2, f"three switchovers have disconnected clients: {bad_ones}")
    print(f"       {len(bad_ones)} of 16 switchovers disconnected a client", flush=True)


@only_azimuth
@needs((6, 2))
def nobody_notices_two_in_a_row(stage: Stage) -> None:
    """The second switchover goes back to the first primary, or on to the third member."""
    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        last = stage.random.choice(replicas_of(cluster, successor))
        with Crowd(cluster.nodes, primary.redis, ALL) as crowd:
            with crowd.publishing(cluster.nodes):
                cluster.switch_over(successor, successor.id)
                cluster.switch_over(successor, last.id)
            return judge(crowd, cluster, SWITCHOVER, successor)
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def all_go_on_after_a_switchover_that_is_abandoned(stage: Stage) -> None:
    """An abandoned switchover may disconnect only a client that receives invalidations through CLIENT TRACKING
    REDIRECT. Such a client cannot continue, because its client id at Redis changes."""
    redirecting = (habits.caches_by_prefix, habits.caches_with_a_second_connection)

    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, ALL) as crowd:
            with crowd.publishing(cluster.nodes):
                reply = switch_slowly(primary, successor, crowd.act_meanwhile, abandon=True)
            staged(is_passing(reply), f"the successor was stopped too late: {reply}")
            return [seat for seat in judge(crowd, cluster, ABANDONED) if seat.habit not in redirecting]
    in_a_cluster(stage, play)


def leaves(seat: Seat) -> Play:
    """Several clients close their connections during the switchover. Their blocked pops and queued commands must not
    run at the new primary."""
    clients = [seat.block(["BLPOP", seat.key, 0]), seat.block(["XREAD", "BLOCK", 0, "STREAMS", seat.key + "s", "$"]),
               begin(seat.client(), ["RPUSH", seat.key, "queued"]), Listener(seat, ("SUBSCRIBE", seat.key)).client,
               seat.client(resp=3)]
    expect(clients[-1].cmd("CLIENT", "TRACKING", "on"), "OK")
    seat.crowd.meanwhile += [client.close for client in clients]
    yield
    wait_until(lambda: b"blocked_clients:0" in seat.ask("INFO", "clients"), what="nobody blocks")
    seat.ask("RPUSH", seat.key, "stays")
    expect(seat.ask("LRANGE", seat.key, 0, -1), [b"stays"])


@only_azimuth
@needs((6, 2))
def clients_come_and_go_during_a_slow_switchover(stage: Stage) -> None:
    def subscribes_meanwhile(seat: Seat) -> Play:
        listener = Listener(seat)
        seat.crowd.meanwhile.append(lambda: listener.change("SUBSCRIBE", seat.key, 1))
        yield
        listener.hear_all()
        seat.ask("PUBLISH", seat.key, "new")
        expect(listener.client.read(), [b"message", seat.key.encode(), b"new"])

    def has_unsubscribed(seat: Seat) -> Play:
        """A former subscriber sends INCR during the switchover. Azimuth ends the client's connection to the old Redis
        with QUIT, and must not pass on the reply to QUIT as the reply to INCR."""
        client = seat.client(resp=3)
        for command in (["CLIENT", "TRACKING", "on"], ["SUBSCRIBE", seat.key], ["UNSUBSCRIBE", seat.key]):
            client.send(*command)
            client.read()
        seat.crowd.meanwhile.append(lambda: client.send("INCR", seat.key))
        yield
        while isinstance(reply := client.read(), list):
            expect(reply[0], b"invalidate")
        expect(reply, 1)

    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, (*ALL, subscribes_meanwhile, has_unsubscribed, leaves)) as crowd:
            with crowd.publishing(cluster.nodes):
                switch_around(primary, successor, crowd.act_meanwhile)
            return judge(crowd, cluster, SWITCHOVER, primary)
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def the_new_primary_is_sent_the_rest_of_each_timeout(stage: Stage) -> None:
    commands = {"BLPOP KEY TIME": 1000, "BLMOVE KEY KEY LEFT LEFT TIME": 1000.5, "BZPOPMAX KEY TIME": 0,
                "XREAD BLOCK TIME STREAMS KEY 0": 1_000_000, "XREADGROUP GROUP g c BLOCK TIME STREAMS KEY >": 1_000_000}
    if harness.server_has((7, 0)):
        commands["BLMPOP TIME 1 KEY LEFT"] = 1000
    names = [command.split()[0] for command in commands]

    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        # Each blocking command has its own key. This maps the key to the position of the command's timeout argument,
        # and the timeout with which the command was last sent.
        timeouts: dict[str, tuple[int, float]] = {}

        def blocks(seat: Seat) -> Play:
            for number, (command, timeout) in enumerate(commands.items()):
                key = f"{seat.key}:{number}"
                if "GROUP" in command:
                    seat.ask("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")
                seat.block(command.replace("KEY", key).replace("TIME", str(timeout)).split())
                timeouts[key] = command.split().index("TIME"), timeout
            yield

        def all_were_sent(monitor: Client, awaited: set[str]) -> bool:
            while awaited and not monitor.silent(0.001):
                words = re.findall(r'"(.*?)"', monitor.read())
                for key in awaited.intersection(words) if words[0] in names else ():
                    place, before = timeouts[key]
                    rest = float(words[place])
                    held(before / 2 < rest < before or rest == before == 0, f"{words} after {before}")
                    timeouts[key] = place, rest
                    awaited.remove(key)
            return not awaited

        with Crowd(cluster.nodes, primary.redis, [blocks]):
            for node in (successor, primary):
                with node.redis.connect() as monitor:
                    expect(monitor.cmd("MONITOR"), "OK")
                    cluster.lead_by(node.id)
                    awaited = set(timeouts)
                    wait_until(lambda: all_were_sent(monitor, awaited), what="each command is sent again")
        return []
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def a_node_that_stands_still_keeps_nobody_waiting_and_misses_nothing_unseen(stage: Stage) -> None:
    """A sidecar is frozen during a switchover. By the time its clients reach the new primary, the messages and stream
    entries that they are waiting for have already been written."""
    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        sidecar = cluster.by_id("s1")
        with Crowd([sidecar] * 2, primary.redis, ALL) as crowd:
            with crowd.publishing(cluster.members()), standing_still(sidecar):
                cluster.switch_over(primary, successor.id)
                cluster.write(successor, "takes", "writes")
                crowd.arrive_at(successor.redis)
            cut = judge(crowd, cluster, SWITCHOVER, primary)
            return [seat for seat in cut if seat.habit in (*habits.STREAM_READS, *habits.TRANSACTIONS)]
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def a_user_needs_only_the_rights_for_its_own_commands(stage: Stage) -> None:
    """The clients' ACL user may not run PING, ROLE or XREVRANGE, and has only its own keys and channels. Azimuth needs
    XREVRANGE to resolve the stream id `$`, so a client that reads from `$` may be disconnected."""
    rights = ("+blpop +blmove +incr +set +get +exists +select +xread +xreadgroup +bzpopmin +@transaction +subscribe "
              "+unsubscribe +client" + " +blmpop" * harness.server_has((7, 0)))
    chosen = [habit for habit in ALL if habit is not habits.subscribes_in_every_way]
    from_the_end = (habits.reads_a_stream_from_its_end, habits.reads_a_stream_that_does_not_exist_yet)

    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        change(primary, f"ACL SETUSER narrow reset on >word ~crowd* resetchannels &crowd* &__redis__:* {rights}")
        with Crowd(cluster.nodes, primary.redis, chosen, login=("narrow", "word")) as crowd:
            with crowd.publishing(cluster.nodes):
                cluster.switch_over(primary, successor.id)
            return [seat for seat in judge(crowd, cluster, SWITCHOVER, primary) if seat.habit not in from_the_end]
    in_a_cluster(stage, play)


def is_refused(client: Client, *command: str) -> None:
    """Checks that `command` gets an error or a disconnect. Without `command`, checks the request that the client has
    already sent."""
    with contextlib.suppress(*GONE):
        reply = client.cmd(*command) if command else client.reply()
        held(isinstance(reply, RespError), f"{command}: {reply}")


def loses_its_rights(seat: Seat) -> Play:
    key = seat.key
    blocked = [seat.block(["BLPOP", key, 0]), seat.block(["XREAD", "BLOCK", 0, "STREAMS", f"{key}:stream", "$"])]
    queuing, listener = begin(seat.client(), ["RPUSH", key, "queued"]), Listener(seat, ("SUBSCRIBE", key))
    cache = seat.client(resp=3)
    expect(cache.cmd("CLIENT", "TRACKING", "on"), "OK")
    yield
    seat.ask("RPUSH", key, "secret")
    seat.ask("XADD", f"{key}:stream", "*", "name", "secret")
    seat.ask("PUBLISH", key, "secret")
    for client in blocked:
        is_refused(client)
    is_refused(queuing, "EXEC")
    # The user may no longer enable tracking. If this read succeeded, the client would cache a value for which it never
    # gets an invalidation.
    is_refused(cache, "GET", "open")
    expect(listener.client.read_to_end(), b"")
    expect(seat.ask("LRANGE", key, 0, -1), [b"secret"])


@only_azimuth
@needs((6, 2))
def i12_nothing_goes_on_with_a_right_that_was_revoked_meanwhile(stage: Stage) -> None:
    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        def revoke() -> None:
            for node in (primary, *replicas_of(cluster, primary)):
                direct(node, "ACL SETUSER brief resetkeys ~open resetchannels -client")

        change(primary, "ACL SETUSER brief reset on >word ~* &* +@all")
        with Crowd(cluster.nodes, primary.redis, [loses_its_rights], login=("brief", "word")) as crowd:
            switch_around(primary, successor, revoke)
            return judge(crowd, cluster, SWITCHOVER, primary)
    in_a_cluster(stage, play)


def judge_a_failover(crowd: Crowd, cluster: Cluster, old: ClusterNode) -> list[Seat]:
    cut = judge(crowd, cluster, FAILOVER, old)
    old.redis.restart()
    return cut


@only_azimuth
@needs((6, 2))
def a_failover_disconnects_only_who_may_have_popped_or_missed_a_message(stage: Stage) -> None:
    def play(cluster: Cluster, primary: ClusterNode, _: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, ALL) as crowd:
            cluster.wait_same_data()
            primary.redis.kill()
            return judge_a_failover(crowd, cluster, primary)
    in_a_cluster(stage, play)


@only_azimuth
@needs((6, 2))
def a_failover_in_the_middle_of_a_switchover_leaves_nobody_deaf(stage: Stage) -> None:
    """Azimuth cannot move a subscriber to the new primary without a gap once the old Redis is dead. So it must
    disconnect the subscriber, instead of leaving it connected without messages."""
    def play(cluster: Cluster, primary: ClusterNode, successor: ClusterNode) -> list[Seat]:
        with Crowd(cluster.nodes, primary.redis, ALL) as crowd:
            cluster.wait_same_data()
            switch_slowly(primary, successor, primary.redis.kill)
            return [seat for seat in judge_a_failover(crowd, cluster, primary) if seat.habit not in habits.SUBSCRIBERS]
    in_a_cluster(stage, play)


@only_azimuth
def i6_a_transaction_does_not_go_on_without_a_lost_command(stage: Stage) -> None:
    """The primary's Redis dies while a transaction's second SET is in flight. The first SET has used up the budget for
    copies, so the second is not kept for a replay. The new primary must not run the first SET alone."""
    with reused(stage) as (cluster, primary, others), others[0].client(timeout=30) as client:
        expect(client.cmd("AZIMUTH", "ERRORS", "on"), "OK")
        begin(client, ["SET", "gap:first", "x" * (DEFAULT_SHARE // 2 - 100_000)])  # two workers share the budget
        harness.freeze(primary.redis.process)
        client.send("SET", "gap:second", "x" * 110_000)
        # Give azimuth time to forward the command to the frozen Redis. If azimuth is slower than that, the whole
        # transaction may run at the new primary, which the test also accepts.
        client.silent(0.05)
        primary.redis.kill()
        reply_or_disconnect(client)
        reply_or_disconnect(client, "EXEC")
        with cluster.wait_primary(but=primary).client() as reader:
            assert reader.cmd("EXISTS", "gap:first", "gap:second") != 1


# --- when following ------------------------------------------------------------------------------


@only_azimuth
@needs((6, 2))
def the_same_when_following(stage: Stage) -> None:
    """Here azimuth follows servers whose failovers it does not control. It resends a blocked pop to the new primary
    only if the old Redis has unblocked that pop. It disconnects subscribers, because they may have missed messages."""
    servers = group(stage, 2)
    node = Follower(stage, servers)

    def by_failover(old: RedisServer, _: RedisServer) -> Move:
        expect(ask(old, "FAILOVER"), "OK")
        return Move(replaced=True, demoted=True, seamless=False)

    def by_promotion(_: RedisServer, new: RedisServer) -> Move:
        expect(ask(new, "REPLICAOF", "NO", "ONE"), "OK")
        return FAILOVER

    def by_death(old: RedisServer, new: RedisServer) -> Move:
        old.kill()
        return by_promotion(old, new)

    def play(way: Callable[[RedisServer, RedisServer], Move]) -> list[Seat]:
        old, new = servers
        node.wait_primary(old)
        with Crowd([node] * 2, old, ALL) as crowd:
            wait_in_sync(old, new)
            move = way(old, new)
            node.wait_primary(new)
            cut = crowd.judge(new, move)
        if way is by_death:
            old.restart()
        wait_all_gone(servers)
        servers.reverse()
        replicate(new, old)
        # Some blocked clients may be disconnected, because azimuth may learn of the new primary before it reads the old
        # primary's reply that unblocks their pops.
        others = [seat for seat in cut if seat.habit not in habits.POPS]
        staged(others or len(cut) < 2 * len(habits.POPS), "the new roles were known before Redis had ended any pop")
        return others

    for way in (by_failover, by_promotion, by_death):
        repeat(stage, lambda: play(way))


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
