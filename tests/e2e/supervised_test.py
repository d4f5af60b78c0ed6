"""Tests the setting `redis.command`, with which azimuth runs its own redis-server, both alone and in a cluster."""
# load: 35 s, 30 % of a core
# checks: dev
# checks: release --server redis-6.0 --only users_and_settings the_users_file a_snapshot
# checks: release --server valkey-9 --only users_and_settings the_users_file a_snapshot
# full: tsan
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
from typing import Any, Callable

import harness
import sanitizer
from cluster import Cluster, ClusterNode
from harness import Stage, children, free_port, only_azimuth, running, spawn, terminate, wait_until
from node import get_page, hang_up
from resp import Client, Closed


def redis_pid(data_dir: str) -> int:
    return int(wait_until(lambda: pathlib.Path(data_dir, "redis/redis.pid").read_text(), what="redis.pid"))


def kill_redis(data_dir: str) -> None:
    """Kills Redis, and waits until azimuth has started a new one."""
    before = redis_pid(data_dir)
    os.kill(before, signal.SIGKILL)
    wait_until(lambda: redis_pid(data_dir) != before, what="another redis-server")


def eventually(ask: Callable[[], Any], expected: Any) -> None:
    def agrees() -> bool:
        try:
            return bool(ask() == expected)
        except (OSError, Closed):
            return False
    wait_until(agrees, 30, f"the answer {expected!r}")


class Alone:
    """One azimuth with redis.command and no cluster."""

    def __init__(self, stage: Stage, *command: str, keys: str = "") -> None:
        self.stage = stage
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="own-", dir=harness.directory()))
        self.data = str(self.dir / "data")
        self.port, self.admin = free_port(), free_port()
        self.write(*command, keys=keys)

    def write(self, *command: str, keys: str = "") -> None:
        (self.dir / "azimuth.toml").write_text(
            f'[node]\ndata_dir = "{self.data}"\n[redis]\ncommand = {json.dumps(command or ["redis-server"])}\n{keys}\n'
            f'[[listen]]\naddress = "127.0.0.1:{self.port}"\n[admin]\naddress = "127.0.0.1:{self.admin}"\n')

    def write_member(self) -> None:
        """Configures the node as a cluster of one member."""
        key = self.dir / "key"
        key.touch(0o600)
        key.write_text(os.urandom(32).hex())
        self.write(keys=f'[peer]\naddress = "127.0.0.1:{free_port()}"\n[cluster]\nname = "one"\nkey_file = "{key}"\n'
                        'bootstrap_expect = 1')

    def launch(self, *wrapper: str) -> None:
        with open(self.dir / "log", "ab") as log:
            self.process = spawn([*wrapper, self.stage.binary, "run", "--config", str(self.dir / "azimuth.toml")], log,
                                 stdout=subprocess.PIPE)

    def start(self, *wrapper: str) -> "Alone":
        self.launch(*wrapper)
        assert self.process.stdout.readline().startswith(b"azimuth ready "), self.log()
        return self

    def refusal(self, code: int = 1) -> str:
        (self.dir / "log").write_text("")
        self.launch()
        assert self.process.wait(25) == code, self.log()
        sanitizer.check(self.log())
        return self.log()

    def log(self) -> str:
        return (self.dir / "log").read_text(errors="replace")

    def ask(self, *command: Any, login: tuple[str, ...] = ()) -> Any:
        with Client(("127.0.0.1", self.port)) as client:
            if login and (reply := client.cmd("AUTH", *login)) != "OK":
                return reply
            return client.cmd(*command)

    def setting(self, name: str, login: tuple[str, ...] = ()) -> str:
        reply = self.ask("CONFIG", "GET", name, login=login)
        return str(reply[1].decode() if isinstance(reply, list) else reply)

    def wait_aof_written(self) -> None:
        """Waits until the AOF has every acknowledged write, so that killing Redis loses none.

        With `appendfsync everysec`, Redis acknowledges a write but keeps it in memory while an earlier fsync is still
        running. Redis 6 starts such an fsync at the end of each AOF rewrite.
        """
        with Client(f"{self.data}/redis/redis.sock") as redis:
            wait_until(lambda: b"aof_buffer_length:0\r" in redis.cmd("INFO", "persistence"), what="an empty AOF buffer")

    def stop(self) -> None:
        redis = redis_pid(self.data)
        assert terminate(self.process, self.stage.slow) == 0, self.log()
        sanitizer.check(self.log())
        assert not running(redis)


