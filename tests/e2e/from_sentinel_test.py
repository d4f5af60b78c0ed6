"""Follows the manual's move from real Sentinels, while a plain and a Sentinel-aware client write."""
# load: 60 s, 20 % of a core
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

import redis.sentinel  # type: ignore[import]

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import netns  # noqa: E402
import pki  # noqa: E402
from harness import Stage, directory, only_azimuth, wait_until  # noqa: E402
from machines import ORDINARY_USER, Machine, child_of, refuses  # noqa: E402
from manual_reader import ALL_IN_SYNC, PATIENCE_SECONDS, Reader, reader_at, steps_of  # noqa: E402

CONF = "/etc/redis/sentinel.conf"
INIT = ("init", "--sentinel-conf", CONF)
# Adds the Sentinel's unit. Starting azimuth does nothing if /run/skip exists, and returns once /run/gate does not.
SYSTEMCTL = """#!/bin/sh
case "$*" in
  "disable --now redis-sentinel")
    [ -f /run/sentinel.pid ] || exit 0
    pid=$(cat /run/sentinel.pid)
    kill "$pid" && while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.05; done
    exit ;;
  "restart azimuth.service")
    [ -f /run/skip ] || systemctl.azimuth "$@"
    echo started >> /run/starts
    while [ -f /run/gate ]; do sleep 0.05; done
    exit ;;
esac
exec systemctl.azimuth "$@"
"""


class Writer(threading.Thread):
    """Adds 1, 2, 3, ... to the set `key`. Setting `connect` restarts the client."""

    def __init__(self, machine: Machine, key: str, connect: Callable[[], Any]) -> None:
        super().__init__(daemon=True)
        self.machine, self.key, self.connect = machine, key, connect
        self.sent = 0
        self.acknowledged: set[int] = set()
        self.ends = threading.Event()
        self.start()
        self.goes_on()

    def run(self) -> None:
        with self.machine.place.net.inside():
            while not self.ends.is_set():
                connect = self.connect
                client = connect()
                while connect is self.connect and not self.ends.wait(0.02):
                    self.sent += 1
                    with contextlib.suppress(redis.RedisError):
                        client.sadd(self.key, self.sent)
                        self.acknowledged.add(self.sent)
                client.connection_pool.disconnect()

    def goes_on(self) -> None:
        goal = len(self.acknowledged) + 2
        wait_until(lambda: len(self.acknowledged) >= goal, PATIENCE_SECONDS, f"more writes of the {self.key} client")

    def finish(self) -> None:
        self.goes_on()
        self.ends.set()
        self.join()
        print(f"  {self.key}: {len(self.acknowledged)} of {self.sent} writes were acknowledged")


