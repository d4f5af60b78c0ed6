"""Tests `azimuth init`, `join` and `token` on freshly installed machines: how they form a cluster, and each case in
which they refuse (I13 in session/invariants.md)."""
# load: 105 s, 15 % of a core
import pathlib
import re
import shutil
import socket
import stat
import subprocess
import urllib.request

import netns
import pki
from harness import Stage, only_azimuth, wait_until
from machines import ORDINARY_USER, SERVICE_USER, Machine, Machines, child_of, refuses

TOKEN = r"azimuth join (azimuth1-\S+)\n"
MODULE = "/run/tally.so"
RUNS_HERE = "The node runs here"


def token_in(output: str) -> str:
    return re.findall(TOKEN, output)[0]


def http_status(machine: Machine, method: str, target: str, host: str = "127.0.0.1:9380") -> int:
    """Sends a request without credentials to the admin port, and returns the HTTP status."""
    with machine.client(9380) as client:
        client.sock.sendall(f"{method} {target} HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n".encode())
        return int(client.sock.makefile("rb").readline().split()[1])


def install_module(machine: Machine, version: int) -> None:
    source = pathlib.Path(__file__).with_name("tally_module.c").read_text()
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", machine.root / MODULE[1:], "-"], check=True, timeout=60,
                   input=source.replace('"tally", 1, 1', f'"tally", {version}, 1'), text=True)


def differences_at(machine: Machine) -> str:
    return "\n".join(machine.status()["cluster"]["config"]["differences"])


def alive_at(machine: Machine) -> set[str]:
    return {each["id"] for each in machine.status().get("members", []) if each["alive"]}


def writes(machine: Machine, password: str) -> None:
    wait_until(lambda: machine.ask("SET", "probe", 1, password=password) == "OK", 60, f"a write at {machine.name}")


def give_up(machine: Machine, *lost: str) -> str:
    command = machine.start("azimuth", "region", "lost", *lost, "--yes")
    command.exit_code()
    return command.output()


def goes_on_alone(machine: Machine, *lost: str) -> None:
    wait_until(lambda: give_up(machine, *lost) and machine.status().get("cluster", {}).get("voters") == [machine.name],
               60, "the voters are replaced")


