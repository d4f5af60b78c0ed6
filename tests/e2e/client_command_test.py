#!/usr/bin/python3
"""CLIENT ID, INFO, LIST, KILL, PAUSE and the like: what azimuth says of its clients is true, and what it
does to them is what Redis would."""
# checks: dev
import time

import harness
from client_list import listing, own, own_id
from harness import needs, only_azimuth, server_has, wait_until
from resp import Closed, RespError, encode
from scenario import both, shows


def closed(client):
    try:
        client.read(5)
        return False
    except Closed:
        return True


@both
@needs(redis=(7, 0))
def client_info(site):
    one, two = site.connect(), site.connect(resp=3)
    for client, resp in ((one, "2"), (two, "3")):
        info = own(client)
        assert info["id"] == str(client.id())
        host, port = client.sock.getsockname()
        assert info["addr"] == f"{host}:{port}", info
        assert info["laddr"] == "%s:%d" % site.address, info
        assert (info["name"], info["db"], info["resp"], info["user"]) == ("", "0", resp, "default"), info
        assert info["flags"] == "N" and info["cmd"] == "client|info" and info["redir"] == "-1", info
        assert info["sub"] == info["psub"] == "0" and info["multi"] == "-1", info
        client.cmd("CLIENT", "SETNAME", "my-name")
        client.cmd("SELECT", site.database(7))
        info = own(client)
        assert (info["name"], info["db"]) == ("my-name", str(site.database(7))), info
    assert one.id() != two.id() and one.id() == one.id()
    client = site.connect()
    client.cmd("WATCH", "k")
    client.cmd("MULTI")
    client.cmd("GET", "k")
    mine = [row for row in listing(one) if row["id"] == own_id(one, client)]
    assert len(mine) == 1 and mine[0]["multi"] == "1" and "x" in mine[0]["flags"], mine
    client.cmd("DISCARD")
    sub = site.connect()
    number = sub.id()
    sub.send("SUBSCRIBE", "a", "b")
    sub.read_n(2)
    sub.cmd("PSUBSCRIBE", "p*")
    row = listing(one, "ID", number)[0]
    assert (row["sub"], row["psub"], row["cmd"]) == ("2", "1", "psubscribe") and "P" in row["flags"], row
    blocked = site.connect()
    number = blocked.id()
    blocked.send("BLPOP", "q", "0")
    site.wait_blocked(1)
    row = listing(one, "ID", number)[0]
    assert "b" in row["flags"] and row["cmd"] == "blpop", row
    tracker = site.connect(resp=3)
    tracker.cmd("CLIENT", "TRACKING", "on")
    assert "t" in own(tracker)["flags"]
    tracker.cmd("CLIENT", "NO-EVICT", "on")
    assert "e" in own(tracker)["flags"]
    watcher = site.connect()
    number = watcher.id()
    watcher.cmd("MONITOR")
    assert "O" in listing(one, "ID", number)[0]["flags"]


