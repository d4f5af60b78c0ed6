"""A cluster of real processes on loopback, for tests: members with a redis-server each, witnesses, sidecars."""
import os
import re
import secrets
import signal
import subprocess
import tempfile
import time

import harness
import networks
import sanitizer
from harness import RedisServer, free_port, in_time, promptly, server_has, spawn, terminate, wait_until
from holding import GIVEN_UP, refused
from node import get_page
from resp import Client, Closed


# Why a switchover may be refused at one moment and not at the next.
PASSING = ("bytes behind", "does not answer", "not in sync yet", "not ready yet", "did not catch up", "under way",
           "election is running", "is the primary again", "has become the primary instead", "the requests of client")


def is_passing(refusal):
    """Whether a switchover should be tried again. A member that was starved of CPU stays impaired for too long."""
    promptly("is impaired" not in refusal, refusal)
    return any(each in refusal for each in PASSING)


class ClusterNode:
    """One azimuth of a Cluster; keeps its ports, files and Redis over restarts."""

    def __init__(self, cluster, name, member=True, voter=None, bootstrap=None, key=None, redis=None,
                 data_dir=None, node_id=None, seeds=None, advertise_port=None):
        self.cluster = cluster
        self.name = name
        self.id = node_id or name
        self.region = f"r-{name}" if cluster.regions else "r1"
        self.member = member
        self.voter = voter
        self.bootstrap = bootstrap
        self.key = key or cluster.key_file
        self.seeds = seeds
        self.advertise_port = advertise_port
        self.peer_text = ""  # more settings of [peer]
        self.admin_text = ""  # ... of [admin]
        self.redis_text = ""  # ... of [redis]
        self.more_text = ""  # further tables
        self.zone, self.workers = f"z-{name}", cluster.workers
        self.dir = tempfile.mkdtemp(prefix=f"{name}-", dir=harness.directory())
        self.data_dir = data_dir or os.path.join(self.dir, "data")
        self.file = os.path.join(self.dir, "azimuth.toml")
        self.log_name = os.path.join(self.dir, "log")
        self.listen_port, self.peer_port, self.admin_port = free_port(), free_port(), free_port()
        self.redis = redis
        if member and redis is None:
            debug = ("--enable-debug-command", "local") if server_has((7, 0)) else ()  # allowed before
            self.redis = RedisServer("--min-replicas-to-write", "999999", *debug, *cluster.redis_options,
                                     unix=cluster.unix)
        self.binary = cluster.stage.binary
        self.process = None

    def write(self):
        seeds = self.seeds if self.seeds is not None else self.cluster.seeds()
        network = self.cluster.network
        lines = [f'[node]\nid = "{self.id}"\nzone = "{self.zone}"\nregion = "{self.region}"\n'
                 f'workers = {self.workers}\ndata_dir = "{self.data_dir}"']
        if self.redis:
            lines.append(f'[redis]\naddress = "{self.redis.endpoint}"\n{self.redis_text}')
        lines += [f'[[listen]]\naddress = "127.0.0.1:{self.listen_port}"\n{self.cluster.listen}',
                  f'[peer]\naddress = "{network.bound}:{self.peer_port}"\n'
                  f'advertise = "{network.host}:{self.advertise_port or self.peer_port}"\n{self.peer_text}',
                  f'[admin]\naddress = "127.0.0.1:{self.admin_port}"\n{self.admin_text}',
                  f'[cluster]\nname = "{self.cluster.name}"\nkey_file = "{self.key}"\n'
                  f'bootstrap_expect = {self.bootstrap or self.cluster.bootstrap}\n'
                  f'seeds = [{", ".join(chr(34) + seed + chr(34) for seed in seeds)}]']
        if self.voter is not None:
            lines.append(f'voter = {"true" if self.voter else "false"}')
        # A sanitized node is so slow that a test's traffic or polling alone makes it answer probes late. The cluster
        # would then rightly move the primary in the middle of the test. The release binary keeps the default.
        if sanitizer.is_sanitized(self.binary) and not self.cluster.tests_impairment:
            lines.append("avoid_impaired = false")
        lines += [self.cluster.text, self.more_text]
        with open(self.file, "w") as file:
            file.write("\n".join(lines) + "\n")

    def start(self, wait=True):
        self.write()
        tls = harness.tls_options(self.redis, self.listen_port)
        for _ in range(200):  # the kernel may still hold the ports of one that was killed
            with open(self.log_name, "ab") as log:
                self.process = spawn([*self.cluster.network.prefix, self.binary, "run", "--config", self.file, *tls],
                                     log, stdout=subprocess.PIPE)
            if not wait:
                return self
            line = self.process.stdout.readline()
            if line.startswith(b"azimuth ready "):
                return self
            self.process.wait(20)
            if "already" not in self.log()[-500:] and "in use" not in self.log()[-500:]:
                break
            time.sleep(0.05)
        raise AssertionError(f"{self.name} does not start:\n" + self.log()[-3000:])

    def runs(self):
        return self.process is not None and self.process.poll() is None

    def kill(self, redis=False):
        """SIGKILL: of azimuth, and of its Redis too if `redis`."""
        if redis and self.redis:
            self.redis.kill()
        if self.runs():
            self.process.send_signal(signal.SIGCONT)
            self.process.kill()
        if self.process:
            self.process.wait(20)

    def end(self):
        code = terminate(self.process, self.cluster.stage.slow)
        assert code == 0, (self.name, code, self.log()[-3000:])

    def log(self):
        try:
            with open(self.log_name, errors="replace") as log:
                return log.read()
        except FileNotFoundError:
            return ""

    def events(self, name):
        return [line for line in self.log().splitlines() if f" event={name} " in line + " "]

    def get(self, path, method="GET", headers=None):
        return get_page(self.admin_port, path, method, headers)

    def status(self):
        """The document of /status; None where nobody answers."""
        import json
        try:
            code, body = self.get("/status")
            return json.loads(body) if code == 200 else None
        except OSError:
            return None

    def sources(self):
        """From whom each member's Redis takes the stream, as this node has it."""
        return (self.status() or {}).get("cluster", {}).get("sources", {})

    def client(self, **options):
        return Client(("127.0.0.1", self.listen_port), **options)

    def redis_role(self):
        """What its redis-server itself says: master or slave."""
        try:
            with self.redis.connect(timeout=5) as client:
                return client.cmd("ROLE")[0].decode()
        except (OSError, Closed):
            return "down"

    def redis_info(self, field):
        with self.redis.connect(timeout=5) as client:
            text = client.cmd("INFO", "everything").decode()
        found = re.search(rf"^{field}:(.*)\r$", text, re.M)
        return found.group(1) if found else None


