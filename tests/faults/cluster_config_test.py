"""Tests that a cluster's ACL users and Redis settings survive failovers and restarts, and that a revoked right never
comes back (I12 in session/invariants.md)."""
# load: 58 s, 20 % of a core
import os
import pathlib
import signal
import sys
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from cluster_config import (FENCE_LINE, SALARY, Reused, ask, change, cluster_with_files, direct,  # noqa: E402
                            local_reader, logged_in, never_reads_the_salary, reads_locally, refused, reported,
                            restart_all, restart_redis, setting_at, setting_everywhere, switch_over, user_everywhere,
                            users_at, wait_alike, wait_reported, wait_serving)
from harness import Stage, freeze, held, only_azimuth, wait_until  # noqa: E402
from load import DISCONNECTED, Loop, Loops, ask_anew, reply_or_disconnect  # noqa: E402
from reading import replicas_of  # noqa: E402

FILED_USERS = "user founder on >founder ~* +@all\nuser veteran on >veteran ~* +@all\n"
reused = Reused(lambda stage: cluster_with_files(stage, FILED_USERS))


def drop_lines(path: pathlib.Path, beginning: str, instead: str = "") -> None:
    lines = path.read_text().splitlines(keepends=True)
    path.write_text("".join(line for line in lines if not line.startswith(beginning)) + instead)


def wait_noticed(cluster: Cluster, primary: ClusterNode) -> None:
    """Waits until azimuth has read the primary's users again, by creating a temporary user and waiting for azimuth to
    report it."""
    direct(primary, "ACL SETUSER marker")
    wait_reported(primary, "differences", "marker")
    direct(primary, "ACL DELUSER marker")
    wait_alike(cluster)


@only_azimuth
def changes_outlive_a_switchover_a_kill_and_restarts(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, other)):
        change(one, "ACL SETUSER lasting on >lasting ~* +@all")
        change(one, "ACL DELUSER founder")  # The configuration files still define this user.
        change(one, "CONFIG SET maxmemory 1gb")
        rules = users_at(primary)["lasting"]

        def check() -> None:
            running = [node for node in cluster.members() if node.runs()]
            assert user_everywhere(running, "lasting") == rules and not user_everywhere(running, "founder")
            assert setting_everywhere(running, "maxmemory") == str(1 << 30)
            assert all(ask(node, "PING", ["lasting", "lasting"]) == "PONG" for node in running)

        switch_over(cluster, one)
        check()
        for _ in range(2):
            other.redis.kill()
            other.redis.restart()
            never_reads_the_salary(other, ["founder", "founder"],
                                   until=lambda: direct(other, "GET salary") and reads_locally(other))
            check()
        one.kill(redis=True)
        cluster.wait_primary(but=one)
        check()
        one.redis.restart()
        one.start()
        wait_serving(cluster)
        check()
        restart_all(cluster)
        wait_serving(cluster)
        check()


@only_azimuth
def a_member_that_was_away_gets_the_change_before_it_reads(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (away, _)):
        change(primary, "ACL SETUSER absent on >absent ~* +@all")
        local_reader(away, ["absent", "absent"]).close()
        away.kill()
        change(primary, "ACL SETUSER absent resetkeys")
        change(primary, "CONFIG SET timeout 600")
        away.start()
        never_reads_the_salary(away, ["absent", "absent"], until=lambda: reads_locally(away))
        assert "~*" not in user_everywhere(cluster.members(), "absent")
        assert setting_everywhere(cluster.members(), "timeout") == "600"


