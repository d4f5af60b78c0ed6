"""Tests that a change of users, settings or scripts at any node reaches the whole cluster (invariant I12).

It also covers the changes that azimuth must refuse.
"""
# load: 36 s, 25 % of a core
# checks: release
# checks: dev
# checks: tsan --only any_node two_operators
# full: release --users 10000 --only many_users
import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import time
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from cluster_config import (RIGHTS_TO_LEAD, SALARY, Reused, ask, ask_served, assert_secret, change, command_line,
                            direct, local_reader, logged_in, reads_locally, refused, reported, restart_redis, served,
                            setting_at, setting_everywhere, sha256, switch_over, user_everywhere, users_at, users_in,
                            wait_alike, wait_reported, wait_serving)
from harness import Stage, free_port, held, only_azimuth, server_folder, server_has, wait_until
from reading import replicas_of
from resp import Closed, RespError
from rest import Rest


def with_sidecar_and_rest(stage: Stage) -> Cluster:
    cluster = Cluster(stage, sidecars=1, workers=2, start=False)
    for node in cluster.nodes:
        node.rest_port = free_port()
        node.more_text = f'[[listen]]\naddress = "http://127.0.0.1:{node.rest_port}"'
        node.start()
    return cluster


reused = Reused(with_sidecar_and_rest)


@only_azimuth
def a_change_at_any_node_is_at_every_redis_when_it_is_answered(stage: Stage) -> None:
    with reused(stage) as (cluster, _, _):
        members = cluster.members()
        for number, node in enumerate(cluster.nodes, 1):
            assert change(node, f"ACL SETUSER at-{node.id} on >password-{node.id} ~{node.id}:* +get") == "OK"
            assert f"~{node.id}:*" in user_everywhere(members, f"at-{node.id}")
            assert change(node, f"config set MAXMEMORY {number}gb") == "OK"
            assert setting_everywhere(members, "maxmemory") == str(number << 30)
        assert_secret(cluster, *(f"password-{node.id}" for node in cluster.nodes))
        for node in cluster.nodes:
            assert change(node, f"ACL DELUSER nobody at-{node.id}") == 1
            assert not user_everywhere(members, f"at-{node.id}")
        for value in ("KEA", ""):
            change(cluster.by_id("s1"), ["CONFIG", "SET", "notify-keyspace-events", value])
            assert sorted(setting_everywhere(members, "notify-keyspace-events")) == sorted(value)
        if server_has((7, 0)):
            change(cluster.by_id("s1"), "CONFIG SET maxmemory 0 maxmemory-policy allkeys-lru")
            assert setting_everywhere(members, "maxmemory") == "0"
            assert setting_everywhere(members, "maxmemory-policy") == "allkeys-lru"


@only_azimuth
def a_change_over_rest(stage: Stage) -> None:
    with reused(stage) as (cluster, _, replicas):
        change(replicas[0], "ACL SETUSER operator on >operator ~* +@all")
        for node in (replicas[0], cluster.by_id("s1")):
            rest = Rest(node.rest_port, "operator:operator")
            assert rest.post("/", ["ACL", "SETUSER", "web", "on", f"~{node.id}"]) == (200, {"result": "OK"})
            assert f"~{node.id}" in user_everywhere(cluster.members(), "web")
            batch = [["CONFIG", "SET", "timeout", str(node.rest_port)], ["ACL", "DELUSER", "web"]]
            assert rest.post("/pipeline", batch) == (200, [{"result": "OK"}, {"result": 1}])
            assert setting_everywhere(cluster.members(), "timeout") == str(node.rest_port)
            assert not user_everywhere(cluster.members(), "web")
            assert rest.post("/multi-exec", [["ACL", "SETUSER", "web", "on"]])[0] == 400
            assert not user_everywhere(cluster.members(), "web")
            rest.close()


@only_azimuth
def a_password_that_is_taken_away_is_gone_over_rest(stage: Stage) -> None:
    def check(node: ClusterNode) -> None:
        change(primary, "ACL SETUSER bearer on >bearer ~* +@all")
        rest = Rest(node.rest_port, "bearer:bearer")
        assert rest.post("/", ["SET", "borne", "1"])[0] == 200
        change(primary, "ACL SETUSER bearer <bearer")
        held(rest.post("/", ["SET", "borne", "2"])[0] == 401, f"I12: {node.id} takes a removed password")
        rest.close()

    with reused(stage) as (cluster, primary, (down, _)):
        for each in cluster.nodes:
            check(each)
        down.redis.kill()
        # A node may serve reads only under a time-limited permission. The permission of `down` expires during the first
        # check, so the second check covers a node that has no such permission.
        check(down)
        check(down)
        down.redis.restart()
        wait_serving(cluster)


