"""Fixtures for the mode "follow", in which Sentinel or a managed service does the failover instead of azimuth.

They provide replicated servers, real and mock Sentinels, and an azimuth node that follows those servers.

A session is a group of client connections that see each other's writes.
"""
import contextlib
import json
import os
import socket
import threading

from harness import RedisServer, wait_until
from node import Node
from resp import Closed, encode, frame_end, parse

NAME = "orders"
QUICK_SYNC = ("--repl-diskless-sync", "no")


def ask(server, *command):
    """Sends one command on a new connection, and returns the reply. Logs in first if the server has --requirepass."""
    with server.connect() as client:
        if "--requirepass" in server.options:
            client.cmd("AUTH", server.options[server.options.index("--requirepass") + 1])
        return client.cmd(*command)


def info(server, section="replication"):
    """Returns a section of INFO. The result is empty if the connection is cut, as happens when Sentinel changes a
    server's role."""
    with contextlib.suppress(OSError, Closed):
        return dict(line.split(":", 1) for line in ask(server, "INFO", section).decode().splitlines() if ":" in line)
    return {}


def wait_in_sync(primary, *replicas):
    wait_until(lambda: str(info(primary)).count("state=online") >= len(replicas), 60, "replicas online")
    goal = wait_until(lambda: info(primary))

    def has_all(now):
        return (now.get("master_link_status") == "up" and now["master_replid"] == goal["master_replid"]
                and int(now["slave_repl_offset"]) >= int(goal["master_repl_offset"]))
    wait_until(lambda: all(has_all(info(each)) for each in replicas), 60, "replicas in sync")


def replicate(primary, *replicas, command="REPLICAOF"):
    for each in replicas:
        assert ask(each, command, primary.host, primary.port).startswith("OK")
    wait_in_sync(primary, *replicas)


def group(stage, count=3, *options, command="REPLICAOF"):
    """Starts `count` servers, and returns them once they are in sync. The first is the primary of the others."""
    servers = [stage.redis(*QUICK_SYNC, *options) for _ in range(count)]
    replicate(*servers, command=command)
    return servers


class Sentinel(RedisServer):
    """A real Sentinel, which the caller must start. The attribute `lines` holds the lines of its configuration file."""

    def __init__(self, *options, **named):
        super().__init__(*options, start=False, **named)
        self.id = os.urandom(20).hex()
        self.lines = []

    def watch(self, primary, peers, down_after_ms):
        self.lines += [f"sentinel myid {self.id}",
                       f"sentinel monitor {NAME} {primary.host} {primary.port} {len(peers) // 2 + 1}",
                       f"sentinel down-after-milliseconds {NAME} {down_after_ms}",
                       f"sentinel failover-timeout {NAME} 5000"]
        self.lines += [f"sentinel known-sentinel {NAME} {each.host} {each.port} {each.id}"
                       for each in peers if each is not self]
        return self

    def argv(self):
        path = os.path.join(self.dir, "sentinel.conf")
        with open(path, "w") as file:
            file.write("\n".join(self.lines) + "\n")
        program, *options = super().argv()
        return [program, path, "--sentinel", *options]

    def fail_over(self):
        wait_until(lambda: ask(self, "SENTINEL", "FAILOVER", NAME) == "OK", 60, "a failover begins")


class MockServer:
    """The base of mock TCP servers. It calls the subclass's `serve(sock)` on a new thread for each connection."""

    host = "127.0.0.1"

    def __init__(self, stage):
        self.listener = socket.create_server((self.host, 0))
        self.port = self.listener.getsockname()[1]
        self.endpoint = f"{self.host}:{self.port}"
        threading.Thread(target=self._accept, daemon=True).start()
        stage._keep(self)

    def _accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self.listener.accept()[0],), daemon=True).start()

    def _serve(self, sock):
        with sock, contextlib.suppress(OSError, Closed):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.serve(sock)

    @staticmethod
    def requests(sock):
        pending = b""
        while more := sock.recv(65536):
            pending += more
            while (end := frame_end(pending, 0)) > 0:
                yield parse(pending)[0]
                pending = pending[end:]

    def kill(self):
        self.listener.shutdown(socket.SHUT_RDWR)


