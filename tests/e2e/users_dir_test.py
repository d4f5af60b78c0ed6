"""Tests that users and passwords follow the files in cluster.users_dir.

The folder changes like a mounted Kubernetes Secret, so each member sees an update at a different time. Each Redis gets
`--requirepass` from the Secret's content at the time of its start. `--previous` is an earlier release's binary.
"""
# load: 55 s, 40 % of a core
# checks: release
# checks: dev --only twice faulty opened says_so
# checks: release --server valkey-9 --only come_change stopped rolling echo
# full: release --server redis-8.8
import argparse
import contextlib
import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from cluster_config import (Login, ask, ask_served, assert_secret, change, command_line, logged_in,  # noqa: E402
                            refused, reported, sha256, switch_over, wait_alike, wait_reported)
from harness import Stage, held, only_azimuth, wait_until  # noqa: E402
from reading import replicas_of  # noqa: E402
from resp import Client, Closed  # noqa: E402
from rotation import mount, why  # noqa: E402
from writers import Writers  # noqa: E402

APP = ("app", "password-of-the-app")
APP_FILES = {"app.password": APP[1], "app.rules": "~*\n+@all\n"}
FIRST, SECOND, THIRD = "the-first-password", "the second 'password\"", "the-third-password"


def with_password(password: str) -> dict[str, str]:
    return {**APP_FILES, "default.password": password}


def at_redis(node: ClusterNode, *command: str) -> Any:
    """Sends a command directly to the node's Redis as the user APP, and returns the reply.

    A failed login is ignored, so the reply may be an error while Redis does not have that user yet.
    """
    with node.redis.connect() as client:
        client.cmd("AUTH", *APP)
        return client.cmd(*command)


def replicates(node: ClusterNode) -> bool:
    return "master_link_status:up" in str(at_redis(node, "INFO", "replication"))


def is_synced(node: ClusterNode) -> bool:
    return bool(node.get("/readyz/synced")[0] == 200)


def assert_refused(node: ClusterNode, command: str, login: Login, error: str) -> None:
    reply = ask_served(node, command, login)
    assert refused(reply, error), reply


class Pods(Cluster):
    """A cluster of three members that are set up like the pods of the Helm chart.

    `secret` maps the Secret's file names to their contents. A pod sees a change when it starts, or after deliver().
    """

    def __init__(self, stage: Stage, secret: dict[str, str], binary: str | None = None) -> None:
        super().__init__(stage, start=False)
        self.secret = secret
        for node in self.nodes:
            self.start_pod(node, binary)

    def folder(self, node: ClusterNode) -> str:
        return os.path.join(node.dir, "users")

    def deliver(self, *nodes: ClusterNode) -> None:
        for node in nodes:
            os.makedirs(self.folder(node), exist_ok=True)
            mount(self.folder(node), self.secret)

    def restart_redis(self, node: ClusterNode, password: str | None = None) -> None:
        password = password or self.secret.get("default.password")
        node.redis.kill()
        node.redis.options = ["--min-replicas-to-write", "999999", *(["--requirepass", password] if password else [])]
        node.redis.restart()

    def start_pod(self, node: ClusterNode, binary: str | None = None, frozen: bool = False) -> None:
        """Starts or restarts a pod with the current Secret.

        If `binary` is given, the pod runs that program, without the setting cluster.users_dir. With `frozen`, the pod's
        Redis is suspended before azimuth starts.
        """
        if node.runs():
            node.end()
        self.deliver(node)
        self.restart_redis(node)
        if frozen:
            node.redis.freeze()
        node.binary = binary or self.stage.binary
        node.more_text = "" if binary else f'users_dir = "{self.folder(node)}"'
        has_password = "default.password" in self.secret
        node.redis_text = f'password_file = "{self.folder(node)}/default.password"' if has_password else ""
        node.start()

    def roll(self, secret: dict[str, str]) -> None:
        self.secret = secret
        for node in reversed(self.nodes):
            self.start_pod(node)
            wait_until(lambda: is_synced(node), 40, f"{node.id} is in sync")

    def wait_passwords(self, *passwords: str, user: str = "default", among: Sequence[ClusterNode] = ()) -> None:
        """Waits until each Redis has exactly these passwords for the user, and the cluster is healthy."""
        def has_them(node: ClusterNode) -> bool:
            reply = at_redis(node, "ACL", "GETUSER", user)
            found = reply[reply.index(b"passwords") + 1] if isinstance(reply, list) else reply
            return isinstance(found, list) and set(found) == {sha256(each).encode() for each in passwords}
        for node in among or self.nodes:
            wait_until(lambda: has_them(node), 40, f"the passwords of {user} at {node.id}")
        if not among:
            wait_until(lambda: sum(map(replicates, self.nodes)) == len(self.nodes) - 1, 40, "the replicas' links")
            wait_until(lambda: all(map(is_synced, self.nodes)), 40, "all are in sync")
            self.wait_whole()

    def __exit__(self, failure: Any, *_: Any) -> None:
        for node in self.nodes if failure else ():
            print(f"--- {node.id}: {reported(node, 'limits')}\n{node.log()[-3000:]}", flush=True)
        self.stop()


