#!/usr/bin/python3
"""Tests TLS certificates, handshakes and renewal, and a cluster whose Redis servers accept only TLS.

The other test programs cover all other features over TLS when they run with --tls.
"""
# load: 50 s, 15 % of a core
# checks: dev
# checks: tsan --only sessions_resume sighup_renews
import itertools
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
import time
import unittest.mock

import harness
import pki
from cluster import Cluster
from harness import only_azimuth, wait_until
from holding import HOLD_MS
from node import get_page, hang_up
from resp import TLS_PORTS, Client, Closed, encode
from tls_socket import TlsSocket

VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


def authority(name="ca", parent=None):
    return pki.Authority(harness.directory(), name, parent)


def within(table, settings):
    return [f"{table}.{each}" for each in settings]


def tls_front(stage, identity, *settings, redis=None, **named):
    settings = [*within("listen.0", identity.listen_settings()), *settings]
    return stage.azimuth(redis or stage.redis(), settings=settings, **named)


def context_of(identity, version=VERSIONS[-1], anonymous=False):
    context = identity.client_context(anonymous)
    context.minimum_version = context.maximum_version = version
    return context


def connect(address, context, **options):
    client = Client(address)
    if context:
        client.sock = TlsSocket(client.sock, context, **options)
    return client


def served(address, context):
    try:
        with connect(address, context) as client:
            return client.cmd("PING") == "PONG"
    except (ssl.SSLError, ConnectionError, Closed):
        return False


def logged(front, text):
    """Waits until `text` is in azimuth's log, and returns how often it occurs."""
    return wait_until(lambda: front.log().decode().count(text), 40, f"'{text}' in the log")


def reload(front, event="reloaded"):
    mark = f"event={event} ".encode()
    before = front.log().count(mark)
    hang_up(front.process, lambda: front.log().count(mark) > before, event)


def output_of(*argv):
    return subprocess.run([str(each) for each in argv], stdout=subprocess.PIPE, text=True, timeout=60).stdout


@only_azimuth
def sessions_resume_at_any_worker(stage):
    own = authority().issue()
    front = tls_front(stage, own, f'listen.0.tls_ca_file="{own.ca}"', workers=2)
    for version in VERSIONS:
        context, session = context_of(own, version), None
        context.set_alpn_protocols(["h2"])
        for _ in range(12):
            with connect(front.address, context, session=session) as client:
                assert client.cmd("PING") == "PONG"
                assert client.sock.tls.session_reused == (session is not None)
                assert client.sock.tls.selected_alpn_protocol() is None
                session = client.sock.tls.session


@only_azimuth
def the_wrong_protocol_is_closed_and_logged_once(stage):
    own, plain = authority().issue(), ("127.0.0.1", harness.free_port())
    front = tls_front(stage, own, f'listen.1.address="127.0.0.1:{plain[1]}"', workers=2)
    for _ in range(8):
        # Connect and close without sending anything, like a TCP health check. This must not be logged as a refusal.
        socket.create_connection(front.address).close()
        assert served(front.address, context_of(own)) and served(plain, None)
        assert not served(front.address, None) and not served(plain, context_of(own))
    assert logged(front, "plain text to a TLS port") == logged(front, "TLS to a plain port") == 1
    assert logged(front, "event=tls_refused") == 2


@only_azimuth
def client_certificates(stage):
    ca = authority()
    own, expired, foreign = ca.issue(), ca.issue("old", days=-1), authority("other").issue()._replace(ca=ca.file)
    for mode in ("required", "optional"):
        front = tls_front(stage, own, f'listen.0.tls_ca_file="{ca.file}"', f'listen.0.tls_client_auth="{mode}"')
        for version in VERSIONS:
            assert served(front.address, context_of(own, version))
            assert served(front.address, context_of(own, version, anonymous=True)) == (mode == "optional")
            assert not served(front.address, context_of(expired, version))
            assert not served(front.address, context_of(foreign, version))
        assert logged(front, "its certificate has expired") == logged(front, "no trusted CA") == 1


@only_azimuth
def a_client_that_distrusts_azimuth_is_logged(stage):
    own, stranger = authority().issue(), authority("other").issue()
    for version in VERSIONS:
        front = tls_front(stage, own)
        assert not served(front.address, context_of(stranger, version))
        logged(front, "does not accept azimuth's certificate")


@only_azimuth
def intermediate_cas_are_presented(stage):
    root = authority()
    between = authority("between", root)
    own = between.issue(kind=pki.RSA)._replace(ca=root.file)
    with open(own.cert, "a") as chain:
        chain.write(pathlib.Path(between.file).read_text())
    front = tls_front(stage, own)
    assert all(served(front.address, context_of(own, version)) for version in VERSIONS)