@only_azimuth
def it_runs_a_private_redis_that_keeps_its_data(stage: Stage) -> None:
    node = Alone(stage).start()
    assert node.ask("SET", "a", "1") == "OK"
    assert node.setting("port") == "0"
    assert os.stat(f"{node.data}/redis").st_mode & 0o077 == 0
    node.wait_aof_written()
    kill_redis(node.data)
    eventually(lambda: node.ask("GET", "a"), b"1")
    assert 'event=redis_ended' in node.log() and "was ended by signal 9" in node.log()
    wait_until(lambda: re.search(r"event=redis_log .*eady to accept", node.log()), what="Redis's log")
    node.stop()
    assert node.log().index("event=draining") < node.log().index("Received SIGTERM")
    assert node.start().ask("GET", "a") == b"1"
    node.stop()


@only_azimuth
def users_and_settings_outlive_redis_and_azimuth(stage: Stage) -> None:
    node = Alone(stage)
    secret = node.dir / "password"
    secret.write_text("first \"pass\"\n")
    node.write("redis-server", "--maxmemory", "50mb", "--timeout", "500", keys=f'password_file = "{secret}"')
    node.start()
    first, second, app = ('first "pass"',), ("second",), ("app", "app-pass")
    assert node.ask("GET", "a").startswith("NOAUTH")
    assert node.ask("ACL", "SETUSER", "app", "on", ">app-pass", '~a"*', "+get", login=first) == "OK"
    assert node.ask("CONFIG", "SET", "maxmemory", "60000000", login=first) == "OK"
    assert node.ask("CONFIG", "SET", "timeout", "600", login=first) == "OK"
    assert "azimuth logs in as" in node.ask("ACL", "DELUSER", "azimuth-supervisor", login=first)
    assert "set by azimuth" in node.ask("CONFIG", "SET", "port", free_port(), login=first)
    assert node.ask("CONFIG", "SET", "requirepass", "second", login=first) == "OK"
    for _ in range(2):
        kill_redis(node.data)
        eventually(lambda: node.ask("GET", 'a"1', login=app), None)
        assert node.ask("PING", login=first).startswith("WRONGPASS")
        assert node.setting("maxmemory", second) == "60000000"
    eventually(lambda: get_page(node.admin, "/readyz")[0], 200)
    node.stop()
    node.write("redis-server", "--maxmemory", "70000000", "--timeout", "500", keys=f'password_file = "{secret}"')
    node.start()
    assert (node.setting("maxmemory", second), node.setting("timeout", second)) == ("70000000", "600")
    assert node.ask("GET", "b", login=app).startswith("NOPERM")
    secret.write_text("third\n")
    eventually(lambda: node.ask("PING", login=("third",)), "PONG")
    hang_up(node.process, lambda: "event=reloaded" in node.log(), "a reload")
    assert node.ask("ACL", "DELUSER", "app", login=("third",)) == 1
    kill_redis(node.data)
    eventually(lambda: node.ask("PING", login=("third",)), "PONG")
    assert node.ask("GET", 'a"1', login=app).startswith("WRONGPASS")
    node.stop()


@only_azimuth
def users_and_settings_stay_text(stage: Stage) -> None:
    node, login = Alone(stage).start(), ('a "b',)
    for name in ('"bob', '"shop"', "it's", ""):
        assert node.ask("ACL", "SETUSER", name, "on", ">p", "+ping") == "OK"
    for rule in ("+select|0\nlogfile planted", "+select|0 +@all", "(+select|0\nlogfile\tplanted)"):
        assert node.ask("ACL", "SETUSER", "it's", rule).startswith("ERR")
    assert node.ask("CONFIG", "SET", "requirepass", *login) == "OK"
    users = node.ask("ACL", "USERS", login=login)
    for _ in range(2):
        kill_redis(node.data)
        eventually(lambda: node.ask("ACL", "USERS", login=login), users)
        assert node.ask("PING", login=('"bob', "p")) == "PONG"
    node.stop()


