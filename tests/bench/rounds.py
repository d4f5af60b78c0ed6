"""CPU and throughput: redis-benchmark against each target in short turns (A B C, C B A, ...).

Each target has a redis-benchmark of its own, which stays connected and is stopped between its turns. So a turn holds no
connects or handshakes, and lasts equally long on any machine. Redis counts the requests.
"""

import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from statistics import mean, median

from loads import COMMANDS, Load
from machine import BenchError, CLIENT_CORE, NOISE_SHARE, Daemon, Strangers, cpu_ns, median_interval, pinned
from targets import Target, connect

_RESUME_S = 0.02  # for a resumed client to reach its rate
_DRAIN_S = 0.03  # for the last requests of a stopped client to be answered
_ENDLESS = 2_000_000_000  # requests


def _argv(port, load, requests, commands, options=()):
    return ["redis-benchmark", "-h", "127.0.0.1", "-p", port, "-c", load.clients,
            "-P", load.pipeline, "-d", load.value_bytes, "-n", requests,
            "-t", ",".join(c.lower() for c in commands), "--csv", *options]


def redis_benchmark(port, load, requests, commands=COMMANDS):
    """Runs the load, all requests once for each command; returns [requests/s] per command."""
    argv = _argv(port, load, requests, commands)
    try:
        done = subprocess.run(pinned(CLIENT_CORE, argv), capture_output=True, text=True,
                              timeout=180)
    except subprocess.TimeoutExpired:
        raise BenchError(f"redis-benchmark hangs: {load.title} at port {port}") from None
    rates = {}
    for line in done.stdout.splitlines():
        cells = [c.strip('"') for c in line.split(",")]
        if cells[0] in commands:
            rates[cells[0]] = float(cells[1])
    if done.returncode != 0 or set(rates) != set(commands):
        raise BenchError(f"redis-benchmark failed ({load.title}, port {port}, exit "
                         f"{done.returncode}): {(done.stdout + done.stderr)[-400:]}")
    return [rates[c] for c in commands]


@dataclass
class Sample:
    rate: float  # requests/s
    cpu: float  # the proxy's CPU seconds per million requests
    redis_cpu: float


@dataclass
class LoadResult:
    load: object
    samples: dict = field(default_factory=dict)  # (target, command) -> [Sample], one a round
    strangers: list = field(default_factory=list)

    def has(self, target):
        return (target, COMMANDS[0]) in self.samples

    def _rounds(self, target, attribute):
        """One value a round: the mean over SET and GET."""
        lists = [[getattr(s, attribute) for s in self.samples[target, c]] for c in COMMANDS]
        return [mean(pair) for pair in zip(*lists)]

    def median(self, target, attribute):
        return median(self._rounds(target, attribute))

    def against(self, target, base, attribute):
        """median_interval() of the quotients of neighbours in time, so that drift cancels out."""
        by_command = []
        for c in COMMANDS:
            pairs = zip(self.samples[target, c], self.samples[base, c])
            by_command.append([getattr(a, attribute) / getattr(b, attribute) for a, b in pairs])
        return median_interval([mean(pair) for pair in zip(*by_command)])

    def noisy(self):
        seen = [s for s in self.strangers if s is not None]
        return bool(seen) and mean(seen) > NOISE_SHARE


def _calls(link: socket.socket, command: str) -> int:
    """How often Redis has run the command."""
    link.sendall(b"INFO commandstats\r\n")
    text = b""
    while not text.endswith(b"\r\n\r\n"):
        if not (more := link.recv(1 << 16)):
            raise BenchError("redis-server has gone")
        text += more
    found = re.search(rf"cmdstat_{command.lower()}:calls=(\d+)", text.decode())
    return int(found[1]) if found else 0


def _turn(client: Daemon, target: Target, redis: Target, link: socket.socket, command: str, seconds: float) -> Sample:
    """CPU time is read while nothing is under way, and the rate while the client runs."""
    def books() -> tuple[int, int, int]:
        return _calls(link, command), cpu_ns(target.daemon.pid), cpu_ns(redis.daemon.pid)

    before = books()
    client.process.send_signal(signal.SIGCONT)
    time.sleep(_RESUME_S)
    first, began = _calls(link, command), time.monotonic()
    time.sleep(seconds)
    client.wait_until(lambda: _calls(link, command) > first)
    rate = (_calls(link, command) - first) / (time.monotonic() - began)
    client.process.send_signal(signal.SIGSTOP)
    time.sleep(_DRAIN_S)
    target.daemon.check_alive()
    requests, cpu, redis_cpu = (now - then for now, then in zip(books(), before))
    return Sample(rate, cpu / requests / 1000, redis_cpu / requests / 1000)


def run_load(load: Load, redis: Target, targets: Sequence[Target], rounds: int, seconds: float,
             options: Sequence[str] = ()) -> LoadResult:
    """`redis`: the server behind all targets, at a port without TLS. `options`: more words for redis-benchmark."""
    result = LoadResult(load)
    for command in COMMANDS:
        with ExitStack() as stack:
            link, turns = stack.enter_context(connect(redis.port)), []
            for target in targets:
                argv = _argv(target.port, load, _ENDLESS, [command], options)
                warm = _calls(link, command) + 5 * load.clients * load.pipeline
                client = stack.enter_context(
                    Daemon("redis-benchmark", argv, os.path.dirname(redis.daemon.log_path), CLIENT_CORE))
                stack.callback(client.process.kill)  # a stopped process does not act on SIGTERM
                client.wait_until(lambda: _calls(link, command) > warm, 60)
                _turn(client, target, redis, link, command, seconds)
                turns.append((client, target))
            pids = {redis.daemon.pid, *(pid for client, target in turns for pid in (client.pid, target.daemon.pid))}
            with Strangers(pids) as strangers:
                for _ in range(rounds):
                    for client, target in turns:
                        sample = _turn(client, target, redis, link, command, seconds)
                        result.samples.setdefault((target.name, command), []).append(sample)
                    turns.reverse()
            result.strangers.append(strangers.share)
    return result
