"""Checks on a real Docker engine that the image azimuth-redis is a drop-in replacement for the stock Redis image."""
# load: 25 s, 70 % of a core
# checks: release --only the_stock_images_volume a_full_redis
# full: release
import os
import subprocess

from docker_samples import REPOSITORY, SAMPLES, ask, build, container, engine, new_folder
from lab import Lab, Writers, add_options, wait_patiently

import harness
from harness import Stage, only_azimuth

MODULE = REPOSITORY / "tests/faults/tally_module.c"


@only_azimuth
def the_stock_images_volume_is_taken_over_and_given_back(stage: Stage) -> None:
    docker = engine(stage)
    for options in ("", "redis-server --appendonly yes"):
        data = new_folder()
        (data / "notes.txt").touch()
        for turn, image in enumerate(["azimuth-redis", "redis:8.8", "azimuth-redis"], 1):
            with container(docker, f"--volume={data}:/data", image, *options.split()) as redis:
                assert redis.ask("INCR", "turns") == turn
                assert (b"azimuth_version" in redis.ask("INFO", "azimuth")) == (image == "azimuth-redis")
                assert turn > 1 or (data / "notes.txt").stat().st_uid == 0
                assert "Uid:\t999\t" in redis.run("cat", "/proc/1/status")


@only_azimuth
def any_working_folder_and_a_shell_keep_the_data_as_with_the_stock_image(stage: Stage) -> None:
    docker = engine(stage)
    private = "umask 077; echo 'dir /store' > /tmp/redis.conf; exec redis-server /tmp/redis.conf"
    for mount, workdir, script in (("/store", "/store", ""),
                                   ("/store", "/data", "exec redis-server --dir /store"),
                                   ("/store", "/data", private),
                                   ("/data", "/data", "exec redis-server --logfile /data/redis.log")):
        data = new_folder()
        for turn, image in enumerate(["azimuth-redis", "redis:8.8", "azimuth-redis"], 1):
            # The lab's stock image turns protected mode off in its entry point. Starting the server through a shell
            # bypasses that step, so the option is passed explicitly.
            command = ["sh", "-c", f"{script} --protected-mode no"] if script else []
            with container(docker, f"--volume={data}:{mount}", f"--workdir={workdir}", image, *command) as redis:
                assert redis.ask("INCR", "turns") == turn, (workdir, script)
                assert f"Uid:\t{0 if script else 999}\t" in redis.run("cat", "/proc/1/status")


@only_azimuth
def a_node_that_ran_as_redis_does_not_become_root(stage: Stage) -> None:
    docker, data = engine(stage), new_folder()
    for command in (["redis-server"], ["sh", "-c", "exec redis-server"]):
        with container(docker, f"--volume={data}:/data", "azimuth-redis", *command) as redis:
            assert redis.ask("PING") == "PONG" and "Uid:\t999\t" in redis.run("cat", "/proc/1/status")


@only_azimuth
def shutdown_ends_the_container_with_its_data_saved(stage: Stage) -> None:
    docker = engine(stage)
    with container(docker, "azimuth-redis") as redis:
        assert redis.ask("SET", "a", "1") == "OK"
        # The exit code is ignored, because redis-cli may be killed when the container stops.
        docker.attempt("docker", "exec", redis.name, "redis-cli", "shutdown")
        assert docker.run("docker", "wait", redis.name) == "0\n"
        docker.run("docker", "start", redis.name)
        assert redis.ask("GET", "a") == b"1"


@only_azimuth
def containers_on_one_network_each_have_their_own_node(stage: Stage) -> None:
    """Two containers share a network namespace. In one of the cases they also share /dev/shm, as in a Kubernetes
    pod."""
    docker = engine(stage)
    with container(docker, "--ipc=shareable", "--env=AZIMUTH_SET=node.id=first", "azimuth-redis") as first:
        assert first.ask("SET", "a", "1") == "OK"
        for option in ("--read-only", f"--ipc=container:{first.name}", "--ipc=none"):
            with container(docker, f"--network=container:{first.name}", option, "--env=AZIMUTH_SET=node.id=second",
                           "azimuth-redis", "--port", "7002", publishes=False) as second:
                wait_patiently(lambda: "event=started" in second.log(), "the second one has started")
                wait_patiently(lambda: docker.succeeds("docker", "exec", second.name, "azimuth", "status", "--ready"),
                               "its health check passes")
                assert second.run("redis-cli", "-p", "7002", "dbsize") == "0\n"
                assert '"second"' in second.run("azimuth", "status", "--json")
                assert '"first"' in first.run("azimuth", "status", "--json")
                assert "0 problems" in second.run("azimuth", "doctor")