@only_azimuth
def users_and_settings_of_another_version_neither_stop_the_start_nor_open_a_user(stage: Stage) -> None:
    for logfile in ("", "redis.log"):
        node = Alone(stage, "redis-server", "--logfile", logfile, *(
            f"--user {name} on >p ~* +@all" for name in ("given", "granted", "denied", "odd", "deleted"))).start()
        for name in ("granted", "denied", "odd"):
            assert node.ask("ACL", "SETUSER", name, "-set") == "OK"
        assert node.ask("ACL", "DELUSER", "deleted") == 1
        node.stop()
        conf = pathlib.Path(node.data, "redis/redis.conf")
        for name, rules in (("granted", "+former -host: alldbs"), ("denied", "-former"), ("odd", "newer")):
            conf.write_text(re.sub(f"(?m)^user {name} .*", rf"\g<0> {rules}", conf.read_text()))
        node.start()
        assert " given on >p ~* +@all\n" in conf.read_text()
        assert node.ask("GET", "a", login=("granted", "p")) is None
        assert node.ask("SET", "a", 1, login=("granted", "p")).startswith("NOPERM")
        for name in ("denied", "odd", "deleted"):
            assert node.ask("PING", login=(name, "p")).startswith("WRONGPASS")
        assert "event=redis_rule_dropped user=denied rule=-former" in node.log()
        node.stop()


@only_azimuth
def the_users_file_wins_where_that_is_safe(stage: Stage) -> None:
    node, port = Alone(stage), free_port()
    (node.dir / "users.acl").write_text("user app on >app-pass ~* +@all\n")
    (node.dir / "more.conf").write_text(f"maxmemory-policy allkeys-lru\naclfile {node.dir}/users.acl\n")
    text = f'daemonize yes\nport {port}\nbind 127.0.0.1\nsave ""\ntimeout 7\ninclude {node.dir}/more*.conf\n'
    (node.dir / "redis.conf").write_text(text)
    node.write("env", "redis-server", str(node.dir / "redis.conf"), "--timeout", "900", "--requirepass", "hush-hush",
               "--set-proc-title" if harness.server_has((6, 2)) else "--appendonly", "no")
    node.start()
    assert node.ask("PING").startswith("NOAUTH")
    assert node.ask("PING", login=("app", "app-pass")) == "PONG"
    wanted = {"port": "0", "daemonize": "no", "appendonly": "no", "timeout": "900", "maxmemory-policy": "allkeys-lru"}
    assert {name: node.setting(name, ("hush-hush",)) for name in wanted} == wanted
    assert "redis_directive_ignored name=daemonize" in node.log() and "redis_directive_ignored name=port" in node.log()
    assert b"hush" not in pathlib.Path(f"/proc/{redis_pid(node.data)}/cmdline").read_bytes()
    eventually(lambda: get_page(node.admin, "/readyz")[0], 200)
    assert node.ask("CONFIG", "REWRITE", login=("hush-hush",)) == "OK"
    node.stop()
    assert (node.dir / "redis.conf").read_text() == text and "hush" not in node.log()


@only_azimuth
def a_snapshot_is_loaded_where_the_aof_is_missing_or_outdated(stage: Stage) -> None:
    node = Alone(stage, "redis-server", "--appendonly", "no").start()
    assert node.ask("SET", "a", "1") == "OK"
    node.stop()
    node.write()
    assert node.start().ask("GET", "a") == b"1"
    wait_until(lambda: re.search(r"AOF rewrite finished successfully", node.log()), what="the AOF")
    assert node.ask("SET", "b", "2") == "OK"
    node.wait_aof_written()
    kill_redis(node.data)
    eventually(lambda: node.ask("MGET", "a", "b"), [b"1", b"2"])
    assert node.ask("CONFIG", "SET", "appendonly", "no") == "OK"
    assert node.ask("SET", "a", "only in the snapshot") == "OK"
    node.stop()
    os.remove(f"{node.data}/redis/redis.conf")
    assert node.start().ask("GET", "a") == b"only in the snapshot"
    node.stop()


@only_azimuth
def a_snapshot_wins_over_the_aof_that_a_member_switched_off(stage: Stage) -> None:
    node = Alone(stage)
    node.write_member()
    node.start()
    for command in (("SET", "k", "old"), ("CONFIG", "SET", "appendonly", "no"), ("SET", "k", "new")):
        eventually(lambda: node.ask(*command), "OK")
    node.stop()
    node.start()
    eventually(lambda: node.ask("GET", "k"), b"new")
    node.stop()


