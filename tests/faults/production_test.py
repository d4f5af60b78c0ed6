"""Tests the options of `azimuth init` and `join` for production, and `azimuth doctor`'s check of a certificate's names.
tests/lab/systemd_test.py tests what needs the real systemd."""
# load: 20 s, 15 % of a core
import json
import os
import re
import shutil
import ssl
import tomllib
from typing import Any

import netns
import pki
from harness import Stage, directory, only_azimuth, wait_until
from machines import ORDINARY_USER, SERVICE_USER, Machine, Machines, refuses

TLS = ("--tls-cert", "/run/node.crt", "--tls-key", "/run/node.key")


def put_certificate(machine: Machine, identity: pki.Identity, may_read: bool = False) -> None:
    """Puts the files of TLS on the machine. `may_read` says whether the service can read the key."""
    for source, name in ((identity.cert, "node.crt"), (identity.key, "node.key")):
        path = shutil.copy(source, machine.root / "run" / name)
        os.chown(path, 0, SERVICE_USER if may_read else 0)
        os.chmod(path, 0o640)


def settings_of(machine: Machine) -> dict[str, Any]:
    return tomllib.loads(machine.settings.read_text())


def ask_by_tls(machine: Machine, authority: pki.Authority, port: int, *commands: str, name: str = "") -> list[Any]:
    with machine.client(port, host=machine.address) as client:
        context = ssl.create_default_context(cafile=authority.file)
        client.sock = context.wrap_socket(client.sock, server_hostname=name or machine.address)
        return [client.cmd(*each.split()) for each in commands]


def name_findings(machine: Machine) -> list[tuple[str, str]]:
    """Returns the level and text of what doctor says of the certificates' names. Doctor must exit with 0."""
    def findings() -> Any:
        doctor = machine.start("azimuth", "doctor", "--json")
        return doctor.exit_code() == 0 and json.loads(doctor.output())
    return [(each["level"], each["text"]) for each in wait_until(findings, 60, "doctor finds no problem")
            if each["name"] == "certificate_name"]