@only_azimuth
def a_right_that_is_taken_away_is_gone_for_local_reads(stage: Stage) -> None:
    with reused(stage) as (cluster, _, replicas):
        takings = ("SETUSER clerk resetkeys ~public:*", "SETUSER clerk -get", "SETUSER clerk -@read", "DELUSER clerk")
        for node, taking in zip(cluster.nodes, takings):
            change(node, "ACL SETUSER clerk reset on >clerk ~* +@all")
            readers = [local_reader(replica, ["clerk", "clerk"]) for replica in replicas]
            change(node, f"ACL {taking}")
            for reader in readers:
                try:
                    seen = [reader.cmd("GET", "salary") for _ in range(20)]
                    held(all(isinstance(each, RespError) for each in seen), f"I12: after {taking}: {seen}")
                except (Closed, ConnectionError):
                    assert taking.startswith("DELUSER")
                reader.close()


@only_azimuth
def every_member_gets_the_whole_user(stage: Stage) -> None:
    steps = [["on", ">first-password", ">second password", f"#{sha256('third')}", "~a:*", "~b:[0-9]?", "+@read"],
             ["-keys", "+set", "+client|id", "<first-password"], ["allkeys", "+@all", "-@dangerous", "+info"],
             ["resetkeys", '~quote"s', "~back\\slash", "~ünï", "~(round)"], ["nopass"], ["off"], ["reset"]]
    if server_has((6, 2)):
        steps += [["on", "resetchannels", "&news:*", "&alerts"], ["allchannels"]]
    if server_has((7, 0)):
        steps += [["%R~in:*", "%W~out:*", "+config|get", "(+get ~one:* &one)", "(+set", "%W~two:*)"],
                  ["(+@all -@dangerous allkeys allchannels)", "+select|0"], ["clearselectors"]]
    with reused(stage) as (cluster, _, replicas):
        with stage.redis() as redis, redis.connect() as plain:
            for rules in steps:
                assert change(replicas[0], ["ACL", "SETUSER", "whole", *rules]) == "OK"
                assert plain.cmd("ACL", "SETUSER", "whole", *rules) == "OK"
                assert user_everywhere(cluster.members(), "whole") == users_in(plain.cmd("ACL", "LIST"))["whole"], rules
        assert_secret(cluster, "first-password", "second password")
        change(replicas[0], "ACL SETUSER whole reset +@read -keys -type +set +del +info +time +client|id")