class Cluster:
    tests_impairment = False  # whether even sanitized nodes must avoid an impaired member

    def __init__(self, stage, members=3, witnesses=0, sidecars=0, workers=1, text="", redis=(), start=True,
                 name="orders", listen="", unix=False, errors=False, regions=False, network=networks.IPV4):
        """`errors`: `on_loss = "error"`, for tests of the errors that replace a disconnect. `regions`: each node
        is in a region of its own, where it reads a replica that lags unless its own clients have seen more."""
        self.regions = regions
        self.network = network
        self.stage = stage
        self.name = name
        self.workers = workers
        self.text = text
        self.listen = ('on_loss = "error"\n' if errors else "") + listen
        self.redis_options = redis
        self.unix = unix  # between each azimuth and its Redis
        self.bootstrap = members
        self.key_file = self.new_key()
        self.nodes = []
        names = [f"{letter}1" for letter in "abcdefghijklmnopqrstuv"]
        for _ in range(members):
            self.nodes.append(ClusterNode(self, names[len(self.nodes)]))
        for index in range(witnesses):
            self.nodes.append(ClusterNode(self, f"w{index + 1}", member=False, voter=True))
        for index in range(sidecars):
            self.nodes.append(ClusterNode(self, f"s{index + 1}", member=False))
        if start:
            for node in self.nodes:
                node.start()

    def new_key(self):
        handle, path = tempfile.mkstemp(prefix="key-", dir=harness.directory())
        os.write(handle, (secrets.token_hex(32) + "\n").encode())
        os.close(handle)
        return path

    def seeds(self):
        return [f"{self.network.host}:{node.peer_port}" for node in self.nodes if node.member]

    def members(self):
        return [node for node in self.nodes if node.member]

    def by_id(self, node_id):
        return next(node for node in self.nodes if node.id == node_id)

    def add(self, name, **options):
        node = ClusterNode(self, name, **options)
        self.nodes.append(node)
        return node

    def agreed(self, among=None):
        """(epoch, primary) that all of them say, or None; the primary's own Redis must be a master."""
        said = set()
        for node in among or [each for each in self.nodes if each.runs()]:
            status = node.status()
            if status is None or status["primary"] is None:
                return None
            said.add((status["epoch"], status["primary"]))
        if len(said) != 1:
            return None
        return said.pop()

    def wait_primary(self, but=None, among=None, seconds=30.0):
        """The node that all name as the primary (and is not `but`)."""
        def found():
            pair = self.agreed(among)
            return pair if pair and (but is None or pair[1] != but.id) else None
        try:
            return self.by_id(wait_until(found, seconds, "one primary")[1])
        except AssertionError:
            for node in self.nodes:
                print(f"--- {node.name}: {node.status()}\n" + node.log()[-2500:], flush=True)
            raise

    def wait_whole(self, seconds=40.0):
        """Until every member is alive and in sync; the primary."""
        def whole():
            pair = self.agreed()
            if pair is None:
                return False
            members = self.by_id(pair[1]).status()["members"]
            return len(members) == len(self.members()) and all(each["ready"] for each in members)
        try:
            wait_until(whole, seconds, "a whole group")
        except AssertionError:
            for node in self.nodes:
                print(f"--- {node.name}: {node.status()}\n" + node.log()[-2500:], flush=True)
            raise
        return self.wait_primary()

    def switch_over(self, node, *to, seconds=30.0):
        """AZIMUTH SWITCHOVER at `node`, again as long as it is refused for what passes."""
        def done():
            with node.client() as client:
                reply = client.cmd("AZIMUTH", "SWITCHOVER", *to)
            assert reply == "OK" or is_passing(reply), reply
            return reply == "OK"
        wait_until(done, seconds, "switched over")

    def lead_by(self, node_id):
        """That node, once it is the primary of the whole group."""
        if self.wait_whole().id != node_id:
            self.switch_over(self.nodes[0], node_id)
        wait_until(lambda: self.wait_whole().id == node_id, 30, f"{node_id} leads")
        return self.by_id(node_id)

    def write(self, node, key, value, seconds=20.0):
        """Writes through `node`, again as long as it has no primary that takes writes."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                with node.client(timeout=10) as client:
                    reply = client.cmd("SET", key, value)
                if reply == "OK":
                    return
                assert refused(reply, *GIVEN_UP, "TRYAGAIN", "NOREPLICAS", "READONLY", "LOADING"), (node.name, reply)
            except (OSError, Closed) as error:
                reply = error
            in_time(time.monotonic() < deadline, f"SET at {node.name}: {reply}\n" + node.log()[-2000:])
            time.sleep(0.02)

    def check_lease(self):
        """Late, if a primary has lost its lease, as it does when the machine stalls for a second."""
        lost = [line for node in self.nodes for line in node.events("lease_lost")]
        in_time(not lost, f"a lease was not renewed in time: {lost}")

    def wait_same_data(self, seconds=30.0):
        """Until DEBUG DIGEST agrees on all members."""
        def digests():
            found = set()
            for node in self.members():
                with node.redis.connect(timeout=seconds) as client:  # of a gigabyte it takes long
                    digest = client.cmd("DEBUG", "DIGEST")
                    assert len(digest) == 40, digest  # an error would be the same everywhere
                    found.add(digest)
            return len(found) == 1
        wait_until(digests, seconds, "the same data everywhere")

    def full_syncs(self):
        """How many full copies each member's Redis has given."""
        return {node.id: int(node.redis_info("sync_full")) for node in self.members()}

    def assert_no_full_sync(self, before):
        """Late, if a member has stood still for a whole epoch: Redis remembers only one earlier history."""
        now = self.full_syncs()
        if now != before:
            self.check_lease()
            epochs = sum(len(node.events("leads")) for node in self.members())
            for node in self.members():
                promptly(len(node.events("leads") + node.events("sync_started")) >= epochs, f"{node.id} missed an epoch")
        assert now == before, (now, before, [node.events("sync_started") for node in self.members()])

    def stop(self):
        for node in self.nodes:
            if node.runs():
                node.kill()
            if node.redis:
                node.redis.kill()
        for node in self.nodes:
            sanitizer.check(node.log())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