@only_azimuth
def a_snapshot_wins_until_the_first_rewrite_has_ended(stage: Stage) -> None:
    node = Alone(stage).start()
    for command in ("SET k old", "CONFIG SET appendonly no", "SET k new", "SAVE"):
        assert node.ask(*command.split()) == "OK"
    # Start an AOF rewrite that never finishes. The delay is set directly at Redis and reset at once, so that the
    # rewrite after the restart runs at normal speed.
    with Client(f"{node.data}/redis/redis.sock") as redis:
        assert redis.cmd("CONFIG", "SET", "rdb-key-save-delay", 600_000_000) == "OK"
        assert redis.cmd("CONFIG", "SET", "appendonly", "yes") == "OK"
        assert redis.cmd("CONFIG", "SET", "rdb-key-save-delay", 0) == redis.cmd("CONFIG", "REWRITE") == "OK"
    kill_redis(node.data)
    eventually(lambda: node.ask("GET", "k"), b"new")
    wait_until(lambda: not os.path.exists(f"{node.data}/redis/aof.off"), what="a whole AOF")
    node.stop()


@only_azimuth
def an_aof_that_could_not_be_switched_on_is_tried_again(stage: Stage) -> None:
    node = Alone(stage, "redis-server", "--appendonly", "no").start()
    node.stop()
    obstacle = pathlib.Path(node.data, "redis/appendonlydir")
    obstacle.touch()
    node.write()
    node.start()
    wait_until(lambda: "event=redis_not_configured" in node.log(), what="a refused CONFIG SET")
    obstacle.unlink()
    eventually(lambda: node.setting("appendonly"), "yes")
    node.stop()


@only_azimuth
def a_snapshot_that_lacks_writes_does_not_replace_the_aof(stage: Stage) -> None:
    node = Alone(stage).start()
    assert node.ask("SET", "a", "1") == "OK"
    node.stop()
    # Simulate a power failure, in which Redis would not have saved a snapshot on its way down.
    os.remove(f"{node.data}/redis/dump.rdb")
    node.write("redis-server", "--appendonly", "no")
    assert "the latest writes are only in" in node.refusal()
    node.write()
    # Azimuth holds this GET until Redis has loaded the AOF. Before that, Redis 6 would refuse the CONFIG SET.
    assert node.start().ask("GET", "a") == b"1"
    assert node.ask("CONFIG", "SET", "appendonly", "no") == node.ask("SAVE") == "OK"
    node.stop()
    node.write("redis-server", "--appendonly", "no")
    assert node.start().ask("GET", "a") == b"1"
    node.stop()


@only_azimuth
def the_users_file_does_not_undo_the_password_nor_the_password_a_right(stage: Stage) -> None:
    node = Alone(stage)
    (node.dir / "redis.conf").write_text("user default on nopass ~* +@all\n")
    node.write("redis-server", str(node.dir / "redis.conf"), keys='password = "old"')
    assert node.start().ask("PING").startswith("NOAUTH")
    assert node.ask("ACL", "SETUSER", "default", "-flushall", login=("old",)) == "OK"
    node.stop()
    node.write("redis-server", str(node.dir / "redis.conf"), keys='password = "a new one"')
    assert node.start().ask("PING", login=("old",)).startswith("WRONGPASS")
    assert node.ask("FLUSHALL", login=("a new one",)).startswith("NOPERM")
    node.stop()


@only_azimuth
def a_command_that_cannot_work_is_refused_with_the_cause(stage: Stage) -> None:
    node, foreign = Alone(stage), stage.redis()
    (node.dir / "broken.conf").write_text('timeout 0\nrequirepass "hush\n')
    for command, cause in ((["no-such-server"], "cannot start no-such-server: No such file"),
                           (["redis-server redis.conf"], "each word"),
                           (["false"], "false ended with exit code 1 at its start"),
                           (["redis-server", "--maxmemry", "hush"], "Its last lines:\n(.*\n)*.* >>> 'maxmemry "),
                           (["redis-server", "--requirepass", "hush", "#", "prod"], ">>> 'requirepass "),
                           (["redis-server", "/nonexistent.conf"], "cannot read /nonexistent.conf"),
                           (["redis-server", str(node.dir / "broken.conf")], "broken.conf:2: unbalanced quotes")):
        node.write(*command)
        said = node.refusal()
        assert re.search(cause, said) and "hush" not in said, said
    node.write("redis-server --requirepass hush")
    assert "each word" in node.refusal(2) and "hush" not in node.log()
    node.write(keys=f'address = "{foreign.endpoint}"')
    assert "another server listens" in node.refusal()
    node.write(keys='address = "0.0.0.0:6379"')
    node.refusal(2)
    node.write()
    node.start()
    second = Alone(stage)
    second.data = node.data
    second.write()
    assert "in use by another azimuth" in second.refusal()
    assert node.ask("PING") == "PONG"
    node.stop()


