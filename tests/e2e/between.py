"""A relay in front of a member's peer port, TCP and UDP: what stands between that node and the others, in a test's hands.

It cuts links, and leaves frames out of what the node says on links that others made: of a type that an older release does
not know, it makes one of it. That needs links in plain text (`PLAIN`).
"""
import select
import socket
import threading

from harness import free_port

HOST = "127.0.0.1"
PLAIN = 'plaintext = true\ncompression = "off"\n'
NOTE, QUORUM, SAFE = 12, 13, 15  # types of frames
GREETING_BYTES = 16 + 32 + 32  # what an acceptor says before the first frame: a line, a number, a MAC
HEADER_BYTES = 8


class Frames:
    """The bytes of one direction, less the frames of some types."""

    def __init__(self, unsaid):
        self.unsaid, self.plain, self.kept = unsaid, GREETING_BYTES, b""

    def pass_on(self, data):
        out = data[:self.plain]
        self.plain -= len(out)
        self.kept += data[len(out):]
        while len(self.kept) >= HEADER_BYTES:
            size = HEADER_BYTES + int.from_bytes(self.kept[1:4], "big")
            if len(self.kept) < size:
                break
            if self.kept[0] not in self.unsaid:
                out += self.kept[:size]
            self.kept = self.kept[size:]
        return out


class Between:
    """The others know the node by this relay's port, if it is made before they start. `unsaid` may change: it is that of
    links that are made from then on."""

    def __init__(self, node, unsaid=()):
        self.unsaid = frozenset(unsaid)
        self.shut = False  # no new links; datagrams pass
        self.flows = threading.Event()  # while it is clear, what the node says on its links is late
        self.flows.set()
        self.target = (HOST, node.peer_port)
        node.advertise_port = free_port()
        self.listener = socket.create_server((HOST, node.advertise_port))
        self.front = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.front.bind((HOST, node.advertise_port))
        self.ended, self.wake = socket.socketpair()
        self.links = set()
        self.lock = threading.Lock()
        self.threads = [threading.Thread(target=each) for each in (self.accept, self.carry_datagrams)]
        for each in self.threads:
            each.start()

    def accept(self):
        while self.ended not in select.select([self.listener, self.ended], [], [])[0]:
            near, _ = self.listener.accept()
            if self.shut:
                near.close()
                continue
            try:
                far = socket.create_connection(self.target, timeout=5)
            except OSError:
                near.close()
                continue
            far.settimeout(None)
            with self.lock:
                self.links.add((near, far))
            for ways in ((near, far, None), (far, near, Frames(self.unsaid))):
                threading.Thread(target=self.carry, args=ways, daemon=True).start()

    def carry(self, one, other, frames):
        try:
            while data := one.recv(1 << 16):
                if frames:
                    self.flows.wait()
                other.sendall(frames.pass_on(data) if frames else data)
        except OSError:
            pass
        for each in (one, other):
            try:
                each.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def carry_datagrams(self):
        """Each source has a socket of its own, by which the node knows it."""
        backs = {}
        while True:
            ready = select.select([self.front, self.ended, *backs.values()], [], [])[0]
            if self.ended in ready:
                break
            for each in ready:
                try:
                    if each is not self.front:
                        self.front.sendto(each.recv(1 << 16), next(key for key in backs if backs[key] is each))
                        continue
                    data, source = self.front.recvfrom(1 << 16)
                    if source not in backs:
                        backs[source] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
                        backs[source].connect(self.target)
                    backs[source].send(data)
                except OSError:
                    pass  # the node is not there: datagrams get lost
        for each in backs.values():
            each.close()

    def cut(self):
        """All links that stand; new ones are made as ever."""
        with self.lock:
            links, self.links = self.links, set()
        for pair in links:
            for each in pair:
                try:
                    each.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass

    def close(self):
        self.wake.send(b"x")
        for each in self.threads:
            each.join()
        self.cut()
        for each in (self.listener, self.front, self.ended, self.wake):
            each.close()


class BetweenAll:
    """One in front of each member of a cluster that has not been started, which it starts."""

    def __init__(self, cluster, unsaid=()):
        for node in cluster.nodes:
            node.peer_text = PLAIN
        self.relays = {node.id: Between(node, unsaid) for node in cluster.members()}
        cluster.seeds = lambda: [f"{HOST}:{node.advertise_port}" for node in cluster.members()]
        for node in cluster.nodes:
            node.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for each in self.relays.values():
            each.close()
