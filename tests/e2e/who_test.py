"""Tests the features that show which client causes load.

These features are the rankings of the busiest clients and keys, MONITOR for reads at replicas, the log of refusals and
administrative commands, and the counters.
"""
# load: 20 s, 20 % of a core
# checks: dev
# checks: tsan --only a_hammering_client monitor_shows
import json
import re
import subprocess
import threading
from typing import Any

import harness
from client_list import listing, own
from cluster import Cluster
from followed import Follower, group, info
from harness import free_port, only_azimuth, wait_until
from live import PASSWORD, basic, cards, document
from node import Node, get_page, samples
from reading import reads, reads_next_door, replicas_of
from redis_cluster import RedisCluster
from rest import Rest
from sharded import Sharded


class Hammer:
    """Sends one pipeline again and again."""

    def __init__(self, client: Any, *commands: list[Any]) -> None:
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.work, args=(client, commands), daemon=True)

    def work(self, client: Any, commands: tuple[list[Any], ...]) -> None:
        while not self.stopped.wait(0.02):
            client.pipeline(*commands)

    def __enter__(self) -> None:
        self.thread.start()

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.thread.join()


def address_of(client: Any) -> str:
    return "%s:%d" % (client.socket if isinstance(client, Rest) else client.sock).getsockname()


def top(stage: Any, port: int) -> str:
    argv = [stage.binary, "top", "--addr", f"127.0.0.1:{port}"]
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True).stdout


def first(node: Any, ranking: str) -> dict[str, Any]:
    rows = document(node, "now")["rankings"][ranking]
    return rows[0] if rows else {}


def lines_until(monitor: Any, word: str) -> list[str]:
    lines = [monitor.read()]
    while word not in lines[-1]:
        lines.append(monitor.read())
    return lines


@only_azimuth
def a_hammering_client_is_named_at_every_node(stage: Any) -> None:
    with Cluster(stage, workers=2, sidecars=1, redis=("--maxmemory", "64mb")) as cluster:
        primary = cluster.wait_whole()
        door = replicas_of(cluster, primary)[0]
        with door.client() as culprit, primary.client() as other:
            assert culprit.pipeline(["CLIENT", "SETNAME", "batch"], ["SET", "hot", 1]) == ["OK", "OK"]
            with Hammer(culprit, *[["GET", "hot"]] * 50), Hammer(other, ["INCR", "warm"], ["GET", "warm"]):
                row = rf"^{address_of(culprit)} batch @{door.id} +\S+  hot @{door.id} "
                for node in cluster.nodes:
                    wait_until(lambda: re.search(row, top(stage, node.admin_port), re.M), 60, f"top at {node.id}")
                wait_until(lambda: [each["name"] for each in document(door, "now")["rankings"]["keys"]]
                           == ["hot", "warm"], what="the keys of two nodes")
                assert (first(primary, "commands")["name"], first(primary, "users")["name"]) == ("get", "default")
        wait_until(lambda: len(re.findall(r"^[abc]1 +\S+ .iB +64 MiB +2 +0$", top(stage, door.admin_port), re.M)) == 3,
                   60, "the memory, limit, keys and evictions of each Redis")

        assert "pause_ms" not in document(door, "now")
        cluster.switch_over(primary)
        wait_until(lambda: "; writes paused for" in top(stage, door.admin_port), 60, "the pause")
        assert re.search(r"event=admin_command addr=127.0.0.1:\d+ .* subject=SWITCHOVER", primary.log())


@only_azimuth
def key_names_are_for_those_who_may_see_them(stage: Any) -> None:
    node = Node(stage, stage.redis("--user", "app", "on", ">secret", "~*", "+@all"))
    port = node.admin_port()

    def names(ranking: str, **headers: str) -> set[str]:
        now = json.loads(get_page(port, "/live/now", headers=headers)[1])
        return {each["name"] for each in now["rankings"][ranking]}
    hostile, escaped = b"\x1b[2J</script>\xff\n", r"\x1b[2J</script>\xff\n"
    with node.client() as anybody, node.client() as app:
        assert app.pipeline(["AUTH", "app", "secret"], ["SET", "mail:ann", "x" * 100_000]) == ["OK", "OK"]
        with Hammer(anybody, ["GET", hostile]), Hammer(app, ["GET", "mail:ann"]):
            wait_until(lambda: names("keys") == {escaped, "(hidden)"} and names("replies") == {"(hidden)"}, what="keys")
            assert names("keys", Host="rebound.example") == names("keys", Host="127.0.0.1.example") == {"(hidden)"}
            shown = top(stage, port)
            assert escaped in shown and "\x1b" not in shown and "admin.password" in shown, shown
            for path in ("/", "/live/now", "/live/events", "/status", "/metrics", "/tables"):
                assert "mail:ann" not in node.get(path)[1], path
            assert "[2J</script>" not in node.get("/")[1]
            node.write(f'password = "{PASSWORD}"')
            node.reload()
            assert names("keys", Host="proxy.example", **basic(PASSWORD)) == {escaped, "mail:ann"}
            assert names("replies", **basic(PASSWORD)) == {"mail:ann"}
    assert get_page(port, "/", headers=basic("guess"))[0] == 401
    assert "addr=127.0.0.1:" in node.events("admin_login_failed")[0]
    node.stop()


