"""Provides disks that lose unsynced data in a simulated power cut. Each is ext4 on a loop device backed by memory.

A killed test leaves nothing behind: the kernel frees the memory, the device and the mount namespace when the last
process that uses them ends.
"""
import contextlib
import ctypes
import errno
import fcntl
import os
import shutil
import struct
import subprocess

from netns import CLONE_NEWNS, MS_PRIVATE, MS_REC

from harness import LIBC, Skipped, wait_until

DISK_BYTES = 64 << 20
LOOP_CTL_GET_FREE, LOOP_CONFIGURE, LO_FLAGS_AUTOCLEAR = 0x4C82, 0x4C0A, 4
# The layout of struct loop_config, with only `fd` and `info.lo_flags` filled in.
LOOP_CONFIG = struct.Struct("=I56xI240x")
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2
MNT_DETACH = 2


def attach(image: int) -> int:
    """Attaches the file descriptor `image` to a free loop device, and returns a descriptor of the device. Retries if
    another program takes the free device first."""
    with open("/dev/loop-control", "rb") as control:
        for _ in range(100):
            with open(f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}", "r+b", buffering=0) as device:
                try:
                    fcntl.ioctl(device, LOOP_CONFIGURE, LOOP_CONFIG.pack(image, LO_FLAGS_AUTOCLEAR))
                    return os.dup(device.fileno())
                except OSError as error:
                    if error.errno != errno.EBUSY:
                        raise
    raise OSError("all are busy")


def enter_mount_namespace() -> None:
    """Enters a private mount namespace, which applies to this thread and to the threads and processes that it starts
    later."""
    if LIBC.unshare(CLONE_NEWNS) != 0 or LIBC.mount(None, b"/", None, MS_REC | MS_PRIVATE, None) != 0:
        raise Skipped("mounting a disk needs root")


class LoopDisk:
    """An ext4 disk that is mounted at `folder`, which it creates. Call enter_mount_namespace() first."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        if not shutil.which("mkfs.ext4"):
            raise Skipped("there is no mkfs.ext4")
        with open(os.memfd_create("disk"), "r+b") as image:
            image.truncate(DISK_BYTES)
            try:
                self.device = attach(image.fileno())
            except OSError as error:
                raise Skipped(f"there is no loop device: {error}") from None
        self.path = os.readlink(f"/proc/self/fd/{self.device}")
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", self.path], stdin=subprocess.DEVNULL, check=True)
        os.mkdir(folder)
        if not self.mounts():
            os.close(self.device)
            raise Skipped(f"ext4 cannot be mounted: {os.strerror(ctypes.get_errno())}")
        os.chmod(folder, 0o700)

    def mounts(self) -> bool:
        return bool(LIBC.mount(self.path.encode(), self.folder.encode(), b"ext4", 0, b"noinit_itable") == 0)

    def lose_power(self) -> None:
        """Shuts the file system down without a flush, so that no more data or journal entries reach the device."""
        with contextlib.ExitStack() as stack:
            root = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY)
            stack.callback(os.close, root)
            # Never shut down one of the real machine's file systems.
            if os.fstat(root).st_dev != os.fstat(self.device).st_rdev:
                raise RuntimeError(f"{self.folder} is not on {self.path}")
            fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))

    def recover(self) -> None:
        """Drops the page cache and replays the journal, as a boot does."""
        wait_until(lambda: LIBC.umount2(self.folder.encode(), 0) == 0, what="no process uses the disk")
        wait_until(self.mounts, what="the disk is mounted")

    def close(self) -> None:
        LIBC.umount2(self.folder.encode(), MNT_DETACH)
        os.close(self.device)