@only_azimuth
def a_joiner_follows_every_option_of_init(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, authority = machines.add("a"), machines.add("b"), pki.Authority(directory())
        for machine in (a, b):
            put_certificate(machine, authority.issue(machine.name, hosts=f"IP:{machine.address}"), machine is b)
        (a.root / "overcommit").write_text("0\n")
        said = a.run("azimuth", "init", *TLS, "--sentinel", "shop", "--sentinel-auth", "--admin", "0.0.0.0",
                     "--maxmemory", "100mb", "--daily-backups", "--prepare-host", "--durability", "quorum")
        first = settings_of(a)
        secrets = [first["admin"]["password"], first["sentinel"]["password"]]
        assert len(set(secrets)) == 2 and all(len(each) == 32 and each not in said for each in secrets), said
        assert "Warning" not in said and "copied to /etc/azimuth/server.crt" in said, said
        assert first["cluster"]["initial_durability"] == "quorum"
        assert not any("durability" in each for each in first["listen"])
        for name in ("azimuth.toml", "server.key"):
            facts = (a.root / "etc/azimuth" / name).stat()
            assert (facts.st_uid, facts.st_gid, facts.st_mode & 0o777) == (0, SERVICE_USER, 0o640), name

        # This is what the real systemctl does, and the simulated one does not.
        assert "enable --now azimuth-backup.timer" in (a.root / "run/systemctl.log").read_text()
        (wants := a.root / "etc/systemd/system/timers.target.wants").mkdir(parents=True)
        (wants / "azimuth-backup.timer").touch()
        (line,) = re.findall(r"sudo (azimuth join .*)", said)
        (b.root / "overcommit").write_text("0\n")
        assert "is read from /run/node.crt" in b.run(*line.split())
        assert "enable --now azimuth-backup.timer" in (b.root / "run/systemctl.log").read_text()
        assert settings_of(b)["admin"] == first["admin"]
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        for machine in (a, b):
            assert (machine.root / "overcommit").read_text() == "1\n"
            assert "vm.overcommit_memory = 1\n" in (machine.root / "etc/sysctl.d/90-azimuth.conf").read_text()
            where = "SENTINEL GET-MASTER-ADDR-BY-NAME shop"
            refused, _, master = ask_by_tls(machine, authority, 26379, where, f"AUTH {secrets[1]}", where)
            assert "NOAUTH" in str(refused) and master[1] == b"6380", (refused, master)
            assert ask_by_tls(machine, authority, 6380, f"AUTH {password}", "SET k v") == ["OK", "OK"]
            assert [level for level, _ in name_findings(machine)] == ["ok"]
        limit = "redis-cli -s /var/lib/azimuth/redis/redis.sock CONFIG GET maxmemory".split()
        wait_until(lambda: str(100 << 20) in b.run(*limit, REDISCLI_AUTH=password), 60, "b has maxmemory")

        renewer = pki.Authority(directory())
        put_certificate(b, renewer.issue(hosts=f"IP:{b.address}"), True)

        def is_renewed() -> bool:
            try:
                return ask_by_tls(b, renewer, 6380, f"AUTH {password}") == ["OK"]
            except ssl.SSLCertVerificationError:
                return False
        wait_until(is_renewed, 60, "b presents the renewed certificate")


@only_azimuth
def without_the_options_nothing_new_is_opened_or_changed(stage: Stage) -> None:
    with Machines(stage) as machines:
        a = machines.add("a")
        a.run("azimuth", "init", "--sentinel", "shop")
        settings = settings_of(a)
        assert settings["admin"]["address"] == "127.0.0.1:9380" and "password" not in settings["admin"]
        assert settings["sentinel"] == {"name": "shop"} and "initial_durability" not in settings["cluster"]
        assert "backup" not in (a.root / "run/systemctl.log").read_text() and not (a.root / "etc/sysctl.d").exists()


@only_azimuth
def bad_options_are_refused_before_anything_is_written(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, authority = machines.add("a"), pki.Authority(directory())
        for options, saying in (("--maxmemory 2", "such as 2gb"), ("--maxmemory 101%", "such as 2gb"),
                                ("--maxmemory 900000gb", "this machine's"), ("--maxmemory much", "such as 2gb"),
                                ("--maxmemory 1gb --no-start", "excludes --maxmemory"),
                                ("--admin 9380", "--admin"), ("--admin unix:/run/admin", "--admin"),
                                ("--admin 0.0.0.0:6380", "6380"), ("--sentinel-auth", "needs --sentinel NAME"),
                                ("--tls-cert /run/node.crt", "go together"),
                                ("--sentinel-conf /run/x --tls-cert a --tls-key b", "leave out --tls-cert")):
            refuses(a, "init", *options.split(), saying=saying, code=2)
        refuses(a, "init", "--admin", f"{netns.SUBNET}.200", saying="cannot listen.*--admin")
        for option in ("--daily-backups", "--prepare-host"):
            refuses(a, "init", option, saying=f"{option} needs sudo", user=ORDINARY_USER)
        refuses(a, "init", *TLS, saying="node.crt")
        put_certificate(a, authority.issue(days=-1))
        refuses(a, "init", *TLS, saying="has expired")
        put_certificate(a, authority.issue()._replace(key=authority.issue("other").key))
        refuses(a, "init", *TLS, saying="node.key")
        put_certificate(a, authority.issue())
        (a.root / "etc/azimuth/server.key").write_text("the operator's")
        refuses(a, "init", *TLS, saying="server.key is there already")
        a.redis("--requirepass", "pw")
        refuses(a, "init", "--maxmemory", "100mb", saying="new, empty Redis", REDISCLI_AUTH="pw")


@only_azimuth
def a_move_from_sentinel_joins_no_member_that_is_better_guarded(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b = machines.add("a"), machines.add("b")
        put_certificate(a, pki.Authority(directory()).issue(), may_read=True)
        for machine in (a, b):
            machine.redis("--requirepass", "s3cret")
        a.run("azimuth", "init", *TLS, REDISCLI_AUTH="s3cret")
        (b.root / "run/sentinel.conf").write_text(f"sentinel monitor shop {a.address} 6379 2\n"
                                                  "sentinel auth-pass shop s3cret\n")
        join = ("join", a.run("azimuth", "token").split()[-1], "--sentinel-conf", "/run/sentinel.conf",
                "--redis", "127.0.0.1:6379")
        refuses(b, *join, saying="only by TLS, unlike")
        a.settings.write_text(a.settings.read_text().replace("[[listen]]", '[[listen]]\ntls_ca_file = "/run/node.crt"'))
        a.reload()
        refuses(b, *join, saying="only by TLS with client certificates")


@only_azimuth
def a_certificate_must_name_its_member_only_if_clients_are_sent_there(stage: Stage) -> None:
    with Machines(stage) as machines:
        a, b, c, authority = machines.add("a"), machines.add("b"), machines.add("c"), pki.Authority(directory())
        for machine in (a, b, c):
            put_certificate(machine, authority.issue(hosts="DNS:redis.test"))
        assert "Warning" not in a.run("azimuth", "init", *TLS)
        ((level, text),) = name_findings(a)
        assert level == "ok" and f"does not name {a.address}" in text
        plain = a.settings.read_text()
        for name, wanted in (("redis.test.", "ok"), ("other.test", "warning")):
            a.settings.write_text(f'{plain}[dns]\naddress = "0.0.0.0:5353"\nname = "{name}"\n')
            assert [level for level, _ in name_findings(a)] == [wanted], name

        assert f"does not name {b.address}, to which" in b.run("azimuth", "init", *TLS, "--sentinel", "shop")
        assert [level for level, _ in name_findings(b)] == ["warning"]
        b.settings.write_text(b.settings.read_text() + 'meant_differences = ["listen.0.tls_cert_file"]\n')
        assert [level for level, _ in name_findings(b)] == ["ok"]

        (c.root / "etc/hosts").write_text(f"{c.address} redis.test\n")
        assert "Warning" not in c.run("azimuth", "init", *TLS, "--sentinel", "shop", "--advertise", "redis.test")
        assert ask_by_tls(c, authority, 26379, "SENTINEL GET-MASTER-ADDR-BY-NAME shop",
                          name="redis.test") == [[b"redis.test", b"6380"]]


if __name__ == "__main__":
    netns.run(__doc__)
