"""Tests `azimuth backup`. It must take the snapshot from a replica, and write either a complete, verified file or none.
It must work only for users whom Redis allows to replicate (I9 in session/invariants.md)."""
# load: 35 s, 28 % of a core
# checks: dev
# checks: tsan --only every_node
# full: release --server redis-8.0
# full: release --server valkey-9
# full: release --megabytes 1024 --only little_memory
import argparse
import contextlib
import os
import pathlib
import pty
import re
import resource
import signal
import socket
import subprocess
import tempfile
import threading
import time

import netns
from backups import (DEBUG, azimuth, command_line, digest, digest_of_file, fails, fill, folder, replica_of, succeeds,
                     wait_progress, wait_seen_whole)
from splits import BASIC_RIGHTS, ask, at_redis, cluster_with_login

import harness
from cluster import Cluster, ClusterNode
from followed import Follower, group
from harness import RedisServer, Stage, memory_kib, only_azimuth, only_plain, staged, wait_until
from node import Node
from resp import encode

QUICK = ("--repl-diskless-sync-delay", "0")


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--megabytes", type=int, default=64, help="the data set whose backup's memory is measured")


@only_azimuth
def every_node_takes_it_from_a_replica_with_the_last_write(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary = wait_seen_whole(cluster)
        copies = primary.redis_info("sync_full")
        with primary.client() as client:
            fill(client, "key", 5000)
        file = folder() / "backup.rdb"
        for node in cluster.nodes:
            ask(primary, f"SET last {node.id}")
            succeeds(azimuth(stage, node, "backup", file), "from the replica", "checked")
            assert digest_of_file(file.read_bytes()) == digest(primary.redis)
        assert os.listdir(file.parent) == [file.name] and file.stat().st_mode & 0o077 == 0
        piped = azimuth(stage, primary, "backup", "-")
        assert digest_of_file(piped.stdout) == digest(primary.redis)
        assert primary.redis_info("sync_full") == copies, "the primary has forked"

        for node in cluster.members():
            if node is not primary:
                node.redis.kill()
        wait_until(lambda: sum(each["ready"] for each in primary.status()["members"]) == 1, what="no replica")
        fails(azimuth(stage, primary, "backup", file), "no replica is in sync", "--from-primary")
        succeeds(azimuth(stage, primary, "backup", file, "--from-primary"), f"from the primary {primary.id}")


@only_azimuth
def an_only_member_gives_it_from_its_primary(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        primary = cluster.wait_whole()
        ask(primary, "SET last 1")
        file = folder() / "backup.rdb"
        succeeds(azimuth(stage, primary, "backup", file), f"from the primary {primary.id}", "checked")
        assert digest_of_file(file.read_bytes()) == digest(primary.redis)


def overlap_a_snapshot(stage: Stage, node: Node | ClusterNode, source: RedisServer) -> None:
    """Checks that a backup has the latest write, even if Redis answers the backup's request with a snapshot that was
    already in progress before that write.

    Another client starts the snapshot at `source`. Then the test writes through `node`, and takes the backup as a user
    with minimal rights.
    """
    with node.client() as client, source.connect() as admin, source.connect() as other:
        assert client.cmd("SET", "before", "1") == "OK"
        wait_until(lambda: admin.cmd("EXISTS", "before"), what="a key that takes time")
        admin.cmd("ACL", "SETUSER", "copier", "on", ">pw", "+sync")
        admin.cmd("CONFIG", "SET", "rdb-key-save-delay", 10**6)
        seen = len(source.log())
        other.send_raw(encode(["SYNC"]))
        child = int(wait_until(lambda: re.search(rb"started by pid (\d+)", source.log()[seen:]), what="fork")[1])
        staged(os.path.exists(f"/proc/{child}"), "the snapshot is over")
        os.kill(child, signal.SIGSTOP)
        try:
            admin.cmd("CONFIG", "SET", "rdb-key-save-delay", 0)
            assert client.cmd("SET", "acknowledged", "1") == "OK"
            backup = subprocess.Popen(command_line(stage, node, "backup", "-", "--user", "copier"),
                                      stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                      env={**os.environ, "REDISCLI_AUTH": "pw"})
            wait_until(lambda: b"Waiting for end of BGSAVE" in source.log()[seen:], what="the backup has joined it")
            wait_progress(backup.stderr, "is (saving|waiting for) a snapshot")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGCONT)
        data, said = backup.communicate(timeout=60)
        assert b"acknowledged" in data and backup.returncode == 0, said


@only_azimuth
def it_has_the_writes_since_a_snapshot_that_it_joins(stage: Stage) -> None:
    with Cluster(stage, members=2) as cluster:
        replica = replica_of(cluster)
        wait_seen_whole(cluster)
        overlap_a_snapshot(stage, replica, replica.redis)
    redis = stage.redis()
    node = Node(stage, redis)
    node.wait_ready()
    overlap_a_snapshot(stage, node, redis)
    node.stop()


@only_azimuth
def it_never_hides_that_the_replica_may_be_behind(stage: Stage) -> None:
    with Cluster(stage, members=2, sidecars=1) as cluster:
        primary, sidecar = wait_seen_whole(cluster), cluster.by_id("s1")
        ask(primary, "ACL SETUSER copier on >pw +sync")
        backup, login = ("backup", "-", "--user", "copier"), {"REDISCLI_AUTH": "pw"}
        succeeds(azimuth(stage, sidecar, *backup, env=login), "may lack the latest writes", "+info")
        ask(primary, "ACL SETUSER copier +info")
        done = azimuth(stage, sidecar, *backup, env=login)
        assert done.returncode == 0 and b"may lack" not in done.stderr, done
        # Disable the user at the primary only, so that the backup cannot ask for the primary's offset.
        at_redis(primary, "ACL SETUSER copier off")
        succeeds(azimuth(stage, sidecar, *backup, env=login), "may lack the latest writes")


@only_azimuth
def a_slow_reader_gets_the_end_of_another_nodes_copy(stage: Stage) -> None:
    """Redis closes its connection before the backup's output has been read to the end. The amount of data still in
    flight at that moment depends on the snapshot's size, so the test tries ten sizes."""
    with Cluster(stage, members=2) as cluster:
        primary = wait_seen_whole(cluster)
        with primary.client() as client:
            fill(client, "key", 500, 12_000)
            for turn in range(10):
                fill(client, f"more{turn}", 1, 25_000)
                with subprocess.Popen(command_line(stage, primary, "backup", "-"), stdout=subprocess.PIPE) as process:
                    assert process.stdout
                    while os.read(process.stdout.fileno(), 65536):
                        time.sleep(0.003)
                assert process.returncode == 0, turn


@only_azimuth
def a_slow_backup_prints_only_its_result_to_standard_output(stage: Stage) -> None:
    redis = stage.redis(*DEBUG, *QUICK)
    node = Node(stage, redis)
    node.wait_ready()
    with node.client() as client:
        fill(client, "key", 3000, 1000)
    with redis.connect() as client:
        client.cmd("CONFIG", "SET", "rdb-key-save-delay", "2500")  # over five seconds in all
    file = folder() / "backup.rdb"
    done = azimuth(stage, node, "backup", file)
    assert done.returncode == 0 and b"copying from" in done.stderr, done
    assert done.stdout.startswith(f"{file}: ".encode()) and done.stdout.count(b"\n") == 1, done
    node.stop()


@only_azimuth
def a_failure_leaves_the_last_backup_and_nothing_else(stage: Stage) -> None:
    redis = stage.redis(*DEBUG, *QUICK)
    node = Node(stage, redis)
    node.wait_ready()
    with node.client() as client:
        fill(client, "key", 3000, 1000)
    file = folder() / "backup.rdb"
    succeeds(azimuth(stage, node, "backup", file), redis.endpoint)
    whole = file.read_bytes()
    assert digest_of_file(whole) == digest(redis)

    def small_disk() -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, 100_000))
    fails(azimuth(stage, node, "backup", file, preexec_fn=small_disk), f"cannot write {file}")
    fails(azimuth(stage, node, "backup", "/dev/full"), "No space left on device")
    fails(azimuth(stage, node, "backup", file.parent / "no" / "folder"), "No such file or directory")
    fails(azimuth(stage, node, "backup", file.parent), "Is a directory")
    fails(azimuth(stage, node, "restore", file, "--yes"), "in no cluster")

    with redis.connect() as client:
        client.cmd("CONFIG", "SET", "rdb-key-save-delay", "10000")
    for victim in ("command", "redis"):
        screen, terminal = pty.openpty()
        with subprocess.Popen(command_line(stage, node, "backup", file), stderr=terminal) as process:
            os.close(terminal)
            shown = b""
            while b"KiB" not in shown:
                shown += os.read(screen, 4096)
            assert b"\r[" in shown and b"%  copying from" in shown, shown
            if victim == "command":
                process.kill()
            else:
                with redis.connect() as client:
                    client.cmd("CLIENT", "KILL", "TYPE", "replica")
            assert process.wait(60) != 0
        os.close(screen)
        assert os.listdir(file.parent) == [file.name] and file.read_bytes() == whole
    node.stop()


