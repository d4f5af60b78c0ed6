"""Tests azimuth's command lines as people type them. Each must work, or say in plain words what to type instead."""
# load: 8 s, 50 % of a core
# checks: dev
import os
import re
import shlex
import subprocess

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until

JARGON = re.compile(r"was not expected|were not expected|is required|Run with --help|UINT|TEXT|REQUIRED|Excludes|"
                    r"Needs:|[sS]ubcommand|Positionals|Could not convert|not in range|At Most|At least")

# Each entry is a command line and a text that its output must contain. FILE and ADMIN stand for the settings file and
# the admin address of a running node.
WORKING = [
    ("help", "Examples:"), ("-h", "Examples:"), ("-help", "Examples:"), ("help run", "--redis"),
    ("--help run", "--redis"), ("run help", "--redis"), ("run -h", "--redis"), ("help member remove", "NODE"),
    ("member help", "remove"), ("elect --help", "--force"), ("backup help", "RDB"),
    ("version", "azimuth "), ("-v", "azimuth "), ("-V", "azimuth "), ("-version", "azimuth "),
    ("check", ": ok"), ("check FILE", ": ok"), ("check -c FILE", ": ok"), ("check -config FILE", ": ok"),
    ("check --config=FILE", ": ok"), ("-c FILE check", ": ok"),
    ("check FILE --set 'limits.buffered_bytes_max=512 MiB' --set cluster.hold_timeout_ms=5s", ": ok"),
    ("status", "in sync"), ("status --config FILE", "a1"), ("status -c FILE --json", '"node"'),
    ("status ADMIN", "a1"), ("status http://ADMIN", "a1"), ("status --admin ADMIN", "a1"),
    ("--addr ADMIN status", "a1"), ("member list", "c1"), ("top --once -c FILE", "b1"),
    ("status --json=true", '"node"'), ("status --json=1", '"node"'), ("status --json=Yes", '"node"'),
    ("status --json=false", "in sync"), ("status --json=0", "in sync"), ("status --json --json=off", "in sync"),
    ("run --print-defaults", "20 settings"), ("conflicts -c FILE", ""), ("losers -c FILE", ""),
    ("losers --help", "azimuth conflicts"), ("member lost -h", "NAME"), ("help region lost", "azimuth member lost"),
]
MISTAKEN = [
    ("", "Examples:"), ("stauts", "azimuth status"), ("Status", "azimuth status"), ("swichover b1", "switchover"),
    ("help stauts", "azimuth status"), ("start", "azimuth run"), ("stop", "SIGTERM"), ("reload", "SIGHUP"),
    ("failover", "azimuth switchover"), ("members", "azimuth status"), ("remove c1", "azimuth member remove"),
    ("fly", "The commands are"), ("member", "remove"), ("member rm c1", "member remove"),
    ("member remvoe c1", "member remove"), ("member remove", "NODE is missing"),
    ("--redis 127.0.0.1:1", "azimuth run --redis"), ("--json", "command is missing"),
    ("run --confg FILE", "--config"), ("run -f FILE", "--config"), ("run -c", "--config FILE"),
    ("run --port 6380", "--listen"), ("run -d", "foreground"), ("run --print_defaults", "--print-defaults"),
    ("run --redis nowhere", "--redis nowhere: "), ("run --redis 127.0.0.1:1 --workers many", "--workers many: "),
    ("run redis://:hunter2@127.0.0.1:1", "--redis URL"), ("run --pasword hunter2", "--password"),
    ("run --pasword=hunter2", "--password"), ("check FILE FILE", "too many"), ("check FILE -c FILE", "too many"),
    ("status --password hunter2", "AZIMUTH_ADMIN_PASSWORD"), ("status -ahunter2", "AZIMUTH_ADMIN_PASSWORD"),
    ("status -p 9380", "--addr"), ("status --jsno", "--json"), ("status --watch", "azimuth top"),
    ("top --once=x", "takes no value"), ("status --json --json=maybe", "takes no value"),
    ("status --json=maybe", "takes no value"), ("status --addr ''", "is empty"),
    ("status --addr ADMIN --addr ADMIN", "more than once"), ("elect b1", "elect --force b1"),
    ("elect", "--force NODE"), ("backup", "FILE is missing"), ("backup -o x.rdb", "azimuth backup FILE"),
    ("dev --zones three", "from 1 to 9"), ("dev --nodes 3", "--zones"), ("losers --unit 1", "--merge"),
    ("conflicts --apply --dismiss", "choose one"), ("conflicts --overwrite", "--apply"),
    ("losers --json --restore", "choose one"), ("keygen my.key", "keygen > "), ("'\x1b[2J'", "no command"),
    ("member lost", "NAME is missing"), ("region lost", "NAME is missing"), ("lost b1", "azimuth member lost"),
]


def typed(node: ClusterNode, line: str) -> subprocess.CompletedProcess[str]:
    line = line.replace("FILE", node.file).replace("ADMIN", f"127.0.0.1:{node.admin_port}")
    done = subprocess.run([node.binary, *shlex.split(line)], capture_output=True, text=True, timeout=60,
                          stdin=subprocess.DEVNULL, env={**os.environ, "AZIMUTH_CONFIG": node.file})
    said = done.stdout + done.stderr
    assert not JARGON.search(said) and "hunter2" not in said and "\x1b" not in done.stderr, done
    return done


@only_azimuth
def each_line_works_or_names_the_way(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        node = cluster.nodes[0]
        cluster.wait_whole()
        for line, words in WORKING:
            done = typed(node, line)
            assert done.returncode == 0 and words in done.stdout, done
        for line, words in MISTAKEN:
            done = typed(node, line)
            assert done.returncode == 2 and words in done.stderr and not done.stdout, done
        # These lines are accepted, and fail only because the node is already running.
        for line in ("run FILE", "run -c FILE", "run"):
            assert typed(node, line).returncode == 1
        wait_until(lambda: "b1 is the primary" in typed(node, "switchover b1").stdout, 60, "a switchover")


@only_azimuth
def the_settings_file_gives_the_admin_password(stage: Stage) -> None:
    with Cluster(stage, members=1, start=False) as cluster:
        node = cluster.nodes[0]
        node.admin_text = 'password = "hunter2"\n'
        node.start()
        assert typed(node, "status").returncode == 0
        assert typed(node, "status -c FILE --addr ADMIN").returncode == 0
        # With --addr alone, the command must not use the password from the default settings file, because the address
        # might belong to another node.
        done = typed(node, "status --addr ADMIN")
        assert done.returncode == 1 and "admin.password" in done.stderr, done


@only_azimuth
def every_help_begins_with_examples(stage: Stage) -> None:
    commands: list[list[str]] = [[]]
    for command in commands:
        text = subprocess.run([stage.binary, *command, "--help"], capture_output=True, text=True, timeout=60,
                              check=True).stdout
        assert text.splitlines()[2] == "Examples:" and not JARGON.search(text), text
        below = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
        commands += [[*command, word] for word in re.findall(r"^  ([a-z-]+) ", below, re.M)]
    assert ["member", "remove"] in commands


if __name__ == "__main__":
    harness.run(__doc__)
