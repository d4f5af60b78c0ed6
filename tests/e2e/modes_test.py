#!/usr/bin/python3
"""Runs the scenarios (scenario.py) of other test programs in the modes cluster, follow and Redis Cluster.

It also checks the table of differences in examples/manual/reference/commands.md in all four modes.
Tests are named MODE_SCENARIO.
The tests of a mode share its processes, which are reset between tests.
"""
# load: 125 s, 40 % of a core
# checks: release
# checks: release --server valkey-9 --only lock_library
# full: dev --long
import importlib
import pathlib
import re
import sys
from collections.abc import Callable
from typing import NamedTuple

import harness
from conversations import steps
from followed import info
from harness import RedisServer, Stage, wait_until
from modes import MODES, OWN_USER, Mode, add_test, in_mode
from resp import Closed, encode
from scenario import SCENARIOS, Site, compare, play

PROGRAMS = ("blocking", "client_command", "connections", "pubsub", "users")
# These scenarios are slow, because they take a round trip for each command. They run only with --long.
LONG = ("long_pipelines", "a_connection_of_ones_own", "selects_of_many")
PAGE = pathlib.Path(__file__).parents[2] / "examples/manual/reference/commands.md"
MODE_BY_WORD = dict(zip(("standalone", "cluster", "follow", "Redis Cluster"), MODES, strict=True))


class Row(NamedTuple):
    modes: list[str]
    example: str
    reply: str


def read_table() -> dict[str, Row]:
    table = PAGE.read_text().split("\n## Where the modes differ\n")[1].split("\n## ")[0]
    rows = re.findall(r"^\| \*\*(.+?)\*\*.* \| ([A-Za-z, ]+) \|(?: `(.+)` \| `(.+)` | \| )\|$", table, re.M)
    assert len(rows) == table.count("\n|") - 2, "a row of the table cannot be read"
    return {name: Row(list(MODES) if modes == "all" else [MODE_BY_WORD[word] for word in modes.split(", ")], *rest)
            for name, modes, *rest in rows}


TABLE = read_table()


class ModeSite(Site):
    """A Site with several Redis servers. Its `admin` connects to azimuth, and wait_blocked() sums over all servers."""

    def wait_blocked(self, count: int) -> None:
        def blocked() -> int:
            return sum(int(info(each, "clients")["blocked_clients"]) for each in self.front.servers)
        wait_until(lambda: blocked() == count, what=f"{count} blocked clients")


def differences_of(name: str) -> frozenset[str]:
    return frozenset(each for each, row in TABLE.items() if name in row.modes)


def play_in(name: str, scenario: Callable, options: tuple, stage: Stage) -> None:
    twin = stage.redis(*OWN_USER, *options)
    expected = play(scenario, Site(twin, twin, stage.seed, differences_of(name)))
    with in_mode(name, stage) as mode, mode.prepared(options):
        compare(expected, play(scenario, ModeSite(mode, mode, stage.seed, differences_of(name))), name)


def add_scenario(name: str, scenario: Callable, options: tuple) -> None:
    if differences_of(name).isdisjoint(getattr(scenario, "shows", ())):
        add_test(f"{name}_{scenario.__name__}", lambda stage: play_in(name, scenario, options, stage),
                 getattr(scenario, "needs", None))


def last_reply(server: Mode | RedisServer, example: str) -> str:
    with server.connect() as client:
        return [client.raw(*command) for command in steps(example)][-1].decode()


def add_table(name: str) -> None:
    def body(stage: Stage) -> None:
        with in_mode(name, stage, last=True) as mode:
            for difference, row in TABLE.items():
                if not row.example:
                    continue
                assert row.reply not in last_reply(stage.redis(), row.example), f"{difference}: so says redis-server"
                with mode.prepared(()):
                    # Retry this example, because it takes a moment until azimuth routes reads to a replica.
                    if name in row.modes and "AZIMUTH ROUTE" in row.example:
                        wait_until(lambda: row.reply in last_reply(mode, row.example), what=difference)
                        continue
                    reply = last_reply(mode, row.example)
                    assert (row.reply in reply) == (name in row.modes), f"{difference}: {reply!r:.300}"
    add_test(f"{name}_has_the_differences_of_the_table", body, ((7, 0),))


