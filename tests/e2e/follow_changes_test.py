"""Tests an operator's changes to users, replicas, Sentinels and the primary in the mode "follow".

In that mode, Sentinel or a managed service does the failover instead of azimuth.
"""
# load: 5 s, 25 % of a core
import os

import harness
from budget import DEFAULT_SHARE
from followed import Follower, MockSentinel, Sentinel, ServiceEndpoint, ask, group, info, replicate
from harness import Stage, only_azimuth, staged, wait_until
from resp import encode


@only_azimuth
def a_replaced_primary_that_returns_is_named_and_not_followed(stage: Stage) -> None:
    servers = old, new, other = group(stage)
    node = Follower(stage, servers)
    node.wait_primary(old)
    old.kill()
    assert ask(new, "REPLICAOF", "NO", "ONE") == "OK"
    node.wait_primary(new)
    old.restart()
    replicate(old, other)

    def doubts() -> list[str]:
        return [each["text"] for each in node.status().get("findings", []) if each["name"] == "two_primaries"]
    assert wait_until(doubts) == [
        f"the primary may be {old.endpoint} or {new.endpoint}, and azimuth follows {new.endpoint}"]
    assert node.session().cmd("SET", "k", "v") == "OK" and ask(new, "GET", "k") == b"v"
    replicate(new, old, other)
    wait_until(lambda: not doubts(), what="the end of the doubt")


@only_azimuth
@harness.needs((6, 2))
def a_sentinel_behind_nat_is_known_by_its_id(stage: Stage) -> None:
    server = stage.redis()
    sentinels = [stage._keep(Sentinel()) for _ in range(2)]
    gateways = [ServiceEndpoint(stage, each.watch(server, sentinels, 60000).start()) for each in sentinels]
    node = Follower(stage, sentinels=gateways)
    node.wait_primary(server)
    asked = [each["address"] for each in node.status()["follow"]["sentinels"]]
    staged(not node.events("follow_trouble"), "a gateway was too slow, so its Sentinel was asked directly")
    assert asked == [each.endpoint for each in gateways]


@only_azimuth
def a_change_reaches_a_replica_that_sentinel_has_forgotten(stage: Stage) -> None:
    primary, replica = group(stage, 2, "--user", "leaver", "on")
    sentinel = MockSentinel(stage, primary, replica, stage.redis(start=False))
    node = Follower(stage, sentinels=[sentinel])
    wait_until(lambda: [each["ready"] for each in node.status()["members"]] == [True, True, False])
    sentinel.replicas = ()
    client = node.session()
    wait_until(lambda: client.cmd("ACL", "DELUSER", "nobody") == 0, what="the dead replica is forgotten")
    assert client.cmd("ACL", "DELUSER", "leaver") == 1 and ask(replica, "ACL", "USERS") == [b"default"]


@only_azimuth
@harness.needs((7, 0))
def a_replica_that_is_gone_delays_no_change_and_is_reported_when_it_returns(stage: Stage) -> None:
    primary, living, gone = group(stage, 3, *"--user leaver on >secret ~* +@all".split())
    gone.kill()
    # The list exceeds a megabyte, as a real one of 1,500 dead addresses does.
    sentinel = MockSentinel(stage, primary, *[gone] * 10_000, living)
    sentinel.down_ms[gone.port] = 86_400_000
    node = Follower(stage, sentinels=[sentinel])
    wait_until(lambda: [each["ready"] for each in node.status().get("members", [])] == [True, True], 60, "two members")
    sentinel.replicas = gone, living
    assert node.session().cmd("ACL", "DELUSER", "leaver") == 1 and ask(living, "ACL", "USERS") == [b"default"]

    def problems(at: Follower) -> list[str]:
        return [each["subject"] for each in at.status().get("findings", [])
                if (each["name"], each["level"]) == ("replica_users", "problem")]
    gone.restart()
    replicate(primary, gone)
    sentinel.down_ms.clear()
    # The second node stands for one that has restarted since the deletion.
    nodes = node, Follower(stage, sentinels=[sentinel])
    wait_until(lambda: all(problems(each) == [gone.endpoint] for each in nodes), 60, "the problem")
    assert "\nazimuth_replicas_with_other_users 1\n" in node.get("/metrics")[1]
    assert node.session().cmd("ACL", "DELUSER", "leaver") == 0
    wait_until(lambda: not any(map(problems, nodes)), 60, "the end of the problem")


@only_azimuth
def a_change_names_a_replica_that_azimuth_does_not_know(stage: Stage) -> None:
    primary, replica = group(stage, 2, *"--user admin on >secret +@all -info".split())
    node = Follower(stage, [primary])
    client, resp3 = node.session(), node.session()
    resp3.cmd("HELLO", 3)
    for each in (client, resp3, node.session("admin", "secret")):
        reply = each.cmd("ACL", "SETUSER", "app")
        assert reply.startswith("UNCERTAIN azimuth: ") and replica.endpoint in reply, reply
    assert client.pipeline(["MULTI"], ["ACL", "DELUSER", "app"], ["EXEC"])[2].startswith("EXECABORT")
    assert client.cmd("CONFIG", "SET", "hz", 11) == "OK"
    assert client.pipeline(["MULTI"], ["CONFIG", "SET", "hz", 12], ["EXEC"])[2] == ["OK"]
    wait_until(lambda: replica.endpoint in str(node.events("change_missed")), what="the warning")