@only_azimuth
def a_member_that_returns_judges_nobody_by_older_users(stage: Stage) -> None:
    """A user is disabled while a member is down. The member then restarts, and cannot reach the primary. For two
    seconds the member must delay logins while it looks for the primary. After that it considers itself cut off, and
    checks logins against its own saved users."""
    with reused(stage) as (cluster, primary, (away, other)):
        for name in ("stayer", "leaver"):
            change(primary, f"ACL SETUSER {name} on >{name} +@all")
        # Azimuth reapplies this setting to a restarted Redis only after an election. The logins below must work even
        # while the setting is still missing.
        change(primary, "CONFIG SET timeout 700")
        away.kill(redis=True)
        change(primary, "ACL SETUSER leaver off")
        for node in (primary, other):
            freeze(node.process)
        away.redis.restart()
        began = time.monotonic()
        away.start()
        with away.client(timeout=40) as leaver:
            leaver.send("AUTH", "leaver", "leaver")
            held(leaver.silent(0.5) or time.monotonic() > began + 1.9, "I12: it has not looked for the primary")
        wait_until(lambda: ask_anew(away, "AUTH", "leaver", "leaver") == "OK", what="it counts as cut off")
        away.redis.kill()
        away.redis.restart()
        wait_until(lambda: held(not refused(reply := ask_anew(away, "AUTH", "stayer", "stayer"), "WRONGPASS"),
                                "a right password is refused") or reply == "OK", what="its Redis has the users again")
        with logged_in(away.client(timeout=40), ["leaver", "leaver"]) as leaver:
            leaver.send("AZIMUTH", "MEMBER", "REMOVE", other.id)
            for node in (primary, other):
                node.process.send_signal(signal.SIGCONT)
            held(reply_or_disconnect(leaver) != "OK", "I12: a disabled user has removed a member")
        wait_serving(cluster)


@only_azimuth
def a_frozen_member_does_not_read_by_a_right_that_is_gone(stage: Stage) -> None:
    for frozen in ("azimuth", "Redis"):
        with reused(stage) as (cluster, primary, (node, _)):
            process = node.process if frozen == "azimuth" else node.redis.process
            change(primary, "ACL SETUSER sleeper on >sleeper ~* +@all")
            with local_reader(node, ["sleeper", "sleeper"]) as reader:
                freeze(process)
                change(primary, "ACL SETUSER sleeper resetkeys")
                reader.send("GET", "salary")
                wait_reported(primary, "limits", node.id)
                process.send_signal(signal.SIGCONT)
                held(reply_or_disconnect(reader) != SALARY, f"I12: read by the old right behind a frozen {frozen}")
            never_reads_the_salary(node, ["sleeper", "sleeper"], until=lambda: reads_locally(node))
            assert "~*" not in user_everywhere(cluster.members(), "sleeper")


@only_azimuth
def a_frozen_member_with_a_longer_lease_does_not_read_by_it_either(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        node = cluster.nodes[-1]
        # A member may serve reads from its own Redis only while it has a time-limited permission. Allow a large
        # replication lag, so that only the expiry of that permission can stop the read below.
        node.more_text = "lease_ms = 3000\n[reads]\nlag_ms_max = 60000"
        for each in cluster.nodes:
            each.start()
        primary = cluster.lead_by("a1")
        cluster.write(primary, "salary", SALARY)
        change(primary, "ACL SETUSER sleeper on >sleeper ~* +@all")
        with local_reader(node, ["sleeper", "sleeper"]) as reader:
            freeze(node.process)
            change(primary, "ACL SETUSER sleeper resetkeys")
            reader.send("GET", "salary")
            node.process.send_signal(signal.SIGCONT)
            held(reply_or_disconnect(reader) != SALARY, "I12: read by the old right")


class Operator(Loop):
    """A client that keeps creating ACL users through one node, each on a new connection. It records the reply for each
    user."""

    def __init__(self, node: ClusterNode, errors: str) -> None:
        super().__init__(node.id, pause=0.002)
        self.node, self.errors = node, errors
        self.replies: dict[str, Any] = {}

    def step(self) -> None:
        name = f"made-{self.node.id}-{len(self.replies)}"
        with self.node.client(timeout=40) as client:
            client.cmd("AZIMUTH", "ERRORS", self.errors)
            self.replies[name] = reply_or_disconnect(client, "ACL", "SETUSER", name, "on")
        self.done += self.replies[name] == "OK"


@only_azimuth
def a_change_during_a_failover_holds_or_is_an_error(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, other)):
        # "off" and "on" are each client's value for AZIMUTH ERRORS. Only with "on" does azimuth report a refused change
        # by an error reply instead of a disconnect.
        with Loops([Operator(primary, "off"), Operator(other, "on")]) as operators:
            operators.progress(5)
            switch_over(cluster, one)
            operators.progress(5)
            one.kill(redis=True)
            cluster.wait_primary(but=one)
            one.redis.restart()
            one.start()
            operators.progress(5)
            operators.stop()
        wait_serving(cluster)
        users = [users_at(node) for node in cluster.members()]
        for name, reply in [each for operator in operators.clients for each in operator.replies.items()]:
            found = [name in each for each in users]
            if reply == "OK":
                held(all(found), f"I12: {name} was answered OK, and the members have it: {found}")
            elif refused(reply, "CLUSTERDOWN"):
                held(not any(found), f"{name} was answered {reply}, and the members have it: {found}")
            else:
                assert reply == DISCONNECTED or refused(reply, "UNCERTAIN"), (name, reply)
        change(one, ["ACL", "DELUSER", *{name for each in users for name in each if name.startswith("made-")}])


