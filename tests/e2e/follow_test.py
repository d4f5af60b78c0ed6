"""Tests the mode "follow", in which Sentinel or a managed service does the failover instead of azimuth.

faults/sentinel_test.py tests the same mode under load.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms. A
session is a group of client connections that see each other's writes. A session token (AZIMUTH TOKEN) lets another
connection see all that the session has written and read.
"""
# load: 30 s, 25 % of a core
# checks: dev
# checks: tsan --only clients_keep_their_state sessions_and_tokens a_managed_service an_address_moves
# checks: release --server valkey-9 --only zone a_wait_that its_snapshot
import re
import subprocess
import time
import types

import harness
import pki
from budget import DEFAULT_SHARE
from followed import (NAME, QUICK_SYNC, Follower, MockSentinel, Sentinel, ServiceEndpoint, ask, group, info, replicate,
                      wait_in_sync)
from harness import only_azimuth, wait_until
from node import hang_up
from resp import encode

LOST = "TRYAGAIN azimuth: something"


def write(client, key, value):
    """Sets the key, and returns the session's token.

    Azimuth learns a write's replication offset just after the reply. Asking for the token waits for that offset.
    """
    assert client.cmd("SET", key, value) == "OK"
    return client.cmd("AZIMUTH", "TOKEN")


def promote(server, command="REPLICAOF"):
    assert ask(server, command, "NO", "ONE") == "OK"


def cut_off(stage, replica):
    """Stops replication to `replica`, which keeps its data and its replication ID."""
    nobody = stage.redis(start=False)
    assert ask(replica, "REPLICAOF", nobody.host, nobody.port) == "OK"


def reads_at(client, replica):
    def calls():
        return info(replica, "commandstats").get("cmdstat_strlen")
    before = calls()
    wait_until(lambda: client.cmd("STRLEN", "k") >= 0 and calls() != before, what="a read at the replica")


@only_azimuth
def sentinels_with_passwords_are_followed_through_a_failover(stage):
    users = "--user azimuth on >own -@all +info --user app on >theirs ~* +@all -@dangerous".split()
    a, b = group(stage, 2, "--requirepass", "admin", "--masterauth", "admin", *users)
    sentinels = [stage._keep(Sentinel("--requirepass", "watch")) for _ in range(2)]
    for each in sentinels:
        each.watch(a, sentinels, 60000).lines.append(f"sentinel auth-pass {NAME} admin")
        each.start()
    login = 'username = "azimuth"\npassword = "own"'
    Follower(stage, sentinels=sentinels, redis=login).wait_not_ready("NOAUTH")
    node = Follower(stage, sentinels=sentinels[:1], near=[b], follow='sentinel_password = "watch"', redis=login)
    node.wait_primary(a)
    assert node.client().cmd("INFO").startswith("NOAUTH")  # clients do not inherit azimuth's own login
    reads_at(node.session("admin"), b)
    app = node.session("app", "theirs")
    assert app.cmd("SET", "k", "v") == "OK" and app.cmd("GET", "k") == b"v"
    reads_at(app, b)
    assert not node.events("follow_hold_short")

    discovered = f'azimuth_sentinel_up{{sentinel="{sentinels[1].endpoint}"}} 1'
    wait_until(lambda: discovered in node.get("/metrics")[1], what="the Sentinel that is not listed")
    wait_in_sync(a, b)
    sentinels[1].fail_over()
    node.wait_primary(b)
    assert app.cmd("APPEND", "k", "w") == 2 and ask(b, "GET", "k") == b"vw"
    table = subprocess.run([stage.binary, "status", "--addr", f"127.0.0.1:{node.admin_port()}"],
                           capture_output=True, text=True, timeout=60).stdout
    assert f"{b.endpoint}, epoch 2" in table and sentinels[1].endpoint in table, table


