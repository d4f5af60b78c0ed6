#!/usr/bin/python3
"""Tests the Debian package under the real systemd.

One test follows the manual's machines.md, causes faults and repairs each as `azimuth doctor` advises, replaces a dead
machine, upgrades the package, and returns to Debian's plain Redis. Another reboots machines with new addresses. The
third adopts Debian's Redis, whose AOF the service must read after a power cut.
"""
# load: 250 s, 30 % of a core
# full: release --build BUILD
import contextlib
import json
import re
import socket
import ssl
import subprocess
import tempfile
import tomllib
from pathlib import Path
from typing import Any, NamedTuple

from box import wait_patiently
from late_return import SMALL_BACKLOG, LateReturn
from systemd_hosts import SystemdHost, SystemdHosts, systemd_hosts
from traffic import Writers
import harness
import pki
from debian_package import add_package_options, package_of
from harness import Stage, test
from manual_reader import MANUAL, ONLY_LOOKS, Step, blocks, placeholders_in, steps_in
from resp import Client

GUIDE = "machines.md"
COMMANDS_MAX = 20
BACKUPS = "/var/backups/azimuth"
SETTINGS = "/etc/azimuth/azimuth.toml"
LOGIN = "export REDISCLI_AUTH=$(cat /etc/azimuth/redis.password); "
RESTART = "; systemctl restart azimuth || true"
DROP = ("nft 'add table inet lab; add chain inet lab in { type filter hook input priority 0; }; "
        "add rule inet lab in %s drop'")
PASSWORD = "of-debians-redis"
GRANT = "/etc/systemd/system/azimuth.service.d/aof-redis.conf"
# Runs a command with the mounts and the groups of the service.
AS_SERVICE = ("pid=$(systemctl show --value -p MainPID azimuth); nsenter -t $pid -m setpriv --reuid azimuth "
              "--regid azimuth --groups $(sed -n 's/^Groups:.//p' /proc/$pid/status | xargs | tr ' ' ,) ")


class Fault(NamedTuple):
    # This shell script causes the fault.
    cause: str
    # This regular expression must match the first finding of `azimuth doctor`, formatted as "NAME TEXT: ADVICE".
    finding: str
    # This shell script repairs the fault where doctor's advice has no command to copy. If the script is empty, the test
    # runs the first `sudo` command in the advice.
    by_hand: str = ""


FAULTS = (
    Fault("systemctl stop azimuth", "running .*is not running"),
    Fault("chown root: /etc/azimuth/server.key; chmod 600 /etc/azimuth/server.key" + RESTART,
          "file_denied .*server.key"),
    Fault("chown root /etc/azimuth/cluster.key" + RESTART, "file_denied .*cluster.key"),
    Fault("chown root /etc/azimuth/redis.password", "file_denied .*redis.password"),
    Fault("chmod 700 /etc/azimuth", "file_denied .*/etc/azimuth"),
    Fault("chown root /var/lib/azimuth", "file_denied .*data_dir"),
    Fault("chown root /var/lib/azimuth/redis; chmod 755 /var/lib/azimuth/redis", "persistence .*cannot save"),
    Fault("cd /usr/bin; cp redis-check-rdb new; mv new redis-check-rdb", "redis_replaced"),
    Fault("systemctl start redis-server", "stray_redis"),
    Fault(f"mkdir -p {BACKUPS}; mount -t tmpfs -o nr_inodes=1 full {BACKUPS}; "
          "if systemctl start azimuth-backup; then false; fi", "backup_failed .*No space left",
          f"umount {BACKUPS}; systemctl start azimuth-backup"),
    Fault("mv /usr/bin/redis-server .", "redis_down .*apt install", "mv redis-server /usr/bin"),
    Fault(DROP % "udp dport 7380", "udp_blocked .*UDP port 7380", "nft delete table inet lab"),
    Fault(DROP % "tcp dport 7380 iif eth", "tcp_blocked .*TCP port 7380", "nft delete table inet lab"),
    Fault(f"echo 'leas_ms = 1' >>{SETTINGS}; if systemctl reload azimuth; then false; fi", r"azimuth.toml:\d+.*leas_ms",
          f"sed -i /leas_ms/d {SETTINGS}"),
    Fault("systemctl stop azimuth; systemd-run --unit other -p Type=notify redis-server --port 6380 --dir /tmp "
          "--supervised systemd" + RESTART, "running .*6380.*in use", "systemctl stop other"),
)


