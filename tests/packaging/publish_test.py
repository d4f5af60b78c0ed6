#!/usr/bin/python3
"""Runs examples/packaging/publish.sh against a real registry on loopback, with TLS and a login. The tests then pull the
images and the chart back, and check them.

Without --release, the images for both architectures contain this machine's binary, and a marker file tells them apart.
The stock Redis image is always replaced by a stub, made of BusyBox and the libraries that azimuth needs.
"""
# load: 25 s, 100 % of a core
# checks: release
import argparse
import base64
import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from common import EXAMPLES, REPOSITORY, provided_by, run, skip
import harness
import pki
from harness import Stage, test, wait_until

VERSION = re.findall(r"project\(azimuth VERSION (\S+)", (REPOSITORY / "CMakeLists.txt").read_text())[0]
ARCHITECTURES = ("amd64", "arm64")
USER, PASSWORD = "publisher", "only for this test"
PASSWORD_BCRYPT = "$2b$04$AlItWMpsga5DZDEejW5dp.I98yiayvDJbaBCBbPreaXvXxwm0TrE."
BINARY = "usr/local/bin/azimuth"
DOCUMENTS = "usr/local/share/doc"

options = argparse.Namespace()


def new_folder() -> Path:
    return Path(tempfile.mkdtemp(dir=harness.directory()))


