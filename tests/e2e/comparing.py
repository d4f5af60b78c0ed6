"""Collects the replies of two servers to the same commands, and decides whether they are equivalent."""
import select
import time

import harness
from resp import Client, RespError, frame_end

# Equivalent replies may differ in their bytes. Servers hash with different seeds, so unordered results come in any
# order. TTLs are read a moment apart, and each server assigns its own connection ids.
UNORDERED = {
    b"smembers",
    b"sunion",
    b"sinter",
    b"sdiff",
    b"keys",
    b"hgetall",
    b"hkeys",
    b"hvals",
    b"spop",
    b"srandmember",
    b"acl",
    b"function",
    b"config",
}
SCANS = {b"scan", b"sscan", b"hscan", b"zscan"}
OWN_WORDS = {b"client", b"auth", b"hello"}
NEAR = {b"ttl": 1, b"pttl": 3000}


def same(command, ours, theirs, queue):
    """Returns whether two unequal replies to `command` are nevertheless equivalent.

    For EXEC, `queue` holds the commands of the transaction.
    """
    name = command[0].lower()
    if name == b"exec":
        return same_exec(ours, theirs, queue)
    if type(ours) is not type(theirs):
        return False
    # Azimuth words its own errors as Redis 7.0 does. With any other server version, errors may therefore differ for the
    # commands in OWN_WORDS.
    if isinstance(ours, RespError):
        return ours == theirs or (name in OWN_WORDS and harness.server_version()[1][:2] != (7, 0))
    if name in UNORDERED or (name == b"sort" and b"nosort" in command):
        return unordered(ours) == unordered(theirs)
    if name in SCANS:
        return isinstance(ours, list) and ours[0] == theirs[0] and unordered(ours[1]) == unordered(theirs[1])
    if name in NEAR:
        return abs(ours - theirs) <= NEAR[name]
    if name == b"client":
        return isinstance(ours, int)
    if name == b"hello":
        return isinstance(ours, (list, dict)) and without_id(ours) == without_id(theirs)
    # The bytes of a dump depend on hash table order and on a stream's delivery times, so only the length and the type
    # byte are compared.
    if name == b"dump":
        return isinstance(ours, bytes) and len(ours) == len(theirs) and ours[:1] == theirs[:1]
    return False


def same_exec(ours, theirs, queue):
    if not isinstance(ours, list) or not isinstance(theirs, list):
        return False
    return len(ours) == len(theirs) == len(queue) and all(
        one == two or same(command, one, two, ()) for command, one, two in zip(queue, ours, theirs)
    )


def unordered(value):
    if isinstance(value, dict):
        return sorted((repr(key), unordered(item)) for key, item in value.items())
    if isinstance(value, list):
        return sorted(repr(unordered(item)) for item in value)
    return value


def without_id(value):
    items = [part for pair in value.items() for part in pair] if isinstance(value, dict) else value
    return [item for index, item in enumerate(items) if index == 0 or items[index - 1] != b"id"]


class Side:
    """A connection to one of the two servers that are compared. It sends raw bytes and buffers the raw replies."""

    def __init__(self, address):
        self.client = Client(address, timeout=60)
        self.buf = bytearray()
        self.closed = False

    def send(self, packet):
        try:
            self.client.sock.sendall(packet)
        except ConnectionError:
            # The error is not raised, because collect() will show how many replies arrived before the close.
            self.closed = True

    def collect(self, count, deadline):
        """Reads until `buf` holds `count` replies, and returns the offset in `buf` at which each reply ends.

        The list is shorter if the connection closes or `deadline`, a value of time.monotonic(), passes first.
        """
        ends, pos = [], 0
        sock, buf = self.client.sock, self.buf
        sock.setblocking(False)
        try:
            while True:
                while len(ends) < count and pos < len(buf):
                    end = frame_end(buf, pos)
                    if end < 0:
                        break
                    ends.append(end)
                    pos = end
                if len(ends) == count:
                    return ends
                ready = select.select([sock], [], [], max(0, deadline - time.monotonic()))[0]
                if not ready:
                    return ends
                try:
                    data = sock.recv(1 << 16)
                except BlockingIOError:
                    # With TLS, a readable socket may yield no data, because a record is incomplete or has no payload.
                    continue
                except ConnectionError:
                    data = b""
                if not data:
                    self.closed = True
                    return ends
                buf += data
        finally:
            sock.setblocking(True)

    def take(self, size):
        data = bytes(self.buf[:size])
        del self.buf[:size]
        return data
