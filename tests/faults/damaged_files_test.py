"""Tests recovery from damaged append-only files. An incomplete write at the end of a file is cut off. With worse
damage, the member moves the files aside, but only if it can get a full resync from a primary."""
# load: 20 s, 15 % of a core
# checks: release --server redis-6.0 --only trim
# full: release --server redis-6.0
# full: release --server redis-8.8
# full: release --server valkey-9
import pathlib
import signal
import subprocess

from disks import AOF, Ledger, boot, cut_power, owning_cluster, save, wait_appending, with_quorum

import harness
from cluster import ClusterNode
from harness import RedisServer, Stage, only_azimuth, wait_until
from resp import encode

HALF_A_TRANSACTION = encode(["MULTI"]) + encode(["SET", "half", 1]) + encode(["SET", "torn", "value"])[:-4]


def last_aof(folder: str | pathlib.Path) -> pathlib.Path:
    parts = sorted(pathlib.Path(folder).glob("*/*.incr.aof"), key=lambda part: int(part.name.split(".")[-3]))
    return parts[-1] if parts else next(pathlib.Path(folder).glob("*.aof"))


def append(folder: str | pathlib.Path, tail: bytes) -> bytes:
    """Appends `tail` to the last append-only file in `folder`, and returns the file's new content."""
    with last_aof(folder).open("ab") as file:
        file.write(tail)
    return last_aof(folder).read_bytes()


def damage(node: ClusterNode) -> bytes:
    return append(node.redis.dir, bytes(10) + encode(["SET", "behind", "a hole"]))


def findings(node: ClusterNode) -> str:
    return str((node.status() or {}).get("findings"))


def folders_aside(node: ClusterNode) -> list[pathlib.Path]:
    return sorted(pathlib.Path(node.redis.dir).glob("damaged-*"))


def wait_ends(node: ClusterNode, count: int) -> None:
    goal = len(node.events("redis_ended")) + count
    wait_until(lambda: len(node.events("redis_ended")) >= goal, 60, "further starts that fail")


