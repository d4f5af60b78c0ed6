#!/usr/bin/python3
"""Compares the cost of TLS in azimuth, in HAProxy and in redis-server itself: CPU per request, memory per idle
client, and the latency of a connected client during a storm of handshakes."""
import argparse
import contextlib
import multiprocessing
import os
import pathlib
import select
import ssl
import sys
import tempfile
import time

from loads import BY_NAME
from machine import CLIENT_CORE, Daemon, free_port, raise_file_limit, ratio_text, rss_kib
from rounds import run_load
from targets import Target, connect

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))
import pki  # noqa: E402

NAMES = ("redis-server", "haproxy", "azimuth", "azimuth, both sides")
GET = b"*2\r\n$3\r\nGET\r\n$4\r\nnone\r\n"
PROBE_EVERY_S = 0.005
IDLE_CLIENTS = 500


def ask(link):
    link.sendall(GET)
    assert link.recv(64) == b"$-1\r\n"
    return link


class Bench:
    def __init__(self, directory, binary):
        self.directory, self.binary = directory, binary
        self.identity = pki.Authority(directory).issue(kind=pki.RSA)
        self.context = self.identity.client_context(anonymous=True)

    def open(self, port, **options):
        return self.context.wrap_socket(connect(port, 60), server_hostname="localhost", **options)

    def run(self, stack, name, port, argv):
        def answers():
            with contextlib.suppress(OSError), ask(self.open(port)):
                return True
        daemon = stack.enter_context(Daemon(name, argv, self.directory))
        daemon.wait_until(answers)
        return Target(name, port, daemon)

    def start(self, stack):
        """Starts Redis and the proxies. Returns a Target for Redis's plaintext port, and the list of TLS targets in the
        order of NAMES."""
        own, plain, ports = self.identity, free_port(), [free_port() for _ in NAMES]
        bundle, config = pathlib.Path(self.directory, "bundle.pem"), pathlib.Path(self.directory, "haproxy.cfg")
        bundle.write_text(pathlib.Path(own.cert).read_text() + pathlib.Path(own.key).read_text())
        config.write_text("global\n nbthread 1\n maxconn 5000\n"
                          "listen bench\n timeout connect 5s\n timeout client 1h\n timeout server 1h\n"
                          f" bind 127.0.0.1:{ports[1]} backlog 4096 ssl crt {bundle}\n"
                          f" server redis 127.0.0.1:{plain}\n")

        def azimuth(port, redis, redis_settings=()):
            return [self.binary, "run", "--listen", f"127.0.0.1:{port}", "--redis", f"127.0.0.1:{redis}",
                    *(f"--set=listen.0.{each}" for each in own.listen_settings()),
                    *(f"--set=redis.{each}" for each in redis_settings)]
        commands = [["redis-server", "--bind", "127.0.0.1", "--save", "", "--port", plain, "--tls-port", ports[0],
                     "--tcp-backlog", 4096, "--tls-auth-clients", "no", *own.server_options()],
                    ["haproxy", "-db", "-q", "-f", config],
                    azimuth(ports[2], plain), azimuth(ports[3], ports[0], own.redis_settings())]
        targets = [self.run(stack, *each) for each in zip(NAMES, ports, commands)]
        return Target("direct", plain, targets[0].daemon), targets

    def idle_kib(self, target, clients):
        before = rss_kib(target.daemon.pid)
        with contextlib.ExitStack() as links:
            for _ in range(clients):
                links.enter_context(ask(self.open(target.port)))
            return (rss_kib(target.daemon.pid) - before) / clients

    def storm(self, port, clients):
        """Opens `clients` TLS connections. Every ClientHello is sent before any handshake is finished, so that the
        server faces all handshakes at once."""
        # This process shares its core with the client that measures latency. Lower its priority, so that the client
        # side of the handshakes does not add to the measured latency.
        os.nice(10)
        links = [self.open(port, do_handshake_on_connect=False) for _ in range(clients)]
        for link in links:
            link.setblocking(False)
            with contextlib.suppress(ssl.SSLWantReadError):
                link.do_handshake()
        # On a slow machine the server's handshake timeout may close some connections before their turn comes. They are
        # counted and reported, but do not fail the run.
        dropped = clients
        for link in links:
            link.settimeout(60)
            with contextlib.suppress(OSError):
                link.do_handshake()
                link.sendall(GET)
        for link in links:
            with contextlib.suppress(OSError):
                dropped -= link.recv(64) == b"$-1\r\n"
        if dropped:
            print(f"port {port}: {dropped} of {clients} handshakes were dropped", file=sys.stderr)

    def during_storm(self, target, clients):
        """Returns the p99 latency in ms during a storm of handshakes, and the storm's duration in seconds. Requests are
        sent at a fixed rate, and timed from when each was due."""
        storm = multiprocessing.Process(target=self.storm, args=(target.port, clients))
        with ask(self.open(target.port)) as link:
            storm.start()
            start, sent, waits = time.monotonic(), 0, []
            while storm.is_alive() or len(waits) < sent:
                early_s = start + sent * PROBE_EVERY_S - time.monotonic()
                if select.select([link], [], [], max(early_s, 0))[0]:
                    replies = link.recv(1 << 16)
                    assert replies, f"{target.name} has closed the probe's connection"
                    for _ in range(replies.count(b"\n")):
                        waits.append(time.monotonic() - start - len(waits) * PROBE_EVERY_S)
                elif storm.is_alive():
                    link.sendall(GET)
                    sent += 1
        assert storm.exitcode == 0
        return sorted(waits)[len(waits) * 99 // 100] * 1000, time.monotonic() - start


def row(*cells):
    print("| " + " | ".join(cells) + " |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--azimuth", default="build/release/azimuth")
    parser.add_argument("--parts", default="idle,p1,p16,storm", help="idle, storm, and names of loads.py")
    parser.add_argument("--rounds", type=int, default=11)
    parser.add_argument("--seconds", type=float, default=0.1, help="of one turn")
    parser.add_argument("--clients", type=int, default=2000, help="of the storm")
    options = parser.parse_args()
    idle_clients = min(IDLE_CLIENTS, options.clients)
    raise_file_limit()
    os.sched_setaffinity(0, {CLIENT_CORE})
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        bench = Bench(directory, os.path.abspath(options.azimuth))
        redis, targets = bench.start(stack)
        row("", *NAMES, "azimuth / haproxy")
        row(*["---"] * (len(NAMES) + 2))
        for part in options.parts.split(","):
            if part == "idle":
                row("KiB per idle client", *(f"{bench.idle_kib(each, idle_clients):.1f}" for each in targets), "")
            elif part == "storm":
                row("p99 during the storm; its length",
                    *("%.1f ms; %.1f s" % bench.during_storm(each, options.clients) for each in targets), "")
            else:
                result = run_load(BY_NAME[part], redis, targets, options.rounds, options.seconds,
                                  ["--tls", "--cacert", bench.identity.ca])
                row(f"CPU, {result.load.title}{' (noisy)' * result.noisy()}",
                    *(f"{result.median(name, 'cpu'):.2f}" for name in NAMES),
                    ratio_text(result.against("azimuth", "haproxy", "cpu")))


if __name__ == "__main__":
    main()
