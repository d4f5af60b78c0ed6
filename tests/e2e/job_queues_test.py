#!/usr/bin/python3
"""Tests the Redis behaviour that job queues (BullMQ, Celery, RQ, Sidekiq) and their dashboards rely on.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
# load: 65 s, 85 % of a core
# checks: release
# full: release --jobs 10000 --kills 5
import contextlib
import hashlib
import time
from concurrent.futures import ThreadPoolExecutor

import harness
import node_modules
from cluster import Cluster
from harness import needs, only_azimuth, promptly, wait_until
from load import DISCONNECTED, reply_or_disconnect
from queues import WORKERS, BullMq, Celery, Rq, Sidekiq, SupervisedRq
from resp import Closed, RespError


@only_azimuth
def a_transaction_finds_its_script_after_a_restart(stage):
    """Libraries send a script with EVAL once, and from then on use EVALSHA, even inside MULTI.

    Inside MULTI a library cannot recover from NOSCRIPT, since the rest of the transaction has already run. Azimuth must
    therefore reload the script after Redis restarts.
    """
    redis = stage.redis()
    front = stage.azimuth(redis, workers=2)
    body = "return redis.call('INCR', KEYS[1])"
    run = ["EVALSHA", hashlib.sha1(body.encode()).hexdigest(), "1", "n"]
    with front.connect() as first, front.connect() as other:
        assert first.cmd("EVAL", body, "1", "n") == 1
        for _ in range(2):
            redis.kill()
            redis.restart()
            wait_until(lambda: first.cmd("PING") == other.cmd("PING") == "PONG", what="azimuth reconnects")
            got = other.pipeline(["MULTI"], ["SET", "a", "1"], run, run, ["EXEC"])
            assert got == ["OK", "QUEUED", "QUEUED", "QUEUED", ["OK", 1, 2]], got
            got = first.pipeline(run, ["MULTI"], ["EVALSHA", "0" * 40, "0"], ["EXEC"])
            assert got[0] == 3 and str(got[3][0]).startswith("NOSCRIPT"), got
        # As on redis-server, a script that was flushed is gone.
        assert first.cmd("SCRIPT", "FLUSH") == "OK"
        assert first.pipeline(["MULTI"], run, ["EXEC"])[2][0].startswith("NOSCRIPT"), "flushed"


@only_azimuth
def a_transaction_finds_its_script_at_the_next_primary(stage):
    body = "return redis.call('INCR', KEYS[1])"
    run = ["EVALSHA", hashlib.sha1(body.encode()).hexdigest(), "1", "n"]
    with Cluster(stage, 2, witnesses=1) as cluster:
        primary = cluster.wait_whole()
        clients = [node.client(timeout=30) for node in cluster.members()]
        for number, client in enumerate(clients, 1):
            assert client.cmd("EVAL", body, "1", "n") == number
        cluster.switch_over(primary)
        cluster.wait_primary(but=primary)
        for number, client in enumerate(clients):
            got = client.pipeline(["MULTI"], run, run, ["EXEC"])
            assert got[3] == [3 + 2 * number, 4 + 2 * number], got


@only_azimuth
@needs(redis=(7, 0))
def a_script_is_killed_from_any_database(stage):
    """SCRIPT KILL must work for a client that has selected a database other than 0.

    While the client waits behind the script, it loses its connection to Redis. A new connection would normally begin
    with SELECT, which a busy Redis refuses.
    """
    front = stage.azimuth(stage.redis("--busy-reply-threshold", "1500"))
    with front.connect() as stuck, front.connect() as client:
        assert client.cmd("SELECT", "1") == "OK"
        stuck.send("EVAL", "while true do end", "0")
        wait_until(lambda: str(client.cmd("GET", "k")).startswith("BUSY"), what="BUSY")
        assert client.cmd("FUNCTION", "KILL").startswith("BUSY") and client.cmd("SCRIPT", "KILL") == "OK"
        assert isinstance(stuck.read(), RespError)
        assert client.cmd("GET", "k") is None


@only_azimuth
@needs(redis=(6, 2))
def whoever_selects_back_and_forth_is_not_asked_for_each_time(stage):
    """StackExchange.Redis switches databases all the time, so azimuth caches that a user may run SELECT.

    Despite that cache, a user who loses the right must be refused at once.
    """
    redis = stage.redis()
    front = stage.azimuth(redis, workers=2)
    with front.connect() as admin, front.connect() as client, redis.connect() as there:
        assert admin.cmd("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all") == "OK"
        assert client.cmd("AUTH", "u", "p") == "OK"

        def asked():
            return int(there.cmd("INFO", "commandstats").decode().split("cmdstat_select:calls=")[1].split(",")[0])

        def round_trip():
            return client.pipeline(["SELECT", "1"], ["INCR", "n"], ["SELECT", "0"], ["SET", "n", "0"])

        assert round_trip() == ["OK", 1, "OK", "OK"]
        before = asked()
        for n in range(2, 52):
            assert round_trip() == ["OK", n, "OK", "OK"]
        assert asked() - before < 50, "asked twice a second, not a hundred times"
        assert str(client.cmd("SELECT", "01")) == str(there.cmd("SELECT", "01"))
        assert admin.cmd("ACL", "SETUSER", "u", "-select") == "OK"
        assert client.cmd("SELECT", "1").startswith("NOPERM")


@only_azimuth
def replicas_are_named_as_clients_reach_them(stage):
    """Redisson waits for as many replicas as INFO lists. So INFO must omit azimuth's own replication connections and
    non-voting replicas."""
    with Cluster(stage, 3, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        ports = {node.listen_port for node in cluster.members() if node is not primary}
        cluster.add("reader", voter=False).start()
        cluster.wait_whole()
        for node in cluster.nodes:
            with node.client() as client, node.client(resp=3) as other:
                wait_until(lambda: len(client.cmd("ROLE")[2]) >= 2, what="the voters, though nothing is written")
                for info in (client.cmd("INFO", "replication"), client.cmd("INFO"), other.cmd("INFO", "replication")):
                    lines = [line for line in info.decode().splitlines() if ":ip=" in line]
                    assert {int(line.split("port=")[1].split(",")[0]) for line in lines} == ports, lines
                    assert b"connected_slaves:2\r\n" in info, info
                assert {int(port) for _, port, _ in client.cmd("ROLE")[2]} == ports
                assert client.cmd("WAIT", 0, 0) == 2


@only_azimuth
def celerys_control_subscription_ends_only_with_a_dead_primary(stage):
    with Cluster(stage, 2, witnesses=1) as cluster:
        first = cluster.wait_whole()

        def subscribe(pattern):
            clients = [node.client(timeout=60) for node in cluster.members()]
            assert all(client.cmd("AZIMUTH", "ERRORS", "on") == "OK" for client in clients)
            assert all(client.cmd("PSUBSCRIBE", pattern)[2] == 1 for client in clients)
            return clients

        workers, others = subscribe("/0.celery.pidbox"), subscribe("news.*")
        cluster.switch_over(first)
        cluster.wait_primary(but=first)
        second = cluster.wait_whole()
        pongs = [reply_or_disconnect(client, "PING") for client in workers + others]
        promptly(DISCONNECTED not in pongs, "a subscriber was not moved in time")
        assert pongs == [[b"pong", b""]] * 4, pongs
        second.redis.kill()
        cluster.wait_primary(but=second)
        assert all(client.read_to_end() == b"" for client in workers)
        assert all(client.cmd("PING") == [b"pong", b""] for client in others)


# --- real queues: a loss of Redis costs them no more workers and jobs than it does on redis-server ---------------


def play(stage, address, lose_redis, losses=1, settle=lambda: None, patch_celery=False):
    """Runs all job queues against `address`, and checks that they survive `losses` outages of Redis.

    `lose_redis` causes one outage, and is called while the queues are busy. `settle` is called before each outage, to
    wait until the servers have recovered from the previous one.
    """
    jobs = stage.options.jobs
    # RQ comes first in the list, because its exited workers are restarted only while the test waits for that queue.
    busy = [SupervisedRq(address, jobs), BullMq(address, jobs, node_modules.modules_directory(stage.options)),
            Celery(address, jobs, patched=patch_celery), Sidekiq(address, jobs)]
    idle = Rq(address, 10)
    queues = [*busy, idle]

    def work(allowed, awaited):
        for queue in busy:
            queue.allow(allowed)
        for queue in busy:
            queue.wait_for_job(awaited)

    try:
        for queue in queues:
            queue.start_workers()
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda queue: queue.add(), busy))
        for queue in queues:
            queue.wait_for_workers()
        # Split the jobs into equal batches: one before the first outage, one for each outage, and one after the last.
        share = jobs // (losses + 2)
        for loss in range(1, losses + 1):
            # Do not wait for the last ten jobs of the batch, because the previous outage may have lost them.
            work(allowed=loss * share, awaited=loss * share - 10)
            settle()
            work(allowed=(loss + 1) * share, awaited=loss * share + 10)
            lose_redis()
        for queue in queues:
            queue.allow(jobs)
        idle.add()
        for queue in queues:
            queue.finish(losses)
            queue.check_runs(losses)
    finally:
        for queue in queues:
            queue.end()


@harness.test
def queues_outlast_a_redis_that_is_away_for_8_seconds(stage):
    """The outage is longer than the default hold timeout of five seconds, so azimuth cannot hide it from the queues."""
    redis = stage.redis("--appendonly", "yes", "--appendfsync", "no")
    front = stage.azimuth(redis)

    def serves():
        with contextlib.suppress(OSError, Closed), front.connect() as client:
            return client.cmd("SET", "back", "1") == "OK"

    def stay_away():
        redis.kill()
        time.sleep(8)
        redis.restart()
        wait_until(serves, what="Redis is back")

    play(stage, front.address, stay_away, patch_celery=True)


@only_azimuth
def queues_outlast_the_loss_of_primaries(stage):
    with Cluster(stage, 3, listen=f'durability = "{stage.options.durability}"') as cluster:
        first = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not first)

        def kill_primary():
            primary = cluster.wait_primary()
            primary.redis.kill()
            cluster.wait_primary(but=primary)
            primary.redis.restart()

        play(stage, ("127.0.0.1", replica.listen_port), kill_primary, stage.options.kills, cluster.wait_whole)


@only_azimuth
def celery_goes_on_after_a_lost_acknowledgement(stage):
    """Celery must finish its jobs although a failover loses the acknowledgement of a job.

    Such a job occupies its worker's only prefetch slot until the worker reconnects.
    """
    with Cluster(stage, 2, witnesses=1) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.members() if node is not primary)
        celery = Celery(("127.0.0.1", replica.listen_port), 20, processes=1)
        try:
            celery.start_workers()
            celery.add()
            celery.wait_for_workers()
            wait_until(lambda: celery.waiting() == celery.jobs - 2 * WORKERS and len(celery.postponed()) == WORKERS,
                       90, "each worker runs one job and has prefetched another")
            primary = cluster.wait_whole()
            primary.redis.freeze()
            celery.allow(celery.jobs)
            cluster.wait_primary(but=primary)
            celery.finish(losses=1)
            celery.check_runs(losses=1)
        finally:
            celery.end()


@only_azimuth
def busy_workers_at_the_members_lose_no_job_in_a_rolling_restart(stage):
    with Cluster(stage, 3, workers=2) as cluster:
        primary = cluster.wait_whole()
        addresses = [("127.0.0.1", node.listen_port) for node in cluster.nodes]
        # Sidekiq is much faster than Celery. To keep both busy during each restart, Sidekiq gets more jobs, and starts
        # each batch after Celery.
        queues = [Celery(addresses[0], 400, processes=1, patched=True), Sidekiq(addresses[0], 3000)]
        try:
            for queue in queues:
                for count, address in enumerate(addresses, 1):
                    queue.environment["REDIS_URL"] = queue.url_at(address)
                    queue.start_workers(count)
                queue.add()
            for queue in queues:
                queue.wait_for_workers()
            for done, node in enumerate(sorted(cluster.nodes, key=lambda node: node is primary)):
                for queue in queues:
                    queue.allow((done + 1) * queue.jobs // 4)
                    queue.wait_for_job(done * queue.jobs // 4 + 15)
                node.process.terminate()
                assert node.process.wait(60) == 0
                node.start()
                cluster.wait_whole()
            # No job may be lost, provided that the primary stepped down gracefully and azimuth moved Celery's
            # subscriptions to the new primary. A stalled machine can prevent either, so check both first.
            harness.in_time(primary.events("stepped_down"), "the primary handed over")
            promptly(not any(node.events("subscriber_not_moved") for node in cluster.nodes), "subscribers moved")
            for queue in queues:
                queue.allow(queue.jobs)
                queue.finish(losses=0)
        finally:
            for queue in queues:
                queue.end()


def more_options(parser):
    node_modules.add_options(parser)
    parser.add_argument("--jobs", type=int, default=300, help="of each queue")
    parser.add_argument("--kills", type=int, default=1, help="of primaries")
    parser.add_argument("--durability", choices=("async", "quorum"), default="async", help="in the cluster")


if __name__ == "__main__":
    node_modules.run(__doc__, more_options)
