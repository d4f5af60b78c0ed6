"""Tests listeners that log in to Redis on behalf of their clients, with tokens that expire.

It also tests trusting a server by the fingerprint of its certificate.
"""
# load: 55 s, 65 % of a core
# checks: release
# checks: dev --only is_renewed begin_as command_that anybody refused_token fingerprint
# checks: tsan --only is_renewed_over_shards
# full: release --seconds 120 --only keeps_working
import argparse
import contextlib
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

import harness
import pki
from cluster import Cluster, ClusterNode
from followed import ask, group
from harness import Stage, only_azimuth, wait_until
from node import Node
from redis_cluster import BUS_DISTANCE, RedisCluster
from resp import Closed
from token_service import PASSWORD, USER, Application, TokenService, made_ns, new_token

ADMIN = ("--requirepass", "root", "--masterauth", "root")


def add_user(server: Any, *rules: str) -> None:
    channels = ["allchannels"] if harness.server_has(redis=(6, 2)) else []
    assert ask(server, "ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~*", "+@all", *channels, *rules) == "OK"


def one_redis(stage: Stage, **times: float) -> TokenService:
    server = stage.redis(*ADMIN)
    add_user(server)
    return TokenService(stage, server, **times)


class File:
    def __init__(self, text: str) -> None:
        self.path = os.path.join(tempfile.mkdtemp(dir=harness.directory()), "file")
        self.write(text)

    def write(self, text: str) -> str:
        with open(self.path + ".new", "w") as file:
            file.write(text + "\n")
        os.rename(self.path + ".new", self.path)
        return text


def by_command(*command: str, every_ms: int = 100) -> str:
    return f'username = "{USER}"\npassword_command = {json.dumps(command)}\npassword_refresh_ms = {every_ms}\n'


class Front(Node):
    """An azimuth whose listener has the settings in `login`. `servers` holds the TOML tables that say where Redis
    is."""

    def __init__(self, stage: Stage, login: str, servers: str) -> None:
        self.rest = f'{servers}\n[admin]\naddress = "127.0.0.1:0"\n[node]\nzone = "here"\nworkers = 2\n'
        self.address = "127.0.0.1:0"
        super().__init__(stage, "", login)
        stage._keep(self)

    def write(self, text: str, redis_keys: str = "", node_keys: str = "") -> None:
        with open(self.file, "w") as file:
            file.write(f'[[listen]]\naddress = "{self.address}"\n{text}\n{self.rest}')

    def why(self) -> str:
        return str(self.status().get("why", ""))

    def kill(self) -> None:
        """Stops the node, and checks that its status and log show no token. harness.Stage calls this after the test."""
        said = self.get("/status")[1]
        self.stop()
        assert "token-" not in said + self.log()


def at(service: Any) -> str:
    return f'[redis]\naddress = "{service.endpoint}"'


def lives_through_rotations(front: Front, login: str, token: File, services: Sequence[TokenService]) -> None:
    def serving() -> list[Any]:
        return [each for service in services for each in service.serving()]

    with Application(front.client, errors=True) as application, front.client(timeout=60) as ordinary:
        assert ordinary.cmd("SUBSCRIBE", "quiet")[2] == 1
        application.goes_on()
        for _ in range(2):
            fresh = token.write(new_token())
            wait_until(lambda: all(service.all_have(fresh) for service in services), 60, "AUTH on every connection")
            for service in services:
                service.revoked_before_ns = made_ns(fresh)
            application.goes_on()
        assert application.missed == 0 and [each.logins >= 3 for each in serving() if each.listens] == [True] * 3
        assert ordinary.cmd("PING") == [b"pong", b""]

        # With connection_age_ms_max set, azimuth must replace the connections that carry writes before the service
        # closes them. The service then closes the subscribers' connections. Azimuth must restore the subscriptions of
        # the clients that connected with `errors=True`.
        first = set(serving())
        front.write(login + "connection_age_ms_max = 700")
        front.reload()
        wait_until(lambda: not any(each.writes for each in first & set(serving())), 60, "new connections")
        for each in first:
            each.doomed = True
        wait_until(lambda: not first & set(serving()), 60, "the end of the subscribers' connections")
        assert ordinary.read_to_end() == b""
        application.goes_on()
        front.wait_ready()


