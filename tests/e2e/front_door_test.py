#!/usr/bin/python3
"""Tests how clients find an azimuth node: by SENTINEL commands, by azimuth's DNS listener, and through HAProxy.

The DNS tests query with dig, both directly and through dnsmasq.
"""
# checks: dev
# checks: tsan --only dns_and_sentinel_follow
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import socket
import struct
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from followed import Sentinel
from harness import Stage, free_port, spawn, wait_until
from node import Node
from resp import Client, Closed, RespError

NAME = "redis.test"
QUERY = struct.pack(">6H", 7, 0, 1, 0, 0, 0) + b"\5redis\4test\0" + struct.pack(">2H", 1, 1)


def sentinel_listener(port: int) -> str:
    return f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "sentinel"\n'


def dns_table(port: int) -> str:
    return f'[dns]\naddress = "127.0.0.1:{port}"\nname = "{NAME}"\nttl_s = 1\n'


def master_by(client: Client, name: str = "mymaster") -> Any:
    reply = client.cmd("SENTINEL", "get-master-addr-by-name", name)
    return b":".join(reply).decode() if isinstance(reply, list) else reply


def client_at(source: str, port: int) -> Client:
    client = Client(("127.0.0.1", port), timeout=60)
    client.sock.close()
    client.sock = socket.create_connection(("127.0.0.1", port), 60, (source, 0))
    return client


def master_for(source: str, port: int) -> str:
    with client_at(source, port) as client:
        return str(master_by(client))


def dig(port: int, *words: str) -> str:
    return subprocess.run(["dig", "-r", "@127.0.0.1", "-p", str(port), "+time=10", "+tries=1", *words],
                          capture_output=True, text=True, timeout=60).stdout


def records(port: int, *words: str) -> list[str]:
    return dig(port, "+short", *words).splitlines()


@contextlib.contextmanager
def daemon(program: str, option: str, configuration: str, *more: str) -> Iterator[None]:
    with tempfile.NamedTemporaryFile("w", dir=harness.directory(), delete=False) as file:
        file.write(configuration)
    path = shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin")
    process = spawn([path, option, file.name, *more], subprocess.DEVNULL)
    try:
        yield
    finally:
        process.kill()


@harness.only_azimuth
def sentinel_names_the_address_that_the_client_reaches(stage: Stage) -> None:
    node = Node(stage, stage.redis(), listen=("127.0.0.1:0", "127.0.0.2:0", "127.0.0.1:0"),
                extra=["--set", "listen.2.advertise=outside.test:7"])
    node.wait_ready()
    assert [master_by(node.client(i)) for i in range(3)] == [*node.addresses[:2], "outside.test:7"]
    with node.client(resp=3) as client:
        assert master_by(client, "another") is None
        assert client.cmd("SENTINEL", "MASTER", "another") == "ERR No such master with that name"
        assert "wrong number" in client.cmd("SENTINEL") and "wrong number" in client.cmd("SENTINEL", "REPLICAS")
        assert "AZIMUTH SWITCHOVER" in client.cmd("SENTINEL", "FAILOVER", "mymaster")
        assert [len(client.cmd("SENTINEL", word, "mymaster")) for word in ("SLAVES", "REPLICAS")] == [0, 1]
        assert client.pipeline(["INCR", "n"], ["SENTINEL", "MYID"], ["INCR", "n"]) == [1, b"n1", 2]
        assert client.pipeline(["MULTI"], ["SENTINEL", "MYID"], ["EXEC"])[2].startswith("EXECABORT")
        node.write('[sentinel]\nname = "another"')
        node.reload()
        wait_until(lambda: master_by(client, "another") == node.addresses[0], what="the new name")
        assert master_by(client) is None
    node.stop()


@harness.only_azimuth
def i9_a_sentinel_login_opens_nothing_of_redis(stage: Stage) -> None:
    port = free_port()
    node = Node(stage, stage.redis("--requirepass", "sesame"), sentinel_listener(port) + '[sentinel]\npassword = "own"')
    node.wait_ready()
    with node.client() as client:
        assert master_by(client).startswith("NOAUTH")
        assert client.cmd("AUTH", "own").startswith("WRONGPASS")
    # Connect several times. A new client may reuse the memory slot of the previous one, and must not inherit its login.
    for _ in range(3):
        with Client(("127.0.0.1", port)) as client:
            for command in (["SENTINEL", "MASTERS"], ["INFO"], ["ROLE"], ["HELLO", 3], ["PSUBSCRIBE", "*"], ["X"]):
                assert client.cmd(*command).startswith("NOAUTH"), command
            for command in (["AUTH", "sesame"], ["AUTH", "other", "own"], ["HELLO", 3, "AUTH", "default", "ow"]):
                assert client.cmd(*command).startswith("WRONGPASS"), command
            assert client.cmd("AUTH", "own") == "OK"
            wait_until(lambda: master_by(client) == node.addresses[0], what="the master")
            for command in (["GET", "k"], ["AZIMUTH", "STATUS"], ["CLIENT", "LIST"], ["PUBLISH", "+sdown", "x"]):
                assert client.cmd(*command).startswith("ERR unknown"), command
    node.stop()


