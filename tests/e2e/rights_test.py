#!/usr/bin/python3
"""Tests that no client can do or learn through azimuth what Redis would refuse.

That must hold even while azimuth cannot determine the client's rights.
"""
# load: 30 s, 15 % of a core
# checks: dev
# checks: release --server redis-8.0 --only changed_password own_connection
import contextlib
import json
import socket
import time

import harness
from client_list import listing
from cluster import Cluster
from harness import in_time, needs, only_azimuth, wait_until
from reading import reads_next_door, replicas_of
from resp import Client, Closed, RespError, encode


def user(client, name, *rules):
    assert client.cmd("ACL", "SETUSER", name, "on", f">{name}", "resetkeys", "~*", "-@all", *rules) == "OK"


def as_user(front, name):
    client = front.connect()
    assert client.cmd("AUTH", name, name) == "OK"
    return client


def from_elsewhere(front):
    """Returns a client that appears to come from another machine."""
    client = Client(front.address)
    client.sock.close()
    client.sock = socket.create_connection(front.address, 20, source_address=("127.0.0.2", 0))
    return client


def refused(reply, *words):
    return isinstance(reply, RespError) and reply.startswith(words or ("NOAUTH", "NOPERM"))


@only_azimuth
def a_password_that_comes_and_goes(stage):
    redis = stage.redis("--requirepass", "sesame")
    front = stage.azimuth(redis, workers=2)
    with redis.connect() as admin, front.connect() as early:
        admin.cmd("AUTH", "sesame")
        admin.cmd("SET", "k", "v")
        assert refused(early.cmd("GET", "k"), "NOAUTH")
        admin.cmd("CONFIG", "SET", "requirepass", "")
        wait_until(lambda: early.cmd("GET", "k") == b"v", what="open")
        admin.cmd("CONFIG", "SET", "requirepass", "new")
        wait_until(lambda: refused(early.cmd("GET", "k"), "NOAUTH"), what="who never was in is out again")
        early.cmd("AUTH", "new")
        # A password set in a transaction applies once EXEC is answered. Clients that are logged in stay logged in.
        early.cmd("CONFIG", "SET", "requirepass", "")
        inside = front.connect()
        assert inside.cmd("GET", "k") == b"v"
        assert early.pipeline(["MULTI"], ["CONFIG", "SET", "requirepass", "third"], ["EXEC"])[2] == ["OK"]
        for _ in range(8):
            with front.connect() as late:
                assert refused(late.cmd("GET", "k"), "NOAUTH")
        assert inside.cmd("GET", "k") == b"v"


@only_azimuth
def while_redis_takes_nobody(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, settings=["cluster.hold_timeout_ms=300"])
    with redis.connect() as admin, front.connect() as inside:
        assert inside.cmd("SET", "k", "v") == "OK"
        # The check below is retried. Even when Redis is at maxclients, a new connection from azimuth may take the place
        # of one that azimuth has just closed.
        assert admin.cmd("CONFIG", "SET", "maxclients", "1") == "OK"

        def said():
            with front.connect() as late:
                return "max number of clients reached" in str(late.cmd("GET", "k"))

        wait_until(said, what="a newcomer is told why he cannot come in")
        assert admin.cmd("CONFIG", "SET", "requirepass", "sesame") == "OK"
        assert inside.cmd("GET", "k") == b"v"
        assert admin.cmd("CONFIG", "SET", "maxclients", "100") == "OK"
        wait_until(lambda: refused(front.connect().cmd("GET", "k"), "NOAUTH"), what="the new password")


