"""Runs the samples of examples/docker on the lab's Docker engine. These helpers build the image azimuth-redis, and
start it as a single container or as the Compose cluster."""
import contextlib
import json
import secrets
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab import Docker, Lab, Writers, wait_patiently

import harness
from resp import Closed

REPOSITORY = Path(__file__).resolve().parents[2]
SAMPLES = REPOSITORY / "examples/docker"
NODES = ("redis-a", "redis-b", "redis-c")
PORTS = [("127.0.0.1", port) for port in (6381, 6382, 6383)]


def build(stage: harness.Stage, server: str, tag: str) -> None:
    """Builds azimuth-redis on top of the image `server`, without a network, and tags the result as `tag`.

    The binary comes from the lab's image azimuth:latest. Unlike a released binary it is dynamically linked, so its
    shared libraries are first added to the server's image.
    """
    lab = Lab.shared(stage)
    files = lab.images.program("azimuth", Path(stage.binary))
    libraries = {path: file for path, file in files.items() if "/lib/" in path}
    lab.load(lab.images[server].derive(f"{server}-libraries", libraries))
    lab.docker().run("docker", "build", "--file", SAMPLES / "Dockerfile", "--target=azimuth-redis", "--tag", tag,
                     f"--build-arg=SERVER={server}-libraries", "--build-arg=AZIMUTH=azimuth:latest", REPOSITORY,
                     env={"DOCKER_BUILDKIT": 1})


def engine(stage: harness.Stage) -> Docker:
    docker = Lab.shared(stage).docker()
    if not docker.succeeds("docker", "image", "inspect", "azimuth-redis"):
        build(stage, "redis:8.8", "azimuth-redis")
        # compose-cluster.yaml uses this name for the image. With the tag in place, Compose does not build it again.
        docker.run("docker", "tag", "azimuth-redis", "azimuth-member")
    return docker


def new_folder() -> Path:
    """Returns a new folder that root owns and all can read, like one that Docker creates for a mount."""
    folder = Path(tempfile.mkdtemp(dir=harness.directory()))
    folder.chmod(0o755)
    return folder


def ask(docker: Docker, port: int, *command: Any, password: str | None = None) -> Any:
    """Waits until the server at `port` has loaded its data, then sends `command` and returns the reply. Only the
    connection is retried, so a command such as INCR never runs twice."""
    def connect() -> Any:
        with contextlib.suppress(OSError, Closed), contextlib.ExitStack() as on_failure:
            client = on_failure.enter_context(docker.client(("127.0.0.1", port), password))
            if str(client.cmd("PING")).startswith(("PONG", "NOAUTH")):
                on_failure.pop_all()
                return client

    with harness.wait_until(connect, 120, f"port {port} answers") as client:
        return client.cmd(*command)


class Container:
    def __init__(self, docker: Docker) -> None:
        self.docker, self.name = docker, "c" + secrets.token_hex(4)

    def inspect(self) -> Any:
        return json.loads(self.docker.run("docker", "inspect", self.name))[0]

    def run(self, *command: str) -> str:
        return self.docker.run("docker", "exec", self.name, *command)

    def log(self) -> str:
        return self.docker.run("sh", "-c", f"docker logs {self.name} 2>&1")

    def ask(self, *command: Any, password: str | None = None) -> Any:
        return ask(self.docker, 6379, *command, password=password)


@contextlib.contextmanager
def container(docker: Docker, *words: str | Path, saves: bool = True,
              publishes: bool = True) -> Iterator[Container]:
    """Starts a container with `docker run WORDS`, yields it, and removes it after the block.

    If `publishes` is true, port 6379 is published. If `saves` is true, the container is stopped with `docker stop`
    before its removal, and must exit with code 0.
    """
    made = Container(docker)
    try:
        docker.run("docker", "run", "--detach", "--name", made.name, *["--publish=127.0.0.1:6379:6379"] * publishes,
                   *words)
        yield made
        if saves:
            docker.run("docker", "stop", made.name)
            harness.in_time((code := made.inspect()["State"]["ExitCode"]) != 137, "it ends before Docker kills it")
            assert code == 0, code
    except Exception as error:
        error.add_note(docker.run("sh", "-c", f"docker logs --tail=40 {made.name} 2>&1", check=False))
        raise
    finally:
        docker.run("docker", "rm", "--force", "--volumes", made.name, check=False)


class Cluster:
    """A copy of the sample compose-cluster.yaml, with the durability set to `quorum`. Use it as a context manager,
    which removes the containers and their volumes at the end."""

    def __init__(self, docker: Docker) -> None:
        self.docker, self.folder = docker, new_folder() / "examples/docker"
        self.file = self.folder / "compose-cluster.yaml"
        self.folder.mkdir(parents=True)
        self.copy_samples()

    def copy_samples(self) -> None:
        shutil.copy(SAMPLES / self.file.name, self.file)
        settings = (SAMPLES / "cluster.toml").read_text()
        self.write_settings(settings.replace('durability = "async"', 'durability = "quorum"'))

    def write_settings(self, text: str) -> None:
        """Replaces cluster.toml by a new file, as git does, so a running container still sees the old file."""
        assert 'durability = "quorum"' in text
        (self.folder / "cluster.toml").unlink(missing_ok=True)
        (self.folder / "cluster.toml").write_text(text)
        (self.folder / "cluster.toml").chmod(0o644)

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if error:
            error.add_note(self.docker.compose(self.file, "logs", "--tail=40", check=False))
        self.docker.compose(self.file, "down", "--volumes", "--remove-orphans", "--timeout=0", check=False)

    def compose(self, *words: str, **env: str | Path) -> str:
        return self.docker.compose(self.file, *words, env=env)

    def writers(self, password: str | None = None) -> Writers:
        return Writers(self.docker, PORTS, password, clients=3)

    def wait_whole(self) -> None:
        def synced() -> bool:
            return all(self.docker.http_get(("127.0.0.1", port), "/readyz/synced", 2)[0] == 200
                       for port in (9381, 9382, 9383))
        wait_patiently(synced, "all three members are in sync", 120)

    def primary(self) -> str:
        def known() -> Any:
            code, body = self.docker.http_get(("127.0.0.1", 9381), "/status")
            return code == 200 and json.loads(body)["primary"]
        return "redis-" + str(wait_patiently(known, "a primary"))

    def addresses(self) -> list[str]:
        return self.docker.run("docker", "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
                               *(f"azimuth-cluster-{node}-1" for node in NODES)).split()