@only_azimuth
def the_wait_for_a_primary_suits_the_sentinels_unless_it_is_set(stage):
    def waits():
        lines = [line for line in node.events("setting_changed") if "cluster.hold_timeout_ms" in line]
        return [int(line.split("after=")[1]) for line in lines]

    def reload_with(text):
        count = len(node.events("reloaded"))
        node.write(f'[follow]\nname = "{NAME}"\nsentinels = ["{sentinel.endpoint}"]\n{text}')
        hang_up(node.process, lambda: len(node.events("reloaded")) > count, "the reload")

    sentinel = stage._keep(Sentinel())
    sentinel.watch(stage.redis(), [sentinel], 30000).start()
    node = Follower(stage, sentinels=[sentinel])
    wait_until(lambda: waits() == [35000], what="a wait that outlasts the failover")
    assert ask(sentinel, "SENTINEL", "SET", NAME, "down-after-milliseconds", 40000) == "OK"
    wait_until(lambda: waits() == [35000, 45000], what="the Sentinel's new setting")
    reload_with("")
    reload_with("[cluster]\nhold_timeout_ms = 5000")
    wait_until(lambda: node.events("follow_hold_short"), what="a warning")
    assert waits() == [35000, 45000, 5000]
    reload_with("")
    assert waits() == [35000, 45000, 5000, 45000]


@only_azimuth
def each_server_and_sentinel_shows_a_certificate_for_its_own_host(stage):
    authority = pki.Authority(harness.directory())
    options = ("--tls-replication", "yes", "--protected-mode", "no")

    def at(host):
        return {"host": host, "identity": authority.issue(host, hosts=f"IP:{host},DNS:localhost")}
    a, b = (stage.redis(*QUICK_SYNC, *options, "--replica-announce-ip", host, **at(host))
            for host in ("127.0.0.2", "127.0.0.3"))
    replicate(a, b)
    sentinel = stage._keep(Sentinel(*options, **at("127.0.0.1")))
    sentinel.watch(a, [sentinel], 60000).start()
    tls = {"follow": "sentinel_tls = true", "redis": "\n".join(authority.issue().redis_settings())}
    node = Follower(stage, sentinels=[sentinel], near=[b], **tls)
    reads_at(node.session(), b)
    sentinel.fail_over()
    node.wait_primary(b)
    write(node.session(), "k", "v")
    impostor = stage.redis(host="127.0.0.4", identity=a.identity)
    Follower(stage, [impostor], redis=tls["redis"]).wait_not_ready("certificate")


@only_azimuth
def one_url_is_enough(stage):
    server = stage.redis()
    url = types.SimpleNamespace(endpoint=f"sentinel://{MockSentinel(stage, server).endpoint}/{NAME}")
    write(stage.azimuth(url).connect(), "k", "v")
    assert ask(server, "GET", "k") == b"v"


@only_azimuth
def writes_wait_for_an_announced_failover_but_not_for_ever(stage):
    a, b = group(stage, 2)
    sentinel = MockSentinel(stage, a, b)
    node = Follower(stage, sentinels=[sentinel])
    client = node.session()
    write(client, "k", "before")
    sentinel.flags = "master,failover_in_progress"
    wait_until(lambda: node.events("follow_holding"))

    def holding():
        return node.status()["follow"]["holding"]
    # The first few writes may pass before the worker thread learns that it must hold commands.
    passed = sum(client.cmd("SET", "k", "held") == "OK" and holding() for _ in range(10))
    assert passed < 10 and not holding()
    write(client, "k", "after")
    wait_in_sync(a, b)
    promote(b)
    # Azimuth must follow the promoted server, although the Sentinel still names `a` as the primary.
    node.wait_primary(b)


@only_azimuth
def clients_keep_their_state_and_leave_the_old_primary(stage):
    a, b = group(stage, 2)
    node = Follower(stage, [a, b])
    client, blocked, watcher = (node.session() for _ in range(3))
    subscriber = node.session(errors=True)
    sha = client.cmd("SCRIPT", "LOAD", "return 7")
    subscriber.cmd("SUBSCRIBE", "news")
    watcher.cmd("WATCH", "k")
    blocked.send("BLPOP", "jobs", 0)
    wait_until(lambda: info(a, "clients")["blocked_clients"] == "1")
    write(client, "k", "v")
    wait_in_sync(a, b)
    promote(b)
    node.wait_primary(b)
    assert blocked.read_to_end() == b""
    wait_until(lambda: info(a, "clients")["connected_clients"] == "2", what="only the poll and this question")
    assert client.cmd("EVALSHA", sha, 0) == 7
    wait_until(lambda: client.cmd("PUBLISH", "news", "moved") == 1)
    assert subscriber.read() == [b"message", b"news", b"moved"]
    assert watcher.pipeline(["MULTI"], ["SET", "k", "w"], ["EXEC"])[2] is None
    assert node.status()["counters"]["floors_lost"] == 0