@only_azimuth
def a_transaction_that_logs_in(stage):
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as boss:
        user(boss, "guest", "+@all")
        user(boss, "leaver", "+@all")
        user(boss, "mute", "+get")
        client = as_user(front, "guest")
        assert client.pipeline(["MULTI"], ["AUTH", "leaver", "leaver"], ["EXEC"])[2] == ["OK"]
        assert client.cmd("ACL", "WHOAMI") == b"leaver"
        assert sorted(row["user"] for row in listing(boss)) == ["default", "leaver"]
        assert boss.cmd("CLIENT", "KILL", "USER", "leaver") == 1
        # The user "mute" may run only GET, so azimuth cannot ask Redis who is logged in after the transaction. Azimuth
        # must disconnect the client, because CLIENT KILL USER could not find a client whose user is unknown.
        client = as_user(front, "guest")
        client.pipeline(["MULTI"], ["AUTH", "mute", "mute"], ["EXEC"])
        assert client.read_to_end() == b""
        # With two AUTHs in a transaction, the first may succeed and the second fail. The client's user is then neither
        # its previous one nor the last one named, so azimuth has to ask Redis.
        # Some server versions are skipped, because they omit a failed AUTH from the reply to EXEC.
        if not harness.loses_failed_logins():
            client = as_user(front, "guest")
            both = ["AUTH", "leaver", "leaver"], ["AUTH", "mute", "wrong"]
            assert refused(client.pipeline(["MULTI"], *both, ["EXEC"])[3][1], "WRONGPASS")
            assert client.cmd("ACL", "WHOAMI") == b"leaver"
            assert boss.cmd("CLIENT", "KILL", "USER", "leaver") == 1
        # A refused MULTI opens no transaction, so the AUTH after it takes effect at once.
        client = as_user(front, "mute")
        assert refused(client.cmd("MULTI"), "NOPERM") and client.cmd("AUTH", "leaver", "leaver") == "OK"
        assert boss.cmd("CLIENT", "KILL", "USER", "leaver") == 1


@only_azimuth
def the_lua_debugger_is_not_taken_for_redis(stage):
    front = stage.azimuth(stage.redis())
    for command in (["HELLO", "2", "AUTH", "admin", "wrong"], ["SCRIPT", "FLUSH"], ["SELECT", "1"], ["MULTI"]):
        with front.connect() as client:
            assert client.cmd("SCRIPT", "DEBUG", "YES") == "OK"
            client.cmd("EVAL", "return 0", "0")
            client.send(*command)
            assert client.read_to_end(timeout=20) == b"", command


@only_azimuth
def a_queued_hello_logs_nobody_in(stage):
    """After a refused DISCARD, Redis is still in the transaction. Azimuth must not take a queued HELLO for a login."""
    front = stage.azimuth(stage.redis())
    with front.connect() as boss:
        user(boss, "guest", "+@all", "-discard")
        for pin in (["PING"], ["CLIENT", "TRACKING", "ON"]):
            with as_user(front, "guest") as client:
                client.cmd(*pin)
                client.pipeline(["MULTI"], ["DISCARD"], ["MULTI"])
                client.cmd("WATCH", "k")
                client.cmd("HELLO", "2", "AUTH", "admin", "wrong")
                assert b"user=admin" not in boss.cmd("CLIENT", "LIST")


@only_azimuth
def a_login_behind_a_refused_discard_is_listed(stage):
    front = stage.azimuth(stage.redis())
    with front.connect() as boss:
        user(boss, "guest", "+multi", "+exec")
        user(boss, "admin", "+@all")
        with as_user(front, "guest") as client:
            client.pipeline(["MULTI"], ["DISCARD"], ["EXEC"])
            assert client.cmd("AUTH", "admin", "admin") == "OK"
            assert boss.cmd("CLIENT", "KILL", "USER", "admin") == 1


@only_azimuth
def no_monitor_sees_azimuths_own_questions(stage):
    """After a transaction that subscribes, azimuth relays replies unparsed. MONITOR must then end the connection.

    In unparsed MONITOR output, azimuth could not hide its own commands, which contain the secret names of renamed
    commands.
    """
    with stage.azimuth(stage.redis()).connect() as client:
        assert client.pipeline(["MULTI"], ["SUBSCRIBE", "x"], ["UNSUBSCRIBE"], ["EXEC"])[3][1][2] == 0
        client.send("MONITOR")
        assert client.read_to_end() == b""


@only_azimuth
def a_sidecar_tells_a_deleted_user_nothing_of_the_cluster(stage):
    with Cluster(stage, members=1, sidecars=1) as cluster:
        with cluster.wait_whole().redis.connect() as boss:
            user(boss, "eve", "+@all")
            questions = (["AZIMUTH", "ROUTE", "SET", "k", "v"], ["SENTINEL", "MASTERS"])
            clients = [cluster.by_id("s1").client() for _ in questions]
            for client, question in zip(clients, questions):
                assert client.cmd("AUTH", "eve", "eve") == "OK"
                assert not isinstance(client.cmd(*question), RespError)
            wait_until(lambda: b"user=eve" not in boss.cmd("CLIENT", "LIST"), 60, "her idle connections are closed")
            assert boss.cmd("ACL", "DELUSER", "eve") == 1
            for client, question in zip(clients, questions):
                with client, contextlib.suppress(Closed, ConnectionError):
                    assert refused(client.cmd(*question), "WRONGPASS")


