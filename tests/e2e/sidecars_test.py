"""Sidecars: where their reads go, what members hold for them, and where they learn in which zone they are."""
# load: 80 s, 25 % of a core
import os
import pathlib
import select
import signal
import subprocess
import threading
import time

import harness
from cluster import Cluster, ClusterNode
from harness import in_time, only_azimuth, promptly, wait_until
from reading import is_told_of_loss, lose_a_write, reads, replicas_of, route

IDLE_S = 25  # kSparingIdleMsMax, and time for a busy machine


def sidecar(cluster, name, zone, settings=""):
    node = cluster.add(name, member=False)
    node.zone, node.bootstrap = zone, len(cluster.members())
    node.peer_text = settings
    node.start()
    return node


def gets(node):
    with node.redis.connect(timeout=10) as client:
        lines = client.cmd("INFO", "commandstats").decode().splitlines()
    return sum(int(line.split("calls=")[1].split(",")[0]) for line in lines if line.startswith("cmdstat_get:"))


def connections(node):
    """Clients of a member's Redis, but for the one that asks."""
    with node.redis.connect(timeout=10) as client:
        return len(client.cmd("CLIENT", "LIST").decode().splitlines()) - 1


def blocked_clients(node):
    with node.redis.connect(timeout=10) as client:
        return client.cmd("CLIENT", "LIST").count(b" cmd=blpop ")


def links(node, peer):
    """TCP connections from `node`'s process to `peer`'s port."""
    inodes = set()
    for entry in os.listdir(f"/proc/{node.process.pid}/fd"):
        try:
            target = os.readlink(f"/proc/{node.process.pid}/fd/{entry}")
        except OSError:
            continue
        if target.startswith("socket:["):
            inodes.add(target[8:-1])
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table.readlines()[1:]]
    # The table may repeat or skip a row while others open and close connections.
    return len({row[9] for row in rows if row[9] in inodes and row[3] == "01" and
                int(row[2].rsplit(":", 1)[1], 16) == peer.peer_port})


def with_a_key(cluster):
    """The primary of the whole group, all of which has k."""
    primary = cluster.wait_whole()
    with primary.client() as client:
        client.cmd("SET", "k", "v")
    cluster.wait_same_data()
    return primary


def at_once(clients, *command):
    """What each is answered; all ask before anybody reads."""
    for each in clients:
        each.send(*command)
    return [each.read() for each in clients]


def read_until(client, node, reason, key="k"):
    """GETs until one is answered for that reason."""
    def once():
        before = reads(node).get(reason, 0)
        client.cmd("GET", key)
        return reads(node).get(reason, 0) > before
    wait_until(once, 20, f"a read for {reason}")


@only_azimuth
def reads_stay_in_the_zone(stage):
    with Cluster(stage) as cluster:
        primary = with_a_key(cluster)
        replicas = replicas_of(cluster, primary)
        for number, member in enumerate([primary, *replicas]):
            node = sidecar(cluster, f"s{number}", member.zone)
            with node.client(timeout=20) as client:
                assert client.cmd("GET", "k") == b"v"
                if member is not primary:
                    read_until(client, node, "read-region")

                def in_the_zone():
                    """A replica that is late, on a busy machine, is left for a second."""
                    before = {each.id: gets(each) for each in cluster.members()}
                    for _ in range(300):
                        assert client.cmd("GET", "k") == b"v"
                    after = {each.id: gets(each) - before[each.id] for each in cluster.members()}
                    return after[member.id] >= 200 and all(after[each.id] == 0 for each in replicas if each is not member)
                wait_until(in_the_zone, 20, f"reads at {member.id}, and at no other replica")
        # A zone without a member: somebody of the region answers.
        node = sidecar(cluster, "s9", "z-nowhere")
        with node.client(timeout=20) as client:
            read_until(client, node, "read-region")


def equal_members(stage):
    """A cluster whose members are all in one zone."""
    cluster = Cluster(stage, members=3, start=False)
    for node in cluster.nodes:
        node.zone = "z1"
        node.start()
    return cluster


def reads_by(one, two, read):
    """Reads that each of the two answers while `read` is done."""
    before = gets(one), gets(two)
    read()
    return gets(one) - before[0], gets(two) - before[1]


