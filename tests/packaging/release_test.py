#!/usr/bin/python3
"""Checks the output of examples/packaging/release.sh: checksums, licences, both binaries, the packages and the
image."""
# load: 600 s, 100 % of a core
# full: release --release BUILD/dist
import argparse
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest.mock
from collections.abc import Iterator

from common import HERE, REPOSITORY, assert_hardened, run, skip
import harness
import pki
from cluster import Cluster
from harness import RedisServer, Stage, test, wait_until
from node import get_page

ARCHITECTURES = ("amd64", "arm64")
CLONE_NEWNET = 0x40000000
VERSION = re.findall(r"project\(azimuth VERSION (\S+)", (REPOSITORY / "CMakeLists.txt").read_text())[0]
CA_BUNDLES = {"Alpine": "etc/ssl/certs/ca-certificates.crt", "RHEL": "etc/pki/tls/certs/ca-bundle.crt",
              "SUSE": "etc/ssl/ca-bundle.pem"}
# These two files imitate another distribution's configuration. The static binary must ignore them, because it cannot
# load the modules that they name, and would lose host name resolution or TLS.
FOREIGN_NSSWITCH = "hosts: mdns4_minimal [!SUCCESS=return] resolve myhostname\n"
FOREIGN_OPENSSL = """config_diagnostics = 1
openssl_conf = init
[init]
providers = providers
[providers]
fips = fips
[fips]
activate = 1
"""

release = pathlib.Path()


def new_folder() -> pathlib.Path:
    return pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))


@functools.cache
def unpacked(part: str) -> pathlib.Path:
    name = f"azimuth-{VERSION}-{part}"
    run("tar", "-C", harness.directory(), "-xf", release / f"{name}.tar.gz")
    return pathlib.Path(harness.directory(), name)


def binary(architecture: str) -> pathlib.Path:
    return unpacked(f"linux-{architecture}") / "bin/azimuth"


def wrapper(command: str) -> str:
    """Writes a script named azimuth that passes its arguments on to `command`, and returns the script's path."""
    script = new_folder() / "azimuth"
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)
    return str(script)


def passes(program: str, *arguments: object) -> None:
    """Runs another test program, and checks that it passes without skipping every test."""
    said = run(sys.executable, HERE.parent / program, *map(str, arguments), timeout=1800)
    assert re.search(r"^[1-9]\d* passed", said, re.M), said


@contextlib.contextmanager
def foreign_system(stage: Stage, files: dict[str, str]) -> Iterator[None]:
    """Makes `stage` start the amd64 binary in a chroot without any shared library. The chroot's root is the test's
    temporary folder. During the block it also contains `files`, which maps paths to contents."""
    root = pathlib.Path(harness.directory())
    # A symlink at this path leads back to the root, so that the test's absolute paths also work inside the chroot.
    itself = root / root.relative_to("/")
    if not itself.is_symlink():
        itself.parent.mkdir(parents=True)
        itself.symlink_to(os.path.relpath(root, itself.parent))
    files = {"etc/nsswitch.conf": FOREIGN_NSSWITCH, "usr/lib/ssl/openssl.cnf": FOREIGN_OPENSSL, **files}
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    stage.binary = wrapper(f"chroot {root} {binary('amd64')}")
    try:
        yield
    finally:
        for name in files:
            (root / name).unlink()


@contextlib.contextmanager
def own_network(names: list[str]) -> Iterator[None]:
    """Runs the block in a new network namespace with only loopback, where a DNS server resolves `names` to
    127.0.0.1."""
    with open("/proc/self/ns/net") as outside:
        assert harness.LIBC.unshare(CLONE_NEWNET) == 0
        try:
            run("ip", "link", "set", "lo", "up")
            with harness.spawn(["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
                                "--local=/test/", f"--host-record={','.join(names)},127.0.0.1"],
                               subprocess.PIPE) as server:
                try:
                    assert b"started" in server.stderr.readline()
                    yield
                finally:
                    server.kill()
        finally:
            assert harness.LIBC.setns(outside.fileno(), CLONE_NEWNET) == 0


class NamedRedis(RedisServer):
    """A Redis server that appears in azimuth's settings under a host name instead of an IP address."""

    def __init__(self, name: str) -> None:
        self.name = name
        super().__init__("--min-replicas-to-write", "999999")

    @property
    def endpoint(self) -> str:
        return f"{self.name}:{self.port}"


