"""The command line: what scripts rely on, and what a mistake is answered with."""
import os
import re
import subprocess
import tempfile
import threading

import harness
from harness import free_port, only_azimuth


def azimuth(stage, *arguments, **options):
    return subprocess.run([stage.binary, *arguments], timeout=30, stdin=subprocess.DEVNULL,
                          env={**os.environ, "AZIMUTH_CONFIG": ""},
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **options)


def write(text, encoding="utf-8"):
    handle, name = tempfile.mkstemp(suffix=".toml", dir=harness.directory())
    with os.fdopen(handle, "w", encoding=encoding) as file:
        file.write(text)
    return name


@only_azimuth
def help_and_version(stage):
    assert re.fullmatch(r"azimuth \d+\.\d+\.\d+\n", azimuth(stage, "--version").stdout)
    done = azimuth(stage, "--help")
    assert done.returncode == 0
    for command in ("run", "check", "dev", "status", "keygen"):
        assert re.search(rf"^ +{command} ", done.stdout, re.M), done.stdout
        assert azimuth(stage, command, "--help").returncode == 0


@only_azimuth
def mistakes_are_exit_code_2_with_a_reason(stage):
    for arguments in ([], ["fly"], ["run"], ["run", "--listen"], ["run", "--no-such"], ["check"],
                      ["run", "--workers", "many"], ["dev", "--base-port", "0"],
                      ["dev", "--base-port", "70000"], ["dev", "--zones", "-1"], ["dev", "--dir=~/azimuth"],
                      ["status", "--addr", "nonsense"],
                      ["run", "--listen", "127.0.0.1:1"],
                      ["run", "--listen", "127.0.0.1:0", "--redis", "127.0.0.1:1",
                       "--set", "limits.no_such=1"]):
        done = azimuth(stage, *arguments)
        assert done.returncode == 2, (arguments, done)
        assert done.stderr.strip() and not done.stdout, (arguments, done)


@only_azimuth
def a_mistake_is_told_by_its_name(stage):
    listen = ["--listen", "127.0.0.1:1", "--redis", "127.0.0.1:2"]
    long_path = "unix:/" + "x" * 120
    for arguments, words in (
            (["fly"], "fly"),
            (["run", *listen, "--workers", "-1"], "from 1 to 64"),
            (["run", "--listen", long_path, "--redis", "127.0.0.1:2"], "107"),
            (["status", "--addr", long_path], "107"),
            (["status", "--addr", "nonsense"], '"nonsense:9380"'),
            (["member", "remove", "a1", "--addr", "[::1]"], '"[::1]:9380"')):
        done = azimuth(stage, *arguments)
        assert done.returncode == 2 and words in done.stderr, (arguments, done)


@only_azimuth
def check_positions_every_error(stage):
    name = write('[node]\nidd = "a"\n[redis]\naddress = "127.0.0.1:6379"\n'
                 '[[listen]]\naddress = "127.0.0.1"\n')
    done = azimuth(stage, "check", "--config", name)
    assert done.returncode == 2
    lines = done.stderr.splitlines()
    assert len(lines) == 2, lines
    assert lines[0].startswith(f"{name}:2:1: "), lines
    assert lines[1].startswith(f"{name}:6:"), lines
    # run says the same, before it opens anything.
    again = azimuth(stage, "run", "--config", name)
    assert (again.returncode, again.stderr) == (2, done.stderr)


@only_azimuth
def the_environment_overrides_the_file_and_the_command_line_both(stage):
    def check(lines, *arguments):
        return subprocess.run([stage.binary, "check", name, *arguments], env={"AZIMUTH_SET": lines},
                              capture_output=True, text=True, timeout=30)

    name = write('[node]\nzone = "env:NO_SUCH_ZONE"\n[redis]\naddress = "127.0.0.1:6379"\n')
    good = "listen.0.address=127.0.0.1:6380\r\n\n  node.zone=\n"  # an empty zone is none
    assert check(good).returncode == 0
    assert "from 1 to 64" in check(good + "node.workers=0").stderr
    assert check(good + "node.region=env:NO_SUCH_REGION").returncode == 2
    assert check(good + "node.region=env:NO_SUCH_REGION", "--set", "node.region=r").returncode == 0


@only_azimuth
def check_looks_at_the_cluster_s_key(stage):
    key = write(azimuth(stage, "keygen").stdout)
    os.chmod(key, 0o600)
    name = write('[redis]\naddress = "127.0.0.1:6379"\n[[listen]]\naddress = "127.0.0.1:6380"\n'
                 '[peer]\naddress = "127.0.0.1:7380"\n'
                 f'[cluster]\nname = "c"\nbootstrap_expect = 1\nkey_file = "{key}"\n')
    done = azimuth(stage, "check", "--config", name)
    assert done.returncode == 0, done.stderr
    os.chmod(key, 0o644)
    done = azimuth(stage, "check", "--config", name)
    assert done.returncode == 2 and f"chmod 600 {key}" in done.stderr, done
    # Where the file is checked the key need not be, but that is said; where it runs it must.
    os.unlink(key)
    done = azimuth(stage, "check", "--config", name)
    assert done.returncode == 0 and f"but there is no {key} " in done.stdout, done
    done = azimuth(stage, "run", "--config", name)
    assert done.returncode == 1 and done.stderr.startswith(f"{name}:10:12: key_file {key} cannot be opened"), done