def home_of(cluster, client, node):
    """Where it reads when both replicas have said how far they are, which they are asked five times a second."""
    read_until(client, node, "read-region")
    until = time.monotonic() + 1
    while time.monotonic() < until:
        assert client.cmd("GET", "k") == b"v"
    return cluster.by_id(wait_until(lambda: (lambda told: told[1] == "read-region" and told[0])(route(client, "GET", "k")),
                                    20, "a home"))


@only_azimuth
def nodes_spread_over_equal_replicas(stage):
    with equal_members(stage) as cluster:
        primary = with_a_key(cluster)
        one, two = replicas_of(cluster, primary)
        homes = []
        for number in range(6):
            node = sidecar(cluster, f"s{number}", "z-elsewhere")
            with node.client(timeout=20) as client:
                def read():
                    for _ in range(100):
                        assert client.cmd("GET", "k") == b"v"

                def at_home():
                    """(One that is late, on a busy machine, is left for a second.)"""
                    home = home_of(cluster, client, node)
                    there, elsewhere = reads_by(home, two if home is one else one, read)
                    return there >= 80 and elsewhere <= 20 and home
                homes.append(wait_until(at_home, 20, "reads at home"))
        # While a home that was late is left, the other replica passes for it.
        promptly(homes.count(one) in (2, 3, 4), f"homes {[each.id for each in homes]}")


@only_azimuth
def the_replicas_of_the_primarys_zone_take_its_reads(stage):
    with equal_members(stage) as cluster:
        primary = with_a_key(cluster)
        node = sidecar(cluster, "s1", primary.zone)
        with node.client(timeout=20) as client:
            one, other = replicas_of(cluster, primary)

            def answered_there():
                """Either will do: a replica that is late, on a busy machine, is left for a second."""
                counts = reads_by(one, other, lambda: [client.cmd("GET", "k") for _ in range(100)])
                return sum(counts) >= 80  # (a gate that closes for a moment)
            wait_until(answered_there, 20, "reads at a replica of the zone")


@only_azimuth
def what_a_slow_home_does_not_get_done_the_other_replica_answers(stage):
    with equal_members(stage) as cluster:
        primary = with_a_key(cluster)
        replicas = replicas_of(cluster, primary)
        node = sidecar(cluster, "s1", "z-elsewhere")
        clients = [node.client(timeout=20) for _ in range(40)]
        home = home_of(cluster, clients[0], node)
        other = next(each for each in replicas if each is not home)

        def read(some):
            assert at_once(some, "GET", "k") == [b"v"] * len(some)

        def shared():
            """While it sleeps for a moment, too short to be taken for silent, others come."""
            with home.redis.connect(timeout=30) as direct:
                before = gets(other)
                direct.send("DEBUG", "SLEEP", "0.04")
                sleeper = threading.Thread(target=read, args=(clients[:20],))
                sleeper.start()
                sleeper.join(0.01)
                read(clients[20:])
                sleeper.join()
                direct.read()
            return gets(other) - before >= 15
        wait_until(shared, 30, "reads at the other one")
        # One that is silent gets no more, and comes back when it is not.
        with home.redis.connect(timeout=30) as direct:
            direct.send("DEBUG", "SLEEP", "2")
            before = gets(other)
            for _ in range(50):
                read(clients)
            promptly(gets(other) - before >= 500, "few reads at the other one while its home sleeps")
            direct.read()
        wait_until(lambda: reads_by(home, other, lambda: [read(clients[:1]) for _ in range(20)])[0] >= 10, 20, "reads at home")
        for each in clients:
            each.close()