@only_azimuth
def check_names_the_file_and_its_fault(stage):
    ca = authority()
    good, locked, file = ca.issue(), os.path.join(ca.dir, "locked.key"), pathlib.Path(ca.dir, "azimuth.toml")
    pki.openssl("pkey", "-in", good.key, "-aes128", "-passout", "pass:secret", "-out", locked)
    for identity, lines, fault in [
        (ca.issue("old", days=-1), (5, 9), "has expired"),
        (good._replace(key=ca.key), (6, 10), "does not belong to the certificate"),
        (good._replace(key=locked), (6, 10), "has a passphrase"),
        (good._replace(cert=good.cert + ".gone"), (5, 9), "No such file"),
        (good._replace(ca=good.key), (4,), "holds no certificate"),
    ]:
        file.write_text("\n".join(["[redis]", 'address="127.0.0.1:1"', *identity.redis_settings(),
                                   "[[listen]]", 'address="127.0.0.1:2"', *identity.listen_settings()]))
        done = subprocess.run([stage.binary, "check", "--config", file], capture_output=True, text=True, timeout=60)
        assert done.returncode == 2, done
        assert all(re.search(rf"toml:{line}:\d+.*{fault}", done.stderr) for line in lines), done.stderr


@only_azimuth
def sighup_renews_both_sides_and_keeps_connections(stage):
    ca = authority()
    redis = stage.redis(identity=ca.issue("redis"))
    own = redis.azimuth_identity = ca.issue(days=5, age_days=85)
    front, context = tls_front(stage, own, redis=redis, admin=True, workers=2), context_of(own)

    def presented():
        with connect(front.address, context) as client:
            return ssl.cert_time_to_seconds(client.sock.tls.getpeercert()["notAfter"])

    def reported():
        found = re.findall(r'expiry_timestamp_seconds\{use="(.*)"\} (\d+)', get_page(front.admin_port, "/metrics")[1])
        return {use: int(end) for use, end in found}

    first, early = presented(), connect(front.address, context)
    logged(front, "event=certificate_ends_soon")
    ca.issue(days=-1)
    reload(front, "reload_refused")
    assert presented() == first and reported() == {"listen.0": first, "redis": first}
    ca.issue(days=60)
    reload(front)
    assert presented() > first and reported() == {"listen.0": presented(), "redis": presented()}
    assert early.cmd("SET", "k", "v") == "OK"


@only_azimuth
def a_redis_that_cannot_be_used_is_explained(stage):
    ca, other = authority(), authority("other")
    good, foreign, named = ca.issue(), other.issue()._replace(ca=ca.file), ca.issue("named", hosts="DNS:redis.test")
    usual = good.redis_settings()
    for its, settings, reason in [
        (ca.issue("old", days=-1), usual, "its certificate has expired"),
        (foreign, usual, "no trusted CA"),
        # The connect timeout is raised because loading the system's CAs can be slow. With the default, azimuth might
        # report a timeout instead of the untrusted certificate.
        (good, ["tls=true", "connect_timeout_ms=15000"], "no trusted CA"),
        (named, usual, "is not for the host name 127.0.0.1"),
        (good, [*usual, 'tls_server_name="redis.test"'], "is not for the host name redis.test"),
        (good, usual[:2], "requires a client certificate"),
        (good, foreign.redis_settings(), "does not accept azimuth's certificate"),
        (good, [], "set redis.tls"),
        (None, usual, "TLS"),
        (named, [*usual, 'tls_server_name="redis.test"'], None),
    ]:
        redis = stage.redis(identity=its, start=False)
        if its:
            lenient = TLS_PORTS[redis.port] = context_of(good)
            lenient.check_hostname, lenient.verify_mode = False, ssl.CERT_NONE
        redis.start().azimuth_identity = None
        front = stage.azimuth(redis, settings=within("redis", settings), admin=True)
        if reason:
            wait_until(lambda: reason in get_page(front.admin_port, "/readyz")[1], what=reason)
        else:
            assert front.connect().cmd("SET", "k", "v") == "OK"
        stage.close(failed=False)


@only_azimuth
def the_systems_cas_are_the_default(stage):
    own = authority().issue()
    redis = stage.redis("--tls-auth-clients", "no", "--tls-protocols", "TLSv1.2", identity=own)
    redis.azimuth_identity = None
    with unittest.mock.patch.dict(os.environ, SSL_CERT_FILE=own.ca):
        front = stage.azimuth(redis, settings=["redis.tls=true"])
    assert front.connect().cmd("SET", "k", "v") == "OK"


@only_azimuth
def a_crowd_gets_its_own_connections_whether_redis_resumes_sessions_or_not(stage):
    """With `tls-session-caching no`, Redis still issues session tickets, but fails every handshake that presents one.

    Azimuth must be able to open its connections in that case too.
    """
    own = authority().issue()
    for protocol, caching in itertools.product(("TLSv1.2", "TLSv1.3"), ("yes", "no")):
        redis = stage.redis("--tls-protocols", protocol, "--tls-session-caching", caching, identity=own)
        front = stage.azimuth(redis)
        crowd = [front.connect() for _ in range(40)]
        began = time.monotonic()
        for client in crowd:
            client.send("SUBSCRIBE", "news")
        try:
            assert all(client.read() == [b"subscribe", b"news", 1] for client in crowd)
        except Closed:
            harness.in_time(time.monotonic() - began < HOLD_MS / 1000, "all handshakes end within the hold time", began)
            raise
        stage.close(failed=False)