@only_azimuth
def sessions_and_tokens_learn_what_a_failover_lost(stage):
    a, b = group(stage, 2)
    node = Follower(stage, [a, b])
    early, late, reader = (node.session(errors=True) for _ in range(3))
    plain, other_plain = node.client(), node.client()
    kept = write(early, "k", "kept")
    wait_in_sync(a, b)
    cut_off(stage, b)
    lost = [write(each, "k", "lost") for each in (late, plain, other_plain)][0]
    assert reader.pipeline(["GET", "k"], ["AZIMUTH", "TOKEN"])[0] == b"lost"
    a.kill()
    node.wait_not_ready("there is no primary")
    assert "azimuth_vacant 1" in node.get("/metrics")[1]
    early.send("APPEND", "held", "once")
    promote(b)
    assert early.read() == 4
    for each in (late, reader):
        assert str(each.cmd("GET", "k")).startswith(LOST)
        assert each.cmd("GET", "k") == b"kept"
    for each in (plain, other_plain):
        each.send("GET", "k")
        assert each.read_to_end() == b""

    # A new node numbers its epochs differently from the first node, but must still understand that node's tokens.
    newcomer = Follower(stage, [b]).session(errors=True)
    assert newcomer.pipeline(["AZIMUTH", "TOKEN", kept], ["GET", "k"]) == ["OK", b"kept"]
    assert newcomer.cmd("AZIMUTH", "TOKEN", lost) == "OK"
    assert str(newcomer.cmd("GET", "k")).startswith(LOST)
    stranger = Follower(stage, [stage.redis()]).session()
    assert "does not know" in stranger.cmd("AZIMUTH", "TOKEN", kept)


@only_azimuth
def i4_nothing_that_waits_or_blocks_runs_behind_a_lost_write(stage):
    a, b = group(stage, 2)
    # The long hold timeout keeps the requests waiting until the test promotes a replica.
    node = Follower(stage, [a, b], hold_ms=120_000)
    pinned, popper, streamer, later, subscriber, spared, waiter = (node.session(errors=True) for _ in range(7))
    assert ask(a, "RPUSH", "jobs", "job") == 1
    write(spared, "k", "kept")
    wait_in_sync(a, b)
    cut_off(stage, b)
    for each in (pinned, popper, streamer, later, subscriber):
        write(each, "k", "lost")
    a.kill()
    node.wait_not_ready("there is no primary")
    # The SELECT ties this transaction to one connection to Redis.
    transaction = [["MULTI"], ["SET", "k", "later"], ["SELECT", 1], ["EXEC"]]
    pinned.send_raw(b"".join(map(encode, transaction)))
    popper.send("BLPOP", "jobs", 1)
    streamer.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$40000000\r\nxxxx")
    spared.send_raw(b"".join(map(encode, [["MULTI"], ["INCR", "n"], ["EXEC"], ["WAIT", 0, 0]])))
    waiter.send("WAIT", 0, 0)
    wait_until(lambda: re.search(r"^azimuth_upstream_queued_requests \d\d", node.get("/metrics")[1], re.MULTILINE))
    promote(b)
    for told in (pinned.read_n(4)[3], popper.read(), streamer.read(), later.cmd("WAIT", 0, 0)):
        assert str(told).startswith(LOST), told
    assert spared.read_n(4) == ["OK", "QUEUED", [1], 0] and waiter.read() == 0
    # Azimuth sends an SPUBLISH before each of the two WAITs that ran. SPUBLISH is replicated, which makes the WAIT
    # cover writes that were made earlier on other connections.
    assert info(b, "commandstats")["cmdstat_spublish"].startswith("calls=2,")
    subscriber.send_raw(b"".join(map(encode, [*transaction[:2], ["SUBSCRIBE", "news"], ["EXEC"], ["QUIT"]])))
    subscriber.read_to_end()
    assert ask(b, "GET", "k") == b"kept" and ask(b, "LLEN", "jobs") == 1


