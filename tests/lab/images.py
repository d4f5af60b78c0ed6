"""Assembles the lab's container images directly from files, without a registry or `docker build`. Also defines
ContainerHost, a host that loads these images into its container engine."""
import dataclasses
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from box import HERE, Box, Host

DOCKER_EXAMPLES = HERE.parents[1] / "examples/docker"
BIN = "/usr/local/bin"
PAUSE = "pause:lab"
SECOND = 10**9  # Docker's health checks give durations in nanoseconds.


class Folder(NamedTuple):
    owner: int = 0
    mode: int = 0o755


class Link(NamedTuple):
    target: str


# `Files` maps paths in the image to their sources. A Path is copied, and a str is the content itself. Programs and
# scripts become executable.
Source = Path | str | Folder | Link
Files = Mapping[str, Source]


class Layer(NamedTuple):
    # `content` is an uncompressed tar archive, and `digest` is its SHA-256 in hex.
    content: bytes
    digest: str

    @staticmethod
    def of_tar(content: bytes) -> "Layer":
        return Layer(content, hashlib.sha256(content).hexdigest())

    @staticmethod
    def of(files: Files) -> "Layer":
        content = io.BytesIO()
        with tarfile.open(fileobj=content, mode="w") as tar:
            for path, source in files.items():
                add(tar, path.lstrip("/"), source.read_bytes() if isinstance(source, Path) else source)
        return Layer.of_tar(content.getvalue())


def add(tar: tarfile.TarFile, name: str, source: bytes | str | Folder | Link) -> None:
    entry, content = tarfile.TarInfo(name), b""
    if isinstance(source, Folder):
        entry.type, entry.mode, entry.uid, entry.gid = tarfile.DIRTYPE, source.mode, source.owner, source.owner
    elif isinstance(source, Link):
        entry.type, entry.linkname = tarfile.SYMTYPE, source.target
    else:
        content = source.encode() if isinstance(source, str) else source
        entry.size, entry.mode = len(content), 0o755 if content.startswith((b"#!", b"\x7fELF")) else 0o644
    tar.addfile(entry, io.BytesIO(content))


@dataclasses.dataclass(frozen=True)
class Image:
    tag: str
    layers: tuple[Layer, ...]
    # `config` has the keys that `docker inspect` shows under Config, such as Entrypoint, Cmd, User and Env.
    config: Mapping[str, Any]
    users: Mapping[str, int]

    def derive(self, tag: str, files: Files | None = None, users: Mapping[str, int] | None = None,
               **config: Any) -> "Image":
        """Returns a new image that adds `files`, `users` and `config` to this one, like FROM in a Dockerfile. `users`
        maps names to UIDs, and each user gets a group of the same name and number."""
        everybody = {**self.users, **(users or {})}
        accounts = {
            "/etc/passwd": "".join(f"{name}:x:{n}:{n}::/:/bin/sh\n" for name, n in everybody.items()),
            "/etc/group": "".join(f"{name}:x:{n}:\n" for name, n in everybody.items())}
        added = tuple(Layer.of(each) for each in (files, accounts if users else None) if each)
        return Image(tag, self.layers + added, {**self.config, **config}, everybody)

    def description(self) -> str:
        """Returns the image's configuration as JSON. The tag is included as a label, so that two tags with the same
        files still get different image ids, as two real releases would."""
        return json.dumps({
            "architecture": "amd64", "os": "linux", "config": {**self.config, "Labels": {"lab": self.tag}},
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + each.digest for each in self.layers]}})

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.description().encode()).hexdigest()


def write_archive(images: list[Image], path: Path) -> None:
    """Writes the images to `path` in the format of `docker save`, which containerd reads too."""
    blobs = {layer.digest: layer.content for image in images for layer in image.layers}
    blobs |= {image.digest: image.description().encode() for image in images}
    blobs["manifest.json"] = json.dumps([
        {"Config": image.digest, "RepoTags": [image.tag], "Layers": [layer.digest for layer in image.layers]}
        for image in images]).encode()
    with tarfile.open(path, "w") as tar:
        for name, content in blobs.items():
            add(tar, name, content)