@only_azimuth
def a_direct_change_at_each_redis_is_not_undone(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, other)):
        change(primary, "ACL SETUSER narrowed on >narrowed ~* +@all")
        change(primary, "ACL SETUSER dismissed on >dismissed ~* +@all")
        change(primary, "CONFIG SET maxmemory 2gb")
        for node in cluster.members():
            direct(node, "ACL SETUSER narrowed resetkeys ~public:*")
            direct(node, "ACL DELUSER dismissed")
            direct(node, "CONFIG SET maxmemory 3gb")

        def check() -> None:
            wait_serving(cluster)
            assert "~public:*" in user_everywhere(cluster.members(), "narrowed")
            assert not user_everywhere(cluster.members(), "dismissed")
            assert setting_everywhere(cluster.members(), "maxmemory") == str(3 << 30)

        # Restart at once, so that azimuth has most likely not yet noticed the direct changes above.
        restart_redis(cluster, one)
        wait_until(lambda: "~public:*" in users_at(one).get("narrowed", []) and "dismissed" not in users_at(one)
                   and setting_at(one, "maxmemory") == str(3 << 30), 20, "the direct change follows the older values")
        check()
        other.kill()
        other.start()
        change(other, "ACL SETUSER unrelated on")
        check()
        wait_noticed(cluster, primary)
        restart_all(cluster)
        check()


@only_azimuth
def an_edited_file_wins(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, other)):
        for name in ("removed", "edited"):
            change(primary, f"ACL SETUSER {name} on >{name} ~* +@all -set -get")
        change(primary, "ACL SAVE")
        change(primary, "ACL SETUSER unsaved on")
        change(primary, "CONFIG SET maxmemory-samples 7")
        for node in cluster.members():
            drop_lines(node.redis.acl, "user removed ")
            drop_lines(node.redis.acl, "user edited ", "user edited on >edited ~public:* +@all -set -get\n")
            drop_lines(node.redis.conf, "maxmemory-samples", "maxmemory-samples 9\n")

        def check(node: ClusterNode) -> None:
            wait_until(lambda: "unsaved" in users_at(node), what=f"{node.id} gets what no file has")
            users = users_at(node)
            held("removed" not in users and "~*" not in users["edited"], f"I12: a right is back at {node.id}: {users}")
            assert setting_at(node, "maxmemory-samples") == "9", node.id

        for _ in range(2):
            restart_redis(cluster, one)
            check(one)
            wait_reported(primary, "differences", one.id, "removed", "edited", "maxmemory-samples")
            assert not reads_locally(one)
        assert any("removed" in line for line in one.events("config_kept")), one.log()
        restart_redis(cluster, other)
        restart_redis(cluster, primary)
        for node in cluster.members():
            check(node)
        wait_serving(cluster)  # All members have now loaded the edited files, so they agree again and can serve reads.
        restart_all(cluster)
        for node in cluster.members():
            check(node)
        wait_alike(cluster)


@only_azimuth
def a_config_set_that_overrides_an_argument_is_shown(stage: Stage) -> None:
    """Redis is restarted with a new command-line argument for a setting that CONFIG SET has changed. The argument
    equals Redis's default, so Redis starts with the same value as before, and azimuth sees no edit."""
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        change(node, "CONFIG SET maxmemory-policy allkeys-lru")
        node.redis.options += ["--maxmemory-policy", "noeviction"]
        node.redis.kill()
        node.redis.restart()
        wait_reported(node, "limits", "CONFIG SET overrides", "maxmemory-policy")
        assert setting_at(node, "maxmemory-policy") == "allkeys-lru"
        cluster.wait_whole()
        change(node, "CONFIG SET maxmemory-policy noeviction")
        wait_until(lambda: "CONFIG SET overrides" not in reported(node, "limits"), what="nothing is overridden")