@only_azimuth
def i4_a_session_of_many_connections_reads_its_writes_at_both_replicas(stage):
    with equal_members(stage) as cluster:
        primary = cluster.wait_whole()
        node = sidecar(cluster, "s1", "z-elsewhere")
        clients = [node.client(timeout=20) for _ in range(16)]
        clients[0].cmd("SET", "n", "0")
        read_until(clients[0], node, "read-region", "n")
        one, two = replicas_of(cluster, primary)
        over = threading.Event()

        def be_slow(replica):
            """Now and then, so that what comes meanwhile goes to the other one."""
            with replica.redis.connect(timeout=30) as direct:
                while not over.wait(0.005):
                    direct.cmd("DEBUG", "SLEEP", "0.004")
        slow = [threading.Thread(target=be_slow, args=(each,)) for each in (one, two)]
        for each in slow:
            each.start()

        def write_and_read():
            for i in range(1, 300):
                writer = clients[i % len(clients)]
                assert writer.cmd("SET", "n", str(i)) == "OK"
                assert [int(each) for each in at_once(clients, "GET", "n")] == [i] * len(clients)
        try:
            wait_until(lambda: min(reads_by(one, two, write_and_read)) >= 100, 60, "reads at both replicas")
        finally:
            over.set()
            for each in slow:
                each.join()
        # A session of one connection too, whichever replica it is at.
        for each in clients:
            assert each.cmd("AZIMUTH", "SESSION", "connection") == "OK"
        for i in range(300, 450):
            for number, each in enumerate(clients):
                each.send("SET", f"n{number}", str(i))
            for each in clients:
                assert each.read() == "OK"
            for number, each in enumerate(clients):
                each.send("GET", f"n{number}")
            for each in clients:
                assert int(each.read()) == i
        for each in clients:
            each.close()


@only_azimuth
def members_hold_what_sidecars_use(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]

        def at_least(node, count):
            return wait_until(lambda: (found := connections(node)) >= count and found, 20, "the group's own connections")
        # Each node has two to control its Redis, and a tap. Each replica has its stream. Each member has three at the
        # primary: for logins, reads and writes. A whole group may still be opening them.
        quiet = {primary.id: at_least(primary, 3 + 2 + 3 * 3), near.id: at_least(near, 3 + 1)}
        sidecars = [sidecar(cluster, f"s{number}", near.zone) for number in range(3)]
        clients = [node.client(timeout=20) for node in sidecars for _ in range(10)]
        for each in clients:
            assert each.cmd("SET", "k", "v") == "OK"
        for number, node in enumerate(sidecars):
            read_until(clients[number * 10], node, "read-region")
        for _ in range(20):
            assert at_once(clients, "GET", "k") == [b"v"] * len(clients)
        for node in sidecars:
            assert wait_until(lambda: links(node, primary), 5, "a link to the primary") == 1
            assert wait_until(lambda: links(node, near), 5, "a link to the replica") == 1
        # Ten clients of one user: one connection each for logins, reads and writes, and one for reads at the replica.
        # A node that asks for the login rule has one more for a moment. The deadline is before unused ones are closed.
        wait_until(lambda: connections(primary) <= quiet[primary.id] + 3 * len(sidecars) and
                   connections(near) <= quiet[near.id] + len(sidecars), 5, "no more connections than that")
        # Clients that stay and are silent cost the members nothing ...
        wait_until(lambda: connections(primary) <= quiet[primary.id] and connections(near) <= quiet[near.id],
                   IDLE_S, "connections that nobody uses are closed")
        # ... and notice nothing.
        for each in clients:
            assert each.cmd("GET", "k") == b"v"
            assert each.cmd("INCR", "n")
        with clients[0] as client:
            client.send("MULTI")
            client.send("SET", "k", "w")
            client.send("EXEC")
            assert [client.read() for _ in range(3)] == ["OK", "QUEUED", ["OK"]]
            client.send("BLPOP", "q", "10")
            clients[1].cmd("RPUSH", "q", "x")
            assert client.read() == [b"q", b"x"]


