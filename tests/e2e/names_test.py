"""Tests host names with several addresses, IPv4 together with IPv6, and machines with a second address."""
# load: 20 s, 20 % of a core
import json
import os
import re
import socket
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import netns  # noqa: E402
from harness import Stage, only_azimuth, wait_until  # noqa: E402
from machines import Machine, Machines, Program  # noqa: E402

LOOPBACKS = ("127.0.0.1", "::1")


def ipv6_of(machine: Machine) -> str:
    return f"fd77::{machine.place.index + 1}"


def ip(machine: Machine, *commands: str) -> None:
    with machine.place.net.inside():
        for command in commands:
            netns.ip(*command.split())


def set_hosts(machine: Machine, *lines: str) -> None:
    (machine.root / "etc/host.conf").write_text("multi on\n")
    (machine.root / "etc/nsswitch.conf").write_text("hosts: files\n")
    (machine.root / "etc/hosts").write_text("\n".join(["127.0.0.1 localhost", "::1 localhost", *lines, ""]))


def dual_stack(machines: Machines, *names: str) -> list[Machine]:
    """Adds a machine for each name. On all of them, each name resolves to both an IPv4 and an IPv6 address."""
    made = [machines.add(name) for name in names]
    for machine in made:
        ip(machine, f"address add {ipv6_of(machine)}/64 dev eth nodad")
        set_hosts(machine, *(f"{address} {each.name}" for each in made for address in (each.address, ipv6_of(each))))
    return made


def start_proxy(machine: Machine, admin: str, *listeners: str, redis: str = "localhost") -> Program:
    tables = "".join(f'[[listen]]\naddress = "{each}"\n' for each in listeners)
    machine.settings.write_text(f'[node]\nworkers = 2\n[redis]\naddress = "{redis}:6379"\n'
                                f'[admin]\naddress = "{admin}"\n{tables}')
    node = machine.start("azimuth", "run", "--config", "/etc/azimuth/azimuth.toml")
    node.says("event=started")
    return node


def edit(machine: Machine, old: str, new: str) -> None:
    text = machine.settings.read_text()
    assert old in text, text
    machine.settings.write_text(text.replace(old, new))


def start_service(machine: Machine) -> None:
    machine.run("systemctl", "restart", "azimuth.service")
    wait_until(lambda: machine.status().get("ready"), 60, "the node is ready")


def restart_service(machine: Machine) -> None:
    machine.run("systemctl", "disable", "--now", "azimuth.service")
    start_service(machine)


def token_of(machine: Machine) -> str:
    return machine.run("azimuth", "token").split()[-1]


def refusal_of(machine: Machine, *words: str) -> str:
    program = machine.start("azimuth", *words)
    assert program.exit_code() == 1, program.output()
    return program.output()


def findings_at(machine: Machine) -> dict[str, str]:
    doctor = machine.start("azimuth", "doctor", "--json")
    doctor.exit_code()
    return {each["name"]: each["text"] for each in json.loads(doctor.output())}


def assert_reaches(machine: Machine, address: str) -> None:
    found = findings_at(machine)
    assert address in found["node"] and not {"missing", "wrong_advertise"} & found.keys(), found


@only_azimuth
def tools_get_past_an_address_that_refuses_or_is_silent(stage: Stage) -> None:
    with Machines(stage) as machines:
        [a] = dual_stack(machines, "a")
        # Map fd77::99 to a MAC address that no machine has, so that connections to it hang instead of being refused.
        ip(a, "neighbour add fd77::99 lladdr 02:00:00:00:00:99 dev eth")
        set_hosts(a, "fd77::99 half", f"{a.address} half")
        a.redis("--bind", "0.0.0.0", "--protected-mode", "no")
        start_proxy(a, "0.0.0.0:9380", "127.0.0.1:6380", redis="half")
        assert a.ask("SET", "k", 1) == "OK"
        for name in ("localhost", "half"):
            assert a.run("getent", "ahosts", name).split()[0] in ("::1", "fd77::99")
            a.run("azimuth", "status", "--addr", f"{name}:9380")
            a.run("azimuth", "doctor", "--redis", f"{name}:6379")
        assert "onnection refused" in refusal_of(a, "status", "--addr", "localhost:9381")