@only_azimuth
def a_full_redis_answers_oom_and_nothing_is_killed(stage: Stage) -> None:
    docker = engine(stage)
    # Saving is turned off, because the lab's disks may be a tmpfs, where the RDB file counts against the memory limit.
    with container(docker, "--memory=128m", "--memory-swap=128m", "azimuth-redis", "--save", "") as redis:
        assert redis.ask("PING") == "PONG"
        with docker.client(("127.0.0.1", 6379), timeout=60) as client:
            count = 0
            while (reply := client.cmd("SET", count, os.urandom(100_000))) == "OK":
                count += 1
            assert reply.startswith("OOM") and count > 400, (reply, count)
            assert client.cmd("DBSIZE") == count
        assert not redis.inspect()["State"]["OOMKilled"] and "redis_ended" not in redis.log()


@only_azimuth
def a_cache_that_saves_under_load_is_not_killed(stage: Stage) -> None:
    docker = engine(stage)
    with container(docker, "--memory=128m", "--memory-swap=128m", "azimuth-redis", "--maxmemory-policy", "allkeys-lru",
                   "--save", "1", "1") as redis:
        assert redis.ask("PING") == "PONG"
        docker.run("docker", "run", "--rm", f"--network=container:{redis.name}", "redis:8.8", "redis-benchmark", "-q",
                   *"-t set -r 100000000 -n 500000 -d 500 -P 16".split())
        assert "signal 9" not in redis.log()


@only_azimuth
def a_password_the_clients_and_the_health_check_work(stage: Stage) -> None:
    docker, password = engine(stage), "a \"b\" 'c' $d"
    with container(docker, "--health-interval=1s", "azimuth-redis", "redis-server", "--requirepass", password) as redis:
        assert redis.ask("GET", "a").startswith("NOAUTH")
        assert redis.run("redis-cli", "-a", password, "set", "a", "1") == "OK\n"
        address = redis.inspect()["NetworkSettings"]["IPAddress"]
        client = ["docker", "run", "--rm", "azimuth-redis", "redis-cli", "-h", address, "-a", password]
        assert docker.run(*client, "get", "a") == "1\n"
        wait_patiently(lambda: redis.inspect()["State"]["Health"]["Status"] == "healthy", "the container is healthy")
        assert "0 problems" in redis.run("azimuth", "doctor")
        assert "$d" not in redis.log() + docker.run("docker", "top", redis.name)
        blocked = docker.client(("127.0.0.1", 6379), password)
        # Leave a client blocked, to check that it does not delay the `docker stop` at the end of this block.
        blocked.send_raw(b"BLPOP nothing 0\r\n")
    blocked.close()
    assert docker.run("docker", "run", "--rm", "azimuth-redis", "--version").startswith("Redis server v=8.8")


@only_azimuth
def the_usual_ways_to_give_options_work(stage: Stage) -> None:
    docker, folder = engine(stage), new_folder()
    (folder / "redis.conf").write_text("bind 0.0.0.0\nport 6379\nmaxmemory 100mb\ndir ./\n")
    mount = f"--volume={folder}/redis.conf:/usr/local/etc/redis/redis.conf:ro"
    for words in (["azimuth-redis", "--maxmemory", "100mb"],
                  [mount, "azimuth-redis", "redis-server", "/usr/local/etc/redis/redis.conf"],
                  [mount, "azimuth-redis", "/usr/local/etc/redis/redis.conf"],
                  ["--env=M=100mb", "azimuth-redis", "sh", "-c", "exec redis-server --maxmemory $M"],
                  ["--entrypoint=redis-server", "azimuth-redis", "--maxmemory", "100mb"],
                  ["--read-only", "azimuth-redis", "--maxmemory", "100mb"],
                  ["--user=999", "--read-only", "--cap-drop=ALL", "azimuth-redis", "--maxmemory", "100mb"],
                  ["--user=1234", "azimuth-redis", "--save", "", "--maxmemory", "100mb"],
                  ["--cap-drop=ALL", "azimuth-redis", "--save", "", "--maxmemory", "100mb"]):
        with container(docker, *words) as redis:
            assert redis.ask("CONFIG", "GET", "maxmemory")[1] == b"104857600", words
            assert redis.run("azimuth", "status", "--ready") == "ready\n"
    os.chown(folder, 1234, 1234)
    with container(docker, "--user=1234:1234", f"--volume={folder}:/data", "--env=AZIMUTH_PASSWORD=x",
                   "--env=AZIMUTH_SET=admin.address=0.0.0.0:9390\nnode.id=mine", "--publish=9380:9390",
                   "azimuth-redis") as redis:
        assert redis.ask("SET", "a", "1", password="x") == "OK"
        assert '"mine"' in docker.http_get(("127.0.0.1", 9380), "/status")[1]
        assert redis.run("azimuth", "status", "--ready") == "ready\n"
    assert (folder / "dump.rdb").stat().st_uid == 1234


