"""Tests that a running azimuth picks up a changed cluster key, certificate or password file without a reload signal."""
# load: 50 s, 35 % of a core
# checks: release
# checks: dev --only a_new_cluster_key renewed_certificates a_new_password_waits
# full: tsan
import json
import os
import re
import secrets
import socket
import ssl
import subprocess
import tempfile
import time
from typing import Any

import harness
import pki
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, only_azimuth, wait_until
from node import Node
from redis_cluster import RedisCluster
from resp import Client
from rotation import Traffic, give_key, mount, why
from sharded import Sharded


def keys_of(node: ClusterNode) -> tuple[list[str], list[str]]:
    cluster = node.status()["cluster"]
    return cluster["keys"], cluster["former_keys"]


def start_with_key(cluster: Cluster, key: str, peer_text: str = "") -> None:
    for node in cluster.nodes:
        give_key(node, key)
        node.peer_text = peer_text
        node.start()


def read(path: str) -> str:
    with open(path) as file:
        return file.read()


def pem_files(identity: pki.Identity) -> dict[str, str]:
    return {"tls.crt": read(identity.cert), "tls.key": read(identity.key), "ca.crt": read(identity.ca)}


def tls_settings(folder: str) -> str:
    return f'tls_cert_file = "{folder}/tls.crt"\ntls_key_file = "{folder}/tls.key"\n'


def presented(port: int) -> str:
    """Returns, in PEM format, the certificate that the listener at `port` presents to a new client."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 20)) as connection:
        return ssl.DER_cert_to_PEM_cert(connection.getpeercert(True) or b"")


def status_text(stage: Stage, port: int) -> str:
    return subprocess.run([stage.binary, "status", "--addr", f"127.0.0.1:{port}"], capture_output=True, text=True,
                          timeout=30).stdout


@only_azimuth
def a_new_cluster_key_is_taken_up_in_any_order_and_the_old_one_ends(stage: Stage) -> None:
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    with Cluster(stage, sidecars=1, start=False) as cluster:
        start_with_key(cluster, old)
        primary = cluster.wait_whole()
        before, (old_id, _) = cluster.agreed(), keys_of(primary)
        early, late = (node for node in cluster.members() if node is not primary)
        sidecar = cluster.by_id("s1")
        with primary.client() as client:
            token = client.cmd("AZIMUTH", "TOKEN")
        with Traffic([primary, late, sidecar]) as traffic:
            give_key(primary, new[:40])
            wait_until(lambda: "holds 40 characters" in why(primary), what="a refusal")
            assert primary.key in primary.events("secret_refused")[0] and keys_of(primary) == (old_id, [])

            give_key(early, new)
            wait_until(lambda: keys_of(early)[1] == old_id, what="two keys")
            early.kill()
            # Only this node has the new key so far. To rejoin after the restart, it must have saved the old key.
            early.start()
            cluster.wait_whole()
            cluster.write(early, "k", "v")
            with open(os.path.join(early.data_dir, "former.keys"), "rb") as file:
                assert bytes.fromhex(old) not in file.read()

            give_key(primary, new)
            give_key(sidecar, new, old)
            wait_until(lambda: why(primary).endswith(f"waiting for the new one at {late.id}"), what="the last one")
            assert f"still accepted: {old_id[0]}" in status_text(stage, primary.admin_port)
            fresh = cluster.add("s2", member=False)
            give_key(fresh, new)
            cluster.write(fresh.start(), "k", "by a node that never had the old key")
            traffic.goes_on()

            give_key(late, new)
            give_key(sidecar, new)
            wait_until(lambda: all(keys_of(node) == (keys_of(fresh)[0], []) for node in cluster.nodes), 60, "one key")
        harness.in_time(cluster.agreed() == before, "there was an election")
        refused = [(node.id, line) for node in cluster.nodes for line in node.events("link_lost")
                   if "fault=unsafe" in line]
        assert not refused, refused
        assert all(new not in node.log() and old not in node.log() for node in cluster.nodes)
        with late.client() as client:
            assert client.cmd("AZIMUTH", "TOKEN", token) == "OK"

        early.kill()
        # After a restart the node must not accept the old key again, so the key must be gone from its disk too.
        early.start()
        assert keys_of(early)[1] == []
        stranger = cluster.add("s3", member=False)
        give_key(stranger, old)
        dropped = primary.status()["cluster"]["datagrams"]["dropped_wrong_key"]
        stranger.start()
        wait_until(lambda: primary.status()["cluster"]["datagrams"]["dropped_wrong_key"] > dropped, what="a drop")
        assert stranger.status()["primary"] is None


@only_azimuth
def a_node_that_keeps_the_old_key_is_shut_out_at_the_limit_and_returns_with_the_new(stage: Stage) -> None:
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    with Cluster(stage, members=1, sidecars=1, start=False, text="old_key_ms = 2000") as cluster:
        start_with_key(cluster, old, "plaintext = true")
        primary, sidecar = cluster.wait_whole(), cluster.by_id("s1")
        with sidecar.client() as listener:
            listener.cmd("SUBSCRIBE", "news")  # The subscription keeps the sidecar's link to the primary open.
            give_key(primary, new)
            assert "shut_out=s1" in wait_until(lambda: primary.events("key_retired"), what="the limit")[0]
            wait_until(lambda: "no longer accepted" in "".join(primary.events("link_lost")), what="the link's end")
        wait_until(lambda: "another cluster key" in why(sidecar), what="the cause in its status")
        give_key(sidecar, new)
        cluster.write(sidecar, "k", "v")


def secrets_refused(node: ClusterNode) -> tuple[int, int]:
    """Returns the number of the node's findings about refused secrets, and its metric."""
    findings = [each for each in node.status().get("findings", []) if each["name"] == "secret_refused"]
    (metric,) = re.findall(r"^azimuth_secrets_refused (\d+)$", node.get("/metrics")[1], re.M)
    return len(findings), int(metric)


