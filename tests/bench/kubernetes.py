#!/usr/bin/python3
"""Compares azimuth's Helm chart with a Sentinel group behind HAProxy, in the Kubernetes cluster of tests/lab. It
measures how long writes pause after a fault, and how many are lost.

    tests/bench/kubernetes.py --azimuth build/release/azimuth [--rounds 5] [--sides SIDE...] [--rows ROW...]

A side is one of the compared installations, and each round installs each side anew. tests/lab/README.md lists the
requirements. CI does not run this script, because its figures depend on the machine.
"""
import argparse
import collections
import contextlib
import math
import statistics
import sys
import time
import types
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lab"))

from lab import Host, Kubernetes, Lab, Namespace, Writers, wait_patiently  # noqa: E402
from box import Address  # noqa: E402
from harness import Late, wait_until  # noqa: E402
from helm_release import Release, containers_of  # noqa: E402
from resp import Closed  # noqa: E402
from sentinel_group import TUNED, SentinelGroup, install_other, service_address  # noqa: E402
from snippets import SIDECAR, Pod, apply_snippet, pods_of, ready_pods, sample_application, start_of  # noqa: E402

CLIENT_TIMEOUT_SECONDS = 2
# How long a Sentinel group may take to know all its members. A Sentinel discovers replicas through INFO, which it sends
# every 10 s, so this allows for four such requests.
WHOLE_SECONDS_MAX = 40
TUNED_HAPROXY: dict[str, object] = {
    "checkInterval": "250ms", "checkTimeout": "500ms", "connectTimeout": "500ms",
    "serverOptions": "fall 1 rise 1 on-marked-down shutdown-sessions"}
TITLES = {"install": "`helm install` to the first write", "pod": "the primary's pod is deleted",
          "all": "all pods are deleted: the whole pause", "after": "... of that, after the last is running",
          "node": "the primary's node is powered off"}


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Side:
    """One of the compared installations. The constructor of a subclass installs it, but does not wait for its pods."""

    # The value of the label `app` on the pods that run Redis.
    app: str
    column: str  # The heading of the result column for clients that use the Service.
    address: Address
    password: str | None = None

    def __init__(self, kube: Kubernetes, ns: Namespace) -> None:
        self.kube, self.ns = kube, ns

    def primary(self) -> str:
        """Waits until the group has all its members, and returns the primary's pod. Raises Late on timeout."""
        raise NotImplementedError

    def clients(self, node: str) -> dict[str, tuple[Host, Address]]:
        """Maps each result column to the host of its clients on `node` and the address that they connect to."""
        return {self.column: (self.kube.nodes[node], self.address)}


class Chart(Side):
    app, column = "orders", "azimuth, Service"

    def __init__(self, kube: Kubernetes, ns: Namespace) -> None:
        super().__init__(kube, ns)
        self.release = Release(kube, ns)
        self.release.helm("install", settings=None)
        self.address, self.password = self.release.address, self.release.secret()

    def primary(self) -> str:
        self.release.wait_whole()
        return str(self.release.primary())

    def clients(self, node: str) -> dict[str, tuple[Host, Address]]:
        apply_snippet(self.ns, "chart", sample_application("DaemonSet", "shop"))
        [pod] = (pod for pod in ready_pods(self.kube, self.ns, "shop", 3) if pod.node.name == node)
        return {"azimuth, sidecar": (pod, SIDECAR), **super().clients(node)}


class Sentinel(Side):
    app = "redis"

    def __init__(self, kube: Kubernetes, ns: Namespace, tuned: bool = False) -> None:
        super().__init__(kube, ns)
        self.column = "Sentinel, tuned" if tuned else "Sentinel, usual"
        sentinel, haproxy = (TUNED, TUNED_HAPROXY) if tuned else ({}, {})
        install_other(ns, sentinel=sentinel, haproxy=dict(haproxy, enabled=True))
        self.address = service_address(ns, "haproxy")

    def primary(self) -> str:
        return str(SentinelGroup(self.kube, self.ns).primary(WHOLE_SECONDS_MAX))


SIDES: dict[str, Callable[[Kubernetes, Namespace], Side]] = {
    "azimuth": Chart, "sentinel": Sentinel, "tuned": lambda kube, ns: Sentinel(kube, ns, tuned=True)}


class TimedAcknowledgements(list[str]):
    """A replacement for the list Writers.acknowledged that also records, for each client, the time of every
    acknowledgement."""

    def __init__(self) -> None:
        self.times: dict[str, list[float]] = collections.defaultdict(list)

    def append(self, member: str) -> None:
        self.times[member.partition(".")[0]].append(now())
        super().append(member)

    def all_resumed_after(self, moment: float) -> float:
        return max(next(each for each in times if each > moment) for times in self.times.values()) - moment