@only_azimuth
def who_comes_to_a_sidecar_that_sleeps_meets_the_rule_of_this_moment(stage):
    with Cluster(stage, start=False) as cluster:
        for node in cluster.nodes:
            with node.redis.connect() as direct:
                assert direct.cmd("ACL", "SETUSER", "azimuth", "on", ">pw", "+@all", "~*", "&*") == "OK"
            node.redis_text = 'username = "azimuth"\npassword = "pw"\n'
            node.start()
        primary = cluster.wait_whole()
        direct = primary.redis.connect()
        assert direct.cmd("AUTH", "azimuth", "pw") == "OK"

        def asleep():
            return 'azimuth_peer_links{kind="streams"} 0\n' in node.get("/metrics")[1]
        node = sidecar(cluster, "s1", "z-elsewhere")
        with node.client(timeout=20) as client:
            assert client.cmd("SET", "k", "v") == "OK"
        wait_until(asleep, 2 * IDLE_S, "a sidecar that sleeps")
        assert direct.cmd("ACL", "SETUSER", "default", "resetpass", ">secret") == "OK"
        # A pool comes at once: none of them gets in by what was known of the others.
        pool = [node.client(timeout=20) for _ in range(8)]
        for client in pool:
            client.send("GET", "k")
        for client in pool:
            assert str(client.read()).startswith("NOAUTH")
            assert client.cmd("AUTH", "secret") == "OK"
            assert client.cmd("GET", "k") == b"v"
            client.close()
        wait_until(asleep, 2 * IDLE_S, "a sidecar that sleeps")
        assert direct.cmd("ACL", "SETUSER", "default", "nopass") == "OK"
        with node.client(timeout=20) as client, node.client(timeout=20) as steady:
            assert client.cmd("GET", "k") == b"v"
            assert steady.cmd("AZIMUTH", "CONSISTENCY", "strong") == "OK"  # so that it has one connection, to the primary
            assert steady.cmd("GET", "k") == b"v"
            assert direct.cmd("ACL", "SETUSER", "limited", "on", ">pw", "+@all", "~*", "&*") == "OK"
            assert client.cmd("AUTH", "limited", "pw") == "OK"
            assert direct.cmd("ACL", "SETUSER", "default", "resetpass", ">secret") == "OK"
            # RESET makes it the default user's, whose connection still stands.
            ends = time.monotonic() + IDLE_S + 2
            while time.monotonic() < ends:
                assert steady.cmd("GET", "k") == b"v"
                time.sleep(0.2)  # so that it is in use; what was known grows old meanwhile
            assert client.cmd("RESET") in ("RESET", b"RESET")
            assert str(client.cmd("GET", "k")).startswith("NOAUTH")
        direct.close()


@only_azimuth
def a_member_serves_no_more_connections_than_it_may(stage):
    with Cluster(stage, text="[limits]\npeer_connections_max = 16\n") as cluster:
        primary = cluster.wait_whole()
        node = sidecar(cluster, "s1", "z-elsewhere")
        blocked = [node.client(timeout=30) for _ in range(40)]
        with node.client(timeout=30) as client:
            assert client.cmd("SET", "k", "v") == "OK"
            read_until(client, node, "read-region")
            for each in blocked:
                each.send("BLPOP", "q", "0")
            wait_until(lambda: primary.events("peer_connections_full"), 20, "connections up to the bound")
            # The last quarter of the 16 is not for clients that block, and the sidecar's SET took one of the rest.
            assert wait_until(lambda: blocked_clients(primary), 20, "a blocked client") <= 11
            other = sidecar(cluster, "s2", "z-elsewhere")
            with other.client(timeout=20) as unhindered:
                assert unhindered.cmd("SET", "k2", "v") == "OK"
            # Those that stand serve on, and replication is not counted.
            assert client.cmd("SET", "k", "w") == "OK"
            assert client.cmd("GET", "k") == b"w"
            cluster.wait_same_data()
            # The others wait, as for a primary, and are told that nothing has run.
            told = select.select([each.sock for each in blocked], [], [], 20)[0]
            in_time(told, "no refusal")
            for each in blocked:
                if each.sock in told:
                    assert str(each.read()).startswith("CLUSTERDOWN")
        for each in blocked:
            each.close()