class Door:
    """Wraps a node for the load generator Writers, so that each new client logs in as the user APP."""

    def __init__(self, node: ClusterNode) -> None:
        self.node = node

    def client(self, **options: Any) -> Client:
        client = self.node.client(**options)
        if client.cmd("AUTH", *APP) == "OK":
            return client
        client.close()
        raise ConnectionRefusedError


@contextlib.contextmanager
def writing(pods: Pods) -> Iterator[Writers]:
    with Writers(pods.stage, [Door(node) for node in pods.nodes], count=2, durabilities=["quorum"]) as writers:
        writers.progress()
        yield writers
        writers.progress()
        writers.stop()
        with logged_in(pods.wait_whole().client(), APP) as client:
            for writer in writers.clients:
                kept = {token.decode() for token in client.cmd("LRANGE", writer.key, 0, -1)}
                held(all(write.token in kept for write in writer.acknowledged), "an acknowledged write is lost")


def replica_of(pods: Pods) -> ClusterNode:
    return replicas_of(pods, pods.wait_whole())[0]


@only_azimuth
def users_come_change_and_go(stage: Stage) -> None:
    secret = {**with_password(FIRST), "reader.password": "of-the-reader", "reader.rules": "~r:* +get"}
    with Pods(stage, secret) as pods:
        for node in pods.nodes:
            with contextlib.suppress(Closed):  # A disconnect is fine too, because the cluster may have no primary yet.
                assert refused(ask(node, "GET k"), "NOAUTH", "CLUSTERDOWN")
        pods.wait_passwords("of-the-reader", user="reader")
        node = replica_of(pods)
        assert_refused(node, "GET k", ("reader", "of-the-reader"), "NOPERM")
        change(node, "ACL SETUSER manual on >by-hand", [FIRST])

        pods.secret = {**secret, "default.password": SECOND, "default.previous-password": FIRST,
                       "default.rules": "~* &* +@all -flushall" if harness.server_has((6, 2)) else "~* +@all -flushall"}
        pods.deliver(*pods.nodes)
        pods.wait_passwords(FIRST, SECOND)
        assert_refused(node, "FLUSHALL", [SECOND], "NOPERM")

        pods.secret = {**with_password(SECOND), "default.previous-password": ""}
        pods.deliver(*pods.nodes)
        pods.wait_passwords(SECOND)
        for each in pods.nodes:
            wait_until(lambda: at_redis(each, "ACL", "USERS") == [b"app", b"default", b"manual"], 40, "no reader")
        assert_refused(node, "FLUSHALL", [SECOND], "NOPERM")
        assert not any(each.events("secret_refused") for each in pods.nodes)
        assert_secret(pods, FIRST, SECOND, APP[1], "of-the-reader")


@only_azimuth
def the_secret_changes_twice_while_things_restart(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST)) as pods:
        pods.wait_passwords(FIRST)
        with writing(pods) as writers:
            primary = pods.wait_whole()
            early, late = replicas_of(pods, primary)
            pods.secret = with_password(SECOND)
            pods.restart_redis(late)  # This Redis restarts with the new password, which no azimuth has received yet.
            pods.deliver(early)
            pods.wait_passwords(SECOND)
            pods.restart_redis(early, FIRST)
            pods.wait_passwords(SECOND)
            writers.progress()

            pods.secret = with_password(THIRD)
            primary.kill(redis=True)
            pods.wait_primary(but=primary)
            pods.start_pod(primary)
            pods.wait_passwords(THIRD)

            switch_over(pods, late)
            mount(pods.folder(late), {**with_password(SECOND), "mark.password": "mark", "mark.rules": "+ping"})
            pods.wait_passwords("mark", user="mark")
            wait_reported(late, "limits", "behind", "default")
            pods.wait_passwords(THIRD)

            pods.secret = with_password(FIRST)  # Roll the Secret back to its first version.
            pods.deliver(*pods.nodes)
            pods.wait_passwords(FIRST)
            wait_alike(pods)


