"""Tests the choice between io_uring and epoll: the setting `node.io`, the fallback to epoll, and the status report."""
# checks: dev
# load: 5 s, 25 % of a core
import contextlib
import ctypes
import functools
import json
import os
import resource
import signal
import struct
import subprocess
import urllib.request
from typing import Callable, Iterator

import harness
import seccomp
from harness import Stage, free_port, only_azimuth
from resp import Client

PR_CAPBSET_DROP, CAP_IPC_LOCK = 24, 14


def kernel_features() -> int:
    """Returns the kernel's IORING_FEAT_* bits, or 0 if this process cannot create an io_uring with DEFER_TASKRUN."""
    params = ctypes.create_string_buffer(struct.pack("III", 0, 0, 3 << 12), 120)
    fd = harness.LIBC.syscall(seccomp.IO_URING_SETUP, 1, params)
    if fd < 0:
        return 0
    os.close(fd)
    return int(struct.unpack_from("I", params.raw, 20)[0])


def lock_no_memory() -> None:
    # Drop CAP_IPC_LOCK, which would exempt root from the limit on locked memory.
    harness.LIBC.prctl(PR_CAPBSET_DROP, CAP_IPC_LOCK, 0, 0, 0)
    resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, 0))


def kill_for_io_uring() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    seccomp.forbid_io_uring(seccomp.KILL_PROCESS)


@contextlib.contextmanager
def started(stage: Stage, io: str, confine: Callable[[], None]) -> Iterator[tuple[subprocess.Popen[str], int, int]]:
    def child() -> None:
        harness.LIBC.prctl(harness.PR_SET_PDEATHSIG, 9)
        confine()

    port, admin = free_port(), free_port()
    redis = stage.redis("--repl-diskless-sync-delay", "0")
    argv = [stage.binary, "run", "--listen", f"127.0.0.1:{port}", "--redis", redis.endpoint, "--workers", "2",
            "--admin", f"127.0.0.1:{admin}", "--set", f'node.io="{io}"']
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, preexec_fn=child) as node:
        try:
            yield node, port, admin
        finally:
            node.kill()


def io_in_use(stage: Stage, io: str, confine: Callable[[], None] = lambda: None) -> str:
    """Starts a node with `node.io` set to `io`, and returns the backend that it reports: "io_uring" or "epoll".

    Also checks that the node serves clients, that its open file descriptors match the reported backend, and that it
    logs nothing about io_uring. `confine` runs in the child process before azimuth starts.
    """
    with started(stage, io, confine) as (node, port, admin):
        assert node.stdout is not None and node.stdout.readline().startswith("azimuth ready"), node.wait(60)
        with Client(("127.0.0.1", port)) as client:
            assert [client.cmd("INCR", "n") for _ in range(10)] == list(range(1, 11))
        with urllib.request.urlopen(f"http://127.0.0.1:{admin}/status", timeout=30) as page:
            said = str(json.load(page)["io"])
        table = subprocess.run([stage.binary, "status", "--addr", f"127.0.0.1:{admin}"], capture_output=True,
                               text=True, timeout=60, preexec_fn=confine).stdout
        assert f" s, {said})" in table, table
        files = subprocess.run(["ls", "-l", f"/proc/{node.pid}/fd"], capture_output=True, text=True).stdout
        assert files.count("[io_uring]") == (2 if said == "io_uring" else 0), files
        node.terminate()
        log = node.communicate(timeout=60)[1]
        assert node.returncode == 0 and "uring" not in log, log
        return said


@only_azimuth
def the_setting_decides(stage: Stage) -> None:
    features, no_iowait = kernel_features(), 1 << 17
    assert io_in_use(stage, "epoll") == "epoll"
    assert io_in_use(stage, "auto") == ("io_uring" if features & no_iowait else "epoll")
    assert not features or io_in_use(stage, "io_uring") == "io_uring"


@only_azimuth
def without_a_ring_it_falls_back_in_silence(stage: Stage) -> None:
    assert io_in_use(stage, "auto", seccomp.forbid_io_uring) == "epoll"
    # Either backend is fine here, because only some kernels count an io_uring as locked memory.
    io_in_use(stage, "auto", lock_no_memory)


@only_azimuth
def epoll_is_safe_under_a_filter_that_kills(stage: Stage) -> None:
    with started(stage, "io_uring", kill_for_io_uring) as (node, _, _):
        assert node.wait(60) == -signal.SIGSYS
    assert io_in_use(stage, "epoll", kill_for_io_uring) == "epoll"
    with started(stage, "epoll", kill_for_io_uring) as (node, _, admin):
        assert node.stdout is not None and node.stdout.readline().startswith("azimuth ready")
        # A backup creates further event loops, in the node and in the `azimuth backup` process. Those must not try
        # io_uring either.
        file = os.path.join(harness.directory(), "confined.rdb")
        subprocess.run([stage.binary, "backup", file, "--addr", f"127.0.0.1:{admin}"], capture_output=True, timeout=60,
                       preexec_fn=kill_for_io_uring, check=True)


@only_azimuth
def a_ring_that_was_asked_for_and_is_forbidden_ends_the_start(stage: Stage) -> None:
    with started(stage, "io_uring", seccomp.forbid_io_uring) as (node, _, _):
        log = node.communicate(timeout=60)[1]
        assert node.returncode == 1 and "node.io is io_uring, but a seccomp profile" in log, log


@only_azimuth
def a_thread_that_is_refused_ends_the_start_with_its_cause(stage: Stage) -> None:
    for verdict, advice in ((seccomp.FAIL_WITH_EPERM, "ENOSYS"), (seccomp.FAIL_WITH_EAGAIN, "TasksMax")):
        with started(stage, "epoll", functools.partial(seccomp.forbid, seccomp.CLONE3, verdict)) as (node, _, _):
            log = node.communicate(timeout=60)[1]
            assert node.returncode == 1 and "cannot start a thread" in log and advice in log, log
    assert io_in_use(stage, "epoll", lambda: seccomp.forbid(seccomp.CLONE3, seccomp.FAIL_WITH_ENOSYS)) == "epoll"


if __name__ == "__main__":
    harness.run(__doc__)