@only_azimuth
def three_commands_make_a_cluster_with_a_password_that_survives_a_kill(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a.example.com"), machines.add("b"), machines.add("c")
        a.redis()
        b.redis()
        said = a.run("azimuth", "init")
        assert "a is the primary" in said and "empty and unused" in said and f"{a.address}:7380" in said, said
        token = token_in(said)
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        assert len(password) >= 20 and password not in said
        assert a.ask("SET", "k", "v", password=password) == "OK"
        assert "b is a member" in b.run("azimuth", "join", token)
        assert "Voters: a, b, c" in c.run("azimuth", "join", stdin=token[:50] + " " + token[50:] + "\r\n")
        for machine in (a, b, c):
            assert c.ask("GET", "k", host=machine.address).startswith("NOAUTH")
            assert c.ask("GET", "k", host=machine.address, password=password) == b"v"
            assert "enable azimuth.service" in (machine.root / "run/systemctl.log").read_text()
            for name, owner, mode in (("cluster.key", SERVICE_USER, 0o600), ("redis.password", SERVICE_USER, 0o600),
                                      ("azimuth.toml", 0, 0o640)):
                facts = (machine.root / "etc/azimuth" / name).stat()
                assert (facts.st_uid, facts.st_gid, stat.S_IMODE(facts.st_mode)) == (owner, SERVICE_USER, mode), name
            assert all(secret not in machine.journal() + machine.settings.read_text() for secret in (token, password))
        assert a.ask("DBSIZE", port=6379) == 0 and a.ask("SET", "k", 1, port=6379) == "OK"
        founders = token_in(a.run("azimuth", "token"))
        assert "checked" in b.run("azimuth", "backup", "/run/home/backup.rdb", "--from-primary")
        b.start("azimuth", "backup", "/run/home/backup.rdb", "--from-primary", user=ORDINARY_USER).says("use sudo")
        assert "setting_needs_restart" not in a.reload()
        for machine, words in ((a, ["init"]), (b, ["init"]), (b, ["join", token])):
            settings, again = machine.settings.read_text(), machine.start("azimuth", *words)
            assert again.exit_code() == 1 and "set up already" in again.output(), again.output()
            assert machine.settings.read_text() == settings

        wait_until(lambda: all(len(each.status()["cluster"]["voters"]) == 3 for each in (b, c)), what="three vote")
        for machine in (a, b):
            assert http_status(machine, "POST", "/member?remove=c") == 403
            assert http_status(machine, "GET", "/metrics") == http_status(machine, "GET", "/healthz", "a.test") == 200
            assert http_status(machine, "GET", "/status", "a.test") == 403
        a.settings.write_text(a.settings.read_text().replace('["localhost"', '["localhost", "a.test"'))
        a.reload()
        assert http_status(a, "GET", "/status", "A.test:443") == 200
        b.start("azimuth", "align", user=ORDINARY_USER).says("needs the cluster key")
        b.run("azimuth", "align", "--addr", "127.0.0.1:9380")
        a.power_off()
        writes(b, password)
        assert c.ask("GET", "k", password=password) == b"v"

        # A new machine joins under the name of the dead node `a`, with a token that `a` had issued. The name becomes
        # free only when the other nodes have declared `a` dead, not while they merely suspect a failure.
        wait_until(lambda: all("event=node_dead node=a " in each.journal() for each in (b, c)), what="a is dead")
        spare = machines.add("spare")
        said = spare.run("azimuth", "join", founders, "--name", "a")
        assert "a is a member" in said and "is running with" not in said, said
        assert spare.ask("GET", "k", password=password) == b"v"

        # Nodes b and c both joined through node a, which is now gone. After a reboot they must still find each other.
        for machine in (spare, b, c):
            machine.power_off()
        for machine in (b, c):
            machine.boot()
            machine.run("systemctl", "restart", "azimuth.service")
        for machine in (b, c):
            wait_until(lambda: alive_at(machine) == {"b", "c"}, 60, "b and c meet")

        # With two of three voters lost, `azimuth region lost` lets b continue alone. This works even though no node has
        # a configured region. Afterwards new members can join.
        c.power_off()
        wait_until(lambda: "`azimuth region lost a c`" in b.status().get("why", ""), 60, "the remedy is named")
        assert b.run("azimuth", "status").count("no majority") == 1
        goes_on_alone(b, "a", "c")
        writes(b, password)
        assert "Voters: b, c." in machines.add("c").run("azimuth", "join", token_in(b.run("azimuth", "token")),
                                                        "--name", "c")


def install_certificate(machine: Machine, identity: pki.Identity) -> None:
    for source, name in zip(identity, ("node.crt", "node.key", "ca.crt")):
        path = pathlib.Path(shutil.copy(source, machine.root / "etc/azimuth" / name))
        shutil.chown(path, 0, SERVICE_USER)
        path.chmod(0o640)


def edit(machine: Machine, *changes: tuple[str, str]) -> None:
    text = machine.settings.read_text()
    for old, new in changes:
        assert old in text, text
        text = text.replace(old, new, 1)
    machine.settings.write_text(text)


def restart(machine: Machine) -> None:
    machine.run("systemctl", "disable", "--now", "azimuth.service")
    machine.run("systemctl", "restart", "azimuth.service")
    wait_until(lambda: machine.status().get("ready"), 60, f"{machine.name} is back")


@only_azimuth
def the_first_token_gives_a_new_member_the_present_ports_levels_and_passwords(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a"), machines.add("b"), machines.add("c")
        token = token_in(a.run("azimuth", "init", "--sentinel", "shop", "--durability", "quorum"))
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        edit(a, ("0.0.0.0:6380", f"{a.address}:6380"), ("0.0.0.0:26379", f"{a.address}:26379"),
             ("127.0.0.1:9380", "0.0.0.0:9380"), ("[admin]", '[admin]\npassword = "admins"'),
             ("[sentinel]", '[sentinel]\npassword = "sentinels"'),
             ("[[listen]]", '[[listen]]\naddress = "127.0.0.1:6381"\ndurability = "async"\n'
                            '[[listen]]\nconsistency = "strong"'))
        restart(a)
        b.run("azimuth", "join", token)
        assert [b.ask("AZIMUTH", word, host=b.address, password=password)
                for word in ("DURABILITY", "CONSISTENCY")] == [b"quorum", b"strong"]
        assert b.ask("AZIMUTH", "DURABILITY", port=6381, password=password) == b"async"
        assert "quorum" not in b.settings.read_text(), "it would not follow the cluster's value"
        assert b.ask("PING") is None and b.ask("PING", port=26379) is None
        assert a.ask("PING", host=b.address, port=6381) is None
        assert a.ask("SENTINEL", "MASTERS", host=b.address, port=26379).startswith("NOAUTH")
        assert a.ask("PING", host=b.address, port=26379, password="sentinels") == "PONG"
        assert http_status(b, "GET", "/status") == 401 and '"0.0.0.0:9380"' in b.settings.read_text()

        later_token = token_in(a.run("azimuth", "token"))
        assert a.ask("CONFIG", "SET", "requirepass", "n3w", port=6381, password=password) == "OK"
        edit(a, ("127.0.0.1:6381", "127.0.0.1:6382"))
        a.reload()
        # Every node may now fetch Redis's password, so that no longer earns the admin password.
        refuses(c, "join", token, saying="lacks the present password of a.*azimuth token")
        assert "listen.0.address awaits a restart" in c.run("azimuth", "join", later_token)
        assert (c.root / "etc/azimuth/redis.password").read_text() == "n3w\n"


@only_azimuth
def a_unix_socket_in_the_folder_of_the_service_keeps_its_path(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a"), machines.add("b")
        for machine in (a, b):
            machine.run("install", "-d", "-o", "azimuth", "/run/azimuth")  # as systemd does
        token = token_in(a.run("azimuth", "init"))
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        edit(a, ("[admin]", '[[listen]]\naddress = "unix:/run/azimuth/clients.sock"\nunix_mode = 0o666\n[admin]'))
        restart(a)
        b.run("azimuth", "join", token)
        assert b.run("redis-cli", "-s", "/run/azimuth/clients.sock", "PING", user=ORDINARY_USER,
                     REDISCLI_AUTH=password) == "PONG\n"


@only_azimuth
def a_password_that_was_changed_beside_the_cluster_must_be_given(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a"), machines.add("b")
        a.redis("--requirepass", "old", "--repl-diskless-sync-delay", "0")
        token = token_in(a.run("azimuth", "init", REDISCLI_AUTH="old"))
        a.run("systemctl", "disable", "--now", "azimuth.service")
        assert a.ask("CONFIG", "SET", "requirepass", "n3w", port=6379, password="old") == "OK"
        (a.root / "etc/azimuth/redis.password").write_text("n3w\n")
        a.run("systemctl", "restart", "azimuth.service")
        writes(a, "n3w")
        refuses(b, "join", token, saying="lacks the present password of a.*--password-file")
        b.run("azimuth", "join", token, REDISCLI_AUTH="n3w")
        assert (b.root / "etc/azimuth/redis.password").read_text() == "n3w\n"


@only_azimuth
def members_join_a_cluster_with_certificates_and_after_a_removal(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c, again = machines.add("a"), machines.add("b"), machines.add("c"), machines.add("b")
        identity = pki.Authority(a.root).issue()
        first_token = token_in(a.run("azimuth", "init"))
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        files = '\ntls_cert_file = "/etc/azimuth/node.crt"\ntls_key_file = "/etc/azimuth/node.key"'
        a.settings.write_text(a.settings.read_text().replace("[[listen]]", "[[listen]]" + files))
        install_certificate(a, identity)
        restart(a)
        refuses(b, "join", first_token, saying="uses TLS.*/etc/azimuth/node.crt.*join again.*--tls-cert")
        edit(a, ("[peer]", f'[peer]{files}\ntls_ca_file = "/etc/azimuth/ca.crt"'))
        restart(a)
        refuses(b, "join", first_token, saying="azimuth token")
        token = token_in(a.run("azimuth", "token"))
        refuses(b, "join", token, saying="uses TLS.*/etc/azimuth/node.crt.*join again")
        for machine in (b, c, again):
            install_certificate(machine, identity)
        assert "Voters: a, b." in b.run("azimuth", "join", token)
        assert b.run("redis-cli", "-p", "6380", "--tls", "--cacert", "/etc/azimuth/ca.crt", "SET", "k", "v",
                     REDISCLI_AUTH=password) == "OK\n"
        assert a.ask("PING", host=b.address) is None, "a port without TLS"

        a.run("azimuth", "member", "remove", "b")
        b.power_off()
        assert "Voters: a, c." in c.run("azimuth", "join", token)
        assert b.address not in c.settings.read_text()
        wait_until(lambda: "event=node_dead node=b " in a.journal(), what="b is dead")
        again.start("azimuth", "join", token, "--name", "b").says("azimuth member add b")
        a.run("azimuth", "member", "add", "b")
        wait_until(lambda: a.status()["cluster"]["voters"] == ["a", "b", "c"], 60, "b votes again")


@only_azimuth
def the_cluster_that_init_makes_can_be_left(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a"), machines.add("b")
        b.run("azimuth", "join", token_in(a.run("azimuth", "init")))
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()

        def leave() -> str:
            command = b.start("azimuth", "leave", "--yes")
            command.exit_code()
            return command.output()

        advice = wait_until(lambda: re.search("`(redis-cli .*)`", leave()), 60, "the way out is named")
        assert a.run(*advice[1].split(), REDISCLI_AUTH=password) == "OK\n"
        assert f"b: replica of {a.address}:6379" in leave()

        def replicates(value: str) -> None:
            wait_until(lambda: b.ask("SET", "k", value, host=a.address, port=6379, password=password) == "OK", 60)
            ask = ("redis-cli", "-s", "/var/lib/azimuth/redis/redis.sock", "GET", "k")
            wait_until(lambda: b.run(*ask, REDISCLI_AUTH=password) == f"{value}\n", 60, "b replicates")

        replicates("left")
        a.run("systemctl", "disable", "--now", "azimuth.service")
        a.run("systemctl", "restart", "azimuth.service")
        replicates("restarted")
        for machine in (b, a):
            machine.run("systemctl", "disable", "--now", "azimuth.service")
            machine.start("redis-server", "/var/lib/azimuth/redis/redis.conf", user=SERVICE_USER).says("(?i)ready to")
        assert b.ask("GET", "k", host=a.address, port=6379, password=password) == b"restarted"
        replicates("plain")


@only_azimuth
def a_live_redis_and_its_replica_become_the_cluster(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a"), machines.add("b"), machines.add("c")
        a.redis("--requirepass", "s3cret", "--repl-diskless-sync-delay", "0",
                "--lazyfree-lazy-expire", "no", "--lazyfree-lazy-server-del", "yes", "--lazyfree-lazy-eviction", "no")
        b.redis("--requirepass", "s3cret", "--masterauth", "s3cret", "--replicaof", a.address, "6379")
        assert a.ask("SET", "k", "v", port=6379, password="s3cret") == "OK"
        wait_until(lambda: b.ask("GET", "k", port=6379, password="s3cret") == b"v", what="the replica has it")
        refuses(a, "init", saying="wants a password.*--password-file")
        refuses(a, "init", saying="refuses that password", REDISCLI_AUTH="wrong")
        refuses(b, "init", saying="is a replica of.*beside its primary", REDISCLI_AUTH="s3cret")
        refuses(a, "init", "--sentinel", "shop:6379", saying="stop this machine's Sentinel", REDISCLI_AUTH="s3cret")
        said = a.run("azimuth", "init", "--sentinel", "shop", REDISCLI_AUTH="s3cret")
        assert "CONFIG SET lazyfree-lazy-expire yes" in said, said
        assert "lazy-server-del" not in said and "lazy-eviction" not in said, said
        assert "Using the Redis at 127.0.0.1:6379" in said, said
        token = token_in(said)
        second = a.start("azimuth", "init", "--dir", "/run/home/second", "--base-port", "6400", REDISCLI_AUTH="s3cret")
        assert second.exit_code() == 1 and "belongs to another azimuth" in second.output(), second.output()
        assert "Using the Redis" in b.run("azimuth", "join", AZIMUTH_TOKEN=token)
        where = [[each.address.encode(), b"6380"] for each in (a, b)]
        wait_until(lambda: c.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop", host=b.address, port=26379) in where,
                   what="a Sentinel at the new member")

        c.redis("--requirepass", "s3cret")
        assert c.ask("SET", "mine", 1, port=6379, password="s3cret") == "OK"
        refuses(c, "join", token, saying="holds other data.*--own-redis")
        for port, options, saying in ((7001, "--requirepass other", "refuses the cluster's login"),
                                      (7002, "", "has no password"),
                                      (7003, "--replicaof 127.0.0.1 7002", "no copy of this cluster's data")):
            c.redis(*options.split(), port=port)
            refuses(c, "join", token, "--redis", f"127.0.0.1:{port}", saying=saying)
        refuses(c, "join", token, "--redis", "127.0.0.1:7004", saying="refused; start it")
        refuses(c, "join", token, "--redis", f"{a.address}:6379", saying="another machine", code=2)
        assert "Voters: a, b, c" in c.run("azimuth", "join", token, "--own-redis")
        assert c.ask("GET", "k", password="s3cret") == b"v"
        assert c.ask("INCR", "mine", port=6379, password="s3cret") == 2


@only_azimuth
def an_ordinary_user_gets_a_node_in_the_foreground_and_no_open_port_without_a_password(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a", systemd=False), machines.add("b", systemd=False)
        a.redis()
        assert a.ask("SET", "k", "v", port=6379) == "OK"
        first = a.start("azimuth", "init", user=ORDINARY_USER)
        first.says("Redis has no password")
        token = first.says(TOKEN)[1]
        assert token_in(a.run("azimuth", "token", user=ORDINARY_USER)) == token
        # This command runs as root without systemd, as it would in a container.
        second = b.start("azimuth", "join", token)
        second.says(RUNS_HERE)
        joiner = child_of(second.process.pid)
        assert token[12:].encode() not in pathlib.Path(f"/proc/{joiner}/cmdline").read_bytes()
        assert pathlib.Path(f"/proc/{child_of(joiner)}").stat().st_uid == SERVICE_USER
        assert b.ask("GET", "k") == b"v"
        assert b.ask("PING", host=a.address) is None and a.ask("PING", host=b.address) is None
        assert http_status(b, "POST", "/align") == 202
        assert a.ask("CONFIG", "SET", "requirepass", "s3cret") == "OK"
        wait_until(lambda: http_status(b, "POST", "/align") == 403, what="operations need the key")
        a.run("azimuth", "align", user=ORDINARY_USER)
        assert a.ask("CONFIG", "SET", "protected-mode", "no", password="s3cret") == "OK"
        assert a.ask("CONFIG", "SET", "requirepass", "", password="s3cret") == "OK"
        assert second.interrupt() == 0, second.output()
        assert first.interrupt() == 0, first.output()
        assert b.ask("PING") is None

        # A node that has lost its data directory must not found a second cluster. That holds while it runs alone, and
        # also when it meets another node that has lost its data.
        for machine, folder, data, user in ((b, "/etc/azimuth", "/var/lib/azimuth", SERVICE_USER),
                                            (a, "/run/home/.azimuth", "/run/home/.azimuth/data", ORDINARY_USER)):
            machine.run("sh", "-c", f"rm -r {data}/*")
            machine.start("azimuth", "run", "--config", f"{folder}/azimuth.toml", user=user)
            wait_until(lambda: "waiting to hear from a member" in machine.status().get("why", ""), 60, "it waits")
        wait_until(lambda: alive_at(b) == {"a", "b"}, what="they meet")
        assert a.status()["epoch"] == b.status()["epoch"] == 0


@only_azimuth
def a_further_region_joins_without_votes(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a"), machines.add("b"), machines.add("c")
        a.run("azimuth", "init", "--region", "eu")
        assert "has no admin.password" in a.run("azimuth", "doctor")
        token = token_in(a.run("env", 'AZIMUTH_SET=admin.password="s3cret"', "azimuth", "token"))
        a.settings.write_text(a.settings.read_text().replace("[admin]", '[admin]\npassword = "s3cret"'))
        assert token_in(a.run("azimuth", "token")) == token
        said = b.run("azimuth", "join", token, "--region", "us", "--reader")
        assert "Voters: a." in said and "differs from what a is running with" in said, said
        a.reload()
        b.start("azimuth", "status", "--addr", "127.0.0.1:9380").says("this node has an admin.password")
        wait_until(lambda: "admin.password" not in b.run("azimuth", "doctor"), what="b hears of the reload")
        # Once an operator has chosen the primary's region, a member that joins in another region gets no vote. So
        # `join` must finish without waiting for the new member to become a voter.
        a.run("azimuth", "region", "move", "eu")
        assert "Voters: a." in c.run("azimuth", "join", token, "--region", "ap")
        assert {each["id"]: each["region"] for each in a.status()["members"]} == {"a": "eu", "b": "us", "c": "ap"}


@only_azimuth
def a_replica_without_a_region_replaces_lost_voters_only_if_it_may_vote(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a"), machines.add("b")
        b.run("azimuth", "join", token_in(a.run("azimuth", "init")), "--reader")
        a.power_off()
        wait_until(lambda: "give it cluster.voter = true" in give_up(b, "a"), 60, "the remedy is named")
        b.settings.write_text(b.settings.read_text().replace("voter = false", "voter = true"))
        b.run("systemctl", "disable", "--now", "azimuth.service")
        b.run("systemctl", "restart", "azimuth.service")
        goes_on_alone(b, "a")
        writes(b, (b.root / "etc/azimuth/redis.password").read_text().strip())


@only_azimuth
def nodes_on_one_machine_listen_at_their_loopback_addresses(stage: Stage) -> None:
    with Machines(stage) as machines:
        a = machines.add("a")
        token = token_in(a.run("azimuth", "init", "--advertise", "127.0.0.2"))
        a.start("azimuth", "join", token, "--name", "b", "--advertise", "127.0.0.3", "--dir", "/run/home/b",
                "--base-port", "6400").says("-p 6400 -h 127.0.0.3")
        assert a.ask("PING", host="127.0.0.3", port=6400).startswith("NOAUTH")


@only_azimuth
def a_redis_that_azimuth_starts_is_made_like_the_primary(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a"), machines.add("b"), machines.add("c")
        install_module(a, 1)
        a.redis("--databases", "32", "--rename-command", "FLUSHALL", "", "--loadmodule", MODULE, "two words",
                "--repl-diskless-sync-delay", "0")
        with a.client(6379) as client:
            assert (client.cmd("SELECT", 20), client.cmd("SET", "k", "v")) == ("OK", "OK")
        token = token_in(a.run("azimuth", "init"))
        refuses(b, "join", token, saying=f"`loadmodule {MODULE} ARGUMENTS`.*no such file.*--force")
        install_module(b, 2)
        said = b.run("azimuth", "join", token)
        assert said.count("Warning") == 1 and "tally in version 2, and the primary in version 1" in said, said
        c.redis(port=7001)
        refuses(c, "join", token, "--redis", "127.0.0.1:7001", "--force", saying="keys in database 20.*`databases 32`")

        a.switch_over("b")
        with b.client() as client:
            assert "unknown command" in client.cmd("FLUSHALL")
            assert "[b'two words']" in str(client.cmd("MODULE", "LIST"))
            assert (client.cmd("GET", "k"), client.cmd("SELECT", 20), client.cmd("GET", "k")) == (None, "OK", b"v")


@only_azimuth
def a_redis_that_lacks_something_is_refused_and_later_differences_are_shown(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c = machines.add("a"), machines.add("b"), machines.add("c")
        like_a = ("--databases", "32", "--rename-command", "FLUSHDB", "s3cret-name")
        a.redis(*like_a, "--repl-diskless-sync-delay", "0")
        token = token_in(a.run("azimuth", "init", "--redis", "127.0.0.1:6379"))
        refuses(b, "join", token, saying="`rename-command FLUSHDB ITS-NEW-NAME`.*--redis ADDR")
        for port, hidden, saying in ((7001, "CONFIG", "CONFIG.*rename-command"),
                                     (7002, "REPLICAOF", "REPLICAOF.*rename-command"),
                                     (7003, "DEL", "remove `rename-command DEL`")):
            b.redis(*like_a, "--rename-command", hidden, "other", port=port)
            refuses(b, "join", token, "--redis", f"127.0.0.1:{port}", saying=saying)
            if hidden != "DEL":
                refuses(b, "init", "--redis", f"127.0.0.1:{port}", "--force", saying=saying)
        b.redis(*like_a, "--rename-command", "KEYS", "", "--enable-module-command", "yes")
        assert "`rename-command KEYS`" in b.run("azimuth", "join", token, "--redis", "127.0.0.1:6379")

        bare = c.redis()
        refuses(c, "join", token, "--redis", "127.0.0.1:6379", saying="`databases 32`.*FLUSHDB.*--force")
        assert "`databases 32`" in c.run("azimuth", "join", token, "--redis", "127.0.0.1:6379", "--force")
        wait_until(lambda: "the Redis of c differs" in differences_at(b), what="the status names it")
        with b.place.net.inside(), urllib.request.urlopen("http://127.0.0.1:9380/live/now", timeout=30) as page:
            shown = [page.read().decode(), *(b.run("azimuth", word) for word in ("status", "doctor", "align"))]
        for text in shown:
            assert "`databases 32`" in text and "s3cret-name" not in text and "all members have" not in text, text

        c.ask("SHUTDOWN", "NOSAVE", port=6379)
        bare.exit_code()
        c.redis(*like_a, "--min-replicas-to-write", "999999")
        wait_until(lambda: "the Redis of c" not in differences_at(a), 60, "c is like the primary")
        install_module(b, 1)
        assert b.ask("MODULE", "LOAD", MODULE, port=6379) == "OK"
        wait_until(lambda: "it has the module tally" in differences_at(a), what="a module that was loaded later")


@only_azimuth
def a_source_is_compared_by_init_and_by_the_takeover(stage: Stage) -> None:
    with Machines(stage) as machines:
        old, a, b = machines.add("old"), machines.add("a"), machines.add("b")
        old.redis("--requirepass", "s3cret", "--databases", "32", "--rename-command", "CONFIG", "",
                  "--rename-command", "KEYS", "", "--rename-command", "FLUSHDB", "other",
                  "--repl-diskless-sync-delay", "0")
        with old.client(6379, "s3cret") as client:
            assert (client.cmd("SELECT", 20), client.cmd("SET", "k", "v")) == ("OK", "OK")
        source = ("--from", f"redis://:s3cret@{old.address}")
        b.redis("--requirepass", "s3cret")
        refuses(b, "init", *source, "--redis", "127.0.0.1:6379", "--force", saying="keys in database 20",
                REDISCLI_AUTH="s3cret")
        refuses(a, "init", *source, saying="`rename-command FLUSHDB ITS-NEW-NAME`.*--force")
        assert "the source does not tell its databases" in a.run("azimuth", "init", *source, "--force")
        wait_until(lambda: "FLUSHDB" in a.status()["cluster"]["source"]["text"], 60, "the obstacle is named")
        refused = a.start("azimuth", "takeover")
        assert refused.exit_code() == 1 and re.search("FLUSHDB.*--force", refused.output()), refused.output()
        wait_until(lambda: a.start("azimuth", "takeover", "--force").exit_code() == 0, 40, "a takeover")
        with a.client(password="s3cret") as client:
            assert "unknown command" in client.cmd("KEYS", "*")
            assert (client.cmd("SELECT", 20), client.cmd("GET", "k")) == ("OK", b"v")


@only_azimuth
def bad_input_is_named_and_leaves_nothing_behind(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, twin = machines.add("a"), machines.add("a", systemd=False)
        foreign = token_in(a.run("azimuth", "init", "--dir", "/run/home/other", "--no-start"))
        refuses(twin, "join", foreign, saying="runs no azimuth")
        token = token_in(a.run("azimuth", "init"))
        refuses(twin, "join", foreign, saying="outdated or another cluster's")
        for cut in (token[:-1], token[:40], token[:30] + ("A" if token[30] != "A" else "B") + token[31:]):
            refuses(twin, "join", cut, saying="cut short or mistyped.*azimuth token", code=2)
        refuses(twin, "join", "K10abc::server:def", saying="not a token of azimuth's", code=2)
        refuses(twin, "join", saying="no token", code=2)
        refuses(twin, "join", token, saying="called a already.*--name")
        refuses(twin, "join", token, "--name", "b", "--advertise", a.address, saying="has the address")
        refuses(twin, "init", "--name", "no good", saying="id", code=2)
        refuses(twin, "token", saying="not a member of a cluster")
        refuses(twin, "init", saying="no redis-server on the PATH", PATH="/run/bin")
        for kind, port in ((socket.SOCK_STREAM, 6380), (socket.SOCK_DGRAM, 7380), (socket.SOCK_STREAM, 9380)):
            with twin.place.net.inside(), socket.socket(type=kind) as taken:
                taken.bind(("127.0.0.1", port))
                refuses(twin, "init", saying=f":{port}: Address already in use.*--base-port")
        twin.script("redis-server", "#!/bin/sh\necho broken on purpose\nexit 3\n")
        refuses(twin, "init", saying="broken on purpose.*the node has ended")
        (twin.root / "run/bin/redis-server").unlink()
        with twin.place.net.inside():
            netns.ip("rule", "add", "ipproto", "udp", "sport", "7380", "blackhole")
        refuses(twin, "join", token, "--name", "b", saying="hears no other node.*7380 for UDP")
        (twin.root / "lib/azimuth/group.state").touch()
        refuses(twin, "init", saying="is not empty")
        (twin.root / "lib/azimuth/group.state").unlink()
        (twin.root / "etc/azimuth/source.password").touch()
        refuses(twin, "init", saying="source.password is there already")
        (twin.root / "etc/azimuth/source.password").unlink()
        twin.settings.write_text(twin.settings.read_text().replace("6379", "6378"))
        refuses(twin, "init", saying="settings of yours")
        a.place.unplug()
        refuses(twin, "join", token, "--dir", "/run/home/b", saying="does not answer.*machine is down")


if __name__ == "__main__":
    netns.run(__doc__)
