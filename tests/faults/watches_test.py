"""Tests that a watch lasts exactly as long as in Redis, whichever command Redis refuses, and across a switchover
(I7 and I16 in session/invariants.md). tests/transactions enumerates these cases without processes.
"""
# load: 15 s, 25 % of a core
import contextlib
import os
import sys
from collections.abc import Callable, Iterator
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from followed import ask  # noqa: E402
from harness import Stage, only_azimuth, test  # noqa: E402
from load import DISCONNECTED, reply_or_disconnect  # noqa: E402
from resp import Client, encode  # noqa: E402

OVERWRITE = (["MULTI"], ["SET", "k", "overwritten"], ["EXEC"])


def user_without(command: str) -> tuple[str, ...]:
    return "--user", "app", "on", ">pw", "~*", "+@all", f"-{command}"


def first_words(replies: list[Any]) -> list[str]:
    return [str(reply).split()[0] for reply in replies]


def check_watch_beside_refused_multi(stage: Stage, commands: list[list[str]], replies: list[str]) -> None:
    redis = stage.redis(*user_without("multi"))
    with stage.azimuth(redis).connect() as client:
        assert client.cmd("AUTH", "app", "pw") == "OK"
        assert first_words(client.pipeline(*commands)) == replies
        assert ask(redis, "ACL", "SETUSER", "app", "+multi") == "OK"
        assert ask(redis, "SET", "k", "changed") == "OK"
        assert client.pipeline(*OVERWRITE) == ["OK", "QUEUED", None]


@test
def an_exec_behind_a_refused_multi_ends_no_watch(stage: Stage) -> None:
    check_watch_beside_refused_multi(stage, [["WATCH", "k"], ["MULTI"], ["EXEC"]], ["OK", "NOPERM", "ERR"])


@test
def a_watch_behind_a_refused_multi_counts(stage: Stage) -> None:
    check_watch_beside_refused_multi(stage, [["MULTI"], ["WATCH", "k"]], ["NOPERM", "OK"])


@contextlib.contextmanager
def watcher_without(stage: Stage, command: str) -> Iterator[tuple[Client, Callable[[], None]]]:
    """Yields a client that watches `k`, and a function that moves the primary and changes `k`."""
    with Cluster(stage, redis=user_without(command)) as cluster:
        primary = cluster.wait_whole()

        def move_and_change() -> None:
            cluster.switch_over(primary)
            cluster.wait_primary(but=primary)
            cluster.write(primary, "k", "changed")

        with primary.client() as client:
            assert client.pipeline(["AUTH", "app", "pw"], ["WATCH", "k"]) == ["OK", "OK"]
            yield client, move_and_change


@only_azimuth
def a_refused_unwatch_ends_no_lost_watch(stage: Stage) -> None:
    with watcher_without(stage, "unwatch") as (client, move_and_change):
        move_and_change()
        assert client.cmd("UNWATCH").startswith("NOPERM")
        assert client.pipeline(*OVERWRITE) == ["OK", "QUEUED", None]


@only_azimuth
def no_command_is_queued_in_a_transaction_that_cannot_be_discarded(stage: Stage) -> None:
    with watcher_without(stage, "discard") as (client, move_and_change):
        move_and_change()
        client.send_raw(b"".join(map(encode, (*OVERWRITE, ["INCR", "n"]))))
        assert [reply_or_disconnect(client) for _ in range(4)] == ["OK", "QUEUED", DISCONNECTED, DISCONNECTED]


if __name__ == "__main__":
    harness.run(__doc__)