@only_azimuth
def i4_nothing_runs_behind_a_lost_write_and_a_refused_multi(stage):
    a, b = group(stage, 2)
    node = Follower(stage, [a, b], hold_ms=120_000)
    waits, later, large, singly = (node.session(errors=True) for _ in range(4))
    cut_off(stage, b)
    # This SET is too large for azimuth to keep a copy, so the transaction cannot be resent to the next primary.
    assert large.pipeline(["MULTI"], ["SET", "k", "v" * DEFAULT_SHARE]) == ["OK", "QUEUED"]
    for server in (a, b):
        assert ask(server, "ACL", "SETUSER", "default", "-multi") == "OK"
    for each in (waits, later):
        write(each, "k", "lost")
    assert singly.pipeline(["MULTI"], ["SET", "k", "lost"])[1] == "OK"
    a.kill()
    node.wait_not_ready("there is no primary")
    rest = encode(["INCR", "n"]) + encode(["EXEC"])
    waits.send_raw(encode(["MULTI"]) + rest)
    large.send_raw(rest)
    promote(b)
    node.wait_primary(b)
    later.send_raw(encode(["MULTI"]) + rest)
    assert str(singly.cmd("GET", "k")).startswith(LOST)
    for each in (waits, later, large):
        assert b":1" not in each.read_to_end()
    assert ask(b, "GET", "n") is None


@only_azimuth
def i7_a_wait_that_tells_of_a_lost_write_leaves_the_next_blocking_command_alone(stage):
    """Tests WAIT for a user who may not publish.

    Azimuth usually sends an SPUBLISH first, which makes WAIT cover writes on other connections. For this user it
    cannot, and with Redis 7.2 and later it counts the up-to-date replicas itself instead.
    """
    a, b = group(stage, 2, *"--user app on >secret ~* +@all -@pubsub".split())
    node = Follower(stage, [a, b])
    client = node.session("app", "secret", errors=True)
    assert ask(a, "RPUSH", "jobs", "job") == 1
    write(client, "k", "kept")
    wait_in_sync(a, b)
    cut_off(stage, b)
    write(client, "k", "lost")
    a.kill()
    node.wait_not_ready("there is no primary")
    client.send_raw(encode(["WATCH", "k"]) + encode(["WAIT", 0, 0]))
    wait_until(lambda: re.search(r"^azimuth_upstream_queued_requests [1-9]", node.get("/metrics")[1], re.MULTILINE))
    promote(b)
    assert any(str(reply).startswith(LOST) for reply in client.read_n(2))
    assert client.cmd("BLPOP", "jobs", 1) == [b"jobs", b"job"]


@only_azimuth
def i4_a_refused_transaction_is_not_repeated_behind_a_lost_write(stage):
    a, b = group(stage, 2)
    node = Follower(stage, [a, b])
    client = node.session(errors=True)
    write(client, "k", "kept")
    wait_in_sync(a, b)
    cut_off(stage, b)
    write(client, "k", "lost")
    assert ask(a, "CONFIG", "SET", "min-replicas-to-write", 9) == "OK"
    client.send_raw(b"".join(map(encode, [["MULTI"], ["SET", "k", "later"], ["EXEC"], ["QUIT"]])))
    wait_until(lambda: info(a, "commandstats").get("cmdstat_exec"), what="the refusal")
    promote(b)
    # The replies are not checked. They normally report the lost write, but not if azimuth was just retrying the
    # transaction when the primary changed.
    client.read_to_end()
    assert ask(b, "GET", "k") == b"kept"


@only_azimuth
def a_reader_is_told_when_its_replica_was_ahead_of_the_promoted_one(stage):
    a, b, c = group(stage)
    node = Follower(stage, [a, b, c], near=[c])
    reader = node.session(errors=True)
    write(reader, "k", "kept")
    reads_at(reader, c)
    wait_in_sync(a, b)
    cut_off(stage, b)
    ask(a, "SET", "k", "lost")
    wait_until(lambda: reader.cmd("GET", "k") == b"lost")
    promote(b)
    node.wait_primary(b)
    assert str(reader.cmd("GET", "k")).startswith(LOST)