class Catalogue(dict[str, Image]):
    """The images of a lab, by their tags."""

    def __init__(self, box: Box) -> None:
        debian = Layer.of_tar((box.tools["base"] / "layer.tar").read_bytes())
        with tarfile.open(fileobj=io.BytesIO(debian.content)) as tar:
            self._in_debian = {os.path.basename(name) for name in tar.getnames()}
        self.debian = Image("debian:lab", (debian,), {"Env": [f"PATH={BIN}:/usr/sbin:/usr/bin:/sbin:/bin"]},
                            {"root": 0, "nobody": 65534})
        self.add(self.debian.derive(PAUSE, {"/pause": box.tools["engines"] / "usr/bin/tini-static"}, User="65534",
                                    Entrypoint=["/pause", "--", "sleep", "infinity"]),
                 self._server("redis:8.8", "redis", box.tools["redis"]),
                 self._server("valkey/valkey:9", "valkey", box.tools["valkey"]))
        if haproxy := shutil.which("haproxy", path=box.environment["PATH"]):
            self.add(self._haproxy(Path(haproxy)))

    def add(self, *images: Image) -> None:
        self.update({image.tag: image for image in images})

    def program(self, name: str, binary: Path) -> Files:
        """Returns the files that an image needs to run `binary` as /usr/local/bin/NAME: the binary itself, and those of
        its shared libraries that the Debian base layer lacks."""
        files = {f"{BIN}/{name}": binary}
        listing = subprocess.run(["ldd", binary], capture_output=True, text=True).stdout
        for library, path in re.findall(r"(\S+) => (/.*) \(0x", listing):
            if "/../lib/" in path:  # conda-forge's programs look for libraries relative to their own path.
                files[f"/usr/local/lib/{library}"] = Path(path)
            elif library not in self._in_debian:
                files[f"/usr/lib/x86_64-linux-gnu/{library}"] = Path(path)
        return files

    def add_azimuth(self, binary: Path, *tags: str) -> None:
        """Adds an image like the one that examples/docker/Dockerfile builds."""
        image = self.debian.derive(
            tags[0], {**self.program("azimuth", binary), f"{BIN}/azimuth-drain": DOCKER_EXAMPLES / "drain.sh",
                      "/etc/azimuth": Folder(), "/etc/azimuth/azimuth.toml": DOCKER_EXAMPLES / "azimuth.toml",
                      "/var/lib/azimuth": Folder(65532, 0o750)},
            {"azimuth": 65532}, User="65532:65532", ExposedPorts={"6380/tcp": {}, "9380/tcp": {}},
            Entrypoint=["azimuth"], Cmd=["run", "--config", "/etc/azimuth/azimuth.toml"],
            Healthcheck={"Test": ["CMD", "azimuth", "status", "--addr", "127.0.0.1:9380"], "Interval": 5 * SECOND,
                         "Timeout": 3 * SECOND, "StartPeriod": 10 * SECOND, "Retries": 3})
        self.add(*(image.derive(tag) for tag in tags))

    def _server(self, tag: str, kind: str, tools: Path) -> Image:
        files: dict[str, Source] = {f"{BIN}/docker-entrypoint.sh": HERE / "server_entry.sh", "/data": Folder(999)}
        links = {"sentinel": "server", "check-rdb": "server", "check-aof": "server"}
        for program in ("server", "cli", "benchmark"):
            files |= self.program(f"{kind}-{program}", tools / "bin" / program)
            links[program] = program
        for name, program in links.items():
            # Valkey's image also offers its programs under Redis's names, such as redis-cli.
            for prefix in (kind, "redis"):
                files.setdefault(f"{BIN}/{prefix}-{name}", Link(f"{kind}-{program}"))
        return self.debian.derive(tag, files, {kind: 999}, Entrypoint=["docker-entrypoint.sh"], Cmd=[f"{kind}-server"],
                                  WorkingDir="/data", Volumes={"/data": {}}, ExposedPorts={"6379/tcp": {}})

    def _haproxy(self, binary: Path) -> Image:
        entry = '#!/bin/sh\ncase $1 in -*) set -- haproxy "$@" ;; esac\nexec "$@"\n'
        return self.debian.derive(
            "haproxy:lab", {**self.program("haproxy", binary), f"{BIN}/docker-entrypoint.sh": entry}, {"haproxy": 99},
            User="99:99", Entrypoint=["docker-entrypoint.sh"], StopSignal="SIGUSR1",
            Cmd=["haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"])


class ContainerHost(Host):
    """A host with a container engine."""

    # Subclasses set this to the command that imports an image archive. The archive's path is appended to it.
    importer: tuple[str, ...]

    def __init__(self, box: Box, name: str, number: int, images: Catalogue) -> None:
        super().__init__(box, name, number)
        self.images = images

    def start_containerd(self, config: str) -> None:
        self.write("/etc/containerd/config.toml", "version = 2\n" + config)
        self.start_daemon("containerd", "containerd")
        self.wait_for("containerd", lambda: self.succeeds("ctr", "version"))

    def load_images(self) -> None:
        """Loads into this host's container engine the images that are new or have changed since the last call."""
        record = self.folder / "images.json"
        loaded = json.loads(record.read_text()) if record.exists() else {}
        if new := [image for image in self.images.values() if loaded.get(image.tag) != image.digest]:
            with tempfile.NamedTemporaryFile(dir=self.folder) as archive:
                write_archive(new, Path(archive.name))
                self.run(*self.importer, archive.name)
            record.write_text(json.dumps(loaded | {image.tag: image.digest for image in new}))
