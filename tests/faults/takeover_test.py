"""Tests migration from an existing Redis on another machine (the source). A new cluster replicates from the source and
forwards clients to it, until `azimuth takeover` makes a member the primary.

No client may see an error, and no acknowledged write may be lost. If something prevents the takeover, the command must
name it, and leave the source and its clients undisturbed.
"""
# load: 55 s, 30 % of a core
# checks: dev
# checks: tsan --only under_writers
# full: release --rounds 10 --only under_writers
import argparse
import os
import pathlib
import re
import shutil
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import netns
from machines import Machine, Machines
from netns import Place, PlacedCluster, PlacedNode, PlacedRedis
from writers import Writers

import harness
from harness import Stage, needs, only_azimuth, wait_until
from pki import Authority
from resp import Client, encode

SOURCE_PAUSE_SECONDS = 3


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=1)


class Moving(PlacedCluster):
    """A cluster that is configured to replicate from the Redis `source`. Each node and the source have their own
    network namespace. The nodes start only when begin() is called."""

    def __init__(self, stage: Stage, *source_options: str, members: int = 3, sidecars: int = 0, identity: Any = None,
                 **named: Any) -> None:
        super().__init__(stage, members=0, **named)
        self.bootstrap = members
        for letter in "abc"[:members]:
            self.add(f"{letter}1")
        for index in range(sidecars):
            self.add(f"s{index + 1}", member=False)
        self.places.append(Place(self.hub, len(self.places)))
        self.source = PlacedRedis(self.places[-1], "--protected-mode", "no", "--repl-diskless-sync-delay", "0",
                                  *source_options, host=self.places[-1].address, identity=identity)
        self.name_source(f'address = "{self.source.endpoint}"')

    def name_source(self, text: str) -> None:
        for node in self.members():
            node.more_text = f"[source]\n{text}\n"

    def at_source(self, *command: Any) -> Any:
        with self.source.connect() as client:
            return client.cmd(*command)

    def begin(self) -> None:
        for node in self.nodes:
            node.start()

    def wait_following(self) -> None:
        def all_follow() -> bool:
            told = [source_of(node) for node in self.members()]
            return (all(each.get("stage") == "following" and not each["obstacle"] for each in told)
                    and all(node.status()["ready"] for node in self.nodes))
        wait_until(all_follow, 40, "all members follow the source")

    def ask(self, *flags: str, at: int = 0) -> "subprocess.CompletedProcess[str]":
        node = self.nodes[at]
        with node.place.net.inside():
            return subprocess.run([node.binary, "takeover", "--addr", f"127.0.0.1:{node.admin_port}", *flags],
                                  capture_output=True, text=True, timeout=60)

    def wait_refusal(self, *words: str) -> None:
        def refused() -> bool:
            done = self.ask()
            assert done.returncode == 1, done
            return all(word in done.stderr for word in words)
        wait_until(refused, 30, f"a refusal that says {words}")

    def take_over(self, *flags: str, at: int = 0) -> str:
        """Runs the takeover and returns its output. Retries, because the command may give up on a busy machine."""
        def output() -> str:
            done = self.ask(*flags, at=at)
            print(done.stderr, end="", flush=True)
            return done.stdout if done.returncode == 0 else ""
        return str(wait_until(output, 40, "a takeover"))

    def stop(self) -> None:
        self.source.kill()
        super().stop()


def source_of(node: PlacedNode) -> dict[str, str]:
    return dict((node.status() or {}).get("cluster", {}).get("source", {}))


def wait_says(node: PlacedNode, *words: str) -> None:
    wait_until(lambda: all(word in node.status().get("why", "") for word in words), 30, f"{node.id} says {words}")


def at(node: PlacedNode, *command: Any, login: tuple[str, ...] = ()) -> Any:
    with node.client() as client:
        assert not login or client.cmd("AUTH", *login) == "OK"
        return client.cmd(*command)


def at_redis(node: PlacedNode, *command: Any) -> Any:
    with node.redis.connect() as client:
        return client.cmd(*command)


def has_user(node: PlacedNode, name: str) -> bool:
    return name.encode() in at_redis(node, "ACL", "USERS")


def owes_users(node: PlacedNode) -> bool:
    return bool(pathlib.Path(node.data_dir, "source.users").read_text())


def restart(machine: Machine, lose_data: bool = False) -> None:
    machine.power_off()
    if lose_data:
        for path in (machine.root / "lib/azimuth").iterdir():
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    machine.boot()
    machine.run("systemctl", "restart", "azimuth.service")