@only_azimuth
def an_edited_user_does_not_shut_a_member_that_is_cut_off(stage: Stage) -> None:
    with cluster_with_files(stage, FILED_USERS) as cluster:
        primary = wait_serving(cluster)
        one, other = replicas_of(cluster, primary)
        change(primary, "ACL SETUSER veteran -set")
        drop_lines(one.redis.acl, "user veteran ", "user veteran on >edited +ping\n")
        restart_redis(cluster, one)
        wait_reported(primary, "differences", one.id, "veteran")
        for node in (primary, other):
            node.kill()
        wait_until(lambda: one.get("/readyz")[0] == 503, 30, "it has no primary")
        wait_until(lambda: ask_anew(one, "AUTH", "founder", "founder") == "OK", 30, "its own Redis judges")


@only_azimuth
def acl_load_gives_every_member_the_primarys_file(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, _)):
        change(one, "ACL SAVE")
        change(one, "ACL SETUSER fleeting on")
        drop_lines(primary.redis.acl, "user veteran ", "user loaded on >loaded ~loaded:* +get\n")
        assert change(one, "ACL LOAD") == "OK"
        for restarted in (False, True):
            if restarted:
                restart_redis(cluster, one)  # This Redis's own file still defines the user `veteran`.
                wait_serving(cluster)
            assert "~loaded:*" in user_everywhere(cluster.members(), "loaded")
            assert not user_everywhere(cluster.members(), "veteran") + user_everywhere(cluster.members(), "fleeting")
        drop_lines(primary.redis.acl, "user loaded ", "user loaded on +nosuchcommand\n")
        assert refused(ask(one, "ACL LOAD"), "ERR")
        assert "~loaded:*" in user_everywhere(cluster.members(), "loaded")
        change(one, "ACL SAVE")


@only_azimuth
def a_deleted_user_is_forgotten_and_does_not_return(stage: Stage) -> None:
    with cluster_with_files(stage, FILED_USERS) as cluster:
        primary = cluster.wait_whole()
        stale, other = replicas_of(cluster, primary)
        records = {node: pathlib.Path(node.data_dir, "cluster.config") for node in cluster.members()}
        change(primary, "ACL SETUSER leaver on >leaver ~* +@all")
        wait_until(lambda: b"leaver" in records[stale].read_bytes(), what="the user on the disk")
        old_disk = records[stale].read_bytes()
        change(primary, "ACL DELUSER leaver founder")  # The members' ACL files still define the user `founder`.
        # Azimuth remembers deleted users in the file cluster.config until those entries take 64 KiB. Delete some very
        # long names, to make azimuth forget `leaver`.
        for letter in "abc":
            change(primary, ["ACL", "DELUSER", letter * 30_000])
        wait_until(lambda: not any(b"leaver" in each.read_bytes() for each in records.values()), 30, "forgotten")

        restart_redis(cluster, other)
        stale.kill(redis=True)
        records[stale].write_bytes(old_disk)
        stale.redis.acl.write_text(FILED_USERS + "user leaver on >leaver ~* +@all\n")
        stale.redis.restart()
        stale.start()
        wait_serving(cluster)
        for node in cluster.members():
            held(set(users_at(node)) == {"default", "veteran"}, f"I12: {node.id} has {set(users_at(node))}")
        restart_redis(cluster, stale)
        wait_serving(cluster)
        held("leaver" not in users_at(stale), "I12: the user is back after the second restart")


@only_azimuth
def every_member_writes_its_files_with_the_fence(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, _)):
        change(one, "ACL SETUSER saved on >saved ~saved:* +get")
        change(one, "CONFIG SET maxmemory-policy volatile-ttl")
        assert [change(one, "ACL SAVE"), change(one, "CONFIG REWRITE")] == ["OK", "OK"]
        for node in cluster.members():
            lines = node.redis.conf.read_text().splitlines()
            held([line for line in lines if line.startswith("min-replicas-to")] == [FENCE_LINE], f"{node.id}: {lines}")
            assert "maxmemory-policy volatile-ttl" in lines and "user saved on " in node.redis.acl.read_text()
        assert ask(primary, "SET k unfenced") == "OK"
        for node in cluster.nodes:
            node.kill(redis=True)
        for node in cluster.nodes:
            node.redis.restart()
            with node.redis.connect() as client:
                held(refused(client.cmd("SET", "k", "v"), "NOREPLICAS", "READONLY"), f"I1: {node.id} takes writes")
        for node in cluster.nodes:
            node.start()
        cluster.write(cluster.wait_whole(), "k", "again")
        for node in cluster.members():
            wait_until(lambda: direct(node, "GET k") == b"again", what=f"the stream at {node.id}")
        assert "~saved:*" in user_everywhere(cluster.members(), "saved")
        assert setting_everywhere(cluster.members(), "maxmemory-policy") == "volatile-ttl"