@only_azimuth
def a_change_that_would_lock_azimuth_out_is_refused(stage: Stage) -> None:
    server = stage.redis("--requirepass", "old", *"--user guest on >guest +@all -@admin".split())
    node = Follower(stage, [server], redis='password = "old"')
    admin, guest = node.session("old"), node.session("guest", "guest")
    for command in ("CONFIG SET requirepass new", "ACL SETUSER default off", "ACL SETUSER default -info"):
        assert admin.cmd(*command.split()).startswith("ERR azimuth: this would lock out default"), command
        assert admin.pipeline(["MULTI"], command.split(), ["EXEC"])[2].startswith("EXECABORT")
        assert guest.cmd(*command.split()).startswith("NOPERM")
    assert admin.cmd("ACL", "SETUSER", "default", ">new", "-replicaof") == "OK"
    renewed = Follower(stage, [server], redis='password = "new"').session("new")
    assert renewed.cmd("CONFIG", "SET", "requirepass", "new") == "OK"


@only_azimuth
def a_password_may_change_before_the_password_file_does(stage: Stage) -> None:
    server, file = stage.redis("--requirepass", "old"), os.path.join(harness.directory(), "password")

    def store(password: str) -> None:
        with open(os.open(file + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w") as out:
            out.write(password)
        os.rename(file + ".new", file)
    store("old")
    node = Follower(stage, [server], redis=f'password_file = "{file}"')
    admin = node.session("old")
    assert admin.cmd("ACL", "SETUSER", "default", "resetpass").startswith("ERR azimuth: this would lock out default")
    assert admin.cmd("CONFIG", "SET", "requirepass", "new") == "OK"
    store("new")
    wait_until(lambda: node.events("password_read"), what="azimuth takes the new password")
    assert node.session("new").cmd("SET", "k", "v") == "OK"
    assert node.client().cmd("AUTH", "old").startswith("WRONGPASS")


@only_azimuth
def a_connected_client_can_repair_azimuths_own_user(stage: Stage) -> None:
    server = stage.redis(*"--user azimuth on >secret +@all".split())
    admin = Follower(stage, [server], redis='username = "azimuth"\npassword = "secret"').session()
    assert admin.cmd("CONFIG", "GET", "hz")[0] == b"hz"
    assert ask(server, "ACL", "SETUSER", "azimuth", "off", "resetpass") == "OK"
    assert admin.cmd("ACL", "SETUSER", "azimuth", "on", ">secret") == "OK"


@only_azimuth
def a_replica_that_acknowledges_nothing_delays_no_quorum(stage: Stage) -> None:
    servers = primary, _ = group(stage, 2)
    with primary.connect() as loader:
        loader.send("PSYNC", "?", "-1")
        wait_until(lambda: str(info(primary)).count("state=online") == 2, what="the snapshot is sent")
        client = Follower(stage, servers).session()
        assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["AZIMUTH", "CONSISTENCY", "strong"],
                               ["SET", "k", "v"], ["GET", "k"]) == ["OK", "OK", "OK", b"v"]


@only_azimuth
def a_write_that_a_demoted_primary_refuses_counts_as_lost(stage: Stage) -> None:
    """Covers the moment in which the primary has become a replica, but azimuth has not noticed yet.

    The mock service endpoint removes the role from INFO, so that azimuth never notices during this test.
    """
    server, nobody = stage.redis(), stage.redis(start=False)
    assert ask(server, "REPLICAOF", nobody.host, nobody.port) == "OK"
    endpoint = ServiceEndpoint(stage, server, (b"role", b"master_", b"second_repl"))
    node = Follower(stage, [endpoint], hold_ms=120_000)
    large, script = ["SET", "k", "v" * DEFAULT_SHARE], ["EVAL", "return redis.call('INCR', 'n')", "0"]
    watched = [["WATCH", "k"], ["MULTI"], ["INCR", "n"], ["EXEC"]]
    for commands, word in (([large], "CLUSTERDOWN"), ([script], "UNCERTAIN"), (watched, "CLUSTERDOWN")):
        plain, told = node.session(), node.session(errors=True)
        plain.send_raw(b"".join(map(encode, commands)))
        assert b"-" not in plain.read_to_end()
        replies = str(told.pipeline(*commands))
        assert f"{word} azimuth: " in replies and "READONLY" not in replies, replies
        assert told.cmd("GET", "k") is None
    assert node.session().cmd("EVAL", "return {err = 'READONLY account'}", 0).startswith("READONLY account")


@only_azimuth
def i4_a_primary_that_copies_another_between_polls_is_not_read(stage: Stage) -> None:
    a, b = group(stage, 2)
    node = Follower(stage, [a, b], follow="poll_interval_ms = 1000", hold_ms=120_000)
    client, nobody = node.session(errors=True), stage.redis(start=False)
    assert ask(b, "REPLICAOF", nobody.host, nobody.port) == "OK"
    assert client.cmd("SET", "k", "lost") == "OK" and client.cmd("GET", "k") == b"lost"
    assert ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    replicate(b, a)
    reply = client.cmd("GET", "k")
    assert str(reply).startswith("TRYAGAIN"), reply


if __name__ == "__main__":
    harness.run(__doc__)
