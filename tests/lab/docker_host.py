"""A host with a Docker engine and Compose."""
from collections.abc import Mapping
from pathlib import Path

from box import Word
from images import ContainerHost


class Docker(ContainerHost):
    """A Docker host. Its connect() reaches published ports at 127.0.0.1, and containers at their own addresses."""

    importer = ("docker", "load", "--quiet", "--input")

    def start_services(self) -> None:
        plugins = Path(self.box.environment["HOME"], ".docker/cli-plugins")
        self.run("sh", "-c", 'mkdir -p "$0" && ln -sf "$(command -v docker-compose)" "$0"', plugins)
        self.start_engine()
        self.load_images()

    def start_engine(self) -> None:
        # Start containerd separately, as systemd does. dockerd could start containerd itself, but would wait only 15 s
        # for it to come up.
        if not self.has_daemon("containerd"):
            self.start_containerd('disabled_plugins = ["io.containerd.grpc.v1.cri"]\n')
        programs = self.box.tools["engines"] / "usr"
        # By default dockerd lowers its OOM score. That needs CAP_SYS_RESOURCE, which the lab may lack, so pass 0.
        self.start_daemon("dockerd", "dockerd", "--oom-score-adjust=0", "--storage-driver=overlay2",
                          "--containerd=/run/containerd/containerd.sock",
                          "--exec-opt=native.cgroupdriver=cgroupfs", f"--init-path={programs}/bin/tini-static",
                          f"--userland-proxy-path={programs}/sbin/docker-proxy")
        self.wait_for("dockerd", lambda: self.succeeds("docker", "version"))

    def restart_engine(self) -> None:
        """Restarts dockerd, as `systemctl restart docker` does. All containers stop, and each one's restart policy
        decides whether it starts again."""
        self.stop_daemon("dockerd")
        self.start_engine()

    def compose(self, file: str | Path, *args: Word, env: Mapping[str, Word] | None = None, check: bool = True,
                input: str | None = None) -> str:
        return self.run("docker-compose", "--file", file, *args, env=env, check=check, input=input)
