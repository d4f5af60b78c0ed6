"""`azimuth dev`: it serves, tells of deaths, and leaves no process and no file behind, however it ends."""
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

import harness  # noqa: E402
import netns  # noqa: E402
from harness import children, free_ports, only_azimuth, running, spawn, wait_until  # noqa: E402
from node import get_page  # noqa: E402
from resp import Client  # noqa: E402
from rest import Rest  # noqa: E402


def descendants(pid: int) -> list[int]:
    return [each for child in children(pid) for each in (child, *descendants(child))]


def named(pids, name):
    """The one of them whose command line begins so."""
    for pid in pids:
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as line:
                if line.read().replace(b"\0", b" ").startswith(name):
                    return pid
        except OSError:
            continue  # it has just ended
    raise AssertionError(f"no {name} among {pids}")


class Dev:
    def __init__(self, stage, *arguments, wait=True, environment=None):
        self.temporary = tempfile.mkdtemp(prefix="dev-", dir=harness.directory())
        self.port = free_ports(3, distances=(1000, 2000, 3000))  # a zone each, with its peer, REST and admin ports
        self.log_name = os.path.join(harness.directory(), f"dev-{self.port}.log")
        with open(self.log_name, "wb") as log:
            self.process = spawn(
                [stage.binary, "dev", "--base-port", str(self.port), *arguments], log,
                stdout=subprocess.PIPE, env={**os.environ, "TMPDIR": self.temporary,
                                             **(environment or {})})
        self.output = ""
        if wait:
            for line in self.process.stdout:
                self.output += line.decode()
                if line.startswith(b"azimuth dev ready "):
                    break
            assert f"azimuth dev ready listen=127.0.0.1:{self.port}\n" in self.output, self.log()
            self.children = descendants(self.process.pid)
            self.azimuth = named(self.children, b"azimuth run ")
            self.redis = named(children(self.azimuth), b"redis-server ")
            self.admin = re.search(r"status +http://(\S+)/", self.output)[1]

    def rest(self, zone=0):
        """A REST client of that zone, with the printed token."""
        ports = re.findall(r"REST +http://127.0.0.1:(\d+)", self.output)
        assert f"\nUPSTASH_REDIS_REST_URL=http://127.0.0.1:{ports[0]}\n" in self.output
        return Rest(int(ports[zone]), re.search(r"^UPSTASH_REDIS_REST_TOKEN=(.+)", self.output, re.M)[1])

    def log(self):
        with open(self.log_name) as log:
            return log.read()

    def end(self, number=None, seconds=40):
        if number is not None:
            self.process.send_signal(number)
        return self.process.wait(seconds)

    def assert_nothing_left(self):
        wait_until(lambda: not any(running(pid) for pid in self.children), what="children gone")
        wait_until(lambda: os.listdir(self.temporary) == [], what="directory removed")
        # A process counts as gone when its first thread is; the others may still hold the port.
        wait_until(lambda: not self.listens(), what="port closed")

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


@only_azimuth
def it_serves_and_ctrl_c_ends_all_of_it(stage):
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        dev = Dev(stage)
        with Client(("127.0.0.1", dev.port)) as client:
            assert client.cmd("SET", "greeting", "hello") == "OK"
            assert client.cmd("GET", "greeting") == b"hello"
        assert dev.rest().get("/get/greeting") == (200, {"result": "hello"})
        assert dev.rest().get("/publish/news/hello") == (200, {"result": 0})
        assert dev.rest().get("/get/greeting", token="guess")[0] == 401
        wait_until(lambda: (status_of(dev, 0) or {}).get("ready"), what="azimuth's own probe of Redis")
        status = subprocess.run([stage.binary, "status", "--addr", dev.admin], timeout=20,
                                stdout=subprocess.PIPE, check=True).stdout.decode()
        assert re.search(r"^ready +yes$", status, re.M), status
        assert re.search(r"^node +zone-1 ", status, re.M), status
        assert dev.end(number) == 0, dev.log()
        dev.assert_nothing_left()


@only_azimuth
def what_to_type_comes_first_and_logs_go_to_a_file(stage):
    dev, verbose = Dev(stage), Dev(stage, "--verbose")
    assert dev.output.splitlines()[1] == f"  redis-cli -p {dev.port} SET greeting hello", dev.output
    file = pathlib.Path(re.search(r"^  log +(.+)", dev.output, re.M)[1])
    wait_until(lambda: "event=admin_open" in file.read_text(), what="the log in its file")
    wait_until(lambda: "event=admin_open" in verbose.log(), what="the log in the terminal")
    assert "event=" not in dev.log()
    assert dev.end(signal.SIGTERM) == verbose.end(signal.SIGTERM) == 0