def assert_no_error(writers: Writers) -> None:
    assert not writers.errors(), writers.summary()


@only_azimuth
def under_writers_nothing_fails_and_nothing_is_lost(stage: Stage) -> None:
    for turn in range(stage.options.rounds):
        with Moving(stage, sidecars=1, workers=2) as cluster:
            cluster.at_source("MSET", *[f"old{index // 2}" for index in range(2000)])
            cluster.begin()
            cluster.wait_following()
            wait_until(lambda: all(node.get("/readyz/synced")[0] == 200 for node in cluster.nodes), 30, "all are ready")
            with Writers(stage, cluster.nodes, 8, ("async", "async", "quorum")) as writers:
                writers.progress(30)
                said = cluster.take_over(at=turn % 3)
                writers.progress(30)
                writers.stop()
                if writers.errors():
                    cluster.check_lease()
                assert_no_error(writers)
                primary = cluster.wait_whole()
                assert writers.audit(primary.redis) == 0
                print(f"       {writers.summary()}", flush=True)
            assert f"{primary.id} is the primary" in said and "refuses writes now" in said, said
            cluster.wait_same_data()
            assert at(cluster.nodes[3], "GET", "old999") == b"old999"
            assert cluster.at_source("SET", "late", "1").startswith("NOREPLICAS")


def take_over_beside_a_direct_writer(cluster: Moving) -> tuple[str, int, float]:
    """Returns the command's output, how many writes the source has acknowledged that the cluster lacks, and the seconds
    that the takeover took."""
    def count_until_refused(client: Client) -> int:
        acknowledged = 0
        while isinstance(reply := client.cmd("INCR", "direct"), int):
            acknowledged = reply
        assert reply.startswith("NOREPLICAS"), reply
        return acknowledged

    cluster.begin()
    cluster.wait_following()
    with ThreadPoolExecutor() as pool, cluster.source.connect() as direct:
        counting = pool.submit(count_until_refused, direct)
        wait_until(lambda: at(cluster.nodes[0], "EXISTS", "direct") == 1, what="the direct client writes")
        began = time.monotonic()
        said = cluster.take_over("--force")
        took = time.monotonic() - began
        return said, counting.result(60) - int(at_redis(cluster.wait_whole(), "GET", "direct")), took


@only_azimuth
def a_write_straight_to_the_source_is_kept_or_refused_or_else_reported(stage: Stage) -> None:
    with Moving(stage) as cluster:
        assert cluster.at_source("CONFIG", "SET", "min-replicas-max-lag", "0") == "OK"  # which disables a fence
        can_pause = cluster.at_source("CLIENT", "UNPAUSE") == "OK"
        said, lost, took = take_over_beside_a_direct_writer(cluster)
        assert lost == 0 or "may lack" in said, (lost, said)
        if can_pause and took < SOURCE_PAUSE_SECONDS:
            assert "may lack" not in said, said
    with Moving(stage) as cluster:
        cluster.at_source("ACL", "SETUSER", "default", "-client")
        said, lost, _ = take_over_beside_a_direct_writer(cluster)
        assert lost == 0 or "may lack" in said, (lost, said)


@only_azimuth
@needs(redis=(7, 0))
def a_refused_takeover_neither_begins_nor_ends_a_pause_at_the_source(stage: Stage) -> None:
    with Moving(stage) as cluster:
        cluster.begin()
        cluster.wait_following()
        with cluster.source.connect() as direct:
            direct.pipeline(["CLIENT", "SETNAME", "cron"], ["SET", "direct", "1"])
            cluster.wait_refusal("straight", "cron")
            assert b"cmdstat_client|pause" not in cluster.at_source("INFO", "commandstats")

            assert cluster.at_source("CLIENT", "PAUSE", 600_000, "WRITE") == "OK"
            direct.send_raw(encode(["SET", "direct", "2"]))
            cluster.wait_refusal("straight", "cron")
            cluster.wait_following()
            assert cluster.at_source("GET", "direct") == b"1"

            # A forced takeover pauses the source itself, and then gives up on a member that lacks the last write.
            lagging = cluster.nodes[2]
            assert at_redis(lagging, "CLIENT", "PAUSE", 600_000, "WRITE") == "OK"
            assert cluster.at_source("CLIENT", "UNPAUSE") == "OK"
            wait_until(lambda: cluster.at_source("GET", "direct") == b"2", what="the write has run")
            assert cluster.at_source("CLIENT", "PAUSE", 600_000, "WRITE") == "OK"
            direct.send_raw(encode(["SET", "direct", "3"]))
            wait_until(lambda: f"{lagging.id} did not get" in cluster.ask("--force").stderr, 30, "it is given up")
            cluster.wait_following()
            assert cluster.at_source("GET", "direct") == b"2"


