"""Measures the CPU time of a REST request in azimuth. It is compared with the same commands sent to azimuth over RESP,
and with the HTTP proxy webdis. All use the same Redis.

    /usr/bin/python3 tests/bench/rest_cost.py --azimuth build/release/azimuth

Each figure is the proxy's own CPU time for a request, with 50 connections. REST requests carry
the headers of @upstash/redis. The targets take turns; ratios are medians of the quotients of each round.
Needs wrk and webdis. Not part of CI.
"""
import json
import os
import re
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from machine import CLIENT_CORE, SERVER_CORE, Daemon, cpu_ns, pinned  # noqa: E402
from rest import PASSWORD, Rest, Single  # noqa: E402

KEY = "key:000000000001"
HEADERS = ["connection: keep-alive", "Content-Type: application/json", f"authorization: Bearer {PASSWORD}",
           "Upstash-Encoding: base64", "accept: */*", "accept-language: *", "sec-fetch-mode: cors", "user-agent: node",
           "pragma: no-cache", "cache-control: no-cache", "accept-encoding: gzip, deflate"]


def output_of(argv):
    return subprocess.run(pinned(CLIENT_CORE, argv), capture_output=True, text=True, check=True, timeout=120).stdout


def by_http(port, path, body, headers):
    """Sends POST requests with wrk for one second, and returns how many were answered."""
    script = os.path.join(harness.directory(), "post.lua")
    with open(script, "w") as file:
        file.write(f'wrk.method = "POST"\nwrk.body = [==[{body}]==]\n')
    said = output_of(["wrk", "-t1", "-c50", "-d1", "-s", script, *(f"-H{each}" for each in headers),
                      f"http://127.0.0.1:{port}{path}"])
    assert "Non-2xx" not in said, said
    return int(re.search(r"(\d+) requests in", said)[1])


def by_resp(port, command, depth):
    requests = 40_000 if depth == 1 else 8_000
    output_of(["redis-benchmark", "-p", str(port), "-a", PASSWORD, "-c", "50", "-P", str(depth), "-q",
               "-n", str(requests * depth), *command])
    return requests


def cost_us(pid, load, *arguments):
    before = cpu_ns(pid)
    requests = load(*arguments)
    return (cpu_ns(pid) - before) / requests / 1000


def start_webdis(redis, port):
    path = os.path.join(harness.directory(), "webdis.json")
    with open(path, "w") as file:
        json.dump({"redis_host": "127.0.0.1", "redis_port": redis.port, "redis_auth": PASSWORD, "threads": 1,
                   "http_host": "127.0.0.1", "http_port": port, "verbosity": 0, "logfile": path + ".log"}, file)

    def answers():
        try:
            return Rest(port).get("/PING") == (200, {"PING": [True, "PONG"]})
        except OSError:
            return False

    webdis = Daemon("webdis", ["webdis", path], harness.directory())
    webdis.wait_until(answers)
    return webdis


def cells(ours, theirs):
    if not theirs:
        return " | "
    ratio = statistics.median(one / other for one, other in zip(ours, theirs))
    return f"{statistics.median(theirs):.1f} | {ratio:.2f}"


@harness.only_azimuth
def rest_cost(stage):
    os.sched_setaffinity(0, {SERVER_CORE})
    single, webdis_port = Single(stage), harness.free_port()
    client, pid = single.client(), single.azimuth.pid
    client.get("/ping")
    headers = HEADERS + ["upstash-sync-token: " + client.headers["upstash-sync-token"]]
    commands = (["SET", KEY, stage.options.value], ["GET", KEY])
    print("| request | REST, us | RESP, us | REST / RESP | webdis, us | REST / webdis |\n|" + " --- |" * 6)
    with start_webdis(single.redis, webdis_port) as webdis:
        for depth, command in [(depth, command) for depth in (1, 100) for command in commands]:
            body = json.dumps([command] * depth, separators=(",", ":"))
            rest, resp, other = [], [], []
            for _ in range(stage.options.rounds):
                rest.append(cost_us(pid, by_http, single.port, "/pipeline", body, headers))
                resp.append(cost_us(pid, by_resp, single.azimuth.address[1], command, depth))
                if depth == 1:  # webdis does not support pipelines.
                    other.append(cost_us(webdis.pid, by_http, webdis_port, "/", "/".join(command), headers))
            print(f"| {depth} {command[0]} | {statistics.median(rest):.1f} | {cells(rest, resp)} | "
                  f"{cells(rest, other)} |", flush=True)


def add_options(parser):
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--value", default="x" * 16)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
