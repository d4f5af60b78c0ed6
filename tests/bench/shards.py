"""Measures azimuth in front of a Redis Cluster, and compares it with predixy, redis-cluster-proxy and direct access.

    /usr/bin/python3 tests/bench/shards.py --azimuth build/release/azimuth --predixy PATH --cluster-proxy PATH

`--only speed`: three primaries with a replica each, and 10,000 keys of 16 bytes. Each proxy has one thread and a core
to itself, and reads at primaries; the servers and redis-benchmark share the other core. The targets take turns, and
figures are medians. "direct" is `redis-benchmark --cluster`, the best case of a cluster client: each connection keeps
to one node. It cannot split a command or a pipeline.

`--only dead_shard`: the p99 latency of a GET at a healthy shard, before and after another shard dies. It is compared
with the same GET in a second cluster, in which no shard dies.

`--only crowd`: connections and memory with 100 simulated nodes and 10,000 clients. Not part of CI.
"""
import collections
import contextlib
import os
import statistics
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from machine import (CLIENT_CORE, SERVER_CORE, Daemon, cpu_ns, median_interval, raise_file_limit,  # noqa: E402
                     ratio_text, rss_kib)
from redis_cluster import RedisCluster  # noqa: E402
from resp import Client, Closed, encode  # noqa: E402
from sharded import Sharded, SimulatedCluster, expect  # noqa: E402

KEYS, KEY, VALUE = 10_000, "key:__rand_int__", "x" * 16

Load = collections.namedtuple("Load", "name clients depth command direct")
# A target is what redis-benchmark connects to. `pid` is the proxy's process id, or None for direct access to Redis.
Target = collections.namedtuple("Target", "name port pid")
Sample = collections.namedtuple("Sample", "proxy_us servers_us rate")

LOADS = [Load("GET, P=1", 50, 1, ["GET", KEY], True),
         Load("SET, P=1", 50, 1, ["SET", KEY, VALUE], True),
         Load("GET, P=16", 50, 16, ["GET", KEY], True),
         Load("SET, P=16", 50, 16, ["SET", KEY, VALUE], True),
         Load("MGET of 10", 50, 1, ["MGET", *[KEY] * 10], False),
         Load("MGET of 100", 50, 1, ["MGET", *[KEY] * 100], False),
         Load("GET, P=64", 50, 64, ["GET", KEY], True),
         Load("GET, P=64, one client", 1, 64, ["GET", KEY], False)]


def azimuth_words(port, seed):
    return ["run", "--listen", f"127.0.0.1:{port}", "--redis", f"cluster://{seed}", "--workers", 1]


def predixy_words(port, seed):
    path = os.path.join(harness.directory(), "predixy.conf")
    with open(path, "w") as file:
        file.write(f"Bind 127.0.0.1:{port}\nWorkerThreads 1\nClusterServerPool {{\nMasterReadPriority 100\n"
                   f"RefreshInterval 1\nServers {{\n+ {seed}\n}}\n}}\n")
    return [path]


def cluster_proxy_words(port, seed):
    return ["--bind", "127.0.0.1", "--port", port, "--threads", 1, "--enable-cross-slot", seed]


def start_proxy(stack, cluster, name, program, words):
    def serves():
        with contextlib.suppress(OSError, Closed), Client(("127.0.0.1", port)) as client:
            return client.cmd("MGET", *(f"key:{n:012}" for n in range(10))) == [VALUE.encode()] * 10

    port = harness.free_port()
    argv = [os.path.abspath(program), *words(port, cluster.nodes[0].endpoint)]
    daemon = stack.enter_context(Daemon(name, argv, harness.directory(), SERVER_CORE))
    daemon.wait_until(serves)
    return Target(name, port, daemon.pid)


