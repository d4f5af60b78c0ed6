"""Forbids io_uring as Docker's default seccomp profile does, so that azimuth has to fall back to epoll."""
import ctypes
import struct

IO_URING_SETUP, CLONE3 = 425, 435  # The numbers of these system calls are the same on every architecture.
PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS = 22, 2, 38
LOAD_CALL, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
FAIL_WITH_EPERM, KILL_PROCESS, ALLOW = 0x50001, 0x80000000, 0x7FFF0000
FAIL_WITH_EAGAIN, FAIL_WITH_ENOSYS = 0x5000B, 0x50026


def forbid_io_uring(verdict: int = FAIL_WITH_EPERM) -> None:
    """Forbids io_uring for the calling thread, and for all threads and processes that it starts from now on."""
    forbid(IO_URING_SETUP, verdict)


def forbid(call: int, verdict: int) -> None:
    steps = [(LOAD_CALL, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1, call), (RETURN, 0, 0, verdict), (RETURN, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    # The first attempt succeeds only for root. Other users must set no_new_privs before they install a filter.
    if prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0) != 0:
        prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
        assert prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0) == 0, ctypes.get_errno()
