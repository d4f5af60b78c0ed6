"""Partitions a cluster in network namespaces into sides that all keep taking writes, and heals the partition."""
import contextlib
import itertools
import time

from splits import run_all, wait_settled

from harness import wait_until

MERGE = 'partition = "merge"\n'


def wait_healed(cluster):
    wait_until(lambda: not any(node.status().get("split") for node in cluster.nodes), 60, "the split is over")
    return wait_settled(cluster)


def primary_of(cluster, side, split=True):
    def found():
        pair = cluster.agreed(side)
        primary = pair and cluster.by_id(pair[1])
        return primary in side and all(node.status().get("split", False) == split for node in side) and primary
    return wait_until(found, 60, f"{[node.id for node in side]} have a primary")


@contextlib.contextmanager
def parted(cluster, *sides):
    links = [link for one, other in itertools.permutations(sides, 2) for link in itertools.product(one, other)]
    for link in links:
        cluster.cut(*link)
    yield
    for link in links:
        cluster.mend(*link)
    wait_healed(cluster)


def cast(cluster):
    """Waits until any split has healed, and returns the members with the primary first."""
    primary = wait_healed(cluster)
    return sorted(cluster.members(), key=lambda node: node is not primary)


def write(node, *commands):
    with node.client(timeout=60) as client:
        run_all(client, *commands)


def wait_marked(primary):
    """Waits until azimuth has recorded a timestamp (in the key azimuth:merge:clock) for all of the primary's writes so
    far. When the sides of the partition are merged, any write made after this call then counts as newer than those
    writes."""
    written = int(primary.redis_info("master_repl_offset"))
    with primary.redis.connect(timeout=60) as monitor:
        monitor.cmd("MONITOR")
        write(primary, ["SET", "poke", "x" * 1000])
        marked = 0
        while marked < written:
            _, is_mark, spans = monitor.read().partition('"SET" "azimuth:merge:clock" ')
            marked = sum(map(int, spans.strip('"').split()[::2])) if is_mark else 0
    time.sleep(0.002)  # Timestamps have a resolution of 1 ms, so make sure that the next write gets a later one.


@contextlib.contextmanager
def split_off(cluster, *minority):
    """Cuts the nodes in `minority` off for the duration of the `with` block. Yields the primary of the minority side
    and that of the majority side."""
    majority = [node for node in cluster.nodes if node not in minority]
    cluster.wait_same_data()
    with parted(cluster, minority, majority):
        sides = primary_of(cluster, minority), primary_of(cluster, majority, split=False)
        for side in sides:
            wait_marked(side)
        yield sides