@only_azimuth
def who_blocks_on_all_that_it_gets_does_not_starve_its_own_plain_commands(stage):
    # The refusal comes when the hold time is over.
    with Cluster(stage, text="hold_timeout_ms = 1500\n[limits]\npeer_connections_max = 32\n") as cluster:
        primary = cluster.wait_whole()
        node = sidecar(cluster, "s1", "z-elsewhere")
        wait_until(lambda: node.get("/readyz")[0] == 200, 20, "a sidecar that is ready")
        blocked = [node.client(timeout=40) for _ in range(60)]
        for each in blocked:
            each.send("BLPOP", "q", "0")
        # Those that find no place are told why, and nothing of theirs has run.
        waiting = {each.sock: each for each in blocked}
        told = wait_until(lambda: select.select(list(waiting), [], [], 0)[0], 20, "a refusal")
        for sock in told:
            reply = str(waiting.pop(sock).read())
            assert reply.startswith("CLUSTERDOWN") and "limits.peer_connections_max" in reply, reply
        assert primary.events("peer_connections_full")
        # None of these connections stood before.
        for _ in range(3):
            with node.client(timeout=20) as client:
                assert client.cmd("SET", "k", "v") == "OK"
                assert client.cmd("GET", "k") == b"v"
                assert client.cmd("EVAL", "return 1", "0") == 1
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
                assert client.cmd("SET", "k", "w") == "OK"
        for each in blocked:
            each.close()


@only_azimuth
def a_sidecar_says_why_there_is_no_primary(stage):
    # The reason is in the error that comes when the hold time is over.
    with Cluster(stage, sidecars=1, text="hold_timeout_ms = 500\n", errors=True) as cluster:
        cluster.wait_whole()
        left, *others = cluster.members()
        sidecar = cluster.by_id("s1")
        client = sidecar.client()

        def let_in():
            """The hold is short, and may run out before its first link stands."""
            reply = client.cmd("PING")
            assert reply == "PONG" or str(reply).startswith("CLUSTERDOWN azimuth: "), reply
            return reply == "PONG"
        wait_until(let_in, 20, "a client that is let in")
        for node in others:
            node.kill(redis=True)
        reason = f"{left.id} says: no majority of the voters a1, b1 and c1: no word from b1 and c1"
        wait_until(lambda: reason in sidecar.status().get("why", ""), 30, "it has asked")
        with client:
            assert reason in str(client.cmd("GET", "k"))
        # Nobody can log in now, and a client that has not is told no names.
        for command in (["GET", "k"], ["AUTH", "x"], ["HELLO", "3"]):
            with sidecar.client() as stranger:
                assert stranger.cmd(*command) == "CLUSTERDOWN azimuth: there is no primary; the command did not run"


@only_azimuth
def eventual_reads_go_on_at_a_replica_whose_election_broke_off(stage: harness.Stage) -> None:
    """Of two members, the primary's node dies after the other has promised, or has even been elected."""
    for elected in (False, True):
        with Cluster(stage, members=2, sidecars=1, errors=True) as cluster:
            primary, node = cluster.wait_whole(), cluster.by_id("s1")
            survivor = next(each for each in cluster.members() if each is not primary)
            cluster.write(primary, "k", "v")
            cluster.wait_same_data()
            with node.client() as client:
                assert client.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
                read_until(client, node, "read-region")
                break_off_election(primary, survivor, elected)
                wait_until(lambda: all(each.status()["primary"] is None for each in (survivor, node)), what="no primary")
                wait_until(lambda: client.cmd("GET", "k") == b"v", 30, "a read at the survivor")


def break_off_election(primary: ClusterNode, survivor: ClusterNode, elected: bool) -> None:
    """The two nodes never run at once, so the survivor gets no lease and is not promoted."""
    state = pathlib.Path(survivor.data_dir, "group.state")
    ballots, before = len(primary.events("ballot")), state.read_text()
    harness.freeze(survivor.process)
    primary.redis.kill()
    wait_until(lambda: len(primary.events("ballot")) > ballots and primary.status(), what="a ballot")

    def has_promised() -> bool:
        """A ballot is logged before it is saved, and asks for promises only afterwards. So it may need more turns."""
        harness.freeze(survivor.process)
        primary.process.send_signal(signal.SIGCONT)
        primary.status()
        harness.freeze(primary.process)
        survivor.process.send_signal(signal.SIGCONT)
        try:
            return bool(wait_until(lambda: state.read_text() != before, 2))
        except harness.Late:
            return False
    wait_until(has_promised, what="a promise")
    if elected:
        wait_until(lambda: survivor.redis_info("master_link_status") == "down" and survivor.status(), what="a fence")
        harness.freeze(survivor.process)
        primary.process.send_signal(signal.SIGCONT)
        wait_until(lambda: primary.events("ballot_failed"), what="the ballot's end")
    primary.kill()
    survivor.process.send_signal(signal.SIGCONT)


