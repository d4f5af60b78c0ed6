"""Tests the optimisations that keep transactions, blocking pops, logins and `quorum` pipelines fast, in all four modes.

The tests count connections and requests at Redis instead of measuring time. tests/bench/workloads.py measures speed.
"""
# load: 10 s, 45 % of a core
import contextlib
import pathlib
import re
from collections.abc import Callable, Iterator, Sequence

import harness
from followed import ask, info
from harness import RedisServer, Stage, in_time, wait_until
from modes import MODES, Mode, add_test, in_mode
from redis_cluster import fields
from resp import Client, encode

CLIENTS, WAVES = 100, 5
KEYS = [f"{{one}}:{number}" for number in range(CLIENTS)]  # the hash tag puts all keys on one shard


def with_role(mode: Mode, role: str) -> list[RedisServer]:
    return [server for server in mode.servers if info(server)["role"] == role]


@contextlib.contextmanager
def connected(mode: Mode, count: int = CLIENTS) -> Iterator[list[Client]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(mode.connect()) for _ in range(count)]


@contextlib.contextmanager
def frozen(servers: Sequence[RedisServer]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for server in servers:
            server.freeze()
            stack.callback(server.thaw)
        yield


class Primaries(contextlib.ExitStack):
    """Keeps a connection to each primary, so that reading statistics does not raise the connection counts."""

    def __init__(self, mode: Mode) -> None:
        super().__init__()
        self.servers = with_role(mode, "master")
        self.clients = [self.enter_context(server.connect()) for server in self.servers]

    def count(self, field: str) -> int:
        return sum(int(fields(client.cmd("INFO"))[field]) for client in self.clients)


def transactions(clients: list[Client], primaries: Primaries) -> None:
    # Freeze Redis while the clients send, so that all transactions are in flight at the same time.
    with frozen(primaries.servers):
        for client, key in zip(clients, KEYS):
            client.send_raw(b"".join(map(encode, (["MULTI"], ["SET", key, 1], ["EXEC"]))))
    for client in clients:
        assert client.read_n(3) == ["OK", "QUEUED", ["OK"]]


def watched_transactions(clients: list[Client], primaries: Primaries) -> None:
    for client, key in zip(clients, KEYS):
        assert client.cmd("WATCH", key) == "OK"
    transactions(clients, primaries)


def pops(clients: list[Client], primaries: Primaries) -> None:
    for client in clients[1:]:
        client.send("BRPOP", "{one}:jobs", 0)
    wait_until(lambda: primaries.count("blocked_clients") == CLIENTS - 1, what="all workers are blocked")
    assert clients[0].cmd("LPUSH", "{one}:jobs", *["job"] * (CLIENTS - 1)) == CLIENTS - 1
    for client in clients[1:]:
        assert client.read() == [b"{one}:jobs", b"job"]


def check_waves(mode: Mode, wave: Callable[[list[Client], Primaries], None], connections_max: float) -> None:
    with connected(mode) as clients, Primaries(mode) as primaries:
        before = primaries.count("total_connections_received")
        for _ in range(WAVES):
            wave(clients, primaries)
        accepted = primaries.count("total_connections_received") - before
    # This uses in_time(), which allows a retry after a stall of the machine. In a stall, idle connections expire and
    # have to be opened again.
    in_time(accepted <= connections_max, f"Redis has accepted {accepted} connections")


def whole_transactions_share_connections(mode: Mode) -> None:
    # Warm up first. A worker thread sends transactions on shared connections only after it has completed one
    # transaction.
    with connected(mode) as clients:
        for client in clients:
            assert client.pipeline(["MULTI"], ["SET", KEYS[0], 1], ["EXEC"])[-1] == ["OK"]
    check_waves(mode, transactions, CLIENTS / 4)


def watched_transactions_reuse_connections(mode: Mode) -> None:
    check_waves(mode, watched_transactions, 1.5 * CLIENTS)


def pops_reuse_connections(mode: Mode) -> None:
    check_waves(mode, pops, 1.5 * CLIENTS)


def unread_bytes(servers: Sequence[RedisServer]) -> list[int]:
    """Returns the number of unread bytes on each connection of these servers."""
    ports = tuple(f":{server.port:04X}" for server in servers)
    rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
    return [int(row[4].split(":")[1], 16) for row in rows if row[1].endswith(ports)]


def logins_travel_side_by_side_and_each_alone(mode: Mode) -> None:
    """Azimuth must check many logins in parallel, but never two on the same Redis connection.

    The password is long, so that the unread bytes in each socket of a frozen server show how many logins wait there.
    """
    password, primaries = "p" * 8000, with_role(mode, "master")

    def side_by_side() -> bool:
        with frozen(primaries):
            for client in clients:
                client.send("AUTH", "own", password)
            waiting = [size // len(password) for size in unread_bytes(primaries)]
        assert all(client.read().startswith("WRONGPASS") for client in clients)
        assert max(waiting) <= 1, "two logins share a connection"
        return sum(waiting) >= 16

    with connected(mode) as clients:
        wait_until(side_by_side, 10, "16 logins are under way at once")


def a_long_login_outlasts_a_busy_redis(mode: Mode) -> None:
    """Azimuth replaces a connection whose login is unanswered for a second. The client must still get its reply."""
    login = ["AUTH", "own", "p" * 8000]
    with mode.connect() as client:
        assert client.cmd(*login).startswith("WRONGPASS")
        with frozen(mode.servers):
            client.send(*login)
            in_time(client.silent(1.5), "the client was disconnected")
        assert client.read().startswith("WRONGPASS")


def a_quorum_pipeline_waits_once(mode: Mode) -> None:
    """All writes of the pipeline must reach the primary before any replica has acknowledged the first one."""
    keys, primaries = [f"{key}:quorum" for key in KEYS[:10]], with_role(mode, "master")
    with mode.connect() as client:
        assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["DEL", *keys]) == ["OK", 0]
        with frozen(with_role(mode, "slave")):
            client.send_raw(b"".join(encode(["SET", key, 1]) + encode(["GET", key]) for key in keys))
            wait_until(lambda: any(ask(each, "EXISTS", *keys) == len(keys) for each in primaries), 4, "all writes")
            assert client.silent(0.01), "a write is acknowledged without a copy"
        assert client.read_n(2 * len(keys)) == ["OK", b"1"] * len(keys)


def a_storm_of_logins_leaves_room(mode: Mode) -> None:
    """A flood of logins must not use up Redis's maxclients. Meanwhile, each WATCH must still get a new connection."""
    with connected(mode, 3 * CLIENTS) as storm, connected(mode, WAVES) as others, Primaries(mode) as primaries:
        for other in others:
            with frozen(primaries.servers):
                for number, client in enumerate(storm):
                    client.send("AUTH", "own", "wrong" if number % 2 else "own")
            assert other.cmd("WATCH", KEYS[0]) == "OK"
            assert [client.read().split()[0] for client in storm] == ["OK", "WRONGPASS"] * (len(storm) // 2)
        assert primaries.count("rejected_connections") == 0


def carriers(servers: Sequence[RedisServer], client: Client, *commands: list[object]) -> set[bytes]:
    """Runs a pipeline. Returns the addresses of the connections that took its last command's name to `servers`."""
    found: set[bytes] = set()
    with contextlib.ExitStack() as stack:
        monitors = [stack.enter_context(server.connect()) for server in servers]
        assert all(monitor.cmd("MONITOR") == "OK" for monitor in monitors)
        client.pipeline(*commands)
        for monitor in monitors:
            monitor.send("PING")
            while (line := monitor.read_raw()) != b"+PONG\r\n":
                found.update(re.findall(rf'\[0 (\S+)\] "{commands[-1][0]}"'.encode(), line))
    return found


def check_steps_aside(servers: Sequence[RedisServer], client: Client, small: list[object],
                      heavy: list[list[object]]) -> None:
    """One client plays both parts, because a second one might belong to another worker."""
    def light() -> set[bytes]:
        for _ in range(17):  # a heavy client is remembered for 16 pipelines
            client.cmd(*small)
        return carriers(servers, client, small)

    def steps_aside() -> bool:
        usual = light()
        client.pipeline(*heavy)
        taken = carriers(servers, client, *heavy)
        return bool(usual and taken) and not usual & taken and light() == usual

    wait_until(steps_aside, 30, "a heavy client leaves the shared connection, and returns")


def a_heavy_client_steps_aside(mode: Mode) -> None:
    key, primaries = "{one}:heavy", with_role(mode, "master")
    with mode.connect() as client:
        check_steps_aside(primaries, client, ["SET", key, 1], [["SET", key, "v" * 4000]] * 50)
        assert client.cmd("SETRANGE", key, 200_000, "v") == 200_001
        check_steps_aside(with_role(mode, "slave") or primaries, client, ["STRLEN", key], [["GET", key]])


def downloads(clients: list[Client], primaries: Primaries) -> None:
    assert clients[0].cmd("SETRANGE", "download", 70_000, "v") == 70_001
    with frozen(primaries.servers):
        for client in clients:
            client.send("GET", "download")
    assert all(len(client.read()) == 70_001 for client in clients)


def heavy_clients_share_a_few_connections(mode: Mode) -> None:
    check_waves(mode, downloads, CLIENTS / 4)


def a_heavy_client_needs_no_new_connection(mode: Mode) -> None:
    with mode.connect() as client, mode.servers[0].connect() as admin:
        assert admin.cmd("ACL", "SETUSER", "heavy", "on", ">old", "~*", "+@all") == "OK"
        assert client.cmd("AUTH", "heavy", "old") == "OK"
        assert client.cmd("SETRANGE", "download", 70_000, "v") == client.cmd("STRLEN", "download")
        assert admin.cmd("ACL", "SETUSER", "heavy", "<old", ">new") == "OK"
        for _ in range(3):
            assert len(client.cmd("GET", "download")) == 70_001
            assert client.pipeline(*[["SET", "import", "v" * 4000]] * 50) == ["OK"] * 50


def a_heavy_client_leaves_the_last_connections_free(mode: Mode) -> None:
    with mode.connect() as client:
        usual = carriers(mode.servers, client, ["GET", "k"])
        assert client.cmd("SETRANGE", "download", 70_000, "v") == len(client.cmd("GET", "download"))
        wait_until(lambda: carriers(mode.servers, client, ["GET", "download"]) == usual,
                   30, "it uses the usual connection")


def add(name: str, check: Callable[[Mode], None], *redis_options: str, last: bool = False) -> None:
    def body(stage: Stage) -> None:
        with in_mode(name, stage, *redis_options, last=last) as mode:
            check(mode)
    add_test(f"{name}_{check.__name__}", body)


add("single", a_long_login_outlasts_a_busy_redis)
add("single", heavy_clients_share_a_few_connections)
add("single", a_heavy_client_needs_no_new_connection)
add("single", a_heavy_client_leaves_the_last_connections_free, "--maxclients", "16")
for each_mode in MODES:
    add(each_mode, a_heavy_client_steps_aside)
    add(each_mode, whole_transactions_share_connections)
    add(each_mode, watched_transactions_reuse_connections)
    add(each_mode, pops_reuse_connections)
    add(each_mode, logins_travel_side_by_side_and_each_alone)
    if each_mode != "single":
        add(each_mode, a_quorum_pipeline_waits_once)
    add(each_mode, a_storm_of_logins_leaves_room, "--maxclients", "64", last=True)

if __name__ == "__main__":
    harness.run(__doc__)