@harness.only_azimuth
@harness.needs(redis=(7, 0))
def a_sentinel_listener_accepts_what_libraries_say_to_a_real_sentinel(stage: Stage) -> None:
    same_reply = """CLIENT GETNAME; CLIENT SETNAME app; CLIENT GETNAME; CLIENT SETNAME; CLIENT; CLIENT TRACKINGINFO;
        CLIENT GETREDIR; CLIENT TRACKING ON OPTIN; CLIENT TRACKINGINFO; CLIENT GETREDIR; CLIENT CACHING YES;
        CLIENT CACHING NO; CLIENT TRACKING ON BCAST; CLIENT TRACKING OFF; CLIENT TRACKING ON BCAST PREFIX a NOLOOP;
        CLIENT TRACKINGINFO; CLIENT NO-EVICT ON; CLIENT NO-EVICT MAYBE; CLIENT MAINT_NOTIFICATIONS ON; ACL WHOAMI;
        PING hello; ROLE; COMMAND INFO get; SENTINEL GET-MASTER-ADDR-BY-NAME other; SENTINEL MASTER other"""
    same_type = """HELLO; CLIENT ID; CLIENT INFO; COMMAND; COMMAND COUNT; COMMAND LIST; COMMAND DOCS; COMMAND INFO ping;
        INFO; INFO server; SENTINEL MYID; SENTINEL MASTERS; SENTINEL MASTER mymaster; SENTINEL REPLICAS mymaster;
        SENTINEL SLAVES mymaster; SENTINEL SENTINELS mymaster; SENTINEL CKQUORUM mymaster;
        SENTINEL GET-MASTER-ADDR-BY-NAME mymaster; SELECT 0; ECHO a; READONLY; CONFIG GET timeout; CLUSTER SLOTS"""
    of_newer_sentinels = "CLIENT SETINFO LIB-NAME a; CLIENT SETINFO LIB-VER 1; CLIENT NO-TOUCH ON; CLIENT CAPA redirect"
    unpaired = """CLIENT REPLY SKIP; PING a; PING b; CLIENT REPLY OFF; PING c; CLIENT REPLY ON;
        SUBSCRIBE +switch-master; PSUBSCRIBE *; PING; UNSUBSCRIBE; PUNSUBSCRIBE; PING end"""
    redis, port, sentinel = stage.redis(), free_port(), stage._keep(Sentinel())
    sentinel.lines = [f"sentinel monitor mymaster {redis.host} {redis.port} 1"]
    sentinel.start()
    node = Node(stage, redis, sentinel_listener(port))
    node.wait_ready()

    def transcript(client: Client, protocol: int) -> Iterator[tuple[object, bytes]]:
        assert not isinstance(client.cmd("HELLO", protocol, "SETNAME", "first"), RespError)
        for commands, length in ((same_reply, None), (same_type, 1)):
            for command in map(str.split, commands.split(";")):
                yield command, client.raw(*command)[:length]
        for command in map(str.split, unpaired.split(";")):
            client.send(*command)
        while not (frame := client.read_raw()).endswith(b"end\r\n"):
            yield "unpaired", frame

    for protocol in (2, 3):
        with sentinel.connect() as real, Client(("127.0.0.1", port)) as ours:
            pairs = itertools.zip_longest(transcript(real, protocol), transcript(ours, protocol))
            differences = [pair for pair in pairs if pair[0] != pair[1]]
            assert not differences, differences
            assert ours.pipeline(*map(str.split, of_newer_sentinels.split(";"))) == ["OK"] * 4
    node.stop()


