"""Clients that continuously write and read back, and record which writes were acknowledged."""
import collections
import secrets
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from box import Address, Host
from harness import held, wait_until
from resp import Client, Closed, RespError
from systemd_hosts import SystemdHosts

INTERVAL_SECONDS = 0.02
RETRY_SECONDS = 0.05
RECOVERY_SECONDS_MAX = 180
UNREAD = "a client did not read its own write"


class Writers:
    """A context manager that keeps clients writing during a `with` block, and then checks that no write was lost.

    Each client adds up to 50 unique members a second to one Redis set. After an error it connects to the next of
    `addresses`. Entering and leaving the block both wait until every client has had a new write acknowledged. Leaving
    then reads the set, and raises Broken if an acknowledged write is missing, unless `may_lose` is set.

    `addresses` may be a function that returns the current addresses. The attribute `password` may be changed while the
    clients run. `options` are passed to Host.client().
    """

    def __init__(self, host: Host | SystemdHosts, addresses: Sequence[Address] | Callable[[], Sequence[Address]],
                 password: str | None = None, tls: ssl.SSLContext | None = None, *, clients: int = 4,
                 may_lose: bool = False, **options: Any) -> None:
        self.host, self.addresses, self.password, self.tls = host, addresses, password, tls
        self.key = f"writers:{secrets.token_hex(4)}"
        self.acknowledged: list[str] = []
        # __exit__() fills this list with the acknowledged writes that are missing from the set.
        self.lost: list[str] = []
        self.errors: collections.Counter[str] = collections.Counter()
        self.pauses = [0.0] * clients  # each client's longest time between two acknowledgements, in seconds
        self._may_lose = may_lose
        self._options: dict[str, Any] = {"timeout": 8, "connect_timeout": 1, **options}
        # For each client, this holds the time.monotonic() at which it sent its latest acknowledged write.
        self._last_sent = [0.0] * clients
        self._lock = threading.Lock()
        self._done = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(n,), daemon=True) for n in range(clients)]

    @property
    def longest_pause(self) -> float:
        return max(self.pauses)

    def __str__(self) -> str:
        with self._lock:
            return (f"{len(self.acknowledged)} writes acknowledged, {len(self.lost)} lost, "
                    f"longest pause {self.longest_pause:.2f} s, errors {dict(self.errors)}")

    def wait_for_writes(self, seconds: float = RECOVERY_SECONDS_MAX) -> None:
        """Waits until every client has an acknowledgement for a write that it sent after this call."""
        now = time.monotonic()
        try:
            wait_until(lambda: min(self._last_sent) > now, seconds, "every client writes")
        except AssertionError as error:
            error.add_note(str(self))
            raise

    def __enter__(self) -> "Writers":
        for thread in self._threads:
            thread.start()
        try:
            self.wait_for_writes()
        except BaseException:
            self._stop()
            raise
        with self._lock:
            self.errors.clear()
            self.pauses = [0.0] * len(self.pauses)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            if kind is None:
                self.wait_for_writes()
        finally:
            self._stop()
        if kind is None:
            turns = iter(range(1 << 30))
            [stored] = wait_until(lambda: self._read_all(next(turns)), RECOVERY_SECONDS_MAX, "the set can be read")
            self.lost = [member for member in self.acknowledged if member.encode() not in stored]
            held(self._may_lose or not self.lost, f"{self}; among the lost: {self.lost[:10]}")

    def _stop(self) -> None:
        self._done.set()
        for thread in self._threads:
            thread.join()

    def _connect(self, turn: int) -> Client:
        addresses = self.addresses() if callable(self.addresses) else self.addresses
        if not addresses:
            raise ConnectionError("no address")
        return self.host.client(addresses[turn % len(addresses)], self.password, self.tls, **self._options)

    def _read_all(self, turn: int) -> list[set[bytes]]:
        """Returns a one-element list that holds the members of the Redis set, or [] on failure so that wait_until
        retries.

        The method sends a write before the read. Azimuth guarantees that a client reads its own writes, so that write
        keeps the read away from a lagging replica.
        """
        try:
            with self._connect(turn) as client:
                call(client, "SADD", self.key, f"end.{turn}")
                return [set(call(client, "SMEMBERS", self.key))]
        except (OSError, Closed):
            return []

    def _write(self, number: int) -> None:
        turn, count, last = number, 0, None
        while not self._done.is_set():
            try:
                with self._connect(turn) as client:
                    while not self._done.wait(INTERVAL_SECONDS):
                        count += 1
                        member, sent = f"{number}.{count}", time.monotonic()
                        call(client, "SADD", self.key, member)
                        now = time.monotonic()
                        with self._lock:
                            self.acknowledged.append(member)
                            self.pauses[number] = max(self.pauses[number], now - (last or now))
                            self._last_sent[number], last = sent, now
                        if call(client, "SISMEMBER", self.key, member) != 1:
                            raise ConnectionError(UNREAD)
            except (OSError, Closed) as error:
                with self._lock:
                    self.errors[str(error)[:80]] += 1
                turn += 1
                self._done.wait(RETRY_SECONDS)


def call(client: Client, *words: str) -> Any:
    reply = client.cmd(*words)
    if isinstance(reply, RespError):
        raise ConnectionError(reply)
    return reply
