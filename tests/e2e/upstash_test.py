"""Tests the REST listener with the unmodified npm package @upstash/redis, and with libraries that are built on it.

It also covers a failover (invariant I6), and sync tokens in a cluster (invariant I4). A client copies the sync token
from one response into its next request, so that the request sees the client's earlier writes.
"""
# load: 20 s, 80 % of a core
import contextlib
import json
import subprocess
import threading

import node_modules
from cluster import Cluster
from followed import Follower, ask, group, wait_in_sync
from harness import free_port, held, needs, only_azimuth, wait_until
from reading import lose_a_write, reads, replicas_of
from redis_cluster import RedisCluster
from rest import PASSWORD, Rest, Single
from sharded import Sharded

TOKEN = "app:secret"
USER = ("--user", "app", "on", ">secret", "~*", "&*", "+@all")
# With this high limit on lag, azimuth keeps reading at a replica that a test has paused.
LAGGING = "[reads]\nlag_ms_max = 60000\n"
# With this setting, only a sync token guarantees that a request sees the writes made on another connection.
TOKENS_ONLY = 'session_scope = "connection"\n'
# Up to 2.2.3, the rate limiter sends every server EVALSHA, and scripts with a flag that Redis rejects. Later releases
# do that only at Upstash's own hosts. So package.json keeps 2.2.3 beside the latest release, under this name.
LIMITER_WITH_FLAG = "ratelimit-with-flag"


def play(stage, scenario, ports, token=TOKEN, **given):
    """Runs a scenario of tests/clients/upstash.mjs against the REST `ports`, and returns its parsed JSON output."""
    given.update(urls=[f"http://127.0.0.1:{port}" for port in ports], token=token)
    done = subprocess.run(["node", "upstash.mjs", scenario, json.dumps(given)], capture_output=True, text=True,
                          cwd=node_modules.modules_directory(stage.options), timeout=300)
    assert done.returncode == 0, done.stderr[:3000]
    return json.loads(done.stdout)


def rest_cluster(stage, listen=""):
    cluster = Cluster(stage, text=LAGGING, redis=USER, workers=2, regions=True, start=False)
    for node in cluster.nodes:
        node.rest_port = free_port()
        node.more_text = f'[[listen]]\naddress = "127.0.0.1:{node.rest_port}"\nprotocol = "rest"\n{listen}'
        node.start()
    return cluster


def ports(nodes):
    return [node.rest_port for node in nodes]


@contextlib.contextmanager
def lagging(servers, seconds):
    """Makes these replicas apply the primary's writes only once every `seconds`."""
    clients, over = [server.connect() for server in servers], threading.Event()

    def tell(*words):
        for client in clients:
            assert client.cmd("CLIENT", *words) == "OK"

    def catch_up():
        while not over.wait(seconds):
            tell("UNPAUSE")
            tell("PAUSE", 600_000, "WRITE")

    tell("PAUSE", 600_000, "WRITE")
    thread = threading.Thread(target=catch_up)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
        tell("UNPAUSE")


@only_azimuth
def commands_pipelines_transactions_scripts_and_subscriptions(stage):
    play(stage, "sdk", [Single(stage, workers=2).port], PASSWORD)


@only_azimuth
def rate_limiters_and_a_session_store(stage):
    single = Single(stage, workers=1)
    play(stage, "libraries", [single.port], PASSWORD, limiter=LIMITER_WITH_FLAG)
    # Each of the scenario's three rate limiters needs EVAL only once. After that EVALSHA must find the script, although
    # azimuth has changed the script's text by removing a flag that Redis rejects.
    assert single.calls("eval") == 3
    play(stage, "libraries", [Single(stage, workers=1).port], PASSWORD)


@only_azimuth
@needs((6, 2))
def over_shards_the_rate_limiter_needs_only_a_hash_tag(stage):
    port = free_port()
    Sharded(stage, RedisCluster.of(stage, *USER), extra=["--rest", f"127.0.0.1:{port}"])
    play(stage, "tagged", [port], prefix="{latest}")
    play(stage, "tagged", [port], prefix="{earlier}", limiter=LIMITER_WITH_FLAG)


@only_azimuth
@needs((6, 2))
def i4_the_sdk_reads_its_writes_at_any_node_while_replicas_lag(stage):
    with rest_cluster(stage, TOKENS_ONLY) as cluster:
        replicas = replicas_of(cluster, cluster.wait_whole())

        def stale(**options):
            return play(stage, "pairs", ports(cluster.nodes), pairs=stage.options.rounds, **options)

        with lagging([node.redis for node in replicas], 1):
            without = wait_until(lambda: stale(readYourWrites=False), 60, "stale reads without tokens")
            held(stale(readYourWrites=True) == 0, "stale reads with tokens")
        print(f"       {stage.options.rounds} pairs: none stale with tokens, {without} without")
        with lagging([node.redis for node in replicas], 600):
            held(play(stage, "handOver", ports(replicas), value="new") == "new", "stale in another process")