@only_azimuth
def without_an_acl_file_config_rewrite_saves_the_users(stage: Stage) -> None:
    with cluster_with_files(stage, users=None) as cluster:
        node, login = replicas_of(cluster, cluster.wait_whole())[0], ["sesame"]
        change(node, "ACL SETUSER saved on >saved ~saved:* +get")
        change(node, "CONFIG SET appendonly yes")
        wait_reported(node, "differences", "appendonly", "CONFIG REWRITE")
        change(node, "CONFIG SET requirepass sesame")
        change(node, "CONFIG REWRITE", login)
        wait_alike(cluster)
        for each in cluster.nodes:
            each.kill(redis=True)
        for each in cluster.nodes:
            each.redis.restart()
            assert direct(each, "CONFIG GET appendonly", login)[1] == b"yes"
        assert "~saved:*" in user_everywhere(cluster.members(), "saved", login)


@only_azimuth
def a_witness_hands_a_change_on_and_a_new_member_gets_it(stage: Stage) -> None:
    founder = ("--user", "founder", "on", ">founder", "~*", "+@all")
    with Cluster(stage, members=2, witnesses=1, redis=founder) as cluster:
        first = cluster.wait_whole()
        second, witness = replicas_of(cluster, first)[0], cluster.by_id("w1")
        wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
        cluster.write(first, "salary", SALARY)
        cluster.wait_same_data()
        second.kill()
        for command in ("ACL SETUSER witnessed on", "ACL SETUSER founder resetkeys", "CONFIG SET maxmemory 1gb"):
            change(witness, command)
        first.kill(redis=True)
        # Restart the witness (a voter without a Redis). No running process then has the changes, so they must come from
        # the witness's disk.
        witness.kill()
        witness.start()
        second.start()
        never_reads_the_salary(second, ["founder", "founder"], until=cluster.agreed)
        assert cluster.wait_primary() is second

        joiner = cluster.add("c1").start()
        never_reads_the_salary(joiner, ["founder", "founder"], until=lambda: reads_locally(joiner))
        assert user_everywhere([second, joiner], "witnessed")
        assert "~*" not in user_everywhere([second, joiner], "founder")
        assert setting_everywhere([second, joiner], "maxmemory") == str(1 << 30)


@only_azimuth
def nothing_is_changed_without_a_majority(stage: Stage) -> None:
    """Without a majority, a change gets an error reply that says whether the change may have taken effect. Azimuth
    sends that error only after `hold_timeout_ms`, so the test shortens this timeout."""
    with Cluster(stage, errors=True, text="hold_timeout_ms = 1000") as cluster:
        primary = cluster.wait_whole()
        replicas = replicas_of(cluster, primary)
        with primary.client() as client:
            assert client.cmd("PING") == "PONG"
            for node in replicas:
                node.kill()
            # This command arrives while the primary's lease is still valid.
            reply = client.cmd("ACL", "SETUSER", "early", "on")
            held(refused(reply, "UNCERTAIN", "CLUSTERDOWN"), f"I12: answered {reply} by one of three")
            wait_until(lambda: primary.status()["primary"] is None, what="no primary")
            for command in ("ACL SETUSER late on", "CONFIG SET maxmemory 1gb"):
                assert refused(client.cmd(*command.split()), "CLUSTERDOWN"), command
        for node in replicas:
            node.start()
        cluster.wait_whole()
        assert not user_everywhere(cluster.members(), "late")
        assert setting_everywhere(cluster.members(), "maxmemory") == "0"
        change(primary, "ACL SETUSER early on")
        assert user_everywhere(cluster.members(), "early")


if __name__ == "__main__":
    harness.run(__doc__)