@only_azimuth
def a_direct_client_with_the_port_of_a_member_is_named(stage: Stage) -> None:
    with Moving(stage) as cluster:
        cluster.begin()
        cluster.wait_following()
        port = int(re.findall(rb"\baddr=[\d.]+:(\d+)", cluster.at_source("CLIENT", "LIST", "TYPE", "replica"))[0])
        with cluster.source.place.net.inside(), socket.socket() as direct:
            direct.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            direct.bind(("", port))
            direct.connect(cluster.source.address)
            direct.sendall(encode(["SET", "direct", "1"]))
            assert direct.recv(5) == b"+OK\r\n"
            cluster.wait_refusal("straight", f":{port} (last command set)")


@only_azimuth
def what_stands_in_the_way_is_named_and_clients_go_on(stage: Stage) -> None:
    with Moving(stage, sidecars=1) as cluster:
        a1, _, c1, s1 = cluster.nodes
        s1.zone = c1.zone
        cluster.begin()
        cluster.wait_following()
        assert "ask a member" in cluster.ask(at=3).stderr
        assert "not lost" in cluster.ask("--without-source").stderr
        with Writers(stage, [a1, s1], 2, ("async",)) as writers:
            # This client runs on a member's machine, so that it has the same IP address as azimuth.
            with a1.place.net.inside(), Client(cluster.source.address) as direct:
                direct.pipeline(["CLIENT", "SETNAME", "cron"], ["SET", "direct", "1"])
                cluster.wait_refusal("straight", a1.place.address, "cron", "--force")
                assert direct.cmd("SET", "direct", "2") == "OK"
            writers.progress()

            c1.redis.freeze()
            writers.progress()
            cluster.wait_refusal("c1")
            writers.progress()
            c1.redis.thaw()
            cluster.wait_following()

            # Stop b1 and c1 in turn. If the sidecar is using the stopped member, it must switch to another one.
            for node in cluster.members()[1:]:
                node.end()
                cluster.wait_refusal("no word from " + node.id)
                writers.progress()
                node.start()
                cluster.wait_following()

            with cluster.source.connect() as direct:
                direct.cmd("SET", "direct", "3")
                assert "still takes writes" in cluster.take_over("--force", "--keep-source")
                assert direct.cmd("SET", "direct", "4") == "OK"
            writers.progress()
            writers.stop()
            assert_no_error(writers)
            assert writers.audit(cluster.wait_whole().redis) == 0
        assert at(s1, "GET", "direct") == b"3"
        assert "already" in cluster.ask().stderr

        # After the takeover, no member may replicate from the source again, even after a restart or the loss of its
        # disk.
        copies = cluster.at_source("INFO", "stats").split(b"sync_full")[1].split(b"sync_partial_err")[0]
        c1.kill(redis=True)
        shutil.rmtree(c1.data_dir)
        c1.redis.restart()
        c1.start()
        a1.end()
        a1.start()
        cluster.wait_whole()
        assert [at(node, "GET", "direct") for node in cluster.nodes] == [b"3"] * 4
        assert copies in cluster.at_source("INFO", "stats")


