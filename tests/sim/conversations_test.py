#!/usr/bin/env python3
"""Checks that the simulated Redis answers like redis-server, by sending the same commands to both.

modes/conversation.h explains the syntax of the conversations below. A server is named by its machine number in the
simulator, so the first server is 2.
"""
import argparse
import hashlib
import os
import re
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
import harness  # noqa: E402
import redis_cluster  # noqa: E402
import resp  # noqa: E402

KEYS = "{b}0 {c}1 {d}2 {a}3 {b}4 {c}5 {d}6 {a}7".split()
INFO_FIELDS = (b"role", b"master_link_status", b"loading", b"connected_slaves")
# INFO all also compares which of these are zero. The simulated Redis may leave such a field out.
ZERO_OR_NOT = (b"master_port", b"master_replid2", b"slave_repl_offset", b"repl_backlog_active",
               b"repl_backlog_first_byte_offset", b"aof_enabled", b"aof_rewrite_in_progress", b"aof_base_size")

FOLLOWING = """
2 PING; 2 ECHO x; 2 HELLO 2; 3 HELLO 2; 2 GET {b}0; 2 SET {b}0 #8; 2 MSET {c}1 #9 {d}2 #10; 2 MGET {b}0 {a}3 {d}2
3 GET {c}1; 3 SET {b}0 #16; 2 TOUCH {b}0; 2 TOUCH {a}3; 2 INFO replication; 3 INFO replication; 2 ROLE; 3 ROLE
2 EXEC; 2 DISCARD; 2 MULTI; 2 MULTI; 2 SET {b}0 #24; 2 GET {b}0; 2 EXEC; 2 MULTI; 2 SET {b}0 #32; 2 DISCARD
3 MULTI; 3 SET {b}0 #40; 3 GET {b}0; 3 EXEC; 3 GET {b}0; 3 WAIT 1 1
2 MULTI; 2 SET {b}0 #48; promote 3; 2 EXEC; 2 SET {b}0 #56; 3 SET {b}0 #64; 2 GET {b}0; 2 ROLE; 3 ROLE
4 HELLO 3; 4 GET {a}3; 4 MGET {a}3 {b}0; 4 INFO replication; 4 HELLO
"""

# A parked replica has no backlog until it resumes. If it is promoted instead, it drops its ids for its first replica.
PARKED = """
2 SET {b}0 #8; park 3; 3 INFO all; 3 ROLE; 3 GET {b}0; 3 SET {b}0 #16; 2 SET {b}0 #24; promote 2; 3 INFO all; 3 GET {b}0
park 3; park 4; promote 3; 3 INFO all; 4 INFO all; 4 GET {b}0
park 4; aof 4; 4 INFO all
"""

# Each obstacle (a reason for Redis to refuse commands) is tried on a writing transaction, on a read-only transaction,
# on a queued command alone, and on EXEC alone.
OBSTACLES = "".join(f"""
obstacles {names}; 2 MULTI; 2 SET s{{b}}0 #{800 + 8 * index}; 2 EXEC; 2 MULTI; 2 GET s{{b}}0; 2 EXEC; 2 EXEC; 2 DISCARD
2 MULTI; 2 SET s{{b}}0 #{801 + 8 * index}; obstacles; 2 EXEC
2 MULTI; 2 SET s{{b}}0 #{802 + 8 * index}; obstacles {names}; 2 EXEC; obstacles; 2 GET s{{b}}0
""" for index, names in enumerate(("multi", "exec", "multi exec", "keys", "memory", "fence", "busy")))
# The third server (number 4) is started with EXEC renamed, so it does not know that command.
OBSTACLES += "obstacles renamed; 4 MULTI; 4 GET {b}0; 4 EXEC; 4 GET {b}0; 4 MULTI; 4 DISCARD; 4 GET {b}0"

