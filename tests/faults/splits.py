"""Helpers for merge tests. They create a split without network namespaces, let a test write to both sides, and read a
node's merge status and conflict log.

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into.
"""
import base64
import contextlib
import datetime
import json
import os
import pathlib
import re
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from cluster import Cluster  # noqa: E402
from harness import Late, directory, in_time, wait_until  # noqa: E402
from holding import HOLD_MS  # noqa: E402
from load import Repeater  # noqa: E402
from resp import Closed, RespError, encode  # noqa: E402

BASIC_RIGHTS = "-@all +info +role +config +replicaof +psync +replconf +ping +command"
MERGE_RIGHTS = "~* +@read +@write +@transaction +select +eval +wait +time"
HOLD_S = HOLD_MS / 1000
# This text begins a table, so it must end a cluster's `text`.
MERGE_ALL = '[merge]\nkeys = ["*"]\n'


class MergingCluster(Cluster):
    """A cluster whose members merge all keys. By default, they only set a former primary's writes aside."""

    def __init__(self, stage, text="", **options):
        super().__init__(stage, text=f"{text}\n{MERGE_ALL}", **options)


def lease_changed(since):
    """Returns whether the logs show that a node gained the primary's lease after the Unix time `since`, or lost it
    after `since - HOLD_S`."""
    logs = "".join(log.read_text(errors="replace") for log in pathlib.Path(directory()).glob("*/log"))
    stamps = re.findall(r"^ts=(\S+) .*event=lease_(lost|held)", logs, re.M)
    return any(datetime.datetime.fromisoformat(stamp).timestamp() >= since - (HOLD_S if event == "lost" else 0)
               for stamp, event in stamps)


def check_stall(since, what):
    """Raises Late if a stall of the machine can explain why a request failed, and otherwise leaves the caller to report
    the failure. `what` describes the failure, and `since` is the Unix time at which the request was sent.

    A stall is plausible if the request took at least HOLD_S seconds, or if a node gained or lost the primary's lease
    around that time.
    """
    stalled = time.time() - since >= HOLD_S
    with contextlib.suppress(Late):
        stalled = stalled or wait_until(lambda: lease_changed(since), HOLD_S)
    in_time(not stalled, f"the hold time or a lease has run out: {what}")


def refusals_in(reply):
    if isinstance(reply, list):
        return [refusal for each in reply for refusal in refusals_in(each)]
    refused = isinstance(reply, RespError) and re.search("NOREPLICAS|READONLY|CLUSTERDOWN|UNCERTAIN", reply)
    return [reply] if refused else []


def pipeline(client, *commands):
    """Sends `commands` as one pipeline and returns the replies. Fails on errors that point to a missing primary, such
    as READONLY or CLUSTERDOWN. Other errors are returned as replies."""
    began = time.time()
    try:
        replies = client.pipeline(*commands, timeout=120)
    except (Closed, ConnectionError):
        check_stall(began, "disconnected")
        raise
    if refusals := refusals_in(replies):
        check_stall(began, refusals[0])
    assert not refusals, refusals[:20]
    return replies


def run_all(client, *commands):
    """Runs `commands` as one pipeline, checks that none fails, and returns the replies. Each command is a list of
    words, or a string that is split at spaces."""
    replies = pipeline(client, *[each.split() if isinstance(each, str) else each for each in commands])
    assert not [reply for reply in replies if isinstance(reply, RespError)], replies[:20]
    return replies


def ask(node, *commands):
    with node.client(timeout=60) as client:
        return run_all(client, "AZIMUTH CONSISTENCY strong", *commands)[1:]


class Bookkeeper(Repeater):
    """A client that writes unique tokens. One transaction stores a token as a key, as a hash field and as a list
    element, and increments a counter. With `contends`, the client then also sets the key "last", which all Bookkeepers
    share. It continues after failures, and records the acknowledged tokens."""

    def __init__(self, node, prefix="", pause=0.005, contends=False):
        super().__init__(node.id, node.client, self.write, pause, reconnects=True)
        self.prefix, self.contends = prefix, contends
        self.serial = 0
        self.acknowledged = []

    def write(self, client):
        self.serial += 1
        token = f"{self.prefix}token:{self.name}:{self.serial}".encode()
        unit = [["MULTI"], ["SET", token, 1], ["HSET", self.prefix + "hash", token, 1],
                ["RPUSH", self.prefix + "list", token], ["INCR", self.prefix + "count"], ["EXEC"]]
        client.send_raw(b"".join(map(encode, unit + [["SET", "last", token]] * self.contends)))
        if ran := isinstance(client.read_n(len(unit))[-1], list):
            self.acknowledged.append(token)
        client.read_n(self.contends)
        return ran


def read_books(prefix=""):
    """Returns the commands that read what the Bookkeeper clients have written: the keys, the hash fields, the list
    elements and the counter."""
    return f"KEYS {prefix}token:*", f"HKEYS {prefix}hash", f"LRANGE {prefix}list 0 -1", f"GET {prefix}count"


