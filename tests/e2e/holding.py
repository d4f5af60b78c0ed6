"""Distinguishes a wrong reply from a command that timed out in azimuth, which a stall of the machine may explain."""
import time
from collections.abc import Callable, Sequence
from typing import Any

from harness import in_time, wait_until
from resp import Client, Closed, RespError

HOLD_MS = 5000  # the default of cluster.hold_timeout_ms
GIVEN_UP = ("CLUSTERDOWN", "UNCERTAIN")


def refused(reply: Any, *prefixes: str) -> bool:
    return isinstance(reply, RespError) and reply.startswith(prefixes)


def within_hold(client: Client, *commands: Sequence[Any], hold_ms: int = HOLD_MS) -> list[Any]:
    """Sends the commands in one packet and returns the replies. Raises Late if azimuth gives up after the whole hold
    time."""
    began = time.monotonic()
    limit = began + 0.9 * hold_ms / 1000  # the outage may have begun a moment earlier
    try:
        replies: list[Any] = client.pipeline(*commands)
    except (Closed, ConnectionError):
        in_time(time.monotonic() < limit, f"{commands!r:.200}: disconnected after the hold time", began)
        raise
    if any(refused(each, *GIVEN_UP) for each in replies):
        in_time(time.monotonic() < limit, f"{commands!r:.200}: {replies!r:.400}", began)
    return replies


def wait_reply(ask: Callable[[], Any], wanted: Any, passing: Sequence[str] = GIVEN_UP, seconds: float = 20) -> None:
    """Asks until the reply is `wanted`. Any other reply fails at once, except the errors in `passing`."""
    def answered() -> bool:
        reply = ask()
        assert reply == wanted or refused(reply, *passing), f"{reply!r:.400} instead of {wanted!r:.400}"
        return bool(reply == wanted)
    wait_until(answered, seconds, f"the reply {wanted!r:.400}")