@only_azimuth
@only_plain
def a_followed_group_gives_it_from_a_replica(stage: Stage) -> None:
    primary, replica = group(stage, 2, *DEBUG)
    node = Follower(stage, [primary, replica])
    node.wait_primary(primary)
    with node.client() as client:
        fill(client, "key", 100)
    wait_until(lambda: all(each["ready"] for each in node.status()["members"]), what="a replica")
    done = azimuth(stage, node, "backup", "-")
    succeeds(done, f"the replica {replica.endpoint}")
    assert digest_of_file(done.stdout) == digest(primary)


@only_azimuth
def it_takes_little_memory(stage: Stage) -> None:
    if stage.slow:
        raise harness.Skipped("a sanitizer takes more memory than the bound")
    redis = stage.redis(*DEBUG, *QUICK, "--rdbcompression", "no")
    node = Node(stage, redis)
    node.wait_ready()
    with redis.connect(timeout=120) as client:
        client.cmd("DEBUG", "POPULATE", 16 * stage.options.megabytes, "key", 65536)
    before = memory_kib(node.process.pid, "VmHWM")
    with subprocess.Popen(command_line(stage, node, "backup", "-"), stdout=subprocess.PIPE) as process:
        assert process.stdout
        size = peak = 0
        while size < stage.options.megabytes << 20:
            piece = os.read(process.stdout.fileno(), 65536)
            assert piece, "the backup is short"
            size += len(piece)
            if size < (stage.options.megabytes - 1) << 20:
                peak = memory_kib(process.pid, "VmHWM")
        process.stdout.read()
    grown = memory_kib(node.process.pid, "VmHWM") - before
    print(f"       {size >> 20} MiB: the node grew by {grown} KiB from {before}, the command took {peak} KiB")
    assert process.returncode == 0 and grown + peak < 40_000
    node.stop()


