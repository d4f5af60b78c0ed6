"""A primary's machine loses power under writes, and returns after the new primary's backlog has been overwritten. The
writes that it sets aside must be exactly those that its AOF holds and the data lacks."""
import contextlib
import itertools
import json
import re
import socket
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from box import wait_patiently
from harness import held, staged
from resp import Client, Closed

# Settings of [cluster].
SMALL_BACKLOG = {"backlog_bytes_min": 1 << 20, "backlog_bytes_max": 1 << 20}


class LateReturn:
    """Call the methods in their order. Clients must use `async` durability."""

    def __init__(self) -> None:
        self.sent: list[str] = []
        self.lost: set[str] = set()

    def _write(self, client: Client) -> None:
        """Writes until the connection ends. A key that is refused does not count as sent."""
        with client, contextlib.suppress(OSError, Closed):
            for number in itertools.count():
                self.sent.append(f"order:{number}")
                if client.cmd("SET", self.sent[-1], number) != "OK":
                    self.sent.pop()

    @contextlib.contextmanager
    def writes_at(self, client: Client, cut_off: Callable[[], object]) -> Iterator[None]:
        """Keeps `client`, which runs on the primary's machine, writing while the block cuts the power. `cut_off` takes
        that machine off the network just before, so that some writes surely reach no replica."""
        with ThreadPoolExecutor(1) as thread:
            writer = thread.submit(self._write, client)
            try:
                wait_patiently(lambda: len(self.sent) > 500, "the client writes")
                cut_off()
                before = len(self.sent)
                wait_patiently(lambda: len(self.sent) > before + 20, "the client writes within the lease", 10)
                yield
            finally:
                with contextlib.suppress(OSError):
                    client.sock.shutdown(socket.SHUT_RDWR)
            writer.result()

    def go_on(self, client: Client, files: str, info: Callable[[], str]) -> None:
        """`client` is connected to the new primary, and `info` returns its Redis's INFO. `files` is the content of the
        former primary's AOF. The replicated keys are deleted, so that a comparison of data would take them for lost."""
        def is_overwritten() -> bool:
            client.pipeline(*[("SET", "ballast", bytes(100_000))] * 10)
            fields = dict(re.findall(r"(\w+):(-?\d+)\s", info()))
            return int(fields["repl_backlog_first_byte_offset"]) > int(fields["second_repl_offset"]) > 0

        with client:
            wait_patiently(lambda: client.cmd("SET", "ballast", "") == "OK", "the new primary takes writes")
            kept = {key.decode() for key in client.cmd("KEYS", "order:*")}
            self.lost = set(re.findall(r"(order:\d+)\s+\$\d+\s+\d+\s", files)) - kept
            staged(self.lost and kept, f"{len(kept)} writes are replicated, and {len(self.lost)} are only in the AOF")
            held(self.lost <= set(self.sent), "the AOF holds a write that was refused")
            assert client.cmd("DEL", *kept) == len(kept)
            wait_patiently(is_overwritten, "the backlog is overwritten")

    def check(self, azimuth: Callable[[str], str]) -> None:
        """`azimuth` runs a command on the machine that has returned, and returns its output."""
        def failover() -> list[dict[str, object]]:
            records = json.loads(azimuth("history --json"))["records"]
            return [each for each in records if each["kind"] == "failover" and each["set_aside"]]

        [record] = wait_patiently(failover, "the history counts the writes")
        lines = [json.loads(line) for line in azimuth("conflicts --json").splitlines()]
        filed = sorted(line["key"] for line in lines)
        held(filed == sorted(self.lost), f"{len(self.lost)} writes are lost, and {len(filed)} are set aside: {record}")
        assert {line["reason"] for line in lines} == {"unmerged"} and record["set_aside"] == len(filed), record
        assert "aof_unreadable" not in azimuth("status --json")
        print(f"    {len(self.sent)} writes, {len(filed)} set aside: {record['outcome_text']}", flush=True)