@only_azimuth
def a_token_is_renewed_before_one_redis(stage: Stage) -> None:
    service, token = one_redis(stage), File(new_token())
    login = by_command("cat", token.path)
    lives_through_rotations(Front(stage, login, at(service)), login, token, [service])


@only_azimuth
def a_token_is_renewed_in_a_followed_group_and_at_its_replica(stage: Stage) -> None:
    servers = group(stage, 2, *ADMIN)
    for server in servers:
        add_user(server)
    primary, replica = (TokenService(stage, server) for server in servers)
    token = File(new_token())
    login = f'username = "{USER}"\npassword_file = "{token.path}"\n'
    nodes = f'{{address = "{primary.endpoint}", zone = "far"}}, {{address = "{replica.endpoint}", zone = "here"}}'
    front = Front(stage, login, f"[follow]\nnodes = [{nodes}]\n[redis]")
    with front.client() as client:
        wait_until(lambda: client.cmd("GET", "nothing") is None and replica.serving(), 60, "a read at the replica")
    lives_through_rotations(front, login, token, [primary, replica])


def shards(stage: Stage, **times: float) -> tuple[list[TokenService], str]:
    cluster = RedisCluster.of(stage, shards=2, password="root")
    services = []
    for node in cluster.nodes:
        add_user(node)
        services.append(TokenService(stage, node, **times))
        node.do("CONFIG", "SET", "cluster-announce-bus-port", node.port + BUS_DISTANCE)
        node.do("CONFIG", "SET", "cluster-announce-port", services[-1].port)
    wait_until(lambda: all({each[2][1] for each in node.do("CLUSTER", "SLOTS")} == {each.port for each in services}
                           for node in cluster.nodes), 60, "the service's ports in the map")
    return services, f'[shards]\nnodes = ["{services[0].endpoint}"]\n[redis]'


@only_azimuth
def a_token_is_renewed_over_shards(stage: Stage) -> None:
    (services, servers), token = shards(stage), File(new_token())
    login = by_command("cat", token.path)
    lives_through_rotations(Front(stage, login, servers), login, token, services)


@only_azimuth
def a_password_is_renewed_in_a_cluster_and_at_its_sidecar(stage: Stage) -> None:
    def user_at(node: ClusterNode) -> bytes | None:
        with contextlib.suppress(Closed, ConnectionError), node.client() as client:
            reply = client.cmd("ACL", "WHOAMI")
            return reply if isinstance(reply, bytes) else None
        return None

    password = File("first")
    with Cluster(stage, members=2, sidecars=1, listen=by_command("cat", password.path)) as cluster:
        primary = cluster.wait_whole()
        for member in cluster.members():
            add_user(member.redis, ">first", ">second")
        for node in cluster.nodes:
            assert wait_until(lambda: user_at(node), 60, "the listener's login") == USER.encode()
        with Application(cluster.by_id("s1").client) as application:
            application.goes_on()
            assert ask(primary.redis, "CONFIG", "RESETSTAT") == "OK"
            password.write("second")
            wait_until(lambda: b"cmdstat_unsubscribe" in ask(primary.redis, "INFO", "commandstats"), 60, "AUTH again")
            application.goes_on()
            assert application.missed == 0


