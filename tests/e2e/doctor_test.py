"""`azimuth doctor` in front of one Redis and in a cluster; `azimuth status` names who is missing."""
# load: 15 s, 15 % of a core
import json
import os
import re
import subprocess
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, only_azimuth, wait_until

Findings = list[dict[str, Any]]


def doctor(stage: Stage, *arguments: str) -> Findings:
    done = subprocess.run([stage.binary, "doctor", "--json", *arguments], capture_output=True, text=True, timeout=120)
    assert not done.stderr, done.stderr
    findings: Findings = json.loads(done.stdout)
    assert done.returncode == any(each["level"] == "problem" for each in findings), done
    assert all(each["advice"] for each in findings if each["level"] != "ok"), findings
    return findings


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


if __name__ == "__main__":
    harness.run(__doc__)
