#!/usr/bin/python3
"""Builds the images of examples/docker with buildah, and runs them with this machine's redis-server.

Exits 77, saying why, where an image cannot be built (no root, no buildah, no way to make a base image or
to reach package servers). Everything lives in a temporary directory, except the bare root file system
that base_root.sh keeps outside the repository.
"""
# load: 60 s, 50 % of a core
# checks: release
# full: release --with-server

import argparse
import atexit
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

from common import HERE, REPOSITORY, provided_by, run, skip
from harness import free_port

BASE_IMAGE = "localhost/azimuth-test-base"
COMPILER_IMAGE = "localhost/azimuth-test-gcc"
IMAGE = "localhost/azimuth-test"
SERVER_IMAGE = "localhost/azimuth-test-server"
IMAGE_WITH_SERVER = "localhost/azimuth-test-redis"
START_SECONDS_MAX = 120
BUILD_SECONDS_MAX = 1500

passed = 0


def check(condition, what):
    global passed
    if not condition:
        print(f"FAILED: {what}\n{passed} passed, 1 failed", flush=True)
        sys.exit(1)
    passed += 1
    print(f"ok: {what}", flush=True)


def wait_until(condition, what, seconds=START_SECONDS_MAX):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            check(False, f"{what} within {seconds} s")
        time.sleep(0.05)


