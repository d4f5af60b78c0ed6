"""Tests `azimuth config` on a running cluster: a change to `quorum` under load, overrides, mistakes, changes at the
same time, and members that are away. `config_splits_test.py` has failovers and splits, and `releases_test.py` has
nodes of 0.6.0. `durability_change_test.py` shows what a node acknowledges before it has heard of a change."""
# load: 40 s, 40 % of a core
import concurrent.futures
import contextlib
import json
import re
import shutil
import signal
import subprocess

from config_command import config, config_soon, durability_at, recorded_changes, setting_at, wait_value

import harness
import netns
from cluster import Cluster
from harness import Stage, free_port, held, only_azimuth, wait_until
from holding import GIVEN_UP, refused
from load import Loops, Repeater
from machines import ORDINARY_USER, SERVICE_USER, Machine, Machines
from reading import unpause_replica
from resp import Client

DURABILITY = "listen.durability"
CLIENT_NODE = """
[node]
data_dir = "/var/lib/azimuth"
[[listen]]
address = "127.0.0.1:6380"
[peer]
address = "{own}:7380"
[admin]
address = "127.0.0.1:9380"
[cluster]
name = "{name}"
key_file = "/etc/azimuth/cluster.key"
seeds = ["{member}:7380"]
bootstrap_expect = 0
"""


def start_client_node(machine: Machine, member: Machine) -> None:
    key = shutil.copy(member.root / "etc/azimuth/cluster.key", machine.root / "etc/azimuth")
    shutil.chown(key, SERVICE_USER)
    name = member.status()["cluster"]["name"]
    machine.settings.write_text(CLIENT_NODE.format(own=machine.address, name=name, member=member.address))
    machine.run("systemctl", "restart", "azimuth.service")


def wait_in_sync(machines: list[Machine]) -> Machine:
    """Returns the primary, once each node sees three members in sync."""
    def whole(machine: Machine) -> bool:
        status = machine.status()
        return bool(status.get("primary")) and [each["ready"] for each in status["members"]] == [True] * 3
    wait_until(lambda: all(map(whole, machines)), 60, "three members are in sync")
    return next(each for each in machines if each.name == machines[0].status()["primary"])


def counter(machine: Machine, password: str) -> Repeater:
    """A client that fails at any error, disconnect, or write that is lost or done twice."""
    def count(client: Client) -> None:
        reply = client.cmd("INCR", machine.name)
        held(reply == loop.done + 1, f"INCR number {loop.done + 1} at {machine.name}: {reply!r}")
    loop = Repeater(machine.name, lambda: machine.client(password=password), count, pause=0.002)
    return loop