@only_azimuth
def bundled_modules_are_loaded_once(stage: Stage) -> None:
    docker, modules = engine(stage), new_folder()
    subprocess.run(["cc", "-shared", "-fPIC", MODULE, "-o", modules / "tally.so"], check=True)
    (modules / "not-executable.so").write_text("the stock image skips this")
    with container(docker, f"--volume={modules}:/usr/local/lib/redis/modules:ro", "azimuth-redis") as redis:
        assert redis.ask("TALLY.BUMP", "a") == 1
        # Saving this change also writes the module into redis.conf. The restart must not load the module twice.
        assert redis.ask("CONFIG", "SET", "maxmemory", "12345678") == "OK"
        docker.run("docker", "restart", redis.name)
        assert redis.ask("TALLY.BUMP", "a") == 2
        assert redis.ask("CONFIG", "GET", "maxmemory")[1] == b"12345678"


@only_azimuth
def valkey_is_a_build_argument(stage: Stage) -> None:
    docker = engine(stage)
    build(stage, "valkey/valkey:9", "azimuth-valkey")
    for words in ("", "valkey-server --save 60 1"):
        with container(docker, "--env=VALKEY_EXTRA_FLAGS=--maxmemory 100mb", "azimuth-valkey",
                       *words.split()) as valkey:
            assert b"valkey_version:9" in valkey.ask("INFO", "server")
            assert "104857600" in valkey.run("valkey-cli", "config", "get", "maxmemory")


@only_azimuth
def what_cannot_work_is_refused_with_the_reason(stage: Stage) -> None:
    docker = engine(stage)
    for words, reason in ((["azimuth-redis", "--cluster-enabled", "yes"], "cluster://"),
                          (["azimuth-redis", "--maxmemory", "lots"], "argument must be a memory value"),
                          (["azimuth-redis", "/etc/none.conf"], "cannot read /etc/none.conf"),
                          (["--user=1234", "azimuth-redis"], "Redis cannot save to /data"),
                          ([f"--volume={new_folder()}:/store", "azimuth-redis", "--dir", "/store"],
                           "Redis cannot save to /store"),
                          (["--ipc=none", "--read-only", "azimuth-redis"], "mount a tmpfs"),
                          (["--env=AZIMUTH_SET=node.wrokers=2", "azimuth-redis"], "workers"),
                          ([f"--volume={new_folder()}/none:/run/secrets/cluster.key", "azimuth-redis"], "is a folder")):
        done = docker.attempt("docker", "run", "--rm", *words)
        assert done.returncode in (1, 2) and reason in done.stderr, done


@only_azimuth
def azimuth_in_front_of_the_stock_image_keeps_its_data(stage: Stage) -> None:
    """Runs compose.yaml, starting with the earlier release if `--previous` gives one."""
    docker, file = Lab.shared(stage).docker(), SAMPLES / "compose.yaml"
    earlier = new_folder() / "compose.yaml"
    image = "azimuth:previous" if stage.options.previous else "azimuth:next"
    earlier.write_text(file.read_text().replace("image: azimuth", f"image: {image}"))
    try:
        docker.compose(earlier, "up", "--detach")
        with Writers(docker, [("127.0.0.1", 6380)], clients=2) as writers:
            for steps in (["up -d"], ["restart"], ["kill", "up -d"], ["pause", "unpause"], ["down", "up -d"]):
                for step in steps:
                    docker.compose(file, *step.split())
                writers.wait_for_writes()
        assert ask(docker, 6380, "DBSIZE") == 1
    finally:
        docker.compose(file, "down", "--volumes", "--timeout=0", check=False)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