@only_azimuth
def a_nul_hides_no_subcommand_of_an_alias(stage):
    """A subcommand that consists of "set", a NUL byte and a suffix must not slip past azimuth's checks.

    Redis runs it as SET if both names fall into the same hash table bucket, so the test tries many suffixes.
    """
    with stage.azimuth(stage.redis("--rename-command", "CONFIG", "cfg")).connect() as client:
        for padding in ("", "x" * 300_000):
            for number in range(50):
                assert refused(client.cmd("cfg", f"set\0{number}{padding}", "hz", "11"), "ERR")


@only_azimuth
def a_long_alias_opens_nothing(stage):
    redis = stage.redis("--rename-command", "SHUTDOWN", "s" * 200, "--rename-command", "FAILOVER", "f" * 2000)
    with stage.azimuth(redis).connect() as client:
        assert "SHUTDOWN is refused" in client.cmd("s" * 200)
        assert "unknown command" in client.cmd("f" * 2000)


@only_azimuth
def a_redirect_disconnects_nobody(stage):
    front = stage.azimuth(stage.redis("--requirepass", "sesame"))
    with front.connect() as target, front.connect() as tracker:
        assert refused(target.cmd("PING"), "NOAUTH")
        assert tracker.cmd("AUTH", "sesame") == "OK"
        own = b"id=%d" % tracker.cmd("CLIENT", "ID")
        other, = {line.split()[0] for line in tracker.cmd("CLIENT", "LIST").splitlines()} - {own}
        assert refused(tracker.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", other[3:]), "ERR")
        assert target.pipeline(["AUTH", "sesame"], ["PING"]) == ["OK", "PONG"]


@only_azimuth
def an_old_password(stage):
    """A client that logged in with the old password stays logged in. No other client gets in with it, even by a HELLO
    that fails for another reason."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as boss:
        user(boss, "admin", "+@all")
        user(boss, "guest", "+watch", "+unwatch", "+acl|whoami")
        inside = as_user(front, "admin")
        assert inside.cmd("SET", "k", "v") == "OK"
        assert boss.cmd("ACL", "SETUSER", "admin", "resetpass", ">new") == "OK"
        guest = as_user(front, "guest")
        assert refused(guest.cmd("AUTH", "admin", "admin"), "WRONGPASS")
        assert guest.cmd("WATCH", "k") == "OK"
        assert isinstance(guest.cmd("HELLO", "2", "AUTH", "admin", "admin", "NOSUCH"), RespError)
        assert guest.cmd("UNWATCH") == "OK"
        assert guest.cmd("ACL", "WHOAMI") == b"guest" and refused(guest.cmd("GET", "k"), "NOPERM")
        assert inside.cmd("GET", "k") == b"v"


@only_azimuth
def nobody_hides_from_client_kill(stage):
    """If Redis and azimuth may disagree on a client's user, CLIENT KILL for either user disconnects the client."""
    redis = stage.redis("--rename-command", "AUTH", "login")
    # Give azimuth a wrong login, so that it cannot learn the names of renamed commands.
    front = stage.azimuth(redis, settings=['redis.username="nobody"', 'redis.password="x"'])
    names = [word for _ in range(7) for word in ("SETNAME", "x")]
    victim = ["HELLO", "2", "AUTH", "victim", "victim"]
    either = ("victim", "guest")
    with front.connect() as boss:
        user(boss, "victim", "+@all")
        user(boss, "guest", "+@all", "-command")
        for whose, *steps in (
            (["victim"], ["MULTI"], ["SUBSCRIBE", "x"], ["DISCARD"], victim),
            (["victim"], ["MULTI"], victim, ["SUBSCRIBE", "x"], ["EXEC"]),
            # When HELLO fails after a valid AUTH option, it depends on the server's version which user is logged in.
            (either, ["WATCH", "k"], [*victim, "AUTH", "victim", "wrong"]),
            (either, ["WATCH", "k"], [*victim, "NONSENSE"]),
            (["victim"], ["MULTI"], ["HELLO", "2", *names, *victim[2:]], ["EXEC"]),
            (["victim"], ["login", "victim", "victim"]),
        ):
            for name in whose:
                with front.connect() as client:
                    client.cmd("HELLO", "2", "AUTH", "guest", "guest")
                    for step in steps:
                        client.cmd(*step)
                    assert boss.cmd("CLIENT", "KILL", "USER", name) == 1, (name, steps)
                    client.read_to_end()


@only_azimuth
def what_azimuth_answers_itself(stage):
    redis = stage.redis()
    front = stage.azimuth(redis, workers=2)
    with front.connect() as boss:
        user(boss, "weak")
        user(boss, "reader", "+slowlog|len")
        weak, reader = as_user(front, "weak"), as_user(front, "reader")
        here, mine = boss.sock.getsockname(), boss.cmd("CLIENT", "ID")
        assert refused(weak.cmd("MULTI"))
        for target in (["USER", "default"], ["ADDR", "%s:%d" % here], ["ID", mine]):
            assert refused(weak.cmd("CLIENT", "KILL", *target))
        user(boss, "weak", "+multi")
        answers = set()
        for name in ("default", "reader", "weak"):
            weak.cmd("MULTI")
            answers.add(str(weak.cmd("CLIENT", "KILL", "USER", name)))
            weak.cmd("EXEC")
        assert len(answers) == 1 and "NOPERM" in answers.pop(), answers
        assert refused(weak.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", mine))
        assert refused(weak.cmd("AZIMUTH", "SLOWLOG", "GET"))
        assert isinstance(reader.cmd("AZIMUTH", "SLOWLOG", "LEN"), int)
        assert refused(reader.cmd("AZIMUTH", "SLOWLOG", "GET")) and refused(reader.cmd("AZIMUTH", "SLOWLOG", "RESET"))
        assert boss.cmd("AZIMUTH", "SLOWLOG", "RESET") == "OK" and boss.cmd("GET", "k") is None


@only_azimuth
def status_keeps_what_info_tells_from_who_may_not_ask_it(stage):
    def values(document):
        if isinstance(document, dict):
            document = list(document.values())
        return {value for each in document for value in values(each)} if isinstance(document, list) else {document}

    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        with node.client() as boss, node.client() as weak:
            wait_until(lambda: json.loads(boss.cmd("AZIMUTH", "STATUS"))["ready"], what="ready")
            for rights in ("+get", "+info|server"):
                user(boss, "weak", rights)
                assert weak.cmd("AUTH", "weak", "weak") == "OK"
                told, whole = (json.loads(each.cmd("AZIMUTH", "STATUS")) for each in (weak, boss))
                assert whole["role"] and whole["redis"]["address"] and whole["counters"]["clients"]["bytes_in"]
                for field in ("node", "zone", "region", "version", "workers", "ready", "ready_for_reads"):
                    assert told.pop(field) == whole[field]
                assert values(told) <= {"", 0, -1, None}, told


@only_azimuth
def azimuths_own_spelling_hides_nothing_from_a_monitor(stage):
    front = stage.azimuth(stage.redis())
    with front.connect() as watcher, front.connect() as client:
        assert watcher.cmd("MONITOR") == "OK"
        client.cmd("scripT", "FLUSH")
        client.pipeline(["SET", "k", "v"], ["toucH", "pipelined"], ["MULTI"], ["toucH", "queued"], ["EXEC"])
        client.cmd("toucH", "large", "x" * 500_000)
        client.cmd("EVAL", "redis.call('toucH', 'scripted')", 0)
        client.send_raw(b"toucH inline\r\nECHO over\r\n")
        seen = ""
        while '"over"' not in seen:
            seen += str(watcher.read())[:100].lower()
        assert '"script" "flush"' in seen, seen
        for way in ("pipelined", "queued", "large", "scripted", "inline"):
            assert f'"touch" "{way}"' in seen, (way, seen)


@only_azimuth
def renamed_commands(stage):
    names = {"SELECT": "pick", "AUTH": "login", "REPLICAOF": "follow", "CONFIG": "tune", "GET": "fetch", "SLOWLOG": ""}
    redis = stage.redis(*[word for pair in names.items() for word in ("--rename-command", *pair)])
    front = stage.azimuth(redis)
    with front.connect() as one, front.connect() as two, front.connect() as boss:
        user(boss, "boss", "+@all")
        assert two.cmd("SET", "k", "0") == "OK" and two.cmd("fetch", "k") == b"0"
        assert one.cmd("pick", "5") == "OK" and one.cmd("fetch", "k") is None
        assert two.cmd("fetch", "k") == b"0"
        assert one.cmd("RESET") == "RESET" and one.cmd("fetch", "k") == b"0"
        assert one.cmd("login", "boss", "boss") == "OK"
        assert one.cmd("ACL", "WHOAMI") == b"boss" and two.cmd("ACL", "WHOAMI") == b"default"
        assert sorted(row["user"] for row in listing(boss)) == ["boss", "default", "default"]
        assert "refused" in str(one.cmd("follow", "127.0.0.1", "1")) and one.cmd("ROLE")[0] == b"master"
        assert "unknown command" in str(one.cmd("GET", "k")) and "unknown command" in str(one.cmd("nosuch"))
        assert refused(two.cmd("AZIMUTH", "SLOWLOG", "RESET"), "NOPERM")
        assert two.cmd("tune", "SET", "requirepass", "sesame") == "OK"
        assert refused(front.connect().cmd("SET", "k", "v"), "NOAUTH")


@only_azimuth
def a_renamed_client_command(stage):
    """A client that sends the renamed command gets its own reply, never another client's."""
    redis = stage.redis("--rename-command", "CLIENT", "kunde")
    front = stage.azimuth(redis)
    with front.connect() as one, front.connect() as two:
        assert one.cmd("SET", "k", "v") == "OK"
        assert one.cmd("kunde", "ID") != two.cmd("kunde", "ID")
        assert two.cmd("GET", "k") == b"v" and one.cmd("GET", "none") is None
        assert one.cmd("kunde", "SETNAME", "one") == "OK" and one.cmd("kunde", "GETNAME") == b"one"
        mine = str(one.cmd("kunde", "ID"))
        assert refused(two.pipeline(["MULTI"], ["kunde", "KILL", "ID", mine], ["EXEC"])[2], "EXECABORT")
        assert two.pipeline(["MULTI"], ["kunde", "KILL", "ID", "99999"], ["GET", "k"], ["EXEC"])[3] == [0, b"v"]
        assert two.cmd("kunde", "KILL", "ID", mine) == 1 and one.read_to_end() == b""
        assert two.cmd("GET", "k") == b"v"


@only_azimuth
def what_redis_keeps_for_its_own_machine(stage):
    options = ("--enable-debug-command", "--enable-protected-configs", "--enable-module-command")
    harmless = ("hz", "timeout", "maxclients", "slowlog-max-len", "tcp-keepalive", "lfu-decay-time", "lfu-log-factor")
    many = ["CONFIG", "SET", *(word for name in harmless for word in (name, "10")), "dbfilename", "other.rdb"]
    for setting in ("local", "yes"):
        redis = stage.redis(*[word for option in options for word in (option, setting)])
        front = stage.azimuth(redis)
        with front.connect() as near, from_elsewhere(front) as far:
            for command in (["DEBUG", "SLEEP", "0"], ["CONFIG", "SET", "hz", "10", "dbfilename", "other.rdb"], many):
                assert near.cmd(*command) == "OK"
                reply = far.cmd(*command)
                assert reply == "OK" if setting == "yes" else "own machine" in str(reply), reply
                far.cmd("MULTI")
                far.cmd(*command)
                assert (far.cmd("EXEC") == ["OK"]) is (setting == "yes")
            assert far.cmd("CONFIG", "SET", "hz", "10") == "OK"
            assert ("own machine" in str(far.cmd("MODULE", "LOAD", "/nowhere"))) is (setting == "local")
            # After a transaction that subscribes, azimuth relays replies unparsed and cannot insert an error. It must
            # disconnect the client instead, even if the forbidden request is a large one.
            assert far.pipeline(["MULTI"], ["SUBSCRIBE", "x"], ["UNSUBSCRIBE"], ["EXEC"])[3][1][2] == 0
            far.send("MODULE", "LOAD", "/nowhere", "x" * 600_000)
            assert far.read_to_end() == b""


@only_azimuth
@needs(redis=(7, 0))
def a_renamed_command_of_somebody_who_may_not_ask_its_name(stage):
    """This user may not run COMMAND INFO, which reveals the real command behind a new name.

    Azimuth therefore asks with its own login, or as the default user if that user needs no password.
    """
    for password in ("", "sesame"):
        redis = stage.redis("--requirepass", password, "--rename-command", "DEBUG", "dbg", "--rename-command",
                            "REPLICAOF", "follow", "--enable-debug-command", "local")
        front = stage.azimuth(redis, settings=[f'redis.password="{password}"'])
        with front.connect() as boss, from_elsewhere(front) as far:
            if password:
                assert boss.cmd("AUTH", password) == "OK"
            user(boss, "ops", "+@all", "-command")
            assert far.cmd("AUTH", "ops", "ops") == "OK" and refused(far.cmd("COMMAND", "INFO", "GET"), "NOPERM")
            assert "own machine" in str(far.cmd("dbg", "SLEEP", "0"))
            assert as_user(front, "ops").cmd("dbg", "SLEEP", "0") == "OK"
            assert "refused" in str(far.cmd("follow", "127.0.0.1", "1")) and far.cmd("ROLE")[0] == b"master"


@only_azimuth
@needs(redis=(7, 0))
def a_renamed_command_whose_name_nobody_may_ask(stage):
    """Without COMMAND, azimuth cannot identify a renamed command. It must still keep remote clients from the commands
    that Redis allows only locally.

    Any unknown command could be a renamed DEBUG. If DEBUG is allowed only locally, azimuth therefore refuses all
    unknown commands from remote clients.
    """
    for hidden, setting, command in (("DEBUG", "debug-command", ["SLEEP", "0"]),
                                     ("DEBUG", "debug-command", ["LOG", "x" * 600_000]),
                                     ("CONFIG", "protected-configs", ["SET", "dbfilename", "other.rdb"]),
                                     ("MODULE", "module-command", ["UNLOAD", "nothing"])):
        redis = stage.redis("--rename-command", hidden, "alias", "--rename-command", "COMMAND", "",
                            "--rename-command", "STRLEN", "length", f"--enable-{setting}", "local")
        front = stage.azimuth(redis)
        with front.connect() as near, from_elsewhere(front) as far, redis.connect() as direct:
            assert "own machine" in str(far.cmd("alias", *command))
            assert near.cmd("alias", *command) == direct.cmd("alias", *command)
            reply = far.cmd("length", "k")
            assert "allow COMMAND INFO" in str(reply) if hidden == "DEBUG" else reply == 0


@only_azimuth
def a_monitor_behind_a_refused_multi(stage):
    """MONITOR output goes only to the client that asked for it."""
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as boss:
        user(boss, "watcher", "+monitor", "+blpop")
        watcher, other = as_user(front, "watcher"), as_user(front, "watcher")
        watcher.send_raw(encode(["MULTI"]) + encode(["MONITOR"]))
        assert refused(watcher.read(), "NOPERM") and watcher.read() == "OK"
        other.send("BLPOP", "l", "0")
        assert boss.cmd("RPUSH", "l", "x") == 1 and other.read() == [b"l", b"x"]
        while "RPUSH" not in str(watcher.read()):
            pass


@only_azimuth
def a_deleted_user_who_reads_at_a_replica(stage):
    """Azimuth must disconnect a user's clients once the primary's Redis has closed that user's connections.

    That holds even though the replica still accepts the user.
    """
    users = ["--user", "eve", "on", ">eve", "~*", "+get", "+role"]
    with Cluster(stage, members=2, witnesses=1, redis=users) as cluster:
        primary = cluster.wait_whole()
        node = replicas_of(cluster, primary)[0]
        with node.client() as boss, node.client() as eve:
            assert eve.cmd("AUTH", "eve", "eve") == "OK"
            reads_next_door(eve)
            assert boss.cmd("ACL", "DELUSER", "eve") == 1

            def is_out():
                try:
                    eve.cmd("GET", "k")
                except Closed:
                    return True
            wait_until(is_out, 10, "she is disconnected")


@only_azimuth
def a_node_without_a_primary(stage):
    """Without a primary, logins and rights are checked by the node's own Redis. The other two members never start."""
    users = ["--requirepass", "sesame", "--user", "app", "on", ">app", "~*", "+@all", "-failover"]
    with Cluster(stage, redis=users, start=False) as cluster:
        node = cluster.nodes[0]
        node.redis_text = 'password = "sesame"'
        node.start()
        wait_until(lambda: (node.status() or {}).get("why"), what="no primary")
        commands = (["AZIMUTH", "STATUS"], ["AZIMUTH", "MEMBERS"], ["AZIMUTH", "ELECT", "FORCE", "a1"],
                    ["AZIMUTH", "MEMBER", "REMOVE", "b1"], ["AZIMUTH", "SLOWLOG", "RESET"], ["GET", "k"])
        with node.client() as client:
            for command in commands:
                assert refused(client.cmd(*command), "NOAUTH"), command
            assert refused(client.cmd("AUTH", "wrong"), "WRONGPASS")
            began = time.monotonic()
            assert client.cmd("AUTH", "app", "app") == "OK" and b"role" in client.cmd("AZIMUTH", "STATUS")
            assert refused(client.cmd("AZIMUTH", "ELECT", "FORCE", "a1"), "NOPERM")
            assert client.cmd("AUTH", "sesame") == "OK"
            reply = str(client.cmd("AZIMUTH", "ELECT", "FORCE", "a1"))
            assert "azimuth: " in reply and not reply.startswith("NOPERM"), reply
            in_time(time.monotonic() - began < 20, "an answer", began)


@only_azimuth
def a_changed_password_is_told_at_the_primary(stage):
    """The client must get WRONGPASS when azimuth opens a new connection with the client's outdated password.

    The risk is that newer servers do not answer a failed login that is pipelined behind another command.
    """
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        with node.redis.connect() as boss, node.client() as client:
            user(boss, "app", "+@all")
            assert client.cmd("AUTH", "app", "app") == "OK"
            assert boss.cmd("ACL", "SETUSER", "app", "resetpass", ">other") == "OK"
            # Selecting another database makes azimuth open a new connection, and log in with the old password.
            reply = client.cmd("SELECT", 5)
            assert refused(reply, "WRONGPASS"), reply


@only_azimuth
@needs(redis=(7, 0))
def a_login_on_a_clients_own_connection(stage):
    """A failed login on a client's dedicated Redis connection must be answered.

    Azimuth first sends CLIENT SETNAME on that connection. Newer servers would not answer a failed login that was
    pipelined behind the CLIENT SETNAME.
    """
    front = stage.azimuth(stage.redis())
    with front.connect() as boss:
        user(boss, "app", "+@all", "-client|getname")
        for login in (["HELLO", "2", "AUTH", "app", "wrong"], ["AUTH", "app", "wrong"]):
            with front.connect() as client:
                assert client.pipeline(["CLIENT", "SETNAME", "first"], ["SELECT", "1"]) == ["OK", "OK"]
                assert refused(client.cmd(*login), "WRONGPASS")
                assert client.pipeline(["ECHO", "next"], ["ACL", "WHOAMI"]) == [b"next", b"default"]
                assert b"proto" in client.cmd("HELLO", "2", "AUTH", "app", "app", "SETNAME", "second")
                assert [row["name"] for row in listing(boss) if row["user"] == "app"][-1] == "second"


@only_azimuth
def each_outage_of_a_redis_with_a_password_ends_the_wait_of_new_clients(stage):
    redis = stage.redis("--requirepass", "sesame")
    front = stage.azimuth(redis, settings=["cluster.hold_timeout_ms=300"])

    def answer():
        with front.connect() as client:
            return str(client.cmd("AZIMUTH", "STATUS"))
    for _ in range(2):
        wait_until(lambda: answer().startswith("NOAUTH"), what="Redis is there")
        redis.kill()
        wait_until(lambda: answer().startswith("CLUSTERDOWN"), what="Redis is given up")
        redis.restart()


if __name__ == "__main__":
    harness.run(__doc__)
