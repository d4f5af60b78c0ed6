"""Tests real applications through azimuth in front of a Redis Cluster.

Job queues use a hash tag, and other applications run unchanged. Cluster-aware clients are tested too.
"""
# load: 35 s, 60 % of a core
# checks: release
import subprocess

import node_modules
import redis.cluster
from harness import needs, only_azimuth, only_plain, test
from queues import BullMq, Celery, Laravel
from redis_cluster import SLOTS, RedisCluster
from sharded import Sharded, expect


def run_apps(stage, site, *names):
    for protocol in "23":
        done = subprocess.run(["node", "web_apps.mjs", str(site.front.address[1]), protocol, *names], text=True,
                              capture_output=True, cwd=node_modules.modules_directory(stage.options), timeout=120)
        assert done.returncode == 0, f"in RESP{protocol}: {done.stderr[-3000:]}"


@test
@only_plain
def queues_with_a_tag_work_through_moves_and_failovers(stage):
    # Turn cluster-require-full-coverage off. With it, one shard's failover may disconnect the clients of other shards
    # too (examples/manual/proxy.md).
    site, jobs = Sharded(stage, RedisCluster.shared("--cluster-require-full-coverage", "no", replicas=1)), 120
    address = site.front.address
    queues = [BullMq(address, jobs, node_modules.modules_directory(stage.options), tag="{bull}"),
              Celery(address, jobs, processes=1, tag="{celery}"), Laravel(address, jobs, tag="{laravel}")]
    try:
        for queue in queues:
            queue.start_workers()
            queue.add()
        for queue in queues:
            queue.wait_for_workers()
            queue.allow(jobs // 2)
            queue.wait_for_job(5)
            site.move(queue.tag).finish()
            queue.allow(jobs)
            site.cluster.fail_over(site.cluster.shards.index(site.cluster.shard_of(queue.tag)))
        for queue in queues:
            queue.finish(losses=0)
    finally:
        for queue in queues:
            queue.end()


@test
@only_plain
def connect_redis_a_rate_limiter_and_socket_io_work_unchanged(stage):
    run_apps(stage, Sharded(stage), "sessions", "limiter", "chat")


@test
@only_plain
@needs(redis=(7, 0))
def socket_io_works_with_sharded_channels(stage):
    run_apps(stage, Sharded(stage), "shardedChat")


@only_azimuth
@only_plain
def cluster_clients_see_one_node_with_all_slots(stage):
    site = Sharded(stage, settings=["listen.0.cluster_mode=true"])
    host, port = site.front.address
    [[first, last, node]] = site.connect().cmd("CLUSTER", "SLOTS")
    expect([first, last, *node[:2]], [0, SLOTS - 1, host.encode(), port])
    client = redis.cluster.RedisCluster(host, port, read_from_replicas=True, socket_timeout=60)
    client.mset_nonatomic(dict.fromkeys(site.keys, 1))
    site.move(site.keys[0]).finish()
    pipeline = client.pipeline()
    for key in site.keys:
        pipeline.incr(key)
    expect(pipeline.execute(), [2, 2, 2])
    expect(sorted(key.decode() for key in client.scan_iter()), sorted(site.keys))
    run_apps(stage, site, "ioredisCluster", "nodeRedisCluster")


if __name__ == "__main__":
    node_modules.run(__doc__)