@only_azimuth
def a_data_folder_with_an_odd_name_is_used_if_it_is_there(stage):
    name = write('[node]\ndata_dir = "~/azimuth"\n[redis]\naddress = "127.0.0.1:6379"\n'
                 '[[listen]]\naddress = "127.0.0.1:6380"\n')
    with tempfile.TemporaryDirectory() as home:
        done = azimuth(stage, "check", "--config", name, cwd=home)
        assert done.returncode == 2 and "begins with ~" in done.stderr, done
        os.makedirs(os.path.join(home, "~", "azimuth"))
        done = azimuth(stage, "check", "--config", name, cwd=home)
        assert done.returncode == 0, done


@only_azimuth
def files_are_read_as_editors_save_them(stage):
    key = azimuth(stage, "keygen").stdout
    text = ('[redis]\naddress = "127.0.0.1:6379"\n[[listen]]\naddress = "127.0.0.1:6380"\n'
            '[peer]\naddress = "127.0.0.1:7380"\n[cluster]\nname = "c"\nbootstrap_expect = 1\n')
    for encoding in ("utf-8-sig", "utf-16"):
        for end in ("\n", " \r\n\r\n"):
            name = write(key.replace("\n", end), encoding)
            os.chmod(name, 0o600)
            done = azimuth(stage, "check", "--config",
                           write(text.replace("\n", end) + f'key_file = "{name}"', encoding))
            assert done.returncode == 0 and not done.stderr, done


@only_azimuth
def what_a_user_typed_stays_text(stage):
    done = azimuth(stage, "check", "--config", "/no/\x1b[2J\u202e.toml")
    assert done.returncode == 2 and done.stderr.isascii() and done.stderr.rstrip("\n").isprintable(), done


@only_azimuth
def the_printed_defaults_check_out(stage):
    done = azimuth(stage, "run", "--print-defaults")
    assert done.returncode == 0 and "[[listen]]" in done.stdout
    checked = azimuth(stage, "check", "--config", write(done.stdout))
    assert checked.returncode == 0, checked.stderr
    assert checked.stdout.endswith(": ok\n")


@only_azimuth
def an_override_beats_the_file_and_the_short_options(stage):
    name = write('[redis]\naddress = "127.0.0.1:6379"\n[[listen]]\naddress = "127.0.0.1:6380"\n')
    done = azimuth(stage, "check", "--config", name, "--set", "redis.address=nonsense")
    assert done.returncode == 2
    assert done.stderr.startswith("--set redis.address=nonsense: "), done.stderr
    assert azimuth(stage, "check", "--config", name, "--set", "node.workers=2",
                   "--set", "log.level=debug").returncode == 0
    done = azimuth(stage, "run", "--listen", "127.0.0.1:0", "--redis", "127.0.0.1:1",
                   "--set", "listen.0.address=nonsense")
    assert done.returncode == 2 and "nonsense" in done.stderr, done.stderr


@only_azimuth
def files_that_cannot_be_read_are_named(stage):
    for name in (os.path.join(harness.directory(), "not-there.toml"), harness.directory()):
        done = azimuth(stage, "check", "--config", name)
        assert done.returncode == 2
        assert name in done.stderr, done.stderr


@only_azimuth
def a_file_of_any_size_is_bounded(stage):
    done = azimuth(stage, "check", "--config", write("# " + "x" * (8 << 20)))
    assert done.returncode == 2 and done.stderr.strip()
    assert azimuth(stage, "check", "--config", "/dev/zero").returncode == 2


@only_azimuth
def keygen_makes_a_new_key_each_time(stage):
    keys = {azimuth(stage, "keygen").stdout for _ in range(4)}
    assert len(keys) == 4
    for key in keys:
        assert re.fullmatch(r"[0-9a-f]{64}\n", key), key
    with open("/dev/full", "w") as full:
        done = subprocess.run([stage.binary, "keygen"], timeout=20, stdout=full)
    assert done.returncode == 1


@only_azimuth
def status_of_a_node_that_is_not_there(stage):
    port = free_port()
    done = azimuth(stage, "status", "--addr", f"127.0.0.1:{port}")
    assert done.returncode == 1
    assert f"127.0.0.1:{port}" in done.stderr and "refused" in done.stderr, done.stderr
    assert "--addr" in done.stderr
    socket = os.path.join(harness.directory(), "none.sock")
    assert azimuth(stage, "status", "--addr", f"unix:{socket}").returncode == 1


@only_azimuth
def status_of_what_is_no_azimuth(stage):
    redis = stage.redis()
    done = azimuth(stage, "status", "--addr", redis.endpoint)
    assert done.returncode == 1 and "no answer" in done.stderr, done.stderr
    hostile = [b"HTTP/1.1 200 OK\r\n\r\n{}", b"HTTP/1.1 200 OK\r\n\r\n[[[", b"", b"HTTP/1.1 500 X\r\n\r\n",
               b'HTTP/1.1 200 OK\r\n\r\n{"node":5,"counters":[],"members":{"a":1},"redis":7}',
               b'HTTP/1.1 200 OK\r\n\r\n{"node":"\\u001b[2J","members":[1,[],{"position":3}]}']
    import socket as sockets
    with sockets.create_server(("127.0.0.1", 0)) as listener:
        def serve():
            for reply in hostile:
                peer, _ = listener.accept()
                with peer:
                    peer.recv(4096)
                    peer.sendall(reply)
        server = threading.Thread(target=serve)
        server.start()
        address = "127.0.0.1:%d" % listener.getsockname()[1]
        codes = []
        for _ in hostile:
            done = azimuth(stage, "status", "--addr", address)
            codes.append(done.returncode)
            assert "\x1b" not in done.stdout
        server.join(20)
    assert codes == [1, 1, 1, 1, 0, 0], codes


if __name__ == "__main__":
    harness.run(__doc__)