@harness.only_azimuth
def a_sentinel_listener_bounds_its_clients(stage: Stage) -> None:
    address = ("127.0.0.1", free_port())
    node = Node(stage, stage.redis(start=False), sentinel_listener(address[1]))
    with Client(address) as client:
        for byte in b"\r\n*1\r\n$4\r\nROLE\r\nping\r\n":
            client.send_raw(bytes([byte]))
        assert client.read_n(2) == [[b"sentinel", [b"mymaster"]], "PONG"]
        assert "too many" in client.cmd("SUBSCRIBE", *range(65))
        assert client.pipeline(["SUBSCRIBE", "a"], ["PING"], ["UNSUBSCRIBE"], ["UNSUBSCRIBE"], ["QUIT"]) == [
            [b"subscribe", b"a", 1], [b"pong", b""], [b"unsubscribe", b"a", 0], [b"unsubscribe", None, 0], "OK"]
        assert client.read_to_end() == b""
    for bad in (b"*x\r\n", b"*1\r\n$99999\r\n".ljust(16385, b"x")):
        with Client(address) as client:
            client.send_raw(bad)
            assert client.read_to_end().startswith(b"-ERR Protocol error")
    with Client(address, timeout=120) as deaf, contextlib.suppress(ConnectionError):
        deaf.send_raw((b"PING " + b"x" * 8000 + b"\r\n") * 8000)
        raise AssertionError("64 MB of replies are kept for a client that does not read")
    node.stop()


@harness.only_azimuth
def dns_answers_as_resolvers_expect(stage: Stage) -> None:
    port = free_port()
    node = Node(stage, stage.redis(), dns_table(port))
    node.wait_ready()
    for words, pattern in (
            ("ReDiS.tEsT", r"flags: qr aa rd;.*\nReDiS.tEsT.\s+1\s+IN\s+A\s+127.0.0.1"),
            (f"+tcp +noedns SRV _redis._tcp.{NAME}", rf"0 1 {node.addresses[0].split(':')[1]} n1.node.*A\s+127.0.0.1"),
            (f"NS {NAME}", r"NS\s+n1.ns.redis.test.*A\s+127.0.0.1"),
            (f"AAAA {NAME}", r"NOERROR.*ANSWER: 0.*SOA\s+n1.ns.redis.test. hostmaster.* 1\n"),
            (f"other.{NAME}", "NXDOMAIN.*SOA"),
            ("notredis.test", "REFUSED"),
            (f"+subnet=10.1.2.0/23 +dnssec {NAME}", "flags: do.*CLIENT-SUBNET: 10.1.2.0/23/23"),
            (f"+edns=1 +noednsnegotiation {NAME}", "BADVERS"),
            (f"+opcode=update {NAME}", "NOTIMP")):
        said = dig(port, *words.split())
        assert re.search(pattern, said, re.S) and "malformed" not in said, said

    idle = [Client(("127.0.0.1", port)) for _ in range(70)]
    assert idle[0].read_to_end() == b""  # azimuth closed the oldest idle connection to make room
    with Client(("127.0.0.1", port)) as client:
        for byte in (struct.pack(">H", len(QUERY)) + QUERY) * 2 + b"\xff\xff":
            client.send_raw(bytes([byte]))
        assert client.read_to_end().count(socket.inet_aton("127.0.0.1")) == 2
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for size in (0, 1, 11, 12, 13, 100, 5000):
            sender.sendto(stage.random.randbytes(size), ("127.0.0.1", port))
    assert records(port, NAME) == ["127.0.0.1"]
    node.stop()


