"""Measures the CPU time that open status pages cost a node, and how soon the page in Chromium shows that the primary's
node was killed.

    /usr/bin/python3 tests/bench/page.py --azimuth build/release/azimuth [--seconds 20] [--rounds 10]

CI does not run this script, because its figures depend on the machine.
"""
import http.client
import json
import os
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from browser import Browser  # noqa: E402
from cluster import Cluster  # noqa: E402
from harness import only_azimuth  # noqa: E402

# The interval at which the status page polls its node. It must match the interval in the page's main.js.
POLL_S = 0.4


class Viewer:
    """Imitates one open status page by sending the HTTP requests that a browser would send."""

    def __init__(self, node):
        self.connection = http.client.HTTPConnection("127.0.0.1", node.admin_port, timeout=20)
        self.revisions = {}

    def get(self, name):
        self.connection.request("GET", f"/live/{name}")
        return self.connection.getresponse().read()

    def refresh(self):
        revisions = json.loads(self.get("now"))["revisions"]
        for name, _ in revisions.items() - self.revisions.items():
            self.get(name)
        self.revisions = revisions


def control_thread_seconds(node):
    with open(f"/proc/{node.process.pid}/schedstat") as stat:
        return int(stat.read().split()[0]) / 1e9


def percent_of_a_core(node, pages, seconds):
    viewers = [Viewer(node) for _ in range(pages)]
    start, used = time.monotonic(), control_thread_seconds(node)
    for turn in range(int(seconds / POLL_S) * pages):
        time.sleep(max(start + turn * POLL_S / pages - time.monotonic(), 0))
        viewers[turn % pages].refresh()
    time.sleep(max(start + seconds - time.monotonic(), 0))
    return 100 * (control_thread_seconds(node) - used) / (time.monotonic() - start)


@only_azimuth
def cost(stage):
    with Cluster(stage) as cluster:
        node = cluster.wait_whole()
        time.sleep(stage.options.age)
        idle = percent_of_a_core(node, 0, stage.options.seconds)
        for pages in (1, 100):
            extra = percent_of_a_core(node, pages, stage.options.seconds) - idle
            print(f"{pages} open: {extra:.2f} % of a core, on top of {idle:.2f} %", flush=True)


@only_azimuth
def delay(stage):
    page, delays = Browser(), {}
    with Cluster(stage) as cluster:
        for _ in range(stage.options.rounds):
            primary = cluster.wait_whole()
            page.open(f"http://127.0.0.1:{next(node for node in cluster.nodes if node is not primary).admin_port}/")
            page.wait_text("h1.good", f"{primary.id} is the primary")
            time.sleep(2 + stage.random.random())
            it = f'[data-node="{primary.id}"]'
            awaited = {"the killed node turns": f"{it}.bad", "the new primary is shown": f".primary:not({it})"}
            killed = time.monotonic()
            primary.kill()
            primary.redis.kill()

            def all_shown():
                for what in [what for what, selector in awaited.items() if page.count(selector)]:
                    delays.setdefault(what, []).append(time.monotonic() - killed)
                    del awaited[what]
                return not awaited
            page.wait(all_shown, "the failover")
            primary.redis.restart()
            primary.start()
    page.close()
    for what, seconds in delays.items():
        print(f"{what}: median {statistics.median(seconds):.2f} s, worst {max(seconds):.2f} s")


def add_options(parser):
    parser.add_argument("--seconds", type=int, default=20, help="of each measurement of the cost")
    parser.add_argument("--age", type=int, default=0, help="seconds of history to gather first; 3600 fills it")
    parser.add_argument("--rounds", type=int, default=10, help="kills")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