@only_azimuth
def a_first_replica_loses_nothing_and_a_restart_everything(stage):
    a, b = stage.redis(*QUICK_SYNC), stage.redis()
    # Poll rarely, so that after Redis's restart the worker threads reconnect before a poll has noticed the restart.
    node = Follower(stage, [a], follow="poll_interval_ms = 500")
    client = node.session(errors=True)
    write(client, "k", "v")
    replicate(a, b)
    wait_until(lambda: node.status()["follow"]["replid"] == info(a)["master_replid"])
    assert client.cmd("GET", "k") == b"v" and node.status()["epoch"] == 1
    a.kill()
    a.restart()
    assert str(client.cmd("GET", "k")).startswith(LOST)


@only_azimuth
def a_replica_that_restarts_from_its_snapshot_as_a_primary_is_not_followed(stage):
    servers = a, b, _ = group(stage)
    node = Follower(stage, servers)
    client = node.session()
    write(client, "k", "old")
    wait_in_sync(a, b)
    assert ask(b, "SAVE") == "OK"
    write(client, "k", "new")
    b.kill()
    wait_until(lambda: not node.status()["members"][1]["alive"], what="it is missed")
    b.restart()
    for each in (node, Follower(stage, servers)):
        wait_until(lambda: each.status()["members"][1]["alive"], what="it is seen")
        assert wait_until(lambda: each.status()["primary"], what="a primary") == a.endpoint
    assert client.cmd("APPEND", "k", "er") == 5 and ask(a, "GET", "k") == b"newer"
    replicate(*servers)
    promote(b)
    node.wait_primary(b)


@only_azimuth
def i4_only_the_own_zone_is_read_and_never_behind_the_session(stage):
    a, b, c = group(stage)
    node = Follower(stage, [a, b, c], near=[b])
    clients = [node.client(), node.client(resp=3)]  # With the default settings, these two clients share one session.
    for each in clients:
        reads_at(each, b)
    elsewhere = Follower(stage, [a, b], near=[b]).session()
    reads_at(elsewhere, b)
    closed_at_start = node.status()["counters"]["gates_closed"]
    for n in range(200):
        if n == 150:
            assert node.status()["counters"]["gates_closed"] == closed_at_start
            cut_off(stage, b)
        token = write(clients[n % 2], "k", n)
        assert clients[1 - n % 2].cmd("GET", "k") == b"%d" % n
        assert elsewhere.pipeline(["AZIMUTH", "TOKEN", token], ["GET", "k"]) == ["OK", b"%d" % n]
    assert "cmdstat_get" not in info(c, "commandstats")


@only_azimuth
def i4_a_replica_of_another_history_is_not_believed_between_polls(stage):
    a, b = group(stage, 2)
    other, _ = group(stage, 2)
    ask(other, "MSET", "k", "foreign", "ahead", "x" * 10000)
    client = Follower(stage, [a, b], near=[b], follow="poll_interval_ms = 1000").session()
    write(client, "k", "ours")
    reads_at(client, b)
    replicate(other, b)
    assert client.cmd("GET", "k") == b"ours"


@only_azimuth
@harness.needs(None, valkey=(8, 1))
def valkey_names_its_zone_itself(stage):
    a, b = group(stage, 2, "--availability-zone", "here")
    reads_at(Follower(stage, sentinels=[MockSentinel(stage, a, b)]).session(), b)