@only_azimuth
def monitor_shows_reads_at_replicas_of_all_nodes(stage: Any) -> None:
    users = ("--user", "narrow", "on", ">secret", "~*", "+@all", "-monitor")
    with Cluster(stage, workers=2, sidecars=1, redis=users) as cluster:
        primary = cluster.wait_whole()
        door, other = replicas_of(cluster, primary)
        for place, reason in ((door, "read-local"), (cluster.by_id("s1"), "read-region")):
            with place.client() as app, door.client() as near, other.client(resp=3) as far, door.client() as denied:
                reads_next_door(app, reason=reason)
                assert denied.cmd("AUTH", "narrow", "secret") == "OK" and denied.cmd("MONITOR").startswith("NOPERM")
                assert near.cmd("MONITOR") == far.cmd("MONITOR") == "OK"
                before = reads(place).get(reason, 0)
                at_primary = info(primary.redis, "commandstats").get("cmdstat_get")
                app.pipeline(*[["GET", b'hot"\xff']] * 20, ["GET", "last"])
                local = reads(place).get(reason, 0) - before
                shown = [lines_until(monitor, '"last"') for monitor in (near, far)]
                harness.staged(local == 21, f"only {local} reads were made at a replica")
                harness.staged(info(primary.redis, "commandstats").get("cmdstat_get") == at_primary,
                               "the replica was slow, so the primary has repeated a read")
                for lines in shown:
                    assert sum(line.endswith(r'] "GET" "hot\"\xff"') for line in lines) == 20, lines
                assert re.fullmatch(rf'\d+\.\d{{6}} \[0 {address_of(app)}\] "GET" "last"', lines[-1]), lines[-1]
                assert denied.cmd("PING") == "PONG"
                if harness.server_has((6, 2)):
                    near.send("RESET")
                    lines_until(near, "RESET")
                    app.cmd("GET", "after")
                    lines_until(far, '"after"')
                    assert near.cmd("ECHO", "x") == b"x" and near.silent(0.3)

        for node, head in ((primary, ["GET", "k"]), (primary, ["SET", "k", "1"]), (door, ["SET", "k", "1"])):
            with node.client() as client:
                before = sum(reads(node).values())
                client.pipeline(head, *[["GET", "k"]] * 100)
                assert sum(reads(node).values()) - before == 100 + (head[0] == "GET"), (node.id, head, reads(node))