@test
def every_file_is_there_and_has_its_checksum(stage: Stage) -> None:
    expected = [f"azimuth-{VERSION}-image.tar", f"azimuth-{VERSION}-licenses.tar.gz"]
    for architecture in ARCHITECTURES:
        expected += [f"azimuth-{VERSION}-linux-{architecture}.tar.gz", f"azimuth_{VERSION}_{architecture}.deb"]
    checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=release)
    assert sorted(checked.splitlines()) == sorted(f"{name}: OK" for name in expected)


@test
def archives_and_packages_have_one_static_binary_its_manual_and_the_licences(stage: Stage) -> None:
    for architecture, machine in zip(ARCHITECTURES, ("X86-64", "AArch64")):
        elf = run("readelf", "--file-header", "--program-headers", "--dynamic", binary(architecture))
        assert machine in elf and "INTERP" not in elf and "NEEDED" not in elf, elf
        assert_hardened(binary(architecture))

        package, deb = new_folder(), release / f"azimuth_{VERSION}_{architecture}.deb"
        run("dpkg-deb", "--extract", deb, package)
        assert run("dpkg-deb", "--field", deb, "Architecture").strip() == architecture
        run("cmp", package / "usr/bin/azimuth", binary(architecture))

        licenses = unpacked("licenses") / architecture
        sources = re.findall(r"^    (\S+)=\d", (licenses / "README").read_text(), re.M)
        assert {"glibc", "openssl", "libuv1", "hiredis", "libzstd", "cli11", "tomlplusplus"} <= set(sources), sources
        assert all((licenses / f"{source}.txt").stat().st_size for source in sources)
        for prefix in (package / "usr", unpacked(f"linux-{architecture}")):
            run("diff", "-r", licenses, prefix / "share/doc/azimuth/licenses")
            assert ".SS azimuth run" in run("zcat", prefix / "share/man/man1/azimuth.1.gz")


@test
def the_binaries_ask_for_no_newer_kernel_than_rhel_8_has(stage: Stage) -> None:
    for architecture in ARCHITECTURES:
        (oldest,) = re.findall(r"OS: Linux, ABI: (\d+)\.(\d+)", run("readelf", "--notes", binary(architecture)))
        assert tuple(map(int, oldest)) <= (4, 18), (architecture, oldest)


@test
def it_prints_its_version_in_an_empty_chroot(stage: Stage) -> None:
    root = new_folder()
    shutil.copy(binary("amd64"), root)
    assert run("chroot", root, "/azimuth", "--version") == f"azimuth {VERSION}\n"


@test
def it_serves_a_cluster_of_three_over_tls_by_host_names(stage: Stage) -> None:
    in_hosts, in_dns = ["a.test"], ["b.test", "c.test"]
    # The certificate also covers localhost and 127.0.0.1, because the test's own clients connect to those.
    hosts = "DNS:a.test,DNS:b.test,DNS:c.test,DNS:localhost,IP:127.0.0.1"
    identity = pki.Authority(harness.directory()).issue(hosts=hosts)
    files = {"etc/hosts": "127.0.0.1 a.test\n", "etc/resolv.conf": "nameserver 127.0.0.1\n"}
    with (own_network(in_dns), foreign_system(stage, files), unittest.mock.patch.object(harness, "tls", identity),
          Cluster(stage, members=0) as cluster):
        nodes = {name: cluster.add(name[0], bootstrap=3, redis=NamedRedis(name)) for name in in_hosts + in_dns}
        for node in nodes.values():
            node.seeds = [f"{name}:{other.peer_port}" for name, other in nodes.items()]
            node.peer_text = "\n".join([*identity.listen_settings(), f'tls_ca_file="{identity.ca}"'])
            node.start()
        first = cluster.wait_whole()
        for node in cluster.nodes:
            cluster.write(node, "greeting", node.id)
            with first.client() as client:
                assert client.cmd("GET", "greeting") == node.id.encode()
        first.kill(redis=True)
        cluster.write(cluster.wait_primary(but=first), "greeting", "again")