class MockSentinel(MockServer):
    """A Sentinel whose answers the test controls. If `garbage` is set, it replaces every reply.

    `down_ms` has the s-down-time of the replicas that count as down, by port.
    """

    def __init__(self, stage, primary, *replicas, garbage=None):
        self.primary, self.replicas, self.garbage = primary, replicas, garbage
        self.flags, self.run_id = "master", ""
        self.down_ms = {}
        super().__init__(stage)

    def describe(self, replica):
        down = self.down_ms.get(replica.port)
        state = ["flags", "slave"] if down is None else ["flags", "s_down,slave", "s-down-time", down]
        return encode(["ip", replica.host, "port", replica.port, "runid", replica.port, *state])

    def serve(self, sock):
        for request in self.requests(sock):
            where = self.primary
            replicas = [self.describe(each) for each in self.replicas if request[1] == b"replicas"]
            sock.sendall(self.garbage or {
                b"master": encode(["ip", where.host, "port", where.port, "flags", self.flags, "runid", self.run_id]),
                b"get-master-addr-by-name": encode([where.host, where.port]),
                b"replicas": b"*%d\r\n" % len(replicas) + b"".join(replicas),
                b"myid": b"-ERR Unknown sentinel subcommand 'myid'\r\n",
                b"sentinels": b"*0\r\n"}[request[1]])


class ServiceEndpoint(MockServer):
    """Simulates the endpoint of a managed service: a fixed address that relays each new connection to `target`.

    It removes the lines of INFO that begin with any of the prefixes in `hidden`. It refuses the requests that begin
    with `unknown`, a lower-case prefix such as b"info replication".
    """

    def __init__(self, stage, target, hidden=(), unknown=None):
        self.target, self.hidden, self.unknown = target, hidden, unknown
        super().__init__(stage)

    def before(self, request, previous):
        """A hook that runs before each request is relayed, so that a subclass can delay the request.

        `previous` is the preceding request on the same connection.
        """

    def serve(self, sock):
        with self.target.connect() as server:
            previous = []
            for request in self.requests(sock):
                self.before(request, previous)
                previous = request
                refused = self.unknown and b" ".join(request).lower().startswith(self.unknown)
                reply = b"-ERR not available\r\n" if refused else server.raw(*request)
                if request[0].upper() == b"INFO" and reply.startswith(b"$"):
                    lines = parse(reply)[0].splitlines(keepends=True)
                    text = b"".join(line for line in lines if not line.startswith(self.hidden))
                    reply = b"$%d\r\n%s\r\n" % (len(text), text)
                sock.sendall(reply)


class Follower(Node):
    """An azimuth in the mode "follow", placed in the zone "here".

    `nodes` lists the servers to follow, as objects or address strings. The servers in `near` are in azimuth's zone.
    `follow` and `redis` are extra lines for the tables [follow] and [redis] of the settings file.
    """

    def __init__(self, stage, nodes=(), sentinels=(), near=(), follow="", redis="", hold_ms=None, text=""):
        entries = [f'{{address = "{getattr(each, "endpoint", each)}", zone = "{"here" if each in near else "far"}"}}'
                   for each in dict.fromkeys([*nodes, *near])]
        if entries:
            follow += f"\nnodes = [{', '.join(entries)}]"
        if sentinels:
            follow += f'\nname = "{NAME}"\nsentinels = {json.dumps([each.endpoint for each in sentinels])}'
        hold = "" if hold_ms is None else f"[cluster]\nhold_timeout_ms = {hold_ms}\n"
        super().__init__(stage, "", f"{hold}[follow]\n{follow}\n[redis]\n{redis}\n{text}")
        stage._keep(self)

    def write(self, text):
        with open(self.file, "w") as file:
            file.write('[node]\nid = "n1"\nzone = "here"\nworkers = 2\n[[listen]]\naddress = "127.0.0.1:0"\n'
                       f'[admin]\naddress = "127.0.0.1:0"\n{text}')

    def kill(self):
        """Cleans up. harness.Stage calls kill() at the end of a test on every object that is registered with it."""
        self.stop()

    def wait_primary(self, server):
        wait_until(lambda: self.status()["primary"] == server.endpoint, 60, f"{server.endpoint} is followed")
        self.wait_ready()

    def session(self, *login, errors=False, **options):
        """Returns a client that shares its session with no other connection.

        With `errors`, azimuth reports a lost reply or write with an error, instead of disconnecting the client.
        """
        client = self.client(**options)
        assert not login or client.cmd("AUTH", *login) == "OK"
        assert not errors or client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        assert client.cmd("AZIMUTH", "SESSION", "connection") == "OK"
        return client
