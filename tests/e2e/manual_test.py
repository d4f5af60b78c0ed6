"""Tests that the manual's tutorial and main procedures run as written and print the output shown."""
# load: 60 s, 20 % of a core
import os
import re
import shutil
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import netns  # noqa: E402
import pki  # noqa: E402
from harness import Stage, directory, only_azimuth, server_has, wait_until  # noqa: E402
from machines import ORDINARY_USER, Machine  # noqa: E402
from manual_reader import (ALL_IN_SYNC, MANUAL, PASSWORD, PATIENCE_SECONDS, Reader, Step, reader_at,  # noqa: E402
                           start_redis, steps_in, steps_of)

SEARCH_MODULE = "/usr/lib/redis/modules/redisearch.so"
PRODUCTION_OPTIONS = re.compile(r" +--(?:(?:tls-cert|tls-key|tls --cacert|sentinel|admin|maxmemory) \S+"
                                r"|prepare-host|sentinel-auth|daily-backups)")


def follow_plainly(reader: Reader, heading: str) -> None:
    """Follows a section of machines.md without its options for production, as the other pages assume."""
    for step in steps_of("machines.md", heading):
        command, *output = (PRODUCTION_OPTIONS.sub("", line) for line in (step.command, *step.output))
        reader.take(Step(step.machine, command, output))


def search_module() -> str:
    """Returns the path of the RediSearch module, and downloads Debian's redis-redisearch if it is not installed.

    A failed download fails the test instead of skipping it.
    """
    if os.path.exists(SEARCH_MODULE):
        return SEARCH_MODULE
    folder = os.path.join(directory(), "redisearch")
    script = '. tests/debian_suite.sh; suite_unpack bookworm "$0" download redis-redisearch'
    subprocess.run(["bash", "-c", script, folder], cwd=MANUAL.parents[1], check=True, timeout=300)
    return folder + SEARCH_MODULE


def holds_greeting(machine: Machine, port: int) -> None:
    wait_until(lambda: machine.ask("GET", "greeting", port=port, password=PASSWORD) == b"hello", PATIENCE_SECONDS,
               f"the data is at {machine.name}:{port}")


@only_azimuth
def an_output_that_differs_from_the_page_is_noticed(_: Stage) -> None:
    first, second = steps_in("1.\n\n   ```console\n   $ one\n   ...\n   is (a), epoch ...\n   b$ two\n   ```\n")
    assert (first.machine, first.command, second.machine, second.command) == ("a", "one", "b", "two")
    assert first.matches("is (a), epoch 2\n") and first.matches("x\n\nis (a), epoch 2") and second.matches("")
    for printed in ("", "is (b), epoch 2\n", "it is (a), epoch 2\n", "is (a), epoch 2\nmore\n"):
        assert not first.matches(printed), printed
    assert not second.matches("an error\n")


@only_azimuth
def the_tutorial(stage: Stage) -> None:
    with reader_at(stage, "a") as reader:
        reader.follow("tutorial.md", "Tutorial")
        assert reader.dev and reader.dev.interrupt() == 0
        assert os.listdir(reader.machines["a"].root / "run/home") == ["tutorial.rdb"]


@only_azimuth
def a_new_cluster_and_its_operation(stage: Stage) -> None:
    with reader_at(stage, "abcd") as reader:
        for heading in ("A new cluster", "Check the cluster"):
            follow_plainly(reader, heading)
        reader.take(Step("a", "export REDISCLI_AUTH=$(sudo cat /etc/azimuth/redis.password)", []))
        for page, heading in (("security.md", "Add a user"), ("security.md", "Change a password"),
                              ("settings.md", "Set, show and unset"),
                              ("operations.md", "Move the primary"), ("backup.md", "Back up"), ("backup.md", "Restore"),
                              ("operations.md", "Add a member"), ("operations.md", "Remove a member")):
            for step in steps_of(page, heading):
                reader.take(ALL_IN_SYNC)
                reader.take(step)
        reader.take(Step("b", "REDISCLI_AUTH=n3w redis-cli -p 6380 --user billing GET billing:1", ['"paid"']))