@only_azimuth
def one_command_brings_quorum_to_all_open_connections_and_no_request_fails(stage: Stage) -> None:
    if reason := netns.available():
        raise harness.Skipped(f"no network namespaces here: {reason}")
    with Machines(stage) as machines, contextlib.ExitStack() as stack:
        a, b, c, app = nodes = [machines.add(name) for name in ("a", "b", "c", "app")]
        token = re.findall(r"azimuth join (azimuth1-\S+)\n", a.run("azimuth", "init"))[0]
        for member in (b, c):
            member.run("azimuth", "join", token)
        start_client_node(app, a)
        primary = wait_in_sync(nodes)
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        files = [node.settings.read_text() for node in nodes]

        stranger = b.start("azimuth", "config", "set", "durability", "quorum", user=ORDINARY_USER)
        assert stranger.exit_code() == 1 and re.search("cluster key|password", stranger.output()), stranger.output()

        load = stack.enter_context(Loops(counter(node, password) for node in nodes))
        load.progress()
        said = app.run("azimuth", "config", "set", "durability", "quorum", SUDO_USER="ann")
        assert said.startswith("listen.durability is now quorum (was async)\n") and "override this" not in said, said
        load.progress()
        load.stop()

        # The same connections get no OK for a write that no replica takes.
        with contextlib.ExitStack() as pauses:
            for replica in {a, b, c} - {primary}:
                path = replica.status()["redis"]["address"].replace("unix:/var", str(replica.root))
                direct = pauses.enter_context(Client(path))
                assert direct.cmd("AUTH", password) == "OK"
                assert direct.cmd("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
                pauses.callback(unpause_replica, direct)
            for loop in load.clients:
                loop.client.send_raw(b"AZIMUTH ERRORS on\r\nSET unreplicated 1\r\n")
            for loop in load.clients:
                replies = [loop.client.reply(), loop.client.reply()]
                held(refused(replies[1], *GIVEN_UP, "NOREPLICAS"), f"without replicas at {loop.name}: {replies}")

        record = r"listen.durability was set to quorum\n +cause +ann@app at node-app asked for it\n"
        for node in nodes:
            wait_until(lambda: re.search(record, node.run("azimuth", "history")), what=f"the record at {node.name}")
        assert [node.settings.read_text() for node in nodes] == files
        assert all(node.journal().count("azimuth ready ") == 1 for node in nodes)


@only_azimuth
def a_value_survives_a_crash_of_all_and_reaches_a_member_that_was_away(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        away = next(node for node in cluster.members() if node is not primary)
        away.kill()
        config_soon(primary, "set", "durability", "quorum")
        cluster.write(away.start(), "k", "v")
        wait_until(lambda: durability_at(away) == "quorum", what="the member follows")
        wait_until(lambda: recorded_changes(away) == [f"{DURABILITY} was set to quorum"], what="it has the history")

        for node in cluster.nodes:
            node.kill()
        # Alone, it has nobody to ask.
        assert setting_at(away.start(), DURABILITY)["value"] == "quorum"
        for node in cluster.nodes:
            if node is not away:
                node.start()
        for node in cluster.nodes:
            cluster.write(node, "k", "v")
            wait_until(lambda: durability_at(node) == "quorum", what=f"{node.id} has the value")


@only_azimuth
def an_own_value_wins_and_is_named_until_it_is_deleted(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, start=False) as cluster:
        a, b, _, sidecar = cluster.nodes
        address = f"127.0.0.1:{(port := free_port())}"
        plain = f'[[listen]]\naddress = "{address}"\n'
        b.more_text = plain + 'durability = "async"\n'
        sidecar.more_text = "[reads]\nwait_ms = 7\n"
        for node in cluster.nodes:
            node.start()
        cluster.wait_whole()
        wait_until(lambda: all(setting_at(a, key)["overrides"] for key in (DURABILITY, "reads.wait_ms")),
                   what="the overrides are known")

        said = config_soon(a, "set", "durability", "quorum", "reads.wait_ms=20ms")
        assert re.search(rf"\n  b1, port {address} +async +listen.1.durability\n  s1 +7 +reads.wait_ms\n", said), said
        table = config(a)
        assert re.search(rf"\n{DURABILITY} +quorum +cluster\n  at b1, port {address} +async +own ", table), table
        assert re.search(r"\ncluster.partition +pause +default\n", table), table
        document = json.loads(config(a, "--json"))
        assert {"key": "reads.wait_ms", "value": 20, "source": "cluster"}.items() <= next(
            each for each in document["settings"] if each["key"] == "reads.wait_ms").items(), document

        with Client(("127.0.0.1", port)) as overridden, b.client() as following:
            def levels() -> list[bytes]:
                return [client.cmd("AZIMUTH", "DURABILITY") for client in (overridden, following)]
            assert levels() == [b"async", b"quorum"]
            b.more_text = plain
            b.write()
            b.process.send_signal(signal.SIGHUP)
            wait_until(lambda: not setting_at(a, DURABILITY)["overrides"], what="the override is gone")
            wait_until(lambda: levels() == [b"quorum"] * 2, what="the port follows")
            said = config(sidecar, "unset", "durability")
            assert said.startswith(f"{DURABILITY} is now async, the default (was quorum)\n"), said
            wait_until(lambda: levels() == [b"async"] * 2, what="both ports have the default")
        changes = [f"{DURABILITY} was set to quorum", "reads.wait_ms was set to 20", f"{DURABILITY} was unset"]
        wait_until(lambda: recorded_changes(b) == changes, what="all changes are in the history")
        assert f"{DURABILITY} was unset" in b.get("/live/changes")[1]


@only_azimuth
def a_mistake_changes_nothing(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        before = config(node)
        for words, saying in (("set durabilty quorum", "write durability"), ("set durability quorom", "quorum"),
                              ("set prefer a1 wait_ms 1001", "1000"), ("unset node.zone", "not kept in the cluster"),
                              ("set prefer=a1 durability", '"durability" needs a value'), ("set", "is missing"),
                              ("set prefer a1 cluster.prefer b1", "more than once"), ("sett", "azimuth config set"),
                              ("set merge.keys " + "*" * 3000, "too long|at most")):
            said = config(node, *words.split(), code=2)
            assert re.search(saying, said), (words, said)
        said = config(node, "set", "prefer=a1", "start_bytes=64MiB", "full_bytes=1MiB", code=1)
        assert "nothing was changed" in said and "full_bytes" in said, said
        for query in ("", "by=ann", "durabilty=quorum", "wait_ms=1001", "unset=", "durability", "prefer=a1&%00=%ff"):
            assert node.get(f"/config?{query}", "POST")[0] == 400, query
        assert node.get("/config?wait_ms=5", "POST", {"Origin": "http://example.com"})[0] == 403
        assert config(node) == before and not recorded_changes(node)

        assert node.get("/config?wait_ms=5&by=%1b%5b2J%0a" + "%ff" * 500, "POST")[0] == 202
        wait_until(lambda: recorded_changes(node), what="the change is on record")
        cause = json.loads(node.get("/history")[1])["records"][-1]["cause"]
        assert cause.isprintable() and cause.endswith(" at a1 asked for it") and len(cause) < 200, cause

    admin = f"127.0.0.1:{stage.azimuth(stage.redis(), admin=True).admin_port}"
    for command in ("config", "config set durability quorum"):
        done = subprocess.run([stage.binary, *command.split(), "--addr", admin], capture_output=True, text=True)
        assert done.returncode == 1 and "in no cluster" in done.stderr, done


@only_azimuth
def changes_at_the_same_time_are_made_whole_and_one_after_the_other(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.wait_whole()
        own_keys = ["staleness_ms", "lag_bytes_max", "prefer_after_ms", "give_up_ms"]
        list(pool.map(lambda n: config_soon(cluster.nodes[n], "set", f"{own_keys[n]}=1234", f"wait_ms={n + 1}",
                                            f"lag_ms_max={n + 1}000"), range(4)))

        def values() -> list[dict[str, int]]:
            documents = [json.loads(node.get("/config")[1]) for node in cluster.nodes]
            return [{each["key"].split(".")[1]: each["value"] for each in one["settings"]} for one in documents]
        wait_until(lambda: (seen := values()) == seen[:1] * 4, what="all nodes have the same values")
        last = values()[0]
        assert [last[key] for key in own_keys] == [1234] * 4 and last["lag_ms_max"] == 1000 * last["wait_ms"], last
        wait_until(lambda: recorded_changes(cluster.nodes[0])[-1:] == [f"reads.wait_ms was set to {last['wait_ms']}"],
                   what="the history ends with the change that is in force")


@only_azimuth
def quorum_needs_copies_but_can_be_undone_without_them(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        config_soon(primary, "set", "durability", "quorum")
        for replica in set(cluster.nodes) - {primary}:
            replica.redis.kill()
        wait_until(lambda: sum(each["ready"] for each in primary.status()["members"]) == 1, what="no replica is left")

        config(primary, "set", "durability", "async")
        cluster.write(primary, "k", "v")
        said = config(primary, "set", "durability", "quorum", code=1)
        assert "nothing was changed" in said and "in sync" in said, said
        wait_value(cluster.nodes, DURABILITY, "async")
        cluster.write(primary, "k", "v")


@only_azimuth
def the_primary_moves_to_a_newly_preferred_member(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        wanted = next(node for node in cluster.nodes if node is not primary)
        config_soon(wanted, "set", f"prefer=nowhere,{wanted.zone}", "prefer_after_ms=100")
        assert setting_at(wanted, "cluster.prefer")["value"] == ["nowhere", wanted.zone]
        assert cluster.wait_primary(but=primary) is wanted


if __name__ == "__main__":
    harness.run(__doc__)
