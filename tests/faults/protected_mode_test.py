#!/usr/bin/python3
"""Tests that azimuth upholds `protected-mode yes`. Redis sees all of azimuth's clients as local, so Redis itself cannot
keep remote clients out. Azimuth must therefore refuse commands that would let remote clients in without a password."""
# load: 4 s, 30 % of a core
# checks: release --server redis-6.0
import contextlib
import pathlib

import netns
from cluster_config import ask, change, direct, switch_over, user_everywhere, users_at
from harness import Stage, free_port, only_azimuth, wait_until
from holding import refused
from netns import PlacedCluster
from resp import Client, Closed

ROOT = ["root"]
REMOVALS = (["CONFIG", "SET", "requirepass", ""], ["ACL", "SETUSER", "default", "NOPASS"],
            ["ACL", "SETUSER", "default", "reset", "on", "nopass", "~*", "+@all"])


@only_azimuth
def one_server_keeps_its_password(stage: Stage) -> None:
    with contextlib.closing(netns.Namespace()) as machine, machine.inside():
        port = free_port()
        stage.azimuth(stage.redis("--requirepass", "root"), listen=f"0.0.0.0:{port}")
        with Client(("127.0.0.1", port)) as client:
            assert client.cmd("AUTH", "root") == "OK"
            for command in REMOVALS:
                assert "protected-mode" in client.cmd(*command), command
                assert refused(client.pipeline(["MULTI"], command, ["EXEC"])[2], "EXECABORT"), command
            assert client.cmd("ACL", "SETUSER", "default", "nopass", ">root") == "OK"
            with Client(("127.0.0.1", port)) as stranger:
                assert refused(stranger.cmd("GET", "k"), "NOAUTH")
            assert client.pipeline(["CONFIG", "SET", "protected-mode", "no"], REMOVALS[0]) == ["OK", "OK"]
            assert refused(client.cmd("CONFIG", "SET", "protected-mode", "yes"), "ERR azimuth: ")
            again = [["CONFIG", "SET", "requirepass", "root"], ["CONFIG", "SET", "protected-mode", "yes"]]
            assert client.pipeline(*again) == ["OK", "OK"]


@only_azimuth
def neither_a_transaction_nor_missing_rights_hide_what_opens_default(stage: Stage) -> None:
    shut, opened = ["ACL", "SETUSER", "default", "off", "nopass"], ["ACL", "SETUSER", "default", "on"]
    with contextlib.closing(netns.Namespace()) as machine, machine.inside():
        port = free_port()
        redis = stage.redis("--requirepass", "root", "--user", "narrow", "on", ">narrow", "+acl|setuser",
                            "+multi", "+exec")
        stage.azimuth(redis, listen=f"0.0.0.0:{port}")
        with Client(("127.0.0.1", port)) as client, redis.connect() as boss:
            assert boss.cmd("AUTH", "root") == "OK"
            assert client.cmd("AUTH", "narrow", "narrow") == "OK"
            assert refused(client.pipeline(["MULTI"], shut, opened, ["EXEC"])[3], "EXECABORT")
            assert boss.cmd(*shut) == "OK"
            assert "protected-mode" in client.cmd(*opened)


@only_azimuth
def a_user_without_config_may_open_an_unprotected_server(stage: Stage) -> None:
    with contextlib.closing(netns.Namespace()) as machine, machine.inside():
        port = free_port()
        redis = stage.redis("--protected-mode", "no", "--user", "own", "on", ">own", "+@all",
                            "--user", "narrow", "on", ">narrow", "+acl")
        stage.azimuth(redis, listen=f"0.0.0.0:{port}", settings=['redis.username="own"', 'redis.password="own"'])
        with Client(("127.0.0.1", port)) as client:
            assert client.cmd("AUTH", "narrow", "narrow") == "OK"
            assert client.cmd("ACL", "SETUSER", "default", ">root") == "OK"
            assert client.cmd(*REMOVALS[1]) == "OK"


@only_azimuth
def a_cluster_keeps_its_password_at_every_primary(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        for node in cluster.nodes:
            node.end()
            pathlib.Path(node.redis.dir, "users.acl").write_text("")
            node.redis.options += ["--aclfile", f"{node.redis.dir}/users.acl"]
            node.redis.kill()
            node.redis.restart()
            node.start()
        primary = cluster.wait_whole()
        other = next(node for node in cluster.nodes if node is not primary)
        cluster.write(other, "k", "v")
        # The default user already has no password, so these commands are allowed.
        for line in ("ACL SETUSER default nopass", "ACL LOAD"):
            # A disconnect is fine here, because newer servers disconnect clients whose user ACL LOAD replaces.
            with contextlib.suppress(Closed):
                change(other, line)
        change(other, "CONFIG SET protected-mode no")
        change(other, "CONFIG SET requirepass root")
        change(other, "CONFIG SET protected-mode yes", ROOT)
        with other.place.net.inside():
            switch_over(cluster, other)

        for command in REMOVALS:
            assert "protected-mode" in ask(primary, command, ROOT), command
        before = user_everywhere(cluster.nodes, "default", ROOT)
        pathlib.Path(other.redis.dir, "users.acl").write_text("user loaded on\n")
        with contextlib.suppress(Closed):
            assert refused(ask(primary, "ACL LOAD", ROOT), "ERR azimuth: ", "UNCERTAIN")
        wait_until(lambda: "loaded" in users_at(primary, ["default", "root"]), what="the file's users")
        for node in cluster.nodes:
            wait_until(lambda: users_at(node, ["default", "root"])["default"] == before, what="the password")
            assert direct(node, "CONFIG GET protected-mode", ROOT)[1] == b"yes"


if __name__ == "__main__":
    netns.run(__doc__)
