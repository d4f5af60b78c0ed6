"""Tests `azimuth doctor` with a single Redis and in a cluster, and that `azimuth status` names missing nodes."""
# load: 48 s, 15 % of a core
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, needs, only_azimuth, wait_until
from live import document

Findings = list[dict[str, Any]]
# One test runs a copy of the server's binary. It uses the system's server, because other builds may not find their
# shared libraries once they are copied.
SYSTEM_SERVER = "/usr/bin/redis-server"


class UnprivilegedRedis(RedisServer):
    def argv(self) -> list[str]:
        return ["setpriv", "--reuid=nobody", "--clear-groups", "--pdeathsig=keep", *super().argv()]


def doctor(stage: Stage, *arguments: str) -> Findings:
    done = subprocess.run([stage.binary, "doctor", "--json", *arguments], capture_output=True, text=True, timeout=120)
    assert not done.stderr, done.stderr
    findings: Findings = json.loads(done.stdout)
    assert done.returncode == any(each["level"] == "problem" for each in findings), done
    assert all(each["advice"] for each in findings if each["level"] != "ok"), findings
    return findings


def said_by(stage: Stage, *words: str, **variables: str) -> tuple[int, str]:
    done = subprocess.run([stage.binary, *words], capture_output=True, text=True, timeout=120,
                          stdin=subprocess.DEVNULL, env=os.environ | variables)
    return done.returncode, done.stdout + done.stderr


def first_command(said: str) -> str:
    return re.findall(r"to do: [^`\n]*`(.*?)`", said)[0]


def follow_first_advice(said: str, within: pathlib.Path) -> None:
    command = first_command(said).replace("sudo ", "")
    assert all(path.startswith(str(within)) for path in re.findall(r"/\S*", command)), command
    subprocess.run(command, shell=True, check=True, timeout=60)


def open_folder() -> "tempfile.TemporaryDirectory[str]":
    """Returns a folder for another user's files. The harness's own folder may be accessible only to root."""
    if os.geteuid() != 0:
        raise harness.Skipped("it takes root to act as another user")
    return tempfile.TemporaryDirectory(prefix="azimuth-", dir="/tmp")


def texts(findings: Findings, level: str) -> str:
    return "\n".join(each["text"] for each in findings if each["level"] == level)


def problems_of(node: ClusterNode) -> str:
    return texts(node.status().get("findings", []), "problem")


def at_redis(redis: RedisServer, *command: str) -> Any:
    with redis.connect() as client:
        return client.cmd(*command)


@only_azimuth
def persistence_memory_and_login_of_one_redis(stage: Stage) -> None:
    redis = RedisServer()
    try:
        found = doctor(stage, "--redis", redis.endpoint)
        assert re.search("keeps nothing on disk.*\n.*has no maxmemory", texts(found, "warning")), found
        assert not texts(found, "problem")
        at_redis(redis, "CONFIG", "SET", "save", "3600 1")
        at_redis(redis, "CONFIG", "SET", "maxmemory", "100mb")
        assert {each["level"] for each in doctor(stage, "--redis", redis.endpoint)} == {"ok"}
        at_redis(redis, "CONFIG", "SET", "maxmemory", "100000gb")
        overcommits = pathlib.Path("/proc/sys/vm/overcommit_memory").read_text() == "1\n"
        assert "overcommit" in texts(doctor(stage, "--redis", redis.endpoint), "ok" if overcommits else "warning")
        at_redis(redis, "CONFIG", "SET", "maxmemory", "1")
        assert "reached maxmemory" in texts(doctor(stage, "--redis", redis.endpoint), "problem")
        at_redis(redis, "CONFIG", "SET", "requirepass", "secret")
        assert "NOAUTH" in texts(doctor(stage, "--redis", redis.endpoint), "warning")
        found = doctor(stage, "--redis", f"redis://:not-this@{redis.endpoint}")
        assert "WRONGPASS" in texts(found, "problem") and "not-this" not in str(found)
    finally:
        redis.kill()
    assert "Connection refused" in texts(doctor(stage, "--redis", redis.endpoint), "problem")