@only_azimuth
def the_secret_and_the_key_change_while_all_are_stopped(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST)) as pods:
        pods.wait_passwords(FIRST)
        change(pods.wait_whole(), "SET kept yes", APP)
        for password, key in ((SECOND, pods.key_file), (THIRD, pods.new_key())):
            for node in pods.nodes:
                wait_until(lambda: at_redis(node, "GET", "kept") == b"yes", what="the key")
                wait_until(lambda: at_redis(node, "SAVE") == "OK", what="a snapshot")
            for node in pods.nodes:
                node.kill()
            pods.secret = with_password(password)
            for node in pods.nodes:
                node.key = key
                pods.start_pod(node)
                # Each pod must apply the new password by itself, even the first, which has no running peer and no file
                # with the old password.
                pods.wait_passwords(password, among=[node])
            pods.wait_passwords(password)
            assert change(replica_of(pods), "GET kept", [password]) == b"yes"
            wait_alike(pods)


@only_azimuth
def a_password_is_added_and_taken_away_by_rolling_restarts(stage: Stage) -> None:
    with Pods(stage, {}, stage.options.previous) as pods:
        change(pods.wait_whole(), f"ACL SETUSER {APP[0]} on >{APP[1]} ~* +@all")
        switch_over(pods, pods.nodes[stage.random.randrange(3)])
        with writing(pods):
            pods.roll(with_password(FIRST))
            pods.wait_passwords(FIRST)
            wait_until(lambda: all(refused(ask(node, "GET k"), "NOAUTH") for node in pods.nodes), 40, "NOAUTH")
            pods.roll({**APP_FILES, "default.rules": "nopass"})
            pods.wait_passwords()
            wait_alike(pods)


@only_azimuth
def missing_files_open_nothing_and_an_empty_folder_deletes_nobody(stage: Stage) -> None:
    with Pods(stage, {**with_password(FIRST), "old.password": "old", "old.rules": "+ping"}) as pods:
        pods.wait_passwords("old", user="old")
        node = replica_of(pods)
        mount(pods.folder(node), {})
        wait_reported(node, "limits", "users_dir is empty")
        pods.wait_passwords("old", user="old")
        # Azimuth applies users in the order of their names. Once the user `name` has arrived, any change to `default`
        # would have arrived too.
        for name, rules in (("mark", ""), ("other", "~* +@all")):
            files = {**APP_FILES, f"{name}.password": "mark", f"{name}.rules": "+ping"}
            mount(pods.folder(node), files | {"default.rules": rules} if rules else files)
            pods.wait_passwords("mark", user=name)
            wait_reported(node, "limits", "default.password: it is missing")
            pods.wait_passwords(FIRST)
            wait_until(lambda: b"old" not in at_redis(node, "ACL", "USERS"), 40, "a deleted user is gone")
        change(node, "ACL SETUSER default nopass", APP)
        wait_until(lambda: "users_dir" not in command_line(node, "status").stdout, 40, "no fault is left")


@only_azimuth
def files_take_no_password_that_was_set_by_hand(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST)) as pods:
        pods.wait_passwords(APP[1], user=APP[0])
        change(pods.wait_whole(), f"CONFIG SET requirepass {THIRD}", APP)
        pods.wait_passwords(THIRD)
        pods.secret = {**APP_FILES, "default.rules": "nopass"}
        for node in (replica_of(pods), pods.wait_whole()):
            pods.deliver(node)
            wait_reported(node, "limits", "default.password: it is missing")
        node = replica_of(pods)
        node.end()
        shutil.rmtree(os.path.join(node.dir, "data"))
        pods.start_pod(node)
        wait_reported(node, "limits", "default.password: it is missing")
        pods.wait_passwords(THIRD)


@only_azimuth
def default_is_switched_off_and_on_without_a_password(stage: Stage) -> None:
    with Cluster(stage, members=1, redis=("--user", APP[0], "on", f">{APP[1]}", "~*", "+@all"), start=False) as cluster:
        node = cluster.nodes[0]
        folder = os.path.join(node.dir, "users")
        os.makedirs(folder)
        node.more_text, node.redis_text = f'users_dir = "{folder}"', f'username = "{APP[0]}"\npassword = "{APP[1]}"'
        node.start()
        for rules, flag in (("off", b"off"), ("~* +get", b"on")):
            mount(folder, {"default.rules": rules})
            wait_until(lambda: flag in at_redis(node, "ACL", "GETUSER", "default")[1], 40, rules)


