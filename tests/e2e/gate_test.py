#!/usr/bin/python3
"""Tests that no connection state or extra port lets a client bypass azimuth's checks or learn azimuth's password."""
# load: 4 s, 30 % of a core
# checks: dev
# checks: release --server redis-6.0
# checks: release --server valkey-9
import contextlib
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from cluster_config import Reused, change, direct, served, user_everywhere
from harness import Stage, free_port, needs, only_azimuth, server_has, wait_until
from holding import refused
from resp import Client, Closed, encode
from rest import Rest

SECRET = "azimuths-own-password"


def with_own_user(stage: Stage) -> Cluster:
    cluster = Cluster(stage, sidecars=1, redis=("--user", "own", "on", f">{SECRET}", "~*", "+@all"), start=False)
    for node in cluster.nodes:
        node.redis_text = f'username = "own"\npassword = "{SECRET}"'
        node.start()
    return cluster


reused = Reused(with_own_user)


def reply_to(client: Client, *command: Any) -> Any:
    """Returns the command's reply, skipping MONITOR output."""
    reply = client.cmd(*command)
    while isinstance(reply, str) and reply[0].isdigit():
        reply = client.reply()
    return reply


@only_azimuth
def i12_changes_are_checked_and_spread_whatever_the_connection_did_before(stage: Stage) -> None:
    pasts = [["AUTH blind blind", "MONITOR"], ["MONITOR"], ["MULTI", "SUBSCRIBE news", "DISCARD"]]
    if server_has((6, 2)):
        pasts.append(["MONITOR", "RESET"])
    with reused(stage) as (cluster, primary, replicas):
        change(primary, "ACL SETUSER blind on >blind ~* +@all -monitor")
        for node, past in zip((replicas[0], primary, replicas[1], replicas[0]), pasts):
            change(node, "ACL SETUSER leaver on")
            with node.client(timeout=40) as client:
                for command in past:
                    reply_to(client, *command.split())
                for command in ("CONFIG SET min-replicas-to-write 7", "ACL SETUSER own -replicaof", "REPLICAOF NO ONE"):
                    assert refused(reply_to(client, *command.split()), "ERR azimuth: "), (past, command)
                assert reply_to(client, "CONFIG", "GET", "masterauth") == [b"masterauth", b""], past
                assert reply_to(client, "ACL", "DELUSER", "leaver") == 1, past
            assert not user_everywhere(cluster.members(), "leaver"), past


@only_azimuth
@needs(redis=(6, 2))
def reset_is_not_answered_inside_a_line_of_monitor(stage: Stage) -> None:
    front = stage.azimuth(stage.redis())
    with front.connect() as watcher, front.connect() as writer:
        assert watcher.cmd("MONITOR") == "OK" and writer.cmd("SET", "k", "v" * 8_000_000) == "OK"
        assert not watcher.silent(20)
        assert watcher.cmd("RESET").endswith('vvv"') and watcher.reply() == "RESET"


@only_azimuth
def a_monitor_gets_the_replies_of_its_transaction(stage: Stage) -> None:
    with stage.azimuth(stage.redis()).connect() as watcher:
        assert watcher.cmd("MONITOR") == "OK"
        watcher.send_raw(b"MULTI\r\nPING\r\nPING\r\nEXEC\r\nPING\r\nQUIT\r\n")
        assert watcher.read_to_end().count(b"+PONG\r\n") == 3


