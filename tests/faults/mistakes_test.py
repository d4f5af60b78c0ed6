"""Tests that `azimuth doctor` and `azimuth status` report the usual mistakes in setting up a node, when they are run at
that node."""
# load: 25 s, 30 % of a core
import os
import re
import subprocess

import netns
from harness import RedisServer, Stage, only_azimuth, wait_until
from netns import SUBNET, PlacedCluster, PlacedNode

UNUSED = f"{SUBNET}.200"  # An address in the test's own subnet that no node has.


class MistakenNode(PlacedNode):
    """A node with a mistake in its settings file. `edit` holds a regular expression and its replacement, which write()
    applies to the file."""
    edit = ("^$", "")

    def write(self) -> None:
        super().write()
        with open(self.file) as file:
            text = re.sub(*self.edit, file.read(), flags=re.M)
        with open(self.file, "w") as file:
            file.write(text)


def start_command(node: PlacedNode, command: str) -> "subprocess.Popen[str]":
    with node.place.net.inside():
        return subprocess.Popen([node.binary, command, "--config", node.file], text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def wait_named(command: str, expected: list[tuple[PlacedNode, str]]) -> None:
    """`expected` pairs nodes with regular expressions. Waits until `azimuth COMMAND` at each node reports a problem
    that matches the node's expression, followed by advice."""
    said: dict[str, str] = {}

    def all_named() -> bool:
        for (node, pattern), process in [(each, start_command(each[0], command)) for each in expected]:
            said[node.name] = process.communicate(timeout=120)[0]
            if re.search(rf"^{pattern}.*\n +to do: \w", said[node.name], re.M):
                assert command != "doctor" or pattern.startswith("warning") or process.returncode == 1
                expected.remove((node, pattern))
        return not expected

    expected = list(expected)
    try:
        wait_until(all_named, 60, f"{command} names each cause")
    finally:
        for node, pattern in expected:
            print(f"--- {node.name} lacks {pattern}\n{said.get(node.name)}", flush=True)


def drop_incoming(node: PlacedNode, protocol: str) -> None:
    """Silently drops packets from other machines to the node's peer port, as a firewall would."""
    with node.place.net.inside():
        netns.ip("rule", "add", "pref", "2", "lookup", "local")
        netns.ip("rule", "add", "pref", "1", "iif", "eth", "ipproto", protocol, "dport", str(node.peer_port),
                 "blackhole")
        netns.ip("rule", "del", "pref", "0")


def set_at_redis(node: PlacedNode, name: str, value: str) -> None:
    with node.redis.connect() as client:
        assert client.cmd("CONFIG", "SET", name, value) == "OK"


def add_node(cluster: PlacedCluster, name: str, **options: object) -> MistakenNode:
    cluster.places.append(netns.Place(cluster.hub, len(cluster.places)))
    node = MistakenNode(cluster, name, cluster.places[-1], bootstrap=3, **options)
    cluster.nodes.append(node)
    return node


@only_azimuth
def each_of_eight_mistakes_is_named_at_its_node(stage: Stage) -> None:
    with PlacedCluster(stage, members=1) as cluster:
        first = cluster.wait_whole()
        seeds = cluster.seeds()
        # These nodes do not vote, so the first node stays the primary whatever happens to them.
        login, odd, key, udp, tcp, bind, advertise, older = (
            add_node(cluster, name, voter=False, seeds=seeds)
            for name in ("login", "odd", "key", "udp", "tcp", "bind", "advertise", "older"))
        twin = add_node(cluster, "twin", voter=False, seeds=seeds, node_id="older")
        for node, password in ((login, "wrong"), (odd, "hunter2")):
            set_at_redis(node, "requirepass", "hunter2")
            node.redis_text = f'password = "{password}"'
        key.key = cluster.new_key()
        drop_incoming(udp, "udp")
        drop_incoming(tcp, "tcp")
        bind.edit = (f'"127.0.0.1:{bind.redis.port}"', f'"{bind.place.address}:{bind.redis.port}"')
        advertise.edit = (r'^address = ".*(:\d+)"\nadvertise = .*', rf'address = "0.0.0.0\1"\nadvertise = "{UNUSED}\1"')

        for node in cluster.nodes[1:]:
            node.write()
        before_start = [
            (login, r"problem +Redis at \S+ refuses azimuth's login \(WRONGPASS"),
            (odd, r"problem +this member has another password than a1"),
            (key, rf"problem +the node at {seeds[0]} has another cluster key"),
            (bind, rf"problem +Redis at \S+ cannot be reached .* something listens at 127.0.0.1:{bind.redis.port}"),
        ]
        wrong_advertise = rf" +peer.advertise is {UNUSED}:\d+, which is not an address of this machine"
        wait_named("doctor", before_start + [(advertise, "warning" + wrong_advertise)])
        assert [member["id"] for member in first.status()["members"]] == ["a1"] and not first.events("node_joined")
        assert not any(os.path.exists(node.data_dir) for node in cluster.nodes[1:])

        older.start()
        wait_until(lambda: older.status()["primary"] and older.status()["uptime_s"] >= 4, 60, "the older twin settled")
        same_id = r"problem +the node at \S+ has the same node.id as this node: older"
        wait_named("doctor", [(twin, same_id)])
        for node in cluster.nodes:
            if not node.runs():
                node.start()
        running = before_start + [
            (udp, rf"problem +a1 at {seeds[0]} answers by TCP, but not by UDP"),
            (tcp, r"problem +.*a1.* cannot reach this node by TCP"),
            (first, r"problem +tcp at \S+ is heard by UDP, but cannot be reached by TCP"),
            (advertise, "problem" + wrong_advertise),
            (twin, same_id),
            (older, same_id),
        ]
        wait_named("status", running)
        wait_named("doctor", running)
        wait_until(lambda: odd.events("password_differs") and first.events("tcp_blocked"), what="both in the log")
        assert "hunter2" not in str(odd.status()) + odd.log()

        with tcp.place.net.inside():
            netns.ip("rule", "del", "pref", "1")
        wait_until(lambda: "cannot reach this node" not in str(tcp.status()), 60, "the mended mistake forgotten")


@only_azimuth
def an_open_redis_on_the_usual_port_is_named_unless_it_is_the_nodes_own(stage: Stage) -> None:
    with PlacedCluster(stage, members=1) as cluster:
        node = cluster.wait_whole()

        def said(*options: str) -> str:
            with node.place.net.inside():
                return subprocess.run([stage.binary, "doctor", *options], capture_output=True, text=True, timeout=120,
                                      env=os.environ | {"AZIMUTH_CONFIG": node.file}).stdout

        assert "another Redis" not in said()
        with node.place.net.inside(), RedisServer("--port", "6379", unix=True) as idle:
            assert "another Redis at 127.0.0.1:6379" in said()
            assert "another Redis" not in said(f"--set=redis.address={idle.endpoint}")


if __name__ == "__main__":
    netns.run(__doc__)
