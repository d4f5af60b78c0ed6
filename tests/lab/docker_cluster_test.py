"""Runs compose-cluster.yaml on a real Docker engine, while clients write with `quorum` durability."""
# load: 30 s, 70 % of a core
# checks: release --only restarts
# full: release
import contextlib
import os
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from docker_samples import NODES, PORTS, Cluster, ask, engine, new_folder
from lab import Docker, Lab, Writers, add_options, wait_patiently

import harness
from harness import Stage, only_azimuth

NINE_CONTAINERS = Path(__file__).resolve().parent / "nine_containers"
# The primary's container is paused for this long, which is enough for its lease to expire.
PAUSE_SECONDS = 3


@contextlib.contextmanager
def under_writers(cluster: Cluster, what: str, password: str | None = None) -> Iterator[Writers]:
    with cluster.writers(password) as writers:
        yield writers
        cluster.wait_whole()
    print(f"       {what}: {writers}", flush=True)


def own_key(owner: int, mode: int) -> Path:
    key = new_folder() / "cluster.key"
    key.write_text(os.urandom(32).hex() + "\n")
    os.chown(key, owner, owner)
    key.chmod(mode)
    return key


@only_azimuth
def it_survives_restarts(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        cluster.compose("up", "--detach")
        with under_writers(cluster, "restart"):
            cluster.compose("restart")
        with under_writers(cluster, "restart of the engine"):
            cluster.docker.restart_engine()
        assert sorted(cluster.compose("ps", "--all", "--format={{.Service}}").split()) == list(NODES)


@only_azimuth
def it_survives_the_loss_of_its_primary_and_of_all(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        cluster.compose("up", "--detach", "--wait")
        cluster.wait_whole()
        with under_writers(cluster, "restart of the primary"):
            cluster.compose("restart", cluster.primary())
        with under_writers(cluster, "kill of the primary") as writers:
            cluster.compose("kill", cluster.primary())
            writers.wait_for_writes()
            cluster.compose("start")
        with under_writers(cluster, "pause of the primary"):
            cluster.compose("pause", primary := cluster.primary())
            time.sleep(PAUSE_SECONDS)
            cluster.compose("unpause", primary)
        with under_writers(cluster, "kill of all"):
            cluster.compose("kill")
            cluster.compose("up", "--detach")
        written = ask(cluster.docker, 6381, "INCR", "turns")
        cluster.docker.power_off()
        cluster.docker.power_on()
        cluster.wait_whole()
        assert ask(cluster.docker, 6382, "INCR", "turns") == written + 1


@only_azimuth
def the_nodes_may_swap_their_addresses(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        for node in NODES:
            cluster.compose("up", "--detach", node)
        first = cluster.addresses()
        with under_writers(cluster, "down and up, in another order"):
            cluster.compose("down")
            for node in (*NODES[1:], NODES[0]):
                cluster.compose("up", "--detach", node)
        second = cluster.addresses()
        assert all(a != b for a, b in zip(first, second))
        with under_writers(cluster, "two swap while the third runs"):
            cluster.compose("stop", *NODES[1:])
            for node in (NODES[2], NODES[1]):
                cluster.compose("start", node)
        assert cluster.addresses() == [second[0], second[2], second[1]]
        with under_writers(cluster, "down and up"):
            cluster.compose("down")
            cluster.compose("up", "--detach")


@only_azimuth
def a_password_is_added_kept_changed_and_removed(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        cluster.compose("up", "--detach")
        assert ask(cluster.docker, 6381, "INCR", "turns") == 1
        steps: list[tuple[dict[str, str], str | None]] = [
            ({"AZIMUTH_PASSWORD": "a $b"}, "a $b"), ({}, "a $b"), ({"AZIMUTH_PASSWORD": "c"}, "c"),
            ({"AZIMUTH_PASSWORD": ""}, None)]
        for turn, (env, password) in enumerate(steps, 2):
            cluster.compose("up", "--detach", **env)
            cluster.wait_whole()
            assert ask(cluster.docker, 6382, "INCR", "turns", password=password) == turn
            for _, port in PORTS:
                assert str(ask(cluster.docker, port, "GET", "turns")).startswith("NOAUTH") == bool(password)


@only_azimuth
def a_full_cluster_answers_oom_and_nothing_is_killed(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        limits = "  mem_limit: 128m\n  memswap_limit: 128m\n"
        cluster.file.write_text(cluster.file.read_text().replace("  read_only:", limits + "  read_only:"))
        cluster.compose("up", "--detach")
        cluster.wait_whole()
        with cluster.docker.client(PORTS[0], timeout=60) as client:
            count = 0
            while (reply := client.cmd("SET", count, os.urandom(100_000))) == "OK":
                count += 1
        assert reply.startswith("OOM") and count > 300, (reply, count)
        # The restart makes Redis save, load its data and rewrite its AOF, all of which must fit in the memory limit.
        cluster.compose("restart", cluster.primary())
        cluster.wait_whole()
        assert ask(cluster.docker, 6382, "DBSIZE") == count
        log = cluster.compose("logs")
        assert "redis_ended" not in log and log.count("event=started") == 4


@only_azimuth
def the_nine_containers_of_the_earlier_file_become_three(stage: Stage) -> None:
    with Cluster(engine(stage)) as cluster:
        image = "azimuth:previous" if stage.options.previous else "azimuth:next"
        services, settings = ((NINE_CONTAINERS / name).read_text() for name in (cluster.file.name, "cluster.toml"))
        cluster.file.write_text(services.replace("image: azimuth", f"image: {image}"))
        cluster.write_settings(settings.replace("[[listen]]", '[[listen]]\ndurability = "quorum"'))
        key = own_key(65532, 0o600)
        cluster.compose("up", "--detach", AZIMUTH_KEY=key)
        cluster.wait_whole()
        assert ask(cluster.docker, 6381, "ACL", "SETUSER", "default", "on", "nopass", "-flushall") == "OK"
        with under_writers(cluster, "upgrade"):
            cluster.copy_samples()
            cluster.compose("up", "--detach", AZIMUTH_KEY=key)
        running = cluster.docker.run("docker", "ps", "--all", "--format={{.Names}}", "--filter=name=azimuth-cluster")
        assert sorted(running.split()) == [f"azimuth-cluster-{node}-1" for node in NODES]
        with under_writers(cluster, "down and up without the key"):
            cluster.compose("down")
            cluster.compose("up", "--detach")
        assert cluster.compose("exec", "redis-b", "cat", "/run/azimuth/cluster.key") == key.read_text()
        # The ACL change is not checked after an upgrade from an earlier release, because 0.2.0 does not save users.
        if not stage.options.previous:
            assert ask(cluster.docker, 6382, "FLUSHALL").startswith("NOPERM")


@only_azimuth
def it_runs_on_three_machines(stage: Stage) -> None:
    lab, key, folder = Lab.shared(stage), own_key(1000, 0o644), new_folder()
    engine(stage).run("docker", "save", "--output", folder / "image.tar", "azimuth-redis")
    machines = {name: Docker(lab.box, f"machine-{name}", 21 + n, lab.images) for n, name in enumerate("abc")}
    settings = (Cluster(lab.docker()).folder / "cluster.toml").read_text()
    for name, machine in machines.items():
        settings = settings.replace(f"redis-{name}:", f"{machine.ip}:")
    (folder / "cluster.toml").write_text(settings)

    def all_are_synced() -> bool:
        return all(lab.box.http_get((each.ip, 9380), "/readyz/synced", 2)[0] == 200 for each in machines.values())

    try:
        for name, machine in machines.items():
            machine.power_on()
            machine.run("docker", "load", "--input", folder / "image.tar")
            machine.run("docker", "run", "--detach", "--restart=unless-stopped", "-p", "6379:6379", "-p", "9380:9380",
                        "-p", "7380:7380", "-p", "7380:7380/udp", "-v", "redis:/data", "-v", "azimuth:/var/lib/azimuth",
                        "-v", f"{folder}/cluster.toml:/etc/azimuth/azimuth.toml:ro",
                        "-v", f"{key}:/run/secrets/cluster.key:ro", "-e", "AZIMUTH_PASSWORD=x",
                        "-e", f"AZIMUTH_SET=node.id={name}\nnode.zone={name}\npeer.advertise={machine.ip}:7380",
                        "azimuth-redis")
        with Writers(lab.box, [(each.ip, 6379) for each in machines.values()], "x", clients=3) as writers:
            for machine in machines.values():
                wait_patiently(all_are_synced, "all three members are in sync")
                machine.power_off()
                writers.wait_for_writes()
                machine.power_on()
            wait_patiently(all_are_synced, "all three members are in sync")
        print(f"       each machine loses power in turn: {writers}", flush=True)
    finally:
        for machine in machines.values():
            if machine.is_on:
                machine.run("sh", "-c", "docker rm --force $(docker ps --all --quiet)", check=False)
            machine.power_off()
            shutil.rmtree(machine.folder, ignore_errors=True)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