class Site:
    """Redis and Sentinel on the machines a, b and c, with the primary on a. Applications run on d."""

    def __init__(self, reader: Reader, at_redis: dict[str, Any], at_sentinel: dict[str, Any]) -> None:
        self.reader, self.at_redis, self.at_sentinel = reader, at_redis, at_sentinel
        *self.servers, self.applications = reader.machines.values()
        self.primary = self.servers[0]
        for machine in self.servers:
            (machine.root / "etc/redis").mkdir()
            # Like systemd, give the service its user's supplementary groups.
            usual = (machine.root / "run/bin/systemctl").read_text()
            machine.script("systemctl.azimuth", usual.replace("--clear-groups", "--init-groups"))
            machine.script("systemctl", SYSTEMCTL)

    def start(self, redis_lines: str, sentinel_lines: str) -> None:
        """Starts the servers. In both texts, {address} stands for the machine's address."""
        for machine in self.servers:
            follows = "" if machine is self.primary else f"replicaof {self.primary.address} 6379\n"
            (machine.root / "etc/redis/redis.conf").write_text(
                f"dir /var/lib\nrepl-diskless-sync-delay 0\n{follows}{redis_lines.format(address=machine.address)}")
            machine.start("redis-server", "/etc/redis/redis.conf").says(
                "Finished with success" if follows else "Ready to accept")
        for machine in self.servers:
            (machine.root / CONF[1:]).write_text(
                f"pidfile /run/sentinel.pid\nsentinel monitor shop {self.primary.address} 6379 2\n{sentinel_lines}")
            machine.start("redis-server", CONF, "--sentinel")

        def know_each_other() -> bool:
            return all((each.root / CONF[1:]).read_text().count("sentinel known-") == 4 for each in self.servers)
        wait_until(know_each_other, PATIENCE_SECONDS, "each Sentinel has saved two replicas and two Sentinels")

    def plain(self, port: int) -> Callable[[], Any]:
        return lambda: redis.Redis(self.primary.address, port, **self.at_redis)

    def by_sentinel(self) -> Callable[[], Any]:
        listed = [(each.address, 26379) for each in self.servers]
        return lambda: redis.sentinel.Sentinel(listed, sentinel_kwargs=self.at_sentinel).master_for(
            "shop", **self.at_redis)

    def admits(self, machine: Machine, port: int, login: dict[str, Any]) -> bool:
        with self.applications.place.net.inside(), redis.Redis(machine.address, port, **login) as client:
            try:
                return bool(client.ping())
            except redis.RedisError:
                return False

    def wait_for_bypass(self, wanted: bool) -> None:
        def agrees() -> bool:
            status = self.primary.status()
            return bool(status) and (self.applications.address in str(status["cluster"]["bypass"])) == wanted
        wait_until(agrees, PATIENCE_SECONDS, f"applications bypass azimuth: {wanted}")

    def move(self, changes: dict[str, str]) -> None:
        """Follows the page, with `changes` to its commands. Then checks that a new primary has every write."""
        plain = Writer(self.applications, "plain", self.plain(6379))
        aware = Writer(self.applications, "aware", self.by_sentinel())
        for step in steps_of("machines.md", "From Sentinel"):
            if step.command.startswith("export"):  # Before this command, the page moves the applications.
                self.wait_for_bypass(True)
                plain.connect, aware.connect = self.plain(6380), self.by_sentinel()
                self.wait_for_bypass(False)
            for old, new in changes.items():
                step.command = step.command.replace(old, new)
            step.output = [line.replace(CONF, changes.get(CONF, CONF)) for line in step.output]
            self.reader.take(step)
            plain.goes_on()
            aware.goes_on()
        self.reader.take(ALL_IN_SYNC)
        self.primary.switch_over("b")
        with self.applications.place.net.inside(), redis.Redis(self.servers[1].address, **self.at_redis) as client:
            for writer in (plain, aware):
                writer.finish()
                assert writer.acknowledged <= set(map(int, client.smembers(writer.key)))
        for machine in self.servers:
            assert self.admits(machine, 26379, self.at_sentinel) and self.admits(machine, 6380, self.at_redis)


def interrupt_init(machine: Machine, when: Callable[[], Any]) -> str:
    """Sends SIGINT to `init` while it waits for systemctl, once `when` holds. Returns what `init` has printed."""
    gate, starts = machine.root / "run/gate", machine.root / "run/starts"
    gate.touch()
    starts.unlink(missing_ok=True)
    program = machine.start("azimuth", *INIT)
    wait_until(lambda: starts.exists() and when(), PATIENCE_SECONDS, "the moment to interrupt")
    os.kill(child_of(program.process.pid), signal.SIGINT)
    gate.unlink()
    assert program.exit_code() == 1 and "interrupted" in program.output(), program.output()
    return program.output()


@only_azimuth
def sentinels_with_a_password(stage: Stage) -> None:
    with reader_at(stage, "abcd") as reader:
        site = Site(reader, {"password": "s3cret"}, {"password": "watch"})
        site.start("requirepass s3cret\nmasterauth s3cret\nuser watcher on >few +ping +info +multi +exec\n"
                   "user blind on >dark ~* &* +@all -client|list\n",
                   "requirepass watch\nsentinel auth-pass shop s3cret\n")
        a, b, c = site.servers
        refuses(a, "check", CONF, saying=rf"\A[^\n]*is a sentinel.conf[^\n]*--sentinel-conf {CONF}\n\Z", code=2)
        refuses(a, "check", "/etc/redis/redis.conf", saying=r"\A[^\n]*is a redis.conf[^\n]*\n\Z", code=2)
        refuses(a, *INIT, saying="refuses that password", REDISCLI_AUTH="wrong")
        refuses(a, *INIT, "--user", "watcher", saying="lacks rights.*--user NAME", REDISCLI_AUTH="few")
        refuses(a, *INIT, "--user", "blind", saying="refuses CLIENT LIST.*--force", REDISCLI_AUTH="dark")
        refuses(b, *INIT, saying=f"primary is {a.address}:6379: run `azimuth init` on that machine")
        refuses(a, *INIT, saying=f"Sentinels still run at.*{c.address}.*at most 1 running")
        refuses(a, *INIT, "--force", saying="stop this machine's Sentinel")
        site.move({})
        assert not any(site.admits(machine, 26379, {}) for machine in site.servers)
        assert "127.0.0.1:6379" in a.settings.read_text()