@harness.only_azimuth
def dns_and_sentinel_follow_nodes_that_die_and_return(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, start=False) as cluster:
        a, b, c = cluster.members()
        ip = {node: f"127.{index + 1}.0.5" for index, node in enumerate(cluster.nodes)}
        dns, sentinel = ({node: free_port() for node in (a, b, c)} for _ in range(2))
        resolver = free_port()

        def start(node: ClusterNode) -> None:
            cluster.listen = f'advertise = "{ip[node]}:6380"\n'
            if node.member:
                cluster.listen += sentinel_listener(sentinel[node]) + dns_table(dns[node])
            node.start()

        def wait_listed(*nodes: ClusterNode) -> None:
            wanted = [ip[node] for node in nodes]
            for port in [dns[node] for node in nodes] + [resolver]:
                wait_until(lambda: sorted(records(port, NAME)) == wanted, 60, f"{wanted} at port {port}")

        for node in cluster.nodes:
            start(node)
        forwards = "".join(f"server=/{NAME}/127.0.0.1#{port}\n" for port in dns.values())
        with daemon("dnsmasq", "-C", f"port={resolver}\nlisten-address=127.0.0.1\nbind-interfaces\nno-resolv\n"
                    f"no-hosts\nall-servers\n{forwards}", "--no-daemon"):
            cluster.wait_whole()
            wait_listed(a, b, c)
            assert records(dns[a], "-b", "127.2.0.99", NAME)[0] == ip[b]
            assert records(dns[a], "+subnet=127.3.0.0/24", NAME)[0] == ip[c]
            assert records(resolver, f"z-a1.zone.{NAME}") == [ip[a]]

            for asked, near in itertools.product((a, b, c), repeat=2):
                wait_until(lambda: master_for(ip[near][:-1] + "99", sentinel[asked]) == f"{ip[near]}:6380",
                           what=f"{asked.id} names {near.id} in its subnet")
            far = [{master_for(f"127.9.0.{host}", port) for port in sentinel.values()} for host in range(1, 30)]
            harness.in_time(all(len(named) == 1 for named in far) and len(set.union(*far)) == 3, f"agreement: {far}")
            # node-redis sends these three queries in one pipeline.
            with client_at("127.1.0.99", sentinel[b]) as client:
                told = client.pipeline(*(["SENTINEL", word, "orders"] for word in ("SENTINELS", "MASTER", "REPLICAS")))
                assert told[1][3] == told[2][0][3] == ip[b].encode() and master_by(client) == f"{ip[a]}:6380", told

            subscriber = client_at("127.3.0.99", sentinel[c])
            subscriber.pipeline(["SUBSCRIBE", "+switch-master"], ["PSUBSCRIBE", "[-+]sdown"])
            a.kill()
            switch = f"orders {ip[a]} 6380 {ip[c]} 6380".encode()
            wait_until(lambda: subscriber.read() == [b"message", b"+switch-master", switch], 60, "+switch-master")
            wait_listed(b, c)
            assert sorted(records(dns[b], f"z-a1.zone.{NAME}")) == [ip[b], ip[c]]

            # Killing `b` leaves `c` without a majority. `c` must then answer with errors, so that clients ask another
            # node.
            b.kill()
            wait_until(lambda: subscriber.read()[2] == b"+sdown", 60, "+sdown")
            wait_until(lambda: "SERVFAIL" in dig(dns[c], NAME), 60, "SERVFAIL")
            wait_until(lambda: master_for("127.3.0.99", sentinel[c]).startswith("IDONTKNOW"), 60, "IDONTKNOW")
            assert Client(("127.0.0.1", sentinel[c])).cmd("HELLO", 3).startswith("LOADING")
            start(a)
            start(b)
            wait_listed(a, b, c)


@harness.only_azimuth
def haproxy_keeps_a_client_at_one_node_that_is_ready(stage: Stage) -> None:
    """HAProxy runs with the configuration from the manual.

    A node whose Redis is dead still accepts connections, so only the health check on /readyz can detect the fault.
    """
    redises = [stage.redis() for _ in range(3)]
    nodes = [Node(stage, redis) for redis in redises]
    port = free_port()
    manual = (pathlib.Path(__file__).parents[2] / "examples/manual/applications.md").read_text()
    text = re.findall(r"```haproxy\n(.*?)```", manual, re.S)[0].replace("bind :6379", f"bind 127.0.0.1:{port}")
    for number, node in enumerate(nodes, 1):
        text = text.replace(f"10.0.{number}.5:6380 port 9380", f"{node.addresses[0]} port {node.admin_port()}")

    def reached(client: Client) -> int | None:
        """Returns the index of the node behind `client`, or None if the connection has failed."""
        with contextlib.suppress(OSError, Closed):
            reply = client.cmd("CONFIG", "GET", "port")
            return None if isinstance(reply, RespError) else [each.port for each in redises].index(int(reply[1]))
        return None

    def leads_to() -> int | None:
        with contextlib.suppress(OSError), Client(("127.0.0.1", port), timeout=1) as client:
            return reached(client)
        return None

    with daemon("haproxy", "-f", text, "-db", "-n", "100"), contextlib.ExitStack() as stack:
        wait_until(lambda: leads_to() == 0, 60, "the near node")
        redises[0].kill()
        wait_until(lambda: leads_to() in (1, 2), 60, "a backup")
        pool = [stack.enter_context(Client(("127.0.0.1", port))) for _ in range(6)]
        assert set(map(reached, pool)) in ({1}, {2})
        redises[0].restart()
        wait_until(lambda: leads_to() == 0, 60, "the near node again")
        wait_until(lambda: set(map(reached, pool)) == {None}, 60, "the connections to the backup end")
    for node in nodes:
        node.stop()


if __name__ == "__main__":
    harness.run(__doc__)
