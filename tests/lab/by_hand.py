#!/usr/bin/python3
"""Runs a lab for manual experiments. `up` starts the lab and prints a value for the environment variable AZIMUTH_LAB.
Export that variable, so that the other commands and the tests use this lab."""
import argparse
import os
import signal
import sys
import types

from box import Host
from lab import RUNNING_LAB, Lab, add_options, running_box


def up(options: argparse.Namespace) -> None:
    os.environ.pop(RUNNING_LAB, None)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with Lab(types.SimpleNamespace(options=options)) as lab:
        if options.zones:
            lab.kubernetes([None if zone == "none" else zone for zone in options.zones])
        if options.docker:
            lab.docker()
        print(f"export {RUNNING_LAB}={lab.box.lab_folder}", flush=True)
        signal.pause()


def load(options: argparse.Namespace) -> None:
    running_box()
    with Lab(types.SimpleNamespace(options=options)) as lab:
        lab.load()


def on(options: argparse.Namespace) -> None:
    box = running_box()
    host = Host(box, options.host, 0)
    if not host.is_on:
        sys.exit(f"the lab has no running host {options.host}")
    command = host.command(*(options.command or ["bash"]))
    os.execvpe(command[0], command, {**box.environment, "TERM": os.environ.get("TERM", "dumb")})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    starting = commands.add_parser("up", help="start a lab and keep it until interrupted")
    starting.add_argument("--zones", nargs="+", metavar="ZONE", help="Kubernetes, with a node in each zone or `none`")
    starting.add_argument("--docker", action="store_true", help="a Docker engine, on the host `docker`")
    loading = commands.add_parser("load", help="put another binary into the images; new containers get it")
    for command, action in ((starting, up), (loading, load)):
        command.add_argument("--azimuth", required=True, metavar="BINARY")
        add_options(command)
        command.set_defaults(action=action)
    running = commands.add_parser("on", help="run a command or a shell on a host")
    running.add_argument("host", help="box (for kubectl and helm), docker, n1, n2, ...")
    running.add_argument("command", nargs=argparse.REMAINDER)
    running.set_defaults(action=on)
    options = parser.parse_args()
    try:
        options.action(options)
    except KeyboardInterrupt:
        pass


if __name__ == "__main__":
    main()
