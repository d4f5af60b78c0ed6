"""A cluster whose redis-servers are upgraded one by one: a newer one's full copies are nothing to an older one."""
# load: 40 s, 35 % of a core
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from harness import only_azimuth, server_folder, wait_until  # noqa: E402


def newer_option(parser):
    parser.add_argument("--newer", default="redis-8.0",
                        help="what is upgraded to: as --server, whose full copies that one cannot load")
    if harness.server_has(redis=(8, 0), valkey=None) and not parser.get_default("server"):
        parser.set_defaults(server="redis-6.0")  # the machine's own is not older


def upgrade(stage, node):
    """Its Redis ends, and another one starts in its place, with nothing."""
    node.redis.kill()
    node.redis.program = os.path.join(server_folder(stage.options.newer), "redis-server")
    node.redis.restart()


def keys_at(node):
    with node.redis.connect(timeout=5) as client:
        return client.cmd("DBSIZE")


@only_azimuth
def among_equals_the_older_server_leads(stage):
    with Cluster(stage, start=False) as cluster:
        upgrade(stage, cluster.by_id("a1"))  # which would win: it has the lowest id
        for node in cluster.nodes:
            node.start()
        assert cluster.wait_whole().id != "a1"


@only_azimuth
def replicas_first_and_the_primary_last(stage):
    with Cluster(stage) as cluster:
        old = cluster.wait_whole()
        cluster.write(old, "k", "v")
        for node in cluster.nodes:
            if node is not old:
                upgrade(stage, node)
                wait_until(lambda each=node: keys_at(each) == 1, 20, "a copy of the older one's")
                cluster.wait_whole()
        # It is said before it happens, and what is not too far behind stays.
        cluster.switch_over(old)
        assert "cannot load a full copy" in wait_until(lambda: old.events("hand_over"), what="logged")[-1]
        new = cluster.wait_primary(but=old)
        cluster.wait_whole()
        cluster.write(new, "k2", "v")
        wait_until(lambda: keys_at(old) == 2, 10, "the stream")

        # With nothing of the history it needs a full copy. That does not begin, and both sides name the cause.
        copies = new.redis_info("sync_full")
        old.redis.kill()
        old.redis.restart()
        wait_until(lambda: any("too old" in line for line in old.events("sync_waits")), 20, "a word of the replica")
        wait_until(lambda: any("too old" in line for line in new.events("feed_waits")), 20, "a word of the primary")
        wait_until(lambda: f"upgrade {old.id}" in new.status().get("why", ""), 20, "the advice in /status")
        assert new.redis_info("sync_full") == copies

        upgrade(stage, old)
        wait_until(lambda: keys_at(old) == 2, 20, "a copy")
        cluster.wait_whole()


if __name__ == "__main__":
    harness.run(__doc__, newer_option)