@only_azimuth
def refusals_and_operators_commands_are_logged_with_the_address(stage: Any) -> None:
    rest_port = free_port()
    redis = stage.redis("--user", "app", "on", ">secret", "~*", "+get", "--rename-command", "flushdb", "wipe-it")
    node = Node(stage, redis, extra=["--rest", f"127.0.0.1:{rest_port}"])
    node.wait_ready()
    wait_until(lambda: document(node, "now")["tone"] == "good", what="all is well")

    def logged(event: str, client: Any) -> list[str]:
        return re.findall(f" event={event} addr={address_of(client)} (.*)", node.log())
    with node.client() as stranger, node.client() as app, node.client() as boss:
        for _ in range(50):
            assert stranger.cmd("AUTH", "app", "hunter2").startswith("WRONGPASS")
        assert stranger.cmd("HELLO", 2, "AUTH", "x\nevent=forged", "hunter2").startswith("WRONGPASS")
        assert logged("login_failed", stranger)[0] == "user=app" and len(logged("login_failed", stranger)) < 5
        assert logged("login_failed", stranger)[-1] == r'user="x\nevent=forged"', node.log()
        rest = Rest(rest_port, "hunter2:hunter2")
        assert rest.get("/ping")[0] == 401 and len(logged("login_failed", rest)) == 1

        assert app.cmd("AUTH", "app", "secret") == "OK"
        app.pipeline(["GET", "k"], ["SET", "private", "hunter2"], ["CLIENT", "LIST"])
        assert logged("command_denied", app) == [
            f'user=app name="" command={name} reason=NOPERM' for name in ("set", "client|list")], node.log()
        assert samples(node)['azimuth_refusals_total{cause="login"}'] == 52
        assert samples(node)['azimuth_refusals_total{cause="permission"}'] == 2
        wait_until(lambda: "clients are refused at n1: " in top(stage, node.admin_port()), what="headline")
        assert document(node, "now")["tone"] == "warning"

        boss.pipeline(["SET", "k", 1], ["FLUSHALL"], ["wipe-it"], ["ACL", "SETUSER", "ann", ">hunter2"],
                      ["ACL", "SETUSER", ">hunter2"], ["CONFIG", "GET", "save"],
                      ["CONFIG", "SET", "maxmemory", "7654321"], ["CONFIG", "SET", "masterauth", "my", "hunter2"])
        assert re.findall(r"command=(\S+)", " ".join(logged("flush_command", boss))) == ["flushall", "flushdb"]
        assert [line.split(" command=")[1] for line in logged("admin_command", boss)] == [
            "acl|setuser subject=ann", 'acl|setuser subject=""', "config|set subject=maxmemory",
            "config|set subject=masterauth"], node.log()
    wait_until(lambda: "A client of n1 sent flushall" in node.get("/live/events")[1], what="the event")
    node.stop()
    assert not re.search("hunter2|7654321|private|wipe-it", node.log()), node.log()


@only_azimuth
def clients_and_commands_are_counted(stage: Any) -> None:
    node = Node(stage, stage.redis())
    with node.client() as client, node.client() as asker:
        assert not harness.server_has((6, 2)) or own(asker)["tot-cmds"] == "0"
        client.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n" * 30 + b"PING\r\n")
        client.read_n(61)
        row, = (each for each in listing(asker) if each["addr"] == address_of(client))
        totals = [int(row[name]) for name in ("tot-cmds", "tot-net-in", "tot-net-out")]
        assert totals == [61, 30 * 47 + 6, 30 * 12 + 7], row
        client.pipeline(*[[f"nonsense{i}"] for i in range(20)])
    for name, count in (("get", 30), ("set", 30), ("ping", 1)):
        assert samples(node)[f'azimuth_command_latency_seconds_count{{command="{name}"}}'] == count
        assert samples(node)[f'azimuth_command_latency_seconds_bucket{{command="{name}",le="+Inf"}}'] == count
    assert "nonsense" not in node.get("/metrics")[1]
    node.stop()


@only_azimuth
def a_followed_group_shows_its_servers_and_its_reads(stage: Any) -> None:
    primary, replica = group(stage, 2)
    node = Follower(stage, [primary, replica], near=[replica])
    node.wait_primary(primary)
    with node.session() as client, node.client() as monitor:
        assert client.cmd("SET", "k", 1) == "OK"
        reads_next_door(client, reason="read-region")
        assert monitor.cmd("MONITOR") == "OK"
        client.cmd("GET", "seen")
        lines_until(monitor, '"seen"')
    wait_until(lambda: all(cards(node)[each.endpoint].get("redis", {}).get("keys") for each in (primary, replica)),
               what="the keys of both servers")


@only_azimuth
def shards_are_ranked_and_monitored(stage: Any) -> None:
    cluster = RedisCluster.shared(replicas=1)
    site = Sharded(stage, cluster, near=[shard.replicas[0] for shard in cluster.shards])
    client, monitor, key = site.connect(), site.connect(), site.keys[1]
    assert client.cmd("SET", key, "x" * 300_000) == "OK" and monitor.cmd("MONITOR") == "OK"

    def shown_as_its_own() -> bool:
        client.cmd("STRLEN", key)
        return address_of(client) in lines_until(monitor, '"STRLEN"')[-1]
    wait_until(shown_as_its_own, what="a read at a replica")
    client.pipeline(["GET", key], *[["STRLEN", key]] * 50)
    wait_until(lambda: first(site, "replies").get("bytes", 0) > 300_000 and first(site, "keys"), what="rankings")
    assert first(site, "replies")["name"] == first(site, "keys")["name"] == key
    assert samples(site)['azimuth_command_latency_seconds_count{command="get"}'] > 0
    wait_until(lambda: sum("redis" in each for each in cards(site).values()) == len(cluster.nodes), 60, "all servers")


if __name__ == "__main__":
    harness.run(__doc__)