@both
@needs(redis=(7, 0))
def client_list_filters(site):
    clients = [site.connect() for _ in range(5)]
    sub = site.connect()
    sub_id = sub.id()
    sub.cmd("SUBSCRIBE", "c")
    ids = [client.id() for client in clients]
    one = clients[0]
    rows = listing(one)
    assert {str(number) for number in ids + [sub_id]} <= {row["id"] for row in rows}
    found = [row["id"] for row in listing(one, "ID", ids[3], ids[1], 99999999)]
    assert found == [str(ids[3]), str(ids[1])] or (server_has(None, (8, 1)) and len(found) == 2), found
    assert str(sub_id) in {row["id"] for row in listing(one, "TYPE", "pubsub")}
    assert str(ids[0]) not in {row["id"] for row in listing(one, "TYPE", "pubsub")}
    assert str(ids[0]) in {row["id"] for row in listing(one, "type", "NORMAL")}
    assert listing(one, "TYPE", "replica") == [] == listing(one, "TYPE", "master")
    for wrong in (
        ["LIST", "TYPE", "nosuch"],
        ["LIST", "TYPE"],
        ["LIST", "ID"],
        ["LIST", "ID", "x"],
        ["LIST", "ID", "-1"],
        ["LIST", "NOSUCH"],
        ["LIST", "TYPE", "normal", "x"],
        ["LIST", "ID", "0"],
        ["INFO", "x"],
        ["ID", "x"],
        ["GETNAME", "x"],
        ["SETNAME"],
        ["SETNAME", "a b"],
        ["SETNAME", "a\n"],
        ["NO-EVICT"],
        ["NO-EVICT", "maybe"],
        ["NOSUCH"],
        ["REPLY"],
        ["GETREDIR"],
        ["KILL"],
        ["KILL", "nobody:1"],
        ["KILL", "ID", "x"] if not server_has(None, (8, 1)) else ["KILL"],
        ["KILL", "ID", "0"],
        ["KILL", "TYPE", "nosuch"],
        ["KILL", "USER", "nosuch"],
        ["KILL", "SKIPME", "maybe"],
        ["KILL", "ADDR"],
        ["KILL", "ID", "99999999"],
        ["KILL", "ADDR", "1.2.3.4:5"],
        ["KILL", "a", "b", "c"],
        ["PAUSE"],
        ["PAUSE", "x"],
        ["PAUSE", "-1"],
        ["PAUSE", "10", "NOSUCH"],
        ["UNPAUSE", "x"],
        ["UNPAUSE"],
        ["HELP"],
        ["TRACKINGINFO"],
        ["SETNAME", ""],
        ["GETNAME"],
    ):
        one.say("CLIENT", *wrong)
    one.cmd("CLIENT", "SETNAME", "first")
    assert listing(clients[1], "ID", ids[0])[0]["name"] == "first"
    clients[4].close()
    wait_until(lambda: listing(one, "ID", ids[4]) == [], what="a closed client leaves the list")


@both
@needs(redis=(7, 0))
def client_kill(site):
    killer = site.connect()

    def victim():
        client = site.connect()
        return client, client.id(), "%s:%d" % client.sock.getsockname()

    client, number, address = victim()
    assert killer.cmd("CLIENT", "KILL", "ID", number) == 1
    assert closed(client)
    client, number, address = victim()
    assert killer.cmd("CLIENT", "KILL", address) == "OK" and closed(client)
    assert isinstance(killer.say("CLIENT", "KILL", "127.0.0.1:1"), RespError)
    client, number, address = victim()
    assert killer.cmd("CLIENT", "KILL", "ADDR", address) == 1 and closed(client)
    client, number, address = victim()
    assert killer.cmd("CLIENT", "KILL", "ADDR", address, "ID", number + 12345) == 0
    assert killer.cmd(
        "CLIENT", "KILL", "ADDR", address, "ID", number, "TYPE", "normal", "USER", "default"
    ) == 1 and closed(client)
    client, _, _ = victim()
    client.send("SUBSCRIBE", "c")
    client.read()
    assert killer.cmd("CLIENT", "KILL", "TYPE", "pubsub") == 1 and closed(client)
    several = [victim() for _ in range(5)]
    assert killer.cmd("CLIENT", "KILL", "LADDR", "%s:%d" % site.address) >= 5
    assert all(closed(client) for client, _, _ in several)
    assert killer.cmd("PING") == "PONG", "spared by SKIPME"
    client, number, _ = victim()
    client.send_raw(
        encode(["SET", "before", "1"])
        + encode(["CLIENT", "KILL", "ID", str(number), "SKIPME", "no"])
        + encode(["SET", "after", "1"])
    )
    site.note(client.read_to_end())
    assert killer.cmd("EXISTS", "before", "after") == 1
    client, _, _ = victim()
    client.send("MULTI")
    client.send("SET", "in multi", "x")
    client.read_n(2)
    assert killer.cmd("CLIENT", "KILL", "ID", own_id(killer, client)) == 1 and closed(client)
    assert killer.cmd("EXISTS", "in multi") == 0
    # Of a filter that came later an older server says itself that it does not know it.
    for filters in (["MAXAGE", "10"], ["IDLE", "100"], ["NAME", "nobody"], ["DB", "9", "SKIPME", "no"]):
        killer.say("CLIENT", "KILL", *filters)
    several = [victim() for _ in range(3)]
    numbers = [number for _, number, _ in several]
    if server_has(None, (8, 1)):
        assert killer.cmd("CLIENT", "KILL", "ID", *numbers) == 3
        assert all(closed(client) for client, _, _ in several)
        assert {row["id"] for row in listing(killer, "USER", "default", "MAXAGE", "1000")} == set()
    else:
        assert isinstance(killer.cmd("CLIENT", "KILL", "ID", *numbers), RespError)