@only_azimuth
def a_source_with_tls_and_users_that_restarts_is_taken_over(stage: Stage) -> None:
    identity = Authority(harness.directory()).issue(hosts=f"DNS:localhost,IP:127.0.0.1,IP:{netns.SUBNET}.2")
    rule = ("--user", "app", "on", ">app-secret", "~app:*", "+@all", "-info")
    with Moving(stage, "--requirepass", "old-secret", *rule, members=1, identity=identity) as cluster:
        node = cluster.nodes[0]
        tls = "\n".join(identity.redis_settings()[1:])
        for text, words in ((f'address = "{cluster.source.endpoint}"', ("rediss://",)),
                            (f'address = "rediss://{cluster.source.endpoint}"\n{tls}', ("NOAUTH", "source.password"))):
            cluster.name_source(text)
            node.start()
            wait_says(node, *words)
            assert not node.status()["ready"]
            node.end()
        cluster.name_source(f'address = "rediss://:old-secret@{cluster.source.endpoint}"\n{tls}')
        node.start()
        cluster.wait_refusal("default user", "requirepass")

        with cluster.source.connect() as client:
            client.pipeline(["AUTH", "old-secret"], ["SET", "app:saved", "1"], ["SAVE"])
        cluster.source.kill()
        wait_says(node, "cannot be asked")
        cluster.source.restart()
        cluster.wait_refusal("default user")
        app = ("app", "app-secret")
        assert at(node, "SET", "app:new", "2", login=app) == "OK"
        assert at(node, "MSET", *[f"app:{index // 2}" for index in range(400)], login=app) == "OK"
        cursor = at(node, "SCAN", 0, login=app)[0]
        cluster.take_over("--force")
        cursor = int(at(node, "SCAN", cursor, login=app)[0])
        assert cursor != 0 and cursor % 2**23 == 0, "the scan does not start again"
        assert at(node, "MGET", "app:saved", "app:new", login=app) == [b"1", b"2"]
        assert at(node, "GET", "other", login=app).startswith("NOPERM")

        # The ACL user that was copied from the source must now be saved in cluster.config, so that azimuth can recreate
        # the user after a restart of Redis.
        def keeps_user() -> bool:
            with open(f"{node.data_dir}/cluster.config", "rb") as file:
                return b"~app:*" in file.read()
        wait_until(lambda: os.path.exists(f"{node.data_dir}/cluster.config") and keeps_user(), 20, "saved")
        assert "old-secret" not in node.log() + node.get("/status")[1]


@only_azimuth
def other_data_and_a_refused_psync_are_named_and_a_lost_source_can_be_left(stage: Stage) -> None:
    with Moving(stage, members=1) as cluster:
        node = cluster.nodes[0]
        cluster.at_source("SET", "k", "source")
        cluster.at_source("ACL", "SETUSER", "default", "-psync")
        with node.redis.connect() as local:
            local.pipeline(["CONFIG", "SET", "min-replicas-to-write", "0"], ["SET", "k", "own"])
            node.start()
            wait_says(node, "holds other data")
            assert local.cmd("GET", "k") == b"own"
            cluster.at_source("CONFIG", "SET", "min-replicas-to-write", "999999")
            wait_says(node, "refuses writes, as after a takeover")
            local.pipeline(["CONFIG", "SET", "min-replicas-to-write", "0"], ["FLUSHALL"])
        cluster.at_source("CONFIG", "SET", "min-replicas-to-write", "0")
        cluster.wait_refusal("refuses PSYNC", "NOPERM")
        assert at(node, "GET", "k") == b"source"
        cluster.at_source("ACL", "SETUSER", "default", "+psync")
        cluster.wait_following()

        cluster.at_source("CLIENT", "KILL", "TYPE", "replica")
        assert at(node, "SET", "k", "later") == "OK"

        def copied() -> bool:
            with node.redis.connect() as local:
                return bool(local.cmd("GET", "k") == b"later")
        wait_until(copied, 20, "the link is made again")
        cluster.source.kill()
        node.end()
        node.start()
        cluster.wait_refusal("--without-source")
        said = cluster.take_over("--without-source")
        assert "could not be made to refuse writes" in said and "may lack" in said and "straight" not in said, said
        assert at(node, "APPEND", "k", "!") == 6


@only_azimuth
def a_member_that_began_without_the_source_starts_no_takeover(stage: Stage) -> None:
    with Moving(stage) as cluster:
        a1 = cluster.nodes[0]
        with_source, a1.more_text = a1.more_text, ""
        cluster.begin()
        state = pathlib.Path(a1.data_dir, "group.state")
        wait_until(lambda: state.exists() and re.search(r"promised [1-9]", state.read_text()), 30, "a1 holds a ballot")
        a1.end()
        a1.more_text = with_source
        a1.start()
        cluster.wait_following()
        assert at(a1, "SET", "k", "v") == "OK"
        assert cluster.at_source("APPEND", "k", "w") == 2
        cluster.take_over()
        assert at(a1, "GET", "k") == b"vw"