@only_azimuth
def sentinels_with_users_and_tls(stage: Stage) -> None:
    identity = pki.Authority(directory()).issue(hosts="DNS:redis.test")
    tls: dict[str, object] = {"ssl": True, "ssl_ca_certs": identity.ca, "ssl_check_hostname": False}
    known: dict[str, object] = {**tls, "ssl_certfile": identity.cert, "ssl_keyfile": identity.key}
    installed = pki.Identity("/etc/redis/tls.crt", "/etc/redis/tls.key", "/etc/redis/ca.crt")
    lines = (f"port 0\ntls-replication yes\ntls-cert-file {installed.cert}\ntls-key-file {installed.key}\n"
             f"tls-ca-cert-file {installed.ca}\n")
    with reader_at(stage, "abcd") as reader:
        site = Site(reader, {**known, "password": "s3cret"}, {**tls, "username": "app", "password": "watch"})
        for machine in site.servers:
            for source, path in zip(identity, installed):
                copy = shutil.copy(source, machine.root / path[1:])
                os.chown(copy, 0, ORDINARY_USER)
                os.chmod(copy, 0o640)
        site.start(f"{lines}tls-port 6379\nrequirepass s3cret\nmasterauth s3cret\n",
                   f"{lines}tls-port 26379\ntls-auth-clients no\nsentinel auth-pass shop s3cret\nuser default off\n"
                   "user app on >watch +@all\nuser peer on >peers &* +@all\n"
                   "sentinel sentinel-user peer\nsentinel sentinel-pass peers\n")
        (site.primary.root / "run/password").write_text("watch\n")
        name, login = "--tls-server-name redis.test", "--sentinel-user app --sentinel-password-file /run/password"
        refuses(site.primary, *INIT, saying="not for the host name.*--tls-server-name")
        refuses(site.primary, *INIT, *name.split(), *login.split(), saying="may not read /etc/redis/tls.*usermod")
        for machine in site.servers:
            with open(machine.root / "etc/group", "a") as groups:
                groups.write(f"redis:x:{ORDINARY_USER}:azimuth\n")
        site.move({"init": f"init {login}", CONF: f"{CONF} {name}",
                   "redis-cli": " ".join(["redis-cli", *installed.cli_options()])})
        for machine in site.servers:
            assert not site.admits(machine, 26379, tls)
            assert not site.admits(machine, 6380, {**tls, "password": "s3cret"})


@only_azimuth
def a_redis_without_a_password_and_a_sentinel_that_is_down(stage: Stage) -> None:
    with reader_at(stage, "abcd") as reader:
        site = Site(reader, {}, {})
        site.start("bind {address} 127.0.0.1\nprotected-mode no\n", "protected-mode no\n")
        site.servers[1].run("systemctl", "disable", "--now", "redis-sentinel")
        refuses(site.primary, *INIT, saying=f"reaches {site.primary.address}:6380.*--no-password")
        site.move({CONF: f"{CONF} --no-password", "REDISCLI_AUTH=$(sudo cat /etc/azimuth/redis.password)": "UNUSED=1"})
        assert all(machine.ask("PING", host="127.0.0.2") is None for machine in site.servers)


@only_azimuth
def another_redis_on_loopback_is_left_alone(stage: Stage) -> None:
    with reader_at(stage, "ab") as reader:
        a = Site(reader, {}, {}).primary
        a.start("redis-server", "--bind", "127.0.0.1", "--save", "").says("Ready to accept")
        a.redis("--bind", a.address, "--requirepass", "s3cret")
        assert a.ask("SET", "k", 1, host=a.address, port=6379, password="s3cret") == "OK"
        (a.root / CONF[1:]).write_text(f"sentinel monitor shop {a.address} 6379 2\nsentinel auth-pass shop s3cret\n")
        a.run("azimuth", *INIT)
        assert a.ask("INCR", "k", host=a.address, password="s3cret") == 2


@only_azimuth
def clients_keep_both_ip_versions(stage: Stage) -> None:
    with reader_at(stage, "ab") as reader:
        a = Site(reader, {}, {}).primary
        with a.place.net.inside():
            netns.ip("address", "add", "fd00::1/64", "dev", "eth", "nodad")
        a.redis("--requirepass", "s3cret")
        (a.root / CONF[1:]).write_text(f"sentinel monitor shop {a.address} 6379 2\nsentinel auth-pass shop s3cret\n")
        a.run("azimuth", *INIT)
        for host in (a.address, "fd00::1"):
            assert a.ask("SET", "k", 1, host=host, password="s3cret") == "OK", host
            assert a.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop", host=host, port=26379) == [
                host.encode(), b"6380"], host