SHARDS = """
2 HELLO 2; 2 CLUSTER SLOTS; 2 CLUSTER NODES; 2 SET {b}0 #8; 2 SET {b}4 #12; 2 GET {c}1; 6 GET {d}2; 6 GET {a}3
2 MGET {b}0 {c}1; 3 GET {b}0; 3 READONLY; 3 GET {b}0; 3 SET {b}0 #16; 3 GET {c}1
2 MULTI; 2 GET {c}1; 2 GET {b}0; 2 EXEC
begin_move 0 1; 2 GET {b}0; 4 GET {b}0; 2 MULTI; 2 SET {b}0 #24
move_key 0; 2 EXEC; 2 GET {b}0; 2 GET {b}4; 2 MGET {b}0 {b}4; 3 GET {b}0
2 MULTI; 2 GET {b}4; 2 GET {b}0; 2 EXEC
4 ASKING; 4 GET {b}0; 4 GET {b}0; 4 ASKING; 4 MGET {b}0 {b}4; 4 ASKING; 4 MULTI; 4 SET {b}0 #32; 4 GET {b}0; 4 EXEC
move_key 4; 2 MGET {b}0 {b}4; end_move; 2 GET {b}0; 4 MGET {b}0 {b}4; 4 CLUSTER SLOTS; 2 CLUSTER NODES
"""

# These Lua scripts and ACL users must match the simulator's definitions in traffic/catalog.h.
GET = "return(redis.call('GET',KEYS[1]))"
SET = "redis.call('SET',KEYS[1],ARGV[1])return(1)"
FAIL = "redis.call('SET',KEYS[1],ARGV[1])return{err=ARGV[2]}"
USERS = ("ann on >a ~*[012] &*[012] +@all", "bob on >b ~*[123] &*[123] +@all -role -info -acl -slowlog")


def with_scripts(text: str) -> str:
    """Replaces $GET, $SET and $FAIL by the scripts' bodies, and %GET, %SET and %FAIL by their SHA-1 hashes."""
    for name, body in (("GET", GET), ("SET", SET), ("FAIL", FAIL)):
        text = text.replace("$" + name, body).replace("%" + name, hashlib.sha1(body.encode()).hexdigest())
    return text


