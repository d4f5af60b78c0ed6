#!/usr/bin/python3
"""ioredis, node-redis and GLIDE (tests/clients) against redis-server and against azimuth: the same scripts
must print the same transcript. The modules are installed beside the binary, never into the source.
Exits 77 when npm can reach no registry and no modules are there from an earlier time."""
# load: 85 s, 50 % of a core
# checks: release
# checks: release --tls
import difflib
import json
import os
import subprocess
from typing import Any

import harness
import node_modules
from followed import Follower, group
from redis_cluster import RedisCluster
from sharded import Sharded


def transcript(directory, script, address, environment):
    done = subprocess.run(
        ["node", script, address[0], str(address[1]), *(harness.tls or ())],
        cwd=directory,
        env=os.environ | environment,
        capture_output=True,
        timeout=180,
        text=True,
    )
    assert done.returncode == 0 and done.stdout.endswith(
        "--- end\n"
    ), f"{script} failed:\n{done.stdout[-1500:]}\n{done.stderr[-2500:]}"
    return done.stdout.splitlines()


def compare(stage, script, **environment):
    directory = node_modules.modules_directory(stage.options)
    expected = transcript(directory, script, stage.redis().address, environment)
    for workers in (1,) if stage.direct else (1, 2):
        front = stage.azimuth(stage.redis(), workers=workers)
        got = transcript(directory, script, front.address, environment)
        assert got == expected, f"with {workers} worker(s):\n" + "\n".join(
            list(difflib.unified_diff(expected, got, "redis", "azimuth", n=1, lineterm=""))[:60]
        )
    print(f"       {len(expected)} lines", flush=True)


@harness.test
def ioredis_in_resp2(stage):
    compare(stage, "ioredis.mjs", RESP="2")


@harness.test
def ioredis_in_resp3(stage):
    compare(stage, "ioredis.mjs", RESP="3")


@harness.test
def node_redis(stage):
    compare(stage, "node_redis.mjs")


@harness.test
@harness.only_plain
@harness.needs(redis=(6, 2))
def valkey_glide(stage):
    compare(stage, "glide.mjs")


def rotate_tokens(stage: Any, protocol: int) -> None:
    """Before one Redis, a followed group and shards, side by side."""
    idle = ("--timeout", "2")
    single, followed, cluster = stage.redis(*idle), group(stage, 2, *idle), RedisCluster.of(stage, *idle)
    follower = Follower(stage, followed, near=followed[1:])
    follower.wait_primary(followed[0])
    with follower.client() as client:
        fronts = [(stage.azimuth(single).address, [single]), (client.sock.getpeername(), followed),
                  (Sharded(stage, cluster).front.address, cluster.nodes)]
    runs = [harness.spawn(["node", "node_redis_tokens.mjs", host, str(port), *(str(each.port) for each in servers)],
                          None, stdout=subprocess.PIPE, cwd=node_modules.modules_directory(stage.options),
                          env=os.environ | {"RESP": str(protocol)})
            for (host, port), servers in fronts]
    for run in runs:
        seen = json.loads(run.communicate(timeout=240)[0])
        renewing, subscriber, lagging = seen["logins"]
        assert seen["heard"] == ["0", "1", "2", "3"] and renewing == subscriber == 1 < lagging, seen


@harness.only_azimuth
@harness.only_plain
@harness.needs(redis=(6, 2))
def node_redis_works_through_three_rotations_of_its_token_in_resp2(stage: Any) -> None:
    rotate_tokens(stage, 2)


@harness.only_azimuth
@harness.only_plain
@harness.needs(redis=(6, 2))
def node_redis_works_through_three_rotations_of_its_token_in_resp3(stage: Any) -> None:
    rotate_tokens(stage, 3)


if __name__ == "__main__":
    node_modules.run(__doc__)