@only_azimuth
def a_redis_that_keeps_dying_is_started_less_and_less_often(stage: Stage) -> None:
    node = Alone(stage)
    conf = node.dir / "redis.conf"
    conf.write_text("timeout 0\n")
    node.write("redis-server", str(conf))
    node.start()
    conf.write_text("no-such-directive 1\n")
    kill_redis(node.data)
    wait_until(lambda: any(int(ms) >= 400 for ms in re.findall(r"again_ms=(\d+)", node.log())), what="a longer delay")
    conf.write_text("timeout 900\n")
    eventually(lambda: node.setting("timeout"), "900")
    node.stop()


@only_azimuth
def the_redis_of_a_killed_azimuth_saves_before_another_starts(stage: Stage) -> None:
    node = Alone(stage)
    # This wrapper starts Redis without `exec` on purpose. Redis is then not azimuth's direct child, and gets no signal
    # from the kernel when azimuth dies.
    script = node.dir / "start"
    script.write_text('#!/bin/sh\nredis-server "$@"\nexit $?\n')
    script.chmod(0o700)
    for program in ("redis-server", str(script)):
        node.write(program, "--appendonly", "no")
        node.start()
        assert node.ask("SET", "a", program) == "OK"
        former = int(re.findall(rb"process_id:(\d+)", node.ask("INFO", "server"))[0])
        os.kill(former, signal.SIGSTOP)
        try:
            node.process.kill()
            node.process.wait(20)
            assert node.start().ask("GET", "a") == program.encode()
            wait_until(lambda: not running(former), what="the former Redis ends")
        except BaseException:
            os.kill(former, signal.SIGKILL)
            raise
        node.stop()
    assert "event=redis_still_running" in node.log()


@only_azimuth
def a_former_redis_on_tcp_is_asked_again_to_end(stage: Stage) -> None:
    node = Alone(stage)
    log = node.dir / "redis.log"
    node.write("redis-server", "--appendonly", "no", "--logfile", str(log), keys=f'address = "127.0.0.1:{free_port()}"')
    assert node.start().ask("SET", "a", "1") == "OK"
    former = redis_pid(node.data)
    os.mkdir(f"{node.data}/redis/dump.rdb")
    try:
        node.process.kill()
        node.process.wait(20)
        wait_until(lambda: "Error trying to save the DB" in log.read_text(), what="a dropped SIGTERM")
        os.rmdir(f"{node.data}/redis/dump.rdb")
        assert node.start().ask("GET", "a") == b"1"
    except BaseException:
        os.kill(former, signal.SIGKILL)
        raise
    node.stop()


@only_azimuth
def the_file_of_an_interrupted_save_is_removed(stage: Stage) -> None:
    node = Alone(stage, "redis-server", "--appendonly", "no", "--rdb-key-save-delay", "600000000").start()
    assert node.ask("MSET", *range(100)) == "OK"
    unfinished = f"{node.data}/redis/temp-{redis_pid(node.data)}.rdb"
    node.process.terminate()
    wait_until(lambda: os.path.exists(unfinished), what="the save")
    node.process.terminate()
    assert node.process.wait(20) == 1
    node.start()
    assert not os.path.exists(unfinished)
    node.stop()


@only_azimuth
def a_redis_that_cannot_save_is_waited_for_until_a_second_signal(stage: Stage) -> None:
    node = Alone(stage, "redis-server", "--appendonly", "no").start()
    os.mkdir(f"{node.data}/redis/dump.rdb")
    node.process.terminate()
    wait_until(lambda: "Error trying to save the DB" in node.log(), what="a failed save")
    assert node.process.poll() is None
    node.process.terminate()
    assert node.process.wait(20) == 1
    assert not running(redis_pid(node.data))


@only_azimuth
def as_process_1_it_reaps_orphans_and_stays_below_the_memory_limit(stage: Stage) -> None:
    container = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*container, "true"], stderr=subprocess.DEVNULL).returncode != 0:
        print("not checked: it needs the right to make namespaces")
        return
    limit = ("mount -t tmpfs none /sys/fs/cgroup && mkdir /sys/fs/cgroup/memory && echo 1000000000 | "
             "tee /sys/fs/cgroup/memory.max > /sys/fs/cgroup/memory/memory.limit_in_bytes")
    node = Alone(stage).start(*container, "sh", "-c", f'{limit} && (sleep 600 &) && exec "$@"', "sh")
    assert node.setting("maxmemory") == "600000000"
    [azimuth] = children(node.process.pid)
    [orphan] = wait_until(lambda: [pid for pid in children(azimuth)
                                   if pathlib.Path(f"/proc/{pid}/comm").read_text() == "sleep\n"], what="the orphan")
    os.kill(orphan, signal.SIGKILL)
    wait_until(lambda: orphan not in children(azimuth), what="the orphan is reaped")
    os.kill(azimuth, signal.SIGTERM)
    assert node.process.wait(40) == 0, node.log()
    assert "event=redis_stopped" in node.log()