@only_azimuth
def clients_begin_as_the_listeners_user_and_may_be_another(stage: Stage) -> None:
    service, token = one_redis(stage), File(new_token())
    front = Front(stage, by_command("cat", token.path), at(service) + '\npassword = "root"')
    with front.client() as client, front.client() as bystander, front.client() as queuing:
        assert client.pipeline(["ACL", "WHOAMI"], ["SELECT", 3], ["ACL", "WHOAMI"]) == [b"app", "OK", b"app"]
        assert client.cmd("AUTH", "default", "wrong").startswith("WRONGPASS") and client.cmd("ACL", "WHOAMI") == b"app"
        assert client.pipeline(["WATCH", "k"], ["AUTH", "default", "root"]) == ["OK", "OK"]
        assert queuing.pipeline(["MULTI"], ["ECHO", "one"]) == ["OK", "QUEUED"]
        assert bystander.cmd("INCR", "n") == 1

        # When azimuth sends AUTH with the new token, that must neither replace the login that `client` has made itself,
        # nor be queued in the open transaction of `queuing`.
        fresh = token.write(new_token())
        wait_until(lambda: any(each.token == fresh for each in service.serving()), what="the new token")
        assert client.cmd("ACL", "WHOAMI") == b"default" and queuing.cmd("EXEC") == [b"one"]
        assert client.pipeline(["RESET"], ["ACL", "WHOAMI"]) == ["RESET", b"app"]

        # A new token that the service refuses breaks neither open connections nor new ones.
        token.write("token-that-is-wrong")
        wait_until(lambda: "refuses the secret of listen.0.password_command: WRONGPASS" in front.why(), what="a cause")
        assert bystander.pipeline(["INCR", "n"], ["SELECT", 4], ["INCR", "n"]) == [2, "OK", 1]
        token.write(new_token())
        wait_until(lambda: front.why() == "", what="the end of the trouble")


@only_azimuth
def a_refused_token_is_fetched_again_at_once_and_requests_wait_for_it(stage: Stage) -> None:
    places: list[Callable[[], tuple[list[TokenService], str]]] = [
        lambda: ([service := one_redis(stage)], at(service)), lambda: shards(stage)]
    for place in places:
        (services, servers), token = place(), File(new_token())
        front = Front(stage, by_command("cat", token.path, every_ms=86400000), servers + '\npassword = "root"')
        with front.client() as client:
            assert client.cmd("INCR", "n") == 1
            for service in services:
                service.revoked_before_ns = time.time_ns()
            wait_until(lambda: not any(each.token for service in services for each in service.connections.copy()))
            client.send("INCR", "n")
            wait_until(lambda: front.events("secret_refused"), what="a refusal")
            token.write(new_token())
            assert client.read(60) == 2


@only_azimuth
def a_command_that_fails_is_named_and_clients_go_on(stage: Stage) -> None:
    service, script, grandchild = one_redis(stage), File("exit 3"), File("")
    front = Front(stage, by_command("sh", script.path), at(service))
    front.wait_not_ready("listen.0.password_command has given no secret: it ended with exit code 3")
    with front.client() as client:
        client.send("INCR", "n")
        script.write(f"echo {(token := new_token())}")
        assert client.read(60) == 1
        for text, cause in [(f"echo {token}; echo {token} >&2; exit 1", "ended with exit code 1"),
                            ("true", "printed nothing"),
                            (f"echo warning; echo {token}", "printed more than one line"),
                            (f"yes {token}", "printed more than 16384 bytes"),
                            (f"sleep 1000 & echo $! >> {grandchild.path}; wait", "not finished within 3000 ms")]:
            script.write(text)
            wait_until(lambda: cause in front.why() and cause in front.log(), 60, cause)
            assert client.pipeline(["MULTI"], ["GET", "n"], ["EXEC"]) == ["OK", "QUEUED", [b"1"]]
        front.wait_ready()
        doctor = [stage.binary, "doctor", "--json", "--config", front.file, "--addr", f"127.0.0.1:{front.admin_port()}"]
        found = {each["name"] for each in json.loads(subprocess.run(doctor, capture_output=True, timeout=60).stdout)}
        assert "listener_login" in found and "wrong_password" not in found, found
    with open(grandchild.path) as file:
        first = int(file.read().split()[0])
    wait_until(lambda: not harness.running(first), what="the end of the command's own child")
    Front(stage, by_command("no-such-program"), at(service)).wait_not_ready("cannot start no-such-program")