@only_azimuth
def the_way_to_production_ends_with_the_account_of_a_failover(stage: Stage) -> None:
    with reader_at(stage, "abc") as reader:
        authority = pki.Authority(directory())
        for machine in reader.machines.values():
            identity = authority.issue(machine.name, hosts=f"IP:{machine.address}")
            for source, name in zip(identity, ("server.crt", "server.key", "ca.crt")):
                shutil.copy(source, machine.root / "run/home" / name)
        for heading in ("A new cluster", "Check the cluster", "Connect"):
            reader.follow("machines.md", heading)
        # The guide's own backup needs the real systemd, and is played by tests/lab/systemd_test.py.
        reader.take(Step("a", "sudo azimuth backup first.rdb", ["first.rdb: ... from the replica ..., checked"]))
        reader.take(Step("a", "sudo azimuth restore first.rdb --yes", ["...", "restored: ..."]))
        reader.take(Step("a", "sudo azimuth status", ALL_IN_SYNC.output))
        reader.machines["a"].power_off()
        reader.follow("machines.md", "Did the failover lose anything?")


class Rescue:
    """Follows "Keys were deleted by mistake" at the member a of a new cluster."""

    def __init__(self, reader: Reader) -> None:
        follow_plainly(reader, "A new cluster")
        self.reader, self.a = reader, reader.machines["a"]
        self.home = self.a.root / "run/home"
        self.password = (self.a.root / "etc/azimuth/redis.password").read_text().strip()
        self.unpack, self.find_flush, self.find_deletions, self.cut = steps_of("backup.md", "Cut the copy")

    def send(self, *commands: str) -> list[Any]:
        with self.a.client(password=self.password) as client:
            return list(client.pipeline(*(each.split() for each in commands)))

    def at_redis(self, command: str, member: str = "a") -> str:
        words = f"redis-cli -s /var/lib/azimuth/redis/redis.sock {command}".split()
        return self.reader.machines[member].run(*words, REDISCLI_AUTH=self.password).strip()

    def copy(self, *mistake: str) -> None:
        """Sends the commands in `mistake`, and then copies and unpacks a's files."""
        self.send(*mistake)
        wait_until(lambda: self.at_redis("GET order:1") == "(nil)", PATIENCE_SECONDS, "the mistake is at a")
        wait_until(lambda: not re.search("aof_buffer_length:[1-9]", self.at_redis("INFO")), PATIENCE_SECONDS,
                   "Redis has written the mistake to its AOF")
        shutil.rmtree(self.home / "rescue", ignore_errors=True)
        self.reader.follow("backup.md", "Copy the files")
        # With the real sudo, the reader's own shell creates the file.
        os.chown(self.home / "rescue.tar", ORDINARY_USER, ORDINARY_USER)
        self.reader.take(self.unpack)

    def restore(self, from_aof: bool) -> None:
        start, *check = steps_of("backup.md", "Check the copy")
        if not from_aof:
            start.command = start.command.replace("--appendonly yes", "")
        first_shell, self.reader.exported["a"] = self.reader.exported["a"], {}
        for step in (start, *check):
            self.reader.take(step)
        self.reader.exported["a"] = first_shell
        for step in (ALL_IN_SYNC, *steps_of("backup.md", "Restore the copy"), ALL_IN_SYNC):
            self.reader.take(step)


@only_azimuth
def deleted_keys_come_back_from_an_aof_a_snapshot_and_a_backup(stage: Stage) -> None:
    with reader_at(stage, "abc") as reader:
        rescue = Rescue(reader)
        settings = rescue.send("CONFIG GET save", "CONFIG GET auto-aof-rewrite-percentage")
        rescue.copy("SET order:1 paid", "SET login ann EX 9999", "FLUSHALL", "SET later 1")
        wait_until(lambda: all("9999" in rescue.at_redis("CONFIG GET save", name) for name in "abc"), PATIENCE_SECONDS,
                   "no member saves a snapshot")
        assert "switchover" not in rescue.a.start("azimuth", "doctor").says(r"(?s).*\d+ warnings?\n")[0]
        reader.take(rescue.find_flush)
        reader.take(rescue.cut)
        rescue.restore(from_aof=True)
        assert rescue.send("MGET order:1 login later") == [[b"paid", b"ann", None]]
        assert rescue.send("TTL login")[0] > 0
        assert rescue.send("CONFIG GET save", "CONFIG GET auto-aof-rewrite-percentage") == settings

        # The deploy deletes inside a transaction. A rewrite that has not ended gives Redis 7's AOF a further file.
        wait_until(lambda: re.search(r"aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0", rescue.at_redis("INFO")),
                   PATIENCE_SECONDS, "the restored data is in the AOF")
        rescue.send("SET order:2 new", "DEL login", "MULTI", "SET half 1", "DEL order:1", "EXEC", "DEL order:2",
                    "CONFIG SET rdb-key-save-delay 100000000", "SET later 2", "BGREWRITEAOF")
        rescue.copy("SET later 3")
        rescue.send("CONFIG SET rdb-key-save-delay 0", "CONFIG SET appendonly no")
        reader.take(rescue.find_deletions)
        reader.take(rescue.cut)
        if server_has((7, 0)):
            [manifest] = (rescue.home / "rescue").glob("appendonlydir/*.manifest")
            *kept, further = manifest.read_text().splitlines(keepends=True)
            assert os.path.basename(reader.values["AOF-FILE"]) in kept[-1], further
            manifest.write_text("".join(kept))
        rescue.restore(from_aof=True)
        assert rescue.send("MGET order:1 order:2 login half later") == [[b"paid", b"new", None, None, None]]

        rescue.send("SET saved 1")
        wait_until(lambda: rescue.at_redis("SAVE") == "OK", PATIENCE_SECONDS, "a snapshot")
        rescue.copy("SET unsaved 1", "DEL order:1")
        rescue.restore(from_aof=False)
        assert rescue.send("MGET order:1 saved unsaved") == [[b"paid", b"1", None]]

        reader.follow("backup.md", "Back up")
        rescue.copy("FLUSHALL")
        assert b"order:1" not in (rescue.home / "rescue/dump.rdb").read_bytes()
        shutil.copyfile(rescue.home / "monday.rdb", rescue.home / "rescue/dump.rdb")
        rescue.restore(from_aof=False)
        assert rescue.send("MGET order:1 saved") == [[b"paid", b"1"]]