@test
def it_finds_the_cas_of_other_systems_unless_the_environment_names_some(stage: Stage) -> None:
    own, other = (pki.Authority(harness.directory(), name) for name in ("own", "other"))
    redis = stage.redis("--tls-auth-clients", "no", identity=own.issue())
    redis.azimuth_identity = None
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SSL_CERT_")}
    cases: list[tuple[str, pki.Authority, dict[str, str], bool]] = [(system, own, {}, True) for system in CA_BUNDLES]
    cases += [("RHEL", other, {}, False), ("RHEL", other, {"SSL_CERT_FILE": own.file}, True),
              ("RHEL", own, {"SSL_CERT_FILE": other.file}, False), ("RHEL", own, {"SSL_CERT_DIR": other.dir}, False)]
    for system, installed, named, trusted in cases:
        with (foreign_system(stage, {CA_BUNDLES[system]: pathlib.Path(installed.file).read_text()}),
              unittest.mock.patch.dict(os.environ, {**environment, **named}, clear=True)):
            front = stage.azimuth(redis, settings=["redis.tls=true"], admin=True)
        if trusted:
            assert front.connect().cmd("SET", "k", "v") == "OK", (system, named)
        else:
            wait_until(lambda: "certificate" in get_page(front.admin_port, "/readyz")[1], what=f"refused: {named}")


@test
def the_package_installs_and_serves_on_debian_12_and_13(stage: Stage) -> None:
    for suite in ("bookworm", "trixie"):
        passes("packaging/deb_test.py", "--azimuth", binary("amd64"), "--suite", suite,
               "--package", release / f"azimuth_{VERSION}_amd64.deb")


@test
def the_image_has_both_architectures_and_runs(stage: Stage) -> None:
    archive = release / f"azimuth-{VERSION}-image.tar"
    for architecture in ARCHITECTURES:
        # Copying the image also checks its integrity, because skopeo verifies every digest.
        copy = new_folder()
        run("skopeo", "--insecure-policy", "--override-arch", architecture, "copy", f"oci-archive:{archive}",
            f"dir:{copy}")
        (layer,) = json.loads((copy / "manifest.json").read_text())["layers"]
        with tarfile.open(copy / layer["digest"].removeprefix("sha256:")) as files:
            assert files.getmember("./var/lib/azimuth").uid == 65532
            files.extract("./usr/local/bin/azimuth", copy)
        run("cmp", copy / "usr/local/bin/azimuth", binary(architecture))
    passes("packaging/image_test.py", "--archive", archive)


@test
def the_images_and_the_chart_come_back_from_a_registry(stage: Stage) -> None:
    passes("packaging/publish_test.py", "--azimuth", binary("amd64"), "--release", release)


@test
def the_arm64_binary_answers_like_redis(stage: Stage) -> None:
    emulated = wrapper(f"qemu-aarch64 {binary('arm64')}")
    passes("e2e/differential_test.py", "--azimuth", emulated, "--commands", 60000)
    passes("e2e/differential_test.py", "--azimuth", emulated, "--commands", 5000, "--tls")


@test
def the_arm64_binary_fails_over(stage: Stage) -> None:
    passes("faults/kill_test.py", "--azimuth", wrapper(f"qemu-aarch64 {binary('arm64')}"), "--only", "a_killed_node")


def the_workflow_passes_actionlint(stage: Stage) -> None:
    run("actionlint", REPOSITORY / ".github/workflows/release.yml")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--release", required=True, help="release.sh's folder; it is made if it has no SHA256SUMS")


if __name__ == "__main__":
    release = pathlib.Path(harness.parse_options(__doc__, add_options).release).resolve()
    if os.geteuid() != 0 or subprocess.run(["unshare", "--net", "chroot", "/", "true"]).returncode != 0:
        skip("this takes root, and the right to chroot and to make a network namespace")
    run("sh", "-c", '. tests/packages.sh; azimuth_install qemu-user buildah $AZIMUTH_PUBLISH_TEST_PACKAGES',
        cwd=REPOSITORY)
    if not (release / "SHA256SUMS").exists():
        subprocess.run([HERE / "fresh_machine.sh", "--suite", "forky", "--worktree", "--share", release,
                        "examples/packaging/release.sh /mnt"], check=True)
    if shutil.which("actionlint"):
        test(the_workflow_passes_actionlint)
    else:
        print("leave  the_workflow_passes_actionlint (actionlint is not on the PATH)")
    harness.run(__doc__, add_options)