@only_azimuth
def killed_it_leaves_nothing_either(stage):
    dev = Dev(stage)
    with Client(("127.0.0.1", dev.port)) as client:
        assert client.cmd("SET", "a", "b") == "OK"
        assert client.cmd("SAVE") == "OK"  # a file in its directory
    dev.end(signal.SIGKILL)
    dev.assert_nothing_left()


@only_azimuth
def a_redis_that_dies_is_started_again_and_a_lone_azimuth_is_not(stage):
    dev = Dev(stage)
    os.kill(dev.redis, signal.SIGKILL)
    wait_until(lambda: "redis-server of zone-1 has started again" in dev.log(), what="told")
    assert "redis-server of zone-1 has ended" in dev.log()
    wait_until(lambda: dev.rest().get("/ping") == (200, {"result": "PONG"}), what="the REST user is back")
    assert running(dev.azimuth) and dev.process.poll() is None
    assert named(children(dev.process.pid), b"azimuth run ") == dev.azimuth
    dev.children = descendants(dev.process.pid)
    os.kill(dev.azimuth, signal.SIGKILL)
    assert dev.end() == 1
    assert "azimuth of zone-1 was ended by signal 9; nothing is left" in dev.log()
    dev.assert_nothing_left()


@only_azimuth
def a_second_signal_does_not_wait(stage):
    dev = Dev(stage)
    os.kill(dev.azimuth, signal.SIGSTOP)  # it will not drain
    dev.process.send_signal(signal.SIGINT)
    wait_until(lambda: "stopping" in dev.log(), what="stopping")
    assert dev.end(signal.SIGINT, 10) == 0
    dev.assert_nothing_left()


@only_azimuth
def with_a_directory_the_data_stays(stage):
    place = tempfile.mkdtemp(prefix="dev-data-", dir=harness.directory())
    for expected in (None, b"b"):
        dev = Dev(stage, "--dir", place)
        with Client(("127.0.0.1", dev.port)) as client:
            assert client.cmd("GET", "a") == expected
            assert client.cmd("SET", "a", "b") == "OK"
        assert dev.end(signal.SIGTERM) == 0
        dev.assert_nothing_left()


@only_azimuth
def a_port_that_is_taken_is_said(stage):
    dev = Dev(stage)
    second = subprocess.run([stage.binary, "dev", "--base-port", str(dev.port)], timeout=20,
                            stderr=subprocess.PIPE)
    assert second.returncode == 2
    assert f"something listens on port {dev.port} already" in second.stderr.decode()
    assert dev.end(signal.SIGTERM) == 0


@only_azimuth
def without_a_redis_server_it_says_what_to_install(stage):
    dev = Dev(stage, wait=False, environment={"PATH": "/nonexistent"})
    assert dev.end() == 1
    assert "apt-get install redis-server" in dev.log(), dev.log()
    wait_until(lambda: os.listdir(dev.temporary) == [], what="directory removed")


@only_azimuth
def a_number_of_zones_that_cannot_be_had_is_refused(stage):
    for zones in ("0", "10", "x"):
        done = subprocess.run([stage.binary, "dev", "--zones", zones], timeout=20, stderr=subprocess.PIPE)
        assert done.returncode == 2 and b"--zones" in done.stderr, done


# --- several zones -------------------------------------------------------------------------------

def status_of(dev, zone):
    """The /status of the zone's azimuth; None where it does not answer."""
    admin = re.findall(r"status +http://127\.0\.0\.1:(\d+)/", dev.output)[zone]
    try:
        return json.loads(get_page(int(admin), "/status")[1])
    except (OSError, ValueError):
        return None


def all_ready(dev, zone):
    status = status_of(dev, zone)
    return status is not None and all(each["ready"] for each in status["members"])


def primary_of(dev, zones, but=None):
    """The number of the zone that all of `zones` name as the primary."""
    def agreed():
        said = {(status_of(dev, zone) or {}).get("primary") for zone in zones}
        name = said.pop() if len(said) == 1 else None
        return name if name and name != but else None
    return int(wait_until(agreed, 30, "one primary").split("-")[1]) - 1