@only_azimuth
def i9_redis_decides_who_may_back_up_and_restore(stage: Stage) -> None:
    with cluster_with_login(stage, BASIC_RIGHTS) as cluster:
        primary = wait_seen_whole(cluster)
        ask(primary, "SET key value")
        for node in cluster.nodes:
            at_redis(node, "ACL SETUSER app on >pw ~* +@all -@dangerous", "ACL SETUSER copier on >pw +sync",
                     "ACL SETUSER restorer on >pw +replicaof", "ACL SETUSER default resetpass >root")
        file, login = folder() / "backup.rdb", {"REDISCLI_AUTH": "pw"}
        fails(azimuth(stage, primary, "backup", file), "REDISCLI_AUTH")
        fails(azimuth(stage, primary, "backup", file, env=login), "WRONGPASS")
        fails(azimuth(stage, primary, "backup", file, "--user", "app", env=login), "+sync or +psync")
        assert not file.exists()
        succeeds(azimuth(stage, primary, "backup", file, "--user", "copier", env=login))
        fails(azimuth(stage, primary, "restore", file, "--yes"), "REDISCLI_AUTH")
        for user in ("app", "copier"):
            fails(azimuth(stage, primary, "restore", file, "--yes", "--user", user, env=login), "+replicaof")
        succeeds(azimuth(stage, primary, "restore", file, "--yes", "--user", "restorer", env=login), "1 key")
        assert primary.get("/transfer", "POST", {"Origin": "http://page"})[0] == 403


@only_azimuth
@only_plain
def i9_another_machine_needs_the_admin_password(stage: Stage) -> None:
    if why_not := netns.available():
        raise harness.Skipped(why_not)
    hub = netns.new_hub()
    here, there = netns.Place(hub, 0), netns.Place(hub, 1)
    file, address = folder() / "backup.rdb", f"{here.address}:9380"
    for password in ("", "secret"):
        with here.net.inside():
            node = Node(stage, stage.redis(*QUICK), '[admin]\naddress = "0.0.0.0:9380"\n'
                        + (f'password = "{password}"' if password else ""), admin=False)
            login = {"AZIMUTH_ADMIN_PASSWORD": password}
            succeeds(azimuth(stage, "127.0.0.1:9380", "backup", file, env=login))
        with there.net.inside():
            for words in (("backup", file), ("restore", file, "--yes")):
                fails(azimuth(stage, address, *words), "admin.password")
            if password:
                succeeds(azimuth(stage, address, "backup", file, env=login))
        node.stop()


