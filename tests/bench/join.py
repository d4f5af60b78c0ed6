"""A member more while clients write: 1 GB of data, a steady load, and what its writers wait before, while and after the new
member copies.

A group of two members; a third joins. Two processes write at a fixed rate, whatever the replies do, so that a pause shows in
every write that it holds up: one through the primary's azimuth, the other straight to its Redis, to tell what is azimuth's
doing. These three have half of the processors to themselves, since members have machines of their own; but the caches, the
memory and the host they share with the copy. Not part of CI: its numbers are the machine's.

    /usr/bin/python3 tests/bench/join.py --azimuth build/release/azimuth [--gigabytes 1] [--rate 2000] [--quiet 20]
"""
import collections
import gc
import multiprocessing
import os
import selectors
import socket
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "e2e")]

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from harness import Stage, wait_until  # noqa: E402
from resp import encode  # noqa: E402

VALUE = b"v" * 1000
NOISE = os.urandom(100_000)  # so that the copy is as long as the data
CLIENTS = 32


def fill(port, gigabytes):
    """Keys of 1,000 bytes each, by pipelines."""
    with socket.create_connection(("127.0.0.1", port), 60) as sock:
        count, step = int(gigabytes * 1e9 / (len(VALUE) + 60)), 500  # (a key and its entry cost some 60 bytes more)
        for begin in range(0, count, step):
            sock.sendall(b"".join(encode(["SET", f"data:{index}", NOISE[index % 90_000:][:len(VALUE)]]) for index in range(begin, begin + step)))
            left = step * 5
            while left:
                reply = sock.recv(left)
                assert reply and b"-" not in reply, reply
                left -= len(reply)
    return count


def drive(port, rate, over, rows):
    """Writes at `rate` until `over`; sends (due, waited ms, error or None) of each down `rows`, in the end."""
    gc.disable()  # its pauses would be taken for the servers'
    selector, idle, seen = selectors.DefaultSelector(), [], []
    for number in range(CLIENTS):
        sock = socket.create_connection(("127.0.0.1", port), 10)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        selector.register(sock, selectors.EVENT_READ)
        idle.append(sock)
    due_of, began, sent = {}, time.monotonic(), 0
    while not over.is_set() or due_of:
        now = time.monotonic()
        # A write that finds no connection free waits for one, and its wait counts.
        while idle and began + sent / rate <= now and not over.is_set():
            sock = idle.pop()
            due_of[sock] = began + sent / rate
            sock.sendall(encode(["SET", f"load:{sent % 1000}", VALUE]))
            sent += 1
        for key, _ in selector.select(0.0005):
            reply = key.fileobj.recv(4096)
            due = due_of.pop(key.fileobj)
            seen.append((due, (time.monotonic() - due) * 1000, None if reply == b"+OK\r\n" else reply[:100].decode(errors="replace").strip()))
            idle.append(key.fileobj)
    rows.send(seen)


def halves():
    """The processors, in two parts; one alone is both."""
    all_of_them = sorted(os.sched_getaffinity(0))
    middle = (len(all_of_them) + 1) // 2
    return all_of_them[:middle], all_of_them[middle:] or all_of_them


def move(pid, processors):
    for task in os.listdir(f"/proc/{pid}/task"):
        os.sched_setaffinity(int(task), processors)


class Writers:
    """The writes of a process of its own."""

    def __init__(self, port, rate, processors):
        self.over = multiprocessing.Event()
        self.ours, theirs = multiprocessing.Pipe(False)
        self.process = multiprocessing.Process(target=drive, args=(port, rate, self.over, theirs), daemon=True)
        self.process.start()
        move(self.process.pid, processors)

    def end(self):
        self.over.set()
        rows = self.ours.recv()
        self.process.join(20)
        return rows


def percentile(rows, begin, end, share):
    waits = sorted(ms for due, ms, _ in rows if begin <= due < end)
    return waits[min(len(waits) - 1, int(len(waits) * share))] if waits else float("nan")


def progress(joiner):
    sync = (joiner.status() or {}).get("cluster", {}).get("sync") or {}
    if sync.get("state") in ("copying", "loading", "waiting", "streaming"):
        left = sync["seconds_left"]
        return f"{sync['how']} sync, {sync['state']}: {sync['bytes'] / 1e6:.0f} MB" + \
            (f", {sync['percent']:.0f} %" if sync["percent"] is not None else "") + (f", {left} s left" if left is not None else "")
    return None


def measure(stage, options):
    own, others = halves()
    os.sched_setaffinity(0, others)  # and whoever is started from here
    with Cluster(stage, members=2, errors=True) as cluster:  # the writers count errors, and do not reconnect
        primary = cluster.wait_whole()
        keys = fill(primary.listen_port, options.gigabytes)
        cluster.wait_whole(120)
        print(f"{keys} keys; Redis holds {int(primary.redis_info('used_memory')) / 1e9:.2f} GB", flush=True)
        for process in (primary.process, primary.redis.process):
            move(process.pid, own)
        writers = {"azimuth": Writers(primary.listen_port, options.rate / 2, own),
                   "its Redis": Writers(primary.redis.port, options.rate / 2, own)}
        time.sleep(3)  # to be warm
        quiet = time.monotonic()
        time.sleep(options.quiet)
        joiner = cluster.add("c1", bootstrap=2)
        joins, shown = time.monotonic(), []
        joiner.start()

        def ready():
            text = progress(joiner)
            if text and text not in shown:
                shown.append(text)
            return any(each["id"] == "c1" and each["ready"] for each in primary.status()["members"])
        wait_until(ready, 300, "the new member is ready")
        joined = time.monotonic()
        writes = {to: each.end() for to, each in writers.items()}
        for text in shown[::max(1, len(shown) // 6)]:
            print("  " + text)
        errors = collections.Counter(error for rows in writes.values() for _, _, error in rows if error is not None)
        wrong = sum(errors.values())
        print(f"\nready {joined - joins:.1f} s after its start; {sum(map(len, writes.values()))} writes, {wrong} errors\n")
        for text, count in errors.most_common(5):
            print(f"  {count} times {text}")
        print("| writes to | | p50 ms | p99 ms | p99.9 ms | most ms |\n| --- | --- | --- | --- | --- | --- |")
        for to, rows in writes.items():
            for name, begin, end in (("quiet", quiet, joins), ("while it joins", joins, joined)):
                cells = [f"{percentile(rows, begin, end, share):.2f}" for share in (0.5, 0.99, 0.999, 1)]
                print(f"| {to} | {name} | " + " | ".join(cells) + " |")
        print("\np99 while it joins, by the quiet one: " + ", ".join(
            f"{to} {percentile(rows, joins, joined, 0.99) / percentile(rows, quiet, joins, 0.99):.2f}" for to, rows in writes.items()))
        cluster.wait_same_data(60)
        return 1 if wrong else 0


def main():
    def add(parser):
        parser.add_argument("--gigabytes", type=float, default=1.0)
        parser.add_argument("--rate", type=float, default=2000.0, help="writes a second, of 1,000 bytes")
        parser.add_argument("--quiet", type=float, default=20.0, help="seconds before")
    options = harness.parse_options(__doc__, add)
    stage = Stage(options)
    try:
        return measure(stage, options)
    finally:
        stage.close(False)


if __name__ == "__main__":
    sys.exit(main())
