"""Tests commands of Redis 8.10 and Valkey 9.2, and commands that azimuth does not know, in every mode.

A Redis module, newer_module.c, adds these commands to real servers.
"""
# load: 15 s, 40 % of a core
import functools
import os
import pathlib
import re
import subprocess
from collections.abc import Callable

import harness
from cluster import Cluster
from followed import Follower, ask, group, info
from harness import RedisServer, Stage, free_port, needs, only_azimuth, wait_until
from redis_cluster import RedisCluster, slot_of
from resp import Client
from rest import PASSWORD, Rest
from sharded import Sharded, expect, expect_error

Connect = Callable[[], Client]


@functools.cache
def module() -> tuple[str, str]:
    path = os.path.join(harness.directory(), "newer.so")
    source = pathlib.Path(__file__).with_name("newer_module.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path, source], check=True, timeout=60)
    return "--loadmodule", path


def total(servers: list[RedisServer], section: str, field: str) -> int:
    return sum(int(info(server, section)[field]) for server in servers)


def state_is_the_clients_own(connect: Connect, keys: list[str]) -> None:
    a, b = connect(), connect()
    expect([a.cmd("HIMPORT", "PREPARE", "u", "name"), b.cmd("HIMPORT", "PREPARE", "u", "sku")], ["OK", "OK"])
    for key in keys:
        expect(a.pipeline(["HIMPORT", "SET", key, "u", "alice"], ["HGETALL", key], ["DEL", key]),
               ["OK", [b"name", b"alice"], 1])
        expect(b.pipeline(["MULTI"], ["HIMPORT", "SET", key, "u", 7], ["HGETALL", key], ["DEL", key], ["EXEC"])[-1],
               ["OK", [b"sku", b"7"], 1])
    expect([a.cmd("HIMPORT", "DISCARD", "u"), b.cmd("RESET")], [1, "RESET"])
    for client in (a, b, connect()):
        for key in keys:
            expect_error(client.cmd("HIMPORT", "SET", key, "u", 1), "ERR no such fieldset")
    a, b = connect(), connect()
    expect([a.cmd("NEW.KEEP", "a"), b.cmd("NEW.KEEP", "b"), a.cmd("NEW.RECALL")], ["OK", "OK", b"a"])
    a.close()
    expect([connect().cmd("NEW.RECALL"), b.cmd("NEW.RECALL")], [None, b"b"])


def blocking_holds_up_nobody(connect: Connect, servers: list[RedisServer], key: str) -> None:
    readers = []
    for command in (["TS.READ", key, "$", "BLOCK", 600_000, 1], ["NEW.WAIT", key, 600_000]):
        readers.append(connect())
        readers[-1].send(*command)
        wait_until(lambda: total(servers, "clients", "blocked_clients") == len(readers), 60, f"{command} blocks")
        expect(connect().pipeline(["SET", key, 1], ["DEL", key]), ["OK", 1])
    for server in servers:
        for blocked in re.findall(rb"^id=(\d+) .* flags=b ", ask(server, "CLIENT", "LIST"), re.MULTILINE):
            expect(ask(server, "CLIENT", "UNBLOCK", blocked), 1)
    expect([reader.read() for reader in readers], [[], []])


def connections_stay_shared(connect: Connect, servers: list[RedisServer], key: str, *more: list[str]) -> None:
    clients = [connect() for _ in range(60)]
    before = total(servers, "stats", "total_connections_received")
    for client in clients:
        expect(client.cmd("CLIENT", "MAINT_NOTIFICATIONS", "ON"),
               "ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.")
        expect(client.pipeline(["JSON.GET", key], ["FT.SEARCH", "index", key], *more), [0] * (2 + len(more)))
    # The 60 clients must not get a connection each. The bound leaves room for the connections that azimuth renews every
    # second, but a stalled run may still exceed it.
    harness.promptly(total(servers, "stats", "total_connections_received") - before < 45, "few connections are made")


def play(connect: Connect, servers: list[RedisServer], keys: list[str]) -> None:
    connections_stay_shared(connect, servers, keys[-1])
    state_is_the_clients_own(connect, keys)
    blocking_holds_up_nobody(connect, servers, keys[-1])


def play_over_rest(port: int, keys: list[str]) -> None:
    rest = Rest(port)
    for key in keys:
        expect(rest.post("/pipeline", [["NEW.CARD", "x", key], ["TS.READ", key, "0"], ["SUNIONCARD", 1, key]]),
               (200, [{"result": 0}, {"result": []}, {"result": 0}]))
    expect(rest.post("/multi-exec", [["NEW.KEEP", "v"], ["NEW.RECALL"]]), (200, [{"result": "OK"}, {"result": "v"}]))
    expect([rest.post("/", ["NEW.KEEP", "v"])[0], rest.post("/", ["NEW.RECALL"])], [200, (200, {"result": None})])
    for command in (["HIMPORT", "PREPARE", "u", "f"], ["TS.READ", keys[0], "$", "BLOCK", 0, 1]):
        assert "not supported over REST" in rest.post("/", command)[1]["error"], command
    rest.close()


@only_azimuth
@needs(redis=(7, 0))
def in_front_of_one_redis(stage: Stage) -> None:
    redis = stage.redis(*module())
    front = stage.azimuth(redis)
    play(front.connect, [redis], ["k"])
    client = front.connect()
    expect(client.cmd("HIMPORT", "PREPARE", "u", "name"), "OK")
    redis.kill()
    # Azimuth must disconnect the client, because the state from HIMPORT PREPARE was lost with the Redis connection.
    expect(client.read_to_end(), b"")


@only_azimuth
@needs(redis=(7, 0))
def an_operator_lets_a_module_share_connections(stage: Stage) -> None:
    redis = stage.redis(*module())
    front = stage.azimuth(redis, settings=['limits.shared_commands=["new.c*"]'])
    connections_stay_shared(front.connect, [redis], "k", ["NEW.CARD", "x", "k"])


@only_azimuth
@needs(redis=(7, 0))
def in_a_cluster_at_a_replica_and_at_a_sidecar(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, redis=module()) as cluster:
        cluster.wait_whole()
        primary = cluster.wait_primary()
        for node in (next(each for each in cluster.members() if each is not primary), cluster.nodes[-1]):
            cluster.write(node, "ready", 1)
            play(node.client, [primary.redis], ["k"])


@only_azimuth
@needs(redis=(7, 0))
def following_a_group(stage: Stage) -> None:
    servers = group(stage, 2, *module())
    node = Follower(stage, nodes=servers)
    node.wait_primary(servers[0])
    play(node.client, servers[:1], ["k"])
    expect_error(node.client().cmd("ACL", "SETROLE", "reader", "+get"), "ERR azimuth:", "only one server")


@only_azimuth
@needs(redis=(7, 0))
def over_shards_also_when_a_slot_moves_or_a_connection_is_lost(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.shared(*module()))
    play(site.connect, site.cluster.primaries, site.keys)
    # With `errors=True`, the client stays connected when the test kills azimuth's connections to Redis below.
    client = site.connect(errors=True)
    expect(client.cmd("HIMPORT", "PREPARE", "u", "name"), "OK")
    expect(client.cmd("HIMPORT", "SET", site.keys[0], "u", 1), "OK")
    site.move(site.keys[0]).finish()
    site.ask_primaries("CLIENT", "KILL", "TYPE", "normal")
    for key in site.keys:
        wait_until(lambda: client.cmd("HIMPORT", "SET", key, "u", 2) == "OK", 60, "the fieldset is there")
        expect(client.cmd("HGETALL", key), [b"name", b"2"])
    expect_error(client.cmd("HIMPORT", "PREPARE", "large", "f" * 2**20), "ERR azimuth:", "1 MiB")
    expect_error(client.cmd("ACL", "DELROLE", "reader"), "ERR azimuth:", "only one server")
    expect_error(client.cmd("XREAD", "MAXCOUNT", 1, "STREAMS", *site.keys, 0, 0, 0), "CROSSSLOT")


@only_azimuth
@needs(redis=(7, 0))
def no_client_sees_moved_whatever_command_says(stage: Stage) -> None:
    without = ("--rename-command", "COMMAND", "")
    for cluster in (RedisCluster.shared(*module()), RedisCluster.of(stage, *module(), *without)):
        site = Sharded(stage, cluster)
        for key in site.keys:
            for read in (["SUNIONCARD", 1, key], ["JSON.GET", key], ["FT.SEARCH", "i", key], ["NEW.CARD", "x", key]):
                client = site.connect()
                expect(client.pipeline(read, ["SADD", key, 1], read, read, ["DEL", key], read), [0, 1, 1, 1, 1, 0])
                expect(client.pipeline(["MULTI"], read, ["EXEC"], ["SADD", key, 1], ["DEL", key])[2:], [[0], 1, 1])
        apart = [["NEW.CARD", "x", key] for key in site.keys]
        assert "CROSSSLOT" in site.connect().pipeline(["MULTI"], *apart, ["EXEC"])[-1]


@only_azimuth
@needs(redis=(7, 0))
def the_conditions_of_exec_reach_the_shard_of_their_keys(stage: Stage) -> None:
    """EXEC takes conditions since Valkey 9.2. An older server refuses them, and its count of refusals shows where the
    transaction has arrived."""
    if harness.server_version() >= ("valkey", (9, 2)):
        raise harness.Skipped("this server does not refuse the conditions")
    site = Sharded(stage, RedisCluster.of(stage))
    client = site.connect()

    def refusals() -> list[int]:
        counts = (re.search(rb"cmdstat_exec:.*rejected_calls=(\d+)", text)
                  for text in site.ask_primaries("INFO", "commandstats"))
        return [int(count[1]) if count else 0 for count in counts]

    def run(queued: list[str], *conditions: str) -> object:
        return client.pipeline(["MULTI"], queued, ["EXEC", *conditions])[-1]

    for key in site.keys:
        expected = refusals()
        expected[site.cluster.owners[slot_of(key)]] += 2
        expect_error(run(["INCR", key], "IFEQ", key, "nx", "xx", f"{{{key}}}2"), "EXECABORT", "wrong number")
        expect_error(run(["PING"], "IFNE", key, "v", "NX", key), "EXECABORT", "wrong number")
        expect(refusals(), expected)
    here, there = site.keys[:2]
    expect_error(run(["INCR", here], "NX", there), "EXECABORT", "CROSSSLOT")
    for malformed in (["IFEQ", here], ["UNLESS", here]):
        expect_error(run(["INCR", here], *malformed), "EXECABORT", "wrong number")
    expect(refusals(), expected)
    expect(run(["INCR", here]), [1])


@only_azimuth
@needs(redis=(7, 0))
def over_rest_nothing_is_kept(stage: Stage) -> None:
    login, ports = [f'redis.password="{PASSWORD}"'], [free_port(), free_port()]
    stage.azimuth(stage.redis(*module(), "--requirepass", PASSWORD), settings=login,
                  extra=["--rest", f"127.0.0.1:{ports[0]}"])
    play_over_rest(ports[0], ["k"])
    site = Sharded(stage, RedisCluster.of(stage, *module(), password=PASSWORD), settings=login,
                   extra=["--rest", f"127.0.0.1:{ports[1]}"])
    play_over_rest(ports[1], site.keys)


if __name__ == "__main__":
    harness.run(__doc__)