STATEFUL = with_scripts("""
2 AUTH ann b; 2 AUTH eve a; 2 AUTH ann a; 2 SET s{b}0 #8; 2 GET s{a}3; 2 HELLO 3 AUTH bob a; 2 GET s{b}0; 2 GET s{c}1
2 MULTI; 2 SLOWLOG RESET; 2 DISCARD; 2 HELLO 3 AUTH bob b; 2 GET s{b}0; 2 GET s{a}3; 2 ROLE; 2 INFO replication
2 MULTI; 2 SLOWLOG RESET; 2 DISCARD; 2 MULTI; 2 SET s{b}0 #9; 2 SET s{c}1 #10; 2 EXEC; 2 WATCH s{b}0
2 PUBLISH c0 #11; 2 SUBSCRIBE c0; 2 BLPOP l{b}0 1l{b}0 0.01; 2 EVAL $GET 1 s{b}0; 2 COMMAND INFO ?; 2 AUTH default x
2 CLIENT GETNAME; 2 CLIENT SETNAME me; 2 CLIENT GETNAME; 2 HELLO 2 SETNAME you; 2 CLIENT GETNAME; 2 COMMAND INFO ?
2 SELECT 1; 2 GET s{b}0; 2 TOUCH s{b}0; 2 SET s{b}0 #12; 2 SELECT 0; 2 GET s{b}0; 2 TOUCH s{b}0; 2 PING x
2 EVALSHA %SET 1 s{c}1 #13; 2 SCRIPT LOAD $SET; 2 EVALSHA %SET 1 s{c}1 #16; 2 EVALSHA %GET 1 s{c}1
2 EVAL $FAIL 1 s{c}1 #17 MOVED; 2 EVALSHA %FAIL 1 s{c}1 #18 MOVED; 2 EVAL $GET 1 s{c}1; 2 EVALSHA %GET 1 s{d}2
3 EVALSHA %GET 1 s{c}1; 3 EVAL $GET 1 s{c}1; 3 EVAL $SET 1 s{c}1 #19; 3 BLPOP l{b}0 2l{b}0 0.01
2 MULTI; 2 SET s{c}1 #20; 2 EVAL $FAIL 1 s{c}1 #21 MOVED; 2 EXEC
2 WATCH s{b}0; 2b SET s{b}0 #24; 2 MULTI; 2 SET s{b}0 #25; 2 EXEC; 2 MULTI; 2 SET s{b}0 #26; 2 EXEC
2 WATCH s{b}0; 2b SET s{b}0 #27; 2 UNWATCH; 2 WATCH s{b}0; 2 MULTI; 2 SET s{b}0 #28; 2 EXEC
2 BLPOP l{b}0 3l{b}0 0.01 &; 2; 2 RPUSH l{b}0 #29; 2 RPUSH l{b}0 #32; 2 BLPOP l{b}0 4l{b}0 0.01
2 CLIENT UNBLOCK 0 ERROR
2 BLPOP l{c}1 5l{c}1 60 &; 2b RPUSH l{c}1 #33; 2
2 SUBSCRIBE c1; 2b PUBLISH c1 #34; 2; 2b PUBLISH c2 #35; 2 PING; 2 PING x; 2 GET s{b}0; 2 UNSUBSCRIBE c1; 2 PING
2 HELLO 3; 2 SUBSCRIBE c1; 2b PUBLISH c1 #36; 2; 2 PING x; 2 GET s{d}2; 2 UNSUBSCRIBE c1; 2 UNSUBSCRIBE c1
2 CLIENT TRACKING ?; 2 CLIENT TRACKING ON; 2 GET s{b}0; 2b SET s{b}0 #37; 2; 2b SET s{b}0 #40; 2 GET s{b}0
2 SET s{b}0 #41; 2; 2 GET s{b}0; 2 CLIENT TRACKING OFF; 2b SET s{b}0 #42; 2 PING; 2 BLPOP l{d}2 6l{d}2 0.01 &; 2
2 CLIENT CACHING YES; 2 CLIENT TRACKING ON OPTIN; 2 GET s{b}0; 2 CLIENT CACHING YES; 2 GET s{c}1; 2b SET s{b}0 #43
2b SET s{c}1 #44; 2; 2 CLIENT TRACKING OFF
2 XREVRANGE x{b}0 + - COUNT 1; 2 XREAD COUNT 1000007 BLOCK 10 STREAMS x{b}0 $ &; 2; 2b XADD x{b}0 1-0 v #45
2 XREAD COUNT 1000008 BLOCK 60000 STREAMS x{b}0 1-0 &; 2b XADD x{b}0 2-0 v #48; 2; 2 XREVRANGE x{b}0 + - COUNT 1
2b XREAD COUNT 1000009 BLOCK 10 STREAMS x{b}0 0-0
3 HELLO 3; 3 SUBSCRIBE c1; 2 PUBLISH c1 #49; 3; 3 HELLO 3; 3 HELLO 2; 2 PUBLISH c1 #50; 3; 3 HELLO 3
2 BLPOP l{d}2 10l{d}2 0 &; 2b SUBSCRIBE c1; promote 3; 2; 3b PUBLISH c1 #51; 2b; 3; 2b QUIT
""")

STATEFUL_SHARDS = with_scripts("""
2 SELECT 0; 2 SELECT 1; 2 WATCH s{c}1; 2 EVAL $SET 1 s{c}1 #43; 2 BLPOP l{c}1 7l{c}1 0.01; 2 PUBLISH c1 #44
2 AUTH ann a; 2 GET s{a}3; 2 GET s{d}2; 5 EVAL $GET 1 s{c}1; 4 EVAL $FAIL 1 s{c}1 #45 MOVED; 4 GET s{c}1
4 EVAL '' 1 s{c}1 #45 MOVED; 4 EVALSHA '' 1 s{c}1 #45 MOVED; 6 EVAL '' 1 s{c}1; 6 EVALSHA '' 1 s{c}1
""")


