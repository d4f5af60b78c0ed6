#!/usr/bin/python3
"""Tests client libraries in their Sentinel modes, with azimuth's nodes acting as the Sentinels."""
# load: 25 s, 80 % of a core
import argparse
import os
import sys
import tempfile
from typing import Any

import harness
import node_modules
from cluster import Cluster
from harness import Stage, free_port, spawn, wait_until
from resp import Client

PROGRAMS = {
    "ioredis-2": ["node", "sentinel.mjs"],
    "ioredis-3": ["node", "sentinel.mjs"],
    "node-redis-2": ["node", "sentinel.mjs"],
    "node-redis-3": ["node", "sentinel.mjs"],
    "redis-py": [sys.executable, os.path.join(node_modules.SOURCE, "sentinel_app.py")],
    "phpredis": ["php", os.path.join(node_modules.SOURCE, "sentinel.php")],
    "predis": ["php", os.path.join(node_modules.SOURCE, "sentinel_predis.php")],
    "ruby": ["ruby", os.path.join(node_modules.SOURCE, "sentinel.rb")],
}


class Application:
    def __init__(self, stage: Stage, library: str, sentinel_password: str, ports: list[int]) -> None:
        self.library = library
        with tempfile.NamedTemporaryFile(dir=harness.directory(), delete=False) as output:
            self.output = output.name
            self.process = spawn([*PROGRAMS[library], library, sentinel_password, *map(str, ports)], output,
                                 stdout=output, cwd=node_modules.modules_directory(stage.options))

    def rounds(self) -> list[str]:
        with open(self.output) as output:
            lines = output.read().split("\n")[:-1]
        assert self.process.poll() is None, (self.library, lines[-30:])
        return lines

    def wait_progress(self) -> None:
        before = self.rounds().count("ok")
        wait_until(lambda: self.rounds().count("ok") > before + 2, 90, f"{self.library} goes on")


def ask(port: int, *command: str) -> Any:
    with Client(("127.0.0.1", port), timeout=60) as client:
        client.cmd("AUTH", "sesame")
        return client.cmd(*command)


def agreed_master(ports: list[int]) -> int | None:
    """Returns the master port that all nodes report by SENTINEL.

    Returns None while they disagree, or while any node names no master or does not yet know the other two.
    """
    named = set()
    for port in ports:
        master = ask(port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "orders")
        if len(ask(port, "SENTINEL", "SENTINELS", "orders")) != 2 or not isinstance(master, list):
            return None
        named.add(int(master[1]))
    return named.pop() if len(named) == 1 else None


def switch_over_and_lose_a_node(stage: Stage, own_port: bool) -> None:
    applications, ports = [], []
    with Cluster(stage, redis=("--requirepass", "sesame"), start=False) as cluster:
        for node in cluster.nodes:
            ports.append(free_port() if own_port else node.listen_port)
            cluster.listen = f'[[listen]]\naddress = "127.0.0.1:{ports[-1]}"\nprotocol = "sentinel"' if own_port else ""
            node.redis_text = 'password = "sesame"'
            node.start()
        cluster.wait_whole()
        wait_until(lambda: all(node.get("/readyz")[0] == 200 for node in cluster.nodes) and agreed_master(ports), 60,
                   "all nodes name one master")
        # The node that is named as master is killed below. Put it first, so that the clients lose their first Sentinel
        # too. This has no effect with `own_port`, where Sentinels use other ports.
        first = agreed_master(ports)
        ports.sort(key=lambda port: port != first)
        # Predis 1 cannot send a password to a Sentinel, so it is tested only at the listener that needs none.
        libraries = [library for library in PROGRAMS if own_port or library != "predis"]
        try:
            applications = [Application(stage, library, "" if own_port else "sesame", ports) for library in libraries]
            for application in applications:
                application.wait_progress()
            for _ in range(stage.options.rounds):
                wait_until(lambda: ask(cluster.nodes[0].listen_port, "AZIMUTH", "SWITCHOVER") == "OK", 60, "switched")
                for application in applications:
                    application.wait_progress()
                    assert set(application.rounds()) == {"ok"}, (application.library, set(application.rounds()))
            cluster.wait_whole()
            master = wait_until(lambda: agreed_master(ports), 60, "all nodes name one master")
            next(node for node in cluster.nodes if node.listen_port == master).kill(redis=True)
            for application in applications:
                application.wait_progress()
        finally:
            for application in applications:
                application.process.kill()


@harness.only_azimuth
def at_the_ordinary_listener_with_the_password_of_redis(stage: Stage) -> None:
    switch_over_and_lose_a_node(stage, own_port=False)


@harness.only_azimuth
def at_a_sentinel_listener_without_a_password(stage: Stage) -> None:
    switch_over_and_lose_a_node(stage, own_port=True)


def add_options(parser: argparse.ArgumentParser) -> None:
    node_modules.add_options(parser)
    parser.add_argument("--rounds", type=int, default=1, help="switchovers in each test")


if __name__ == "__main__":
    node_modules.run(__doc__, add_options)