@only_azimuth
def a_login_that_anybody_could_use_is_refused(stage: Stage) -> None:
    service, identity = one_redis(stage), pki.Authority(harness.directory()).issue()
    login, tls = by_command("echo", new_token()), "\n".join(identity.listen_settings())
    front = Front(stage, f'{login}{tls}\ntls_ca_file = "{identity.ca}"', at(service))
    running, front.address = front.address, "192.0.2.1:6380"
    for text, cause in [(login, "logs in whoever can reach 192.0.2.1:6380"),
                        (f'password_file = "/no/such/file"\n{tls}\ntls_ca_file = "{identity.ca}"', "No such file")]:
        front.write(text)
        done = subprocess.run([stage.binary, "check", "--config", front.file], capture_output=True, timeout=60)
        assert done.returncode == 2 and cause in done.stderr.decode(), done
        front.reload("reload_refused")
        assert any(cause in line for line in front.events("reload_error"))
    # The new settings remove both the listener's login and the check of client certificates. Only a restart can remove
    # the login, so a reload would let clients without a certificate use that login. Azimuth must refuse the reload.
    front.address = running
    front.write(tls)
    front.reload("reload_refused")
    assert "takes a restart" in front.events("reload_error")[-1]


@only_azimuth
def a_server_is_trusted_by_its_fingerprint(stage: Stage) -> None:
    authority = pki.Authority(harness.directory())
    its, other = authority.issue("its", hosts="DNS:elsewhere.test"), authority.issue("other")
    printed, wrong = (pki.openssl("x509", "-in", each.cert, "-noout", "-fingerprint", "-sha256").decode().strip()
                      for each in (its, other))
    port = harness.free_port()
    stage.redis("--tls-port", str(port), "--tls-auth-clients", "no", *its.server_options())
    # The connect timeout is raised because loading the system's CAs can be slow. With the default, azimuth might report
    # a timeout instead of the untrusted certificate.
    servers = f'[redis]\naddress = "rediss://127.0.0.1:{port}"\nconnect_timeout_ms = 15000\n'
    seen = "; its SHA-256 fingerprint is " + printed.split("=")[1]
    Front(stage, "", servers).wait_not_ready("comes from no trusted CA: see tls_ca_file" + seen)
    front = Front(stage, "", servers + f'tls_fingerprints = ["{wrong}"]')
    front.wait_not_ready("is none of those in tls_fingerprints" + seen)
    assert "trust it by" in front.get("/status")[1]
    doctor = [stage.binary, "doctor", "--redis", f"rediss://127.0.0.1:{port}"]
    wait_until(lambda: b"trust it by" in subprocess.run(doctor, capture_output=True, timeout=60).stdout, 60, "advice")
    front.rest = front.rest.replace(f'"{wrong}"', f'"{wrong}", "{printed}"')
    front.write("")
    front.reload()
    front.wait_ready()
    with front.client() as client:
        assert client.pipeline(["MULTI"], ["INCR", "n"], ["EXEC"], ["GET", "n"]) == ["OK", "QUEUED", [1], b"1"]


@only_azimuth
def an_application_keeps_working_at_a_service_with_a_clock(stage: Stage) -> None:
    """The service expires tokens after 5 s, and closes connections after 20 s.

    Three azimuths run at the same time: one in front of a single Redis, one in the mode "follow" (where the service
    does the failover), and one in front of a Redis Cluster.
    """
    times = {"life": 5.0, "age": 20.0}
    single, followed = one_redis(stage, **times), one_redis(stage, **times)
    sharded, shard_servers = shards(stage, **times)
    login = by_command("sh", "-c", "echo token-$(date +%s%N)", every_ms=1500) + "connection_age_ms_max = 15000"
    fronts = [Front(stage, login, servers)
              for servers in (at(single), f'[follow]\nnodes = ["{followed.endpoint}"]\n[redis]', shard_servers)]
    with Application(fronts[0].client, errors=True) as one, Application(fronts[1].client, errors=True) as two, \
            Application(fronts[2].client, errors=True) as three:
        end = time.monotonic() + stage.options.seconds
        while time.monotonic() < end:
            for application in (one, two, three):
                application.goes_on()
    for application, services in ((one, [single]), (two, [followed]), (three, sharded)):
        print(f"       {application.rounds['count']} writes, {application.missed} of {2 * application.published} "
              f"messages missed, {sum(each.ended for each in services)} connections ended by the service")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=25, help="how long the application works: above 20")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