def gist(words: list[str], reply: Any, addresses: list[str]) -> Any:
    """Returns the reply without the parts that differ between servers, such as ids, offsets and addresses."""
    if isinstance(reply, resp.RespError) and (found := re.match(".*?(NOPERM|BUSY|unknown command)", reply)):
        return found[0]  # The rest of the error text differs between Redis releases.
    if isinstance(reply, str):
        return type(reply), re.sub(r"\d[\d.]+:\d+", lambda found: str(addresses.index(found[0])), reply)
    if words == ["INFO", "all"]:
        values = dict(line.split(b":", 1) for line in reply.splitlines() if b":" in line)
        zero = [name for name in ZERO_OR_NOT if not values.get(name, b"").strip(b"0")]
        return zero, [values.get(name) for name in INFO_FIELDS]
    if words[0] == "INFO":
        return [line for line in reply.split() if line.split(b":")[0] in INFO_FIELDS]
    if words[0] == "ROLE":
        return reply[0], [type(each) for each in reply]
    if words[0] == "HELLO":
        fields = reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2]))
        return type(reply), list(fields), [fields[name] for name in (b"proto", b"mode", b"role")]
    if words == ["CLUSTER", "SLOTS"]:
        return sorted((first, last, [addresses.index(f"{each[0].decode()}:{each[1]}") for each in servers])
                      for first, last, *servers in reply)
    if words == ["CLUSTER", "NODES"]:
        lines = [line.split() for line in reply.decode().splitlines()]
        return sorted((addresses.index(each[1].split("@")[0]), each[2].replace(",nofailover", ""), each[8:])
                      for each in lines)
    if isinstance(reply, dict):
        return {key: gist(words, each, addresses) for key, each in reply.items()}
    if isinstance(reply, list):
        return type(reply), [gist(words, each, addresses) for each in reply]
    return reply.split(b":")[0] if isinstance(reply, bytes) else reply


def simulated(sim: str, mode: str, lines: list[list[str]]) -> list[Any]:
    script = "".join(" ".join(line) + "\n" for line in lines).encode()
    output = subprocess.run([sim, "--converse", mode], input=script, stdout=subprocess.PIPE, check=True).stdout
    return [resp.parse(frame)[0] for frame in resp.split_frames(output)]


class RealServers:
    """Runs the lines of a conversation against real redis-server processes."""

    def __init__(self, mode: str, has_obstacles: bool) -> None:
        self.shards: list[Any]
        # The OBSTACLES conversation runs without replication. play() would wait for the replicas to reach the
        # primary's offset, which the primary does not report while a script keeps it busy.
        self.replicates = not has_obstacles
        if mode == "shards":
            self.cluster = redis_cluster.RedisCluster(shards=3, replicas=1)
            self.shards = self.cluster.shards
        else:
            options = ("--cluster-enabled", "no", "--repl-diskless-sync", "no")
            extras = ((), (), ("--rename-command", "EXEC", "COMMIT") if has_obstacles else ())
            self.shards = [redis_cluster.Shard([Standalone(options + extra, None) for extra in extras])]
            if self.replicates:
                self.promote(self.shards[0].nodes[0])
        self.nodes = [node for shard in self.shards for node in shard.nodes]
        for node in self.nodes:
            for user in USERS:
                node.do("ACL", "SETUSER", *user.split())
        self.clients: dict[str, Any] = {}
        self.move: Any = None
        self.looping: Any = None  # the client whose script keeps the primary busy

    def promote(self, heir: Any) -> None:
        self.shards[0].primary = heir
        heir.do("REPLICAOF", "NO", "ONE")
        for replica in self.shards[0].replicas:
            replica.do("REPLICAOF", heir.host, heir.port)

    def park(self, name: str) -> None:
        node = self.nodes[int(name) - 2]
        self.clients.pop(name, None)
        with node.connect(timeout=60) as client:
            client.send("SHUTDOWN", "SAVE")
            node.process.wait(60)
        node.options += ["--replicaof", "127.0.0.1", "0"]
        node.start()
        self.replicates = False

    def set_obstacles(self, names: tuple[str, ...]) -> None:
        primary = self.shards[0].primary
        if self.looping:
            primary.do("SCRIPT", "KILL")
            self.looping.read()
            self.looping = None
        rights = [("-" if each in names else "+") + each for each in ("multi", "exec")]
        primary.do("ACL", "SETUSER", "default", *rights, "resetkeys" if "keys" in names else "allkeys")
        primary.do("CONFIG", "SET", "maxmemory", int("memory" in names), "lua-time-limit", 1,
                   "min-replicas-to-write", 9 * ("fence" in names))
        if "busy" in names:
            self.looping = primary.connect(timeout=60)
            self.looping.send("EVAL", "while true do end", 0)
            harness.wait_until(lambda: str(primary.ask("PING")).startswith("BUSY"), 60, "the script runs")

    def play(self, verb: str, *words: str) -> list[Any]:
        """Runs one line of a conversation. Returns [reply] if the line reads a server's reply, and [] otherwise."""
        for shard in self.shards if self.replicates else ():
            shard.wait_in_sync()
        # After CLUSTER MEET, Redis lists an already known node twice until the handshake has ended.
        if words == ("CLUSTER", "NODES"):
            harness.wait_until(lambda: b"handshake" not in self.nodes[int(verb) - 2].do(*words), 60, "the handshakes")
        if verb == "promote":
            self.promote(self.nodes[int(words[0]) - 2])
            self.replicates = True
        elif verb == "park":
            self.park(words[0])
        elif verb == "aof":
            self.nodes[int(words[0]) - 2].do("CONFIG", "SET", "rdb-key-save-delay", 600_000_000, "appendonly", "yes")
        elif verb == "obstacles":
            self.set_obstacles(words)
        elif verb == "begin_move":
            self.move = self.cluster.move(redis_cluster.slot_of(KEYS[int(words[0])]), int(words[1]))
        elif verb == "move_key":
            self.move.carry(KEYS[int(words[0])])
        elif verb == "end_move":
            self.move.finish()
        else:
            return self.talk(verb, words)
        return []

    def talk(self, name: str, words: tuple[str, ...]) -> list[Any]:
        if name not in self.clients:
            self.clients[name] = self.nodes[int(name[0]) - 2].connect(timeout=60)
        if words:
            self.clients[name].send(*(word.lstrip("#").replace("''", "") for word in words if word != "&"))
        return [] if "&" in words else [self.clients[name].read()]


