#!/usr/bin/python3
"""Tests the setting `reads.scripts`, which lets replicas run read-only scripts."""
# load: 12 s, 40 % of a core
import contextlib
import hashlib

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, free_port, held, needs, only_azimuth, wait_until
from node import hang_up
from reading import replicas_of, route
from resp import Client, Closed
from rest import Rest

ON = "[reads]\nscripts = true\n"
ROLE = "redis.call('INFO', 'replication'):match('role:(%a+)')"
WHERE = f"return {{{ROLE}, redis.call('GET', KEYS[1])}}"
ENDLESS = "while true do end"


def sha(script: str) -> str:
    return hashlib.sha1(script.encode()).hexdigest()


def runs_nearby(client: Client, *command: str) -> None:
    def at_replica() -> bool:
        reply = client.cmd(*command, "1", "k")
        assert reply in ([b"slave", b"v"], [b"master", b"v"]), reply
        return bool(reply[0] == b"slave")
    wait_until(at_replica, what=f"{command[0]} at a replica")


def set_busy_after(node: ClusterNode, milliseconds: int) -> None:
    with node.redis.connect() as direct:
        assert direct.cmd("CONFIG", "SET", "busy-reply-threshold", milliseconds) == "OK"


@only_azimuth
@needs((7, 0))
def scripts_that_name_keys_are_routed_as_reads(stage: Stage) -> None:
    with Cluster(stage, members=2, sidecars=1, start=False) as cluster:
        ports = {node.id: free_port() for node in cluster.nodes}
        for node in cluster.nodes:
            node.more_text = f'[[listen]]\naddress = "127.0.0.1:{ports[node.id]}"\nprotocol = "rest"\n'
            node.start()
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        cluster.write(primary, "k", "v")
        with primary.client() as client:
            library = (f"#!lua name=l\nredis.register_function{{function_name='where', flags={{'no-writes'}},"
                       f"callback=function(KEYS) {WHERE} end}}")
            assert client.cmd("FUNCTION", "LOAD", library) == b"l"
            assert client.cmd("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all") == "OK"
        cluster.wait_same_data()
        for node, reason in (near, "read-local"), (cluster.by_id("s1"), "read-region"):
            with node.client() as client, contextlib.closing(Rest(ports[node.id], "app:secret")) as rest:
                assert route(client, "EVAL_RO", WHERE, "1", "k") == (primary.id, "not-replica-safe")
                node.more_text += ON
                node.write()
                hang_up(node.process, lambda node=node: node.events("reloaded"), "the reload")
                wait_until(lambda reason=reason: client.cmd("GET", "k") and
                           route(client, "EVAL_RO", WHERE, "1", "k") == (near.id, reason), what="the route")
                assert route(client, "EVAL_RO", WHERE, "0") == (primary.id, "not-replica-safe")
                assert client.cmd("EVAL_RO", f"return {ROLE}", "0") == b"master"
                runs_nearby(client, "EVAL_RO", WHERE)
                runs_nearby(client, "FCALL_RO", "where")
                wait_until(lambda: rest.get("/fcall_ro/where/1/k") == (200, {"result": ["slave", "v"]}), what="REST")
                check_order(client)
                check_loading(client, node.id)
        with near.client() as client:
            check_flushing(client)


def check_order(client: Client) -> None:
    """Checks the order of scripts that follow writes, and of scripts that fail only at the replica."""
    picky = f"if {ROLE} == 'slave' then return redis.error_reply(ARGV[1]) end return redis.call('GET', KEYS[1])"
    for count in range(30):
        value = str(count).encode()
        assert client.cmd("SET", "n", value) == "OK"
        held(client.cmd("EVAL_RO", WHERE, "1", "n")[1] == value, "a script misses its session's write")
        error = ("MINE no", "WRONGTYPE no")[count % 2]
        script = ("EVAL_RO", picky, "1", "n", error)
        replies = client.pipeline(("GET", "k"), script, ("GET", "k"), ("INCR", "n"), script)
        assert replies == [b"v", value, b"v", count + 1, b"%d" % (count + 1)], replies