@only_azimuth
def a_member_that_restarts_before_the_fence_keeps_to_the_terms(stage: Stage) -> None:
    with Moving(stage, members=1) as cluster:
        node = cluster.nodes[0]
        cluster.begin()
        cluster.wait_following()
        cluster.take_over("--keep-source")
        # Simulate a node that stopped after committing to the takeover, but before making the source refuse writes.
        # That moment is too short to hit, so the test writes the state file as it would be then.
        for terms, words in (("committed keep-source", "still takes writes"), ("committed", "refuses writes now")):
            node.end()
            pathlib.Path(node.data_dir, "source").write_text(f"{cluster.source.endpoint} 1 {terms}")
            assert cluster.at_source("SET", "k", "v") == "OK"
            cluster.at_source("ACL", "SETUSER", "app", "on", ">app-secret", "~app:*", "+@all")
            node.start()
            wait_until(lambda: words in source_of(node).get("text", ""), 30, words)
        assert cluster.at_source("SET", "k", "v").startswith("NOREPLICAS")
        saved = pathlib.Path(node.data_dir, "cluster.config")
        wait_until(lambda: saved.exists() and b"~app:*" in saved.read_bytes(), 20, "the user is saved")


@only_azimuth
def a_member_without_a_copy_does_not_hold_up_the_takeover_of_a_lost_source(stage: Stage) -> None:
    with Moving(stage) as cluster:
        cluster.at_source("SET", "k", "source")
        cluster.begin()
        cluster.wait_following()
        cluster.source.kill()
        for node in cluster.nodes[:2]:
            node.end()
            with node.redis.connect() as client:
                client.pipeline(["REPLICAOF", "NO", "ONE"], ["CONFIG", "SET", "min-replicas-to-write", "0"],
                                ["FLUSHALL"])
                assert client.cmd("DBSIZE") == 0
        # Both members have now lost their copy of the data. The first also loses azimuth's state, while the second
        # still remembers that it has replicated from the source.
        shutil.rmtree(cluster.nodes[0].data_dir)
        for node in cluster.nodes[:2]:
            node.start()
        cluster.take_over("--without-source")
        assert cluster.wait_whole() is cluster.nodes[2]
        assert [at(node, "GET", "k") for node in cluster.nodes] == [b"source"] * 3


@only_azimuth
def a_later_primary_records_the_users_of_a_lost_source(stage: Stage) -> None:
    with Moving(stage) as cluster:
        cluster.at_source("ACL", "SETUSER", "app", "on", ">app-secret", "~app:*", "+@all")
        cluster.begin()
        cluster.wait_following()
        cluster.source.kill()
        cluster.wait_refusal("--without-source")
        # Put a directory in place of each cluster.config, so that the first primary cannot save the source's ACL users.
        # A later primary must then save them.
        records = [pathlib.Path(node.data_dir, "cluster.config") for node in cluster.nodes]
        for record in records:
            record.unlink(missing_ok=True)
            record.mkdir()
        cluster.take_over("--without-source")
        for node in cluster.nodes:
            node.end()
        for node, record in zip(cluster.nodes, records):
            record.rmdir()
            assert at_redis(node, "ACL", "DELUSER", "app") == 1  # Make Redis forget the user, as a restart would.
            node.more_text = ""
        cluster.begin()
        wait_until(lambda: all(at_redis(node, "AUTH", "app", "app-secret") == "OK" for node in cluster.nodes), 30,
                   "every Redis has the user")
        wait_until(lambda: not any(map(owes_users, cluster.nodes)), 30, "no member owes a user")


@only_azimuth
def a_member_that_restarts_after_its_source_is_lost_keeps_the_users(stage: Stage) -> None:
    with Moving(stage, members=1) as cluster:
        node = cluster.nodes[0]
        cluster.at_source("ACL", "SETUSER", "app", "on", ">app-secret", "~app:*", "+@all")
        cluster.at_source("SET", "app:k", "v")
        cluster.begin()
        cluster.wait_following()
        cluster.source.kill()
        node.end()
        assert at_redis(node, "ACL", "DELUSER", "app") == 1  # Make Redis forget the user, as a restart would.
        node.start()
        cluster.take_over("--without-source")
        wait_until(lambda: has_user(node, "app") and not owes_users(node), 20, "the user is recorded")
        assert at(node, "GET", "app:k", login=("app", "app-secret")) == b"v"