def check(stage, text, environment=None):
    path = os.path.join(harness.directory(), "place.toml")
    with open(path, "w") as file:
        file.write(text)
    found = subprocess.run([stage.binary, "check", "--config", path], capture_output=True, text=True, timeout=20,
                           env={**os.environ, **(environment or {})})
    return found.returncode, found.stderr.replace(path, "f")


@only_azimuth
def a_zone_comes_from_the_surroundings(stage):
    base = '[redis]\naddress = "127.0.0.1:1"\n[[listen]]\naddress = "127.0.0.1:0"\n[node]\n'
    place = os.path.join(harness.directory(), "zone")
    with open(place, "w") as file:
        file.write("projects/1234/zones/europe-west1-b\n")
    good = base + f'zone = "env:AZIMUTH_TEST_ZONE"\nregion = "file:{place}"\n'
    assert check(stage, good, {"AZIMUTH_TEST_ZONE": " use1-az1 "}) == (0, ""), check(stage, good)
    assert check(stage, good) == (
        2, 'f:6:8: zone = "env:AZIMUTH_TEST_ZONE": there is no such variable in the environment\n')
    code, said = check(stage, good, {"AZIMUTH_TEST_ZONE": "no name"})
    assert code == 2 and said.startswith('f:6:8: zone = "env:AZIMUTH_TEST_ZONE": it holds "no name", which is not a valid name'), said
    code, said = check(stage, good, {"AZIMUTH_TEST_ZONE": ""})
    assert code == 2 and said == 'f:6:8: zone = "env:AZIMUTH_TEST_ZONE": it is empty\n', said
    code, said = check(stage, base + 'zone = "file:/no/such/file"\n')
    assert code == 2 and said.startswith('f:6:8: zone = "file:/no/such/file": cannot read /no/such/file: No such file'), said
    code, said = check(stage, base + 'zone = "file:/dev/zero"\n')
    assert (code, said) == (2, 'f:6:8: zone = "file:/dev/zero": it is not a regular file\n'), said
    # The "!" keeps the random bytes from ending in a slash and a valid name.
    for content in (b"", b" \n", b"x" * 200, b"\x00\x01\xff", b"a b", os.urandom(1 << 16) + b"!"):
        with open(place, "wb") as file:
            file.write(content)
        code, said = check(stage, base + f'zone = "file:{place}"\n')
        assert code == 2 and said.startswith(f'f:6:8: zone = "file:{place}": it '), said
        assert len(said) < 600 and said.isascii() and said[:-1].isprintable(), said
    with open(place, "w") as file:
        file.write("projects/1234/zones/europe-west1-b\n")
    for wrong in ("env:", "env:1A", "env:A-B", "file:", "file:zone", "environment:AZ"):
        code, said = check(stage, base + f'zone = "{wrong}"\n')
        assert code == 2 and said.startswith(f'f:6:8: zone = "{wrong}" '), said

    with Cluster(stage, members=1, start=False) as cluster:
        cluster.nodes[0].zone = f"file:{place}"
        cluster.nodes[0].start()
        primary = cluster.wait_whole()
        assert primary.status()["zone"] == "europe-west1-b", primary.status()


@only_azimuth
def i4_a_sidecar_beside_the_primary_remembers_what_it_has_read(stage):
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        node = sidecar(cluster, "s1", primary.zone)
        wait_until(lambda: node.get("/readyz")[0] == 200, 20, "a sidecar that is ready")
        with replicas_of(cluster, primary)[0].client(timeout=20) as writer, node.client(timeout=20) as reader:
            lose_a_write(cluster, writer, primary, seen_by=[reader])
            assert is_told_of_loss(reader)
        wait_until(lambda: node.events("floor_lost"), what="the loss in the log")
        with node.client(timeout=20) as again:
            assert again.cmd("GET", "k") == b"kept"


if __name__ == "__main__":
    harness.run(__doc__)
