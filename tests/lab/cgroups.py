"""Manages the lab's cgroups, of version 1 or 2. They are nested in the cgroup of the program that starts the lab (the
"caller"), so that program's resource limits also apply to the lab.

    caller's / azimuth-lab-ID / HOST / daemons       the host's own processes
                                     / kubepods ...  the cgroups that the host's container engine creates

In version 2, a cgroup that enables controllers for its children cannot hold processes itself. While a lab runs, the
processes of the caller's cgroup are therefore moved to its child `azimuth-callers`. Under systemd, the lab refuses to
start unless that cgroup is delegated (Delegate=yes), because systemd manages all other cgroups itself.
"""
import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from pathlib import Path

MOUNT = Path("/sys/fs/cgroup")
VERSION = 2 if (MOUNT / "cgroup.controllers").exists() else 1
NEEDED = {1: {"cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"}, 2: {"cpu", "memory", "pids"}}
PREFIX = "azimuth-lab-"
CALLERS = "azimuth-callers"
DAEMONS = "daemons"
# The lab gets this multiple of the default CPU weight. With the default weight, all hosts together would get only as
# much processor time as a single busy process outside the lab, such as a compiler.
WEIGHT = 4
REMOVAL_SECONDS_MAX = 120
DELEGATE = "run it under `systemd-run --scope -p Delegate=yes`"


class Unusable(Exception):
    """This machine's cgroups cannot hold a lab."""


def of_caller() -> dict[str, Path]:
    """Returns this process's cgroup folder in each mounted hierarchy. The keys are the hierarchies' controllers, such
    as "cpu,cpuacct". The key for cgroups version 2 is the empty string."""
    mounts = [line.split() for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    found = {}
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        for _, _, _, root, point, *_, kind, _, options in mounts:
            fits = kind == "cgroup" and controllers.split(",")[0] in options.split(",") if controllers else (
                kind == "cgroup2")
            if fits and Path(point).is_relative_to(MOUNT) and Path(path).is_relative_to(root):
                group = point / Path(path).relative_to(root)
                found[controllers] = group.parent if group.name == CALLERS else group
    return found


def words(file: Path) -> list[str]:
    return file.read_text().split()


def check(callers: dict[str, Path]) -> None:
    """Raises Unusable unless a lab can be nested below these cgroups."""
    offered = words(callers[""] / "cgroup.controllers") if VERSION == 2 else ",".join(callers).split(",")
    if missing := NEEDED[VERSION] - set(offered):
        advice = f": {DELEGATE}" if VERSION == 2 else ""
        raise Unusable(f"this cgroup lacks the controllers {', '.join(sorted(missing))}{advice}")
    if not all(os.access(group, os.W_OK) for group in callers.values()):
        raise Unusable("the cgroups are read-only")
    if VERSION == 2 and not is_delegated(callers[""]):
        raise Unusable(f"the cgroup {callers['']} belongs to systemd: {DELEGATE}")


def is_delegated(group: Path) -> bool:
    marks = {"trusted.delegate", "user.delegate"}
    return group == MOUNT or not Path("/run/systemd/system").exists() or any(
        marks & set(os.listxattr(above)) for above in (group, *group.parents) if above.is_relative_to(MOUNT))


@contextlib.contextmanager
def locked(group: Path) -> Iterator[None]:
    """Locks the cgroup, so that labs which start or end at the same time change it one at a time."""
    descriptor = os.open(group, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def make(group: Path) -> None:
    group.mkdir(exist_ok=True)
    # A new cpuset accepts no process until it has CPUs and memory nodes, so copy those from the parent.
    if VERSION == 1 and (group / "cpuset.cpus").exists():
        for name in ("cpuset.cpus", "cpuset.mems"):
            (group / name).write_text((group.parent / name).read_text())


def move_processes(source: Path, target: Path) -> None:
    # The kernel lists a process outside our pid namespace as 0. Such a process cannot be moved, so it is skipped.
    while pids := set(words(source / "cgroup.procs")) - {"0"}:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                (target / "cgroup.procs").write_text(pid)


def hand_down(group: Path, sign: str = "+") -> None:
    """Enables all of a cgroup's controllers for its children, or disables them if `sign` is "-". Does nothing with
    cgroups version 1."""
    if VERSION == 2:
        (group / "cgroup.subtree_control").write_text(" ".join(sign + c for c in words(group / "cgroup.controllers")))


def split(group: Path, leaf: str) -> None:
    """Moves a cgroup's processes into its child `leaf`, and enables the controllers for its children. Version 2 allows
    limits on the children only if the parent itself holds no process."""
    make(group / leaf)
    move_processes(group, group / leaf)
    hand_down(group)


def make_for_lab(group: Path) -> None:
    caller = group.parent
    with locked(caller):
        if VERSION == 2 and (caller / "cgroup.type").exists():
            split(caller, CALLERS)
        elif VERSION == 2 and not NEEDED[2] <= set(words(caller / "cgroup.subtree_control")):
            raise Unusable("the machine's root cgroup does not hand down cpu, memory and pids")
        make(group)
    hand_down(group)
    for name, default in (("cpu.shares", 1024), ("cpu.weight", 100)):
        if (group / name).exists():
            (group / name).write_text(str(WEIGHT * default))


def remove(groups: list[Path]) -> None:
    """Removes these cgroups and their descendants, waiting for their processes to exit. The caller must already have
    killed the processes."""
    deadline = time.monotonic() + REMOVAL_SECONDS_MAX
    while left := [Path(folder) for group in groups for folder, _, _ in os.walk(group, topdown=False)]:
        if time.monotonic() > deadline:
            raise TimeoutError(f"processes remain in {left[0]}")
        for folder in left:
            with contextlib.suppress(OSError):
                # In version 1, the killed processes of a paused container exit only after they are thawed.
                if (folder / "freezer.state").exists():
                    (folder / "freezer.state").write_text("THAWED")
                folder.rmdir()
        time.sleep(0.05)


def remove_for_lab(groups: list[Path]) -> None:
    """Removes a lab's cgroups. If no other lab is running, this also undoes what make_for_lab() did to the parent
    cgroup, by moving the processes in CALLERS back there."""
    remove(groups)
    for caller in [group.parent for group in groups]:
        with locked(caller):
            if (caller / CALLERS).exists() and not any(caller.glob(PREFIX + "*")):
                hand_down(caller, "-")
                move_processes(caller / CALLERS, caller)
                remove([caller / CALLERS])