@only_azimuth
def a_user_that_is_deleted_while_a_member_is_down_stays_deleted(stage: Stage) -> None:
    with Moving(stage) as cluster:
        *others, absent = cluster.nodes

        def delete_while_absent(name: str) -> None:
            absent.end()
            cluster.at_source("ACL", "DELUSER", name)
            cluster.at_source("SET", name, "deleted")
            wait_until(lambda: all(at_redis(node, "EXISTS", name) and not has_user(node, name) for node in others),
                       20, "the others have followed")

        for name in ("first", "second"):
            cluster.at_source("ACL", "SETUSER", name, "on", ">secret", "~*", "+@all")
        cluster.begin()
        cluster.wait_following()
        delete_while_absent("first")
        absent.start()
        wait_until(lambda: not has_user(absent, "first"), 20, "the member has deleted the user")
        cluster.wait_following()

        delete_while_absent("second")
        cluster.source.kill()
        assert at_redis(absent, "ACL", "DELUSER", "second") == 1  # Make Redis forget the user, as a restart would.
        absent.start()
        cluster.take_over("--without-source")
        wait_until(lambda: not owes_users(absent), 20, "the member has dropped its stale list")


@only_azimuth
def a_member_that_was_cut_off_from_the_source_drops_a_deleted_user(stage: Stage) -> None:
    with Moving(stage) as cluster:
        *others, absent = cluster.nodes
        for name in ("kept", "deleted"):
            cluster.at_source("ACL", "SETUSER", name, "on", ">secret", "~*", "+@all")
        cluster.begin()
        cluster.wait_following()
        cluster.cut(cluster.source, absent)
        cluster.at_source("ACL", "DELUSER", "deleted")
        cluster.at_source("SET", "k", "v")
        wait_until(lambda: all(at_redis(node, "EXISTS", "k") and not has_user(node, "deleted") for node in others), 20,
                   "the others have followed")
        cluster.source.kill()
        cluster.take_over("--without-source")
        wait_until(lambda: not owes_users(absent), 20, "the member has dropped its stale list")


@only_azimuth
def more_members_than_expected_are_named(stage: Stage) -> None:
    with Moving(stage) as cluster:
        cluster.bootstrap = 2
        for node in cluster.nodes[:2]:
            node.start()
        wait_says(cluster.nodes[0], "takeover may be run")
        cluster.nodes[2].start()
        for node in cluster.nodes:
            wait_says(node, "bootstrap_expect is 2")
        cluster.wait_refusal("3 members", "bootstrap_expect is 2")


@only_azimuth
def init_from_a_source_leads_to_a_cluster_that_others_join(stage: Stage) -> None:
    with Machines(stage) as machines:
        old, a, b = machines.add("old"), machines.add("a"), machines.add("b")
        old.redis("--requirepass", "old-secret", "--repl-diskless-sync-delay", "0")
        assert old.ask("SET", "k", "v", port=6379, password="old-secret") == "OK"
        before = a.files()
        wrong = a.start("azimuth", "init", "--from", f"redis://:mistyped@{old.address}")
        assert wrong.exit_code() == 1 and "WRONGPASS" in wrong.output(), wrong.output()
        assert a.files() == before, set(a.files().items()) ^ set(before.items())

        said = a.run("azimuth", "init", "--from", f"redis://:old-secret@{old.address}")
        assert "azimuth takeover" in said and "old-secret" not in said + a.settings.read_text(), said
        token = re.findall(r"azimuth1-\S+", said)[0]
        assert b.ask("APPEND", "k", "w", host=a.address, password="old-secret") == 2
        early = b.start("azimuth", "join", token)
        assert early.exit_code() == 1 and "azimuth takeover" in early.output(), early.output()
        assert "setting_needs_restart" not in a.reload()
        restart(a)
        wait_until(lambda: a.start("azimuth", "takeover").exit_code() == 0, 40, "a takeover")
        assert "b is a member" in b.run("azimuth", "join", token)
        assert b.ask("GET", "k", password="old-secret") == b"vw"

        # Remove every sign of the takeover that node `a` could see: the source accepts writes again, `a` loses its
        # disk, and node `b` is down. Even so, `a` must wait for its cluster instead of replicating from the source.
        assert old.ask("CONFIG", "SET", "min-replicas-to-write", "0", port=6379, password="old-secret") == "OK"
        b.power_off()
        restart(a, lose_data=True)
        wait_until(lambda: "waiting to hear from a member" in a.status().get("why", ""), 30, "a waits for its cluster")
        assert "source" not in a.status()["cluster"]


if __name__ == "__main__":
    netns.run(__doc__, options)