@only_azimuth
@needs((6, 2))
def i4_a_token_covers_reads_and_is_never_refused(stage):
    with rest_cluster(stage, TOKENS_ONLY) as cluster:
        primary = cluster.wait_whole()
        current, behind = replicas_of(cluster, primary)
        clients = {node: Rest(node.rest_port, TOKEN) for node in cluster.nodes}

        def read(node, token=None):
            status, body = clients[node].get("/get/k", **{} if token is None else {"upstash_sync_token": token})
            assert status == 200, body
            return body["result"]

        def token_of(node):
            return clients[node].headers["upstash-sync-token"]

        def reads_locally(node, token):
            before = reads(node).get("read-local", 0)
            return read(node, token) == "new" and reads(node).get("read-local", 0) > before

        cluster.write(primary, "k", "old")
        cluster.wait_same_data()
        with lagging([behind.redis], 600), primary.client() as resp:
            resp.cmd("SET", "k", "new")
            from_resp = resp.cmd("AZIMUTH", "TOKEN").decode()
            assert read(primary) == "new"
            wait_until(lambda: reads_locally(current, ""), what="a read at the current replica")
            for token in (token_of(primary), token_of(current), from_resp, "mine", ".", "az1." + "A" * 38, "x" * 9000):
                wait_until(lambda: read(behind) == "old", what="a read at the replica that lags")
                held(read(behind, token) == "new" and read(behind, token_of(behind)) == "new", token)
        wait_until(lambda: reads_locally(behind, token_of(behind)), what="a token that allows a local read")

        class Writer:
            def cmd(self, *words):
                return clients[primary].post("/", words)[1]["result"]

        lose_a_write(cluster, Writer(), primary)
        assert [read(node, token_of(primary)) for node in (current, behind)] == ["kept", "kept"]


@only_azimuth
@needs((6, 2))
def i4_an_sdk_that_sends_its_token_late_reads_its_writes(stage):
    with rest_cluster(stage, TOKENS_ONLY) as cluster:
        primary = cluster.wait_whole()
        behind = replicas_of(cluster, primary)[0]
        cluster.write(primary, "k", "old")
        cluster.wait_same_data()
        one, other = Rest(behind.rest_port, TOKEN), Rest(behind.rest_port, TOKEN)

        def read(client, release=None):
            named = {"Upstash_Telemetry_Sdk": f"@upstash/redis@v{release},@upstash/ratelimit@2"} if release else {}
            return client.get("/get/k", upstash_sync_token="", **named)[1]["result"]

        with lagging([behind.redis], 600):
            assert one.get("/set/k/new", upstash_sync_token="")[0] == 200
            held(read(one) == "new", "stale on the connection that wrote")
            for release in ("1.34.5", "1.36.0", "1.38.3"):
                wait_until(lambda: read(other, "1.38.4") == "old", what="a read at the replica that lags")
                held(read(other, release) == "new", f"stale with {release}")


class RestFollower(Follower):
    def write(self, text):
        self.rest_port = free_port()
        super().write(f'{text}\n[[listen]]\naddress = "127.0.0.1:{self.rest_port}"\nprotocol = "rest"\n')


@only_azimuth
@needs((6, 2))
def i4_followers_understand_each_others_tokens(stage):
    primary, replica = servers = group(stage, 2, *USER)
    ask(primary, "SET", "k", "old")
    wait_in_sync(*servers)
    one, other = (RestFollower(stage, servers, near=[replica]) for _ in range(2))
    writer, reader = Rest(one.rest_port, TOKEN), Rest(other.rest_port, TOKEN)

    def reads_at_replica(token=""):
        ask(replica, "CONFIG", "RESETSTAT")
        reader.get("/get/k", upstash_sync_token=token)
        return b"cmdstat_get:" in ask(replica, "INFO", "commandstats")

    def write():
        assert writer.get("/set/k/new")[0] == 200
        return writer.headers["upstash-sync-token"]

    wait_until(reads_at_replica, 60, "a read at the replica")
    with lagging([replica], 600):
        held(reader.get("/get/k", upstash_sync_token=write())[1] == {"result": "new"}, "a stale read")
    wait_until(lambda: reads_at_replica(write()), 60, "a token that allows a read at the replica")
    with other.client() as resp:
        wait_until(lambda: resp.cmd("AZIMUTH", "TOKEN", write().rpartition(".")[0]) == "OK", what="valid in RESP")


@only_azimuth
@needs((6, 2))
def i6_the_sdk_goes_through_a_failover_and_repeats_no_increment(stage):
    with rest_cluster(stage, 'durability = "quorum"') as cluster:
        for turn in range(stage.options.failovers):
            primary = cluster.wait_whole()
            victims = [primary.redis.process.pid] + [primary.process.pid] * (turn % 2)
            survivors = [node for node in cluster.nodes if node.process.pid not in victims]
            uncertain = play(stage, "failover", ports(survivors), kill=victims)
            print(f"       {uncertain} increments were reported as uncertain")
            primary.kill(redis=True)
            primary.redis.restart()
            primary.start()


def add_options(parser):
    node_modules.add_options(parser)
    parser.add_argument("--rounds", type=int, default=100, help="pairs of a write and a read")
    parser.add_argument("--failovers", type=int, default=1, help="every second one kills the whole node")


if __name__ == "__main__":
    node_modules.run(__doc__, add_options)