@only_azimuth
def renewed_certificates_are_taken_up_and_a_faulty_one_is_named(stage: Stage) -> None:
    authority = pki.Authority(harness.directory())
    first, second = authority.issue("first", days=30), authority.issue("second", days=60)
    with Cluster(stage, members=2, start=False) as cluster:
        for node in cluster.nodes:
            mount(node.dir, pem_files(first))
            node.peer_text = tls_settings(node.dir) + f'tls_ca_file = "{node.dir}/ca.crt"'
        ports = {node.id: harness.free_port() for node in cluster.nodes}
        for node in cluster.nodes:
            node.more_text = f'[[listen]]\naddress = "127.0.0.1:{ports[node.id]}"\n{tls_settings(node.dir)}'
            node.start()
        primary = cluster.wait_whole()
        before, ends = cluster.agreed(), primary.status()["cluster"]["certificate_ends"]

        def by_tls(node: ClusterNode) -> Client:
            client = Client(("127.0.0.1", ports[node.id]))
            client.sock = first.client_context().wrap_socket(client.sock, server_hostname="localhost")
            return client

        with Traffic(cluster.nodes, by_tls):
            mount(primary.dir, {**pem_files(second), "tls.crt": read(second.cert)[:300]})
            wait_until(lambda: "listen.1 keeps" in why(primary) and "peer keeps" in why(primary), what="refusals")
            assert f"{primary.dir}/tls.crt" in status_text(stage, primary.admin_port)
            assert len(primary.events("secret_refused")) == 2 and presented(ports[primary.id]) == read(first.cert)
            other = next(node for node in cluster.nodes if node is not primary)
            wait_until(lambda: "files of listen.1, peer" in " ".join(status_text(stage, other.admin_port).split()),
                       what="a warning at the other member")
            assert (secrets_refused(primary), secrets_refused(other)) == ((2, 2), (1, 0))
            for node in cluster.nodes:
                mount(node.dir, pem_files(second))
            wait_until(lambda: all(presented(port) == read(second.cert) for port in ports.values()), what="renewal")
            assert primary.status()["cluster"]["certificate_ends"] > ends and why(primary) == ""
            wait_until(lambda: secrets_refused(primary) == secrets_refused(other) == (0, 0), what="no more warning")
        harness.in_time(cluster.agreed() == before, "there was an election")