def add_lock(name: str) -> None:
    """Adds a test that takes a lock as the library Redisson does.

    Redisson first tries WAIT and WAITAOF with zeros, and counts the replicas in INFO. After writing the lock, it waits
    for that many replicas.
    """
    def body(stage: Stage) -> None:
        replicas = {"single": 0, "cluster": 2}.get(name, 1)
        with stage.redis().connect() as direct:
            # Get the reference reply of a plain server without an AOF. Before Redis 7.2 it is an "unknown
            # command" error.
            without_disk = direct.cmd("WAITAOF", 0, 0, 0)
        with in_mode(name, stage) as mode, mode.prepared(()), mode.connect(timeout=60) as admin:
            assert admin.cmd("ACL", "SETUSER", "app", "on", ">p", "~*", "resetchannels", "+@all", "-@dangerous") == "OK"
            wait_until(lambda: b"connected_slaves:%d\r\n" % replicas in admin.cmd("INFO", "ALL"), what="all replicas")
            for user, password in (("own", "own"), ("app", "p")):
                with mode.connect(timeout=60) as client:
                    assert client.cmd("AUTH", user, password) == "OK"
                    wait_until(lambda: client.cmd("WAIT", 0, 0) == replicas, what=f"the probe of {user}")
                    probed = client.cmd("WAITAOF", 0, 0, 0)
                    assert probed in (without_disk, [0, 1], [0, 2]) and type(probed) is type(without_disk), probed
                    replies = client.pipeline(["SET", user, 1, "NX"], ["WAIT", replicas, 0], ["WAITAOF", 0, 0, 0])
                    assert replies == ["OK", replicas, without_disk], replies
    add_test(f"{name}_serves_a_lock_library", body, ((7, 0),))


def a_pipeline_of_100_mb_each_way(site: Site) -> None:
    """The client sends the whole pipeline before it reads any reply, as redis-py does."""
    client, values = site.connect(timeout=120), [b"%05d" % number * 10_000 for number in range(2050)]
    client.pipeline(*(["SET", f"k{number}", values[number]] for number in range(50)))
    client.send_raw(b"".join(encode(["GETSET", f"k{number % 50}", values[number]]) for number in range(50, 2050)))
    assert all(client.read() == value for value in values[:2000])


def add_proof(name: str, difference: str) -> None:
    """Adds a test for a difference between azimuth and plain Redis that the manual lists without an example.

    The test passes when a scenario that depends on the difference fails in the mode `name`. Such a failure can take a
    timeout and does not occur on every run, so the scenario runs up to 20 times.
    """
    def body(stage: Stage) -> None:
        scenario, options = next(each for each in SCENARIOS if difference in getattr(each[0], "shows", ()))
        for _ in range(20):
            try:
                play_in(name, scenario, options, stage)
            except (AssertionError, Closed, TimeoutError):
                return
        raise AssertionError(f"{difference}: {scenario.__name__} is answered as by redis-server")
    add_test(f"proof_in_{name}_of_{difference.lower().replace(' ', '_')}", body, ((7, 0),))


for program in PROGRAMS:
    importlib.import_module(f"{program}_test")
# The imports were needed only for their scenarios. Drop the tests that they have registered, which those
# programs run themselves.
harness._tests.clear()
for each_mode in MODES:
    for each_scenario in SCENARIOS if each_mode != "single" else ():
        if "--long" in sys.argv or not each_scenario[0].__name__.startswith(LONG):
            add_scenario(each_mode, *each_scenario)
    add_scenario(each_mode, a_pipeline_of_100_mb_each_way, ())
    add_lock(each_mode)
    add_table(each_mode)
for each_name, each_row in TABLE.items() if "--long" in sys.argv else ():
    for each_mode in each_row.modes if not each_row.example else ():
        add_proof(each_mode, each_name)

if __name__ == "__main__":
    harness.run(__doc__, lambda parser: parser.add_argument("--long", action="store_true", help="slow tests, too"))
