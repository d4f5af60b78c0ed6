"""Writes scripts for the load generator player.cpp, and runs it."""
import subprocess
from collections.abc import Sequence
from typing import NamedTuple

from resp import encode
from routes import LOGIN, Route

VALUE = "x" * 100


def step(kind: str, *commands: Sequence[object]) -> bytes:
    """Encodes one step of a script for the load generator player.cpp. The step's commands are sent together. `kind` is
    `once` (not repeated), `timed` (repeated and measured) or `plain` (repeated, but not measured)."""
    requests = b"".join(map(encode, commands))
    return f"{kind} {len(commands)} {len(requests)}\n".encode() + requests


class Script(NamedTuple):
    """The steps that one client of the load generator repeats after it has logged in."""
    steps: list[bytes]
    # On a route with one address for each shard, the client connects to the shard that owns this key.
    key: str = ""
    period_us: int = 0
    reconnects: bool = False

    def text(self, route: Route, host: str) -> bytes:
        ip, port = route.address(host, self.key)
        steps = [step("plain" if self.reconnects else "once", LOGIN), *self.steps]
        return f"{ip} {port} {self.period_us} {self.reconnects:d} {len(steps)}\n".encode() + b"".join(steps)


def keys(prefix: str, count: int) -> list[str]:
    return [f"{prefix}:{number}" for number in range(count)]


class Played(NamedTuple):
    """The output of player.cpp."""
    steps: int
    rate: int
    median_us: int
    p99_us: int


def play(player: str, route: Route, seconds: float, host: str, scripts: list[Script]) -> Played:
    with route.lines.hosts[host].net.inside():
        printed = subprocess.check_output([player, str(seconds)], timeout=seconds + 30,
                                          input=b"".join(script.text(route, host) for script in scripts))
    return Played(*map(int, printed.split()))