def first_finding(host: SystemdHost) -> str:
    """Returns the most severe finding of `azimuth doctor`, or "" if there is no problem or warning."""
    said = host.attempt("sudo azimuth doctor --json").stdout
    if not said.startswith("["):
        return said
    found = [each for each in json.loads(said) if each["level"] != "ok"]
    return "{name} {text}: {advice}".format(**found[0]) if found else ""


def wait_finding(host: SystemdHost, pattern: str) -> str:
    said = ""

    def agrees() -> bool:
        nonlocal said
        return bool(re.search(pattern, said := first_finding(host)))

    try:
        wait_patiently(agrees, f"doctor at {host.name} says {pattern}", 60)
    except harness.Late as late:
        raise harness.Late(f"{late}; it says: {said}") from None
    return said


def wait_healthy(*hosts: SystemdHost) -> None:
    for host in hosts:
        wait_finding(host, "^$")
        wait_synced(host)


def wait_synced(host: SystemdHost) -> None:
    ask = r"exec 3<>/dev/tcp/127.0.0.1/9380; printf 'GET /readyz/synced HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3"
    wait_patiently(lambda: " 200 " in host.attempt(ask).stdout, f"{host.name} is in sync")


def follow(host: SystemdHost, advice: str) -> None:
    commands = re.findall(r"`(sudo [^`]*)`", advice)
    assert commands, advice
    host.run(commands[0])


def set_keys(host: SystemdHost, wanted: dict[str, Any]) -> None:
    """Sets the keys in `wanted`, a dict of TOML tables, by editing the host's settings file as a user would. Each of
    these tables must occur exactly once in the file."""
    text = host.path(SETTINGS).read_text()
    for name, table in wanted.items():
        for key, value in (table[0] if isinstance(table, list) else table).items():
            head = re.search(rf"(?m)^\[+{name}\]+\n((?:\w.*\n)*)", text)
            assert head, name
            lines = re.sub(rf"(?m)^{key} = .*\n", "", head[1]) + f"{key} = {json.dumps(value)}\n"
            text = text[:head.start(1)] + lines + text[head.end(1):]
    host.path(SETTINGS).write_text(text)


class Operator:
    def __init__(self, stage: Stage, hosts: SystemdHosts) -> None:
        self.hosts = hosts
        self.package = package_of(stage.options, Path(tempfile.mkdtemp(dir=harness.directory())))
        self.authority = pki.Authority(harness.directory())
        self.typed: list[str] = []  # The guide's commands that have run on members.
        self.values: dict[str, str] = {}
        self.exports: dict[str, str] = {}

    def new_machine(self, name: str) -> SystemdHost:
        host = self.hosts.add(name)
        host.put(self.package, "azimuth_0_amd64.deb")
        identity = self.authority.issue(name, hosts=f"IP:{host.address}")
        for source, target in zip(identity, ("server.crt", "server.key", "ca.crt")):
            host.put(source, target)
        # The hosts have Redis already, and reach no package server.
        host.path("/etc/apt/apt.conf.d/lab").write_text('APT { Install-Recommends "0"; Get::Assume-Yes "1"; };\n')
        self.take(host, Step(name, blocks(GUIDE, "Install the package", "sh")[1].strip(), ["..."]))
        return host

    def take(self, host: SystemdHost, step: Step) -> None:
        """Types a command of the guide, and compares its output with the page."""
        self.typed.append(step.command)
        if step.command.startswith("export "):
            self.exports[host.name] = step.command + "; "
            return
        # The hosts see the memory of the machine that runs the test.
        command = self.exports.get(host.name, "") + step.command.replace("60%", "200mb")
        command = command.replace("TOKEN", self.values.get("TOKEN", ""))
        step.output = [line.replace("10.0.0.1", host.address) for line in step.output]
        if ONLY_LOOKS.match(step.command):
            with contextlib.suppress(harness.Late):
                wait_patiently(lambda: step.matches(host.attempt(command).stdout), step.command, 60)
        printed = host.run(command)
        assert step.matches(printed), step.complaint(printed)
        self.values |= placeholders_in(printed)

    def ask(self, address: tuple[str, int], password: str, *command: str) -> Any:
        """Sends a command from outside the members, with TLS, and verifies that the certificate names `address`."""
        with self.hosts.hub.inside(), Client(address) as client:
            context = ssl.create_default_context(cafile=self.authority.file)
            client.sock = context.wrap_socket(client.sock, server_hostname=address[0])
            assert client.cmd("AUTH", password) == "OK"
            return client.cmd(*command)