@only_azimuth
def an_interrupted_init_leaves_no_node_or_a_whole_one(stage: Stage) -> None:
    with reader_at(stage, "ab") as reader:
        site = Site(reader, {"password": "s3cret"}, {})
        a = site.primary
        a.redis("--requirepass", "s3cret")
        (a.root / CONF[1:]).write_text(f"sentinel monitor shop {a.address} 6379 2\nsentinel auth-pass shop s3cret\n")
        before = a.files()
        (a.root / "run/skip").touch()
        assert "files are removed" in interrupt_init(a, lambda: True)
        assert a.files() == before
        (a.root / "run/skip").unlink()
        assert "files stay" in interrupt_init(a, lambda: a.ask("SET", "k", 1, password="s3cret") == "OK")
        assert "bootstrap_expect = 0" in a.settings.read_text() and site.admits(a, 26379, {})
        assert "azimuth join" in a.run("azimuth", "token")
        a.run("systemctl", "disable", "--now", "azimuth.service")
        assert a.ask("INCR", "k", port=6379, password="s3cret") == 2


def confine(machine: Machine, on: bool) -> None:
    """Drops new connections to the loopback ports that the kernel chooses, which SELinux forbids to Redis."""
    rule = 'type filter hook output priority 0; oif "lo" tcp dport 32768-60999 tcp flags == syn drop'
    script = f"table inet confined {{ chain out {{ {rule}; }}; }}\n" if on else "delete table inet confined\n"
    with machine.place.net.inside():
        subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True, timeout=20)


@only_azimuth
def a_redis_that_may_not_connect_to_its_tunnel_keeps_replicating(stage: Stage) -> None:
    complaint = r"Redis does not connect to 127\.0\.0\.1:\d+.*SELinux"
    with reader_at(stage, "abc") as reader:
        a, b, c = reader.machines.values()
        Site(reader, {}, {})
        login = ("--requirepass", "s3cret", "--masterauth", "s3cret", "--repl-diskless-sync-delay", "0")
        a.redis(*login)
        b.redis(*login, "--replicaof", a.address, "6379")

        def at_redis(machine: Machine, *command: Any) -> Any:
            return machine.ask(*command, port=6379, password="s3cret")

        def replicates() -> None:
            count = wait_until(lambda: isinstance(n := at_redis(a, "INCR", "n"), int) and n, what="a write")
            wait_until(lambda: at_redis(b, "GET", "n") == b"%d" % count, PATIENCE_SECONDS, "b has the write")

        def is_reported() -> bool:
            return any(each["name"] == "redis_not_connecting" for each in b.status().get("findings", []))

        replicates()
        (a.root / CONF[1:]).write_text(f"sentinel monitor shop {a.address} 6379 2\nsentinel auth-pass shop s3cret\n"
                                       "sentinel notification-script shop /bin/page\n"
                                       "sentinel client-reconfig-script shop /bin/move\n")
        for machine in (a, b, c):
            confine(machine, True)
        refuses(a, *INIT, saying=f"notification-script /bin/page.*client-reconfig-script /bin/move.*{complaint}")
        refuses(c, "init", "--from", a.address, saying=complaint, REDISCLI_AUTH="s3cret")
        assert at_redis(a, "GET", "n") == b"1"
        confine(a, False)
        token = re.findall(r"azimuth1-\S+", a.run("azimuth", *INIT))[0]
        refuses(b, "join", token, saying=complaint)
        replicates()
        confine(b, False)
        b.run("azimuth", "join", token)
        assert "event=redis_not_connecting" not in b.journal()

        confine(b, True)
        assert at_redis(b, "CLIENT", "KILL", "TYPE", "master") == 1
        wait_until(is_reported, PATIENCE_SECONDS, "the running node reports it")
        for command in ("status", "doctor"):
            program = b.start("azimuth", command)
            program.exit_code()
            assert re.search(complaint, " ".join(program.output().split())), program.output()
        confine(b, False)
        wait_until(lambda: not is_reported(), PATIENCE_SECONDS, "the report has ended")
        assert b.ask("GET", "n", password="s3cret") == b"2"


if __name__ == "__main__":
    netns.SUBNET = "10.0.0"  # Use the same addresses as the manual's examples.
    netns.run(__doc__)