@only_azimuth
def an_expired_certificate_is_the_headline(stage: Stage) -> None:
    authority = pki.Authority(harness.directory())
    good = authority.issue("good")
    with open(os.path.join(authority.dir, "ca.conf"), "w") as file:
        file.write(f"[ca]\ndefault_ca=c\n[c]\ndatabase={authority.dir}/index\nnew_certs_dir={authority.dir}\n"
                   "rand_serial=yes\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n")
    open(os.path.join(authority.dir, "index"), "w").close()
    pki.openssl("req", "-new", "-key", good.key, "-subj", "/CN=brief", "-out", f"{authority.dir}/request")
    redis = RedisServer()
    brief = pki.openssl("ca", "-batch", "-notext", "-config", f"{authority.dir}/ca.conf", "-cert", authority.file,
                        "-keyfile", authority.key, "-in", f"{authority.dir}/request",
                        "-enddate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + 5)))
    mount(authority.dir, {"tls.crt": brief.decode(), "tls.key": read(good.key)})
    node = Node(stage, redis, f'[[listen]]\naddress = "127.0.0.1:0"\n{tls_settings(authority.dir)}')
    wait_until(lambda: "the certificate of listen.1 expired" in status_text(stage, node.admin_port()), what="expiry")
    assert json.loads(node.get("/live/now")[1])["headline"] == "A certificate has expired"
    mount(authority.dir, {"tls.crt": read(good.cert), "tls.key": read(good.key)})
    wait_until(lambda: why(node) == "", what="renewal")
    node.stop()
    redis.kill()


@only_azimuth
def a_new_password_waits_for_redis_and_reaches_replication(stage: Stage) -> None:
    def at_each_redis(*command: str) -> list[Any]:
        replies = []
        for node in cluster.nodes:
            with node.redis.connect() as client:
                replies.append(client.cmd(*command))
        return replies

    with Cluster(stage, start=False) as cluster:
        assert at_each_redis("ACL", "SETUSER", "azimuth", "on", ">first", "~*", "+@all") == ["OK"] * 3
        for node in cluster.nodes:
            mount(node.dir, {"password": "first\n"})
            node.redis_text = f'username = "azimuth"\npassword_file = "{node.dir}/password"'
            node.start()
        primary = cluster.wait_whole()
        before = cluster.agreed()
        with Traffic(cluster.nodes) as traffic:
            for node in cluster.nodes:
                mount(node.dir, {"password": "second\n"})
            wait_until(lambda: all("does not accept the password" in why(node) for node in cluster.nodes), what="a try")
            traffic.goes_on()
            at_each_redis("ACL", "SETUSER", "azimuth", ">second")
            wait_until(lambda: all(reply[1] == b"second" for reply in at_each_redis("CONFIG", "GET", "masterauth")),
                       what="masterauth")
            at_each_redis("ACL", "SETUSER", "azimuth", "<first")
            harness.in_time(cluster.agreed() == before, "there was an election")
            assert why(primary) == ""
        # Close azimuth's own connections and the replication links, so that all must log in with the new password.
        at_each_redis("CLIENT", "KILL", "USER", "azimuth")
        cluster.wait_whole().kill(redis=True)
        survivors = [node for node in cluster.nodes if node.runs()]
        with Traffic(survivors):
            pass
        assert all("second" not in line for node in cluster.nodes for line in node.events("setting_changed"))


@only_azimuth
def over_shards_a_new_password_is_taken_up(stage: Stage) -> None:
    servers = RedisCluster.shared(replicas=1)
    servers.everywhere("ACL", "SETUSER", "own", "reset", "on", ">first", "~*", "+@all")
    folder = tempfile.mkdtemp(dir=harness.directory())
    mount(folder, {"password": "first"})
    site = Sharded(stage, servers, settings=['redis.username="own"', f'redis.password_file="{folder}/password"'])
    mount(folder, {"password": "second"})
    wait_until(lambda: "does not accept the password" in why(site), what="a try")
    servers.everywhere("ACL", "SETUSER", "own", "resetpass", ">second")
    wait_until(lambda: b"event=password_read" in site.front.log(), what="the new password")
    servers.everywhere("CLIENT", "KILL", "USER", "own")
    wait_until(lambda: b" user=own " in servers.primaries[0].do("CLIENT", "LIST") and why(site) == "", what="a login")
    assert [site.connect().cmd("SET", key, "v") for key in site.keys] == ["OK"] * len(site.keys)


@only_azimuth
def a_key_that_is_mounted_as_a_secret_may_be_readable(stage: Stage) -> None:
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
        raise harness.Skipped("it needs the right to make a mount namespace")
    with Cluster(stage, members=1, start=False) as cluster:
        node = cluster.nodes[0]
        folder = os.path.join(node.dir, "secret")
        os.mkdir(folder)
        node.key = os.path.join(folder, "key")
        own = pki.Authority(node.dir).issue()
        node.peer_text = f'tls_cert_file = "{own.cert}"\ntls_key_file = "{folder}/tls.key"\ntls_ca_file = "{own.ca}"'
        node.write()
        script = ('mount -t "$6" none "$1" && install -m "$8" "$2" "$1/key" && install -m "$9" "$7" "$1/tls.key" && '
                  'mount -o remount,bind,"$3" "$1" && exec "$4" check --config "$5"')
        for kind, access, code in (("tmpfs", "ro", 0), ("tmpfs", "rw", 2), ("ramfs", "ro", 0), ("ramfs", "rw", 2)):
            # Each pair holds the file modes of the cluster key and of the TLS key.
            for modes in (("0644", "0600"), ("0600", "0644")):
                done = subprocess.run(["unshare", "--mount", "sh", "-c", script, "-", folder, cluster.key_file, access,
                                       stage.binary, node.file, kind, own.key, *modes], capture_output=True, timeout=30)
                assert done.returncode == code, done


if __name__ == "__main__":
    harness.run(__doc__)