@only_azimuth
def broken_and_unfinished_connections_end(stage):
    own = authority().issue()
    front = tls_front(stage, own)
    bystander, damaged = connect(front.address, context_of(own)), connect(front.address, context_of(own))
    silent, halfway = front.connect(), front.connect()
    halfway.send_raw(b"\x16\x03\x01\x02\x00\x01\x00")
    record = damaged.sock.encrypt(encode(["SET", "k", "v"]))
    damaged.sock.plain.sendall(record[:-1] + bytes([record[-1] ^ 1]))
    logged(front, "bad record mac")
    with subprocess.Popen(["openssl", "s_client", "-tls1_2", "-connect", "%s:%d" % front.address], bufsize=0,
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as tool:
        tool.stdin.write(b"R\n")
        logged(front, "tried to renegotiate")
    assert silent.read_to_end(60) == halfway.read_to_end(60) == b""
    assert logged(front, "did not finish the handshake") == 1
    assert bystander.cmd("GET", "k") is None


@only_azimuth
def clients_that_stop_sending_early_are_served(stage):
    own = authority().issue()
    front, value = tls_front(stage, own, redis=stage.redis(identity=own)), stage.random.randbytes(6 << 20)
    for version in VERSIONS:
        client = connect(front.address, context_of(own, version))
        assert client.cmd("SET", "large", value) == "OK"
        with connect(front.address, context_of(own, version)) as hasty:
            hasty.send("RPUSH", "list", "x")
        assert client.cmd("BLPOP", "list", 0) == [b"list", b"x"]
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        client.send("GET", "large")
        client.sock.shutdown(socket.SHUT_WR)
        assert client.read() == value and client.read_to_end() == b""


@only_azimuth
def redis_cli_and_phpredis(stage):
    own = authority().issue()
    port = tls_front(stage, own, f'listen.0.tls_ca_file="{own.ca}"', redis=stage.redis(identity=own)).address[1]
    script = pathlib.Path(__file__).parents[1] / "clients" / "phpredis_tls.php"
    assert json.loads(output_of("php", script, port, *own)) == [True, [1, 2], [1, ["list", "a"]]]
    assert output_of("redis-cli", "-p", port, *own.cli_options(), "--sni", "any.test", "GET", "n") == "2\n"


@only_azimuth
def a_cluster_whose_redises_listen_by_tls_only(stage):
    ca = authority()
    both, client_only = ca.issue(), ca.issue("client", usage="clientAuth")
    server_only = ca.issue("server", usage="serverAuth")
    # Each tuple holds Redis's certificate, azimuth's certificate, the value of tls-replication with which Redis starts,
    # and the value to which azimuth must set it.
    members = [(both, both, "yes", "yes"), (server_only, both, "no", "yes"), (both, client_only, "yes", "no")]
    value = stage.random.randbytes(3 << 20)
    with Cluster(stage, start=False) as cluster:
        for node, (its, ours, configured, _) in zip(cluster.nodes, members):
            node.redis.kill()
            node.redis.identity, node.redis.azimuth_identity = its, ours
            node.redis.options += ["--tls-replication", configured]
            TLS_PORTS[node.redis.port] = both.client_context()
            node.redis.restart()
            node.start()
        primary = cluster.lead_by("a1")
        for node, (*_, wanted) in zip(cluster.nodes, members):
            cluster.write(node, node.id, value)
            assert node.redis.connect().cmd("CONFIG", "GET", "tls-replication")[1] == wanted.encode()
            assert bool(node.events("tunnel_plain")) == (wanted == "no")
        cluster.wait_same_data()

        tunnel = ("127.0.0.1", int(cluster.by_id("b1").redis_info("master_port")))
        replica = cluster.by_id("b1").redis.connect()
        link = replica.cmd("CLIENT", "LIST", "TYPE", "master").split()[1]
        silent = [Client(tunnel) for _ in range(8)]
        assert not served(tunnel, None) and not served(tunnel, context_of(both, anonymous=True))
        assert silent[0].read_to_end() == b"" and link in replica.cmd("CLIENT", "LIST", "TYPE", "master")

        primary.redis.kill()
        cluster.write(cluster.wait_primary(but=primary), "after", "failover")
        primary.redis.restart()
        cluster.wait_whole()
        cluster.wait_same_data()
        assert primary.client().cmd("MGET", "c1", "after") == [value, b"failover"]


if __name__ == "__main__":
    harness.run(__doc__)
