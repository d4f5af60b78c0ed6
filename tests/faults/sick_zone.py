"""A cluster in three zones of one region, whose network links and disks can be made slow.

    with Zones(stage) as cluster:
        cluster.shape("eu1", round_trip_ms=200)
        cluster.disks["eu2"].set_sync_ms(500)
"""
import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any
from unittest import mock

import netns
import harness
from harness import Stage
from regions import Regions, compiled

MEMBERS = ("eu1", "eu2", "eu3")
# Every kernel has this TCP congestion control algorithm, so packet loss has the same effect on every test machine.
CONGESTION = "reno"


class SlowDisk:
    """Simulates a slow disk by preloading slow_disk.c, which delays fsync(). The delay is 0 until set_sync_ms() is
    called."""

    def __init__(self) -> None:
        folder = pathlib.Path(tempfile.mkdtemp(prefix="disk-", dir=harness.directory()))
        self.delay_file, self.syncs_file = folder / "delay", folder / "syncs"
        self.delay_file.touch()
        self.syncs_file.touch()

    @contextlib.contextmanager
    def attached(self) -> Iterator[None]:
        """Makes the processes that are started inside the `with` block use this disk."""
        with mock.patch.dict(os.environ, LD_PRELOAD=compiled("slow_disk.c", "-shared", "-fPIC"),
                             SLOW_DISK_DELAY=str(self.delay_file), SLOW_DISK_SYNCS=str(self.syncs_file),
                             ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"):
            yield

    def set_sync_ms(self, sync_ms: int) -> None:
        os.truncate(self.delay_file, sync_ms)

    def syncs(self) -> int:
        """Returns how many syncs have finished."""
        return self.syncs_file.stat().st_size


class Zones(Regions):
    """A cluster with the members eu1, eu2 and eu3, each in its own zone. eu1 is the primary. Each member has one
    SlowDisk, which its azimuth and its Redis share."""

    tests_impairment = True

    def __init__(self, stage: Stage, start: bool = True, **options: Any) -> None:
        super().__init__(stage, MEMBERS, congestion=CONGESTION, between_zones=True, start=False, **options)
        self.disks = {name: SlowDisk() for name in MEMBERS}
        if start:
            self.start()

    def start(self) -> None:
        for name, disk in self.disks.items():
            self[name].redis.kill()  # This Redis was started without the slow disk, so it needs a restart.
            with disk.attached():
                self[name].redis.restart()
                self[name].start()
        self.wait_whole()
        self.up()


def doctor(node: netns.PlacedNode) -> list[dict[str, Any]]:
    """Returns the warnings and problems of `azimuth doctor` on that node's machine."""
    with node.place.net.inside():
        done = subprocess.run([node.binary, "doctor", "--json", node.file], capture_output=True, timeout=120)
    return [each for each in json.loads(done.stdout) if each["level"] != "ok"]
