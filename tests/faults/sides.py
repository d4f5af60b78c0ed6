"""Parts a cluster in network namespaces into sides that all go on, and heals it."""
import contextlib
import itertools

from splits import wait_settled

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
    """The members, the primary first."""
    primary = wait_healed(cluster)
    return sorted(cluster.members(), key=lambda node: node is not primary)
