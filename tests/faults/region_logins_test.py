"""Tests that a replica in the client's own region answers logins and the setup commands of client libraries, even while
the region is cut off from the primary (I9 and I12 in session/invariants.md)."""
# load: 20 s, 30 % of a core
import contextlib
import re

import regions
from harness import Stage, held, only_azimuth, wait_until
from holding import refused
from load import ask_anew, reply_or_disconnect
from netns import PlacedCluster, PlacedNode
from regions import Regions
from resp import RespError

OPENING = ["HELLO 2 AUTH app one", "CLIENT SETNAME app", "CLIENT ID", "SELECT 1", "ECHO x", "PING", "INFO server",
           "COMMAND COUNT"]


def calls(member: PlacedNode, command: str) -> int:
    with member.redis.connect(timeout=20) as client:
        found = re.search(rf"cmdstat_{command}:calls=(\d+)", client.cmd("INFO", "commandstats").decode())
    return int(found[1]) if found else 0


def is_answered_by(member: PlacedNode, node: PlacedNode, *command: str) -> bool:
    """Returns whether `member`'s Redis runs the command that a client of `node` sends."""
    name = r"\|".join(command[:2] if command[0] == "CLIENT" else command[:1]).lower()
    before = calls(member, name)
    with node.client() as client:
        for _ in range(20):
            assert not isinstance(client.cmd(*command), RespError)
    return calls(member, name) >= before + 20


@only_azimuth
def a_region_that_is_cut_off_lets_libraries_connect(stage: Stage) -> None:
    with Regions(stage, voters=["eu1", "eu2", "eu3"], readers=["ap1"], sidecars=["ap1s"]) as cluster:
        far = [cluster["ap1"], cluster["ap1s"]]
        cluster.set_user("app", "on >old ~* +@all")
        for node in far:
            for words in (["AUTH", "app", "old"], ["ECHO", "x"]):
                wait_until(lambda: is_answered_by(cluster["ap1"], node, *words), 60, f"{words[0]} stays in ap")
        assert is_answered_by(cluster["eu1"], cluster["eu2"], "ECHO", "x")
        cluster.set_user("idle", "on >old ~* +@all")
        with far[0].client() as idle:
            assert idle.cmd("AUTH", "idle", "old") == "OK"
            with cluster["eu1"].redis.connect(timeout=20) as direct:
                wait_until(lambda: b"user=idle" in direct.cmd("CLIENT", "LIST"), 30, "a login reaches the primary")
            cluster.set_user("idle", "resetpass >one")
            assert idle.cmd("GET", "k") is None
        cluster.set_user("app", "resetpass >one")
        for node in far:
            with node.client() as client:
                assert isinstance(client.cmd("AUTH", "app", "old"), RespError)
        cluster.cut_off("ap")
        for node in far:
            wait_until(lambda: node.get("/readyz")[0] == 503, 60, f"{node.id} has no primary")
            wait_until(lambda: node.get("/readyz/reads")[0] == 200, 30, f"{node.id} reads")
            with node.client() as client:
                assert isinstance(client.cmd("AUTH", "app", "old"), RespError)
                assert client.cmd("AUTH", "app", "one") == "OK"
                assert client.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
                for command in OPENING:
                    assert not isinstance(client.cmd(*command.split()), RespError), command
                assert isinstance(client.cmd("SELECT", "40"), RespError)
        cluster.shape("ap")


@only_azimuth
def the_primary_answers_what_the_replica_refuses_or_leaves_unanswered(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1"]) as cluster:
        far = cluster["ap1"]
        cluster.set_user("app", "on >pw ~* +@read +echo +select")
        with far.client(timeout=20) as client, far.redis.connect() as direct:
            assert client.cmd("AUTH", "app", "pw") == "OK"

            def answered_nearby() -> bool:
                before = calls(far, "echo")
                assert client.cmd("ECHO", "x") == b"x"
                return calls(far, "echo") > before
            wait_until(answered_nearby, 60, "a connection to the replica")
            for name in ("x", "x" * 5000):
                assert str(client.cmd("CLIENT", "SETNAME", name)).startswith("NOPERM")
                assert client.cmd("ECHO", "next") == b"next"
            wait_until(answered_nearby, 60, "a connection to the replica")
            assert direct.cmd("CLIENT", "PAUSE", "1000") == "OK"
            assert client.cmd("SELECT", "0") == "OK"


@only_azimuth
def logins_at_a_distant_primary_travel_side_by_side(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], sidecars=["ap1s"]) as cluster, contextlib.ExitStack() as stack:
        cluster.set_user("app", "on >pw ~* +@all")
        cluster.shape("ap", 100)
        clients = [stack.enter_context(cluster["ap1s"].client(timeout=40)) for _ in range(24)]
        for index, client in enumerate(clients):
            client.send("AUTH", "app", "wrong" if index % 3 == 0 else "pw")
        assert [reply_or_disconnect(each) == "OK" for each in clients] == [False, True, True] * 8
        with cluster["eu1"].redis.connect(timeout=20) as direct:
            assert direct.cmd("CLIENT", "LIST").count(b"cmd=auth") > 8


@only_azimuth
def a_login_at_a_replica_that_is_cut_off_does_not_count_at_the_primary(stage: Stage) -> None:
    """A user is disabled while the replica is cut off, so the replica still accepts that user's login. The sidecar
    still has a connection to the primary that was authenticated as the user earlier. The sidecar must not let a new
    client write through that connection."""
    with PlacedCluster(stage, members=1, zones=[("eu-1", "eu")]) as cluster:
        primary = cluster.wait_primary()
        replica, node = cluster.add("r1", voter=False, bootstrap=2), cluster.add("s1", member=False)
        for each in (replica, node):
            each.place.zone = "ap-1", "ap"
            each.start()
        assert ask_anew(primary, "ACL", "SETUSER", "app", "on", ">app", "~*", "+@all") == "OK"
        wait_until(lambda: node.get("/readyz")[0] == 200, 60, "the client node is ready")
        wait_until(lambda: is_answered_by(replica, node, "AUTH", "app", "app"), 60, "logins stay in ap")

        def intrude() -> bool:
            """Tries to log in as the disabled user, and checks that a write then fails. Returns whether the login was
            accepted."""
            with node.client(timeout=40) as client:
                if reply_or_disconnect(client, "AUTH", "app", "app") != "OK":
                    return False
                assert direct.cmd("CONFIG", "SET", "maxclients", "1000") == "OK"
                held(reply_or_disconnect(client, "INCR", "intruder") != 1, "I12: a disabled user has written")
                return True

        with primary.redis.connect() as direct, node.client() as earlier:
            assert earlier.pipeline(["AUTH", "app", "app"], ["INCR", "n"]) == ["OK", 1]
            cluster.cut(replica, primary)
            cluster.cut(primary, replica)
            assert ask_anew(primary, "ACL", "SETUSER", "app", "off") == "OK"
            wait_until(lambda: refused(ask_anew(node, "AUTH", "app", "app"), "WRONGPASS"), what="the primary judges")
            # Keep the node from opening new connections to the primary's Redis, so that it checks logins at the
            # replica.
            assert direct.cmd("CONFIG", "SET", "maxclients", "1") == "OK"
            wait_until(intrude, 30, "the replica judges")
            assert direct.cmd("GET", "intruder") is None


if __name__ == "__main__":
    regions.run(__doc__)