class Standalone(redis_cluster.ClusterNode):
    """A redis-server without cluster mode that has the interface of a ClusterNode."""

    def ask(self, *command: Any) -> Any:
        return b"" if command == ("CLUSTER", "MYID") else super().ask(*command)


def differences(sim: str, mode: str, conversation: str) -> int:
    lines = [line.split() for line in re.split(r"[;\n]", conversation) if line.strip()]
    servers = RealServers(mode, ["obstacles"] in lines)
    real = [reply for line in lines for reply in servers.play(*line)]
    for node in servers.nodes if conversation is PARKED else ():
        node.do("CONFIG", "SET", "appendonly", "no")  # This ends the child that rewrites.
    fake = simulated(sim, mode, lines)
    commands = [line for line in lines if line[0][0].isdigit() and "&" not in line]
    assert len(real) == len(fake) == len(commands)
    real_addresses = [node.endpoint for node in servers.nodes]
    fake_addresses = [f"10.0.0.{2 + index}:6379" for index in range(len(servers.nodes))]
    count = 0
    for line, theirs, ours in zip(commands, real, fake):
        words = line[1:] or [""]
        if gist(words, theirs, real_addresses) != gist(words, ours, fake_addresses):
            print(f"{mode}: {' '.join(line)}\n  redis-server: {theirs!r}\n  simulator:    {ours!r}")
            count += 1
    print(f"{mode}: {len(commands)} commands, {count} answered differently")
    return count


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sim", required=True)
    sim = parser.parse_args().sim
    if not harness.server_has(redis=(7, 0)):
        print("skipped: the simulated Redis is compared with Redis 7.0 or later")
        return harness.SKIP
    conversations = (("following", FOLLOWING), ("following", STATEFUL), ("following", OBSTACLES),
                     ("following", PARKED), ("shards", SHARDS + STATEFUL_SHARDS))
    return 1 if sum(differences(sim, *each) for each in conversations) else 0


if __name__ == "__main__":
    sys.exit(main())