@only_azimuth
def three_zones_are_a_cluster_that_survives_kills(stage):
    dev = Dev(stage, "--zones", "3")
    assert "is the primary. Kill its Redis" in dev.output, dev.output
    redis = [int(pid) for pid in re.findall(r"redis-server, process (\d+)", dev.output)]
    azimuth = [int(pid) for pid in re.findall(r"azimuth +process (\d+)", dev.output)]
    assert len(redis) == len(azimuth) == 3, dev.output
    with Client(("127.0.0.1", dev.port)) as client:
        reply = client.cmd("SET", "greeting", "hello")
        assert reply == "OK", reply
        assert client.cmd("WAIT", 2, 20000) == 2  # what is acknowledged only may die with its primary
    first = primary_of(dev, range(3))
    os.kill(redis[first], signal.SIGKILL)
    second = primary_of(dev, range(3), but=f"zone-{first + 1}")
    wait_until(lambda: f"redis-server of zone-{first + 1} has ended" in dev.log(), what="told")
    wait_until(lambda: f"redis-server of zone-{first + 1} has started again" in dev.log(), what="started again")
    took_over = rf"zone-\d took over from zone-{first + 1} (after|within) \d+ ms"
    wait_until(lambda: re.search(took_over, dev.log()), what="who took over")
    wait_until(lambda: all_ready(dev, second), 40, "rejoined")
    os.kill(azimuth[second], signal.SIGKILL)
    rest = [zone for zone in range(3) if zone != second]
    primary_of(dev, rest)  # it may be the same one, back in time
    wait_until(lambda: f"azimuth of zone-{second + 1} has started again" in dev.log(), what="started again")
    third = primary_of(dev, range(3))
    wait_until(lambda: all_ready(dev, third), 40, "rejoined")
    with Client(("127.0.0.1", dev.port + 2)) as client:
        reply = client.cmd("GET", "greeting")
        assert reply == b"hello", reply
    assert dev.rest(first).get("/get/greeting") == (200, {"result": "hello"})
    with Client(("127.0.0.1", int(re.findall(r"its Redis +127.0.0.1:(\d+)", dev.output)[first]))) as restarted:
        wait_until(lambda: restarted.cmd("AUTH", *dev.rest().token.split(":")) == "OK", what="the REST user")
    dev.children = descendants(dev.process.pid)
    assert dev.end(signal.SIGINT) == 0, dev.log()
    dev.assert_nothing_left()


@only_azimuth
def no_two_zones_get_the_same_port(stage):
    """The kernel has few to choose from here. Without a redis-server, only the settings are written."""
    if reason := netns.available():
        raise harness.Skipped(f"no network namespaces here: {reason}")
    place = pathlib.Path(tempfile.mkdtemp(prefix="dev-data-", dir=harness.directory()))
    with contextlib.closing(netns.Namespace()) as machine, machine.inside():
        pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 40007")
        assert Dev(stage, "--zones", "5", "--dir", place, wait=False, environment={"PATH": "/nonexistent"}).end() == 1
    ports = re.findall(r'address = "127.0.0.1:(\d+)', "".join(map(pathlib.Path.read_text, place.glob("*/*.toml"))))
    assert len(set(ports)) == 25, ports


@only_azimuth
def three_zones_killed_leave_nothing(stage):
    dev = Dev(stage, "--zones", "3")
    dev.end(signal.SIGKILL)
    dev.assert_nothing_left()


@only_azimuth
def three_zones_with_a_directory_go_on_where_they_were(stage):
    place = tempfile.mkdtemp(prefix="dev-data-", dir=harness.directory())
    for expected in (None, b"b"):
        dev = Dev(stage, "--zones", "3", "--dir", place)
        with Client(("127.0.0.1", dev.port + 1)) as client:
            assert client.cmd("GET", "a") == expected
            assert client.cmd("SET", "a", "b") == "OK"
        assert dev.end(signal.SIGTERM) == 0, dev.log()
        dev.assert_nothing_left()
    # Two would wait for the third, and what is written to one alone would be lost later.
    for arguments in (["--zones", "2"], []):
        fewer = Dev(stage, *arguments, "--dir", place, wait=False)
        assert fewer.end(seconds=10) == 2, fewer.log()
        assert f"--zones 3 --dir {place}" in fewer.log(), fewer.log()


@only_azimuth
def a_changed_durability_changes_the_kept_cluster_and_an_unchanged_one_undoes_no_command(stage):
    def levels():
        return {level for zone in range(3) for level in status_of(dev, zone)["durability"].values()}

    arguments = "--zones", "3", "--dir", tempfile.mkdtemp(prefix="dev-data-", dir=harness.directory())
    dev = Dev(stage, *arguments)
    assert levels() == {"async"}
    assert dev.end(signal.SIGTERM) == 0, dev.log()

    dev = Dev(stage, *arguments, "--durability", "quorum")
    wait_until(lambda: levels() == {"quorum"}, what="the changed option")
    subprocess.run([stage.binary, "config", "set", "durability", "async", "--addr", dev.admin], timeout=60,
                   stdout=subprocess.PIPE, check=True)
    wait_until(lambda: levels() == {"async"}, what="the command")
    assert dev.end(signal.SIGTERM) == 0, dev.log()

    dev = Dev(stage, *arguments, "--durability", "quorum")
    assert levels() == {"async"} and "azimuth config set durability quorum" in dev.log(), dev.log()
    assert dev.end(signal.SIGTERM) == 0, dev.log()


if __name__ == "__main__":
    harness.run(__doc__)