@only_azimuth
def the_data_moves_into_a_cluster_and_out_again(stage: Stage) -> None:
    node = Alone(stage).start()
    assert node.ask("SET", "a", "1") == node.ask("ACL", "SETUSER", "app", "on", ">app-pass", "~*", "+@all") == "OK"
    node.stop()
    node.write_member()
    node.start()
    login = ("app", "app-pass")
    eventually(lambda: node.ask("SET", "b", "2", login=login), "OK")
    node.wait_aof_written()
    kill_redis(node.data)
    eventually(lambda: node.ask("CONFIG", "REWRITE"), "OK")
    node.stop()
    node.write()
    assert node.start().ask("SET", "c", "3", login=login) == "OK"
    assert node.ask("MGET", "a", "b") == [b"1", b"2"]
    node.stop()


def supervising_cluster(stage: Stage, keys: str) -> Cluster:
    cluster = Cluster(stage, members=0, start=False, listen='durability = "quorum"')
    cluster.bootstrap = 3
    for name in ("a1", "b1", "c1"):
        node = cluster.add(name, member=False)
        node.member, node.more_text = True, f"[redis]\n{keys}"
    for node in cluster.nodes:
        node.start()
    return cluster


def ask(node: ClusterNode, login: tuple[str, ...], *command: Any) -> Any:
    with node.client() as client:
        reply = client.cmd("AUTH", *login)
        return client.cmd(*command) if reply == "OK" else reply


@only_azimuth
def a_cluster_replaces_a_killed_or_frozen_redis_and_stops_in_order(stage: Stage) -> None:
    keys = 'command = ["redis-server", "--min-replicas-to-write", "0"]\npassword = "first"'
    with supervising_cluster(stage, keys) as cluster:
        primary = cluster.wait_whole()
        login: tuple[str, ...] = ("second",)
        eventually(lambda: ask(primary, ("first",), "CONFIG", "SET", "requirepass", "second"), "OK")
        eventually(lambda: ask(primary, login, "ACL", "SETUSER", "app", "on", ">app-pass", "~*", "+@all"), "OK")
        eventually(lambda: ask(primary, login, "SET", "a", "1"), "OK")
        eventually(lambda: ask(primary, login, "CONFIG", "REWRITE"), "OK")
        login = ("app", "app-pass")

        epoch = primary.status()["epoch"]
        kill_redis(primary.data_dir)
        wait_until(lambda: (cluster.agreed() or (0,))[0] > epoch, 30, "another epoch")
        primary = cluster.wait_whole()
        frozen = redis_pid(primary.data_dir)
        os.kill(frozen, signal.SIGSTOP)
        try:
            cluster.wait_primary(but=primary)
        finally:
            os.kill(frozen, signal.SIGCONT)
        primary = cluster.wait_whole()
        eventually(lambda: ask(primary, login, "SET", "b", "2"), "OK")

        for node in sorted(cluster.nodes, key=lambda each: each is not primary):
            node.end()
            assert not running(redis_pid(node.data_dir))
            assert "\nmin-replicas-to-write 999999\n" in pathlib.Path(node.data_dir, "redis/redis.conf").read_text()
        assert re.search(r"stepped_down(.*\n)+.*Received SIGTERM", primary.log()), primary.log()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            eventually(lambda: ask(node, login, "MGET", "a", "b"), [b"1", b"2"])
        for node in cluster.nodes:
            node.end()


@only_azimuth
def outside_a_cluster_zeros_are_cut_off_the_aof_too(stage: Stage) -> None:
    node = Alone(stage).start()
    eventually(lambda: node.ask("SET", "key", "value"), "OK")
    node.stop()
    aof, = pathlib.Path(node.data).rglob("*.aof")
    aof.write_bytes(aof.read_bytes() + bytes(700))
    node.start()
    eventually(lambda: node.ask("GET", "key"), b"value")
    node.stop()
    assert "event=aof_trimmed" in node.log()


if __name__ == "__main__":
    harness.run(__doc__)