@only_azimuth
def a_rule_with_a_blank_gives_no_member_more(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        rules = ["on", ">blank", "~*", "+get", "+select|0 +@all"]
        assert refused(ask(replicas[0], ["ACL", "SETUSER", "blank", *rules]), "ERR azimuth: ")
        assert not user_everywhere(cluster.members(), "blank")
        assert refused(ask(replicas[0], "ACL SETUSER azimuth-trial >reserved"), "ERR azimuth: ")
        if server_has((7, 2)):
            return  # Skip the rest, because Redis 7.2 and later crash when they list a user with a blank inside a rule.
        direct(primary, ["ACL", "SETUSER", "blank", *rules])
        change(primary, "ACL SETUSER blank on")
        for node in replicas:
            assert "off" in users_at(node)["blank"] and "+@all" not in users_at(node)["blank"]
            wait_reported(primary, "differences", f"{node.id} refuses the user blank")
            wait_until(lambda: reads_locally(node), what="local reads of other users")
        change(primary, "ACL DELUSER blank")
        wait_alike(cluster)


@only_azimuth
def what_redis_refuses_changes_nothing(stage: Stage) -> None:
    with reused(stage) as (cluster, _, replicas), stage.redis() as redis, redis.connect() as plain:
        before = users_at(replicas[0]), setting_everywhere(cluster.members(), "maxmemory")
        for command in ("ACL SETUSER bad on +nosuchcommand", "ACL SETUSER bad #short", "ACL SETUSER", "ACL DELUSER",
                        "CONFIG SET maxmemory plenty", "CONFIG SET nosuchsetting 1", "CONFIG SET maxmemory",
                        "CONFIG SET maxmemory 7gb maxmemory-policy none", "CONFIG REWRITE", "ACL SAVE", "ACL LOAD"):
            expected = plain.cmd(*command.split())
            assert isinstance(expected, RespError) and ask(replicas[0], command) == expected, (command, expected)
        for node in cluster.members():
            assert (users_at(node), setting_at(node, "maxmemory")) == before


@only_azimuth
def what_azimuth_manages_is_refused(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        managed = {"min-replicas-to-write": "7", "MIN-SLAVES-TO-WRITE": "7", "masterauth": "7", "masteruser": "7",
                   "replica-read-only": "no", "repl-backlog-size": "77777777"}
        for node in (primary, cluster.by_id("s1")):
            for name, value in managed.items():
                reply = ask(node, f"CONFIG SET {name} {value}")
                assert refused(reply, "ERR azimuth: ") and name.lower() in reply, reply
                assert setting_at(primary, name.lower()) != value
            assert refused(ask(node, "CONFIG SET hz 77 min-replicas-to-write 7"), "ERR azimuth: ")
            assert setting_everywhere(cluster.members(), "hz") != "77"
        # replica-priority is specific to one server, so azimuth sets it only at the primary.
        change(replicas[0], "CONFIG SET replica-priority 77")
        assert [setting_at(node, "replica-priority") for node in (primary, *replicas)] == ["77", "100", "100"]


@only_azimuth
def an_operators_replica_limit_replaces_azimuths(stage: Stage) -> None:
    name = "client-output-buffer-limit"
    with reused(stage) as (cluster, primary, _), primary.client() as client:
        for given, shown in (("replica 300000000 0 0", " 300000000 0 0 "), ("replica 256mb 64mb 60", " 0 7380 ")):
            assert client.cmd("CONFIG", "SET", name, given) == "OK"
            wait_until(lambda: all(shown in setting_at(node, name) for node in cluster.members()), what=shown)


@only_azimuth
def a_change_that_locks_azimuth_out_is_refused(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        before = user_everywhere(cluster.members(), "default")
        change(primary, "ACL SETUSER guest on >guest ~* +@all -@admin")
        for node in (primary, replicas[0], cluster.by_id("s1")):
            for rules in ("off", "reset", "-@all", "-@dangerous", "-info", "resetpass", f"#{sha256('unknown')}"):
                assert refused(ask(node, f"ACL SETUSER default {rules}"), "ERR azimuth: "), rules
            # A user who may not run these commands must get plain NOPERM. Azimuth's own refusal would reveal which user
            # and settings azimuth depends on.
            for command in ("ACL SETUSER default off", "ACL DELUSER default", "CONFIG SET masterauth x",
                            "ACL SETUSER guest +@all", "CONFIG SET maxmemory 1", "CONFIG REWRITE"):
                assert refused(ask(node, command, ["guest", "guest"]), "NOPERM"), (node.id, command)
        assert user_everywhere(cluster.members(), "default") == before


@only_azimuth
def a_change_inside_multi_is_refused(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        for node in (primary, replicas[0], cluster.by_id("s1")):
            for command in ("ACL SETUSER queued on", "CONFIG SET hz 66"):
                with node.client() as client:
                    replies = client.pipeline(["MULTI"], ["SET", "queued", "1"], command.split(), ["EXEC"])
                    assert refused(replies[2], "ERR azimuth: ") and "transaction" in replies[2], replies
                    assert refused(replies[3], "EXECABORT") and client.cmd("GET", "queued") is None, replies
        assert not user_everywhere(cluster.members(), "queued")
        assert setting_everywhere(cluster.members(), "hz") != "66"


@only_azimuth
def i12_a_revoked_select_is_refused_at_once_at_every_node(stage: Stage) -> None:
    def check(node: ClusterNode) -> None:
        change(primary, "ACL SETUSER selects on >pw ~* +@all")
        with node.client() as client:
            assert client.cmd("AUTH", "selects", "pw") == client.cmd("SELECT", 1) == "OK"
            # TIME is sent only to make the node open a connection to the primary for this user.
            assert client.cmd("TIME") and client.cmd("SELECT", 0) == "OK"
            change(primary, "ACL SETUSER selects -select")
            held(refused(client.cmd("SELECT", 1), "NOPERM"), f"{node.id} allows SELECT")

    with reused(stage) as (cluster, primary, (down, _)):
        for each in cluster.nodes:
            check(each)
        down.redis.kill()
        # A node may serve reads only under a time-limited permission. The permission of `down` expires during the first
        # check, so the second check covers a node that has no such permission.
        check(down)
        check(down)
        down.redis.restart()
        wait_serving(cluster)
        change(primary, "ACL DELUSER selects")


@only_azimuth
def a_pipeline_keeps_its_order_around_a_change(stage: Stage) -> None:
    with reused(stage) as (cluster, _, replicas):
        for node in (replicas[0], cluster.by_id("s1")):
            commands = ["ECHO before", "ACL SETUSER piped reset on >piped ~* +@all", "AUTH piped piped", "GET salary",
                        "ACL SETUSER piped resetkeys", "GET salary", "ECHO after"]
            with node.client() as client:
                *first, denied, last = client.pipeline(*(each.split() for each in commands))
            assert first == [b"before", "OK", "OK", SALARY, "OK"] and last == b"after", (first, last)
            assert refused(denied, "NOPERM"), denied


@only_azimuth
def two_operators_change_one_user_at_two_nodes(stage: Stage) -> None:
    with reused(stage) as (cluster, _, replicas):
        with replicas[0].client() as one, cluster.by_id("s1").client() as other:
            for number in range(10):
                one.send("ACL", "SETUSER", "both", "on", f"~one{number}", "+get")
                other.send("ACL", "SETUSER", "both", "off", f"~other{number}", "-get")
                assert [one.reply(), other.reply()] == ["OK", "OK"]
                assert {f"~one{number}", f"~other{number}"} <= set(user_everywhere(cluster.members(), "both"))
                one.send("ACL", "SETUSER", "either", "on", f"~{number}")
                other.send("ACL", "DELUSER", "either")
                assert one.reply() == "OK" and other.reply() in (0, 1)
                user_everywhere(cluster.members(), "either")


@only_azimuth
def a_client_that_leaves_at_once_changes_all_members_or_none(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, _):
        for node in cluster.nodes:
            for number in range(5):
                with node.client() as client:
                    if number % 2:
                        client.cmd("PING")
                    client.send("ACL", "SETUSER", f"hasty-{node.id}-{number}", "on")
            change(node, "ACL SETUSER patient on")
        wait_until(lambda: all(users_at(node) == users_at(primary) for node in cluster.members()), what="alike")


@only_azimuth
def differences_are_told_and_align_ends_them(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, (one, other)):
        change(primary, "ACL SETUSER billing on >billing-password ~billing:* +@all")
        wait_alike(cluster)
        direct(one, "CONFIG SET maxmemory 9gb")
        direct(other, "ACL SETUSER billing -get")
        direct(other, "ACL SETUSER stray on")
        direct(primary, "ACL SETUSER by-hand on >by-hand-password")
        for node in cluster.members():
            wait_reported(node, "differences", one.id, "maxmemory", other.id, "billing", "stray", "by-hand")
        wait_until(lambda: reported(primary, "differences").count("by-hand") == 2, 30, "both are compared")
        lines = [line for line in command_line(one, "status").stdout.splitlines() if line.startswith("differs")]
        assert any(one.id in line and "maxmemory" in line for line in lines), lines
        assert_secret(cluster, "billing-password", "by-hand-password")
        assert setting_at(one, "maxmemory") == str(9 << 30) and "-get" in users_at(other)["billing"]

        aligned = command_line(cluster.by_id("s1"), "align")
        *changes, last = aligned.stdout.splitlines()
        assert (aligned.returncode, last) == (0, "all members have the primary's users and settings"), aligned
        assert set(changes) == {f'{one.id}: changed maxmemory to "{setting_at(primary, "maxmemory")}"',
                                f"{other.id}: changed the user billing", f"{other.id}: deleted the user stray",
                                *(f"{node.id}: changed the user by-hand" for node in (one, other))}, changes
        assert setting_everywhere(cluster.members(), "maxmemory") != str(9 << 30)
        assert "-get" not in user_everywhere(cluster.members(), "billing")
        assert user_everywhere(cluster.members(), "by-hand") and not user_everywhere(cluster.members(), "stray")
        wait_alike(cluster)

        direct(one, "CONFIG SET maxmemory 9gb")
        wait_reported(one, "differences", "maxmemory")
        printed = switch_over(cluster, one)
        assert "maxmemory" in printed.splitlines()[0], printed
        assert one.get("/align", "POST")[0] == 202
        wait_until(lambda: {setting_at(node, "maxmemory") for node in cluster.members()} == {str(9 << 30)}, what="9gb")
        wait_alike(cluster)


@only_azimuth
def align_names_a_member_that_the_new_primary_has_not_compared(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        successor, away = replicas_of(cluster, primary)
        away.end()
        direct(away, "ACL SETUSER stray on")
        cluster.switch_over(primary, successor.id)
        said = command_line(successor, "align").stdout
        assert f"{away.id}: not compared yet" in said and "all members have" not in said, said
        away.start()
        wait_reported(successor, "differences", "stray")
        assert f"{away.id}: deleted the user stray" in command_line(successor, "align").stdout
        wait_until(lambda: "stray" not in users_at(away), what="the user is deleted")


ASK_DOCTOR = "run `azimuth doctor` at the one without an AOF"


def remedies(node: ClusterNode) -> set[str]:
    """Returns the set of remedies that `azimuth doctor` advises for differences between the members."""
    findings = json.loads(command_line(node, "doctor", "--json", "--config", node.file).stdout)
    return {each["advice"] for each in findings if each["name"] == "members_differ"}


@only_azimuth
def align_strengthens_persistence_and_never_weakens_it(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        strong, away = replicas_of(cluster, primary)
        away.end()
        own = {"appendonly": "yes", "appendfsync": "always", "save": "3600 1", "replica-priority": "0"}
        for name, value in own.items():
            for node in (strong, away):
                direct(node, ["CONFIG", "SET", name, value])
        direct(strong, "CONFIG SET timeout 999")
        wait_reported(primary, "differences", "appendonly", "appendfsync", "save", "timeout")
        said = command_line(primary, "align").stdout
        assert f'{strong.id}: kept its own appendonly; the primary has "no"' in said, said
        assert "all members have" not in said, said
        assert f'{strong.id}: changed timeout to "0"' in said and setting_at(strong, "timeout") == "0", said
        direct(strong, "CONFIG SET timeout 999")
        wait_reported(primary, "differences", "timeout")
        away.start()
        # Changes reach a member in order. Once `away` has the new timeout, it also has all the earlier changes from
        # `azimuth align`.
        change(primary, "CONFIG SET timeout 998")
        wait_until(lambda: setting_at(away, "timeout") == "998", what="the record")
        for node in (strong, away):
            assert {name: setting_at(node, name) for name in own} == own
        wait_until(lambda: remedies(primary) == {"run CONFIG SET at any node", ASK_DOCTOR}, 30, "no advice to align")

        change(primary, ["CONFIG", "SET", "save", ""])
        change(primary, "CONFIG SET appendfsync everysec")
        for node in (strong, away):
            direct(node, "CONFIG SET appendonly no")
        wait_alike(cluster)
        direct(primary, "CONFIG SET appendonly yes")
        wait_reported(primary, "differences", f"{strong.id} differs from the primary in appendonly")
        assert f'{strong.id}: changed appendonly to "yes"' in command_line(strong, "align").stdout
        wait_until(lambda: setting_at(strong, "appendonly") == "yes", what="an append-only file")
        wait_reported(primary, "differences", f"{strong.id} has no configuration file", "--appendonly yes")
        wait_until(lambda: not remedies(primary), 30, "no advice to align")


@only_azimuth
def scripts_are_known_at_every_node_after_a_failover(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        sidecar = cluster.by_id("s1")
        flushed = change(sidecar, ["SCRIPT", "LOAD", "return 'flushed'"]).decode()
        change(sidecar, "SCRIPT FLUSH")
        scripts = {node.id: f"return '{node.id}'\n--" + "-" * 50_000 for node in cluster.nodes}
        hashes = {name: hashlib.sha1(text.encode()).hexdigest() for name, text in scripts.items()}
        for node in cluster.nodes:
            assert change(node, ["SCRIPT", "LOAD", scripts[node.id]]) == hashes[node.id].encode()
        # This script is too large for azimuth to copy to the other members, but it must still run.
        large = change(sidecar, ["SCRIPT", "LOAD", "return 1 --" + "-" * 100_000]).decode()
        assert ask(sidecar, f"EVALSHA {large} 0") == 1

        restart_redis(cluster, replicas[0])
        primary.kill(redis=True)
        cluster.wait_primary(but=primary)
        primary.redis.restart()
        primary.start()
        wait_serving(cluster)
        for node in cluster.nodes:
            assert [ask(node, f"EVALSHA {each} 0").decode() for each in hashes.values()] == list(hashes)
            assert refused(ask(node, f"EVALSHA {flushed} 0"), "NOSCRIPT")
        for node in cluster.members():
            assert direct(node, ["SCRIPT", "EXISTS", flushed, *hashes.values()]) == [0, 1, 1, 1, 1], node.id
        change(sidecar, "SCRIPT FLUSH")
        for node in cluster.members():
            assert direct(node, ["SCRIPT", "EXISTS", *hashes.values()]) == [0] * 4, node.id


@only_azimuth
def a_full_store_drops_the_scripts_that_were_least_recently_used(stage: Stage) -> None:
    """When azimuth's store of Lua scripts is full, it must keep the oldest script, `in_use`, which clients still run.

    Clients run `in_use` only by EVALSHA at the node s1, which never saw the script's text.

    The other scripts, which fill the store, run twice or never.
    """
    with reused(stage) as (cluster, primary, replicas), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(cluster.by_id("s1").client()) for _ in range(10)]
        in_use, idle = (change(primary, ["SCRIPT", "LOAD", f"return '{name}'"]) for name in ("in use", "idle"))
        for tens in range(0, 80, 10):
            for number, client in enumerate(clients, tens):
                assert client.cmd("EVALSHA", in_use, 0) == b"in use"
                client.send("SCRIPT", "LOAD", f"return {number} --" + "-" * 60_000)
            for number, client in enumerate(clients, tens):
                assert client.pipeline(*[["EVALSHA", client.reply(), 0]] * 2) == [number] * 2
        newest = change(primary, ["SCRIPT", "LOAD", "return 'newest' --" + "-" * 60_000])
        restart_redis(cluster, replicas[0])
        wait_until(lambda: direct(replicas[0], ["SCRIPT", "EXISTS", newest]) == [1], what="the newest script")
        assert direct(replicas[0], ["SCRIPT", "EXISTS", in_use, idle]) == [1, 0]
        assert any(node.events("scripts_dropped") for node in cluster.nodes)
        change(primary, "SCRIPT FLUSH")


@only_azimuth
def many_users(stage: Stage) -> None:
    with reused(stage) as (cluster, primary, replicas):
        names = [f"tenant{number}" for number in range(stage.options.users)]
        began = time.monotonic()
        with replicas[0].client(timeout=120) as client:
            for first in range(0, len(names), 100):
                batch = [["ACL", "SETUSER", name, "on", f">{name}", f"~{name}:*", "+@read"]
                         for name in names[first:first + 100]]
                replies = set(served(replicas[0], client, *batch))
                assert replies == {"OK"}, replies
        print(f"       {len(names)} users in {time.monotonic() - began:.1f} s", flush=True)

        def sample(node: ClusterNode) -> tuple[list[bytes], list[Any]]:
            """Returns all user names and the rules of every 97th user.

            ACL LIST is avoided, because it blocks Redis 7.0 for seconds with this many users.
            """
            return direct(node, "ACL USERS"), [direct(node, f"ACL GETUSER {name}")[2:8] for name in names[::97]]

        expected = sample(primary)
        assert {name.encode() for name in names} <= set(expected[0])
        assert all(sample(node) == expected for node in replicas)
        restart_redis(cluster, replicas[1])
        wait_until(lambda: replicas[1].get("/readyz/synced")[0] == 200, 40, "synced")
        assert sample(replicas[1]) == expected
        wait_serving(cluster)
        for first in range(0, len(names), 1000):
            change(replicas[1], ["ACL", "DELUSER", *names[first:first + 1000]])
        assert not any(set(names) & set(users_at(node)) for node in cluster.members())


@only_azimuth
def a_login_without_acl_changes_the_primarys_users_alone_and_says_so(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        for node in cluster.nodes:
            direct(node, f"ACL SETUSER azimuth on >secret {RIGHTS_TO_LEAD}")
            node.redis_text = 'username = "azimuth"\npassword = "secret"'
            node.start()
        primary = cluster.wait_whole()
        replicas = replicas_of(cluster, primary)
        wait_reported(replicas[0], "limits", "+acl")
        assert "+acl" in command_line(primary, "status").stdout
        assert change(replicas[0], "ACL SETUSER alone on >alone") == "OK"
        assert ["alone" in users_at(node) for node in (primary, *replicas)] == [True, False, False]
        assert ask(replicas[0], f"EVALSHA {change(primary, ['SCRIPT', 'LOAD', 'return 1']).decode()} 0") == 1
        wait_until(lambda: reads_locally(replicas[0]), what="local reads")


@only_azimuth
def a_member_whose_redis_is_too_old_for_a_rule(stage: Stage) -> None:
    if server_has((7, 4)) or not server_has((6, 2)):
        raise harness.Skipped("the older server must know channels, but not HEXPIRE")
    with Cluster(stage, start=False) as cluster:
        old, new = cluster.by_id("a1"), cluster.by_id("b1")
        for node in cluster.nodes:
            if node is not old:
                node.redis.kill()
                node.redis.program = os.path.join(server_folder("redis-8.0"), "redis-server")
                node.redis.restart()
            node.start()
        # The member with the oldest Redis is elected, because newer servers can load its snapshot in a full resync.
        assert cluster.wait_whole() is old
        cluster.write(old, "salary", SALARY)
        switch_over(cluster, new)
        login = ["modern", "modern-password"]
        change(old, "ACL SETUSER modern on >modern-password ~* +@all")
        assert "on" in users_at(old)["modern"]
        assert change(old, "ACL SETUSER modern resetkeys ~public:* -hexpire") == "OK"
        assert "off" in users_at(old)["modern"] and "-hexpire" in users_at(cluster.by_id("c1"))["modern"]
        with logged_in(old.client(), login) as client:
            assert client.cmd("GET", "public:k") is None and refused(client.cmd("GET", "salary"), "NOPERM")
        wait_reported(new, "differences", old.id, "modern")
        assert not any("align" in each for each in remedies(new))
        assert_secret(cluster, login[1])

        change(old, "ACL SETUSER modern +@all")
        assert {"on", "~public:*"} <= set(users_at(old)["modern"])
        wait_alike(cluster)

        # The old Redis refuses this rule, so azimuth disables the user there. When that member becomes the primary, it
        # must not copy its disabled version of the user to the others.
        change(old, "ACL SETUSER modern -hexpire")
        for node in (cluster.by_id("c1"), new):
            node.redis.kill()
            pathlib.Path(node.redis.dir, "dump.rdb").unlink(missing_ok=True)
        for node in replicas_of(cluster, old):
            node.redis.program = old.redis.program
            node.redis.restart()
        wait_until(lambda: cluster.wait_whole() is old, 40, "the only member with data leads")
        assert "still differ" in command_line(old, "align").stdout
        with old.client(timeout=40) as client, contextlib.suppress(Closed, ConnectionError):
            client.pipeline(*(["ACL", "SETUSER", name, "on"] for name in ("first", "modern", "last")))
        wait_until(lambda: "off" in users_at(old)["modern"], what="closed again")
        assert refused(ask_served(new, "ACL SETUSER modern >another"), "ERR azimuth: the primary's Redis refuses")
        change(new, "ACL SETUSER modern reset on >another +get")
        assert "on" in user_everywhere(cluster.members(), "modern")


@only_azimuth
def an_upgraded_redis_gets_the_rules_as_they_were_given(stage: Stage) -> None:
    if server_has((7, 2)):
        raise harness.Skipped("this server describes rules as they were given")
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        one, upgraded = replicas_of(cluster, primary)
        steps = ("on >app ~* +@read", "+@write +@connection", "-@dangerous", "-get", "+get")
        with one.client() as client:
            served(one, client, *(f"ACL SETUSER piped {each}".split() for each in steps))
        for each in steps:
            change(one, f"ACL SETUSER single {each}")
        upgraded.redis.program = os.path.join(server_folder("redis-8.0"), "redis-server")
        upgraded.redis.kill()
        upgraded.redis.restart()
        for name in ("piped", "single"):
            user = wait_until(lambda: direct(upgraded, f"ACL GETUSER {name}"), 40, name)
            assert user[user.index(b"commands") + 1] == b"-@all +@read +@write +@connection -@dangerous +get", user


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--users", type=int, default=500, help="how many many_users makes")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