def settings_and_starts(host: SystemdHost) -> tuple[str, int]:
    """Returns the settings, and how often the service has started since the host has booted."""
    runs = host.run("journalctl -o json --output-fields _SYSTEMD_INVOCATION_ID _SYSTEMD_UNIT=azimuth.service "
                    "--since @$(stat -c %Y /run/systemd/system)")
    return host.path(SETTINGS).read_text(), len(set(re.findall(r'"_SYSTEMD_INVOCATION_ID":"(\w+)"', runs)))


def check_production(operator: Operator, host: SystemdHost) -> None:
    """Checks what the options of `init` promise for every member."""
    settings = tomllib.loads(host.path(SETTINGS).read_text())
    password = host.path("/etc/azimuth/redis.password").read_text().strip()
    master, port = operator.ask((host.address, 26379), settings["sentinel"]["password"],
                                "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
    assert operator.ask((master.decode(), int(port)), password, "GET", "greeting") == b"hello"
    assert operator.ask((host.address, 6380), password, "GET", "greeting") == b"hello"
    assert "PONG" not in host.attempt(LOGIN + "redis-cli -p 6380 PING").stdout
    limit = LOGIN + "redis-cli -s /var/lib/azimuth/redis/redis.sock CONFIG GET maxmemory"
    wait_patiently(lambda: host.run(limit) == f"maxmemory\n{200 << 20}\n", f"{host.name} has maxmemory")
    for login, status in (("", b" 401 "), (settings["admin"]["password"], b" 200 ")):
        with operator.hosts.hub.inside(), socket.create_connection((host.address, 9380), 20) as admin:
            admin.sendall(f"GET /metrics HTTP/1.0\r\nAuthorization: Bearer {login}\r\n\r\n".encode())
            assert status in admin.makefile("rb").readline()
    # The hosts may not set the sysctl itself, which they share with the machine that runs the test.
    host.run("grep -qx 'vm.overcommit_memory = 1' /etc/sysctl.d/90-azimuth.conf")
    host.run("systemctl is-active azimuth-backup.timer")
    assert host.attempt("systemctl is-enabled redis-server").stdout == "disabled\n"


def play_guide(operator: Operator) -> list[SystemdHost]:
    """Types every command that leads from three bare machines to the end of the checklist."""
    text = re.sub(r"(?s)\n## From Sentinel\n.*?(?=\n## )", "", (MANUAL / GUIDE).read_text())
    # The other blocks of commands build the package, install it, and deal with a real incident.
    others = re.findall(r"(?m)^ *```(?:sh|toml)\n *(\S+ \S+ ?\w*)", text)
    assert others == ["examples/packaging/release.sh dist", "sudo apt install", "sudo azimuth conflicts"], others
    members = {name: operator.new_machine(name) for name in "abc"}
    written: dict[str, str] = {}

    def check_untouched() -> None:
        for name, host in members.items():
            assert settings_and_starts(host) == (written[name], 1), f"{name} has had an edit or a restart"

    for step in steps_in(text):
        host, rehearses = members[step.machine], "azimuth history" in step.command
        if rehearses:
            for each in members.values():
                wait_synced(each)
            check_untouched()
            members["a"].power_off()
        operator.take(host, step)
        if rehearses:
            members["a"].power_on()
            for each in members.values():
                wait_synced(each)
        written.setdefault(host.name, host.path(SETTINGS).read_text())
    wait_healthy(*members.values())
    for name, host in members.items():
        operator.take(host, Step(name, "sudo azimuth doctor", ["...", "0 problems, 0 warnings"]))
        assert re.search(r"(?m)^acks +quorum", host.run("sudo azimuth status"))
        check_production(operator, host)
    check_untouched()
    print(f"    the guide takes {len(operator.typed)} commands", flush=True)
    assert len(operator.typed) <= COMMANDS_MAX, operator.typed
    return list(members.values())


def back_up_at_once(members: list[SystemdHost]) -> None:
    """Makes each member's own timer fire now."""
    for host in members:
        host.run(f"rm -rf {BACKUPS}; cd /run/systemd/system; mkdir azimuth-backup.timer.d; "
                 "printf '[Timer]\\nOnActiveSec=1\\nAccuracySec=1\\nRandomizedDelaySec=0\\n' "
                 ">azimuth-backup.timer.d/now.conf; systemctl daemon-reload; systemctl restart azimuth-backup.timer")
    for host in members:
        [file] = wait_patiently(lambda: list(host.path(BACKUPS).glob("???.rdb")), f"{host.name} has a backup")
        assert b"greeting" in file.read_bytes() and file.stat().st_mode & 0o077 == 0


def mend_faults(a: SystemdHost, b: SystemdHost, c: SystemdHost) -> None:
    for fault in FAULTS:
        c.run(fault.cause)
        advice = wait_finding(c, fault.finding)
        print(f"    {advice.strip()}", flush=True)
        c.run(fault.by_hand) if fault.by_hand else follow(c, advice)
        wait_healthy(c)
    b.run("systemctl stop azimuth")
    follow(b, wait_finding(c, "missing b at .*start azimuth there"))
    wait_healthy(a, b, c)


def replace(operator: Operator, dead: SystemdHost, survivor: SystemdHost) -> SystemdHost:
    join = dead.run("sudo azimuth token").strip() + f" --name {dead.name}"
    dead.power_off()
    spare = operator.new_machine("spare")
    wait_finding(survivor, f"missing {dead.name} at")
    refusal = spare.attempt(join)
    assert refusal.returncode != 0 and "--tls-cert" in refusal.stdout, refusal.stdout
    spare.run(join + " --tls-cert server.crt --tls-key server.key --prepare-host")
    check_production(operator, spare)
    return spare


def leave(members: list[SystemdHost]) -> None:
    first = members[0]
    refusal = first.attempt("sudo azimuth leave --yes").stdout
    ((name, command),) = re.findall(r"Redis of (\w+) listens on no TCP port.*`(redis-cli .*)`", refusal)
    (primary,) = (host for host in members if f'id = "{name}"' in host.path(SETTINGS).read_text())
    assert primary.run(LOGIN + command) == "OK\n"
    assert f"primary at {primary.address}:6379" in first.run("sudo azimuth leave --yes")
    for host in sorted(members, key=lambda each: each is primary):
        host.run("sudo systemctl disable --now azimuth")
        host.run(blocks("leaving.md", "Hand azimuth's Redis to Debian's service", "sh")[0])
        assert "azimuth leave" not in host.run("dpkg --remove azimuth")
    assert first.run(f"{LOGIN} redis-cli -h {primary.address} APPEND greeting ' again'") == "11\n"
    for host in members:
        ask = LOGIN + "redis-cli -s /var/lib/redis/data/redis.sock GET greeting"
        wait_patiently(lambda: host.run(ask) == "hello again\n", f"{host.name} has the write")


@test
def from_bare_hosts_to_a_cluster_through_its_faults_and_back_to_plain_redis(stage: Stage) -> None:
    with systemd_hosts() as hosts:
        operator = Operator(stage, hosts)
        a, b, c = play_guide(operator)
        mend_faults(a, b, c)
        a = replace(operator, a, b)
        wait_healthy(a, b, c)
        back_up_at_once([a, b, c])

        before = c.run(f"systemctl show --value -p MainPID azimuth; cat {SETTINGS}").split("\n", 1)
        c.run("dpkg --install azimuth_*.deb")
        after = c.run(f"systemctl show --value -p MainPID azimuth; cat {SETTINGS}").split("\n", 1)
        assert before[0] != after[0] and before[1] == after[1], "an upgrade restarts the node with its settings"
        wait_healthy(c)
        for step in (SystemdHost.power_off, SystemdHost.power_on):
            for host in (a, b, c):
                step(host)
        wait_healthy(a, b, c)
        leave([a, b, c])
        b.run("dpkg --purge azimuth; test -z $(find /etc/systemd -name '*azimuth*')")
        assert [each.stat().st_uid for each in b.path(BACKUPS).iterdir()] == [0], "a purge keeps the backup, for root"


@test
def each_machine_in_turn_reboots_with_a_new_address(stage: Stage) -> None:
    """The members advertise host names, each of which resolves to an IPv4 and an IPv6 address. The cluster must recover
    from each reboot without an operator, and lose no `quorum` write."""
    with systemd_hosts() as hosts:
        operator = Operator(stage, hosts)
        hosts.publish_names()
        first, *others = members = [operator.new_machine(name) for name in "abc"]
        for number, host in enumerate(members, 11):
            host.renumber(number)
        hosts.publish_names()
        join = re.findall(r"sudo azimuth join \S+", first.run("sudo azimuth init --durability quorum --advertise a"))[0]
        for host in others:
            host.run(f"{join} --advertise {host.name}")
        for host in members:
            wait_synced(host)
        password = first.path("/etc/azimuth/redis.password").read_text().strip()
        with Writers(hosts, lambda: [(host.address, 6380) for host in members], password) as writers:
            for number, host in enumerate(members, 21):
                host.power_off()
                host.renumber(number)
                hosts.publish_names()
                writers.wait_for_writes()
                host.power_on()
                for each in members:
                    wait_synced(each)
                assert host.run(f"{LOGIN} redis-cli -p 6380 SET moved {host.name}") == "OK\n"
        print(f"    {writers}", flush=True)
        for host in members:
            wait_patiently(lambda: host.attempt("sudo azimuth doctor").returncode == 0,
                           f"doctor finds no problem at {host.name}")


def adopt_debians_redis(operator: Operator) -> list[SystemdHost]:
    first, *others = members = [operator.new_machine(name) for name in "abc"]
    for host in members:
        lines = f"bind 0.0.0.0\nappendonly yes\nrequirepass {PASSWORD}\nmasterauth {PASSWORD}\n"
        lines += f"replicaof {first.address} 6379\n" if host in others else ""
        host.run(f"printf '{lines}' >>/etc/redis/redis.conf; systemctl restart redis-server")
    login = f"export REDISCLI_AUTH={PASSWORD}; "
    join = re.findall(r"azimuth join \S+", first.run(login + "azimuth init"))[0]
    for host in others:
        wait_patiently(lambda: "link_status:up" in host.run(login + "redis-cli INFO"), f"{host.name} replicates")
        host.run(login + join)
    for host in members:
        assert host.path(GRANT).exists()
        set_keys(host, {"cluster": SMALL_BACKLOG})
    return members


def wait_aof_advice(host: SystemdHost) -> str:
    def advice() -> list[str]:
        found = json.loads(host.attempt("sudo azimuth doctor --json").stdout)
        return [each["advice"] for each in found if each["name"] == "aof_unreadable"]
    return wait_patiently(advice, f"doctor at {host.name} warns of the AOF")[0]


@test
def an_adopted_primary_that_returns_late_sets_aside_exactly_what_the_data_lacks(stage: Stage) -> None:
    with systemd_hosts() as hosts:
        a, b, c = members = adopt_debians_redis(Operator(stage, hosts))
        # Without the drop-in, b and c are as 0.6.0 has adopted them. One follows the advice, and one is upgraded.
        for host in (b, c):
            host.run(f"rm {GRANT}; systemctl daemon-reload; systemctl restart azimuth")
            advice = wait_aof_advice(host)
            if host is b:
                follow(host, advice)
            else:
                host.run("dpkg --install azimuth_*.deb")
            wait_synced(host)
        a.run("systemctl restart azimuth")
        for host in members:
            wait_synced(host)
            host.run(AS_SERVICE + "sh -ec 'test -r /var/lib/redis; test ! -r /etc/redis/redis.conf; "
                     "for each in $(find /var/lib/redis); do test ! -w $each; done'; test $(id -Gn azimuth) = azimuth")
        wait_patiently(lambda: c.attempt("sudo azimuth switchover c").returncode == 0, "a switchover to c")
        c.run(LOGIN + "redis-cli CONFIG REWRITE; redis-cli BGREWRITEAOF")
        wait_patiently(lambda: "aof_rewrite_in_progress:0" in c.run(LOGIN + "redis-cli INFO"), "the rewrite ends")

        def at(host: SystemdHost) -> Client:
            with host.place.net.inside():
                client = Client(("127.0.0.1", 6380), timeout=20)
            assert client.cmd("AUTH", PASSWORD) == "OK"
            return client

        story = LateReturn()
        with story.writes_at(at(c), cut_off=lambda: c.run(DROP.replace("input", "output") % "oif eth")):
            c.power_off()
        with c.place.net.inside():
            subprocess.run(["nft", "flush", "ruleset"], check=True)  # the lab's networks outlast a power cut
        files = "".join(each.read_text() for each in c.folder.glob("disk/var/lib/redis/appendonlydir/*.incr.aof"))
        [successor] = wait_patiently(
            lambda: [host for host in (a, b) if "role:master" in host.run(LOGIN + "redis-cli INFO")], "a successor")
        story.go_on(at(successor), files, lambda: successor.run(LOGIN + "redis-cli INFO"))
        c.power_on()
        wait_synced(c)
        story.check(lambda words: c.run(f"sudo azimuth {words}"))
        # An operator who has given the service that group may keep its certificates in /etc/redis.
        a.run(f"rm {GRANT}; printf '[Service]\\nSupplementaryGroups=redis\\n' >$(dirname {GRANT})/override.conf")
        a.run(f"dpkg --install azimuth_*.deb; test ! -e {GRANT}")
        c.run("dpkg --purge redis-server redis-tools; test -z $(getent group redis); systemctl restart azimuth")
        c.run("dpkg --purge azimuth; test -z $(find /etc/systemd -name '*azimuth*')")


if __name__ == "__main__":
    harness.run(__doc__, add_package_options)