def write(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


class Registry:
    """Runs Debian's docker-registry. The attributes `anonymous` and `logged_in` are sets of environment variables for
    clients. Both make a client trust the registry's certificate, and `logged_in` also provides credentials."""

    def __init__(self) -> None:
        folder, identity = new_folder(), pki.Authority(harness.directory()).issue()
        self.host = f"127.0.0.1:{harness.free_port()}"
        self.prefix = f"{self.host}/some-owner/some.repository"
        self.storage = folder / "storage"
        write(folder / "users", f"{USER}:{PASSWORD_BCRYPT}\n")
        write(folder / "config.yml", json.dumps({
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": str(self.storage)}, "delete": {"enabled": True}},
            "auth": {"htpasswd": {"realm": "test", "path": str(folder / "users")}},
            "http": {"addr": self.host, "tls": {"certificate": identity.cert, "key": identity.key}}}))
        with open(folder / "log", "w") as log:
            harness.spawn(["docker-registry", "serve", folder / "config.yml"], log, stdout=log)
        wait_until(lambda: "listening on" in (folder / "log").read_text(), what="the registry listens")

        login, encoded = folder / "auth.json", base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        write(login, json.dumps({"auths": {self.host: {"auth": encoded}}}))
        self.anonymous = {"PATH": os.environ["PATH"], "HOME": str(folder), "SSL_CERT_FILE": identity.ca}
        self.logged_in = {**self.anonymous, "REGISTRY_AUTH_FILE": str(login), "HELM_REGISTRY_CONFIG": str(login)}

    def client(self, *words: object) -> str:
        return str(run(*words, env=self.logged_in))

    def tags(self) -> dict[str, str]:
        """Returns a dict from each NAME:TAG that the registry stores under some.repository/ to its digest."""
        return {f"{match[1]}:{match[2]}": link.read_text() for link in self.storage.rglob("current/link")
                if (match := re.search(r"some\.repository/(.*)/_manifests/tags/([^/]*)", str(link)))}

    @functools.cache
    def pull(self, name: str, architecture: str) -> tuple[Path, Any]:
        """Returns an image's unpacked files and its configuration."""
        blobs, root = new_folder(), new_folder()
        self.client("skopeo", "--override-arch", architecture, "copy",
                    f"docker://{self.prefix}/{name}:{VERSION}", f"dir:{blobs}")
        manifest = json.loads((blobs / "manifest.json").read_text())
        config, *layers = (blobs / each["digest"].removeprefix("sha256:")
                           for each in (manifest["config"], *manifest["layers"]))
        for layer in layers:
            run("tar", "-C", root, "-xf", layer)
        return root, json.loads(config.read_text())


@functools.cache
def release() -> Path:
    """Returns a folder with the image archive of a release."""
    if options.release:
        return Path(options.release)
    work = new_folder()
    for architecture, cpu in zip(ARCHITECTURES, ("x86_64", "aarch64")):
        sysroot, installed = work / architecture / "sysroot", work / architecture / "installed"
        run("install", "-D", shutil.which("busybox"), sysroot / "bin/busybox")
        run("install", "-D", "--strip", options.azimuth, installed / BINARY)
        write(sysroot / "usr/share/ca-certificates/mozilla/none.crt", "")
        write(installed / DOCUMENTS / "architecture", architecture)
        # This stub for qemu runs the program directly, because both images contain this machine's own BusyBox.
        write(work / f"qemu-{cpu}", '#!/bin/sh\nexec "$@"\n', 0o755)
    # This wrapper forces gzip's fastest level, because the level 9 that image.sh asks for takes seconds.
    write(work / "gzip", f"#!/bin/sh\nexec {shutil.which('gzip')} -1n\n", 0o755)
    with open(work / f"azimuth-{VERSION}-image.tar", "wb") as archive:
        subprocess.run([EXAMPLES / "packaging/image.sh", VERSION, work], stdout=archive, check=True,
                       env={"PATH": f"{work}:{os.environ['PATH']}", "SOURCE_DATE_EPOCH": "0"})
    return work


def push_server_image(registry: Registry) -> None:
    folder, busybox = new_folder(), str(shutil.which("busybox"))
    root = folder / "context/root"
    run("install", "-D", busybox, root / "bin/busybox")
    for name in ("sh", "chmod", "ln", "mkdir"):
        (root / "bin" / name).symlink_to("busybox")
    needed = subprocess.run(["ldd", busybox, options.azimuth], capture_output=True, text=True).stdout
    for library in set(re.findall(r"(/\S+) \(0x", needed)):
        run("cp", "--dereference", "--parents", library, root)
    write(root.parent / "Dockerfile", "FROM scratch\nCOPY root /\nENV PATH=/usr/local/bin:/bin\n")
    buildah = ["buildah", "--root", folder / "storage", "--runroot", folder / "run", "--storage-driver", "vfs"]
    for architecture in ARCHITECTURES:
        write(root / "usr/local/bin/redis-server", f"#!/bin/sh\necho server for {architecture}\n", 0o755)
        registry.client(*buildah, "bud", "--isolation", "chroot", "--pull-never", "--platform", f"linux/{architecture}",
                        "--manifest", "localhost/server", root.parent)
    registry.client(*buildah, "manifest", "push", "--all", "localhost/server", f"docker://{registry.host}/server:stock")


def amd64_only() -> bool:
    """Returns whether the arm64 build of azimuth-redis must be left out. That build runs azimuth, and the real arm64
    binary of a release runs only if an emulator is registered with the kernel."""
    return bool(options.release) and not Path("/proc/sys/fs/binfmt_misc/qemu-aarch64").exists()


def publish(registry: Registry, path: str = "Some-Owner/Some.Repository", folder: Path | None = None,
            user: str = USER, password: str = PASSWORD) -> subprocess.CompletedProcess[str]:
    """Runs publish.sh, and checks that the password is in no tool's arguments, in no output and in no leftover file."""
    spies, temporary = new_folder(), new_folder()
    write(spies / "calls", "")
    for tool in ("skopeo", "buildah", "helm"):
        write(spies / tool, f'#!/bin/sh\necho "$@" >>"{spies}/calls"\nexec "{shutil.which(tool)}" "$@"\n', 0o755)
    done = subprocess.run(
        [str(EXAMPLES / "packaging/publish.sh"), "--server", f"{registry.host}/server:stock",
         *(["--amd64-only"] if amd64_only() else []), str(folder or release()), f"{registry.host}/{path}"],
        env={**registry.anonymous, "PATH": f"{spies}:{os.environ['PATH']}", "TMPDIR": str(temporary),
             "REGISTRY_USER": user, "REGISTRY_PASSWORD": password}, capture_output=True, text=True, timeout=900)
    assert PASSWORD not in (spies / "calls").read_text() + done.stdout + done.stderr
    assert not list(temporary.rglob("auth.json"))
    return done


@functools.cache
def published() -> Registry:
    registry = Registry()
    push_server_image(registry)
    done = publish(registry)
    assert done.returncode == 0, done.stdout + done.stderr
    return registry


@test
def the_image_azimuth_is_the_one_of_the_release(_: Stage) -> None:
    registry = published()
    assert set(registry.tags()) == {f"{name}:{VERSION}" for name in ("azimuth", "azimuth-redis", "charts/azimuth")}
    (made,) = json.loads(run("tar", "-xOf", release() / f"azimuth-{VERSION}-image.tar", "index.json"))["manifests"]
    assert registry.tags()[f"azimuth:{VERSION}"] == made["digest"]
    for architecture in ARCHITECTURES:
        assert registry.pull("azimuth", architecture)[1]["architecture"] == architecture


@test
def the_image_azimuth_redis_has_the_server_and_the_azimuth_of_its_architecture(_: Stage) -> None:
    for architecture in ARCHITECTURES[:1] if amd64_only() else ARCHITECTURES:
        root, image = published().pull("azimuth-redis", architecture)
        assert image["architecture"] == architecture
        assert image["config"]["Healthcheck"]["Test"] == ["CMD", "azimuth", "status", "--ready"]
        for path in (BINARY, DOCUMENTS):
            run("diff", "-r", root / path, published().pull("azimuth", architecture)[0] / path)
        start = ["env", *image["config"]["Env"], shutil.which("chroot"), root, *image["config"]["Entrypoint"]]
        assert run(*start, "--version") == f"server for {architecture}\n"
        assert run(*start, "azimuth", "--version") == run(options.azimuth, "--version")


@test
def the_chart_uses_the_pushed_image_unless_the_values_name_another(_: Stage) -> None:
    registry = published()
    for value, image in {
            "replicas=3": f"{registry.prefix}/azimuth:{VERSION}",
            "image.tag=next": f"{registry.prefix}/azimuth:next",
            "image.registry=mirror.test": f"mirror.test/azimuth:{VERSION}",
            "global.imageRegistry=mirror.test": f"mirror.test/azimuth:{VERSION}",
            "image.repository=own/azimuth": f"own/azimuth:{VERSION}",
            "image=own:1": "own:1"}.items():
        manifests = registry.client("helm", "template", "orders", f"oci://{registry.prefix}/charts/azimuth",
                                    "--version", VERSION, "--kube-version", "1.31.0", "--set", value)
        init, redis, azimuth = re.findall(r'image: "(.*)"', manifests)
        assert init == azimuth == image and registry.host not in redis, (value, redis, azimuth)


@test
def a_rerun_pushes_only_what_is_missing(_: Stage) -> None:
    registry, chart = published(), f"charts/azimuth:{VERSION}"
    before = registry.tags()
    assert publish(registry).returncode == 0 and registry.tags() == before

    registry.client("skopeo", "delete", f"docker://{registry.prefix}/{chart}")
    assert chart not in registry.tags()
    assert publish(registry).returncode == 0
    assert registry.tags() == {**before, chart: registry.tags()[chart]}


@test
def a_mistake_is_named_and_nothing_is_pushed(_: Stage) -> None:
    registry = Registry()
    for cause, done in {
            "cannot log in": publish(registry, password="wrong"),
            "set both": publish(registry, user=""),
            "cannot tell whether": publish(registry, user="", password=""),
            "PREFIX must be": publish(registry, path="owner/name:tag"),
            "run release.sh": publish(registry, folder=new_folder())}.items():
        assert done.returncode == 1 and cause in done.stderr, (cause, done.stderr)
    assert not registry.storage.exists()


@test
def nothing_is_pushed_if_one_part_cannot_be_built(_: Stage) -> None:
    without_stock_image = Registry()
    done = publish(without_stock_image)
    assert done.returncode != 0 and "server:stock" in done.stderr, done.stderr
    assert without_stock_image.tags() == {}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--release", help="push the files that release.sh has left in this folder")


if __name__ == "__main__":
    options = harness.parse_options(__doc__, add_options)
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "chroot", "/", "true"]).returncode != 0:
        skip("building an image takes root, and the right to chroot and to make a mount namespace")
    for program in ("docker-registry", "skopeo", "buildah", "busybox"):
        if not shutil.which(program):
            skip(f"{program} is not installed")
    os.environ["PATH"] = f"{provided_by('../lab/tools.sh', 'clients')}/bin:{os.environ['PATH']}"
    harness.run(__doc__, add_options)
