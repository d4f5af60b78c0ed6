#!/usr/bin/python3
"""Measures azimuth's CPU time per request on io_uring and on epoll. The baseline is a relay on io_uring that parses no
request (relay.cpp).

    tests/bench/transports.py --azimuth build/release/azimuth [--previous OLDER_BINARY]

The proxies take turns, as in run.py. A ratio is the median over the rounds, with its confidence interval.
"""
import argparse
import os
import sys
import tempfile
from contextlib import ExitStack

sys.dont_write_bytecode = True

from clients import build  # noqa: E402
from loads import BY_NAME  # noqa: E402
from machine import Daemon, free_port, raise_file_limit, ratio_text  # noqa: E402
from rounds import run_load  # noqa: E402
from targets import EPOLL, Target, answers_ping, start_azimuth, start_redis  # noqa: E402


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--azimuth", required=True)
    parser.add_argument("--previous", help="another build, with its default settings")
    parser.add_argument("--loads", default="p1,p16,c1000", help="some of " + ",".join(BY_NAME))
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--seconds", type=float, default=0.08, help="of one turn")
    options = parser.parse_args()
    raise_file_limit()
    with tempfile.TemporaryDirectory(prefix="azimuth-bench-") as folder, ExitStack() as stack:
        redis, port = start_redis(stack, folder), free_port()
        relay = stack.enter_context(Daemon("relay", [build("relay", folder, "-luring"), port, redis.port], folder))
        relay.wait_until(lambda: answers_ping(port))
        azimuths = []
        for name, binary, extra in (("epoll", options.azimuth, EPOLL), ("previous", options.previous, ()),
                                    ("io_uring", options.azimuth, ("--set", 'node.io="io_uring"'))):
            if binary:
                azimuths.append(start_azimuth(stack, folder, redis.port, os.path.abspath(binary), extra))
                azimuths[-1].name = name
        print("| load | through | CPU, us a request | requests/s | CPU to epoll | to the relay |\n|" + " --- |" * 6)
        for load in (BY_NAME[name] for name in options.loads.split(",")):
            # The relay handles only small requests without pipelining, so it is measured only under the load "p1",
            # which has a pipeline depth of 1.
            proxies = [Target("relay", port, relay)] * (load.name == "p1") + azimuths
            result = run_load(load, redis, proxies, options.rounds, options.seconds)
            for name in (proxy.name for proxy in proxies):
                ratios = (ratio_text(result.against(name, base, "cpu")) if base != name and result.has(base) else ""
                          for base in ("epoll", "relay"))
                print(f"| {load.title}{' (noisy)' * result.noisy()} | {name} | {result.median(name, 'cpu'):.2f} | "
                      f"{result.median(name, 'rate'):,.0f} | {' | '.join(ratios)} |", flush=True)


if __name__ == "__main__":
    main()