@only_azimuth
def quorum_and_strong_wait_for_every_replica(stage):
    a, b, c = group(stage)
    # Azimuth counts a replica only after its first acknowledgement, so wait until both replicas have sent one.
    with a.connect() as direct:
        assert direct.pipeline(["SET", "k", "0"], ["WAIT", 2, 0]) == ["OK", 2]
    node = Follower(stage, [a, b, c])
    writer, reader, plain = node.session(), node.session(), node.session()
    writer.cmd("AZIMUTH", "DURABILITY", "quorum")
    reader.cmd("AZIMUTH", "CONSISTENCY", "strong")
    assert writer.cmd("SET", "k", "1") == "OK"
    assert ask(b, "GET", "k") == ask(c, "GET", "k") == b"1"
    c.freeze()
    assert plain.pipeline(["SET", "k", "2"], ["WAIT", 1, 0]) == ["OK", 1]
    writer.send("SETNX", "k", "3")
    reader.send("GET", "k")
    assert writer.silent(0.3) and reader.silent(0.01)
    c.thaw()
    assert writer.read() == 0 and reader.read() == b"2"

    # The hold timeout is short, because the test waits for it to expire.
    alone = Follower(stage, [stage.redis()], hold_ms=1000)
    alone.wait_ready()
    assert alone.session().pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", "k", "v"])[1].startswith("UNCERTAIN")


@only_azimuth
def a_script_that_hangs_can_be_killed(stage):
    node = Follower(stage, [stage.redis("--lua-time-limit", "10")])
    client = node.session()
    client.send("EVAL", "while true do end", 0)
    wait_until(lambda: "BUSY" in str(node.events("follow_trouble")))
    assert node.client(resp=3).cmd("SCRIPT", "KILL") == "OK"
    assert "killed" in client.read()


@only_azimuth
def a_managed_service_is_followed_by_info_alone(stage):
    for also in ([], ["role", "wait", "client"] + ["reset"] * harness.server_has((6, 2))):
        # The service hides commands by renaming them. PSYNC is denied by ACL instead, because the service's own
        # replicas still need it.
        options = "--user own on >own ~* +@all --masteruser own --masterauth own".split()
        options += "--user default on nopass ~* +@all -psync -sync --rename-command replicaof operate".split()
        for name in ["config", "slaveof", "debug", *also]:
            options += ["--rename-command", name, ""]
        a, b, c = group(stage, 3, *options, command="operate")
        node = Follower(stage, [a, b, c], near=[c], redis='username = "default"\npassword = "any"')
        client = node.session()
        client.cmd("AZIMUTH", "DURABILITY", "quorum")
        write(client, "k", "v")
        a.kill()
        promote(b, "operate")
        replicate(b, c, command="operate")
        node.wait_primary(b)
        assert client.cmd("APPEND", "k", "w") == 2
        reads_at(client, c)


@only_azimuth
def one_address_that_leads_to_whichever_is_the_primary(stage):
    for hidden in ((), (b"master_repl", b"second_repl")):
        a, b = group(stage, 2)
        service = ServiceEndpoint(stage, a, hidden)
        node = Follower(stage, [service])
        client = node.session()
        assert client.cmd("AZIMUTH", "TOKEN", write(client, "k", "v")) == "OK"
        wait_in_sync(a, b)
        promote(b)
        replicate(b, a)
        node.wait_not_ready("is a replica")
        client.send("APPEND", "k", "w")
        service.target = b
        assert client.read() == 2


@only_azimuth
def a_service_that_names_no_role_is_one_server(stage):
    server = stage.redis()
    silent = (b"role", b"master_", b"second_repl")
    for number, (hidden, unknown) in enumerate(((silent, b"role"), ((), b"info replication"), ((), b"info")), 1):
        node = Follower(stage, [ServiceEndpoint(stage, server, hidden, unknown)])
        node.wait_ready()
        client = node.session()
        assert client.pipeline(["INCR", "n"], ["GET", "n"]) == [number, b"%d" % number]
        assert not node.events("follow_trouble"), node.log()
    several = Follower(stage, [ServiceEndpoint(stage, server, silent) for _ in range(2)])
    several.wait_not_ready("names no role, so it may be a replica: list only the address that takes writes")


@only_azimuth
def an_address_moves_while_its_connections_stay_with_the_old_primary(stage):
    a, b = group(stage, 2)
    service = ServiceEndpoint(stage, a)
    node = Follower(stage, [service])
    # Ask for errors instead of disconnects. The client keeps reading at the old primary for a moment, and azimuth may
    # later report the data of those reads as lost.
    client = node.session(errors=True)
    write(client, "k", "v")
    wait_in_sync(a, b)
    promote(b)
    ask(b, "SET", "k", "new")
    service.target = b
    wait_until(lambda: client.cmd("GET", "k") == b"new", 30, "a read at the new primary")
    assert client.cmd("APPEND", "k", "er") == 5 and ask(a, "GET", "k") == b"v"