class Results:
    def __init__(self) -> None:
        self.seconds: dict[tuple[str, str], list[float]] = collections.defaultdict(list)
        self.lost: collections.Counter[tuple[str, str]] = collections.Counter()

    def add(self, row: str, column: str, seconds: float, writers: Writers | None = None) -> None:
        print(f"{column}; {TITLES[row]}: {seconds:.2f} s{f' ({writers})' if writers else ''}", file=sys.stderr)
        self.seconds[row, column].append(seconds)
        if writers:
            self.lost[row, column] += len(writers.lost)

    def cell(self, row: str, column: str) -> str:
        if not (seconds := self.seconds.get((row, column))):
            return ""
        lost = f", {self.lost[row, column]:,} lost" if (row, column) in self.lost else ""
        return f"{statistics.median(seconds):.2f} / {max(seconds):.2f} s{lost}".replace("inf", "never")

    def markdown(self) -> str:
        columns = list(dict.fromkeys(column for _, column in self.seconds))
        lines = [["median / worst", *columns], ["---"] * (len(columns) + 1)]
        lines += [[title, *(self.cell(row, column) for column in columns)]
                  for row, title in TITLES.items() if any(self.cell(row, column) for column in columns)]
        return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def takes_a_write(side: Side) -> bool:
    try:
        with side.kube.nodes["n1"].client(side.address, side.password, timeout=CLIENT_TIMEOUT_SECONDS,
                                          connect_timeout=0.2) as client:
            return bool(client.cmd("SET", "first", 1) == "OK")
    except (OSError, Closed):
        return False


def delete_all(side: Side) -> float:
    """Deletes all server pods. Returns the time at which the last container of the new pods started."""
    old = {pod["metadata"]["uid"] for pod in pods_of(side.ns, side.app)}
    side.ns.kubectl("delete", "pods", f"--selector=app={side.app}")

    def running() -> list[Pod]:
        new = [pod for pod in pods_of(side.ns, side.app) if pod["metadata"]["uid"] not in old
               and pod["status"]["phase"] == "Running" and all(map(has_started, containers_of(pod)))]
        return [Pod(side.kube, pod) for pod in new] if len(new) == len(old) else []

    return float(max(start_of(pid) for pod in wait_patiently(running, "all pods run") for pid in pod.processes))


def has_started(container: dict[str, dict[str, object]]) -> bool:
    return "waiting" not in container["state"]


def gets_whole(side: Side) -> bool:
    """Returns whether the group recovers fully. After a restart of all pods, Sentinel may serve clients although it has
    permanently lost track of a replica."""
    try:
        return bool(side.primary())
    except Late as late:
        print(f"{side.column}: {late}", file=sys.stderr)
        return False


def play(side: Side, row: str, results: Results) -> bool:
    """Injects the fault that `row` names, while clients write from a Kubernetes node other than the primary's. Returns
    whether the installation `side` has fully recovered."""
    primary = side.primary()
    node = side.ns.get("pod", primary)["spec"]["nodeName"]
    clients = side.clients(min(side.kube.nodes.keys() - {node}))
    writers = {column: Writers(host, [address], side.password, may_lose=True, timeout=CLIENT_TIMEOUT_SECONDS)
               for column, (host, address) in clients.items()}
    timed = {column: TimedAcknowledgements() for column in writers}
    whole = False
    try:
        with contextlib.ExitStack() as stack:
            for column, each in writers.items():
                each.acknowledged = timed[column]
                stack.enter_context(each)
            if row == "node":
                side.kube.nodes[node].power_off()
            else:
                if row == "all":
                    running = delete_all(side)
                else:
                    side.ns.kubectl("delete", "pod", primary)
                whole = gets_whole(side)
    except Late as late:
        print(late, side.ns.report(), sep="\n", file=sys.stderr)
        for column in writers:
            results.add(row, column, math.inf)
        return False
    for column, each in writers.items():
        results.add(row, column, each.longest_pause, each)
        if row == "all":
            results.add("after", column, timed[column].all_resumed_after(running))
    return whole


def play_round(lab: Lab, name: str, rows: list[str], results: Results) -> None:
    """Sets up the installation `name`, and injects each fault in `rows`. If a fault leaves the installation broken, the
    remaining faults get a fresh one."""
    # This call also restarts the Kubernetes node that the previous round powered off.
    kube = lab.kubernetes()
    with kube.namespace() as ns:
        began = now()
        side = SIDES[name](kube, ns)
        wait_until(lambda: takes_a_write(side), 300, "the first write")
        if "install" in rows:
            results.add("install", side.column, now() - began)
        # The node failure comes last, because the round does not wait for the node to return.
        left = [row for row in ("pod", "all", "node") if row in rows]
        while left and play(side, left.pop(0), results):
            pass
    if left:
        play_round(lab, name, left, results)


def main() -> None:
    rows = ["install", "pod", "all", "node"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--azimuth", required=True, help="path of the binary")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=list(SIDES))
    parser.add_argument("--rows", nargs="+", choices=rows, default=rows)
    options = parser.parse_args()
    results = Results()
    try:
        with Lab(types.SimpleNamespace(options=options)) as lab:
            for _ in range(options.rounds):
                for name in options.sides:
                    play_round(lab, name, options.rows, results)
    finally:
        if results.seconds:
            print(results.markdown())


if __name__ == "__main__":
    main()