@only_azimuth
def what_is_open_is_named_with_the_line_that_closes_it(stage: Stage) -> None:
    def advice(*lines: str) -> dict[str, str]:
        found = doctor(stage, node.file, *(f"--set={line}" for line in lines))
        return {each["name"]: each["advice"] for each in found if each["level"] == "warning"}

    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        found = advice("listen.0.address=0.0.0.0:6380")
        assert "protect_operations = true" in found["admin_open"] and 'hosts = ["localhost"]' in found["admin_hosts"]
        assert "no_password" in found
        at_redis(node.redis, "CONFIG", "SET", "requirepass", "secret")
        assert not {"admin_open", "admin_hosts", "no_password"} & advice(
            "listen.0.address=0.0.0.0:6380", "redis.password=secret", "admin.protect_operations=true",
            'admin.hosts=["localhost"]').keys()


@only_azimuth
def a_redis_that_the_node_will_start_is_not_missed(stage: Stage) -> None:
    data = os.path.join(harness.directory(), "never-made")
    for program, level, said in (("sh", "ok", "will start sh itself"), ("no-such-server", "problem", "there is no")):
        found = doctor(stage, "--set", f'redis.command=["{program}"]', "--set", f"node.data_dir={data}")
        assert said in texts(found, level) and len(found) == 1 and not os.path.exists(data), found


@only_azimuth
def missing_rights_are_named_and_redis_is_left_as_it_was(stage: Stage) -> None:
    with Cluster(stage, members=1, start=False) as cluster:
        node = cluster.nodes[0]
        node.redis_text = 'username = "az"\npassword = "secret"'
        node.write()
        at_redis(node.redis, "ACL", "SETUSER", "az", "on", ">secret", "~*", "+@all")
        before = at_redis(node.redis, "CONFIG", "GET", "*")
        for rules, level, said in ((["+@all"], "ok", "has the rights it needs"),
                                   (["-eval"], "warning", "may not merge"),
                                   (["-psync"], "problem", "refuses PSYNC"),
                                   (["-acl", "-replicaof"], "problem", "refuses REPLICAOF"),
                                   (["-multi"], "warning", "rights are unknown")):
            assert at_redis(node.redis, "ACL", "SETUSER", "az", *rules) == "OK"
            found = doctor(stage, node.file)
            assert said in texts(found, level) and "a1, is not running" in texts(found, "ok"), (rules, found)
        assert at_redis(node.redis, "CONFIG", "GET", "*") == before
        assert node.redis_role() == "master" and node.redis_info("sync_full") == "0"