@only_azimuth
def a_live_redis_moves_in_and_leaves(stage: Stage) -> None:
    with reader_at(stage, "abcd") as reader:
        a, b, c, d = reader.machines.values()
        for machine in (a, b, c):
            start_redis(machine)
        with d.client(6379, PASSWORD, a.address) as application:
            assert application.cmd("SET", "greeting", "hello") == "OK"
            reader.follow("moving.md", "From one Redis")
        for machine in (a, b, c):
            assert "min-replicas-to-write 999999" in (machine.root / "etc/redis/redis.conf").read_text()
            holds_greeting(machine, 6380)

        reader.follow("leaving.md", "Leave")
        for machine in (c, b, a):
            machine.run("systemctl", "disable", "--now", "azimuth.service")
        assert a.ask("SET", "after", 1, port=6379, password=PASSWORD) == "OK"
        wait_until(lambda: c.ask("GET", "after", port=6379, password=PASSWORD) == b"1", PATIENCE_SECONDS, "a replica")


@only_azimuth
def a_redis_with_a_module_moves_in_and_its_index_survives_a_switchover_and_a_kill(stage: Stage) -> None:
    def add(machine: Machine, port: int, document: str) -> None:
        with machine.client(port, PASSWORD) as client:
            assert port == 6379 or client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert client.cmd("FT.ADD", "index", document, 1, "FIELDS", "text", "hello") == "OK"

    def found_at(machine: Machine) -> set[bytes]:
        return set(machine.ask("FT.SEARCH", "index", "hello", "NOCONTENT", password=PASSWORD)[1:])

    module = search_module()
    with reader_at(stage, "abcd") as reader:
        a, b, c, d = reader.machines.values()
        for machine in (a, b, c):
            shutil.copy(module, machine.root / "run/redisearch.so")
        start_redis(a, "loadmodule /run/redisearch.so\n")
        assert a.ask("FT.CREATE", "index", "SCHEMA", "text", "TEXT", port=6379, password=PASSWORD) == "OK"
        add(a, 6379, "before")
        with d.client(6379, PASSWORD, a.address) as application:
            assert application.cmd("SET", "greeting", "hello") == "OK"
            reader.follow("moving.md", "From one Redis")
        add(a, 6380, "moved")
        reader.take(ALL_IN_SYNC)
        a.switch_over("b")
        assert found_at(b) == {b"before", b"moved"}
        add(b, 6380, "switched")
        reader.take(ALL_IN_SYNC)
        b.power_off()
        wait_until(lambda: c.ask("SET", "probe", 1, password=PASSWORD) == "OK", PATIENCE_SECONDS, "a new primary")
        assert found_at(c) == {b"before", b"moved", b"switched"}


@only_azimuth
def a_redis_moves_in_from_another_machine(stage: Stage) -> None:
    with reader_at(stage, "abcd") as reader:
        source = reader.machines["d"]
        start_redis(source)
        assert source.ask("SET", "greeting", "hello", port=6379, password=PASSWORD) == "OK"
        reader.follow("moving.md", "From another machine")
        source.power_off()
        holds_greeting(reader.machines["a"], 6380)


if __name__ == "__main__":
    netns.SUBNET = "10.0.0"  # Use the same addresses as the manual's examples.
    netns.run(__doc__)