def merge_of(node):
    return (node.status() or {}).get("cluster", {}).get("merge", {})


def wait_merge(node, *states):
    def reached():
        status = merge_of(node)
        return status if status.get("state") in (*states, "done", "failed") else None
    status = wait_until(reached, 180, f"the merge is {states}")
    assert status["state"] in states, (status, node.log()[-3000:])
    return status


def wait_settled(cluster):
    """Waits until the cluster is healthy and no member is merging. Returns the primary."""
    def settled():
        primary = cluster.wait_whole()
        rejoined = all(node is primary or node.redis_role() == "slave" for node in cluster.members())
        states = {merge_of(node).get("state") for node in cluster.members()}
        return rejoined and states <= {"none", "done", "failed"} and primary
    return wait_until(settled, 120, "all merges are over")


def azimuth_losers(node, *options, check=True):
    return subprocess.run([node.cluster.stage.binary, "losers", "--config", node.file, *options],
                          capture_output=True, check=check, timeout=120)


def losers_of(node, *filters, check=True):
    """Returns the entries of the node's conflict log as dicts, with their values decoded from Base64."""
    lines = [json.loads(line) for line in azimuth_losers(node, "--json", *filters, check=check).stdout.splitlines()]
    return [{**line, "value": None if line["value"] is None else base64.b64decode(line["value"])} for line in lines]


def restore(node, *filters):
    commands = azimuth_losers(node, "--restore", *filters).stdout
    with node.client(timeout=60) as client:
        client.send_raw(commands + b"ECHO end\r\n")
        assert not [reply for reply in iter(client.read, b"end") if isinstance(reply, RespError)]


def at_redis(node, *commands):
    with node.redis.connect() as client:
        return run_all(client, *commands)


def next_checkpoint(node):
    """Returns the commands with which the node's azimuth would now write a checkpoint, which is a replication position
    stored in the data. The commands always set the key azimuth:checkpoint. If Redis also holds a checkpoint in the form
    of a function library, they replace that library too."""
    with node.redis.connect() as client:
        said = client.pipeline(["FUNCTION", "LIST"], ["SELECT", 15], ["GET", "azimuth:checkpoint"])
    head, replid = re.findall(r"(azimuth_\d+_\d+)_\d+_([0-9a-f]{40})", str(said))[0]
    offset = node.redis_info("master_repl_offset")
    text = f"{head}_{offset}_{replid}_{offset}"
    library = f"#!lua name=azimuth_checkpoint\nredis.register_function('{text}',function()end)"
    return [*[["FUNCTION", "LOAD", "REPLACE", library]] * (head in str(said[0])),
            ["SELECT", 15], ["SET", "azimuth:checkpoint", text], ["SELECT", 0]]


def cluster_with_login(stage, rights):
    cluster = MergingCluster(stage, start=False)
    for node in cluster.nodes:
        at_redis(node, f"ACL SETUSER azimuth on >secret {rights}")
        node.redis_text = 'username = "azimuth"\npassword = "secret"'
        node.start()
    return cluster


def filed(node):
    return {(line["key"], line["value"], line["reason"]) for line in losers_of(node)}


def open_values(node, *filters):
    """Returns the keys of the open writes in the node's conflict log, with their logged values."""
    return {line["key"]: line["value"] for line in losers_of(node, "--open", *filters)}


class Split:
    """Creates a split by killing the primary's azimuth. Later writes to its Redis (the loser) are not replicated, and
    the other members elect a new primary (the winner)."""

    def __init__(self, cluster, primary=None):
        self.cluster = cluster
        self.loser = primary or cluster.wait_whole()
        others = [node for node in cluster.members() if node.runs() and node is not self.loser]
        written = int(self.loser.redis_info("master_repl_offset"))
        wait_until(lambda: all(int(node.redis_info("master_repl_offset")) >= written for node in others), 60,
                   "replicated")
        self.loser.kill()

    @contextlib.contextmanager
    def losing_side(self):
        with self.loser.redis.connect(timeout=60) as client:
            client.cmd("CONFIG", "SET", "min-replicas-to-write", "0")
            yield client
            client.cmd("CONFIG", "SET", "min-replicas-to-write", "999999")

    @property
    def winner(self):
        return self.cluster.wait_primary(but=self.loser)

    def write(self, loser=(), winner=()):
        with self.losing_side() as client:
            run_all(client, *loser)
        ask(self.winner, *winner)
        return self

    def heal(self, state="done"):
        """Starts the loser's azimuth if it is not running, and waits until it has rejoined. Returns its merge
        status."""
        if not self.loser.runs():
            self.loser.start()
        status = wait_merge(self.loser, state)
        wait_until(lambda: self.loser.redis_info("master_link_status") == "up", 60, "it has rejoined")
        assert not [name for name in os.listdir(self.loser.data_dir) if name.endswith(".tail")]
        return status