@only_azimuth
def a_transaction_that_subscribes_is_followed_only_by_what_needs_no_check(stage: Stage) -> None:
    transaction = [["MULTI"], ["SET", "state", "new"], ["SUBSCRIBE", "news"], ["EXEC"]]
    with reused(stage) as (cluster, primary, replicas):
        change(primary, "ACL SETUSER stayer on")
        for command in ("ACL DELUSER stayer", "CONFIG GET masterauth", "AUTH default any", "WAIT 1 0"):
            with replicas[0].client() as client:
                assert served(replicas[0], client, *transaction)[3] == ["OK", [b"subscribe", b"news", 1]]
                assert change(primary, "PUBLISH news hello") >= 1 and client.read() == [b"message", b"news", b"hello"]
                assert client.cmd("UNSUBSCRIBE")[2] == 0 and client.cmd("GET", "state") == b"new"
                assert client.pipeline(["MULTI"], ["EVAL", "return 7", 0], ["EXEC"])[2] == [7]
                client.send(*command.split())
                assert client.read_to_end() == b"", command
        assert user_everywhere(cluster.members(), "stayer")
        # A transaction with only UNSUBSCRIBE changes no subscription, so later commands must work as usual.
        for protocol in (2, 3):
            with replicas[0].client() as client:
                client.cmd("HELLO", protocol)
                client.sock.sendall(b"MULTI\r\nUNSUBSCRIBE\r\nEXEC\r\nCLIENT SETNAME on\r\nCLIENT GETNAME\r\nQUIT\r\n")
                assert client.read_to_end().endswith(b":0\r\n+OK\r\n$2\r\non\r\n+OK\r\n")
        # With quorum durability, a transaction that subscribes is refused, because azimuth could not hold its reply
        # back until the replicas have the write (invariant I3).
        with replicas[0].client() as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert refused(client.pipeline(*transaction)[3], "EXECABORT")


@only_azimuth
def the_port_for_replication_serves_only_replication(stage: Stage) -> None:
    def calls(node: ClusterNode, command: str) -> bool:
        return f"cmdstat_{command}:".encode() in direct(node, "INFO commandstats")

    with reused(stage) as (cluster, primary, replicas):
        port = int(replicas[0].redis_info("master_port"))
        for command in (["DEBUG", "SLEEP", "0"], ["LPUSH", "past-the-gate", "1"]):
            with Client(("127.0.0.1", port)) as client, contextlib.suppress(Closed):
                assert client.cmd("PING") == "PONG"
                client.send_raw(encode(command) + encode(["PING"]))
                client.read_n(2)
            assert not any(calls(node, command[0].lower()) for node in cluster.members()), command


def settings_in(reply: Any) -> dict[bytes, bytes]:
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2]))


@only_azimuth
def config_get_tells_nothing_of_azimuths_login(stage: Stage) -> None:
    patterns = [["*"], ["MasterAuth"], ["*aut?"], ["[^\\M]aster*"], ["masterauth\0x"], ["primary*"]]
    if server_has((7, 0)):
        patterns += [["hz"] * 20 + ["masterauth"], ["masterauth", "x" * 600_000]]
    with reused(stage) as (cluster, primary, replicas):
        assert direct(primary, "CONFIG GET masterauth")[1] == SECRET.encode()
        for node, protocol in ((primary, 2), (replicas[0], 3), (cluster.by_id("s1"), 2)):
            with node.client(resp=protocol) as client:
                for words in patterns:
                    command = ["CONFIG", "GET", *words]
                    told = client.pipeline(command, ["MULTI"], command, ["EXEC"])
                    assert SECRET not in str(told) and b"own" not in settings_in(told[0]).values(), words[:3]
                everything = settings_in(client.cmd("CONFIG", "GET", "*"))
                whole = settings_in(direct(primary, "CONFIG GET *"))
                assert everything.keys() == whole.keys() and everything[b"dir"] == whole[b"dir"]
                # To hide its login from a CONFIG GET inside a transaction, azimuth needs a CONFIG GET with several
                # arguments. Redis supports that only since 7.0.
                if server_has((7, 0)):
                    queued = settings_in(client.pipeline(["MULTI"], ["CONFIG", "GET", "*"], ["EXEC"])[2][0])
                    assert {name for name in whole if not name.endswith((b"auth", b"user"))} <= queued.keys()

        node, port = cluster.add("s2", member=False), free_port()
        node.more_text = f'[[listen]]\naddress = "http://127.0.0.1:{port}"'
        change(primary, "ACL SETUSER exporter on >look +config +multi +exec")
        node.start()
        wait_until(lambda: node.get("/readyz")[0] == 200, what="the REST listener")
        with contextlib.closing(Rest(port, "exporter:look")) as rest:
            assert rest.post("/", ["CONFIG", "GET", "masterauth"]) == (200, {"result": ["masterauth", ""]})
            assert rest.post("/multi-exec", [["CONFIG", "GET", "masterauth"]]) == (200, [{"result": []}])


if __name__ == "__main__":
    harness.run(__doc__)