def heard_by_listener(stage: Stage, listener: socket.socket, *words: object, answer: bytes = b"200 OK",
                      variables: dict[str, str] | None = None) -> tuple[bytes, bytes]:
    """Runs an azimuth subcommand against a mock of a node's admin port. Returns the bytes that the mock received, and
    the subcommand's error output."""
    heard = bytearray()

    def serve() -> None:
        while True:
            with listener.accept()[0] as connection, contextlib.suppress(ConnectionError):
                request = connection.recv(65536)
                if not request:
                    return
                heard.extend(request)
                connection.sendall(b"HTTP/1.1 " + answer + b"\r\n\r\n")
                if request.startswith(b"POST /transfer"):
                    heard.extend(connection.recv(65536))

    server = threading.Thread(target=serve, daemon=True)
    server.start()
    done = subprocess.run([stage.binary, *map(str, words)], capture_output=True, timeout=60, input=b"",
                          env={**os.environ, **(variables or {})})
    socket.create_connection(listener.getsockname()).close()
    server.join()
    return bytes(heard), done.stderr


@only_azimuth
@only_plain
def the_nodes_passwords_go_to_no_other_users_listener(stage: Stage) -> None:
    if os.geteuid() != 0:
        raise harness.Skipped("only root can listen as another user")
    stranger, home = 54321, folder()
    os.seteuid(stranger)
    try:
        listener = socket.create_server(("127.0.0.1", 0))
    finally:
        os.seteuid(0)
    settings, key, data, file = home / "azimuth.toml", home / "cluster.key", home / "data", home / "empty.rdb"
    data.mkdir()
    key.write_text("1" * 64)
    key.chmod(0o600)
    file.write_bytes(b"REDIS0009\xff" + bytes(8))
    with listener:
        for admin, commands in (('password = "operator"', (["status"], ["top", "--once"], ["doctor"], ["align"],
                                                           ["restore", str(file)], ["leave"],
                                                           ["backup", f"{home}/out"])),
                                ("", (["switchover"],))):
            settings.write_text(f'[node]\ndata_dir = "{data}"\n[redis]\naddress = "unix:{home}/none"\n'
                                f'password = "sesame"\n[[listen]]\naddress = "127.0.0.1:0"\n'
                                f'[admin]\naddress = "127.0.0.1:{listener.getsockname()[1]}"\n{admin}\n'
                                + ("" if admin else f'[cluster]\nkey_file = "{key}"\n'))
            settings.chmod(0o600)
            for words in commands:
                os.chown(data, 0, 0)
                heard, said = heard_by_listener(stage, listener, *words, "--config", settings)
                assert heard and b"Authorization" not in heard and b"sesame" not in heard, (words, heard, said)
                assert f"belongs to the user {stranger}".encode() in said, (words, said)
                # Give the data directory to the Unix user who owns the listening socket. The command then trusts that
                # the listener is the node.
                os.chown(data, stranger, 0)
                heard, said = heard_by_listener(stage, listener, *words, "--config", settings)
                assert b"Authorization" in heard and (b"sesame" in heard) == (b"/transfer" in heard), (words, said)

        os.chown(data, 0, 0)
        said = heard_by_listener(stage, listener, "switchover", "--config", settings, answer=b"403 Forbidden")[1]
        assert b"cluster key was not sent" in said, said

        # The next settings file is world-readable. A password written in it is no secret, so the command may send it to
        # another user's listener. A password that the file takes from the environment must not be sent.
        with tempfile.NamedTemporaryFile("w", dir="/tmp") as public:
            os.chmod(public.name, 0o644)
            for password, is_sent in (("sesame", True), ("env:SECRET", False)):
                pathlib.Path(public.name).write_text(
                    f'[node]\ndata_dir = "{data}"\n[redis]\naddress = "unix:{home}/none"\npassword = "{password}"\n'
                    f'[admin]\naddress = "127.0.0.1:{listener.getsockname()[1]}"\npassword = "{password}"\n')
                words, variables = ["--config", public.name], {"SECRET": "sesame"}
                heard, said = heard_by_listener(stage, listener, "leave", *words, variables=variables)
                assert (b"Authorization" in heard) == (b"sesame" in heard) == is_sent, (heard, said)
                said = heard_by_listener(stage, listener, "status", *words, answer=b"401 No", variables=variables)[1]
                assert (b"admin.password was not sent" in said) != is_sent, said


@only_azimuth
@only_plain
def redis_cli_names_the_setting_and_works_with_it(stage: Stage) -> None:
    for listen in ("", "allow_sync = true"):
        with Cluster(stage, members=1, sidecars=1, listen=listen) as cluster:
            primary = cluster.wait_whole()
            ask(primary, "SET key value")
            for node in cluster.nodes:
                file = folder() / "dump.rdb"
                done = subprocess.run(["redis-cli", "-p", str(node.listen_port), "--rdb", file], capture_output=True,
                                      timeout=60)
                if listen:
                    assert digest_of_file(file.read_bytes()) == digest(primary.redis), done
                else:
                    fails(done, "listen.allow_sync", "azimuth backup")


if __name__ == "__main__":
    harness.run(__doc__, options)