@only_azimuth
def a_connection_that_finds_itself_at_a_replica_is_replaced(stage):
    a, b = group(stage, 2, "--rename-command", "reset", "") if harness.server_has((6, 2)) else group(stage, 2)
    service = ServiceEndpoint(stage, a)
    # This test needs azimuth to connect to the replica without noticing. Azimuth skips its role check on new
    # connections if it has a login of its own and the server lacks RESET, so the test sets up both conditions.
    node = Follower(stage, [service], redis='username = "default"\npassword = "any"')
    node.wait_primary(service)
    with a.connect() as direct:
        direct.pipeline(["SELECT", 1], ["SET", "k", "stale"])
        wait_in_sync(a, b)
        cut_off(stage, b)
        direct.cmd("SET", "k", "fresh")
    service.target = b
    client = node.session()
    # Selecting another database makes azimuth open a new connection, which now leads to the replica.
    assert client.pipeline(["SELECT", 1], ["GET", "k"]) == ["OK", b"stale"]
    service.target = a
    wait_until(lambda: client.cmd("GET", "k") == b"fresh", 30, "a read at the primary")


@only_azimuth
def two_primaries_and_none_are_named(stage):
    a, b = stage.redis(*QUICK_SYNC), stage.redis()
    node = Follower(stage, [a, b], hold_ms=200)  # The hold timeout is short, because the test waits for it to expire.
    node.wait_not_ready(f"{a.endpoint} says that it is a primary; {b.endpoint} says that it is a primary")
    client = node.client()
    client.send("SET", "k", "v")
    assert client.read_to_end() == b"" and ask(a, "DBSIZE") == ask(b, "DBSIZE") == 0
    replicate(a, b)
    node.wait_primary(a)
    cut_off(stage, a)
    node.wait_not_ready(f"{a.endpoint} is a replica; {b.endpoint} is a replica")


@only_azimuth
def sentinels_that_are_wrong_are_outvoted_and_named(stage):
    ours, theirs = stage.redis(), stage.redis()
    right, wrong = [MockSentinel(stage, ours) for _ in range(2)], MockSentinel(stage, theirs)
    node = Follower(stage, sentinels=[wrong, *right])
    node.wait_primary(ours)
    wait_until(lambda: "another group" in str(node.events("follow_trouble")))
    Follower(stage, sentinels=[wrong, right[0]]).wait_not_ready(f"names {theirs.endpoint}; {right[0].endpoint} names")

    babble = [MockSentinel(stage, ours, garbage=each) for each in (b"HTTP/1.1 400\r\n", b"*-1\r\n")]
    node = Follower(stage, sentinels=[stage._keep(Sentinel()).start(), ours, *babble])
    for why in ("No such master", "unknown command", "does not answer as Redis does", "no valid address"):
        node.wait_not_ready(why)


@only_azimuth
def an_address_that_only_sentinel_can_reach(stage):
    server, inside = stage.redis(), stage.redis(start=False)
    sentinel = MockSentinel(stage, inside)
    sentinel.run_id = info(server, "server")["run_id"]
    Follower(stage, sentinels=[sentinel]).wait_not_ready(f"primary {inside.endpoint}: Connection refused")
    Follower(stage, [server], [sentinel]).wait_primary(server)


@only_azimuth
def a_read_that_stalls_its_server_is_repeated_once(stage: harness.Stage):
    class Stalling(ServiceEndpoint):
        stalls = 0

        def before(self, request: list[bytes], previous: list[bytes]):
            if request[0] == b"KEYS":
                self.stalls += 1
                time.sleep(0.5)  # The sleep simulates a server that hangs on this command.
                raise ConnectionResetError

    endpoint = Stalling(stage, stage.redis())
    node = Follower(stage, [endpoint])
    node.wait_primary(endpoint)
    with node.session(errors=True) as client:
        assert client.cmd("KEYS", "*").startswith("UNCERTAIN azimuth: ")
    assert endpoint.stalls == 2


if __name__ == "__main__":
    harness.run(__doc__)
