"""Helpers that tell a wrong reply from a timeout inside azimuth. A stall of the test machine may excuse a timeout."""
import time
from collections.abc import Callable, Sequence
from typing import Any

from harness import in_time, wait_until
from resp import Client, Closed, RespError

HOLD_MS = 5000  # By default, azimuth lets a command wait this long for a primary (cluster.hold_timeout_ms).
GIVEN_UP = ("CLUSTERDOWN", "UNCERTAIN")


def refused(reply: Any, *prefixes: str) -> bool:
    return isinstance(reply, RespError) and reply.startswith(prefixes)


def within_hold(client: Client, *commands: Sequence[Any], hold_ms: int = HOLD_MS) -> list[Any]:
    """Sends the commands in one packet and returns the replies.

    Azimuth holds commands for up to `hold_ms` while no primary is available. If it gives up after that long, with an
    error or a disconnect, this function raises Late.
    """
    began = time.monotonic()
    # Azimuth may give up slightly less than `hold_ms` from now, because the outage may have begun before this call.
    # Hence the margin of a tenth.
    limit = began + 0.9 * hold_ms / 1000
    try:
        replies: list[Any] = client.pipeline(*commands)
    except (Closed, ConnectionError):
        in_time(time.monotonic() < limit, f"{commands!r:.200}: disconnected after the hold time", began)
        raise
    if any(refused(each, *GIVEN_UP) for each in replies):
        in_time(time.monotonic() < limit, f"{commands!r:.200}: {replies!r:.400}", began)
    return replies


def wait_reply(ask: Callable[[], Any], wanted: Any, passing: Sequence[str] = GIVEN_UP, seconds: float = 20) -> None:
    """Calls `ask` until it returns `wanted`.

    Errors that begin with a prefix in `passing` count as temporary. Any other reply fails the test at once.
    """
    def answered() -> bool:
        reply = ask()
        assert reply == wanted or refused(reply, *passing), f"{reply!r:.400} instead of {wanted!r:.400}"
        return bool(reply == wanted)
    wait_until(answered, seconds, f"the reply {wanted!r:.400}")
