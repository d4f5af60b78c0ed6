"""Tests `azimuth run --redis ADDRESS` without a settings file. Each test has its own network namespace, so that the
default ports are free."""
# load: 3 s, 40 % of a core
import contextlib
import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator

import netns
from harness import RedisServer, Stage, directory, only_azimuth, spawn, terminate, wait_until
from resp import Client


@contextlib.contextmanager
def own_network(*options: str) -> Iterator[RedisServer]:
    with contextlib.closing(netns.Namespace()) as net, net.inside():
        redis = RedisServer(*options)
        try:
            yield redis
        finally:
            redis.kill()


@contextlib.contextmanager
def running(stage: Stage, port: int, *options: str) -> Iterator[str]:
    """Runs `azimuth run` with `options`, and checks that it listens on 127.0.0.1:`port`. Yields the path of its log."""
    with tempfile.NamedTemporaryFile(dir=directory()) as log:
        process = spawn([stage.binary, "run", *options], log, stdout=subprocess.PIPE)
        try:
            line = process.stdout.readline()
            assert line.startswith(b"azimuth ready listen=127.0.0.1:%d " % port), text_of(log.name)
            yield log.name
        finally:
            code = terminate(process, stage.slow)
        assert code == 0, text_of(log.name)


def text_of(name: str) -> str:
    with open(name) as file:
        return file.read()


def status(stage: Stage, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([stage.binary, "status", *options], capture_output=True, text=True, timeout=30,
                          env={**os.environ, "AZIMUTH_CONFIG": ""})


@only_azimuth
def status_finds_it_and_other_nodes_start_beside_it(stage: Stage) -> None:
    with own_network() as redis, running(stage, 7001, "--redis", redis.endpoint, "--listen", "127.0.0.1:7001"):
        done = status(stage)
        assert done.returncode == 1 and "--admin" in done.stderr, done
        with running(stage, 6380, "--redis", redis.endpoint, "--set", "node.id=usual"):
            with Client(("127.0.0.1", 6380)) as client:
                assert client.cmd("SET", "k", "v") == "OK"
            assert "usual" in status(stage).stdout
            with running(stage, 7002, "--redis", redis.endpoint, "--listen", "127.0.0.1:7002",
                         "--admin", "127.0.0.1:7003", "--set", "node.id=third"):
                assert "third" in status(stage, "127.0.0.1:7003").stdout


@only_azimuth
def ports_that_are_taken_are_no_obstacle(stage: Stage) -> None:
    with own_network(), socket.create_server(("127.0.0.1", 9380)):
        with running(stage, 6381, "--redis", "127.0.0.1:6380") as log:
            assert "127.0.0.1:9380 is in use" in text_of(log)


@only_azimuth
def a_password_is_asked_for_taken_and_hidden(stage: Stage) -> None:
    password = 'p"1 #2'
    with own_network() as redis:
        with redis.connect() as client:
            assert client.cmd("CONFIG", "SET", "requirepass", password) == "OK"
        with running(stage, 6380, "--redis", redis.endpoint) as log:
            wait_until(lambda: "--password" in text_of(log), what="advice")
        with running(stage, 6380, "--redis", redis.endpoint, "--password", password) as log:
            wait_until(lambda: "event=redis_up " in text_of(log) and "role=master" in text_of(log), what="a login")
            assert "NOAUTH" not in text_of(log) and password not in text_of(log)
            children = text_of(f"/proc/self/task/{os.getpid()}/children").split()
            lines = [text_of(f"/proc/{pid}/cmdline") for pid in children]
            assert any("--password\0******\0" in line for line in lines), lines


if __name__ == "__main__":
    netns.run(__doc__)