def azimuth(stage: Stage, *words: str) -> str:
    return subprocess.run([stage.binary, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=60).stdout


@only_azimuth
def a_torn_end_is_trimmed_and_later_writes_outlast_the_next_start(stage: Stage) -> None:
    """The location of the append-only files is set in an included configuration file."""
    folder = pathlib.Path(RedisServer(start=False).dir)
    parts = "appenddirname parts" if harness.server_has((7, 0)) else ""
    (folder / "more.conf").write_text(f'dir {folder}\nappendfilename "my data.aof"\nappendfsync always\n{parts}')
    with owning_cluster(stage, 1, ["--include", str(folder / "more.conf")]) as cluster:
        node, ledger = cluster.wait_whole(), Ledger()
        for tail in (bytes(700), HALF_A_TRANSACTION + bytes(4), HALF_A_TRANSACTION, b""):
            ledger.write(node)
            node.end()
            append(folder, tail)
            node.start()
            assert with_quorum(node, ["EXISTS", "half", "torn"]) == [0]
            ledger.check(node)
        assert len(node.events("aof_trimmed")) == 3 and not node.events("redis_ended") + node.events("aof_not_trimmed")
        node.end()


@only_azimuth
def doctor_names_trim_aof_which_spares_an_rdb_part_and_a_running_redis(stage: Stage) -> None:
    """The RDB part of the append-only data holds every type of value. With `rdbchecksum no` it ends in zero bytes,
    which trim-aof must not mistake for damage."""
    with RedisServer(*AOF, "--rdbchecksum", "no", "--maxmemory-policy", "allkeys-lfu") as redis:
        with redis.connect() as client:
            for value in (7, 7000, 70000, "a" * 100, stage.random.randbytes(20000)):
                name = str(value)[:9]
                client.pipeline(["SET", "a" + name, value, "EX", 9999], ["RPUSH", "b" + name, value],
                                ["SADD", "c" + name, value], ["ZADD", "d" + name, 1, value],
                                ["HSET", "e" + name, value, value], ["XADD", "stream", "*", "field", value])
            client.pipeline("XGROUP CREATE stream group 0".split(),
                            "XREADGROUP GROUP group me STREAMS stream >".split(), ["BGREWRITEAOF"])
            wait_until(lambda: b"rewrite finished successfully" in redis.log(), what="the rewrite")
        whole = last_aof(redis.dir).read_bytes()
        torn = append(redis.dir, bytes(700))
        assert "another process writes to" in azimuth(stage, "trim-aof", redis.dir)
        assert last_aof(redis.dir).read_bytes() == torn
        redis.kill()
        assert "azimuth trim-aof" in azimuth(stage, "doctor", "--redis", redis.endpoint, "--addr", redis.endpoint)
        assert "cut 700 bytes" in azimuth(stage, "trim-aof", redis.dir)
        assert "nothing to cut" in azimuth(stage, "trim-aof", redis.dir)
        assert last_aof(redis.dir).read_bytes() == whole
        with redis.restart().connect() as client:
            assert client.cmd("DBSIZE") == 26


@only_azimuth
def trim_aof_leaves_no_gap_between_files(stage: Stage) -> None:
    folder = RedisServer(start=False).dir
    assert "no append-only file" in azimuth(stage, "trim-aof", folder)
    parts, write = pathlib.Path(folder, "parts"), encode(["SET", "key", 1])
    parts.mkdir()
    (parts / "x.manifest").write_text("file a seq 1 type b\nfile b seq 1 type i\nfile c seq 2 type i\n")
    zeros = bytes(9)
    for before, after in (([write, write], [write + zeros, write]), ([write, b""], [write, b""]), ([b"", b""],) * 2):
        for name, content in zip("abc", [write, *before]):
            (parts / name).write_bytes(content + zeros)
        azimuth(stage, "trim-aof", folder, "--appenddirname", "parts", "--appendfilename", "x")
        assert [(parts / name).read_bytes() for name in "abc"] == [write + zeros, *after]


@only_azimuth
def prepare_aof_trims_only_zeros_with_aof_load_truncated_no(stage: Stage) -> None:
    with RedisServer(*AOF, "--aof-load-truncated", "no") as redis:
        with redis.connect() as client:
            assert client.cmd("SET", "key", 1) == "OK"
        redis.kill(signal.SIGINT)
        for tail in (b"", HALF_A_TRANSACTION):
            kept = append(redis.dir, tail)
            append(redis.dir, bytes(700))
            assert "cut 700 bytes" in azimuth(stage, "prepare-aof", redis.dir, "--aof-load-truncated", "no")
            assert last_aof(redis.dir).read_bytes() == kept


@only_azimuth
def damaged_files_are_set_aside_beside_a_primary_but_not_again_at_once(stage: Stage) -> None:
    """The damaged files belong to the former primary, whose Redis logs to a file."""
    with owning_cluster(stage, options=["--logfile", "redis.log", "--loglevel", "warning"]) as cluster:
        node, ledger = cluster.wait_whole(), Ledger()
        save(node)
        ledger.write(node)
        wait_appending(cluster.nodes)
        cut_power([node])
        damaged = damage(node)
        boot([node])
        wait_until(lambda: node.events("data_set_aside"), 60, "the files are set aside")
        wait_until(lambda: node.get("/readyz/synced")[0] == 200, 60, "a copy")
        ledger.check(node)
        folder, = folders_aside(node)
        assert (folder / "dump.rdb").exists() and str(folder) in findings(node)

        wait_appending([node])
        cut_power([node])
        damage(node)
        boot([node])
        wait_until(lambda: "less than an hour ago" in findings(node), 60, "the reason")
        assert folders_aside(node) == [folder] and last_aof(folder).read_bytes() == damaged


@only_azimuth
def files_stay_for_wrong_settings_and_without_a_primary(stage: Stage) -> None:
    with owning_cluster(stage, options=["--appendfsync", "always"]) as cluster:
        primary, ledger = cluster.wait_whole(), Ledger()
        node = next(each for each in cluster.nodes if each is not primary)
        wait_appending(cluster.nodes)
        node.redis.freeze()
        append(node.redis.dir, encode(["MODULES.COMMAND", "key"]))
        node.redis.kill()
        wait_ends(node, 3)
        assert not folders_aside(node) and not node.events("data_damaged")

        ledger.write(primary)
        cut_power(cluster.nodes)
        damaged = damage(primary)
        boot([each for each in cluster.nodes if each is not node])
        wait_ends(primary, 2)
        wait_until(lambda: "no primary is known" in findings(primary), what="the reason")
        assert not folders_aside(primary) and last_aof(primary.redis.dir).read_bytes() == damaged


if __name__ == "__main__":
    harness.run(__doc__)
