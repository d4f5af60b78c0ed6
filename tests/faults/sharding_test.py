"""Follows the manual's sharding.md from a cluster to a Redis Cluster in three zones, and then loses each zone in turn.

Writers with `quorum` work at every shard from the end of the page's pause. They may lose no acknowledged write, and see
no error while slots move or a primary is moved back.
"""
# load: 150 s, 25 % of a core
# checks: release
import os
import re
import types

import netns
from harness import Stage, only_azimuth, wait_until
from machines import ORDINARY_USER, Machine
from manual_reader import HOSTS, PASSWORD, PATIENCE_SECONDS, Reader, Step, blocks, reader_at, start_redis, steps_of
from redis_cluster import fields
from resp import Client
from writers import Writers

PAGE, ZONES = "sharding.md", "xyz"
KEYS = [f"bill:{number}" for number in range(1000)]
LIBRARY = "#!lua name=app\nredis.register_function('read', function(keys) return redis.call('GET', keys[1]) end)"


def put(machine: Machine, name: str, content: bytes) -> None:
    path = machine.root / "run/home" / name
    path.write_bytes(content)
    path.chmod(0o600)
    os.chown(path, ORDINARY_USER, ORDINARY_USER)


def move_the_data(reader: Reader) -> None:
    """Makes the old cluster, and follows the page to the end of the pause. Does what the page says only in prose."""
    old, home = reader.machines["a"], reader.machines["a"].root / "run/home"
    start_redis(old)
    with old.client(6379, PASSWORD) as client:
        client.pipeline(["SET", "greeting", "hello"], ["FUNCTION", "LOAD", LIBRARY],
                        ["ACL", "SETUSER", "billing", "on", ">pw", "~bill:*", "+@all"],
                        *(["SET", key, key, "EX", 9999] for key in KEYS))
    prepare, (backup, *load) = steps_of(PAGE, "Prepare"), steps_of(PAGE, "Move the data")
    for step in (*steps_of("moving.md", "From one Redis")[:3], *(step for step in prepare if step.machine == "a")):
        reader.take(step)
    for name in HOSTS:
        settings = blocks(PAGE, "Prepare", "toml")[0].replace('zone = "x"', f'zone = "{name[0]}"', 1)
        put(reader.machines[name], "azimuth.toml", settings.encode())
        put(reader.machines[name], "redis.conf", blocks(PAGE, "Prepare", "text")[0].encode())
        for file in ("password", "users.acl"):
            put(reader.machines[name], file, (home / file).read_bytes())
    for step in (*(step for step in prepare if step.machine != "a"), backup):
        reader.take(step)
    put(reader.machines["x1"], "dump.rdb", (home / "dump.rdb").read_bytes())
    for name in "abc":
        reader.machines[name].power_off()
    for step in load:
        reader.take(step)


def node_at(machine: Machine) -> types.SimpleNamespace:
    """Returns the machine's azimuth in the form that Writers takes. Its audit reads at the primaries."""
    def client(timeout: float) -> Client:
        with machine.place.net.inside():
            made = Client(("127.0.0.1", 6380), timeout=timeout)
        assert made.pipeline(["AUTH", PASSWORD], ["AZIMUTH", "CONSISTENCY", "strong"]) == ["OK", "OK"]
        return made
    return types.SimpleNamespace(client=client, connect=client)


def settled_primaries(reader: Reader) -> str:
    """Waits until the servers agree on three primaries with two replicas in sync each. Returns the primaries' zones."""
    def ask(name: str, *command: str) -> bytes:
        reply = reader.machines[name].ask(*command, port=6379, password=PASSWORD)
        return reply if isinstance(reply, bytes) else b""

    def zones() -> str:
        views = {tuple(sorted(re.findall(rb"(?m)^(\w+) \S+ (?:myself,)?(\S+ \S+)", ask(name, "CLUSTER", "NODES"))))
                 for name in HOSTS}
        found = "".join(name[0] for name in HOSTS if ask(name, "INFO", "replication").count(b"state=online") == 2)
        return found if len(found) == 3 and len(views) == 1 and "fail" not in str(views) else ""
    return str(wait_until(zones, 2 * PATIENCE_SECONDS, "the servers agree, and are in sync"))


def lose_and_restore(reader: Reader, zone: str, writers: Writers) -> None:
    machines = [reader.machines[name] for name in HOSTS if name[0] == zone]
    for machine in machines:
        machine.place.unplug()
    for machine in machines:
        machine.power_off()
    writers.progress(100, 2 * PATIENCE_SECONDS)
    for machine in machines:
        machine.boot()
        with machine.place.hub.inside():
            netns.ip("link", "set", machine.place.cable, "up")
        reader.take(Step(machine.name, "redis-server redis.conf", []))
    for step in steps_of(PAGE, "Move the data")[-6:]:  # These steps start azimuth, and try it.
        if step.machine[0] == zone:
            reader.take(step)


def advice_of(machine: Machine) -> list[str]:
    """Returns the commands that `azimuth status` advises."""
    program = machine.start("azimuth", "status")
    program.exit_code()
    return re.findall(r"`(redis-cli .*?)`", program.output())


@only_azimuth
def a_cluster_grows_into_a_redis_cluster_that_survives_each_zone(stage: Stage) -> None:
    survives, (gathered,) = steps_of(PAGE, "Add shards")[-1], steps_of(PAGE, "After a failover")
    with reader_at(stage, [*"abc", *HOSTS]) as reader:
        move_the_data(reader)
        x1, nodes = reader.machines["x1"], [node_at(reader.machines[f"{zone}1"]) for zone in ZONES]
        assert x1.ask("AZIMUTH", "DURABILITY", password=PASSWORD) == b"quorum"
        with Writers(stage, nodes, 4, ("quorum",)) as writers, x1.client() as application:
            for writer in writers.clients:  # Their four keys cover all shards.
                writer.pause = 0.05
            assert application.cmd("AUTH", "billing", "pw") == "OK"
            reader.follow(PAGE, "Add shards")
            assert application.pipeline(*(["FCALL", "read", 1, key] for key in KEYS)) == [key.encode() for key in KEYS]
            assert min(application.pipeline(*(["TTL", key] for key in KEYS))) > 0
            assert application.cmd("GET", "greeting").startswith("NOPERM")
            assert not writers.errors(), writers.summary()
            for zone in ZONES:
                assert settled_primaries(reader) == ZONES
                lose_and_restore(reader, zone, writers)
                assert zone not in settled_primaries(reader)
                reader.take(gathered)
                (advice,) = wait_until(lambda: advice_of(x1), PATIENCE_SECONDS, "status advises a command")
                writers.progress()
                errors = writers.errors()
                reader.take(Step("x1", advice, ["OK"]))
                reader.take(survives)
                writers.progress(100)
                assert writers.errors() == errors, writers.summary()
            writers.stop()
            writers.audit(nodes[0])
        assert settled_primaries(reader) == ZONES
        for name in HOSTS:  # Each server has restarted once.
            with reader.machines[name].client(6379, PASSWORD) as server:
                assert fields(server.cmd("INFO"))["aof_enabled"] == "1" and server.cmd("DBSIZE") > 0
                assert server.cmd("CONFIG", "GET", "min-replicas-to-write")[1] == b"1"


if __name__ == "__main__":
    netns.SUBNET = "10.0.0"  # Use the same addresses as the manual's examples.
    netns.run(__doc__)