def measure(cluster, target, load, requests):
    def clocks():
        return (cpu_ns(target.pid) if target.pid else 0, sum(cpu_ns(node.process.pid) for node in cluster.nodes),
                time.monotonic())

    batch = load.clients * load.depth
    requests = max(2, int(requests) // batch) * batch
    command = load.command if target.pid else ["--cluster", *(w.replace("key:", "{tag}") for w in load.command)]
    argv = ["redis-benchmark", "-q", "-p", target.port, "-c", load.clients, "-P", load.depth, "-r", KEYS,
            "-n", requests, *command]
    before = clocks()
    subprocess.run(list(map(str, argv)), capture_output=True, check=True, timeout=30)
    proxy, servers, seconds = (now - then for now, then in zip(clocks(), before))
    return Sample(proxy / requests / 1000, servers / requests / 1000, requests / seconds)


def compare(cluster, targets, load, options):
    """Returns the samples of each target, by its name. A target's first two runs are left out. They warm the target up
    and find its request rate, from which the number of requests in the next run is calculated."""
    samples = {target: [measure(cluster, target, load, 20_000 / len(load.command))] for target in targets}
    for seconds in [options.seconds / 2] + [options.seconds] * options.rounds:
        for target, taken in samples.items():
            # Direct access uses `redis-benchmark --cluster`, which checks only every 250 ms whether it has finished.
            # Those runs are twice as long, so that this delay distorts the rate less.
            longer = 1 if target.pid else 2
            taken.append(measure(cluster, target, load, taken[-1].rate * seconds * longer))
    return {target.name: taken[2:] for target, taken in samples.items()}


@harness.test
def speed(stage):
    options = stage.options
    os.sched_setaffinity(0, {CLIENT_CORE})
    # Replicas that must not fail over have the flag `nofailover` in CLUSTER NODES, which predixy misreads. Failovers
    # are allowed here only to avoid that flag.
    cluster = RedisCluster.of(stage, "--cluster-replica-no-failover", "no", replicas=1)
    for node in cluster.primaries:  # Every primary is sent all keys, and accepts only those of its own slots.
        node.pipeline(*(["SET", f"key:{n:012}", VALUE] for n in range(KEYS)))
    direct = Target("direct", cluster.nodes[0].port, None)
    measure(cluster, direct, Load("fill", 50, 16, ["SET", KEY, VALUE], True), 15 * KEYS)
    proxies = [("azimuth", not stage.direct and stage.binary, azimuth_words),
               ("predixy", options.predixy, predixy_words),
               ("redis-cluster-proxy", options.cluster_proxy, cluster_proxy_words)]
    print("| load | through | proxy CPU, us a request | servers' CPU, us | requests/s | CPU to predixy |")
    print("|" + " --- |" * 6)
    with contextlib.ExitStack() as stack:
        targets = [start_proxy(stack, cluster, *proxy) for proxy in proxies if proxy[1]]
        for load in (each for each in LOADS if each.name.endswith(tuple(options.load))):
            samples = compare(cluster, targets + [direct] * load.direct, load, options)
            for name, taken in samples.items():
                median = Sample(*map(statistics.median, zip(*taken)))
                ratios = [ours.proxy_us / theirs.proxy_us for ours, theirs in zip(taken, samples.get("predixy", ()))]
                ratio = ratio_text(median_interval(ratios)) if ratios and name == "azimuth" else ""
                print(f"| {load.name} | {name} | {median.proxy_us:.2f} | {median.servers_us:.2f} | "
                      f"{median.rate:,.0f} | {ratio} |", flush=True)


@harness.only_azimuth
def dead_shard(stage):
    """Measures whether a dead shard slows requests to a healthy one. Each p99 latency is also given as a ratio to that
    of the same commands at a second azimuth, whose cluster loses no shard."""
    hold_s = 8
    site, whole = (Sharded(stage, RedisCluster.of(stage), hold_ms=hold_s * 1000, workers=1) for _ in range(2))
    asker, waiter, bystander, control = site.connect(), site.connect(), site.connect(), whole.connect()

    def report(moment, client, *commands):
        times = {client: [], control: []}
        for _ in range(20_000):
            for each, taken in times.items():
                start = time.perf_counter()
                expect(each.pipeline(*commands)[-1], None)
                taken.append(time.perf_counter() - start)
        here, there = (statistics.quantiles(taken, n=100)[98] for taken in times.values())
        print(f"| {moment} | {here * 1e6:.0f} | {here / there:.2f} |", flush=True)

    dead, healthy = ["GET", site.keys[2]], ["GET", site.keys[1]]
    print("| client | p99, us | to the whole cluster's |\n|" + " --- |" * 3)
    report("all shards live", bystander, healthy)
    site.cluster.primaries[2].kill()
    waiter.send(*dead)
    report("during the hold, asks for a healthy shard", bystander, healthy)
    waiter.read()
    report("after the hold, asks for both", asker, dead, healthy)


@harness.only_azimuth
def crowd(stage):
    raise_file_limit()
    cluster, count = SimulatedCluster(stage, stage.options.nodes), stage.options.clients
    site = Sharded(stage, cluster, settings=[f"limits.clients_max={count + 10}"])

    def report(moment):
        connections = [len(node.connections) for node in cluster.nodes]
        print(f"| {moment} | {statistics.median(connections):.0f} | {max(connections)} | "
              f"{rss_kib(site.front.pid) / 1024:.1f} |", flush=True)

    def all_at_once(commands_for, wanted):
        for client in clients:
            client.send_raw(b"".join(map(encode, commands_for(stage.random.sample(site.keys, 3)))))
        for client in clients:
            expect(client.read_n(len(wanted)), wanted)

    print(f"| {len(cluster.nodes)} nodes | connections a node, median | most | RSS, MiB |\n|" + " --- |" * 4)
    report("no client")
    clients = [site.connect() for _ in range(count)]
    all_at_once(lambda keys: [["GET", keys[0]]], [None])
    report(f"{count:,} clients have each read a key")
    all_at_once(lambda keys: [["DEL", *keys]], [0])
    report("... and written at three shards")
    all_at_once(lambda keys: [["MULTI"], ["DEL", keys[0]], ["EXEC"]], ["OK", "QUEUED", [0]])
    report("... and run a transaction")


def add_options(parser):
    parser.add_argument("--predixy", help="path of the binary")
    parser.add_argument("--cluster-proxy", help="path of redis-cluster-proxy")
    parser.add_argument("--load", nargs="+", default=[""], help="only loads whose name ends in one of these")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=0.7, help="of one run")
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--clients", type=int, default=10_000)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