@only_azimuth
def a_cluster_that_was_opened_meanwhile_gets_its_password_again_from_the_same_files(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST)) as pods:
        pods.wait_passwords(APP[1], user=APP[0])
        change(pods.wait_whole(), "ACL SETUSER default nopass", APP)
        pods.wait_passwords()
        pods.start_pod(replica_of(pods))
        pods.wait_passwords(FIRST)


@only_azimuth
def a_secret_made_by_echo_works_and_an_empty_member_joins(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST + "\n")) as pods:
        pods.wait_passwords(FIRST, FIRST + "\n")
        pods.secret = with_password(SECOND + "\n")
        pods.start_pod(pods.add("d1"))
        pods.wait_passwords(SECOND, SECOND + "\n")
        pods.restart_redis(replica_of(pods), FIRST + "\n")
        pods.wait_passwords(SECOND, SECOND + "\n")


@only_azimuth
def a_new_member_joins_although_its_redis_answers_late(stage: Stage) -> None:
    with Pods(stage, with_password(FIRST + "\n")) as pods:
        pods.wait_passwords(FIRST, FIRST + "\n")
        node = pods.add("d1")
        pods.start_pod(node, frozen=True)
        wait_until(lambda: node.events("follows"), 40, "it knows the primary")
        change(pods.nodes[0], "ACL SETUSER meanwhile", APP)
        node.redis.thaw()
        pods.wait_passwords(FIRST, FIRST + "\n")


@only_azimuth
def faulty_files_change_nothing_for_their_users(stage: Stage) -> None:
    # Keep this list short. Each fault must appear in the log, which is limited to ten such lines a second.
    names = "typo", "empty", "huge", "leak", "inline", "misnamed", "pipe"
    good = with_password(FIRST)
    for name in names:
        good |= {f"{name}.password": f"old-of-{name}", f"{name}.rules": "+ping"}
    with Pods(stage, good) as pods:
        # Users are applied in the order of their names, so all of them exist once "typo" does.
        pods.wait_passwords("old-of-typo", user="typo")
        faults = {"typo.rules": ("+gte", '"+gte": Unknown command'), "empty.password": ("\n", "it is empty"),
                  "huge.rules": ("+get " * 500_000, "it is longer than"), "leak.rules": (THIRD, "a word in it"),
                  "inline.rules": (f"+get >{THIRD}", "a rule for passwords"),
                  "misnamed.pasword": (THIRD, "its name does not end in"), "a b\x1b.password": (THIRD, "no blanks"),
                  "default.rules": ("~* +@read", "this would lock out default")}
        pods.secret = {name: SECOND if name.endswith(".password") else text for name, text in good.items()}
        pods.secret |= {**APP_FILES, "zoe.password": SECOND, "zoe.rules": "+ping"}
        pods.secret |= {name: text for name, (text, _) in faults.items()}
        node = replica_of(pods)
        os.mkfifo(os.path.join(pods.folder(node), "pipe.previous-password"))
        faults["pipe.previous-password"] = "", "it is not a regular file"
        pods.deliver(node)
        pods.wait_passwords(SECOND, user="zoe")
        for file, (_, cause) in faults.items():
            for text in (command_line(node, "status").stdout, node.log().replace('\\"', '"')):
                assert any(file.split("\x1b")[0] in line and cause in line for line in text.splitlines()), (file, text)
                assert "\x1b" not in text
        for name in names:
            pods.wait_passwords(f"old-of-{name}", user=name)
        pods.wait_passwords(FIRST)
        assert_secret(pods, FIRST, SECOND, THIRD)

        os.rename(pods.folder(node), pods.folder(node) + ".away")
        wait_until(lambda: "No such file or directory" in why(node), what="the folder is missed")
        pods.wait_passwords(FIRST)
        pods.secret = with_password(SECOND)
        os.mkdir(pods.folder(node) + ".new")
        mount(pods.folder(node) + ".new", pods.secret)
        os.rename(pods.folder(node) + ".new", pods.folder(node))
        pods.wait_passwords(SECOND)
        wait_until(lambda: "users_dir" not in command_line(node, "status").stdout, what="no fault is left")


@only_azimuth
def a_member_with_another_password_says_so(stage: Stage) -> None:
    with Pods(stage, {}) as pods:
        node = replica_of(pods)
        pods.secret = with_password(FIRST)
        pods.start_pod(node, stage.binary)  # Passing a binary makes the pod start without cluster.users_dir.
        wait_until(lambda: all(words in command_line(node, "status").stdout for words in (
            "has another password than", "other members serve its clients")), 40, "status says why")
        assert node.events("password_differs")


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--previous", help="an earlier release's binary")


if __name__ == "__main__":
    harness.run(__doc__, options)