class Buildah:
    """buildah with a storage of its own, which is gone when the test ends."""

    def __init__(self, directory):
        self.directory = directory
        self.storage = directory / "storage"
        self.driver = "overlay"
        if self.run("from", "scratch", check=False).returncode != 0:
            shutil.rmtree(self.storage, ignore_errors=True)
            self.driver = "vfs"  # slower, but works where overlay mounts do not

    def command(self, *words):
        return ["buildah", "--root", str(self.storage), "--runroot", str(self.directory / "run"),
                "--storage-driver", self.driver, *words]

    def run(self, *words, check=True, timeout=600):
        result = subprocess.run(
            self.command(*words), stdin=subprocess.DEVNULL, text=True, errors="replace", timeout=timeout,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        if check and result.returncode != 0:
            print(result.stdout or "", result.stderr or "", sep="")
            raise SystemExit(f"FAILED: buildah {' '.join(words[:3])} ended with {result.returncode}")
        return result

    def in_container(self, container, *words, **options):
        return self.run("run", "--isolation", "chroot", container, "--", *words, **options)

    def remove(self):
        self.run("rm", "--all", check=False)
        self.run("umount", "--all", check=False)
        shutil.rmtree(self.directory, ignore_errors=True)


def prerequisites():
    if os.geteuid() != 0:
        skip("building an image without a container engine takes root")
    for tool in ("buildah", "redis-server", "redis-cli"):
        if not shutil.which(tool):
            skip(f"{tool} is not installed")


def make_base_image(buildah, tar):
    """A stand-in for Debian's image, with this machine's way to the package servers."""
    created = buildah.run("from", "scratch", check=False)
    if created.returncode != 0:
        skip(f"buildah cannot make a container here: {created.stderr}")
    container = created.stdout.strip()
    root = buildah.run("mount", container).stdout.strip()
    run("tar", "-C", root, "-xf", tar)
    run(HERE / "lend_network.sh", root)
    if buildah.in_container(container, "true", check=False).returncode != 0:
        skip("buildah cannot run a command in a container here (--isolation chroot)")
    buildah.run("commit", container, BASE_IMAGE)
    buildah.run("rm", container)


def make_compiler_image(buildah: Buildah) -> None:
    """A stand-in for GCC's image: the base image with conda-forge's compiler in /usr/local/bin."""
    container = buildah.run("from", BASE_IMAGE).stdout.strip()
    buildah.run("run", "--isolation", "chroot", "--volume", f"{REPOSITORY}/tests/packages.sh:/packages.sh:ro",
                "--volume", f"{shutil.which('micromamba') or skip('micromamba is not installed')}:/usr/bin/micromamba:ro",
                "--env", "AZIMUTH_CACHE=/opt", container, "--", "sh", "-ec",
                ". /packages.sh; azimuth_install $AZIMUTH_GCC; cp -P /opt/toolchain/bin/* /usr/local/bin")
    buildah.run("commit", "--rm", container, COMPILER_IMAGE)


def make_server_image(buildah: Buildah) -> None:
    """A stand-in for Redis's image: this machine's server and its libraries, with none of azimuth's."""
    container = buildah.run("from", "scratch").stdout.strip()
    root = buildah.run("mount", container).stdout.strip()
    programs = [shutil.which(name) for name in ("redis-server", "sh", "cat", "chmod", "chown", "find", "grep", "id", "ln",
                                                "mkdir", "setpriv", "true")]
    libraries = {path for program in programs for path in re.findall(r"(/\S+) \(0x", run("ldd", program))}
    run("cp", "--dereference", "--parents", *libraries, root)
    for folder in ("bin", "data", "etc"):
        os.makedirs(f"{root}/{folder}", exist_ok=True)
    run("cp", "--dereference", *programs, f"{root}/bin")
    pathlib.Path(root, "etc/passwd").write_text("root:x:0:0::/:/bin/sh\nredis:x:999:999::/data:/bin/sh\n")
    pathlib.Path(root, "etc/group").write_text("root:x:0:\nredis:x:999:\n")
    buildah.run("config", "--workingdir", "/data", "--env", "PATH=/usr/local/bin:/bin", container)
    buildah.run("commit", "--rm", container, SERVER_IMAGE)


def make_context(folder, binary):
    """What the ignore file lets into the build, with `binary` as the prebuilt one."""
    for line in (REPOSITORY / "examples/docker/Dockerfile.dockerignore").read_text().splitlines():
        if line.startswith("!"):
            (folder / line[1:]).parent.mkdir(parents=True, exist_ok=True)
            run("cp", "-r", binary if line.startswith("!build/") else REPOSITORY / line[1:], folder / line[1:])
    # That much of the stage that compiles is cheap: CMake finds every file that it needs, and one of them compiles.
    run("cmake", "--preset", "release", "-DAZIMUTH_TESTS=OFF", "-B", folder.parent / "configured", cwd=folder)
    run("ninja", "-C", folder.parent / "configured", "CMakeFiles/azimuth_proxy.dir/proxy/live/assets.cpp.o")
    return folder


def build_image(buildah, context, tag, *options):
    started = time.monotonic()
    built = buildah.run(
        "bud", "--isolation", "chroot", "--format", "docker", "--pull-never", "--build-arg", f"BASE={BASE_IMAGE}",
        "--ignorefile", str(REPOSITORY / "examples/docker/Dockerfile.dockerignore"),
        "-f", str(REPOSITORY / "examples/docker/Dockerfile"), "-t", tag, *options, str(context),
        check=False, timeout=BUILD_SECONDS_MAX)
    if built.returncode != 0:
        said = built.stdout + built.stderr
        print("\n".join(said.splitlines()[-40:]))
        if any(each in said for each in ("Unable to fetch", "Failed to fetch", "Temporary failure", "Connection timed out")):
            skip("package servers cannot be reached")
    check(built.returncode == 0, f"{tag} builds ({time.monotonic() - started:.0f} s)")


def load_image(buildah, archive):
    """Returns its configuration by skopeo: buildah drops the health check of an OCI image."""
    buildah.run("tag", buildah.run("pull", "--quiet", f"oci-archive:{archive}").stdout.strip(), IMAGE)
    return json.loads(run("skopeo", "inspect", "--config", "--raw", f"oci-archive:{archive}"))["config"]


def check_config(config):
    check(config["User"] == "65532:65532", "the image's user is not root, and a number")
    check(config["Entrypoint"] == ["azimuth"], "the entry point is azimuth")
    check(config["Cmd"] == ["run", "--config", "/etc/azimuth/azimuth.toml"], "it runs with the image's settings")
    check(sorted(config["ExposedPorts"]) == ["6380/tcp", "9380/tcp"], "it names its ports")
    check(config["Healthcheck"]["Test"][:3] == ["CMD", "azimuth", "status"], "it has a health check")


def start_redis(directory):
    port = free_port()
    server = subprocess.Popen(
        ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", str(directory)],
        stdout=subprocess.DEVNULL)
    atexit.register(end, server)
    wait_until(lambda: redis_cli(port, "ping") == "PONG", "redis-server answers")
    return port


def redis_cli(port, *words):
    result = subprocess.run(["redis-cli", "-p", str(port), *words], stdout=subprocess.PIPE,
                            stderr=subprocess.DEVNULL, text=True, timeout=20)
    return result.stdout.strip()


def end(process):
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def process_listening_on(port):
    """The process that holds the listening socket of a loopback port, or None."""
    inodes = set()
    for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]:
        words = line.split()
        if words[3] == "0A" and int(words[1].rpartition(":")[2], 16) == port:
            inodes.add(f"socket:[{words[9]}]")
    for entry in pathlib.Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        with contextlib.suppress(OSError):
            for descriptor in (entry / "fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(descriptor) in inodes:
                        return int(entry.name)
    return None


def run_image(buildah, config):
    redis_port, port, admin_port = start_redis(buildah.directory), free_port(), free_port()
    container = buildah.run("from", "--pull-never", IMAGE).stdout.strip()
    check(buildah.in_container(container, "id", "-u").stdout.strip() == "65532", "it runs as user 65532")
    tools = "install -m 0600 /etc/ssl/certs/ca-certificates.crt /var/lib/azimuth/copy && sleep 0"
    check(buildah.in_container(container, "sh", "-c", tools, check=False).returncode == 0,
          "it has CAs, a folder for its state, and the sleep that the Kubernetes samples run")
    check(buildah.in_container(container, "azimuth", "check", "--config", "/etc/azimuth/azimuth.toml",
                               check=False).returncode == 0, "the binary loads, and the image's settings are right")

    # chroot isolation shares the host's network, so the ports are free ones instead of the image's.
    running = subprocess.Popen(
        buildah.command("run", "--isolation", "chroot", container, "--", "azimuth", "run",
                        "--config", "/etc/azimuth/azimuth.toml",
                        "--set", f"redis.address=127.0.0.1:{redis_port}",
                        "--set", f"listen.0.address=127.0.0.1:{port}",
                        "--set", f"admin.address=127.0.0.1:{admin_port}"),
        stdin=subprocess.DEVNULL)
    atexit.register(end, running)
    wait_until(lambda: redis_cli(port, "ping") == "PONG", "azimuth in the container answers")
    check(redis_cli(port, "set", "greeting", "hello") == "OK", "SET through the container")
    check(redis_cli(port, "get", "greeting") == "hello", "GET through the container")
    check(redis_cli(redis_port, "get", "greeting") == "hello", "and Redis has it")

    health = config["Healthcheck"]["Test"][1:]
    health = [word.replace("127.0.0.1:9380", f"127.0.0.1:{admin_port}") for word in health]
    check(buildah.in_container(container, *health, check=False).returncode == 0, "the health check passes")
    check_drain(buildah, container, port, admin_port)

    azimuth = process_listening_on(port)
    check(azimuth is not None and os.stat(f"/proc/{azimuth}").st_uid == 65532, "the process is not root's")
    os.kill(azimuth, signal.SIGTERM)
    check(running.wait(30) == 0, "SIGTERM ends it with exit code 0")
    check(buildah.in_container(container, *health, check=False).returncode != 0,
          "the health check fails once it is gone")


def check_drain(buildah, container, port, admin_port):
    """azimuth-drain, the preStop hook, waits for clients and gives up in time."""
    drain = ["azimuth-drain", "2", f"127.0.0.1:{admin_port}"]
    with socket.create_connection(("127.0.0.1", port)) as client:
        client.sendall(b"PING\r\n")
        check(client.recv(16) == b"+PONG\r\n", "a client is connected")
        check(buildah.in_container(container, *drain, check=False).returncode == 1,
              "azimuth-drain waits while a client is connected")
    drain[1] = "20"
    check(buildah.in_container(container, *drain, check=False).returncode == 0,
          "azimuth-drain ends when the last client has gone")


def run_image_with_server(buildah: Buildah) -> None:
    port, admin_port = free_port(), free_port()
    container = buildah.run("from", "--pull-never", IMAGE_WITH_SERVER).stdout.strip()
    config = json.loads(buildah.run("inspect", "--type", "image", IMAGE_WITH_SERVER).stdout)["Docker"]["config"]
    # chroot isolation shares the host's network and its /dev/shm.
    settings = f"AZIMUTH_SET=admin.address=localhost:{admin_port}\nredis.address=unix:/data/redis.sock"
    inside = ["run", "--isolation", "chroot", "--env", settings, container, "--"]
    running = subprocess.Popen(buildah.command(*inside, *config["Entrypoint"], *config["Cmd"], "--bind", "127.0.0.1",
                                               "--port", str(port)), stdin=subprocess.DEVNULL)
    atexit.register(end, running)
    wait_until(lambda: redis_cli(port, "set", "greeting", "hello") == "OK", "the image with a server answers")
    wait_until(lambda: buildah.run(*inside, *config["Healthcheck"]["Test"][1:], check=False).returncode == 0,
               "its health check passes")
    azimuth = process_listening_on(port)
    check(azimuth is not None and os.stat(f"/proc/{azimuth}").st_uid == 999, "it runs as the server's user")
    loaded = set(re.findall(r"/\S+\.so\S*", pathlib.Path(f"/proc/{azimuth}/maps").read_text()))
    check(all("/usr/local/lib/azimuth/" in path for path in loaded), "azimuth loads no library of the server's image")
    os.kill(azimuth, signal.SIGTERM)
    check(running.wait(30) == 0, "SIGTERM ends it with exit code 0")
    check(pathlib.Path(buildah.run("mount", container).stdout.strip(), "data/dump.rdb").exists(), "and Redis has saved")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--azimuth", help="the binary to put into the image")
    source.add_argument("--archive", help="run this image of release.sh instead of building one")
    parser.add_argument("--compile", action="store_true", help="let the image compile its own instead (minutes)")
    parser.add_argument("--with-server", action="store_true", help="with --azimuth: build and run azimuth-redis too")
    options = parser.parse_args()
    # SIGTERM (ctest's timeout) runs the exit handlers too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    prerequisites()
    buildah = Buildah(pathlib.Path(tempfile.mkdtemp(prefix="azimuth-image-")))
    atexit.register(buildah.remove)
    if options.archive:
        config = load_image(buildah, options.archive)
    else:
        # A prebuilt binary needs this machine's Debian. The stage that compiles is written for Debian 13.
        make_base_image(buildah, provided_by("base_root.sh", *(["trixie"] if options.compile else [])))
        context = make_context(buildah.directory / "context", options.azimuth)
        arguments = ["--build-arg", "BINARY=" + ("build" if options.compile else "prebuilt")]
        if options.compile:
            make_compiler_image(buildah)
            arguments += ["--build-arg", f"COMPILER={COMPILER_IMAGE}"]
        if options.with_server:
            arguments.append("--layers")  # the second build begins with the first one's
        build_image(buildah, context, IMAGE, *arguments)
        config = json.loads(buildah.run("inspect", "--type", "image", IMAGE).stdout)["Docker"]["config"]
    check_config(config)
    run_image(buildah, config)
    if options.with_server and not options.archive:
        make_server_image(buildah)
        # AZIMUTH=bundle is the default, but buildah 1.28 skips a stage that only a default names.
        build_image(buildah, context, IMAGE_WITH_SERVER, *arguments, "--target", "azimuth-redis",
                    "--build-arg", f"SERVER={SERVER_IMAGE}", "--build-arg", "AZIMUTH=bundle")
        run_image_with_server(buildah)
    print(f"{passed} passed, 0 failed")


if __name__ == "__main__":
    main()
