#!/usr/bin/python3
"""Tests Redis addresses that are given as URLs, and passwords from a URL, the environment or a file.

Azimuth must log in with each password, and never reveal it in its log, status pages or process arguments.
"""
import os
import pathlib
import subprocess
import urllib.parse

import harness
from harness import wait_until
from node import Node

PASSWORD = "hunter2 @:/%ä"


def guarded_redis(stage, **options):
    redis = stage.redis(**options)
    with redis.connect() as client:
        assert client.cmd("ACL", "SETUSER", "watcher", "on", ">" + PASSWORD, "+@all") == "OK"
    return redis


def wait_logged_in(redis):
    with redis.connect() as client:
        wait_until(lambda: b"user=watcher" in client.cmd("CLIENT", "LIST"), what="azimuth's own login")


def assert_shown_nowhere(node):
    pages = [node.get(path)[1] for path in ("/", "/status", "/metrics", "/readyz")]
    arguments = pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_text()
    assert "--config" in arguments
    for text in [node.log(), arguments, *pages]:
        assert "hunter2" not in text, text


@harness.only_azimuth
def every_way_to_give_a_password_logs_in_and_hides_it(stage):
    login = "watcher:" + urllib.parse.quote(PASSWORD, safe="")
    for way in ("url", "unix", "variable", "set"):
        redis = guarded_redis(stage, unix=way == "unix")
        url = f"unix://{login}@{redis.unix}" if redis.unix else f"redis://{login}@{redis.endpoint}/0"
        os.environ["AZIMUTH_TEST_URL"] = url
        extra = {"variable": ["--redis", "env:AZIMUTH_TEST_URL"],
                 "set": ["--set", "redis.username=watcher", "--set", "redis.password=" + PASSWORD]}
        node = Node(stage, redis, '[log]\nlevel = "debug"', extra=extra.get(way, ["--redis=" + url]))
        wait_logged_in(redis)
        node.reload()
        # Azimuth has masked the password in its process arguments. A reload must not take the mask for a new password.
        assert not node.events("setting_changed")
        assert_shown_nowhere(node)
        node.stop()


@harness.only_azimuth
def a_password_file_is_read_again_on_sighup(stage):
    redis = guarded_redis(stage)
    file = pathlib.Path(harness.directory(), "password")
    file.write_text("hunter2 of yesterday\n")
    node = Node(stage, redis, extra=["--set", "redis.username=watcher", "--set", f"redis.password_file={file}"])
    wait_until(lambda: node.events("redis_login_refused"), what="the old password is refused")
    file.write_text("")
    node.reload("reload_refused")
    assert "it is empty" in node.events("reload_error")[0]
    file.write_text(PASSWORD + "\r\n", encoding="utf-16")
    node.reload()
    wait_logged_in(redis)
    assert_shown_nowhere(node)
    subprocess.run([stage.binary, "status", "--addr", f"http://127.0.0.1:{node.admin_port()}/"],
                   check=True, capture_output=True, timeout=60)
    node.stop()


@harness.only_azimuth
def mistakes_on_the_command_line_show_no_password(stage):
    url = f"redis://:hunter2@{stage.redis().endpoint}"
    for words in (["run", url], ["run", "--reddis", url], ["run", "--listen", url], ["status", "--addr", url],
                  ["run", "--listen", "127.0.0.1:0", "--redis", url + "/5"], ["run", "redis.password=hunter2"]):
        done = subprocess.run([stage.binary, *words], capture_output=True, text=True, timeout=60)
        assert done.returncode != 0 and done.stderr and "hunter2" not in done.stdout + done.stderr, done


if __name__ == "__main__":
    harness.run(__doc__)