@only_azimuth
def who_is_missing_is_named_until_all_are_there(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        a, b, c = cluster.nodes
        a.start()
        b.start()
        absent = rf"the node at 127.0.0.1:{c.peer_port} is missing \(Connection refused\)"
        wait_until(lambda: re.fullmatch(absent, problems_of(a)), 60, "the seed named")
        c.start()
        cluster.lead_by("a1")
        wait_until(lambda: not any(problems_of(node) for node in cluster.nodes), 60, "no findings")
        wait_until(lambda: texts(doctor(stage, a.file), "ok").count("answers by TCP and UDP") == 2, 60, "both reached")
        wait_until(lambda: not texts(doctor(stage, b.file), "problem"), 60, "a sound cluster")

        c.kill()
        at_redis(c.redis, "CONFIG", "SET", "maxmemory", "123456789")
        absent = f"c1 at 127.0.0.1:{c.peer_port} is missing"
        wait_until(lambda: absent in problems_of(a), 60, "the member named")
        admin = f"127.0.0.1:{a.admin_port}"
        wait_until(lambda: absent in texts(doctor(stage, "--addr", admin), "problem"), 60, "passed on")
        wait_until(lambda: "maxmemory is 123456789 here and 0 at" in texts(doctor(stage, c.file), "warning"), 60,
                   "the difference")


@only_azimuth
def check_prints_the_settings_in_force_without_secrets(stage: Stage) -> None:
    file = pathlib.Path(harness.directory(), "printed.toml")
    file.write_text('[redis]\naddress = "127.0.0.1:1"\npassword = "hunter2"\n[[listen]]\naddress = "127.0.0.1:2"\n')
    code, said = said_by(stage, "check", str(file), "--print", "--set", "node.workers=3", AZIMUTH_SET="node.zone=z")
    assert code == 0 and "hunter2" not in said, said
    assert {'listen.0.address="127.0.0.1:2"', "node.workers=3", 'node.zone="z"', "redis.password=***",
            "redis.connect_timeout_ms=1000"} <= set(said.splitlines()), said


@only_azimuth
def files_are_seen_as_by_the_user_of_the_service_and_its_failure_is_named(stage: Stage) -> None:
    with open_folder() as name:
        home = pathlib.Path(name)
        file, password = home / "azimuth.toml", home / "password"
        password.write_text("secret")
        file.write_text(f'[redis]\ncommand = ["sh"]\npassword_file = "{password}"\n[node]\ndata_dir = "{home}/data"\n'
                        '[[listen]]\naddress = "127.0.0.1:2"\n')
        (home / "data").mkdir()
        for each in (file, password):
            each.chmod(0o600)
        (home / "systemctl").write_text(f"#!/bin/sh\nprintf '%s\\n' 'ExecStart=azimuth run --config {file}' "
                                        'User=nobody UnitFileState=enabled "ActiveState=$STATE"\n')
        (home / "journalctl").write_text("#!/bin/sh\necho its last words\n")
        for program in ("systemctl", "journalctl"):
            (home / program).chmod(0o755)

        def run(*words: str, state: str = "activating") -> tuple[int, str]:
            return said_by(stage, *words, AZIMUTH_CONFIG=str(file), PATH=f"{home}:{os.environ['PATH']}", STATE=state)

        # Each round fixes one permission problem by following doctor's advice. `file` is listed twice, because first
        # its folder is inaccessible, and then the file itself.
        for denied in (file, file, password, home / "data"):
            code, said = run("check")
            assert code == 2 and "runs as nobody" in said and str(denied) in said, said
            follow_first_advice(run("doctor")[1], home)
        assert run("check")[0] == 0
        code, said = run("doctor")
        assert code == 1 and said.startswith("Clients are not served") and "come up: its last words" in said, said
        assert first_command(run("doctor", state="inactive")[1]) == "sudo systemctl start azimuth"
        assert run("doctor", state="active")[0] == 0
        code, said = run("check", "--set", 'redis.command=["no-such-server"]')
        assert code == 2 and "there is no no-such-server" in said, said

        (home / "shared").mkdir(0o755)
        file.symlink_to(file.rename(home / "shared/target.toml"))
        os.chown(password, 0, 0)
        # The settings file is now a symlink. The password file lies beside the link, not beside the link's target, and
        # doctor must still advise a chown for it.
        assert f"sudo chown nobody {password}" in run("doctor")[1]


@only_azimuth
def a_replaced_program_and_a_folder_that_redis_cannot_save_to_are_named(stage: Stage) -> None:
    if not os.path.exists(SYSTEM_SERVER):
        raise harness.Skipped(f"there is no {SYSTEM_SERVER}")
    with open_folder() as name:
        home = pathlib.Path(name)
        home.chmod(0o755)
        (home / "data").mkdir(0o755)
        program = pathlib.Path(shutil.copy(SYSTEM_SERVER, home))
        (home / "run").mkdir()
        shutil.chown(home / "run", "nobody")
        with UnprivilegedRedis("--save", "3600 1", unix=True, start=False) as redis:
            redis.program, redis.dir, redis.unix = str(program), str(home / "data"), str(home / "run/socket")
            redis.start()
            code, said = said_by(stage, "doctor", "--redis", redis.endpoint)
            assert code == 1 and f"cannot save: it may not write to {home}/data" in said, said
            follow_first_advice(said, home)
            assert "saves snapshots" in texts(doctor(stage, "--redis", redis.endpoint), "ok")
            assert at_redis(redis, "SAVE") == "OK"
            program.unlink()
            assert "since replaced" in texts(doctor(stage, "--redis", redis.endpoint), "warning")


@only_azimuth
def every_node_says_that_the_primary_refuses_writes(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        at_redis(primary.redis, "CONFIG", "SET", "maxmemory", "1")
        for node in cluster.nodes:
            wait_until(lambda: "maxmemory" in problems_of(node), 60, "the finding")
            for word in ("status", "doctor"):
                said = said_by(stage, word, "--config", node.file)[1]
                assert said.startswith("Clients can read, but writes fail") and "raise maxmemory" in said, said
        at_redis(primary.redis, "CONFIG", "SET", "maxmemory", "0")
        wait_until(lambda: not any(problems_of(node) for node in cluster.nodes), 60, "no problem")


@only_azimuth
def a_failed_snapshot_is_a_problem_only_while_redis_refuses_writes(stage: Stage) -> None:
    with Cluster(stage, members=1, sidecars=1) as cluster:
        redis = cluster.wait_whole().redis
        at_redis(redis, "CONFIG", "SET", "save", "3600 1")
        blocker = pathlib.Path(*(at_redis(redis, "CONFIG", "GET", name)[1].decode() for name in ("dir", "dbfilename")))
        blocker.unlink(missing_ok=True)
        # A folder in place of the RDB file makes every save fail, because Redis cannot rename its snapshot onto it.
        blocker.mkdir()
        at_redis(redis, "BGSAVE", "SCHEDULE")
        for name, value in (("stop-writes-on-bgsave-error", "no"), ("save", "")):
            at_redis(redis, "CONFIG", "SET", "stop-writes-on-bgsave-error", "yes")
            wait_until(lambda: all("snapshot failed" in problems_of(node) for node in cluster.nodes), 60, "the finding")
            assert "snapshot failed" in texts(doctor(stage, "--redis", redis.endpoint), "problem")
            at_redis(redis, "CONFIG", "SET", name, value)
            assert at_redis(redis, "SET", "k", "v") == "OK"
            found = doctor(stage, "--redis", redis.endpoint)
            assert not texts(found, "problem"), found
            assert ("could not save" in texts(found, "warning")) == (name != "save"), found
            wait_until(lambda: not any(problems_of(node) for node in cluster.nodes), 60, "no problem")


def level_of(name: str, findings: Findings) -> str:
    assert not texts(findings, "problem"), findings
    return "".join(each["level"] for each in findings if each["name"] == name)


@only_azimuth
@needs(redis=(6, 0), valkey=None)  # Valkey evicts lazily by its own default
def lazy_eviction_is_a_warning_whose_advice_outlasts_a_restart(stage: Stage) -> None:
    with Cluster(stage, members=1, redis=("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")) as cluster:
        node = cluster.wait_whole()
        assert level_of("lazy_eviction", doctor(stage, node.file)) == ""
        with node.client() as client:
            assert client.cmd("CONFIG", "SET", "lazyfree-lazy-eviction", "yes") == "OK"
            found = doctor(stage, node.file)
            assert level_of("lazy_eviction", found) == "warning"
            assert client.cmd(*re.findall(r"CONFIG SET lazyfree\S+ \w+", str(found))[0].split()) == "OK"
        node.end()
        node.redis.kill()
        node.redis.restart()
        node.start()
        cluster.wait_whole()
        assert level_of("lazy_eviction", doctor(stage, node.file)) == ""


@only_azimuth
def merging_keys_that_nobody_has_named_is_a_warning(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        assert level_of("merge_keys", doctor(stage, node.file)) == ""
        for keys, level in ((["*"], "warning"), (["!lock:*"], "warning"), (["views:*"], "")):
            assert level_of("merge_keys", doctor(stage, node.file, f"--set=merge.keys={json.dumps(keys)}")) == level


@only_azimuth
@needs(redis=(7, 0))
def missing_rights_for_checkpoints_are_a_problem_only_with_an_aof(stage: Stage) -> None:
    for persistence, level in ((("--save", "3600 1"), "warning"), (("--appendonly", "yes"), "problem")):
        rights = ("--user", "default", "on", "nopass", "~app:*", "&*", "+@all", "-function")
        with Cluster(stage, members=2, redis=(*persistence, *rights)) as cluster:
            primary = cluster.wait_whole()
            wait_until(lambda: "no_checkpoints" in str(primary.status()), 60, "the finding")
            wait_until(lambda: "cannot store its position" in texts(doctor(stage, primary.file), level), 60, level)
            if level == "warning":
                wait_until(lambda: not texts(doctor(stage, primary.file), "problem"), 60, "no problem")


@only_azimuth
def a_removed_seed_is_no_problem(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        found = doctor(stage, node.file, f"--set=cluster.seeds=127.0.0.1:{harness.free_port()}",
                       "--set=cluster.bootstrap_expect=0")
        assert not texts(found, "problem"), found


def expect_no_short_pause(primary: ClusterNode) -> None:
    """A silent primary is replaced only when its lease ends, so the page must not report a much shorter failover."""
    lease_ms, elected = 1000, primary.status()["uptime_s"]
    wait_until(lambda: primary.status()["uptime_s"] > elected + 1, what="the page has read the counters")
    pause_ms = document(primary, "now").get("pause_ms", lease_ms)
    assert pause_ms >= lease_ms / 2, f"the page reports a pause of {pause_ms} ms"


@only_azimuth
def a_connection_that_times_out_does_not_shorten_the_reported_pause(stage: Stage) -> None:
    """The connection that checks the login times out before the frozen primary is replaced."""
    with Cluster(stage, start=False) as cluster:
        for node in cluster.nodes:
            node.redis_text = "connect_timeout_ms = 300"
            node.start()
        first = cluster.wait_whole()
        harness.freeze(first.process)
        others = [node for node in cluster.nodes if node is not first]
        expect_no_short_pause(cluster.wait_primary(but=first, among=others))
        first.kill()


@only_azimuth
def an_outage_comes_first_everywhere_and_its_advice_works(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        first = cluster.wait_whole()
        assert f"127.0.0.1:{first.peer_port}\n" in said_by(stage, "member", "list", "--config", first.file)[1]
        cluster.write(first, "k", "v")
        cluster.wait_same_data()
        harness.freeze(first.process)
        others = [node for node in cluster.nodes if node is not first]
        last = cluster.wait_primary(but=first, among=others)
        expect_no_short_pause(last)

        lost = [node for node in cluster.nodes if node is not last]
        for node in lost:
            node.kill()
        wait_until(lambda: re.search("no majority.*no word from", str(document(last, "now")["notes"][:1])), 60,
                   "the outage, with the voters that are missing")
        for words in (["status"], ["doctor"], ["top", "--once"]):
            said = " ".join(said_by(stage, *words, "--config", last.file)[1].split())
            assert re.search(r"Clients are not served.*no majority.*o do: start azimuth at", said), said
            assert "AZIMUTH ELECT" not in said and "member remove" not in said, said
            assert "member lost" not in said and "`azimuth status --last-resort`" in said, said
        said = said_by(stage, "status", "--last-resort", "--config", last.file)[1]
        command = re.findall(r"`azimuth (member lost .*?)`", said)[0].split()
        said = wait_until(lambda: re.search(".*Missing.*", said_by(stage, *command, "--config", last.file)[1]), 60,
                          "what may be missing")[0]
        assert "It was the last primary" in said, said
        assert "is not running" in texts(doctor(stage, first.file), "problem")


@only_azimuth
def a_starting_node_advises_waiting_and_then_names_the_remedy(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        node = cluster.wait_whole()
        for each in cluster.nodes:
            each.kill()

        def status() -> str:
            return said_by(stage, "status", "--config", node.file)[1]

        def first_status() -> str:
            """Restarts the node, and returns the output of `azimuth status` from its first three seconds.

            Returns an empty string if the machine was too slow for that, so that the caller tries again.
            """
            node.kill()
            node.start()
            said = status()
            return said if re.search(r", up [0-3] s", said) else ""

        said = wait_until(first_status, 60, "a status from the first seconds")
        assert "This node is starting" in said and "to do: wait" in said, said
        assert "start azimuth at" not in said and "member lost" not in said, said
        wait_until(lambda: "to do: start azimuth at" in status(), 60, "the advice for a lasting outage")
        later = node.status()
        reason = later["not_ready_reasons"][0]
        assert not later["starting"] and later["not_ready_reason"].startswith(reason["text"]), later
        assert reason["code"] == "no_majority", reason
        assert reason["nodes"] == [each.id for each in cluster.nodes if each is not node], reason


@only_azimuth
def a_fault_after_a_good_start_does_not_pass_for_the_start(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        wait_until(lambda: not node.status()["starting"], what="the start has ended")
        node.redis.kill()
        wait_until(lambda: "cannot be reached" in problems_of(node), what="the finding")
        assert "to do: start it" in said_by(stage, "status", "--config", node.file)[1]


if __name__ == "__main__":
    harness.run(__doc__)