@both
def what_newer_servers_keep_of_a_connection(site):
    """Older ones answer that they do not know the subcommand. No other client notices."""
    one, other = site.connect(), site.connect()
    for client in (one, other):
        for command in (
            ["SETINFO", "LIB-NAME", "a-library"],
            ["SETINFO", "lib-ver", "1.2.3"],
            ["SETINFO", "LIB-VER", "1 2"],
            ["SETINFO", "LIB-AGE", "1"],
            ["NO-TOUCH", "ON"],
            ["NO-TOUCH", "perhaps"],
            ["CAPA", "redirect", "of-tomorrow"],
            ["IMPORT-SOURCE", "ON"],
            ["OF-TOMORROW", "ON"],
        ):
            if client is one and not (site.differs("One server") and command[0] in ("NO-TOUCH", "IMPORT-SOURCE")):
                client.say("CLIENT", *command)
        client.say("GET", "k")
    if server_has(redis=(7, 2)):
        wait_until(lambda: "lib-name" in own(one), what="azimuth knows what this server has")
        ours, others = own(one), own(other)
        assert (ours["lib-name"], ours["lib-ver"]) == ("a-library", "1.2.3"), ours
        assert (others["lib-name"], others["lib-ver"]) == ("", ""), others
        one.cmd("RESET")
        assert own(one)["lib-name"] == "a-library"
    if server_has(None, (8, 1)):
        assert (own(one)["capa"], own(other)["capa"]) == ("r", "")


@both
@needs(redis=(6, 2))
def a_reply_ends_the_idle_time(site):
    """Otherwise an idle timeout would cut a worker that has just got its job."""
    worker, asker = site.connect(), site.connect()
    assert worker.cmd("BLPOP", "no-job", 2.5) is None
    row, = listing(asker, "ID", own_id(asker, worker))
    assert int(row["idle"]) <= int(row["age"]) - 2, row


@both
@needs(redis=(6, 2))
@shows("Paused writes")
def client_pause(site):
    one, reader, writer = site.connect(), site.connect(), site.connect()
    assert one.cmd("CLIENT", "PAUSE", "60000", "WRITE") == "OK"
    writer.send("SET", "k", "late")
    for _ in range(20):
        assert reader.cmd("GET", "k") is None
    assert writer.silent(0.03)
    late = site.connect()
    late.send_raw(encode(["GET", "k"]) + encode(["INCR", "n"]) + encode(["GET", "n"]))
    assert late.read() is None and late.silent(0.03)
    assert one.cmd("CLIENT", "UNPAUSE") == "OK"
    assert writer.read() == "OK" and late.read_n(2) == [1, b"1"]
    start = time.monotonic()
    assert one.cmd("CLIENT", "PAUSE", "600") == "OK"
    reader.send(*(["GETSET", "k", "late"] if site.differs("Reads at replicas") else ["GET", "k"]))
    assert reader.read() == b"late"
    assert time.monotonic() - start > 0.55, "PAUSE ALL holds reads too"
    assert one.cmd("CLIENT", "UNPAUSE") == "OK"
    assert writer.cmd("SET", "k", "x") == "OK"


@both
@shows("Inside MULTI")
def what_was_asked_before_does_not_take_a_transactions_answer(site):
    """An unknown name makes azimuth ask Redis for it; in MULTI it asks something else."""
    client = site.connect()
    for command in (["NOSUCH", "x"], ["MULTI"], ["CLIENT", "UNBLOCK", "0"], ["DISCARD"], ["PING"]):
        client.say(*command)


@only_azimuth
def slowlog_shows_no_other_clients_name(stage: harness.Stage) -> None:
    """After a large reply, bob's reads borrow the connection that alice has used."""
    redis = stage.redis("--slowlog-log-slower-than", "0")
    front = stage.azimuth(redis, workers=1)
    with redis.connect() as direct, front.connect() as alice, front.connect() as bob:
        direct.cmd("SET", "large", "v" * 200_000)
        alice.cmd("CLIENT", "SETNAME", "alice")
        bob.cmd("GET", "large")
        assert alice.pipeline(["MULTI"], ["PING"], ["EXEC"])[2] == ["PONG"]
        bob.cmd("GET", "of-bob")
        assert [each[5] for each in direct.cmd("SLOWLOG", "GET", 128) if each[3] == [b"GET", b"of-bob"]] == [b""]


if __name__ == "__main__":
    harness.run(__doc__)