def check_loading(client: Client, salt: str) -> None:
    """Checks that a script which first ran at the primary can be called by its SHA at the replica, and vice versa."""
    at_primary, at_replica = f"{WHERE} -- EVAL {salt}", f"{WHERE} -- EVAL_RO {salt}"
    assert client.cmd("EVAL", at_primary, "1", "k") == [b"master", b"v"]
    runs_nearby(client, "EVALSHA_RO", sha(at_primary))
    runs_nearby(client, "EVAL_RO", at_replica)
    assert client.cmd("EVALSHA", sha(at_replica), "1", "k") == [b"master", b"v"]


def check_flushing(client: Client) -> None:
    def is_unknown() -> bool:
        return str(client.cmd("EVALSHA_RO", sha(WHERE), "1", "k")).startswith("NOSCRIPT")
    runs_nearby(client, "EVAL_RO", WHERE)
    assert client.pipeline(["MULTI"], ["SCRIPT", "FLUSH"], ["EXEC"])[-1] == ["OK"]
    assert all(is_unknown() for _ in range(10))
    assert client.cmd("SCRIPT", "FLUSH") == "OK"
    wait_until(is_unknown, what="the flush")
    wait_until(lambda: client.cmd("EVAL", WHERE, "1", "k") and
               client.cmd("EVALSHA_RO", sha(WHERE), "1", "k") == [b"slave", b"v"], what="the script is loaded anew")


@only_azimuth
@needs((7, 0))
def a_long_script_disconnects_nobody_with_a_primary_or_without(stage: Stage) -> None:
    with Cluster(stage, members=2, sidecars=1, text=ON) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        for node in primary, near:
            set_busy_after(node, 200)
        with near.client(timeout=90) as client, near.client(timeout=90) as other, \
                cluster.by_id("s1").client(timeout=90) as beside:
            runs_nearby(client, "EVAL_RO", WHERE)
            client.send("EVAL_RO", ENDLESS, "1", "k")
            client.send("GET", "k")
            wait_until(lambda: other.cmd("SCRIPT", "KILL") == "OK", what="the script runs at the primary")
            assert "Script killed" in str(client.read())
            assert client.read() == b"v"

            unloaded = f"{WHERE} -- only the primary has it"
            for each in client, other, beside:
                assert each.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
                assert each.cmd("EVAL", unloaded, "1", "k") == [b"master", b"v"]
                runs_nearby(each, "EVAL_RO", WHERE)
            # The script will block the replica for 2.5 s, which is longer than azimuth lets a connection stay silent.
            set_busy_after(near, 2500)
            # The test needs a cluster without a primary. Kill the primary's azimuth before its Redis, or that azimuth
            # might still vote to promote the replica.
            primary.kill()
            primary.redis.kill()
            wait_until(lambda: all(node.status()["primary"] is None for node in cluster.nodes if node.runs()),
                       what="no primary")
            for each in beside, client:
                assert each.cmd("EVALSHA_RO", sha(unloaded), "1", "k") == [b"slave", b"v"]
                assert str(each.cmd("EVALSHA_RO", sha("unknown"), "1", "k")).startswith("NOSCRIPT")
                assert each.cmd("EVAL_RO", "return redis.error_reply('MINE no')", "1", "k") == "MINE no"
            client.send("EVAL_RO", ENDLESS, "1", "k")
            try:
                assert [each.cmd("GET", "k") for each in (other, beside)] == [b"v", b"v"]
            except Closed as error:
                raise harness.Late("the script was killed after the last try of a read",
                                   stall_s=harness.BRIEF_STALL_S) from error
            assert "Script killed" in str(client.read())


if __name__ == "__main__":
    harness.run(__doc__)
