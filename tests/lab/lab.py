"""The entry point of the lab, which runs Docker and Kubernetes on simulated hosts (see README.md). Importing this
module adds tests/e2e to sys.path, so import it before any module from that folder."""
import argparse
import atexit
import contextlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, ClassVar

from box import Box, Host, new_box, side_by_side, wait_patiently
from docker_host import Docker
from images import Catalogue, Folder, Image, Link
from kube import Kubernetes, Namespace, Node
from traffic import Writers

__all__ = ["Docker", "Folder", "Host", "Image", "Kubernetes", "Lab", "Link", "Namespace", "Node", "Writers",
           "add_options", "wait_patiently"]

RUNNING_LAB = "AZIMUTH_LAB"


def add_options(parser: argparse.ArgumentParser) -> None:
    """Adds the lab's command-line options. Pass this function to harness.run()."""
    parser.add_argument("--previous", metavar="BINARY", help="an earlier release, for the image azimuth:previous")


def running_box() -> Box:
    """Attaches to the running lab that the environment variable AZIMUTH_LAB names, and returns its Box (the host that
    contains all other hosts). Exits if there is no such lab."""
    folder = Path(os.environ.get(RUNNING_LAB, ""))
    if not (folder / "memory.pid").exists():
        sys.exit(f"{RUNNING_LAB}={os.environ.get(RUNNING_LAB, '')} names no running lab: run by_hand.py up anew")
    return Box(folder)


class Lab:
    """A context manager for a new lab, or for the running one that AZIMUTH_LAB names. Exits with 77 (skipped) if the
    machine cannot run a lab."""

    _shared: ClassVar["Lab | None"] = None

    def __init__(self, stage: Any) -> None:
        self._options = stage.options
        self._stack = contextlib.ExitStack()

    @classmethod
    def shared(cls, stage: Any) -> "Lab":
        """Returns the lab that all tests of this program share. It starts at the first call and ends at exit."""
        if cls._shared is None:
            cls._shared = cls(stage).__enter__()
            atexit.register(cls._shared.__exit__)
        return cls._shared

    def __enter__(self) -> "Lab":
        with contextlib.ExitStack() as stack:
            self.box = running_box() if os.environ.get(RUNNING_LAB) else stack.enter_context(new_box())
            self.images = Catalogue(self.box)
            self.images.add_azimuth(Path(self._options.azimuth), "azimuth:latest", "azimuth:next")
            if previous := getattr(self._options, "previous", None):
                self.images.add_azimuth(Path(previous), "azimuth:previous")
            self._kubernetes = Kubernetes(self.box, self.images)
            self._docker = Docker(self.box, "docker", 2, self.images)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def kubernetes(self, zones: Sequence[str | None] = ("z1", "z2", "z3"), topology_labels: bool = True) -> Kubernetes:
        """Returns a cluster with one node (n1, n2, ...) for each entry of `zones`. An entry of None gives a node
        without zone and region labels. A later call rearranges the same cluster.

        With `topology_labels`, pods get their node's zone and region as labels, as they do from Kubernetes 1.35 on.
        """
        self._kubernetes.arrange(zones, topology_labels)
        return self._kubernetes

    def docker(self) -> Docker:
        self._docker.power_on()
        self._docker.load_images()
        return self._docker

    def load(self, *images: Image) -> None:
        """Adds or replaces images. Running hosts load them now, and other hosts load them when they boot."""
        self.images.add(*images)
        side_by_side(*(host.load_images for host in (self._docker, *self._kubernetes.nodes.values()) if host.is_on))