@only_azimuth
def localhost_listens_on_each_loopback_that_is_free(stage: Stage) -> None:
    with Machines(stage) as machines:
        [a] = dual_stack(machines, "a")
        a.redis()
        node = start_proxy(a, "localhost:9380", "localhost:0", "localhost:6381", "[::1]:6381", "[::]:6382")
        chosen = int(node.says(r"ready listen=\S+:(\d+)")[1])
        # Connect several times to reach both workers, since the kernel chooses the worker for each connection.
        for host in LOOPBACKS * 8:
            assert [a.ask("PING", host=host, port=port) for port in (chosen, 6381)] == ["PONG", "PONG"], host
        assert [a.ask("PING", host=host, port=6382) for host in LOOPBACKS] == [None, "PONG"]
        for address in ("127.0.0.1:9380", "[::1]:9380"):
            a.run("azimuth", "status", "--addr", address)
        assert node.interrupt() == 0 and "loopback_not_bound" not in node.output(), node.output()

        with a.place.net.inside(), socket.create_server(("127.0.0.1", 6380), reuse_port=True):
            node = start_proxy(a, "localhost:9380", "localhost:6380")
            node.says("loopback_not_bound.*127.0.0.1:6380")
            assert a.ask("PING", host="::1") == "PONG" and node.interrupt() == 0

        ip(a, "address delete ::1/128 dev lo")
        node = start_proxy(a, "localhost:9380", "localhost:6380")
        assert a.ask("PING") == "PONG" and a.status() and "loopback_not_bound" not in node.output(), node.output()


@only_azimuth
def names_with_both_families_make_a_cluster_and_join_copies_dns(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = dual_stack(machines, "a", "b", "c")
        a.run("azimuth", "init", "--advertise", "a")
        edit(a, "[admin]", '[dns]\naddress = "0.0.0.0:5353"\nname = "redis.test"\n[admin]')
        restart_service(a)
        assert "the cluster uses IPv4" in refusal_of(b, "join", token_of(a), "--advertise", ipv6_of(b))
        b.run("azimuth", "join", token_of(a), "--advertise", "b")
        assert_reaches(b, a.address)
        assert re.search("event=dns_open.*:5353.*redis.test", b.journal()), b.journal()
        edit(a, ":5353", ":53")
        a.run("sh", "-c", "echo 53 > /proc/sys/net/ipv4/ip_unprivileged_port_start")  # in its own namespace
        restart_service(a)
        assert "[dns] is not copied: port 53" in c.run("azimuth", "join", token_of(a), "--no-start")
        assert "[dns]" not in c.settings.read_text()


@only_azimuth
def a_name_that_leads_to_loopback_is_noticed(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = dual_stack(machines, "a", "b")
        set_hosts(a, "127.0.1.1 a")
        assert "127.0.1.1" in a.run("azimuth", "init", "--advertise", "a", "--no-start")
        edit(a, f'advertise = "{a.address}:', 'advertise = "a:')
        # The node must still start, because a name that resolves to loopback is valid for a cluster on one machine.
        start_service(a)
        assert "127.0.1.1" in findings_at(a)["wrong_advertise"]
        assert "announces the loopback address 127.0.1.1" in refusal_of(b, "join", token_of(a))


@only_azimuth
def a_wildcard_peer_port_answers_ipv4_from_its_second_address(stage: Stage) -> None:
    second = f"{netns.SUBNET}.101"
    for wildcard in ("0.0.0.0", "[::]"):
        with Machines(stage) as machines:
            a, b = dual_stack(machines, "a", "b")
            a.run("sh", "-c", "echo 1 > /proc/sys/net/ipv6/bindv6only")
            ip(a, f"address add {second}/24 dev eth")
            # Make `b` drop packets from the first address of `a`. A stateful firewall would do the same, because `b`
            # sends only to the second address.
            ip(b, "rule add pref 2 lookup local", f"rule add pref 1 from {a.address} iif eth blackhole",
               "rule delete pref 0")
            a.run("azimuth", "init", "--advertise", second, "--no-start")
            edit(a, "0.0.0.0:7380", f"{wildcard}:7380")
            start_service(a)
            b.run("azimuth", "join", token_of(a), "--no-start")


@only_azimuth
def the_printed_commands_work_on_a_network_with_only_ipv6(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = dual_stack(machines, "a", "b")
        for machine in (a, b):
            ip(machine, f"address delete {machine.address}/24 dev eth", "route add default via fd77::fe",
               "link add containers up type veth peer name inner", "link set inner up",
               "address add 172.17.0.1/16 dev containers")
            machine.script("sudo", '#!/bin/sh\nexec "$@"\n')
        printed = a.run("azimuth", "init")
        assert f"[{ipv6_of(a)}]:7380" in printed, printed
        printed = b.run("sh", "-c", re.findall("sudo azimuth join .*", printed)[0] + " --advertise b")
        assert b.run("sh", "-c", re.findall("REDISCLI_AUTH=.*", printed)[0] + " SET k 1").strip() == "OK"
        assert b.status()["ready"]
        assert_reaches(b, f"[{ipv6_of(a)}]:7380")


if __name__ == "__main__":
    netns.run(__doc__)
